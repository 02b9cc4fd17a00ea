//! Files of the consensus as a replicated state machine.
//!
//! The content is in memory. It is written to one file when the Raft log is purged; after a crash, the log
//! has the commands since then.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use borsh::{BorshDeserialize, BorshSerialize};
use bytes::Bytes;
use pyralog_io::file::{Access, write_atomically_with};
use pyralog_primitives::codec::Canonical as _;
use pyralog_raft::{Applied, SNAPSHOT_CHUNK_BYTES_MAX, Snapshot, SnapshotInstaller, StateMachine};

/// Maximum length of all files: more than both logs and the guard can have. Too low: a member that was away
/// cannot return. Too high: a broken member takes more memory.
const CONTENT_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Replicated file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) enum FileName {
    /// Write-ahead log of even heights.
    EvenLog,
    /// Write-ahead log of odd heights.
    OddLog,
    /// Signing guard.
    Guard,
}

/// Command of a validator process.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum FileCommand {
    /// The process with this random id takes over the files.
    Open(u64),
    /// Changes a file, unless another process has taken over.
    Write {
        owner: u64,
        file: FileName,
        changes: Vec<Change>,
    },
}

/// Change of a file, like those of a [`Disk`](pyralog_safety::disk::Disk).
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) enum Change {
    Append(Vec<u8>),
    Truncate(u64),
    Replace(Vec<u8>),
}

/// Reply of the state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) enum Reply {
    Done,
    /// Another process has taken over the files.
    OtherOwner,
    /// The command is invalid. Its sender has a mistake.
    Invalid,
}

#[derive(Clone, Debug, Default, BorshSerialize, BorshDeserialize)]
struct Content {
    /// Process that may write.
    owner: Option<u64>,
    even_log: Option<Vec<u8>>,
    odd_log: Option<Vec<u8>>,
    guard: Option<Vec<u8>>,
}

impl Content {
    fn file(&mut self, name: FileName) -> &mut Option<Vec<u8>> {
        match name {
            FileName::EvenLog => &mut self.even_log,
            FileName::OddLog => &mut self.odd_log,
            FileName::Guard => &mut self.guard,
        }
    }

    fn apply(&mut self, command: &[u8]) -> Reply {
        match borsh::from_slice(command) {
            Ok(FileCommand::Open(owner)) => {
                self.owner = Some(owner);
                Reply::Done
            }
            Ok(FileCommand::Write { owner, .. }) if self.owner != Some(owner) => Reply::OtherOwner,
            Ok(FileCommand::Write { file, changes, .. }) => self.write(file, changes),
            Err(_) => Reply::Invalid,
        }
    }

    fn write(&mut self, name: FileName, changes: Vec<Change>) -> Reply {
        let file = self.file(name);
        for change in changes {
            match (change, &mut *file) {
                (Change::Replace(bytes), _) => *file = Some(bytes),
                (Change::Append(bytes), Some(content)) => content.extend_from_slice(&bytes),
                (Change::Truncate(length), Some(content)) => {
                    content.truncate(usize::try_from(length).unwrap_or(usize::MAX));
                }
                (Change::Append(_) | Change::Truncate(_), None) => return Reply::Invalid,
            }
        }
        Reply::Done
    }
}

#[derive(Default)]
struct State {
    applied: Option<Applied>,
    content: Content,
    /// Whether the file on the disk has this state.
    is_saved: bool,
}

/// Copy of the files on one member. Clones share it.
#[derive(Clone)]
pub(crate) struct ReplicatedFiles {
    path: PathBuf,
    state: Arc<Mutex<State>>,
}

impl ReplicatedFiles {
    /// Reads the last saved state, or creates an empty one.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let mut state = State::default();
        if path.exists() {
            (state.applied, state.content) = read_state(path)?;
            state.is_saved = true;
        }
        let files = Self {
            path: path.to_owned(),
            state: Arc::new(Mutex::new(state)),
        };
        files.save()?;
        Ok(files)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn read(&self, file: FileName) -> Option<Vec<u8>> {
        self.lock().content.file(file).clone()
    }

    pub(crate) fn has_guard(&self) -> bool {
        self.lock().content.guard.is_some()
    }

    fn save(&self) -> io::Result<()> {
        let mut state = self.lock();
        if state.is_saved {
            return Ok(());
        }
        let applied = state.applied.as_ref().map(Applied::encode);
        let bytes = borsh::to_vec(&(applied, &state.content))?;
        write_atomically_with(&self.path, Access::Default, |file| {
            file.write_all(blake3::hash(&bytes).as_bytes())?;
            file.write_all(&bytes)
        })?;
        state.is_saved = true;
        Ok(())
    }
}

fn read_state(path: &Path) -> io::Result<(Option<Applied>, Content)> {
    let corrupt = || {
        io::Error::new(
            io::ErrorKind::InvalidData,
            "the replicated files are corrupt",
        )
    };
    let mut bytes = Vec::new();
    let limit = CONTENT_BYTES_MAX as u64 + 1024 * 1024;
    File::open(path)?.take(limit).read_to_end(&mut bytes)?;
    let (hash, content) = bytes.split_first_chunk::<32>().ok_or_else(corrupt)?;
    if blake3::hash(content).as_bytes() != hash {
        return Err(corrupt());
    }
    let (applied, content): (Option<Vec<u8>>, Content) = borsh::from_slice(content)?;
    let applied = applied.as_deref().map(Applied::decode).transpose();
    Ok((applied.map_err(|_| corrupt())?, content))
}

impl StateMachine for ReplicatedFiles {
    fn applied(&self) -> io::Result<Option<Applied>> {
        Ok(self.lock().applied.clone())
    }

    fn apply(&self, commands: &[Bytes], applied: &Applied) -> io::Result<Vec<Vec<u8>>> {
        let mut state = self.lock();
        let replies = commands.iter().map(|command| state.content.apply(command));
        let replies: Vec<Reply> = replies.collect();
        state.applied = Some(applied.clone());
        state.is_saved = false;
        replies.iter().map(borsh::to_vec).collect()
    }

    fn sync(&self) -> io::Result<()> {
        self.save()
    }

    fn snapshot(&self) -> io::Result<Snapshot> {
        let state = self.lock();
        let applied = state.applied.clone().ok_or(io::ErrorKind::NotFound)?;
        let content = Bytes::from(borsh::to_vec(&state.content)?);
        let starts = (0..content.len()).step_by(SNAPSHOT_CHUNK_BYTES_MAX);
        let chunks = starts.map(move |start| {
            let end = content.len().min(start + SNAPSHOT_CHUNK_BYTES_MAX);
            Ok(content.slice(start..end))
        });
        Ok(Snapshot {
            applied,
            chunks: Box::new(chunks),
        })
    }

    fn receive_snapshot(&self) -> io::Result<Box<dyn SnapshotInstaller>> {
        Ok(Box::new(ReceivedFiles {
            files: self.clone(),
            content: Vec::new(),
        }))
    }
}

/// Files that another member sends.
struct ReceivedFiles {
    files: ReplicatedFiles,
    content: Vec<u8>,
}

impl SnapshotInstaller for ReceivedFiles {
    fn write(&mut self, chunk: Bytes) -> io::Result<()> {
        if self.content.len() + chunk.len() > CONTENT_BYTES_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.content.extend_from_slice(&chunk);
        Ok(())
    }

    fn install(self: Box<Self>, applied: &Applied) -> io::Result<()> {
        let content = borsh::from_slice(&self.content)?;
        *self.files.lock() = State {
            applied: Some(applied.clone()),
            content,
            is_saved: false,
        };
        self.files.save()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(owner: u64, changes: Vec<Change>) -> Vec<u8> {
        let file = FileName::Guard;
        let command = FileCommand::Write {
            owner,
            file,
            changes,
        };
        borsh::to_vec(&command).unwrap()
    }

    #[test]
    fn only_the_last_process_that_opened_the_files_writes() {
        let mut content = Content::default();
        let open = |owner| borsh::to_vec(&FileCommand::Open(owner)).unwrap();
        assert_eq!(content.apply(&write(1, Vec::new())), Reply::OtherOwner);
        assert_eq!(content.apply(&open(1)), Reply::Done);
        let first = write(1, vec![Change::Replace(vec![1, 2, 3])]);
        assert_eq!(content.apply(&first), Reply::Done);
        assert_eq!(content.apply(&open(2)), Reply::Done);
        let late = write(1, vec![Change::Append(vec![9])]);
        assert_eq!(content.apply(&late), Reply::OtherOwner);
        let changes = vec![Change::Truncate(2), Change::Append(vec![7])];
        assert_eq!(content.apply(&write(2, changes)), Reply::Done);
        assert_eq!(content.guard, Some(vec![1, 2, 7]));
        assert_eq!(content.apply(b"?"), Reply::Invalid);
    }
}
