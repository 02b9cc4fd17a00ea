//! Delay before building a proposal, to collect more transactions.
//!
//! Under load, blocks that are built as fast as possible contain two or three
//! transactions each, and the nodes spend their time on votes and syncs. So the node
//! delays the next block after a block with several transactions. After a block with at
//! most one transaction there is no delay: a single client is waiting.
//!
//! Invariants:
//! - a block is delayed once, for at most the delay;
//! - a block requested at a height is not built once that height is decided.

use std::time::{Duration, Instant};

use pyralog_genesis::Consensus;
use pyralog_primitives::vote::Evidence;

/// Default delay. Too low: at a tenth of the maximum load, votes are most of the traffic.
/// Too high: transactions wait for it.
const DELAY: Duration = Duration::from_millis(60);
/// Default of [`verifier_timeout`]. Too low: the execution thread verifies the same transactions
/// again. Too high: a flood of transactions delays votes.
const VERIFIER_TIMEOUT: Duration = Duration::from_millis(200);
/// Divisor of the proposal timeout that limits the delay, so that networks with short
/// rounds lose no round.
const TIMEOUT_DIVISOR: u32 = 4;

/// Input for building a block, besides transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BuildRequest {
    pub(crate) evidence: Vec<Evidence>,
    /// Set to leave out all transactions.
    pub(crate) is_empty: bool,
}

/// The pending request to build a block. See the [module](self).
pub(super) struct ProposalDelay {
    delay: Duration,
    /// Earliest time at which the next block may be built.
    until: Option<Instant>,
    request: Option<BuildRequest>,
}

impl ProposalDelay {
    pub(super) const fn new(delay: Duration) -> Self {
        Self {
            delay,
            until: None,
            request: None,
        }
    }

    /// Records that a block with this number of transactions is decided.
    pub(super) fn on_decided(&mut self, transaction_count: usize, now: Instant) {
        self.request = None;
        self.until = (transaction_count > 1).then(|| now + self.delay);
    }

    pub(super) fn on_request(&mut self, request: BuildRequest) {
        self.request = Some(request);
    }

    /// Removes and returns the request if its delay is over.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<BuildRequest> {
        let is_due = self.until.is_none_or(|at| at <= now);
        self.request.take_if(|_| is_due)
    }

    /// Drops the request of a driver that has ended.
    pub(super) fn cancel(&mut self) {
        self.request = None;
    }

    /// Returns the time at which the delay of the request ends.
    pub(super) fn next_wake(&self) -> Option<Instant> {
        self.until.filter(|_| self.request.is_some())
    }
}

/// Returns the delay for a network. A single validator has a separate block interval.
pub fn proposal_delay(consensus: &Consensus) -> Duration {
    limit_delay(DELAY, consensus)
}

/// Returns the maximum time for which a received proposal waits for the verifier thread.
pub fn verifier_timeout(consensus: &Consensus) -> Duration {
    limit_delay(VERIFIER_TIMEOUT, consensus)
}

fn limit_delay(delay: Duration, consensus: &Consensus) -> Duration {
    match consensus {
        Consensus::Solo(_) => Duration::ZERO,
        Consensus::Raft(timing) => {
            delay.min(Duration::from_millis(timing.election_timeout.get()) / TIMEOUT_DIVISOR)
        }
        // These have no proposals, but governance may change the consensus.
        Consensus::Pow { .. }
        | Consensus::Pos { .. }
        | Consensus::PowPos { .. }
        | Consensus::PosPowFallback { .. } => delay,
        Consensus::Pbft(timing) | Consensus::Tendermint(timing) | Consensus::Zoned(timing) => {
            let timeout = Duration::from_millis(timing.timeout_propose.get());
            delay.min(timeout / TIMEOUT_DIVISOR)
        }
    }
}

#[cfg(test)]
mod tests {
    use pyralog_genesis::{RoundTiming, SoloTiming};
    use pyralog_primitives::DurationMs;

    use super::*;

    fn request() -> BuildRequest {
        BuildRequest {
            evidence: Vec::new(),
            is_empty: false,
        }
    }

    #[test]
    fn block_is_delayed_after_one_with_several_transactions() {
        let start = Instant::now();
        let mut delay = ProposalDelay::new(DELAY);
        delay.on_request(request());
        assert!(delay.take_due(start).is_some());
        for count in [0, 1] {
            delay.on_decided(count, start);
            delay.on_request(request());
            assert!(delay.take_due(start).is_some(), "{count}");
        }
        delay.on_decided(2, start);
        assert_eq!(delay.next_wake(), None);
        delay.on_request(request());
        assert_eq!(delay.take_due(start), None);
        assert_eq!(delay.next_wake(), Some(start + DELAY));
        assert!(delay.take_due(start + DELAY).is_some());
        assert_eq!(delay.next_wake(), None);
        assert_eq!(delay.take_due(start + DELAY), None);
    }

    #[test]
    fn delay_is_at_most_a_quarter_of_the_propose_timeout() {
        let timing = |propose| RoundTiming {
            timeout_propose: DurationMs::new(propose),
            timeout_vote: DurationMs::new(1_000),
            timeout_step: DurationMs::new(500),
            empty_block_interval: DurationMs::new(5_000),
        };
        for (propose, millis) in [(50, 12), (200, 50), (240, 60), (3_000, 60)] {
            let whole = |delay: Duration| delay.as_millis();
            let pbft = proposal_delay(&Consensus::Pbft(timing(propose)));
            let tendermint = proposal_delay(&Consensus::Tendermint(timing(propose)));
            assert_eq!((whole(pbft), whole(tendermint)), (millis, millis));
        }
        let solo = Consensus::Solo(SoloTiming {
            block_interval: DurationMs::new(1_000),
        });
        assert_eq!(proposal_delay(&solo), Duration::ZERO);
    }

    #[test]
    fn request_is_dropped_once_its_height_is_decided() {
        let start = Instant::now();
        let mut delay = ProposalDelay::new(DELAY);
        delay.on_decided(2, start);
        delay.on_request(request());
        delay.on_decided(0, start);
        assert_eq!(delay.take_due(start + DELAY), None);
    }
}
