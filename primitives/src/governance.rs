//! Governance proposals and votes.

use std::fmt;
use std::str::FromStr;

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::action::Name;
use crate::amount::Amount;
use crate::codec::List;
use crate::keys::Address;
use crate::label::Label;
use crate::numbers::{Height, ParameterValue, ProposalId, RulesVersion, VotingPower};
use crate::schema::{self, json_schema_as};
use crate::staking::Registration;
use crate::text::{excerpt, json_as_text};
use crate::zk::{Relation, StatementId};

/// Title of a proposal. It has room for a URL.
pub type Title = Label<200>;

/// Action of governance. New variants are appended at the end.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum GovernanceAction {
    /// Submits a proposal, pays its deposit, and starts its voting period.
    SubmitProposal {
        /// The title.
        title: Title,
        /// Change that takes effect if the proposal passes.
        content: Box<ProposalContent>,
    },
    /// Casts a vote, or replaces the sender's earlier one.
    Vote {
        /// The proposal.
        proposal: ProposalId,
        /// The vote.
        option: VoteOption,
    },
}

/// Change that a proposal makes. New variants are appended at the end.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ProposalContent {
    /// Changes nothing; records the opinion of the voters.
    Text,
    /// Sets a parameter.
    SetParameter {
        /// Key of the parameter in the genesis document.
        name: Name,
        /// New value in the smallest unit of the parameter.
        value: ParameterValue,
    },
    /// Pays tokens from the treasury. A consortium without fees issues them, as a quota for state.
    TreasurySpend {
        /// The recipient.
        to: Address,
        /// The amount.
        amount: Amount,
    },
    /// Schedules an upgrade. It replaces one that is scheduled already.
    Upgrade(Upgrade),
    /// Cancels the scheduled upgrade.
    CancelUpgrade,
    /// Adds a member to a consortium.
    AddMember {
        /// Name, consensus key and operator.
        registration: Registration,
        /// Voting power.
        power: VotingPower,
    },
    /// Removes a member from a consortium.
    RemoveMember {
        /// The member.
        validator: Address,
    },
    /// Gives the voting power of a member to another key: a new key of the same organisation, or
    /// another organisation.
    ReplaceMember {
        /// The member that leaves.
        validator: Address,
        /// Name, consensus key and operator of the member that joins.
        registration: Registration,
    },
    /// Adds a statement to the registry, so that actions can carry proofs of it.
    RegisterStatement {
        /// Unused id.
        statement: StatementId,
        /// Relation that the statement proves.
        relation: Relation,
    },
    /// Changes the consensus from a height on.
    ChangeConsensus {
        /// First height of the new consensus.
        height: Height,
        /// Kind of consensus, as in the genesis document.
        kind: Name,
        /// Parameters that differ from their defaults.
        parameters: List<ConsensusParameter, CONSENSUS_PARAMETER_COUNT_MAX>,
    },
    /// Cancels the scheduled change of the consensus.
    CancelConsensusChange,
}

/// Maximum number of parameters of a consensus; more than any kind has.
pub const CONSENSUS_PARAMETER_COUNT_MAX: usize = 16;

/// Parameter of a consensus in a proposal.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct ConsensusParameter {
    /// Key of the parameter in the genesis document.
    pub name: Name,
    /// Value in the smallest unit of the parameter.
    pub value: ParameterValue,
}

/// Minimum release of the node and version of the rules, from a height on.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct Upgrade {
    /// The release.
    pub release: Release,
    /// First height that older releases do not execute.
    pub height: Height,
    /// Version of the rules: the one in force, or the next.
    pub rules_version: RulesVersion,
}

/// Version number of a release, such as `1.4.0`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct Release {
    major: u16,
    minor: u16,
    patch: u16,
}

/// Error for a text that is not the version number of a release.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0} is not a version number; write three numbers, such as 1.4.0")]
pub struct ReleaseError(String);

impl FromStr for Release {
    type Err = ReleaseError;

    fn from_str(text: &str) -> Result<Self, ReleaseError> {
        let mut numbers = text.split('.').map(|part| part.parse().ok());
        let mut next = || numbers.next().flatten();
        let mut parse = || {
            Some(Self {
                major: next()?,
                minor: next()?,
                patch: next()?,
            })
        };
        // The comparison rejects signs, leading zeros and further parts.
        let release = parse().filter(|release| release.to_string() == text);
        release.ok_or_else(|| ReleaseError(excerpt(text)))
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

json_as_text!(Release);
json_schema_as!(
    Release,
    schema::string(r"(0|[1-9][0-9]{0,4})(\.(0|[1-9][0-9]{0,4})){2}", "release")
);

/// Vote on a proposal.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum VoteOption {
    /// For the proposal.
    Yes,
    /// Against the proposal.
    No,
    /// Counts only toward the quorum.
    Abstain,
    /// Against the proposal, and for burning its deposit.
    Veto,
}

impl VoteOption {
    /// All options, in the order of their encoding.
    pub const ALL: [Self; 4] = [Self::Yes, Self::No, Self::Abstain, Self::Veto];

    /// Returns the name, as in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Yes => "yes",
            Self::No => "no",
            Self::Abstain => "abstain",
            Self::Veto => "veto",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_compare_by_number_and_have_one_spelling() {
        let release = |text: &str| text.parse::<Release>();
        assert!(release("0.10.0").unwrap() > release("0.9.12").unwrap());
        for bad in [
            "",
            "1",
            "1.2",
            "1.2.3.4",
            "v1.2.3",
            "1.02.3",
            "+1.2.3",
            "1.2.70000",
        ] {
            assert!(release(bad).is_err(), "{bad}");
        }
    }
}
