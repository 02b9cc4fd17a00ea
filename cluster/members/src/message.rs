//! Requests that members and the command line send to a member, and their responses.

use std::time::Duration;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::{Hash, PublicKey, SecretKey};

use crate::dir::ClusterMember;

/// Maximum length of a request to a member, and of its response. Too low: clusters with many members
/// fail. Too high: a response takes much memory.
pub const SERVICE_BYTES_MAX: usize = 64 * 1024;
/// First byte of a frame with a [`Request`]. Other values belong to Raft.
pub const REQUEST_TAG: u8 = 2;
/// First byte of a frame with a [`Response`].
pub const RESPONSE_TAG: u8 = 7;
/// Only byte of the response to a key that the member does not know.
pub const UNKNOWN_MEMBER_TAG: u8 = 9;
/// First worker id for Obelisk members. Pyramid members have lower numbers, which are their worker ids.
pub const OBELISK_WORKER_ID_MIN: u16 = 512;
/// Time for the response of a member. Too low: distant members seem to be down. Too high: `pyralog cluster
/// status` waits for those that are.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for the response to a change, for which the leader contacts other members.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// Role of a machine that joins a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum JoinRole {
    /// Replica of the database.
    Pyramid,
    /// Worker of the ID service, which gets no rows.
    Obelisk,
}

impl JoinRole {
    /// Returns the role of the member with this number.
    pub fn of_member(number: u16) -> Self {
        if number < OBELISK_WORKER_ID_MIN {
            Self::Pyramid
        } else {
            Self::Obelisk
        }
    }
}

impl std::fmt::Display for JoinRole {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Pyramid => "pyramid",
            Self::Obelisk => "obelisk",
        })
    }
}

/// Process that issues ids to applications.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct ObeliskMember {
    /// Worker id.
    pub number: u16,
    /// Host and port for clients.
    pub address: String,
}

/// Request of a member, or of the command line.
#[derive(BorshSerialize, BorshDeserialize)]
pub enum Request {
    /// Asks for the state of the cluster.
    Status,
    /// Adds a member as a learner.
    Add(NewMember),
    /// Removes a member.
    Remove(u16),
    /// Tells a member that it was removed.
    Leave,
    /// Requests a graceful shutdown, if the cluster keeps its quorum without it.
    Drain,
    /// Announces that the sender has data.
    MarkBootstrapped,
    /// Asks whether the sender has ever announced that.
    IsBootstrapped,
    /// Registers the public key of a new join token.
    AddToken(PublicKey, JoinRole),
    /// Adds the holder of a token as a replica. Can be repeated.
    JoinPyramid(NewMember),
    /// Assigns a worker id to the holder of a token, which has this address.
    JoinObelisk(String),
    /// Revokes all join tokens.
    RevokeTokens,
}

impl Request {
    /// Returns the time to wait for the response.
    pub fn timeout(&self) -> Duration {
        if self.is_change() {
            CHANGE_TIMEOUT
        } else {
            RESPONSE_TIMEOUT
        }
    }

    /// Reports whether the request changes the cluster.
    pub fn is_change(&self) -> bool {
        !matches!(
            self,
            Self::Status | Self::Leave | Self::MarkBootstrapped | Self::IsBootstrapped
        )
    }
}

/// Member without a number.
#[derive(Clone, BorshSerialize, BorshDeserialize)]
pub struct NewMember {
    /// Host and port for clients.
    pub client_address: String,
    /// Host and port for other members.
    pub peer_address: String,
    /// Public key.
    pub key: PublicKey,
}

/// Response to a [`Request`].
#[derive(BorshSerialize, BorshDeserialize)]
pub enum Response {
    /// State of the cluster.
    Status(MemberStatus),
    /// Number of the new member.
    Added(u16),
    /// The change is made.
    Done,
    /// The leader can handle the request.
    NotLeader,
    /// The request has failed for this reason.
    Failed(String),
    /// Whether the sender has announced that it has data.
    IsBootstrapped(bool),
    /// The holder of a token has joined.
    Admitted(Admission),
}

/// State of a cluster as one member sees it.
#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub struct MemberStatus {
    /// Whether this member leads the cluster, and reaches a majority.
    pub is_leader: bool,
    /// Whether the member is about to stop.
    pub is_draining: bool,
    /// Index of the last log entry that the member has applied.
    pub applied: u64,
    /// All members. Those without a vote do not have all data yet.
    pub members: Vec<MemberEntry>,
    /// Obelisk members.
    pub obelisks: Vec<ObeliskMember>,
}

/// Member and its role in Raft: voter or learner.
#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub struct MemberEntry {
    /// Member.
    pub member: ClusterMember,
    /// Whether it has a vote.
    pub is_voter: bool,
}

/// Everything that a new Pyramid member needs to start.
#[derive(BorshSerialize, BorshDeserialize)]
pub struct Admission {
    /// Id of the cluster.
    pub cluster: Hash,
    /// All members, with the new one.
    pub members: Vec<ClusterMember>,
    /// Seed of the key that pays for anchors.
    pub keeper: [u8; SecretKey::SEED_BYTES],
}
