//! Test fixture: wallets that scan the same actions.

use pyralog_primitives::zk::{
    CompactAction, Groth16Proof, ShieldedAction, ShieldedKind, StatementId,
};
use pyralog_primitives::{Amount, GenesisHash, Hash, Height, PublicKey};
use pyralog_zk::transfer::check_relation;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

use super::*;

/// Wallets, identified by their index.
pub(crate) struct Wallets {
    pub(crate) all: Vec<Wallet>,
    rng: ChaCha8Rng,
}

impl Wallets {
    pub(crate) fn new(count: u8) -> Self {
        let wallet = |seed| Wallet::new(&WalletSeed::new([seed; 32]));
        Self {
            all: (1..=count).map(wallet).collect(),
            rng: ChaCha8Rng::seed_from_u64(1),
        }
    }

    pub(crate) fn payment(&self, to: usize, amount: u64, fee: u64) -> Payment {
        Payment {
            network: GenesisHash::new(Hash::new([1; 32])),
            sender: PublicKey::new([2; 32]),
            kind: ShieldedKind::Transfer,
            fee: Amount::new(fee.into()),
            deposit: Amount::ZERO,
            to: *self.all[to].keys().viewing_key().address(),
            amount: Amount::new(amount.into()),
        }
    }

    /// Builds a transfer, and checks that its witness satisfies the relation.
    pub(crate) fn build(
        &mut self,
        from: usize,
        payment: &Payment,
    ) -> Result<UnprovedTransfer, SpendError> {
        let transfer = self.all[from].build_transfer(payment, &mut self.rng)?;
        assert_eq!(check_relation(&transfer.public, &transfer.secret), Ok(()));
        Ok(transfer)
    }

    /// Lets all wallets scan a transfer.
    pub(crate) fn scan(&mut self, transfer: &UnprovedTransfer) {
        let ShieldedAction {
            nullifiers,
            outputs,
            ..
        } = to_action(transfer);
        let height = Height::FIRST;
        for wallet in &mut self.all {
            wallet
                .scan(&CompactAction {
                    height,
                    nullifiers,
                    outputs,
                })
                .unwrap();
        }
    }

    pub(crate) fn shield(&mut self, to: usize, amount: u64) -> UnprovedTransfer {
        let mut payment = self.payment(to, amount, 0);
        payment.kind = ShieldedKind::Shield {
            amount: payment.amount,
        };
        let transfer = self.build(to, &payment).unwrap();
        self.scan(&transfer);
        transfer
    }

    pub(crate) fn balances(&self) -> Vec<u128> {
        self.all
            .iter()
            .map(|wallet| wallet.balance().get())
            .collect()
    }
}

/// Returns the action with a placeholder for the proof.
pub(crate) fn to_action(transfer: &UnprovedTransfer) -> ShieldedAction {
    transfer.to_action(StatementId::new(1), Groth16Proof::new([0; 128]))
}
