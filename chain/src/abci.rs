//! The ledger under an external consensus engine, and beside an external application.
//!
//! **External consensus.** `CometBFT` decides the transactions, time and proposer of a block. The ledger
//! derives a block of its own from them, and executes it with the usual code. Its certificates name the
//! signers but have no signatures, so they prove nothing.
//!
//! **External application.** The ledger orders the application's transactions as [`Action::Abci`] and
//! charges their fees. The application executes them once the block is final. Its results then become part
//! of the block's outcome, so the next header commits to them.
//!
//! Failure model: the external engine and the external application are trusted as the node itself.

use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_primitives::action::Action;
use pyralog_primitives::block::Seal;
use pyralog_primitives::block::{BLOCK_TRANSACTION_COUNT_MAX, Block};
use pyralog_primitives::certificate::{Certificate, Signers};
use pyralog_primitives::codec::List;
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::Offence;
use pyralog_primitives::write_set::{CommitBatch, StateValue};
use pyralog_primitives::{Address, BlockId, Height, Round, TimestampMs, TransactionId};

use crate::action_error::ActionError;
use crate::application::{Application, IsChecked};
use crate::compute::transaction_compute;
use crate::execute::{Execution, failed_outcome};
use crate::fork_tree::{BlockOutcome, LayeredState};
use crate::invalid_block::CheckError;
use crate::ledger::{FinalizeError, Ledger, TransactionMetadata, execute_transactions};
use crate::overlay::{StateError, StateReader};
use crate::rules::BlockDraft;
use crate::selection::{TransactionSource, fill_block};
use crate::tip::Tip;

/// Next block of an external consensus engine, without its transactions.
#[derive(Clone, Debug)]
pub struct ExternalDraft {
    /// Timestamp of the block.
    pub time: TimestampMs,
    /// Proposer of the block; a member of the current validator set.
    pub proposer: Address,
    /// Round in which the parent was decided.
    pub parent_round: Round,
    /// Validators that signed the parent.
    pub parent_signers: Signers,
    /// Offences whose evidence the engine has verified. The ledger ignores expired and repeated ones.
    pub offences: Vec<Offence>,
}

/// Valid block of an external consensus engine, executed on the last final block.
#[derive(Debug)]
pub struct ExecutedBlock {
    block: Block,
    facts: Vec<TransactionMetadata>,
    outcome: BlockOutcome,
}

impl ExecutedBlock {
    /// Returns the block with the state after it.
    pub fn tip(&self) -> &Tip {
        &self.outcome.tip
    }

    /// Returns the receipts of the transactions, in order.
    pub fn receipts(&self) -> &[Receipt] {
        &self.outcome.effects.receipts
    }
}

/// Results of an external application for a block.
#[derive(Clone, Debug)]
pub struct AppResults {
    /// Hash of the application's state after the block.
    pub app_hash: StateValue,
    /// Validator set of the height after the next, if it changes.
    pub validators: Option<ValidatorSet>,
    /// Transactions for which the application has returned an error code.
    pub failed: BTreeSet<TransactionId>,
}

/// Returns the bytes that a transaction passes to the external application, if it does.
pub fn app_transaction(body: &TransactionBody) -> Option<&[u8]> {
    match &*body.actions {
        [Action::Abci { transaction }]
            if body.compute_max >= transaction_compute(body.actions.iter()) =>
        {
            Some(transaction)
        }
        _ => None,
    }
}

fn unsigned_certificate(
    height: Height,
    value: BlockId,
    round: Round,
    signers: Signers,
) -> Certificate {
    Certificate::Quorum {
        height,
        round,
        value,
        signers,
        signatures: List::default(),
    }
}

impl<R: StateReader> Ledger<R> {
    /// Returns the validators of a final height, or of the next one.
    pub fn validators_at(&self, height: Height) -> Result<ValidatorSet, StateError<R::Error>> {
        let tip = self.info();
        let state = self.forks.state(&tip.block, self.durable());
        tip.rules.validators.at(state, tip.height, height)
    }

    /// Returns the candidates that the next block can include, in order. The caller must have verified their
    /// form and signatures.
    pub fn select_external(
        &self,
        draft: &ExternalDraft,
        candidates: &mut dyn TransactionSource,
    ) -> Result<Vec<Transaction>, CheckError<R::Error>> {
        let mut execution = self.start_external(draft)?;
        Ok(fill_block(&mut execution, candidates)?.taken)
    }

    /// Validates and executes the next block. Changes nothing.
    pub fn execute_external(
        &self,
        draft: &ExternalDraft,
        transactions: List<Transaction, BLOCK_TRANSACTION_COUNT_MAX>,
        is_checked: IsChecked<'_>,
    ) -> Result<ExecutedBlock, CheckError<R::Error>> {
        let facts: Vec<_> = transactions.iter().map(TransactionMetadata::of).collect();
        Self::check_bytes(self.rules(), &facts)?;
        let (parent, own) = (self.info().block, self.block_draft(draft));
        let block = self.assemble(&parent, own, transactions.into_vec(), &facts, Vec::new());
        self.check_transactions(&block, &facts, is_checked)?;
        let mut execution = self.start_external(draft)?;
        execute_transactions(&mut execution, &block, &facts)?;
        let effects = execution.finish()?;
        Self::check_shielded_proofs(self.rules(), &block, &facts, is_checked)?;
        let outcome = self.compute_outcome(&block, effects);
        Ok(ExecutedBlock {
            block,
            facts,
            outcome,
        })
    }

    /// Finalizes a block that the external engine has decided.
    pub fn finalize_external(
        &mut self,
        executed: ExecutedBlock,
    ) -> Result<CommitBatch, FinalizeError<R::Error>> {
        let ExecutedBlock {
            block,
            facts,
            outcome,
        } = executed;
        let (id, height) = (outcome.tip.block, outcome.tip.height);
        self.insert_block(id, Arc::new(block), &facts, outcome)?;
        let certificate = unsigned_certificate(height, id, Round::FIRST, Signers::default());
        self.finalize_unchecked(&id, certificate)
    }

    fn block_draft(&self, draft: &ExternalDraft) -> BlockDraft {
        let parent = self.info();
        let certificate = parent.header.is_some().then(|| {
            let signers = draft.parent_signers.clone();
            unsigned_certificate(parent.height, parent.block, draft.parent_round, signers)
        });
        BlockDraft {
            time: draft.time,
            proposer: draft.proposer,
            parent_certificate: certificate,
            evidence: Vec::new(),
            seal: Seal::Empty,
            attestations: None,
        }
    }

    fn start_external(
        &self,
        draft: &ExternalDraft,
    ) -> Result<Execution<'_, LayeredState<'_, R>>, StateError<R::Error>> {
        let (parent, own) = (self.info(), self.block_draft(draft));
        let certificate = own.parent_certificate.as_ref();
        let mut execution =
            self.start_execution(&parent.block, certificate, own.context(parent), own.seal)?;
        for offence in &draft.offences {
            // The engine has limits of its own, so an offence may be invalid here.
            let _ = execution.record_offence(*offence, |_| Ok(()))?;
        }
        Ok(execution)
    }

    /// Adds the results of the external application to a processed block, which must be finalized next.
    pub fn add_app_results(
        &mut self,
        id: &BlockId,
        results: AppResults,
    ) -> Result<(), CheckError<R::Error>> {
        self.recompute_outcomes(id)?;
        let (Some(block), Some(outcome)) = (self.forks.block(id), self.forks.outcome(id)) else {
            return Err(CheckError::UnknownParent { parent: *id });
        };
        let mut effects = outcome.effects.clone();
        effects
            .writes
            .set(StateKey::AppHash, Some(results.app_hash));
        let sets = &*self.rules().validators;
        let advanced = sets.advance(results.validators);
        if advanced != *sets {
            effects.writes.put(StateKey::ValidatorSets, &advanced);
        }
        for receipt in &mut effects.receipts {
            if results.failed.contains(&receipt.transaction) {
                receipt.outcome = failed_outcome(0, ActionError::ApplicationError);
            }
        }
        let outcome = self.compute_outcome(block, effects);
        self.forks.set_outcome(id, outcome);
        Ok(())
    }
}
