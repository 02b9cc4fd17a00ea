//! `pyralog light sync`, `serve`, `trust-anchor` and `report`: the light client of `pyralog-light`, over JSON-RPC.

mod provider;
mod rpc_proxy;
mod sql_proxy;
mod verifier;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use pyralog_api::PyralogClient;
use pyralog_genesis::{format_period, format_time};
use pyralog_light::{Divergence, LightError, TrustedState};
use pyralog_primitives::action::Action;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::{DurationMs, Height, PublicKey, TimestampMs};
use pyralog_terminal::{format_table, genesis};
use serde_json::json;
use tokio::runtime;

pub(super) use self::verifier::Verifier;
use self::verifier::{options, state_at};
use super::json_file;
use super::serve::stop_signal;
use super::transactions::{send_each, simulated_failure};
use crate::args::{SendOptions, ServeLight, SyncOptions, TrustOptions};
use crate::context::Context;
use crate::error::CliError;

/// Reason why the light client does not trust a response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LightClientError {
    #[error(transparent)]
    Light(#[from] LightError),
    #[error(
        "attack detected: two nodes have proved conflicting headers. Report the evidence to both with `pyralog light \
         report {file}`; then delete that file, and start from a checkpoint that you trust",
        file = .0.display()
    )]
    Attack(PathBuf),
    #[error("--trusting-period exceeds that of the network, beyond which validators can lie without a penalty; pass {} or less", format_period(*.0))]
    TrustTooLong(DurationMs),
    #[error(
        "the latest header of the node, height {height}, is from {}, which is more than {} ago; the node is behind or \
         withholds blocks. Use another node, or raise --max-age",
        format_time(*time), format_period(*age_max)
    )]
    Stale {
        height: Height,
        time: TimestampMs,
        age_max: DurationMs,
    },
    #[error("the node has returned {0}; use another node")]
    WrongResponse(&'static str),
    #[error(
        "the chain of this node accepts none of the evidence; it is reported already, has expired, or proves no offence"
    )]
    NothingToReport,
}

pub(super) fn sync(args: &SyncOptions, context: &Context<'_>) -> Result<(), CliError> {
    let mut verifier = Verifier::open(args, context)?;
    let block = verifier.sync()?;
    warn_unconfirmed(args, &verifier, context);
    let state = TrustedState::after(&block);
    let checkpoint = state.checkpoint().to_string();
    let text = format_table(&[
        ("height", &state.height),
        ("time", &format_time(state.time)),
        ("validators", &state.next_validators.count()),
        ("checkpoint", &checkpoint),
    ]);
    Ok(context.console.print(
        &text,
        &json!({ "trusted": state, "checkpoint": checkpoint }),
    )?)
}

pub(super) fn warn_unconfirmed(args: &SyncOptions, verifier: &Verifier, context: &Context<'_>) {
    for (witness, result) in args.witnesses.iter().zip(verifier.confirmations()) {
        if let Err(error) = result {
            context.console.warn(format_args!(
                "the witness {witness} has not confirmed the header: {error}"
            ));
        }
    }
}

pub(super) fn print_trust_anchor(
    args: &TrustOptions,
    context: &Context<'_>,
) -> Result<(), CliError> {
    let genesis = genesis::read(&args.genesis, context.console)?;
    let trusted = match args.checkpoint {
        Some(checkpoint) => state_at(checkpoint, &genesis, &context.node()?)?,
        None => TrustedState::from_genesis(&genesis),
    };
    let anchor = json!({ "trusted": trusted, "options": options(args, &genesis)? });
    Ok(context.console.print(&format!("{anchor:#}\n"), &anchor)?)
}

pub(super) fn serve(args: &ServeLight, context: &Context<'_>) -> Result<(), CliError> {
    let mut verifier = Verifier::open(&args.sync, context)?;
    let height = verifier.sync()?.header.height;
    warn_unconfirmed(&args.sync, &verifier, context);
    let dir = verifier.dir().to_owned();
    // Dropped outside of the runtime, because its node clients have runtimes of their own.
    let verifier = Arc::new(Mutex::new(verifier));
    let tables = sql_proxy::open(args, &dir, &verifier, context)?;
    let runtime = runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(CliError::Runtime)?;
    let methods = rpc_proxy::methods(&verifier, context.node()?);
    let served = runtime.block_on(async {
        let stop = stop_signal()?;
        let (address, server) = rpc_proxy::start(args.listen, methods.clone()).await?;
        context.console.info(format_args!(
            "verified height {height}; serving JSON-RPC at http://{address}"
        ));
        match tables {
            Some(database) => {
                sql_proxy::serve(args.sql_listen, database, &dir, stop, context.console).await?;
            }
            None => stop.await,
        }
        // Fails only if the server has stopped already.
        let _ = server.stop();
        Ok(())
    });
    runtime.shutdown_background();
    served
}

pub(super) fn report(
    file: &Path,
    sending: &SendOptions,
    context: &Context<'_>,
) -> Result<(), CliError> {
    let Divergence {
        against_primary,
        against_witness,
    } = json_file::read(file, "pyralog light sync", context.console)?;
    let (mut accused, mut reports) = (BTreeSet::new(), Vec::new());
    let status = context.node()?.request(PyralogClient::node_status)?;
    for action in against_primary.into_iter().chain(against_witness) {
        // A file from someone else must not make the user sign other actions.
        let validators = match &action {
            Action::ReportEvidence { evidence } => vec![evidence.accused()],
            Action::ReportLightClientAttack { evidence } => evidence
                .verify(status.genesis, FinalityRule::Majority, status.height)
                .iter()
                .flatten()
                .map(PublicKey::address)
                .collect(),
            _ => continue,
        };
        if validators
            .iter()
            .all(|validator| accused.contains(validator))
        {
            continue;
        }
        match simulated_failure(&action, &status, sending, context)?.as_deref() {
            None => reports.push(action),
            Some("duplicate_evidence") => {}
            // Later evidence against the same validators may still succeed.
            Some(_) => continue,
        }
        accused.extend(validators);
    }
    if reports.is_empty() {
        return Err(LightClientError::NothingToReport.into());
    }
    context
        .console
        .info(format_args!("reporting {} validators", accused.len()));
    send_each(reports, sending, context)
}
