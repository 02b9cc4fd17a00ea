//! GraphQL: queries over chain and database, limits, and subscriptions.

use std::fmt::Write as _;

use jsonrpsee::http_client::HttpClientBuilder;
use pyralog_api::{Hex, PyralogClient};
use pyralog_primitives::{Amount, DurationMs, Nonce, TransactionId};
use pyralog_testnet::{Account, NodeCommand, NodeProcess, Sandbox, with_wait_timeout};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;

use crate::wire::{exchange, post_to};

async fn query(node: &NodeProcess, header: &str, text: &str) -> Value {
    let response = exchange(
        node.endpoint(),
        &post_to("/graphql", header, &json!({ "query": text }).to_string()),
    )
    .await;
    assert_eq!(response.status, 200, "{response:?}");
    serde_json::from_str(&response.body).unwrap()
}

async fn reason(node: &NodeProcess, text: &str) -> Value {
    let response = query(node, "", text).await;
    response["errors"][0]["extensions"]["reason"].clone()
}

async fn pay(node: &NodeProcess, nonce: u64) -> TransactionId {
    let (client, sender) = (node.client(), Account::development(0));
    let payment = sender.sign_payment(
        &node.status().await,
        Nonce::new(nonce),
        sender.address(),
        Amount::new(u128::from(nonce) + 1),
    );
    let id = client
        .submit_transaction(Hex(payment))
        .await
        .unwrap()
        .transaction;
    client
        .wait_transaction(id, DurationMs::new(60_000), None)
        .await
        .unwrap();
    id
}

struct EventStream(Lines<BufReader<TcpStream>>);

impl EventStream {
    async fn open(node: &NodeProcess, text: &str) -> Self {
        let mut stream = TcpStream::connect(node.endpoint()).await.unwrap();
        let request = post_to(
            "/graphql",
            "Accept: text/event-stream\r\n",
            &json!({ "query": text }).to_string(),
        );
        stream.write_all(&request).await.unwrap();
        Self(BufReader::new(stream).lines())
    }

    async fn next(&mut self) -> Value {
        loop {
            let line = with_wait_timeout("an event", self.0.next_line())
                .await
                .unwrap()
                .unwrap();
            if let Some(data) = line.strip_prefix("data: ") {
                return serde_json::from_str(data).unwrap();
            }
        }
    }
}

#[tokio::test]
async fn queries_read_chain_and_database() {
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let id = pay(&node, 0).await;
    let fields = "nonce block { transactions { id } } receipt { failure events { name } }";
    let expected = json!({ "nonce": "0", "block": { "transactions": [{ "id": id }] }, "receipt": { "failure": null, "events": [{ "name": "transfer" }] } });
    let response = query(
        &node,
        "",
        &format!(
            r#"{{ transaction(id: "{id}") {{ {fields} }} block(height: "999999") {{ id }} }}"#
        ),
    )
    .await;
    assert_eq!(
        response,
        json!({ "data": { "transaction": expected, "block": null } })
    );
    assert_eq!(
        reason(&node, r#"{ account(address: "x") { nonce } }"#).await,
        "wrong_parameters"
    );

    let admin = HttpClientBuilder::default().set_headers(node.admin_headers());
    let admin = admin.build(format!("http://{}", node.endpoint())).unwrap();
    for sql in [
        "CREATE TABLE t (id bigint PRIMARY KEY, n int, s text)",
        "INSERT INTO t VALUES (9007199254740993, 1, 'a'), (2, 2, NULL), (3, 3, 'c')",
    ] {
        admin
            .execute_sql(sql.to_owned(), None, None, None)
            .await
            .unwrap();
    }
    let text = r#"{ tables { name columns { type } rows(where: [{column: "n", operator: LT, value: "3"}], orderBy: [{column: "n", descending: true}]) } }"#;
    assert_eq!(reason(&node, text).await, "admin_token_required");
    let token = format!(
        "Authorization: {}\r\n",
        node.admin_headers()["authorization"].to_str().unwrap()
    );
    let rows =
        json!([{ "id": "2", "n": 2, "s": null }, { "id": "9007199254740993", "n": 1, "s": "a" }]);
    let columns = json!([{ "type": "bigint" }, { "type": "integer" }, { "type": "text" }]);
    assert_eq!(
        query(&node, &token, text).await,
        json!({ "data": { "tables": [{ "name": "t", "columns": columns, "rows": rows }] } })
    );
    let injected = query(&node, &token, r#"{ table(name: "t\" --") { rows } }"#).await;
    assert_eq!(injected["errors"][0]["extensions"]["sqlstate"], "42P01");
}

#[tokio::test]
async fn expensive_queries_are_rejected() {
    let sandbox = Sandbox::new();
    let command = NodeCommand::development(&sandbox)
        .set("node.roles=network")
        .set("rpc.response_bytes_max=64KiB");
    let node = command.start().await.unwrap();
    let repeat = |count, part: &dyn Fn(usize) -> String| {
        (0..count).fold(String::new(), |mut text, index| {
            write!(text, " {}", part(index)).unwrap();
            text
        })
    };
    let reads = |count| {
        format!(
            "{{{}}}",
            repeat(count, &|index| format!("b{index}: block {{ id }}"))
        )
    };
    assert_eq!(reason(&node, &reads(100)).await, Value::Null);
    assert_eq!(reason(&node, &reads(101)).await, "query_too_expensive");
    let types = "fields { type { ofType { ".repeat(4) + "name" + &"}}}".repeat(4);
    let introspection = repeat(20, &|index| format!("t{index}: types {{ {types} }}"));
    assert_eq!(
        reason(&node, &format!("{{ __schema {{ {introspection} }} }}")).await,
        "query_too_expensive"
    );
    let doubling = repeat(60, &|index| {
        format!(
            "fragment F{index} on Query {{ ...F{0} ...F{0} }}",
            index + 1
        )
    });
    for text in [
        format!("{{ ...F0 }} {doubling} fragment F60 on Query {{ __typename }}"),
        "{ ...A } fragment A on Query { ...A }".to_owned(),
        format!("{{ state(key: {}) }}", "[".repeat(10_000)),
        format!("{{ {} }}", "status ".repeat(5_000)),
        format!("{{ block({}) {{ height }} }}", "height: 1 ".repeat(9)),
        format!("{{ {}: status {{ height }} }}", "a".repeat(65)),
        format!("{{ status {{ {} }} }}", "... { __typename } ".repeat(9)),
        format!("{{ {} __typename {} }}", "... { ".repeat(9), "}".repeat(9)),
    ] {
        assert_eq!(reason(&node, &text).await, "query_too_large", "{text:.30}");
    }
}

#[tokio::test]
async fn subscription_resumes_after_its_cursor() {
    let sandbox = Sandbox::new();
    let command = NodeCommand::development(&sandbox).set("node.roles=network");
    let mut node = command.start().await.unwrap();
    let subscription = |after: &str| {
        format!(
            r#"subscription {{ events(name: "transfer", after: "{after}") {{ cursor transaction {{ nonce }} }} }}"#
        )
    };
    let mut events = EventStream::open(&node, &subscription("0.0.0")).await;
    pay(&node, 0).await;
    let first = events.next().await["data"]["events"].take();
    assert_eq!(first["transaction"]["nonce"], "0");
    pay(&node, 1).await;
    node.kill();

    let node = command.start().await.unwrap();
    let mut events =
        EventStream::open(&node, &subscription(first["cursor"].as_str().unwrap())).await;
    assert_eq!(
        events.next().await["data"]["events"]["transaction"]["nonce"],
        "1"
    );
    let mut blocks =
        EventStream::open(&node, r#"subscription { blocks(after: "0") { height } }"#).await;
    assert_eq!(
        blocks.next().await,
        json!({ "data": { "blocks": { "height": "1" } } })
    );
    node.terminate();
    assert_eq!(
        events.next().await["errors"][0]["extensions"]["reason"],
        "ended"
    );
}
