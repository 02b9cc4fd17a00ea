//! Statements that may be proved.
//!
//! A statement is an id with all parameters that decide whether a proof is accepted: the proof
//! system, the hash of the verifying key or the name of the AIR with its options, and the maximum
//! length and verification cost of a proof. Length and cost are known before the proof is read. The
//! chain has the registry of a network's statements.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::codec::Canonical;
pub use pyralog_primitives::zk::StatementId;
use pyralog_primitives::{ByteCount, Compute, Domain, Hash};

use crate::groth16::{KeyHash, PROOF_BYTES, verify_compute};
use crate::stark::{AIR_PROOF_BYTES_MAX, AirId, OptionsId, air_compute};

/// Maximum number of statements. Too high: the registry becomes a burden for new nodes.
/// Too low: the network runs out of statements.
pub const STATEMENT_COUNT_MAX: usize = 1024;

/// Proof system of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum System {
    /// Groth16 over BN254: hides the witness, needs a trusted setup, is broken by a
    /// quantum computer.
    Groth16 {
        /// Hash of the verifying key.
        key: KeyHash,
        /// Number of public inputs. Decoding the key checks it, see
        /// [`VerifyingKey::decode`](crate::groth16::VerifyingKey::decode).
        inputs: u16,
    },
    /// STARK by Winterfell: needs no setup, rests only on hashes. It is *not*
    /// zero-knowledge: a proof may leak the witness.
    Stark {
        /// AIR with the constraints.
        air: AirId,
        /// Required proof options.
        options: OptionsId,
    },
}

impl System {
    /// Returns the maximum verification cost of a proof.
    pub fn compute(self) -> Compute {
        match self {
            Self::Groth16 { inputs, .. } => verify_compute(usize::from(inputs)),
            Self::Stark { air, options } => air_compute(air, options),
        }
    }

    /// Returns the maximum length of a proof in bytes.
    pub const fn proof_bytes_max(self) -> usize {
        match self {
            Self::Groth16 { .. } => PROOF_BYTES,
            Self::Stark { .. } => AIR_PROOF_BYTES_MAX,
        }
    }
}

/// Entry of the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Statement {
    /// Id of the statement.
    pub id: StatementId,
    /// Proof system.
    pub system: System,
    /// Maximum length of a proof; longer proofs are not read.
    pub proof_bytes_max: ByteCount,
    /// Maximum verification cost; more expensive proofs are not read.
    pub compute_max: Compute,
}

impl Canonical for Statement {
    const ENCODED_BYTES_MAX: usize = 4 + 1 + 32 + 2 + 8 + 8;
}

/// Reason why a proof is not admitted to verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdmissionError {
    /// The proof is too long. The sender is at fault.
    #[error("the proof has {found} bytes, the statement allows {max}")]
    TooLong {
        /// Length of the proof.
        found: usize,
        /// Maximum length.
        max: ByteCount,
    },
    /// The cost exceeds the limit of the statement. No registry contains such a
    /// statement, so its source is at fault.
    #[error("verifying the proof costs {needed}, the statement allows {allowed}")]
    Compute {
        /// Verification cost.
        needed: Compute,
        /// Cost limit of the statement.
        allowed: Compute,
    },
    /// The cost exceeds the remaining budget. The caller must wait or raise the budget.
    #[error("insufficient budget: verifying the proof costs {needed}, {left} are left")]
    Budget {
        /// Verification cost.
        needed: Compute,
        /// Remaining budget of the caller.
        left: Compute,
    },
}

impl Statement {
    /// Creates a statement with the limits of its proof system.
    pub fn new(id: StatementId, system: System) -> Self {
        Self {
            id,
            system,
            proof_bytes_max: ByteCount::new(system.proof_bytes_max() as u64),
            compute_max: system.compute(),
        }
    }

    /// Returns the hash of the statement, which networks can compare.
    pub fn hash(&self) -> Hash {
        Domain::Statement.hash_encoded(self)
    }

    /// Returns the maximum verification cost; it is known before there is a proof.
    pub fn compute(&self) -> Compute {
        self.system.compute()
    }

    /// Admits a proof of this length if its verification fits into the remaining budget
    /// `left`. Returns the cost.
    pub fn admit(&self, proof_bytes: usize, left: Compute) -> Result<Compute, AdmissionError> {
        let (found, max) = (proof_bytes, self.proof_bytes_max);
        if found as u64 > max.get() {
            return Err(AdmissionError::TooLong { found, max });
        }
        let (needed, allowed) = (self.compute(), self.compute_max);
        if needed > allowed {
            return Err(AdmissionError::Compute { needed, allowed });
        }
        if needed > left {
            return Err(AdmissionError::Budget { needed, left });
        }
        Ok(needed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENOUGH: Compute = Compute::new(u64::MAX);

    fn statement(id: u32) -> Statement {
        Statement {
            id: StatementId::new(id),
            system: System::Groth16 {
                key: KeyHash::new(Hash::new([7; 32])),
                inputs: 3,
            },
            proof_bytes_max: ByteCount::new(128),
            compute_max: ENOUGH,
        }
    }

    #[test]
    fn proof_is_admitted_by_length_and_budget() {
        let statement = statement(1);
        let needed = statement.compute();
        assert_eq!(statement.admit(128, needed), Ok(needed));
        let (found, max) = (129, ByteCount::new(128));
        let refused = statement.admit(found, needed);
        assert_eq!(refused, Err(AdmissionError::TooLong { found, max }));
        let left = Compute::new(needed.get() - 1);
        let refused = statement.admit(128, left);
        assert_eq!(refused, Err(AdmissionError::Budget { needed, left }));
        let (compute_max, allowed) = (left, left);
        let unregistered = Statement {
            compute_max,
            ..statement
        };
        let refused = unregistered.admit(128, ENOUGH);
        assert_eq!(refused, Err(AdmissionError::Compute { needed, allowed }));
    }

    #[test]
    fn statement_encoding_round_trips_and_hash_covers_all_fields() {
        let one = statement(1);
        assert_eq!(Statement::decode(&one.encode()).as_ref(), Ok(&one));
        let stark = Statement {
            system: System::Stark {
                air: AirId::MerkleInclusion,
                options: OptionsId::Standard,
            },
            ..one
        };
        assert_eq!(Statement::decode(&stark.encode()).as_ref(), Ok(&stark));
        let other = Statement {
            compute_max: Compute::new(1),
            ..one
        };
        let others = [AirId::AppendBatch, AirId::HeaderLinkage].map(|air| {
            let options = OptionsId::Standard;
            let system = System::Stark { air, options };
            Statement { system, ..one }
        });
        let all = [[one, stark], [other, statement(2)], others];
        let hashes: Vec<Hash> = all.iter().flatten().map(Statement::hash).collect();
        for (index, hash) in hashes.iter().enumerate() {
            assert!(!hashes[..index].contains(hash));
        }
        let longest = one.encode().len();
        assert_eq!(longest, Statement::ENCODED_BYTES_MAX);
    }
}
