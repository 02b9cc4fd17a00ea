//! Directories that a worker must refuse: copies, backups, corrupt files and those of other
//! programs. Failed writes and wrong clocks.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use pyralog_obelisk::{BatchSize, ClockError, IssueError, Obelisk, OpenError};

use crate::clock::ManualClock;
use crate::{open, size, wait_for};

/// Start of the clock. A small time keeps copies of the sparse files small.
const START_MS: u64 = 50_000;

/// Writes an identity file as specified, with its own inode number and creation time.
fn write_identity(path: &Path, format: &str, worker: &str) {
    let metadata = std::fs::metadata(path).unwrap();
    let created = metadata.created().unwrap();
    let created = created.duration_since(SystemTime::UNIX_EPOCH).unwrap();
    let content = format!(
        "pyralog obelisk\n{format}\n{worker}\nincarnation 1\ninode {}\ncreated {}\n",
        metadata.ino(),
        created.as_nanos()
    );
    let hash_context = "pyralog 2026-12-23 obelisk identity file v1";
    let hash = blake3::Hash::from(blake3::derive_key(hash_context, content.as_bytes()));
    std::fs::write(path, format!("{content}hash {hash}\n")).unwrap();
}

/// Updates the inode number and the creation time in the identity file of a disk image, as
/// if the image were the original disk.
pub(crate) fn update_identity(dir: &Path) {
    let path = dir.join("OBELISK");
    if path.exists() {
        let text = std::fs::read_to_string(&path).unwrap();
        let mut lines = text.lines().skip(1);
        write_identity(&path, lines.next().unwrap(), lines.next().unwrap());
    }
}

/// Copies a directory. Existing files are overwritten in place.
fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_dir(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), to).unwrap();
        }
    }
}

/// Directory of worker 3, which has issued ids.
struct UsedDirectory {
    root: tempfile::TempDir,
    clock: ManualClock,
}

impl UsedDirectory {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let clock = ManualClock::new(START_MS);
        let used = Self { root, clock };
        issue(&used.open().unwrap());
        used
    }

    fn dir(&self) -> PathBuf {
        self.root.path().join("ids")
    }

    fn open(&self) -> Result<Obelisk, OpenError> {
        open(&self.dir(), 3, &self.clock)
    }
}

/// Issues an id.
fn issue(obelisk: &Obelisk) -> u64 {
    wait_for(obelisk.issue_scarab_ids(BatchSize::ONE))
        .unwrap()
        .next()
        .unwrap()
        .get()
}

fn error_of(result: Result<Obelisk, OpenError>) -> OpenError {
    match result {
        Ok(_) => panic!("the directory was opened"),
        Err(error) => error,
    }
}

#[test]
fn copy_is_refused() {
    let used = UsedDirectory::new();
    let copy = used.root.path().join("copy");
    copy_dir(&used.dir(), &copy);
    let refused = error_of(open(&copy, 3, &used.clock));
    assert!(matches!(refused, OpenError::Copied { worker: found, .. } if found.get() == 3));
    issue(&used.open().unwrap());
}

#[test]
fn backup_restored_over_the_original_files_is_refused() {
    for is_running in [false, true] {
        let used = UsedDirectory::new();
        let backup = used.root.path().join("backup");
        let running = is_running.then(|| used.open().unwrap());
        copy_dir(&used.dir(), &backup);
        drop(running.or_else(|| used.open().ok()));
        copy_dir(&backup, &used.dir());
        let refused = error_of(used.open());
        assert!(matches!(refused, OpenError::Copied { .. }), "{refused}");
    }
}

#[test]
fn directory_in_use_is_refused() {
    let used = UsedDirectory::new();
    let _first = used.open().unwrap();
    let refused = error_of(used.open());
    let own = std::process::id();
    assert!(matches!(refused, OpenError::InUse { pid: Some(pid), .. } if pid == own));
}

#[test]
fn directory_of_another_program_is_refused_unchanged() {
    let root = tempfile::tempdir().unwrap();
    std::fs::write(root.path().join("notes.txt"), "mine").unwrap();
    let refused = error_of(open(root.path(), 3, &ManualClock::new(START_MS)));
    assert!(matches!(refused, OpenError::NotObelisk { found, .. } if found == "notes.txt"));
    assert_eq!(std::fs::read_dir(root.path()).unwrap().count(), 1);
}

#[test]
fn other_worker_and_newer_format_are_refused() {
    let used = UsedDirectory::new();
    let other = error_of(open(&used.dir(), 4, &used.clock));
    assert!(matches!(other, OpenError::OtherWorker { .. }));
    let identity = used.dir().join("OBELISK");
    write_identity(&identity, "format 2", "worker of a later format");
    std::fs::write(used.dir().join("file of a later format"), "").unwrap();
    let before = std::fs::read(&identity).unwrap();
    let newer = error_of(used.open());
    assert!(matches!(newer, OpenError::NewerFormat { found: 2, .. }));
    assert_eq!(std::fs::read(&identity).unwrap(), before);
}

#[test]
fn changed_or_missing_identity_is_refused() {
    let used = UsedDirectory::new();
    let identity = used.dir().join("OBELISK");
    let text = std::fs::read(&identity).unwrap();
    for at in 0..text.len() {
        let mut changed = text.clone();
        changed[at] ^= 1;
        std::fs::write(&identity, &changed).unwrap();
        let refused = error_of(used.open());
        assert!(
            matches!(refused, OpenError::CorruptFile { .. }),
            "byte {at}"
        );
        assert_eq!(std::fs::read(&identity).unwrap(), changed);
    }
    std::fs::remove_file(&identity).unwrap();
    let refused = error_of(used.open());
    assert!(matches!(refused, OpenError::CorruptFile { .. }));
}

#[test]
fn worker_stops_if_a_mark_file_was_changed() {
    let used = UsedDirectory::new();
    let obelisk = used.open().unwrap();
    issue(&obelisk);
    let mark = File::options().write(true).open(used.dir().join("scarab"));
    let mark = mark.unwrap();
    let size_before = mark.metadata().unwrap().len();
    mark.set_len(size_before - 1).unwrap();
    used.clock.advance(20_000);
    let stopped = wait_for(obelisk.issue_scarab_ids(BatchSize::ONE));
    assert!(matches!(stopped, Err(IssueError::Stopped { .. })));
    mark.set_len(size_before).unwrap();
    let stopped = wait_for(obelisk.issue_scarab_ids(BatchSize::ONE));
    assert!(matches!(stopped, Err(IssueError::Stopped { .. })));
}

#[test]
fn worker_stops_if_its_directory_was_deleted() {
    let used = UsedDirectory::new();
    let obelisk = used.open().unwrap();
    std::fs::remove_dir_all(used.dir()).unwrap();
    let stopped = loop {
        used.clock.advance(2_000);
        if let Err(error) = wait_for(obelisk.issue_scarab_ids(size(30_000))) {
            break error;
        }
    };
    assert!(matches!(stopped, IssueError::Stopped { .. }));
}

#[test]
fn wrong_clock_is_reported_until_it_is_right_or_accepted() {
    let used = UsedDirectory::new();
    let obelisk = used.open().unwrap();
    let last = issue(&obelisk);
    let right = used.clock.get();
    let issue_id =
        || wait_for(obelisk.issue_scarab_ids(BatchSize::ONE)).map(|mut ids| ids.next().unwrap());

    used.clock.set(right - 40_000);
    assert!(matches!(
        issue_id(),
        Err(IssueError::Clock(ClockError::Behind { .. }))
    ));
    used.clock.set(right + 3_600_000);
    assert!(matches!(
        issue_id(),
        Err(IssueError::Clock(ClockError::Ahead { .. }))
    ));
    used.clock.set(right + 1_000);
    assert!(issue_id().unwrap().get() > last);
    used.clock.set(right + 3_600_000);
    assert!(issue_id().is_err());
    obelisk.accept_clock();
    assert!(issue_id().unwrap().time().get() >= right + 3_600_000);
}

#[test]
fn worker_continues_after_its_clock_was_corrected() {
    let used = UsedDirectory::new();
    let obelisk = used.open().unwrap();
    used.clock.advance(10_000_000);
    issue(&obelisk);
    drop(obelisk);
    let right = used.clock.get();
    // A machine without a clock battery starts with an old time, and corrects it later.
    used.clock.set(right - 5_000_000);
    let obelisk = used.open().unwrap();
    let behind = wait_for(obelisk.issue_scarab_ids(BatchSize::ONE));
    let behind = behind.map(|_| ()).unwrap_err();
    assert!(matches!(
        behind,
        IssueError::Clock(ClockError::Behind { .. })
    ));
    used.clock.set(right + 1_000);
    issue(&obelisk);
}
