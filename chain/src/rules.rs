//! Validation rules of headers.

use std::sync::Arc;

use pyralog_genesis::Genesis;
use pyralog_primitives::attestation::QuorumLink;
use pyralog_primitives::block::{Block, Header, Seal};
use pyralog_primitives::certificate::{Certificate, CertificateError};
use pyralog_primitives::codec::{Canonical, Version};
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::write_set::WriteSet;
use pyralog_primitives::{
    Address, CertificateHash, Era, GenesisHash, Hash, Height, Round, TimestampMs,
};

use crate::config::{ChainConfig, ValidatorSets};
use crate::execute::BlockContext;
use crate::invalid_block::InvalidBlock;
use crate::overlay::{Overlay, StateError, StateReader};
use crate::statements::StatementRegistry;
use crate::tip::Tip;

/// Network, parameters and validators that apply to the child of a block.
#[derive(Clone, Debug)]
pub struct Rules {
    /// Genesis hash of the network.
    pub genesis: GenesisHash,
    /// Parameters and upgrades.
    pub config: Arc<ChainConfig>,
    /// Validator sets.
    pub validators: Arc<ValidatorSets>,
    /// Statements that actions can prove.
    pub statements: Arc<StatementRegistry>,
}

impl Rules {
    /// Returns the rules of the first block.
    pub fn of(genesis: &Genesis) -> Self {
        Self {
            genesis: genesis.hash(),
            config: Arc::new(ChainConfig::of(genesis)),
            validators: Arc::new(ValidatorSets::of(genesis)),
            statements: StatementRegistry::from_genesis(genesis),
        }
    }

    /// Reads the rules from the state after a block.
    pub fn load<R: StateReader>(genesis: &Genesis, state: R) -> Result<Self, StateError<R::Error>> {
        let state = Overlay::new(state);
        if genesis.membership().is_none() {
            let initial = Self::of(genesis);
            let changed = state.read(&StateKey::ValidatorSets)?.map(Arc::new);
            return Ok(Self {
                validators: changed.unwrap_or(initial.validators),
                ..initial
            });
        }
        Ok(Self {
            genesis: genesis.hash(),
            config: Arc::new(state.require(StateKey::Config)?),
            validators: Arc::new(state.require(StateKey::ValidatorSets)?),
            statements: StatementRegistry::from_genesis(genesis).load(&state)?,
        })
    }

    /// Returns the rules after a block that was executed under these.
    pub(crate) fn after(&self, writes: &WriteSet) -> Self {
        fn updated<T: Canonical>(before: &Arc<T>, key: &StateKey, writes: &WriteSet) -> Arc<T> {
            match writes.get(key).flatten() {
                Some(value) => Arc::new(T::decode(value).expect("execution has just encoded it")),
                None => Arc::clone(before),
            }
        }
        Self {
            genesis: self.genesis,
            config: updated(&self.config, &StateKey::Config, writes),
            validators: updated(&self.validators, &StateKey::ValidatorSets, writes),
            statements: self.statements.after_block(writes),
        }
    }

    /// Checks a header against its parent. Does not check its commitments to its own
    /// body, nor the work or the signature of its seal, which the consensus engine checks.
    pub(crate) fn check_header(&self, header: &Header, parent: &Tip) -> Result<(), InvalidBlock> {
        let Version::V1 = header.version;
        check_equal(self.genesis, header.genesis, |expected, found| {
            InvalidBlock::WrongNetwork { expected, found }
        })?;
        check_equal(next_height(parent), header.height, |expected, found| {
            InvalidBlock::WrongHeight { expected, found }
        })?;
        check_equal(self.era(), header.era, |expected, found| {
            InvalidBlock::WrongEra { expected, found }
        })?;
        let (min, found) = (earliest_time(parent), header.time);
        if found <= parent.time {
            return Err(InvalidBlock::TooEarly { min, found });
        }
        let consensus = &self.config.consensus.current;
        let is_allowed = match header.seal {
            Seal::Empty => !consensus.kind().has_forks(),
            Seal::Work(_) => consensus.mining().is_some(),
            Seal::Slot(_) => consensus.slots().is_some(),
        };
        if !is_allowed {
            let kind = consensus.kind();
            return Err(InvalidBlock::WrongSeal { kind });
        }
        // Otherwise a proposer could exempt forged certificates of its height from slashing.
        if header.seal != Seal::Empty && header.first_round != Round::FIRST {
            return Err(InvalidBlock::SealedWithRound);
        }
        let proposer = header.proposer;
        if !header.seal.is_work() && self.validators.current.find(&proposer).is_none() {
            return Err(InvalidBlock::UnknownProposer { proposer });
        }
        self.check_commitments(header, parent)
    }

    fn check_commitments(&self, header: &Header, parent: &Tip) -> Result<(), InvalidBlock> {
        check_equal(parent.tree.root(), header.state_root, |expected, found| {
            InvalidBlock::StateRoot { expected, found }
        })?;
        check_equal(
            parent.receipts_root,
            header.receipts_root,
            |expected, found| InvalidBlock::ReceiptsRoot { expected, found },
        )?;
        for (set, found) in [
            (&self.validators.current, header.validators_root),
            (&self.validators.next, header.next_validators_root),
        ] {
            check_equal(set.root(), found, |expected, found| {
                InvalidBlock::ValidatorsRoot { expected, found }
            })?;
        }
        check_equal(
            self.config.parameters.hash(),
            header.parameters,
            |expected, found| InvalidBlock::Parameters { expected, found },
        )
    }

    /// Returns the era of the next block.
    pub fn era(&self) -> Era {
        let sets = &self.validators;
        let transitions = sets.transition_count + u64::from(sets.last != sets.current);
        let count = transitions
            + u64::from(self.config.consensus.change_count)
            + u64::from(self.config.upgrade_count);
        Era::new(count.try_into().unwrap_or(u32::MAX))
    }

    /// Verifies the certificate of the block after which these rules apply.
    pub fn check_certificate(
        &self,
        certificate: &Certificate,
        header: &Header,
    ) -> Result<(), CertificateError> {
        certificate.check_header(header)?;
        let consensus = self.config.consensus.at(certificate.height());
        let rule = consensus.full_node_rule(certificate, header.time);
        certificate.verify(self.genesis, rule, &self.validators.last)
    }

    /// Verifies the parent certificate. The first block of an era needs one, so that light clients can follow.
    pub(crate) fn check_parent_certificate(
        &self,
        block: &Block,
        parent: &Tip,
    ) -> Result<(), InvalidBlock> {
        let is_new_era = parent
            .header
            .as_ref()
            .is_some_and(|parent| parent.era != self.era());
        // Validators could otherwise date their attestations ahead, to skip the recovery delay.
        if let Some(Certificate::Attested { height, quorum, .. }) = &block.parent_certificate {
            let slots = self.config.consensus.at(*height).slots();
            if Some(quorum.link.source.epoch) > slots.map(|slots| slots.epoch_at(block.header.time))
            {
                return Err(InvalidBlock::EarlyAttestations);
            }
        }
        match block
            .parent_certificate
            .as_ref()
            .zip(parent.header.as_ref())
        {
            Some((certificate, parent)) => Ok(self.check_certificate(certificate, parent)?),
            None if is_new_era => Err(InvalidBlock::ParentNotFinal),
            None => Ok(()),
        }
    }

    /// Verifies the attestations of a block. They must be of the previous epoch, so that all had time to arrive.
    pub(crate) fn check_attestations(&self, block: &Block) -> Result<(), InvalidBlock> {
        let Some(quorum) = &block.attestations else {
            return Ok(());
        };
        let slots = self.config.consensus.current.slots();
        let previous =
            slots.and_then(|slots| slots.epoch_at(block.header.time).get().checked_sub(1));
        if quorum.link.era != self.era() || Some(quorum.link.target.epoch.get()) != previous {
            return Err(InvalidBlock::AttestationsEpoch);
        }
        quorum
            .verify(self.genesis, &self.validators.current)
            .map_err(InvalidBlock::Attestations)
    }

    /// Builds the header of a block with this body on `parent`.
    pub(crate) fn build_header(&self, parent: &Tip, draft: &BlockDraft, body: BodyRoots) -> Header {
        let certificate = draft.parent_certificate.as_ref();
        Header {
            version: Version::V1,
            genesis: self.genesis,
            height: next_height(parent),
            time: draft.time.max(earliest_time(parent)),
            parent: parent.block,
            proposer: draft.proposer,
            tx_root: body.transactions,
            evidence_root: body.evidence,
            parent_certificate: certificate.map_or(CertificateHash::ZERO, Certificate::hash),
            state_root: parent.tree.root(),
            receipts_root: parent.receipts_root,
            validators_root: self.validators.current.root(),
            next_validators_root: self.validators.next.root(),
            parameters: self.config.parameters.hash(),
            era: self.era(),
            first_round: Round::FIRST,
            attestations: draft
                .attestations
                .as_deref()
                .map_or(Hash::ZERO, QuorumLink::hash),
            seal: draft.seal,
        }
    }
}

/// Proposer's input for a block, besides the transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockDraft {
    /// Current time of the proposer. The block timestamp is always later than that of the
    /// parent.
    pub time: TimestampMs,
    /// Address of the proposer.
    pub proposer: Address,
    /// Certificate of the parent; `None` for the first block, and if the parent is not final.
    pub parent_certificate: Option<Certificate>,
    /// Attestations of the previous epoch.
    pub attestations: Option<Box<QuorumLink>>,
    /// Seal of the block, with a zero nonce or signature.
    pub seal: Seal,
    /// Evidence of offences, in any order. Invalid evidence is left out of the block.
    pub evidence: Vec<Evidence>,
}

impl BlockDraft {
    /// Returns the context of the block on `parent`.
    pub(crate) fn context(&self, parent: &Tip) -> BlockContext {
        BlockContext {
            height: next_height(parent),
            time: self.time.max(earliest_time(parent)),
            proposer: self.proposer,
        }
    }
}

/// Merkle roots of a block body.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BodyRoots {
    pub(crate) transactions: MerkleRoot,
    pub(crate) evidence: MerkleRoot,
}

/// Returns the height of a block on `parent`.
pub(crate) fn next_height(parent: &Tip) -> Height {
    height_after(parent.height)
}

/// Returns the earliest timestamp of a block on `parent`.
pub(crate) fn earliest_time(parent: &Tip) -> TimestampMs {
    time_after(parent.time)
}

/// Returns the height of a block whose parent has this height.
pub(crate) fn height_after(parent: Height) -> Height {
    let next = parent.next();
    next.expect("a block each nanosecond reaches the last height in 584 years")
}

/// Returns the earliest timestamp of a block whose parent has this timestamp.
pub(crate) fn time_after(parent: TimestampMs) -> TimestampMs {
    TimestampMs::new(parent.get().saturating_add(1))
}

fn check_equal<T: PartialEq>(
    expected: T,
    found: T,
    error: impl FnOnce(T, T) -> InvalidBlock,
) -> Result<(), InvalidBlock> {
    if expected == found {
        Ok(())
    } else {
        Err(error(expected, found))
    }
}
