//! Joining a running cluster with a token.
//!
//! A [`JoinToken`] contains a secret key, and the public keys of the members. The cluster stores the token's public key,
//! so both sides authenticate by mutual TLS. The holder can only read the status, and join in the role of the
//! token.
//!
//! Invariant: a Pyramid member stores its key before it joins. So it can repeat the request after any failure.

use std::io::ErrorKind;
use std::path::Path;
use std::str::FromStr;

use pyralog_primitives::{PublicKey, SecretKey};
use tokio::time::{Instant, sleep};
use zeroize::Zeroizing;

use crate::client::{ChangeClusterError, ClusterClient, LEADER_TIMEOUT, RETRY_INTERVAL, send};
use crate::dir::{
    ClusterSettings, JoiningDir, MEMBER_COUNT_MAX, MemberAddresses, MemberDirError, Seed,
    check_address, random_seed,
};
use crate::message::{JoinRole, NewMember, Request, Response};
use crate::tls::Tls;

/// Start of a token, by which scanners for secrets can recognize it.
const PREFIX: &str = "pyralog-join-";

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
        addresses: MemberAddresses,
    ) -> Result<(), JoinError> {
        let client = self.connect(address).await?;
        let dir = JoiningDir::open(dir)?;
        let member = NewMember {
            client_address: addresses.client,
            peer_address: addresses.peer,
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
    pub async fn join_obelisk(&self, address: &str, own_address: String) -> Result<u16, JoinError> {
        let client = self.connect(address).await?;
        match client.change(&Request::JoinObelisk(own_address)).await? {
            Response::Added(number) => Ok(number),
            _ => Err(ChangeClusterError::unexpected().into()),
        }
    }

    /// Asks the member at an address for all members. Retries, because it may not know the token yet.
    async fn connect(&self, address: &str) -> Result<ClusterClient, JoinError> {
        check_address(address).map_err(ChangeClusterError::Rejected)?;
        let tls = Tls::new(&SecretKey::from_seed(&self.seed));
        let start = Instant::now();
        loop {
            let error = match send(&tls, address, &self.member_keys, &Request::Status).await {
                Ok(Response::Status(status)) if !status.members.is_empty() => {
                    let listed = status
                        .members
                        .into_iter()
                        .map(|entry| entry.member)
                        .collect();
                    return Ok(ClusterClient { listed, tls });
                }
                Err(cause) if cause.kind() == ErrorKind::PermissionDenied => {
                    JoinError::TokenRejected
                }
                _ => JoinError::Unreachable(address.to_owned()),
            };
            if start.elapsed() > LEADER_TIMEOUT {
                return Err(error);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}
