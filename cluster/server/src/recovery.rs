//! Recovery from the last member of a cluster: it applies all that its logs have, and becomes a single node.

use std::io;
use std::path::Path;
use std::sync::Arc;

use pyralog_kv::Options;
use pyralog_kv::ReadError;
use pyralog_members::MemberDir;
use pyralog_pyramid::ArchiveDifference;
use pyralog_pyramid::ClusterId;
use pyralog_raft::{GroupId, StateMachine};
use pyralog_session::{IDS, ROWS};

use crate::file_snapshot::delete_snapshots;
use crate::member::MemberError;
use crate::raft_log::RaftLog;
use crate::raft_member::{
    CHAIN, CHAIN_FILE, GLOBAL, GLOBAL_FILE, PARTITION, SIGNING, SIGNING_FILE, logs_name, open_logs,
};
use crate::replica::PartitionCopy;

/// Applies the rest of the log of a group, also entries that are not known to be committed.
pub fn replay_log(
    dir: &MemberDir,
    group: GroupId,
    machine: Arc<dyn StateMachine>,
) -> Result<(), MemberError> {
    let logs = open_logs(dir, group)?;
    let replayed = logs.replay(group, machine);
    futures::executor::block_on(logs.close());
    replayed.map_err(|source| MemberError::State {
        path: dir.path.join(logs_name(group)),
        source,
    })
}

/// Reports whether a member has received any entry of the log of a group.
pub fn has_log_entries(dir: &MemberDir, group: GroupId) -> Result<bool, MemberError> {
    let logs = open_logs(dir, group)?;
    let last = logs.last_index(group);
    futures::executor::block_on(logs.close());
    last.map(|last| last.is_some())
        .map_err(|source| MemberError::State {
            path: dir.path.join(logs_name(group)),
            source,
        })
}

/// Database of the last member of a cluster.
pub struct SurvivingDatabase<'a> {
    dir: &'a MemberDir,
    copy: PartitionCopy,
}

impl<'a> SurvivingDatabase<'a> {
    /// Opens the database of a member that does not run.
    pub fn open(dir: &'a MemberDir) -> Result<Self, MemberError> {
        let copy = PartitionCopy::open(
            &dir.path,
            ClusterId::new(dir.settings.id),
            Options::default(),
            Arc::new(RaftLog::new()),
        )?;
        Ok(Self { dir, copy })
    }

    fn error(&self, source: io::Error) -> MemberError {
        MemberError::State {
            path: self.dir.path.join(ROWS),
            source,
        }
    }

    /// Reports whether the member has applied any part of the log of the database.
    pub fn has_copy(&self) -> Result<bool, MemberError> {
        Ok(self
            .copy
            .applied()
            .map_err(|error| self.error(error))?
            .is_some())
    }

    /// Makes the database independent of its cluster, with all commits that it has received. Can be repeated.
    ///
    /// Returns how its archive differs, which the other members may have changed.
    pub fn recover(self) -> Result<Result<ArchiveDifference, ReadError>, MemberError> {
        // They are copies of the database, which no erasure would reach.
        delete_snapshots(&self.dir.path).map_err(|error| self.error(error))?;
        if self.has_copy()? {
            replay_log(self.dir, PARTITION, Arc::new(self.copy.clone()))?;
        }
        let pyramid = self.copy.pyramid().map_err(|error| self.error(error))?;
        pyramid
            .end_replication()
            .map_err(|error| self.error(io::Error::other(error)))?;
        Ok(pyramid.compare_archive(crate::replica::PARTITION))
    }
}

/// Deletes all that only a member has, if its recovery has begun. Returns whether it has.
pub fn end_recovery(path: &Path) -> Result<bool, MemberError> {
    let [global, signing, chain] = [GLOBAL, SIGNING, CHAIN].map(logs_name);
    Ok(MemberDir::end_recovery(
        path,
        &[
            global,
            signing,
            chain,
            GLOBAL_FILE,
            SIGNING_FILE,
            CHAIN_FILE,
            IDS,
        ],
    )?)
}
