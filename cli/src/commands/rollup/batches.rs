//! Proves and submits batches, for the sequencer and for `pyralog rollup settle`.

use pyralog_api::PyralogClient;
use pyralog_genesis::format_time;
use pyralog_primitives::codec::List;
use pyralog_primitives::rollup::RollupAction;
use pyralog_primitives::{BlockCount, SecretKey};
use pyralog_prover::DevCircuit;
use pyralog_rollup::{Mempool, Prover, UnprovedBatch};
use pyralog_terminal::Console;
use pyralog_zk::rollup::{RollupCircuit, RollupSystem};
use serde_json::json;

use super::{Rollup, RollupError, action};
use crate::args::SubmitBatches;
use crate::context::Context;
use crate::error::CliError;
use crate::proving_key::ProvingKey;
use crate::randomness::system_rng;
use crate::sending::{
    Network, SendError, Signer, TransactionRequest, WaitOptions, check_outcome, submit, wait,
};

/// Lifetime of the transaction of a batch.
const VALID_FOR: BlockCount = BlockCount::new(100);

/// Account that proves batches and pays for them.
pub(super) struct BatchSubmitter<'a> {
    rollup: &'a Rollup,
    key: SecretKey,
    prover: Prover,
    console: &'a Console,
}

impl<'a> BatchSubmitter<'a> {
    /// Unlocks the account's key and loads the proving key.
    pub(super) fn new(
        rollup: &'a Rollup,
        args: &SubmitBatches,
        context: &Context<'a>,
    ) -> Result<Self, CliError> {
        let (node, console) = (&rollup.node, context.console);
        Network::of(&node.request(PyralogClient::node_status)?)
            .check_development_keys(node, [&args.from])?;
        let key = Signer::find(&args.from, || context.keyring())?
            .unlock(args.password.password_file.as_ref(), console)?;
        let prover = match rollup.system {
            RollupSystem::Snark => {
                let key = ProvingKey::for_statement(
                    DevCircuit::RollupBatch,
                    &args.proving_key,
                    &rollup.statement,
                )?;
                Prover::Snark(Box::new(key.load(RollupCircuit::sample(), console)?))
            }
            RollupSystem::Stark => Prover::Stark,
        };
        Ok(Self {
            rollup,
            key,
            prover,
            console,
        })
    }

    /// Proves a batch, submits it, and waits until it is final.
    pub(super) fn submit(&self, batch: UnprovedBatch) -> Result<(), CliError> {
        let batch = batch
            .prove(&self.prover, &mut system_rng()?)
            .map_err(RollupError::from)?;
        let (node, index, count) = (&self.rollup.node, batch.index, batch.operations.len());
        let actions = vec![action(&self.rollup.name, RollupAction::SubmitBatch(batch))];
        let request = TransactionRequest {
            sender: self.key.public_key(),
            variable_compute: pyralog_primitives::Compute::new(0),
            actions: List::new(actions).expect("one action is not too many"),
            tip: None,
            effort: None,
            fee_max: None,
            nonce: None,
            valid_for: VALID_FOR,
        };
        let status = node.request(PyralogClient::node_status)?;
        let draft = request.prepare(node, &status, |consent| Ok(self.key.sign(consent)))?;
        let id = submit(node, draft.body.sign(&self.key).map_err(SendError::Sign)?)?.transaction;
        let wanted = WaitOptions {
            provable: false,
            timeout: "1m".parse().expect("it is a duration"),
        };
        check_outcome(id, &wait(node, id, wanted, self.console)?, wanted)?;
        let operations = if count == 1 {
            "operation"
        } else {
            "operations"
        };
        let view = json!({ "batch": index, "operations": count, "transaction": id });
        Ok(self.console.print_line(
            &format!("settled batch {index} with {count} {operations}"),
            &view,
        )?)
    }
}

/// Submits batches until no request is overdue.
pub(super) fn settle(args: &SubmitBatches, context: &Context<'_>) -> Result<(), CliError> {
    let rollup = Rollup::open(&args.rollup, context)?;
    let mut replica = rollup.replicate()?;
    let Some(mut oldest) = replica.pending().front().copied() else {
        context.console.info("no request is pending");
        return Ok(());
    };
    let chain_time = || {
        rollup
            .node
            .request(PyralogClient::node_status)
            .map(|status| status.time)
    };
    if chain_time()? < oldest.deadline {
        return Err(RollupError::NotOverdue(format_time(oldest.deadline)).into());
    }
    let submitter = BatchSubmitter::new(&rollup, args, context)?;
    while chain_time()? >= oldest.deadline {
        let batch = UnprovedBatch::build(&mut replica, &Mempool::default())?;
        let result = submitter.submit(batch.expect("a request is pending"));
        let before = replica.state().batch_count;
        replica.apply(&rollup.fetch_update(replica.state())?)?;
        // A batch fails if that of another account is settled first.
        if replica.state().batch_count == before {
            return result;
        }
        let Some(next) = replica.pending().front() else {
            break;
        };
        oldest = *next;
    }
    Ok(())
}
