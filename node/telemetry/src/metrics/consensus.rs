//! Consensus metrics.

use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use pyralog_primitives::BlockCount;
use pyralog_primitives::{ByteCount, DurationMs, Height, Round, VotingPower};

use super::{IntGauge, register_metric};

/// Histogram buckets for the time between blocks: around one second they must distinguish
/// a late block from a punctual one.
const INTERVAL_BUCKETS: [f64; 14] = [
    0.05, 0.1, 0.25, 0.5, 0.75, 1.0, 1.25, 1.5, 2.0, 3.0, 5.0, 10.0, 30.0, 60.0,
];

/// Consensus metrics.
#[derive(Debug)]
pub struct ConsensusMetrics {
    height: IntGauge,
    rounds: IntGauge,
    validators: IntGauge,
    missing_power: IntGauge,
    block_interval: Histogram,
    transactions: IntGauge,
    block_bytes: IntGauge,
    missed_in_row: IntGauge,
    window_missed: IntGauge,
    window_missed_max: IntGauge,
    jailed: IntGauge,
    signer_down: IntGauge,
    sign_refusals: Counter,
}

impl ConsensusMetrics {
    pub(super) fn register(registry: &mut Registry) -> Self {
        let mut gauge = |name, help| register_metric(registry, name, help, IntGauge::default());
        Self {
            height: gauge("pyralog_consensus_height", "Height of the last final block"),
            rounds: gauge("pyralog_consensus_rounds", "Current consensus round"),
            validators: gauge("pyralog_consensus_validators", "Validators that may vote"),
            missing_power: gauge(
                "pyralog_consensus_missing_validators_power",
                "Voting power that did not sign the last final block",
            ),
            // A gauge that only increases: a counter would be named `…_total_txs_total`,
            // which no dashboard queries.
            transactions: gauge(
                "pyralog_consensus_total_txs",
                "Transactions finalized since the process started",
            ),
            block_bytes: gauge(
                "pyralog_consensus_block_size_bytes",
                "Size of the last final block",
            ),
            missed_in_row: gauge(
                "pyralog_consensus_validator_consecutive_missed_blocks",
                "Number of consecutive blocks that this validator has missed",
            ),
            window_missed: gauge(
                "pyralog_consensus_validator_window_missed_blocks",
                "Number of blocks that this validator has missed in the current downtime window",
            ),
            window_missed_max: gauge(
                "pyralog_consensus_validator_window_missed_blocks_max",
                "Number of missed blocks in a window after which this validator can be jailed",
            ),
            jailed: gauge(
                "pyralog_consensus_validator_jailed",
                "1 while this validator is jailed or tombstoned",
            ),
            signer_down: gauge(
                "pyralog_consensus_signer_down",
                "1 while the validator waits for a remote signer that it cannot reach",
            ),
            sign_refusals: register_metric(
                registry,
                "pyralog_consensus_sign_refusals",
                "Votes and proposals that the signing guard refused to sign",
                Counter::default(),
            ),
            block_interval: register_metric(
                registry,
                "pyralog_consensus_block_interval_seconds",
                "Time between consecutive final blocks, by their header timestamps",
                Histogram::new(INTERVAL_BUCKETS),
            ),
        }
    }

    /// Sets the height of the last final block.
    pub fn set_height(&self, height: Height) {
        self.height.set(height.get());
    }

    /// Sets the current round.
    pub fn set_round(&self, round: Round) {
        self.rounds.set(round.get().into());
    }

    /// Sets the number of validators.
    pub fn set_validators(&self, count: usize) {
        self.validators.set(count as u64);
    }

    /// Sets the voting power that did not sign the last final block.
    pub fn set_missing_power(&self, power: VotingPower) {
        self.missing_power.set(power.get());
    }

    /// Records the time between a final block and its parent.
    pub fn observe_block_interval(&self, interval: DurationMs) {
        let interval = Duration::from_millis(interval.get());
        self.block_interval.observe(interval.as_secs_f64());
    }

    /// Adds finalized transactions.
    pub fn add_transactions(&self, count: usize) {
        self.transactions.inc_by(count as u64);
    }

    /// Records whether the certificate of a final block lacks the vote of this validator.
    pub fn observe_own_vote(&self, is_missed: bool) {
        if is_missed {
            self.missed_in_row.inc();
        } else {
            self.missed_in_row.set(0);
        }
    }

    /// Records whether this validator is jailed, and how many blocks of the downtime window it has missed and may miss.
    pub fn set_standing(&self, is_jailed: bool, missed: BlockCount, missed_max: BlockCount) {
        self.jailed.set(is_jailed.into());
        self.window_missed.set(missed.get());
        self.window_missed_max.set(missed_max.get());
    }

    /// Records whether the remote signer is unreachable.
    pub fn set_signer_down(&self, is_down: bool) {
        self.signer_down.set(is_down.into());
    }

    /// Reports whether the remote signer is unreachable.
    pub fn is_signer_down(&self) -> bool {
        self.signer_down.get() > 0
    }

    /// Counts a refusal of the signing guard.
    pub fn count_sign_refusal(&self) {
        self.sign_refusals.inc();
    }

    /// Sets the size of the last final block.
    pub fn set_block_size(&self, size: ByteCount) {
        self.block_bytes.set(size.get());
    }
}
