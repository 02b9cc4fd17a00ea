//! Compute costs of actions.
//!
//! A unit is about one nanosecond of one core: execution, hashing into the state tree
//! and writing to the store, measured on the benchmark machines. Signatures are not
//! included: they are verified earlier, once and in batches, and the block size limits
//! their number.

use pyralog_primitives::action::Action;
use pyralog_primitives::governance::{GovernanceAction, ProposalContent};
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::zk::ProofWithInputs;
use pyralog_primitives::{Compute, Hash};
use pyralog_zk::groth16::verify_compute;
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
/// Cost of a proof in a batch, of two leaves of the note tree, and of the new state. Too low: blocks
/// of shielded actions that a validator has not seen take longer than the compute limit allows.
const SHIELDED_COST: u64 = 1_200_000;
/// Cost of validating the largest verifying key, and of preparing it.
const VERIFYING_KEY_COST: u64 = 6_000_000;

/// Base cost of a transaction, before its first action.
pub const TRANSACTION_COMPUTE: Compute = Compute::new(TRANSACTION_COST);

/// Returns the cost of an action. It is known before execution.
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
        Action::VerifyProof { proof, .. } => WRITE_COST + proof_compute(proof).get(),
        Action::Governance(GovernanceAction::SubmitProposal { content, .. })
            if matches!(**content, ProposalContent::RegisterStatement { .. }) =>
        {
            MEMBERSHIP_COST + VERIFYING_KEY_COST
        }
        Action::Staking(_) | Action::Governance(_) | Action::ReportEvidence { .. } => {
            MEMBERSHIP_COST
        }
    })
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

/// Returns the cost of a transaction with these actions. It is known before execution.
pub fn transaction_compute<'a>(actions: impl IntoIterator<Item = &'a Action>) -> Compute {
    let actions = actions
        .into_iter()
        .map(|action| action_compute(action).get());
    Compute::new(TRANSACTION_COST + actions.sum::<u64>())
}
