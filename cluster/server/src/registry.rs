//! The [`Registry`]: state of the group `global`, with the join tokens and the roles of the members.
//!
//! Invariant: applying a command is deterministic: the leader puts the current time into the log entry.

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_members::JoinRole;
use pyralog_primitives::{PublicKey, TimestampMs};
use pyralog_raft::MemberId;

use crate::small_machine::SmallState;

/// Maximum number of valid tokens; a further one replaces the oldest. Too low: tokens expire early. Too high: more keys can connect.
const TOKEN_COUNT_MAX: usize = 8;
/// Lowest peer id of a token holder. Member ids are lower.
const GUEST_ID_MIN: u64 = 1 << 32;

pub(crate) const TOKEN_USED: &str =
    "another machine has used the join token; create a new one with pyralog cluster token";

/// Public part of a join token.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct TokenEntry {
    pub(crate) key: PublicKey,
    pub(crate) role: JoinRole,
    pub(crate) expires_at: TimestampMs,
    /// Key of the machine that has used the token.
    pub(crate) holder: Option<PublicKey>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct Registry {
    /// Tokens with their serial numbers, oldest first.
    tokens: Vec<(u32, TokenEntry)>,
    next_token: u32,
    /// Keys of the members that have only the role `obelisk`.
    pub(crate) obelisks: BTreeSet<PublicKey>,
    /// Members that must leave all groups, or have left them.
    pub(crate) removed: BTreeSet<u16>,
}

#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum RegistryCommand {
    AddToken {
        token: TokenEntry,
        now: TimestampMs,
    },
    RevokeTokens,
    /// Binds the token with a key to one machine, which may repeat its request.
    UseToken {
        key: PublicKey,
        holder: PublicKey,
    },
    RemoveMember {
        number: u16,
    },
}

/// Result of a change: the reason if it was rejected.
pub(crate) type RegistryResult = Result<(), String>;

impl SmallState for Registry {
    type Reply = RegistryResult;

    fn apply(&mut self, command: &[u8]) -> RegistryResult {
        self.change(
            borsh::from_slice(command)
                .map_err(|_| "the change is unknown; use the same version everywhere")?,
        )
    }
}

impl Registry {
    fn change(&mut self, change: RegistryCommand) -> RegistryResult {
        match change {
            RegistryCommand::AddToken { token, now } => {
                self.tokens.retain(|(_, token)| token.expires_at > now);
                if self.tokens.len() == TOKEN_COUNT_MAX {
                    self.tokens.remove(0);
                }
                self.tokens.push((self.next_token, token));
                self.next_token = self.next_token.wrapping_add(1);
                Ok(())
            }
            RegistryCommand::RemoveMember { number } => {
                self.removed.insert(number);
                Ok(())
            }
            RegistryCommand::UseToken { key, holder } => {
                let token = self.tokens.iter_mut().find(|(_, token)| token.key == key);
                let (_, token) = token.ok_or(TOKEN_USED)?;
                if *token.holder.get_or_insert(holder) != holder {
                    return Err(TOKEN_USED.to_owned());
                }
                if token.role == JoinRole::Obelisk {
                    self.obelisks.insert(holder);
                }
                Ok(())
            }
            RegistryCommand::RevokeTokens => {
                self.tokens.clear();
                Ok(())
            }
        }
    }

    /// Returns the tokens that have not expired, each with the id under which its holder connects.
    pub(crate) fn valid_tokens(
        &self,
        now: TimestampMs,
    ) -> impl Iterator<Item = (MemberId, &TokenEntry)> {
        let tokens = self
            .tokens
            .iter()
            .filter(move |(_, token)| token.expires_at > now);
        tokens.map(|(serial, token)| (MemberId::new(GUEST_ID_MIN + u64::from(*serial)), token))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_expire_and_are_bounded() {
        let mut registry = Registry::default();
        for time in 0..20 {
            let token = TokenEntry {
                key: PublicKey::new([0; 32]),
                role: JoinRole::Obelisk,
                expires_at: TimestampMs::new(time + 100),
                holder: None,
            };
            let now = TimestampMs::new(time);
            assert_eq!(
                registry.change(RegistryCommand::AddToken { token, now }),
                Ok(())
            );
        }
        let valid_count = |now| registry.valid_tokens(TimestampMs::new(now)).count();
        assert_eq!([20, 118, 119].map(valid_count), [TOKEN_COUNT_MAX, 1, 0]);
    }
}
