//! Requests that members and the command line send to a member, and their responses.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::{GenesisHash, Hash, PublicKey, SecretKey};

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
/// Time for the response of a member. Too low: distant members seem to be down. Too high: `pyralog cluster
/// status` waits for those that are.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for the response to a change, for which the leader contacts other members.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// Role of a machine that joins a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum JoinRole {
    /// Member with a copy of all data.
    Replica,
    /// Member that issues ids and votes in the group `global`, and stores no data.
    Obelisk,
}

impl std::fmt::Display for JoinRole {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Replica => "replica",
            Self::Obelisk => "obelisk",
        })
    }
}

/// Request of a member, or of the command line.
#[derive(BorshSerialize, BorshDeserialize)]
pub enum Request {
    /// Asks for the state of the cluster.
    Status,

    /// Removes a member.
    Remove(u16),
    /// Tells a member that it was removed.
    Leave,
    /// Requests a graceful shutdown, if the cluster keeps its quorum without it.
    Drain,
    /// Announces that the sender has data, and how much.
    SetProgress(Progress),
    /// Asks what the member knows of the sender's data.
    GetProgress,
    /// Asks the leader of the group `signing` to hand it to the sender, which leads the group `chain`.
    LeadSigning,
    /// Asks a member with the role `obelisk` for this many ids.
    IssueIds(u32),
    /// Asks whether the member can use the archive at this location.
    CheckArchive(String),
    /// Registers the public key of a new join token.
    AddToken(PublicKey, JoinRole),
    /// Adds the holder of a token. Can be repeated.
    Join(NewMember),
    /// Revokes all join tokens.
    RevokeTokens,
    /// Asks what the node of the member runs. Fails for a token that was used.
    Describe,
    /// Reads a part of a file that a new member needs, from an offset.
    Read(SharedFile, u32),
}

/// Index up to which the log of each Raft group is durable on a member, by the id of the group.
pub type Progress = BTreeMap<u64, u64>;

/// File that a member gives to those that join.
#[derive(Clone, Copy, Debug, BorshSerialize, BorshDeserialize)]
pub enum SharedFile {
    /// Genesis document.
    Genesis,
    /// Encrypted key of the validator.
    ValidatorKey,
}

/// Parts that the node of a member runs, and that a new member runs too.
#[derive(Clone, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Profile {
    /// Whether it has the role `pyramid`.
    pub has_database: bool,
    /// Whether it has the role `obelisk`.
    pub has_obelisk: bool,
    /// Whether the clients of the database need passwords.
    pub needs_passwords: bool,
    /// `None` without the role `network`.
    pub network: Option<NetworkProfile>,
}

/// Network of a member.
#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub struct NetworkProfile {
    /// Chain id.
    pub chain_id: String,
    /// Hash of the genesis document.
    pub genesis: GenesisHash,
    /// Whether the node runs with `--dev`.
    pub is_dev: bool,
    /// Name of the key of the validator.
    pub validator_key: Option<String>,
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
            Self::Status
                | Self::Leave
                | Self::SetProgress(_)
                | Self::GetProgress
                | Self::LeadSigning
                | Self::IssueIds(_)
                | Self::Describe
                | Self::Read(..)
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
    /// Encoded batch of ids.
    Ids(Vec<u8>),
    /// The change is made.
    Done,
    /// The leader can handle the request.
    NotLeader,
    /// The request has failed for this reason.
    Failed(String),
    /// Data that the sender is known to have had; empty if it has never started.
    Progress(Progress),
    /// The holder of a token has joined.
    Admitted(Admission),
    /// Parts that the node runs.
    Profile(Profile),
    /// Part of a file; empty at its end.
    Content(Vec<u8>),
}

/// State of a cluster as one member sees it.
#[derive(Clone, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct MemberStatus {
    /// Group `global`, whose leader changes the cluster.
    pub global: GroupState,
    /// Group `signing`; `None` without the role `network`.
    pub signing: Option<GroupState>,
    /// Group `chain`, whose leader is the active member; `None` without the role `network`.
    pub chain: Option<GroupState>,
    /// Group of the database; `None` without the role `pyramid`.
    pub database: Option<GroupState>,
    /// Whether it has the role `obelisk`.
    pub issues_ids: bool,
    /// Address of its node for the peers of the network, if it has one.
    pub p2p_address: Option<String>,
    /// Its services.
    pub services: MemberServices,
    /// Other voters that have responded to its last survey.
    pub reached: Vec<u64>,
    /// Whether the member is about to stop.
    pub is_draining: bool,
    /// All members. Those without a vote do not have all data yet.
    pub members: Vec<MemberEntry>,
}

/// Services of a member, which the others take over when it fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct MemberServices {
    /// Address of the database; `None` without the role `pyramid`.
    pub database: Option<SocketAddr>,
    /// Address of the RPC API; `None` without the role `network`.
    pub rpc: Option<SocketAddr>,
    /// Whether the member has the key of a validator.
    pub can_sign: bool,
}

impl MemberServices {
    /// Returns a warning if this member, which has this number, cannot replace one of the others.
    pub fn check_failover<'a>(
        &self,
        number: u16,
        mut others: impl Iterator<Item = &'a Self>,
    ) -> Option<String> {
        let is_hidden = |own: Option<SocketAddr>, other: Option<SocketAddr>| {
            own.zip(other)
                .is_some_and(|(own, other)| own.ip().is_loopback() && !other.ip().is_loopback())
        };
        others.find_map(|other| {
            let cause = if other.can_sign && !self.can_sign && self.rpc.is_some() {
                "it has no --validator-key"
            } else if is_hidden(self.database, other.database) {
                "its database.listen is a loopback address"
            } else if is_hidden(self.rpc, other.rpc) {
                "its rpc.listen is a loopback address"
            } else {
                return None;
            };
            Some(format!(
                "member {number} cannot replace another member: {cause}"
            ))
        })
    }
}

impl MemberStatus {
    /// Reports whether the member has only the role `obelisk`.
    pub const fn is_obelisk_only(&self) -> bool {
        self.chain.is_none() && self.database.is_none()
    }

    /// Returns the states of the groups, in a fixed order.
    pub const fn groups(&self) -> [Option<GroupState>; 4] {
        [Some(self.global), self.signing, self.chain, self.database]
    }

    /// Returns the most log entries that this member lacks in any group of another one; `None` if it lacks a group that it
    /// should have.
    pub fn lag_behind(&self, other: &Self) -> Option<u64> {
        self.groups()
            .into_iter()
            .zip(other.groups())
            .try_fold(0, |lag, pair| match pair {
                (Some(own), Some(other)) => {
                    Some(other.applied.saturating_sub(own.applied).max(lag))
                }
                (None, Some(_)) if !self.is_obelisk_only() => None,
                _ => Some(lag),
            })
    }
}

/// State of a Raft group on one member.
#[derive(Clone, Copy, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct GroupState {
    /// Whether the member leads the group, and reaches a majority.
    pub is_leader: bool,
    /// Index of the last log entry that the member has applied.
    pub applied: u64,
}

/// Member and its role in Raft: voter or learner.
#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub struct MemberEntry {
    /// Member.
    pub member: ClusterMember,
    /// Whether it has a vote.
    pub is_voter: bool,
    /// Role in which it has joined.
    pub role: JoinRole,
}

/// Everything that a new member needs to start.
#[derive(BorshSerialize, BorshDeserialize)]
pub struct Admission {
    /// Id of the cluster.
    pub cluster: Hash,
    /// All members, with the new one.
    pub members: Vec<ClusterMember>,
    /// Seed of the key that pays for anchors; `None` for an Obelisk member.
    pub keeper: Option<[u8; SecretKey::SEED_BYTES]>,
}
