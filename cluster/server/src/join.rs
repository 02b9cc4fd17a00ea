//! Admits the holders of [join tokens](pyralog_members::JoinToken).
//!
//! Failure model: each member compares the expiry of a token with its own clock.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use pyralog_members::{
    Admission, JoinError, JoinRole, NewMember, Request, Response, check_address, load_keeper_key,
};
use pyralog_primitives::{PublicKey, TimestampMs};
use pyralog_raft::{MemberId, MembershipError};
use tokio::task::block_in_place;
use tracing::info;

use crate::membership::{Membership, refusal};
use crate::registry::{Registry, RegistryCommand, RegistryResult, TokenEntry};

/// Time for which a token is valid. Too low: it expires while machines are set up. Too high: a leaked
/// token stays usable for long.
const TOKEN_LIFETIME_MS: u64 = 60 * 60 * 1_000;

pub(crate) fn now() -> TimestampMs {
    let since_epoch = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or(Duration::ZERO);
    TimestampMs::new(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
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
        joined.unwrap_or_else(refusal)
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
