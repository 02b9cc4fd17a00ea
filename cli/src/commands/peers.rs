//! `pyralog node peers list|ban|unban|add`.

use std::fmt::Write;

use pyralog_api::{PeerView, PeersView, PyralogClient};
use pyralog_genesis::format_time;
use pyralog_primitives::DurationMs;
use serde_json::json;

use crate::args::{AddPeer, BanPeer, PeersCommand, UnbanPeer};
use crate::context::Context;
use crate::describe::sanitize;
use crate::error::CliError;

const HOUR_MS: u64 = 60 * 60 * 1000;

pub(super) fn run(verb: &PeersCommand, context: &Context<'_>) -> Result<(), CliError> {
    match verb {
        PeersCommand::List => list(context),
        PeersCommand::Ban(args) => ban(args, context),
        PeersCommand::Unban(args) => unban(args, context),
        PeersCommand::Add(args) => add(args, context),
    }
}

fn list(context: &Context<'_>) -> Result<(), CliError> {
    let view = context.node()?.request(PyralogClient::peers)?;
    Ok(context.console.print(&peers_text(&view), &view)?)
}

fn ban(args: &BanPeer, context: &Context<'_>) -> Result<(), CliError> {
    let duration = DurationMs::new(args.hours * HOUR_MS);
    let node = context.admin_node(&args.token)?;
    node.request(|client| client.ban_peer(args.peer, duration, args.reason.clone()))?;
    let (peer, hours) = (args.peer, args.hours);
    let text = format!("{peer} is banned for {hours} hours");
    Ok(context
        .console
        .print_line(&text, &json!({ "banned": peer, "hours": hours }))?)
}

fn unban(args: &UnbanPeer, context: &Context<'_>) -> Result<(), CliError> {
    let node = context.admin_node(&args.token)?;
    let was_banned = node.request(|client| client.unban_peer(args.peer))?;
    let peer = args.peer;
    let text = if was_banned {
        format!("{peer} is no longer banned")
    } else {
        format!("{peer} was not banned")
    };
    let data = json!({ "peer": peer, "was_banned": was_banned });
    Ok(context.console.print_line(&text, &data)?)
}

fn add(args: &AddPeer, context: &Context<'_>) -> Result<(), CliError> {
    let node = context.admin_node(&args.token)?;
    node.request(|client| client.add_peer(args.address.clone()))?;
    let address = &args.address;
    let text = format!("{address} added; the node will dial it");
    Ok(context
        .console
        .print_line(&text, &json!({ "added": address }))?)
}

/// Formats the peers. Text that comes from peers is sanitized for the terminal.
fn peers_text(view: &PeersView) -> String {
    let mut text = match &view.address {
        Some(address) => format!("this node  {}\n", sanitize(address)),
        None => "this node has no p2p network\n".to_owned(),
    };
    let written = "writing to a string cannot fail";
    for peer in &view.connected {
        writeln!(text, "{}", peer_line(peer)).expect(written);
    }
    if view.connected.is_empty() {
        writeln!(text, "no connected peers").expect(written);
    }
    for ban in &view.banned {
        let (until, reason) = (format_time(ban.until), sanitize(&ban.reason));
        writeln!(text, "{}  banned until {until}: {reason}", ban.peer).expect(written);
    }
    for foreign in &view.foreign_peers {
        let network = sanitize(&foreign.network);
        writeln!(text, "{}  on another network: {network}", foreign.peer).expect(written);
    }
    text
}

fn peer_line(peer: &PeerView) -> String {
    let direction = if peer.outbound { "to" } else { "from" };
    let role = match &peer.validator {
        Some(validator) => format!("validator {}", validator.address()),
        None => "full node".to_owned(),
    };
    let (address, agent) = (sanitize(&peer.address), sanitize(&peer.agent));
    let (key, points) = (peer.peer, peer.reputation);
    format!("{key}  {direction} {address}  {role}  {points} points  {agent}")
}
