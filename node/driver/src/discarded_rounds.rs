//! Recovery from a decided invalid block: the operators discard the first rounds of its height.
//!
//! The engine then starts the height in the next round, without a lock. Validators sign only above their
//! watermarks, so the signing guards stay as they are, and nobody double-signs.
//!
//! Invariant: no message or certificate of a discarded round reaches the engine, although its signatures are valid.
//!
//! Failure model: the operators must know that no node has finalized a block of those rounds. Otherwise the chain
//! forks.

use std::str::FromStr;

use pyralog_consensus::Message;
use pyralog_primitives::{Height, Round};

/// Highest round that can be discarded. Too low: a network that has tried for days cannot recover. Too high:
/// Tendermint keeps a little state for each round.
const ROUND_MAX: Round = Round::new(10_000);

/// Rounds of a height that do not count, from the first one on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiscardedRounds {
    /// The height.
    pub height: Height,
    /// Last discarded round.
    pub last: Round,
}

impl DiscardedRounds {
    /// Reports whether a round is discarded.
    pub fn contains(self, height: Height, round: Round) -> bool {
        height == self.height && round <= self.last
    }

    /// Reports whether a message belongs to a discarded round, or cites a block that was prepared in one.
    pub(crate) fn covers(self, message: &Message) -> bool {
        let cited = match message {
            Message::Proposal(proposal) => {
                let proof = proposal
                    .justification
                    .as_ref()
                    .and_then(|one| one.prepared_proof.as_ref());
                [
                    proof.map(|one| one.round),
                    proposal.signed_proposal.valid_round,
                ]
            }
            Message::ViewChange { view_change, .. } => {
                [view_change.prepared.map(|one| one.round), None]
            }
            Message::Vote(_)
            | Message::Polka(_)
            | Message::RoundCertificate(_)
            | Message::LeaderVote(_) => [None; 2],
        };
        let mut rounds = cited.into_iter().flatten().chain([message.round()]);
        rounds.any(|round| self.contains(message.height(), round))
    }
}

/// Error of parsing [`DiscardedRounds`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a height from 1 and a round up to {ROUND_MAX}, such as 1250:3")]
pub struct DiscardedRoundsError;

impl FromStr for DiscardedRounds {
    type Err = DiscardedRoundsError;

    fn from_str(text: &str) -> Result<Self, DiscardedRoundsError> {
        match text
            .split_once(':')
            .map(|(height, last)| (height.parse(), last.parse()))
        {
            Some((Ok(height), Ok(last))) if height >= Height::FIRST && last <= ROUND_MAX => {
                Ok(Self { height, last })
            }
            _ => Err(DiscardedRoundsError),
        }
    }
}
