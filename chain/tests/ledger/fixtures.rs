//! Test network: genesis, keys, and an in-memory store.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;

use pyralog_chain::{Application, BlockDraft, Ledger, StateReader, Tip, genesis_state};
use pyralog_genesis::{
    Account, ChainId, Consensus, Genesis, GenesisParts, GenesisValidator, Parameters, SoloTiming,
    ValidatorName,
};
use pyralog_primitives::action::Action;
use pyralog_primitives::block::{Block, Seal, receipts_root};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::{List, Version};
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::state::{RowRange, StateKey, VisitRow};
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::write_set::{CommitBatch, StateValue, WriteSet};
use pyralog_primitives::{
    Address, Amount, BlockId, ByteCount, Compute, DurationMs, Height, Nonce, Round, SecretKey,
    SignBytes, Signature, StateRoot, TimestampMs,
};
use pyralog_tree::StateTree;

pub(crate) const CHAIN_ID: &str = "dev-ledger";

pub(crate) fn key(number: u8) -> SecretKey {
    SecretKey::from_seed(&[number; 32])
}

pub(crate) fn address(number: u8) -> Address {
    key(number).public_key().address()
}

pub(crate) fn validator_key() -> SecretKey {
    key(200)
}

/// Returns a genesis in which accounts 1 to `count` have `balance` each, with a single
/// validator.
pub(crate) fn genesis(count: u8, balance: Amount, parameters: Parameters) -> Genesis {
    let consensus = Consensus::Solo(SoloTiming {
        block_interval: DurationMs::new(1000),
    });
    let validators = vec![validator(200, 1)];
    genesis_with(consensus, validators, count, balance, parameters)
}

/// Returns a validator with this key and voting power.
pub(crate) fn validator(number: u8, power: u64) -> GenesisValidator {
    let public_key = key(number).public_key();
    GenesisValidator {
        name: format!("v{number}").parse::<ValidatorName>().unwrap(),
        operator: None,
        commission: pyralog_primitives::BasisPoints::ZERO,
        public_key,
        stake: Amount::from_tokens(power),
        possession: key(number).sign(&SignBytes::proof_of_possession(CHAIN_ID, &public_key)),
    }
}

pub(crate) fn genesis_with(
    consensus: Consensus,
    validators: Vec<GenesisValidator>,
    count: u8,
    balance: Amount,
    parameters: Parameters,
) -> Genesis {
    let account = |number| Account {
        address: address(number),
        balance,
    };
    let parts = GenesisParts {
        chain_id: CHAIN_ID.parse::<ChainId>().unwrap(),
        time: TimestampMs::new(1_700_000_000_000),
        consensus,
        parameters,
        membership: None,
        accounts: (1..=count).map(account).collect(),
        validators,
        bootstrap: Vec::new(),
        application: None,
    };
    Genesis::new(parts).unwrap()
}

/// Durable state, shared between a ledger and its test.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemoryStore(pub(crate) Rc<RefCell<BTreeMap<StateKey, StateValue>>>);

impl MemoryStore {
    pub(crate) fn write(&self, writes: &WriteSet) {
        let mut state = self.0.borrow_mut();
        for (key, value) in writes.iter() {
            match value {
                Some(value) => state.insert(key.clone(), value.clone()),
                None => state.remove(key),
            };
        }
    }
}

impl StateReader for MemoryStore {
    type Error = Infallible;

    fn get(&self, key: &StateKey) -> Result<Option<StateValue>, Infallible> {
        Ok(self.0.borrow().get(key).cloned())
    }

    fn scan_rows(&self, range: RowRange<'_>, visit: VisitRow<'_>) -> Result<(), Infallible> {
        range.scan(&self.0.borrow(), visit);
        Ok(())
    }
}

/// Returns a ledger at genesis, and its durable state.
pub(crate) fn new_ledger(
    genesis: &Genesis,
    memory_max: ByteCount,
) -> (Ledger<MemoryStore>, MemoryStore) {
    let state = genesis_state(genesis);
    let memory = MemoryStore::default();
    memory.write(&state);
    let mut tree = StateTree::default();
    tree.update(&state.tree_changes());
    let tip = Tip::genesis(genesis, tree);
    (Ledger::new(tip, memory.clone(), memory_max), memory)
}

pub(crate) fn certify(genesis: &Genesis, height: Height, block: BlockId) -> Certificate {
    let message = SignBytes::vote(
        genesis.hash(),
        VoteKind::Solo,
        height,
        Round::FIRST,
        Some(block),
    );
    Certificate::Solo {
        height,
        value: block,
        signature: validator_key().sign(&message),
    }
}

/// Returns the input for a block on `parent`, with the certificate of the parent unless
/// the parent is genesis.
pub(crate) fn draft(genesis: &Genesis, parent: BlockId, height: Height) -> BlockDraft {
    let certificate = (parent != BlockId::ZERO).then(|| certify(genesis, height, parent));
    BlockDraft {
        seal: Seal::Empty,
        time: TimestampMs::new(0),
        proposer: address(200),
        parent_certificate: certificate,
        evidence: Vec::new(),
        attestations: None,
    }
}

/// Returns a transaction body with generous limits.
pub(crate) fn body(
    genesis: &Genesis,
    sender: u8,
    nonce: u64,
    actions: Vec<Action>,
) -> TransactionBody {
    TransactionBody {
        version: Version::V1,
        genesis: genesis.hash(),
        sender: key(sender).public_key(),
        nonce: Nonce::new(nonce),
        valid_until: Height::new(1000),
        fee_max: Amount::new(100_000_000),
        tip: Amount::new(10),
        compute_max: Compute::new(50_000),
        actions: List::new(actions).unwrap(),
        work: None,
    }
}

/// Returns an unsigned transaction, for ledgers that treat all signatures as verified.
pub(crate) fn unsigned(body: TransactionBody) -> Transaction {
    Transaction {
        body,
        signature: Signature::new([0; 64]),
    }
}

/// Adds one block on the last final one, and makes it final and durable at once.
pub(crate) fn commit_next_block(
    genesis: &Genesis,
    ledger: &mut Ledger<MemoryStore>,
    memory: &MemoryStore,
    transactions: Vec<Transaction>,
) -> CommitBatch {
    let (parent, height) = (ledger.info().block, ledger.info().height);
    let draft = draft(genesis, parent, height);
    let proposal = ledger
        .prepare_proposal(&parent, draft, &mut transactions.into_iter())
        .unwrap();
    assert_eq!(proposal.skipped, [], "every transaction fits");
    let height = proposal.block.header.height;
    let certificate = certify(genesis, height, proposal.id);
    let batch = ledger.finalize_block(&proposal.id, certificate).unwrap();
    record(genesis, &batch);
    memory.write(&batch.write_set);
    ledger.commit(height);
    batch
}

/// Block of a recorded chain, with the roots of the state and of the receipts after it.
pub(crate) type RecordedBlock = (Block, Certificate, StateRoot, MerkleRoot);

/// Appends a block to the recording that is named after the running test, if the directory `PYRALOG_RECORD_CHAINS` has
/// one. See `replay.rs`.
#[expect(clippy::disallowed_methods, reason = "only a test reads it")]
pub(crate) fn record(genesis: &Genesis, batch: &CommitBatch) {
    let Ok(dir) = std::env::var("PYRALOG_RECORD_CHAINS") else {
        return;
    };
    let path = format!(
        "{dir}/{}.chain",
        std::thread::current()
            .name()
            .unwrap()
            .rsplit("::")
            .next()
            .unwrap()
    );
    let Ok(mut bytes) = std::fs::read(&path) else {
        return;
    };
    if batch.block.header.height == Height::FIRST {
        bytes = borsh::to_vec(genesis).unwrap();
    }
    let block: RecordedBlock = (
        Block::clone(&batch.block),
        batch.certificate.clone(),
        batch.state_root,
        receipts_root(&batch.receipts),
    );
    bytes.extend(borsh::to_vec(&block).unwrap());
    std::fs::write(path, bytes).unwrap();
}

/// Returns parameters under which a balance changes only by amounts and fees.
pub(crate) fn without_deposits(parameters: Parameters) -> Parameters {
    Parameters {
        state_deposit: Amount::ZERO,
        state_byte_deposit: Amount::ZERO,
        ..parameters
    }
}
