//! Checks of the running node and its peers.

use std::io;
use std::net::{TcpStream, ToSocketAddrs};
use std::thread;
use std::time::Duration;

use pyralog_api::{CheckStatus, PeersView};
use pyralog_config::Settings;
use pyralog_genesis::{Genesis, format_time};
use pyralog_primitives::PublicKey;

use super::{Area, Report, Section, Severity, now};
use crate::commands::network::MISSED_COUNT_MAX;
use crate::commands::node_report::NodeReport;
use pyralog_sdk::RequestError;

/// Timeout for connecting to a peer. Too low: distant peers seem down. Too high: the user waits.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of peers that are probed, each by a thread.
const PROBE_COUNT_MAX: usize = 64;
/// Tolerated difference between the clocks of this machine and the node, in milliseconds. Too low: a slow response
/// looks like a wrong clock.
const CLOCK_OFFSET_MS_MAX: u64 = 5_000;

/// Returns the state of the node, if it responds and belongs to the network of the home directory.
pub(super) fn check_identity(
    node: Result<NodeReport, RequestError>,
    genesis: Option<&Genesis>,
    report: &mut Report,
) -> Option<NodeReport> {
    let mut section = report.section(Area::Node);
    match (node, genesis.map(Genesis::hash)) {
        (Ok(node), Some(expected)) if node.status.genesis != expected => section.fail(
            "genesis_mismatch",
            format!(
                "genesis mismatch: the node runs {} ({}), the directory has {expected}",
                node.status.chain_id, node.status.genesis
            ),
            "select the node with --node URL, or the directory with --chain NAME",
        ),
        (Ok(node), _) => {
            let (version, own) = (&node.status.version, env!("CARGO_PKG_VERSION"));
            if version != own {
                let problem = format!("version mismatch: node {version}, CLI {own}");
                section.warn(
                    "version_mismatch",
                    problem,
                    "after an upgrade, restart the node",
                );
            }
            return Some(node);
        }
        (
            Err(RequestError::Unreachable {
                endpoint, problem, ..
            }),
            _,
        ) => section.fail(
            "node_down",
            format!("no node responds at {}: {problem}", endpoint.url),
            "start it; if it exits, the end of its log names the cause",
        ),
        (Err(error), _) => section.fail("node_error", error, "read the log of the node"),
    }
    None
}

/// Reports whether the database of a node without a chain accepts connections.
pub(super) fn check_database(url: &pyralog_client::ServerUrl, report: &mut Report) -> bool {
    let mut section = report.section(Area::Node);
    TcpStream::connect((url.host.as_str(), url.port))
        .map_err(|error| {
            section.fail(
                "node_down",
                format!("no database responds at {url}: {error}"),
                "start it; if it exits, the end of its log names the cause",
            );
        })
        .is_ok()
}

pub(super) fn check(node: Option<&NodeReport>, settings: Option<&Settings>, report: &mut Report) {
    if let Some(node) = node {
        // Its listeners are bound.
        report.section(Area::Ports);
        check_health(node, report);
        check_validator(node, &mut report.section(Area::Node));
        check_peers(node, &mut report.section(Area::Peers));
    }
    if let Some(settings) = settings
        .filter(|settings| settings.p2p.enabled && !settings.p2p.persistent_peers.0.is_empty())
    {
        probe_peers(
            &settings.p2p.persistent_peers.0,
            node.map(|node| &node.peers),
            &mut report.section(Area::Peers),
        );
    }
}

fn check_health(node: &NodeReport, report: &mut Report) {
    let offset = node.health.time.get().abs_diff(now().get());
    let mut clock = report.section(Area::Clock);
    if offset > CLOCK_OFFSET_MS_MAX {
        let problem = format!(
            "the clocks of the node and of this machine differ by {} s",
            offset / 1000
        );
        clock.warn("clock_offset", problem, "synchronize both by NTP");
    }
    for check in &node.health.checks {
        let severity = match check.status {
            CheckStatus::Ok => continue,
            CheckStatus::Warning => Severity::Warning,
            CheckStatus::Failed => Severity::Failure,
        };
        let (area, code, remedy) = match (check.name.as_str(), severity) {
            ("disk", _)
                if report
                    .findings
                    .iter()
                    .any(|finding| finding.code == "disk_full") =>
            {
                continue;
            }
            ("disk", _) => (
                Area::Disk,
                "disk_full",
                "enlarge the disk, or prune old blocks with store.keep_blocks",
            ),
            ("clock", _) => (
                Area::Clock,
                "clock_behind",
                "synchronize the clock by NTP; `timedatectl` shows its state",
            ),
            ("cluster", _) => (
                Area::Node,
                "cluster_degraded",
                "see pyralog cluster status; if a majority is lost for good, see pyralog-node data recover --help",
            ),
            ("validator", _) => (
                Area::Node,
                "validator_at_risk",
                "see pyralog validator status; check the clock, the disk and the peers",
            ),
            ("recovery", _) => (Area::Node, "recovering", "see pyralog cluster fence --help"),
            ("signer", _) => (
                Area::Keys,
                "signer_down",
                "check that pyralog-signer runs, with this validator's key and token, and is reachable",
            ),
            ("chain", Severity::Warning) => (
                Area::Node,
                "syncing",
                "wait; `pyralog node top` shows the progress",
            ),
            ("chain", Severity::Failure) => (
                Area::Node,
                "no_blocks",
                "fix the other failures first; blocks need a quorum of validators that are online",
            ),
            _ => (Area::Node, "unhealthy", "read the log of the node"),
        };
        report.section(area).add(
            severity,
            code,
            check.detail.as_ref().unwrap_or(&check.name),
            remedy,
        );
    }
}

fn check_validator(node: &NodeReport, section: &mut Section<'_>) {
    let Some(own) = node.status.validator.filter(|_| !node.status.syncing) else {
        return;
    };
    match node
        .validators
        .iter()
        .find(|validator| validator.view.address == own)
    {
        None => section.warn(
            "not_in_validator_set",
            format!("the key {own} is not in the validator set, so the node does not vote"),
            format!("`pyralog validator status {own}` shows the reason"),
        ),
        Some(validator) if validator.missed_in_row >= MISSED_COUNT_MAX => section.warn(
            "missed_blocks",
            format!(
                "this validator has missed the last {} blocks",
                validator.missed_in_row
            ),
            "read the log, and check the clock, the disk and the connections to the other validators",
        ),
        Some(_) => {}
    }
}

fn check_peers(node: &NodeReport, section: &mut Section<'_>) {
    let peers = &node.peers;
    let missing: Vec<_> = node
        .validators
        .iter()
        .filter(|validator| {
            !validator.is_signing && Some(validator.view.address) != node.status.validator
        })
        .collect();
    let is_validator = node
        .validators
        .iter()
        .any(|validator| Some(validator.view.address) == node.status.validator);
    if peers.address.is_some()
        && peers.connected.is_empty()
        && (!is_validator || node.validators.len() > 1)
    {
        let remedy =
            "set p2p.bootstrap_peers to KEY@HOST:PORT of a running node, and check its firewall";
        section.fail("no_peers", "the node has no peers", remedy);
    } else if !missing.is_empty() && (is_validator || node.status.stall.is_some()) {
        let names: Vec<_> = missing
            .iter()
            .map(|validator| validator.view.name.as_str())
            .collect();
        let remedy = "check that they run, and have a peer in this network";
        section.warn(
            "missing_validators",
            format!(
                "no votes arrive from these validators: {}",
                names.join(", ")
            ),
            remedy,
        );
    }
    if let Some(peer) = peers.foreign_peers.first() {
        let problem = format!(
            "peers of another network: {}, such as {} of {}",
            peers.foreign_peers.len(),
            peer.peer,
            peer.network
        );
        section.warn(
            "foreign_peers",
            problem,
            "if it is a configured peer, compare `pyralog network genesis hash FILE` on both machines",
        );
    }
    if let Some(ban) = peers.banned.first() {
        let problem = format!(
            "banned peers: {}, such as {} until {}: {}",
            peers.banned.len(),
            ban.peer,
            format_time(ban.until),
            ban.reason
        );
        section.warn(
            "banned_peers",
            problem,
            "to lift a ban, run `pyralog node peers unban KEY`",
        );
    }
}

/// Parses `KEY@HOST:PORT`.
fn parse_peer(text: &str) -> Option<(PublicKey, &str)> {
    let (key, address) = text.split_once('@')?;
    Some((key.parse().ok()?, address))
}

/// Connects to any address of a host.
fn connect(host: &str) -> io::Result<()> {
    let mut result = Ok(());
    for address in host.to_socket_addrs()? {
        result = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).map(drop);
        if result.is_ok() {
            break;
        }
    }
    result
}

/// Opens a TCP connection to each persistent peer that is not connected.
fn probe_peers(persistent: &[String], view: Option<&PeersView>, section: &mut Section<'_>) {
    let is_connected =
        |key| view.is_some_and(|view| view.connected.iter().any(|peer| peer.peer == key));
    let peers = persistent
        .iter()
        .filter_map(|peer| parse_peer(peer))
        .filter(|(key, _)| !is_connected(*key));
    let probe = |(_, address): (_, &str)| {
        let host = address.to_owned();
        (host.clone(), thread::spawn(move || connect(&host)))
    };
    let probes: Vec<_> = peers.take(PROBE_COUNT_MAX).map(probe).collect();
    for (address, probe) in probes {
        if let Ok(Err(error)) = probe.join() {
            let remedy = "check that the peer runs, and that its firewall admits this machine";
            section.warn(
                "unreachable_peer",
                format!("cannot reach the persistent peer {address}: {error}"),
                remedy,
            );
        }
    }
}
