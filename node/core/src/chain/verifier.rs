//! Verifies block sync responses on separate threads.
//!
//! Invariants:
//! - the lowest heights are verified first, because the ledger waits for them;
//! - few threads verify, and one core stays free for the ledger. The driver limits its
//!   requests, which bounds the queue.

use std::collections::BTreeMap;
use std::thread::available_parallelism;

use pyralog_driver::Event;
use pyralog_driver::block_sync::{BlocksResponse, RequestId};
use pyralog_primitives::Height;
use tokio::sync::mpsc;

/// Maximum number of verifying threads. Too low: a machine with many cores syncs as
/// slowly as a small one. Too high: more threads than one ledger needs are useless.
const THREAD_COUNT_MAX: usize = 4;

/// Queue of unverified responses.
pub(super) struct SyncVerifier {
    waiting: BTreeMap<(Height, RequestId), BlocksResponse>,
    running: usize,
    thread_count: usize,
    events: mpsc::Sender<Event>,
}

impl SyncVerifier {
    /// Creates a verifier that sends its results to `events`.
    pub(super) fn new(events: mpsc::Sender<Event>) -> Self {
        let cores = available_parallelism().map_or(1, usize::from);
        Self {
            waiting: BTreeMap::new(),
            running: 0,
            thread_count: cores.saturating_sub(1).clamp(1, THREAD_COUNT_MAX),
            events,
        }
    }

    pub(super) fn verify(&mut self, response: BlocksResponse) {
        let key = (response.from, response.request);
        self.waiting.insert(key, response);
        self.start();
    }

    /// Starts the next verification after one has completed.
    pub(super) fn on_verified(&mut self) {
        self.running = self.running.saturating_sub(1);
        self.start();
    }

    fn start(&mut self) {
        while self.running < self.thread_count
            && let Some((_, response)) = self.waiting.pop_first()
        {
            self.running += 1;
            let events = self.events.clone();
            tokio::task::spawn_blocking(move || {
                // The receiver is gone once the driver has stopped.
                let _ = events.blocking_send(Event::Verified(response.verify()));
            });
        }
    }
}
