//! Failed writes: the guard returns no signature and stops signing.

use pyralog_consensus::Step;
use pyralog_primitives::ByteCount;
use pyralog_safety::disk::{Crash, Fault, MemoryDisk};
use pyralog_safety::guard::{Guard, GuardError, ImportError};

use crate::{address, genesis, open_enabled, position, sign, signature};

#[test]
fn failed_write_returns_no_signature_and_poisons_the_guard() {
    for fault in [
        Fault::Append {
            written: ByteCount::new(200),
        },
        Fault::Sync,
    ] {
        let disk = MemoryDisk::new();
        let mut guard = open_enabled(&disk);
        let (first, second) = (
            position(1, 0, Step::Prevote),
            position(1, 0, Step::Precommit),
        );
        sign(&mut guard, first, "a").unwrap();
        disk.fail_next(fault);
        let failed = sign(&mut guard, second, "a");
        assert!(matches!(failed, Err(GuardError::Disk(_))), "{failed:?}");
        // The disk works again, but the guard does not use it.
        disk.restart();
        for position in [first, second, position(2, 0, Step::Prevote)] {
            assert_eq!(sign(&mut guard, position, "a"), Err(GuardError::Poisoned));
        }
        let import = guard.import(&guard.export());
        assert_eq!(import.unwrap_err(), ImportError::Poisoned);
    }
}

#[test]
fn returned_signatures_survive_a_failed_write() {
    for kept in 0..=300 {
        let disk = MemoryDisk::new();
        let mut guard = open_enabled(&disk);
        let (first, second) = (
            position(1, 0, Step::Prevote),
            position(1, 0, Step::Precommit),
        );
        sign(&mut guard, first, "a").unwrap();
        disk.fail_next(Fault::Sync);
        sign(&mut guard, second, "a").unwrap_err();
        let kept = ByteCount::new(kept);
        disk.crash(Crash::Torn { kept });
        let mut guard = open_enabled(&disk);
        assert_eq!(sign(&mut guard, first, "a"), Ok(signature("a")));
        // Nobody has that signature. Whether the record exists or not, the guard may sign
        // either message, but then only that one.
        let is_known = guard.watermark() == Some(second);
        assert_eq!(is_known, kept.get() >= 128, "{kept}");
        assert_eq!(sign(&mut guard, second, "b").is_ok(), !is_known);
    }
}

#[test]
fn failed_import_never_lowers_the_watermark() {
    for is_done in [false, true] {
        let (disk, other) = (MemoryDisk::new(), MemoryDisk::new());
        let mut guard = open_enabled(&disk);
        sign(&mut guard, position(5, 0, Step::Prevote), "a").unwrap();
        let mut later = open_enabled(&other);
        sign(&mut later, position(9, 0, Step::Prevote), "a").unwrap();
        disk.fail_next(Fault::Replace { is_done });
        assert!(matches!(
            guard.import(&later.export()),
            Err(ImportError::Disk(_))
        ));
        let refused = sign(&mut guard, position(99, 0, Step::Prevote), "a");
        assert_eq!(refused, Err(GuardError::Poisoned));
        disk.crash(Crash::Lost);
        let height = if is_done { 9 } else { 5 };
        let watermark = open_enabled(&disk).watermark();
        assert_eq!(watermark, Some(position(height, 0, Step::Prevote)));
    }
}

#[test]
fn guard_is_not_opened_if_its_file_cannot_be_created() {
    let disk = MemoryDisk::new();
    disk.fail_next(Fault::Replace { is_done: false });
    assert!(Guard::open(disk.clone(), genesis(), address()).is_err());
    assert_eq!(disk.content(), None);
}
