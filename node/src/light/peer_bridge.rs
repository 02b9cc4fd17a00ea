//! Local JSON-RPC endpoint that forwards to a peer, for a light client without the URL of a node.
//!
//! It keeps one peer until that fails, and then takes the next. It verifies nothing itself.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jsonrpsee::RpcModule;
use jsonrpsee::server::ServerHandle;
use jsonrpsee::types::ErrorObjectOwned;
use pyralog_api::{RpcError, RpcErrorKind};
use pyralog_config::P2pSettings;
use pyralog_genesis::Genesis;
use pyralog_p2p::PeerId;
use pyralog_primitives::DurationMs;
use pyralog_rpc::light_peers::METHODS;
use pyralog_sdk::{NodeUrl, REQUEST_TIMEOUT};
use serde_json::Value;

use super::rpc_proxy::{self, WAIT_MAX};
use crate::error::NodeError;
use crate::peer_client::PeerClient;
use crate::peers::{load_key, swarm_settings};

/// Number of peers. Too low: all may lie or refuse. Too high: light clients take the slots of full nodes.
const PEER_COUNT: u32 = 4;

/// Time for which a peer that has failed leaves its slot to others. Too low: the client tries no others. Too high: it loses good peers.
const BAN_DURATION: DurationMs = DurationMs::new(30_000);

pub(super) struct PeerBridge {
    client: PeerClient,
    current: Mutex<Current>,
}

#[derive(Default)]
struct Current {
    peer: Option<PeerId>,
    /// Set if it has sent the last response.
    has_responded: bool,
}

impl PeerBridge {
    /// Joins the network, and serves on a loopback port until the handle is dropped.
    pub(super) async fn start(
        genesis: &Genesis,
        home: &Path,
    ) -> Result<(Arc<Self>, NodeUrl, ServerHandle), NodeError> {
        let dir = home.join("light").join(genesis.hash().to_string());
        std::fs::create_dir_all(&dir).map_err(NodeError::io("create", &dir))?;
        let settings = P2pSettings {
            outbound_target: PEER_COUNT,
            ..P2pSettings::default()
        };
        let client = PeerClient::start(swarm_settings(
            genesis,
            &settings,
            load_key(dir.join("node.key"))?,
            None,
            dir,
        )?)
        .await?;
        let bridge = Arc::new(Self {
            client,
            current: Mutex::default(),
        });
        let mut module = RpcModule::from_arc(Arc::clone(&bridge));
        for method in METHODS {
            module
                .register_async_method(method, move |params, bridge, _| async move {
                    bridge.forward(method, params.parse()?).await
                })
                .expect("each name is listed once");
        }
        let (address, server) =
            rpc_proxy::start((Ipv4Addr::LOCALHOST, 0).into(), module.into()).await?;
        Ok((
            bridge,
            format!("http://{address}").parse().expect("it is a URL"),
            server,
        ))
    }

    /// Turns to another peer, if the current one has sent the last response. `is_fault` is unset if that may have been true.
    pub(super) fn on_failure(&self, is_fault: bool) {
        let mut current = self.current();
        if current.has_responded {
            self.turn_away(&mut current, is_fault);
        }
    }

    fn turn_away(&self, current: &mut Current, is_fault: bool) {
        let peers = self.client.peers();
        if let Some(peer) = current
            .peer
            .filter(|_| is_fault && peers.len() >= PEER_COUNT as usize)
        {
            self.client
                .swarm()
                .ban(peer, BAN_DURATION, "it has failed the light client");
        }
        let next = peers
            .iter()
            .find(|peer| Some(**peer) > current.peer)
            .or(peers.first());
        *current = Current {
            peer: next.copied(),
            has_responded: false,
        };
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn forward(&self, method: &str, params: Value) -> Result<Value, ErrorObjectOwned> {
        let unavailable =
            |message: String| RpcError::transient(RpcErrorKind::Busy, "node_unavailable", message);
        let peer = {
            let mut current = self.current();
            if current
                .peer
                .is_none_or(|peer| !self.client.peers().contains(&peer))
            {
                self.turn_away(&mut current, false);
            }
            current.peer.ok_or_else(|| {
                unavailable(
                    "no peer of the genesis document is connected; pass --node URL".to_owned(),
                )
            })?
        };
        let wait = Duration::from_millis(if method == "pyralog_waitTransaction" {
            WAIT_MAX.get()
        } else {
            0
        });
        let response = self
            .client
            .call(peer, method, &params, wait + REQUEST_TIMEOUT * 2 / 3)
            .await;
        let mut current = self.current();
        if current.peer == Some(peer) {
            current.has_responded = true;
            if response.is_err() {
                self.turn_away(&mut current, true);
            }
        }
        response.map_err(|error| unavailable(error.to_string()))?
    }
}
