//! The effects of the engine, applied in order.

use std::cmp::Reverse;

use pyralog_consensus::{Effect, Engine, Input, Message, Statement};
use pyralog_primitives::BlockId;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::vote::Evidence;
use pyralog_safety::disk::Disk;
use pyralog_safety::wal::WalError;

use super::{Driver, Stage, TimerKind};
use crate::error::{Halt, Warning};
use crate::events::Recipients;
use crate::logs::Entry;
use crate::message::{BlockMessage, CompactBlock};
use crate::relay::Source;
use crate::signer::{SignError, Signer};

/// Maximum number of offences that wait for a block. Evidence is small, and a faulty
/// validator can double-sign at few positions; evidence beyond that waits at other nodes.
/// Too high: more evidence is verified again whenever a block is built.
const EVIDENCE_COUNT_MAX: usize = 64;
/// Minimum number of transactions for a broadcast with short ids. Too low: small blocks pay for an
/// extra mempool lookup. Too high: more traffic.
const SHORT_ID_COUNT_MIN: usize = 4;

impl<E: Engine, S: Signer, D: Disk> Driver<E, S, D> {
    /// Applies an effect of the engine.
    pub(super) fn apply(&mut self, effect: Effect) -> Result<(), Halt> {
        match effect {
            Effect::Persist(record) => {
                if let Some(block) = record.required_block() {
                    self.log_body(block)?;
                }
                self.write_log(Entry::Record(&record))?;
            }
            Effect::Sign(statement) => self.sign(statement)?,
            Effect::Broadcast(message) => {
                self.sync_log()?;
                self.broadcast(message);
            }
            Effect::SetTimer { timer, after } => self.set_timer(TimerKind::Engine(timer), after),
            Effect::Build { .. } => {
                self.is_build_requested = true;
                self.build_if_requested();
            }
            Effect::Check {
                height,
                block,
                fresh,
            } => {
                if height == self.current.height {
                    self.check_block(block, fresh);
                }
            }
            Effect::Finalize { certificate } => self.on_decided(certificate)?,
            Effect::Report(evidence) => self.store_evidence(&evidence),
            Effect::Abstain { height, reason } => {
                // If the validator abstains anyway, a warning was logged before.
                if !self.is_abstaining {
                    self.warn(Warning::Abstained { height, reason });
                }
            }
        }
        Ok(())
    }

    /// Reports whether an effect requires a disk sync first.
    pub(super) fn needs_disk_sync(&self, effect: &Effect) -> bool {
        matches!(effect, Effect::Sign(_) | Effect::Broadcast(_)) && self.logs.needs_sync()
    }

    /// Writes an entry to the log. It is durable before any message that depends on it is
    /// sent. If the log is full, the validator signs nothing more at this height. Returns
    /// whether the entry was written.
    pub(super) fn write_log(&mut self, entry: Entry<'_>) -> Result<bool, Halt> {
        match self.logs.append(entry) {
            Ok(()) => Ok(true),
            Err(error @ (WalError::Full { .. } | WalError::RecordTooLong { .. })) => {
                if !self.is_abstaining {
                    let height = self.current.height;
                    self.warn(Warning::LogFull { height, error });
                }
                self.is_abstaining = true;
                Ok(false)
            }
            Err(error) => Err(Halt::Log(error)),
        }
    }

    pub(super) fn sync_log(&mut self) -> Result<(), Halt> {
        self.logs.sync().map_err(Halt::Log)
    }

    fn sign(&mut self, statement: Statement) -> Result<(), Halt> {
        let may_sign = !self.is_abstaining && statement.height() == self.current.height;
        let Some(signer) = self.signer.as_mut().filter(|_| may_sign) else {
            self.inputs.push_back(Input::Refused(statement));
            return Ok(());
        };
        self.logs.sync().map_err(Halt::Log)?;
        let is_first = signer.signed_positions(statement.height()).is_empty();
        let result = signer.sign(&statement);
        // A power failure can take later records from the guard, and then the log can be lost too. With this one, the
        // validator knows that it must abstain at this height.
        if is_first && self.settings.has_peers && result.is_ok() {
            signer.sync().map_err(Halt::Signer)?;
        }
        let input = match result {
            Ok(signature) => Input::Signed {
                statement,
                signature,
            },
            Err(SignError::Refused(error)) => {
                self.warn(Warning::SigningRefused(error));
                Input::Refused(statement)
            }
            Err(fatal) => return Err(Halt::Signer(fatal)),
        };
        self.inputs.push_back(input);
        Ok(())
    }

    /// Broadcasts a message. A new proposal is sent with its block. When it is repeated,
    /// peers that still lack the block request it.
    fn broadcast(&mut self, message: Message) {
        if let Message::Proposal(proposal) = &message {
            self.broadcast_block(proposal.signed_proposal.value);
        }
        if self.settings.has_peers {
            self.relay
                .insert(&message, Source::Own, true, self.now.tick);
        }
        self.send(Recipients::All, message);
    }

    /// Broadcasts a block, at most once.
    pub(super) fn broadcast_block(&mut self, block: BlockId) {
        if let Some(candidate) = self
            .candidates
            .get_mut(&block)
            .filter(|candidate| candidate.body().is_some())
            && !std::mem::replace(&mut candidate.is_broadcast, true)
            && let Some(message) = self.block_announcement(&block)
        {
            self.send(Recipients::All, message);
        }
    }

    /// Returns the message with which a complete block precedes its proposal.
    pub(super) fn block_announcement(&mut self, block: &BlockId) -> Option<BlockMessage> {
        let compact = self.candidates.compact_block(block)?;
        Some(if compact.transactions.len() < SHORT_ID_COUNT_MIN {
            BlockMessage::Compact(Box::new(CompactBlock::clone(&compact)))
        } else {
            BlockMessage::ShortCompact(Box::new(compact.to_short()))
        })
    }

    /// Handles the decision of a height.
    pub(super) fn on_decided(&mut self, certificate: Certificate) -> Result<(), Halt> {
        let is_open = matches!(self.stage, Stage::Waiting | Stage::Deciding);
        if certificate.height() == self.current.height && is_open {
            self.stage = Stage::Decided(certificate);
            self.finalize_decided()?;
        }
        Ok(())
    }

    pub(super) fn store_evidence(&mut self, evidence: &Evidence) {
        let offence = evidence.offence();
        self.evidence.insert(offence, *evidence);
        if self.evidence.len() > EVIDENCE_COUNT_MAX {
            // Evicts the oldest offence of the most frequent offender, so that its flood shields nobody.
            let offences = || self.evidence.keys().copied();
            let count = |validator| offences().filter(|one| one.validator == validator).count();
            if let Some(evicted) =
                offences().max_by_key(|one| (count(one.validator), Reverse(one.height)))
            {
                self.evidence.remove(&evicted);
            }
        }
        self.warn(Warning::Offence(offence));
    }
}
