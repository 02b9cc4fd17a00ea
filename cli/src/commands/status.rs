//! `pyralog node status`, `pyralog node wait`: shows the status of a node, or waits for its
//! API.

use std::time::{Duration, Instant};

use pyralog_api::{NodeStatus, PyralogClient};
use pyralog_client::{Client, ClientError, TlsMode};
use pyralog_genesis::format_time;

use crate::args::WaitForNode;
use crate::context::Context;
use crate::describe::sanitize;
use crate::error::CliError;
use pyralog_sdk::{NodeClient, REQUEST_TIMEOUT};
use pyralog_terminal::format_table;

/// Interval between requests to a node that does not respond yet.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// SQLSTATE of a member that has no leader yet.
const CANNOT_CONNECT_NOW: &str = "57P03";

pub(super) fn show(context: &Context<'_>) -> Result<(), CliError> {
    let node = context.node()?;
    let status = node.request(PyralogClient::node_status)?;
    Ok(context
        .console
        .print(&status_text(&node, &status), &status)?)
}

pub(super) fn wait(args: &WaitForNode, context: &Context<'_>) -> Result<(), CliError> {
    if args.sql {
        return wait_for_database(args, context);
    }
    let (node, status) = poll(args, context)?;
    Ok(context
        .console
        .print(&status_text(&node, &status), &status)?)
}

/// Connects until the database responds or the timeout expires. A refused password is a response.
fn wait_for_database(args: &WaitForNode, context: &Context<'_>) -> Result<(), CliError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(CliError::Runtime)?;
    let begun = Instant::now();
    loop {
        // Another database may respond at the default address.
        if let Some(path) = context.missing_sql_endpoint_file() {
            if begun.elapsed() + POLL_INTERVAL > args.timeout.get() {
                return Err(CliError::NoEndpointFile { path });
            }
            std::thread::sleep(POLL_INTERVAL);
            continue;
        }
        let mut url = context.sql_server()?;
        // Nothing is sent that the server could not see anyway, so its certificate does not matter.
        (url.password, url.tls, url.root_certificates) = (None, Some(TlsMode::Prefer), None);
        let (endpoint, left) = (
            url.into(),
            args.timeout
                .get()
                .saturating_sub(begun.elapsed())
                .max(POLL_INTERVAL),
        );
        let connected = runtime
            .block_on(async { tokio::time::timeout(left, Client::connect(&endpoint, &[])).await });
        let error = match connected {
            Err(elapsed) => ClientError::Connect {
                url: endpoint.url.to_string(),
                source: elapsed.into(),
            },
            Ok(Err(error @ (ClientError::Connect { .. } | ClientError::ConnectionLost { .. }))) => {
                error
            }
            Ok(Err(ClientError::LoginRefused { url, message, code }))
                if code == CANNOT_CONNECT_NOW =>
            {
                ClientError::LoginRefused { url, message, code }
            }
            Ok(_) => {
                let url = endpoint.url.to_string();
                return Ok(context.console.print(
                    &format_table(&[("database", &url)]),
                    &serde_json::json!({ "database": url }),
                )?);
            }
        };
        if begun.elapsed() + POLL_INTERVAL > args.timeout.get() {
            return Err(error.into());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

pub(super) fn list_snapshots(context: &Context<'_>) -> Result<(), CliError> {
    let snapshots = context.node()?.request(PyralogClient::snapshots)?;
    if snapshots.is_empty() {
        context
            .console
            .info("the node has no snapshots; see the setting store.snapshot_interval");
    }
    let lines = snapshots
        .iter()
        .map(|snapshot| format!("height {}: {} bytes", snapshot.height, snapshot.size.get()));
    Ok(context
        .console
        .print(&lines.collect::<Vec<_>>().join("\n"), &snapshots)?)
}

/// Sends requests until the node responds or the timeout expires. Selects the node again
/// for each request, because a starting node only then writes its URL.
fn poll(args: &WaitForNode, context: &Context<'_>) -> Result<(NodeClient, NodeStatus), CliError> {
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
    let state = match &status.stall {
        Some(stall) => format!("stalled: {}", sanitize(&stall.to_string())),
        None if status.syncing => "catching up".to_owned(),
        None => "in sync".to_owned(),
    };
    let height = match status.head_height.since(status.height) {
        Some(count) if count.get() > 0 => {
            format!("{}; blocks that are not final yet: {count}", status.height)
        }
        _ => status.height.to_string(),
    };
    let checkpoint = match status.height.get() {
        0 => "none".to_owned(),
        height => format!("{height}:{}", status.block),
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
        ("checkpoint", &checkpoint),
        ("time", &format_time(status.time)),
        ("state root", &status.state_root),
        ("oldest", &status.oldest),
        ("pending", &status.pending),
        ("base fee", &format_args!("{} tokens", status.base_fee)),
        ("validator", &validator),
    ])
}
