//! Authentication, encryption and the limits of connections.

use std::time::Duration;

use pyralog_pgwire::{Authentication, ScramVerifier, Settings, Tls};

use crate::raw::{RawClient, code, message, startup};
use crate::server::TestServer;
use crate::session::Database;

pub(crate) fn database_with_password() -> Database {
    let verifier = ScramVerifier::from_password("secret").unwrap();
    Database {
        users: [("alice".to_owned(), verifier)].into(),
        ..Database::default()
    }
}

pub(crate) fn scram() -> Settings {
    Settings::new(Authentication::Scram { secret: [7; 32] })
}

/// Returns a certificate for `localhost`, and the folder with its files.
pub(crate) fn certificate() -> (Tls, tempfile::TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let certificate = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let paths = ["cert.pem", "key.pem"].map(|name| folder.path().join(name));
    std::fs::write(&paths[0], certificate.cert.pem()).unwrap();
    std::fs::write(&paths[1], certificate.key_pair.serialize_pem()).unwrap();
    let tls = Tls::load(&paths[0], &paths[1]).unwrap();
    assert!(Tls::load(&paths[1], &paths[0]).is_err());
    (tls, folder)
}

#[tokio::test]
async fn password_is_checked() {
    let server = TestServer::with(scram(), database_with_password()).await;
    for (user, password, expected) in [
        ("alice", "secret", None),
        ("alice", "wrong", Some("28P01")),
        ("bob", "secret", Some("28P01")),
    ] {
        let result = server
            .connect_as(server.config().user(user).password(password))
            .await;
        let code = result
            .err()
            .map(|error| error.code().unwrap().code().to_owned());
        assert_eq!(code.as_deref(), expected);
    }
}

#[tokio::test]
async fn unknown_users_look_like_known_ones() {
    let server = TestServer::with(scram(), database_with_password()).await;
    let mut salts = Vec::new();
    for user in ["alice", "alice", "bob", "bob"] {
        let mut client = RawClient::open(server.address).await;
        client.send(&startup(&format!("user\0{user}\0"))).await;
        assert_eq!(
            client.receive().await.unwrap().1,
            b"\0\0\0\x0aSCRAM-SHA-256\0\0"
        );
        let first = b"n,,n=,r=nonce";
        let length = u32::try_from(first.len()).unwrap().to_be_bytes();
        let body = [b"SCRAM-SHA-256\0", &length[..], first].concat();
        client.send(&message('p', &body)).await;
        let reply = String::from_utf8(client.receive().await.unwrap().1).unwrap();
        let (_, salt) = reply.split_once(",s=").unwrap();
        assert_eq!(salt.len(), "0123456789012345678901==,i=4096".len());
        salts.push(salt.to_owned());
    }
    assert_eq!(salts[0], salts[1]);
    assert_eq!(salts[2], salts[3]);
    assert_ne!(salts[0], salts[2]);
}

#[tokio::test]
async fn malformed_passwords_end_the_connection() {
    let server = TestServer::with(scram(), database_with_password()).await;
    let initial = |mechanism: &str, data: &[u8]| {
        let length = u32::try_from(data.len()).unwrap().to_be_bytes();
        message('p', &[mechanism.as_bytes(), b"\0", &length, data].concat())
    };
    for bytes in [
        message('p', b""),
        message('p', b"secret\0"),
        message('p', &vec![b'x'; 20_000]),
        initial("SCRAM-SHA-256-PLUS", b"p=tls-server-end-point,,n=,r=x"),
        initial("SCRAM-SHA-256", b"p=tls-server-end-point,,n=,r=x"),
        initial("SCRAM-SHA-256", b"n,,"),
        initial("SCRAM-SHA-256", b"\xff"),
        message('Q', b"SERIES 1\0"),
    ] {
        let mut client = RawClient::open(server.address).await;
        client.send(&startup("user\0alice\0")).await;
        assert_eq!(client.receive().await.unwrap().0, 'R');
        client.send(&bytes).await;
        let error = client.receive().await.unwrap();
        assert!(
            ["08P01", "54000"].contains(&code(&error).as_str()),
            "{bytes:?}"
        );
        assert_eq!(client.receive().await, None);
    }
}

#[tokio::test]
async fn connections_are_limited() {
    let mut settings = Settings::new(Authentication::Trust);
    settings.limits.session_count_max = 2;
    settings.startup_timeout = Duration::from_millis(200);
    let server = TestServer::with(settings, Database::default()).await;
    let (first, _second) = (server.connect().await, server.connect().await);
    let error = server.connect_as(&server.config()).await.unwrap_err();
    assert_eq!(error.code().unwrap().code(), "53300");
    // Silent connections end at the timeout.
    let mut silent = [
        RawClient::open(server.address).await,
        RawClient::open(server.address).await,
    ];
    for client in &mut silent {
        assert_eq!(client.receive().await, None);
    }
    drop(first);
    while server.connect_as(&server.config()).await.is_err() {}
}

#[tokio::test]
async fn startup_checks_its_parameters() {
    let mut settings = Settings::new(Authentication::Trust);
    settings.is_tls_required = true;
    settings.tls = Some(certificate().0);
    let server = TestServer::with(settings, Database::default()).await;
    let mut client = RawClient::open(server.address).await;
    client.send(&startup("user\0alice\0")).await;
    assert_eq!(code(&client.receive().await.unwrap()), "28000");

    let server = TestServer::start().await;
    for (parameters, expected) in [
        ("", "28000"),
        ("user\0a\0database\0missing\0", "3D000"),
        ("user\0a\0replication\0true\0", "0A000"),
        ("user\0a\0options\0-x\0", "42601"),
    ] {
        let mut client = RawClient::open(server.address).await;
        client.send(&startup(parameters)).await;
        let mut reply = client.receive().await.unwrap();
        if reply.0 == 'R' {
            reply = client.receive().await.unwrap();
        }
        assert_eq!(code(&reply), expected);
    }
    // Version 3.2 with an option of the protocol gets version 3.0.
    let mut client = RawClient::open(server.address).await;
    let mut bytes = startup("user\0a\0_pq_.x\0on\0");
    bytes[7] = 2;
    client.send(&bytes).await;
    let reply = client.receive().await.unwrap();
    assert_eq!(reply, ('v', b"\0\x03\0\0\0\0\0\x01_pq_.x\0".to_vec()));
    client.until_ready().await;
}
