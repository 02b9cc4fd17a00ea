//! Node that sends scripted responses.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use pyralog_api::{
    AccountView, BlockView, GenesisView, RpcError, SimulationResult, SubmitResponse,
    TransactionStatus,
};
use pyralog_primitives::block::Block;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::text::decode_hex;
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::{Amount, Nonce};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::net::TcpSocket;

use crate::chain::{Chain, HEIGHT, receipt};

/// Reaction of the node to a request.
pub(crate) enum Reply {
    Result(Value),
    RpcError(RpcError),
    /// Closes the connection without a response.
    HangUp,
}

impl Reply {
    pub(crate) fn of(value: impl Serialize) -> Self {
        Self::Result(serde_json::to_value(value).unwrap())
    }
}

/// Request that the node received.
#[derive(Clone, Debug)]
pub(crate) struct RpcRequest {
    pub(crate) method: String,
    pub(crate) params: Value,
    /// Value of the `Authorization` header.
    pub(crate) authorization: Option<String>,
}

/// JSON-RPC server over HTTP: one request per connection, one at a time.
pub(crate) struct FakeNode {
    pub(crate) url: String,
    requests: Arc<Mutex<Vec<RpcRequest>>>,
}

impl FakeNode {
    pub(crate) fn start(answer: impl FnMut(&RpcRequest) -> Reply + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let calls = Arc::new(Mutex::new(Vec::new()));
        let heard = Arc::clone(&calls);
        thread::spawn(move || serve(&listener, &heard, answer));
        Self {
            url,
            requests: calls,
        }
    }

    /// Returns the parameters of each request of a method, in order.
    pub(crate) fn request_params(&self, method: &str) -> Vec<Value> {
        let calls = self.requests.lock().unwrap();
        let named = calls.iter().filter(|call| call.method == method);
        named.map(|call| call.params.clone()).collect()
    }
}

fn serve(
    listener: &TcpListener,
    heard: &Mutex<Vec<RpcRequest>>,
    mut answer: impl FnMut(&RpcRequest) -> Reply,
) {
    for stream in listener.incoming() {
        let mut stream = stream.unwrap();
        let Some((request, authorization)) = read_request(&stream) else {
            continue;
        };
        let call = RpcRequest {
            method: request["method"].as_str().unwrap().to_owned(),
            params: request["params"].clone(),
            authorization,
        };
        heard.lock().unwrap().push(call.clone());
        let mut response = json!({ "jsonrpc": "2.0", "id": request["id"] });
        match answer(&call) {
            Reply::HangUp => continue,
            Reply::Result(value) => response["result"] = value,
            Reply::RpcError(failure) => {
                response["error"] = json!({
                    "code": failure.kind.code(),
                    "message": failure.message,
                    "data": { "reason": failure.reason, "retryable": failure.retryable },
                });
            }
        }
        let body = response.to_string();
        let preamble = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\n";
        // Ignored: the client may have stopped waiting.
        let _ = write!(
            stream,
            "{preamble}Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
    }
}

fn read_request(stream: &TcpStream) -> Option<(Value, Option<String>)> {
    let mut reader = BufReader::new(stream);
    let mut length = 0;
    let mut authorization = None;
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line).ok()? == 0 {
            return None;
        }
        if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().unwrap();
        }
        if let Some(value) = line.strip_prefix("authorization: ") {
            authorization = Some(value.trim_end().to_owned());
        }
        if line == "\r\n" {
            break;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    Some((serde_json::from_slice(&body).ok()?, authorization))
}

/// Decodes a hex parameter.
pub(crate) fn decode_hex_param(params: &Value) -> Vec<u8> {
    decode_hex(params[0].as_str().unwrap()).unwrap()
}

/// URL that refuses connections as long as this value exists: it reserves the port.
pub(crate) struct UnreachableNode {
    pub(crate) url: String,
    _socket: TcpSocket,
}

impl UnreachableNode {
    pub(crate) fn new() -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let url = format!("http://{}", socket.local_addr().unwrap());
        Self {
            url,
            _socket: socket,
        }
    }
}

/// Starts a node that applies each transaction at once. `special` may return another
/// response.
pub(crate) fn start_chain_node(
    chain: Arc<Chain>,
    mut special: impl FnMut(&RpcRequest) -> Option<Reply> + Send + 'static,
) -> FakeNode {
    FakeNode::start(move |call| special(call).unwrap_or_else(|| default_reply(&chain, call)))
}

fn default_reply(chain: &Chain, call: &RpcRequest) -> Reply {
    match call.method.as_str() {
        "pyralog_status" => Reply::of(chain.status()),
        "pyralog_genesis" => Reply::of(GenesisView {
            hash: chain.genesis.hash(),
            chain_id: chain.genesis.chain_id().to_string(),
            document: chain.document.clone(),
        }),
        "pyralog_block" => {
            let proof = chain.account_proof();
            Reply::of(BlockView {
                id: proof.header.id(),
                block: Block {
                    header: proof.header,
                    transactions: List::default(),
                    evidence: List::default(),
                    parent_certificate: None,
                    attestations: None,
                },
                certificate: proof.certificate,
            })
        }
        "pyralog_account" => Reply::of(AccountView {
            address: call.params[0].as_str().unwrap().parse().unwrap(),
            balance: Amount::from_tokens(1000),
            nonce: Nonce::new(1),
            height: HEIGHT,
        }),
        "pyralog_nextNonce" => Reply::of(Nonce::new(1)),
        "pyralog_simulateTransaction" => {
            let body = TransactionBody::decode(&decode_hex_param(&call.params)).unwrap();
            Reply::of(SimulationResult {
                deposit: Amount::ZERO,
                refund: Amount::ZERO,
                height: HEIGHT,
                base_fee: Amount::new(100),
                receipt: Receipt {
                    compute_used: body.compute_max,
                    ..receipt(body.id())
                },
                failure: None,
            })
        }
        "pyralog_submitTransaction" => Reply::of(SubmitResponse {
            transaction: Transaction::decode(&decode_hex_param(&call.params))
                .unwrap()
                .id(),
            known: false,
        }),
        "pyralog_waitTransaction" => Reply::of(TransactionStatus::Final {
            height: HEIGHT,
            position: 0,
            receipt: receipt(call.params[0].as_str().unwrap().parse().unwrap()),
            failure: None,
            provable: true,
        }),
        method => panic!("the test has no answer to {method}"),
    }
}
