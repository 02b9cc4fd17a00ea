//! Members of a cluster: their directories, their keys, and the requests that change a cluster.
//!
//! The command line uses this crate without Raft and without a database. A [`ClusterClient`] authenticates with the
//! key in a [`MemberDir`], or with a [`JoinToken`], by the same [TLS](tls) and [frames](frame) as the members.
//!
//! Invariant: both sides of a connection have proved their keys before a request is sent.

mod client;
mod dir;
pub mod frame;
mod message;
pub mod tls;
mod token;

pub use client::{ChangeClusterError, ClusterClient, KnownMember};
pub use dir::{
    ADDRESS_BYTES_MAX, ClusterMember, ClusterSettings, MEMBER_COUNT_MAX, MemberAddresses,
    MemberDir, MemberDirError, check_address, check_members, has_bootstrap_mark, load_keeper_key,
    mark_bootstrapped,
};
pub use message::{
    Admission, JoinRole, MemberEntry, MemberStatus, NewMember, OBELISK_WORKER_ID_MIN,
    ObeliskMember, REQUEST_TAG, RESPONSE_TAG, RESPONSE_TIMEOUT, Request, Response,
    SERVICE_BYTES_MAX, UNKNOWN_MEMBER_TAG,
};
pub use token::{InvalidToken, JoinError, JoinToken};
