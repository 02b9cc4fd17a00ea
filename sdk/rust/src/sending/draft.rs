//! Unsigned transaction: computes its fee limit and simulates it.

use pyralog_api::{
    AccountView, Hex, NodeStatus, PyralogClient, SimulationResult, simulation_consent,
};
use pyralog_chain::fees::{default_tip, fee_limit, signed_size, worst_fee};
use pyralog_chain::mempool::work_puzzle;
use pyralog_chain::transaction_compute;
use pyralog_primitives::action::{ACTION_COUNT_MAX, Action};
use pyralog_primitives::codec::{List, Version};
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::{
    Amount, BlockCount, ByteCount, Compute, Height, Nonce, PublicKey, SignBytes, Signature,
    WorkNonce,
};
use pyralog_work::{Progress, Search, StepCount};

use super::SendError;
use crate::error::Error;
use crate::node::{NodeClient, RequestError};

/// Maximum number of times that a simulation is repeated because the nonce of the account has advanced.
const SIMULATION_RETRIES_MAX: usize = 3;

/// Parameters of a transaction to create.
pub struct TransactionRequest {
    /// Key that signs and pays.
    pub sender: PublicKey,
    /// Actions, which succeed or fail together.
    pub actions: List<Action, ACTION_COUNT_MAX>,
    /// Compute for costs that depend on the state.
    pub variable_compute: Compute,
    /// `None` offers the tip that the node suggests.
    pub tip: Option<Amount>,
    /// Effort of the proof of work, if any.
    pub effort: Option<u8>,
    /// Fee limit; `None` derives it from the base fee.
    pub fee_max: Option<Amount>,
    /// Nonce; `None` takes the next one of the sender.
    pub nonce: Option<Nonce>,
    /// Number of blocks after which the transaction expires.
    pub valid_for: BlockCount,
}

/// Transaction that is ready to be signed.
pub struct Draft {
    /// Body to sign.
    pub body: TransactionBody,
    /// Size of the signed transaction.
    pub bytes: ByteCount,
    /// Result that the node simulated for the next block.
    pub simulated: SimulationResult,
}

impl Draft {
    /// Replaces the placeholder in the body with a proof of work.
    pub fn add_work(&mut self, effort: u8) {
        let puzzle = work_puzzle(&self.body, effort).expect("the effort is at most 12");
        let mut search = Search::new(puzzle, WorkNonce::new(0));
        // After 2⁴⁰ attempts without a solution, the transaction is sent with the placeholder.
        if let Progress::Found(nonce) = search.run(StepCount::new(u32::MAX)) {
            self.body.work = Some(nonce);
        }
    }
}

impl TransactionRequest {
    /// Computes the fee limit and simulates the transaction on the node. Fails if the
    /// transaction would fail. Calls `sign` only if the simulation needs the consent of the sender.
    pub fn prepare<E: From<Error> + From<RequestError> + From<SendError>>(
        &self,
        node: &NodeClient,
        status: &NodeStatus,
        sign: impl Fn(&SignBytes) -> Result<Signature, E>,
    ) -> Result<Draft, E> {
        let sender = self.sender.address();
        let account = node.request(|client| client.account(sender))?;
        let nonce = match self.nonce {
            Some(nonce) => nonce,
            None => node.request(|client| client.next_nonce(sender))?,
        };
        let mut body = self.build_body(status, &account);
        body.tip = self
            .tip
            .unwrap_or_else(|| default_tip(&body, status.suggested_tip));
        let bytes = signed_size(&body);
        let now = worst_fee(&body, bytes, status.base_fee);
        body.fee_max = match self.fee_max {
            Some(fee_max) => fee_max,
            None => fee_limit(&body, status.base_fee).unwrap_or(Amount::MAX),
        };
        let moved = transferred_amount(&self.actions).unwrap_or(Amount::MAX);
        check_balance(&account, moved, body.fee_max, now)?;
        // A simulation accepts only the account's current nonce. Pending transactions
        // before this one change neither its fee nor its size.
        let simulate = |body: &TransactionBody| {
            let signature = simulation_consent(body).as_ref().map(&sign).transpose()?;
            Ok::<_, E>(
                node.request(|client| client.simulate_transaction(Hex(body.clone()), signature)),
            )
        };
        let mut simulated = simulate(&body)?;
        for _ in 0..SIMULATION_RETRIES_MAX {
            if !matches!(&simulated, Err(RequestError::Rpc(error)) if error.reason == "nonce_too_low")
            {
                break;
            }
            // A block has included one of those meanwhile.
            body.nonce = node.request(|client| client.account(sender))?.nonce;
            simulated = simulate(&body)?;
        }
        let simulated = simulated.map_err(SendError::from_simulation)?;
        if let Outcome::Failed { action, code } = simulated.receipt.outcome {
            let word = simulated.failure.clone();
            return Err(SendError::WouldFail {
                action,
                reason: word.unwrap_or_else(|| format!("code_{code}")),
                pending: pending_count(account.nonce, nonce),
            }
            .into());
        }
        // Otherwise the simulated value may not be exact.
        if self.variable_compute.get() == 0 {
            body.compute_max = simulated.receipt.compute_used;
        }
        body.nonce = nonce;
        Ok(Draft {
            body,
            bytes,
            simulated,
        })
    }

    /// Returns the body for the simulation, without a fee limit.
    fn build_body(&self, status: &NodeStatus, account: &AccountView) -> TransactionBody {
        let last = status.height.after(self.valid_for);
        TransactionBody {
            version: Version::V1,
            genesis: status.genesis,
            sender: self.sender,
            nonce: account.nonce,
            valid_until: last.unwrap_or(Height::new(u64::MAX)),
            fee_max: Amount::MAX,
            tip: Amount::ZERO,
            compute_max: Compute::new(
                transaction_compute(self.actions.iter())
                    .get()
                    .saturating_add(self.variable_compute.get()),
            ),
            actions: self.actions.clone(),
            // A placeholder, so that the size is final.
            work: self.effort.map(|_| WorkNonce::new(0)),
        }
    }
}

/// Returns the tokens that the actions transfer.
fn transferred_amount(actions: &[Action]) -> Option<Amount> {
    Amount::checked_sum(actions.iter().map(Action::transferred_amount))
}

/// Checks the balance locally, because the node's error does not say how much is missing.
/// The fee limit is reserved first, so no action can spend it.
fn check_balance(
    account: &AccountView,
    moved: Amount,
    fee_max: Amount,
    fee_now: Option<Amount>,
) -> Result<(), SendError> {
    let needed = moved.checked_add(fee_max);
    if needed.is_some_and(|needed| needed <= account.balance) {
        return Ok(());
    }
    Err(SendError::InsufficientBalance {
        sender: account.address,
        balance: account.balance,
        moved,
        fee_max,
        fee_now: fee_now.unwrap_or(Amount::MAX),
    })
}

/// Returns the number of the sender's transactions that precede one with this nonce.
fn pending_count(next: Nonce, nonce: Nonce) -> u64 {
    nonce.get().saturating_sub(next.get())
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::action::Writers;

    use super::*;

    fn account(units: u128) -> AccountView {
        AccountView {
            address: PublicKey::new([7; 32]).address(),
            balance: Amount::new(units),
            nonce: Nonce::new(0),
            height: Height::new(1),
        }
    }

    #[test]
    fn balance_must_cover_transfers_and_fee_limit() {
        let check = |balance, moved, fee_max: u128| {
            let now = Some(Amount::new(1));
            check_balance(
                &account(balance),
                Amount::new(moved),
                Amount::new(fee_max),
                now,
            )
        };
        assert!(check(10, 7, 3).is_ok());
        assert!(check(9, 7, 3).is_err());
        assert!(
            check(u128::MAX, u128::MAX, 1).is_err(),
            "the sum has no amount"
        );
    }

    #[test]
    fn transferred_amount_counts_only_transfers() {
        let to = account(0).address;
        let transfer = |units| Action::Transfer {
            to,
            amount: Amount::new(units),
        };
        let open = Action::OpenJournal {
            journal: "audit".parse().unwrap(),
            writers: Writers::Owner,
        };
        assert_eq!(
            transferred_amount(&[transfer(2), open.clone(), transfer(3)]),
            Some(Amount::new(5))
        );
        assert_eq!(transferred_amount(&[open]), Some(Amount::ZERO));
        assert_eq!(
            transferred_amount(&[transfer(u128::MAX), transfer(1)]),
            None
        );
    }

    #[test]
    fn pending_count_is_the_difference_of_the_nonces() {
        let nonce = Nonce::new;
        assert_eq!(pending_count(nonce(4), nonce(7)), 3);
        assert_eq!(pending_count(nonce(4), nonce(4)), 0);
        assert_eq!(
            pending_count(nonce(4), nonce(2)),
            0,
            "one that is used already"
        );
    }
}
