//! Serves light clients, and nodes that start from a snapshot, on the light channel of the peer-to-peer network.
//!
//! Invariants:
//! - peers can call only the methods whose results a light client verifies, and those that send a transaction;
//! - requests run one at a time in the order of arrival, and take at most a quarter of the time. Only the wait for a
//!   transaction runs beside them;
//! - each peer has a bounded number of requests pending; the server refuses others.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Instant;

use borsh::{BorshDeserialize, BorshSerialize};
use jsonrpsee::Methods;
use pyralog_chain::mempool::Source;
use pyralog_core::chain::SnapshotDemand;
use pyralog_p2p::{Channel, Event, Network, PeerId};
use pyralog_primitives::Height;
use pyralog_primitives::codec::{Bytes, Canonical};
use pyralog_primitives::transaction::TRANSACTION_BYTES_MAX;
use tokio::sync::Mutex;
use tokio::task::{JoinSet, spawn_blocking};

use crate::context::RpcContext;
use crate::middleware::Caller;
use crate::server::rpc_module;
use crate::snapshots;

/// Methods that peers may call.
pub const METHODS: [&str; 11] = [
    "pyralog_status",
    "pyralog_genesis",
    "pyralog_lightBlock",
    "pyralog_lightProof",
    "pyralog_prove",
    "pyralog_block",
    "pyralog_receipts",
    "pyralog_receipt",
    "pyralog_simulateTransaction",
    "pyralog_submitTransaction",
    WAIT_METHOD,
];
const WAIT_METHOD: &str = "pyralog_waitTransaction";

/// Maximum number of pending requests of a peer. Too low: a light client with several users is refused. Too high: a peer
/// delays all others.
pub const PENDING_PER_PEER_MAX: usize = 8;
/// Maximum number of pending requests of all peers, also of those that have left. Too high: each takes memory.
const PENDING_MAX: usize = 256;
/// Pause after a request, as a multiple of the time that it took.
const PAUSE_FACTOR: u32 = 3;
/// Maximum length of a call: a transaction in hex.
const CALL_BYTES_MAX: usize = 2 * TRANSACTION_BYTES_MAX + 1024;
const RESPONSE_BYTES_MAX: usize = Channel::Light.limits().message_bytes_max - 32;

/// Request of a light client.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum LightRequest {
    /// Calls a method. Request and response are JSON-RPC.
    Call(Bytes<CALL_BYTES_MAX>),
    /// Lists the snapshots of at least this height as JSON, and asks for one if there is none.
    Snapshots(Height),
    /// Reads a chunk of a snapshot.
    Chunk {
        /// Height of the snapshot.
        height: Height,
        /// Index of the chunk.
        index: u32,
    },
}

/// Message on the light channel.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum LightMessage {
    /// Request with its id.
    Request(u64, LightRequest),
    /// Response to the request with this id; `None` if the node does not serve it.
    Response(u64, Option<Bytes<RESPONSE_BYTES_MAX>>),
}

impl Canonical for LightMessage {
    const ENCODED_BYTES_MAX: usize = Channel::Light.limits().message_bytes_max;
}

struct LightServer {
    context: Arc<RpcContext>,
    methods: Methods,
    demand: Arc<SnapshotDemand>,
    /// Held while a request runs, and for the pause after it.
    turn: Arc<Mutex<()>>,
}

/// Serves peers until the node stops. Without a `demand`, it refuses all requests.
pub async fn serve(
    mut network: impl Network,
    context: Arc<RpcContext>,
    demand: Option<Arc<SnapshotDemand>>,
) {
    let mut stop = context.stop.clone();
    let server = demand.map(|demand| {
        Arc::new(LightServer {
            methods: rpc_module(&context).into(),
            context,
            demand,
            turn: Arc::default(),
        })
    });
    let (mut requests, mut pending) = (JoinSet::new(), BTreeMap::new());
    loop {
        let (peer, id, response) = tokio::select! {
            Some(event) = network.next() => {
                let Event::Received { from, bytes } = event else { continue };
                let Ok(LightMessage::Request(id, request)) = LightMessage::decode(&bytes) else {
                    network.report(from, "undecodable request on the light channel");
                    continue;
                };
                let has_room = pending.len() < PENDING_MAX && pending.values().filter(|(peer, _)| *peer == from).count() < PENDING_PER_PEER_MAX;
                if let Some(server) = server.clone().filter(|_| has_room) {
                    pending.insert(requests.spawn(server.respond(from, request)).id(), (from, id));
                    continue;
                }
                (from, id, None)
            }
            Some(ended) = requests.join_next_with_id() => {
                let (task, response) = ended.unwrap_or_else(|error| (error.id(), None));
                let (peer, id) = pending.remove(&task).expect("each task is listed");
                (peer, id, response.and_then(|bytes| Bytes::new(bytes).ok()))
            }
            // Also completes if the sender is dropped.
            _ = stop.wait_for(|stop| *stop) => return,
        };
        // A peer that has left or reads nothing gets no response.
        let _ = network.send(peer, LightMessage::Response(id, response).encode().into());
    }
}

impl LightServer {
    async fn respond(self: Arc<Self>, peer: PeerId, request: LightRequest) -> Option<Vec<u8>> {
        let turn = Arc::clone(&self.turn).lock_owned().await;
        let (start, mut turn) = (Instant::now(), Some(turn));
        let response = match request {
            LightRequest::Call(call) => self.call(peer, &call, || turn = None).await,
            LightRequest::Snapshots(height_min) => {
                spawn_blocking(move || self.list_snapshots(height_min))
                    .await
                    .ok()?
            }
            LightRequest::Chunk { height, index } => {
                spawn_blocking(move || self.read_chunk(height, index))
                    .await
                    .ok()?
            }
        };
        if let Some(turn) = turn {
            tokio::spawn(async move {
                tokio::time::sleep(start.elapsed() * PAUSE_FACTOR).await;
                drop(turn);
            });
        }
        response
    }

    async fn call(&self, peer: PeerId, call: &[u8], end_turn: impl FnOnce()) -> Option<Vec<u8>> {
        let text = str::from_utf8(call).ok()?;
        let request: jsonrpsee::types::Request<'_> = serde_json::from_str(text).ok()?;
        if *METHODS
            .iter()
            .find(|name| **name == request.method_name())?
            == WAIT_METHOD
        {
            end_turn();
        }
        // Forged transactions count against the peer, like those of a connection.
        let source = Source::new(u64::from_le_bytes(*peer.get().as_bytes().first_chunk()?) >> 1);
        let mut methods = self.methods.clone();
        methods.extensions_mut().insert(Caller {
            address: IpAddr::V4(Ipv4Addr::UNSPECIFIED),
            source,
            is_admin: false,
        });
        let (response, _) = methods.raw_json_request(text, 1).await.ok()?;
        Some(response.get().into())
    }

    fn list_snapshots(&self, height_min: Height) -> Option<Vec<u8>> {
        let mut snapshots = snapshots::list(&self.context);
        let last_size = snapshots
            .first()
            .map(|snapshot| snapshot.size)
            .unwrap_or_default();
        snapshots.retain(|snapshot| snapshot.height >= height_min);
        if snapshots.is_empty() && height_min <= self.context.head().height {
            self.demand.request(last_size, Instant::now());
        }
        serde_json::to_vec(&snapshots).ok()
    }

    fn read_chunk(&self, height: Height, index: u32) -> Option<Vec<u8>> {
        let chunk = snapshots::chunk(&self.context, height, index).ok()?;
        self.demand.on_chunk_served(Instant::now());
        Some(chunk.to_vec())
    }
}
