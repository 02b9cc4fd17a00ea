//! Replay of the log after a restart.
//!
//! The core derives its state again from the logged inputs. There is one difference from
//! the first time: the log does not contain the bodies of blocks that this validator only
//! prevoted for, so they may be lost. Until such a block is checked again, the core must
//! not precommit it. Therefore the replay does not report the block as valid. To leave
//! the propose step nevertheless, it reports a propose timeout at each logged prevote,
//! and the core receives the prevote that was cast.

use std::collections::BTreeMap;

use arc_malachitebft_core_consensus::{Input, ProposedValue};
use arc_malachitebft_core_types::{Timeout, TimeoutKind, Validity, ValueOrigin, VoteType};
use pyralog_consensus::{Message, Position, Proposal, Record, Statement, Step};
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{Address, BlockId, Round};

use crate::context::{self, Context};
use crate::convert::{self, MalachiteVote};

/// Log records of a height, prepared for replay.
#[derive(Debug, Default)]
pub(crate) struct ReplayLog {
    /// Logged inputs of the core, in order.
    pub(crate) inputs: Vec<Input<Context>>,
    /// Statements that were about to be signed.
    pub(crate) intents: BTreeMap<Position, Statement>,
    /// Messages among the inputs.
    pub(crate) messages: Vec<Message>,
}

impl ReplayLog {
    /// Reads the records of a height.
    pub(crate) fn from_records(
        records: Vec<Record>,
        height: context::Height,
        validators: &ValidatorSet,
    ) -> Self {
        let mut remembered = Self::default();
        let kept = durable_blocks(&records);
        for (position, record) in records.into_iter().enumerate() {
            match record {
                Record::Intent(statement) => {
                    remembered.intents.insert(statement.position(), statement);
                    if statement.position().step == Step::Prevote {
                        let round = convert::to_malachite_round(statement.round());
                        let timeout = Timeout::new(round, TimeoutKind::Propose);
                        remembered.inputs.push(Input::TimeoutElapsed(timeout));
                    }
                }
                Record::Received(message) => {
                    let input = input_of(&message, validators);
                    remembered.inputs.extend(input);
                    remembered.messages.push(message);
                }
                // The body may be lost, so the core must not treat this block as valid.
                Record::Checked {
                    block,
                    is_valid: true,
                    ..
                } if kept.get(&block).is_none_or(|first| position < *first) => {}
                Record::Checked {
                    round,
                    block,
                    is_valid,
                } => {
                    let proposed = ProposedValue {
                        height,
                        round: convert::to_malachite_round(round),
                        valid_round: arc_malachitebft_core_types::Round::Nil,
                        // The core matches this value to proposals by block id alone.
                        proposer: context::Address(Address::new([0; Address::BYTES])),
                        value: context::Value(block),
                        validity: Validity::from_bool(is_valid),
                    };
                    let origin = ValueOrigin::Consensus;
                    let input = Input::ProposedValue(proposed, origin);
                    remembered.inputs.push(input);
                }
                Record::TimedOut { round, step } => {
                    let timeout =
                        Timeout::new(convert::to_malachite_round(round), timeout_kind(step));
                    remembered.inputs.push(Input::TimeoutElapsed(timeout));
                }
                // The precommit timeout ends a round in any step, and signs nothing.
                Record::Discarded(last) => {
                    let rounds = (0..=last.get())
                        .map(Round::new)
                        .map(convert::to_malachite_round);
                    let timeouts = rounds.map(|round| Timeout::new(round, TimeoutKind::Precommit));
                    remembered
                        .inputs
                        .extend(timeouts.map(Input::TimeoutElapsed));
                }
                // These records belong to another engine.
                Record::Prepared(_) | Record::Justified(_) => {}
            }
        }
        remembered
    }

    /// Returns the inputs without the prevotes of a validator, because the core would
    /// compare them with the votes that it derives.
    pub(crate) fn without_prevotes_of(&self, own: Address) -> Vec<Input<Context>> {
        let is_other = |input: &&Input<Context>| match input {
            Input::Vote(vote) => {
                vote.message.kind != VoteType::Prevote || vote.message.voter.0 != own
            }
            _ => true,
        };
        self.inputs.iter().filter(is_other).cloned().collect()
    }

    /// Returns the prevote that a validator cast in a round.
    pub(crate) fn prevote_of(&self, own: Address, round: Round) -> Option<MalachiteVote> {
        let cast = self.messages.iter().find_map(|message| match message {
            Message::Vote(vote) => {
                let is_it =
                    (vote.kind, vote.round, vote.validator) == (VoteKind::Prevote, round, own);
                is_it.then_some(vote)
            }
            _ => None,
        });
        cast.and_then(convert::to_malachite_vote)
    }

    /// Reports whether the replayed log contains this record. Only messages of this
    /// validator may be missing there: all other records come from the log.
    pub(crate) fn holds(&self, record: &Record, own: Address) -> bool {
        match record {
            Record::Received(message) if message.sender() == Some(own) => {
                self.messages.contains(message)
            }
            _ => true,
        }
    }
}

/// Returns the blocks whose bodies survive a restart, each with the position of the first
/// record that proves it.
fn durable_blocks(records: &[Record]) -> BTreeMap<BlockId, usize> {
    let (mut valid, mut kept) = (BTreeMap::new(), BTreeMap::new());
    for (position, record) in records.iter().enumerate() {
        let block = match record {
            Record::Checked {
                block,
                is_valid: true,
                ..
            } => {
                valid.insert(*block, position);
                continue;
            }
            // The block was built here.
            Record::Intent(Statement::Proposal {
                value,
                valid_round: None,
                ..
            }) => Some(*value),
            _ => record.required_block(),
        };
        if let Some(block) = block
            && let Some(position) = valid.get(&block)
        {
            kept.entry(block).or_insert(*position);
        }
    }
    kept
}

/// Returns the log record for an input of the core.
pub(crate) fn record_of(input: &Input<Context>, validators: &ValidatorSet) -> Option<Record> {
    match input {
        Input::Vote(vote) => Some(Record::Received(Message::Vote(
            convert::from_malachite_vote(vote),
        ))),
        Input::Proposal(proposal) => Some(Record::Received(Message::Proposal(Proposal {
            signed_proposal: convert::from_malachite_proposal(proposal),
            justification: None,
        }))),
        Input::PolkaCertificate(polka) => {
            let polka = convert::from_malachite_polka(polka, validators);
            Some(Record::Received(Message::Polka(polka)))
        }
        Input::ProposedValue(proposed, _) => Some(Record::Checked {
            round: convert::from_malachite_round(proposed.round),
            block: proposed.value.0,
            is_valid: proposed.validity.is_valid(),
        }),
        Input::TimeoutElapsed(timeout) => Some(Record::TimedOut {
            round: convert::from_malachite_round(timeout.round),
            step: timeout_step(timeout.kind)?,
        }),
        // The core does not log these.
        Input::StartHeight(..)
        | Input::RoundCertificate(_)
        | Input::Propose(_)
        | Input::SyncValueResponse(_) => None,
    }
}

/// Returns the input of the core for a message.
pub(crate) fn input_of(message: &Message, validators: &ValidatorSet) -> Option<Input<Context>> {
    match message {
        Message::Proposal(proposal) => {
            let proposal = convert::to_malachite_proposal(&proposal.signed_proposal);
            Some(Input::Proposal(proposal))
        }
        Message::Vote(vote) => convert::to_malachite_vote(vote).map(Input::Vote),
        Message::Polka(polka) => {
            let polka = convert::to_malachite_polka(polka, validators);
            Some(Input::PolkaCertificate(polka))
        }
        Message::RoundCertificate(over) => {
            let over = convert::to_malachite_round_certificate(over);
            Some(Input::RoundCertificate(over))
        }
        // These messages belong to other engines.
        Message::ViewChange { .. } | Message::LeaderVote(_) => None,
    }
}

/// Returns the step that a timeout ends; `None` for other timeouts.
pub(crate) const fn timeout_step(kind: TimeoutKind) -> Option<Step> {
    match kind {
        TimeoutKind::Propose => Some(Step::Proposal),
        TimeoutKind::Prevote => Some(Step::Prevote),
        TimeoutKind::Precommit => Some(Step::Precommit),
        TimeoutKind::Rebroadcast | TimeoutKind::FinalizeHeight(_) => None,
    }
}

/// Returns the timeout of a step.
pub(crate) const fn timeout_kind(step: Step) -> TimeoutKind {
    match step {
        Step::ViewChange | Step::Proposal => TimeoutKind::Propose,
        Step::Prevote => TimeoutKind::Prevote,
        Step::Precommit => TimeoutKind::Precommit,
    }
}
