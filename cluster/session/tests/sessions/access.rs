//! Access control and settings where `PostgreSQL` has no recorded answer.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;

use pyralog_kv::Options;
use pyralog_pyramid::Pyramid;
use pyralog_session::ROWS;
use tokio_postgres::{Config, NoTls};

use crate::{Server, failure, rows};

#[tokio::test(flavor = "multi_thread")]
async fn reset_returns_to_the_settings_of_the_login() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let setup = "CREATE USER eve; ALTER ROLE eve SET lock_timeout = '5s'";
    rows(&server.connect().await, setup).await.unwrap();
    let (client, connection) = Config::new()
        .host("127.0.0.1")
        .port(server.address.port())
        .user("eve")
        .dbname("pyralog")
        .options("-c timezone=Asia/Tokyo")
        .connect(NoTls)
        .await
        .unwrap();
    tokio::spawn(connection);
    for reset in [
        "RESET timezone; SET lock_timeout TO DEFAULT",
        "RESET ALL",
        "DISCARD ALL",
    ] {
        rows(&client, "SET timezone = 'UTC'; SET lock_timeout = 0")
            .await
            .unwrap();
        rows(&client, reset).await.unwrap();
        let shown = rows(&client, "SELECT to_timestamp(0); SHOW lock_timeout").await;
        assert_eq!(shown.unwrap(), "1970-01-01 09:00:00+09;5s", "{reset}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_and_system_relations_without_an_implementation_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    for sql in [
        "SET session_replication_role = replica",
        "SET temp_file_limit = 1",
        "SET extra_float_digits = 0",
        "SELECT current_setting('shared_buffers', true)",
        "SELECT * FROM pg_stat_bgwriter",
        "SELECT ctid FROM pg_class",
        "GRANT SELECT ON pg_proc TO PUBLIC",
        "SELECT * FROM information_schema.view_column_usage",
    ] {
        assert_eq!(failure(&client, sql).await, "0A000", "{sql}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn directories_with_rows_are_private() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(&dir.path().join("db")).await;
    let home = dir.path().display();
    let client = server.connect().await;
    for sql in [
        "CREATE TABLE t AS SELECT 1 AS a",
        "UPDATE t SET a = 2",
        "SET pyralog.engine = datafusion; SELECT sum(a) FROM t",
        &format!("SELECT backup('{home}/copy')"),
        &format!("SELECT archive_history('{home}/archive', current_version())"),
    ] {
        rows(&client, sql).await.unwrap();
    }
    for path in [
        "db",
        "db/ids",
        "db/rows",
        "db/rows/data",
        "db/spill",
        "copy/rows",
        "archive",
    ] {
        let mode = dir.path().join(path).metadata().unwrap().mode();
        assert_eq!(mode & 0o77, 0, "{path}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_names_the_role_of_the_login() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let setup = "CREATE ROLE eve; CREATE TABLE t AS SELECT 1 AS a; ALTER TABLE t OWNER TO eve";
    rows(&client, setup).await.unwrap();
    rows(
        &client,
        "SET SESSION AUTHORIZATION eve; ERASE FROM t WHERE a = 1",
    )
    .await
    .unwrap();
    server.stop().await;
    let pyramid = Pyramid::open_existing(&dir.path().join(ROWS), Options::default()).unwrap();
    let (_, report) = pyramid
        .audit(&BTreeMap::new())
        .unwrap()
        .pop_first()
        .unwrap();
    assert_eq!(report.erasures[0].role, "postgres");
}

#[tokio::test(flavor = "multi_thread")]
async fn anchors_need_a_privilege() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let setup = "CREATE ROLE eve; CREATE TABLE t AS SELECT 1 AS a; GRANT SELECT ON t TO eve";
    rows(&client, setup).await.unwrap();
    for call in [
        "anchor()",
        "prove(_record, NULL, false, true) FROM history('t')",
    ] {
        let sql = format!("SET ROLE eve; SELECT {call}");
        assert_eq!(failure(&client, &sql).await, "42501");
        // The server of this test has no chain.
        let granted = format!("GRANT pg_checkpoint TO eve; {sql}");
        assert_eq!(failure(&client, &granted).await, "55000");
    }
    server.stop().await;
}

/// Tables with a secret, and a role that may see only other rows through a view.
const SECRETS: &str = "CREATE ROLE eve;
    CREATE TABLE docs (id int PRIMARY KEY CHECK (id > 0), body text);
    INSERT INTO docs VALUES (2, 'SECRET'), (3, '1');
    CREATE TABLE acl AS SELECT 'eve' AS name, id FROM docs;
    CREATE VIEW own WITH (security_barrier) AS
        SELECT d.*, body::int AS number FROM docs d JOIN acl USING (id) WHERE name = current_user;
    GRANT SELECT ON own TO eve; GRANT UPDATE ON docs TO eve;
    CREATE SCHEMA closed; CREATE TABLE closed.t AS TABLE docs; GRANT SELECT ON closed.t TO eve";

#[tokio::test(flavor = "multi_thread")]
async fn hidden_rows_stay_hidden_in_history_proofs_errors_and_both_engines() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let run = async |sql: &str| rows(&client, sql).await.unwrap();
    run(SECRETS).await;
    let version = run("SELECT current_version()").await;
    let record = run("SELECT min(_record) FROM history('closed.t')").await;
    let table = run("SELECT 'closed.t'::regclass::oid").await;
    run("DELETE FROM acl WHERE id = 2; SET ROLE eve").await;
    for sql in [
        format!("SELECT body FROM own AS OF VERSION {version}"),
        format!("SELECT prove({record})"),
        format!("SELECT * FROM history('{table}')"),
    ] {
        assert_eq!(failure(&client, &sql).await, "42501", "{sql}");
    }
    for sql in ["UPDATE docs SET id = NULL", "UPDATE docs SET id = 0"] {
        let error = rows(&client, sql).await.unwrap_err();
        let error = error.as_db_error().unwrap();
        assert_eq!((&error.code().code()[..2], error.detail()), ("23", None));
    }
    for engine in ["row", "datafusion"] {
        run(&format!("SET pyralog.engine = {engine}")).await;
        for condition in [
            "body::int = 1",
            "number = 1",
            "id = 3 OR 1 / (SELECT 0) = 1",
        ] {
            assert_eq!(
                run(&format!("SELECT count(*) FROM own WHERE {condition}")).await,
                "1"
            );
        }
    }
    assert!(
        run("EXPLAIN SELECT * FROM own WHERE id = 3")
            .await
            .contains("Index Cond: (d.id = 3)")
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn definitions_cannot_call_administrative_functions() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(&client, "CREATE TABLE t (a bigint)").await.unwrap();
    for sql in [
        "ALTER TABLE t ADD CHECK (backup('/nowhere/copy') > 0) NOT VALID",
        "ALTER TABLE t ALTER a SET DEFAULT anchor()",
        "CREATE TABLE u (stolen bytea DEFAULT prove(1))",
        "CREATE VIEW v AS SELECT * FROM pg_terminate_backend(1)",
        "CREATE VIEW v AS SELECT (SELECT set_config('role', 'none', false))",
    ] {
        assert_eq!(failure(&client, sql).await, "0A000", "{sql}");
    }
    server.stop().await;
}
