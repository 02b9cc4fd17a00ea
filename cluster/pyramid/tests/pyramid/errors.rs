//! Directories that cannot be opened: each has its own error, and nothing is overwritten.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use pyralog_kv::{
    DatabaseKind, DatabaseMetadata, Family, KvDatabase, OpenError as StoreError, Options,
};
use pyralog_primitives::Hash;
use pyralog_pyramid::{OpenError, Pyramid};

use crate::table::{Model, commit};

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.append(&mut files(&path));
        } else if !path.ends_with("LOCK") {
            found.insert(path.clone(), std::fs::read(&path).unwrap());
        }
    }
    found
}

fn open_error(dir: &Path) -> StoreError {
    let before = files(dir);
    let Err(OpenError::Store(error)) = Pyramid::open(dir, Options::default()) else {
        panic!("the directory must not open");
    };
    assert_eq!(files(dir), before, "{error}");
    error
}

fn sample(dir: &Path) {
    let pyramid = Pyramid::open(dir, Options::default()).unwrap();
    let (id, mut model) = (
        pyramid.create_partition().unwrap(),
        Model::new(9, pyramid.cluster()),
    );
    let first = model.create_table();
    commit(&pyramid, id, &mut model, first);
    for _ in 0..50 {
        let command = model.next_command();
        commit(&pyramid, id, &mut model, command);
    }
}

/// Metadata of a database of another kind, such as the store of a chain.
#[derive(Clone, Copy, borsh::BorshSerialize, borsh::BorshDeserialize)]
struct OtherMetadata(u64);

impl pyralog_primitives::codec::Canonical for OtherMetadata {
    const ENCODED_BYTES_MAX: usize = 8;
}

impl DatabaseMetadata for OtherMetadata {
    const KIND: DatabaseKind = DatabaseKind {
        magic: "pyralog store",
        format: 1,
        older_format_remedy: "",
        id_name: "genesis",
        families: &[Family::META],
    };

    fn id(&self) -> Hash {
        Hash::ZERO
    }

    fn write_count(&self) -> u64 {
        self.0
    }

    fn with_write_count(self, count: u64) -> Self {
        Self(count)
    }
}

#[test]
fn store_of_a_chain_is_no_database() {
    let dir = tempfile::tempdir().unwrap();
    drop(KvDatabase::open(dir.path(), OtherMetadata(0), true, Options::default()).unwrap());
    let error = open_error(dir.path());
    assert!(matches!(error, StoreError::WrongKind { .. }), "{error}");
}

#[test]
fn directory_without_a_database_is_not_changed() {
    let dir = tempfile::tempdir().unwrap();
    let missing = Pyramid::open_existing(dir.path(), Options::default());
    assert!(matches!(missing, Err(OpenError::Missing { .. })));
    std::fs::write(dir.path().join("photo.jpg"), b"x").unwrap();
    let error = open_error(dir.path());
    assert!(matches!(error, StoreError::NotAStore { .. }), "{error}");
}

#[test]
fn database_in_use_is_not_opened_again() {
    let dir = tempfile::tempdir().unwrap();
    sample(dir.path());
    let _first = Pyramid::open(dir.path(), Options::default()).unwrap();
    let error = open_error(dir.path());
    assert!(matches!(error, StoreError::InUse { .. }), "{error}");
}

#[test]
fn newer_format_and_changed_description_are_different_errors() {
    let dir = tempfile::tempdir().unwrap();
    sample(dir.path());
    let file = dir.path().join("data/STORE");
    let text = std::fs::read_to_string(&file).unwrap();
    let newer = text.replace("format 2", "format 3");
    std::fs::write(&file, &newer).unwrap();
    let error = open_error(dir.path());
    assert!(matches!(error, StoreError::CorruptFile { .. }), "{error}");
    let (description, _) = newer.split_at(newer.find("hash ").unwrap());
    let context = "pyralog 2026-11-21 store file v1";
    let hash = blake3::Hash::from(blake3::derive_key(context, description.as_bytes()));
    std::fs::write(&file, format!("{description}hash {hash}\n")).unwrap();
    let error = open_error(dir.path());
    assert!(
        matches!(error, StoreError::NewerFormat { found: 3, .. }),
        "{error}"
    );
}
