//! Messages between members: strict Borsh, like the log.

use std::io::{self, Read, Write};

use borsh::{BorshDeserialize, BorshSerialize};
use bytes::Bytes;
use openraft::AsyncRuntime;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
pub(crate) use pyralog_members::SERVICE_BYTES_MAX;
use pyralog_primitives::codec::{self, BoundError, Canonical, List};

use crate::format::{EntryFormat, LogPosition, VoteFormat};
use crate::state_machine::{Applied, SNAPSHOT_CHUNK_BYTES_MAX};
use crate::types::{COMMAND_BYTES_MAX, Entry, GroupId, LogId, MemberId, Types, Vote};

/// Maximum number of entries in a request. Too low: many small requests. Too high: nothing, since their
/// length is limited too.
pub(crate) const APPEND_COUNT_MAX: usize = 4 * 1024;
/// Maximum number of groups in a frame of heartbeats. Too low: more frames. Too high: a frame takes
/// long to handle.
pub(crate) const HEARTBEAT_COUNT_MAX: usize = 16 * 1024;
/// Maximum length of a message: the longest command, or many short ones.
pub(crate) const MESSAGE_BYTES_MAX: usize = COMMAND_BYTES_MAX + 4 * 1024 * 1024;

/// Maximum length of a forwarded request: the longest command, with its envelope.
pub const FORWARDED_BYTES_MAX: usize = COMMAND_BYTES_MAX + 1024 * 1024;

/// Maximum length of the response to a forwarded request. Too low: distributed queries with many groups run on one
/// member. Too high: responses take much memory.
pub const FORWARDED_RESPONSE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Message from one member to another.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum Message {
    /// Request in a group.
    Group(GroupId, Request),
    /// Heartbeats of several groups: requests without entries.
    Heartbeats(List<(GroupId, Append), HEARTBEAT_COUNT_MAX>),
    /// Request of the layer above.
    Service(codec::Bytes<SERVICE_BYTES_MAX>),
    /// Request that the layer above forwards for a client.
    Forwarded(codec::Bytes<FORWARDED_BYTES_MAX>),
}

impl Canonical for Message {
    const ENCODED_BYTES_MAX: usize = MESSAGE_BYTES_MAX;
}

/// Request in a group.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum Request {
    Append(Append),
    Vote(Campaign),
    PreVote(Campaign),
    TransferLeadership {
        from: VoteFormat,
        to: MemberId,
        last: Option<LogPosition>,
    },
    /// Starts to send a snapshot. Replaces one that the leader has not completed.
    StartSnapshot {
        vote: VoteFormat,
        applied: Applied,
    },
    SnapshotChunk {
        /// Number of the chunk, counted from 0.
        number: u64,
        chunk: Chunk,
    },
    /// Installs the snapshot.
    EndSnapshot {
        chunk_count: u64,
    },
    /// Asks the leader up to where another member must have applied the log before a read.
    ReadIndex,
}

/// Entries of a leader; none in a heartbeat.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Append {
    pub(crate) vote: VoteFormat,
    previous: Option<LogPosition>,
    committed: Option<LogPosition>,
    entries: List<EntryFormat, APPEND_COUNT_MAX>,
}

/// Request for a vote.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Campaign {
    pub(crate) vote: VoteFormat,
    last: Option<LogPosition>,
    /// Set if the leader has asked for the election.
    is_transfer: bool,
}

/// Part of a snapshot.
#[derive(Debug)]
pub(crate) struct Chunk(pub(crate) Bytes);

impl BorshSerialize for Chunk {
    fn serialize<W: Write>(&self, writer: &mut W) -> io::Result<()> {
        self.0.as_ref().serialize(writer)
    }
}

impl BorshDeserialize for Chunk {
    fn deserialize_reader<R: Read>(reader: &mut R) -> io::Result<Self> {
        let bytes = codec::Bytes::<SNAPSHOT_CHUNK_BYTES_MAX>::deserialize_reader(reader)?;
        Ok(Self(Bytes::from(bytes.into_vec())))
    }
}

/// Response to a message.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum Response {
    Append(AppendOutcome),
    Vote {
        vote: VoteFormat,
        is_granted: bool,
        last: Option<LogPosition>,
    },
    TransferLeadership(TransferOutcome),
    /// The start or a chunk of a snapshot was stored.
    SnapshotStored,
    /// The snapshot was installed, unless the vote is higher than that of the leader.
    SnapshotInstalled(VoteFormat),
    /// Outcomes of heartbeats, in their order. `None` is like [`Self::Refused`].
    Heartbeats(List<Option<AppendOutcome>, HEARTBEAT_COUNT_MAX>),
    ReadIndex(LogPosition),
    /// Response of the layer above.
    Service(codec::Bytes<SERVICE_BYTES_MAX>),
    /// The member does not take part in the group, or cannot handle the request now.
    Refused,
    /// The sender is not a member of the cluster, as far as this one knows.
    UnknownMember,
    /// Response to a forwarded request.
    Forwarded(codec::Bytes<FORWARDED_RESPONSE_BYTES_MAX>),
}

impl Canonical for Response {
    const ENCODED_BYTES_MAX: usize = 1 + 4 + FORWARDED_RESPONSE_BYTES_MAX;
}

/// Result of a request with entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) enum AppendOutcome {
    Success,
    /// The follower does not have the entry before the first one.
    Conflict,
    HigherVote(VoteFormat),
}

/// Result of a request to take over the leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) enum TransferOutcome {
    Accepted,
    VoteChanged(VoteFormat),
    NotFlushed(Option<LogPosition>),
}

fn position(id: Option<LogId>) -> Option<LogPosition> {
    id.map(LogPosition::from)
}

fn log_id(position: Option<LogPosition>) -> Option<LogId> {
    position.map(LogId::from)
}

impl Append {
    /// Fails if there are too many entries.
    pub(crate) fn new<Rt: AsyncRuntime>(
        request: AppendEntriesRequest<Types<Rt>>,
    ) -> Result<Self, BoundError> {
        let entries = request.entries.into_iter().map(EntryFormat::from);
        Ok(Self {
            vote: request.vote.into(),
            previous: position(request.prev_log_id),
            committed: position(request.leader_commit),
            entries: List::new(entries.collect())?,
        })
    }

    pub(crate) fn into_openraft<Rt: AsyncRuntime>(self) -> AppendEntriesRequest<Types<Rt>> {
        let entries = self.entries.into_vec().into_iter().map(Entry::from);
        AppendEntriesRequest {
            vote: self.vote.into(),
            prev_log_id: log_id(self.previous),
            entries: entries.collect(),
            leader_commit: log_id(self.committed),
        }
    }
}

impl AppendOutcome {
    /// Returns the outcome of a request; `None` for one that openraft does not return.
    pub(crate) fn new<Rt: AsyncRuntime>(
        response: &AppendEntriesResponse<Types<Rt>>,
    ) -> Option<Self> {
        match response {
            AppendEntriesResponse::Success => Some(Self::Success),
            AppendEntriesResponse::Conflict => Some(Self::Conflict),
            AppendEntriesResponse::HigherVote(vote) => Some(Self::HigherVote((*vote).into())),
            AppendEntriesResponse::PartialSuccess(_) => None,
        }
    }

    pub(crate) fn into_openraft<Rt: AsyncRuntime>(self) -> AppendEntriesResponse<Types<Rt>> {
        match self {
            Self::Success => AppendEntriesResponse::Success,
            Self::Conflict => AppendEntriesResponse::Conflict,
            Self::HigherVote(vote) => AppendEntriesResponse::HigherVote(vote.into()),
        }
    }
}

impl Campaign {
    pub(crate) fn new<Rt: AsyncRuntime>(request: &VoteRequest<Types<Rt>>) -> Self {
        Self {
            vote: request.vote.into(),
            last: position(request.last_log_id),
            is_transfer: request.leadership_transfer,
        }
    }

    pub(crate) fn into_openraft<Rt: AsyncRuntime>(self) -> VoteRequest<Types<Rt>> {
        VoteRequest {
            vote: self.vote.into(),
            last_log_id: log_id(self.last),
            leadership_transfer: self.is_transfer,
        }
    }
}

impl Response {
    pub(crate) fn vote<Rt: AsyncRuntime>(response: &VoteResponse<Types<Rt>>) -> Self {
        Self::Vote {
            vote: response.vote.into(),
            is_granted: response.vote_granted,
            last: position(response.last_log_id),
        }
    }

    /// Returns the response to a request for a vote. Fails with any other response.
    pub(crate) fn into_vote<Rt: AsyncRuntime>(self) -> Result<VoteResponse<Types<Rt>>, Self> {
        match self {
            Self::Vote {
                vote,
                is_granted,
                last,
            } => Ok(VoteResponse::new(
                Vote::from(vote),
                log_id(last),
                is_granted,
            )),
            other => Err(other),
        }
    }
}

impl Request {
    pub(crate) fn transfer<Rt: AsyncRuntime>(request: &TransferLeaderRequest<Types<Rt>>) -> Self {
        Self::TransferLeadership {
            from: (*request.from_leader()).into(),
            to: *request.to_node_id(),
            last: position(request.last_log_id().copied()),
        }
    }
}

impl TransferOutcome {
    pub(crate) fn new<Rt: AsyncRuntime>(response: &TransferLeaderResponse<Types<Rt>>) -> Self {
        match response {
            Ok(()) => Self::Accepted,
            Err(TransferLeaderError::VoteChanged { actual, .. }) => {
                Self::VoteChanged((*actual).into())
            }
            Err(TransferLeaderError::LogNotFlushed { actual, .. }) => {
                Self::NotFlushed(position(*actual))
            }
        }
    }

    pub(crate) fn into_openraft<Rt: AsyncRuntime>(
        self,
        request: &TransferLeaderRequest<Types<Rt>>,
    ) -> TransferLeaderResponse<Types<Rt>> {
        match self {
            Self::Accepted => Ok(()),
            Self::VoteChanged(actual) => Err(TransferLeaderError::VoteChanged {
                expected: *request.from_leader(),
                actual: actual.into(),
            }),
            Self::NotFlushed(actual) => Err(TransferLeaderError::LogNotFlushed {
                expected: request.last_log_id().copied(),
                actual: log_id(actual),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn envelopes_of_service_requests_have_the_tags_that_clients_use() {
        let empty = || codec::Bytes::new(Vec::new()).unwrap();
        assert_eq!(
            Message::Service(empty()).encode()[0],
            pyralog_members::REQUEST_TAG
        );
        assert_eq!(
            Response::Service(empty()).encode()[0],
            pyralog_members::RESPONSE_TAG
        );
        assert_eq!(
            Response::UnknownMember.encode(),
            [pyralog_members::UNKNOWN_MEMBER_TAG]
        );
    }
}
