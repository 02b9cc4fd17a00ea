//! Implementation of the [`Disk`] trait with a file.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use pyralog_io::file::{
    Access, create_dir_durably, parent_dir, remove_staged, sync_dir, write_atomically,
};
use pyralog_io::lock::{LockError, LockFile};
use pyralog_primitives::ByteCount;
use pyralog_safety::disk::{Disk, DiskError, DiskOperation};

use crate::disk::error::OpenError;

/// A file that this process has locked. See the [crate].
#[derive(Debug)]
pub struct FileDisk {
    path: PathBuf,
    /// `None` if the file does not exist.
    file: Option<File>,
    poisoned: Option<DiskOperation>,
    _lock: LockFile,
}

impl FileDisk {
    /// Locks the file at this path for this process, whether it exists or not. Creates
    /// missing directories.
    pub fn open(path: &Path) -> Result<Self, OpenError> {
        let directory = parent_dir(path);
        create_dir_durably(directory, Access::Owner)
            .map_err(OpenError::io("creating", directory))?;
        let lock = take_lock(path)?;
        remove_staged(path).map_err(OpenError::io(
            "removing the unfinished replacement of",
            path,
        ))?;
        let file = match open_for_append(path) {
            Ok(file) => Some(file),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(OpenError::io("opening", path)(error)),
        };
        // A killed process may have left a directory entry that is not durable.
        sync_dir(directory).map_err(OpenError::io("syncing", directory))?;
        Ok(Self {
            path: path.to_owned(),
            file,
            poisoned: None,
            _lock: lock,
        })
    }

    /// Returns the path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    fn name(&self) -> String {
        self.path.display().to_string()
    }

    /// Runs a write operation. After the first failure, every later one is refused.
    fn write(
        &mut self,
        doing: DiskOperation,
        write: impl FnOnce(&mut Self) -> io::Result<()>,
    ) -> Result<(), DiskError> {
        self.check_not_poisoned()?;
        write(self).map_err(|error| {
            self.poisoned = Some(doing);
            self.disk_error(doing, &error)
        })
    }

    fn check_not_poisoned(&self) -> Result<(), DiskError> {
        match self.poisoned {
            Some(doing) => Err(DiskError::Poisoned {
                doing,
                file: self.name(),
            }),
            None => Ok(()),
        }
    }

    fn disk_error(&self, doing: DiskOperation, error: &io::Error) -> DiskError {
        DiskError::Failed {
            doing,
            file: self.name(),
            cause: error.to_string(),
        }
    }

    fn existing(&mut self) -> io::Result<&mut File> {
        self.file
            .as_mut()
            .ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))
    }

    fn replace_file(&mut self, bytes: &[u8]) -> io::Result<()> {
        write_atomically(&self.path, bytes, Access::Owner)?;
        self.file = Some(open_for_append(&self.path)?);
        Ok(())
    }
}

impl Disk for FileDisk {
    fn read(&mut self, bytes_max: ByteCount) -> Result<Option<Vec<u8>>, DiskError> {
        self.check_not_poisoned()?;
        let Some(file) = &mut self.file else {
            return Ok(None);
        };
        let mut read = || {
            file.seek(SeekFrom::Start(0))?;
            let length = file.metadata()?.len();
            let mut bytes = Vec::new();
            if length <= bytes_max.get() {
                file.take(length).read_to_end(&mut bytes)?;
            }
            Ok((length, bytes))
        };
        let (length, bytes) =
            read().map_err(|error| self.disk_error(DiskOperation::Reading, &error))?;
        if length > bytes_max.get() {
            return Err(DiskError::TooLarge {
                file: self.name(),
                bytes: ByteCount::new(length),
                bytes_max,
            });
        }
        Ok(Some(bytes))
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), DiskError> {
        self.write(DiskOperation::Appending, |disk| {
            disk.existing()?.write_all(bytes)
        })
    }

    fn sync(&mut self) -> Result<(), DiskError> {
        self.write(DiskOperation::Syncing, |disk| match &disk.file {
            // This syncs the length too, which is the only metadata that a reader needs.
            Some(file) => file.sync_data(),
            None => Ok(()),
        })
    }

    fn truncate(&mut self, length: ByteCount) -> Result<(), DiskError> {
        self.write(DiskOperation::Truncating, |disk| {
            disk.existing()?.set_len(length.get())
        })
    }

    fn replace(&mut self, bytes: &[u8]) -> Result<(), DiskError> {
        self.write(DiskOperation::Replacing, |disk| disk.replace_file(bytes))
    }
}

fn open_for_append(path: &Path) -> io::Result<File> {
    File::options().read(true).append(true).open(path)
}

fn take_lock(path: &Path) -> Result<LockFile, OpenError> {
    let name = path.with_added_extension("lock");
    LockFile::acquire(&name).map_err(|error| match error {
        LockError::InUse(process) => OpenError::InUse {
            path: path.to_owned(),
            process,
        },
        LockError::Io { doing, source } => OpenError::io(doing, &name)(source),
    })
}
