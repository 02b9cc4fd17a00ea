//! `pyralog status`, `pyralog wait-api`: shows the status of a node, or waits for its
//! API.

use std::time::{Duration, Instant};

use pyralog_api::{NodeStatus, PyralogClient};
use pyralog_genesis::format_time;

use crate::args::WaitApi;
use crate::context::Context;
use crate::describe::sanitize;
use crate::error::CliError;
use crate::node::{NodeClient, REQUEST_TIMEOUT};
use pyralog_terminal::format_table;

/// Interval between requests to a node that does not respond yet.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) fn show(context: &Context<'_>) -> Result<(), CliError> {
    let node = context.node()?;
    let status = node.request(PyralogClient::node_status)?;
    Ok(context
        .console
        .print(&status_text(&node, &status), &status)?)
}

pub(super) fn wait(args: &WaitApi, context: &Context<'_>) -> Result<(), CliError> {
    let (node, status) = poll(args, context)?;
    Ok(context
        .console
        .print(&status_text(&node, &status), &status)?)
}

/// Sends requests until the node responds or the timeout expires. Selects the node again
/// for each request, because a starting node only then writes its URL.
fn poll(args: &WaitApi, context: &Context<'_>) -> Result<(NodeClient, NodeStatus), CliError> {
    let (begun, max) = (Instant::now(), args.timeout);
    loop {
        if let Some(path) = context.missing_endpoint_file() {
            // Another node may respond at the default URL.
            if begun.elapsed() + POLL_INTERVAL > max.get() {
                return Err(CliError::NoEndpointFile { path });
            }
            std::thread::sleep(POLL_INTERVAL);
            continue;
        }
        let node = context.node()?;
        let left = max.get().saturating_sub(begun.elapsed());
        // The last request needs some time too.
        let limit = left.clamp(POLL_INTERVAL, REQUEST_TIMEOUT);
        let answer = node.request_with_timeout(limit, PyralogClient::node_status, || ());
        let worth_waiting = matches!(&answer, Err(problem) if problem.is_retryable());
        if !worth_waiting || begun.elapsed() + POLL_INTERVAL > max.get() {
            context.console.clear_progress();
            return Ok((node, answer?));
        }
        let seconds = begun.elapsed().as_secs();
        let progress = format_args!("waiting for {}: {seconds}s of {max}", node.url());
        context.console.progress(progress);
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn status_text(node: &NodeClient, status: &NodeStatus) -> String {
    let validator = match &status.validator {
        Some(address) => address.to_string(),
        None => "none".to_owned(),
    };
    let state = if status.syncing {
        "catching up"
    } else {
        "in sync"
    };
    let height = match status.head_height.since(status.height) {
        Some(count) if count.get() > 0 => {
            format!("{}; blocks that are not final yet: {count}", status.height)
        }
        _ => status.height.to_string(),
    };
    format_table(&[
        ("node", node.url()),
        ("version", &sanitize(&status.version)),
        ("chain id", &sanitize(&status.chain_id)),
        ("genesis", &status.genesis),
        ("consensus", &sanitize(&status.consensus)),
        ("final when", &sanitize(&status.finality)),
        ("state", &state),
        ("peers", &status.peers),
        ("height", &height),
        ("block", &status.block),
        ("time", &format_time(status.time)),
        ("state root", &status.state_root),
        ("oldest", &status.oldest),
        ("pending", &status.pending),
        ("base fee", &format_args!("{} tokens", status.base_fee)),
        ("validator", &validator),
    ])
}
