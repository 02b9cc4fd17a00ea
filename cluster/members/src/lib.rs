//! Members of a cluster: their directories, their keys, and the requests that change a cluster.
//!
//! The command line uses this crate without Raft and without a database. A [`ClusterClient`] authenticates with the
//! key in a [`MemberDir`], or with a [`JoinToken`], by the same [TLS](tls) and [frames](frame) as the members.
//!
//! Invariant: both sides of a connection have proved their keys before a request is sent.

mod client;
mod dir;
pub mod frame;
mod growth;
mod message;
mod recovery;
pub mod tls;
mod token;

pub use client::{ChangeClusterError, ClusterClient, KnownMember};
pub use dir::{
    ADDRESS_BYTES_MAX, ClusterMember, ClusterSettings, MEMBER_COUNT_MAX, MemberAddresses,
    MemberDir, MemberDirError, check_address, check_members, load_keeper_key,
};
pub use growth::{refuse_growth, request_growth, take_growth_request};
pub use message::{
    Admission, GroupState, JoinRole, MemberEntry, MemberServices, MemberStatus, NetworkProfile,
    NewMember, Profile, Progress, REQUEST_TAG, RESPONSE_TAG, RESPONSE_TIMEOUT, Request, Response,
    SERVICE_BYTES_MAX, SharedFile, UNKNOWN_MEMBER_TAG,
};
pub use recovery::{FenceError, Recovery};
pub use token::{InvalidToken, Invitation, JoinError, JoinToken, TOKEN_PREFIX};
