//! Peer methods: the public list of peers, and their administration.

use jsonrpsee::Extensions;
use pyralog_api::{BanView, ForeignPeerView, PeerView, PeersView, RpcError, RpcErrorKind};
use pyralog_p2p::PeerId;
use pyralog_primitives::text::excerpt;
use pyralog_primitives::{DurationMs, PublicKey};
use pyralog_swarm::{AddPeerError, Direction, PeerAddress, SwarmHandle};

use crate::admin::require_admin;
use crate::context::RpcContext;

/// Maximum duration of a ban: a year. Longer durations are probably in the wrong unit.
const BAN_MAX: DurationMs = DurationMs::new(366 * 24 * 60 * 60 * 1000);

pub(crate) fn view(context: &RpcContext) -> PeersView {
    let handle = context.peers.as_ref();
    let address = handle.and_then(SwarmHandle::advertised_address);
    PeersView {
        address: address.map(|address| address.to_string()),
        connected: context.peers().into_iter().map(peer_view).collect(),
        banned: handle.map(bans).unwrap_or_default(),
        foreign_peers: handle.map(foreign_peers).unwrap_or_default(),
    }
}

/// Returns a peer as clients see it.
pub fn peer_view(peer: pyralog_swarm::PeerInfo) -> PeerView {
    PeerView {
        peer: peer.peer.get(),
        address: if peer.is_private {
            "private".to_owned()
        } else {
            peer.remote_address.to_string()
        },
        outbound: peer.direction == Direction::Outbound,
        connected_at: peer.connected_at,
        reputation: peer.reputation.get(),
        validator: peer.validator,
        agent: peer.agent,
    }
}

fn bans(handle: &SwarmHandle) -> Vec<BanView> {
    let view = |ban: pyralog_swarm::Ban| BanView {
        peer: ban.peer.get(),
        until: ban.until,
        reason: ban.reason,
    };
    handle.bans().into_iter().map(view).collect()
}

fn foreign_peers(handle: &SwarmHandle) -> Vec<ForeignPeerView> {
    let view = |foreign: pyralog_swarm::ForeignPeer| ForeignPeerView {
        peer: foreign.peer.get(),
        network: foreign.network,
    };
    handle.foreign_peers().into_iter().map(view).collect()
}

pub(crate) fn ban(
    context: &RpcContext,
    caller: &Extensions,
    peer: PublicKey,
    duration: DurationMs,
    reason: &str,
) -> Result<(), RpcError> {
    let handle = authorized_swarm(context, caller)?;
    if duration > BAN_MAX {
        let message = format!("the ban duration {duration} ms exceeds the maximum of {BAN_MAX} ms");
        return Err(RpcError::new(
            RpcErrorKind::InvalidParams,
            "ban_too_long",
            message,
        ));
    }
    handle.ban(PeerId::new(peer), duration, reason);
    Ok(())
}

pub(crate) fn unban(
    context: &RpcContext,
    caller: &Extensions,
    peer: PublicKey,
) -> Result<bool, RpcError> {
    Ok(authorized_swarm(context, caller)?.unban(PeerId::new(peer)))
}

pub(crate) fn add(
    context: &RpcContext,
    caller: &Extensions,
    address: &str,
) -> Result<(), RpcError> {
    let handle = authorized_swarm(context, caller)?;
    if let Ok(name) = address.parse() {
        handle.add_peer_name(name);
        return Ok(());
    }
    let address = address.parse::<PeerAddress>().map_err(|error| {
        let message = format!("{}: {error}", excerpt(address));
        RpcError::new(RpcErrorKind::InvalidParams, "no_peer_address", message)
    })?;
    handle.add_peer(address).map_err(|error| {
        let reason = match error {
            AddPeerError::LocalPeer => "own_address",
            AddPeerError::Banned(_) => "banned_peer",
        };
        RpcError::new(RpcErrorKind::InvalidParams, reason, error.to_string())
    })
}

/// Returns the swarm if the client has the admin token.
fn authorized_swarm<'a>(
    context: &'a RpcContext,
    caller: &Extensions,
) -> Result<&'a SwarmHandle, RpcError> {
    require_admin(caller)?;
    context.peers.as_ref().ok_or_else(|| {
        let message = "peer-to-peer networking is disabled on this node: p2p.enabled is false";
        RpcError::new(RpcErrorKind::NotFound, "no_peers", message)
    })
}
