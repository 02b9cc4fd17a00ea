//! Consensus on one height: executes the effects of the Malachite core.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use arc_malachitebft_core_consensus::{
    Effect as CoreEffect, Input, LivenessMsg, Resume, SignedConsensusMsg,
};
use arc_malachitebft_core_types::{
    CertificateError, CommitCertificate, Round as TheirRound, SignedMessage, ThresholdParam,
    Timeout, TimeoutKind, VoteExtensionPolicy,
};
use pyralog_consensus::{
    Abstention, Effect, Message, Position, Proposal, Record, Start, Statement, Step, Timer, Turn,
    proposer,
};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{Address, BlockId, Height, Round, Signature};

use crate::admission::Admission;
use crate::checks::Checks;
use crate::context::{self, Context};
use crate::convert;
use crate::core::{Core, CoreCommand, CoreOutput};
use crate::own_block::OwnBlock;
use crate::replay::{self, ReplayLog};
use crate::settings::Settings;

/// Maximum number of messages that wait while a signature is pending; further ones are
/// dropped until they are resent. Too low: a slow signer loses votes. Too high: it costs
/// memory. Local inputs (timers and check results) are always queued.
pub(crate) const QUEUED_COMMAND_COUNT_MAX: usize = 1024;
/// Maximum number of certificates among those messages. Anyone can send the same
/// certificate repeatedly.
const QUEUED_CERTIFICATE_COUNT_MAX: usize = 16;

/// State of one height.
#[derive(Debug)]
pub(crate) struct HeightState {
    pub(crate) settings: Settings,
    pub(crate) height: Height,
    pub(crate) validators: Arc<ValidatorSet>,
    pub(crate) quorum: ThresholdParam,
    /// The local validator's address; on a full node, an address that no validator has.
    pub(crate) own_address: Address,
    /// The core; `None` once this validator has stopped voting at this height.
    core: Option<Core>,
    pub(crate) admission: Admission,
    /// Commands for the core, queued until it is ready.
    queued_commands: VecDeque<CoreCommand>,
    /// The statement whose signature is pending, with its representation in the core.
    pending_signature: Option<(Statement, UnsignedMessage)>,
    pub(crate) intents: BTreeMap<Position, Statement>,
    pub(crate) round: Round,
    /// Running timers.
    timers: BTreeSet<(Round, Step)>,
    resend_round: Option<TheirRound>,
    /// Proposals and certificates of this round, for resending. The core resends its
    /// votes itself.
    sent_messages: Vec<Message>,
    pub(crate) checks: Checks,
    pub(crate) own_block: OwnBlock,
    /// The log from before a restart, until the core has replayed it.
    pub(crate) replay_log: Option<ReplayLog>,
    pub(crate) is_decided: bool,
}

#[derive(Debug)]
enum UnsignedMessage {
    Vote(context::Vote),
    Proposal(context::Proposal),
}

/// The reaction to an effect of the core.
enum Reaction {
    /// Resume the core with the result.
    Resume(Resume<Context>),
    /// Wait for a signature.
    Wait,
    /// Stop voting at this height.
    Abstain(Abstention),
}

impl HeightState {
    /// Starts a height, and replays its log.
    pub(crate) fn start(
        settings: Settings,
        quorum: ThresholdParam,
        own_address: Option<Address>,
        start: Start,
        effects: &mut Vec<Effect>,
    ) -> Self {
        let own = own_address.unwrap_or_else(|| Address::new([0; Address::BYTES]));
        let height = context::Height(start.height);
        let set = context::ValidatorSet::new(Arc::clone(&start.validators));
        let core = Core::new(context::Address(own), height, set.clone(), quorum);
        let mut agreement = Self {
            settings,
            height: start.height,
            validators: start.validators,
            quorum,
            own_address: own,
            core: Some(core),
            admission: Admission::default(),
            queued_commands: VecDeque::new(),
            pending_signature: None,
            intents: BTreeMap::new(),
            round: Round::FIRST,
            timers: BTreeSet::new(),
            resend_round: None,
            sent_messages: Vec::new(),
            checks: Checks::default(),
            own_block: OwnBlock {
                requested_round: None,
                is_building: false,
                can_build_now: start.parent_has_transactions || start.has_pending_transactions,
            },
            replay_log: None,
            is_decided: false,
        };
        let begin = Input::StartHeight(height, set, false, None, VoteExtensionPolicy::Disabled);
        agreement.replay(begin, start.records, effects);
        agreement
    }

    fn replay(&mut self, begin: Input<Context>, records: Vec<Record>, effects: &mut Vec<Effect>) {
        let height = context::Height(self.height);
        let remembered = ReplayLog::from_records(records, height, &self.validators);
        self.intents.clone_from(&remembered.intents);
        for message in &remembered.messages {
            self.admission.try_admit(message, message.round());
        }
        let inputs = std::iter::once(begin).chain(remembered.inputs.iter().cloned());
        let inputs = inputs.map(|input| CoreCommand::Input(Box::new(input)));
        let indexed = remembered.without_prevotes_of(self.own_address);
        self.queued_commands
            .push_back(CoreCommand::BeginReplay(indexed));
        self.queued_commands.extend(inputs);
        self.queued_commands.push_back(CoreCommand::EndReplay);
        self.replay_log = Some(remembered);
        self.run_queued_commands(effects);
    }

    /// Completes the replay: the core has the same state as before the restart.
    fn end_replay(&mut self, effects: &mut Vec<Effect>) {
        let Some(remembered) = self.replay_log.take() else {
            return;
        };
        for message in &remembered.messages {
            match message {
                Message::Proposal(Proposal {
                    signed_proposal: signed,
                    ..
                }) if (signed.validator, signed.round) == (self.own_address, self.round) => {
                    // The process may have ended before it sent the message.
                    self.sent_messages.push(message.clone());
                    effects.push(Effect::Broadcast(message.clone()));
                    self.own_block.requested_round = None;
                }
                Message::Vote(vote) => self.count_vote(vote, effects),
                Message::Polka(polka) => self.exempt_block(polka.value, effects),
                _ => {}
            }
        }
        let own_blocks: Vec<BlockId> = self.intents.values().filter_map(Statement::block).collect();
        for block in own_blocks {
            self.exempt_block(block, effects);
        }
        self.check_fresh(effects);
        self.request_block(effects);
    }

    pub(crate) fn height(&self) -> Height {
        self.height
    }

    /// Passes a command to the core, now or when it is ready.
    fn send_command(&mut self, command: CoreCommand, effects: &mut Vec<Effect>) {
        if self.pending_signature.is_none() {
            self.run_command(command, effects);
        } else {
            self.queued_commands.push_back(command);
        }
    }

    /// Reports whether the queue has space for a message.
    fn has_capacity_for(&self, message: &Message) -> bool {
        let is_certificate = |command: &&CoreCommand| match command {
            CoreCommand::Input(input) => matches!(
                **input,
                Input::PolkaCertificate(_) | Input::RoundCertificate(_)
            ),
            _ => false,
        };
        match message {
            _ if self.pending_signature.is_none() => true,
            Message::Polka(_) | Message::RoundCertificate(_) => {
                let certificates = self.queued_commands.iter().filter(is_certificate);
                certificates.count() < QUEUED_CERTIFICATE_COUNT_MAX
            }
            _ => self.queued_commands.len() < QUEUED_COMMAND_COUNT_MAX,
        }
    }

    /// Reports whether a proposal is from the proposer of its round. The core would store
    /// proposals of anyone, and soon have no space for the valid one.
    fn is_from_proposer(&self, message: &Message) -> bool {
        let Message::Proposal(proposal) = message else {
            return true;
        };
        let turn = Turn::of(self.height, message.round());
        let proposer = self.validators.address(proposer(&self.validators, turn));
        proposer == Some(proposal.signed_proposal.validator)
    }

    pub(crate) fn send_input(&mut self, input: Input<Context>, effects: &mut Vec<Effect>) {
        self.send_command(CoreCommand::Input(Box::new(input)), effects);
    }

    fn run_command(&mut self, command: CoreCommand, effects: &mut Vec<Effect>) {
        let is_end_of_replay = matches!(command, CoreCommand::EndReplay);
        let Some(core) = &mut self.core else {
            return;
        };
        let output = core.run_command(command);
        self.execute_effects(output, effects);
        if is_end_of_replay {
            self.end_replay(effects);
        }
    }

    /// Passes the queued commands to the core, until it requests a signature.
    fn run_queued_commands(&mut self, effects: &mut Vec<Effect>) {
        while self.pending_signature.is_none()
            && !self.is_decided
            && let Some(command) = self.queued_commands.pop_front()
        {
            self.run_command(command, effects);
        }
    }

    /// Executes the effects of the core until it is ready, or waits for a signature.
    fn execute_effects(&mut self, output: CoreOutput, effects: &mut Vec<Effect>) {
        let before = effects.len();
        self.execute_until_ready(output, effects);
        // The core counts its own vote before it publishes it, and may decide with it.
        // The other validators still need the vote, so it is sent before the block is
        // finalized.
        let is_final = |effect: &Effect| matches!(effect, Effect::Finalize { .. });
        if let Some(index) = effects[before..].iter().position(is_final) {
            effects[before + index..].rotate_left(1);
        }
    }

    fn execute_until_ready(&mut self, mut output: CoreOutput, effects: &mut Vec<Effect>) {
        loop {
            let requested = match output {
                CoreOutput::Ready => return,
                CoreOutput::Failed(error) => {
                    self.abstain(Abstention::Core(error.to_string()), effects);
                    return;
                }
                CoreOutput::EffectRequested(requested) => requested,
            };
            match self.execute_effect(*requested, effects) {
                Reaction::Resume(resume) => match &mut self.core {
                    Some(core) => output = core.resume(resume),
                    None => return,
                },
                Reaction::Wait => return,
                Reaction::Abstain(reason) => {
                    self.abstain(reason, effects);
                    return;
                }
            }
        }
    }

    fn execute_effect(
        &mut self,
        requested: CoreEffect<Context>,
        effects: &mut Vec<Effect>,
    ) -> Reaction {
        match requested {
            CoreEffect::CancelAllTimeouts(_) => self.timers.clear(),
            CoreEffect::CancelTimeout(timeout, _) => self.cancel_timeout(timeout),
            CoreEffect::ScheduleTimeout(timeout, _) => self.schedule_timeout(timeout, effects),
            CoreEffect::StartRound(_, round, ..) => self.enter_round(convert::from_malachite_round(round), effects),
            CoreEffect::PublishConsensusMsg(message, _) => self.publish(&message, effects),
            CoreEffect::PublishLivenessMsg(message, _) => self.publish_for_liveness(message, effects),
            CoreEffect::RepublishVote(vote, _) => {
                let vote = convert::from_malachite_vote(&vote);
                effects.push(Effect::Broadcast(Message::Vote(vote)));
            }
            CoreEffect::RepublishRoundCertificate(over, _) => {
                let over = convert::from_malachite_round_certificate(&over);
                effects.push(Effect::Broadcast(Message::RoundCertificate(over)));
            }
            CoreEffect::GetValue(_, round, ..) => {
                self.own_block.requested_round = Some(convert::from_malachite_round(round));
                self.request_block(effects);
            }
            CoreEffect::SignVote(vote, _) => {
                return self.sign_vote(vote, effects);
            }
            CoreEffect::SignProposal(proposal, _) => {
                let statement = convert::proposal_statement(&proposal);
                return self.request_signature(statement, UnsignedMessage::Proposal(proposal), effects);
            }
            // Only verified messages and local ones reach the core.
            CoreEffect::VerifySignature(..) => return Reaction::Resume(Resume::SignatureValidity(true)),
            CoreEffect::VerifyPolkaCertificate(..) | CoreEffect::VerifyRoundCertificate(..) => {
                return Reaction::Resume(Resume::CertificateValidity(Ok(())));
            }
            CoreEffect::VerifyCommitCertificate(certificate, ..) => {
                let verdict = self.has_quorum(&certificate);
                return Reaction::Resume(Resume::CertificateValidity(verdict));
            }
            CoreEffect::WalAppend(_, input, _) => self.log_input(&input, effects),
            CoreEffect::Decide(certificate, ..) => {
                let certificate = convert::from_malachite_certificate(&certificate, &self.validators);
                self.decide(certificate, effects);
            }
            CoreEffect::Finalize(_, _, evidence, _) => {
                effects.extend(convert::from_malachite_evidence(&evidence).map(Effect::Report));
            }
            // The block is sent with the proposal.
            CoreEffect::RestreamProposal(..)
            // Blocks that are already final do not pass through the core.
            | CoreEffect::CertVerifiedSyncValue(..)
            | CoreEffect::CertRejectedSyncValue(..) => {}
            // Vote extensions are disabled, so the core never requests these.
            CoreEffect::VerifyExtendedCommitCertificate(..)
            | CoreEffect::ExtendVote(..)
            | CoreEffect::VerifyVoteExtension(..) => {
                let reason = "it requested vote extensions, which are disabled".to_owned();
                return Reaction::Abstain(Abstention::Core(reason));
            }
        }
        Reaction::Resume(Resume::Continue)
    }

    fn enter_round(&mut self, round: Round, effects: &mut Vec<Effect>) {
        self.round = round;
        self.own_block.requested_round = None;
        self.sent_messages.clear();
        self.admission.enter_round(round);
        self.check_fresh(effects);
    }

    fn cancel_timeout(&mut self, timeout: Timeout) {
        match replay::timeout_step(timeout.kind) {
            Some(step) => {
                self.timers
                    .remove(&(convert::from_malachite_round(timeout.round), step));
            }
            None if self.resend_round == Some(timeout.round) => self.resend_round = None,
            None => {}
        }
    }

    fn schedule_timeout(&mut self, timeout: Timeout, effects: &mut Vec<Effect>) {
        let (height, round) = (self.height, convert::from_malachite_round(timeout.round));
        let (timer, after) = if let Some(step) = replay::timeout_step(timeout.kind) {
            self.timers.insert((round, step));
            let timer = Timer::Step {
                height,
                round,
                step,
            };
            (timer, self.settings.timeout(step, round))
        } else {
            self.resend_round = Some(timeout.round);
            (Timer::Resend { height }, self.settings.resend_interval)
        };
        effects.push(Effect::SetTimer { timer, after });
    }

    fn publish(&mut self, message: &SignedConsensusMsg<Context>, effects: &mut Vec<Effect>) {
        let message = convert::from_malachite_message(message);
        if matches!(message, Message::Proposal(_)) {
            self.sent_messages.push(message.clone());
        }
        // Broadcast before the `Persist` of the same message, to avoid a second fsync.
        // The intent is durable already, and a replay signs the same message again.
        let persist_index = effects.iter().position(
            |effect| matches!(effect, Effect::Persist(Record::Received(logged)) if *logged == message),
        );
        effects.insert(
            persist_index.unwrap_or(effects.len()),
            Effect::Broadcast(message),
        );
    }

    fn publish_for_liveness(&mut self, message: LivenessMsg<Context>, effects: &mut Vec<Effect>) {
        let message = match message {
            LivenessMsg::Vote(vote) => Message::Vote(convert::from_malachite_vote(&vote)),
            LivenessMsg::PolkaCertificate(polka) => {
                let polka = convert::from_malachite_polka(&polka, &self.validators);
                self.sent_messages.push(Message::Polka(polka.clone()));
                Message::Polka(polka)
            }
            LivenessMsg::SkipRoundCertificate(over) => {
                Message::RoundCertificate(convert::from_malachite_round_certificate(&over))
            }
        };
        effects.push(Effect::Broadcast(message));
    }

    /// Requests the signature of a vote.
    ///
    /// During a replay the core does not have the blocks that this validator only
    /// prevoted for, because they may be lost. If it derives a prevote for nil instead,
    /// it receives the prevote that was cast.
    fn sign_vote(&mut self, mut vote: context::Vote, effects: &mut Vec<Effect>) -> Reaction {
        let mut statement = convert::vote_statement(&vote);
        if let Some(remembered) = &self.replay_log
            && statement.position().step == Step::Prevote
        {
            if let Some(cast) = remembered.prevote_of(self.own_address, statement.round()) {
                return Reaction::Resume(Resume::SignedVote(cast));
            }
            let intent = self.intents.get(&statement.position());
            if let Some(intent) = intent.filter(|_| statement.block().is_none()) {
                statement = *intent;
                vote.value = convert::to_malachite_value(intent.block());
            }
        }
        self.request_signature(statement, UnsignedMessage::Vote(vote), effects)
    }

    /// Logs a statement, then requests its signature. Abstains if another statement was
    /// logged for the position.
    fn request_signature(
        &mut self,
        statement: Statement,
        pending_signature: UnsignedMessage,
        effects: &mut Vec<Effect>,
    ) -> Reaction {
        match self.intents.get(&statement.position()) {
            Some(intent) if *intent != statement => {
                return Reaction::Abstain(Abstention::Contradiction {
                    written: *intent,
                    wanted: statement,
                });
            }
            Some(_) => {}
            None => {
                self.intents.insert(statement.position(), statement);
                effects.push(Effect::Persist(Record::Intent(statement)));
            }
        }
        self.pending_signature = Some((statement, pending_signature));
        effects.push(Effect::Sign(statement));
        Reaction::Wait
    }

    /// Handles a signature, and resumes the core.
    pub(crate) fn on_signed(
        &mut self,
        statement: &Statement,
        signature: Signature,
        effects: &mut Vec<Effect>,
    ) {
        if self.is_decided {
            return;
        }
        let is_asked = |asked: &mut (Statement, _)| asked.0 == *statement;
        let Some((_, unsigned)) = self.pending_signature.take_if(is_asked) else {
            return;
        };
        let resume = match unsigned {
            UnsignedMessage::Vote(vote) => Resume::SignedVote(SignedMessage::new(vote, signature)),
            UnsignedMessage::Proposal(proposal) => {
                Resume::SignedProposal(SignedMessage::new(proposal, signature))
            }
        };
        let Some(core) = &mut self.core else {
            return;
        };
        let output = core.resume(resume);
        self.execute_effects(output, effects);
        self.run_queued_commands(effects);
    }

    /// Stops voting because the slashing protection refused a signature. The other
    /// validators will decide.
    pub(crate) fn on_refused(&mut self, statement: &Statement, effects: &mut Vec<Effect>) {
        let unsigned = self.pending_signature.as_ref();
        if unsigned.is_some_and(|(asked, _)| asked == statement) {
            self.abstain(Abstention::Refused(*statement), effects);
        }
    }

    fn abstain(&mut self, reason: Abstention, effects: &mut Vec<Effect>) {
        self.core = None;
        self.pending_signature = None;
        self.queued_commands.clear();
        let height = self.height;
        effects.push(Effect::Abstain { height, reason });
    }

    /// Logs an input of the core, unless it is a replayed one. During a replay, only
    /// messages of this validator may be missing in the log: if the process ended before
    /// it had their signatures, they are signed during the replay. They must be logged
    /// then, because after the next restart, in a later round, the slashing protection
    /// would not sign them again.
    fn log_input(&mut self, input: &Input<Context>, effects: &mut Vec<Effect>) {
        let record = replay::record_of(input, &self.validators);
        let is_written = |record: &Record| {
            let remembered = self.replay_log.as_ref();
            remembered.is_some_and(|remembered| remembered.holds(record, self.own_address))
        };
        effects.extend(
            record
                .filter(|record| !is_written(record))
                .map(Effect::Persist),
        );
    }

    fn has_quorum(
        &self,
        certificate: &CommitCertificate<Context>,
    ) -> Result<(), CertificateError<Context>> {
        let signers: BTreeSet<Address> = certificate
            .commit_signatures
            .iter()
            .map(|signature| signature.address.0)
            .collect();
        let power = |signer: &Address| {
            let index = self.validators.find(signer)?;
            self.validators.get(index).map(|member| member.power.get())
        };
        let signed = signers.iter().filter_map(power).sum();
        let total = self.validators.total_power().get();
        if self.quorum.is_met(signed, total) {
            return Ok(());
        }
        Err(CertificateError::NotEnoughVotingPower {
            signed,
            total,
            expected: self.quorum.min_expected(total),
        })
    }

    pub(crate) fn on_message(&mut self, message: &Message, effects: &mut Vec<Effect>) {
        if self.is_decided || !self.is_from_proposer(message) || !self.has_capacity_for(message) {
            return;
        }
        if !self.admission.try_admit(message, self.round) {
            return;
        }
        let Some(input) = replay::input_of(message, &self.validators) else {
            return;
        };
        self.send_input(input, effects);
        match message {
            Message::Proposal(proposal) => {
                self.check_with_quorum(proposal.signed_proposal.value, effects);
                self.check_fresh(effects);
            }
            Message::Vote(vote) => self.count_vote(vote, effects),
            Message::Polka(polka) => self.exempt_block(polka.value, effects),
            _ => {}
        }
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, effects: &mut Vec<Effect>) {
        if self.is_decided {
            return;
        }
        match timer {
            Timer::EmptyBlock { .. } => self.allow_block(effects),
            Timer::Step { round, step, .. } => {
                if self.timers.remove(&(round, step)) {
                    self.report_timeout(round, step, effects);
                }
            }
            Timer::Resend { .. } => {
                effects.extend(self.sent_messages.iter().cloned().map(Effect::Broadcast));
                if let Some(round) = self.resend_round.take() {
                    let timeout = Timeout::new(round, TimeoutKind::Rebroadcast);
                    self.send_input(Input::TimeoutElapsed(timeout), effects);
                }
            }
            // This timer belongs to another engine.
            Timer::Round { .. } => {}
        }
    }

    /// Reports the timeout of a step to the core.
    pub(crate) fn report_timeout(&mut self, round: Round, step: Step, effects: &mut Vec<Effect>) {
        let timeout = Timeout::new(
            convert::to_malachite_round(round),
            replay::timeout_kind(step),
        );
        self.send_input(Input::TimeoutElapsed(timeout), effects);
    }

    /// Finalizes the block of this certificate.
    pub(crate) fn decide(&mut self, certificate: Certificate, effects: &mut Vec<Effect>) {
        if !self.is_decided {
            self.is_decided = true;
            effects.push(Effect::Finalize { certificate });
        }
    }

    pub(crate) fn message_count(&self) -> usize {
        self.admission.count() + self.queued_commands.len() + self.sent_messages.len()
    }
}
