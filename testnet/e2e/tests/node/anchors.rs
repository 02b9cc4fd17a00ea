//! Anchors of the database on the chain of its node, and proofs of rows.

use std::path::{Path, PathBuf};
use std::process::Command;

use pyralog_api::PyralogClient as _;
use pyralog_genesis::Genesis;
use pyralog_primitives::SecretKey;
use pyralog_primitives::codec::Canonical as _;
use pyralog_primitives::text::{decode_hex, encode_hex};
use pyralog_primitives::tree_head::SignedTreeHead;
use pyralog_records::{ProvedValue, RowProof};
use pyralog_testnet::{NodeCommand, Sandbox, program_path, with_test_timeout};
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::tables::connect;

async fn number(client: &Client, sql: &str) -> i64 {
    let row = client.query_one(sql, &[]).await;
    row.unwrap_or_else(|error| panic!("{sql}: {error:?}"))
        .get(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_are_anchored_and_proved() {
    with_test_timeout(prove()).await;
}

async fn prove() {
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let client = connect(&sandbox).await;
    let create = "CREATE TABLE orders (id int PRIMARY KEY, customer text, amount numeric);
        INSERT INTO orders VALUES (1, 'ada', 900.00), (2, 'bob', 5)";
    client.batch_execute(create).await.unwrap();
    let record = "SELECT max(_record) FROM history('orders', 1)";
    let record = number(&client, record).await;
    let prove = "SELECT prove($1, '{id,amount}')";
    let early = client.query_one(prove, &[&record]).await.unwrap_err();
    assert_eq!(early.code().unwrap().code(), "55000");

    let anchored = number(&client, "SELECT anchor()").await;
    assert_eq!(anchored, number(&client, "SELECT current_version()").await);
    // Nothing is new, so there is no other transaction.
    assert_eq!(number(&client, "SELECT anchor()").await, anchored);
    let extensions = "SELECT count(*) FROM chain.events WHERE name = 'extend'";
    assert_eq!(number(&client, extensions).await, 1);
    let shown = "SELECT record_count FROM chain.anchors";
    assert_eq!(number(&client, shown).await, anchored);

    let long = "INSERT INTO orders VALUES (3, repeat('long ', 1000), 1)";
    client.batch_execute(long).await.unwrap();
    let own = "SELECT max(_record) FROM history('orders', 3)";
    let own = number(&client, own).await;
    number(&client, "SELECT anchor()").await;
    let long = client.query_one("SELECT prove($1)", &[&own]).await;
    let long = RowProof::decode(long.unwrap().get(0)).unwrap();

    let proof: Vec<u8> = client.query_one(prove, &[&record]).await.unwrap().get(0);
    let genesis = node.client().genesis().await.unwrap();
    let genesis = Genesis::parse(&genesis.document).unwrap();
    let proof = RowProof::decode(&proof).unwrap();
    let row = proof.verify(&genesis.trust_root());
    let row = row.unwrap();
    let version = &row.versions[0];
    assert_eq!(version.schema.table.as_str(), "public.orders");
    let values: Vec<_> = version.columns.iter().map(|(_, value)| *value).collect();
    let [
        ProvedValue::Cell(id),
        ProvedValue::Hidden,
        ProvedValue::Cell(_),
    ] = values[..]
    else {
        panic!("{values:?}");
    };
    assert_eq!(id, 1_i32.to_le_bytes());

    let long = long.verify(&genesis.trust_root());
    let (_, customer) = &long.unwrap().versions[0].columns[1];
    assert!(matches!(customer, ProvedValue::Cell(cell) if cell.len() == 5_000));

    let current = "SELECT prove($1, NULL, true, true)";
    let proof = client.query_one(current, &[&record]).await.unwrap();
    let proof = RowProof::decode(proof.get(0)).unwrap();
    let row = proof.verify(&genesis.trust_root());
    let latest = row.unwrap().latest.unwrap();
    assert!(latest.record_count.get() > record.unsigned_abs());
    // Without a change, there is no other commitment.
    let version = number(&client, "SELECT current_version()").await;
    client.query_one(current, &[&record]).await.unwrap();
    assert_eq!(number(&client, "SELECT current_version()").await, version);
    let update = "UPDATE orders SET amount = 1 WHERE id = 1";
    client.batch_execute(update).await.unwrap();
    let replaced = client.query_one(current, &[&record]).await.unwrap_err();
    assert_eq!(replaced.code().unwrap().code(), "22023");

    // Only those who may read a table can prove its rows.
    client
        .batch_execute("CREATE ROLE guest; SET ROLE guest")
        .await
        .unwrap();
    let denied = client.query_one(prove, &[&record]).await.unwrap_err();
    assert_eq!(denied.code().unwrap().code(), "42501");
    client.batch_execute("RESET ROLE").await.unwrap();
    for (sql, code) in [
        ("SELECT prove(1000000)", "22023"),
        ("SELECT prove(-1)", "22023"),
        ("SELECT prove($1::bigint, '{name}')", "42703"),
    ] {
        let result = if sql.contains('$') {
            client.query_one(sql, &[&record]).await
        } else {
            client.query_one(sql, &[]).await
        };
        assert_eq!(result.unwrap_err().code().unwrap().code(), code, "{sql}");
    }
    assert!(
        client
            .query_one("SELECT prove(NULL)", &[])
            .await
            .unwrap()
            .get::<_, Option<Vec<u8>>>(0)
            .is_none()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commits_are_signed_and_copies_audited() {
    with_test_timeout(sign()).await;
}

async fn sign() {
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let client = connect(&sandbox).await;
    let show = "SHOW pyralog.signed_tree_head";
    client
        .batch_execute("CREATE TABLE t (a int)")
        .await
        .unwrap();
    number(&client, "SELECT anchor()").await;
    let ask = "SET pyralog.sign_tree_head = on; INSERT INTO t VALUES (1)";
    client.batch_execute(ask).await.unwrap();
    let rows = client.simple_query(show).await.unwrap();
    let head = rows.iter().find_map(|row| match row {
        SimpleQueryMessage::Row(row) => row.get(0).map(str::to_owned),
        _ => None,
    });
    let head = head.unwrap();
    let signed = SignedTreeHead::decode(&decode_hex(&head).unwrap()).unwrap();
    signed.verify().unwrap();
    let version = number(&client, "SELECT current_version()").await;
    assert_eq!(signed.head.count.get(), version.unsigned_abs());

    let file = sandbox.home().join("mine.head");
    std::fs::write(&file, head).unwrap();
    let genesis = sandbox.home().join("net.toml");
    let document = node.client().genesis().await.unwrap().document;
    std::fs::write(&genesis, document).unwrap();
    number(&client, "SELECT anchor()").await;
    let copy = sandbox.home().join("copy");
    let back_up = format!("SELECT backup('{}')", copy.display());
    assert!(number(&client, &back_up).await >= version);
    let relative = client.query_one("SELECT backup('copy')", &[]).await;
    assert_eq!(relative.unwrap_err().code().unwrap().code(), "22023");
    let audit = |head: &Path| {
        let mut command = Command::new(program_path("pyralog"));
        command.arg("audit").arg(&copy).arg("--offline");
        command.arg("--genesis").arg(&genesis);
        command.arg("--tree-head").arg(head).output().unwrap()
    };
    let passed = audit(&file);
    assert!(passed.status.success(), "{passed:?}");
    // Only the server of the database can accuse itself.
    let strange = signed.head.clone().sign(&SecretKey::from_seed(&[9; 32]));
    let other = sandbox.home().join("other.head");
    std::fs::write(&other, encode_hex(&strange.encode())).unwrap();
    let refused = audit(&other);
    let message = String::from_utf8_lossy(&refused.stderr);
    assert!(message.contains("no keeper of this database"), "{message}");
    client
        .batch_execute("SET ROLE pg_read_all_data")
        .await
        .unwrap();
    let denied = client.query_one("SELECT backup('/tmp/x')", &[]).await;
    assert_eq!(denied.unwrap_err().code().unwrap().code(), "42501");
}

/// Returns the files below a directory that contain a text, also as hexadecimal digits.
fn files_with(text: &str, dir: &Path) -> Vec<PathBuf> {
    let hex = encode_hex(text.as_bytes());
    let forms = [text.to_owned(), hex.to_uppercase(), hex];
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files_with(text, &path));
        } else if let Ok(content) = std::fs::read(&path)
            && forms.iter().any(|form| {
                let mut parts = content.windows(form.len());
                parts.any(|part| part == form.as_bytes())
            })
        {
            found.push(path);
        }
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erased_words_are_in_no_file() {
    with_test_timeout(erase()).await;
}

async fn erase() {
    const WORD: &str = "Xq7Lr2Vn9TzKp4Wd";
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let client = connect(&sandbox).await;
    // The word is in a key, in an earlier version, in a deleted row and in an index.
    let write = format!(
        "CREATE TABLE people (email text PRIMARY KEY, name text);
         CREATE INDEX ON people (name);
         INSERT INTO people VALUES ('{WORD}@example.org', '{WORD}'), ('bob@example.org', 'Bob');
         UPDATE people SET name = 'Eve' WHERE name = '{WORD}';
         INSERT INTO people VALUES ('carol@example.org', '{WORD}');
         DELETE FROM people WHERE email LIKE 'carol%'"
    );
    // Each is a transaction of its own, so each leaves a version.
    for statement in write.split(';') {
        client.batch_execute(statement).await.unwrap();
    }
    number(&client, "SELECT anchor()").await;
    assert!(!files_with(WORD, &sandbox.home()).is_empty());

    let erase = format!("ERASE FROM people WHERE email LIKE '{WORD}%' OR name = '{WORD}'");
    assert_eq!(client.execute(&erase, &[]).await.unwrap(), 2);
    assert_eq!(number(&client, "SELECT count(*) FROM people").await, 1);
    assert_eq!(
        number(&client, "SELECT count(*) FROM history('people')").await,
        1
    );
    drop(client);
    node.stop().await;
    assert_eq!(files_with(WORD, &sandbox.home()), Vec::<PathBuf>::new());
}
