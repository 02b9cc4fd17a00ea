//! Statements that this program can prove and verify.
//!
//! The statement ids are those of development networks, and each Groth16 statement names its unsafe
//! development key.

use std::fmt;

use clap::ValueEnum;
use pyralog_prover::DevCircuit;
use pyralog_zk::stark::{AirId, OptionsId, PROVEN_BITS_MIN};
use pyralog_zk::statement::{Statement, StatementId, System};
use serde::{Deserialize, Serialize};

/// Supported statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum KnownStatement {
    /// Two notes are spent and two are created
    ShieldedTransfer,
    /// A committed amount lies between two bounds
    SealedBid,
    /// More than two thirds of at most four validators signed a block
    QuorumOfFour,
    /// A leaf is at an index of a Merkle tree
    MerkleInclusion,
    /// Appending records changes the head of a log to another head
    AppendBatch,
    /// A chain of headers connects two points of a chain
    HeaderLinkage,
}

/// Circuit for which a ceremony can be held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum CeremonyCircuit {
    ShieldedTransfer,
    SealedBid,
    RollupBatch,
    ColumnRange,
}

impl CeremonyCircuit {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::ShieldedTransfer => KnownStatement::ShieldedTransfer.name(),
            Self::SealedBid => KnownStatement::SealedBid.name(),
            Self::RollupBatch => "rollup-batch",
            Self::ColumnRange => "column-range",
        }
    }

    /// Returns the development circuit with the same constraints.
    pub(crate) const fn development(self) -> DevCircuit {
        match self {
            Self::ShieldedTransfer => DevCircuit::Transfer,
            Self::SealedBid => DevCircuit::SealedBid,
            Self::RollupBatch => DevCircuit::RollupBatch,
            Self::ColumnRange => DevCircuit::ColumnRange,
        }
    }
}

/// Proof system of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProofSystem {
    /// Groth16 with this circuit, and its number of public inputs.
    Groth16(DevCircuit, u16),
    /// STARK with these constraints (AIR).
    Stark(AirId),
}

impl KnownStatement {
    pub(crate) const ALL: [Self; 6] = [
        Self::ShieldedTransfer,
        Self::SealedBid,
        Self::QuorumOfFour,
        Self::MerkleInclusion,
        Self::AppendBatch,
        Self::HeaderLinkage,
    ];

    /// Returns the statement id: the position in the list, from 1.
    pub(crate) const fn id(self) -> StatementId {
        StatementId::new(self as u32 + 1)
    }

    /// Returns the statement with an id.
    pub(crate) fn from_id(id: StatementId) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.id() == id)
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::ShieldedTransfer => "shielded-transfer",
            Self::SealedBid => "sealed-bid",
            Self::QuorumOfFour => "quorum-of-four",
            Self::MerkleInclusion => "merkle-inclusion",
            Self::AppendBatch => "append-batch",
            Self::HeaderLinkage => "header-linkage",
        }
    }

    /// Returns the proof system, with the number of public inputs of a circuit.
    pub(crate) const fn proof_system(self) -> ProofSystem {
        match self {
            Self::ShieldedTransfer => ProofSystem::Groth16(DevCircuit::Transfer, 7),
            Self::SealedBid => ProofSystem::Groth16(DevCircuit::SealedBid, 4),
            Self::QuorumOfFour => ProofSystem::Groth16(DevCircuit::QuorumOfFour, 2),
            Self::MerkleInclusion => ProofSystem::Stark(AirId::MerkleInclusion),
            Self::AppendBatch => ProofSystem::Stark(AirId::AppendBatch),
            Self::HeaderLinkage => ProofSystem::Stark(AirId::HeaderLinkage),
        }
    }

    /// Returns the circuit of a Groth16 statement.
    pub(crate) const fn circuit(self) -> Option<DevCircuit> {
        match self.proof_system() {
            ProofSystem::Groth16(circuit, _) => Some(circuit),
            ProofSystem::Stark(_) => None,
        }
    }

    /// Returns the statement as development networks register it.
    pub(crate) fn statement(self) -> Statement {
        let system = match self.proof_system() {
            ProofSystem::Groth16(circuit, inputs) => {
                let key = circuit.expected_hashes().key;
                System::Groth16 { key, inputs }
            }
            ProofSystem::Stark(air) => {
                let options = OptionsId::Standard;
                System::Stark { air, options }
            }
        };
        Statement::new(self.id(), system)
    }

    /// Returns what a proof of the statement shows.
    pub(crate) const fn description(self) -> &'static str {
        match self {
            Self::ShieldedTransfer => "two notes are spent and two of the same total are created",
            Self::SealedBid => "the committed amount lies between the two bounds",
            Self::QuorumOfFour => "more than two thirds of the voting power signed the block",
            Self::MerkleInclusion => "the leaf is at that index of the tree with the root",
            Self::AppendBatch => "appended records change the log head 'from' to 'to'",
            Self::HeaderLinkage => "linked headers connect the point 'from' to 'to'",
        }
    }

    /// Returns the security level in bits.
    pub(crate) fn security_level(self) -> String {
        match self.proof_system() {
            ProofSystem::Groth16(..) => {
                "about 100 to 110 (pairing of BN254); none against a quantum computer".to_owned()
            }
            ProofSystem::Stark(_) => format!(
                "at least {PROVEN_BITS_MIN} proven (hashes); about 85 against a quantum computer"
            ),
        }
    }

    /// Returns which inputs a proof hides.
    pub(crate) const fn hidden_inputs(self) -> &'static str {
        match self {
            Self::ShieldedTransfer => "notes spent, owners, amounts, recipients",
            Self::SealedBid => "amount, blinding, bidder",
            Self::QuorumOfFour => "signers; the validator set is public",
            Self::MerkleInclusion | Self::AppendBatch | Self::HeaderLinkage => {
                "nothing: not zero-knowledge"
            }
        }
    }

    /// Returns what a proof does not show, so the verifier must check it: one item per
    /// line.
    pub(crate) const fn not_proved(self) -> &'static [&'static str] {
        match self {
            Self::ShieldedTransfer => &[
                "the root is one of the pool's, and the network is yours",
                "the nullifiers are distinct and were never used",
            ],
            Self::SealedBid => &[
                "the bid was committed in time, by an eligible bidder",
                "the bounds and the purpose ('shown') are the ones you expect",
            ],
            Self::QuorumOfFour => &[
                "these members are the validator set at that height",
                "each owns its key and did not double-sign",
            ],
            Self::MerkleInclusion => &["the root is one that you trust"],
            Self::AppendBatch => &[
                "'from' is the complete earlier state of the log",
                "the records are authorized and available",
            ],
            Self::HeaderLinkage => &[
                "both points are on the chain: verify certificates",
                "the validator set is the right one",
            ],
        }
    }
}

impl fmt::Display for KnownStatement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_statement_is_found_by_its_id() {
        for known in KnownStatement::ALL {
            assert_eq!(KnownStatement::from_id(known.id()), Some(known));
        }
        assert_eq!(KnownStatement::from_id(StatementId::new(0)), None);
        assert_eq!(KnownStatement::from_id(StatementId::new(7)), None);
    }

    #[test]
    fn statement_has_the_same_name_everywhere() {
        for known in KnownStatement::ALL {
            let value = known.to_possible_value().unwrap();
            assert_eq!(value.get_name(), known.name());
            assert_eq!(serde_json::json!(known), known.name());
        }
    }
}
