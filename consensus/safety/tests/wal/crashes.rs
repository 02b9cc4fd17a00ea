//! Power losses: acknowledged records survive, others may be lost.

use proptest::prelude::*;
use pyralog_primitives::{ByteCount, Height};
use pyralog_safety::disk::{Crash, Disk, MemoryDisk};
use pyralog_safety::wal::{Salt, Wal};

use crate::{HEIGHT, reopen, write_log};

#[test]
fn synced_records_are_recovered_in_order() {
    let disk = write_log(&[&[b"one"], &[b"", b"two"], &[&[9; 5000]]]);
    disk.crash(Crash::Lost);
    let recovered = reopen(&disk);
    assert_eq!(recovered.height, Some(HEIGHT));
    assert_eq!(
        recovered.records,
        [&b"one"[..], b"", b"two", &[9; 5000]].map(<[u8]>::to_vec)
    );
    assert_eq!(recovered.torn_bytes, ByteCount::new(0));
}

#[test]
fn new_disk_has_no_height() {
    let recovered = reopen(&MemoryDisk::new());
    assert_eq!((recovered.height, recovered.records.len()), (None, 0));
}

#[test]
fn new_height_drops_earlier_records_without_a_sync() {
    let disk = write_log(&[&[b"one"]]);
    let (mut wal, _) = Wal::open(disk.clone(), Salt::default()).unwrap();
    wal.append(b"never synced").unwrap();
    wal.start_height(Height::new(8)).unwrap();
    wal.sync().unwrap();
    disk.crash(Crash::Lost);
    let recovered = reopen(&disk);
    assert_eq!(recovered.height, Some(Height::new(8)));
    assert!(recovered.records.is_empty());
}

#[test]
fn crash_leaves_the_previous_height_or_the_new_one() {
    let disk = write_log(&[&[b"one"]]);
    let (mut wal, _) = Wal::open(disk.clone(), Salt::default()).unwrap();
    wal.start_height(Height::new(8)).unwrap();
    assert_eq!(wal.height(), Some(Height::new(8)));
    disk.crash(Crash::Kept);
    assert_eq!(reopen(&disk).records, [b"one".to_vec()]);
    let whole = disk.content().unwrap().len();
    wal.append(b"two").unwrap();
    wal.sync().unwrap();
    let log = disk.content().unwrap();
    for length in whole..=log.len() {
        let recovered = reopen(&MemoryDisk::with_content(log[..length].to_vec()));
        let (height, record) = if length < log.len() {
            (HEIGHT, b"one")
        } else {
            (Height::new(8), b"two")
        };
        assert_eq!(recovered.height, Some(height), "{length}");
        assert_eq!(recovered.records, [record.to_vec()], "{length}");
    }
}

#[test]
fn file_with_many_heights_is_replaced_before_it_grows_long() {
    let disk = MemoryDisk::new();
    let mut wal = Wal::open(disk.clone(), Salt::default()).unwrap().0;
    let record = vec![7; 1024 * 1024];
    let mut lengths = Vec::new();
    for height in 1..30 {
        wal.start_height(Height::new(height)).unwrap();
        wal.append(&record).unwrap();
        wal.sync().unwrap();
        lengths.push(disk.content().unwrap().len());
        let recovered = reopen(&disk);
        assert_eq!(recovered.height, Some(Height::new(height)));
        assert_eq!(recovered.records.len(), 1);
    }
    assert!(lengths.iter().all(|length| *length < 10 * record.len()));
    assert!(!lengths.is_sorted(), "it was never replaced");
}

#[test]
fn recovered_records_are_durable() {
    let disk = write_log(&[&[b"one"]]);
    let frame = {
        let other = write_log(&[&[b"one"], &[b"two"]]);
        let one = disk.content().unwrap().len();
        other.content().unwrap()[one..].to_vec()
    };
    // A process wrote a frame and was killed before the sync.
    disk.clone().append(&frame).unwrap();
    disk.restart();
    assert_eq!(reopen(&disk).records.len(), 2);
    disk.crash(Crash::Lost);
    assert_eq!(reopen(&disk).records.len(), 2);
}

#[test]
fn last_frame_cut_at_any_byte_is_removed_and_reported() {
    let whole = write_log(&[&[b"one"], &[b"two", b"three"]])
        .content()
        .unwrap();
    let synced = write_log(&[&[b"one"]]).content().unwrap().len();
    for length in synced..whole.len() {
        let disk = MemoryDisk::with_content(whole[..length].to_vec());
        let recovered = reopen(&disk);
        assert_eq!(recovered.records, [b"one".to_vec()], "{length}");
        let torn = u64::try_from(length - synced).unwrap();
        assert_eq!(recovered.torn_bytes, ByteCount::new(torn));
        assert_eq!(disk.content().unwrap(), whole[..synced], "{length}");
        assert_eq!(reopen(&disk).torn_bytes, ByteCount::new(0));
    }
}

#[test]
fn log_continues_after_a_durable_removal_of_a_torn_frame() {
    let whole = write_log(&[&[b"one"], &[b"two"]]).content().unwrap();
    let disk = MemoryDisk::with_content(whole[..whole.len() - 1].to_vec());
    let (mut wal, _) = Wal::open(disk.clone(), Salt::default()).unwrap();
    disk.crash(Crash::Lost);
    assert_eq!(reopen(&disk).torn_bytes, ByteCount::new(0));
    wal.append(b"three").unwrap();
    wal.sync().unwrap();
    assert_eq!(reopen(&disk).records, [b"one".to_vec(), b"three".to_vec()]);
}

fn crash() -> impl Strategy<Value = Crash> {
    let count = || (0..300u64).prop_map(ByteCount::new);
    prop_oneof![
        Just(Crash::Lost),
        Just(Crash::Kept),
        count().prop_map(|kept| Crash::Torn { kept }),
        (count(), count()).prop_map(|(kept, zeros)| Crash::Zeroed { kept, zeros }),
        (count(), count(), any::<u64>()).prop_map(|(kept, garbage, seed)| Crash::Garbled {
            kept,
            garbage,
            seed
        }),
    ]
}

#[derive(Clone, Debug)]
enum Operation {
    Begin,
    Append(Vec<u8>),
    Sync,
    /// The frame of the appended records reaches the file, then the power fails.
    CrashInSync(Crash),
    Crash(Crash),
    Kill,
}

fn operation() -> impl Strategy<Value = Operation> {
    let record = prop::collection::vec(any::<u8>(), 0..80);
    prop_oneof![
        1 => Just(Operation::Begin),
        5 => record.prop_map(Operation::Append),
        4 => Just(Operation::Sync),
        2 => crash().prop_map(Operation::CrashInSync),
        1 => crash().prop_map(Operation::Crash),
        1 => Just(Operation::Kill),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    /// Compares the log with a model: acknowledged records exist, a batch that was being
    /// synced exists completely or not at all, and there is nothing else.
    #[test]
    fn random_operations_never_lose_acknowledged_records(acts in prop::collection::vec(operation(), 1..60)) {
        let disk = MemoryDisk::new();
        let mut wal = Wal::open(disk.clone(), Salt::default()).unwrap().0;
        // The content that a reader must find, and the alternative that it may find.
        let mut synced = (Height::FIRST, Vec::new());
        let mut pending = synced.clone();
        wal.start_height(Height::FIRST).unwrap();
        for act in acts {
            match act {
                Operation::Begin => {
                    pending = (pending.0.next().unwrap(), Vec::new());
                    wal.start_height(pending.0).unwrap();
                    continue;
                }
                Operation::Append(record) => {
                    wal.append(&record).unwrap();
                    pending.1.push(record);
                    continue;
                }
                Operation::Sync => {
                    wal.sync().unwrap();
                    synced = pending.clone();
                    continue;
                }
                Operation::CrashInSync(how) => {
                    disk.fail_next(pyralog_safety::disk::Fault::Sync);
                    prop_assert_eq!(wal.sync().is_err(), pending != synced);
                    disk.crash(how);
                }
                Operation::Crash(how) => {
                    disk.crash(how);
                    pending = synced.clone();
                }
                Operation::Kill => {
                    disk.restart();
                    pending = synced.clone();
                }
            }
            let (reopened, recovered) = Wal::open(disk.clone(), Salt::default()).unwrap();
            wal = reopened;
            let found = (recovered.height.unwrap(), recovered.records);
            prop_assert!(found == synced || found == pending);
            (synced, pending) = (found.clone(), found);
        }
    }
}
