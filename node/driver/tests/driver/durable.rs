//! The durable content of a node's logs and guard: what a power loss at this moment would
//! leave.

use pyralog_consensus::{Message, Position, Record, Statement};
use pyralog_genesis::{ConsensusKind, Genesis};
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{BlockId, Height};
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::guard::{Guard, SigningRoot};
use pyralog_safety::wal::{Salt, Wal};

/// An entry of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    Record(Record),
    Block(BlockId),
    Certificate(Certificate),
}

/// Returns the durable bytes of a disk.
pub(crate) fn durable_bytes(disk: &MemoryDisk) -> Vec<u8> {
    let mut bytes = disk.content().unwrap_or_default();
    let unsynced = usize::try_from(disk.unsynced().get()).unwrap();
    bytes.truncate(bytes.len() - unsynced);
    bytes
}

/// Returns the height of a log and its durable entries.
pub(crate) fn read_log(disk: &MemoryDisk) -> Option<(Height, Vec<Entry>)> {
    let bytes = durable_bytes(disk);
    if bytes.is_empty() {
        return None;
    }
    let (_, found) = Wal::open(MemoryDisk::with_content(bytes), Salt::default()).unwrap();
    let entries = found
        .records
        .iter()
        .map(|record| decode_entry(record))
        .collect();
    Some((found.height?, entries))
}

fn decode_entry(record: &[u8]) -> Entry {
    let (kind, rest) = record.split_first().unwrap();
    match kind {
        0 => Entry::Record(Record::decode(rest).unwrap()),
        1 => Entry::Block(Block::decode(rest).unwrap().id()),
        2 => Entry::Certificate(Certificate::decode(rest).unwrap()),
        other => panic!("no entry begins with {other}"),
    }
}

/// Returns the durable entries of a height, if its log still exists.
pub(crate) fn durable_entries(disks: &[MemoryDisk; 3], height: Height) -> Vec<Entry> {
    let logs = disks[..2].iter().filter_map(read_log);
    let own = logs.filter(|(of, _)| *of == height);
    own.flat_map(|(_, entries)| entries).collect()
}

/// Panics unless a signed message is durable in the log and in the guard, and the block of
/// a precommit or of a new proposal is durable too.
pub(crate) fn check_durable(disks: &[MemoryDisk; 3], genesis: &Genesis, message: &Message) {
    // A Raft follower acknowledges the leader's proposal: there are no prevotes to log.
    let has_prevotes = genesis.consensus().kind() != ConsensusKind::Raft;
    let genesis = genesis.hash();
    let Some((validator, statement)) = message.statement() else {
        return;
    };
    let entries = durable_entries(disks, statement.height());
    let intent = Entry::Record(Record::Intent(statement));
    assert!(entries.contains(&intent), "not durable: {statement:?}");
    let is_prepared = match message {
        // If a quorum has prevoted for the block, the voters have it.
        Message::Proposal(proposal) => {
            let justification = proposal.justification.as_ref();
            justification.is_some_and(|justification| justification.prepared_proof.is_some())
        }
        _ => false,
    };
    let value = match statement {
        Statement::Proposal {
            value,
            valid_round: None,
            ..
        } if !is_prepared => Some(value),
        Statement::Vote {
            kind: VoteKind::Precommit,
            value,
            ..
        } => value,
        Statement::Proposal { .. }
        | Statement::Vote { .. }
        | Statement::ViewChange { .. }
        | Statement::LeaderVote { .. } => None,
    };
    if let Some(value) = value {
        let is_held = entries.contains(&Entry::Block(value));
        assert!(is_held, "not durable: the block of {statement:?}");
    }
    if let Statement::Vote {
        kind: VoteKind::Precommit,
        height,
        round,
        value: Some(value),
    } = statement
        && has_prevotes
    {
        let is_prepared = |entry: &Entry| match entry {
            Entry::Record(Record::Prepared(proof)) => (proof.round, proof.value) == (round, value),
            // Tendermint logs all received messages.
            Entry::Record(Record::Received(_)) => true,
            _ => false,
        };
        let is_prepared = entries.iter().any(is_prepared);
        assert!(
            is_prepared,
            "no logged reason for the precommit of {value} at height {height}"
        );
    }
    let guard = MemoryDisk::with_content(disks[2].content().unwrap());
    let (guard, _) = Guard::open(guard, genesis, validator).unwrap();
    let root = SigningRoot::of_message(&statement.sign_bytes(genesis));
    let position = statement.position();
    let mut signed = guard.signed_positions().into_iter();
    let is_signed =
        signed.any(|known| known.position() == position && known.signing_root == Some(root));
    // A repeated message may be of an earlier round.
    let round = |position: Position| (position.height, position.round);
    let is_older = guard
        .watermark()
        .is_some_and(|mark| round(mark) > round(position));
    assert!(is_signed || is_older, "not in the guard: {statement:?}");
}
