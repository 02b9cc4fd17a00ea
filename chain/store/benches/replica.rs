//! Cost of committed transfers in relation to their signature checks: execution, state root
//! and durable commit of full blocks. As in a node, a separate thread commits each block
//! while the next one is executed. Each measured call ends once all its blocks are durable.
//!
//! `PYRALOG_BENCH_ACCOUNTS` sets the number of accounts.

use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::vec::IntoIter;

use ed25519_zebra::{VerificationKeyBytes, batch};
use pyralog_chain::{Application, BlockDraft, genesis_state};
use pyralog_genesis::{Consensus, Genesis, GenesisParts, GenesisValidator, Parameters, SoloTiming};
use pyralog_kit::measure::{Clock, Comparison, compare_by};
use pyralog_kv::Options;
use pyralog_primitives::action::Action;
use pyralog_primitives::block::Seal;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::{List, Version};
use pyralog_primitives::state::{AccountState, StateKey};
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::{
    Amount, BlockId, ByteCount, Compute, Domain, DurationMs, GenesisHash, Height, Nonce, PublicKey,
    Round, SecretKey, SignBytes, Signature, TimestampMs,
};
use pyralog_store::Store;
use pyralog_store::replica::ChainReplica;
use pyralog_tree::StateTree;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

const BLOCK_TRANSFERS: u32 = 5_000;
/// Number of blocks in one call. Too low: execution and commit hardly overlap. Too high:
/// each round takes long.
const BATCH_BLOCK_COUNT: u32 = 4;
/// Enough for eleven rounds with each of two clocks, and for the calibration.
const BLOCK_COUNT: usize = 30 * BATCH_BLOCK_COUNT as usize;
const BATCH_SIGNATURE_COUNT: usize = 1024;

/// Accounts with random public keys. Signatures are measured separately.
struct Accounts {
    keys: Vec<PublicKey>,
    nonces: Vec<u64>,
    rng: ChaCha8Rng,
}

impl Accounts {
    fn new(count: usize) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut key = || {
            let mut bytes = [0; PublicKey::BYTES];
            rng.fill_bytes(&mut bytes);
            PublicKey::new(bytes)
        };
        let keys = (0..count).map(|_| key()).collect();
        Self {
            keys,
            nonces: vec![0; count],
            rng,
        }
    }

    fn random_account(&mut self) -> usize {
        self.rng.next_u32() as usize % self.keys.len()
    }

    fn transfer(&mut self, genesis: GenesisHash) -> Transaction {
        let (from, to) = (self.random_account(), self.random_account());
        let nonce = Nonce::new(self.nonces[from]);
        self.nonces[from] += 1;
        let action = Action::Transfer {
            to: self.keys[to].address(),
            amount: Amount::new(1000),
        };
        let body = TransactionBody {
            version: Version::V1,
            genesis,
            sender: self.keys[from],
            nonce,
            valid_until: Height::new(1000),
            fee_max: Amount::from_tokens(1),
            tip: Amount::new(10),
            compute_max: Compute::new(6000),
            actions: List::new(vec![action]).expect("one action is allowed"),
            work: None,
        };
        Transaction {
            body,
            signature: Signature::new([0; Signature::BYTES]),
        }
    }

    fn blocks(&mut self, genesis: GenesisHash) -> IntoIter<Vec<Transaction>> {
        let mut block = || -> Vec<Transaction> {
            let transfers = (0..BLOCK_TRANSFERS).map(|_| self.transfer(genesis));
            transfers.collect()
        };
        let blocks: Vec<Vec<Transaction>> = (0..BLOCK_COUNT).map(|_| block()).collect();
        blocks.into_iter()
    }
}

/// Creates a chain whose genesis state contains these accounts.
fn create_replica(dir: &std::path::Path, genesis: &Genesis, accounts: &Accounts) -> ChainReplica {
    let mut state = genesis_state(genesis);
    for key in &accounts.keys {
        let address = key.address();
        let account = AccountState {
            balance: Amount::from_tokens(1000),
            nonce: Nonce::new(0),
        };
        state.put(StateKey::Account { address }, &account);
    }
    let tree = StateTree::new(state.tree_changes().into_iter().filter_map(|(key, value)| {
        let value = value?;
        Some((key, value))
    }));
    let store = Store::open(dir, genesis.hash(), Options::default()).expect("a new directory");
    store
        .initialize(&state, tree.root())
        .expect("the store is new");
    store.close().expect("nothing failed before");
    let memory_max = ByteCount::new(1 << 30);
    ChainReplica::open(dir, genesis, Options::default(), memory_max).expect("it was just written")
}

/// Builds blocks and commits each one while the next one is built.
fn add_blocks(replica: &mut ChainReplica, blocks: impl Iterator<Item = Vec<Transaction>>) {
    let store = Arc::clone(replica.store());
    let (batches, to_commit) = sync_channel::<CommitBatch>(1);
    let (durable, acknowledged) = sync_channel(BATCH_BLOCK_COUNT as usize);
    let commit = move || {
        for batch in to_commit {
            store.commit(&batch).expect("the disk works");
            let height = batch.block.header.height;
            durable.send(height).expect("the ledger thread receives it");
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(commit);
        for transactions in blocks {
            let batch = finalize_block(replica, transactions);
            for height in acknowledged.try_iter() {
                replica.ledger.commit(height);
            }
            batches.send(batch).expect("the commit thread runs");
        }
        drop(batches);
        for height in acknowledged {
            replica.ledger.commit(height);
        }
    });
}

/// Builds and finalizes one block.
fn finalize_block(replica: &mut ChainReplica, transactions: Vec<Transaction>) -> CommitBatch {
    let genesis = replica.ledger.genesis();
    let certificate = |height, block| certificate(genesis, height, block);
    let (parent, height) = (replica.ledger.info().block, replica.ledger.info().height);
    let draft = BlockDraft {
        seal: Seal::Empty,
        time: TimestampMs::new(0),
        proposer: validator().public_key().address(),
        parent_certificate: (parent != BlockId::ZERO).then(|| certificate(height, parent)),
        evidence: Vec::new(),
        attestations: None,
    };
    let mut transactions = transactions.into_iter();
    let proposal = replica
        .ledger
        .prepare_proposal(&parent, draft, &mut transactions);
    let proposal = proposal.expect("the state can be read");
    assert!(proposal.skipped.is_empty(), "{:?}", proposal.skipped[0]);
    let certificate = certificate(proposal.block.header.height, proposal.id);
    let batch = replica.ledger.finalize_block(&proposal.id, certificate);
    batch.expect("the block follows the last one")
}

fn validator() -> SecretKey {
    SecretKey::from_seed(&[1; 32])
}

fn certificate(genesis: GenesisHash, height: Height, block: BlockId) -> Certificate {
    let kind = VoteKind::Solo;
    let message = SignBytes::vote(genesis, kind, height, Round::FIRST, Some(block));
    Certificate::Solo {
        height,
        value: block,
        signature: validator().sign(&message),
    }
}

/// Creates the genesis of a network with one validator.
fn genesis() -> Genesis {
    let chain_id = "dev-bench";
    let public_key = validator().public_key();
    let parts = GenesisParts {
        chain_id: chain_id.parse().expect("a name of a chain"),
        time: TimestampMs::new(1_700_000_000_000),
        consensus: Consensus::Solo(SoloTiming {
            block_interval: DurationMs::new(1000),
        }),
        parameters: Parameters::default(),
        membership: None,
        accounts: Vec::new(),
        validators: vec![GenesisValidator {
            name: "one".parse().expect("a name of a validator"),
            operator: None,
            commission: pyralog_primitives::BasisPoints::ZERO,
            public_key,
            stake: Amount::from_tokens(1),
            possession: validator().sign(&SignBytes::proof_of_possession(chain_id, &public_key)),
        }],
        bootstrap: Vec::new(),
        application: None,
    };
    Genesis::new(parts).expect("the genesis is valid")
}

/// Creates as many signatures as one call has transfers, each with another key.
fn signatures(genesis: GenesisHash) -> Vec<batch::Item> {
    let mut accounts = Accounts::new(2);
    let mut sign = |number: u32| {
        let seed = *Domain::SignatureBatch
            .hash(&number.to_le_bytes())
            .as_bytes();
        let key = SecretKey::from_seed(&seed);
        let mut body = accounts.transfer(genesis).body;
        body.sender = key.public_key();
        let message = body.sign_bytes();
        let signature = ed25519_zebra::Signature::from_bytes(key.sign(&message).as_bytes());
        let key = VerificationKeyBytes::from(*body.sender.as_bytes());
        batch::Item::from((key, signature, message.as_bytes()))
    };
    let count = BLOCK_TRANSFERS * BATCH_BLOCK_COUNT;
    (0..count).map(&mut sign).collect()
}

fn verify(items: &[batch::Item]) {
    let mut rng = ChaCha8Rng::seed_from_u64(2);
    for together in items.chunks(BATCH_SIGNATURE_COUNT) {
        let mut verifier = batch::Verifier::new();
        for item in together {
            verifier.queue(item.clone());
        }
        verifier.verify(&mut rng).expect("all were signed");
    }
}

fn main() {
    let genesis = genesis();
    let signatures = signatures(genesis.hash());
    let asked = std::env::var("PYRALOG_BENCH_ACCOUNTS").ok();
    let asked = asked.map(|count| count.parse::<usize>().expect("a count of accounts"));
    let counts = asked.map_or(vec![10_000, 1_000_000], |count| vec![count]);
    for count in counts {
        let mut accounts = Accounts::new(count);
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut replica = create_replica(dir.path(), &genesis, &accounts);
        let mut blocks = accounts.blocks(genesis.hash());
        let mut add = || {
            let together = blocks.by_ref().take(BATCH_BLOCK_COUNT as usize);
            assert_eq!(
                together.len(),
                BATCH_BLOCK_COUNT as usize,
                "enough were made"
            );
            add_blocks(&mut replica, together);
        };
        for (clock, name, floor, goal) in [
            (Clock::Wall, "by the clock", Some(0.3), Some(0.8)),
            (Clock::Process, "all threads", None, None),
        ] {
            let claim = Comparison {
                name: &format!("transfers committed, {count} accounts, {name}"),
                reference: "bare signature batches",
                units: BLOCK_TRANSFERS * BATCH_BLOCK_COUNT,
                floor,
                goal,
            };
            compare_by(clock, &claim, &mut add, || verify(&signatures));
        }
    }
}
