//! Decides whether a node has witnessed a stall of the validators.
//!
//! Any old block is a valid base for mining, so mined blocks do not prove that the validators had stopped. Only a node
//! that was following the chain at that time knows it.
//!
//! Failure model: a node that is cut off from all honest peers while it runs takes that for a stall.

use pyralog_genesis::Consensus;
use pyralog_primitives::TimestampMs;

use crate::header::Summary;

/// Pause between two steps of the engine that never counts as an absence: a few heartbeats.
const PAUSE_MS_MIN: u64 = 2_000;

/// Time for which the node has run without interruption.
#[derive(Debug)]
pub(crate) struct Uptime {
    since: TimestampMs,
    until: TimestampMs,
}

impl Uptime {
    pub(crate) const fn new(now: TimestampMs) -> Self {
        Self {
            since: now,
            until: now,
        }
    }

    /// Extends the time, or restarts it if the process was suspended.
    pub(crate) fn on_step(&mut self, consensus: &Consensus, now: TimestampMs) {
        if let Consensus::PosPowFallback { fallback_delay, .. } = consensus
            && now.get().saturating_sub(self.until.get())
                > PAUSE_MS_MIN.max(fallback_delay.get() / 2)
        {
            self.since = now;
        }
        self.until = now;
    }

    /// Reports whether work alone may finalize the child of a final block. A node that has just started may lack only
    /// its honest peers, so it must also have run for the whole delay.
    pub(crate) fn has_witnessed(&self, consensus: &Consensus, last_final: &Summary) -> bool {
        let run_ms = self.until.get().saturating_sub(self.since.get());
        let is_new = matches!(consensus, Consensus::PosPowFallback { fallback_delay, .. } if run_ms < fallback_delay.get());
        !is_new && self.covers(consensus, last_final)
    }

    /// Reports whether the node has run since a final block was recent.
    pub(crate) fn covers(&self, consensus: &Consensus, last_final: &Summary) -> bool {
        let Consensus::PosPowFallback {
            fallback_delay,
            mining,
            confirmations,
            ..
        } = consensus
        else {
            return true;
        };
        let age_max = match last_final.work {
            None => fallback_delay.get() / 2,
            // The fallback has begun, and the block had to wait for its confirmations.
            Some(_) => {
                fallback_delay.get() + 2 * confirmations.get() * mining.mining_interval.get()
            }
        };
        self.since.get().saturating_sub(last_final.time.get()) <= age_max
    }
}

/// Reports whether a chain with this last final block may be in a fallback.
pub(crate) fn is_stalled(consensus: &Consensus, last_final: &Summary, now: TimestampMs) -> bool {
    let age = now.get().saturating_sub(last_final.time.get());
    matches!(consensus, Consensus::PosPowFallback { fallback_delay, .. } if last_final.work.is_some() || age >= fallback_delay.get())
}
