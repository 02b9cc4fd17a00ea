//! Logins with and without passwords.

use std::path::Path;

use pyralog_pgwire::Authentication;
use tokio_postgres::{Client, Config, NoTls};

use crate::{Server, failure, rows};

/// Logs in. Returns the SQLSTATE and the message of a refusal.
async fn log_in(server: &Server, user: &str, password: &str) -> Result<Client, String> {
    let mut config = Config::new();
    config.host("127.0.0.1").port(server.address.port());
    config.dbname("pyralog").user(user).password(password);
    let connected = config.connect(NoTls).await.map_err(|error| {
        let error = error.as_db_error().unwrap();
        format!("{} {}", error.code().code(), error.message())
    });
    let (client, connection) = connected?;
    tokio::spawn(connection);
    Ok(client)
}

async fn start_with_passwords(dir: &Path) -> Server {
    let secret = [7; 32];
    Server::start_with(dir, Authentication::Scram { secret }).await
}

async fn refusal(server: &Server, user: &str, password: &str) -> String {
    match log_in(server, user, password).await {
        Ok(_) => "none".to_owned(),
        Err(refusal) => refusal,
    }
}

fn wrong(user: &str) -> String {
    format!("28P01 password authentication failed for user \"{user}\"")
}

#[tokio::test(flavor = "multi_thread")]
async fn only_roles_with_login_and_a_valid_password_log_in() {
    let dir = tempfile::tempdir().unwrap();
    let server = start_with_passwords(dir.path()).await;
    assert_eq!(refusal(&server, "postgres", "").await, wrong("postgres"));
    let database = &server.database;
    database.set_superuser_password("it's").await.unwrap();
    assert_eq!(refusal(&server, "postgres", "its").await, wrong("postgres"));
    // Only without passwords can a client have any name.
    assert_eq!(refusal(&server, "root", "it's").await, wrong("root"));
    let client = log_in(&server, "postgres", "it's").await.unwrap();
    rows(
        &client,
        "CREATE USER ann PASSWORD 'a'; CREATE ROLE bob PASSWORD 'b'; CREATE USER eve;
         CREATE USER old PASSWORD 'o' VALID UNTIL '2000-01-01'",
    )
    .await
    .unwrap();
    let ann = log_in(&server, "ann", "a").await.unwrap();
    assert_eq!(rows(&ann, "SELECT current_user").await.unwrap(), "ann");
    assert_eq!(failure(&ann, "CREATE ROLE x").await, "42501");
    for (user, password) in [("ann", "b"), ("eve", ""), ("old", "o"), ("nobody", "a")] {
        assert_eq!(refusal(&server, user, password).await, wrong(user));
    }
    let forbidden = "28000 role \"bob\" is not permitted to log in";
    assert_eq!(refusal(&server, "bob", "b").await, forbidden);

    // A verifier instead of a password, as in dumps.
    let verifier = "SELECT rolpassword FROM pg_authid WHERE rolname = 'ann'";
    let verifier = rows(&client, verifier).await.unwrap();
    let copy = format!("ALTER ROLE eve PASSWORD '{verifier}'");
    rows(&client, &copy).await.unwrap();
    drop((ann, client));
    server.stop().await;

    let server = start_with_passwords(dir.path()).await;
    log_in(&server, "eve", "a").await.unwrap();
    log_in(&server, "postgres", "it's").await.unwrap();
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn any_name_is_the_superuser_until_there_are_roles() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = log_in(&server, "root", "").await.unwrap();
    assert_eq!(
        rows(&client, "SELECT current_user").await.unwrap(),
        "postgres"
    );
    rows(&client, "CREATE USER ann CONNECTION LIMIT 1")
        .await
        .unwrap();
    let unknown = "28000 role \"root\" does not exist";
    assert_eq!(refusal(&server, "root", "").await, unknown);
    let ann = log_in(&server, "ann", "").await.unwrap();
    let many = "53300 too many connections for role \"ann\"";
    assert_eq!(refusal(&server, "ann", "").await, many);

    // Prepared statements follow the privileges of the role.
    rows(
        &client,
        "CREATE TABLE t (a int); INSERT INTO t VALUES (1); GRANT SELECT ON t TO ann",
    )
    .await
    .unwrap();
    let select = ann.prepare("SELECT a FROM t").await.unwrap();
    assert_eq!(ann.query(&select, &[]).await.unwrap().len(), 1);
    rows(&client, "REVOKE SELECT ON t FROM ann").await.unwrap();
    let denied = ann.query(&select, &[]).await.unwrap_err();
    assert_eq!(denied.as_db_error().unwrap().code().code(), "42501");

    // A client can stop only its own statements.
    let pid = rows(&client, "SELECT pg_backend_pid()").await.unwrap();
    let stop = format!("SELECT pg_terminate_backend({pid})");
    assert_eq!(failure(&ann, &stop).await, "42501");
    rows(&client, "REVOKE CONNECT ON DATABASE pyralog FROM PUBLIC")
        .await
        .unwrap();
    drop(ann);
    let denied = "42501 permission denied for database \"pyralog\"";
    assert_eq!(refusal(&server, "ann", "").await, denied);
    server.stop().await;
}
