//! Proof options and AIRs, with their ids and costs.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::Compute;
use winterfell::{BatchingMethod, FieldExtension, ProofOptions};

/// Minimum proven security of an accepted proof in bits, in the list-decoding regime. Too
/// low: a forger who tries for years has a chance. Too high: proofs become longer.
pub const PROVEN_BITS_MIN: u32 = 110;

/// Minimum number of trace rows. Too low: 64 queries give fewer bits of proven security.
/// Too high: short claims have longer proofs without benefit.
pub(super) const ROWS_MIN: usize = 1 << 7;

/// Maximum number of trace rows. Too high: 64 queries over such a large domain give fewer
/// than [`PROVEN_BITS_MIN`] bits. Too low: long claims need several proofs.
pub(super) const ROWS_MAX: usize = 1 << 20;

/// Returns the number of trace rows for this number of used rows.
pub(super) const fn rows_for(used: usize) -> usize {
    let rows = used.next_power_of_two();
    if rows < ROWS_MIN { ROWS_MIN } else { rows }
}

/// AIR of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = false)]
pub enum AirId {
    /// Merkle inclusion of a leaf under a root ([`Inclusion`](super::Inclusion)).
    MerkleInclusion,
    /// Extension of a log by a batch of records ([`Append`](super::append::Append)).
    AppendBatch,
    /// Chain of linked headers between two points ([`Linkage`](super::linkage::Linkage)).
    HeaderLinkage,
    /// Batch of a rollup ([`rollup`](super::rollup)).
    RollupBatch,
}

/// Set of proof options.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = false)]
pub enum OptionsId {
    /// 64 queries, blowup 8, 16 bits of grinding, cubic extension, folding by 8,
    /// remainder of degree 127, linear batching.
    Standard,
}

impl OptionsId {
    pub(super) const fn options(self) -> ProofOptions {
        match self {
            Self::Standard => ProofOptions::new(
                64,
                8,
                16,
                FieldExtension::Cubic,
                8,
                127,
                BatchingMethod::Linear,
                BatchingMethod::Linear,
            ),
        }
    }
}

/// Returns the maximum verification cost in the unit of the ledger (about a nanosecond of
/// one core); it is known before there is a proof. Each value is about twice the measured
/// time for the longest proof of its kind (0.6 ms and 3.3 ms).
pub const fn air_compute(air: AirId, options: OptionsId) -> Compute {
    match (air, options) {
        (AirId::MerkleInclusion, OptionsId::Standard) => Compute::new(1_500_000),
        (AirId::AppendBatch | AirId::HeaderLinkage | AirId::RollupBatch, OptionsId::Standard) => {
            Compute::new(7_000_000)
        }
    }
}
