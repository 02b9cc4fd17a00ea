//! Full logs and their content after a restart.

use pyralog_consensus::Statement;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{BlockId, Round};
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::wal::LOG_BYTES_MAX;

use super::*;
use crate::candidates::tests::{block, long_transaction};

fn intent(round: u32) -> Record {
    Record::Intent(Statement::Vote {
        kind: VoteKind::Prevote,
        height: Height::FIRST,
        round: Round::new(round),
        value: Some(BlockId::ZERO),
    })
}

/// Otherwise a restarted validator could find its vote for a block that the log lacks.
#[test]
fn full_log_accepts_no_entry_after_one_that_did_not_fit() {
    let disks = [MemoryDisk::new(), MemoryDisk::new()];
    let mut logs = ConsensusLogs::open(disks.clone(), Salt::default()).unwrap();
    assert_eq!(
        logs.start_height(Height::FIRST),
        Ok(StartHeightOutcome::Open(Vec::new()))
    );
    let block = block(vec![long_transaction(); 60]);
    let mut count = 0;
    while logs.append(Entry::Block(&block)).is_ok() {
        count += 1;
    }
    assert!(count > 2 && count < LOG_BYTES_MAX / 1_000_000);
    let full = WalError::Full {
        height: Height::FIRST,
    };
    assert_eq!(logs.append(Entry::Record(&intent(0))), Err(full.clone()));
    logs.sync().unwrap();
    assert_eq!(logs.append(Entry::Record(&intent(1))), Err(full));

    let mut again = ConsensusLogs::open(disks, Salt::default()).unwrap();
    let Ok(StartHeightOutcome::Open(stored)) = again.start_height(Height::FIRST) else {
        panic!("the log belongs to this height");
    };
    assert_eq!(stored, vec![StoredEntry::Block(Box::new(block)); count]);
    // The log of the next height is empty.
    let second = Height::FIRST.next().unwrap();
    assert_eq!(
        again.start_height(second),
        Ok(StartHeightOutcome::Open(Vec::new()))
    );
    assert_eq!(again.append(Entry::Record(&intent(0))), Ok(()));
}

/// A block that was decided without this validator is logged at the end of its height. It
/// must be durable before the validator signs at the next one.
#[test]
fn sync_makes_the_log_of_the_previous_height_durable_too() {
    let disks = [MemoryDisk::new(), MemoryDisk::new()];
    let mut logs = ConsensusLogs::open(disks.clone(), Salt::default()).unwrap();
    let second = Height::FIRST.next().unwrap();
    assert_eq!(
        logs.start_height(Height::FIRST),
        Ok(StartHeightOutcome::Open(Vec::new()))
    );
    logs.append(Entry::Record(&intent(0))).unwrap();
    assert_eq!(
        logs.start_height(second),
        Ok(StartHeightOutcome::Open(Vec::new()))
    );
    logs.append(Entry::Record(&intent(1))).unwrap();
    logs.sync().unwrap();
    for disk in &disks {
        disk.crash(pyralog_safety::disk::Crash::Lost);
    }
    let mut again = ConsensusLogs::open(disks, Salt::default()).unwrap();
    for (height, round) in [(Height::FIRST, 0), (second, 1)] {
        let record = StoredEntry::Record(Box::new(intent(round)));
        assert_eq!(
            again.start_height(height),
            Ok(StartHeightOutcome::Open(vec![record]))
        );
    }
}

#[test]
fn only_the_previous_height_needs_no_sync_once_its_block_is_durable() {
    let disks = [MemoryDisk::new(), MemoryDisk::new()];
    let mut logs = ConsensusLogs::open(disks, Salt::default()).unwrap();
    let [first, second, third] = [1, 2, 3].map(Height::new);
    logs.start_height(second).unwrap();
    logs.append(Entry::Record(&intent(0))).unwrap();
    logs.on_durable(second);
    assert!(logs.needs_sync(), "the validator may still sign here");
    logs.start_height(third).unwrap();
    logs.on_durable(first);
    assert!(logs.needs_sync());
    logs.on_durable(second);
    assert!(!logs.needs_sync());
}
