//! Block executor: builds, validates and finalizes blocks for the driver.
//!
//! A node runs it on a separate thread, so that voting continues during execution.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_chain::Tip;
use pyralog_chain::abci::AppResults;
use pyralog_chain::{
    Application, BlockDraft, CheckError, ExecutionOutput, FinalizeError as LedgerError, FullBlock,
    InvalidBlock, Ledger, Proposal, ProvableState, Rules, StateReader, TransactionSource,
};
use pyralog_forks::{Draft, LastFinal};
use pyralog_genesis::MembershipKind;
use pyralog_primitives::block::{Block, Seal};
use pyralog_primitives::certificate::{Certificate, Signers};
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::state::{ChainState, StateKey};
use pyralog_primitives::vote::{Evidence, Vote};
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::{Address, Amount, BlockId, Height, TimestampMs};

use crate::events::HeightContext;

/// Executes blocks on a ledger.
#[derive(Debug)]
pub struct Executor<R> {
    ledger: Ledger<R>,
    last_block: Option<LastBlock>,
}

/// The last final block. The next one contains its certificate.
#[derive(Clone, Debug)]
struct LastBlock {
    block: Arc<Block>,
    certificate: Certificate,
}

/// Final block after which an executor can continue, once the block is durable. Clones share the state tree.
#[derive(Clone, Debug)]
pub struct DurableTip {
    /// State after the block.
    pub tip: Tip,
    /// State that its header commits to; `None` for genesis.
    pub provable: Option<ProvableState>,
    /// The block with its certificate; `None` for genesis.
    pub block: Option<(Arc<Block>, Certificate)>,
}

/// Content of a block to build, besides its transactions.
#[derive(Clone, Debug)]
pub struct BlockTemplate {
    /// Wall-clock time.
    pub time: TimestampMs,
    /// Proposer of the block.
    pub proposer: Address,
    /// Evidence to include.
    pub evidence: Vec<Evidence>,
}

/// Result of finalizing a block.
#[derive(Debug)]
pub struct FinalizedBlock {
    /// The batch for the store.
    pub batch: CommitBatch,
    /// State that can be proved with the header of this block.
    pub provable: Option<ProvableState>,
    /// Parameters and validators after this block.
    pub rules: Rules,
    /// Input of the next height.
    pub next: HeightContext,
}

/// Error: no block was built. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum BuildError<E: std::error::Error> {
    /// The ledger rejected the block that it had built.
    #[error("the ledger rejected its own block: {0}")]
    OwnBlockRejected(CheckError<E>),
    /// The state has no base fee.
    #[error("the state has no base fee")]
    NoBaseFee,
}

/// Error: a decided block was not finalized. The operator must act: this node and the
/// network disagree.
#[derive(Debug, thiserror::Error)]
pub enum FinalizeError<E: std::error::Error> {
    /// The block is invalid on this node.
    #[error(
        "the network has decided a block at height {height}, but it is invalid on this node: {error} \
         (its header has height {header_height})"
    )]
    Diverged {
        /// Height of the decision.
        height: Height,
        /// Height that the block claims.
        header_height: Height,
        /// The rule that it breaks.
        error: CheckError<E>,
    },
    /// The ledger rejected the block or its certificate.
    #[error(transparent)]
    Ledger(LedgerError<E>),
}

/// Result of validating a block: the error names the rule that it breaks.
pub type ValidationResult<E> = Result<(), CheckError<E>>;

impl<R: StateReader> Executor<R> {
    /// Creates an executor for a ledger. `last` is its last block with the certificate.
    pub fn new(ledger: Ledger<R>, last: Option<(Arc<Block>, Certificate)>) -> Self {
        let last = last.map(|(block, certificate)| LastBlock { block, certificate });
        Self {
            ledger,
            last_block: last,
        }
    }

    /// Continues after a durable block that this executor has not finalized.
    pub fn reset(&mut self, durable: DurableTip) {
        self.ledger.reset(durable.tip, durable.provable);
        self.last_block = durable
            .block
            .map(|(block, certificate)| LastBlock { block, certificate });
    }

    /// Returns the last final block, with all that an executor needs to continue after it.
    pub fn tip(&self) -> DurableTip {
        DurableTip {
            tip: self.ledger.info().clone(),
            provable: self.ledger.provable().cloned(),
            block: self
                .last_block
                .clone()
                .map(|last| (last.block, last.certificate)),
        }
    }

    /// Returns the ledger.
    pub const fn ledger(&self) -> &Ledger<R> {
        &self.ledger
    }

    /// Adds the results of an ABCI application to a validated block, which must be finalized next.
    pub fn add_app_results(
        &mut self,
        block: &Block,
        results: AppResults,
    ) -> Result<(), FinalizeError<R::Error>> {
        let added = self.ledger.add_app_results(&block.id(), results);
        added.map_err(|error| FinalizeError::Ledger(error.into()))
    }

    /// Returns the input of the next height.
    pub fn next_height_context(&self) -> HeightContext {
        let height = self.ledger.info().height.next();
        let last = self.last_block.as_ref().map(|last| &last.block);
        let evidence = last.map(|block| block.evidence.iter());
        let rules = self.ledger.rules();
        let (sets, schedule) = (&rules.validators, &rules.config.consensus);
        let parent = match &self.last_block {
            Some(last) => LastFinal::Block {
                header: Box::new(last.block.header.clone()),
                certificate: last.certificate.clone(),
            },
            None => LastFinal::Genesis {
                time: self.ledger.info().time,
            },
        };
        HeightContext {
            parent,
            consensus: schedule.current,
            era: rules.era(),
            era_end: rules.config.era_end(),
            absent_voters: self.absent_voters(),
            has_staking: rules
                .config
                .membership
                .as_ref()
                .is_some_and(|one| one.kind() == MembershipKind::Stake),
            height: height.expect("a block each nanosecond reaches the last height in 584 years"),
            parent_has_transactions: last.is_some_and(|block| !block.transactions.is_empty()),
            validators: Arc::new(sets.current.clone()),
            next_validators: Arc::new(sets.next.clone()),
            punished_offences: evidence
                .into_iter()
                .flatten()
                .map(Evidence::offence)
                .collect(),
        }
    }

    fn absent_voters(&self) -> Vec<Address> {
        let rules = self.ledger.rules();
        let Some(LastBlock {
            certificate: Certificate::Quorum { signers, .. },
            ..
        }) = &self.last_block
        else {
            return Vec::new();
        };
        let set = &rules.validators.last;
        set.indexes()
            .filter(|index| !signers.contains(*index))
            .filter_map(|index| set.address(index))
            .collect()
    }

    /// Adds precommits with valid signatures to the certificate that the next block includes, if they belong there.
    pub fn add_votes(&mut self, mut late: Vec<Vote>) {
        let Some(LastBlock { certificate, .. }) = &mut self.last_block else {
            return;
        };
        let Rules {
            genesis,
            validators,
            ..
        } = self.ledger.rules();
        late.retain(|vote| vote.sign_bytes(*genesis) == certificate.sign_bytes(*genesis));
        let votes = certificate.votes(&validators.last).into_iter().chain(late);
        let votes: BTreeMap<_, _> = votes.map(|vote| (vote.validator, vote.signature)).collect();
        if let Certificate::Quorum {
            signers,
            signatures,
            ..
        } = certificate
        {
            let ordered = validators
                .last
                .iter()
                .filter_map(|member| votes.get(&member.key.address()));
            *signatures =
                List::new(ordered.copied().collect()).expect("a set has at most as many members");
            *signers = Signers::of(&validators.last, |member| {
                votes.contains_key(&member.key.address())
            });
        }
    }

    /// Returns the results of the last block of a valid branch, and the rules after it.
    pub fn effects(
        &mut self,
        branch: &[Arc<Block>],
    ) -> Result<(&ExecutionOutput, &Rules), CheckError<R::Error>> {
        self.restore_branch(branch)?;
        self.ledger
            .effects(&branch.last().map_or(BlockId::ZERO, |block| block.id()))
    }

    /// Returns the base fee of the next block.
    pub fn base_fee(&mut self) -> Result<Amount, BuildError<R::Error>> {
        self.base_fee_after(self.ledger.info().block)
    }

    /// Returns the base fee of a block whose parent need not be final.
    pub fn base_fee_of(&mut self, draft: &Draft) -> Result<Amount, BuildError<R::Error>> {
        self.restore_branch(&draft.branch)
            .map_err(BuildError::OwnBlockRejected)?;
        self.base_fee_after(draft.parent)
    }

    fn base_fee_after(&mut self, parent: BlockId) -> Result<Amount, BuildError<R::Error>> {
        let value = self.ledger.query(&parent, &StateKey::Chain);
        let value = value.map_err(BuildError::OwnBlockRejected)?;
        let state = value.and_then(|value| ChainState::decode(&value).ok());
        Ok(state.ok_or(BuildError::NoBaseFee)?.base_fee)
    }

    /// Builds a block on the last final one.
    pub fn build(
        &mut self,
        template: BlockTemplate,
        transactions: &mut dyn TransactionSource,
    ) -> Result<Proposal, BuildError<R::Error>> {
        let parent = self.ledger.info().block;
        let certificate = self.last_block.as_ref().map(|last| &last.certificate);
        let draft = BlockDraft {
            time: template.time,
            proposer: template.proposer,
            parent_certificate: certificate.cloned(),
            evidence: template.evidence,
            seal: Seal::Empty,
            attestations: None,
        };
        let proposal = self.ledger.prepare_proposal(&parent, draft, transactions);
        proposal.map_err(BuildError::OwnBlockRejected)
    }

    /// Builds a block that needs a seal, on a parent that need not be final.
    ///
    /// Returns `None` if no block with the time of the draft is valid.
    pub fn build_unsealed(
        &mut self,
        draft: &Draft,
        proposer: Address,
        evidence: Vec<Evidence>,
        transactions: &mut dyn TransactionSource,
    ) -> Result<Option<Arc<Block>>, BuildError<R::Error>> {
        self.restore_branch(&draft.branch)
            .map_err(BuildError::OwnBlockRejected)?;
        let certificate = self.last_block.as_ref().map(|last| &last.certificate);
        let is_of_parent = |certificate: &&Certificate| {
            certificate.block_id() == draft.parent && certificate.is_direct()
        };
        let block = BlockDraft {
            time: draft.time,
            proposer,
            parent_certificate: certificate.filter(is_of_parent).cloned(),
            evidence,
            seal: draft.seal,
            attestations: draft.attestations.clone(),
        };
        let proposal = self
            .ledger
            .prepare_proposal(&draft.parent, block, transactions);
        match proposal {
            Ok(proposal) => Ok(Some(proposal.block)),
            // The clock of this node is behind those of the validators that have finalized the parent.
            Err(CheckError::Invalid(InvalidBlock::EarlyAttestations)) => Ok(None),
            Err(error) => Err(BuildError::OwnBlockRejected(error)),
        }
    }

    /// Validates a block on valid ancestors that are not final. Returns an outer error if the state cannot be
    /// read; then the operator must act.
    pub fn validate_branch(
        &mut self,
        ancestors: &[Arc<Block>],
        body: &FullBlock,
    ) -> Result<ValidationResult<R::Error>, CheckError<R::Error>> {
        match self
            .restore_branch(ancestors)
            .and_then(|()| self.process(body))
        {
            Err(error @ CheckError::State(_)) => Err(error),
            result => Ok(result),
        }
    }

    /// Executes the valid blocks that the ledger has dropped to free memory, or lacks after a restart.
    fn restore_branch(&mut self, branch: &[Arc<Block>]) -> Result<(), CheckError<R::Error>> {
        for block in branch {
            if self.ledger.block(&block.id()).is_none() {
                self.process(&FullBlock::verified(Arc::clone(block)))?;
            }
        }
        Ok(())
    }

    /// Validates a block on the last final one. Returns an outer error if the state cannot
    /// be read; then the operator must act.
    pub fn validate(
        &mut self,
        body: &FullBlock,
    ) -> Result<ValidationResult<R::Error>, CheckError<R::Error>> {
        match self.execute(body) {
            Ok(()) => Ok(Ok(())),
            Err(error @ CheckError::State(_)) => Err(error),
            Err(error) => Ok(Err(error)),
        }
    }

    fn execute(&mut self, body: &FullBlock) -> Result<(), CheckError<R::Error>> {
        let parent = body.block.header.parent;
        if parent != self.ledger.info().block {
            return Err(CheckError::UnknownParent { parent });
        }
        self.process(body)
    }

    fn process(&mut self, body: &FullBlock) -> Result<(), CheckError<R::Error>> {
        let is_checked = |id: &_| !body.unverified.contains(id);
        let block = Arc::clone(&body.block);
        self.ledger.process_proposal(block, &is_checked).map(|_| ())
    }

    /// Finalizes a decided block.
    pub fn finalize(
        &mut self,
        body: &FullBlock,
        certificate: Certificate,
    ) -> Result<FinalizedBlock, FinalizeError<R::Error>> {
        let id = certificate.block_id();
        self.execute(body)
            .map_err(|error| FinalizeError::Diverged {
                height: certificate.height(),
                header_height: body.block.header.height,
                error,
            })?;
        let batch = self.ledger.finalize_block(&id, certificate.clone());
        let batch = batch.map_err(FinalizeError::Ledger)?;
        self.last_block = Some(LastBlock {
            block: Arc::clone(&body.block),
            certificate,
        });
        Ok(FinalizedBlock {
            batch,
            provable: self.ledger.provable().cloned(),
            rules: self.ledger.rules().clone(),
            next: self.next_height_context(),
        })
    }

    /// Records that blocks up to this height are durable.
    pub fn commit(&mut self, durable: Height) {
        self.ledger.commit(durable);
    }
}
