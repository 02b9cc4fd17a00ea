//! Sends nothing.

use pyralog_seeds::Rng;

use super::{Context, Envelope, Misconduct, Strategy};

/// Stops sending after a number of messages, and ignores requests.
#[derive(Debug)]
pub(super) struct Silence {
    remaining_messages: u64,
}

impl Silence {
    pub(super) fn new(rng: &mut Rng) -> Self {
        let left = if rng.chance(50) { 0 } else { rng.below(60) };
        Self {
            remaining_messages: left,
        }
    }
}

impl Strategy for Silence {
    fn on_send(&mut self, envelope: Envelope, context: &mut Context<'_>) -> Vec<Envelope> {
        if self.remaining_messages > 0 {
            self.remaining_messages -= 1;
            return vec![envelope];
        }
        context.record_fault(Misconduct::Silence);
        Vec::new()
    }

    fn ignores_requests(&self) -> bool {
        self.remaining_messages == 0
    }
}
