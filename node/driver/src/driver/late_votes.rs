//! Precommits that come after the quorum. The next block includes them, so that uptime counts all validators that are online.
//!
//! With staking, a validator also signs the precommit that it had no time for, and a proposer waits briefly for validators
//! that are online.

use pyralog_consensus::{Engine, Message, Statement};
use pyralog_forks::LastFinal;
use pyralog_genesis::Consensus;
use pyralog_primitives::DurationMs;
use pyralog_primitives::codec::List;
use pyralog_primitives::vote::{Vote, VoteKind};
use pyralog_safety::disk::Disk;
use pyralog_safety::guard::SigningRoot;

use super::{Driver, Stage, TimerKind};
use crate::error::Halt;
use crate::events::{DriverCommand, Recipients};
use crate::relay::{RelayMessage, Source};
use crate::signer::{SignError, Signer};

/// Maximum time from a final block until the next proposer stops waiting for its precommits. Too low: distant validators miss
/// blocks. Too high: one slow validator slows the chain.
const WAIT_MAX: DurationMs = DurationMs::new(500);

impl<E: Engine, S: Signer, D: Disk> Driver<E, S, D> {
    /// Starts the wait for the precommits of the block that has just become final.
    pub(super) fn await_late_votes(&mut self) {
        self.is_build_requested = false;

        if let Consensus::Tendermint(timing) | Consensus::Pbft(timing) | Consensus::Zoned(timing) =
            self.current.consensus
            && self.current.has_staking
            && !self.current.absent_voters.is_empty()
        {
            self.set_timer(
                TimerKind::LateVotes,
                WAIT_MAX.min(DurationMs::new(timing.timeout_propose.get() / 2)),
            );
        }
    }

    /// Requests the block that the engine wants from the ledger, unless precommits of its parent are still expected.
    ///
    /// If the log is nearly full, the block has no transactions: every validator has capacity for that, so a height that needs
    /// many rounds can still be decided.
    pub(super) fn build_if_requested(&mut self) {
        if !self.is_build_requested || !matches!(self.stage, Stage::Deciding) {
            return;
        }
        let mut votes = Vec::new();
        if let LastFinal::Block { certificate, .. } = &self.current.parent {
            let (may_wait, own) = (
                self.timers.contains_key(&TimerKind::LateVotes),
                self.signer.as_ref().map(Signer::address),
            );
            for &validator in &self.current.absent_voters {
                let mut precommits = self
                    .relay
                    .precommits(certificate.height(), validator)
                    .filter(|vote| vote.round >= certificate.round())
                    .peekable();
                if may_wait
                    && precommits.peek().is_none()
                    && Some(validator) != own
                    && self.relay.is_online(validator)
                {
                    return;
                }
                votes.extend(precommits.find(|vote| {
                    (vote.round, vote.value) == (certificate.round(), Some(certificate.block_id()))
                }));
            }
        }
        self.is_build_requested = false;
        if !votes.is_empty() {
            self.commands.push(DriverCommand::AddLateVotes(votes));
        }
        self.commands.push(DriverCommand::Build {
            evidence: self.evidence.values().copied().collect(),
            is_empty: self.logs.is_half_full(),
        });
    }

    /// Signs and sends the precommit for the parent, if the quorum was faster. Call it when the height has started, so that
    /// the certificate is in the log.
    pub(super) fn sign_late_vote(&mut self) -> Result<(), Halt> {
        let (Some(signer), LastFinal::Block { certificate, .. }) =
            (&mut self.signer, &self.current.parent)
        else {
            return Ok(());
        };
        let (kind, height, round, value) = (
            VoteKind::Precommit,
            certificate.height(),
            certificate.round(),
            Some(certificate.block_id()),
        );
        let (validator, statement) = (
            signer.address(),
            Statement::Vote {
                kind,
                height,
                round,
                value,
            },
        );
        if !self.current.has_staking
            || !self.has_attended_parent
            || self.is_abstaining
            || !self.current.absent_voters.contains(&validator)
            || self
                .relay
                .precommits(height, validator)
                .any(|vote| vote.round == round)
        {
            return Ok(());
        }
        let own = (
            statement.position(),
            Some(SigningRoot::of_message(
                &statement.sign_bytes(self.settings.genesis),
            )),
        );
        if signer.has_signed_after(height)
            || signer
                .signed_positions(height)
                .last()
                .is_some_and(|last| last.0 >= own.0 && *last != own)
        {
            return Ok(());
        }
        self.logs.sync().map_err(Halt::Log)?;
        let signature = match signer.sign(&statement) {
            Err(SignError::Refused(_)) => return Ok(()),
            result => result.map_err(Halt::Signer)?,
        };
        // No log has the intent.
        signer.sync().map_err(Halt::Signer)?;
        let vote = Message::Vote(Vote {
            kind,
            height,
            round,
            value,
            validator,
            signature,
        });
        self.relay.insert(&vote, Source::Own, true, self.now.tick);
        self.send(
            Recipients::All,
            RelayMessage::Messages(List::new(vec![vote]).expect("one vote fits")),
        );
        Ok(())
    }
}
