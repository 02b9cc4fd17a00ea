//! Clients outside of Rust: psql with TLS and passwords, and psycopg.

use std::path::Path;
use std::process::Output;

use tokio::process::Command;

use crate::login::{certificate, database_with_password, scram};
use crate::server::{TestServer, within};

async fn run(command: &mut Command) -> String {
    let Output {
        status,
        stdout,
        stderr,
    } = within(command.output()).await.unwrap();
    let errors = String::from_utf8(stderr).unwrap();
    assert!(status.success(), "{errors}");
    errors + &String::from_utf8(stdout).unwrap()
}

#[tokio::test]
async fn psql_uses_tls_with_channel_binding() {
    let (tls, folder) = certificate();
    let mut settings = scram();
    settings.tls = Some(tls);
    let server = TestServer::with(settings, database_with_password()).await;
    let root = folder.path().join("cert.pem");
    let connection = format!(
        "host=localhost hostaddr=127.0.0.1 port={} user=alice dbname=shop \
         sslmode=verify-full sslrootcert={} channel_binding=require",
        server.address.port(),
        root.display()
    );
    let script = folder.path().join("script.sql");
    std::fs::write(&script, SCRIPT).unwrap();
    let mut psql = Command::new("psql");
    psql.env("PGPASSWORD", "secret").env("LC_ALL", "C.UTF-8");
    psql.args(["-XAt", "-v", "ON_ERROR_STOP=1", "-d", &connection, "-f"]);
    let output = run(psql.arg(&script)).await;
    let (notice, results) = output.split_once("\nHINT:  none\n").unwrap();
    assert!(
        notice.ends_with("NOTICE:  for your information"),
        "{notice}"
    );
    assert_eq!(results, "on\na,b|1\nä|\n\"a,b\",1\nä,\n");
}

const SCRIPT: &str = "\
SHOW is_encrypted;
\\set QUIET on
BEGIN;
COPY log FROM STDIN (FORMAT csv);
\"a,b\",1
ä,
\\.
COMMIT;
NOTICE;
TABLE log;
COPY log TO STDOUT (FORMAT csv);
";

#[tokio::test]
async fn psycopg_works() {
    let server = TestServer::start().await;
    let script = Path::new("tests/wire/client.py");
    let port = server.address.port().to_string();
    let output = run(Command::new("python3").arg(script).arg(port)).await;
    assert_eq!(output, "ok\n");
}
