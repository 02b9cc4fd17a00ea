//! Compares the JSON-RPC reference in `docs/src/build/rpc.md` with a running node.
//!
//! `rpc.discover` lists the methods and their parameters, the doc comments of the response
//! types describe the fields, and a new development node answers the example requests. The
//! text above the marker in the page is written by hand.
//!
//! After a change to the API, write the page again:
//!
//! ```text
//! UPDATE_REFERENCE=1 make t P=e2e T=rpc_reference
//! ```

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use jsonrpsee::core::client::{ClientT, Subscription, SubscriptionClientT};
use jsonrpsee::http_client::{HttpClient, HttpClientBuilder};
use pyralog_api::{Hex, PyralogClient, TransactionStatus, WaitFor};
use pyralog_primitives::action::{Action, Key, Value as ActionValue};
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Address, Amount, DurationMs, Height, Nonce, PublicKey};
use pyralog_testnet::{Account, NodeCommand, NodeProcess, Sandbox, eventually, with_test_timeout};
use serde_json::{Map, Value, json};

const PAGE: &str = "../../docs/src/build/rpc.md";
/// Start of the line that separates the hand-written text from the generated text.
const MARKER: &str = "<!-- Generated from here on.";

/// Sources of the response types.
const SOURCES: [&str; 6] = [
    include_str!("../../../node/api/src/node_views.rs"),
    include_str!("../../../node/api/src/peer_views.rs"),
    include_str!("../../../node/api/src/query_views.rs"),
    include_str!("../../../node/api/src/state_views.rs"),
    include_str!("../../../node/api/src/transaction_views.rs"),
    include_str!("../../../primitives/src/receipt.rs"),
];

/// Headings, and the method that each precedes.
const SECTIONS: [(&str, &str); 7] = [
    ("pyralog_submitTransaction", "Transactions"),
    ("pyralog_status", "Chain and state"),
    ("pyralog_peers", "Peers"),
    ("pyralog_executeSql", "SQL database"),
    ("pyralog_genesis", "Network and limits"),
    ("pyralog_subscribeEvents", "Subscriptions"),
    ("rpc.openapi", "Discovery"),
];

/// Fields whose values depend on time, randomness or the machine.
const VARYING_FIELDS: [&str; 15] = [
    "base_fee",
    "block",
    "confirmations",
    "connection_count_max",
    "cursor",
    "fee_paid",
    "head_height",
    "height",
    "id",
    "oldest",
    "parent",
    "parent_certificate",
    "receipts_root",
    "state_root",
    "time",
];
/// Certificate of the only validator, which signs a varying block id.
const SOLO_CERTIFICATE: &str = "solo";
const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Stands for omitted text.
const ELLIPSIS: &str = "…";
/// Maximum number of list items to show; longer lists are cut.
const ITEM_COUNT_MAX: usize = 4;
/// Maximum length of a text to show; longer ones are cut.
const TEXT_CHARS_MAX: usize = 140;
/// Maximum length of a line; longer objects and lists take several lines.
const LINE_CHARS_MAX: usize = 88;

/// Expiry height of the example transactions: as late as a new network allows.
const VALID_UNTIL: Height = Height::new(1_000);
const TIMEOUT: DurationMs = DurationMs::new(30_000);

#[tokio::test]
async fn rpc_reference_matches_the_node() {
    with_test_timeout(async {
        let path = Path::new(PAGE);
        let page = fs::read_to_string(path).unwrap();
        let marker = page.find(MARKER).unwrap();
        let line_end = marker + page[marker..].find('\n').unwrap() + 1;
        let (by_hand, generated) = page.split_at(line_end);
        let expected = Reference::start().await.render().await;
        if std::env::var_os("UPDATE_REFERENCE").is_some() {
            fs::write(path, format!("{by_hand}{expected}")).unwrap();
            return;
        }
        let lines = generated.lines().zip(expected.lines());
        let difference = lines.enumerate().find(|(_, (page, node))| page != node);
        assert!(
            generated == expected,
            "{PAGE} differs from the node; update it with UPDATE_REFERENCE=1. First \
             difference: {difference:?}"
        );
    })
    .await;
}

/// A development node, and the transactions of the examples.
struct Reference {
    node: NodeProcess,
    client: HttpClient,
    /// Transfers tokens from `sender` to `recipient`.
    payment: Transaction,
    /// Stores a value.
    entry: Transaction,
    /// Is simulated, not submitted.
    next_payment: Transaction,
    sender: Address,
    recipient: Address,
    validator: PublicKey,
    /// Height of the block with the payment, once it is final.
    height: Height,
    /// Home directory of the node.
    _sandbox: Sandbox,
}

impl Reference {
    async fn start() -> Self {
        let sandbox = Sandbox::new();
        // The examples include the administration of peers.
        let command = NodeCommand::development(&sandbox).set("p2p.enabled=true");
        let node = command.start().await.unwrap();
        // The first block has no parent certificate; the example shows a later one.
        eventually("the first block", async || {
            (node.status().await.height >= Height::FIRST).then_some(())
        })
        .await;
        let client = HttpClientBuilder::default().set_headers(node.admin_headers());
        let client = client.build(format!("http://{}", node.endpoint())).unwrap();
        let status = node.status().await;
        let (account, recipient) = (Account::development(0), Account::development(1).address());
        let sign = |nonce, action| {
            let mut body = account.build_body(&status, Nonce::new(nonce), vec![action]);
            body.valid_until = VALID_UNTIL;
            account.sign(body)
        };
        let transfer = || Action::Transfer {
            to: recipient,
            amount: Amount::new(1_500_000_000),
        };
        let put = Action::Put {
            namespace: "com.example".parse().unwrap(),
            key: Key::new(b"color".to_vec()).unwrap(),
            value: ActionValue::new(b"blue".to_vec()).unwrap(),
        };
        let validators = client.validators().await.unwrap().validators;
        Self {
            payment: sign(0, transfer()),
            entry: sign(1, put),
            next_payment: sign(2, transfer()),
            sender: account.address(),
            recipient,
            validator: validators[0].public_key,
            height: Height::FIRST,
            node,
            client,
            _sandbox: sandbox,
        }
    }

    /// Returns the generated part of the page.
    async fn render(&mut self) -> String {
        let mut page = String::new();
        let document = self.request("rpc.discover", Height::FIRST).await;
        for method in document["methods"].as_array().unwrap() {
            let name = method["name"].as_str().unwrap();
            if let Some((_, title)) = SECTIONS.iter().find(|(first, _)| *first == name) {
                writeln!(page, "\n## {title}").unwrap();
            }
            page.push_str(&description(method));
            let fields = field_table(name);
            if fields.is_empty() {
                let result = method["result"]["description"].as_str().unwrap();
                writeln!(page, "\nResult: {result}").unwrap();
            }
            page.push_str(&self.example(name).await);
            page.push_str(&fields);
            // Later examples depend on these transactions.
            match name {
                "pyralog_submitTransaction" => self.height = self.wait(&self.payment).await,
                "pyralog_submitTransactions" => {
                    self.wait(&self.entry).await;
                }
                _ => {}
            }
        }
        page
    }

    /// Waits until the result of a transaction can be proved, and returns its height.
    async fn wait(&self, transaction: &Transaction) -> Height {
        let provable = Some(WaitFor::Provable);
        let status = self
            .client
            .wait_transaction(transaction.id(), TIMEOUT, provable);
        match status.await.unwrap() {
            TransactionStatus::Final { height, .. } => height,
            other => panic!("{other:?}"),
        }
    }

    /// Returns the parameters of the example request. `height` is that of the payment.
    fn parameters(&self, method: &str, height: Height) -> Map<String, Value> {
        let payment = self.payment.id();
        let parameters = match method {
            "pyralog_submitTransaction" => json!({"transaction": Hex(self.payment.clone())}),
            "pyralog_submitTransactions" => {
                let transactions = [&self.entry, &self.payment];
                json!({"transactions": transactions.map(|one| Hex(one.clone()))})
            }
            "pyralog_simulateTransaction" => json!({"body": Hex(self.next_payment.body.clone())}),
            "pyralog_transactionStatus" | "pyralog_receipt" | "pyralog_confirmations" => {
                json!({"transaction": payment})
            }
            "pyralog_waitTransaction" => {
                json!({"transaction": payment, "timeout": TIMEOUT, "wait_for": "provable"})
            }
            "pyralog_block" | "pyralog_receipts" => json!({"height": height}),
            "pyralog_account" => json!({"address": self.recipient}),
            "pyralog_nextNonce" => json!({"address": self.sender}),
            "pyralog_state" => {
                json!({"key": {"entry": {"namespace": "com.example", "key": "636f6c6f72"}}})
            }
            "pyralog_entries" => json!({"namespace": "com.example", "limit": 10}),
            "pyralog_shieldedActions" => json!({"start": "0"}),
            "pyralog_lightBlock" => json!({"height": height, "base": "0"}),
            "pyralog_graphql" => json!({"query": "{ status { chainId } }"}),
            "pyralog_prove" | "pyralog_lightProof" => {
                json!({"subject": {"receipt": {"transaction": payment}}})
            }
            "pyralog_banPeer" => {
                json!({"peer": self.validator, "duration": "3600000", "reason": "spam"})
            }
            "pyralog_unbanPeer" => json!({"peer": self.validator}),
            "pyralog_addPeer" => {
                json!({"address": format!("{}@203.0.113.7:26656", self.validator)})
            }
            "pyralog_executeSql" => {
                // Without single quotes, which would end the argument of the shell.
                let sql = "SELECT id, $1 || id AS name FROM generate_series(1, 2) AS id";
                json!({"sql": sql, "parameters": ["item "]})
            }
            "pyralog_subscribeEvents" => json!({"filter": {"name": "transfer"}, "after": "0.0.0"}),
            "pyralog_subscribeBlocks" => json!({"after": "0"}),
            _ => json!({}),
        };
        parameters.as_object().unwrap().clone()
    }

    async fn request(&self, method: &str, height: Height) -> Value {
        let parameters = self.parameters(method, height);
        let response = self.client.request(method, parameters).await;
        response.unwrap_or_else(|error| panic!("{method}: {error}"))
    }

    /// Sends the example request of a method, and renders it with the response.
    async fn example(&self, method: &str) -> String {
        // The height of the payment differs each time; the page shows 1.
        let parameters = self.parameters(method, Height::FIRST);
        let shown = json!(parameters);
        let request = format!(r#"{{"jsonrpc":"2.0","id":1,"method":"{method}","params":{shown}}}"#);
        // These need the response to an earlier request or an application, or return a long document.
        if method.starts_with("pyralog_unsubscribe")
            || method.starts_with("rpc.")
            || matches!(
                method,
                "pyralog_submitWork"
                    | "pyralog_abciQuery"
                    | "pyralog_snapshotChunk"
                    | "pyralog_miningJob"
                    | "pyralog_submitNonce"
            )
        {
            return String::new();
        }
        if method.starts_with("pyralog_subscribe") {
            let notification = format_json(&self.notification(method, parameters).await, 0);
            return format!(
                "\n```json\n{request}\n```\n\nA notification:\n\n```json\n{notification}\n```\n"
            );
        }
        let token = match method {
            "pyralog_banPeer" | "pyralog_unbanPeer" | "pyralog_addPeer" | "pyralog_executeSql" => {
                " \\\n    -H \"Authorization: Bearer $(cat admin-token)\""
            }
            _ => "",
        };
        let mut result = self.request(method, self.height).await;
        shorten(&mut result);
        let result = format_json(&result, 0);
        format!(
            "\n```console\n$ curl -s http://127.0.0.1:26657 -H 'Content-Type: application/json'{token} \
             \\\n    -d '{request}'\n```\n\n```json\n{result}\n```\n"
        )
    }

    /// Subscribes, and returns the first notification.
    async fn notification(&self, method: &str, parameters: Map<String, Value>) -> Value {
        let client = self.node.subscriber().await;
        let end = method.replace("_subscribe", "_unsubscribe");
        let items = client.subscribe(method, parameters, &end).await;
        let mut items: Subscription<Value> = items.unwrap();
        let mut item = items.next().await.unwrap().unwrap();
        shorten(&mut item);
        let is_events = method == "pyralog_subscribeEvents";
        let name = if is_events {
            "pyralog_events"
        } else {
            "pyralog_blocks"
        };
        let parameters = json!({"subscription": ELLIPSIS, "result": item});
        json!({"jsonrpc": "2.0", "method": name, "params": parameters})
    }
}

/// Renders the heading, summary and parameters of a method.
fn description(method: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let (name, summary) = (text(&method["name"]), text(&method["summary"]));
    let mut page = format!("\n### `{name}`\n\n{summary}\n");
    let parameters = method["params"].as_array().unwrap();
    if !parameters.is_empty() {
        page.push_str("\n| Parameter | Value |\n|---|---|\n");
    }
    for parameter in parameters {
        let (name, kind) = (&parameter["name"], &parameter["description"]);
        let (name, kind) = (text(name), text(kind));
        let is_required = parameter["required"] == true;
        let optional = if is_required { "" } else { "Optional. " };
        writeln!(page, "| `{name}` | {optional}{kind} |").unwrap();
    }
    page
}

/// Renders the fields of a response, with the doc comments of its types.
fn field_table(method: &str) -> String {
    let types: &[(&str, &str)] = match method {
        "pyralog_submitTransaction" => &[("", "SubmitResponse")],
        "pyralog_simulateTransaction" => &[("", "SimulationResult")],
        "pyralog_status" => &[("", "NodeStatus")],
        "pyralog_health" => &[("", "HealthView"), ("checks[].", "CheckView")],
        "pyralog_block" => &[("", "BlockView")],
        "pyralog_receipts" => &[("[].", "Receipt")],
        "pyralog_receipt" => &[("", "ReceiptView")],
        "pyralog_confirmations" => &[("", "ConfirmationsView")],
        "pyralog_miningJob" => &[("", "MiningJobView")],
        "pyralog_account" => &[("", "AccountView")],
        "pyralog_state" => &[("", "StateView")],
        "pyralog_entries" => &[("", "EntriesView"), ("entries[].", "EntryView")],
        "pyralog_validators" => &[("", "ValidatorsView"), ("validators[].", "ValidatorView")],
        "pyralog_statements" => &[("", "StatementsView"), ("statements[].", "StatementView")],
        "pyralog_shieldedActions" => &[("", "ShieldedActionsView")],
        "pyralog_snapshots" => &[("[].", "SnapshotView")],
        "pyralog_peers" => &[
            ("", "PeersView"),
            ("connected[].", "PeerView"),
            ("banned[].", "BanView"),
            ("foreign_peers[].", "ForeignPeerView"),
        ],
        "pyralog_executeSql" => &[("", "QueryResult"), ("columns[].", "QueryColumn")],
        "pyralog_genesis" => &[("", "GenesisView")],
        "pyralog_limits" => &[("", "Limits")],
        _ => return String::new(),
    };
    let mut table = "\n| Field | Meaning |\n|---|---|\n".to_owned();
    for (path, name) in types {
        for (field, meaning) in fields_of(name) {
            writeln!(table, "| `{path}{field}` | {meaning} |").unwrap();
        }
    }
    table
}

/// Returns the fields of a struct and their doc comments.
fn fields_of(name: &str) -> Vec<(String, String)> {
    let start = format!("pub struct {name} {{\n");
    let rest = SOURCES
        .iter()
        .find_map(|source| source.split(&start).nth(1));
    let rest = rest.unwrap_or_else(|| panic!("no source defines {name}"));
    let (mut fields, mut meaning) = (Vec::new(), String::new());
    for line in rest.lines().take_while(|line| *line != "}").map(str::trim) {
        if let Some(text) = line.strip_prefix("///") {
            meaning.push_str(text);
        } else if let Some((field, _)) = line.strip_prefix("pub ").and_then(|it| it.split_once(':'))
        {
            let meaning = std::mem::take(&mut meaning);
            // In JSON, a missing value is `null`.
            let meaning = meaning.trim().replace("`None`", "`null`");
            let field = field.trim_start_matches("r#");
            fields.push((field.to_owned(), meaning));
        }
    }
    fields
}

/// Replaces values that differ each time, and shortens long ones.
fn shorten(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                let is_single = value.is_string() || value.is_number();
                let is_varying = is_single && VARYING_FIELDS.contains(&name.as_str());
                if is_varying || name == SOLO_CERTIFICATE {
                    *value = json!(ELLIPSIS);
                }
                shorten(value);
            }
        }
        Value::Array(items) => {
            if items.len() > ITEM_COUNT_MAX {
                items.truncate(2);
                items.push(json!(ELLIPSIS));
            }
            items.iter_mut().for_each(shorten);
        }
        Value::String(text) if text.chars().count() > TEXT_CHARS_MAX => {
            let start: String = text.chars().take(32).collect();
            *text = start + ELLIPSIS;
        }
        // The version, and the address of the node: a random key and port.
        Value::String(text) if text.as_str() == VERSION || text.contains('@') => {
            ELLIPSIS.clone_into(text);
        }
        _ => {}
    }
}

/// Formats JSON, with short objects and lists on one line.
fn format_json(value: &Value, indent: usize) -> String {
    let line = value.to_string();
    if indent + line.chars().count() <= LINE_CHARS_MAX {
        return line;
    }
    let inner = " ".repeat(indent + 2);
    let mut items = Vec::new();
    let (open, close) = match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                let value = format_json(value, indent + 2);
                items.push(format!("{inner}\"{name}\": {value}"));
            }
            ('{', '}')
        }
        Value::Array(values) => {
            for value in values {
                let value = format_json(value, indent + 2);
                items.push(format!("{inner}{value}"));
            }
            ('[', ']')
        }
        _ => return line,
    };
    let outer = " ".repeat(indent);
    format!("{open}\n{}\n{outer}{close}", items.join(",\n"))
}
