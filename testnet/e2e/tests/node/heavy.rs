//! A mempool full of cheap transactions that together exceed the write limit of a block.

use pyralog_api::{Hex, PyralogClient, SubmitOutcome, TransactionStatus};
use pyralog_genesis::ConsensusKind;
use pyralog_genesis::document::account_entry;
use pyralog_primitives::action::{ACTION_COUNT_MAX, Action, Name, Writers};
use pyralog_primitives::codec::Bytes;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Amount, Compute, Nonce, SecretKey, TimestampMs};
use pyralog_testnet::{Account, NodeProcess, Sandbox, eventually, with_test_timeout};

use crate::operation::{command, document};

/// Twenty times the default, and a tenth of the genesis limit.
const COMPUTE: &str = "\nblock_compute_max = 1_000_000_000\n";
const COMPUTE_DEFAULT: &str = "\n# block_compute_max = 50_000_000\n";
const SENDER_COUNT: u8 = 25;
/// Transactions per sender: the maximum that a mempool holds.
const PENDING_COUNT: u64 = 65;
/// Transactions in one request. More do not fit `rpc.body_bytes_max`.
const REQUEST_COUNT: usize = 200;

fn sender(number: u8) -> Account {
    Account::of(SecretKey::from_seed(&[100 + number; 32]))
}

fn journal() -> Name {
    Name::new("j").unwrap()
}

async fn submit(node: &NodeProcess, transactions: &[Transaction]) {
    for chunk in transactions.chunks(REQUEST_COUNT) {
        let chunk = chunk.iter().cloned().map(Hex).collect();
        let outcomes = node.client().submit_transactions(chunk).await.unwrap();
        for outcome in outcomes {
            assert!(matches!(outcome, SubmitOutcome::Accepted(_)), "{outcome:?}");
        }
    }
}

/// Waits until a transaction is final. Returns false if the node exits before.
async fn wait_until_final(node: &mut NodeProcess, transaction: &Transaction) -> bool {
    let (client, id) = (node.client(), transaction.id());
    eventually(
        "the transaction is final, or the node has exited",
        async || {
            if node.exit_status().is_some() {
                return Some(false);
            }
            let status = client.transaction_status(id).await.ok()?;
            matches!(status, TransactionStatus::Final { .. }).then_some(true)
        },
    )
    .await
}

#[tokio::test]
async fn proposer_keeps_running_with_mempool_above_write_limit() {
    with_test_timeout(async {
        let sandbox = Sandbox::new();
        let time = TimestampMs::new(1_700_000_000_000);
        let mut text = document("my-net", time, ConsensusKind::Solo);
        assert!(text.contains(COMPUTE_DEFAULT), "{text}");
        text = text.replacen(COMPUTE_DEFAULT, COMPUTE, 1);
        for number in 0..SENDER_COUNT {
            let entry = account_entry(&sender(number).address(), Amount::from_tokens(100));
            text.push_str(&entry);
        }
        let command = command(&sandbox, &text).set("p2p.listen=127.0.0.1:0");
        let mut node = command.start().await.unwrap();
        let status = node.status().await;
        let open = Action::OpenJournal {
            journal: journal(),
            writers: Writers::Anyone,
        };
        let owner = Account::development(0);
        let open = owner.sign(owner.build_body(&status, Nonce::new(0), vec![open]));
        submit(&node, std::slice::from_ref(&open)).await;
        assert!(wait_until_final(&mut node, &open).await);

        let append = Action::Append {
            journal: journal(),
            entry: Bytes::new(Vec::new()).unwrap(),
        };
        let appends = |number: u8, nonce: u64| {
            let (sender, nonce) = (sender(number), Nonce::new(nonce));
            let mut body =
                sender.build_body(&status, nonce, vec![append.clone(); ACTION_COUNT_MAX]);
            body.fee_max = Amount::new(100_000_000);
            body.compute_max = Compute::new(2_000 + 8_000 * ACTION_COUNT_MAX as u64);
            sender.sign(body)
        };
        // The first nonce of each sender comes last, so that all transactions become
        // ready at once.
        for nonce in (0..PENDING_COUNT).rev() {
            let all: Vec<_> = (0..SENDER_COUNT).map(|at| appends(at, nonce)).collect();
            submit(&node, &all).await;
        }
        let last = appends(0, PENDING_COUNT - 1);
        let is_final = wait_until_final(&mut node, &last).await;
        assert!(is_final, "the node has exited: {:?}", node.exit_status());
        assert_eq!(node.stop().await.code, Some(0));
    })
    .await;
}
