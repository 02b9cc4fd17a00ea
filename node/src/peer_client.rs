//! Client of the light channel: joins a network without its gossip, and sends requests to single peers.
//!
//! Failure model: peers may lie or stall. Each request has a timeout, and the caller verifies all responses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jsonrpsee::types::ErrorObjectOwned;
use pyralog_p2p::{Channel, Event, Network, PeerId};
use pyralog_primitives::codec::{Bytes, Canonical};
use pyralog_rpc::light_peers::{LightMessage, LightRequest};
use pyralog_swarm::{Swarm, SwarmChannel, SwarmSettings};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::oneshot;

use crate::error::NodeError;

/// Reason why a peer has not served a request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PeerError {
    #[error("the peer has not responded in time")]
    Timeout,
    #[error("the peer is not connected")]
    Disconnected,
    #[error("the peer has refused the request")]
    Refused,
    #[error("the peer has sent an invalid response")]
    Invalid,
}

#[derive(Default)]
struct State {
    connected: BTreeSet<PeerId>,
    /// Bounded by the callers, which each wait for one.
    pending: BTreeMap<(PeerId, u64), oneshot::Sender<Option<Vec<u8>>>>,
}

pub(crate) struct PeerClient {
    swarm: Swarm,
    state: Arc<Mutex<State>>,
    next_id: AtomicU64,
}

impl PeerClient {
    /// Connects to the peers that a full node with these settings would have, without listening.
    pub(crate) async fn start(settings: SwarmSettings) -> Result<Self, NodeError> {
        let swarm = Swarm::start(SwarmSettings {
            is_light: true,
            listen_addresses: Vec::new(),
            external_addresses: Vec::new(),
            dns: pyralog_swarm::DnsNames {
                external_addresses: Vec::new(),
                ..settings.dns
            },
            has_nat_traversal: false,
            ..settings
        })
        .await?;
        let state = Arc::default();
        tokio::spawn(receive(swarm.channel(Channel::Light), Arc::clone(&state)));
        Ok(Self {
            swarm,
            state,
            next_id: AtomicU64::new(0),
        })
    }

    pub(crate) fn swarm(&self) -> pyralog_swarm::SwarmHandle {
        self.swarm.handle()
    }

    pub(crate) fn peers(&self) -> Vec<PeerId> {
        lock(&self.state).connected.iter().copied().collect()
    }

    pub(crate) async fn request(
        &self,
        peer: PeerId,
        request: LightRequest,
        timeout: Duration,
    ) -> Result<Vec<u8>, PeerError> {
        let (id, (sender, response)) = (
            self.next_id.fetch_add(1, Ordering::Relaxed),
            oneshot::channel(),
        );
        {
            let pending = &mut lock(&self.state).pending;
            pending.retain(|_, sender| !sender.is_closed());
            pending.insert((peer, id), sender);
        }
        let sent = self
            .swarm
            .channel(Channel::Light)
            .send(peer, LightMessage::Request(id, request).encode().into());
        sent.map_err(|_| PeerError::Disconnected)?;
        let response = tokio::time::timeout(timeout, response)
            .await
            .map_err(|_| PeerError::Timeout)?;
        response
            .map_err(|_| PeerError::Disconnected)?
            .ok_or(PeerError::Refused)
    }

    /// Calls a JSON-RPC method, and returns its result or the error of the peer.
    pub(crate) async fn call(
        &self,
        peer: PeerId,
        method: &str,
        params: &Value,
        timeout: Duration,
    ) -> Result<Result<Value, ErrorObjectOwned>, PeerError> {
        #[derive(Deserialize)]
        struct Response {
            #[serde(default)]
            result: Value,
            error: Option<ErrorObjectOwned>,
        }
        let call =
            json!({ "jsonrpc": "2.0", "id": 0, "method": method, "params": params }).to_string();
        let call = Bytes::new(call.into_bytes()).map_err(|_| PeerError::Refused)?;
        let response = self
            .request(peer, LightRequest::Call(call), timeout)
            .await?;
        let response: Response =
            serde_json::from_slice(&response).map_err(|_| PeerError::Invalid)?;
        Ok(response.error.map_or(Ok(response.result), Err))
    }
}

/// Hands responses to their callers, until the swarm stops.
async fn receive(mut channel: SwarmChannel, state: Arc<Mutex<State>>) {
    while let Some(event) = channel.next().await {
        let mut state = lock(&state);
        match event {
            Event::Connected(peer) => {
                state.connected.insert(peer);
            }
            Event::Disconnected(peer) => {
                state.connected.remove(&peer);
                state.pending.retain(|(other, _), _| *other != peer);
            }
            Event::Received { from, bytes } => {
                if let Ok(LightMessage::Response(id, response)) = LightMessage::decode(&bytes)
                    && let Some(caller) = state.pending.remove(&(from, id))
                {
                    // Fails if the request has timed out.
                    let _ = caller.send(response.map(|bytes| bytes.to_vec()));
                }
            }
        }
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}
