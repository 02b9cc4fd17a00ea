//! Test chain with one action in each block, and a clock that the test advances.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_chain::auction::AuctionState;
use pyralog_chain::membership::Economy;
use pyralog_chain::rollup::RollupState;
use pyralog_chain::{ActionError, Application, Ledger, Proposal, transaction_compute};
use pyralog_genesis::{Genesis, Parameters};
use pyralog_primitives::action::Action;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::state::{AccountState, ChainState, StateKey};
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Amount, ByteCount, TimestampMs};

use crate::fixtures::{
    MemoryStore, address, body, certify, draft, genesis, key, new_ledger, record,
};

const ACCOUNT_COUNT: u8 = 8;
pub(crate) const BALANCE: Amount = Amount::from_tokens(10_000_000_000);
const MEMORY_MAX: ByteCount = ByteCount::new(1 << 30);

pub(crate) struct ActionChain {
    pub(crate) genesis: Genesis,
    ledger: Ledger<MemoryStore>,
    store: MemoryStore,
    /// Time of the next block; each block advances it by a millisecond.
    pub(crate) time: TimestampMs,
    fees: BTreeMap<u8, u128>,
}

impl ActionChain {
    pub(crate) fn new() -> Self {
        Self::with_parameters(Parameters::default())
    }

    pub(crate) fn with_parameters(parameters: Parameters) -> Self {
        let genesis = genesis(ACCOUNT_COUNT, BALANCE, parameters);
        let (ledger, store) = new_ledger(&genesis, MEMORY_MAX);
        let time = TimestampMs::new(ledger.info().time.get() + 1);
        Self {
            genesis,
            ledger,
            store,
            time,
            fees: BTreeMap::new(),
        }
    }

    /// Commits a block with the action. Checks that it is charged in full, that the supply is unchanged,
    /// and that a failure changes nothing but the fee.
    pub(crate) fn run(&mut self, sender: u8, action: Action) -> Result<(), ActionError> {
        let compute = transaction_compute([&action]);
        let proposal = self.propose(sender, vec![action]);
        let height = proposal.block.header.height;
        let certificate = certify(&self.genesis, height, proposal.id);
        let batch = self
            .ledger
            .finalize_block(&proposal.id, certificate)
            .unwrap();
        let gain = self.gain(sender);
        record(&self.genesis, &batch);
        let deposits = self.deposits();
        self.store.write(&batch.write_set);
        self.ledger.commit(height);
        self.time = TimestampMs::new(self.time.get() + 1);
        assert_eq!(self.supply(), BALANCE.get() * u128::from(ACCOUNT_COUNT));
        let receipt = &batch.receipts[0];
        assert_eq!(receipt.compute_used, compute);
        let paid = self.fees.get(&sender).unwrap_or(&0) + receipt.fee_paid.get() + self.deposits()
            - deposits;
        self.fees.insert(sender, paid);
        let Outcome::Failed { code, .. } = receipt.outcome else {
            return Ok(());
        };
        let written = batch
            .write_set
            .iter()
            .filter(|(key, _)| **key != StateKey::EvidenceWindow);
        assert_eq!((written.count(), self.gain(sender)), (2, gain));
        Err(ActionError::from_code(code).unwrap())
    }

    /// Builds a block with one transaction for each action.
    fn propose(&mut self, sender: u8, actions: Vec<Action>) -> Proposal {
        let transaction = |(nonce, action): (u64, Action)| -> Transaction {
            let mut body = body(&self.genesis, sender, nonce, vec![action]);
            body.compute_max = transaction_compute(body.actions.iter());
            (body.fee_max, body.tip) = (Amount::from_tokens(100), Amount::ZERO);
            body.sign(&key(sender)).unwrap()
        };
        let nonces = self.account(sender).nonce.get()..;
        let transactions: Vec<_> = nonces.zip(actions).map(transaction).collect();
        let tip = self.ledger.info().clone();
        let mut draft = draft(&self.genesis, tip.block, tip.height);
        draft.time = self.time;
        self.ledger
            .prepare_proposal(&tip.block, draft, &mut transactions.into_iter())
            .unwrap()
    }

    /// Prints the CPU time in which a validator checks a block with as many of these actions as fit, none of
    /// which its mempool has seen.
    pub(crate) fn measure_block(&mut self, name: &str, sender: u8, actions: Vec<Action>) {
        let (tip, block) = (
            self.ledger.info().clone(),
            self.propose(sender, actions).block,
        );
        let compute: u64 = block
            .transactions
            .iter()
            .map(|one| one.body.compute_max.get())
            .sum();
        let name = format!("{} × {name}, {compute} units", block.transactions.len());
        pyralog_kit::measure::report_cost(&name, 1, || {
            let mut ledger = Ledger::new(tip.clone(), self.store.clone(), MEMORY_MAX);
            ledger
                .process_proposal(Arc::clone(&block), &|_| false)
                .unwrap()
        });
    }

    pub(crate) fn get(&self, key: &StateKey) -> Option<StateValue> {
        self.store.0.borrow().get(key).cloned()
    }

    pub(crate) fn read<T: Canonical>(&self, key: &StateKey) -> Option<T> {
        self.get(key).map(|value| T::decode(&value).unwrap())
    }

    /// Returns the units that an account has gained since genesis, not counting fees and deposits.
    pub(crate) fn gain(&self, number: u8) -> i128 {
        let fees = self.fees.get(&number).copied().unwrap_or_default();
        (self.account(number).balance.get() + fees).cast_signed() - BALANCE.get().cast_signed()
    }

    fn account(&self, number: u8) -> AccountState {
        self.read(&StateKey::Account {
            address: address(number),
        })
        .unwrap()
    }

    fn deposits(&self) -> u128 {
        self.read::<Economy>(&StateKey::Economy)
            .unwrap()
            .deposits
            .get()
    }

    fn supply(&self) -> u128 {
        let state = self.store.0.borrow();
        let amounts = state.iter().map(|(key, value)| match key {
            StateKey::Chain => ChainState::decode(value).unwrap().burned,
            StateKey::Account { .. } => AccountState::decode(value).unwrap().balance,
            StateKey::Economy => Economy::decode(value).unwrap().deposits,
            StateKey::Rollup { .. } => RollupState::decode(value).unwrap().balance,
            StateKey::Auction { .. } => AuctionState::decode(value).unwrap().balance,
            _ => Amount::ZERO,
        });
        amounts.map(Amount::get).sum()
    }
}
