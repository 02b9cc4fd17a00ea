//! Joining a running cluster with a token.
//!
//! A [`JoinToken`] contains a secret key, and the public keys and addresses of the members. The cluster stores the token's public key,
//! so both sides authenticate by mutual TLS. The holder can only read the status and the [shared files](SharedFile), and
//! join once, in the role of the token.
//!
//! Invariant: a member stores its key before it joins. So it can repeat the request after any failure.

use std::io::ErrorKind;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::{PublicKey, SecretKey};
use tokio::time::{Instant, sleep};
use zeroize::Zeroizing;

use crate::client::{ChangeClusterError, ClusterClient, LEADER_TIMEOUT, RETRY_INTERVAL, send};
use crate::dir::{
    ClusterSettings, JoiningDir, MEMBER_COUNT_MAX, MemberAddresses, MemberDirError, Seed,
    check_address, random_seed,
};
use crate::message::{JoinRole, NewMember, Profile, Request, Response, SharedFile};
use crate::tls::Tls;

/// Start of a token, by which scanners for secrets can recognize it.
pub const TOKEN_PREFIX: &str = "pyralog-join-";
/// Time for which a new member repeats a request. Too low: it exits because others join at the same time, or during an
/// election. Too high: the operator learns late that there is no quorum.
const JOIN_TIMEOUT: Duration = Duration::from_mins(1);

/// Secret with which one machine can join a cluster, for one hour.
pub struct JoinToken {
    seed: Seed,
    /// Public part.
    pub invitation: Invitation,
}

/// Cluster as it was when a token was created.
#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub struct Invitation {
    /// Role in which the holder can join.
    pub role: JoinRole,
    /// Parts that the members run.
    pub profile: Profile,
    /// Peer address and key of each member.
    pub members: Vec<(String, PublicKey)>,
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
        "cannot reach the token's cluster at {0}; check that a member runs there, and that this machine can reach it"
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
        let digits = text.trim().strip_prefix(TOKEN_PREFIX).ok_or(InvalidToken)?;
        let bytes = Zeroizing::new(hex::decode(digits).map_err(|_| InvalidToken)?);
        let (seed, rest) = bytes.split_first_chunk().ok_or(InvalidToken)?;
        let invitation: Invitation = borsh::from_slice(rest).map_err(|_| InvalidToken)?;
        let members = &invitation.members;
        if !(1..=MEMBER_COUNT_MAX).contains(&members.len())
            || members
                .iter()
                .any(|(address, _)| check_address(address).is_err())
        {
            return Err(InvalidToken);
        }
        Ok(Self {
            seed: Zeroizing::new(*seed),
            invitation,
        })
    }
}

impl ClusterClient {
    /// Creates a token with which a machine can join in a role.
    pub async fn create_token(&self, role: JoinRole) -> Result<JoinToken, ChangeClusterError> {
        let seed = random_seed()?;
        let key = SecretKey::from_seed(&seed).public_key();
        self.change(&Request::AddToken(key, role)).await?;
        let (mut members, mut profiles) = (Vec::new(), Vec::new());
        for known in self.members().await {
            if known.status.is_some()
                && let Ok(Response::Profile(profile)) =
                    self.request(&known.member, &Request::Describe).await
            {
                profiles.push(profile);
            }
            members.push((known.member.peer_address, known.member.key));
        }
        let profile = profiles.into_iter().max_by_key(|profile| {
            profile
                .network
                .as_ref()
                .map(|network| network.validator_key.is_some())
        });
        let profile = profile.ok_or(ChangeClusterError::NoLeader)?;
        Ok(JoinToken {
            seed,
            invitation: Invitation {
                role,
                profile,
                members,
            },
        })
    }

    /// Revokes all join tokens. Members that have joined remain.
    pub async fn revoke_tokens(&self) -> Result<(), ChangeClusterError> {
        self.change(&Request::RevokeTokens).await.map(drop)
    }
}

/// Sends an idempotent request until a leader answers it.
async fn request_leader(
    client: &ClusterClient,
    request: &Request,
) -> Result<Response, ChangeClusterError> {
    let start = Instant::now();
    loop {
        match client.change(request).await {
            Err(ChangeClusterError::NoLeader | ChangeClusterError::Unknown(_))
                if start.elapsed() < JOIN_TIMEOUT =>
            {
                sleep(RETRY_INTERVAL).await;
            }
            result => return result,
        }
    }
}

impl JoinToken {
    /// Returns the text form, which contains the secret.
    pub fn to_text(&self) -> Zeroizing<String> {
        let mut text =
            Zeroizing::new([TOKEN_PREFIX, &Zeroizing::new(hex::encode(*self.seed))].concat());
        text.push_str(&hex::encode(
            borsh::to_vec(&self.invitation).expect("writing to memory cannot fail"),
        ));
        text
    }

    /// Fails unless the cluster would still admit the holder. Changes nothing.
    pub async fn check(&self) -> Result<(), JoinError> {
        request_leader(&self.connect().await?, &Request::Describe).await?;
        Ok(())
    }

    /// Downloads a file from the first member that has it.
    pub async fn download(&self, file: SharedFile, bytes_max: usize) -> Result<String, JoinError> {
        let client = self.connect().await?;
        for member in &client.listed {
            let mut content = Vec::new();
            while content.len() <= bytes_max
                && let Ok(offset) = u32::try_from(content.len())
                && let Ok(Response::Content(part)) =
                    client.request(member, &Request::Read(file, offset)).await
            {
                if part.is_empty() {
                    return String::from_utf8(content)
                        .map_err(|_| ChangeClusterError::unexpected().into());
                }
                content.extend(part);
            }
        }
        Err(ChangeClusterError::Rejected(format!(
            "no member that responds has the file {file:?}; start the one that has"
        ))
        .into())
    }

    /// Joins with these addresses for clients and for other members, and creates its directory.
    pub async fn join(&self, dir: &Path, addresses: MemberAddresses) -> Result<(), JoinError> {
        let client = self.connect().await?;
        let dir = JoiningDir::open(dir)?;
        let member = NewMember {
            client_address: addresses.client,
            peer_address: addresses.peer,
            key: dir.public_key(),
        };
        let Response::Admitted(admission) = request_leader(&client, &Request::Join(member)).await?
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
        Ok(dir.complete(&settings, admission.keeper.map(Zeroizing::new).as_ref())?)
    }

    /// Asks the members in the token for all members. Retries, because they may not know the token yet.
    async fn connect(&self) -> Result<ClusterClient, JoinError> {
        let (tls, members) = (
            Tls::new(&SecretKey::from_seed(&self.seed)),
            &self.invitation.members,
        );
        let start = Instant::now();
        loop {
            let mut is_rejected = false;
            for (address, key) in members {
                match send(&tls, address, &[*key], &Request::Status).await {
                    Ok(Response::Status(status)) if !status.members.is_empty() => {
                        let listed = status
                            .members
                            .into_iter()
                            .map(|entry| entry.member)
                            .collect();
                        return Ok(ClusterClient { listed, tls });
                    }
                    Err(cause) if cause.kind() == ErrorKind::PermissionDenied => is_rejected = true,
                    _ => {}
                }
            }
            if start.elapsed() > LEADER_TIMEOUT {
                let addresses: Vec<&str> = members
                    .iter()
                    .map(|(address, _)| address.as_str())
                    .collect();
                return Err(if is_rejected {
                    JoinError::TokenRejected
                } else {
                    JoinError::Unreachable(addresses.join(", "))
                });
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}
