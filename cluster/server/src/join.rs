//! Admits the holders of [join tokens](pyralog_members::JoinToken).
//!
//! Failure model: each member compares the expiry of a token with its own clock.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use pyralog_members::{
    Admission, JoinError, JoinRole, NewMember, Profile, Request, Response, SERVICE_BYTES_MAX,
    SharedFile, load_keeper_key,
};
use pyralog_primitives::{PublicKey, TimestampMs};
use pyralog_raft::{MemberId, MembershipError};
use tokio::task::block_in_place;
use tracing::info;

use crate::membership::{Membership, refusal};
use crate::registry::{Registry, RegistryCommand, RegistryResult, TOKEN_USED, TokenEntry};

/// Time for which a token is valid. Too low: it expires while machines are set up. Too high: a leaked
/// token stays usable for long.
const TOKEN_LIFETIME_MS: u64 = 60 * 60 * 1_000;

/// Node of a member, as far as those that join need to know it.
#[derive(Default)]
pub struct MemberNode {
    /// Parts that it runs.
    pub profile: Profile,
    /// Its genesis document.
    pub genesis: Option<String>,
    /// Encrypted key file of its validator.
    pub validator_key: Option<String>,
    /// Whether it can sign for a validator.
    pub can_sign: bool,
}

impl MemberNode {
    /// Returns the roles that decide in which groups the member votes.
    pub(crate) const fn roles(&self) -> &'static str {
        match (self.profile.network.is_some(), self.profile.has_database) {
            (true, true) => "network,pyramid",
            (true, false) => "network",
            (false, true) => "pyramid",
            (false, false) => "obelisk",
        }
    }

    fn read(&self, file: SharedFile, offset: u32) -> Response {
        let content = match file {
            SharedFile::Genesis => &self.genesis,
            SharedFile::ValidatorKey => &self.validator_key,
        };
        match content
            .as_ref()
            .and_then(|content| content.as_bytes().get(offset as usize..))
        {
            Some(rest) => Response::Content(rest[..rest.len().min(SERVICE_BYTES_MAX / 2)].to_vec()),
            None => Response::Failed("the member does not have this".to_owned()),
        }
    }
}

pub(crate) fn now() -> TimestampMs {
    let since_epoch = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or(Duration::ZERO);
    TimestampMs::new(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
}

impl Membership {
    pub(crate) fn registry(&self) -> Registry {
        self.registry.read(Registry::clone)
    }

    /// Replicates a change.
    pub(crate) async fn change_registry(
        &self,
        change: RegistryCommand,
    ) -> Result<(), MembershipError> {
        let reply = self
            .global
            .propose(borsh::to_vec(&change).expect("writing to memory cannot fail"))
            .await;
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
            holder: None,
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
        let is_current =
            async || self.leads_cluster().await && self.global.wait_for_read().await.is_ok();
        if !matches!(request, Request::Status | Request::Read(..)) && !is_current().await {
            return Response::NotLeader;
        }
        let registry = self.registry();
        let token = registry.valid_tokens(now()).find(|(id, _)| *id == guest);
        let Some((
            _,
            &TokenEntry {
                role, key, holder, ..
            },
        )) = token
        else {
            return Response::Failed(JoinError::TokenRejected.to_string());
        };
        let joined = match (request, role) {
            (Request::Status, _) => return Response::Status(self.status().await),
            (Request::Join(member), _) => self.admit(key, role, member).await,
            _ if holder.is_some() => return Response::Failed(TOKEN_USED.to_owned()),
            (Request::Describe, _) => return Response::Profile(self.node.profile.clone()),
            (Request::Read(file, offset), JoinRole::Replica) => {
                return self.node.read(file, offset);
            }

            _ => {
                return Response::Failed(format!(
                    "the join token is for {role} members only; create another one with pyralog cluster token"
                ));
            }
        };
        joined.unwrap_or_else(refusal)
    }

    async fn admit(
        &self,
        key: PublicKey,
        role: JoinRole,
        new: NewMember,
    ) -> Result<Response, MembershipError> {
        self.change_registry(RegistryCommand::UseToken {
            key,
            holder: new.key,
        })
        .await?;
        let keeper = block_in_place(|| load_keeper_key(&self.dir.path));
        let keeper = keeper.map_err(|error| MembershipError::Rejected(error.to_string()))?;
        let status = self.global.status();
        match status
            .members
            .iter()
            .find(|(_, member)| member.key() == new.key)
        {
            None => self.add(new).await?,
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
            cluster: self.dir.settings.id,
            members: members.map(|entry| entry.member).collect(),
            keeper: (role == JoinRole::Replica).then(|| *keeper.to_seed()),
        }))
    }
}
