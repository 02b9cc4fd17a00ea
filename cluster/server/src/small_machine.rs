//! State machine for a small state, which is in memory.
//!
//! The state is written to one file when the Raft log is purged; after a crash, the log has the commands since then.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use borsh::{BorshDeserialize, BorshSerialize};
use bytes::Bytes;
use pyralog_io::file::{Access, write_atomically_with};
use pyralog_primitives::codec::Canonical as _;
use pyralog_raft::{Applied, SNAPSHOT_CHUNK_BYTES_MAX, Snapshot, SnapshotInstaller, StateMachine};

/// Maximum length of an encoded state. Too low: a member that was away cannot return. Too high: a broken member takes
/// more memory.
const CONTENT_BYTES_MAX: usize = 256 * 1024 * 1024;

/// State that a [`SmallMachine`] replicates.
pub trait SmallState: BorshSerialize + BorshDeserialize + Default + Send + 'static {
    /// Reply to a command.
    type Reply: BorshSerialize;

    /// Applies a command, deterministically.
    fn apply(&mut self, command: &[u8]) -> Self::Reply;
}

#[derive(Default)]
struct State<S> {
    applied: Option<Applied>,
    content: S,
    /// Whether the file on the disk has this state.
    is_saved: bool,
}

/// Copy of a state on one member. Clones share it.
pub struct SmallMachine<S> {
    path: PathBuf,
    state: Arc<Mutex<State<S>>>,
}

impl<S> Clone for SmallMachine<S> {
    fn clone(&self) -> Self {
        Self {
            path: self.path.clone(),
            state: Arc::clone(&self.state),
        }
    }
}

impl<S: SmallState> SmallMachine<S> {
    /// Reads the last saved state, or creates an empty one.
    pub fn open(path: &Path) -> io::Result<Self> {
        let mut state = State::default();
        if path.exists() {
            (state.applied, state.content) = read_state(path)?;
            state.is_saved = true;
        }
        let machine = Self {
            path: path.to_owned(),
            state: Arc::new(Mutex::new(state)),
        };
        machine.save()?;
        Ok(machine)
    }

    fn lock(&self) -> MutexGuard<'_, State<S>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the state as this member has applied it.
    pub fn read<T>(&self, read: impl FnOnce(&S) -> T) -> T {
        read(&self.lock().content)
    }

    fn save(&self) -> io::Result<()> {
        let mut state = self.lock();
        if state.is_saved {
            return Ok(());
        }
        let applied = state.applied.as_ref().map(Applied::encode);
        let bytes = borsh::to_vec(&(applied, &state.content))?;
        write_atomically_with(&self.path, Access::Owner, |file| {
            file.write_all(blake3::hash(&bytes).as_bytes())?;
            file.write_all(&bytes)
        })?;
        state.is_saved = true;
        Ok(())
    }
}

fn read_state<S: SmallState>(path: &Path) -> io::Result<(Option<Applied>, S)> {
    let corrupt = || io::Error::new(io::ErrorKind::InvalidData, "the file is corrupt");
    let mut bytes = Vec::new();
    let limit = CONTENT_BYTES_MAX as u64 + 1024 * 1024;
    File::open(path)?.take(limit).read_to_end(&mut bytes)?;
    let (hash, content) = bytes.split_first_chunk::<32>().ok_or_else(corrupt)?;
    if blake3::hash(content).as_bytes() != hash {
        return Err(corrupt());
    }
    let (applied, content): (Option<Vec<u8>>, S) = borsh::from_slice(content)?;
    let applied = applied.as_deref().map(Applied::decode).transpose();
    Ok((applied.map_err(|_| corrupt())?, content))
}

impl<S: SmallState> StateMachine for SmallMachine<S> {
    fn applied(&self) -> io::Result<Option<Applied>> {
        Ok(self.lock().applied.clone())
    }

    fn apply(&self, commands: &[Bytes], applied: &Applied) -> io::Result<Vec<Vec<u8>>> {
        let mut state = self.lock();
        let replies = commands.iter().map(|command| state.content.apply(command));
        let replies: Vec<S::Reply> = replies.collect();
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
        Ok(Box::new(ReceivedState {
            machine: self.clone(),
            content: Vec::new(),
        }))
    }
}

/// State that another member sends.
struct ReceivedState<S> {
    machine: SmallMachine<S>,
    content: Vec<u8>,
}

impl<S: SmallState> SnapshotInstaller for ReceivedState<S> {
    fn write(&mut self, chunk: Bytes) -> io::Result<()> {
        if self.content.len() + chunk.len() > CONTENT_BYTES_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.content.extend_from_slice(&chunk);
        Ok(())
    }

    fn install(self: Box<Self>, applied: &Applied) -> io::Result<()> {
        let content = borsh::from_slice(&self.content)?;
        *self.machine.lock() = State {
            applied: Some(applied.clone()),
            content,
            is_saved: false,
        };
        self.machine.save()
    }
}
