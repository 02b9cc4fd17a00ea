//! SQL database of a node: statements over JSON-RPC, metrics, and the log of slow statements.

use std::process::Command;

use jsonrpsee::http_client::{HttpClient, HttpClientBuilder};
use jsonrpsee::ws_client::WsClientBuilder;
use pyralog_api::{PyralogClient, QueryFormat, QueryResult, RpcError, RpcErrorKind};
use pyralog_testnet::{NodeCommand, NodeProcess, Sandbox, eventually};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};
use tokio_postgres::NoTls;

use crate::wire::get;

/// Returns a client with the admin token.
pub(crate) fn admin(node: &NodeProcess) -> HttpClient {
    let client = HttpClientBuilder::default().set_headers(node.admin_headers());
    client.build(format!("http://{}", node.endpoint())).unwrap()
}

fn parameters(values: &[Value]) -> Vec<Box<RawValue>> {
    let values = values.iter().map(|value| to_raw_value(value).unwrap());
    values.collect()
}

async fn run(client: &HttpClient, sql: &str) -> QueryResult {
    let result = client.execute_sql(sql.to_owned(), None, None, None).await;
    result.unwrap_or_else(|error| panic!("{sql}: {error}"))
}

/// Returns the rows as text.
fn rows(result: &QueryResult) -> &str {
    result.rows.as_ref().unwrap().get()
}

async fn failure(client: &HttpClient, sql: &str) -> RpcError {
    let result = client.execute_sql(sql.to_owned(), None, None, None).await;
    RpcError::from_client_error(&result.unwrap_err()).unwrap()
}

#[tokio::test]
async fn statements_run_over_http() {
    let sandbox = Sandbox::new();
    let command = NodeCommand::development(&sandbox).set("rpc.response_bytes_max=64KiB");
    let node = command.start().await.unwrap();
    let refused = failure(&node.client(), "SELECT 1").await;
    assert_eq!(refused.kind, RpcErrorKind::Unauthorized);

    let client = admin(&node);
    let created = run(
        &client,
        "CREATE TABLE t (id bigint PRIMARY KEY, j jsonb, d date)",
    )
    .await;
    assert_eq!(
        (created.command.as_str(), created.row_count),
        ("CREATE TABLE", None)
    );
    let insert = "INSERT INTO t VALUES ($1, $2, $3), (2, NULL, NULL)";
    let number: Box<RawValue> = RawValue::from_string("9007199254740993".to_owned()).unwrap();
    let mut values = parameters(&[json!({"a": [1, null]}), json!("2026-01-02")]);
    values.insert(0, number);
    let inserted = client
        .execute_sql(insert.to_owned(), Some(values), None, None)
        .await;
    assert_eq!(inserted.unwrap().row_count, Some(2));

    let select = "SELECT *, id / 2.0 AS half, 'NaN'::float8 AS n FROM t ORDER BY id DESC";
    let result = run(&client, select).await;
    assert_eq!(
        rows(&result),
        "[[9007199254740993,{\"a\": [1, null]},\"2026-01-02\",4503599627370496.5000,\"NaN\"],\
         [2,null,null,1.00000000000000000000,\"NaN\"]]"
    );
    let types = result.columns.iter();
    let types: Vec<_> = types.map(|column| column.r#type.as_str()).collect();
    assert_eq!(
        types,
        ["bigint", "jsonb", "date", "numeric", "double precision"]
    );

    let arrow = client.execute_sql("TABLE t".to_owned(), None, Some(QueryFormat::Arrow), None);
    let arrow = arrow.await.unwrap();
    assert!(arrow.rows.is_none());
    // Each message of a stream begins with four bytes of ones.
    assert!(arrow.arrow.unwrap().starts_with("/////"));

    // A statement whose result does not fit into the response changes nothing.
    for format in [QueryFormat::Json, QueryFormat::Arrow] {
        let long = "INSERT INTO t SELECT generate_series(10, 100000) RETURNING id, 'some text'";
        let result = client
            .execute_sql(long.to_owned(), None, Some(format), None)
            .await;
        let error = RpcError::from_client_error(&result.unwrap_err()).unwrap();
        assert_eq!(error.details["sqlstate"], "54000", "{error:?}");
    }
    assert_eq!(rows(&run(&client, "SELECT count(*) FROM t").await), "[[2]]");
}

#[tokio::test]
async fn errors_of_statements_have_the_fields_of_postgresql() {
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let client = admin(&node);
    run(&client, "CREATE TABLE t (id int PRIMARY KEY)").await;
    run(&client, "INSERT INTO t VALUES (1)").await;
    let error = failure(&client, "SELECT ido FROM t").await;
    assert_eq!((error.kind, error.retryable), (RpcErrorKind::Sql, false));
    assert_eq!(error.message, "column \"ido\" does not exist");
    assert_eq!(error.details["sqlstate"], "42703");
    assert_eq!(error.details["position"], 8);
    let error = failure(&client, "INSERT INTO t VALUES (1)").await;
    assert_eq!(error.details["detail"], "Key (id)=(1) already exists.");
    assert_eq!(error.details["constraint"], "t_pkey");
    for (sql, code, message) in [
        ("SELECT 1; SELECT 2", "42601", "cannot run 2 statements"),
        ("", "42601", "cannot run 0 statements"),
        ("BEGIN", "0A000", "a transaction block"),
        ("COPY t TO STDOUT", "0A000", "COPY"),
        ("SELECT $1::int", "08P01", "requires 1"),
    ] {
        let error = failure(&client, sql).await;
        assert_eq!(error.details["sqlstate"], code, "{sql}");
        assert!(error.message.contains(message), "{}", error.message);
    }
    // None of them left a session or a transaction.
    let count = "SELECT count(*) FROM pg_stat_activity";
    assert_eq!(rows(&run(&client, count).await), "[[1]]");
}

#[tokio::test]
async fn statement_ends_when_its_client_disconnects() {
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let banner = node.stdout();
    let port = banner.split("-p ").nth(1).unwrap();
    let port = port.split_whitespace().next().unwrap();
    let config = format!("host=127.0.0.1 port={port} dbname=pyralog user=test");
    let (holder, connection) = tokio_postgres::connect(&config, NoTls).await.unwrap();
    tokio::spawn(connection);
    holder
        .simple_query("SELECT pg_advisory_lock(1)")
        .await
        .unwrap();
    let running = async || {
        let count = "SELECT 1 FROM pg_stat_activity WHERE application_name = 'pyralog_executeSql'";
        holder.query(count, &[]).await.unwrap().len()
    };
    let wait = "SELECT pg_advisory_lock(1)".to_owned();
    let url = format!("ws://{}", node.endpoint());
    let socket = WsClientBuilder::default().set_headers(node.admin_headers());
    let socket = socket.build(url).await.unwrap();
    let http = admin(&node);
    for is_socket in [false, true] {
        let query = async {
            if is_socket {
                socket.execute_sql(wait.clone(), None, None, None).await
            } else {
                http.execute_sql(wait.clone(), None, None, None).await
            }
        };
        let started = eventually("the statement runs", async || {
            (running().await == 1).then_some(())
        });
        tokio::select! {
            result = query => panic!("{result:?}"),
            () = started => {}
        }
        if is_socket {
            break;
        }
        eventually("the statement over HTTP has ended", async || {
            (running().await == 0).then_some(())
        })
        .await;
    }
    drop(socket);
    // After the time limit, the outcome would be `canceled`.
    let ended = "pyralog_sql_statements_total{kind=\"query\",outcome=\"error\"} 2\n";
    eventually("both statements were interrupted", async || {
        let metrics = get(node.metrics(), "/metrics").await;
        metrics.body.contains(ended).then_some(())
    })
    .await;
}

#[tokio::test]
async fn slow_statements_are_logged_without_passwords_and_parameters() {
    let sandbox = Sandbox::new();
    let command = NodeCommand::development(&sandbox);
    let command = command.set("database.log_min_duration_statement=0ms");
    let node = command.start().await.unwrap();
    let client = admin(&node);
    run(&client, "CREATE ROLE ann LOGIN PASSWORD 'hunter2'").await;
    let secret = Some(parameters(&[json!("parameter-value")]));
    let select = client.execute_sql("SELECT $1 AS shown".to_owned(), secret, None, None);
    select.await.unwrap();
    assert_eq!(
        rows(&run(&client, "SHOW log_min_duration_statement").await),
        "[[\"0\"]]"
    );
    let log = node.stderr();
    assert_eq!(log.matches("slow statement").count(), 3, "{log}");
    assert!(log.contains("SELECT $1 AS shown"), "{log}");
    assert!(log.contains("hidden"), "{log}");
    assert!(
        !log.contains("hunter2") && !log.contains("parameter-value"),
        "{log}"
    );
}

/// Runs a program, which must succeed, and returns its output.
fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn database_for_the_network_needs_passwords_and_encryption() {
    let sandbox = Sandbox::new();
    let with = |settings: &[&str]| {
        let node = NodeCommand::development(&sandbox);
        settings
            .iter()
            .fold(node, |node, setting| node.set(setting))
    };
    let (network, scram) = (
        "database.listen=0.0.0.0:25432",
        "database.auth=scram-sha-256",
    );
    for (settings, message) in [
        (&[network][..], "set database.auth to \"scram-sha-256\""),
        (&[network, scram], "set both database.tls_cert and"),
        (&[scram], "no user of the SQL database has a password"),
    ] {
        let refused = with(settings).run().await;
        assert!(refused.stderr.contains(message), "{refused:?}");
    }
    let path = |name: &str| sandbox.home().join(name).display().to_string();
    let (certificate, key, password) = (path("a.crt"), path("a.key"), path("a.password"));
    output(Command::new("openssl").args([
        "req",
        "-x509",
        "-newkey",
        "rsa:2048",
        "-nodes",
        "-days",
        "2",
        "-subj",
        "/CN=localhost",
        "-keyout",
        &key,
        "-out",
        &certificate,
    ]));
    std::fs::write(&password, "correct horse\n").unwrap();
    let files = [
        format!("database.tls_cert={certificate}"),
        format!("database.tls_key={key}"),
        format!("database.password_file={password}"),
    ];
    let files = files.each_ref().map(String::as_str);
    let node = with(&[&[network, scram], &files[..]].concat());
    let _node = node.start().await.unwrap();
    let url = std::fs::read_to_string(sandbox.home().join("sql-endpoint")).unwrap();
    let port = url.trim().split([':', '/']).nth(4).unwrap();
    let query = |password: &str, encryption: &str| {
        let address = format!("host=127.0.0.1 port={port} user=postgres dbname=pyralog");
        let mut psql = Command::new("psql");
        psql.env("PGPASSWORD", password)
            .arg("-Atc")
            .arg("SELECT 6 * 7");
        psql.arg(format!("{address} sslmode={encryption}"));
        psql
    };
    assert_eq!(output(&mut query("correct horse", "require")), "42\n");
    for (password, encryption) in [("wrong", "require"), ("correct horse", "disable")] {
        let refused = query(password, encryption).output().unwrap();
        assert!(!refused.status.success(), "{refused:?}");
    }
}
