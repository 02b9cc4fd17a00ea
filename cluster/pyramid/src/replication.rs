//! Replicated partitions: all members of a cluster apply the same commands in the same order.
//!
//! The leader does not apply the commands of its clients itself. It passes them to a [`CommandLog`], which
//! replicates them. Then each member calls [`Pyramid::apply`], and the leader returns the result to the
//! client.
//!
//! Invariants:
//! - the *position*, which tells the log where to continue after a restart, is written in the same batch as
//!   the effects of the commands before it;
//! - the result of a command does not depend on how many the log passes at once, which differs between
//!   members.
//!
//! Failure model: the log is durable and repeats commands, so applying them needs no sync of its own. A
//! command that is repeated after a crash finds its result in the state of its session.

use borsh::{BorshDeserialize, BorshSerialize};
use futures::future::BoxFuture;
use pyralog_archive::Location;
use pyralog_kv::{Durability, ReadError, StoreStopped};
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::codec::Canonical as _;
use pyralog_primitives::{Domain, LeafCount};
use pyralog_types::command::{Command, CommandId};

use crate::archive::write::ArchiveWrite;
use crate::commit_group::CommitGroup;
use crate::committer::write_group;
use crate::error::{CommitError, MaintenanceError, Rejection};
use crate::header::PartitionId;
use crate::pyramid::{Applied, Pyramid};
use crate::rows::{CommandOutcome, Partitions, SessionKey, Sessions};
use crate::rows::{Mark, MarkValue, Marks};
use crate::snapshot::PartitionSnapshot;

/// First byte of a replicated command of a client.
const COMMAND: u8 = 0;
/// First byte of a replicated anchor.
const ANCHOR: u8 = 1;

/// First byte of a change of the archive. Entries with any other first byte do not change the partition.
pub(crate) const ARCHIVE: u8 = 2;

/// Log that replicates the commands and anchors of a partition. Only the leader proposes them.
pub trait CommandLog: Send + Sync {
    /// Returns the term in which this member leads.
    fn term(&self) -> Result<u64, LogError>;

    /// Replicates an encoded entry, if this member still leads in this term. Returns the result of [`Pyramid::apply`] on
    /// this member. An empty entry changes nothing.
    fn propose(&self, term: u64, entry: Vec<u8>) -> BoxFuture<'_, Result<Vec<u8>, LogError>>;

    /// Checks that all other members can use an archive. The error names one that cannot.
    fn check_archive<'a>(&'a self, location: &'a Location) -> BoxFuture<'a, Result<(), String>>;
}

/// Error of replicating a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogError {
    /// Another member leads the cluster, or none does. The command was not applied.
    #[error("this member does not lead the cluster any more")]
    NotLeader,
    /// The leader has changed. The command may have been applied.
    #[error("the leader of the cluster has changed; the transaction may or may not be committed")]
    OutcomeUnknown,
    /// The command is too long for a cluster.
    #[error("the transaction is too long for the log of the cluster; use several transactions")]
    TooLong,
}

/// Result of a command, as members return it to the log.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
enum Reply {
    Applied(LeafCount),
    Rejected(Rejection),
    /// The command cannot be decoded, or breaks a rule that its sender had to check.
    Invalid,
}

impl PartitionSnapshot {
    /// Reports whether the last command of a session has this id, and was applied. This resolves a commit
    /// whose response was lost.
    pub fn has_applied(&self, command: CommandId) -> Result<bool, ReadError> {
        let key = SessionKey {
            partition: self.id,
            session: command.session,
        };
        let last = self.reader().get::<Sessions, _>(&key, Ok)?;
        Ok(last.is_some_and(|last| {
            last.number == command.number.get() && last.outcome != CommandOutcome::Rejected
        }))
    }
}

impl Pyramid {
    /// Replicates the commands of a partition by a log from now on.
    pub fn set_log(&self, log: std::sync::Arc<dyn CommandLog>) {
        let is_first = self
            .shared
            .archive
            .log
            .set(std::sync::Arc::clone(&log))
            .and(self.log.set(log))
            .is_ok();
        debug_assert!(is_first, "a pyramid has one log");
    }

    /// Replicates a valid command, and waits for its result.
    pub(crate) async fn replicate(
        &self,
        log: &dyn CommandLog,
        term: u64,
        command: &Command,
    ) -> Result<Applied, CommitError> {
        propose(log, term, COMMAND, command).await
    }

    /// Replicates a verified anchor of the first `count` records.
    pub(crate) async fn replicate_anchor(
        &self,
        log: &dyn CommandLog,
        count: LeafCount,
        proof: &ChainProof,
    ) -> Result<(), CommitError> {
        propose(log, log.term()?, ANCHOR, &(count, proof))
            .await
            .map(drop)
    }

    /// Applies entries of the log in their order, and stores the position after them. Returns a reply
    /// for each. The changes may be lost in a power failure until [`Self::sync`] returns.
    pub fn apply(
        &self,
        id: PartitionId,
        entries: &[impl AsRef<[u8]>],
        position: &[u8],
    ) -> Result<Vec<Vec<u8>>, CommitError> {
        let mut partitions = self.shared.partitions();
        let mut group = CommitGroup::new(&self.shared.database);
        let mut replies = Vec::with_capacity(entries.len());
        let mut has_erased = false;
        for entry in entries {
            let (kind, content) = entry.as_ref().split_first().unwrap_or((&u8::MAX, &[]));
            if *kind == ARCHIVE
                && let Ok((number, write)) = borsh::from_slice::<(u64, ArchiveWrite)>(content)
            {
                write_group(
                    &self.shared,
                    &mut partitions,
                    group,
                    Durability::WithNextSync,
                )?;
                self.shared
                    .apply_archive(number, &write, Durability::WithNextSync)?;
                group = CommitGroup::new(&self.shared.database);
                replies.push(Reply::Applied(LeafCount::default()));
                continue;
            }
            if *kind == ANCHOR {
                let anchor: Result<(LeafCount, ChainProof), _> = borsh::from_slice(content);
                replies.push(anchor.map_or(Reply::Invalid, |(count, proof)| {
                    group.put_anchor(id, count, proof);
                    Reply::Applied(count)
                }));
                continue;
            }
            let command = Some(content).filter(|_| *kind == COMMAND);
            let command = command.and_then(|command| Command::decode(command).ok());
            let Some(command) = command.filter(|command| command.validate().is_ok()) else {
                replies.push(Reply::Invalid);
                continue;
            };
            // Writes the group if this command has read versions that are only in it, as on the leader. An
            // erasure has a group of its own.
            let stored = partitions
                .get(&id)
                .map(|partition| partition.header.log.count());
            let has_read_group = stored < Some(command.read_version.version);
            if has_read_group || has_erased || command.has_erasure() {
                let complete =
                    std::mem::replace(&mut group, CommitGroup::new(&self.shared.database));
                write_group(
                    &self.shared,
                    &mut partitions,
                    complete,
                    Durability::WithNextSync,
                )?;
            }
            let partition = partitions.get(&id);
            let partition = partition.ok_or(Rejection::UnknownPartition(id))?;
            has_erased = command.has_erasure();
            // The encoding is canonical, so this is the hash of the command.
            let hash = Domain::DatabaseCommand.hash(content);
            replies.push(match group.apply(id, partition, &command, hash)? {
                Ok(applied) => Reply::Applied(applied.version),
                Err(rejection) => Reply::Rejected(rejection),
            });
        }
        let partition = partitions.get(&id);
        let partition = partition.ok_or(Rejection::UnknownPartition(id))?;
        group.set_position(id, partition, position);
        write_group(
            &self.shared,
            &mut partitions,
            group,
            Durability::WithNextSync,
        )?;
        let encode = |reply| borsh::to_vec(&reply).expect("writing to memory cannot fail");
        Ok(replies.into_iter().map(encode).collect())
    }

    /// Returns the position that was stored last; empty if the partition was never replicated.
    pub fn position(&self, id: PartitionId) -> Vec<u8> {
        let partitions = self.shared.partitions();
        let partition = partitions.get(&id);
        partition.map_or_else(Vec::new, |partition| partition.header.position.clone())
    }

    /// Stores a position durably, without any other change.
    pub fn set_position(&self, id: PartitionId, position: &[u8]) -> Result<(), CommitError> {
        let mut partitions = self.shared.partitions();
        let partition = partitions.get_mut(&id);
        let partition = partition.ok_or(Rejection::UnknownPartition(id))?;
        partition.header.position = position.to_vec();
        let mut batch = self.shared.database.batch();
        batch.put::<Partitions>(&id, &partition.header);
        Ok((self.shared).write(batch, Durability::Synced, "storing a position")?)
    }

    /// Notes that a replicated database and its log have no erased data any more, unless the
    /// [number of erasures](Self::erasure_count) has changed.
    pub fn finish_purge(&self, erasure_count: u64) -> Result<(), CommitError> {
        let mut partitions = self.shared.partitions();
        if self.erasure_count() != erasure_count {
            return Ok(());
        }
        let mut batch = self.shared.database.batch();
        for (id, partition) in partitions.iter_mut() {
            partition.header.needs_purge = false;
            batch.put::<Partitions>(id, &partition.header);
        }
        Ok((self.shared).write(batch, Durability::Synced, "purging erased rows")?)
    }

    /// Makes a copy of a database independent: it changes by its own commands from now on, and contains
    /// the archived history itself.
    pub fn detach(&self) -> Result<(), MaintenanceError> {
        self.end_replication()?;
        self.detach_archive()
    }

    /// Lets a database change by its own commands from now on. It [may lack](PartitionSnapshot::is_restored) anchored records.
    pub fn end_replication(&self) -> Result<(), MaintenanceError> {
        for id in self.partition_ids() {
            let mut batch = self.shared.database.batch();
            batch.put::<Marks>(
                &Mark::Restored(id),
                &MarkValue(self.snapshot(id)?.version().get()),
            );
            self.shared
                .write(batch, Durability::Synced, "marking a copy")
                .map_err(CommitError::from)?;
            if !self.position(id).is_empty() {
                self.set_position(id, &[])?;
            }
        }
        Ok(())
    }

    /// Makes everything durable that was applied before the call.
    pub fn sync(&self) -> Result<(), StoreStopped> {
        let batch = self.shared.database.batch();
        self.shared.write(batch, Durability::Synced, "syncing")
    }
}

/// Replicates an entry of a kind, and waits for its result.
pub(crate) async fn propose(
    log: &dyn CommandLog,
    term: u64,
    kind: u8,
    content: &impl BorshSerialize,
) -> Result<Applied, CommitError> {
    let mut entry = Vec::with_capacity(1 + borsh::object_length(content).unwrap_or(0));
    entry.push(kind);
    let written = content.serialize(&mut entry);
    written.expect("writing to memory cannot fail");
    let reply = log.propose(term, entry).await?;
    match borsh::from_slice(&reply) {
        Ok(Reply::Applied(version)) => Ok(Applied { version }),
        Ok(Reply::Rejected(rejection)) => Err(rejection.into()),
        Ok(Reply::Invalid) | Err(_) => Err(CommitError::Closed),
    }
}
