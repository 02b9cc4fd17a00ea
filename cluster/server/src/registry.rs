//! The [`Registry`]: join tokens and Obelisk members of a cluster, replicated in the log of its database.
//!
//! Invariants:
//! - a worker id of an Obelisk member is assigned once, and is never the number of a Pyramid member;
//! - applying a command is deterministic: the leader puts the current time into the log entry.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_members::{JoinRole, OBELISK_WORKER_ID_MIN, ObeliskMember};
use pyralog_obelisk::WorkerId;
use pyralog_primitives::{PublicKey, TimestampMs};
use pyralog_raft::MemberId;

/// Maximum number of Obelisk members. Too low: less throughput. Too high: each commit writes a long registry.
const OBELISK_COUNT_MAX: usize = 16;
/// Maximum number of valid tokens; a further one replaces the oldest. Too low: tokens expire early. Too high: as above.
const TOKEN_COUNT_MAX: usize = 8;
/// Lowest peer id of a token holder. Member ids are lower.
const GUEST_ID_MIN: u64 = 1 << 32;
/// First byte of a log entry with a change. A partition ignores such entries.
const COMMAND_TAG: u8 = 0x80;

/// Public part of a join token.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct TokenEntry {
    pub(crate) key: PublicKey,
    pub(crate) role: JoinRole,
    pub(crate) expires_at: TimestampMs,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct Registry {
    /// Tokens with their serial numbers, oldest first.
    tokens: Vec<(u32, TokenEntry)>,
    next_token: u32,
    pub(crate) obelisks: Vec<ObeliskMember>,
    /// Number of worker ids that were ever assigned to Obelisk members.
    assigned_count: u16,
}

#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum RegistryCommand {
    AddToken {
        token: TokenEntry,
        now: TimestampMs,
    },
    /// Assigns a new worker id. Only an operator can make room for further members, so a token cannot use up the ids.
    AddObelisk {
        address: String,
    },
    RemoveObelisk {
        number: u16,
    },
    RevokeTokens,
}

/// Result of a change: the worker id that it concerns or 0, or the reason why it was rejected.
pub(crate) type RegistryResult = Result<u16, String>;

impl RegistryCommand {
    pub(crate) fn encode(&self) -> Vec<u8> {
        borsh::to_vec(&(COMMAND_TAG, self)).expect("writing to memory cannot fail")
    }

    /// Decodes a log entry; `None` if it is for the partition.
    pub(crate) fn decode(entry: &[u8]) -> Option<Self> {
        borsh::from_slice(entry.strip_prefix(&[COMMAND_TAG])?).ok()
    }
}

impl Registry {
    pub(crate) fn apply(&mut self, change: RegistryCommand) -> RegistryResult {
        match change {
            RegistryCommand::AddToken { token, now } => {
                self.tokens.retain(|(_, token)| token.expires_at > now);
                if self.tokens.len() == TOKEN_COUNT_MAX {
                    self.tokens.remove(0);
                }
                self.tokens.push((self.next_token, token));
                self.next_token = self.next_token.wrapping_add(1);
                Ok(0)
            }
            RegistryCommand::RevokeTokens => {
                self.tokens.clear();
                Ok(0)
            }
            RegistryCommand::AddObelisk { address } => {
                let number = OBELISK_WORKER_ID_MIN + self.assigned_count;
                if WorkerId::new(number).is_none() {
                    return Err("worker ids for Obelisk members are exhausted: all 512 have been assigned, and none is reused".to_owned());
                }
                if let Some(ObeliskMember { number, .. }) = self
                    .obelisks
                    .iter()
                    .find(|member| member.address == address)
                {
                    return Err(format!(
                        "member {number} has the address {address}; if it has lost its directory, remove it with pyralog cluster remove"
                    ));
                }
                if self.obelisks.len() == OBELISK_COUNT_MAX {
                    return Err(format!(
                        "a cluster has at most {OBELISK_COUNT_MAX} Obelisk members; remove one first"
                    ));
                }
                self.assigned_count += 1;
                self.obelisks.push(ObeliskMember { number, address });
                Ok(number)
            }
            RegistryCommand::RemoveObelisk { number } => {
                let position = self
                    .obelisks
                    .iter()
                    .position(|member| member.number == number);
                let position = position.ok_or_else(|| format!("there is no member {number}"))?;
                Ok(self.obelisks.remove(position).number)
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

    fn add(registry: &mut Registry, address: &str) -> RegistryResult {
        let address = address.to_owned();
        registry.apply(RegistryCommand::AddObelisk { address })
    }

    #[test]
    fn worker_ids_are_never_assigned_again() {
        let mut registry = Registry::default();
        for number in 512..1024 {
            assert_eq!(add(&mut registry, "a:1"), Ok(number));
            assert!(add(&mut registry, "a:1").is_err(), "the address is in use");
            assert_eq!(
                registry.apply(RegistryCommand::RemoveObelisk { number }),
                Ok(number)
            );
        }
        assert!(add(&mut registry, "a:1").is_err());
    }

    #[test]
    fn tokens_expire_and_are_bounded() {
        let mut registry = Registry::default();
        for time in 0..20 {
            let token = TokenEntry {
                key: PublicKey::new([0; 32]),
                role: JoinRole::Obelisk,
                expires_at: TimestampMs::new(time + 100),
            };
            let now = TimestampMs::new(time);
            assert_eq!(
                registry.apply(RegistryCommand::AddToken { token, now }),
                Ok(0)
            );
        }
        let valid_count = |now| registry.valid_tokens(TimestampMs::new(now)).count();
        assert_eq!([20, 118, 119].map(valid_count), [TOKEN_COUNT_MAX, 1, 0]);
    }
}
