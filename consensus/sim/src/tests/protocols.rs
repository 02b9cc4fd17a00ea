//! Protocols for the tests.

use std::marker::PhantomData;

use pyralog_pbft::{PaperRules, Pbft, Rules, Settings};
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::{Address, DurationMs};
use pyralog_raft_engine::Raft;
use pyralog_solo::Solo;
use pyralog_tendermint::Tendermint;

use crate::Protocol;

/// PBFT, with correct or modified rules.
pub(super) struct PbftProtocol<R = PaperRules>(pub(super) PhantomData<R>);

pub(super) const PBFT: PbftProtocol = PbftProtocol(PhantomData);

/// Time that Tendermint waits for more votes if those received have no quorum for one value.
pub(super) const VOTE_TIMEOUT_MILLIS: u64 = 150;

const SETTINGS: Settings = Settings {
    block_interval: DurationMs::new(100),
    round_timeout: DurationMs::new(300),
    resend_interval: DurationMs::new(150),
};

impl<R: Rules> Protocol for PbftProtocol<R> {
    type Engine = Pbft<R>;

    fn name(&self) -> &'static str {
        "pbft"
    }

    fn new_engine(&self, own: Option<Address>) -> Pbft<R> {
        Pbft::with_rules(SETTINGS, own)
    }
}

/// Tendermint, with a quorum of more than `NUMERATOR / DENOMINATOR` of the power.
pub(super) struct TendermintProtocol<const NUMERATOR: u64 = 2, const DENOMINATOR: u64 = 3>;

pub(super) const TENDERMINT: TendermintProtocol = TendermintProtocol;

impl<const NUMERATOR: u64, const DENOMINATOR: u64> Protocol
    for TendermintProtocol<NUMERATOR, DENOMINATOR>
{
    type Engine = Tendermint<NUMERATOR, DENOMINATOR>;

    fn name(&self) -> &'static str {
        "tendermint"
    }

    fn new_engine(&self, own: Option<Address>) -> Self::Engine {
        let settings = pyralog_tendermint::Settings {
            block_interval: SETTINGS.block_interval,
            propose_timeout: SETTINGS.round_timeout,
            vote_timeout: DurationMs::new(VOTE_TIMEOUT_MILLIS),
            timeout_growth: DurationMs::new(150),
            resend_interval: SETTINGS.resend_interval,
        };
        Tendermint::with_quorum(settings, own)
    }
}

/// Raft, with correct or modified rules.
pub(super) struct RaftProtocol<R = pyralog_raft_engine::PaperRules>(pub(super) PhantomData<R>);

pub(super) const RAFT: RaftProtocol = RaftProtocol(PhantomData);

impl<R: pyralog_raft_engine::Rules> Protocol for RaftProtocol<R> {
    type Engine = Raft<R>;

    fn name(&self) -> &'static str {
        "raft"
    }

    fn finality_rule(&self) -> FinalityRule {
        FinalityRule::Majority
    }

    fn new_engine(&self, own: Option<Address>) -> Raft<R> {
        let settings = pyralog_raft_engine::Settings {
            block_interval: SETTINGS.block_interval,
            election_timeout: SETTINGS.round_timeout,
            resend_interval: SETTINGS.resend_interval,
        };
        Raft::with_rules(settings, own)
    }
}

/// Single validator.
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
