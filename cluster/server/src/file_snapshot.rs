//! Raft snapshots that are copies of all files of a store.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use pyralog_io::file::sync_dir;
use pyralog_raft::{Applied, SNAPSHOT_CHUNK_BYTES_MAX, Snapshot, SnapshotInstaller};

/// First byte of a chunk that begins a file. Its path follows.
const FILE: u8 = 0;
/// First byte of a chunk with content of the last file.
const CONTENT: u8 = 1;

/// Start of the names of directories with copies from and for other members. Each has its own number.
const SNAPSHOT: &str = "snapshot-";

/// Number of the next directory of this process.
static NEXT_DIR: AtomicU64 = AtomicU64::new(0);

/// Returns a snapshot of the files that `checkpoint` writes to a new directory in `parent`.
pub fn send_files(
    parent: &Path,
    applied: Applied,
    checkpoint: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<Snapshot> {
    // Deletes the directory also after an error.
    let mut sent = SentFiles {
        dir: new_dir(parent),
        files: Vec::new(),
        current: None,
    };
    checkpoint(&sent.dir)?;
    list_files(&sent.dir, Path::new(""), &mut sent.files)?;
    Ok(Snapshot {
        applied,
        chunks: Box::new(sent),
    })
}

/// Receives a snapshot into a new directory in `parent`. Passes it to `install` when it is complete and durable, and then
/// deletes whatever has its name.
pub fn receive_files(
    parent: &Path,
    install: impl FnOnce(&Path, &Applied) -> io::Result<()> + Send + 'static,
) -> io::Result<Box<dyn SnapshotInstaller>> {
    let dir = new_dir(parent);
    fs::create_dir(&dir)?;
    Ok(Box::new(ReceivedFiles {
        dir,
        current: None,
        install: Some(Box::new(install)),
    }))
}

fn new_dir(parent: &Path) -> PathBuf {
    parent.join(format!(
        "{SNAPSHOT}{}",
        NEXT_DIR.fetch_add(1, Ordering::Relaxed)
    ))
}

/// Deletes the copies that an earlier process has left.
pub(crate) fn delete_snapshots(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry
            .file_name()
            .as_encoded_bytes()
            .starts_with(SNAPSHOT.as_bytes())
        {
            fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(())
}

/// Adds the paths of all files below `dir`, relative to it.
fn list_files(dir: &Path, below: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(dir.join(below))? {
        let entry = entry?;
        let path = below.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            list_files(dir, &path, files)?;
        } else {
            files.push(path);
        }
    }
    Ok(())
}

/// Makes the names of all files below a directory durable.
fn sync_dirs(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_dirs(&entry.path())?;
        }
    }
    sync_dir(dir)
}

/// Files of a snapshot, which are deleted in the end.
struct SentFiles {
    dir: PathBuf,
    files: Vec<PathBuf>,
    current: Option<File>,
}

impl SentFiles {
    fn read_next(&mut self) -> io::Result<Option<Bytes>> {
        if let Some(file) = &mut self.current {
            let mut chunk = vec![CONTENT];
            let rest = SNAPSHOT_CHUNK_BYTES_MAX as u64 - 1;
            if file.take(rest).read_to_end(&mut chunk)? > 0 {
                return Ok(Some(chunk.into()));
            }
        }
        let Some(path) = self.files.pop() else {
            return Ok(None);
        };
        self.current = Some(File::open(self.dir.join(&path))?);
        let path = path.to_str().ok_or(io::ErrorKind::InvalidData)?;
        Ok(Some([&[FILE], path.as_bytes()].concat().into()))
    }
}

impl Iterator for SentFiles {
    type Item = io::Result<Bytes>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read_next().transpose()
    }
}

impl Drop for SentFiles {
    fn drop(&mut self) {
        // Otherwise, the next start deletes them.
        let _ = fs::remove_dir_all(&self.dir);
    }
}

type Install = Box<dyn FnOnce(&Path, &Applied) -> io::Result<()> + Send>;

/// Files that another member sends.
struct ReceivedFiles {
    dir: PathBuf,
    current: Option<File>,
    install: Option<Install>,
}

impl ReceivedFiles {
    fn finish_file(&mut self) -> io::Result<()> {
        let file = self.current.take();
        file.map_or(Ok(()), |file| file.sync_all())
    }
}

impl SnapshotInstaller for ReceivedFiles {
    fn write(&mut self, chunk: Bytes) -> io::Result<()> {
        let invalid = || io::Error::from(io::ErrorKind::InvalidData);
        let (kind, content) = chunk.split_first().ok_or_else(invalid)?;
        if *kind == CONTENT {
            return self
                .current
                .as_mut()
                .ok_or_else(invalid)?
                .write_all(content);
        }
        self.finish_file()?;
        let path = Path::new(str::from_utf8(content).map_err(|_| invalid())?);
        let mut parts = path.components();
        if !parts.all(|part| matches!(part, Component::Normal(_))) {
            return Err(invalid());
        }
        let path = self.dir.join(path);
        fs::create_dir_all(path.parent().ok_or_else(invalid)?)?;
        self.current = Some(File::create_new(path)?);
        Ok(())
    }

    fn install(mut self: Box<Self>, applied: &Applied) -> io::Result<()> {
        self.finish_file()?;
        sync_dirs(&self.dir)?;
        self.install.take().expect("only this function takes it")(&self.dir, applied)
    }
}

impl Drop for ReceivedFiles {
    /// Deletes the files; after the installation, these are the replaced ones.
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.dir);
    }
}
