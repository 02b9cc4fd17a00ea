//! Replicated file as the [`Disk`] of a write-ahead log or a signing guard.

use std::sync::Arc;

use futures::executor::block_on;
use pyralog_primitives::ByteCount;
use pyralog_safety::disk::{Disk, DiskError, DiskOperation};
use tokio::task::unconstrained;

use crate::files::{Change, FileCommand, FileName, Reply};
use crate::member::{NetworkGroups, Tenure};

/// Files as one takeover has opened them.
pub(crate) struct Session {
    pub(crate) groups: NetworkGroups,
    /// Random id of the takeover.
    pub(crate) owner: u64,
    pub(crate) tenure: Tenure,
}

impl Session {
    /// Replicates a command, and blocks meanwhile. Returns an error if this session may not write any more.
    pub(crate) fn propose(&self, command: &FileCommand) -> Result<(), String> {
        // The caller may be a Tokio task that has exhausted its budget. Its runtime, which this call blocks, would
        // never wake a constrained future.
        block_on(unconstrained(self.replicate(command)))
            .inspect_err(|_| self.groups.resign(self.tenure))
    }

    async fn replicate(&self, command: &FileCommand) -> Result<(), String> {
        let command = borsh::to_vec(command).expect("writing to memory cannot fail");
        let proposed = self
            .groups
            .signing
            .propose_in_term(self.tenure.signing_term, command);
        let replied = self
            .groups
            .during(self.tenure, proposed)
            .await
            .ok_or("this member has lost the leadership of its cluster")?;
        match borsh::from_slice(&replied) {
            Ok(Reply::Done) => Ok(()),
            Ok(Reply::OtherOwner) => Err("another process has taken over the validator".to_owned()),
            Ok(Reply::Invalid) | Err(_) => Err("the command is invalid".to_owned()),
        }
    }
}

/// Replicated file, for one takeover. A write is durable once a majority of the members has it on the disk.
pub struct ReplicatedDisk {
    session: Arc<Session>,
    file: FileName,
    /// Changes since the last sync.
    changes: Vec<Change>,
    /// Operation that has failed.
    poisoned: Option<DiskOperation>,
}

impl ReplicatedDisk {
    pub(crate) fn new(session: &Arc<Session>, file: FileName) -> Self {
        Self {
            session: Arc::clone(session),
            file,
            changes: Vec::new(),
            poisoned: None,
        }
    }

    fn name(&self) -> String {
        let name = match self.file {
            FileName::EvenLog => "the replicated log of even heights",
            FileName::OddLog => "the replicated log of odd heights",
            FileName::Guard => "the replicated signing guard",
            FileName::Attestations => "the replicated guard of attestations",
        };
        name.to_owned()
    }

    fn check(&self) -> Result<(), DiskError> {
        match self.poisoned {
            None => Ok(()),
            Some(doing) => Err(DiskError::Poisoned {
                doing,
                file: self.name(),
            }),
        }
    }

    /// Replicates all changes since the last time.
    fn replicate(&mut self, doing: DiskOperation) -> Result<(), DiskError> {
        self.check()?;
        // Each command costs a round trip.
        if self.changes.is_empty() {
            return Ok(());
        }
        let command = FileCommand::Write {
            owner: self.session.owner,
            file: self.file,
            changes: std::mem::take(&mut self.changes),
        };
        self.session.propose(&command).map_err(|cause| {
            self.poisoned = Some(doing);
            DiskError::TakenOver {
                file: self.name(),
                cause,
            }
        })
    }
}

impl Disk for ReplicatedDisk {
    fn read(&mut self, bytes_max: ByteCount) -> Result<Option<Vec<u8>>, DiskError> {
        self.replicate(DiskOperation::Reading)?;
        let content = self
            .session
            .groups
            .files
            .read(|content| content.read(self.file).map(<[u8]>::to_vec));
        let bytes = content.as_ref().map_or(0, Vec::len) as u64;
        if bytes > bytes_max.get() {
            return Err(DiskError::TooLarge {
                file: self.name(),
                bytes: ByteCount::new(bytes),
                bytes_max,
            });
        }
        Ok(content)
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), DiskError> {
        self.check()?;
        self.changes.push(Change::Append(bytes.to_vec()));
        Ok(())
    }

    fn sync(&mut self) -> Result<(), DiskError> {
        self.replicate(DiskOperation::Syncing)
    }

    fn truncate(&mut self, length: ByteCount) -> Result<(), DiskError> {
        self.check()?;
        self.changes.push(Change::Truncate(length.get()));
        Ok(())
    }

    fn replace(&mut self, bytes: &[u8]) -> Result<(), DiskError> {
        self.check()?;
        self.changes = vec![Change::Replace(bytes.to_vec())];
        self.replicate(DiskOperation::Replacing)
    }
}
