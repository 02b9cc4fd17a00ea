//! Deposits for state, by key and byte.
//!
//! The deposit follows from the writes of an action, so no action can forget it. Where there are no fees, the balance
//! of an account is thus its quota.
//!
//! Invariant: a refund never exceeds what was paid for its key, because the prices never change and only actions
//! write refundable keys.

use pyralog_genesis::Parameters;
use pyralog_primitives::Amount;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::state::{AccountState, StateKey};

use crate::action::ActionExecutor;
use crate::action_error::{ActionError, ActionFailure};
use crate::fees::expect_within_supply;
use crate::membership::Economy;
use crate::overlay::StateReader;

/// Rule for the deposit of a key.
#[derive(PartialEq)]
enum Pricing {
    /// The chain has one such key, or stake is locked for it.
    Free,
    /// The key is permanent and its size is bounded, so it is paid once.
    Once,
    /// The deposit follows the size, and returns to the sender that shrinks or deletes the value.
    Refundable,
}

const fn pricing(key: &StateKey) -> Pricing {
    match key {
        StateKey::Economy
        | StateKey::Candidates
        | StateKey::OpenProposals
        | StateKey::Offenders
        | StateKey::Delegator { .. }
        | StateKey::UnbondingQueue { .. } => Pricing::Free,
        StateKey::Entry { .. }
        | StateKey::Row { .. }
        | StateKey::Journal { .. }
        | StateKey::Bid { .. } => Pricing::Refundable,
        _ => Pricing::Once,
    }
}

/// Returns the deposit for a number of keys with this total size.
pub(crate) const fn state_deposit(
    parameters: &Parameters,
    key_count: usize,
    bytes: usize,
) -> Amount {
    Amount::new(
        parameters.state_deposit.get() * key_count as u128
            + parameters.state_byte_deposit.get() * bytes as u128,
    )
}

impl<R: StateReader> ActionExecutor<'_, R> {
    /// Charges and refunds the deposits for the writes since a [mark](crate::overlay::Overlay::mark).
    pub(crate) fn settle_deposits(&mut self, mark: usize) -> Result<(), ActionFailure<R::Error>> {
        let (mut charge, mut refund) = (0, 0);
        for change in self.state.changes_since(mark) {
            let (key, pricing) = (change.key, pricing(change.key));
            // Saves a read for most transfers.
            let has_sent = |value: &[u8]| {
                AccountState::decode(value).is_ok_and(|account| account.nonce.get() > 0)
            };
            if pricing == Pricing::Free
                || (matches!(key, StateKey::Account { .. }) && change.value.is_some_and(has_sent))
            {
                continue;
            }
            let before = self.state.bytes_before(&change)?;
            if pricing == Pricing::Refundable || before.is_none() {
                let price = |bytes| {
                    state_deposit(
                        &self.rules.config.parameters,
                        1,
                        key.variable_bytes() + bytes,
                    )
                    .get()
                };
                charge += change.value.map_or(0, |value| price(value.len()));
                refund += before.map_or(0, price);
            }
        }
        self.move_deposit(Amount::new(charge), Amount::new(refund))
    }

    /// Moves tokens between the sender and the total of all deposits.
    pub(crate) fn move_deposit(
        &mut self,
        charge: Amount,
        refund: Amount,
    ) -> Result<(), ActionFailure<R::Error>> {
        if charge == refund {
            return Ok(());
        }
        let balance = expect_within_supply(self.account.balance.checked_add(refund));
        self.account.balance = balance
            .checked_sub(charge)
            .ok_or(ActionError::BalanceBelowDeposit)?;
        let mut economy: Economy = self.state.require(StateKey::Economy)?;
        economy.deposits = expect_within_supply(
            economy
                .deposits
                .checked_sub(refund)
                .and_then(|rest| rest.checked_add(charge)),
        );
        self.state.put(StateKey::Economy, &economy);
        Ok(())
    }
}
