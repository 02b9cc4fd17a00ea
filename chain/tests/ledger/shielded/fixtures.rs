//! Shielded transactions that all tests share, because each proof takes a second.

use std::sync::LazyLock;

use pyralog_chain::shielded::ShieldedPool;
use pyralog_chain::{Application, Ledger, Proposal, transaction_compute};
use pyralog_genesis::{Genesis, Parameters};
use pyralog_kit::cached_fixture;
use pyralog_primitives::action::Action;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::state::{AccountState, ChainState, StateKey};
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::zk::{Groth16Proof, ShieldedAction, ShieldedKind, StatementId};
use pyralog_primitives::{Amount, ByteCount, Hash, LeafIndex};
use pyralog_prover::notes::{Payment, Wallet, WalletSeed};
use pyralog_prover::{DevCircuit, unsafe_setup};
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

use crate::fixtures::{
    MemoryStore, address, body, commit_next_block, draft, genesis, key, new_ledger,
    without_deposits,
};

pub(super) const FEE: Amount = Amount::from_tokens(1);
/// Keys of the senders. Only the first has an account.
pub(super) const SHIELDER: u8 = 1;
pub(super) const TRANSFER_KEY: u8 = 11;
pub(super) const RIVAL_KEY: u8 = 12;
pub(super) const UNSHIELD_KEY: u8 = 13;

pub(crate) struct Samples {
    /// Shields 100 tokens for Alice.
    pub(crate) shield: Transaction,
    /// Transfers 30 of them to Bob.
    pub(super) transfer: Transaction,
    /// Spends the same note as the transfer.
    pub(super) rival: Transaction,
    /// Moves 10 of Bob's tokens to account 2.
    pub(super) unshield: Transaction,
}

pub(crate) static SAMPLES: LazyLock<Samples> = LazyLock::new(|| {
    let bytes = cached_fixture("shielded", || borsh::to_vec(&prove_samples()).unwrap());
    let [shield, transfer, rival, unshield] = borsh::from_slice(&bytes).unwrap();
    Samples {
        shield,
        transfer,
        rival,
        unshield,
    }
});

fn prove_samples() -> [Transaction; 4] {
    let proving_key = unsafe_setup(DevCircuit::Transfer).unwrap();
    let (mut chain, mut rng) = (Chain::new(), ChaCha8Rng::seed_from_u64(1));
    let mut build = |chain: &Chain, sender: u8, kind, [from, to]: [u8; 2], tokens| {
        let payment = Payment {
            network: chain.genesis.hash(),
            sender: key(sender).public_key(),
            kind,
            fee: FEE,
            deposit: Amount::ZERO,
            to: *chain.wallet(to).keys().viewing_key().address(),
            amount: Amount::from_tokens(tokens),
        };
        let transfer = chain
            .wallet(from)
            .build_transfer(&payment, &mut rng)
            .unwrap();
        let proof = proving_key.prove(transfer.circuit(), &mut rng).unwrap();
        let action = transfer.to_action(StatementId::new(1), Groth16Proof::new(proof));
        let mut body = body(
            &chain.genesis,
            sender,
            0,
            vec![Action::Shielded(Box::new(action))],
        );
        (body.fee_max, body.compute_max) = (FEE, transaction_compute(body.actions.iter()));
        body.sign(&key(sender)).unwrap()
    };
    let amount = Amount::from_tokens(100);
    let shield = build(
        &chain,
        SHIELDER,
        ShieldedKind::Shield { amount },
        [ALICE, ALICE],
        100,
    );
    chain.commit(&[&shield]);
    let transfer = build(
        &chain,
        TRANSFER_KEY,
        ShieldedKind::Transfer,
        [ALICE, BOB],
        30,
    );
    let rival = build(&chain, RIVAL_KEY, ShieldedKind::Transfer, [ALICE, ALICE], 5);
    chain.commit(&[&transfer]);
    let (to, amount) = (address(2), Amount::from_tokens(10));
    let unshield = build(
        &chain,
        UNSHIELD_KEY,
        ShieldedKind::Unshield { to, amount },
        [BOB, BOB],
        0,
    );
    [shield, transfer, rival, unshield]
}

pub(super) const ALICE: u8 = 1;
pub(super) const BOB: u8 = 2;

/// Returns a changed transaction, signed by this key.
pub(super) fn changed(
    transaction: &Transaction,
    signer: u8,
    change: impl FnOnce(&mut TransactionBody, &mut ShieldedAction),
) -> Transaction {
    let mut body = transaction.body.clone();
    let mut action = *body.shielded_action().unwrap();
    body.sender = key(signer).public_key();
    change(&mut body, &mut action);
    let mut actions = body.actions.into_vec();
    actions[0] = Action::Shielded(Box::new(action));
    body.actions = List::new(actions).unwrap();
    body.sign(&key(signer)).unwrap()
}

/// Ledger of a development network with one account of 1,000 tokens.
pub(super) struct Chain {
    pub(super) genesis: Genesis,
    pub(super) ledger: Ledger<MemoryStore>,
    pub(super) store: MemoryStore,
}

impl Chain {
    pub(super) fn new() -> Self {
        Self::with_parameters(Parameters::default())
    }

    pub(super) fn with_parameters(parameters: Parameters) -> Self {
        let genesis = genesis(1, Amount::from_tokens(1_000), without_deposits(parameters));
        let (ledger, store) = new_ledger(&genesis, ByteCount::new(1 << 30));
        Self {
            genesis,
            ledger,
            store,
        }
    }

    /// Returns a chain with one block for each transaction.
    pub(super) fn after(transactions: &[&Transaction]) -> Self {
        let mut chain = Self::new();
        for transaction in transactions {
            chain.commit(&[transaction]);
        }
        chain
    }

    /// Builds a block without verifying signatures or proofs, as from a mempool.
    pub(super) fn propose(&mut self, transactions: &[&Transaction]) -> Proposal {
        let (parent, height) = (self.ledger.info().block, self.ledger.info().height);
        let mut transactions = transactions.iter().copied().cloned();
        let draft = draft(&self.genesis, parent, height);
        self.ledger
            .prepare_proposal(&parent, draft, &mut transactions)
            .unwrap()
    }

    /// Commits a block, and checks that the supply is unchanged.
    pub(super) fn commit(&mut self, transactions: &[&Transaction]) -> CommitBatch {
        let transactions = transactions.iter().copied().cloned().collect();
        let batch = commit_next_block(&self.genesis, &mut self.ledger, &self.store, transactions);
        let state = self.store.0.borrow();
        let amounts = state.iter().map(|(key, value)| match key {
            StateKey::Chain => ChainState::decode(value).unwrap().burned,
            StateKey::Account { .. } => AccountState::decode(value).unwrap().balance,
            StateKey::ShieldedPool => ShieldedPool::decode(value).unwrap().balance,
            _ => Amount::ZERO,
        });
        assert_eq!(
            Amount::checked_sum(amounts),
            Some(Amount::from_tokens(1_000))
        );
        batch
    }

    pub(super) fn read<T: Canonical>(&self, key: &StateKey) -> Option<T> {
        self.store
            .0
            .borrow()
            .get(key)
            .map(|value| T::decode(value).unwrap())
    }

    pub(super) fn pool(&self) -> ShieldedPool {
        self.read(&StateKey::ShieldedPool).unwrap_or_default()
    }

    /// Returns a wallet that has scanned the chain.
    pub(super) fn wallet(&self, seed: u8) -> Wallet {
        let (mut wallet, pool) = (Wallet::new(&WalletSeed::new([seed; 32])), self.pool());
        let mut hash = Hash::ZERO;
        for index in (0..pool.action_count.get()).map(LeafIndex::new) {
            let action = self.read(&StateKey::ShieldedAction { index }).unwrap();
            wallet.scan(&action).unwrap();
            hash = action.chain_hash(hash);
        }
        assert_eq!((wallet.root(), hash), (pool.root, pool.actions_hash));
        wallet
    }
}
