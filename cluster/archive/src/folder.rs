//! Archive in a folder of this machine.
//!
//! It does not use the file store of `object_store`, which does not sync, and leaves temporary files
//! with unknown names after a crash.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use pyralog_io::file::{Access, parent_dir, remove_staged, sync_dir, write_atomically};

use crate::error::Cause;

/// Empty file in each archive. It tells the archive from the mount point of a disk that is not mounted.
pub(crate) const MARKER: &str = ".pyralog-archive";

/// Fails unless the folder is an archive.
pub(crate) fn check_mounted(root: &Path) -> Result<(), Cause> {
    match fs::metadata(root.join(MARKER)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(Cause::NotMounted),
        found => Ok(found.map(drop)?),
    }
}

/// Marks a folder as an archive, durably.
pub(crate) fn mark(root: &Path) -> Result<(), Cause> {
    File::create(root.join(MARKER))?;
    Ok(sync_dir(root)?)
}

/// Creates the folder durably, unless it exists. Only its owner can read a new one.
pub(crate) fn create(root: &Path) -> Result<(), Cause> {
    let created = DirBuilder::new().mode(0o700).create(root);
    let created =
        ignore(created, io::ErrorKind::AlreadyExists).and_then(|()| sync_dir(parent_dir(root)));
    created.map_err(|error| Cause::Storage(error.to_string()))
}

/// Returns the names of the Parquet files in the folders of all tables.
pub(crate) fn list(root: &Path) -> Result<impl Iterator<Item = String>, Cause> {
    // Other entries, such as `lost+found`, cannot be listed.
    let tables = fs::read_dir(root)?.flatten();
    let files = tables.filter_map(|table| fs::read_dir(table.path()).ok());
    Ok(files
        .flatten()
        .flatten()
        .map(|file| file.path())
        .filter(|path| path.extension().is_some_and(|kind| kind == "parquet"))
        .filter_map(move |path| Some(path.strip_prefix(root).ok()?.to_string_lossy().into_owned())))
}

/// Writes a file durably. Other programs never see a part of it under its name.
pub(crate) fn write(root: &Path, name: &str, content: &[u8]) -> Result<(), Cause> {
    check_mounted(root)?;
    let path = root.join(name);
    let table = parent_dir(&path);
    ignore(
        DirBuilder::new().mode(0o700).create(table),
        io::ErrorKind::AlreadyExists,
    )?;
    sync_dir(parent_dir(table))?;
    Ok(write_atomically(&path, content, Access::Owner)?)
}

/// Reads a file that must have this length.
pub(crate) fn read(root: &Path, name: &str, length: u64) -> Result<Vec<u8>, Cause> {
    let path = root.join(name);
    // Before the file is opened, which would block for a pipe.
    let metadata = fs::metadata(&path)?;
    if !metadata.is_file() || metadata.len() != length {
        return Err(Cause::Changed);
    }
    let mut content = Vec::new();
    File::open(path)?.take(length).read_to_end(&mut content)?;
    Ok(content)
}

/// Deletes a file durably, also one that was written in part or not at all.
pub(crate) fn delete(root: &Path, name: &str) -> Result<(), Cause> {
    check_mounted(root)?;
    let path = root.join(name);
    remove_staged(&path)?;
    ignore(fs::remove_file(&path), io::ErrorKind::NotFound)?;
    Ok(ignore(
        sync_dir(parent_dir(&path)),
        io::ErrorKind::NotFound,
    )?)
}

fn ignore(result: io::Result<()>, kind: io::ErrorKind) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == kind => Ok(()),
        result => result,
    }
}
