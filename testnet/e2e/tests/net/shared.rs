//! Shared databases on four validator processes.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::path::Path;

use pyralog_api::{Hex, PyralogClient};
use pyralog_genesis::ConsensusKind;
use pyralog_genesis::document::{account_entry, operator_lines, validator_entry};
use pyralog_kit::{scale, scaled};
use pyralog_primitives::action::{Action, Name, SqlCommand};
use pyralog_primitives::codec::Canonical as _;
use pyralog_primitives::staking::GentxFields;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Amount, BasisPoints, Compute, Height, TimestampMs};
use pyralog_sql::shared::{MemoryDatabase, build_create};
use pyralog_tables::{Commit, Read as Condition, SchemaChanges, SharedCommand, Step};
use pyralog_testnet::{Account, eventually, with_test_timeout};
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use crate::membership::{Node, consensus_key};

const CHAIN: &str = "dev-freight";
const DATABASE: Name = Name::from_static("freight");
const MEMBER_COUNT: usize = 4;

const SCHEMA: &str = "
    CREATE TABLE ports (code text PRIMARY KEY);
    CREATE TABLE boxes (id int PRIMARY KEY, port text REFERENCES ports, weight int NOT NULL CHECK (weight > 0),
                        tag text UNIQUE, price text PRIVATE TO m1);
    GRANT SELECT ON ports TO PUBLIC;
    GRANT SELECT, INSERT, UPDATE ON boxes TO PUBLIC";
/// Value of the private column.
const PRICE: &str = "seventeen thousand guilders";

/// Returns the account of a member. For brevity, it has the consensus key.
fn account(member: usize) -> Account {
    Account::of(consensus_key(member))
}

async fn start_members() -> Vec<Node> {
    let mut document = format!(
        "format = 1\nchain_id = \"{CHAIN}\"\ntime = \"2026-01-01T00:00:00Z\"\n[consensus]\nkind = \"{}\"\n\
         empty_block_interval = \"10ms\"\ntimeout_propose = \"100ms\"\ntimeout_vote = \"50ms\"\n\
         [membership]\nkind = \"members\"\n",
        ConsensusKind::Tendermint
    );
    for member in 0..MEMBER_COUNT {
        let (key, address) = (consensus_key(member), account(member).address());
        let name = format!("m{member}");
        let fields = GentxFields {
            chain_id: CHAIN,
            key: key.public_key(),
            name: &name,
            stake: Amount::from_tokens(1),
            operator: Some(address),
            commission: BasisPoints::ZERO,
        };
        let (possession, name) = (key.sign(&fields.sign_bytes()), name.parse().unwrap());
        document += &validator_entry(
            &name,
            &key.public_key(),
            Amount::from_tokens(1),
            &possession,
        );
        document += &operator_lines(Some(address), BasisPoints::ZERO);
        document += &account_entry(&address, Amount::from_tokens(1_000_000));
    }
    let (mut nodes, args) = (Vec::new(), ["--account-key=validator".to_owned()]);
    for member in 0..MEMBER_COUNT {
        let settings = ["node.roles=network,pyramid", "database.anchor_interval=0s"];
        nodes.push(Node::start_with(&document, Some(member), &nodes, &settings, &args).await);
    }
    nodes
}

/// Connects to a database, as soon as the node has it.
pub(crate) async fn connect(address: &str, database: &str) -> Client {
    let url = format!("postgresql://test@{address}/{database}");
    let connected = async || tokio_postgres::connect(&url, NoTls).await.ok();
    let (client, connection) = eventually("the node has the database", connected).await;
    tokio::spawn(connection);
    client
}

fn sql_address(node: &Node) -> String {
    let banner = node.process.stdout();
    let port = banner
        .split("-p ")
        .nth(1)
        .unwrap()
        .split_whitespace()
        .next();
    format!("127.0.0.1:{}", port.unwrap())
}

/// Returns the rows of statements: values separated by `|`, rows by `;`.
pub(crate) async fn query(client: &Client, sql: &str) -> Result<String, tokio_postgres::Error> {
    let messages = client.simple_query(sql).await?;
    let rows = messages.iter().filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => {
            let values = (0..row.len()).map(|index| row.get(index).unwrap_or("NULL"));
            Some(values.collect::<Vec<_>>().join("|"))
        }
        _ => None,
    });
    Ok(rows.collect::<Vec<_>>().join(";"))
}

pub(crate) async fn wait_for_rows(client: &Client, sql: &str, expected: &str) {
    let has_rows = async || (query(client, sql).await.ok()? == expected).then_some(());
    eventually(&format!("{sql} returns {expected}"), has_rows).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn four_members_share_a_database() {
    let run = async {
        let mut nodes = start_members().await;
        let local = connect(&sql_address(&nodes[0]), "pyralog").await;
        query(&local, "CREATE DATABASE freight WITH (shared)")
            .await
            .unwrap();
        let mut clients = Vec::new();
        for node in &nodes {
            clients.push(connect(&sql_address(node), "freight").await);
        }
        query(&clients[0], SCHEMA).await.unwrap();
        liar_is_refused(&nodes[3]).await;
        query(&clients[0], "INSERT INTO ports VALUES ('ham')")
            .await
            .unwrap();
        private_value_reaches_only_its_reader(&nodes, &clients).await;
        absence_is_proved(&nodes[2]);
        concurrent_updates_all_count(&clients).await;
        changes_resume_at_their_cursor(&nodes[0], &clients[0]).await;
        absent_member_catches_up(&mut nodes, &clients[0]).await;
    };
    if scale() > 1 {
        run.await;
    } else {
        with_test_timeout(run).await;
    }
}

/// Returns a copy of the database after [`SCHEMA`].
fn copy(schema: &str) -> MemoryDatabase {
    let (owner, time) = (account(0).address(), TimestampMs::new(0));
    let mut members: Vec<_> = (0..MEMBER_COUNT)
        .map(|member| (consensus_key(member).public_key().address(), member))
        .collect();
    members.sort();
    let members: Vec<_> = members
        .into_iter()
        .map(|(address, member)| (format!("m{member}"), address))
        .collect();
    let mut copy = MemoryDatabase::new(DATABASE, [].into()).unwrap();
    let create = build_create(SchemaChanges::ByVote, owner, &members);
    copy.apply(owner, time, &create.encode(), Compute::new(u64::MAX))
        .1
        .unwrap();
    let (define, _) = copy.run(owner, schema).unwrap();
    copy.apply(owner, time, &define.encode(), Compute::new(u64::MAX))
        .1
        .unwrap();
    copy
}

/// The last member bypasses its node, and sends commands that no session would build.
async fn liar_is_refused(node: &Node) {
    let (client, liar) = (node.process.client(), account(3));
    wait_for_rows(
        &connect(&sql_address(node), "freight").await,
        "TABLE ports",
        "",
    )
    .await;
    let mut lax = copy(SCHEMA);
    let owner = account(0).address();
    let honest = |sql: &str| copy(SCHEMA).run(owner, sql).unwrap().0;
    let SharedCommand::Commit(valid) = honest("INSERT INTO boxes VALUES (1, NULL, 1)") else {
        unreachable!()
    };
    let change = "ALTER TABLE boxes ALTER weight DROP NOT NULL, DROP CONSTRAINT boxes_weight_check,
                  DROP CONSTRAINT boxes_tag_key, DROP CONSTRAINT boxes_port_fkey";
    let (change, _) = lax.run(owner, change).unwrap();
    lax.apply(
        owner,
        TimestampMs::new(0),
        &change.encode(),
        Compute::new(u64::MAX),
    )
    .1
    .unwrap();
    let forged = |rows: &str| {
        let SharedCommand::Commit(commit) = lax
            .run(owner, &format!("INSERT INTO boxes VALUES {rows}"))
            .unwrap()
            .0
        else {
            unreachable!()
        };
        SharedCommand::Commit(Commit {
            catalog_version: valid.catalog_version,
            catalog_hash: valid.catalog_hash,
            ..commit
        })
        .encode()
    };
    let Step::Rows(rows) = &valid.steps[0] else {
        unreachable!()
    };
    let wrong_read = Condition::Row {
        key: rows[0].key.clone(),
        version: Some(pyralog_primitives::LeafIndex::new(1)),
    };
    let sign = async |command: Vec<u8>| {
        let (status, nonce) = (
            node.process.status().await,
            client.next_nonce(liar.address()).await.unwrap(),
        );
        let action = Action::Sql {
            database: DATABASE,
            command: SqlCommand::new(command).unwrap(),
        };
        let mut body = liar.build_body(&status, nonce, vec![action]);
        (body.compute_max, body.fee_max) = (Compute::new(5_000_000), Amount::from_tokens(100));
        liar.sign(body)
    };
    for (command, reason) in [
        (
            honest("INSERT INTO ports VALUES ('rot')").encode(),
            "sql_permission_denied",
        ),
        (honest("DROP TABLE boxes").encode(), "sql_permission_denied"),
        (forged("(1, NULL, NULL)"), "not_null_violation"),
        (forged("(1, NULL, 0)"), "check_violation"),
        (
            forged("(1, NULL, 1, 'a'), (2, NULL, 1, 'a')"),
            "unique_violation",
        ),
        (forged("(1, 'rot', 1)"), "foreign_key_violation"),
        (
            SharedCommand::Commit(Commit {
                reads: vec![wrong_read],
                ..valid.clone()
            })
            .encode(),
            "sql_conflict",
        ),
        (
            honest("INSERT INTO boxes SELECT n, NULL, 1 FROM generate_series(1, 1500) n").encode(),
            "compute_exceeded",
        ),
        (vec![0xff; 100_000], "invalid_sql_command"),
    ] {
        let transaction = sign(command).await;
        let id = transaction.id();
        client.submit_transaction(Hex(transaction)).await.unwrap();
        let receipt = eventually("it has a receipt", async || client.receipt(id).await.ok()).await;
        assert_eq!(receipt.failure.as_deref(), Some(reason));
    }
    let mut stolen: Transaction = sign(honest("INSERT INTO ports VALUES ('rot')").encode()).await;
    stolen.body.sender = consensus_key(0).public_key();
    stolen.body.nonce = client.next_nonce(owner).await.unwrap();
    let refused = client.submit_transaction(Hex(stolen)).await.unwrap_err();
    assert!(refused.to_string().contains("signature"), "{refused}");
}

fn has_price(bytes: &[u8]) -> bool {
    bytes
        .windows(PRICE.len())
        .any(|window| window == PRICE.as_bytes())
}

async fn private_value_reaches_only_its_reader(nodes: &[Node], clients: &[Client]) {
    wait_for_rows(&clients[1], "TABLE ports", "ham").await;
    query(&clients[1], "SELECT publish_key()").await.unwrap();
    query(
        &clients[1],
        &format!("INSERT INTO boxes VALUES (1, 'ham', 1, 'a public tag', '{PRICE}')"),
    )
    .await
    .unwrap();
    let select = "SELECT price, _signer FROM boxes";
    let signer = account(1).address();
    wait_for_rows(&clients[1], select, &format!("{PRICE}|{signer}")).await;
    wait_for_rows(&clients[2], select, &format!("NULL|{signer}")).await;
    // Other members receive rows only in transactions, and these are in the blocks.
    let (rpc, mut blocks) = (nodes[2].process.client(), Vec::new());
    for height in 1..=nodes[2].height().await {
        blocks.extend(
            rpc.block(Some(Height::new(height)))
                .await
                .unwrap()
                .block
                .encode(),
        );
    }
    assert!(blocks.windows(12).any(|window| window == b"a public tag") && !has_price(&blocks));

    nodes[2].assert_fails(
        "prove row freight.boxes 1 -o box.proof --disclose price",
        "cannot decrypt",
    );
    nodes[2].cli("prove row freight.boxes 1 -o box.proof");
    let verify = "verify box.proof --genesis net.toml";
    assert!(nodes[2].cli(verify).contains("(hidden)"));
    nodes[1].cli("prove row freight.boxes 1 -o box.proof --disclose price");
    let mut proof = std::fs::read(nodes[1].sandbox.path("box.proof")).unwrap();
    let path = nodes[2].sandbox.path("box.proof");
    std::fs::write(&path, &proof).unwrap();
    let shown = nodes[2].cli(verify);
    assert!(
        shown.contains(PRICE) && shown.contains(&format!("m1 ({signer})")),
        "{shown}"
    );
    *proof.last_mut().unwrap() ^= 1;
    std::fs::write(&path, &proof).unwrap();
    assert!(
        String::from_utf8_lossy(&nodes[2].try_cli(verify).stderr)
            .replace('\n', " ")
            .contains("commitment")
    );
}

fn absence_is_proved(node: &Node) {
    node.assert_fails(
        "prove row freight.boxes 1 --absent -o none.proof",
        "a row has this key",
    );
    node.cli("prove row freight.boxes 2 --absent -o none.proof");
    let (verify, path) = (
        "verify none.proof --genesis net.toml",
        node.sandbox.path("none.proof"),
    );
    assert!(node.cli(verify).contains("id = 2"));
    let proof = std::fs::read(&path).unwrap();
    let table_name = proof
        .windows(5)
        .position(|window| window == b"boxes")
        .unwrap();
    let key = proof.iter().rposition(|byte| *byte != 0).unwrap();
    for position in [table_name, key] {
        let mut forged = proof.clone();
        forged[position] ^= 3;
        std::fs::write(&path, forged).unwrap();
        assert!(!node.try_cli(verify).status.success());
    }
}

async fn concurrent_updates_all_count(clients: &[Client]) {
    let updates = clients.iter().map(async |client| {
        wait_for_rows(client, "SELECT id FROM boxes", "1").await;
        for _ in 0..3 {
            query(client, "UPDATE boxes SET weight = weight + 1")
                .await
                .unwrap();
        }
    });
    futures::future::join_all(updates).await;
    for client in clients {
        wait_for_rows(client, "SELECT weight FROM boxes", "13").await;
    }
}

/// Answers two requests, the first with an error. Returns their bodies.
fn serve_webhook(listener: &TcpListener) -> [String; 2] {
    ["503 Busy", "204 No Content"].map(|status| {
        let mut stream = BufReader::new(listener.accept().unwrap().0);
        let lines = (&mut stream)
            .lines()
            .map(Result::unwrap)
            .take_while(|line| !line.is_empty());
        let length = lines
            .filter_map(|line| line.strip_prefix("content-length: ")?.parse().ok())
            .last();
        let mut body = vec![0; length.unwrap()];
        stream.read_exact(&mut body).unwrap();
        write!(
            stream.get_mut(),
            "HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n"
        )
        .unwrap();
        String::from_utf8(body).unwrap()
    })
}

async fn changes_resume_at_their_cursor(node: &Node, client: &Client) {
    let follow =
        "db changes freight.boxes --no-follow --from 0 --cursor-file cursor --where weight>12";
    let first = node.cli(follow);
    assert!(
        first.lines().count() == 1
            && first.contains(r#""weight":"13""#)
            && !has_price(first.as_bytes()),
        "{first}"
    );
    assert!(Path::new(&node.sandbox.path("cursor")).exists());
    assert_eq!(node.cli(follow), "");
    query(
        client,
        "INSERT INTO boxes VALUES (2, 'ham', 5), (3, 'ham', 50)",
    )
    .await
    .unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/boxes", listener.local_addr().unwrap());
    let receiver = std::thread::spawn(move || serve_webhook(&listener));
    node.cli(&format!("{follow} --webhook {url}"));
    let [refused, accepted] = receiver.join().unwrap();
    assert!(
        refused == accepted && accepted.contains(r#""weight":"50""#),
        "{accepted}"
    );
    assert_eq!(node.cli(follow), "");
}

async fn absent_member_catches_up(nodes: &mut [Node], client: &Client) {
    nodes[3].process.kill();
    let blocks = scaled::<u64>(30, 100);
    let (end, mut id) = (nodes[0].height().await + blocks, 10);
    while nodes[0].height().await < end {
        id += 1;
        query(
            client,
            &format!("INSERT INTO boxes VALUES ({id}, 'ham', {id})"),
        )
        .await
        .unwrap();
    }
    let doctor = String::from_utf8(nodes[0].try_cli("network doctor").stdout).unwrap();
    assert!(
        doctor.contains("one more member fails") && doctor.contains("Ask m3 "),
        "{doctor}"
    );
    let (absent, others) = nodes.split_last_mut().unwrap();
    absent.restart(others).await;
    while absent.height().await < end {
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    let returned = connect(&sql_address(absent), "freight").await;
    let digest =
        "SELECT md5(string_agg(id || '/' || weight || '/' || _signer, ',' ORDER BY id)) FROM boxes";
    wait_for_rows(&returned, digest, &query(client, digest).await.unwrap()).await;
    query(&returned, "INSERT INTO boxes VALUES (4, 'ham', 1)")
        .await
        .unwrap();
}
