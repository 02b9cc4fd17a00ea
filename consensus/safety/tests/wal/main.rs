//! Tests of the write-ahead log on disks that crash, fail and corrupt data.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod crashes;
mod damage;
mod faults;
mod format;

use pyralog_primitives::Height;
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::wal::{Recovered, Salt, Wal};

const HEIGHT: Height = Height::new(7);
const SALT: Salt = *b"not predictable.";

/// Returns a log whose frames contain these records, one batch each, all synced.
fn write_log(batches: &[&[&[u8]]]) -> MemoryDisk {
    let disk = MemoryDisk::new();
    let (mut wal, _) = Wal::open(disk.clone(), SALT).unwrap();
    wal.start_height(HEIGHT).unwrap();
    for batch in batches {
        for record in *batch {
            wal.append(record).unwrap();
        }
        wal.sync().unwrap();
    }
    disk
}

/// Returns the records that a new process recovers.
fn reopen(disk: &MemoryDisk) -> Recovered {
    Wal::open(disk.clone(), SALT).unwrap().1
}
