//! Interface between the consensus engine and the application.
//!
//! It follows ABCI 2.0, so the ledger can run under an unmodified `CometBFT`, and another
//! application can run under our consensus engines:
//!
//! | ABCI 2.0 | here |
//! |---|---|
//! | `Info` | [`Application::info`] |
//! | `InitChain` | [`crate::genesis_state`], and [`crate::Tip::genesis`] for the constructor |
//! | `CheckTx` | [`Application::check_transaction`] |
//! | `PrepareProposal` | [`Application::prepare_proposal`] |
//! | `ProcessProposal` | [`Application::process_proposal`] |
//! | `FinalizeBlock` | [`Application::finalize_block`] |
//! | `Commit` | [`Application::commit`] |
//! | `Query` | [`Application::query`] |
//!
//! There are two differences. Blocks form a tree: a proposal names its parent, which need
//! not be final. Finalization and commit are separate steps, because the caller makes
//! blocks durable while the next ones are executed.

use std::sync::Arc;

use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::write_set::{CommitBatch, StateValue};
use pyralog_primitives::{BlockId, Height, SignedTransactionId};

use crate::invalid_block::CheckError;
use crate::ledger::FinalizeError;
use crate::proposal::{Proposal, SimulateError, Simulation};
use crate::rules::BlockDraft;
use crate::selection::TransactionSource;
use crate::tip::Tip;

/// Reports whether a transaction's form and signature are already verified.
pub type IsChecked<'a> = &'a dyn Fn(&SignedTransactionId) -> bool;

/// Replicated application: executes blocks and serves queries.
pub trait Application {
    /// Error when the durable state cannot be read.
    type Error: std::error::Error;

    /// Returns the last final block and the state after it.
    fn info(&self) -> &Tip;

    /// Simulates a transaction, signed or unsigned, in a block on `parent`. Changes
    /// nothing.
    fn check_transaction(
        &mut self,
        parent: &BlockId,
        body: &TransactionBody,
    ) -> Result<Simulation, SimulateError<Self::Error>>;

    /// Builds a block on `parent` from the valid transactions, in the order given. The
    /// caller must have verified their form and signatures.
    fn prepare_proposal(
        &mut self,
        parent: &BlockId,
        draft: BlockDraft,
        transactions: &mut dyn TransactionSource,
    ) -> Result<Proposal, CheckError<Self::Error>>;

    /// Validates and executes a block, and adds it to the fork tree. Verifies the
    /// transactions that are not yet verified.
    fn process_proposal(
        &mut self,
        block: Arc<Block>,
        is_checked: IsChecked<'_>,
    ) -> Result<BlockId, CheckError<Self::Error>>;

    /// Finalizes a processed block that is a child of the last final block. Returns the
    /// batch to write to the store. The ledger serves these changes from memory until
    /// [`Self::commit`] reports them as durable.
    fn finalize_block(
        &mut self,
        id: &BlockId,
        certificate: Certificate,
    ) -> Result<CommitBatch, FinalizeError<Self::Error>>;

    /// Reports that final blocks up to this height are durable.
    fn commit(&mut self, durable: Height);

    /// Returns the value of a key after a block: the last final block or one above it.
    fn query(
        &mut self,
        block: &BlockId,
        key: &StateKey,
    ) -> Result<Option<StateValue>, CheckError<Self::Error>>;
}
