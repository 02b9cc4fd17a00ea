//! JSON-RPC proxy: serves the methods whose results can be proved, and refuses the others.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jsonrpsee::server::{Server, ServerConfig, ServerHandle};
use jsonrpsee::types::{ErrorObjectOwned, Params};
use jsonrpsee::{Methods, RpcModule};
use pyralog_api::{
    Hex, NodeStatus, PyralogClient, RpcError, RpcErrorKind, StateView, SubmitResponse,
    TransactionStatus, ValidatorView, ValidatorsView, WaitFor, decode_state_value,
    openrpc_document,
};
use pyralog_primitives::state::{ChainState, StateKey};
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{DurationMs, Height, TransactionId};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use pyralog_io::text::sanitize;
use pyralog_sdk::verifying::{decode, parent_height};
use pyralog_sdk::{Error, NodeClient, REQUEST_TIMEOUT, RequestError, VerifyingClient};

use super::peer_bridge::PeerBridge;
use crate::error::NodeError;

/// Maximum timeout of `pyralog_waitTransaction`, as in a node.
pub(super) const WAIT_MAX: DurationMs = DurationMs::new(60_000);
/// Maximum number of connections. Each request takes a thread.
const CONNECTION_COUNT_MAX: u32 = 64;

struct Proxy {
    verifier: Arc<Mutex<VerifyingClient>>,
    /// Client for requests that must not hold the verifier.
    node: NodeClient,
    /// Set if the node is a peer.
    bridge: Option<Arc<PeerBridge>>,
}

/// Parameters of a request, by position or by name.
struct Arguments(Value);

type Handler = fn(&Proxy, &Arguments) -> Result<Value, ProxyError>;

enum ProxyError {
    Request(RpcError),
    Response(Box<Error>),
}

const HANDLERS: [(&str, Handler); 14] = [
    ("pyralog_status", |proxy, _| proxy.status()),
    ("pyralog_genesis", |proxy, _| {
        Ok(json!(proxy.verifier().genesis_view()?))
    }),
    ("pyralog_validators", |proxy, _| proxy.validators()),
    ("pyralog_block", |proxy, params| {
        Ok(json!(proxy.verifier().block(params.get(0, "height")?)?))
    }),
    ("pyralog_receipts", |proxy, params| {
        Ok(json!(proxy.verifier().receipts(params.get(0, "height")?)?))
    }),
    ("pyralog_receipt", |proxy, params| {
        Ok(json!(
            proxy.verifier().receipt(params.get(0, "transaction")?)?
        ))
    }),
    ("pyralog_account", |proxy, params| {
        Ok(json!(proxy.verifier().account(params.get(0, "address")?)?))
    }),
    ("pyralog_nextNonce", |proxy, params| {
        Ok(json!(
            proxy.verifier().account(params.get(0, "address")?)?.nonce
        ))
    }),
    ("pyralog_state", |proxy, params| {
        proxy.state(params.get(0, "key")?, params.get(1, "height")?)
    }),
    ("pyralog_prove", |proxy, params| {
        Ok(json!(Hex(proxy
            .verifier()
            .proof_file(&params.get(0, "subject")?)?)))
    }),
    // An estimate: it decides only the fee limit that the client offers.
    ("pyralog_simulateTransaction", |proxy, params| {
        let (body, signature) = (params.get(0, "body")?, params.get(1, "signature")?);
        Ok(json!(proxy.node.request(|client| {
            client.simulate_transaction(body, signature)
        })?))
    }),
    ("pyralog_submitTransaction", |proxy, params| {
        proxy.submit(params.get(0, "transaction")?)
    }),
    ("pyralog_transactionStatus", |proxy, params| {
        proxy.wait(params.get(0, "transaction")?, DurationMs::new(0))
    }),
    ("pyralog_waitTransaction", |proxy, params| {
        proxy.wait(params.get(0, "transaction")?, params.get(1, "timeout")?)
    }),
];

pub(super) fn methods(
    verifier: &Arc<Mutex<VerifyingClient>>,
    node: NodeClient,
    bridge: Option<Arc<PeerBridge>>,
) -> Methods {
    let mut module = RpcModule::new(Proxy {
        verifier: Arc::clone(verifier),
        node,
        bridge,
    });
    let document = openrpc_document(env!("CARGO_PKG_VERSION"));
    for method in document["methods"].as_array().into_iter().flatten() {
        // The server needs static names, and there is one set of them for each process.
        let name: &'static str = method["name"]
            .as_str()
            .unwrap_or_default()
            .to_owned()
            .leak();
        let handler = HANDLERS
            .iter()
            .find(|(known, _)| *known == name)
            .map(|(_, handler)| *handler);
        let respond =
            move |params: Params<'_>, proxy: Arc<Proxy>, _| -> Result<Value, ErrorObjectOwned> {
                let handler = handler.ok_or_else(|| unverifiable(name))?;
                let result = handler(&proxy, &Arguments(params.parse()?));
                // Also after "not found", which a peer can claim falsely.
                if let (Err(ProxyError::Response(error)), Some(bridge)) = (&result, &proxy.bridge) {
                    bridge.on_failure(!matches!(**error, Error::Node(RequestError::Rpc(_))));
                }
                Ok(result.map_err(RpcError::from)?)
            };
        module
            .register_blocking_method(name, respond)
            .expect("the document has each name once");
    }
    module.into()
}

pub(super) async fn start(
    address: SocketAddr,
    methods: Methods,
) -> Result<(SocketAddr, ServerHandle), NodeError> {
    let config = ServerConfig::builder()
        .http_only()
        .max_connections(CONNECTION_COUNT_MAX)
        .max_response_body_size(u32::MAX)
        .build();
    let failed = |source| NodeError::ListenFlag {
        address,
        flag: "--listen",
        source,
    };
    let server = Server::builder()
        .set_config(config)
        .build(address)
        .await
        .map_err(failed)?;
    Ok((server.local_addr().map_err(failed)?, server.start(methods)))
}

fn unverifiable(what: &str) -> RpcError {
    let message = format!(
        "the light client cannot verify the result of {what}; send it to a node that you trust"
    );
    RpcError::new(RpcErrorKind::Rejected, "unverifiable", message)
}

impl Arguments {
    fn get<T: DeserializeOwned>(&self, position: usize, name: &str) -> Result<T, ProxyError> {
        let value = self
            .0
            .get(position)
            .or(self.0.get(name))
            .unwrap_or(&Value::Null);
        T::deserialize(value).map_err(|error| {
            ProxyError::Request(RpcError::new(
                RpcErrorKind::InvalidParams,
                "wrong_parameters",
                format!("invalid parameter {name}: {error}"),
            ))
        })
    }
}

impl<E: Into<Error>> From<E> for ProxyError {
    fn from(error: E) -> Self {
        Self::Response(Box::new(error.into()))
    }
}

impl From<ProxyError> for RpcError {
    fn from(error: ProxyError) -> Self {
        match error {
            ProxyError::Request(error) => error,
            ProxyError::Response(error) => match *error {
                // An error cannot be proved, so it stays a claim of the node.
                Error::Node(RequestError::Rpc(error)) => Self {
                    message: format!("the node says: {}", sanitize(&error.message)),
                    ..error
                },
                Error::Node(error) => {
                    Self::transient(RpcErrorKind::Busy, "node_unavailable", error.to_string())
                }
                error => Self::new(
                    RpcErrorKind::Rejected,
                    "verification_failed",
                    error.to_string(),
                ),
            },
        }
    }
}

impl Proxy {
    fn verifier(&self) -> MutexGuard<'_, VerifyingClient> {
        self.verifier.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Describes the last block whose state is provable. Fields about a node describe the proxy.
    fn status(&self) -> Result<Value, ProxyError> {
        let mut verifier = self.verifier();
        let (value, header) = verifier.state(StateKey::Chain)?;
        let (parent, genesis) = (verifier.parent(&header)?, verifier.genesis());
        let base_fee = decode::<ChainState>(&value.unwrap_or_default())?.base_fee;
        // Nothing proves it; each client bounds what it offers.
        let suggested_tip = self
            .node
            .request(PyralogClient::node_status)
            .map(|status| status.suggested_tip)
            .unwrap_or_default();
        Ok(json!(NodeStatus {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            chain_id: genesis.chain_id().to_string(),
            genesis: genesis.hash(),
            consensus: genesis.consensus().kind().to_string(),
            finality: genesis.consensus().finality_text(),
            head_height: parent_height(&header),
            height: parent_height(&header),
            block: header.parent,
            time: parent.map_or(genesis.time(), |parent| parent.time),
            state_root: header.state_root,
            oldest: Height::new(0),
            syncing: false,
            stall: None,
            peers: 0,
            pending: 0,
            base_fee,
            validator: None,
            suggested_tip,
        }))
    }

    fn validators(&self) -> Result<Value, ProxyError> {
        let mut verifier = self.verifier();
        let block = verifier.sync()?;
        let validators = block.validators.iter().map(|member| {
            let initial = verifier
                .genesis()
                .validators()
                .iter()
                .find(|initial| initial.public_key == member.key);
            ValidatorView {
                name: initial
                    .map(|initial| initial.name.to_string())
                    .unwrap_or_default(),
                address: member.key.address(),
                public_key: member.key,
                power: member.power,
            }
        });
        Ok(json!(ValidatorsView {
            height: block.header.height,
            validators: validators.collect()
        }))
    }

    fn state(&self, key: StateKey, requested: Option<Height>) -> Result<Value, ProxyError> {
        let (value, header) = self.verifier().state(key.clone())?;
        let height = parent_height(&header);
        if requested.is_some_and(|requested| requested != height) {
            return Err(ProxyError::Request(unverifiable(
                "pyralog_state for another height than the latest",
            )));
        }
        let decoded = value
            .as_ref()
            .and_then(|value| decode_state_value(&key, value));
        Ok(json!(StateView {
            key,
            value,
            decoded,
            height
        }))
    }

    /// Forwards a transaction. Only its receipt proves that it has arrived.
    fn submit(&self, transaction: Hex<Transaction>) -> Result<Value, ProxyError> {
        let id = transaction.0.id();
        self.node
            .request(|client| client.submit_transaction(transaction))?;
        Ok(json!(SubmitResponse {
            transaction: id,
            known: false
        }))
    }

    /// Returns `final` once the receipt is proved, and otherwise `unknown`: no other status can be proved.
    fn wait(&self, id: TransactionId, timeout: DurationMs) -> Result<Value, ProxyError> {
        let timeout = timeout.min(WAIT_MAX);
        let limit = Duration::from_millis(timeout.get()) + REQUEST_TIMEOUT;
        let status = self.node.request_with_timeout(
            limit,
            |client| client.wait_transaction(id, timeout, Some(WaitFor::Provable)),
            || (),
        )?;
        if !matches!(status, TransactionStatus::Final { provable: true, .. }) {
            return Ok(json!(TransactionStatus::Unknown {
                oldest: Height::new(0)
            }));
        }
        let view = self.verifier().receipt(id)?;
        Ok(json!(TransactionStatus::Final {
            height: view.height,
            position: view.position,
            receipt: view.receipt,
            failure: view.failure,
            provable: true,
        }))
    }
}
