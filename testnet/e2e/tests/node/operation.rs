//! Operation: startup errors, restarts, wrong clocks, full disks, the admin token and
//! shutdown.

use std::time::{SystemTime, UNIX_EPOCH};

use jsonrpsee::http_client::HttpClientBuilder;
use jsonrpsee::ws_client::WsClientBuilder;
use pyralog_api::{Hex, PyralogClient, RpcError, RpcErrorKind};
use pyralog_genesis::ConsensusKind;
use pyralog_genesis::document::{NewDocument, account_entry, new_document, validator_entry};
use pyralog_keys::{EncryptOptions, EncryptRandomness, KdfCost, Keystore, Password};
use pyralog_primitives::{Amount, DurationMs, Nonce, SecretKey, SignBytes, TimestampMs};
use pyralog_testnet::{Account, NodeCommand, NodeProcess, Sandbox, eventually, with_wait_timeout};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use crate::hostile::{pay, request};
use crate::wire::{call, get, parse_error, post};

const PASSWORD: &str = "tr0ub4dor and three";

pub(crate) fn validator_key() -> SecretKey {
    key(9)
}

fn key(number: u8) -> SecretKey {
    SecretKey::from_seed(&[number; 32])
}

/// Returns the genesis entry of a validator.
pub(crate) fn validator(chain_id: &str, name: &str, number: u8) -> String {
    let key = key(number);
    let public_key = key.public_key();
    let possession = key.sign(&SignBytes::proof_of_possession(chain_id, &public_key));
    let stake = Amount::from_tokens(10);
    validator_entry(&name.parse().unwrap(), &public_key, stake, &possession)
}

/// Returns a genesis document with one validator and one development account.
pub(crate) fn document(chain_id: &str, time: TimestampMs, consensus: ConsensusKind) -> String {
    let mut text = new_document(&NewDocument {
        chain_id: chain_id.parse().unwrap(),
        time,
        consensus,
        membership: None,
    });
    let address = Account::development(0).address();
    text.push_str(&account_entry(&address, Amount::from_tokens(100)));
    text.push_str(&validator(chain_id, "one", 9));
    text
}

pub(crate) fn now() -> TimestampMs {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    TimestampMs::new(u64::try_from(since.as_millis()).unwrap())
}

/// Returns the command of a validator node for this genesis document.
pub(crate) fn command(sandbox: &Sandbox, document: &str) -> NodeCommand {
    let options = EncryptOptions {
        path: None,
        description: "for tests".parse().unwrap(),
        cost: KdfCost::MIN,
        randomness: EncryptRandomness::from_bytes(&[7; EncryptRandomness::BYTES]),
    };
    let password = Password::new(PASSWORD).unwrap();
    let keystore = Keystore::encrypt(&validator_key(), &password, options).unwrap();
    sandbox.write("home/keys/one.json", &keystore.to_json());
    let password = sandbox.write("password", PASSWORD);
    let genesis = sandbox.write("net.toml", document);
    NodeCommand::new(sandbox)
        .arg("--with-unused-ports")
        .arg("--genesis")
        .arg(genesis)
        .arg("--validator-key")
        .arg("one")
        .arg("--password-file")
        .arg(password)
}

#[tokio::test]
async fn port_in_use_is_reported_with_its_setting() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap();
    let sandbox = Sandbox::new();
    let ended = NodeCommand::new(&sandbox)
        .arg("--dev")
        .set(&format!("rpc.listen={address}"))
        .set("metrics.listen=127.0.0.1:0")
        .run()
        .await;
    assert_eq!(ended.code, Some(1), "{ended:?}");
    for part in [&address.to_string(), "--set rpc.listen", "--instance"] {
        assert!(ended.stderr.contains(part), "{part}: {ended:?}");
    }
}

#[tokio::test]
async fn second_process_on_the_same_home_exits_and_the_first_keeps_running() {
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let second = NodeCommand::development(&sandbox)
        .with_output_name("second")
        .run()
        .await;
    assert_eq!(second.code, Some(73), "{second:?}");
    for part in ["is in use by process", "--instance 1"] {
        assert!(second.stderr.contains(part), "{part}: {second:?}");
    }
    node.status().await;
    assert_eq!(node.stop().await.code, Some(0));
}

#[tokio::test]
async fn store_of_another_network_is_rejected_and_unchanged() {
    let sandbox = Sandbox::new();
    let first = document(
        "my-net",
        TimestampMs::new(1_700_000_000_000),
        ConsensusKind::Solo,
    );
    let node = command(&sandbox, &first).start().await.unwrap();
    assert_eq!(node.stop().await.code, Some(0));
    let before = sandbox.files_except("LOCK");
    let other = document(
        "my-net",
        TimestampMs::new(1_700_000_001_000),
        ConsensusKind::Solo,
    );
    let ended = command(&sandbox, &other).run().await;
    assert_eq!(ended.code, Some(78), "{ended:?}");
    assert!(
        ended.stderr.contains("contains the data of genesis"),
        "{ended:?}"
    );
    assert_eq!(sandbox.files_except("LOCK"), before);
    // The store still works with its own genesis document.
    let node = command(&sandbox, &first).start().await.unwrap();
    assert_eq!(node.stop().await.code, Some(0));
}

#[tokio::test]
async fn startup_errors_are_specific() {
    let time = TimestampMs::new(1_700_000_000_000);
    let sandbox = Sandbox::new();
    sandbox.write("home/dev-local/config.toml", "[rpc\n");
    let ended = NodeCommand::development(&sandbox).run().await;
    assert_eq!(ended.code, Some(78), "{ended:?}");
    assert!(ended.stderr.contains("config.toml"), "{ended:?}");

    let sandbox = Sandbox::new();
    sandbox.write("home/dev-local/config.toml", "[rpc]\nlisen = \"[::1]:1\"\n");
    let ended = NodeCommand::development(&sandbox).run().await;
    assert_eq!(ended.code, Some(78), "{ended:?}");
    assert!(
        ended.stderr.contains("did you mean 'rpc.listen'?"),
        "{ended:?}"
    );

    let sandbox = Sandbox::new();
    std::fs::create_dir_all(sandbox.home().join("dev-local/config.toml")).unwrap();
    let ended = NodeCommand::development(&sandbox).run().await;
    assert_eq!(ended.code, Some(74), "{ended:?}");

    let sandbox = Sandbox::new();
    let mut two = document("my-net", time, ConsensusKind::Tendermint);
    two.push_str(&validator("my-net", "two", 10));
    let alone = command(&sandbox, &two).set("p2p.enabled=false");
    let ended = alone.run().await;
    assert_eq!(ended.code, Some(78), "{ended:?}");
    assert!(ended.stderr.contains("2 in all"), "{ended:?}");

    let sandbox = Sandbox::new();
    let with_key = command(&sandbox, &document("my-net", time, ConsensusKind::Solo));
    sandbox.write("password", "another password");
    let ended = with_key.run().await;
    assert_eq!(ended.code, Some(1), "{ended:?}");
    assert!(!ended.stderr.contains(PASSWORD), "{ended:?}");
}

#[tokio::test]
async fn killed_single_validator_recovers_with_every_voting_engine() {
    use ConsensusKind::{Pbft, Raft, Solo, Tendermint};
    // The other kinds need miners, a membership or zones; the tests of networks restart those.
    for engine in [Solo, Pbft, Tendermint, Raft] {
        let sandbox = Sandbox::new();
        let genesis = document("my-net", TimestampMs::new(1_700_000_000_000), engine);
        let command = command(&sandbox, &genesis);
        let mut last = 0;
        for _ in 0..3 {
            let mut node = command.start().await.unwrap();
            let before = node.status().await.height.get();
            assert!(before >= last, "{engine}");
            pay(&node, &[Account::development(0)], 1).await;
            last = node.status().await.height.get();
            assert!(last > before, "{engine}");
            node.kill();
        }
    }
}

#[tokio::test]
async fn clock_behind_the_chain_is_reported_and_blocks_continue() {
    let sandbox = Sandbox::new();
    let tomorrow = TimestampMs::new(now().get() + 86_400_000);
    let command = command(&sandbox, &document("my-net", tomorrow, ConsensusKind::Solo));
    let node = command.start().await.unwrap();
    eventually("a block", async || {
        (node.status().await.height.get() > 1).then_some(())
    })
    .await;
    let status = node.status().await;
    let block = node.client().block(Some(status.height)).await.unwrap();
    assert_eq!(
        block.block.header.time.get(),
        tomorrow.get() + status.height.get()
    );
    let page = get(node.metrics(), "/healthz?verbose").await;
    assert_eq!(page.status, 200, "{page:?}");
    assert!(page.body.contains("s behind the last block"), "{page:?}");
    assert_eq!(node.stop().await.code, Some(0));
}

/// Starts an HTTP proxy on the host of a node. It adds the same headers as nginx and
/// Caddy, and forwards everything else unchanged.
async fn start_proxy(node: String) -> String {
    const FORWARDED: &str = "X-Forwarded-For: 203.0.113.7\r\nForwarded: for=203.0.113.7\r\n";
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut node = TcpStream::connect(&node).await.unwrap();
            let mut request_line = Vec::new();
            while !request_line.ends_with(b"\r\n") {
                request_line.push(client.read_u8().await.unwrap());
            }
            node.write_all(&request_line).await.unwrap();
            node.write_all(FORWARDED.as_bytes()).await.unwrap();
            let _ = copy_bidirectional(&mut client, &mut node).await;
        }
    });
    address
}

async fn start_node_with_peers(sandbox: &Sandbox) -> NodeProcess {
    let document = document("my-net", now(), ConsensusKind::Solo);
    let command = command(sandbox, &document).set("p2p.listen=127.0.0.1:0");
    command.start().await.unwrap()
}

const DAY: DurationMs = DurationMs::new(86_400_000);

#[tokio::test]
async fn admin_call_through_proxy_is_refused() {
    let sandbox = Sandbox::new();
    let node = start_node_with_peers(&sandbox).await;
    let proxy = start_proxy(node.endpoint().to_owned()).await;
    let ban = json!([key(10).public_key(), DAY, "by a stranger"]);
    let ban = request("pyralog_banPeer", &ban).to_string();
    for endpoint in [&proxy, node.endpoint()] {
        let response = call(endpoint, &ban).await;
        let banned = node.client().peers().await.unwrap().banned;
        assert_eq!(banned, [], "{response}");
        let failure = parse_error(&response);
        assert_eq!(failure.kind, RpcErrorKind::Unauthorized);
        assert_eq!(failure.reason, "admin_token_required");
    }
    assert_eq!(node.stop().await.code, Some(0));
}

#[tokio::test]
async fn admin_token_authorizes_http_and_web_socket() {
    let sandbox = Sandbox::new();
    let node = start_node_with_peers(&sandbox).await;
    let headers = node.admin_headers();
    let http = HttpClientBuilder::default().set_headers(headers.clone());
    let http = http.build(format!("http://{}", node.endpoint())).unwrap();
    let web_socket = WsClientBuilder::default().set_headers(headers.clone());
    let web_socket = web_socket.build(format!("ws://{}", node.endpoint()));
    let web_socket = web_socket.await.unwrap();
    let peer = key(10).public_key();
    http.ban_peer(peer, DAY, "noise".to_owned()).await.unwrap();
    assert!(web_socket.unban_peer(peer).await.unwrap());
    assert!(!http.unban_peer(peer).await.unwrap());
    let ended = node.stop().await;
    assert_eq!(ended.code, Some(0));
    let header = headers["authorization"].to_str().unwrap();
    let token = header.strip_prefix("Bearer ").unwrap();
    assert!(!ended.stderr.contains(token) && !ended.stdout.contains(token));
}

#[tokio::test]
async fn node_with_low_disk_space_rejects_transactions_and_serves_reads() {
    let sandbox = Sandbox::new();
    // A reserve above the free space of any disk.
    let command = NodeCommand::development(&sandbox).set("store.free_bytes_min=16TiB");
    let node = command.start().await.unwrap();
    let (account, status) = (Account::development(0), node.status().await);
    let payment = account.sign_payment(&status, Nonce::new(0), account.address(), Amount::new(1));
    let refused = node.client().submit_transaction(Hex(payment)).await;
    let failure = RpcError::from_client_error(&refused.unwrap_err()).unwrap();
    assert_eq!(failure.kind, RpcErrorKind::DiskLow);
    assert!(
        failure.reason == "disk_low" && failure.retryable,
        "{failure:?}"
    );
    let page = get(node.metrics(), "/readyz").await;
    assert!(
        page.status == 503 && page.body.contains("DISK_LOW"),
        "{page:?}"
    );
    assert_eq!(get(node.metrics(), "/livez").await.status, 200);
    node.client().account(account.address()).await.unwrap();
    assert!(node.stderr().contains("DISK_LOW"));
    assert_eq!(node.stop().await.code, Some(0));
}

#[tokio::test]
async fn shutdown_ends_waiting_requests_with_a_retryable_error() {
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    // This request is still waiting when the node stops. The interim response shows that
    // the node has begun to handle it.
    let parameters = json!([
        pyralog_primitives::TransactionId::ZERO,
        DurationMs::new(60_000)
    ]);
    let body = request("pyralog_waitTransaction", &parameters).to_string();
    let message = post("Expect: 100-continue\r\n", &body);
    let head = message.strip_suffix(body.as_bytes()).unwrap();
    let mut stream = TcpStream::connect(node.endpoint()).await.unwrap();
    stream.write_all(head).await.unwrap();
    let mut interim = [0; 25];
    with_wait_timeout("an interim response", stream.read_exact(&mut interim))
        .await
        .unwrap();
    assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream.write_all(body.as_bytes()).await.unwrap();
    // The node responds to a later request meanwhile.
    node.client().node_status().await.unwrap();
    let ended = node.stop().await;
    assert_eq!(ended.code, Some(0), "{ended:?}");
    assert!(ended.stderr.contains("stopped"), "{ended:?}");
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (_, body) = response.split_once("\r\n\r\n").unwrap();
    let failure = parse_error(&serde_json::from_str(body).unwrap());
    assert_eq!(
        (failure.reason.as_ref(), failure.retryable),
        ("stopping", true)
    );
}
