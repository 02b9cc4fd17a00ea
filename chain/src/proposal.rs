//! Builds blocks and simulates transactions.

use std::sync::Arc;

use pyralog_primitives::block::{BLOCK_EVIDENCE_COUNT_MAX, Block, Seal, evidence_root, tx_root};
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::{Address, Amount, BlockId, Height, Signature, TimestampMs, TransactionId};

use crate::execute::{BlockContext, ExecutableTransaction, ExecuteError, Execution};
use crate::invalid_block::{CheckError, InvalidBlock};
use crate::invalid_transaction::InvalidTransaction;
use crate::ledger::{Ledger, TransactionMetadata};
use crate::overlay::{StateError, StateReader};
use crate::rules::{BlockDraft, BodyRoots, Rules, height_after, time_after};
use crate::selection::{Selection, Selector, TransactionSource, fill_block};

/// Block built by this node. It is already in the fork tree, unless it needs a seal.
#[derive(Clone, Debug)]
pub struct Proposal {
    /// Id of the block.
    pub id: BlockId,
    /// The block.
    pub block: Arc<Block>,
    /// Transactions that were not included, with the reasons.
    pub skipped: Vec<(TransactionId, InvalidTransaction)>,
}

/// Result of simulating a transaction in the next block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Simulation {
    /// Receipt that the transaction would get.
    pub receipt: Receipt,
    /// Price of a byte and of a unit of compute in that block.
    pub base_fee: Amount,
    /// Deposits that the transaction would pay, after its refunds.
    pub deposit: Amount,
    /// Deposits that it would get back, after its payments.
    pub refund: Amount,
}

impl<R: StateReader> Ledger<R> {
    /// Starts to select transactions for a block on the last final one.
    pub fn selector(&self) -> Result<Selector<'_, R>, StateError<R::Error>> {
        let tip = self.forks.last_final();
        let context = BlockContext {
            height: height_after(tip.height),
            time: time_after(tip.time),
            // Only the start and the end of a block use it.
            proposer: Address::new([0; Address::BYTES]),
        };
        let execution = Execution::new(
            self.forks.state(&tip.block, self.durable()),
            &tip.rules,
            context,
        )?;
        Ok(Selector {
            execution,
            selection: Selection::default(),
        })
    }

    pub(crate) fn build_block(
        &mut self,
        parent: &BlockId,
        draft: BlockDraft,
        transactions: &mut dyn TransactionSource,
    ) -> Result<Proposal, CheckError<R::Error>> {
        let context = draft.context(self.tip(parent)?);
        let mut candidates = draft.evidence.clone();
        candidates.sort_by_cached_key(Canonical::encode);
        // The certificate is verified later: if it is invalid, the whole block is
        // discarded.
        let certificate = draft.parent_certificate.as_ref();
        let mut execution = self.start_execution(parent, certificate, context, draft.seal)?;
        execution.record_attestations(draft.attestations.as_deref())?;
        let mut evidence = Vec::new();
        for candidate in candidates {
            if evidence.len() < BLOCK_EVIDENCE_COUNT_MAX
                && execution.record_evidence(&candidate)?.is_ok()
            {
                evidence.push(candidate);
            }
        }
        let Selection {
            taken,
            facts,
            left_out,
            ..
        } = fill_block(&mut execution, transactions)?;
        let effects = execution.finish()?;
        let block = self.assemble(parent, draft, taken, &facts, evidence);
        self.check_built_block(parent, &block, &facts)?;
        let (id, block) = (block.id(), Arc::new(block));
        // A nonce or a signature will change the id.
        if block.header.seal == Seal::Empty {
            let outcome = self.compute_outcome(&block, effects);
            self.insert_block(id, Arc::clone(&block), &facts, outcome)?;
        }
        Ok(Proposal {
            id,
            block,
            skipped: left_out,
        })
    }

    /// Validates a block built by this node with the rules for blocks of other proposers.
    fn check_built_block(
        &self,
        parent: &BlockId,
        block: &Block,
        facts: &[TransactionMetadata],
    ) -> Result<(), InvalidBlock> {
        let parent = self.known_tip(parent);
        parent.rules.check_header(&block.header, parent)?;
        block.check_body_with_ids(facts.iter().map(|facts| facts.signed_id))?;
        parent.rules.check_attestations(block)?;
        parent.rules.check_parent_certificate(block, parent)
    }

    pub(crate) fn assemble(
        &self,
        parent: &BlockId,
        draft: BlockDraft,
        transactions: Vec<Transaction>,
        facts: &[TransactionMetadata],
        evidence: Vec<Evidence>,
    ) -> Block {
        let roots = BodyRoots {
            transactions: tx_root(facts.iter().map(|facts| facts.signed_id)),
            evidence: evidence_root(&evidence),
        };
        let parent = self.known_tip(parent);
        let header = parent.rules.build_header(parent, &draft, roots);
        Block {
            header,
            transactions: List::new(transactions).expect("no more were taken"),
            evidence: List::new(evidence).expect("no more were taken"),
            parent_certificate: draft.parent_certificate,
            attestations: draft.attestations,
        }
    }

    pub(crate) fn simulate(
        &mut self,
        parent: &BlockId,
        body: &TransactionBody,
    ) -> Result<Simulation, SimulateError<R::Error>> {
        let tip = self.tip(parent)?;
        let trial = Simulator {
            rules: tip.rules.clone(),
            height: tip.height,
            time: tip.time,
        };
        trial.simulate(self.forks.state(parent, self.durable()), body)
    }
}

/// Simulates transactions on the state after a block, without a ledger.
#[derive(Clone, Debug)]
pub struct Simulator {
    /// Parameters and validators after the block.
    pub rules: Rules,
    /// Height of the block.
    pub height: Height,
    /// Timestamp of the block.
    pub time: TimestampMs,
}

impl Simulator {
    /// Simulates a transaction, signed or unsigned, as the only one in the next block.
    /// Uses the same code as block execution.
    pub fn simulate<R: StateReader>(
        &self,
        state: R,
        body: &TransactionBody,
    ) -> Result<Simulation, SimulateError<R::Error>> {
        let context = BlockContext {
            height: height_after(self.height),
            time: time_after(self.time),
            proposer: body.sender.address(),
        };
        let execution = Execution::new(state, &self.rules, context);
        let mut execution = execution.map_err(CheckError::State)?;
        let base_fee = execution.base_fee();
        let signed = Transaction {
            body: body.clone(),
            signature: Signature::new([0; Signature::BYTES]),
        };
        signed
            .check_fields(self.rules.genesis)
            .map_err(InvalidTransaction::from)?;
        let candidate = ExecutableTransaction {
            body,
            id: body.id(),
            bytes: signed.encoded_bytes(),
        };
        let before = execution.deposits().map_err(CheckError::State)?.get();
        execution.apply(candidate).map_err(|error| match error {
            ExecuteError::Invalid(reason) => SimulateError::Invalid(reason),
            ExecuteError::State(error) => SimulateError::State(error.into()),
        })?;
        let after = execution.deposits().map_err(CheckError::State)?.get();
        let receipt = execution.into_last_receipt();
        let receipt = receipt.expect("the transaction has just left it");
        Ok(Simulation {
            receipt,
            base_fee,
            deposit: Amount::new(after.saturating_sub(before)),
            refund: Amount::new(before.saturating_sub(after)),
        })
    }
}

/// Reason why a transaction was not simulated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SimulateError<E> {
    /// The transaction is invalid in the next block.
    #[error(transparent)]
    Invalid(#[from] InvalidTransaction),
    /// The parent is unknown, or the state cannot be read.
    #[error(transparent)]
    State(#[from] CheckError<E>),
}
