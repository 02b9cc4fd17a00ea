//! Compute costs of actions.
//!
//! A unit is about one nanosecond of one core: execution, hashing into the state tree
//! and writing to the store, measured on the benchmark machines. Signatures are not
//! included: they are verified earlier, once and in batches, and the block size limits
//! their number.

use pyralog_primitives::action::Action;
use pyralog_primitives::governance::{GovernanceAction, ProposalContent};
use pyralog_primitives::rollup::{RollupAction, RollupProof};
use pyralog_primitives::storage::StorageAction;
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::zk::ProofWithInputs;
use pyralog_primitives::{Compute, Hash};
use pyralog_zk::groth16::verify_compute;
use pyralog_zk::rollup::{self, RollupSystem};
use pyralog_zk::sealed_bid;
use pyralog_zk::stark::{AirId, OptionsId, air_compute};

/// Cost of reading and writing the sender's account, and of the receipt. Too low: blocks
/// full of cheap actions take longer than the compute limit allows.
const TRANSACTION_COST: u64 = 2_000;
/// Cost of one more account read and written, and one event.
const TRANSFER_COST: u64 = 4_000;
/// Cost of a key read and written, and of its namespace.
const WRITE_COST: u64 = 6_000;
/// Cost of the journal's peaks read and written, and of one row of nodes.
const APPEND_COST: u64 = 8_000;
/// Cost of each byte stored in the state. Too low: filling the disks of all nodes is
/// cheap. Too high: storing documents is expensive.
const STORED_BYTE_COST: u64 = 20;
/// Cost of a staking or governance action, and of evidence. Such an action verifies up to two
/// signatures, and changes a record for each delegation of the sender or for each open proposal.
const MEMBERSHIP_COST: u64 = 400_000;
/// Cost of checking the key and the signature of a validator in a forged certificate, and of slashing it.
const ATTACKER_COST: u64 = 150_000;
/// Cost of a proof in a batch, of two leaves of the note tree, and of the new state. Too low: blocks
/// of shielded actions that a validator has not seen take longer than the compute limit allows.
const SHIELDED_COST: u64 = 1_200_000;
/// Cost of validating the largest verifying key, and of preparing it.
const VERIFYING_KEY_COST: u64 = 6_000_000;
/// Cost of hashing an empty account tree, or of validating the key of a rollup account.
const ROLLUP_REGISTRATION_COST: u64 = 2_000_000;
/// Cost of an operation of a rollup: its signature or its Poseidon hash, its accounts, and its storage.
const ROLLUP_OPERATION_COST: u64 = 150_000;
/// Cost of hashing a byte of a storage response.
const HASHED_BYTE_COST: u64 = 4;

/// Base cost of a transaction, before its first action.
pub const TRANSACTION_COMPUTE: Compute = Compute::new(TRANSACTION_COST);

/// Returns the cost of an action that is known before execution. Only SQL commands cost more.
pub fn action_compute(action: &Action) -> Compute {
    let stored = |bytes: usize| STORED_BYTE_COST * bytes as u64;
    Compute::new(match action {
        Action::Transfer { .. } => TRANSFER_COST,
        Action::Put { key, value, .. } => WRITE_COST + stored(key.len() + value.len()),
        Action::Append { entry, .. } => APPEND_COST + stored(entry.len()),
        Action::Extend { entries, .. } => APPEND_COST + stored(entries.root_count() * Hash::BYTES),
        Action::Delete { .. }
        | Action::Notarize { .. }
        | Action::OpenJournal { .. }
        | Action::SetKeeper { .. } => WRITE_COST,
        Action::Shielded(_) => SHIELDED_COST,
        Action::VerifyProof { proof, .. } | Action::AppendBatch { proof, .. } => {
            WRITE_COST + proof_compute(proof).get()
        }
        Action::Rollup { action, .. } => match &**action {
            RollupAction::Create { .. } | RollupAction::Register { .. } => ROLLUP_REGISTRATION_COST,
            RollupAction::Deposit { .. } | RollupAction::ForceWithdrawal => 3 * WRITE_COST,
            RollupAction::SubmitBatch(batch) => match batch.proof {
                RollupProof::Snark(_) => batch_cost(RollupSystem::Snark, batch.operations.len()),
                RollupProof::Stark { .. } => {
                    batch_cost(RollupSystem::Stark, batch.operations.len())
                }
            },
        },
        Action::Auction { action, .. } if action.has_proof() => {
            3 * WRITE_COST + verify_compute(sealed_bid::INPUT_COUNT).get()
        }
        Action::Auction { .. } => 3 * WRITE_COST,
        Action::Storage { action, .. } => match &**action {
            StorageAction::Challenge { .. } => APPEND_COST,
            StorageAction::Respond { openings, .. } => {
                let bytes = openings.iter().map(|opening| {
                    opening.entry.len() + (2 + opening.proof.path.len()) * 2 * Hash::BYTES
                });
                APPEND_COST + HASHED_BYTE_COST * bytes.sum::<usize>() as u64
            }
        },
        Action::Governance(GovernanceAction::SubmitProposal { content, .. })
            if matches!(**content, ProposalContent::RegisterStatement { .. }) =>
        {
            MEMBERSHIP_COST + VERIFYING_KEY_COST
        }
        Action::Staking(_) | Action::Governance(_) | Action::ReportEvidence { .. } => {
            MEMBERSHIP_COST
        }
        Action::ReportLightClientAttack { evidence } => {
            MEMBERSHIP_COST + ATTACKER_COST * evidence.validators.len() as u64
        }
        Action::Abci { transaction } => WRITE_COST + stored(transaction.len()),
        Action::Sql { command, .. } => WRITE_COST + stored(command.len()),
    })
}

fn batch_cost(system: RollupSystem, operation_count: usize) -> u64 {
    let (proof, operation_count) = match system {
        // The verifier also hashes the padding.
        RollupSystem::Snark => (verify_compute(rollup::INPUT_COUNT), system.batch_capacity()),
        RollupSystem::Stark => (
            air_compute(AirId::RollupBatch, OptionsId::Standard),
            operation_count,
        ),
    };
    proof.get() + ROLLUP_OPERATION_COST * operation_count as u64
}

/// Returns the cost of a transaction with a full batch of a rollup.
pub(crate) fn full_batch_compute(system: RollupSystem) -> Compute {
    Compute::new(TRANSACTION_COST + batch_cost(system, system.batch_capacity()))
}

fn proof_compute(proof: &ProofWithInputs) -> Compute {
    match proof {
        ProofWithInputs::Groth16 { inputs, .. } => verify_compute(inputs.len()),
        // The most expensive AIR, because the cost must not depend on the registry.
        ProofWithInputs::Stark { .. } => air_compute(AirId::AppendBatch, OptionsId::Standard),
    }
}

/// Returns the lowest `compute_max` of a valid transaction. A shielded one must not run out of
/// compute, because its notes pay the fee only if it succeeds.
pub(crate) fn compute_min(body: &TransactionBody) -> Compute {
    match body.shielded_action() {
        Some(_) => Compute::new(TRANSACTION_COST + SHIELDED_COST),
        None => TRANSACTION_COMPUTE,
    }
}

/// Returns the cost of a transaction with these actions that is known before execution.
pub fn transaction_compute<'a>(actions: impl IntoIterator<Item = &'a Action>) -> Compute {
    let actions = actions
        .into_iter()
        .map(|action| action_compute(action).get());
    Compute::new(TRANSACTION_COST + actions.sum::<u64>())
}
