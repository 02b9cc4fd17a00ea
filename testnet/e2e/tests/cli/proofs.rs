//! Downloading proofs. A proof is written completely, and only if it is about the
//! requested subject.

use std::fs;
use std::sync::Arc;

use pyralog_api::{Hex, NodeStatus, RpcError, RpcErrorKind};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::state::{MissedBlocksState, StateKey};
use pyralog_primitives::{Hash, Height, TransactionId};
use serde_json::json;

use crate::chain::{self, Chain};
use crate::fake_node::{FakeNode, Reply, start_chain_node};
use crate::shell::{Run, Shell};

fn not_yet() -> Reply {
    let message = "no header commits to it yet";
    Reply::RpcError(RpcError::transient(
        RpcErrorKind::NotCommitted,
        "not_committed",
        message,
    ))
}

/// Starts a node that returns its proof after `in_vain` unsuccessful requests.
fn start_prover(chain: &Arc<Chain>, proof: Vec<u8>, mut in_vain: u32) -> FakeNode {
    start_chain_node(Arc::clone(chain), move |call| {
        if call.method != "pyralog_prove" {
            return None;
        }
        if in_vain > 0 {
            in_vain -= 1;
            return Some(not_yet());
        }
        let proof = pyralog_primitives::chain_proof::ChainProof::decode(&proof).unwrap();
        Some(Reply::of(Hex(proof)))
    })
}

fn save(shell: &Shell, node: &FakeNode, line: &str) -> Run {
    let args: Vec<&str> = line.split(' ').collect();
    shell.run(&[&["prove"][..], &args, &["--node", &node.url]].concat())
}

#[test]
fn saved_proof_verifies_offline() {
    let chain = Arc::new(Chain::solo("my-net"));
    let bytes = chain.account_proof().encode();
    let node = start_prover(&chain, bytes.clone(), 2);
    let shell = Shell::new();
    shell.write("net.toml", &chain.document);
    let line = format!("account {} -o a.proof", chain::account());
    let run = save(&shell, &node, &line);
    assert_eq!((run.code, run.stdout.as_str()), (0, ""), "{run:?}");
    assert!(run.stderr.contains("pyralog verify a.proof --genesis FILE"));
    assert_eq!(fs::read(shell.path("a.proof")).unwrap(), bytes);
    let subject = json!({ "state": { "key": { "account": { "address": chain::account() } } } });
    assert_eq!(
        node.request_params("pyralog_prove"),
        vec![json!([subject]); 3]
    );

    let checked = shell.run(&["verify", "a.proof", "--genesis", "net.toml"]);
    assert!(checked.data().contains("7 tokens"));
    save(&shell, &node, &line).assert_error(1, "a.proof exists");
    let json = save(&shell, &node, &format!("{line} --force --output json")).json();
    assert_eq!(
        (&json["kind"], &json["header_height"]),
        (&"state".into(), &"42".into())
    );
}

#[test]
fn missed_blocks_proof_is_requested_by_address() {
    let chain = Arc::new(Chain::solo("my-net"));
    let validator = chain::account();
    let state = MissedBlocksState::default();
    let proof = chain.state_proof(&StateKey::MissedBlocks { validator }, &state);
    let node = start_prover(&chain, proof.encode(), 0);
    let run = save(
        &Shell::new(),
        &node,
        &format!("missed-blocks {validator} -o a.proof"),
    );
    assert_eq!(run.code, 0, "{run:?}");
    let subject = json!({ "state": { "key": { "missed_blocks": { "validator": validator } } } });
    assert_eq!(node.request_params("pyralog_prove"), [json!([subject])]);
}

#[test]
fn waiting_for_a_proof_times_out() {
    let chain = Arc::new(Chain::solo("my-net"));
    let node = start_prover(&chain, chain.account_proof().encode(), u32::MAX);
    let shell = Shell::new();
    let line = format!("account {} -o a.proof --timeout 0s", chain::account());
    save(&shell, &node, &line).assert_error(1, "no header commits to it yet; try again");
    assert!(!shell.path("a.proof").exists());
}

#[test]
fn proof_of_another_subject_is_not_written() {
    let chain = Arc::new(Chain::solo("my-net"));
    let id = TransactionId::new(Hash::new([5; 32]));
    let account = start_prover(&chain, chain.account_proof().encode(), 0);
    let receipt = start_prover(&chain, chain.receipt_proof(id).encode(), 0);
    let shell = Shell::new();
    let other = TransactionId::ZERO;
    for (node, line) in [
        (&account, "account dev-0 -o a.proof"),
        (&account, "entry com.example key -o a.proof"),
        (&account, "missed-blocks dev-0 -o a.proof"),
        (&account, &format!("receipt {id} -o a.proof")),
        (&receipt, &format!("receipt {other} -o a.proof")),
        (&receipt, &format!("transaction {id} -o a.proof")),
        (&receipt, &format!("event {id} 0 -o a.proof")),
        (&receipt, "journal-entry audit 0 -o a.proof"),
    ] {
        let run = save(&shell, node, line);
        run.assert_error(1, "a proof of another subject than requested");
        assert!(!shell.path("a.proof").exists(), "{line}");
    }
    let run = save(&shell, &receipt, &format!("receipt {id} -o a.proof"));
    assert_eq!(run.code, 0, "{run:?}");
}

/// Starts a node whose first `stale` proofs are about the state before its last block.
fn start_lagging_prover(chain: &Arc<Chain>, mut stale: u32) -> FakeNode {
    let status = NodeStatus {
        height: Height::new(43),
        ..chain.status()
    };
    let mut proof = chain.account_proof();
    start_chain_node(Arc::clone(chain), move |call| match call.method.as_str() {
        "pyralog_status" => Some(Reply::of(&status)),
        "pyralog_prove" => {
            match stale.checked_sub(1) {
                Some(left) => stale = left,
                None => proof.header.height = Height::new(44),
            }
            Some(Reply::of(Hex(proof.clone())))
        }
        _ => None,
    })
}

const OLDER_STATE: &str = "warning: the proof is about the state before the last block";

#[test]
fn proof_of_the_current_state_is_awaited() {
    let node = start_lagging_prover(&Arc::new(Chain::solo("my-net")), 2);
    let line = format!("account {} -o a.proof", chain::account());
    let run = save(&Shell::new(), &node, &line);
    assert_eq!(run.code, 0, "{run:?}");
    assert!(!run.stderr.contains(OLDER_STATE), "{run:?}");
    assert_eq!(node.request_params("pyralog_prove").len(), 3);
}

#[test]
fn proof_of_an_older_state_is_saved_with_a_warning() {
    let node = start_lagging_prover(&Arc::new(Chain::solo("my-net")), u32::MAX);
    let line = format!("account {} -o a.proof --timeout 0s", chain::account());
    let run = save(&Shell::new(), &node, &line);
    assert_eq!(run.code, 0, "{run:?}");
    assert!(run.stderr.contains(OLDER_STATE), "{run:?}");
}
