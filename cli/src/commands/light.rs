//! `pyralog light sync`, `trust-anchor` and `report`.

use std::collections::BTreeSet;
use std::path::Path;

use pyralog_api::PyralogClient;
use pyralog_genesis::format_time;
use pyralog_light::{Divergence, TrustedState};
use pyralog_primitives::PublicKey;
use pyralog_primitives::action::Action;
use pyralog_primitives::finality::FinalityRule;
use pyralog_terminal::{format_table, genesis};
use serde_json::json;

use super::json_file;
use super::transactions::{send_each, simulated_failure};
use crate::args::{LightArgs, SendOptions};
use crate::context::Context;
use crate::error::CliError;
use pyralog_sdk::verifying::state_at;
use pyralog_terminal::trust::{SyncOptions, TrustOptions};

pub(super) fn sync(args: &LightArgs<SyncOptions>, context: &Context<'_>) -> Result<(), CliError> {
    let genesis = genesis::read(&args.genesis, context.console)?;
    let mut verifier = args
        .options
        .open(genesis, context.node()?, &context.home()?)?;
    let block = verifier.sync()?;
    args.options.warn_unconfirmed(&verifier, context.console);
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

pub(super) fn print_trust_anchor(
    args: &LightArgs<TrustOptions>,
    context: &Context<'_>,
) -> Result<(), CliError> {
    let genesis = genesis::read(&args.genesis, context.console)?;
    let settings = args.options.settings();
    let trusted = match settings.checkpoint {
        Some(checkpoint) => state_at(checkpoint, &genesis, &context.node()?)?,
        None => TrustedState::from_genesis(&genesis),
    };
    let anchor = json!({ "trusted": trusted, "options": settings.options(&genesis)? });
    Ok(context.console.print(&format!("{anchor:#}\n"), &anchor)?)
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
        return Err(CliError::NothingToReport);
    }
    context
        .console
        .info(format_args!("reporting {} validators", accused.len()));
    send_each(reports, sending, context)
}
