//! Atomic writes under simulated power failures, with concurrent writers, and with leftovers.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use pyralog_crashes::{Mark, Recording, Scratch, Seed};
use pyralog_io::file::{Access, create_dir_durably, rename_durably, write_atomically};

const VERSIONS: u64 = 20;

fn content(version: u64) -> Vec<u8> {
    format!("version {version};").repeat(100).into_bytes()
}

/// Runs `change` for each version. Then calls `check` with the directory after each of many power failures, and with
/// the last acknowledged version; it returns whether the directory is valid.
fn check_power_failures(change: impl Fn(&Path, u64), check: impl Fn(&Path, u64) -> bool) {
    let (live, after) = (Scratch::new().unwrap(), Scratch::new().unwrap());
    change(live.path(), 0);
    let recording = Recording::start(live.path()).unwrap();
    for version in 1..=VERSIONS {
        change(live.path(), version);
        recording.mark(Mark::new(version));
    }
    for image in recording.finish().unwrap().crashes(500, Seed::new(1)) {
        after.clear().unwrap();
        image.write_to(after.path()).unwrap();
        let acknowledged = image.last_mark().map_or(0, Mark::get);
        assert!(check(after.path(), acknowledged), "{image}");
    }
}

fn has_current_state(dir: &Path, acknowledged: u64) -> bool {
    let found = fs::read(dir.join("state")).unwrap();
    found == content(acknowledged) || found == content(acknowledged + 1)
}

#[test]
fn written_file_survives_power_failures() {
    let write = |dir: &Path, version| {
        write_atomically(&dir.join("state"), &content(version), Access::Default).unwrap();
    };
    check_power_failures(write, |dir, acknowledged| {
        let is_current = has_current_state(dir, acknowledged);
        write(dir, 0);
        is_current && fs::read_dir(dir).unwrap().count() == 1
    });
}

#[test]
fn renamed_file_survives_power_failures() {
    let rename = |dir: &Path, version| {
        fs::write(dir.join("staged"), content(version)).unwrap();
        rename_durably(&dir.join("staged"), &dir.join("state")).unwrap();
    };
    check_power_failures(rename, has_current_state);
}

#[test]
fn created_directories_survive_power_failures() {
    let path = |dir: &Path, version: u64| dir.join(format!("{version}/inner"));
    check_power_failures(
        |dir, version| create_dir_durably(&path(dir, version), Access::Default).unwrap(),
        |dir, acknowledged| path(dir, acknowledged).is_dir(),
    );
}

#[test]
fn concurrent_writers_never_mix_their_content() {
    let dir = Scratch::new().unwrap();
    let path = &dir.path().join("state");
    std::thread::scope(|scope| {
        for writer in 0..4 {
            scope.spawn(move || {
                for _ in 0..100 {
                    write_atomically(path, &content(writer), Access::Default).unwrap();
                    let found = fs::read(path).unwrap();
                    assert!((0..4).any(|writer| found == content(writer)));
                }
            });
        }
    });
}

#[test]
fn secret_is_private_despite_a_public_leftover() {
    let dir = Scratch::new().unwrap();
    let keys = dir.path().join("keys");
    create_dir_durably(&keys, Access::Owner).unwrap();
    fs::write(keys.join("node.key.new"), "a longer leftover").unwrap();
    write_atomically(&keys.join("node.key"), b"secret", Access::Owner).unwrap();
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&keys), mode(&keys.join("node.key"))), (0o700, 0o600));
    assert_eq!(fs::read(keys.join("node.key")).unwrap(), b"secret");
    assert_eq!(fs::read_dir(keys).unwrap().count(), 1);
}

#[test]
fn link_at_the_staged_name_is_not_followed() {
    let dir = Scratch::new().unwrap();
    let other = dir.path().join("other");
    fs::write(&other, "other").unwrap();
    symlink(&other, dir.path().join("state.new")).unwrap();
    write_atomically(&dir.path().join("state"), b"state", Access::Default).unwrap_err();
    assert_eq!(fs::read(other).unwrap(), b"other");
}
