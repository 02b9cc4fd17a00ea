//! The store of the chain as the state machine of the group `chain`.
//!
//! A store ignores the blocks that it has, so the position in the log is a file beside it, which is written only before the
//! log is purged. A snapshot is a copy of the store. It replaces the store only while that is closed: a node that receives
//! one later restarts.
//!
//! Invariant: the store has all blocks up to the saved position.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::{fs, io};

use bytes::Bytes;
use pyralog_io::file::{Access, rename_durably, write_atomically};
use pyralog_members::MemberDir;
use pyralog_raft::{Applied, Snapshot, SnapshotInstaller, StateMachine};
use pyralog_server::{CHAIN_FILE, MemberError, receive_files, send_files};
use tokio::sync::watch;

/// Reply to a command that this member has applied.
pub(crate) const APPLIED: [u8; 1] = [1];

/// Extension of a complete snapshot that waits to replace the store. It contains its position.
const RECEIVED: &str = "received";

/// Open chain of a member.
pub trait ChainCopy: Send {
    /// Applies a command durably. Returns `false` if the chain cannot continue; it has reported the cause.
    fn apply(&mut self, command: &Bytes) -> bool;

    /// Copies the store to a new directory.
    fn checkpoint(&self, dir: &Path) -> io::Result<()>;
}

enum Phase {
    /// The store is closed. Commands wait.
    Closed,
    /// The node opens the store. Commands wait.
    Opening,
    Open(Box<dyn ChainCopy>),
    /// The node stops. Commands stay in the log for its next start.
    Frozen,
}

struct State {
    applied: Option<Applied>,
    phase: Phase,
}

struct Parts {
    dir: PathBuf,
    store: PathBuf,
    state: Mutex<State>,
    has_changed: Condvar,
    has_data: watch::Sender<bool>,
    needs_restart: watch::Sender<bool>,
}

/// State machine of the group `chain`. Clones share it.
#[derive(Clone)]
pub struct ChainMachine(Arc<Parts>);

impl ChainMachine {
    /// Reads the position of a store.
    pub fn open(dir: &MemberDir, store: &Path) -> Result<Self, MemberError> {
        let parts = Parts {
            dir: dir.path.clone(),
            store: store.to_owned(),
            state: Mutex::new(State {
                applied: None,
                phase: Phase::Closed,
            }),
            has_changed: Condvar::new(),
            has_data: watch::Sender::new(false),
            needs_restart: watch::Sender::new(false),
        };
        let path = parts.dir.join(CHAIN_FILE);
        let read = || {
            parts.replace_store()?;
            if !path.exists() {
                write_position(&path, None)?;
            }
            borsh::from_slice::<Option<Applied>>(&fs::read(&path)?)
        };
        let applied = read().map_err(|source| MemberError::State {
            path: path.clone(),
            source,
        })?;
        if !dir.is_unused() && !store.exists() {
            return Err(dir.lost().into());
        }
        parts.has_data.send_replace(applied.is_some());
        parts.lock().applied = applied;
        Ok(Self(Arc::new(parts)))
    }

    /// Waits until the leader has sent a snapshot, or the start of its log.
    pub async fn wait_for_data(&self) {
        // The machine has the sender.
        let _ = self.0.has_data.subscribe().wait_for(|has| *has).await;
    }

    /// Waits until a snapshot has arrived while the store is open.
    pub async fn wait_for_restart(&self) {
        let _ = self
            .0
            .needs_restart
            .subscribe()
            .wait_for(|needs| *needs)
            .await;
    }

    /// Moves a received snapshot into place. Call it once, before the store is opened.
    pub fn prepare_store(&self) -> io::Result<()> {
        let mut state = self.0.lock();
        state.phase = Phase::Opening;
        self.0.replace_store()
    }

    /// Passes all commands to an open chain from now on.
    pub fn attach(&self, copy: Box<dyn ChainCopy>) {
        let mut state = self.0.lock();
        if matches!(state.phase, Phase::Opening) {
            state.phase = Phase::Open(copy);
        }
        self.0.has_changed.notify_all();
    }

    /// Drops the chain, so that its store can be closed.
    pub fn freeze(&self) {
        self.0.lock().phase = Phase::Frozen;
        self.0.has_changed.notify_all();
    }
}

fn write_position(path: &Path, applied: Option<&Applied>) -> io::Result<()> {
    write_atomically(path, &borsh::to_vec(&applied)?, Access::Default)
}

impl Parts {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the closed store by a received one, if there is one. Continues after a crash at any step.
    fn replace_store(&self) -> io::Result<()> {
        let received = self.store.with_extension(RECEIVED);
        if received.exists() {
            if self.store.exists() {
                fs::remove_dir_all(&self.store)?;
            }
            rename_durably(&received, &self.store)?;
        }
        let position = self.store.join(CHAIN_FILE);
        if position.exists() {
            rename_durably(&position, &self.dir.join(CHAIN_FILE))?;
        }
        Ok(())
    }

    fn install(&self, files: &Path, applied: &Applied) -> io::Result<()> {
        write_position(&files.join(CHAIN_FILE), Some(applied))?;
        let (mut state, received) = (self.lock(), self.store.with_extension(RECEIVED));
        if received.exists() {
            // The earlier one stays complete until the new one has its name.
            rustix::fs::renameat_with(
                rustix::fs::CWD,
                files,
                rustix::fs::CWD,
                &received,
                rustix::fs::RenameFlags::EXCHANGE,
            )?;
            pyralog_io::file::sync_dir(&self.dir)?;
        } else {
            rename_durably(files, &received)?;
        }
        state.applied = Some(applied.clone());
        if !matches!(state.phase, Phase::Closed) {
            tracing::warn!("restarting to install a Raft snapshot of the chain");
            state.phase = Phase::Frozen;
            self.needs_restart.send_replace(true);
        }
        self.has_data.send_replace(true);
        Ok(())
    }
}

impl StateMachine for ChainMachine {
    fn applied(&self) -> io::Result<Option<Applied>> {
        Ok(self.0.lock().applied.clone())
    }

    fn apply(&self, commands: &[Bytes], applied: &Applied) -> io::Result<Vec<Vec<u8>>> {
        self.0.has_data.send_replace(true);
        let is_early = |state: &mut State| {
            !commands.is_empty() && matches!(state.phase, Phase::Closed | Phase::Opening)
        };
        let mut state = self
            .0
            .has_changed
            .wait_while(self.0.lock(), is_early)
            .unwrap_or_else(PoisonError::into_inner);
        let mut replies = Vec::with_capacity(commands.len());
        for command in commands {
            if let Phase::Open(copy) = &mut state.phase
                && copy.apply(command)
            {
                replies.push(APPLIED.to_vec());
            } else {
                state.phase = Phase::Frozen;
                replies.push(Vec::new());
            }
        }
        if !matches!(state.phase, Phase::Frozen) {
            state.applied = Some(applied.clone());
        }
        Ok(replies)
    }

    fn sync(&self) -> io::Result<()> {
        let state = self.0.lock();
        if matches!(state.phase, Phase::Frozen) {
            return Err(io::Error::other("the chain has stopped"));
        }
        let received = self.0.store.with_extension(RECEIVED);
        let dir = if received.exists() {
            &received
        } else {
            &self.0.dir
        };
        write_position(&dir.join(CHAIN_FILE), state.applied.as_ref())
    }

    fn snapshot(&self) -> io::Result<Snapshot> {
        match &*self.0.lock() {
            State {
                applied: Some(applied),
                phase: Phase::Open(copy),
            } => send_files(&self.0.dir, applied.clone(), |dir| copy.checkpoint(dir)),
            _ => Err(io::Error::other("the chain is not open")),
        }
    }

    fn receive_snapshot(&self) -> io::Result<Box<dyn SnapshotInstaller>> {
        let parts = Arc::clone(&self.0);
        receive_files(&self.0.dir, move |files, applied| {
            parts.install(files, applied)
        })
    }
}
