//! Corrupt, foreign and incompatible stores are rejected with a specific error, and left
//! unchanged.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use pyralog_crashes::process::{role, send_message, start};
use pyralog_kv::{Family, OpenError, Options, ReadError, RowError, VerifyError};
use pyralog_primitives::{GenesisHash, Hash, Height};
use pyralog_store::{Store, StoreVerifyError, TreeError, families};

use crate::chain::{Chain, SMALL, account, genesis, new_store, open};
use crate::history::{Scope, compare};

/// Reads all files below a directory except the lock file.
fn read_files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    let mut dirs = vec![dir.to_owned()];
    while let Some(folder) = dirs.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            let inside = path.strip_prefix(dir).unwrap().to_owned();
            if path.is_dir() {
                dirs.push(path);
            } else if inside != Path::new("LOCK") {
                found.insert(inside, fs::read(&path).unwrap());
            }
        }
    }
    found
}

fn write_files(dir: &Path, files: &BTreeMap<PathBuf, Vec<u8>>) {
    for (path, bytes) in files {
        let path = dir.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
}

fn try_open(dir: &Path) -> Result<Store, OpenError> {
    Store::open(dir, genesis(), Options::default())
}

/// Checks that opening fails and changes nothing. Returns the error.
fn expect_rejected(dir: &Path) -> OpenError {
    let before = read_files(dir);
    let error = try_open(dir).err().expect("the store is rejected");
    assert!(read_files(dir) == before, "the directory was changed");
    let text = error.to_string();
    assert!(!text.is_empty() && !text.contains("Err"), "{text}");
    error
}

/// Creates a store with table files for every family and a write-ahead log that is not
/// flushed.
fn sample_store() -> (Chain, BTreeMap<PathBuf, Vec<u8>>) {
    let dir = tempfile::tempdir().unwrap();
    let mut chain = Chain::new(31, SMALL);
    let store = new_store(dir.path(), &chain);
    for _ in 0..20 {
        store.commit(&chain.next()).unwrap();
    }
    store.close().unwrap();
    let store = open(dir.path());
    for _ in 0..10 {
        store.commit(&chain.next()).unwrap();
    }
    // A checkpoint flushes the memtables and starts a new log.
    let elsewhere = tempfile::tempdir().unwrap();
    store.checkpoint(&elsewhere.path().join("copy")).unwrap();
    for _ in 0..10 {
        store.commit(&chain.next()).unwrap();
    }
    drop(store);
    let files = read_files(dir.path());
    (chain, files)
}

fn file_kind(path: &Path) -> &'static str {
    let name = path.file_name().unwrap().to_str().unwrap();
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("sst") => "sst",
        Some("log") => "log",
        _ if name.starts_with("MANIFEST") => "MANIFEST",
        _ if name == "CURRENT" => "CURRENT",
        _ if name == "STORE" => "STORE",
        // The contents of these files are optional, or only used to detect other
        // corruption.
        _ => "free",
    }
}

/// Returns the offsets of the bytes to change: few in tables, many in files that this crate
/// checks itself.
fn offsets_to_corrupt(kind: &str, length: usize) -> Vec<usize> {
    let step = match kind {
        "sst" => length.div_ceil(9),
        "log" => length.div_ceil(60),
        "MANIFEST" => length.div_ceil(160),
        _ => 1,
    };
    (0..length)
        .step_by(step.max(1))
        .chain(length.checked_sub(1))
        .collect()
}

#[test]
fn corrupt_byte_in_any_file_is_detected() {
    let (chain, sample) = sample_store();
    let mut tried: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    for (path, bytes) in &sample {
        let kind = file_kind(path);
        if kind == "free" {
            continue;
        }
        for place in offsets_to_corrupt(kind, bytes.len()) {
            let mut changed = sample.clone();
            changed.get_mut(path).unwrap()[place] ^= 1 << (place % 8);
            let dir = tempfile::tempdir().unwrap();
            write_files(dir.path(), &changed);
            let is_found = is_detected(dir.path(), path, place, &chain);
            let (found, harmless) = tried.entry(kind).or_default();
            *(if is_found { found } else { harmless }) += 1;
        }
    }
    println!("found and harmless: {tried:?}");
    assert_eq!(tried.len(), 5);
    assert!(
        tried
            .values()
            .all(|(found, harmless)| found > &(4 * harmless))
    );
}

/// Reports whether the corruption is detected. If not, it must be harmless.
fn is_detected(dir: &Path, path: &Path, place: usize, chain: &Chain) -> bool {
    let kind = file_kind(path);
    let context = format!("{} at {place}", path.display());
    let before = read_files(dir);
    match try_open(dir) {
        Err(error) => {
            assert!(read_files(dir) == before, "{context}: changed");
            let text = error.to_string();
            let name = path.file_name().unwrap().to_str().unwrap();
            match &error {
                OpenError::CorruptFile { .. } | OpenError::LostWrites { .. } => {}
                // The engine reports no path for some files that it cannot open.
                OpenError::Read(ReadError::Unreadable { .. }) if kind == "sst" => {}
                _ => panic!("{context}: {error:?}"),
            }
            // The engine does not always report which table it cannot open.
            let is_named = text.contains(name) || kind == "sst";
            assert!(text.contains(dir.to_str().unwrap()), "{context}: {text}");
            assert!(is_named, "{context}: {text}");
        }
        Ok(store) if kind == "sst" => {
            let Err(error) = store.verify() else {
                // The byte belongs to a Bloom filter, which the engine can ignore.
                compare(&store, chain, Height::new(0), Scope::All);
                return false;
            };
            assert!(
                matches!(
                    error,
                    StoreVerifyError::Files(
                        VerifyError::Open(_) | VerifyError::Read(ReadError::Unreadable { .. })
                    )
                ),
                "{context}: {error:?}"
            );
            let name = path.file_name().unwrap().to_str().unwrap();
            assert!(error.to_string().contains(name), "{context}: {error}");
        }
        // Some records of the manifest have no effect.
        Ok(store) if kind == "MANIFEST" => {
            compare(&store, chain, Height::new(0), Scope::All);
            return false;
        }
        Ok(_) => panic!("{context}: not found"),
    }
    true
}

#[test]
fn missing_file_is_detected() {
    let (_, sample) = sample_store();
    for path in sample.keys().filter(|path| file_kind(path) != "free") {
        let mut less = sample.clone();
        less.remove(path);
        let dir = tempfile::tempdir().unwrap();
        write_files(dir.path(), &less);
        let error = expect_rejected(dir.path());
        let expected = match file_kind(path) {
            "log" => matches!(error, OpenError::LostWrites { .. }),
            "STORE" | "CURRENT" => matches!(error, OpenError::Io { .. }),
            _ => matches!(error, OpenError::CorruptFile { .. } | OpenError::Io { .. }),
        };
        assert!(expected, "{}: {error:?}", path.display());
    }
}

#[test]
fn truncated_log_without_acknowledged_writes_is_rejected() {
    let (_, sample) = sample_store();
    let (path, bytes) = sample
        .iter()
        .find(|(path, _)| file_kind(path) == "log")
        .unwrap();
    for keep in [0, bytes.len() / 2, bytes.len() - 1] {
        let mut cut = sample.clone();
        cut.get_mut(path).unwrap().truncate(keep);
        let dir = tempfile::tempdir().unwrap();
        write_files(dir.path(), &cut);
        let error = expect_rejected(dir.path());
        let OpenError::LostWrites {
            acknowledged,
            found,
            ..
        } = error
        else {
            panic!("{keep}: {error:?}");
        };
        assert!(found < acknowledged);
    }
}

/// Returns the offsets of the fragments in the first block of a log.
fn fragment_offsets(log: &[u8]) -> Vec<usize> {
    const HEADER_BYTES: usize = 7;
    let (mut found, mut at) = (Vec::new(), 0);
    while at + HEADER_BYTES <= log.len().min(32 * 1024) {
        found.push(at);
        at += HEADER_BYTES + usize::from(u16::from_le_bytes([log[at + 4], log[at + 5]]));
    }
    found
}

#[test]
fn fragment_kind_of_recycled_logs_is_rejected() {
    let (_, sample) = sample_store();
    for kind_of_log in ["log", "MANIFEST"] {
        let found = sample
            .iter()
            .find(|(path, _)| file_kind(path) == kind_of_log);
        let (path, bytes) = found.unwrap();
        let mut changed = sample.clone();
        // Change the second fragment; the first one would turn the file into a recycled log.
        changed.get_mut(path).unwrap()[fragment_offsets(bytes)[1] + 6] ^= 0x04;
        let dir = tempfile::tempdir().unwrap();
        write_files(dir.path(), &changed);
        let text = expect_rejected(dir.path()).to_string();
        assert!(text.contains("unknown kind"), "{text}");
    }
}

#[test]
fn corruption_early_in_the_manifest_is_rejected_without_a_write_count() {
    let (_, mut sample) = sample_store();
    // The number of acknowledged writes is lost.
    sample.insert("data/ACKNOWLEDGED".into(), vec![0; 16]);
    let (path, bytes) = sample
        .iter()
        .find(|(path, _)| file_kind(path) == "MANIFEST")
        .unwrap();
    let fragments = fragment_offsets(bytes);
    assert!(fragments.len() > 12);
    for fragment in &fragments[..fragments.len() - 6] {
        let mut changed = sample.clone();
        changed.get_mut(path).unwrap()[fragment + 8] ^= 1;
        let dir = tempfile::tempdir().unwrap();
        write_files(dir.path(), &changed);
        let error = expect_rejected(dir.path());
        let OpenError::CorruptFile { path: found, .. } = &error else {
            panic!("{fragment}: {error:?}");
        };
        assert!(found.ends_with(path), "{error}");
    }
}

#[test]
fn store_of_another_chain_is_rejected() {
    let (_, sample) = sample_store();
    let dir = tempfile::tempdir().unwrap();
    write_files(dir.path(), &sample);
    let before = read_files(dir.path());
    let other = GenesisHash::new(Hash::new([1; 32]));
    let error = Store::open(dir.path(), other, Options::default())
        .err()
        .unwrap();
    let OpenError::WrongId {
        found, expected, ..
    } = &error
    else {
        panic!("{error:?}");
    };
    assert_eq!((*found, *expected), (genesis().get(), other.get()));
    let text = error.to_string();
    assert!(
        text.contains(&genesis().to_string()) && text.contains(&other.to_string()),
        "{text}"
    );
    assert!(read_files(dir.path()) == before);
}

#[test]
fn unsupported_format_is_rejected_with_both_versions() {
    let (_, sample) = sample_store();
    for (format, is_newer) in [(0, false), (2, true), (77, true)] {
        let fields = format!("pyralog store\nformat {format}\ngenesis {}\n", genesis());
        let context = "pyralog 2026-11-21 store file v1";
        let hash = Hash::new(blake3::derive_key(context, fields.as_bytes()));
        let mut other = sample.clone();
        other.insert(
            "data/STORE".into(),
            format!("{fields}hash {hash}\n").into_bytes(),
        );
        let dir = tempfile::tempdir().unwrap();
        write_files(dir.path(), &other);
        let error = expect_rejected(dir.path());
        let named = match &error {
            OpenError::NewerFormat { found, ours, .. } => {
                is_newer && (*found, *ours) == (format, 1)
            }
            OpenError::OlderFormat { found, ours, .. } => {
                !is_newer && (*found, *ours) == (format, 1)
            }
            _ => false,
        };
        assert!(named, "{error:?}");
        assert!(
            error.to_string().contains(&format!("format {format}")),
            "{error}"
        );
    }
}

#[test]
fn directory_with_other_files_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("letter"), "dear").unwrap();
    let error = expect_rejected(dir.path());
    assert!(
        matches!(&error, OpenError::NotAStore { found, .. } if found == "letter"),
        "{error:?}"
    );
    assert!(!dir.path().join("LOCK").exists());
    let file = dir.path().join("letter");
    assert!(matches!(try_open(&file), Err(OpenError::Io { .. })));
}

#[test]
fn store_in_use_is_rejected_with_the_process_id() {
    const TEST: &str = "corruption::store_in_use_is_rejected_with_the_process_id";
    if let Some((_, dir)) = role() {
        let _store = open(&dir);
        send_message("open");
        // The parent kills this process.
        std::thread::sleep(std::time::Duration::from_mins(10));
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let mut started = start(TEST, "hold", dir.path());
    assert_eq!(started.next_message().as_deref(), Some("open"));
    let before: Vec<_> = read_files(dir.path()).into_keys().collect();
    let error = try_open(dir.path()).err().unwrap();
    let holder = started.child.id();
    assert!(
        matches!(&error, OpenError::InUse { pid: Some(pid), .. } if *pid == holder),
        "{error:?}"
    );
    assert!(
        error
            .to_string()
            .contains(&format!("in use by process {holder}")),
        "{error}"
    );
    assert!(read_files(dir.path()).into_keys().eq(before));
    drop(started);
    let store = open(dir.path());
    let error = try_open(dir.path()).err().unwrap();
    let own = std::process::id();
    assert!(
        matches!(&error, OpenError::InUse { pid: Some(pid), .. } if *pid == own),
        "{error:?}"
    );
    drop(store);
    open(dir.path());
}

/// Changes a row directly in the database.
fn change_row(dir: &Path, family: Family, change: impl Fn(&[u8], &[u8]) -> Option<Vec<u8>>) {
    let options = rocksdb::Options::default();
    let names = families::ALL.map(Family::name);
    let db = rocksdb::DB::open_cf(&options, dir.join("data/rocks"), names).unwrap();
    let cf = db.cf_handle(family.name()).unwrap();
    let mut rows = db.raw_iterator_cf(cf);
    match family {
        // The last rows are journal entries, which are not in the state tree.
        families::STATE => rows.seek_to_first(),
        _ => rows.seek_to_last(),
    }
    let (key, value) = rows.item().expect("the family has a row");
    match change(key, value) {
        Some(value) => db.put_cf(cf, key, value).unwrap(),
        None => db.delete_cf(cf, key).unwrap(),
    }
}

#[test]
fn corrupt_row_is_detected_in_each_family() {
    let (_, sample) = sample_store();
    for family in families::ALL {
        let dir = tempfile::tempdir().unwrap();
        write_files(dir.path(), &sample);
        change_row(dir.path(), family, |_, value| match family {
            // Any bytes are a valid state value; the state root detects the change.
            families::STATE => Some([value, b"x"].concat()),
            // Any 64 bytes are a valid row, so shorten it.
            families::ROOTS => Some(value[1..].to_vec()),
            // Append an incomplete item to the list.
            families::CHANGES | families::EVENTS => Some([value, &[0xff]].concat()),
            families::VERSIONS => Some(vec![9]),
            _ => Some([value, &[0]].concat()),
        });
        if family == Family::META {
            let error = try_open(dir.path()).err().unwrap();
            let OpenError::Read(ReadError::CorruptRow { family: found, .. }) = &error else {
                panic!("{error:?}");
            };
            assert_eq!(*found, family);
            continue;
        }
        let store = open(dir.path());
        let error = store.verify().unwrap_err();
        let named = match &error {
            StoreVerifyError::Files(VerifyError::Read(ReadError::CorruptRow {
                family: found,
                ..
            })) => *found == family,
            StoreVerifyError::Tree(TreeError::RootMismatch { .. }) => family == families::STATE,
            _ => false,
        };
        assert!(named, "{family}: {error:?}");
        assert!(
            family == families::STATE || error.to_string().contains(family.name()),
            "{error}"
        );
    }
}

#[test]
fn missing_row_is_reported_when_it_is_read() {
    let (chain, sample) = sample_store();
    let head = chain.head();
    for family in [
        families::BLOCKS,
        families::CERTIFICATES,
        families::RECEIPTS,
        families::CHANGES,
    ] {
        let dir = tempfile::tempdir().unwrap();
        write_files(dir.path(), &sample);
        change_row(dir.path(), family, |_, _| None);
        let store = open(dir.path());
        let error = match family {
            families::BLOCKS => store.block(head).unwrap_err(),
            families::CERTIFICATES => store.certificate(head).unwrap_err(),
            families::RECEIPTS => store.receipts(head).unwrap_err(),
            _ => match store.rollback(Height::new(head.get() - 1)) {
                Err(pyralog_store::RollbackError::Read(error)) => error,
                other => panic!("{other:?}"),
            },
        };
        let row = format!("{:016x}", head.get());
        assert_eq!(
            error,
            ReadError::CorruptRow {
                family,
                row,
                damage: RowError::Missing
            }
        );
    }
}

#[test]
fn changed_state_value_is_detected_by_the_state_root() {
    let (_, sample) = sample_store();
    let dir = tempfile::tempdir().unwrap();
    write_files(dir.path(), &sample);
    let options = rocksdb::Options::default();
    let names = families::ALL.map(Family::name);
    let db = rocksdb::DB::open_cf(&options, dir.path().join("data/rocks"), names).unwrap();
    let pyralog_primitives::state::StateKey::Account { address } = account(u64::MAX) else {
        unreachable!("it is an account");
    };
    let row = [&[1], address.as_bytes().as_slice()].concat();
    db.put_cf(db.cf_handle("state").unwrap(), row, b"much")
        .unwrap();
    drop(db);
    let error = open(dir.path()).load_tree().err().unwrap();
    assert!(matches!(error, TreeError::RootMismatch { .. }), "{error:?}");
}
