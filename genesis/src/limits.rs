//! Table with the limits and default of every number in a document.
//!
//! The comment of each row explains the limits. Parsing, validation, the comments of a
//! new document and the tables of the specification use these rows.

use pyralog_primitives::attestation::QuorumLink;
use pyralog_primitives::block::Header;
use pyralog_primitives::block::{
    BLOCK_BYTES_MAX as BLOCK_BYTES_ANYWHERE, BLOCK_EVIDENCE_COUNT_MAX,
};
use pyralog_primitives::certificate::{Certificate, UNFINALIZED_COUNT_MAX};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::transaction::TRANSACTION_BYTES_MAX as TRANSACTION_BYTES_ANYWHERE;
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::{Amount, RulesVersion};

use crate::parameters::BLOCK_OVERHEAD_BYTES;
use crate::problem::Problem;
use crate::quantity::{DAY, Quantity, SECOND, Unit};

const KIB: u128 = 1024;
const MIB: u128 = 1024 * KIB;

/// Number in a document: its key, limits and default.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Limit {
    pub(crate) key: &'static str,
    pub(crate) unit: Unit,
    min: u128,
    default: u128,
    max: u128,
    /// Description for the comment in a new document.
    pub(crate) description: &'static str,
}

impl Limit {
    pub(crate) const fn new(
        key: &'static str,
        unit: Unit,
        [min, default, max]: [u128; 3],
        description: &'static str,
    ) -> Self {
        assert!(min <= default && default <= max);
        Self {
            key,
            unit,
            min,
            default,
            max,
            description,
        }
    }

    pub(crate) fn check(&self, number: u128) -> Result<(), Problem> {
        if number < self.min {
            Err(Problem::BelowMin { min: self.min() })
        } else if number > self.max {
            Err(Problem::AboveMax { max: self.max() })
        } else {
            Ok(())
        }
    }

    pub(crate) const fn min(&self) -> Quantity {
        Quantity::new(self.min, self.unit)
    }

    pub(crate) const fn max(&self) -> Quantity {
        Quantity::new(self.max, self.unit)
    }

    pub(crate) const fn default(&self) -> Quantity {
        Quantity::new(self.default, self.unit)
    }

    pub(crate) const fn default_number(&self) -> u128 {
        self.default
    }
}

/// Too low: a transaction of maximum size does not fit beside the largest certificate.
/// Too high, above the codec limit: no node can decode the block.
const BLOCK_BYTES_MAX: Limit = Limit::new(
    "block_bytes_max",
    Unit::Bytes,
    [128 * KIB, 2 * MIB, 16 * MIB],
    "Maximum size of an encoded block",
);

/// Too low: a batch of transfers does not fit (the default also fits one value of maximum
/// size). Too high, above the codec limit: no node can decode the transaction.
const TRANSACTION_BYTES_MAX: Limit = Limit::new(
    "transaction_bytes_max",
    Unit::Bytes,
    [KIB, 128 * KIB, 256 * KIB],
    "Maximum size of an encoded transaction",
);

/// Too low: no useful transaction fits a block. Too high: executing a block takes longer
/// than a voting round.
const BLOCK_COMPUTE_MAX: Limit = Limit::new(
    "block_compute_max",
    Unit::Plain,
    [1_000_000, 50_000_000, 10_000_000_000],
    "Maximum compute units of all transactions in a block",
);

/// Range of base fees. Below eight units: an eighth rounds to zero, so the fee never
/// changes. Above one token: a typing error makes the network unusable.
const BASE_FEE_RANGE: (u128, u128) = (8, 1_000_000_000);

const BASE_FEE_INITIAL: Limit = Limit::new(
    "base_fee_initial",
    Unit::Plain,
    [BASE_FEE_RANGE.0, 100, BASE_FEE_RANGE.1],
    "Base fee per byte and per compute unit in the first block, in smallest units",
);

const BASE_FEE_MIN: Limit = Limit::new(
    "base_fee_min",
    Unit::Plain,
    [BASE_FEE_RANGE.0, 10, BASE_FEE_RANGE.1],
    "Minimum base fee, in smallest units",
);

/// Too low: transactions of slow clients expire before they reach a block. Too high:
/// mempools hold transactions that their senders have abandoned.
const TRANSACTION_LIFETIME_BLOCKS_MAX: Limit = Limit::new(
    "transaction_lifetime_blocks_max",
    Unit::Plain,
    [10, 1_000, 100_000],
    "Maximum distance of a transaction's expiry height from the current height, in blocks",
);

/// Too low, below the clock skew of real machines: valid proposals are rejected. Too
/// high: proposers can choose the block time.
const TIME_DRIFT_MAX: Limit = Limit::new(
    "time_drift_max",
    Unit::Milliseconds,
    [10, 500, 60_000],
    "Maximum time that a proposal may be ahead of a validator's clock",
);

/// Too low: evidence of double-signing arrives too late. Too high: past validators must
/// be remembered for years.
const EVIDENCE_AGE_BLOCKS_MAX: Limit = Limit::new(
    "evidence_age_blocks_max",
    Unit::Plain,
    [100, 100_000, 10_000_000],
    "Age in blocks from which evidence against a validator expires, if its time has passed too",
);

/// At least the maximum age of evidence: otherwise stake can be withdrawn before it can
/// be slashed.
const UNBONDING_BLOCKS: Limit = Limit::new(
    "unbonding_blocks",
    Unit::Plain,
    [100, 120_000, 10_000_000],
    "Unbonding period of withdrawn stake, in blocks; at least the maximum age of evidence",
);

/// Too low: light clients often need a new checkpoint. Too high: they trust validators whose stake is gone.
pub(crate) const TRUSTING_PERIOD: Limit = Limit::new(
    "trusting_period",
    Unit::Period,
    [SECOND, 14 * DAY, 365 * DAY],
    "Time for which light clients trust a validator set; with staking, at most 2/3 of unbonding_time",
);

/// Too low: filling the memory of all nodes is cheap. Too high: new accounts are unaffordable.
const STATE_DEPOSIT: Limit = Limit::new(
    "state_deposit",
    Unit::Tokens,
    [
        0,
        Amount::UNITS_PER_TOKEN / 100,
        1_000 * Amount::UNITS_PER_TOKEN,
    ],
    "Deposit for each key of the state, in tokens",
);

/// Too low: filling the disks of all nodes is cheap. Too high: documents are unaffordable.
const STATE_BYTE_DEPOSIT: Limit = Limit::new(
    "state_byte_deposit",
    Unit::Tokens,
    [
        0,
        Amount::UNITS_PER_TOKEN / 100_000,
        Amount::UNITS_PER_TOKEN,
    ],
    "Deposit for each byte of the state, in tokens",
);

/// Latest version of the execution rules that this release implements. It implements all earlier ones too.
pub const RULES_VERSION_MAX: RulesVersion = RulesVersion::new(2);

const RULES_VERSION: Limit = Limit::new(
    "rules_version",
    Unit::Plain,
    [1, 2, RULES_VERSION_MAX.get() as u128],
    "Version of the execution rules; an upgrade raises it",
);

/// Section `[parameters]`, in encoding order.
pub(crate) const PARAMETER_LIMITS: [Limit; 13] = [
    BLOCK_BYTES_MAX,
    TRANSACTION_BYTES_MAX,
    BLOCK_COMPUTE_MAX,
    BASE_FEE_INITIAL,
    BASE_FEE_MIN,
    TRANSACTION_LIFETIME_BLOCKS_MAX,
    TIME_DRIFT_MAX,
    EVIDENCE_AGE_BLOCKS_MAX,
    UNBONDING_BLOCKS,
    TRUSTING_PERIOD,
    STATE_DEPOSIT,
    STATE_BYTE_DEPOSIT,
    RULES_VERSION,
];

/// Section `[consensus]` of kind `solo`. Too low: the node only spins. Too high: users
/// believe that the node has stopped.
pub(crate) const SOLO_LIMITS: [Limit; 1] = [Limit::new(
    "block_interval",
    Unit::Milliseconds,
    [10, 1_000, 60_000],
    "Interval between blocks",
)];

/// Section `[consensus]` of kinds `pbft` and `tendermint`. Too low, below the network
/// latency: rounds are wasted. Too high: a single silent proposer stops the network for a
/// minute. The step is never zero: timeouts that do not grow may never be long enough.
pub(crate) const ROUND_LIMITS: [Limit; 4] = [
    Limit::new(
        "timeout_propose",
        Unit::Milliseconds,
        [50, 3_000, 60_000],
        "Timeout for the proposal in round 0",
    ),
    Limit::new(
        "timeout_vote",
        Unit::Milliseconds,
        [50, 1_000, 60_000],
        "Timeout for missing votes in round 0, after two thirds have voted",
    ),
    Limit::new(
        "timeout_step",
        Unit::Milliseconds,
        [10, 500, 10_000],
        "Increase of both timeouts per round",
    ),
    EMPTY_BLOCK_INTERVAL,
];

const EMPTY_BLOCK_INTERVAL: Limit = Limit::new(
    "empty_block_interval",
    Unit::Milliseconds,
    [10, 5_000, 600_000],
    "Maximum time that a proposer waits for transactions before it proposes an empty block",
);

/// Section `[consensus]` of kind `raft`. Too low, below the network latency: leaders are replaced all the
/// time. Too high: the network stands still for longer when the leader fails.
pub(crate) const RAFT_LIMITS: [Limit; 2] = [
    Limit::new(
        "election_timeout",
        Unit::Milliseconds,
        [50, 1_000, 60_000],
        "Minimum time that a follower waits for the leader before it starts an election",
    ),
    EMPTY_BLOCK_INTERVAL,
];

/// Too low, near the time in which a block reaches all nodes: miners waste their work on forks.
const MINING_INTERVAL: Limit = Limit::new(
    "mining_interval",
    Unit::Milliseconds,
    [50, 10_000, 600_000],
    "Average time between mined blocks",
);

const RETARGET: Limit = Limit::new(
    "retarget",
    Unit::Choice(&["asert", "bitcoin"]),
    [0, 0, 1],
    "Rule that adjusts the difficulty: in every block (asert), or once per period (bitcoin)",
);

/// Too low: the difficulty follows the luck of the miners. Too high: it follows the hash rate slowly.
const RETARGET_BLOCKS: Limit = Limit::new(
    "retarget_blocks",
    Unit::Plain,
    [8, 288, 100_000],
    "Half-life of ASERT, or period of Bitcoin's rule, in blocks",
);

/// Too low: proofs are cheap to forge. Too high: the first miners find no block.
const DIFFICULTY_MIN: Limit = Limit::new(
    "difficulty_min",
    Unit::Plain,
    [1, 100_000_000, 1_000_000_000_000_000_000],
    "First and lowest difficulty: the expected number of hashes for a block",
);

/// The maximum of this and the next limit bound all rewards, so that no supply overflows.
const BLOCK_REWARD: Limit = Limit::new(
    "block_reward",
    Unit::Tokens,
    [
        0,
        Amount::from_tokens(50).get(),
        Amount::from_tokens(100_000).get(),
    ],
    "New tokens for the miner of a block, before the first halving",
);

const HALVING_BLOCKS: Limit = Limit::new(
    "halving_blocks",
    Unit::Plain,
    [1, 12_600_000, 1_000_000_000],
    "Number of blocks after which the reward halves",
);

/// Too low: an ordinary fork splits the network for ever. Too high: the confirmations do not fit into a
/// branch, together with the blocks of a stalled proof of stake.
const CONFIRMATIONS: Limit = Limit::new(
    "confirmations",
    Unit::Plain,
    [1, 24, UNFINALIZED_COUNT_MAX as u128 / 2],
    "Number of mined blocks on top of a block that make it final; no reorganization is deeper",
);

/// Too low, near the time in which a block reaches all nodes: blocks are orphaned.
const SLOT_DURATION: Limit = Limit::new(
    "slot_duration",
    Unit::Milliseconds,
    [50, 2_000, 60_000],
    "Length of a slot",
);

/// Too high: the blocks of the three epochs before finality do not fit into a branch.
const EPOCH_SLOTS: Limit = Limit::new(
    "epoch_slots",
    Unit::Plain,
    [2, 4, 8],
    "Number of slots in an epoch; a block is final after one to two epochs",
);

/// Too low: an outage costs validators their seats, and proofs from genesis their quorum. Too high: the
/// network stands still for longer if a third of the stake is lost.
const RECOVERY_DELAY: Limit = Limit::new(
    "recovery_delay",
    Unit::Period,
    [SECOND, DAY, 365 * DAY],
    "Time without a new block after which a majority of the stake may finalize, and jail the rest",
);

/// Too low: miners compete with working validators. Too high: the network stands still for longer.
const FALLBACK_DELAY: Limit = Limit::new(
    "fallback_delay",
    Unit::Period,
    [SECOND, 3_600 * SECOND, 365 * DAY],
    "Time without a new block after which miners may continue the chain",
);

/// Section `[consensus]` of kind `pow`.
pub(crate) const POW_LIMITS: [Limit; 7] = [
    MINING_INTERVAL,
    RETARGET,
    RETARGET_BLOCKS,
    DIFFICULTY_MIN,
    BLOCK_REWARD,
    HALVING_BLOCKS,
    CONFIRMATIONS,
];

/// Section `[consensus]` of kind `pos`.
pub(crate) const POS_LIMITS: [Limit; 3] = [SLOT_DURATION, EPOCH_SLOTS, RECOVERY_DELAY];

/// Section `[consensus]` of kind `pow-pos`.
pub(crate) const POW_POS_LIMITS: [Limit; 9] = [
    MINING_INTERVAL,
    RETARGET,
    RETARGET_BLOCKS,
    DIFFICULTY_MIN,
    BLOCK_REWARD,
    HALVING_BLOCKS,
    SLOT_DURATION,
    EPOCH_SLOTS,
    RECOVERY_DELAY,
];

/// Section `[consensus]` of kind `pos-pow-fallback`.
pub(crate) const FALLBACK_LIMITS: [Limit; 10] = [
    MINING_INTERVAL,
    RETARGET,
    RETARGET_BLOCKS,
    DIFFICULTY_MIN,
    BLOCK_REWARD,
    HALVING_BLOCKS,
    CONFIRMATIONS,
    SLOT_DURATION,
    EPOCH_SLOTS,
    FALLBACK_DELAY,
];

// The limits of this table never exceed those of the codec.
const _: () = {
    assert!(BLOCK_BYTES_MAX.max == BLOCK_BYTES_ANYWHERE as u128);
    assert!(TRANSACTION_BYTES_MAX.max == TRANSACTION_BYTES_ANYWHERE as u128);
    let counts_and_option = 4 + 4 + 1;
    let evidence = BLOCK_EVIDENCE_COUNT_MAX * Evidence::ENCODED_BYTES_MAX;
    let rest = Header::ENCODED_BYTES_MAX
        + Certificate::DIRECT_BYTES_MAX
        + 1
        + QuorumLink::ENCODED_BYTES_MAX;
    assert!(BLOCK_OVERHEAD_BYTES.get() >= (counts_and_option + evidence + rest) as u64);
};

#[cfg(test)]
mod tests {
    use super::*;

    const SPECIFICATION: &str = include_str!("../../docs/src/spec/genesis.md");

    #[test]
    fn limits_are_inclusive() {
        for limit in PARAMETER_LIMITS.iter().chain(
            crate::ConsensusKind::ALL
                .iter()
                .flat_map(|kind| kind.limits()),
        ) {
            let (min, max) = (limit.min(), limit.max());
            assert_eq!(limit.check(limit.min), Ok(()));
            assert_eq!(limit.check(limit.max), Ok(()));
            if let Some(below) = limit.min.checked_sub(1) {
                assert_eq!(limit.check(below), Err(Problem::BelowMin { min }));
            }
            let above = limit.check(limit.max + 1);
            assert_eq!(above, Err(Problem::AboveMax { max }));
        }
    }

    #[test]
    fn specification_has_row_for_each_limit() {
        for limit in PARAMETER_LIMITS
            .iter()
            .chain(
                crate::ConsensusKind::ALL
                    .iter()
                    .flat_map(|kind| kind.limits()),
            )
            .chain(
                crate::MembershipKind::ALL
                    .iter()
                    .flat_map(|kind| kind.limits()),
            )
        {
            let (min, default, max) = (limit.min(), limit.default(), limit.max());
            let row = format!("| `{}` | {default} | {min} | {max} |", limit.key);
            let has_row = SPECIFICATION.contains(&row);
            assert!(has_row, "docs/src/spec/genesis.md needs the row: {row}");
        }
    }
}
