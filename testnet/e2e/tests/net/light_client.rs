//! The light client of the command line, against a network with staking and malicious nodes.

use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use jsonrpsee::http_client::HttpClient;
use pyralog_api::{Hex, PyralogClient, RpcError, Subject, WaitFor};
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::block::Header;
use pyralog_primitives::certificate::{Certificate, Signers};
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::codec::List;
use pyralog_primitives::light_block::{CompactLightBlock, LightBlock};
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{Amount, DurationMs, Height, Nonce, Round, SignBytes, StateRoot};
use pyralog_testnet::{Account, eventually, program_path, with_test_timeout};
use serde_json::{Value, json};

use crate::malicious_proxy::MaliciousProxy;
use crate::membership::{Node, address, consensus_key, genesis_document};

/// Options that a slow machine does not exceed between two commands.
const TRUST: &str = "--genesis net.toml --trusting-period 1h --max-age 1h";

/// Process of `pyralog-node light`.
struct Proxy(Child);

impl Drop for Proxy {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

async fn start_proxy(node: &Node, primary: &str) -> (Proxy, HttpClient) {
    let log = node.sandbox.path("proxy.log");
    let child = Command::new(program_path("pyralog-node"))
        .current_dir(node.sandbox.path(""))
        .env("PYRALOG_HOME", node.sandbox.home())
        .args(format!("light {TRUST} --listen 127.0.0.1:0 --node {primary}").split(' '))
        .stdout(Stdio::null())
        .stderr(std::fs::File::create(&log).unwrap())
        .spawn();
    let proxy = Proxy(child.unwrap());
    let url = eventually("the proxy listens", async || {
        let text = std::fs::read_to_string(&log).unwrap();
        assert!(!text.contains("error:"), "{text}");
        Some(text.split_once("http://")?.1.split_once('\n')?.0.to_owned())
    });
    (
        proxy,
        HttpClient::builder()
            .build(format!("http://{}", url.await))
            .unwrap(),
    )
}

async fn latest(node: &Node) -> LightBlock {
    node.process
        .client()
        .light_block(None, None)
        .await
        .unwrap()
        .0
        .expand(None)
        .unwrap()
}

fn forge(
    header: Header,
    round: Round,
    validators: ValidatorSet,
    next_validators: ValidatorSet,
) -> LightBlock {
    let (height, value) = (header.height, header.id());
    let message = SignBytes::vote(
        header.genesis,
        VoteKind::Precommit,
        height,
        round,
        Some(value),
    );
    let keys: Vec<_> = (0..4).map(consensus_key).collect();
    let signatures = validators.iter().map(|member| {
        keys.iter()
            .find(|key| key.public_key() == member.key)
            .unwrap()
            .sign(&message)
    });
    let (signers, signatures) = (
        Signers::of(&validators, |_| true),
        List::new(signatures.collect()).unwrap(),
    );
    LightBlock {
        header,
        certificate: Certificate::Quorum {
            height,
            round,
            value,
            signers,
            signatures,
        },
        validators,
        next_validators,
    }
}

/// Trusts the latest block, serves a forgery of a later one to the client, and reports the evidence.
async fn attack(
    node: &Node,
    malicious: &MaliciousProxy,
    forgery: impl Fn(LightBlock) -> LightBlock,
) {
    let trusted: Value =
        serde_json::from_str(&node.cli(&format!("light sync {TRUST} --output json"))).unwrap();
    let base: ValidatorSet =
        serde_json::from_value(trusted["trusted"]["next_validators"].clone()).unwrap();
    let height = node.height().await;
    eventually("two more blocks", async || {
        (node.height().await > height + 1).then_some(())
    })
    .await;
    let forged: CompactLightBlock = forgery(latest(node).await).compact(Some(&base));
    malicious.tamper("pyralog_lightBlock", move |result| {
        *result = json!(Hex(forged.clone()));
    });
    let (primary, witness) = (&malicious.url, node.process.endpoint());
    node.assert_fails(
        &format!("light sync {TRUST} --node {primary} --witness http://{witness}"),
        "attack detected",
    );
    node.assert_fails(&format!("light sync {TRUST}"), "attack detected");
    let file = node.sandbox.home().join(format!(
        "light/{}/attack.json",
        trusted["trusted"]["genesis"].as_str().unwrap()
    ));
    let report = format!("light report {} --from dev-5 --wait", file.display());
    node.cli(&report);
    node.assert_fails(&report, "accepts none of the evidence");
    std::fs::remove_file(file).unwrap();
}

/// Runs the example of the Rust library, which prints a balance.
async fn run_example(
    node: &Node,
    url: &str,
    account: pyralog_primitives::Address,
) -> std::process::Output {
    let header = latest(node).await.header;
    let checkpoint = format!("{}:{}", header.height, header.id());
    Command::new(program_path("examples/verified_balance"))
        .current_dir(node.sandbox.path(""))
        .args([
            "net.toml",
            url,
            "example",
            &account.to_string(),
            &checkpoint,
        ])
        .output()
        .unwrap()
}

async fn check_proxy(node: &Node, malicious: &MaliciousProxy) {
    let (_proxy, proxy) = start_proxy(node, &malicious.url).await;
    let (sender, to) = (Account::development(6), Account::development(7).address());
    let stale = node
        .process
        .client()
        .light_proof(Subject::State {
            key: StateKey::Account { address: to },
        })
        .await
        .unwrap();
    let payment = sender.sign_payment(
        &proxy.node_status().await.unwrap(),
        Nonce::new(0),
        to,
        Amount::new(7),
    );
    let id = proxy
        .submit_transaction(Hex(payment))
        .await
        .unwrap()
        .transaction;
    proxy
        .wait_transaction(id, DurationMs::new(60_000), Some(WaitFor::Provable))
        .await
        .unwrap();
    assert_eq!(proxy.account(to).await.unwrap().balance.get() % 10, 7);
    let proved = run_example(node, &malicious.url, to).await;
    assert!(
        String::from_utf8_lossy(&proved.stdout).contains("7 tokens, proved at height"),
        "{proved:?}"
    );
    let height = proxy.receipt(id).await.unwrap().height;
    // Below the trusted height, so these need the journal of block ids.
    proxy.block(Some(Height::FIRST)).await.unwrap();
    assert_eq!(proxy.receipts(height).await.unwrap().len(), 1);
    let reason = |error| RpcError::from_client_error(&error).unwrap().reason;
    assert_eq!(reason(proxy.peers().await.unwrap_err()), "unverifiable");

    let rejected = "verification_failed";
    malicious.tamper("pyralog_lightProof", move |result| *result = json!(stale));
    assert_eq!(
        reason(proxy.account(to).await.unwrap_err()),
        rejected,
        "an older state"
    );
    assert!(!run_example(node, &malicious.url, to).await.status.success());
    assert_eq!(
        reason(proxy.account(sender.address()).await.unwrap_err()),
        rejected,
        "another key"
    );
    assert_eq!(
        reason(proxy.block(Some(Height::FIRST)).await.unwrap_err()),
        rejected,
        "another history"
    );
    malicious.tamper("pyralog_lightProof", |result| {
        let Hex::<ChainProof>(mut proof) = serde_json::from_value(result.take()).unwrap();
        proof.header.tx_root = MerkleRoot::ZERO;
        *result = json!(Hex(proof));
    });
    assert_eq!(
        reason(proxy.account(to).await.unwrap_err()),
        rejected,
        "another header"
    );
    malicious.tamper("pyralog_receipts", |result| *result = json!([]));
    assert_eq!(
        reason(proxy.receipts(height).await.unwrap_err()),
        rejected,
        "omitted receipts"
    );
    malicious.tamper("pyralog_block", |result| {
        result["block"]["transactions"] = json!([]);
    });
    assert_eq!(
        reason(proxy.block(Some(height)).await.unwrap_err()),
        rejected,
        "omitted transactions"
    );
    malicious.tamper("pyralog_block", |result| {
        result["block"]["header"]["time"] = json!("1");
    });
    assert_eq!(
        reason(proxy.block(Some(height)).await.unwrap_err()),
        rejected,
        "an old header changed"
    );
}

async fn detect_attacks_and_slash(engine: ConsensusKind) {
    // On a slow machine, no evidence may expire, and no validator may be jailed for its late start.
    let document = genesis_document(engine)
        .replace(" = 150\n", " = 100000\n")
        .replace("unbonding_time = \"10s\"", "unbonding_time = \"2h\"")
        .replace(
            "downtime_window_blocks = 50\n",
            "downtime_window_blocks = 10000\n",
        );
    let mut nodes = Vec::new();
    for validator in 0..4 {
        nodes.push(Node::start(&document, Some(validator), &nodes, &[]).await);
    }
    let (node, malicious) = (
        &nodes[0],
        MaliciousProxy::start(nodes[0].process.client()).await,
    );
    eventually("three blocks", async || {
        (node.height().await > 2).then_some(())
    })
    .await;

    // Genesis is older than the trusting period.
    node.assert_fails(&format!("light sync {TRUST}"), "pass a recent --checkpoint");
    let block = latest(node).await;
    let header = block.header.clone();
    node.assert_fails(
        &format!(
            "light sync {TRUST} --checkpoint {}:{}",
            header.height, header.parent
        ),
        "the checkpoint is",
    );
    // The client saves the checkpoint even if there is no later block. Its second request is for the latest.
    let (base, is_first) = (block.next_validators.clone(), AtomicBool::new(true));
    let unchanged = json!(Hex(block.compact(Some(&base))));
    malicious.tamper("pyralog_lightBlock", move |result| {
        if !is_first.swap(false, Ordering::Relaxed) {
            result.clone_from(&unchanged);
        }
    });
    let checkpoint = format!("{}:{}", header.height, header.id());
    node.cli(&format!(
        "light sync {TRUST} --checkpoint {checkpoint} --node {}",
        malicious.url
    ));
    malicious.tamper("pyralog_lightBlock", |_| ());

    check_proxy(node, &malicious).await;

    // Half of the power signs a state root of its own, in a round without votes.
    attack(node, &malicious, |real| {
        let attackers = real
            .validators
            .iter()
            .filter(|member| [2, 3].map(address).contains(&member.key.address()));
        let set = ValidatorSet::new(attackers.copied().collect()).unwrap();
        let header = Header {
            state_root: StateRoot::ZERO,
            validators_root: set.root(),
            next_validators_root: set.root(),
            ..real.header
        };
        forge(header, Round::new(99), set.clone(), set)
    })
    .await;
    for validator in [2, 3] {
        node.wait_for_status(validator, "tombstoned").await;
    }
    eventually("the attackers leave", async || {
        (latest(node).await.validators.count() == 2).then_some(())
    })
    .await;

    // All remaining validators sign a second block in the same round.
    attack(node, &malicious, |real| {
        let round = real.certificate.votes(&real.validators)[0].round;
        forge(
            Header {
                tx_root: MerkleRoot::ZERO,
                ..real.header
            },
            round,
            real.validators,
            real.next_validators,
        )
    })
    .await;
    for validator in 0..4 {
        node.wait_for(
            &format!("validator status {}", address(validator)),
            "stake 0 tokens",
        )
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn light_client_detects_attacks_under_tendermint() {
    with_test_timeout(detect_attacks_and_slash(ConsensusKind::Tendermint)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn light_client_detects_attacks_under_pbft() {
    with_test_timeout(detect_attacks_and_slash(ConsensusKind::Pbft)).await;
}
