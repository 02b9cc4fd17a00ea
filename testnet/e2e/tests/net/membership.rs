//! A network with staking, as processes under load, driven by the command line.

use std::process::{Command, Output};
use std::time::Duration;

use pyralog_api::{Hex, PyralogClient};
use pyralog_genesis::ConsensusKind;
use pyralog_genesis::document::{account_entry, operator_lines, validator_entry};
use pyralog_keys::DEVELOPMENT_ACCOUNT_COUNT;
use pyralog_primitives::staking::GentxFields;
use pyralog_primitives::{Address, Amount, BasisPoints, Height, SecretKey};
use pyralog_testnet::{
    Account, NodeCommand, NodeProcess, Sandbox, eventually, program_path, with_test_timeout,
};
use tokio::task::JoinHandle;

const CHAIN: &str = "dev-stake";
/// Number of validators in genesis. The operator of validator N is the account `dev-N`.
const INITIAL_COUNT: usize = 4;
/// Account that sends the load.
const LOAD_ACCOUNT: usize = 7;
/// As in [`SETTINGS`].
const EVIDENCE_AGE_BLOCKS: u64 = 150;
const SETTINGS: &str = r#"
empty_block_interval = "50ms"
timeout_propose = "400ms"
timeout_vote = "100ms"
timeout_step = "100ms"

[parameters]
evidence_age_blocks_max = 150
unbonding_blocks = 150

[membership]
kind = "stake"
epoch_blocks = 10
self_stake_min = "100"
voting_period = "8s"
timelock = "1s"
unbonding_time = "10s"
downtime_window_blocks = 50
downtime_missed_max = "80%"
jail_duration = "1s"
"#;

pub(crate) fn consensus_key(validator: usize) -> SecretKey {
    SecretKey::from_seed(blake3::hash(format!("validator {validator}").as_bytes()).as_bytes())
}

pub(crate) fn address(validator: usize) -> Address {
    consensus_key(validator).public_key().address()
}

pub(crate) fn genesis_document(engine: ConsensusKind) -> String {
    let mut document = format!(
        "format = 1\nchain_id = \"{CHAIN}\"\ntime = \"2026-01-01T00:00:00Z\"\n\
         [consensus]\nkind = \"{engine}\"{SETTINGS}"
    );
    for account in 0..DEVELOPMENT_ACCOUNT_COUNT as usize {
        let address = Account::development(account).address();
        document += &account_entry(&address, Amount::from_tokens(1_000_000));
    }
    for validator in 0..INITIAL_COUNT {
        document += &gentx(validator, 1_000);
    }
    document
}

/// Returns the entry of a validator with this many tokens.
pub(crate) fn gentx(validator: usize, tokens: u64) -> String {
    let (key, name) = (consensus_key(validator), format!("v{validator}"));
    let fields = GentxFields {
        chain_id: CHAIN,
        key: key.public_key(),
        name: &name,
        stake: Amount::from_tokens(tokens),
        operator: Some(Account::development(validator).address()),
        commission: BasisPoints::ZERO,
    };
    validator_entry(
        &name.parse().unwrap(),
        &fields.key,
        fields.stake,
        &key.sign(&fields.sign_bytes()),
    ) + &operator_lines(fields.operator, fields.commission)
}

pub(crate) struct Node {
    /// Declared first, so that it is killed before its files are deleted.
    pub(crate) process: NodeProcess,
    pub(crate) command: NodeCommand,
    pub(crate) sandbox: Sandbox,
}

impl Node {
    /// Starts a node that dials these nodes.
    pub(crate) async fn start(
        document: &str,
        validator: Option<usize>,
        others: &[Node],
        settings: &[&str],
    ) -> Self {
        Self::start_with(document, validator, others, settings, &[]).await
    }

    /// Starts a node with further arguments.
    pub(crate) async fn start_with(
        document: &str,
        validator: Option<usize>,
        others: &[Node],
        settings: &[&str],
        args: &[String],
    ) -> Self {
        let sandbox = Sandbox::new();
        let mut command = NodeCommand::new(&sandbox)
            .arg("--genesis")
            .arg(sandbox.write("net.toml", document))
            .arg("--with-unused-ports")
            .set("p2p.listen=127.0.0.1:0")
            .set("p2p.allow_private_addresses=true")
            .set("p2p.connections_per_address_max=256")
            .set("p2p.connections_per_subnet_max=256")
            .set("rpc.rate_limit=0");
        if let Some(validator) = validator {
            let password_file = sandbox.write_key("validator", &consensus_key(validator));
            command = command
                .arg("--validator-key=validator")
                .arg("--password-file")
                .arg(password_file);
        }
        let command = settings
            .iter()
            .fold(command, |command, setting| command.set(setting));
        let command = args.iter().fold(command, NodeCommand::arg);
        let process = command.start().await.unwrap();
        let node = Self {
            process,
            command,
            sandbox,
        };
        node.dial(others).await;
        node
    }

    /// Starts a node again that has stopped.
    pub(crate) async fn restart(&mut self, others: &[Node]) {
        self.process = self.command.start().await.unwrap();
        self.dial(others).await;
    }

    pub(crate) async fn dial(&self, others: &[Node]) {
        for other in others
            .iter()
            .filter(|other| other.process.pid() != self.process.pid())
        {
            let address = async || other.process.client().peers().await.unwrap().address;
            let address = eventually("the peer knows its address", address).await;
            self.cli(&format!("node peers add {address}"));
        }
    }

    pub(crate) fn try_cli(&self, line: &str) -> Output {
        // A part after ` -c ` is one argument.
        let (words, statement) = line
            .split_once(" -c ")
            .map_or((line, None), |(words, sql)| (words, Some(sql)));
        Command::new(program_path("pyralog"))
            .current_dir(self.sandbox.path(""))
            .env_clear()
            .env("PYRALOG_HOME", self.sandbox.home())
            .args(words.split(' '))
            .args(statement.into_iter().flat_map(|sql| ["-c", sql]))
            .output()
            .unwrap()
    }

    /// Runs a command of `pyralog` that must succeed, and returns its output.
    pub(crate) fn cli(&self, line: &str) -> String {
        let output = self.try_cli(line);
        assert!(
            output.status.success(),
            "{line}: {}{}",
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs a command of `pyralog` that must fail with this text.
    pub(crate) fn assert_fails(&self, line: &str, text: &str) {
        let output = self.try_cli(line);
        let message = String::from_utf8_lossy(&output.stderr).replace('\n', " ");
        assert!(
            output.status.code() == Some(1) && message.contains(text),
            "{line}: {message}"
        );
    }

    /// Waits until the output of a command contains a text, apart from the amount of white space.
    pub(crate) async fn wait_for(&self, line: &str, text: &str) {
        eventually(&format!("{line}: {text}"), async || {
            tokio::time::sleep(Duration::from_millis(100)).await;
            let output = String::from_utf8(self.try_cli(line).stdout).unwrap();
            output
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ")
                .contains(text)
                .then_some(())
        })
        .await;
    }

    pub(crate) async fn wait_for_status(&self, validator: usize, status: &str) {
        self.wait_for(&format!("validator status {}", address(validator)), status)
            .await;
    }

    pub(crate) async fn height(&self) -> u64 {
        self.process.status().await.height.get()
    }

    /// Waits for a new block of a validator.
    async fn wait_for_block_of(&self, validator: usize) {
        let mut next = self.height().await + 1;
        eventually("the validator proposes", async || {
            let block = self
                .process
                .client()
                .block(Some(Height::new(next)))
                .await
                .ok()?
                .block;
            next += 1;
            (block.header.proposer == address(validator)).then_some(())
        })
        .await;
    }

    /// Sends payments until the node stops.
    pub(crate) fn spawn_load(&self) -> JoinHandle<Option<()>> {
        let (client, sender) = (self.process.client(), Account::development(LOAD_ACCOUNT));
        tokio::spawn(async move {
            loop {
                let status = client.node_status().await.ok()?;
                let nonce = client.next_nonce(sender.address()).await.ok()?;
                let payment =
                    sender.sign_payments(&status, nonce, Account::development(8).address(), 8);
                let _ = client.submit_transaction(Hex(payment)).await;
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn validators_join_and_leave_with_tendermint() {
    with_test_timeout(run(ConsensusKind::Tendermint)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn validators_join_and_leave_with_pbft() {
    with_test_timeout(run(ConsensusKind::Pbft)).await;
}

async fn run(engine: ConsensusKind) {
    let document = genesis_document(engine);
    let mut nodes: Vec<Node> = Vec::new();
    for validator in 0..=INITIAL_COUNT {
        nodes.push(Node::start(&document, Some(validator), &nodes, &[]).await);
    }
    let load = nodes[0].spawn_load();
    join_after_start(&nodes).await;
    jail_and_return(&mut nodes).await;
    change_parameters(&nodes[0]).await;
    double_sign(&document, &nodes).await;
    upgrade(&mut nodes).await;
    load.abort();
    let sent = nodes[0]
        .process
        .client()
        .account(Account::development(LOAD_ACCOUNT).address())
        .await;
    assert!(sent.unwrap().nonce.get() > 20, "the load has run");
    sync_and_prove(&document, &nodes).await;
}

async fn join_after_start(nodes: &[Node]) {
    let node = &nodes[INITIAL_COUNT];
    node.wait_for("query block 1", "height 1").await;
    node.cli("validator create --key validator --name late --stake 1000 --commission 5% --from dev-4 --password-file password --wait");
    node.wait_for_status(INITIAL_COUNT, "status active voting power 1000 of 5000")
        .await;
    nodes[0].wait_for_block_of(INITIAL_COUNT).await;
    assert!(node.process.stderr().contains("this validator has joined"));
}

async fn jail_and_return(nodes: &mut [Node]) {
    nodes[3].process.kill();
    nodes[0]
        .wait_for_status(3, "voting power 0 of 4000 stake 999.9 tokens")
        .await;
    nodes[0].wait_for_status(3, "status jailed").await;
    nodes[3].process = nodes[3].command.start().await.unwrap();
    nodes[3].dial(nodes).await;
    nodes[3].wait_for_status(3, "status jailed").await;
    let unjail = "validator unjail validator --from dev-3 --wait";
    eventually("the jail time ends", async || {
        nodes[3].try_cli(unjail).status.success().then_some(())
    })
    .await;
    nodes[0].wait_for_block_of(3).await;
}

/// Submits proposals with consecutive numbers, and waits until they are executed.
pub(crate) async fn pass_proposals(node: &Node, first: usize, contents: &[&str]) {
    for (number, content) in (first..).zip(contents) {
        node.cli(&format!(
            "gov propose {content} --title test --from dev-5 --wait"
        ));
        for operator in 0..3 {
            node.cli(&format!("gov vote {number} yes --from dev-{operator}"));
        }
    }
    for number in (first..).take(contents.len()) {
        node.wait_for(&format!("gov show {number}"), "status executed")
            .await;
    }
}

async fn change_parameters(node: &Node) {
    let cheap = "tx transfer dev-6 1 --fee-max 0.002 --from dev-5 --wait";
    node.cli(cheap);
    node.assert_fails(
        "gov propose set quorum 95% --title test --from dev-5",
        "from 1% to 90%",
    );
    // The second one keeps the restarts below from jailing anyone.
    pass_proposals(
        node,
        1,
        &["set base_fee_min 900", "set downtime_missed_max 100%"],
    )
    .await;
    node.assert_fails(cheap, "fee");
}

async fn double_sign(document: &str, nodes: &[Node]) {
    let (node, offender) = (&nodes[0], address(2));
    node.cli(&format!(
        "validator stake delegate {offender} 200 --from dev-6 --wait"
    ));
    node.cli(&format!(
        "validator stake redelegate {offender} {} 100 --from dev-6 --wait",
        address(0)
    ));
    let mut next = node.height().await;
    // A second machine with the same key, and without its signing guard.
    let unchecked = ["consensus.double_sign_check_height=0"];
    let twin = Node::start(document, Some(2), nodes, &unchecked).await;
    let client = node.process.client();
    let offence = eventually("a block has the evidence", async || {
        loop {
            let block = client.block(Some(Height::new(next))).await.ok()?.block;
            if let Some(evidence) = block.evidence.first() {
                return Some(evidence.offence());
            }
            next += 1;
        }
    });
    let offence = offence.await;
    node.cli(&format!("validator evidence save {next} case.json"));
    // On a slow machine, the evidence may expire before the node sees it again.
    let report = node.try_cli("validator evidence report case.json --from dev-6");
    let is_expired = node.height().await + 1 > offence.height.get() + EVIDENCE_AGE_BLOCKS;
    let message = String::from_utf8_lossy(&report.stderr).replace('\n', " ");
    assert!(
        message.contains("already recorded") || is_expired && message.contains("has expired"),
        "{message}"
    );
    for node in nodes {
        node.wait_for_status(2, "status tombstoned voting power 0 of")
            .await;
    }
    drop(twin);
    assert!(
        node.cli("validator evidence verify case.json --genesis net.toml")
            .contains(&offender.to_string())
    );
    node.sandbox
        .write("other.toml", &document.replace("2026-01-01", "2026-01-02"));
    node.assert_fails(
        "validator evidence verify case.json --genesis other.toml",
        "is for the network",
    );
    let case = std::fs::read_to_string(node.sandbox.path("case.json")).unwrap();
    node.sandbox.write(
        "forged.json",
        &case.replace("\"round\": \"", "\"round\": \"1"),
    );
    node.assert_fails(
        "validator evidence verify forged.json --genesis net.toml",
        "invalid evidence",
    );

    // The delegator shares the loss, and gets the rest when the unbonding completes.
    let balance = async || {
        let account = node
            .process
            .client()
            .account(Account::development(6).address())
            .await;
        account.unwrap().balance.get() / Amount::UNITS_PER_TOKEN
    };
    node.cli(&format!(
        "validator stake undelegate {offender} --all --from dev-6 --wait"
    ));
    let before = balance().await;
    let paid = eventually("the unbonding completes", async || {
        Some(balance().await - before).filter(|paid| *paid > 0)
    });
    // A fifth of the power loses about 9 × 0.2².
    assert!((55..=66).contains(&paid.await));
}

async fn upgrade(nodes: &mut Vec<Node>) {
    // The rate of blocks differs between machines. A proposal whose height passes
    // during its vote fails, and is repeated with a later one.
    let node = &nodes[0];
    let (mut number, mut distance) = (3, 150);
    let height = loop {
        let height = node.height().await + distance;
        node.cli(&format!(
            "gov propose upgrade 99.0.0 {height} --title test --from dev-5 --wait"
        ));
        for operator in [0, 1, 3] {
            node.cli(&format!("gov vote {number} yes --from dev-{operator}"));
        }
        let has_passed = eventually("the proposal ends", async || {
            tokio::time::sleep(Duration::from_millis(100)).await;
            let shown = node.try_cli(&format!("gov show {number}"));
            let text = String::from_utf8(shown.stdout).unwrap();
            let has_passed = !shown.status.success() || text.contains("executed");
            (has_passed || text.contains("failed")).then_some(has_passed)
        });
        if has_passed.await {
            break height;
        }
        (number, distance) = (number + 1, distance * 2);
    };
    // The first node to stop has the last block. The others may lack it until the restart.
    let stopped = eventually("a node stops", async || {
        nodes
            .iter_mut()
            .position(|node| node.process.exit_status().is_some())
    });
    let stopped = stopped.await;
    let stopped = &mut nodes[stopped];
    assert_eq!(stopped.process.exit_status().unwrap().code(), Some(78));
    let again = stopped.command.run().await;
    assert_eq!(again.code, Some(78));
    assert!(
        again.stderr.contains(&format!("from height {height}")),
        "{}",
        again.stderr
    );

    for mut node in std::mem::take(nodes) {
        node.process.kill();
        node.command = node.command.arg(format!("--skip-upgrade={height}"));
        node.process = node.command.start().await.unwrap();
        node.dial(nodes).await;
        nodes.push(node);
    }
    nodes[0]
        .wait_for(&format!("query block {}", height + 2), "finality")
        .await;
}

/// Syncs a new node across all changes, and checks its tables and proofs.
async fn sync_and_prove(document: &str, nodes: &[Node]) {
    let parameters = nodes[0].cli("gov parameters");
    let (_, upgrade) = parameters.split_once(" from height ").unwrap();
    let height = upgrade.split(',').next().unwrap();
    let mut node = Node::start(document, None, nodes, &["node.roles=network,pyramid"]).await;
    eventually("it syncs up to the upgrade", async || {
        node.process.exit_status()
    })
    .await;
    node.command = node.command.arg(format!("--skip-upgrade={height}"));
    node.process = node.command.start().await.unwrap();
    node.dial(nodes).await;
    node.wait_for(&format!("query block {height}"), "finality")
        .await;

    let query = |sql: &str| {
        node.cli(&format!("sql --csv -c {sql}"))
            .lines()
            .skip(1)
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!(
        query("SELECT name FROM chain.validators ORDER BY 1"),
        "late v0 v1 v3"
    );
    assert_eq!(
        query("SELECT name FROM chain.validators AS OF HEIGHT 1 ORDER BY 1"),
        "v0 v1 v2 v3"
    );
    assert_eq!(
        query("SELECT name FROM chain.registered_validators WHERE slashed_bps > 0"),
        "v2"
    );
    assert_eq!(
        query(
            "SELECT status, count(*) FROM chain.proposals JOIN chain.votes ON id = proposal WHERE id = 1 GROUP BY 1"
        ),
        "executed,3"
    );
    assert_eq!(
        query("SELECT value FROM chain.parameters WHERE name = 'base_fee_min'"),
        "900"
    );
    assert_eq!(query("SELECT count(*) FROM chain.unbondings"), "0");
    assert_eq!(query("SELECT count(*) FROM chain.delegations"), "6");
    let unaccounted = "SELECT (SELECT sum(balance) FROM chain.accounts) \
        + (SELECT sum(stake + unpaid_rewards) FROM chain.registered_validators) \
        + (SELECT sum(amount) FROM chain.supply WHERE name IN ('treasury', 'deposits', 'shielded')) \
        - (SELECT amount FROM chain.supply WHERE name = 'supply')";
    assert_eq!(query(unaccounted), "0");

    node.cli("sql -c CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)");
    node.cli("prove row t 1 -o row.proof");
    node.cli("verify row.proof --genesis net.toml");
    let script = "../../docs/src/verify/verify_row.py";
    let files = ["row.proof", "net.toml"].map(|name| node.sandbox.path(name));
    let verified = Command::new("python3")
        .arg(script)
        .args(files)
        .output()
        .unwrap();
    assert!(verified.status.success(), "{verified:?}");
}
