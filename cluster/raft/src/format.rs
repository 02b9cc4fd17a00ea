//! Encoding of logs, votes and memberships, on the disk and between members: strict Borsh.
//!
//! The types of openraft have encodings of their own, but those change between its versions.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};

use borsh::{BorshDeserialize, BorshSerialize};
use bytes::Bytes;
use openraft::EntryPayload;
use openraft::vote::leader_id_std::{CommittedLeaderId, LeaderId};
use pyralog_primitives::codec::{BoundError, List};

use crate::types::{
    ADDRESS_BYTES_MAX, COMMAND_BYTES_MAX, CommandBytes, Entry, LogId, Member, MemberId, Membership,
    Payload, Vote,
};

/// Maximum number of members of a group. Too low: large clusters fail. Too high: memberships take
/// space in each applied batch.
pub const MEMBER_COUNT_MAX: usize = 64;
/// Maximum number of voter sets: one, or two while the voters change.
const VOTER_SETS_MAX: usize = 2;
/// Maximum length of an encoded membership: each id in both voter sets, and each member.
pub(crate) const MEMBERSHIP_BYTES_MAX: usize =
    4 + VOTER_SETS_MAX * (4 + 8 * MEMBER_COUNT_MAX) + 4 + MEMBER_COUNT_MAX * MEMBER_BYTES_MAX;
const MEMBER_BYTES_MAX: usize = 8 + 2 * (4 + ADDRESS_BYTES_MAX) + 32;
/// Memory that is reserved for a command before it is read. Too low: commands are copied while they grow. Too high: a
/// wrong length takes memory.
const COMMAND_RESERVE_BYTES_MAX: usize = 64 * 1024;
/// Maximum length of an encoded entry without its command or membership.
pub(crate) const ENTRY_HEADER_BYTES: usize = 8 + 8 + 1 + 4;

/// Position of an entry in the log of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct LogPosition {
    /// Term of the leader that proposed the entry.
    pub term: u64,
    /// Index of the entry. The first is 0.
    pub index: u64,
}

impl From<LogId> for LogPosition {
    fn from(id: LogId) -> Self {
        Self {
            term: id.leader_id.term,
            index: id.index,
        }
    }
}

impl From<LogPosition> for LogId {
    fn from(position: LogPosition) -> Self {
        Self::new(CommittedLeaderId::new(position.term), position.index)
    }
}

/// Encoded vote of a member in a term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct VoteFormat {
    pub(crate) term: u64,
    pub(crate) candidate: MemberId,
    /// Set if a quorum has voted for the candidate.
    pub(crate) is_elected: bool,
}

impl From<Vote> for VoteFormat {
    fn from(vote: Vote) -> Self {
        Self {
            term: vote.leader_id.term,
            candidate: vote.leader_id.voted_for,
            is_elected: vote.committed,
        }
    }
}

impl From<VoteFormat> for Vote {
    fn from(vote: VoteFormat) -> Self {
        let leader_id = LeaderId {
            term: vote.term,
            voted_for: vote.candidate,
        };
        Self {
            leader_id,
            committed: vote.is_elected,
        }
    }
}

impl BorshSerialize for CommandBytes {
    fn serialize<W: Write>(&self, writer: &mut W) -> io::Result<()> {
        self.0.as_ref().serialize(writer)
    }
}

impl BorshDeserialize for CommandBytes {
    fn deserialize_reader<R: Read>(reader: &mut R) -> io::Result<Self> {
        let length = u32::deserialize_reader(reader)? as usize;
        if length > COMMAND_BYTES_MAX {
            return Err(too_many("command", length, COMMAND_BYTES_MAX));
        }
        // The length is untrusted, so little memory is reserved for it.
        let mut bytes = Vec::with_capacity(length.min(COMMAND_RESERVE_BYTES_MAX));
        reader.take(length as u64).read_to_end(&mut bytes)?;
        if bytes.len() == length {
            Ok(Self(Bytes::from(bytes)))
        } else {
            Err(io::ErrorKind::UnexpectedEof.into())
        }
    }
}

/// Encoded membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MembershipFormat(pub(crate) Membership);

impl BorshSerialize for MembershipFormat {
    fn serialize<W: Write>(&self, writer: &mut W) -> io::Result<()> {
        self.0.get_joint_config().serialize(writer)?;
        let members: BTreeMap<_, _> = self.0.nodes().collect();
        members.serialize(writer)
    }
}

impl BorshDeserialize for MembershipFormat {
    fn deserialize_reader<R: Read>(reader: &mut R) -> io::Result<Self> {
        let voters = List::<BTreeSet<MemberId>, VOTER_SETS_MAX>::deserialize_reader(reader)?;
        let members = List::<(MemberId, Member), MEMBER_COUNT_MAX>::deserialize_reader(reader)?;
        if !members.is_sorted_by(|(before, _), (after, _)| before < after) {
            return Err(invalid("the members are not in order"));
        }
        let members: BTreeMap<_, _> = members.into_vec().into_iter().collect();
        let membership = Membership::new(voters.into_vec(), members);
        membership.map(Self).map_err(invalid)
    }
}

/// Encoded content of a log entry.
#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum PayloadFormat {
    /// First entry of a leader.
    Blank,
    Command(CommandBytes),
    Membership(MembershipFormat),
}

impl From<Payload> for PayloadFormat {
    fn from(payload: Payload) -> Self {
        match payload {
            EntryPayload::Blank => Self::Blank,
            EntryPayload::Normal(command) => Self::Command(command),
            EntryPayload::Membership(membership) => Self::Membership(MembershipFormat(membership)),
        }
    }
}

impl From<PayloadFormat> for Payload {
    fn from(payload: PayloadFormat) -> Self {
        match payload {
            PayloadFormat::Blank => Self::Blank,
            PayloadFormat::Command(command) => Self::Normal(command),
            PayloadFormat::Membership(membership) => Self::Membership(membership.0),
        }
    }
}

/// Encoded log entry.
#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct EntryFormat {
    pub(crate) position: LogPosition,
    payload: PayloadFormat,
}

impl From<Entry> for EntryFormat {
    fn from(entry: Entry) -> Self {
        Self {
            position: entry.log_id.into(),
            payload: entry.payload.into(),
        }
    }
}

impl From<EntryFormat> for Entry {
    fn from(entry: EntryFormat) -> Self {
        Self {
            log_id: entry.position.into(),
            payload: entry.payload.into(),
        }
    }
}

/// Returns the encoded length of an entry, approximately.
pub(crate) fn entry_bytes(entry: &Entry) -> usize {
    ENTRY_HEADER_BYTES
        + match &entry.payload {
            EntryPayload::Blank => 0,
            EntryPayload::Normal(command) => command.0.len(),
            EntryPayload::Membership(membership) => membership.nodes().count() * MEMBER_BYTES_MAX,
        }
}

fn too_many(what: &'static str, found: usize, max: usize) -> io::Error {
    BoundError::TooMany { what, found, max }.into()
}

fn invalid(cause: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, cause)
}
