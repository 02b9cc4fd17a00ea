//! Behaviour without crashes.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use pyralog_primitives::ByteCount;
use pyralog_safety::disk::{Disk, DiskError, DiskOperation, MemoryDisk};
use pyralog_signer::disk::{FileDisk, OpenError};

const MAX: ByteCount = ByteCount::new(100);

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

/// Runs the same operations on any disk, and returns the content after each of them.
fn run_operations(disk: &mut impl Disk) -> Vec<Option<Vec<u8>>> {
    let mut seen = vec![disk.read(MAX).unwrap()];
    disk.sync().unwrap();
    disk.replace(b"one").unwrap();
    disk.append(b" two").unwrap();
    disk.sync().unwrap();
    seen.push(disk.read(ByteCount::new(7)).unwrap());
    let long = disk.read(ByteCount::new(6)).unwrap_err();
    assert!(long.to_string().contains("has 7 bytes, the limit is 6"));
    disk.truncate(ByteCount::new(4)).unwrap();
    disk.append(b"three").unwrap();
    seen.push(disk.read(MAX).unwrap());
    disk.replace(b"").unwrap();
    seen.push(disk.read(ByteCount::new(0)).unwrap());
    disk.append(b"four").unwrap();
    seen.push(disk.read(MAX).unwrap());
    seen
}

#[test]
fn file_disk_behaves_like_the_memory_disk() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("log");
    let mut file = FileDisk::open(&path).unwrap();
    let mut memory = MemoryDisk::new();
    assert_eq!(run_operations(&mut file), run_operations(&mut memory));
    drop(file);
    let mut file = FileDisk::open(&path).unwrap();
    assert_eq!(file.read(MAX).unwrap(), memory.content());
    assert_eq!(file.path(), path);
}

#[test]
fn created_files_are_accessible_to_the_owner_only() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("guards/of/alice.guard");
    let mut file = FileDisk::open(&path).unwrap();
    assert!(!path.exists(), "an open makes no file");
    file.replace(b"x").unwrap();
    assert_eq!(mode(&path), 0o600);
    assert_eq!(mode(path.parent().unwrap()), 0o700);
    let lock = directory.path().join("guards/of/alice.guard.lock");
    assert_eq!(mode(&lock), 0o600);
    let names = fs::read_dir(path.parent().unwrap()).unwrap().count();
    assert_eq!(names, 2, "a replacement leaves nothing beside");
}

#[test]
fn second_process_is_refused_and_the_first_one_named() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("log");
    let mut first = FileDisk::open(&path).unwrap();
    let refused = || FileDisk::open(&path).unwrap_err();
    let error = refused();
    let ours = std::process::id();
    assert!(matches!(error, OpenError::InUse { process: Some(id), .. } if id == ours));
    let text = error.to_string();
    assert!(text.contains(&format!("in use by process {ours}; stop that process")));
    // The lock survives a replacement of the content.
    first.replace(b"new").unwrap();
    assert!(matches!(refused(), OpenError::InUse { .. }));
    drop(first);
    let mut second = FileDisk::open(&path).unwrap();
    assert_eq!(second.read(MAX), Ok(Some(b"new".to_vec())));
}

#[test]
fn unfinished_replacement_is_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("log");
    FileDisk::open(&path).unwrap().replace(b"old").unwrap();
    fs::write(directory.path().join("log.new"), "half").unwrap();
    let mut file = FileDisk::open(&path).unwrap();
    assert!(!directory.path().join("log.new").exists());
    assert_eq!(file.read(MAX), Ok(Some(b"old".to_vec())));
    file.replace(b"new").unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"new");
}

#[test]
fn failed_write_names_the_file_and_stops_all_writes() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("log");
    let mut file = FileDisk::open(&path).unwrap();
    // The append fails because the file does not exist.
    let error = file.append(b"x").unwrap_err();
    let doing = DiskOperation::Appending;
    assert!(matches!(&error, DiskError::Failed { doing: found, .. } if *found == doing));
    assert!(
        error
            .to_string()
            .starts_with(&format!("appending to {}", path.display()))
    );
    for result in [
        file.append(b"x"),
        file.sync(),
        file.truncate(MAX),
        file.replace(b"x"),
        file.read(MAX).map(|_| ()),
    ] {
        assert!(
            matches!(&result, Err(DiskError::Poisoned { doing: found, .. }) if *found == doing)
        );
    }
    drop(file);
    FileDisk::open(&path).unwrap().replace(b"x").unwrap();
}

#[test]
fn failed_replacement_keeps_the_old_content() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("log");
    let mut file = FileDisk::open(&path).unwrap();
    file.replace(b"old").unwrap();
    fs::create_dir(directory.path().join("log.new")).unwrap();
    assert!(file.replace(b"new").is_err());
    assert!(matches!(file.sync(), Err(DiskError::Poisoned { .. })));
    assert_eq!(fs::read(&path).unwrap(), b"old");
}

#[test]
fn path_that_is_no_file_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let error = FileDisk::open(directory.path()).unwrap_err();
    assert!(
        matches!(
            error,
            OpenError::Io {
                doing: "opening",
                ..
            }
        ),
        "{error}"
    );
    let plain = directory.path().join("plain");
    fs::write(&plain, "").unwrap();
    let error = FileDisk::open(&plain.join("log")).unwrap_err();
    assert!(error.to_string().contains("Not a directory"), "{error}");
}
