//! A node with `consensus.app`, against an application on the server of tendermint-abci. `make abci` tests real ones.

use std::sync::{Arc, Mutex};

use pyralog_api::{Hex, PyralogClient, TransactionStatus};
use pyralog_primitives::action::{Action, Value};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::text::encode_hex;
use pyralog_primitives::{DurationMs, Nonce};
use pyralog_testnet::{Account, NodeCommand, NodeProcess, Sandbox, eventually};
use tendermint_abci::{Application, ServerBuilder};
use tendermint_proto::v0_38::abci::{
    ExecTxResult, RequestCheckTx, RequestFinalizeBlock, RequestInfo, RequestQuery, ResponseCheckTx,
    ResponseCommit, ResponseFinalizeBlock, ResponseInfo, ResponseQuery,
};

/// Height, and the concatenated transactions, which are also the app hash.
type State = (i64, Vec<u8>);

/// Application that concatenates transactions. `CheckTx` rejects `bad`, and `FinalizeBlock` fails `fail`.
#[derive(Clone, Default)]
struct Concatenation {
    committed: Arc<Mutex<State>>,
    finalized: Arc<Mutex<State>>,
}

impl Application for Concatenation {
    fn info(&self, _: RequestInfo) -> ResponseInfo {
        let (last_block_height, text) = self.committed.lock().unwrap().clone();
        ResponseInfo {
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
            ..Default::default()
        }
    }

    fn finalize_block(&self, request: RequestFinalizeBlock) -> ResponseFinalizeBlock {
        let (height, mut text) = self.committed.lock().unwrap().clone();
        assert_eq!(request.height, height + 1);
        text.extend(request.txs.iter().filter(|tx| *tx != "fail").flatten());
        *self.finalized.lock().unwrap() = (request.height, text.clone());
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

/// Sends a transaction for the application, and returns the reason of its failure.
async fn send(node: &NodeProcess, nonce: u64, text: &str) -> Option<String> {
    let (client, sender) = (node.client(), Account::development(0));
    let action = Action::Abci {
        transaction: Value::new(text.into()).unwrap(),
    };
    let transaction =
        sender.sign(sender.build_body(&node.status().await, Nonce::new(nonce), vec![action]));
    let id = client
        .submit_transaction(Hex(transaction))
        .await
        .unwrap()
        .transaction;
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

#[tokio::test]
async fn application_follows_the_chain_through_kills() {
    let app = Concatenation::default();
    let server = ServerBuilder::default()
        .bind("127.0.0.1:0", app.clone())
        .unwrap();
    let sandbox = Sandbox::new();
    let without_app = NodeCommand::development(&sandbox).set("database.enabled=false");
    let command = without_app
        .clone()
        .set(&format!("consensus.app=abci:tcp://{}", server.local_addr()));
    std::thread::spawn(move || drop(server.listen()));

    let mut node = command.start().await.unwrap();
    assert_eq!(send(&node, 0, "a").await, None);
    assert_eq!(send(&node, 1, "bad").await.unwrap(), "application_rejected");
    assert_eq!(send(&node, 1, "fail").await.unwrap(), "application_error");
    assert_eq!(send(&node, 2, "b").await, None);
    node.kill();

    node = command.start().await.unwrap();
    assert_eq!(send(&node, 3, "c").await, None);
    wait_for_text(&node, "abc").await;
    node.stop().await;

    // An application that has lost its state gets all blocks again.
    *app.committed.lock().unwrap() = State::default();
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
