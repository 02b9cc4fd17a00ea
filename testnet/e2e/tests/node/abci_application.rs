//! A node with `consensus.app`, against an application on the server of tendermint-abci. `make abci` tests real ones.

use std::sync::{Arc, Mutex};

use pyralog_api::{Hex, PyralogClient, TransactionStatus};
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::action::{Action, Value};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::text::encode_hex;
use pyralog_primitives::{DurationMs, Nonce, SecretKey, TimestampMs, TransactionId};
use pyralog_testnet::{Account, NodeCommand, NodeProcess, Sandbox, eventually};
use tendermint_abci::{Application, ServerBuilder};
use tendermint_proto::v0_38::abci::{
    ExecTxResult, RequestCheckTx, RequestFinalizeBlock, RequestInfo, RequestQuery, ResponseCheckTx,
    ResponseCommit, ResponseFinalizeBlock, ResponseInfo, ResponseQuery,
};

use crate::operation::document;

/// Height, and the concatenated transactions, which are also the app hash.
type State = (i64, Vec<u8>);

/// Application that concatenates transactions. `CheckTx` rejects `bad`, and `FinalizeBlock` fails `fail`. Like the Cosmos
/// SDK, it executes a repeated block on the results of the first attempt. A byte takes one unit of gas.
#[derive(Clone, Default)]
struct Concatenation {
    committed: Arc<Mutex<State>>,
    finalized: Arc<Mutex<State>>,
    /// Makes `FinalizeBlock` of a block with transactions wait, after it has executed them.
    pause: Arc<tokio::sync::Mutex<()>>,
}

impl Application for Concatenation {
    fn info(&self, _: RequestInfo) -> ResponseInfo {
        let (last_block_height, text) = self.committed.lock().unwrap().clone();
        ResponseInfo {
            data: "concatenation".to_owned(),
            last_block_height,
            last_block_app_hash: text.into(),
            ..Default::default()
        }
    }

    fn query(&self, _: RequestQuery) -> ResponseQuery {
        ResponseQuery {
            value: self.committed.lock().unwrap().1.clone().into(),
            ..Default::default()
        }
    }

    fn check_tx(&self, request: RequestCheckTx) -> ResponseCheckTx {
        ResponseCheckTx {
            code: u32::from(request.tx == "bad"),
            gas_wanted: request.tx.len().try_into().unwrap(),
            ..Default::default()
        }
    }

    fn finalize_block(&self, request: RequestFinalizeBlock) -> ResponseFinalizeBlock {
        let (height, mut text) = (
            self.committed.lock().unwrap().0,
            self.finalized.lock().unwrap().1.clone(),
        );
        assert!(request.txs.concat().len() <= 4);
        assert_eq!(request.height, height + 1);
        text.extend(request.txs.iter().filter(|tx| *tx != "fail").flatten());
        *self.finalized.lock().unwrap() = (request.height, text.clone());
        if !request.txs.is_empty() {
            drop(self.pause.blocking_lock());
        }
        let results = request.txs.iter().map(|tx| ExecTxResult {
            code: u32::from(tx == "fail"),
            ..Default::default()
        });
        ResponseFinalizeBlock {
            tx_results: results.collect(),
            app_hash: text.into(),
            ..Default::default()
        }
    }

    fn commit(&self) -> ResponseCommit {
        *self.committed.lock().unwrap() = self.finalized.lock().unwrap().clone();
        ResponseCommit::default()
    }
}

async fn submit(node: &NodeProcess, nonce: u64, text: &str) -> TransactionId {
    let (client, sender) = (node.client(), Account::development(0));
    let action = Action::Abci {
        transaction: Value::new(text.into()).unwrap(),
    };
    let transaction =
        sender.sign(sender.build_body(&node.status().await, Nonce::new(nonce), vec![action]));
    client
        .submit_transaction(Hex(transaction))
        .await
        .unwrap()
        .transaction
}

/// Sends a transaction for the application, and returns the reason of its failure.
async fn send(node: &NodeProcess, nonce: u64, text: &str) -> Option<String> {
    let (client, id) = (node.client(), submit(node, nonce, text).await);
    match eventually("the transaction is resolved", async || {
        client
            .wait_transaction(id, DurationMs::new(100), None)
            .await
            .ok()
            .filter(TransactionStatus::is_resolved)
    })
    .await
    {
        TransactionStatus::Final { failure, .. } => failure,
        TransactionStatus::Evicted { reason, .. } => Some(reason),
        other => panic!("{other:?}"),
    }
}

async fn wait_for_text(node: &NodeProcess, text: &str) {
    let (client, expected) = (node.client(), encode_hex(text.as_bytes()));
    eventually(text, async || {
        (client.abci_query(String::new(), None).await.unwrap().value == expected).then_some(())
    })
    .await;
    let recorded = client.state(StateKey::AppHash, None).await.unwrap().value;
    assert_eq!(recorded.as_deref(), Some(text.as_bytes()));
}

/// Starts a new instance of the application on a state, and returns it with the command of its node.
fn start_app(node: &NodeCommand, state: State) -> (Concatenation, NodeCommand) {
    let app = Concatenation {
        committed: Arc::new(Mutex::new(state.clone())),
        finalized: Arc::new(Mutex::new(state)),
        pause: Arc::default(),
    };
    let server = ServerBuilder::default()
        .bind("127.0.0.1:0", app.clone())
        .unwrap();
    let command = node
        .clone()
        .set(&format!("consensus.app=abci:tcp://{}", server.local_addr()));
    std::thread::spawn(move || drop(server.listen()));
    (app, command)
}

fn node_command(sandbox: &Sandbox, section: &str) -> NodeCommand {
    let document = document(
        "dev-abci",
        TimestampMs::new(1_700_000_000_000),
        ConsensusKind::Solo,
    ) + section;
    NodeCommand::new(sandbox)
        .arg("--genesis")
        .arg(sandbox.write("net.toml", &document))
        .arg("--with-unused-ports")
        .arg("--validator-key=validator")
        .arg("--password-file")
        .arg(sandbox.write_key("validator", &SecretKey::from_seed(&[9; 32])))
}

const APPLICATION: &str = "[application]\nname = \"concatenation\"\nblock_gas_max = 4\n";

#[tokio::test]
async fn application_follows_the_chain_through_kills() {
    let sandbox = Sandbox::new();
    let without_app = node_command(&sandbox, APPLICATION);
    let (app, command) = start_app(&without_app, State::default());
    let mut node = command.start().await.unwrap();
    assert_eq!(send(&node, 0, "a").await, None);
    assert_eq!(send(&node, 1, "bad").await.unwrap(), "application_rejected");
    assert_eq!(send(&node, 1, "too long").await.unwrap(), "gas_above_block");
    // These two become ready together, and need a block each.
    submit(&node, 2, "b").await;
    assert_eq!(send(&node, 1, "fail").await.unwrap(), "application_error");
    wait_for_text(&node, "ab").await;

    // The node crashes between `FinalizeBlock` and `Commit`, and the application keeps running.
    let pause = app.pause.lock().await;
    submit(&node, 3, "c").await;
    eventually("the application executes", async || {
        app.finalized
            .lock()
            .unwrap()
            .1
            .ends_with(b"c")
            .then_some(())
    })
    .await;
    node.kill();
    drop(pause);
    let mut waiting = command.spawn();
    eventually("the node waits", async || {
        waiting
            .stderr()
            .contains("restart the application")
            .then_some(())
    })
    .await;
    waiting.kill();
    let state = app.committed.lock().unwrap().clone();
    node = start_app(&without_app, state).1.start().await.unwrap();
    wait_for_text(&node, "abc").await;
    node.stop().await;

    // An application that has lost its state gets all blocks again.
    let (app, command) = start_app(&without_app, State::default());
    node = command.start().await.unwrap();
    wait_for_text(&node, "abc").await;
    node.stop().await;
    app.committed.lock().unwrap().1.push(b'!');
    assert!(
        command
            .run()
            .await
            .stderr
            .contains("differs from that of the chain")
    );
    assert!(
        without_app
            .run()
            .await
            .stderr
            .contains("set consensus.app to its address")
    );
}

#[tokio::test]
async fn node_runs_only_the_application_of_its_genesis() {
    for (section, error) in [
        (String::new(), "has no [application]"),
        (APPLICATION.replace("concatenation", "bank"), "calls itself"),
        (
            format!("{APPLICATION}state_sha256 = \"{}\"\n", "00".repeat(32)),
            "SHA-256",
        ),
    ] {
        let sandbox = Sandbox::new();
        let refused = start_app(&node_command(&sandbox, &section), State::default())
            .1
            .run()
            .await;
        assert!(
            refused.code == Some(78) && refused.stderr.contains(error),
            "{}",
            refused.stderr
        );
    }
}
