//! Building, reopening and proving a chain.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::path::Path;

use pyralog_chain::{Application, BlockDraft};
use pyralog_genesis::{
    Account, Consensus, ConsensusKind, Genesis, GenesisParts, GenesisValidator, Parameters,
    SoloTiming,
};
use pyralog_kv::Options;
use pyralog_primitives::action::{Action, Key, Name, Value, Writers};
use pyralog_primitives::block::Seal;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::chain_proof::{ChainProof, Claim};
use pyralog_primitives::codec::{List, Version};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::{
    Amount, BlockId, ByteCount, Compute, DurationMs, Height, LeafIndex, Nonce, Round, SecretKey,
    SignBytes, TimestampMs, TransactionId,
};
use pyralog_store::replica::{ChainReplica, ProofError};

const CHAIN: &str = "dev-replica";

fn key(number: u8) -> SecretKey {
    SecretKey::from_seed(&[number; 32])
}

fn genesis() -> Genesis {
    let public_key = key(9).public_key();
    let account = |number| Account {
        address: key(number).public_key().address(),
        balance: Amount::from_tokens(1000),
    };
    Genesis::new(GenesisParts {
        chain_id: CHAIN.parse().unwrap(),
        time: TimestampMs::new(1_700_000_000_000),
        consensus: Consensus::Solo(SoloTiming {
            block_interval: DurationMs::new(1000),
        }),
        parameters: Parameters::default(),
        membership: None,
        accounts: (1..=3).map(account).collect(),
        validators: vec![GenesisValidator {
            name: "one".parse().unwrap(),
            operator: None,
            commission: pyralog_primitives::BasisPoints::ZERO,
            public_key,
            stake: Amount::from_tokens(1),
            possession: key(9).sign(&SignBytes::proof_of_possession(CHAIN, &public_key)),
        }],
        bootstrap: Vec::new(),
        application: None,
    })
    .unwrap()
}

fn open(dir: &Path) -> ChainReplica {
    let memory_max = ByteCount::new(1 << 29);
    ChainReplica::open(dir, &genesis(), Options::default(), memory_max).unwrap()
}

fn certificate(height: Height, block: BlockId) -> Certificate {
    let kind = VoteKind::Solo;
    let message = SignBytes::vote(genesis().hash(), kind, height, Round::FIRST, Some(block));
    Certificate::Solo {
        height,
        value: block,
        signature: key(9).sign(&message),
    }
}

/// Builds, finalizes and commits a block.
fn add(replica: &mut ChainReplica, transactions: Vec<Transaction>) -> CommitBatch {
    let (parent, height) = (replica.ledger.info().block, replica.ledger.info().height);
    let draft = BlockDraft {
        seal: Seal::Empty,
        time: TimestampMs::new(0),
        proposer: key(9).public_key().address(),
        parent_certificate: (parent != BlockId::ZERO).then(|| certificate(height, parent)),
        evidence: Vec::new(),
        attestations: None,
    };
    let mut transactions = transactions.into_iter();
    let proposal = replica
        .ledger
        .prepare_proposal(&parent, draft, &mut transactions);
    let proposal = proposal.unwrap();
    assert_eq!(proposal.skipped, []);
    let certificate = certificate(proposal.block.header.height, proposal.id);
    let batch = replica
        .ledger
        .finalize_block(&proposal.id, certificate)
        .unwrap();
    replica.commit(&batch).unwrap();
    batch
}

fn transaction(sender: u8, nonce: u64, actions: Vec<Action>) -> Transaction {
    let body = TransactionBody {
        version: Version::V1,
        genesis: genesis().hash(),
        sender: key(sender).public_key(),
        nonce: Nonce::new(nonce),
        valid_until: Height::new(500),
        fee_max: Amount::from_tokens(1),
        tip: Amount::new(1),
        compute_max: Compute::new(100_000),
        actions: List::new(actions).unwrap(),
        work: None,
    };
    body.sign(&key(sender)).unwrap()
}

fn pay(to: u8) -> Action {
    Action::Transfer {
        to: key(to).public_key().address(),
        amount: Amount::new(5),
    }
}

fn append(text: &str) -> Action {
    Action::Append {
        journal: Name::new("log").unwrap(),
        entry: Value::new(text.as_bytes().to_vec()).unwrap(),
    }
}

fn journal() -> StateKey {
    StateKey::Journal {
        journal: Name::new("log").unwrap(),
    }
}

fn account(number: u8) -> StateKey {
    StateKey::Account {
        address: key(number).public_key().address(),
    }
}

fn verify(file: &ChainProof) -> Height {
    file.verify(&genesis().trust_root()).unwrap()
}

/// Creates a chain of three blocks, the last of which is empty.
fn chain(dir: &Path) -> (ChainReplica, Vec<TransactionId>) {
    let mut replica = open(dir);
    let put = Action::Put {
        namespace: Name::new("com.example").unwrap(),
        key: Key::new(b"a".to_vec()).unwrap(),
        value: Value::new(b"1".to_vec()).unwrap(),
    };
    let open_journal = Action::OpenJournal {
        journal: Name::new("log").unwrap(),
        writers: Writers::Anyone,
    };
    let first = transaction(1, 0, vec![pay(2), put, open_journal, append("one")]);
    let second = transaction(2, 0, vec![append("two"), append("three")]);
    let ids = vec![first.id(), second.id()];
    add(&mut replica, vec![first]);
    add(&mut replica, vec![second]);
    add(&mut replica, vec![]);
    (replica, ids)
}

#[test]
fn state_and_receipts_of_a_chain_are_provable() {
    let dir = tempfile::tempdir().unwrap();
    let (replica, ids) = chain(dir.path());
    check_proofs(&replica, &ids);
}

#[test]
fn reopened_chain_continues_from_its_last_block() {
    let dir = tempfile::tempdir().unwrap();
    let (replica, ids) = chain(dir.path());
    let (block, root) = {
        let tip = replica.ledger.info();
        (tip.block, tip.tree.root())
    };
    drop(replica);
    let mut replica = open(dir.path());
    assert_eq!(replica.ledger.info().block, block);
    assert_eq!(replica.ledger.info().tree.root(), root);
    check_proofs(&replica, &ids);
    let batch = add(&mut replica, vec![transaction(1, 1, vec![pay(3)])]);
    assert_eq!(batch.block.header.state_root, root);
    drop(replica);
    // Also after a last block that changed the state.
    let replica = open(dir.path());
    let file = replica.prover().prove_state(&account(1)).unwrap();
    assert_eq!(verify(&file), Height::new(3));
}

fn check_proofs(replica: &ChainReplica, ids: &[TransactionId]) {
    let state = replica.prover().prove_state(&account(1)).unwrap();
    assert_eq!(verify(&state), Height::new(2));
    let absent = replica.prover().prove_state(&account(77)).unwrap();
    let Claim::State { proof } = &absent.claim else {
        panic!("{absent:?}");
    };
    assert_eq!(proof.value(), None);
    assert_eq!(verify(&absent), Height::new(2));
    for (index, text) in ["one", "two", "three"].iter().enumerate() {
        let index = LeafIndex::new(index as u64);
        let entry = replica
            .prover()
            .prove_journal_entry(&journal(), index)
            .unwrap();
        let Claim::JournalEntry { entry: bytes, .. } = &entry.claim else {
            panic!("{entry:?}");
        };
        assert_eq!(&bytes[..], text.as_bytes());
        assert_eq!(verify(&entry), Height::new(2));
    }
    for (id, height) in ids.iter().zip([1, 2]) {
        let height = Height::new(height);
        assert_eq!(
            verify(&replica.prover().prove_transaction(*id).unwrap()),
            height
        );
        assert_eq!(
            verify(&replica.prover().prove_receipt(*id).unwrap()),
            height
        );
        let second = LeafIndex::new(1);
        assert_eq!(
            verify(&replica.prover().prove_event(*id, second).unwrap()),
            height
        );
        let beyond = replica.prover().prove_event(*id, LeafIndex::new(9));
        assert!(matches!(beyond, Err(ProofError::NotFound { .. })));
    }
    let missing = TransactionId::ZERO;
    let unknown = replica.prover().prove_transaction(missing);
    assert!(matches!(unknown, Err(ProofError::NotFound { .. })));
}

#[test]
fn effects_of_the_last_block_are_provable_after_the_next_block() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = open(dir.path());
    assert!(matches!(
        replica.prover().prove_state(&account(1)),
        Err(ProofError::NotYet)
    ));
    let payment = transaction(1, 0, vec![pay(2)]);
    let id = payment.id();
    add(&mut replica, vec![payment]);
    assert!(matches!(
        replica.prover().prove_receipt(id),
        Err(ProofError::NotYet)
    ));
    assert_eq!(
        verify(&replica.prover().prove_transaction(id).unwrap()),
        Height::new(1)
    );
    // A header commits to the state before its block.
    let before = replica.prover().prove_state(&account(2)).unwrap();
    assert_eq!(verify(&before), Height::new(0));
    add(&mut replica, vec![]);
    assert_eq!(
        verify(&replica.prover().prove_receipt(id).unwrap()),
        Height::new(1)
    );
}

#[test]
fn replica_refuses_memory_limit_below_largest_blocks() {
    let directory = tempfile::tempdir().unwrap();
    let open = |memory_max| {
        let memory_max = ByteCount::new(memory_max);
        ChainReplica::open(directory.path(), &genesis(), Options::default(), memory_max)
    };
    let min = pyralog_chain::memory_min(genesis().parameters(), ConsensusKind::Solo).get();
    assert!(open(0).is_ok());
    assert!(
        pyralog_chain::memory_min(genesis().parameters(), ConsensusKind::Pos).get()
            > 64 * pyralog_chain::BLOCK_WRITE_BYTES_MAX.get()
    );
    let Err(error) = open(min - 1) else {
        panic!("opened with too little memory");
    };
    assert_eq!(
        error.to_string(),
        "ledger.memory_max is 338690047 bytes, and the largest blocks of this network need \
         323MiB; set ledger.memory_max to 323MiB or more"
    );
    assert!(open(min).is_ok());
}
