//! Ids and members, and the types with which openraft is instantiated.
//!
//! A log id contains only the term, not the leader: there is one leader per term, as in the Raft
//! paper. The default of openraft allows several.

use std::cmp::Ordering;
use std::fmt;
use std::marker::PhantomData;

use borsh::{BorshDeserialize, BorshSerialize};
use bytes::Bytes;
use openraft::vote::leader_id_std::{CommittedLeaderId, LeaderId};
use openraft::{AsyncRuntime, EntryPayload, OptionalSend, RaftTypeConfig, impls};
pub(crate) use pyralog_members::ADDRESS_BYTES_MAX;
use pyralog_primitives::PublicKey;
use pyralog_primitives::codec::BoundError;

/// Maximum length of a command. Too low: large transactions fail. Too high: a command delays all
/// others of its group for long.
pub const COMMAND_BYTES_MAX: usize = 512 * 1024 * 1024;

macro_rules! ids {
    ($($(#[$doc:meta])* $name:ident;)*) => {
        $(
            $(#[$doc])*
            #[derive(
                Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, BorshSerialize, BorshDeserialize,
            )]
            pub struct $name(u64);

            impl $name {
                /// Wraps an id.
                pub const fn new(id: u64) -> Self {
                    Self(id)
                }

                /// Returns the id.
                pub const fn get(self) -> u64 {
                    self.0
                }
            }

            impl fmt::Display for $name {
                fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                    self.0.fmt(f)
                }
            }
        )*
    };
}

ids! {
    /// Id of a Raft group in its cluster.
    GroupId;
    /// Id of a member of the cluster. Never reuse one, not even after the member was removed: an
    /// empty member with the id of an old voter could vote twice in a term.
    MemberId;
}

/// Addresses and key of a member, as the membership of each group contains them.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize)]
pub struct Member {
    address: String,
    client_address: String,
    key: PublicKey,
}

impl Member {
    /// Describes a member that listens for other members at `address`, a host with a port, and for clients
    /// of the layer above at `client_address`.
    pub fn new(
        address: String,
        client_address: String,
        key: PublicKey,
    ) -> Result<Self, BoundError> {
        let found = address.len().max(client_address.len());
        if found > ADDRESS_BYTES_MAX {
            return Err(BoundError::TooMany {
                what: "address of a member",
                found,
                max: ADDRESS_BYTES_MAX,
            });
        }
        Ok(Self {
            address,
            client_address,
            key,
        })
    }

    /// Returns the host and the port for clients, which this crate does not use.
    pub fn client_address(&self) -> &str {
        &self.client_address
    }

    /// Returns the host and the port for other members.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the key by which the member authenticates itself.
    pub const fn key(&self) -> PublicKey {
        self.key
    }
}

impl BorshDeserialize for Member {
    fn deserialize_reader<R: std::io::Read>(reader: &mut R) -> std::io::Result<Self> {
        let (address, client_address, key) = BorshDeserialize::deserialize_reader(reader)?;
        Ok(Self::new(address, client_address, key)?)
    }
}

/// Command of the layer above, which this crate does not interpret. Clones share the bytes.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct CommandBytes(pub(crate) Bytes);

impl fmt::Debug for CommandBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl fmt::Display for CommandBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

pub(crate) type LogId = openraft::LogId<CommittedLeaderId<u64>>;
pub(crate) type Vote = impls::Vote<LeaderId<u64, MemberId>>;
pub(crate) type Payload = EntryPayload<CommandBytes, MemberId, Member>;
pub(crate) type Entry = openraft::Entry<CommittedLeaderId<u64>, Payload>;
pub(crate) type Membership = openraft::Membership<MemberId, Member>;
pub(crate) type StoredMembership =
    openraft::StoredMembership<CommittedLeaderId<u64>, MemberId, Member>;

/// Types of openraft on an async runtime: Tokio, or a simulation.
pub(crate) struct Types<Rt>(PhantomData<fn() -> Rt>);

impl<Rt: AsyncRuntime> RaftTypeConfig for Types<Rt> {
    type D = CommandBytes;
    type R = Vec<u8>;
    type NodeId = MemberId;
    type Node = Member;
    type Term = u64;
    type LeaderId = LeaderId<u64, MemberId>;
    type Vote = Vote;
    type Payload = Payload;
    type Entry = Entry;
    type AsyncRuntime = Rt;
    type Responder<T>
        = impls::OneshotResponder<Self, T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = impls::InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = impls::BoxedErrorSource;
}

// Derived implementations would need a runtime that implements the same traits.

impl<Rt> fmt::Debug for Types<Rt> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Types")
    }
}

impl<Rt> Clone for Types<Rt> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<Rt> Copy for Types<Rt> {}

impl<Rt> Default for Types<Rt> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<Rt> PartialEq for Types<Rt> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<Rt> Eq for Types<Rt> {}

impl<Rt> PartialOrd for Types<Rt> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<Rt> Ord for Types<Rt> {
    fn cmp(&self, _: &Self) -> Ordering {
        Ordering::Equal
    }
}
