//! Drives the engine for chains with forks.
//!
//! The engine chooses among the blocks above the last final one. The driver finalizes one block at a time,
//! from the engine or from block sync, and passes each to the ledger and the engine in the same order.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::block_sync::SyncMessage;
use crate::peers::SERVED_BYTES_MIN;
use crate::relay::{AwaitedStep, RoundState};
use pyralog_chain::FullBlock;
use pyralog_consensus::{Ed25519, Engine, Tick};
use pyralog_forks::{Draft, Effect, ForkEngine, Input, Message, Record};
use pyralog_p2p::PeerId;
use pyralog_primitives::attestation::{Attestation, Link};
use pyralog_primitives::block::{Block, Seal};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::{BlockId, DurationMs, Height};
use pyralog_safety::disk::Disk;
use pyralog_safety::wal::WalError;

use super::{Driver, Stage, TimerKind};
use crate::error::{Halt, Violation, Warning};
use crate::events::{DriverCommand, Recipients};
use crate::logs::Entry;
use crate::signer::Signer;

/// Maximum time for which a synced block waits until the headers of peers confirm it. Too low: it is fetched
/// again. Too high: a block of another chain delays the sync.
const CONFIRMATION_TIMEOUT: DurationMs = DurationMs::new(5_000);

/// The engine of an era, and the driver's state for it.
#[derive(Debug)]
pub(super) struct Forks {
    engine: ForkEngine<PeerId, Ed25519>,
    /// Set while the ledger builds a block.
    is_building: bool,
    /// Block to build after that. Only the latest one counts, so a slow ledger gets no backlog.
    next_draft: Option<Draft>,
    /// Set if the engine wants blocks to be mined.
    is_mining: bool,
    /// Last block that this node has sealed; its transactions come from the mempool.
    own_block: Option<BlockId>,
    published_head: Option<BlockId>,
    /// Last height for which the operator was asked for a checkpoint.
    warned_height: Option<Height>,
    /// Height of the synced block that waits for its confirmations, and the time at which it is dropped.
    unconfirmed: Option<(Height, Tick)>,
    /// The last final blocks, which readers may not find in the store yet.
    recent: VecDeque<Arc<Block>>,
}

impl<E: Engine, S: Signer, D: Disk> Driver<E, S, D> {
    /// Starts the engine of the era if necessary, and finalizes its next block if the store is ready.
    pub(super) fn continue_forks(&mut self) -> Result<(), Halt> {
        if !matches!(self.stage, Stage::Waiting) {
            return Ok(());
        }
        if self.forks.is_none() {
            self.start_forks()?;
        }
        let Some(forks) = &mut self.forks else {
            return Ok(());
        };
        forks.engine.set_last_height(self.current.era_end);
        let height = self.current.height;
        if forks.warned_height != Some(height) && forks.engine.needs_checkpoint(self.now) {
            forks.warned_height = Some(height);
            self.commands
                .push(DriverCommand::Warn(Warning::UnwitnessedFallback { height }));
        }
        match forks
            .engine
            .next_final(self.now)
            .filter(|_| self.can_start_height())
        {
            Some((block, certificate)) => {
                self.finalize_fork(FullBlock::verified(block), certificate)
            }
            None => Ok(()),
        }
    }

    fn start_forks(&mut self) -> Result<(), Halt> {
        let context = &self.current;
        let settings = pyralog_forks::Settings {
            genesis: self.settings.genesis,
            consensus: context.consensus,
            era: context.era,
            validators: Arc::clone(&context.validators),
            last_height: context.era_end,
            drift_max: self.settings.drift_max,
            validator: self.signer.as_ref().map(Signer::address),
            is_miner: self.settings.is_miner,
            fallback_checkpoint: self.settings.fallback_checkpoint,
        };
        let mut engine = ForkEngine::new(settings, Ed25519, context.parent.clone(), self.now);
        for record in self.logs.fork_records() {
            // The snapshot below has the records, and no peer is known yet.
            engine.step(self.now, Input::Restored(record), &mut Vec::new());
        }
        self.logs
            .write_snapshot(engine.records())
            .map_err(Halt::Log)?;
        self.forks = Some(Box::new(Forks {
            engine,
            is_building: false,
            next_draft: None,
            is_mining: false,
            own_block: None,
            published_head: None,
            warned_height: None,
            unconfirmed: None,
            recent: VecDeque::new(),
        }));
        let peers: Vec<_> = self.peers.iter().map(Input::Connected).collect();
        let start = if self.is_in_startup_sync() {
            Input::Timer
        } else {
            Input::Synced
        };
        peers
            .into_iter()
            .chain([start])
            .try_for_each(|input| self.step_forks(input))
    }

    /// Returns the attestations that finality waits for.
    pub(super) fn epoch_state(&self) -> Option<RoundState> {
        let (epoch, missing) = self.forks.as_ref()?.engine.missing_attesters(self.now)?;
        Some(RoundState::new(
            self.current.height,
            AwaitedStep::Epoch(epoch),
            missing,
            &self.current.validators,
        ))
    }

    pub(super) fn stop_forks(&mut self) {
        if self.forks.take().is_some() {
            self.commands.extend([
                DriverCommand::Mine(None),
                DriverCommand::PublishBranch(Vec::new()),
            ]);
        }
    }

    /// Passes an input to the engine for forks, if it runs, and applies the effects.
    pub(super) fn step_forks(&mut self, input: Input<PeerId>) -> Result<(), Halt> {
        let mut effects = Vec::new();
        if let Some(forks) = &mut self.forks {
            forks.engine.step(self.now, input, &mut effects);
        }
        self.apply_fork_effects(effects)
    }

    pub(super) fn on_forks_message(&mut self, from: PeerId, message: Message) -> Result<(), Halt> {
        if self.peers.exceeds_message_rate(from, self.now.tick) {
            self.report(from, Violation::MessageRate);
            return Ok(());
        }
        let is_request = matches!(message, Message::GetHeaders { .. } | Message::GetBlock(_));
        if is_request && !self.peers.try_charge_request(from, self.now.tick) {
            return Ok(());
        }
        self.step_forks(Input::Message(from, message))
    }

    /// Reports whether the synced block of the next height, which has a valid certificate, is final for this
    /// node; `None` if that is not known yet. The answer depends on the clock and the peers, so it is no fault
    /// of the sender.
    pub(super) fn check_synced_block(&mut self) -> Result<Option<bool>, Halt> {
        let Some(block) = self.sync.ready_block(self.current.height) else {
            return Ok(Some(true));
        };
        match (&*block.certificate, self.current.consensus.slots()) {
            (Certificate::Work { .. }, _) => self.check_mined_block(Arc::clone(&block.body.block)),
            // A majority could otherwise skip the recovery delay.
            (Certificate::Attested { quorum, .. }, slots) => {
                let epoch = slots.map(|slots| slots.epoch_at(self.now.time));
                Ok(Some(Some(quorum.link.source.epoch) <= epoch))
            }
            _ => Ok(Some(true)),
        }
    }

    /// Miners do not vouch for the validity of a block, so it is executed before it becomes final.
    fn check_mined_block(&mut self, block: Arc<Block>) -> Result<Option<bool>, Halt> {
        let (id, height, now) = (block.id(), block.header.height, self.now);
        let Some(forks) = self
            .forks
            .as_mut()
            .filter(|_| matches!(self.stage, Stage::Waiting))
        else {
            return Ok(None);
        };
        match forks.engine.confirmed_block(now) {
            Some(confirmed) if confirmed != id => Ok(Some(false)),
            Some(_) if forks.engine.has_block(&id) => Ok(Some(true)),
            Some(_) => self.step_forks(Input::Sealed(block)).map(|()| None),
            None => {
                forks.unconfirmed.take_if(|(waiting, _)| *waiting != height);
                forks
                    .unconfirmed
                    .get_or_insert((height, now.tick.after(CONFIRMATION_TIMEOUT)));
                Ok(forks
                    .unconfirmed
                    .take_if(|(_, until)| *until <= now.tick)
                    .map(|_| false))
            }
        }
    }

    /// Finalizes a child of the last final block.
    pub(super) fn finalize_fork(
        &mut self,
        body: FullBlock,
        certificate: Certificate,
    ) -> Result<(), Halt> {
        let mut effects = Vec::new();
        if let Some(forks) = &mut self.forks {
            forks
                .engine
                .on_final(self.now, &body.block.header, &certificate, &mut effects);
            forks
                .recent
                .retain(|block| block.header.height > self.durable_height);
            forks.recent.push_back(Arc::clone(&body.block));
            let is_stale = |draft: &mut Draft| {
                draft
                    .branch
                    .first()
                    .is_none_or(|first| first.id() != certificate.block_id())
            };
            forks.next_draft.take_if(is_stale);
            if let Some(draft) = &mut forks.next_draft {
                draft.branch.remove(0);
            }
        }
        self.stage = Stage::Finalizing;
        self.commands
            .push(DriverCommand::Finalize { body, certificate });
        self.apply_fork_effects(effects)
    }

    /// Signs a block that the ledger has built, or passes it to the miners.
    pub(super) fn on_built_unsealed(&mut self, block: Option<Arc<Block>>) -> Result<(), Halt> {
        let Some(forks) = &mut self.forks else {
            return Ok(());
        };
        forks.is_building = false;
        let is_mining = forks.is_mining;
        if let Some(draft) = forks.next_draft.take() {
            self.build_unsealed(draft);
        }
        let Some(block) = block else {
            return Ok(());
        };
        if block.header.seal.is_work() {
            self.commands
                .extend(is_mining.then_some(DriverCommand::Mine(Some(block))));
        } else if let Some(signer) = &mut self.signer
            && let Some(signature) = signer.sign_slot(&block.header).map_err(Halt::Signer)?
        {
            let mut block = Arc::unwrap_or_clone(block);
            block.header.seal = Seal::Slot(signature);
            return self.on_sealed(Arc::new(block));
        }
        Ok(())
    }

    pub(super) fn on_sealed(&mut self, block: Arc<Block>) -> Result<(), Halt> {
        if let Some(forks) = &mut self.forks {
            forks.own_block = Some(block.id());
        }
        self.step_forks(Input::Sealed(block))
    }

    fn apply_fork_effects(&mut self, effects: Vec<Effect<PeerId>>) -> Result<(), Halt> {
        for effect in effects {
            self.apply_fork_effect(effect)?;
        }
        if let Some(Forks {
            engine,
            published_head,
            recent,
            ..
        }) = self.forks.as_deref_mut()
        {
            if published_head.replace(engine.head()) != Some(engine.head()) {
                let branch = recent.iter().cloned().chain(engine.branch());
                self.commands
                    .push(DriverCommand::PublishBranch(branch.collect()));
            }
            self.timers
                .insert(TimerKind::Forks, engine.next_wake(self.now));
        }
        Ok(())
    }

    fn apply_fork_effect(&mut self, effect: Effect<PeerId>) -> Result<(), Halt> {
        match effect {
            Effect::Send(peer, message) => self.send(Recipients::Peer(peer), message),
            Effect::Broadcast(message) => self.send(Recipients::All, message),
            Effect::SendBlock(peer, block) => {
                let bytes = block
                    .transactions
                    .iter()
                    .map(|one| one.encoded_bytes().get())
                    .sum();
                self.peers.charge_response(peer, bytes, self.now.tick);
                let block = Box::new(Arc::unwrap_or_clone(block));
                self.send(Recipients::Peer(peer), SyncMessage::UnfinalizedBlock(block));
            }
            Effect::ServeHeaders(to, from) => {
                self.peers
                    .charge_response(to, SERVED_BYTES_MIN, self.now.tick);
                self.commands.push(DriverCommand::ServeHeaders { to, from });
            }
            Effect::Check { ancestors, block } => {
                let is_own = self
                    .forks
                    .as_ref()
                    .is_some_and(|forks| forks.own_block == Some(block.id()));
                let body = if is_own {
                    FullBlock::verified(block)
                } else {
                    FullBlock::unverified(block)
                };
                self.commands
                    .push(DriverCommand::CheckBranch { ancestors, body });
            }
            Effect::Build(draft) => self.build_unsealed(draft),
            Effect::StopMining => {
                if let Some(forks) = &mut self.forks {
                    forks.is_mining = false;
                    forks.next_draft.take_if(|draft| draft.seal.is_work());
                }
                self.commands.push(DriverCommand::Mine(None));
            }
            Effect::Persist(record) => self.persist_fork_record(&record)?,
            Effect::Attest(link) => self.attest(link)?,
            Effect::Report(evidence) => self.store_evidence(&evidence),
            Effect::Penalize(peer, violation) => self.report(peer, violation.into()),
        }
        Ok(())
    }

    fn build_unsealed(&mut self, draft: Draft) {
        let Some(forks) = &mut self.forks else {
            return;
        };
        forks.is_mining |= draft.seal.is_work();
        if std::mem::replace(&mut forks.is_building, true) {
            forks.next_draft = Some(draft);
        } else {
            let evidence = self.evidence.values().copied().collect();
            self.commands
                .push(DriverCommand::BuildUnsealed { draft, evidence });
        }
    }

    fn persist_fork_record(&mut self, record: &Record) -> Result<(), Halt> {
        let is_full = match self.logs.append(Entry::Forks(record)) {
            Ok(()) => self.logs.is_snapshot_due(),
            Err(WalError::Full { .. }) => true,
            Err(error) => return Err(Halt::Log(error)),
        };
        match self.forks.as_ref().filter(|_| is_full) {
            Some(forks) => self
                .logs
                .write_snapshot(forks.engine.records())
                .map_err(Halt::Log),
            None => Ok(()),
        }
    }

    /// Signs a link once its blocks are durable: after a power failure of all validators, the slashing
    /// protection would refuse every source but this one.
    fn attest(&mut self, link: Link) -> Result<(), Halt> {
        self.sync_log()?;
        let Some(signer) = &mut self.signer else {
            return Ok(());
        };
        let validator = signer.address();
        match signer.attest(&link).map_err(Halt::Signer)? {
            Some(signature) => self.step_forks(Input::Attested(Attestation {
                link,
                validator,
                signature,
            })),
            None => Ok(()),
        }
    }
}
