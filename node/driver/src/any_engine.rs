//! Consensus engine selected by the genesis document.

use pyralog_consensus::{Effect, Engine, Input, Tick};
use pyralog_genesis::{Consensus, RoundTiming};
use pyralog_pbft::Pbft;
use pyralog_primitives::{Address, DurationMs};
use pyralog_raft_engine::Raft;
use pyralog_solo::Solo;
use pyralog_tendermint::Tendermint;

/// Interval at which validators resend messages that may have been lost. Too low: a slow
/// network transfers everything twice. Too high: a lost vote costs as much as a round.
const RESEND_INTERVAL: DurationMs = DurationMs::new(500);

/// Any of the engines that decide one height at a time.
#[derive(Debug)]
pub enum AnyEngine {
    /// A single validator.
    Solo(Solo),
    /// PBFT.
    Pbft(Box<Pbft>),
    /// Tendermint, also among zones.
    Tendermint(Box<Tendermint>),
    /// Raft.
    Raft(Box<Raft>),
    /// No engine: the chain has forks, and the driver runs a [`pyralog_forks::ForkEngine`].
    Idle,
}

impl AnyEngine {
    /// Creates the engine of a network, for the validator with this address or for a full
    /// node.
    pub fn of(consensus: &Consensus, own: Option<Address>) -> Self {
        match consensus {
            Consensus::Solo(timing) => Self::Solo(Solo::new(timing.block_interval, own)),
            Consensus::Pbft(timing) => Self::Pbft(Box::new(Pbft::new(pbft_settings(timing), own))),
            Consensus::Raft(timing) => {
                let settings = pyralog_raft_engine::Settings {
                    block_interval: timing.empty_block_interval,
                    election_timeout: timing.election_timeout,
                    resend_interval: DurationMs::new(timing.election_timeout.get() / 2),
                };
                Self::Raft(Box::new(Raft::new(settings, own)))
            }
            Consensus::Pow { .. }
            | Consensus::Pos { .. }
            | Consensus::PowPos { .. }
            | Consensus::PosPowFallback { .. } => Self::Idle,
            Consensus::Tendermint(timing) | Consensus::Zoned(timing) => {
                let engine = Tendermint::new(tendermint_settings(timing), own);
                Self::Tendermint(Box::new(engine))
            }
        }
    }
}

const fn pbft_settings(timing: &RoundTiming) -> pyralog_pbft::Settings {
    pyralog_pbft::Settings {
        block_interval: timing.empty_block_interval,
        // A single timer covers a whole PBFT round: a proposal and two votes.
        round_timeout: DurationMs::new(
            timing.timeout_propose.get() + 2 * timing.timeout_vote.get(),
        ),
        resend_interval: RESEND_INTERVAL,
    }
}

const fn tendermint_settings(timing: &RoundTiming) -> pyralog_tendermint::Settings {
    pyralog_tendermint::Settings {
        block_interval: timing.empty_block_interval,
        propose_timeout: timing.timeout_propose,
        vote_timeout: timing.timeout_vote,
        timeout_growth: timing.timeout_step,
        resend_interval: RESEND_INTERVAL,
    }
}

impl Engine for AnyEngine {
    fn step(&mut self, now: Tick, input: Input, effects: &mut Vec<Effect>) {
        match self {
            Self::Solo(engine) => engine.step(now, input, effects),
            Self::Pbft(engine) => engine.step(now, input, effects),
            Self::Tendermint(engine) => engine.step(now, input, effects),
            Self::Raft(engine) => engine.step(now, input, effects),
            Self::Idle => {}
        }
    }

    fn message_count(&self) -> usize {
        match self {
            Self::Solo(engine) => engine.message_count(),
            Self::Pbft(engine) => engine.message_count(),
            Self::Tendermint(engine) => engine.message_count(),
            Self::Raft(engine) => engine.message_count(),
            Self::Idle => 0,
        }
    }

    fn message_count_max(validator_count: usize) -> usize {
        let most = [
            Solo::message_count_max(validator_count),
            <Pbft>::message_count_max(validator_count),
            <Raft>::message_count_max(validator_count),
            <Tendermint>::message_count_max(validator_count),
        ];
        most.into_iter().max().unwrap_or_default()
    }
}
