//! Delay before gossiped transactions are verified, to collect larger batches.
//!
//! A signature costs less than half in a large batch, and each batch wakes three threads.
//!
//! Invariants:
//! - nothing is delayed after a block with at most one transaction: the network is idle;
//! - a submission by a client or by `CometBFT` starts the next batch without a delay;
//! - otherwise a batch is due at most [`BATCH_INTERVAL`] after the previous one.

use std::time::Duration;

use pyralog_chain::mempool::Source;
use tokio::time::Instant;

use super::COMETBFT_SOURCE;

/// Minimum time between two batches under load. Too low: batches are small. Too high:
/// transactions miss a block.
const BATCH_INTERVAL: Duration = Duration::from_millis(25);
/// Batch size from which there is no delay. Too low: batches are small. Too high: the verifier
/// idles under load.
const FLUSH_THRESHOLD: usize = 512;

/// Start time of the next batch. See the [module](self).
#[derive(Default)]
pub(super) struct BatchDelay {
    is_under_load: bool,
    /// Set if a caller waits for a transaction that was submitted since the last batch.
    has_waiting_caller: bool,
    last_batch: Option<Instant>,
}

impl BatchDelay {
    pub(super) const fn on_block(&mut self, transaction_count: usize) {
        self.is_under_load = transaction_count > 1;
    }

    pub(super) fn on_submit(&mut self, source: Source) {
        // CometBFT sends its next transaction only after the response.
        self.has_waiting_caller |= !source.is_peer() || source == COMETBFT_SOURCE;
    }

    pub(super) const fn on_batch(&mut self, now: Instant) {
        self.has_waiting_caller = false;
        self.last_batch = Some(now);
    }

    /// Returns the time until which `count` queued transactions wait, or `None` if they are due.
    pub(super) fn delayed_until(&self, count: usize, now: Instant) -> Option<Instant> {
        let until = self.last_batch? + BATCH_INTERVAL;
        let can_wait = self.is_under_load && !self.has_waiting_caller && count < FLUSH_THRESHOLD;
        (can_wait && now < until).then_some(until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn under_load(start: Instant) -> BatchDelay {
        let mut delay = BatchDelay::default();
        delay.on_block(2);
        assert_eq!(delay.delayed_until(1, start), None);
        delay.on_batch(start);
        delay
    }

    #[test]
    fn only_small_batches_under_load_are_delayed() {
        let start = Instant::now();
        let mut delay = under_load(start);
        delay.on_submit(Source::peer(7));
        assert_eq!(delay.delayed_until(1, start), Some(start + BATCH_INTERVAL));
        assert_eq!(delay.delayed_until(FLUSH_THRESHOLD, start), None);
        assert_eq!(delay.delayed_until(1, start + BATCH_INTERVAL), None);
        delay.on_block(1);
        assert_eq!(delay.delayed_until(1, start), None);
    }

    #[test]
    fn clients_and_cometbft_are_not_delayed() {
        let start = Instant::now();
        for source in [Source::new(7), COMETBFT_SOURCE] {
            let mut delay = under_load(start);
            delay.on_submit(source);
            assert_eq!(delay.delayed_until(1, start), None);
            delay.on_batch(start);
            assert!(delay.delayed_until(1, start).is_some());
        }
    }
}
