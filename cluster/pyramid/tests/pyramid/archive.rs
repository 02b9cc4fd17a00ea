//! Archived history, compared with the model and with a database that archives nothing.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use futures::executor::block_on;
use futures::future::BoxFuture;
use pyralog_fixtures::journal_chain::Chain;
use pyralog_kv::{Options, ReadError};
use pyralog_primitives::codec::Canonical as _;
use pyralog_primitives::{LeafCount, LeafIndex, TimestampMs};
use pyralog_pyramid::ArchiveRun;
use pyralog_pyramid::{ArchiveDifference, CommandLog, Location, LogError};
use pyralog_pyramid::{ArchivingError, Change, PartitionId, ProofScope, Pyramid};
use pyralog_types::command::{Command, ErasedContent};
use pyralog_types::storage::{Direction, History as _, KeyRange, RowVersion};
use tempfile::TempDir;

use crate::model::run;
use crate::table::{Model, commit, range};

const ID: PartitionId = PartitionId::new(0);

/// Database with random changes, and the folder of its archive.
struct Tiered {
    pyramid: Arc<Pyramid>,
    model: Model,
    dir: TempDir,
}

impl Tiered {
    fn new(seed: u64, command_count: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let pyramid = Pyramid::open(&dir.path().join("rows"), Options::default()).unwrap();
        pyramid.create_partition().unwrap();
        let mut model = Model::new(seed, pyramid.cluster());
        let first = model.create_table();
        commit(&pyramid, ID, &mut model, first);
        run(&pyramid, ID, &mut model, command_count);
        Self {
            pyramid: Arc::new(pyramid),
            model,
            dir,
        }
    }

    fn restart(mut self) -> Self {
        drop(self.pyramid);
        self.pyramid = Arc::new(open(&self.dir.path().join("rows")));
        self
    }

    /// Returns an independent copy.
    fn copy(&self, name: &str) -> Pyramid {
        let dir = self.dir.path().join(name);
        let copied = self.pyramid.back_up::<Box<dyn std::error::Error>>(&dir);
        copied.unwrap();
        open(&dir)
    }

    fn folder(&self) -> PathBuf {
        self.dir.path().join("archive")
    }

    fn archive_with(
        &self,
        before: u64,
        is_canceled: &mut dyn FnMut() -> bool,
    ) -> Result<u64, ArchivingError> {
        let location = self.folder().to_str().unwrap().parse().unwrap();
        let before = LeafCount::new(before);
        let mut run = ArchiveRun::new(location, before);
        while !run.is_complete() {
            if is_canceled() {
                return Err(ArchivingError::Canceled);
            }
            self.pyramid.archive_step(ID, &mut run, is_canceled)?;
        }
        Ok(run.count())
    }

    fn archive(&self, before: u64) -> u64 {
        self.archive_with(before, &mut || false).unwrap()
    }

    fn version(&self) -> u64 {
        self.pyramid.snapshot(ID).unwrap().version().get()
    }

    fn files(&self) -> Vec<PathBuf> {
        let files = std::fs::read_dir(self.folder().join("public.rows"));
        let files = files.into_iter().flatten();
        files.map(|file| file.unwrap().path()).collect()
    }

    /// Returns a command that erases a row with a history.
    fn erasure(&mut self) -> Command {
        let log = self.pyramid.snapshot(ID).unwrap();
        let key = self.model.rows.keys().next_back().unwrap().clone();
        let records = log.erased_records(&key, &ErasedContent::All).unwrap();
        self.model.erase(&key, records.whole)
    }
}

fn open(dir: &Path) -> Pyramid {
    Pyramid::open_existing(dir, Options::default()).unwrap()
}

fn changes(pyramid: &Pyramid) -> Result<Vec<Change>, ReadError> {
    let log = pyramid.snapshot(ID).unwrap();
    log.changes(LeafIndex::new(0), usize::MAX)
}

/// Returns the results of all kinds of reads of the past.
fn read_past(pyramid: &Pyramid) -> Vec<String> {
    let log = pyramid.snapshot(ID).unwrap();
    let mut found = Vec::new();
    let (start, end) = range(0);
    let direction = Direction::Forward;
    let range = KeyRange {
        start,
        end,
        direction,
    };
    let mut visit = |key: &[u8], version: RowVersion<'_>| {
        found.push(format!("{key:?} {version:?}"));
        ControlFlow::Continue(())
    };
    log.scan_versions(&range, None, &mut visit).unwrap();
    for index in 0..log.version().get() {
        let scope = [ProofScope::Version, ProofScope::History][usize::from(index % 10 == 0)];
        let proof = log.prove_row(LeafIndex::new(index), scope, |column| column != 1);
        let proof = proof.map(|proof| blake3::hash(&proof.encode()));
        let complete = log.complete_version(LeafCount::new(index)).unwrap();
        let at_time = log.version_at(TimestampMs::new(1_000_000 + index));
        found.push(format!("{proof:?} {complete} {:?}", at_time.unwrap()));
    }
    found.push(format!("{:?}", pyramid.audit(&BTreeMap::new()).unwrap()));
    found
}

#[test]
fn archived_partition_matches_the_model() {
    let mut tiered = Tiered::new(11, 100);
    let mut archived = 0;
    for round in 0..40 {
        run(&tiered.pyramid, ID, &mut tiered.model, 100);
        let before = tiered.version() - tiered.model.below(100);
        archived += tiered.archive(before);
        if round % 9 == 4 {
            let keep_from = LeafCount::new(tiered.model.below(before));
            let oldest = tiered.pyramid.prune(ID, keep_from).unwrap();
            tiered.model.prune(oldest.get());
        }
        if round % 7 == 3 {
            tiered = tiered.restart();
        }
        if round % 4 == 0 {
            tiered.model.compare(&tiered.pyramid.snapshot(ID).unwrap());
            tiered.pyramid.verify().unwrap();
        }
    }
    assert!(archived > 1_000, "{archived}");
    let latest = LeafCount::new(tiered.version());
    tiered.pyramid.prune(ID, latest).unwrap();
    assert_eq!(tiered.files(), [] as [PathBuf; 0]);
    tiered.pyramid.verify().unwrap();
}

#[test]
fn archived_partition_has_the_history_and_proofs_of_a_plain_one() {
    let mut tiered = Tiered::new(12, 0);
    let plain = tiered.copy("plain");
    for number in 1..=600 {
        let command = match number % 170 {
            0 => tiered.erasure(),
            _ => tiered.model.next_command(),
        };
        let _ = tiered.model.apply(&command);
        let expected = plain.commit_blocking(ID, command.clone());
        assert_eq!(tiered.pyramid.commit_blocking(ID, command), expected);
        if number % 40 == 0 {
            tiered.archive(tiered.version() - 10);
        }
    }
    let log = plain.snapshot(ID).unwrap();
    let records = log.extension(LeafCount::new(0)).unwrap().unwrap();
    let anchor = Chain::new(plain.cluster().get(), 1).extend(&records, log.time());
    for pyramid in [&plain, &tiered.pyramid] {
        block_on(pyramid.put_anchor(ID, log.version(), &anchor)).unwrap();
    }
    let tiered = tiered.restart();
    assert!(tiered.files().len() > 2);
    let expected = (changes(&plain), read_past(&plain));
    assert!((changes(&tiered.pyramid), read_past(&tiered.pyramid)) == expected);

    // A backup needs no archive, and leaves its files alone.
    let backup = tiered.copy("backup");
    tiered.pyramid.verify().unwrap();
    std::fs::remove_dir_all(tiered.folder()).unwrap();
    assert!((changes(&backup), read_past(&backup)) == expected);
}

#[test]
fn changed_or_missing_file_is_an_error_that_names_it() {
    let mut tiered = Tiered::new(13, 300);
    let expected = changes(&tiered.pyramid);
    tiered.archive(tiered.version());
    let [file] = tiered.files().try_into().unwrap();
    let content = std::fs::read(&file).unwrap();
    let mut flipped = content.clone();
    flipped[content.len() / 3] ^= 1;
    let longer = [&content[..], &[0]].concat();
    let erasure = tiered.erasure();
    for damaged in [Some(&flipped[..]), Some(&content[1..]), Some(&longer), None] {
        match damaged {
            Some(damaged) => std::fs::write(&file, damaged).unwrap(),
            None => std::fs::remove_file(&file).unwrap(),
        }
        let pyramid = &tiered.pyramid;
        let erased = pyramid.commit_blocking(ID, erasure.clone());
        let cause = damaged.map_or("it is missing", |_| "it was changed");
        let message = format!("{}: {cause}", file.display());
        for error in [
            changes(pyramid).unwrap_err().to_string(),
            pyramid.verify().unwrap_err().to_string(),
            erased.unwrap_err().to_string(),
        ] {
            assert!(error.contains(&message), "{error}");
        }
        tiered.model.compare_current(&pyramid.snapshot(ID).unwrap());
    }
    std::fs::write(&file, content).unwrap();
    assert_eq!(changes(&tiered.pyramid), expected);
}

/// Returns a database that has stopped between the upload of a file and its use.
fn crash_after_upload(seed: u64) -> Tiered {
    let tiered = Tiered::new(seed, 300);
    let expected = changes(&tiered.pyramid);
    let mut crash = || {
        assert!(tiered.files().is_empty(), "simulated crash");
        false
    };
    let archive = AssertUnwindSafe(|| tiered.archive_with(tiered.version(), &mut crash));
    catch_unwind(archive).unwrap_err();
    let tiered = tiered.restart();
    // The database does not depend on the file.
    let [file] = tiered.files().try_into().unwrap();
    std::fs::write(file, "unused").unwrap();
    assert_eq!(changes(&tiered.pyramid), expected);
    tiered.pyramid.verify().unwrap();
    tiered
}

#[test]
fn file_of_a_crash_is_replaced_by_the_next_archiving() {
    let tiered = crash_after_upload(14);
    let left = tiered.files();
    assert!(tiered.archive(tiered.version()) > 0);
    assert!(tiered.files().len() == 1 && tiered.files() != left);
    assert_eq!(tiered.archive(tiered.version()), 0);
    tiered.pyramid.verify().unwrap();
}

#[test]
fn file_of_a_crash_is_deleted_before_an_erasure() {
    let mut tiered = crash_after_upload(15);
    let erasure = tiered.erasure();
    // The disk of the archive is not mounted.
    let elsewhere = tiered.dir.path().join("elsewhere");
    std::fs::rename(tiered.folder(), &elsewhere).unwrap();
    std::fs::create_dir(tiered.folder()).unwrap();
    let error = tiered.pyramid.commit_blocking(ID, erasure.clone());
    let error = error.unwrap_err().to_string();
    assert!(error.contains("cannot delete the archive file"), "{error}");
    std::fs::rename(&elsewhere, tiered.folder()).unwrap();
    tiered.pyramid.commit_blocking(ID, erasure).unwrap();
    assert_eq!(tiered.files(), [] as [PathBuf; 0]);
}

#[test]
fn erasure_during_an_upload_reaches_the_file() {
    let mut tiered = Tiered::new(16, 300);
    let mut erasure = Some(tiered.erasure());
    let pyramid = &tiered.pyramid;
    std::thread::scope(|scope| {
        let mut erase = || {
            if let Some(erasure) = erasure.take_if(|_| !tiered.files().is_empty()) {
                scope.spawn(move || pyramid.commit_blocking(ID, erasure).unwrap());
                // Gives a wrong erasure the time to overtake; a correct one waits however long it is.
                std::thread::sleep(Duration::from_millis(200));
            }
            false
        };
        assert!(tiered.archive_with(tiered.version(), &mut erase).unwrap() > 0);
    });
    assert_eq!(tiered.files(), [] as [PathBuf; 0]);
    pyramid.verify().unwrap();
}

#[test]
fn incomplete_backup_is_no_database() {
    let tiered = Tiered::new(19, 100);
    tiered.archive(tiered.version());
    std::fs::remove_dir_all(tiered.folder()).unwrap();
    let dir = tiered.dir.path().join("backup");
    let copied = tiered.pyramid.back_up::<Box<dyn std::error::Error>>(&dir);
    assert!(copied.is_err() && !dir.exists());
}

#[test]
fn canceled_archiving_leaves_no_file() {
    let tiered = Tiered::new(17, 100);
    let canceled = tiered.archive_with(tiered.version(), &mut || !tiered.files().is_empty());
    assert_eq!(canceled, Err(ArchivingError::Canceled));
    assert_eq!(tiered.files(), [] as [PathBuf; 0]);
}

/// Log of a member whose leadership the test controls.
struct ScriptedLog {
    pyramid: Weak<Pyramid>,
    term: AtomicU64,
    /// Whether the next change of the archive reaches only the next leader.
    is_cut_off: AtomicBool,
    /// Entry that this member has not applied.
    uncommitted: Mutex<Option<Vec<u8>>>,
}

impl ScriptedLog {
    fn of(tiered: &Tiered) -> Arc<Self> {
        let log = Arc::new(Self {
            pyramid: Arc::downgrade(&tiered.pyramid),
            term: AtomicU64::new(1),
            is_cut_off: AtomicBool::new(false),
            uncommitted: Mutex::default(),
        });
        tiered.pyramid.set_log(log.clone());
        log
    }

    fn apply(&self, entry: Vec<u8>) -> Vec<u8> {
        self.pyramid
            .upgrade()
            .unwrap()
            .apply(ID, &[entry], b"position")
            .unwrap()
            .remove(0)
    }
}

impl CommandLog for ScriptedLog {
    fn term(&self) -> Result<u64, LogError> {
        Ok(self.term.load(SeqCst))
    }

    fn propose(&self, term: u64, entry: Vec<u8>) -> BoxFuture<'_, Result<Vec<u8>, LogError>> {
        let mut uncommitted = self.uncommitted.lock().unwrap();
        let result = if term != self.term.load(SeqCst) || uncommitted.is_some() {
            Err(LogError::NotLeader)
        } else if !entry.is_empty() && self.is_cut_off.swap(false, SeqCst) {
            *uncommitted = Some(entry);
            Err(LogError::OutcomeUnknown)
        } else {
            Ok(self.apply(entry))
        };
        Box::pin(std::future::ready(result))
    }

    fn check_archive<'a>(&'a self, _: &'a Location) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(std::future::ready(Ok(())))
    }
}

#[test]
fn deposed_leader_keeps_a_file_that_its_successor_references() {
    let mut tiered = Tiered::new(20, 300);
    let (expected, erasure) = (changes(&tiered.pyramid), tiered.erasure());
    let log = ScriptedLog::of(&tiered);
    let mut cut_off = || {
        log.is_cut_off.store(!tiered.files().is_empty(), SeqCst);
        false
    };
    tiered
        .archive_with(tiered.version(), &mut cut_off)
        .unwrap_err();
    tiered.pyramid.commit_blocking(ID, erasure).unwrap_err();
    log.apply(log.uncommitted.lock().unwrap().take().unwrap());
    assert_eq!(changes(&tiered.pyramid), expected);
}

#[test]
fn reelected_leader_does_not_use_versions_that_it_read_in_an_earlier_term() {
    let tiered = Tiered::new(21, 300);
    let log = ScriptedLog::of(&tiered);
    let mut reelect = || {
        log.term.fetch_add(tiered.files().len() as u64, SeqCst);
        false
    };
    assert_eq!(
        tiered.archive_with(tiered.version(), &mut reelect),
        Err(ArchivingError::Commit(LogError::NotLeader.into()))
    );
}

#[test]
fn comparison_finds_missing_and_unlisted_files() {
    let tiered = Tiered::new(22, 100);
    tiered.archive(tiered.version());
    assert_eq!(
        tiered.pyramid.compare_archive(ID),
        Ok(ArchiveDifference::default())
    );
    let [listed] = tiered.files().try_into().unwrap();
    let other = listed.with_file_name("other.parquet");
    std::fs::rename(&listed, &other).unwrap();
    let [missing, unlisted] = [listed, other].map(|path| [path.display().to_string()].into());
    assert_eq!(
        tiered.pyramid.compare_archive(ID),
        Ok(ArchiveDifference { missing, unlisted })
    );
}
