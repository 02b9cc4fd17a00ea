//! Queries of the chain.

use pyralog_api::{EntriesView, EntryView, StateView};
use pyralog_primitives::action::{Key, Writers};
use pyralog_primitives::codec::{Bytes, Canonical};
use pyralog_primitives::merkle::Peaks;
use pyralog_primitives::state::{
    AccountState, JournalState, MissedBlocksState, NotarizationState, StateKey,
};
use pyralog_primitives::{Amount, BlockCount, Height, Nonce, TimestampMs};
use serde_json::{Value, json};

use crate::chain::account;
use crate::fake_node::{FakeNode, Reply, RpcRequest};
use crate::shell::{Run, Shell};

fn query(node: &FakeNode, line: &str) -> Run {
    let args: Vec<&str> = line.split(' ').collect();
    Shell::new().run(&[&["query"][..], &args, &["--node", &node.url]].concat())
}

/// Starts a node whose state has these bytes under every key.
fn start_node_with_state(bytes: Option<Vec<u8>>) -> FakeNode {
    FakeNode::start(move |call: &RpcRequest| {
        assert_eq!(call.method, "pyralog_state");
        let key: StateKey = serde_json::from_value(call.params[0].clone()).unwrap();
        Reply::of(StateView {
            key,
            value: bytes.clone().map(|bytes| Bytes::new(bytes).unwrap()),
            decoded: None,
            height: Height::new(7),
        })
    })
}

fn state_params(node: &FakeNode) -> Value {
    node.request_params("pyralog_state")[0].clone()
}

#[test]
fn account_is_shown_in_tokens_and_unused_one_is_empty() {
    let state = AccountState {
        balance: Amount::new(1_500_000_000),
        nonce: Nonce::new(3),
    };
    let node = start_node_with_state(Some(state.encode()));
    let address = account().to_string();
    let run = query(&node, &format!("account {address} --height 7"));
    let expected = format!("address  {address}\nbalance  1.5 tokens\nnonce    3\nheight   7\n");
    assert_eq!(run.data(), expected);
    let key = json!({ "account": { "address": address } });
    assert_eq!(state_params(&node), json!([key, "7"]));
    let json = query(&node, &format!("account {address} --output json")).json();
    assert_eq!(json["balance"], "1500000000");
    let empty = query(&start_node_with_state(None), &format!("account {address}"));
    assert!(empty.data().contains("balance  0 tokens\n"), "{empty:?}");
}

#[test]
fn value_is_printed_as_text_hex_or_raw_bytes() {
    let node = start_node_with_state(Some(b"two\nlines".to_vec()));
    let run = query(&node, "entry com.example hex:00ff");
    assert_eq!(run.data(), "two\nlines\n");
    let key = json!({ "entry": { "namespace": "com.example", "key": "00ff" } });
    assert_eq!(state_params(&node), json!([key, null]));
    assert_eq!(
        query(&node, "entry com.example k --raw").data(),
        "two\nlines"
    );
    assert_eq!(query(&node, "journal-entry audit 0").data(), "two\nlines\n");
    let harmful = start_node_with_state(Some(b"\x1b[2J".to_vec()));
    assert_eq!(
        query(&harmful, "entry com.example k").data(),
        "hex:1b5b324a\n"
    );
    assert_eq!(
        query(&harmful, "entry com.example k --raw").data(),
        "\u{1b}[2J"
    );
}

#[test]
fn missing_entries_are_reported_with_the_height() {
    let node = start_node_with_state(None);
    for (line, sentence) in [
        (
            "entry com.example k",
            "entry 'k' in the namespace 'com.example' not found at height 7",
        ),
        ("journal audit", "journal 'audit' not found at height 7"),
        (
            "journal-entry audit 5",
            "entry 5 of journal 'audit' not found at height 7",
        ),
        (
            &format!("notarization {}", "0".repeat(64)),
            "notarization of 0000",
        ),
    ] {
        query(&node, line).assert_error(1, sentence);
    }
    let nonsense = start_node_with_state(Some(vec![1, 2, 3]));
    let run = query(&nonsense, "journal audit");
    run.assert_error(1, "the node returned invalid data for journal 'audit'");
}

#[test]
fn journals_and_notarizations_are_decoded_for_output() {
    let journal = JournalState {
        owner: account(),
        writers: Writers::Anyone,
        entries: Peaks::default(),
    };
    let run = query(
        &start_node_with_state(Some(journal.encode())),
        "journal audit",
    );
    assert!(run.data().contains(&format!("owner    {}\n", account())));
    assert!(
        run.data().contains("writers  anyone\nentries  0\n"),
        "{run:?}"
    );

    let known = NotarizationState {
        by: account(),
        height: Height::new(5),
        time: TimestampMs::new(1_795_219_200_000),
    };
    let node = start_node_with_state(Some(known.encode()));
    let shell = Shell::new();
    shell.write("document", "a document");
    let args = [
        "query",
        "notarization",
        "--file",
        "document",
        "--node",
        &node.url,
    ];
    let run = shell.run(&args);
    assert!(run.data().contains("in block      5\n"), "{run:?}");
    assert!(run.data().contains("2026-11-21T00:00:00Z"), "{run:?}");
    let digest = blake3::hash(b"a document").to_string();
    assert_eq!(
        state_params(&node)[0],
        json!({ "notarization": { "digest": digest } })
    );
}

#[test]
fn missed_blocks_are_counted_and_default_to_zero() {
    let state = MissedBlocksState {
        missed: BlockCount::new(9),
        missed_in_row: BlockCount::new(2),
    };
    let node = start_node_with_state(Some(state.encode()));
    let address = account().to_string();
    let run = query(&node, &format!("missed-blocks {address} --height 7"));
    let expected = format!("validator  {address}\nmissed     9\nin a row   2\nheight     7\n");
    assert_eq!(run.data(), expected);
    let key = json!({ "missed_blocks": { "validator": address } });
    assert_eq!(state_params(&node), json!([key, "7"]));
    let json = query(
        &start_node_with_state(None),
        &format!("missed-blocks {address} --output json"),
    )
    .json();
    let never = json!({ "validator": address, "missed": "0", "missed_in_row": "0", "height": "7" });
    assert_eq!(json, never);
    let nonsense = query(
        &start_node_with_state(Some(vec![1])),
        &format!("missed-blocks {address}"),
    );
    nonsense.assert_error(1, "the node returned invalid data for the missed blocks");
}

#[test]
fn entries_are_listed_with_a_hint_for_the_next_page() {
    let node = FakeNode::start(|_| {
        let entry = |key: &[u8], value: &[u8]| EntryView {
            key: Key::new(key.to_vec()).unwrap(),
            value: Bytes::new(value.to_vec()).unwrap(),
        };
        Reply::of(EntriesView {
            entries: vec![entry(b"a", b"one\nline"), entry(b"\x00", b"\xff")],
            next: Some(Key::new(b"b c".to_vec()).unwrap()),
            height: Height::new(7),
        })
    });
    let run = query(&node, "entries com.example --start hex:00 --limit 2");
    assert_eq!(run.stdout, "a       one line\nhex:00  hex:ff\n");
    assert_eq!(
        run.stderr,
        "more entries exist; continue with: --start 'b c'\n"
    );
    let asked = &node.request_params("pyralog_entries")[0];
    assert_eq!(*asked, json!(["com.example", "00", 2]));
}
