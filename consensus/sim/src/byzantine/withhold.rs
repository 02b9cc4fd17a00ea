//! Withholds messages from some validators.

use pyralog_consensus::Message;
use pyralog_seeds::Rng;

use super::{Context, Envelope, Misconduct, Strategy};
use crate::group::Group;

/// Sends its proposals only to some validators, and only some of its votes.
#[derive(Debug)]
pub(super) struct Withhold {
    vote_percent: u64,
}

impl Withhold {
    pub(super) fn new(rng: &mut Rng) -> Self {
        Self {
            vote_percent: rng.below(100),
        }
    }
}

impl Strategy for Withhold {
    fn on_send(&mut self, mut envelope: Envelope, context: &mut Context<'_>) -> Vec<Envelope> {
        context.record_fault(Misconduct::Withholding);
        match &envelope.message {
            Message::Proposal(_) => {
                let some =
                    u128::from(context.rng.next_u64()) | u128::from(context.rng.next_u64()) << 64;
                envelope.to = envelope.to.intersection(Group::from_bits(some));
                // Sometimes omit the block body, so that receivers must request it.
                if context.rng.chance(50) {
                    envelope.block = None;
                }
                vec![envelope]
            }
            _ if context.rng.chance(self.vote_percent) => vec![envelope],
            _ => Vec::new(),
        }
    }
}
