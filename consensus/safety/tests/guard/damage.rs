//! Corrupt guard files: each is repaired or rejected, and no signature is lost silently.

use proptest::prelude::*;
use pyralog_consensus::Step;
use pyralog_primitives::{ByteCount, GenesisHash, Hash};
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::guard::{Damage, FILE_BYTES_MAX, Guard, OpenError};

use crate::{address, genesis, open, open_enabled, other_address, position, sign};

/// Returns a file with three records, of two rounds.
fn file() -> Vec<u8> {
    let disk = MemoryDisk::new();
    let mut guard = open_enabled(&disk);
    for (round, step) in [(0, Step::Prevote), (1, Step::Prevote), (1, Step::Precommit)] {
        sign(&mut guard, position(4, round, step), "a").unwrap();
    }
    disk.content().unwrap()
}

const PAIR: usize = 256;

#[test]
fn any_single_changed_byte_is_repaired() {
    let whole = file();
    let expected = open(&MemoryDisk::with_content(whole.clone()))
        .unwrap()
        .0
        .signed_positions();
    assert_eq!((whole.len(), expected.len()), (4 * PAIR, 2));
    for at in 0..whole.len() {
        for change in [1, 0x80, 0xff] {
            let mut bytes = whole.clone();
            bytes[at] ^= change;
            let disk = MemoryDisk::with_content(bytes);
            let (guard, found) = open(&disk).unwrap();
            assert_eq!(guard.signed_positions(), expected, "{at}");
            let is_second_of_last = at >= whole.len() - PAIR / 2;
            assert_eq!(
                found.corrupt_copies,
                usize::from(!is_second_of_last),
                "{at}"
            );
            let (_, found) = open(&disk).unwrap();
            assert_eq!(
                (found.corrupt_copies, found.torn_bytes),
                (0, ByteCount::new(0))
            );
        }
    }
}

#[test]
fn record_without_a_valid_copy_is_rejected_unless_recent() {
    let disk = MemoryDisk::new();
    let mut guard = open_enabled(&disk);
    for height in 1..=6 {
        sign(&mut guard, position(height, 0, Step::Prevote), "a").unwrap();
    }
    let last = guard.watermark();
    let whole = disk.content().unwrap();
    for pair in 0..7 {
        let mut bytes = whole.clone();
        bytes[pair * PAIR + 20] ^= 1;
        bytes[pair * PAIR + 150] ^= 1;
        let disk = MemoryDisk::with_content(bytes.clone());
        let opened = open(&disk).map(|(guard, found)| (guard.watermark(), found.torn_bytes));
        let at = ByteCount::new((pair * PAIR).try_into().unwrap());
        let what = if pair == 0 {
            Damage::CorruptHeader
        } else {
            Damage::CorruptRecord
        };
        // The last four records may not have been synced.
        if pair < 3 {
            assert_eq!(opened, Err(OpenError::Damaged { at, what }));
            let unchanged = disk.content().unwrap();
            assert_eq!(unchanged, bytes, "an open that fails changed it");
            continue;
        }
        let (watermark, torn) = opened.unwrap();
        assert_eq!(torn, ByteCount::new(256));
        assert_eq!(watermark == last, pair < 6, "what stands behind it counts");
    }
}

#[test]
fn empty_or_truncated_file_is_never_a_new_guard() {
    let whole = file();
    for length in 0..PAIR {
        let opened = open(&MemoryDisk::with_content(whole[..length].to_vec()));
        // One copy of the header is enough to identify the guard.
        let is_whole = length >= PAIR / 2;
        assert_eq!(opened.is_ok(), is_whole, "{length}");
        if let Ok((_, found)) = opened {
            assert!(!found.is_new && found.corrupt_copies == 1);
        }
    }
    let error = open(&MemoryDisk::with_content(Vec::new())).unwrap_err();
    assert!(error.to_string().contains("the file is empty"));
    assert!(error.to_string().contains("Do not delete the file"));
}

#[test]
fn torn_record_is_removed_and_the_file_repaired() {
    let whole = file();
    for length in 3 * PAIR..whole.len() {
        let disk = MemoryDisk::with_content(whole[..length].to_vec());
        let (guard, found) = open(&disk).unwrap();
        let is_known = length >= whole.len() - PAIR / 2;
        assert_eq!(
            guard.signed_positions().len(),
            1 + usize::from(is_known),
            "{length}"
        );
        let kept = if is_known {
            whole.len() - PAIR / 2
        } else {
            3 * PAIR
        };
        let torn = ByteCount::new((length - kept).try_into().unwrap());
        assert_eq!(
            (found.torn_bytes, found.corrupt_copies),
            (torn, 0),
            "{length}"
        );
        assert_eq!(disk.content().unwrap().len() % PAIR, 0);
    }
}

#[test]
fn damage_beyond_unsynced_writes_is_rejected() {
    let bytes = [file(), vec![0; 4 * PAIR]].concat();
    assert!(open(&MemoryDisk::with_content(bytes)).is_ok());
    let bytes = [file(), vec![0; 4 * PAIR + 1]].concat();
    let error = open(&MemoryDisk::with_content(bytes)).unwrap_err();
    let at = ByteCount::new(4 * 256);
    let what = Damage::CorruptRecord;
    assert_eq!(error, OpenError::Damaged { at, what });
}

#[test]
fn records_are_bound_to_their_guard_and_slot() {
    let whole = file();
    let [header, one, two, three] = [0, 1, 2, 3].map(|pair| &whole[pair * PAIR..][..PAIR]);
    // Zeros at the end, so that the records before them are not among the last, which may
    // be torn.
    let last = &[0; 4 * PAIR][..];
    for bytes in [
        [header, two, three, last].concat(),
        [header, one, three, two, last].concat(),
        [header, one, one, two, three, last].concat(),
    ] {
        let opened = open(&MemoryDisk::with_content(bytes));
        assert!(
            matches!(opened, Err(OpenError::Damaged { .. })),
            "{opened:?}"
        );
    }
    let foreign = MemoryDisk::new();
    Guard::open(foreign.clone(), GenesisHash::ZERO, address()).unwrap();
    let bytes = [&foreign.content().unwrap()[..], one, two, last].concat();
    let opened = Guard::open(
        MemoryDisk::with_content(bytes),
        GenesisHash::ZERO,
        address(),
    );
    assert!(matches!(opened, Err(OpenError::Damaged { .. })));
}

#[test]
fn foreign_guards_and_other_files_are_rejected_by_name() {
    let disk = MemoryDisk::with_content(file());
    let other = GenesisHash::new(Hash::new([8; 32]));
    let error = Guard::open(disk.clone(), other, address()).unwrap_err();
    let expected = OpenError::GenesisMismatch {
        found: genesis(),
        expected: other,
    };
    assert_eq!(error, expected);
    let error = Guard::open(disk.clone(), genesis(), other_address()).unwrap_err();
    let expected = OpenError::KeyMismatch {
        found: address(),
        expected: other_address(),
    };
    assert_eq!(error, expected);
    let any = Guard::open_any(disk).unwrap().0;
    assert_eq!((any.genesis(), any.address()), (genesis(), address()));

    let mut newer = file();
    (newer[6], newer[128 + 6]) = (2, 2);
    for (bytes, expected) in [
        (b"{\"height\": 7}".to_vec(), OpenError::NotAGuard),
        (newer, OpenError::NewerVersion { found: 2, ours: 1 }),
    ] {
        let disk = MemoryDisk::with_content(bytes);
        assert_eq!(open(&disk).unwrap_err(), expected);
        assert_eq!(Guard::open_any(disk).unwrap_err(), expected);
    }
    let long = MemoryDisk::with_content(vec![0; FILE_BYTES_MAX + 1]);
    assert!(matches!(open(&long), Err(OpenError::Disk(_))));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn arbitrary_bytes_never_panic_and_accepted_files_reopen(
        bytes in prop::collection::vec(any::<u8>(), 0..1200),
        keeps_file in any::<bool>(),
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..6),
        length in any::<prop::sample::Index>(),
    ) {
        let mut content = file();
        if keeps_file {
            for (at, value) in changes {
                let at = at.index(content.len());
                content[at] = value;
            }
            content.truncate(length.index(content.len() + 1));
            content.extend(&bytes[..bytes.len() / 8]);
        } else {
            content = bytes;
        }
        let disk = MemoryDisk::with_content(content);
        if let Ok((first, _)) = open(&disk) {
            let (again, found) = open(&disk).unwrap();
            prop_assert_eq!(first.signed_positions(), again.signed_positions());
            prop_assert_eq!((found.torn_bytes, found.corrupt_copies), (ByteCount::new(0), 0));
        }
    }
}
