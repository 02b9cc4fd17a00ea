//! OpenTelemetry traces, as a collector receives them.

use std::sync::{Arc, Mutex};

use pyralog_api::{Hex, PyralogClient};
use pyralog_primitives::{Amount, Nonce};
use pyralog_testnet::{Account, NodeCommand, NodeProcess, Sandbox, eventually};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::sql::admin;

/// Server that keeps the spans of all requests.
#[derive(Clone, Default)]
struct Collector(Arc<Mutex<Vec<Value>>>);

impl Collector {
    /// Starts a collector, and a node that exports to it.
    async fn start(sandbox: &Sandbox, setting: &str) -> (Self, NodeProcess) {
        let (collector, listener) = (
            Self::default(),
            TcpListener::bind("127.0.0.1:0").await.unwrap(),
        );
        let endpoint = format!(
            "traces.endpoint=http://{}/v1/traces",
            listener.local_addr().unwrap()
        );
        let serving = collector.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                serving.receive(stream).await;
            }
        });
        let command = NodeCommand::development(sandbox).set("traces.enabled=true");
        (
            collector,
            command.set(&endpoint).set(setting).start().await.unwrap(),
        )
    }

    async fn receive(&self, stream: TcpStream) {
        let (mut stream, mut head) = (BufReader::new(stream), String::new());
        while !head.ends_with("\r\n\r\n") {
            assert!(stream.read_line(&mut head).await.unwrap() > 0);
        }
        assert!(
            head.starts_with("POST /v1/traces ") && head.contains("application/json"),
            "{head}"
        );
        let length = head
            .lines()
            .find_map(|line| line.strip_prefix("content-length: "));
        let mut body = vec![0; length.unwrap().parse().unwrap()];
        stream.read_exact(&mut body).await.unwrap();
        let request: Value = serde_json::from_slice(&body).unwrap();
        let spans = request["resourceSpans"][0]["scopeSpans"][0]["spans"]
            .as_array()
            .unwrap();
        self.0.lock().unwrap().extend(spans.iter().cloned());
        let response = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
        stream.write_all(response.as_bytes()).await.unwrap();
    }

    /// Waits for the top span of a trace, which is sent last. Returns it, and the names of its children.
    async fn trace(&self, id: &str, name: &str) -> (Value, Vec<String>) {
        eventually("the trace", async || {
            let spans = self.0.lock().unwrap();
            let top = spans
                .iter()
                .find(|span| span["traceId"] == id && span["name"] == name)?;
            let children = spans
                .iter()
                .filter(|span| span["traceId"] == id && span["parentSpanId"] == top["spanId"]);
            Some((
                top.clone(),
                children
                    .map(|span| span["name"].as_str().unwrap().to_owned())
                    .collect(),
            ))
        })
        .await
    }
}

#[tokio::test]
async fn transaction_has_a_trace_under_its_id() {
    let sandbox = Sandbox::new();
    let (collector, node) = Collector::start(&sandbox, "traces.sample_one_in=1").await;
    let account = Account::development(0);
    let payment = account.sign_payment(
        &node.status().await,
        Nonce::new(0),
        account.address(),
        Amount::new(1),
    );
    let id = payment.id().to_string();
    node.client()
        .submit_transaction(Hex(payment))
        .await
        .unwrap();
    let (root, children) = collector.trace(&id[..32], "transaction").await;
    assert_eq!(children, ["consensus", "commit", "admit", "mempool"]);
    assert_eq!(root["parentSpanId"], "");
    assert_eq!(root["attributes"][0]["value"]["stringValue"], id);
}

#[tokio::test]
async fn statement_joins_the_trace_of_its_client_without_its_text() {
    let sandbox = Sandbox::new();
    let (collector, node) = Collector::start(&sandbox, "traces.sample_one_in=1000000000").await;
    let run = async |sql: &str, trace: &str, flags: &str| {
        let sql = format!("{sql} /*traceparent='00-{trace}-b7ad6b7169203331-{flags}'*/");
        admin(&node).execute_sql(sql, None, None, None).await
    };
    let [unsampled, sampled, failed] = ["a", "b", "c"].map(|digit| digit.repeat(32));
    run("SELECT 1", &unsampled, "00").await.unwrap();
    run("SELECT 'secret'", &sampled, "01").await.unwrap();
    run("SELECT 1 / n FROM generate_series(0, 1) n", &failed, "01")
        .await
        .unwrap_err();
    let (statement, children) = collector.trace(&sampled, "query").await;
    assert_eq!(statement["parentSpanId"], "b7ad6b7169203331");
    assert_eq!(children, ["execute", "fetch", "commit"]);
    assert_eq!(
        collector.trace(&failed, "query").await.0["status"]["code"],
        2
    );
    let all = Value::from(collector.0.lock().unwrap().clone()).to_string();
    assert!(
        !all.contains("secret") && !all.contains(&unsampled),
        "{all}"
    );
}
