//! Start time and size of the batches that the verifier thread receives.
//!
//! A signature costs less than half in a large batch, and each batch wakes three threads.
//!
//! Invariants:
//! - nothing is delayed after a block with at most one transaction: the network is idle;
//! - a submission by a client or by `CometBFT` starts the next batch without a delay;
//! - otherwise a batch is due at most [`BATCH_INTERVAL`] after the previous one;
//! - while peers gossip, a batch exceeds their queued transactions by at most [`CLIENT_HEADROOM`].

use std::time::Duration;

use pyralog_chain::mempool::Source;
use pyralog_primitives::batch::BATCH_COUNT_MAX;
use tokio::time::Instant;

use super::COMETBFT_SOURCE;

/// Minimum time between two batches under load. Too low: batches are small. Too high:
/// transactions miss a block.
const BATCH_INTERVAL: Duration = Duration::from_millis(25);
/// Batch size from which there is no delay. Too low: batches are small. Too high: the verifier
/// idles under load.
const FLUSH_THRESHOLD: usize = 512;
/// Batch capacity beyond the queued transactions of peers, while peers gossip. Too low: batches
/// are small. Too high: the node admits more than its peers can verify before the next proposal.
const CLIENT_HEADROOM: usize = 256;
/// Time after a gossiped transaction for which [`CLIENT_HEADROOM`] applies. Too low: it lapses
/// between two batches of a peer. Too high: batches stay small after gossip has ended.
const GOSSIP_IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Start time and size of the next batch. See the [module](self).
#[derive(Default)]
pub(super) struct BatchPolicy {
    is_under_load: bool,
    /// Set if a caller waits for a queued transaction.
    has_waiting_caller: bool,
    last_batch: Option<Instant>,
    /// Time of the last submission by a peer.
    last_gossip: Option<Instant>,
}

impl BatchPolicy {
    pub(super) const fn on_block(&mut self, transaction_count: usize) {
        self.is_under_load = transaction_count > 1;
    }

    pub(super) fn on_submit(&mut self, source: Source, now: Instant) {
        if source.is_peer() {
            self.last_gossip = Some(now);
        }
        // CometBFT sends its next transaction only after the response.
        self.has_waiting_caller |= !source.is_peer() || source == COMETBFT_SOURCE;
    }

    /// Records the start of a batch, and whether transactions of clients remain in the queue.
    pub(super) const fn on_batch(&mut self, has_waiting_client: bool, now: Instant) {
        self.has_waiting_caller = has_waiting_client;
        self.last_batch = Some(now);
    }

    /// Returns the size limit of the next batch, if this many gossiped transactions are queued.
    pub(super) fn batch_size_max(&self, gossiped_count: usize, now: Instant) -> usize {
        match self.last_gossip {
            Some(at) if now < at + GOSSIP_IDLE_TIMEOUT => {
                BATCH_COUNT_MAX.min(gossiped_count + CLIENT_HEADROOM)
            }
            _ => BATCH_COUNT_MAX,
        }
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

    fn under_load(start: Instant) -> BatchPolicy {
        let mut policy = BatchPolicy::default();
        policy.on_block(2);
        assert_eq!(policy.delayed_until(1, start), None);
        policy.on_batch(false, start);
        policy
    }

    #[test]
    fn only_small_batches_under_load_are_delayed() {
        let start = Instant::now();
        let mut policy = under_load(start);
        policy.on_submit(Source::peer(7), start);
        assert_eq!(policy.delayed_until(1, start), Some(start + BATCH_INTERVAL));
        assert_eq!(policy.delayed_until(FLUSH_THRESHOLD, start), None);
        assert_eq!(policy.delayed_until(1, start + BATCH_INTERVAL), None);
        policy.on_block(1);
        assert_eq!(policy.delayed_until(1, start), None);
    }

    #[test]
    fn gossip_limits_the_share_of_clients_in_a_batch() {
        let start = Instant::now();
        let mut policy = BatchPolicy::default();
        policy.on_submit(Source::new(7), start);
        assert_eq!(policy.batch_size_max(0, start), BATCH_COUNT_MAX);
        policy.on_submit(Source::peer(7), start);
        assert_eq!(policy.batch_size_max(10, start), 10 + CLIENT_HEADROOM);
        assert_eq!(
            policy.batch_size_max(BATCH_COUNT_MAX, start),
            BATCH_COUNT_MAX
        );
        let later = start + GOSSIP_IDLE_TIMEOUT;
        assert_eq!(policy.batch_size_max(0, later), BATCH_COUNT_MAX);
    }

    #[test]
    fn clients_and_cometbft_are_not_delayed() {
        let start = Instant::now();
        for source in [Source::new(7), COMETBFT_SOURCE] {
            let mut policy = under_load(start);
            policy.on_submit(source, start);
            assert_eq!(policy.delayed_until(1, start), None);
            policy.on_batch(true, start);
            assert_eq!(policy.delayed_until(1, start), None);
            policy.on_batch(false, start);
            assert!(policy.delayed_until(1, start).is_some());
        }
    }
}
