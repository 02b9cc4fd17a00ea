//! `pyralog zk rollup settle`: proves and submits batches without the sequencer.

use pyralog_api::PyralogClient;
use pyralog_genesis::format_time;
use pyralog_rollup::{Mempool, UnprovedBatch};
use pyralog_sdk::rollup::{BatchSubmitter, Rollup};

use super::RollupError;
use crate::args::SubmitBatches;
use crate::context::Context;
use crate::error::CliError;
use crate::sending::{Network, Signer};

/// Submits batches until no request is overdue.
pub(super) fn settle(args: &SubmitBatches, context: &Context<'_>) -> Result<(), CliError> {
    let rollup = Rollup::open(context.node()?, &args.rollup)?;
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
    let (node, console) = (&rollup.node, context.console);
    Network::of(&node.request(PyralogClient::node_status)?)
        .check_development_keys(node, [&args.from])?;
    let key = Signer::find(&args.from, || context.keyring())?
        .unlock(args.password.password_file.as_ref(), console)?;
    let zkey = args.proving_key.proving_key.as_deref();
    let submitter = console.with_timer("loading the proving key", || {
        BatchSubmitter::new(&rollup, key, zkey)
    })?;
    while chain_time()? >= oldest.deadline {
        let batch = UnprovedBatch::build(&mut replica, &Mempool::default())?;
        let result = submitter.submit(batch.expect("a request is pending"));
        if let Ok(settled) = &result {
            console.print_line(&settled.to_string(), settled)?;
        }
        let before = replica.state().batch_count;
        replica.apply(&rollup.fetch_update(replica.state())?)?;
        // A batch fails if that of another account is settled first.
        if replica.state().batch_count == before {
            return Ok(result.map(drop)?);
        }
        let Some(next) = replica.pending().front() else {
            break;
        };
        oldest = *next;
    }
    Ok(())
}
