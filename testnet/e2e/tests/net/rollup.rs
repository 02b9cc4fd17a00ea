//! A rollup on a network of processes, whose sequencer is killed and lies.

use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use jsonrpsee::http_client::HttpClient;
use pyralog_api::{Hex, PyralogClient, TransactionStatus};
use pyralog_chain::rollup::{RegisteredAccount, RollupState};
use pyralog_chain::transaction_compute;
use pyralog_genesis::ConsensusKind;
use pyralog_keys::{AccountIndex, development_key};
use pyralog_kit::scaled;
use pyralog_primitives::action::{Action, Name};
use pyralog_primitives::codec::{Canonical, List, Version};
use pyralog_primitives::rollup::{RollupAction, RollupBatch, RollupOperation, RollupTransaction};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Amount, BlockCount, DurationMs, Hash, RollupAccountId, SecretKey};
use pyralog_prover::{DevCircuit, unsafe_setup};
use pyralog_rollup::{
    InvalidState, Mempool, Prover, RollupReplica, RollupReplicaUpdate, SignedTransaction,
    UnprovedBatch,
};
use pyralog_testnet::program_path;
use pyralog_zk::rollup::{RollupSigner, RollupSystem};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tokio::runtime::Runtime;

use crate::nets::TestNet;
use crate::payments::client;

const NAME: Name = Name::from_static("pay");
/// The users are `dev-1` to `dev-3`; `dev-0` is the sequencer, and `dev-4` settles without it.
const USER_COUNT: u32 = 3;
/// Number of rounds from one failure of the sequencer to the next.
const FAILURE_INTERVAL: u64 = 8;

/// Process that is killed when it is dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn key(number: u32) -> SecretKey {
    development_key(AccountIndex::new(number).unwrap())
}

struct Rollup {
    runtime: Runtime,
    test: TestNet,
    node: HttpClient,
    system: RollupSystem,
    prover: Prover,
    /// Address of the sequencer.
    listen: String,
}

impl Rollup {
    fn command(&self, line: &str) -> Command {
        self.program("pyralog", &format!("zk rollup {line}"))
    }

    fn program(&self, name: &str, line: &str) -> Command {
        let mut command = Command::new(program_path(name));
        command
            .args(line.split(' '))
            .arg("--home")
            .arg(self.test.base().path().join("home"))
            .args([
                "--output",
                "json",
                "--node",
                &self.test.net.url("validator-0").unwrap(),
            ])
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    fn run(&self, line: &str) {
        finish(self.command(line).spawn().unwrap());
    }

    fn start_sequencer(&self) -> Process {
        let mut command = self.program(
            "pyralog-node",
            &format!(
                "sequencer pay --from dev-0 --listen {} --batch-interval 0s",
                self.listen
            ),
        );
        Process(
            command
                .stdout(Stdio::null())
                .stderr(Stdio::inherit())
                .spawn()
                .unwrap(),
        )
    }

    fn get(&self, key: StateKey) -> Option<StateValue> {
        self.runtime
            .block_on(self.node.state(key, None))
            .unwrap()
            .value
    }

    fn state(&self) -> RollupState {
        RollupState::decode(&self.get(StateKey::Rollup { rollup: NAME }).unwrap()).unwrap()
    }

    fn chain_balance(&self, user: u32) -> u128 {
        let account = self.node.account(key(user).public_key().address());
        self.runtime.block_on(account).unwrap().balance.get()
    }

    /// Proves that the first user pays a fee of one token, with the sequencer's key in place of the user's.
    fn prove_theft(&self) -> RollupBatch {
        let (sequencer, from) = (key(0), RollupAccountId::new(0));
        let thief = RollupSigner::new(self.system, &sequencer);
        let victim = RegisteredAccount {
            owner: key(1).public_key().address(),
            key: thief.key(),
        };
        let read = |key| match key {
            StateKey::RollupAccount { account, .. } if account == from => {
                Ok(StateValue::new(victim.encode()).ok())
            }
            key => Ok::<_, InvalidState>(self.get(key)),
        };
        let genesis = self
            .runtime
            .block_on(self.node.node_status())
            .unwrap()
            .genesis;
        let mut replica = RollupReplica::new(genesis, NAME, self.system, self.state());
        replica
            .apply(&RollupReplicaUpdate::fetch(&NAME, replica.state(), read).unwrap())
            .unwrap();
        let (fee, nonce) = (Amount::from_tokens(1), replica.account(from).nonce());
        let transaction = RollupTransaction {
            from,
            to: None,
            amount: Amount::ZERO,
            fee,
            nonce,
        };
        let signature = thief
            .sign(
                &transaction,
                replica.signer_data(&transaction).unwrap().context,
            )
            .unwrap();
        let mut mempool = Mempool::default();
        mempool
            .insert(
                &replica,
                SignedTransaction {
                    transaction,
                    signature,
                },
            )
            .unwrap();
        let batch = UnprovedBatch::build(&mut replica, &mempool)
            .unwrap()
            .unwrap();
        batch
            .prove(&self.prover, &mut ChaCha8Rng::seed_from_u64(1))
            .unwrap()
    }

    /// Puts false batches into blocks with the sequencer's key. Returns their number.
    fn submit_lies(&self) -> usize {
        let (before, theft) = (self.state(), self.prove_theft());
        let (account, amount) = (RollupAccountId::new(1), Amount::from_tokens(1));
        let with = |operation| RollupBatch {
            operations: List::new(vec![operation]).unwrap(),
            ..theft.clone()
        };
        let lies = [
            with(RollupOperation::Deposit {
                to: account,
                amount,
            }),
            with(RollupOperation::ForcedWithdrawal {
                from: account,
                amount,
            }),
            RollupBatch {
                root: Hash::ZERO,
                ..theft.clone()
            },
            theft.clone(),
        ];
        for batch in &lies {
            let failure = self.runtime.block_on(self.submit(batch.clone()));
            let reasons = [
                "request_mismatch",
                "invalid_proof",
                "invalid_rollup_signature",
            ];
            assert!(reasons.contains(&failure.as_str()), "{failure}");
        }
        assert_eq!(self.state(), before);
        lies.len()
    }

    /// Returns the reason for which the chain rejects a batch.
    async fn submit(&self, batch: RollupBatch) -> String {
        let (status, sender) = (self.node.node_status().await.unwrap(), key(0).public_key());
        let action = Action::Rollup {
            rollup: NAME,
            action: Box::new(RollupAction::SubmitBatch(batch)),
        };
        let body = TransactionBody {
            version: Version::V1,
            genesis: status.genesis,
            sender,
            nonce: self.node.next_nonce(sender.address()).await.unwrap(),
            valid_until: status.height.after(BlockCount::new(1000)).unwrap(),
            fee_max: Amount::from_tokens(100),
            tip: Amount::ZERO,
            compute_max: transaction_compute([&action]),
            actions: List::new(vec![action]).unwrap(),
            work: None,
        };
        let id = self
            .node
            .submit_transaction(Hex(body.sign(&key(0)).unwrap()))
            .await
            .unwrap()
            .transaction;
        match self
            .node
            .wait_transaction(id, DurationMs::new(50_000), None)
            .await
            .unwrap()
        {
            TransactionStatus::Final {
                failure: Some(failure),
                ..
            } => failure,
            other => panic!("{other:?}"),
        }
    }
}

fn finish(child: Child) {
    let output = child.wait_with_output().unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn rollup_survives_crashing_and_byzantine_sequencer() {
    run_rollup("stark", RollupSystem::Stark, Prover::Stark);
}

#[test]
#[ignore = "takes minutes"]
fn snark_rollup_survives_crashing_and_byzantine_sequencer() {
    let key = unsafe_setup(DevCircuit::RollupBatch).unwrap();
    run_rollup("snark", RollupSystem::Snark, Prover::Snark(Box::new(key)));
}

fn run_rollup(kind: &str, system: RollupSystem, prover: Prover) {
    let batch_count: u64 = scaled(5, 5);
    let runtime = Runtime::new().unwrap();
    let test = runtime.block_on(TestNet::up("rollup", ConsensusKind::Tendermint, 0));
    let node = runtime.block_on(async { client(&test.net, "validator-0") });
    let listen = format!("127.0.0.1:{}", pyralog_kit::reserve_port());
    let rollup = Rollup {
        runtime,
        test,
        node,
        system,
        prover,
        listen,
    };

    // Deposits.
    rollup.run(&format!(
        "create pay --kind {kind} --inclusion-delay 1s --from dev-0 --wait"
    ));
    for user in 1..=USER_COUNT {
        rollup.run(&format!("deposit pay 1000 --from dev-{user} --wait"));
    }
    let (mut sequencer, start) = (rollup.start_sequencer(), Instant::now());
    wait_until(|| rollup.state().processed_count.get() == u64::from(USER_COUNT));

    // In each round, every user pays the next one.
    let (mut balances, mut rng) = ([1000; USER_COUNT as usize], ChaCha8Rng::seed_from_u64(1));
    let (mut round, mut kill_count, mut lie_count) = (0, 0, 0);
    while rollup.state().batch_count.get() < batch_count {
        let payments = (0..balances.len()).map(|from| {
            let (to, amount) = ((from + 1) % balances.len(), 1 + rng.next_u64() % 9);
            (balances[from], balances[to]) = (balances[from] - amount, balances[to] + amount);
            let line = format!(
                "transfer pay dev-{} {amount} --from dev-{} --timeout 5m --sequencer http://{}",
                to + 1,
                from + 1,
                rollup.listen
            );
            rollup.command(&line).spawn().unwrap()
        });
        let payments: Vec<_> = payments.collect();
        let is_failing = round % FAILURE_INTERVAL == 0;
        if is_failing {
            std::thread::sleep(Duration::from_millis(rng.next_u64() % 1500));
            drop(sequencer);
            sequencer = rollup.start_sequencer();
            kill_count += 1;
        }
        for payment in payments {
            finish(payment);
        }
        if is_failing {
            lie_count += rollup.submit_lies();
        }
        round += 1;
    }
    let settled = rollup.state().batch_count;
    println!(
        "{kind}: {settled} batches with {} transfers in {:.0?}; {kill_count} kills, {lie_count} false batches",
        round * 3,
        start.elapsed()
    );

    // Withdrawals without the sequencer.
    drop(sequencer);
    for user in 1..=USER_COUNT {
        rollup.run(&format!("force-withdraw pay --from dev-{user} --wait"));
    }
    let before: Vec<_> = (1..=USER_COUNT)
        .map(|user| rollup.chain_balance(user))
        .collect();
    wait_until(|| {
        let output = rollup.command("settle pay --from dev-4").output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success() || errors.contains("retry then"),
            "{errors}"
        );
        output.status.success()
    });
    for ((user, before), tokens) in (1..).zip(before).zip(balances) {
        assert_eq!(
            rollup.chain_balance(user) - before,
            Amount::from_tokens(tokens).get()
        );
    }
    assert_eq!(rollup.state().balance, Amount::ZERO);
    rollup.runtime.block_on(async {
        rollup.test.assert_healthy().await;
        rollup.test.down().await;
    });
}

fn wait_until(is_done: impl Fn() -> bool) {
    let start = Instant::now();
    while !is_done() {
        assert!(start.elapsed() < Duration::from_mins(3), "timeout");
        std::thread::sleep(Duration::from_millis(200));
    }
}
