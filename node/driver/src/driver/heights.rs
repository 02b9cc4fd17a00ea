//! Starts and finishes heights.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_chain::FullBlock;
use pyralog_consensus::{Engine, Input, Record, Start, verify_certificate};
use pyralog_forks::LastFinal;
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::{Height, Round};
use pyralog_safety::disk::Disk;

use super::{Driver, HeightContext, NON_DURABLE_COUNT_MAX, Stage, TimerKind};
use crate::discarded_rounds::DiscardedRounds;
use crate::error::{Halt, Warning};
use crate::logs::{Entry, StartHeightOutcome, StoredEntry};
use crate::signer::Signer;

impl<E: Engine, S: Signer, D: Disk> Driver<E, S, D> {
    /// Starts the next height, once the block two heights before is durable and its log
    /// can be reused.
    pub(super) fn start_height_if_ready(&mut self) -> Result<(), Halt> {
        self.check_discarded_rounds()?;
        if self.durable_height < self.handover_height {
            return Ok(());
        }
        if self.current.consensus.kind().has_forks() {
            return self.continue_forks();
        }
        let is_waiting = matches!(self.stage, Stage::Waiting) && !self.is_in_startup_sync();
        // No consensus is needed for a block that others have finalized.
        let is_decided = self.sync.has_block(self.current.height);
        if is_waiting && !is_decided && self.can_start_height() {
            self.start_height()?;
        }
        Ok(())
    }

    /// Reports whether few enough final blocks are waiting to become durable.
    pub(super) fn can_start_height(&self) -> bool {
        // The durable event of a block can arrive before its finalized event.
        let non_durable_count =
            (self.current.height.get() - 1).saturating_sub(self.durable_height.get());
        non_durable_count <= NON_DURABLE_COUNT_MAX
    }

    fn start_height(&mut self) -> Result<(), Halt> {
        let height = self.current.height;
        self.stage = Stage::Deciding;
        let known = self.logs.certificate(height).cloned();
        let records = match self.logs.start_height(height).map_err(Halt::Log)? {
            StartHeightOutcome::Open(stored) => self.recover(stored)?,
            StartHeightOutcome::LogAhead(later) => {
                self.is_abstaining = true;
                self.warn(Warning::LogAhead { height, later });
                Vec::new()
            }
        };
        let records = self.discard_rounds(records)?;
        self.attended_height = Some(height).filter(|_| !self.is_abstaining);
        self.sign_late_vote()?;
        let next = &self.current;
        self.inputs.push_back(Input::Start(Start {
            height,
            validators: Arc::clone(&next.validators),
            parent_proposer: match &next.parent {
                LastFinal::Block { header, .. } => Some(header.proposer),
                LastFinal::Genesis { .. } => None,
            },
            parent_has_transactions: next.parent_has_transactions,
            has_pending_transactions: self.has_pending,
            records,
        }));
        self.redeliver(false);
        let is_decided = known.is_some_and(|certificate| self.restore_decision(certificate));
        if self.is_abstaining && !is_decided && self.current.validators.count() == 1 {
            self.handle_blocked_sole_validator(height)?;
        }
        self.apply_synced_block()
    }

    /// Logs the rounds that the operator discards at this height, and returns the records of the later rounds.
    fn discard_rounds(&mut self, mut records: Vec<Record>) -> Result<Vec<Record>, Halt> {
        let height = self.current.height;
        let last_logged = |records: &[Record]| {
            records
                .iter()
                .enumerate()
                .rev()
                .find_map(|(index, record)| match record {
                    Record::Discarded(last) => Some((index, *last)),
                    _ => None,
                })
        };
        if let Some(DiscardedRounds { last, .. }) = self
            .settings
            .discarded_rounds
            .filter(|one| one.height == height)
            && last_logged(&records).is_none_or(|(_, logged)| logged < last)
        {
            // The validator would forget its votes and its lock in rounds that still count.
            let signed = self
                .signer
                .iter()
                .flat_map(|signer| signer.signed_positions(height));
            if let Some(round) = signed
                .map(|(position, _)| position.round)
                .find(|round| *round > last)
            {
                return Err(Halt::SignedAfterDiscarded { height, round });
            }
            let record = Record::Discarded(last);
            self.write_log(Entry::Record(&record))?;
            self.sync_log()?;
            records.push(record);
        }
        let logged = last_logged(&records);
        self.discarded_rounds = logged.map(|(_, last)| DiscardedRounds { height, last });
        Ok(records.split_off(logged.map_or(0, |(index, _)| index)))
    }

    /// Returns the first round that counts at this height. Headers name it, so that the certificate of a discarded
    /// round is no evidence against its signers.
    pub(super) fn first_round(&self) -> Round {
        self.discarded_rounds
            .and_then(|rounds| rounds.last.next())
            .unwrap_or(Round::FIRST)
    }

    /// Fails if the operator discards rounds of this height, and its consensus has none.
    fn check_discarded_rounds(&self) -> Result<(), Halt> {
        let (height, kind) = (self.current.height, self.current.consensus.kind());
        let has_rounds = matches!(
            kind,
            ConsensusKind::Pbft | ConsensusKind::Tendermint | ConsensusKind::Zoned
        );
        if !has_rounds
            && self
                .settings
                .discarded_rounds
                .is_some_and(|one| one.height == height)
        {
            return Err(Halt::NoRoundsToDiscard { height, kind });
        }
        Ok(())
    }

    /// Handles a sole validator that may not sign. Full nodes may have the blocks that it
    /// has lost. Without any, the chain can never continue.
    fn handle_blocked_sole_validator(&mut self, height: Height) -> Result<(), Halt> {
        if !self.settings.has_peers {
            return Err(Halt::SoleValidator { height });
        }
        if self.signer.is_some() {
            self.warn(Warning::SoleValidator { height });
        }
        Ok(())
    }

    /// Restores the decision of a height whose block was final before a restart, but not
    /// durable. Returns whether the certificate is valid.
    fn restore_decision(&mut self, certificate: Certificate) -> bool {
        let genesis = self.settings.genesis;
        let validators = &self.current.validators;
        let verified = verify_certificate(
            certificate,
            genesis,
            self.current.consensus.finality_rule(),
            validators,
            &self.verifier,
        );
        // An invalid certificate was not written by this node; the decision comes from
        // peers.
        let is_decided = verified.is_ok();
        self.inputs.extend(verified.map(Input::Certified));
        is_decided
    }

    /// Restores the state of a height from its log, or starts an empty log.
    fn recover(&mut self, stored: Vec<StoredEntry>) -> Result<Vec<Record>, Halt> {
        let height = self.current.height;
        if stored.is_empty()
            && let Some(certificate) = self.pending_certificate.clone()
        {
            self.write_log(Entry::Certificate(&certificate))?;
        }
        let mut records = Vec::new();
        for stored in stored {
            match stored {
                StoredEntry::Record(record) => records.push(*record),
                StoredEntry::Block(block) => {
                    let body = FullBlock::unverified(Arc::from(block));
                    self.candidates.add_body(body).is_logged = true;
                }
                StoredEntry::Certificate(_) | StoredEntry::Snapshot(_) | StoredEntry::Forks(_) => {}
            }
        }
        let signer = self.signer.as_ref();
        // After the decision, the validator may have signed a precommit that is only in the guard.
        let has_late_vote =
            || self.logs.certificate(height).is_some() && !self.is_log_complete(&records);
        if signer.is_some_and(|signer| signer.has_signed_after(height)) || has_late_vote() {
            self.is_abstaining = true;
        } else if !self.is_log_complete(&records) {
            self.is_abstaining = true;
            // Writes nothing more: new records of the engine would hide the loss after
            // the next restart.
            self.logs.seal().map_err(Halt::Log)?;
            self.warn(Warning::LogLost { height });
        }
        Ok(records)
    }

    /// Reports whether the log contains all statements that were signed at this height.
    /// Its end may be lost to disk corruption; then the validator no longer has the state
    /// in which it signed.
    fn is_log_complete(&self, records: &[Record]) -> bool {
        let Some(signer) = &self.signer else {
            return true;
        };
        let intents: BTreeMap<_, _> = records
            .iter()
            .filter_map(|record| match record {
                Record::Intent(statement) => {
                    let bytes = statement.sign_bytes(self.settings.genesis);
                    let root = pyralog_safety::guard::SigningRoot::of_message(&bytes);
                    Some((statement.position(), root))
                }
                _ => None,
            })
            .collect();
        let mut known = signer.signed_positions(self.current.height).into_iter();
        known.all(|(position, root)| root.is_some() && intents.get(&position).copied() == root)
    }

    /// Ends the engine of the previous height, if it does not decide the current one.
    fn switch_engine(&mut self, previous: &HeightContext) -> Result<(), Halt> {
        let HeightContext {
            consensus,
            era,
            height,
            ..
        } = self.current;
        if consensus != previous.consensus {
            let switch = self
                .engine_switch
                .ok_or(Halt::ConsensusChanged { height })?;
            switch(
                &mut self.engine,
                &consensus,
                self.signer.as_ref().map(Signer::address),
            );
        }
        if era != previous.era
            && (consensus.kind().has_forks() || previous.consensus.kind().has_forks())
        {
            self.handover_height = previous.height;
            self.stop_forks();
        }
        Ok(())
    }

    /// Handles a finalized block: ends its height and starts the next one.
    pub(super) fn on_finalized(&mut self, next: HeightContext) -> Result<(), Halt> {
        let done = self.current.height;
        self.has_attended_parent = self.attended_height == Some(done);
        for offence in &next.punished_offences {
            self.evidence.remove(offence);
        }
        let previous = std::mem::replace(&mut self.current, next);
        self.switch_engine(&previous)?;
        self.peers.on_finalized();
        // Before the proposal of the final block is dropped.
        self.flush_relay();
        self.relay.advance(&self.current);
        self.stage = Stage::Waiting;
        self.is_abstaining = false;
        self.candidates.prune(done, self.last_final_block);
        self.reconstructions.prune(done);
        self.timers.retain(|wake, _| match wake {
            TimerKind::Engine(timer) => timer.height() > done,
            TimerKind::Redelivery | TimerKind::LateVotes => false,
            TimerKind::Sync
            | TimerKind::Status
            | TimerKind::StartupSync
            | TimerKind::Forks
            | TimerKind::Inventory => true,
        });
        self.await_late_votes();
        self.resume_deferred();
        self.apply_synced_block()?;
        self.start_height_if_ready()?;
        self.check_startup_sync()
    }
}
