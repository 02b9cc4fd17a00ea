//! Checks that the file format matches the specification.

use pyralog_primitives::Height;
use pyralog_safety::wal::Wal;

use crate::{SALT, write_log};

/// If this fails, the format has changed. If the change is intended, increase the
/// version.
#[test]
fn log_bytes_match_the_golden_hash() {
    let log = write_log(&[&[b"one"], &[b"", b"two"]]).content().unwrap();
    assert_eq!(log.len(), 40 + (20 + 7) + (20 + 4 + 7));
    assert_eq!(&log[..16], b"PYRWAL\x03\x00\x07\0\0\0\0\0\0\0");
    assert_eq!(&log[16..32], &SALT);
    assert_eq!(&log[40..44], &7u32.to_le_bytes());
    assert_eq!(&log[60..67], b"\x03\0\0\0one");
    let hash = blake3::hash(&log).to_string();
    assert_eq!(
        hash,
        "290055b72d56b5ce8bb46650c0041cdc46b8bf26cd17d080bd048c423c0ff310"
    );
}

#[test]
fn first_frame_of_a_new_height_names_it() {
    let disk = write_log(&[]);
    let (mut wal, _) = Wal::open(disk.clone(), SALT).unwrap();
    wal.start_height(Height::new(9)).unwrap();
    wal.append(b"one").unwrap();
    wal.sync().unwrap();
    let log = disk.content().unwrap();
    assert_eq!(&log[60..72], b"\xff\xff\xff\xff\x09\0\0\0\0\0\0\0");
    assert_eq!(&log[72..], b"\x03\0\0\0one");
}

/// Builds the same bytes independently, as the specification describes them.
#[test]
fn checks_match_the_specification() {
    let log = write_log(&[&[b"one"]]).content().unwrap();
    let key = blake3::derive_key("pyralog 2026-12-19 write-ahead log v3", &log[..32]);
    let check = |bytes: &[u8]| blake3::keyed_hash(&key, bytes).as_bytes()[..8].to_vec();
    assert_eq!(log[32..40], check(b""));
    let head = [&40u64.to_le_bytes()[..], &log[40..44]].concat();
    assert_eq!(log[44..52], check(&head));
    let body = [&log[44..52], &log[60..]].concat();
    assert_eq!(log[52..60], check(&body));
}
