//! Ledger: executes blocks and produces the batches to commit.
//!
//! It stores the blocks that are not final, with their execution results, and returns the
//! changes of final blocks. It reads the durable state but never writes it.
//!
//! Invariants:
//! - a block is in the fork tree only if it passes all validation rules;
//! - the same code executes a block when it is built, validated or recomputed, and when a
//!   transaction is simulated;
//! - blocks become final in height order, and each yields exactly one [`CommitBatch`].

use std::sync::Arc;

use pyralog_genesis::Parameters;
use pyralog_primitives::batch::{BatchItem, SignatureStatus, verify_sources};
use pyralog_primitives::block::{Block, Seal, receipts_root};
use pyralog_primitives::certificate::{Certificate, CertificateError};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::transaction::{Transaction, TransactionBody, TransactionError};
use pyralog_primitives::write_set::{CommitBatch, StateValue};
use pyralog_primitives::{
    BlockId, ByteCount, GenesisHash, Height, SignedTransactionId, TransactionId,
};

use crate::application::{Application, IsChecked};
use crate::execute::{
    BlockContext, ExecutableTransaction, ExecuteError, Execution, ExecutionOutput,
};
use crate::fees::Usage;
use crate::fork_tree::{BlockOutcome, ForkCounts, ForkTree, LayeredState};
use crate::invalid_block::{CheckError, InvalidBlock};
use crate::invalid_transaction::InvalidTransaction;
use crate::overlay::{StateError, StateReader};
use crate::proofs::ProvableState;
use crate::proposal::{Proposal, SimulateError, Simulation};
use crate::rules::{BlockDraft, Rules};
use crate::selection::TransactionSource;
use crate::shielded;
use crate::tip::Tip;

/// Chain above the durable state.
#[derive(Debug)]
pub struct Ledger<R> {
    /// Reader of the durable state.
    durable: R,
    pub(crate) forks: ForkTree,
    provable: Option<ProvableState>,
}

/// Ids and size of a transaction, computed once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TransactionMetadata {
    pub(crate) id: TransactionId,
    pub(crate) signed_id: SignedTransactionId,
    pub(crate) bytes: ByteCount,
}

impl TransactionMetadata {
    pub(crate) fn of(transaction: &Transaction) -> Self {
        let id = transaction.id();
        Self {
            id,
            signed_id: id.with_signature(&transaction.signature),
            bytes: transaction.encoded_bytes(),
        }
    }
}

impl<R: StateReader> Ledger<R> {
    /// Creates a ledger that continues after `tip`, the last durable block. `memory_max`
    /// limits the memory of the fork tree.
    pub fn new(tip: Tip, durable: R, memory_max: ByteCount) -> Self {
        Self {
            durable,
            forks: ForkTree::new(tip, memory_max),
            provable: None,
        }
    }

    /// Sets the provable state, so that the ledger can serve proofs immediately after a
    /// restart.
    #[must_use]
    pub fn with_provable(mut self, provable: ProvableState) -> Self {
        self.provable = Some(provable);
        self
    }

    /// Drops all blocks that are not durable, and continues after `tip`, the last durable one.
    pub fn reset(&mut self, tip: Tip, provable: Option<ProvableState>) {
        self.forks.reset(tip);
        self.provable = provable;
    }

    /// Returns the genesis hash, which identifies the network.
    pub fn genesis(&self) -> GenesisHash {
        self.rules().genesis
    }

    /// Returns the parameters in force.
    pub fn parameters(&self) -> &Parameters {
        &self.rules().config.parameters
    }

    pub(crate) fn durable(&self) -> &R {
        &self.durable
    }

    /// Returns the parameters and validators after the last final block.
    pub fn rules(&self) -> &Rules {
        &self.forks.last_final().rules
    }

    /// Returns a block that is not final.
    pub fn block(&self, id: &BlockId) -> Option<&Arc<Block>> {
        self.forks.block(id)
    }

    /// Returns the results of a block that is not final, and the rules after it.
    pub fn effects(
        &mut self,
        id: &BlockId,
    ) -> Result<(&ExecutionOutput, &Rules), CheckError<R::Error>> {
        self.recompute_outcomes(id)?;
        let outcome = self
            .forks
            .outcome(id)
            .ok_or(CheckError::UnknownParent { parent: *id })?;
        Ok((&outcome.effects, &outcome.tip.rules))
    }

    /// Returns the size of the fork tree.
    pub fn counts(&self) -> ForkCounts {
        self.forks.counts()
    }

    /// Returns the latest state that can be proven.
    pub fn provable(&self) -> Option<&ProvableState> {
        self.provable.as_ref()
    }

    /// Returns the state after a block: the last final block or one above it.
    pub fn state_after(
        &mut self,
        id: &BlockId,
    ) -> Result<LayeredState<'_, R>, CheckError<R::Error>> {
        self.recompute_outcomes(id)?;
        Ok(self.forks.state(id, &self.durable))
    }

    /// Returns the tip of a block: the block with the state after it.
    pub fn tip(&mut self, id: &BlockId) -> Result<&Tip, CheckError<R::Error>> {
        self.recompute_outcomes(id)?;
        Ok(self.known_tip(id))
    }

    pub(crate) fn known_tip(&self, id: &BlockId) -> &Tip {
        let tip = self.forks.tip(id);
        tip.expect("its outcome was worked out just before")
    }

    pub(crate) fn insert_block(
        &mut self,
        id: BlockId,
        block: Arc<Block>,
        facts: &[TransactionMetadata],
        outcome: BlockOutcome,
    ) -> Result<(), CheckError<R::Error>> {
        let bytes = facts.iter().map(|facts| facts.bytes.get()).sum();
        Ok(self
            .forks
            .insert(id, block, ByteCount::new(bytes), outcome)?)
    }

    pub(crate) fn check_bytes(
        rules: &Rules,
        facts: &[TransactionMetadata],
    ) -> Result<(), InvalidBlock> {
        let mut left = Usage::block_capacity(&rules.config.parameters).bytes;
        for (index, facts) in facts.iter().enumerate() {
            let rest = left.get().checked_sub(facts.bytes.get());
            let bytes = facts.bytes;
            left = ByteCount::new(rest.ok_or(InvalidBlock::Transaction {
                index,
                reason: InvalidTransaction::NoRoomLeft { bytes, left },
            })?);
        }
        Ok(())
    }

    pub(crate) fn check_transactions(
        &self,
        block: &Block,
        facts: &[TransactionMetadata],
        is_checked: IsChecked<'_>,
    ) -> Result<(), InvalidBlock> {
        let (mut items, mut indexes) = (Vec::new(), Vec::new());
        for (index, (transaction, facts)) in block.transactions.iter().zip(facts).enumerate() {
            if is_checked(&facts.signed_id) {
                continue;
            }
            let form = transaction.check_fields(self.genesis());
            form.map_err(|error| invalid_transaction(index, error))?;
            let body = &transaction.body;
            let message = body.sign_bytes();
            items.push(BatchItem::new(body.sender, transaction.signature, &message));
            indexes.push(index);
        }
        let verdicts = verify_sources(&[&items]).remove(0);
        match verdicts
            .iter()
            .position(|verdict| *verdict != SignatureStatus::Valid)
        {
            None => Ok(()),
            Some(position) => {
                let index = indexes[position];
                let item = &block.transactions[index];
                let forged = item.verify_signature().err();
                let forged = forged.expect("one by one and in batches, the rule is the same");
                Err(invalid_transaction(index, TransactionError::from(forged)))
            }
        }
    }

    pub(crate) fn check_shielded_proofs(
        rules: &Rules,
        block: &Block,
        facts: &[TransactionMetadata],
        is_checked: IsChecked<'_>,
    ) -> Result<(), InvalidBlock> {
        let bodies = block.transactions.iter().map(|one| &one.body).zip(facts);
        let unverified = bodies
            .filter(|(body, facts)| {
                body.shielded_action().is_some() && !is_checked(&facts.signed_id)
            })
            .map(|(body, _)| body);
        if shielded::are_proofs_valid(&rules.statements, &unverified.collect::<Vec<_>>()) {
            Ok(())
        } else {
            Err(InvalidBlock::ShieldedProof)
        }
    }

    /// Executes a block. The outcome of its parent must be present.
    fn execute(
        &self,
        block: &Block,
        facts: &[TransactionMetadata],
    ) -> Result<BlockOutcome, CheckError<R::Error>> {
        let header = &block.header;
        let context = BlockContext {
            height: header.height,
            time: header.time,
            proposer: header.proposer,
        };
        let certificate = block.parent_certificate.as_ref();
        let mut execution =
            self.start_execution(&header.parent, certificate, context, header.seal)?;
        execution.record_attestations(block.attestations.as_deref())?;
        for (index, evidence) in block.evidence.iter().enumerate() {
            let recorded = execution.record_evidence(evidence)?;
            recorded.map_err(|reason| InvalidBlock::Evidence { index, reason })?;
        }
        execute_transactions(&mut execution, block, facts)?;
        let effects = execution.finish()?;
        Ok(self.compute_outcome(block, effects))
    }

    fn check_certificate(
        tip: &Tip,
        certificate: &Certificate,
    ) -> Result<(), FinalizeError<R::Error>> {
        let (certified, height) = (certificate.block_id(), certificate.height());
        let Some(header) = tip
            .header
            .as_ref()
            .filter(|_| (certified, height) == (tip.block, tip.height))
        else {
            return Err(FinalizeError::CertificateMismatch {
                block: tip.block,
                certified,
                height,
            });
        };
        Ok(tip.rules.check_certificate(certificate, header)?)
    }

    /// Starts the execution of a block on the state after its parent, and records the
    /// missed blocks from the parent certificate.
    pub(crate) fn start_execution(
        &self,
        parent: &BlockId,
        certificate: Option<&Certificate>,
        context: BlockContext,
        seal: Seal,
    ) -> Result<Execution<'_, LayeredState<'_, R>>, StateError<R::Error>> {
        let state = self.forks.state(parent, &self.durable);
        let parent = self.known_tip(parent);
        let mut execution = Execution::new(state, &parent.rules, context)?;
        execution.set_seal(seal);
        if let Some(header) = &parent.header {
            execution.record_parent(header, certificate)?;
        }
        Ok(execution)
    }

    pub(crate) fn compute_outcome(&self, block: &Block, effects: ExecutionOutput) -> BlockOutcome {
        let header = &block.header;
        let parent = self.known_tip(&header.parent);
        let mut tree = parent.tree.clone();
        tree.update(&effects.writes.tree_changes());
        let tip = Tip {
            block: header.id(),
            height: header.height,
            time: header.time,
            receipts_root: receipts_root(&effects.receipts),
            tree,
            header: Some(header.clone()),
            rules: parent.rules.after(&effects.writes),
        };
        BlockOutcome { tip, effects }
    }

    /// Finalizes a block whose outcome is present, without verifying the certificate.
    pub(crate) fn finalize_unchecked(
        &mut self,
        id: &BlockId,
        certificate: Certificate,
    ) -> Result<CommitBatch, FinalizeError<R::Error>> {
        let before = self.forks.last_final().clone();
        let settled = self.forks.finalize(id);
        let settled = settled.ok_or(FinalizeError::NotNext {
            block: *id,
            last: before.block,
        })?;
        let header = settled.block.header.clone();
        self.provable = Some(ProvableState::new(header, certificate.clone(), before.tree));
        Ok(CommitBatch {
            block: settled.block,
            certificate,
            receipts: settled.outcome.effects.receipts,
            write_set: settled.writes,
            state_root: settled.outcome.tip.tree.root(),
        })
    }

    /// Recomputes the missing outcomes of a block and its ancestors.
    pub(crate) fn recompute_outcomes(&mut self, id: &BlockId) -> Result<(), CheckError<R::Error>> {
        let unknown = self.forks.missing_outcomes(id);
        let unknown = unknown.ok_or(CheckError::UnknownParent { parent: *id })?;
        for id in unknown {
            let block = self.forks.block(&id).map(Arc::clone);
            let block = block.expect("the fork tree has just named it");
            let facts: Vec<TransactionMetadata> = block
                .transactions
                .iter()
                .map(TransactionMetadata::of)
                .collect();
            let outcome = self.execute(&block, &facts)?;
            self.forks.set_outcome(&id, outcome);
        }
        self.forks.mark_used(id);
        Ok(())
    }
}

impl<R: StateReader> Application for Ledger<R> {
    type Error = R::Error;

    fn info(&self) -> &Tip {
        self.forks.last_final()
    }

    fn check_transaction(
        &mut self,
        parent: &BlockId,
        body: &TransactionBody,
    ) -> Result<Simulation, SimulateError<R::Error>> {
        self.simulate(parent, body)
    }

    fn prepare_proposal(
        &mut self,
        parent: &BlockId,
        draft: BlockDraft,
        transactions: &mut dyn TransactionSource,
    ) -> Result<Proposal, CheckError<R::Error>> {
        self.build_block(parent, draft, transactions)
    }

    fn process_proposal(
        &mut self,
        block: Arc<Block>,
        is_checked: IsChecked<'_>,
    ) -> Result<BlockId, CheckError<R::Error>> {
        let id = block.id();
        // Skips rehashing: this `Arc` is already stored.
        if self
            .forks
            .block(&id)
            .is_some_and(|known| Arc::ptr_eq(known, &block))
        {
            return Ok(id);
        }
        let facts: Vec<TransactionMetadata> = block
            .transactions
            .iter()
            .map(TransactionMetadata::of)
            .collect();
        let ids = facts.iter().map(|facts| facts.signed_id);
        // Checked for known blocks too: a header can be sent with different bodies.
        block.check_body_with_ids(ids).map_err(InvalidBlock::from)?;
        if self.forks.block(&id).is_some() || self.info().block == id {
            return Ok(id);
        }
        let parent = block.header.parent;
        self.recompute_outcomes(&parent)?;
        let tip = self.known_tip(&parent);
        tip.rules.check_header(&block.header, tip)?;
        tip.rules.check_parent_certificate(&block, tip)?;
        tip.rules.check_attestations(&block)?;
        // Checked before the signatures, because it is cheaper.
        Self::check_bytes(&tip.rules, &facts)?;
        self.check_transactions(&block, &facts, is_checked)?;
        let outcome = self.execute(&block, &facts)?;
        // Checked after the execution, whose compute limit bounds the number of proofs.
        Self::check_shielded_proofs(&tip.rules, &block, &facts, is_checked)?;
        self.insert_block(id, block, &facts, outcome)?;
        Ok(id)
    }

    fn finalize_block(
        &mut self,
        id: &BlockId,
        certificate: Certificate,
    ) -> Result<CommitBatch, FinalizeError<R::Error>> {
        self.recompute_outcomes(id)?;
        Self::check_certificate(self.known_tip(id), &certificate)?;
        self.finalize_unchecked(id, certificate)
    }

    fn commit(&mut self, durable: Height) {
        self.forks.drop_durable(durable);
    }

    fn query(
        &mut self,
        block: &BlockId,
        key: &StateKey,
    ) -> Result<Option<StateValue>, CheckError<R::Error>> {
        let state = self.state_after(block)?;
        state
            .get(key)
            .map_err(|error| StateError::Read(error).into())
    }
}

/// Executes all transactions of a block; fails at the first invalid one.
pub(crate) fn execute_transactions<R: StateReader>(
    execution: &mut Execution<'_, R>,
    block: &Block,
    facts: &[TransactionMetadata],
) -> Result<(), CheckError<R::Error>> {
    for (index, (transaction, facts)) in block.transactions.iter().zip(facts).enumerate() {
        let applied = execution.apply(to_executable(transaction, facts));
        applied.map_err(|error| match error {
            ExecuteError::Invalid(reason) => InvalidBlock::Transaction { index, reason }.into(),
            ExecuteError::State(error) => CheckError::State(error),
        })?;
    }
    Ok(())
}

pub(crate) fn to_executable<'a>(
    transaction: &'a Transaction,
    facts: &TransactionMetadata,
) -> ExecutableTransaction<'a> {
    ExecutableTransaction {
        body: &transaction.body,
        id: facts.id,
        bytes: facts.bytes,
    }
}

fn invalid_transaction(index: usize, error: impl Into<InvalidTransaction>) -> InvalidBlock {
    let reason = error.into();
    InvalidBlock::Transaction { index, reason }
}

/// Reason why a block was not finalized.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FinalizeError<E> {
    /// The certificate belongs to another block.
    #[error("the certificate is for block {certified} at height {height}, not for block {block}")]
    CertificateMismatch {
        /// Block to finalize.
        block: BlockId,
        /// Block named by the certificate.
        certified: BlockId,
        /// Height named by the certificate.
        height: Height,
    },
    /// The certificate is invalid.
    #[error("invalid certificate: {0}")]
    Certificate(#[from] CertificateError),
    /// The block is not a child of the last final block.
    #[error("cannot finalize block {block}: it is not a child of the last final block {last}")]
    NotNext {
        /// Block to finalize.
        block: BlockId,
        /// Last final block.
        last: BlockId,
    },
    /// The block is unknown, or the state cannot be read.
    #[error(transparent)]
    Check(#[from] CheckError<E>),
}
