//! Network parameters: limits and fees of blocks and transactions.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::{
    Amount, BlockCount, ByteCount, Compute, Domain, DurationMs, ParametersHash, RulesVersion,
};
use schemars::JsonSchema;

use crate::collector::ErrorCollector;
use crate::errors::GenesisErrors;
use crate::limits::PARAMETER_LIMITS;
use crate::membership::{Membership, MembershipParameters};
use crate::rules;

/// Maximum size of a block besides its transactions: header, certificate and attestations of a full
/// validator set, evidence, and list lengths.
pub const BLOCK_OVERHEAD_BYTES: ByteCount = ByteCount::new(40 * 1024);

/// Parameters of a network. Those of a [`crate::Genesis`] are valid; check others with
/// [`Parameters::check`].
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    serde::Serialize,
    JsonSchema,
)]
pub struct Parameters {
    /// Maximum size of an encoded block.
    pub block_bytes_max: ByteCount,
    /// Maximum size of an encoded transaction.
    pub transaction_bytes_max: ByteCount,
    /// Maximum compute of all transactions in a block.
    pub block_compute_max: Compute,
    /// Price of a byte and of a compute unit in the first block.
    pub base_fee_initial: Amount,
    /// Minimum of this price.
    pub base_fee_min: Amount,
    /// Maximum distance of a transaction's `valid_until` from the current height.
    pub transaction_lifetime_blocks_max: BlockCount,
    /// Maximum time that a proposal may be ahead of a validator's clock.
    pub time_drift_max: DurationMs,
    /// Maximum age of evidence.
    pub evidence_age_blocks_max: BlockCount,
    /// Unbonding period of withdrawn stake.
    pub unbonding_blocks: BlockCount,
    /// Time for which light clients trust a validator set.
    pub trusting_period: DurationMs,
    /// Deposit for each key of the state.
    pub state_deposit: Amount,
    /// Deposit for each byte of the state.
    pub state_byte_deposit: Amount,
    /// Version of the execution rules.
    pub rules_version: RulesVersion,
}

impl Parameters {
    /// Returns the hash committed to by block headers.
    pub fn hash(&self) -> ParametersHash {
        ParametersHash::new(Domain::Parameters.hash_encoded(self))
    }

    /// Returns the minimum time for which evidence is valid: the unbonding time, or without staking one and a half
    /// trusting periods. So there is time to report an attack on a light client.
    pub fn evidence_period(&self, membership: Option<&Membership>) -> DurationMs {
        match membership.map(|membership| &membership.parameters) {
            Some(MembershipParameters::Stake(stake)) => stake.unbonding_time,
            _ => DurationMs::new(self.trusting_period.get() / 2 * 3),
        }
    }

    /// Checks that the parameters are within their limits and consistent with each other.
    pub fn check(&self) -> Result<(), GenesisErrors> {
        let mut report = ErrorCollector::without_lines();
        rules::check_parameters(&self.numbers().map(Some), &mut report);
        report.finish()
    }

    /// Returns the values in the order of the limits table.
    pub(crate) fn numbers(&self) -> [u128; PARAMETER_LIMITS.len()] {
        [
            self.block_bytes_max.get().into(),
            self.transaction_bytes_max.get().into(),
            self.block_compute_max.get().into(),
            self.base_fee_initial.get(),
            self.base_fee_min.get(),
            self.transaction_lifetime_blocks_max.get().into(),
            self.time_drift_max.get().into(),
            self.evidence_age_blocks_max.get().into(),
            self.unbonding_blocks.get().into(),
            self.trusting_period.get().into(),
            self.state_deposit.get(),
            self.state_byte_deposit.get(),
            self.rules_version.get().into(),
        ]
    }

    /// Inverse of [`Self::numbers`], for values within their limits.
    pub(crate) fn from_numbers(numbers: [u128; PARAMETER_LIMITS.len()]) -> Self {
        let [
            block,
            transaction,
            compute,
            initial,
            min,
            lifetime,
            drift,
            age,
            unbonding,
            trusting,
            per_key,
            per_byte,
            version,
        ] = numbers;
        Self {
            block_bytes_max: ByteCount::new(within_u64(block)),
            transaction_bytes_max: ByteCount::new(within_u64(transaction)),
            block_compute_max: Compute::new(within_u64(compute)),
            base_fee_initial: Amount::new(initial),
            base_fee_min: Amount::new(min),
            transaction_lifetime_blocks_max: BlockCount::new(within_u64(lifetime)),
            time_drift_max: DurationMs::new(within_u64(drift)),
            evidence_age_blocks_max: BlockCount::new(within_u64(age)),
            unbonding_blocks: BlockCount::new(within_u64(unbonding)),
            trusting_period: DurationMs::new(within_u64(trusting)),
            state_deposit: Amount::new(per_key),
            state_byte_deposit: Amount::new(per_byte),
            rules_version: RulesVersion::new(version.try_into().expect("it is within its limit")),
        }
    }
}

impl Default for Parameters {
    fn default() -> Self {
        Self::from_numbers(PARAMETER_LIMITS.map(|limit| limit.default_number()))
    }
}

/// Converts a number that passed its limit check.
pub(crate) fn within_u64(number: u128) -> u64 {
    u64::try_from(number).expect("every limit of a 64-bit number is far below 2^64")
}
