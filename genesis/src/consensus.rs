//! Consensus kind of a network and its timing.

use std::fmt;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::governance::ConsensusParameter;
use pyralog_primitives::{BlockCount, DurationMs, Epoch, ParameterValue, TimestampMs};

use crate::collector::ErrorCollector;
use crate::limits::{
    FALLBACK_LIMITS, Limit, POS_LIMITS, POW_LIMITS, POW_POS_LIMITS, RAFT_LIMITS, ROUND_LIMITS,
    SOLO_LIMITS,
};
use crate::membership::ParameterError;
use crate::mining::Mining;
use crate::parameters::within_u64;
use crate::quantity::Quantity;
use crate::rules;
use crate::slots::Slots;

/// Consensus protocol of a network. New variants are added at the end, because the
/// encoding contains the index of the variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, serde::Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Consensus {
    /// A single validator produces all blocks; for development.
    Solo(SoloTiming),
    /// PBFT (practical Byzantine fault tolerance), one height at a time.
    Pbft(RoundTiming),
    /// Tendermint.
    Tendermint(RoundTiming),
    /// Raft among validators that trust each other.
    Raft(RaftTiming),
    /// Proof of work.
    Pow {
        /// Rules of mining.
        #[serde(flatten)]
        mining: Mining,
        /// Number of blocks on top of a block that make it final.
        confirmations: BlockCount,
    },
    /// Proof of stake: validators propose in slots, and finalize by attestations.
    Pos {
        /// Slots and epochs.
        #[serde(flatten)]
        slots: Slots,
        /// Age of a block from which a majority of the stake may finalize it.
        recovery_delay: DurationMs,
    },
    /// Miners propose, and validators finalize by attestations.
    #[serde(rename = "pow-pos")]
    PowPos {
        /// Rules of mining.
        #[serde(flatten)]
        mining: Mining,
        /// Slots and epochs.
        #[serde(flatten)]
        slots: Slots,
        /// Age of a block from which a majority of the stake may finalize it.
        recovery_delay: DurationMs,
    },
    /// Proof of stake, and proof of work while that is stalled.
    #[serde(rename = "pos-pow-fallback")]
    PosPowFallback {
        /// Rules of mining.
        #[serde(flatten)]
        mining: Mining,
        /// Number of mined blocks on top of a block that make it final.
        confirmations: BlockCount,
        /// Slots and epochs.
        #[serde(flatten)]
        slots: Slots,
        /// Age of a validator's block from which a mined block may follow it.
        fallback_delay: DurationMs,
    },
    /// Tendermint among zones, each of which is a Raft cluster that signs as one validator.
    Zoned(RoundTiming),
}

/// Timing of Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, serde::Serialize)]
pub struct RaftTiming {
    /// Minimum time that a follower waits for the leader before it starts an election.
    pub election_timeout: DurationMs,
    /// Maximum time that the leader waits for transactions before it proposes an empty block.
    pub empty_block_interval: DurationMs,
}

/// Timing of a single validator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, serde::Serialize)]
pub struct SoloTiming {
    /// Interval between blocks.
    pub block_interval: DurationMs,
}

/// Timing of validators that vote in rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, serde::Serialize)]
pub struct RoundTiming {
    /// Timeout for the proposal in round 0.
    pub timeout_propose: DurationMs,
    /// Timeout for missing votes in round 0, after a quorum voted.
    pub timeout_vote: DurationMs,
    /// Increase of both timeouts per round.
    pub timeout_step: DurationMs,
    /// Maximum time that a proposer waits for transactions before it proposes an empty
    /// block.
    pub empty_block_interval: DurationMs,
}

/// Consensus kinds that this version implements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsensusKind {
    /// See [`Consensus::Solo`].
    Solo,
    /// See [`Consensus::Pbft`].
    Pbft,
    /// See [`Consensus::Tendermint`].
    Tendermint,
    /// See [`Consensus::Raft`].
    Raft,
    /// See [`Consensus::Pow`].
    Pow,
    /// See [`Consensus::Pos`].
    Pos,
    /// See [`Consensus::PowPos`].
    PowPos,
    /// See [`Consensus::PosPowFallback`].
    PosPowFallback,
    /// See [`Consensus::Zoned`].
    Zoned,
}

impl ConsensusKind {
    /// All kinds.
    pub const ALL: [Self; 9] = [
        Self::Solo,
        Self::Pbft,
        Self::Tendermint,
        Self::Raft,
        Self::Pow,
        Self::Pos,
        Self::PowPos,
        Self::PosPowFallback,
        Self::Zoned,
    ];

    /// Returns the kind of this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == name)
    }

    /// Reports whether validators finalize blocks by attestations.
    pub const fn has_attestations(self) -> bool {
        matches!(self, Self::Pos | Self::PowPos | Self::PosPowFallback)
    }

    /// Reports whether blocks are built on others that are not final yet, so that the chain may fork.
    pub const fn has_forks(self) -> bool {
        self.has_attestations() || matches!(self, Self::Pow)
    }

    /// Parses the value of a parameter as it is written in a document, without quotes.
    pub fn parse_parameter(self, name: &str, text: &str) -> Result<ParameterValue, ParameterError> {
        let limit = self.limits().iter().find(|limit| limit.key == name);
        let limit = limit.ok_or(ParameterError::Unknown)?;
        let number = limit.unit.parse(text).map_err(ParameterError::Malformed)?;
        check_bounds(limit, number).map(|()| ParameterValue::new(number))
    }

    /// Returns the name used in documents.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Solo => "solo",
            Self::Pbft => "pbft",
            Self::Tendermint => "tendermint",
            Self::Raft => "raft",
            Self::Pow => "pow",
            Self::Pos => "pos",
            Self::PowPos => "pow-pos",
            Self::PosPowFallback => "pos-pow-fallback",
            Self::Zoned => "zoned",
        }
    }

    pub(crate) const fn limits(self) -> &'static [Limit] {
        match self {
            Self::Solo => &SOLO_LIMITS,
            Self::Pbft | Self::Tendermint | Self::Zoned => &ROUND_LIMITS,
            Self::Raft => &RAFT_LIMITS,
            Self::Pow => &POW_LIMITS,
            Self::Pos => &POS_LIMITS,
            Self::PowPos => &POW_POS_LIMITS,
            Self::PosPowFallback => &FALLBACK_LIMITS,
        }
    }
}

impl fmt::Display for ConsensusKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Consensus {
    /// Maximum length of the encoding.
    pub const BYTES_MAX: usize = 1 + FALLBACK_LIMITS.len() * 16;

    /// Returns the kind.
    pub const fn kind(&self) -> ConsensusKind {
        match self {
            Self::Solo(_) => ConsensusKind::Solo,
            Self::Pbft(_) => ConsensusKind::Pbft,
            Self::Tendermint(_) => ConsensusKind::Tendermint,
            Self::Raft(_) => ConsensusKind::Raft,
            Self::Pow { .. } => ConsensusKind::Pow,
            Self::Pos { .. } => ConsensusKind::Pos,
            Self::PowPos { .. } => ConsensusKind::PowPos,
            Self::PosPowFallback { .. } => ConsensusKind::PosPowFallback,
            Self::Zoned(_) => ConsensusKind::Zoned,
        }
    }

    /// Returns a consensus of this kind with default timing.
    pub fn with_defaults(kind: ConsensusKind) -> Self {
        let defaults = kind.limits().iter().map(Limit::default_number);
        Self::from_numbers(kind, &defaults.collect::<Vec<_>>())
    }

    /// Returns a consensus of this kind with these parameters, and defaults for the others.
    pub fn with_parameters(
        kind: ConsensusKind,
        parameters: &[ConsensusParameter],
    ) -> Result<Self, ParameterError> {
        let limits = kind.limits();
        let mut numbers: Vec<u128> = limits.iter().map(Limit::default_number).collect();
        for ConsensusParameter { name, value } in parameters {
            let index = limits.iter().position(|limit| limit.key == name.as_str());
            numbers[index.ok_or(ParameterError::Unknown)?] = value.get();
        }
        let mut report = ErrorCollector::without_lines();
        for (limit, number) in limits.iter().zip(&numbers) {
            check_bounds(limit, *number)?;
        }
        let optional: Vec<_> = numbers.iter().copied().map(Some).collect();
        rules::check_consensus(kind, &optional, &mut report);
        let errors = report.finish().err();
        if let Some(error) = errors.and_then(|errors| errors.iter().next().cloned()) {
            return Err(ParameterError::Inconsistent(Box::new(error)));
        }
        Ok(Self::from_numbers(kind, &numbers))
    }

    /// Returns the keys and values of the parameters.
    pub fn parameters(&self) -> impl Iterator<Item = (&'static str, Quantity)> + use<> {
        let pairs = self.kind().limits().iter().zip(self.numbers());
        pairs.map(|(limit, number)| (limit.key, Quantity::new(number, limit.unit)))
    }

    /// Returns the rules of mining; `None` if no block is mined.
    pub const fn mining(&self) -> Option<&Mining> {
        match self {
            Self::Pow { mining, .. }
            | Self::PowPos { mining, .. }
            | Self::PosPowFallback { mining, .. } => Some(mining),
            _ => None,
        }
    }

    /// Returns the slots and epochs; `None` if validators do not attest.
    pub const fn slots(&self) -> Option<&Slots> {
        match self {
            Self::Pos { slots, .. }
            | Self::PowPos { slots, .. }
            | Self::PosPowFallback { slots, .. } => Some(slots),
            _ => None,
        }
    }

    /// Returns the usual time between blocks while there are no transactions.
    pub const fn block_interval(&self) -> DurationMs {
        match self {
            Self::Solo(timing) => timing.block_interval,
            Self::Pbft(timing) | Self::Tendermint(timing) | Self::Zoned(timing) => {
                timing.empty_block_interval
            }
            Self::Raft(timing) => timing.empty_block_interval,
            Self::Pow { mining, .. } | Self::PowPos { mining, .. } => mining.mining_interval,
            Self::Pos { slots, .. } | Self::PosPowFallback { slots, .. } => slots.slot_duration,
        }
    }

    /// Returns the rule by which light clients and offline verifiers accept a certificate.
    pub fn finality_rule(&self) -> FinalityRule {
        match self {
            Self::Raft(_) => FinalityRule::Majority,
            Self::Pow {
                mining,
                confirmations,
            } => mining.finality_rule(*confirmations),
            _ => FinalityRule::Supermajority,
        }
    }

    /// Returns the rule by which mined blocks make a block final; `None` if they never do.
    pub fn work_rule(&self) -> Option<FinalityRule> {
        match self {
            Self::Pow {
                mining,
                confirmations,
            }
            | Self::PosPowFallback {
                mining,
                confirmations,
                ..
            } => Some(mining.finality_rule(*confirmations)),
            _ => None,
        }
    }

    /// Returns the quorum for a checkpoint of this epoch, whose block has this timestamp. A majority is
    /// enough if the chain has stood still since that block for the recovery delay.
    pub fn checkpoint_rule(&self, epoch: Epoch, block_time: TimestampMs) -> FinalityRule {
        match self {
            Self::Pos {
                slots,
                recovery_delay,
            }
            | Self::PowPos {
                slots,
                recovery_delay,
                ..
            } if slots
                .epoch_start(epoch)
                .get()
                .saturating_sub(block_time.get())
                >= recovery_delay.get() =>
            {
                FinalityRule::Majority
            }
            _ => FinalityRule::Supermajority,
        }
    }

    /// Returns the rule by which full nodes accept this certificate of a block with this timestamp. They
    /// follow the chain through a recovery or a fallback, which [`Self::finality_rule`] refuses.
    pub fn full_node_rule(&self, certificate: &Certificate, time: TimestampMs) -> FinalityRule {
        match certificate {
            Certificate::Attested {
                descendants,
                quorum,
                ..
            } if self.kind().has_attestations() => {
                let source_time = descendants.last().map_or(time, |header| header.time);
                self.checkpoint_rule(quorum.link.source.epoch, source_time)
            }
            Certificate::Work { .. } => self.work_rule().unwrap_or(self.finality_rule()),
            _ => self.finality_rule(),
        }
    }

    /// Returns the values in the order of the limits table.
    pub(crate) fn numbers(&self) -> Vec<u128> {
        let wide = |numbers: &[u64]| numbers.iter().copied().map(u128::from).collect::<Vec<_>>();
        match self {
            Self::Solo(timing) => wide(&[timing.block_interval.get()]),
            Self::Pbft(timing) | Self::Tendermint(timing) | Self::Zoned(timing) => wide(&[
                timing.timeout_propose.get(),
                timing.timeout_vote.get(),
                timing.timeout_step.get(),
                timing.empty_block_interval.get(),
            ]),
            Self::Raft(timing) => wide(&[
                timing.election_timeout.get(),
                timing.empty_block_interval.get(),
            ]),
            Self::Pow {
                mining,
                confirmations,
            } => [mining.numbers(), wide(&[confirmations.get()])].concat(),
            Self::Pos {
                slots,
                recovery_delay,
            } => [slots.numbers(), wide(&[recovery_delay.get()])].concat(),
            Self::PowPos {
                mining,
                slots,
                recovery_delay,
            } => [
                mining.numbers(),
                slots.numbers(),
                wide(&[recovery_delay.get()]),
            ]
            .concat(),
            Self::PosPowFallback {
                mining,
                confirmations,
                slots,
                fallback_delay,
            } => [
                mining.numbers(),
                wide(&[confirmations.get()]),
                slots.numbers(),
                wide(&[fallback_delay.get()]),
            ]
            .concat(),
        }
    }

    /// Inverse of [`Self::numbers`], for values within their limits.
    pub(crate) fn from_numbers(kind: ConsensusKind, numbers: &[u128]) -> Self {
        let duration = |index: usize| DurationMs::new(within_u64(numbers[index]));
        let round = || RoundTiming {
            timeout_propose: duration(0),
            timeout_vote: duration(1),
            timeout_step: duration(2),
            empty_block_interval: duration(3),
        };
        let mining = || Mining::from_numbers(numbers);
        let confirmations = || BlockCount::new(within_u64(numbers[6]));
        let slots = |index: usize| Slots::from_numbers(&numbers[index..]);
        match kind {
            ConsensusKind::Solo => Self::Solo(SoloTiming {
                block_interval: duration(0),
            }),
            ConsensusKind::Pbft => Self::Pbft(round()),
            ConsensusKind::Tendermint => Self::Tendermint(round()),
            ConsensusKind::Zoned => Self::Zoned(round()),
            ConsensusKind::Raft => Self::Raft(RaftTiming {
                election_timeout: duration(0),
                empty_block_interval: duration(1),
            }),
            ConsensusKind::Pow => Self::Pow {
                mining: mining(),
                confirmations: confirmations(),
            },
            ConsensusKind::Pos => Self::Pos {
                slots: slots(0),
                recovery_delay: duration(2),
            },
            ConsensusKind::PowPos => Self::PowPos {
                mining: mining(),
                slots: slots(6),
                recovery_delay: duration(8),
            },
            ConsensusKind::PosPowFallback => Self::PosPowFallback {
                mining: mining(),
                confirmations: confirmations(),
                slots: slots(7),
                fallback_delay: duration(9),
            },
        }
    }
}

fn check_bounds(limit: &Limit, number: u128) -> Result<(), ParameterError> {
    let (min, max) = (limit.min(), limit.max());
    limit
        .check(number)
        .map_err(|_| ParameterError::OutOfBounds { min, max })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_round_trip_for_every_kind() {
        for kind in ConsensusKind::ALL {
            let maxima: Vec<u128> = kind
                .limits()
                .iter()
                .map(|limit| limit.max().number())
                .collect();
            let consensus = Consensus::from_numbers(kind, &maxima);
            assert_eq!((consensus.kind(), consensus.numbers()), (kind, maxima));
            assert!(borsh::to_vec(&consensus).unwrap().len() <= Consensus::BYTES_MAX);
            let defaults = Consensus::with_parameters(kind, &[]).unwrap();
            assert_eq!(defaults, Consensus::with_defaults(kind));
        }
    }
}
