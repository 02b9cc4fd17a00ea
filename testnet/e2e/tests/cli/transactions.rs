//! Sending transactions and showing their status.

use std::sync::Arc;

use pyralog_api::{
    AccountView, PendingStatus, RpcError, RpcErrorKind, SimulationResult, SubmitResponse,
    TransactionStatus,
};
use pyralog_keys::AccountIndex;
use pyralog_primitives::action::Action;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::{Outcome, Receipt};
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::{Amount, Compute, FailureCode, Height, Nonce, TransactionId};
use serde_json::json;

use crate::chain::{Chain, HEIGHT, account, receipt};
use crate::fake_node::{FakeNode, Reply, RpcRequest, decode_hex_param, start_chain_node};
use crate::shell::{Run, Shell};

const SUBMIT: &str = "pyralog_submitTransaction";
const SIMULATE: &str = "pyralog_simulateTransaction";
const WAIT: &str = "pyralog_waitTransaction";

fn development_chain() -> Arc<Chain> {
    Arc::new(Chain::solo("dev-test"))
}

/// Runs `pyralog tx …` against a node.
fn tx(shell: &Shell, node: &FakeNode, line: &str) -> Run {
    let args: Vec<&str> = line.split(' ').collect();
    shell.run(&[&["tx"][..], &args, &["--node", &node.url]].concat())
}

fn submitted_transactions(node: &FakeNode) -> Vec<Transaction> {
    let calls = node.request_params(SUBMIT);
    let decode = |params| Transaction::decode(&decode_hex_param(params)).unwrap();
    calls.iter().map(decode).collect()
}

fn rejection(reason: &'static str) -> Reply {
    let message = format!("the sentence for {reason}");
    Reply::RpcError(RpcError::new(RpcErrorKind::Rejected, reason, message))
}

/// Responds to one method only.
fn on_method(
    method: &'static str,
    mut reply: impl FnMut(&RpcRequest) -> Reply,
) -> impl FnMut(&RpcRequest) -> Option<Reply> {
    move |call| (call.method == method).then(|| reply(call))
}

#[test]
fn transfer_is_simulated_signed_and_awaited() {
    let chain = development_chain();
    let node = start_chain_node(Arc::clone(&chain), |_| None);
    let shell = Shell::new();
    let line = format!("transfer {} 2.5 --from dev-0 --wait --tip 1", account());
    let run = tx(&shell, &node, &line);
    assert_eq!(run.code, 0, "{run:?}");

    let [transaction] = &submitted_transactions(&node)[..] else {
        panic!("one transaction: {run:?}");
    };
    assert_eq!(transaction.check(chain.genesis.hash()), Ok(()));
    let body = &transaction.body;
    let amount = Amount::new(2_500_000_000);
    let to = account();
    assert_eq!(&*body.actions, [Action::Transfer { to, amount }]);
    assert_eq!(
        (body.nonce, body.tip),
        (Nonce::new(1), Amount::from_tokens(1))
    );
    assert_eq!(body.valid_until, Height::new(HEIGHT.get() + 100));
    assert_eq!(body.compute_max, Compute::new(6000));
    // Twice the base fee of 100 for each byte and unit of compute, plus the tip.
    let units = u128::from(transaction.encoded_bytes().get()) + 6000;
    let fee_max = Amount::new(200 * units + Amount::UNITS_PER_TOKEN);
    assert_eq!(body.fee_max, fee_max);
    let tried =
        TransactionBody::decode(&decode_hex_param(&node.request_params(SIMULATE)[0])).unwrap();
    assert_eq!(&tried, body, "what is tried out is what is sent");

    let id = transaction.id().to_string();
    assert_eq!(run.stderr, format!("sending transaction {id}\n"));
    for part in [
        &id,
        "network       dev-test (",
        "status        final\n",
        "height        42\n",
    ] {
        assert!(run.stdout.contains(part), "{part}\n{}", run.stdout);
    }
    let waited = &node.request_params(WAIT)[0];
    // Sending has used some of the thirty seconds.
    let left: u64 = waited[1].as_str().unwrap().parse().unwrap();
    assert!(left <= 30_000, "{left}");
    assert_eq!([&waited[0], &waited[2]], [&json!(id), &json!("final")]);
}

#[test]
fn each_command_sends_its_action() {
    let shell = Shell::new();
    shell.write("document", "a document");
    let digest = blake3::hash(b"a document").to_string();
    let keeper = pyralog_keys::development_key(AccountIndex::new(1).unwrap());
    let keeper = keeper.public_key().address();
    for (line, input, expected) in [
        (
            "put com.example order/1 value --from dev-0",
            "",
            json!({ "put": { "namespace": "com.example", "key": "6f726465722f31",
                "value": "76616c7565" } }),
        ),
        (
            "put com.example hex:00ff - --from dev-0",
            "in\n",
            json!({ "put": { "namespace": "com.example", "key": "00ff", "value": "696e0a" } }),
        ),
        (
            "put com.example hex:00ff --from dev-0",
            "in",
            json!({ "put": { "namespace": "com.example", "key": "00ff", "value": "696e" } }),
        ),
        (
            "delete com.example order/1 --from dev-0",
            "",
            json!({ "delete": { "namespace": "com.example", "key": "6f726465722f31" } }),
        ),
        (
            "open-journal audit --writers anyone --from dev-0",
            "",
            json!({ "open_journal": { "journal": "audit", "writers": "anyone" } }),
        ),
        (
            "open-journal audit --keeper dev-1 --from dev-0",
            "",
            json!({ "open_journal": { "journal": "audit", "writers": { "keeper": keeper } } }),
        ),
        (
            "set-keeper audit dev-1 --from dev-0",
            "",
            json!({ "set_keeper": { "journal": "audit", "keeper": keeper } }),
        ),
        (
            "append audit --file document --from dev-0",
            "",
            json!({ "append": { "journal": "audit", "entry": "6120646f63756d656e74" } }),
        ),
        (
            "notarize --file document --from dev-0",
            "",
            json!({ "notarize": { "digest": digest } }),
        ),
        (
            "notarize --file - --from dev-0",
            "a document",
            json!({ "notarize": { "digest": digest } }),
        ),
        (
            &format!("notarize {digest} --from dev-0"),
            "",
            json!({ "notarize": { "digest": digest } }),
        ),
    ] {
        let node = start_chain_node(development_chain(), |_| None);
        let args: Vec<&str> = line.split(' ').collect();
        let args = [&["tx"][..], &args, &["--node", &node.url]].concat();
        let run = shell.run_with_input(&args, input);
        assert_eq!(run.code, 0, "{line}: {run:?}");
        let action =
            serde_json::to_value(&submitted_transactions(&node)[0].body.actions[0]).unwrap();
        assert_eq!(action, expected, "{line}");
    }
}

#[test]
fn nonce_follows_pending_transactions() {
    let node = start_chain_node(
        development_chain(),
        on_method("pyralog_nextNonce", |_| Reply::of(Nonce::new(4))),
    );
    let run = tx(&Shell::new(), &node, "open-journal audit --from dev-0");
    assert_eq!(run.code, 0, "{run:?}");
    // A simulation accepts only the account's current nonce.
    let tried =
        TransactionBody::decode(&decode_hex_param(&node.request_params(SIMULATE)[0])).unwrap();
    assert_eq!(tried.nonce, Nonce::new(1));
    assert_eq!(submitted_transactions(&node)[0].body.nonce, Nonce::new(4));
    let run = tx(
        &Shell::new(),
        &node,
        "open-journal audit --from dev-0 --nonce 9",
    );
    assert_eq!(run.code, 0, "{run:?}");
    assert_eq!(submitted_transactions(&node)[1].body.nonce, Nonce::new(9));
}

#[test]
fn dry_run_shows_the_fee_without_password_or_submission() {
    let node = start_chain_node(Arc::new(Chain::solo("my-net")), |_| None);
    let shell = Shell::new();
    shell.write_key("alice", 0);
    let line = "transfer alice 1 --from alice --dry-run";
    let run = tx(&shell, &node, line);
    assert_eq!(run.code, 0, "{run:?}");
    assert!(run.stderr.contains("nothing was sent"));
    assert!(run.stdout.contains("fee now       1.5 tokens\n"), "{run:?}");
    let json = tx(&shell, &node, &format!("{line} --output json")).json();
    assert_eq!(
        (&json["sent"], &json["nonce"]),
        (&false.into(), &"1".into())
    );
    assert_eq!(submitted_transactions(&node), []);
}

#[test]
fn stored_key_signs_with_its_password() {
    let node = start_chain_node(Arc::new(Chain::solo("my-net")), |_| None);
    let shell = Shell::new();
    let secret = shell.write_key("alice", 0);
    let address = secret.public_key().address();
    for from in ["alice", &address.to_string()] {
        let line = format!("open-journal audit --password-file password --from {from}");
        let run = tx(&shell, &node, &line);
        assert_eq!(run.code, 0, "{run:?}");
    }
    for transaction in submitted_transactions(&node) {
        assert_eq!(transaction.body.sender, secret.public_key());
        assert_eq!(transaction.verify_signature(), Ok(()));
    }
    let other = format!("open-journal audit --from {}", account());
    let sentence = "no local key has the address";
    tx(&shell, &node, &other).assert_error(1, sentence);
    let unlocked = "put a b - --password-file - --from alice";
    tx(&shell, &node, unlocked).assert_error(2, "cannot read two inputs");
}

#[test]
fn development_keys_are_rejected_on_other_networks() {
    let chain = Arc::new(Chain::solo("my-net"));
    let shell = Shell::new();
    shell.write_key("alice", 0);
    let sentence = "the key of dev-1 is public and only for development networks, but the chain \
                    id 'my-net'";
    let lines = [
        "transfer alice 1 --from dev-1",
        "transfer dev-1 1 --from alice --password-file password",
        "transfer dev-1 1 --from alice --dry-run",
    ];
    let node = start_chain_node(Arc::clone(&chain), |_| None);
    for line in lines {
        tx(&shell, &node, line).assert_error(1, sentence);
    }
    // The chain id that the node reports is not sufficient: its genesis document must
    // match.
    let status = {
        let mut status = chain.status();
        status.chain_id = "dev-really".to_owned();
        status
    };
    let liar = start_chain_node(
        Arc::clone(&chain),
        on_method("pyralog_status", move |_| Reply::of(&status)),
    );
    for line in lines {
        tx(&shell, &liar, line).assert_error(1, "the key of dev-1 is public");
    }
    // A genesis document of another network is rejected too.
    let (real, shown) = (chain.status(), development_chain());
    let liar = start_chain_node(
        shown,
        on_method("pyralog_status", move |_| Reply::of(&real)),
    );
    tx(&shell, &liar, lines[0]).assert_error(1, "the key of dev-1 is public");
    for node in [node, liar] {
        assert_eq!(submitted_transactions(&node), []);
    }
}

#[test]
fn failing_transaction_is_not_sent_and_its_reason_is_explained() {
    for (reason, code, sentence) in [
        (
            "unknown_journal",
            5,
            "open it first (`pyralog tx open-journal NAME`)",
        ),
        (
            "already_notarized",
            9,
            "this hash is already notarized (`pyralog query",
        ),
        ("code_99", 99, "code_99: a reason that this version"),
    ] {
        let failed = move |_: &RpcRequest| {
            let outcome = Outcome::Failed {
                action: 0,
                code: FailureCode::new(code),
            };
            Reply::of(SimulationResult {
                deposit: Amount::ZERO,
                refund: Amount::ZERO,
                height: HEIGHT,
                base_fee: Amount::new(100),
                receipt: Receipt {
                    outcome,
                    ..receipt(TransactionId::ZERO)
                },
                failure: Some(reason.to_owned()),
            })
        };
        let node = start_chain_node(development_chain(), on_method(SIMULATE, failed));
        let run = tx(&Shell::new(), &node, "append audit x --from dev-0");
        run.assert_error(1, "transaction not sent, because it would fail: ");
        run.assert_error(1, sentence);
        assert_eq!(submitted_transactions(&node), []);
    }
    let node = start_chain_node(
        development_chain(),
        on_method(SIMULATE, |_| rejection("valid_too_long")),
    );
    let run = tx(&Shell::new(), &node, "append audit x --from dev-0");
    let sentence =
        "transaction not sent: the sentence for valid_too_long (pass a shorter --valid-for)";
    run.assert_error(1, sentence);
}

#[test]
fn oversized_value_is_rejected_before_any_request() {
    let args = ["tx", "append", "audit", "--from", "dev-0"];
    let long = "x".repeat(65_537);
    let run = Shell::new().run_with_input(&args, &long);
    run.assert_error(
        1,
        "the value is larger than 65536 bytes; store it elsewhere",
    );
}

#[test]
fn insufficient_balance_is_reported_with_amount_and_fee() {
    let poor = |call: &RpcRequest| {
        Reply::of(AccountView {
            address: call.params[0].as_str().unwrap().parse().unwrap(),
            balance: Amount::from_tokens(2),
            nonce: Nonce::new(0),
            height: HEIGHT,
        })
    };
    let node = start_chain_node(development_chain(), on_method("pyralog_account", poor));
    let shell = Shell::new();
    let run = tx(&shell, &node, "transfer dev-1 2 --from dev-0");
    run.assert_error(
        1,
        " has 2 tokens, the transaction needs 2 plus a fee limit of 0.00",
    );
    let run = tx(&shell, &node, "transfer dev-1 1 --from dev-0 --fee-max 1.5");
    run.assert_error(1, " the transaction needs 1 plus a fee limit of 1.5");
    assert_eq!(node.request_params(SIMULATE).len(), 0);
    let run = tx(&shell, &node, "transfer dev-1 1 --from dev-0 --fee-max 1");
    assert_eq!(run.code, 0, "all of it may go: {run:?}");
}

#[test]
fn nonce_conflict_causes_a_new_signature() {
    let mut left = 1;
    let node = start_chain_node(development_chain(), move |call| {
        match call.method.as_str() {
            SUBMIT if left > 0 => {
                left -= 1;
                Some(rejection("nonce_too_low"))
            }
            "pyralog_nextNonce" => Some(Reply::of(Nonce::new(if left > 0 { 1 } else { 2 }))),
            _ => None,
        }
    });
    let run = tx(&Shell::new(), &node, "open-journal audit --from dev-0");
    assert_eq!(run.code, 0, "{run:?}");
    assert!(run.stderr.contains("signing again"), "{run:?}");
    let nonces: Vec<Nonce> = submitted_transactions(&node)
        .iter()
        .map(|sent| sent.body.nonce)
        .collect();
    assert_eq!(nonces, [Nonce::new(1), Nonce::new(2)]);

    // The number of attempts is limited, and a nonce that the user passed is never
    // changed.
    for (reason, line, count) in [
        ("nonce_too_low", "open-journal audit --from dev-0", 5),
        (
            "replacement_underpriced",
            "open-journal audit --from dev-0",
            5,
        ),
        (
            "nonce_too_low",
            "open-journal audit --from dev-0 --nonce 1",
            1,
        ),
        ("pool_full", "open-journal audit --from dev-0", 1),
    ] {
        let node = start_chain_node(
            development_chain(),
            on_method(SUBMIT, move |_| rejection(reason)),
        );
        let run = tx(&Shell::new(), &node, line);
        run.assert_error(
            1,
            &format!("transaction rejected: the sentence for {reason} ("),
        );
        assert_eq!(submitted_transactions(&node).len(), count, "{line}");
    }
}

#[test]
fn identical_transaction_of_another_program_is_reported() {
    let submitted = |call: &RpcRequest, known| {
        let transaction = Transaction::decode(&decode_hex_param(&call.params))
            .unwrap()
            .id();
        Reply::of(SubmitResponse { transaction, known })
    };
    let always = on_method(SUBMIT, move |call| submitted(call, true));
    let node = start_chain_node(development_chain(), always);
    let shell = Shell::new();
    let run = tx(&shell, &node, "transfer dev-1 1 --from dev-0");
    run.assert_error(1, "another program has just sent the identical transaction");
    assert_eq!(submitted_transactions(&node).len(), 5);
    // With a nonce that the user passed, sending the transaction again is not an error.
    let line = "transfer dev-1 1 --from dev-0 --nonce 1 --output json";
    assert_eq!(tx(&shell, &node, line).json()["known"], true);

    let mut first = true;
    let once = on_method(SUBMIT, move |call| {
        submitted(call, std::mem::take(&mut first))
    });
    let node = start_chain_node(development_chain(), once);
    let run = tx(&shell, &node, "transfer dev-1 1 --from dev-0");
    assert_eq!(
        (run.code, submitted_transactions(&node).len()),
        (0, 2),
        "{run:?}"
    );
}

#[test]
fn missing_response_is_reported_as_possibly_submitted() {
    let node = start_chain_node(development_chain(), on_method(SUBMIT, |_| Reply::HangUp));
    let run = tx(&Shell::new(), &node, "open-journal audit --from dev-0");
    let id = submitted_transactions(&node)[0].id();
    let sentence = format!("received transaction {id}; check with: pyralog tx status {id}");
    run.assert_error(69, &sentence);

    let node = start_chain_node(development_chain(), on_method(WAIT, |_| Reply::HangUp));
    let run = tx(
        &Shell::new(),
        &node,
        "open-journal audit --from dev-0 --wait",
    );
    let id = submitted_transactions(&node)[0].id().to_string();
    assert_eq!(run.code, 69, "{run:?}");
    assert!(run.stdout.contains(&id), "it was taken: {run:?}");
    assert!(
        run.stderr.contains(&format!("pyralog tx wait {id}")),
        "{run:?}"
    );
}

#[test]
fn long_wait_uses_several_requests() {
    let mut answered = 0;
    let twice = move |call: &RpcRequest| {
        answered += 1;
        Reply::of(match answered {
            1 => TransactionStatus::Pending {
                standing: PendingStatus::Ready,
            },
            _ => TransactionStatus::Final {
                height: HEIGHT,
                position: 3,
                receipt: receipt(call.params[0].as_str().unwrap().parse().unwrap()),
                failure: None,
                provable: true,
            },
        })
    };
    let node = start_chain_node(development_chain(), on_method(WAIT, twice));
    let id = TransactionId::ZERO;
    let run = tx(
        &Shell::new(),
        &node,
        &format!("wait {id} --timeout 10m --provable"),
    );
    assert_eq!(run.code, 0, "{run:?}");
    let calls = node.request_params(WAIT);
    assert_eq!(calls.len(), 2);
    assert_eq!(calls[0], json!([id, "60000", "provable"]));
}

#[test]
fn transaction_status_determines_the_exit_code() {
    let id = TransactionId::ZERO;
    let with = |failure: Option<&str>, provable| TransactionStatus::Final {
        height: HEIGHT,
        position: 0,
        receipt: receipt(id),
        failure: failure.map(str::to_owned),
        provable,
    };
    let pending = TransactionStatus::Pending {
        standing: PendingStatus::Underpriced,
    };
    let rejected = TransactionStatus::Rejected {
        message: "it was \u{1b}[31mbad".to_owned(),
        reason: "fee_too_low".to_owned(),
        retryable: false,
    };
    let unknown = |oldest| TransactionStatus::Unknown {
        oldest: Height::new(oldest),
    };
    let expired = TransactionStatus::Expired {
        valid_until: Height::new(7),
    };
    let replaced = TransactionStatus::Replaced { by: id };
    let failed = "transaction failed, and its fee of 1.5 tokens was charged: the journal is full";
    for (status, line, code, sentence) in [
        (with(None, false), "", 0, ""),
        (with(None, true), " --provable", 0, ""),
        (
            with(None, false),
            " --provable",
            1,
            "not provable after 0s: it is final at height 42",
        ),
        (with(Some("journal_full"), true), "", 1, failed),
        (
            pending,
            "",
            1,
            "is below the current base fee; to keep waiting: pyralog tx wait",
        ),
        (
            unknown(0),
            "",
            1,
            "not final after 0s: the node has never received it; to keep",
        ),
        (
            unknown(9),
            "",
            1,
            "or it is in a pruned block below height 9",
        ),
        (
            rejected,
            "",
            1,
            "the transaction is not on the chain: it was \u{fffd}[31mbad; send a new transaction",
        ),
        (
            expired,
            "",
            1,
            "it expired at height 7 without being included",
        ),
        (replaced, "", 1, "which has the same sender and nonce"),
    ] {
        let node = start_chain_node(
            development_chain(),
            on_method(WAIT, move |_| Reply::of(&status)),
        );
        let run = tx(
            &Shell::new(),
            &node,
            &format!("wait {id} --timeout 0s{line}"),
        );
        assert_eq!(run.code, code, "{run:?}");
        assert!(run.stderr.contains(sentence), "{sentence}\n{run:?}");
        let first = run.stdout.lines().next().unwrap();
        assert!(first.starts_with("transaction  "), "{run:?}");
        assert!(first.ends_with(&id.to_string()), "{run:?}");
        assert!(!run.stdout.contains('\u{1b}'), "{run:?}");
    }
}

#[test]
fn transaction_status_is_printed_as_data() {
    let unknown = |_: &RpcRequest| {
        Reply::of(TransactionStatus::Unknown {
            oldest: Height::new(1),
        })
    };
    let node = start_chain_node(
        development_chain(),
        on_method("pyralog_transactionStatus", unknown),
    );
    let id = TransactionId::ZERO;
    let line = format!("status {id}");
    let run = tx(&Shell::new(), &node, &line);
    assert!(
        run.data()
            .contains("unknown: the node has never received it\n")
    );
    let json = tx(&Shell::new(), &node, &format!("{line} --output json")).json();
    assert_eq!(
        (&json["status"], &json["transaction"]),
        (&"unknown".into(), &json!(id))
    );
}
