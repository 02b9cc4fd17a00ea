//! Restarts without any state.

use pyralog_seeds::Rng;

use super::{Context, Envelope, Misconduct, Strategy};
use crate::time::Span;

/// Restarts with an empty log and an empty guard, so that nothing prevents it from signing
/// conflicting votes.
#[derive(Debug)]
pub(super) struct Amnesia;

impl Strategy for Amnesia {
    fn next_wake_up(&mut self, rng: &mut Rng) -> Option<Span> {
        Some(Span::from_millis(rng.within(20..=1_500)))
    }

    fn on_wake_up(&mut self, context: &mut Context<'_>) -> Vec<Envelope> {
        context.record_fault(Misconduct::Amnesia);
        Vec::new()
    }

    fn resets_state(&self) -> bool {
        true
    }
}
