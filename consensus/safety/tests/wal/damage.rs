//! Corruption of synced bytes: the log reports it and loses no record silently.

use proptest::prelude::*;
use pyralog_primitives::{ByteCount, Height};
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::wal::{Damage, OpenError, Wal};

use crate::{HEIGHT, SALT, reopen, write_log};

const BATCHES: [&[&[u8]]; 4] = [&[b"one"], &[b"two", b""], &[b"three"], &[&[7; 600]]];

fn open(bytes: Vec<u8>) -> Result<pyralog_safety::wal::Recovered, OpenError> {
    Wal::open(MemoryDisk::with_content(bytes), SALT).map(|(_, recovered)| recovered)
}

#[test]
fn any_changed_byte_is_rejected_except_in_the_last_frame() {
    let whole = write_log(&BATCHES).content().unwrap();
    let last = write_log(&BATCHES[..3]).content().unwrap().len();
    for at in 0..whole.len() {
        for change in [1, 0x80, 0xff] {
            let mut bytes = whole.clone();
            bytes[at] ^= change;
            match open(bytes) {
                Ok(recovered) => {
                    assert!(at >= last, "byte {at} was forgotten in silence");
                    assert_eq!(recovered.records.len(), 4, "{at}");
                    assert_ne!(recovered.torn_bytes, ByteCount::new(0), "{at}");
                }
                Err(error) => assert!(at < last, "{at}: {error}"),
            }
        }
    }
}

#[test]
fn damage_is_reported_with_the_evidence_behind_it() {
    let whole = write_log(&BATCHES).content().unwrap();
    let [one, two] = [1, 2].map(|count| write_log(&BATCHES[..count]).content().unwrap().len());
    let [at, next] = [one, two].map(|length| ByteCount::new(length.try_into().unwrap()));
    // The length, both checks, and the body.
    for offset in [one, one + 5, one + 13, two - 1] {
        let mut bytes = whole.clone();
        bytes[offset] ^= 4;
        let disk = MemoryDisk::with_content(bytes.clone());
        let error = Wal::open(disk.clone(), SALT).unwrap_err();
        let OpenError::Damaged {
            height,
            at: found,
            what,
        } = &error
        else {
            panic!("{error}");
        };
        assert_eq!((*height, *found), (HEIGHT, at));
        // If the head is valid, it announces the end of the frame.
        let expected = [
            Damage::LaterFrame { at: next },
            Damage::TrailingBytes { end: next },
        ];
        assert!(expected.contains(what), "{error}");
        let text = error.to_string();
        assert!(text.contains("keep the signing guard"));
        assert_eq!(
            disk.content().unwrap(),
            bytes,
            "an open that fails changed it"
        );
    }
}

#[test]
fn frames_are_bound_to_their_log_and_offset() {
    let one = write_log(&[&[b"one"]]).content().unwrap();
    let two = write_log(&[&[b"one"], &[b"two"]]).content().unwrap();
    let second = &two[one.len()..];
    // The second frame at the offset of the first one, and the first one twice.
    let header = 40;
    for bytes in [
        [&two[..header], second].concat(),
        [&one[..], &one[header..]].concat(),
    ] {
        let recovered = open(bytes).unwrap();
        assert!(recovered.records.len() < 2);
        assert_ne!(recovered.torn_bytes, ByteCount::new(0));
    }
    let other = MemoryDisk::new();
    let mut wal = Wal::open(other.clone(), SALT).unwrap().0;
    wal.start_height(Height::new(8)).unwrap();
    let foreign = [&other.content().unwrap()[..], &two[header..]].concat();
    assert!(open(foreign).unwrap().records.is_empty());
}

/// Returns a valid frame head for this offset of a log with this salt.
fn frame_head(log: &[u8], salt: [u8; 16], at: usize) -> Vec<u8> {
    let header = [&log[..16], &salt].concat();
    let key = blake3::derive_key("pyralog 2026-12-19 write-ahead log v3", &header);
    let length = 100u32.to_le_bytes();
    let hashed = [&u64::try_from(at).unwrap().to_le_bytes()[..], &length].concat();
    let check = blake3::keyed_hash(&key, &hashed);
    [&length[..], &check.as_bytes()[..8]].concat()
}

/// A proposer chooses the bytes of its block. It must not be able to make a torn frame
/// look like damage, after which a validator refuses to start.
#[test]
fn frame_heads_in_a_torn_record_count_only_with_the_right_salt() {
    let synced = write_log(&[&[b"one"]]).content().unwrap();
    let at = synced.len() + 20 + 4;
    let cut = |salt| {
        let record = [&frame_head(&synced, salt, at)[..], &[0; 200]].concat();
        let mut log = write_log(&[&[b"one"], &[&record]]).content().unwrap();
        log.truncate(log.len() - 1);
        open(log)
    };
    let recovered = cut([0; 16]).unwrap();
    assert_eq!(recovered.records, [b"one"]);
    assert!(matches!(cut(SALT), Err(OpenError::Damaged { .. })));
}

#[test]
fn log_with_an_incomplete_header_is_rejected() {
    let whole = write_log(&[&[b"one"]]).content().unwrap();
    for length in 0..40 {
        let error = open(whole[..length].to_vec()).unwrap_err();
        let expected = [OpenError::NotALog, OpenError::DamagedHeader];
        assert!(expected.contains(&error), "{length}: {error}");
    }
    for (text, expected) in [
        (&b"{\"height\": 7}"[..], OpenError::NotALog),
        (b"PYRWAL\x00\x00", OpenError::DamagedHeader),
        (
            b"PYRWAL\x04\x00",
            OpenError::NewerVersion { found: 4, ours: 3 },
        ),
        (b"PYRWAL\x01\x00", OpenError::Older { found: 1, ours: 3 }),
    ] {
        assert_eq!(open(text.to_vec()).unwrap_err(), expected);
    }
    let newer = OpenError::NewerVersion { found: 4, ours: 3 }.to_string();
    assert!(newer.contains("update the program"));
}

#[test]
fn unexplained_bytes_at_the_end_are_rejected() {
    let whole = write_log(&[&[b"one"], &[b"two"]]).content().unwrap();
    let mut bytes = [&whole[..], &[0; 3]].concat();
    assert_eq!(open(bytes.clone()).unwrap().torn_bytes, ByteCount::new(3));
    // The frame before them is corrupt too, and it was synced.
    let at = whole.len() - 1;
    bytes[at] ^= 1;
    let error = open(bytes).unwrap_err();
    let what = Damage::TrailingBytes {
        end: ByteCount::new(whole.len().try_into().unwrap()),
    };
    assert!(matches!(error, OpenError::Damaged { what: found, .. } if found == what));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn arbitrary_bytes_never_panic_and_accepted_logs_reopen(
        bytes in prop::collection::vec(any::<u8>(), 0..400),
        keeps_header in any::<bool>(),
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..4),
        length in any::<prop::sample::Index>(),
    ) {
        let mut log = write_log(&BATCHES).content().unwrap();
        if keeps_header {
            for (at, value) in changes {
                let at = at.index(log.len());
                log[at] = value;
            }
            log.truncate(length.index(log.len() + 1));
            log.extend(&bytes[..bytes.len() / 8]);
        } else {
            log = bytes;
        }
        let disk = MemoryDisk::with_content(log);
        if let Ok((_, first)) = Wal::open(disk.clone(), SALT) {
            let again = reopen(&disk);
            prop_assert_eq!(first.records, again.records);
            prop_assert_eq!(again.torn_bytes, ByteCount::new(0));
        }
    }
}
