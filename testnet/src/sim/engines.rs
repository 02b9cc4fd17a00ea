//! Consensus engines that can be simulated.

use pyralog_driver::AnyEngine;
use pyralog_genesis::{Consensus, ConsensusKind, RaftTiming};
use pyralog_pbft::{Pbft, Settings};
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::{Address, DurationMs};
use pyralog_sim::Protocol;
use pyralog_solo::Solo;
use pyralog_tendermint::Tendermint;

/// Short timeouts, so that a run covers many heights and rounds in little time. Links
/// without faults take a tenth of them.
const SETTINGS: Settings = Settings {
    block_interval: DurationMs::new(100),
    round_timeout: DurationMs::new(300),
    resend_interval: DurationMs::new(150),
};

/// PBFT.
#[derive(Clone, Copy, Debug)]
pub(super) struct PbftProtocol;

impl Protocol for PbftProtocol {
    type Engine = Pbft;

    fn name(&self) -> &'static str {
        "pbft"
    }

    fn new_engine(&self, own: Option<Address>) -> Pbft {
        Pbft::new(SETTINGS, own)
    }
}

/// Tendermint.
#[derive(Clone, Copy, Debug)]
pub(super) struct TendermintProtocol;

impl Protocol for TendermintProtocol {
    type Engine = Tendermint;

    fn name(&self) -> &'static str {
        "tendermint"
    }

    fn new_engine(&self, own: Option<Address>) -> Tendermint {
        let settings = pyralog_tendermint::Settings {
            block_interval: SETTINGS.block_interval,
            propose_timeout: SETTINGS.round_timeout,
            vote_timeout: DurationMs::new(150),
            timeout_growth: DurationMs::new(150),
            resend_interval: SETTINGS.resend_interval,
        };
        Tendermint::new(settings, own)
    }
}

/// Raft.
#[derive(Clone, Copy, Debug)]
pub(super) struct RaftProtocol;

impl Protocol for RaftProtocol {
    type Engine = AnyEngine;

    fn name(&self) -> &'static str {
        "raft"
    }

    fn finality_rule(&self) -> FinalityRule {
        FinalityRule::Majority
    }

    fn new_engine(&self, own: Option<Address>) -> AnyEngine {
        let timing = RaftTiming {
            election_timeout: SETTINGS.round_timeout,
            empty_block_interval: SETTINGS.block_interval,
        };
        AnyEngine::of(&Consensus::Raft(timing), own)
    }
}

/// A consensus with forks, whose engine the driver of a complete node creates.
#[derive(Clone, Copy, Debug)]
pub(super) struct ForkProtocol(pub(super) ConsensusKind);

impl Protocol for ForkProtocol {
    type Engine = AnyEngine;

    fn name(&self) -> &'static str {
        self.0.as_str()
    }

    fn new_engine(&self, _own: Option<Address>) -> AnyEngine {
        AnyEngine::Idle
    }
}

/// Solo: a single validator.
#[derive(Clone, Copy, Debug)]
pub(super) struct SoloProtocol;

impl Protocol for SoloProtocol {
    type Engine = Solo;

    fn name(&self) -> &'static str {
        "solo"
    }

    fn new_engine(&self, own: Option<Address>) -> Solo {
        Solo::new(SETTINGS.block_interval, own)
    }
}
