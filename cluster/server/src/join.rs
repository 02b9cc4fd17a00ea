//! Joining a running cluster with a token.
//!
//! A [`JoinToken`] contains a secret key, and the public keys of the members. The cluster stores the token's public key,
//! so both sides authenticate by mutual TLS. The holder can only read the status, and join in the role of the
//! token.
//!
//! Invariant: a Pyramid member stores its key before it joins. So it can repeat the request after any failure.
//!
//! Failure model: each member compares the expiry of a token with its own clock.

use std::path::Path;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use borsh::{BorshDeserialize, BorshSerialize};
use futures::future::join_all;
use pyralog_obelisk::WorkerId;
use pyralog_primitives::{Hash, PublicKey, SecretKey, TimestampMs};
use pyralog_raft::{Member, MemberId, MembershipError, Peer, TcpNetwork};
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};
use tracing::info;
use zeroize::Zeroizing;

use crate::cluster_client::{ChangeClusterError, ClusterClient, LEADER_TIMEOUT, RETRY_INTERVAL};
use crate::member_dir::{
    ClusterMember, ClusterSettings, JoiningDir, MEMBER_COUNT_MAX, MemberDirError, Seed,
    check_address, load_keeper_key, random_seed,
};
use crate::membership::{Membership, NewMember, Request, Response, request_from};
use crate::registry::{JoinRole, Registry, RegistryCommand, RegistryResult, TokenEntry};

/// Start of a token, by which scanners for secrets can recognize it.
const PREFIX: &str = "pyralog-join-";
/// Time for which a token is valid. Too low: it expires while machines are set up. Too high: a leaked
/// token stays usable for long.
const TOKEN_LIFETIME_MS: u64 = 60 * 60 * 1_000;

/// Secret with which machines can join a cluster, for one hour.
pub struct JoinToken {
    seed: Seed,
    /// Keys of the members at the time of its creation.
    member_keys: Vec<PublicKey>,
}

/// Error of parsing a token.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("not a join token; create one with pyralog cluster token")]
pub struct InvalidToken;

/// Error of joining a cluster. The operator must act, and can then repeat the command.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// No member of the token's cluster responds.
    #[error(
        "cannot reach the token's cluster at {0}; set --join to the peer address of a running Pyramid member \
         that joined before the token was created"
    )]
    Unreachable(String),
    /// The cluster does not know the token.
    #[error(
        "the cluster rejected the join token: it has expired, was revoked, or is unknown; create a new one with pyralog cluster token"
    )]
    TokenRejected,
    /// The cluster has not added the member.
    #[error("cannot join the cluster: {0}")]
    Change(#[from] ChangeClusterError),
    /// The directory cannot be used.
    #[error(transparent)]
    Dir(#[from] MemberDirError),
}

/// Everything that a new Pyramid member needs to start.
#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) struct Admission {
    cluster: Hash,
    members: Vec<ClusterMember>,
    keeper: [u8; SecretKey::SEED_BYTES],
}

pub(crate) fn now() -> TimestampMs {
    let since_epoch = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or(Duration::ZERO);
    TimestampMs::new(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
}

impl FromStr for JoinToken {
    type Err = InvalidToken;

    fn from_str(text: &str) -> Result<Self, InvalidToken> {
        let digits = text.trim().strip_prefix(PREFIX).ok_or(InvalidToken)?;
        let bytes = Zeroizing::new(hex::decode(digits).map_err(|_| InvalidToken)?);
        match bytes.as_chunks() {
            ([seed, keys @ ..], []) if (1..=MEMBER_COUNT_MAX).contains(&keys.len()) => Ok(Self {
                seed: Zeroizing::new(*seed),
                member_keys: keys.iter().copied().map(PublicKey::new).collect(),
            }),
            _ => Err(InvalidToken),
        }
    }
}

impl ClusterClient {
    /// Creates a token with which machines can join in a role.
    pub async fn create_token(&self, role: JoinRole) -> Result<JoinToken, ChangeClusterError> {
        let seed = random_seed()?;
        let key = SecretKey::from_seed(&seed).public_key();
        self.change(&Request::AddToken(key, role)).await?;
        let members = self.members().await.into_iter();
        let member_keys = members.map(|known| known.member.key).collect();
        Ok(JoinToken { seed, member_keys })
    }

    /// Revokes all join tokens. Members that have joined remain.
    pub async fn revoke_tokens(&self) -> Result<(), ChangeClusterError> {
        self.change(&Request::RevokeTokens).await.map(drop)
    }
}

impl JoinToken {
    /// Returns the text form, which contains the secret.
    pub fn to_text(&self) -> Zeroizing<String> {
        let mut text = Zeroizing::new([PREFIX, &Zeroizing::new(hex::encode(*self.seed))].concat());
        text.extend(
            self.member_keys
                .iter()
                .map(|key| hex::encode(key.as_bytes())),
        );
        text
    }

    /// Joins as a Pyramid member with these addresses for clients and for other members, and creates its directory.
    pub async fn join_pyramid(
        &self,
        address: &str,
        dir: &Path,
        (client_address, peer_address): (String, String),
    ) -> Result<(), JoinError> {
        let client = self.connect(address).await?;
        let dir = JoiningDir::open(dir)?;
        let member = NewMember {
            client_address,
            peer_address,
            key: dir.public_key(),
        };
        let Response::Admitted(admission) = client.change(&Request::JoinPyramid(member)).await?
        else {
            return Err(ChangeClusterError::unexpected().into());
        };
        if !admission
            .members
            .iter()
            .any(|member| member.key == dir.public_key())
        {
            return Err(ChangeClusterError::unexpected().into());
        }
        let settings = ClusterSettings {
            id: admission.cluster,
            members: admission.members,
        };
        Ok(dir.complete(&settings, &Zeroizing::new(admission.keeper))?)
    }

    /// Joins as an Obelisk member with this address for clients. Returns its newly assigned worker id.
    pub async fn join_obelisk(
        &self,
        address: &str,
        own_address: String,
    ) -> Result<WorkerId, JoinError> {
        let client = self.connect(address).await?;
        let worker = match client.change(&Request::JoinObelisk(own_address)).await? {
            Response::Added(number) => WorkerId::new(number),
            _ => None,
        };
        Ok(worker.ok_or_else(ChangeClusterError::unexpected)?)
    }

    /// Asks the member at an address for all members. Retries, because it may not know the token yet.
    async fn connect(&self, address: &str) -> Result<ClusterClient, JoinError> {
        check_address(address).map_err(ChangeClusterError::Rejected)?;
        let key = SecretKey::from_seed(&self.seed);
        let start = Instant::now();
        loop {
            // The member has one of the keys. The ids only keep the connections apart.
            let network = TcpNetwork::new(&key);
            let peers = self.member_keys.iter().zip(1..).filter_map(|(key, id)| {
                let member = Member::new(address.to_owned(), address.to_owned(), *key).ok()?;
                Some(Peer {
                    id: MemberId::new(id),
                    member,
                })
            });
            let responses =
                join_all(peers.map(|peer| request_from(&network, peer, &Request::Status))).await;
            let mut error = JoinError::Unreachable(address.to_owned());
            for response in responses {
                match response {
                    Ok(Response::Status(status)) if !status.members.is_empty() => {
                        let members = status.members.into_iter().map(|entry| entry.member);
                        return Ok(ClusterClient::with_key(&key, members.collect()));
                    }
                    Err(cause) if cause.kind() == std::io::ErrorKind::PermissionDenied => {
                        error = JoinError::TokenRejected;
                    }
                    _ => {}
                }
            }
            if start.elapsed() > LEADER_TIMEOUT {
                return Err(error);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}

impl Membership {
    pub(crate) fn registry(&self) -> Registry {
        let registry = self.registry.as_ref();
        registry
            .map(|registry| registry.borrow().clone())
            .unwrap_or_default()
    }

    /// Replicates a change, and returns the worker id that it concerns.
    pub(crate) async fn change_registry(
        &self,
        change: RegistryCommand,
    ) -> Result<u16, MembershipError> {
        if self.registry.is_none() {
            let cause = "the cluster of a validator has no join tokens and no Obelisk members; use pyralog cluster add";
            return Err(MembershipError::Rejected(cause.to_owned()));
        }
        let reply = self.group.propose(change.encode()).await;
        let reply = reply.map_err(|error| MembershipError::Rejected(error.to_string()))?;
        let outcome: RegistryResult =
            borsh::from_slice(&reply).map_err(|_| MembershipError::Unknown)?;
        outcome.map_err(MembershipError::Rejected)
    }

    pub(crate) async fn add_token(
        &self,
        key: PublicKey,
        role: JoinRole,
    ) -> Result<(), MembershipError> {
        let now = now();
        let expires_at = TimestampMs::new(now.get().saturating_add(TOKEN_LIFETIME_MS));
        let token = TokenEntry {
            key,
            role,
            expires_at,
        };
        self.change_registry(RegistryCommand::AddToken { token, now })
            .await?;
        info!(%role, "created a join token");
        Ok(())
    }

    pub(crate) async fn revoke_tokens(&self) -> Result<(), MembershipError> {
        let _no_joins = self.joins.write().await;
        self.change_registry(RegistryCommand::RevokeTokens).await?;
        info!("revoked all join tokens");
        Ok(())
    }

    /// Handles a request of the holder of a token.
    pub(crate) async fn respond_to_guest(&self, guest: MemberId, request: Request) -> Response {
        let _join = self.joins.read().await;
        // A new leader may not have applied a revocation yet.
        let is_current = async || {
            self.group.confirm_leadership().await && self.group.wait_for_read().await.is_ok()
        };
        if !matches!(request, Request::Status) && !is_current().await {
            return Response::NotLeader;
        }
        let registry = self.registry();
        let token = registry.valid_tokens(now()).find(|(id, _)| *id == guest);
        let Some((_, &TokenEntry { role, .. })) = token else {
            return Response::Failed(JoinError::TokenRejected.to_string());
        };
        let joined = match (request, role) {
            (Request::Status, _) => return Response::Status(self.status().await),
            (Request::JoinPyramid(member), JoinRole::Pyramid) => self.admit_pyramid(member).await,
            (Request::JoinObelisk(address), JoinRole::Obelisk) => self.admit_obelisk(address).await,
            _ => {
                return Response::Failed(format!(
                    "the join token is for {role} members only; create another one with pyralog cluster token"
                ));
            }
        };
        joined.unwrap_or_else(Response::from)
    }

    async fn admit_pyramid(&self, new: NewMember) -> Result<Response, MembershipError> {
        let keeper = block_in_place(|| load_keeper_key(&self.dir));
        let keeper = keeper.map_err(|error| MembershipError::Rejected(error.to_string()))?;
        let status = self.group.status();
        match status
            .members
            .iter()
            .find(|(_, member)| member.key() == new.key)
        {
            None => drop(self.add(new).await?),
            Some((id, _)) if status.voters.contains(id) => {
                return Err(MembershipError::Rejected(format!(
                    "member {id} has this key, and has already started"
                )));
            }
            Some((id, known))
                if (known.client_address(), known.address())
                    == (&new.client_address, &new.peer_address) =>
            {
                info!(member = %id, "a learner has repeated its join request");
            }
            Some((_, known)) => {
                return Err(MembershipError::Rejected(format!(
                    "this directory already joined with --member {},{}; use the same addresses, or remove the member and delete its directory",
                    known.client_address(),
                    known.address()
                )));
            }
        }
        let members = self.status().await.members.into_iter();
        Ok(Response::Admitted(Admission {
            cluster: self.cluster,
            members: members.map(|entry| entry.member).collect(),
            keeper: *keeper.to_seed(),
        }))
    }

    async fn admit_obelisk(&self, address: String) -> Result<Response, MembershipError> {
        check_address(&address).map_err(MembershipError::Rejected)?;
        let number = self
            .change_registry(RegistryCommand::AddObelisk { address })
            .await?;
        info!(member = number, "added an Obelisk member");
        Ok(Response::Added(number))
    }
}
