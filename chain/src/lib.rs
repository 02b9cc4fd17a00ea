//! Block execution, fork choice state and mempool.
//!
//! The ledger executes transactions on a read-only state and returns the changes. Nothing
//! here does IO, reads a clock or draws randomness: time, height and state are inputs,
//! write sets and receipts are outputs.

pub mod abci;
mod action;
mod action_error;
mod application;
pub mod auction;
mod body;
mod compute;
mod config;
mod consensus_schedule;
mod deposit;
mod events;
mod evidence;
mod execute;
pub mod fees;
mod fork_tree;
mod history;
mod invalid_block;
mod invalid_transaction;
mod ledger;
pub mod membership;
pub mod mempool;
mod missed_blocks;
mod overlay;
mod proofs;
mod proposal;
pub mod rollup;
mod rules;
mod selection;
pub mod shielded;
mod sql;
mod statements;
pub mod storage;
mod tip;
pub mod verified_log;
mod versions;
mod write_size;

pub use action_error::ActionError;
pub use application::{Application, IsChecked};
pub use body::FullBlock;
pub use compute::{TRANSACTION_COMPUTE, action_compute, transaction_compute};
pub use config::{ChainConfig, ValidatorSets};
pub use consensus_schedule::{ConsensusChange, ConsensusSchedule};
pub use evidence::{EvidenceWindow, OverdueElection};
pub use execute::{BlockContext, ExecutableTransaction, ExecuteError, Execution, ExecutionOutput};
pub use fork_tree::{ForkCounts, ForkTreeFull, LayeredState, NOT_DURABLE_COUNT_MAX, memory_min};
pub use history::JAILINGS;
pub use invalid_block::{CheckError, InvalidBlock, InvalidEvidence};
pub use invalid_transaction::InvalidTransaction;
pub use ledger::{FinalizeError, Ledger};
pub use overlay::{StateError, StateReader};
pub use proofs::{
    ProvableState, ProveError, prove_event, prove_receipt, prove_transaction, prove_validators,
};
pub use proposal::{Proposal, SimulateError, Simulation, Simulator};
pub use rules::{BlockDraft, Rules};
pub use selection::{CanInclude, PendingTransactions, Selector, TransactionSource};
pub use statements::{RegisteredStatement, StatementIds, StatementRegistry};
pub use tip::{Tip, genesis_state};
pub use write_size::BLOCK_WRITE_BYTES_MAX;
