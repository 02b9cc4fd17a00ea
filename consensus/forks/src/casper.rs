//! Casper FFG: collects attestations into links, justifies and finalizes checkpoints, and detects
//! slashable attestations.
//!
//! Unlike in Ethereum, finality does not depend on the attestations in blocks. A link with a quorum is self-contained, and a
//! node accepts it without the link that justified its source: an honest signer has seen that.
//!
//! Invariant: the epoch of the justified checkpoint never decreases.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

use pyralog_consensus::{SignatureClaim, Verifier};
use pyralog_primitives::attestation::{Attestation, EpochCheckpoint, Link, QuorumLink};
use pyralog_primitives::certificate::Signers;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::{Address, BlockId, Epoch, Height, TimestampMs, VotingPower};

use crate::interface::{Settings, Violation};
use crate::tree::BlockTree;

/// Number of attestations that are remembered of each validator. Too low: a surround vote over more epochs
/// is not detected. Too high: memory, 192 bytes each.
const HISTORY_COUNT_MAX: usize = 256;
/// Maximum number of links that wait for their blocks. Too low: a node that lags misses a link that
/// finalizes, and waits for the next.
const PENDING_COUNT_MAX: usize = 4;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Casper {
    /// Attestations of each validator, in order of arrival. No two conflict.
    history: BTreeMap<Address, VecDeque<Remembered>>,
    /// Validators with conflicting attestations. The fork choice ignores them.
    equivocators: BTreeSet<Address>,
    /// Links with a majority that are not applied yet, by the epoch of their targets.
    pending: BTreeMap<Epoch, QuorumLink>,
    justified: Option<QuorumLink>,
    /// Link that finalizes a block of the tree.
    finalizing: Option<QuorumLink>,
}

#[derive(Debug)]
struct Remembered {
    attestation: Attestation,
    /// Set if its target was not below the liable heights when it arrived.
    is_recent: bool,
}

/// Result of receiving a valid attestation.
pub(crate) enum Received {
    /// The attestation is known, or of no use.
    Ignored,
    New,
    Conflicting(Box<Evidence>),
}

impl Casper {
    pub(crate) const fn justified(&self) -> Option<&QuorumLink> {
        self.justified.as_ref()
    }

    pub(crate) const fn finalizing(&self) -> Option<&QuorumLink> {
        self.finalizing.as_ref()
    }

    /// Returns the source of the next attestation.
    pub(crate) fn source(&self) -> EpochCheckpoint {
        self.justified()
            .map_or(EpochCheckpoint::ERA_START, |quorum| quorum.link.target)
    }

    /// Receives an attestation during `epoch`. A validator is reported once, so evidence that the ledger refuses would
    /// make it immune. A conflict thus counts only at a `liable` height; one whose target is below them yields.
    pub(crate) fn on_attestation(
        &mut self,
        settings: &Settings,
        epoch: Epoch,
        attestation: &Attestation,
        liable: &RangeInclusive<Height>,
        verifier: &impl Verifier,
    ) -> Result<Received, Violation> {
        let Attestation {
            link,
            validator,
            signature,
        } = *attestation;
        if link.era != settings.era || self.equivocators.contains(&validator) {
            return Ok(Received::Ignored);
        }
        let member = settings.validators.member(&validator);
        let member = member.filter(|_| link.source.epoch < link.target.epoch);
        let key = member.ok_or(Violation::Attestation(validator))?.key;
        let history = self.history.entry(validator).or_default();
        let conflicts = |other: &Remembered| other.attestation.link.conflicts_with(&link);
        let is_recent = link.target.height >= *liable.start();
        let conflicting = history
            .iter()
            .filter(|other| other.is_recent && conflicts(other))
            .map(|other| other.attestation)
            .min_by_key(|other| other.link.target.height);
        let is_early = conflicting
            .is_some_and(|other| other.link.target.height.min(link.target.height) > *liable.end());
        if is_early || (!is_recent && history.iter().any(conflicts)) {
            return Ok(Received::Ignored);
        }
        // Other epochs are not stored, so that a validator cannot flush its history.
        let is_current = link.target.epoch.get().abs_diff(epoch.get()) <= 1;
        if conflicting.is_none()
            && (!is_current || history.iter().any(|other| other.attestation.link == link))
        {
            return Ok(Received::Ignored);
        }
        let bytes = link.sign_bytes(settings.genesis);
        let result = verifier.verify(&[SignatureClaim {
            key,
            bytes,
            signature,
        }]);
        result.map_err(|_| Violation::Attestation(validator))?;
        if let Some(other) = conflicting {
            self.equivocators.insert(validator);
            let evidence = Evidence::conflicting_attestations(other, *attestation);
            return Ok(Received::Conflicting(Box::new(evidence)));
        }
        history.retain(|other| !conflicts(other));
        if history.len() == HISTORY_COUNT_MAX {
            history.pop_front();
        }
        history.push_back(Remembered {
            attestation: *attestation,
            is_recent,
        });
        self.assemble(settings, link);
        Ok(Received::New)
    }

    /// Reports whether a validator has attested a checkpoint of this epoch or a later one.
    pub(crate) fn has_attested_since(&self, validator: &Address, epoch: Epoch) -> bool {
        self.history.get(validator).is_some_and(|history| {
            history
                .iter()
                .any(|one| one.attestation.link.target.epoch >= epoch)
        })
    }

    /// Iterates over the attestations of a validator that may be for a current epoch.
    fn recent(&self, validator: &Address) -> impl Iterator<Item = &Attestation> {
        // Only three epochs are accepted at a time.
        self.history
            .get(validator)
            .into_iter()
            .flatten()
            .rev()
            .take(4)
            .map(|one| &one.attestation)
    }

    fn collect(&self, settings: &Settings, link: Link) -> QuorumLink {
        let signature_of = |validator: &Address| {
            let attestation = self
                .recent(validator)
                .find(|attestation| attestation.link == link);
            attestation.map(|attestation| attestation.signature)
        };
        QuorumLink::assemble(link, &settings.validators, signature_of)
    }

    /// Returns all known attestations to the link that has justified an epoch, also those that came after the quorum.
    pub(crate) fn attestations_of(&self, settings: &Settings, epoch: Epoch) -> Option<QuorumLink> {
        let recent = self
            .history
            .keys()
            .flat_map(|validator| self.recent(validator));
        let mut links = recent
            .map(|attestation| attestation.link)
            .filter(|link| link.target.epoch == epoch);
        let mut tried = Vec::new();
        links.find_map(|link| {
            if tried.contains(&link) {
                return None;
            }
            tried.push(link);
            Some(self.collect(settings, link))
                .filter(|quorum| has_quorum(settings, quorum, FinalityRule::Supermajority))
        })
    }

    /// Iterates over the blocks that more than two thirds of the power have attested to.
    pub(crate) fn justified_blocks(&self, settings: &Settings) -> impl Iterator<Item = BlockId> {
        self.pending
            .values()
            .chain(&self.justified)
            .filter(|quorum| has_quorum(settings, quorum, FinalityRule::Supermajority))
            .map(|quorum| quorum.link.target.block)
    }

    /// Reports whether more than two thirds of the power attest, in `epoch` or the one before, from such sources. Had they
    /// finalized any later checkpoint, these would be surround votes.
    pub(crate) fn has_quorum_from(
        &self,
        settings: &Settings,
        epoch: Epoch,
        is_source: impl Fn(EpochCheckpoint) -> bool,
    ) -> bool {
        let signers = Signers::of(&settings.validators, |member| {
            self.recent(&member.key.address()).any(|one| {
                one.link.target.epoch.get() + 1 >= epoch.get() && is_source(one.link.source)
            })
        });
        FinalityRule::Supermajority
            .is_quorum(&settings.validators, signers.power(&settings.validators))
    }

    fn assemble(&mut self, settings: &Settings, link: Link) {
        if link.target.epoch >= self.source().epoch {
            let quorum = self.collect(settings, link);
            if self.is_new(settings, &quorum)
                && has_quorum(settings, &quorum, FinalityRule::Majority)
            {
                self.add_pending(settings, quorum);
            }
        }
    }

    /// Receives a link during `epoch`.
    pub(crate) fn on_link(
        &mut self,
        settings: &Settings,
        epoch: Epoch,
        quorum: &QuorumLink,
        verifier: &impl Verifier,
    ) -> Result<(), Violation> {
        let is_due = quorum.link.target.epoch.get() <= epoch.get().saturating_add(1);
        if quorum.link.era != settings.era || !is_due || !self.is_new(settings, quorum) {
            return Ok(());
        }
        let bytes = quorum.link.sign_bytes(settings.genesis);
        let signatures = quorum.signatures(FinalityRule::Majority, &settings.validators);
        let claim = |(key, signature)| SignatureClaim {
            key,
            bytes: bytes.clone(),
            signature,
        };
        let claims: Vec<_> = signatures.map_err(Violation::Link)?.map(claim).collect();
        verifier
            .verify(&claims)
            .map_err(|error| Violation::Link(error.into()))?;
        self.add_pending(settings, quorum.clone());
        Ok(())
    }

    /// Reports whether a link is later than the justified one, and stronger than the known one of its epoch.
    fn is_new(&self, settings: &Settings, quorum: &QuorumLink) -> bool {
        let power = |quorum: &QuorumLink| quorum.signers.power(&settings.validators);
        let epoch = quorum.link.target.epoch;
        let has_room = self.pending.len() < PENDING_COUNT_MAX
            || self.lowest_priority(settings) <= Some(priority(settings, quorum));
        epoch > self.source().epoch
            && has_room
            && self
                .pending
                .get(&epoch)
                .is_none_or(|known| power(known) < power(quorum))
    }

    /// Adds a link whose signatures are valid.
    pub(crate) fn add_pending(&mut self, settings: &Settings, quorum: QuorumLink) {
        self.pending.insert(quorum.link.target.epoch, quorum);
        if self.pending.len() > PENDING_COUNT_MAX
            && let Some((_, epoch)) = self.lowest_priority(settings)
        {
            self.pending.remove(&epoch);
        }
    }

    fn lowest_priority(&self, settings: &Settings) -> Option<(bool, Epoch)> {
        let links = self.pending.values();
        links.map(|quorum| priority(settings, quorum)).min()
    }

    /// Applies the links whose blocks are known. Returns those that justify a later checkpoint.
    pub(crate) fn apply_links(
        &mut self,
        settings: &Settings,
        tree: &BlockTree,
        now: TimestampMs,
    ) -> Vec<QuorumLink> {
        let is_quorum_for = |quorum: &QuorumLink, checkpoint: EpochCheckpoint| {
            let rule = match tree.summary(&checkpoint.block) {
                Some(block) if block.height == checkpoint.height => settings
                    .consensus
                    .checkpoint_rule(checkpoint.epoch, block.time),
                None if checkpoint.height < tree.last_final().height => FinalityRule::Supermajority,
                _ => return false,
            };
            has_quorum(settings, quorum, rule)
        };
        // A recovery jails the validators that its link lacks, so it waits a slot for the slow ones.
        let is_complete = |quorum: &QuorumLink| {
            has_quorum(settings, quorum, FinalityRule::Supermajority)
                || settings.consensus.slots().is_some_and(|slots| {
                    let start = slots.epoch_start(quorum.link.target.epoch);
                    now.get().saturating_sub(start.get()) >= slots.slot_duration.get()
                })
        };
        let mut justifying = Vec::new();
        for quorum in self.pending.values().filter(|quorum| is_complete(quorum)) {
            let link = quorum.link;
            if link.target.epoch <= self.source().epoch || !is_quorum_for(quorum, link.target) {
                continue;
            }
            if link.is_finalizing()
                && tree.block(&link.source.block).is_some()
                && is_quorum_for(quorum, link.source)
            {
                self.finalizing = Some(quorum.clone());
            }
            self.justified = Some(quorum.clone());
            justifying.push(quorum.clone());
        }
        let justified = self.source().epoch;
        self.pending.retain(|epoch, _| *epoch > justified);
        self.finalizing
            .take_if(|quorum| tree.block(&quorum.link.source.block).is_none());
        justifying
    }

    /// Returns the power behind each block that is the latest target of a validator, in `epoch` or the one
    /// before. Returns nothing unless a majority attests, so that a few validators cannot override the work.
    pub(crate) fn attested_power(
        &self,
        settings: &Settings,
        epoch: Epoch,
    ) -> BTreeMap<BlockId, u64> {
        let mut powers = BTreeMap::new();
        for validator in self
            .history
            .keys()
            .filter(|validator| !self.equivocators.contains(validator))
        {
            let targets = self
                .recent(validator)
                .map(|attestation| attestation.link.target);
            let current = targets.filter(|target| target.epoch.get() + 1 >= epoch.get());
            if let Some(target) = current.max_by_key(|target| target.epoch)
                && let Some(member) = settings.validators.member(validator)
            {
                *powers.entry(target.block).or_default() += member.power.get();
            }
        }
        let total = VotingPower::new(powers.values().sum());
        if !FinalityRule::Majority.is_quorum(&settings.validators, total) {
            powers.clear();
        }
        powers
    }

    /// Iterates over the targets of the links that wait for their blocks.
    pub(crate) fn pending_targets(&self) -> impl Iterator<Item = EpochCheckpoint> {
        self.pending.values().map(|quorum| quorum.link.target)
    }
}

/// Returns the priority of a pending link. Later links with only a majority must not evict one that justifies:
/// the validators that missed it would attest with an older source forever.
fn priority(settings: &Settings, quorum: &QuorumLink) -> (bool, Epoch) {
    let justifies = has_quorum(settings, quorum, FinalityRule::Supermajority);
    (justifies, quorum.link.target.epoch)
}

fn has_quorum(settings: &Settings, quorum: &QuorumLink, rule: FinalityRule) -> bool {
    rule.is_quorum(
        &settings.validators,
        quorum.signers.power(&settings.validators),
    )
}
