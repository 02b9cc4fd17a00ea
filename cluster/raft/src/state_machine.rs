//! Interface to the replicated data of a group.
//!
//! A [`StateMachine`] executes the committed commands of a group in order. All members execute the
//! same commands, so their results must depend on nothing else: no clock, no random numbers.
//!
//! # Durability
//!
//! The log of the group is durable, so [`StateMachine::apply`] need not sync: after a power loss,
//! commands that the state machine has lost are applied again. For this,
//! - the state machine stores [`Applied`] in the same atomic write as the effects of the commands;
//! - the log keeps each command until [`StateMachine::sync`] has returned after it was applied.

use std::io::{self, Read, Write};

use borsh::{BorshDeserialize, BorshSerialize};
use bytes::Bytes;
use pyralog_primitives::codec::Canonical;

use crate::format::{LogPosition, MEMBERSHIP_BYTES_MAX, MembershipFormat};
use crate::types::{LogId, MemberId, StoredMembership};

/// Maximum length of a chunk of a snapshot. Too low: many round trips. Too high: a transfer takes
/// much memory.
pub const SNAPSHOT_CHUNK_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Position in the log up to which commands are applied, with the membership of the group there.
/// State machines store the [encoded](Canonical::encode) value and do not interpret it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    pub(crate) last: LogId,
    pub(crate) membership: StoredMembership,
    /// Highest id that any member of the group has ever had.
    pub(crate) member_id_max: MemberId,
}

impl Applied {
    /// Returns the state after an entry that follows `before`. `membership` is set if it has changed.
    pub(crate) fn after(
        before: Option<&Self>,
        last: LogId,
        membership: Option<StoredMembership>,
    ) -> Self {
        let earlier = before.map(|before| before.membership.clone());
        let membership = membership.or(earlier).unwrap_or_default();
        let ids = membership.nodes().map(|(id, _)| *id);
        let ids = ids.chain(before.map(|before| before.member_id_max));
        Self {
            last,
            member_id_max: ids.max().unwrap_or(MemberId::new(0)),
            membership,
        }
    }

    /// Returns the position of the last applied entry.
    pub fn position(&self) -> LogPosition {
        self.last.into()
    }
}

impl BorshSerialize for Applied {
    fn serialize<W: Write>(&self, writer: &mut W) -> io::Result<()> {
        self.position().serialize(writer)?;
        let since = self.membership.log_id().map(LogPosition::from);
        since.serialize(writer)?;
        MembershipFormat(self.membership.membership().clone()).serialize(writer)?;
        self.member_id_max.serialize(writer)
    }
}

impl BorshDeserialize for Applied {
    fn deserialize_reader<R: Read>(reader: &mut R) -> io::Result<Self> {
        let last = LogPosition::deserialize_reader(reader)?;
        let since = Option::<LogPosition>::deserialize_reader(reader)?;
        let membership = MembershipFormat::deserialize_reader(reader)?;
        Ok(Self {
            last: last.into(),
            membership: StoredMembership::new(since.map(LogId::from), membership.0),
            member_id_max: MemberId::deserialize_reader(reader)?,
        })
    }
}

impl Canonical for Applied {
    const ENCODED_BYTES_MAX: usize = 16 + 17 + MEMBERSHIP_BYTES_MAX + 8;
}

/// Replicated data of a group on one member.
///
/// Functions may wait for the disk. After an error the group stops on this member until the process
/// restarts, so errors are for failed disks and corrupt data. A command that cannot be executed gets
/// a reply that says so.
pub trait StateMachine: Send + Sync + 'static {
    /// Returns the value that was stored last; `None` if nothing was ever applied.
    fn applied(&self) -> io::Result<Option<Applied>>;

    /// Executes commands in order, and returns a reply for each. `applied` is stored in the same
    /// atomic write as their effects, also if there are no commands. Nothing needs to be durable
    /// when this returns.
    ///
    /// This function is not called again before it has returned.
    fn apply(&self, commands: &[Bytes], applied: &Applied) -> io::Result<Vec<Vec<u8>>>;

    /// Returns after everything is durable that was applied before the call. May be called while
    /// commands are applied.
    fn sync(&self) -> io::Result<()>;

    /// Reports whether the disk has room to log and apply entries of this length. A follower without
    /// room refuses them, and the leader sends them again later.
    fn has_room(&self, _bytes: usize) -> bool {
        true
    }

    /// Opens a snapshot of the data. Later commands do not change it.
    fn snapshot(&self) -> io::Result<Snapshot>;

    /// Starts to receive a snapshot that replaces the data. Until it is
    /// [installed](SnapshotInstaller::install), the data stays as it is.
    fn receive_snapshot(&self) -> io::Result<Box<dyn SnapshotInstaller>>;
}

/// Open snapshot of a state machine.
pub struct Snapshot {
    /// Value that was stored last before the snapshot.
    pub applied: Applied,
    /// Content, in chunks of at most [`SNAPSHOT_CHUNK_BYTES_MAX`] bytes.
    pub chunks: Box<dyn Iterator<Item = io::Result<Bytes>> + Send>,
}

/// Snapshot that is being received. If it is dropped before it is installed, its data is deleted;
/// after a crash, by the state machine.
pub trait SnapshotInstaller: Send {
    /// Stores the next chunk, as the [`Snapshot`] of the sender has returned it.
    fn write(&mut self, chunk: Bytes) -> io::Result<()>;

    /// Replaces the data of the state machine by the snapshot, and stores `applied`. All is durable
    /// when this returns. After a crash meanwhile, the state machine has the old data or the new.
    fn install(self: Box<Self>, applied: &Applied) -> io::Result<()>;
}
