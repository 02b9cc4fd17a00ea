//! Failed writes, and records that are refused before they are written.

use pyralog_primitives::{ByteCount, Height};
use pyralog_safety::disk::{Fault, MemoryDisk};
use pyralog_safety::wal::{LOG_BYTES_MAX, RECORD_BYTES_MAX, RECORD_COUNT_MAX, Salt, Wal, WalError};

use crate::{HEIGHT, reopen, write_log};

#[test]
fn failed_write_makes_every_later_call_fail() {
    for fault in [
        Fault::Append {
            written: ByteCount::new(5),
        },
        Fault::Sync,
        Fault::Replace { is_done: true },
    ] {
        let disk = match fault {
            Fault::Replace { .. } => MemoryDisk::new(),
            Fault::Append { .. } | Fault::Sync => write_log(&[&[b"one"]]),
        };
        let mut wal = Wal::open(disk.clone(), Salt::default()).unwrap().0;
        disk.fail_next(fault);
        let failure = match fault {
            Fault::Replace { .. } => wal.start_height(Height::new(8)),
            Fault::Append { .. } | Fault::Sync => {
                wal.append(b"two").unwrap();
                wal.sync()
            }
        };
        assert!(matches!(failure, Err(WalError::Disk(_))), "{failure:?}");
        // The disk works again, but the log does not use it.
        disk.restart();
        for refused in [wal.append(b"x"), wal.sync(), wal.start_height(HEIGHT)] {
            assert_eq!(refused, Err(WalError::Poisoned));
        }
    }
}

#[test]
fn append_without_a_height_is_refused() {
    let mut wal = Wal::open(MemoryDisk::new(), Salt::default()).unwrap().0;
    assert_eq!(wal.height(), None);
    assert_eq!(wal.append(b"x"), Err(WalError::NoHeight));
    assert_eq!(wal.sync(), Ok(()));
    wal.start_height(HEIGHT).unwrap();
    assert_eq!((wal.height(), wal.append(b"x")), (Some(HEIGHT), Ok(())));
}

#[test]
#[should_panic(expected = "length")]
fn record_that_differs_from_its_declared_length_panics() {
    let mut wal = Wal::open(write_log(&[]), Salt::default()).unwrap().0;
    let _ = wal.append_with(2, |frame| frame.push(0));
}

#[test]
fn records_and_logs_have_size_limits() {
    let disk = write_log(&[]);
    let mut wal = Wal::open(disk.clone(), Salt::default()).unwrap().0;
    let long = vec![0; RECORD_BYTES_MAX + 1];
    assert!(matches!(
        wal.append(&long),
        Err(WalError::RecordTooLong { .. })
    ));
    let full = WalError::Full { height: HEIGHT };
    let mut kept = 0;
    while wal.append(&long[1..]).is_ok() {
        kept += 1;
        wal.sync().unwrap();
    }
    assert_eq!(wal.append(&long[1..]), Err(full.clone()));
    assert_eq!(wal.append(b"short"), Ok(()));
    wal.sync().unwrap();
    assert!(disk.content().unwrap().len() <= LOG_BYTES_MAX);
    assert_eq!(reopen(&disk).records.len(), kept + 1);

    wal.start_height(HEIGHT).unwrap();
    for _ in 0..RECORD_COUNT_MAX {
        wal.append(b"").unwrap();
    }
    assert_eq!(wal.append(b""), Err(full.clone()));
    wal.sync().unwrap();
    assert_eq!(reopen(&disk).records.len(), RECORD_COUNT_MAX);
    let mut wal = Wal::open(disk, Salt::default()).unwrap().0;
    assert_eq!(wal.append(b""), Err(full));
}
