//! Limits on the number and length of candidate blocks.

use pyralog_primitives::action::{Action, Name, VALUE_BYTES_MAX};
use pyralog_primitives::block::{Block, Header, Seal, evidence_root, tx_root};
use pyralog_primitives::codec::{Bytes, List, Version};
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::{
    Address, Amount, CertificateHash, Compute, GenesisHash, Nonce, ParametersHash, PublicKey,
    SecretKey, Signature, StateRoot, TimestampMs,
};

use super::*;

/// Returns an invalid transaction of nearly the maximum length.
pub(crate) fn long_transaction() -> Transaction {
    let put = |number: u8| Action::Put {
        namespace: Name::new("long").unwrap(),
        key: Bytes::new(vec![number]).unwrap(),
        value: Bytes::new(vec![number; VALUE_BYTES_MAX]).unwrap(),
    };
    let body = TransactionBody {
        version: Version::V1,
        genesis: GenesisHash::ZERO,
        sender: PublicKey::new([1; 32]),
        nonce: Nonce::new(0),
        valid_until: Height::new(9),
        fee_max: Amount::new(1),
        tip: Amount::new(1),
        compute_max: Compute::new(1),
        actions: List::new((0..3).map(put).collect()).unwrap(),
        work: None,
    };
    let signature = Signature::new([7; 64]);
    Transaction { body, signature }
}

/// Returns a first block with these transactions, whose header matches its body.
pub(crate) fn block(transactions: Vec<Transaction>) -> Block {
    block_at_time(0, transactions)
}

fn block_at_time(time: u64, transactions: Vec<Transaction>) -> Block {
    let header = Header {
        version: Version::V1,
        genesis: GenesisHash::ZERO,
        height: Height::FIRST,
        time: TimestampMs::new(time),
        parent: BlockId::ZERO,
        proposer: Address::new([0; 20]),
        tx_root: tx_root(transactions.iter().map(Transaction::signed_id)),
        evidence_root: evidence_root(&[]),
        parent_certificate: CertificateHash::ZERO,
        state_root: StateRoot::ZERO,
        receipts_root: MerkleRoot::ZERO,
        validators_root: MerkleRoot::ZERO,
        next_validators_root: MerkleRoot::ZERO,
        parameters: ParametersHash::ZERO,
        seal: Seal::Empty,
        era: pyralog_primitives::Era::new(0),
        first_round: pyralog_primitives::Round::FIRST,
        attestations: pyralog_primitives::Hash::ZERO,
    };
    Block {
        header,
        transactions: List::new(transactions).unwrap(),
        evidence: List::default(),
        parent_certificate: None,
        attestations: None,
    }
}

fn compact(time: u64) -> CompactBlock {
    CompactBlock::from_block(&block_at_time(time, Vec::new()))
}

fn peer(number: u8) -> PeerId {
    PeerId::new(SecretKey::from_seed(&[number; 32]).public_key())
}

/// Returns this many blocks built by this node, one for each round.
fn candidates_with_own_blocks(count: usize) -> Candidates {
    let mut candidates = Candidates::default();
    for time in (1_000..).take(count) {
        let block = Arc::new(block_at_time(time, Vec::new()));
        candidates.add_body(FullBlock::verified(block)).is_logged = true;
    }
    candidates
}

/// A height with many rounds produces as many blocks. It would never be decided if there
/// were no capacity for the block of the next round.
#[test]
fn needed_block_is_accepted_however_many_are_kept() {
    let mut candidates = candidates_with_own_blocks(CANDIDATE_COUNT_MAX);
    let unrequested = candidates.add_compact(compact(2), peer(1));
    assert_eq!(unrequested, AddOutcome::Ignored);
    let needed = compact(1).header.id();
    candidates.get_or_create_needed(needed, Height::FIRST).fetch = Some(Fetch::default());
    assert_eq!(
        candidates.add_compact(compact(1), peer(1)),
        AddOutcome::CompactBlockAdded
    );
    assert_eq!(
        candidates.add_from_mempool(&needed, Vec::new()),
        AddOutcome::Complete
    );
    assert!(candidates.body(&needed).is_some());
}

#[test]
fn oldest_unrequested_block_is_evicted_and_a_needed_one_is_not() {
    let mut candidates = candidates_with_own_blocks(CANDIDATE_COUNT_MAX - 8);
    let needed = compact(1).header.id();
    candidates.get_or_create_needed(needed, Height::FIRST).fetch = Some(Fetch::default());
    for time in 1..=5 {
        // The block that is needed does not count.
        let added = candidates.add_compact(compact(time), peer(1));
        assert_eq!(added, AddOutcome::CompactBlockAdded, "{time}");
    }
    let sixth = candidates.add_compact(compact(6), peer(1));
    assert_eq!(sixth, AddOutcome::Ignored);
    for time in 11..=14 {
        let added = candidates.add_compact(compact(time), peer(2));
        assert_eq!(added, AddOutcome::CompactBlockAdded, "{time}");
    }
    assert_eq!(candidates.records.len(), CANDIDATE_COUNT_MAX);
    let is_held = |time| candidates.get(&compact(time).header.id()).is_some();
    assert_eq!([1, 2, 3].map(is_held), [true, false, true]);
}

#[test]
fn too_long_block_is_dropped_and_not_fetched_again() {
    let long = long_transaction();
    let count = BLOCK_BYTES_MAX / encoded_length(&long) + 1;
    let whole = block(vec![long.clone(); count]);
    let id = whole.id();
    let mut candidates = Candidates::default();
    let begun = candidates.add_compact(CompactBlock::from_block(&whole), peer(1));
    assert_eq!(begun, AddOutcome::CompactBlockAdded);
    let found = candidates.add_from_mempool(&id, vec![None; count]);
    assert_eq!(found, AddOutcome::Incomplete);
    let one = |index: usize| vec![(LeafIndex::new(index as u64), long.clone())];
    for index in 0..count - 1 {
        let added = candidates.add_transactions(&id, one(index));
        assert_eq!(added, AddOutcome::Incomplete, "{index}");
    }
    let last = candidates.add_transactions(&id, one(count - 1));
    assert_eq!(last, AddOutcome::TooLong);
    let again = candidates.add_compact(CompactBlock::from_block(&whole), peer(2));
    assert_eq!(again, AddOutcome::Ignored);
    assert_eq!(
        candidates.add_transactions(&id, one(0)),
        AddOutcome::Ignored
    );
}

#[test]
fn last_final_block_is_kept_for_peers_that_still_request_it() {
    let mut candidates = Candidates::default();
    let blocks = [1, 2].map(|time| Arc::new(block_at_time(time, Vec::new())));
    for block in &blocks {
        candidates.add_body(FullBlock::verified(Arc::clone(block)));
    }
    let [last, other] = blocks.map(|block| block.id());
    candidates.prune(Height::FIRST, Some(last));
    assert!(
        candidates.body(&last).is_none() && candidates.body_including_last_final(&last).is_some()
    );
    assert_eq!(candidates.compact_block(&last).unwrap().header.id(), last);
    assert!(
        candidates.body_including_last_final(&other).is_none()
            && candidates.compact_block(&other).is_none()
    );
}

/// A peer must not be able to add all that is missing without completing the block.
#[test]
fn transactions_with_a_wrong_index_are_not_added() {
    let transaction = long_transaction();
    let whole = block(vec![transaction.clone(); 2]);
    let id = whole.id();
    let mut candidates = Candidates::default();
    candidates.add_compact(CompactBlock::from_block(&whole), peer(1));
    candidates.add_from_mempool(&id, vec![None; 2]);
    let mut add = |indexes: std::ops::Range<u64>| {
        let indexes = indexes.map(LeafIndex::new);
        let transactions = indexes.map(|index| (index, transaction.clone()));
        candidates.add_transactions(&id, transactions.collect())
    };
    assert_eq!(add(0..3), AddOutcome::Mismatch);
    assert_eq!(add(0..2), AddOutcome::Complete);
}
