//! Messages that no driver sends. The server must neither panic, nor hang, nor allocate.

use std::time::Duration;

use pyralog_pgwire::{Authentication, Settings};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::raw::{RawClient, bind, code, execute, message, parse, query, startup, sync};
use crate::server::{TestServer, within};
use crate::session::Database;

async fn server_with_limits(change: impl FnOnce(&mut Settings)) -> TestServer {
    let mut settings = Settings::new(Authentication::Trust);
    change(&mut settings);
    TestServer::with(settings, Database::default()).await
}

#[tokio::test]
async fn other_protocols_are_refused() {
    let server = TestServer::start().await;
    let tls_request = b"\0\0\0\x08\x04\xd2\x16\x2f";
    for bytes in [
        &b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"[..],
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
        b"\xff\xff\xff\xff\0\x03\0\0",
        b"\0\0\0\x07\0\x03\0\0",
        b"\0\0\0\x08\0\x03\0\0",
        b"\0\0\0\x0c\0\x02\0\0user",
        b"\0\0\0\x0c\0\x03\0\0\xff\xff\xff\xff",
        b"\0\0\x27\x11\0\x03\0\0",
        b"\0\0\0\x0c\x04\xd2\x16\x2e\0\0\0\0",
        b"\0\0\0\x10\x04\xd2\x16\x2e\0\0\0\x01\0\0\0\x01",
        &tls_request.repeat(3),
    ] {
        let mut client = RawClient::open(server.address).await;
        client.send(bytes).await;
        let mut replies = Vec::new();
        // The end may be a reset, because the server did not read everything.
        let _ = within(client.0.read_to_end(&mut replies)).await;
        let is_refused = replies.iter().all(|byte| *byte == b'N') || replies[0] == b'E';
        assert!(is_refused, "{replies:?}");
    }
    server.connect().await;
}

#[tokio::test]
async fn malformed_messages_are_errors() {
    let server = TestServer::start().await;
    let mut client = RawClient::connect(server.address).await;
    let types = ['P', 'B', 'D', 'E', 'C'];
    for body in [
        &b""[..],
        b"\0",
        b"x",
        b"\0\0",
        b"S",
        b"\0\0\xff\xff",
        b"\0\0\0\0\xff\xff\x7f\xff\xff\xff",
    ] {
        for message_type in types {
            client
                .send(&[message(message_type, body), sync()].concat())
                .await;
            let replies = client.until_ready().await;
            // A short message may be valid by chance, such as Close of the unnamed portal.
            assert!(replies.len() <= 2, "{message_type} {body:?}");
        }
    }
    for body in [&b""[..], b"x", b"\xff\0", b"SELECT '\xc3'::text\0"] {
        client.send(&message('Q', body)).await;
        let expected = if body.contains(&0) { "22021" } else { "08P01" };
        assert_eq!(code(&client.until_ready().await[0]), expected);
    }
    // A reply to a message of an unknown type or length would answer something else.
    for bytes in [
        &b"F\0\0\0\x04"[..],
        b"p\0\0\0\x04",
        b"Q\0\0\0\x03",
        b"Q\xff\xff\xff\xff",
        b"\0\0\0\0\0",
    ] {
        let mut client = RawClient::connect(server.address).await;
        client.send(bytes).await;
        assert_eq!(code(&client.receive().await.unwrap()), "08P01");
        assert_eq!(client.receive().await, None);
    }
}

/// Cuts a session at each byte, and changes each byte.
#[tokio::test]
async fn truncated_and_changed_sessions_end() {
    let server = TestServer::start().await;
    let session = [
        parse("s", "SELECT $1::int4[]"),
        message(
            'B',
            b"p\0s\0\0\x01\0\x01\0\x01\0\0\0\x0c\0\0\0\0\0\0\0\0\0\0\0\x17\0\x01\0\x01",
        ),
        message('D', b"Pp\0"),
        execute("p", 1),
        sync(),
        query("COPY log FROM STDIN (FORMAT binary)"),
        message(
            'd',
            b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\x02\xff\xff\xff\xff\xff\xff\xff\xff",
        ),
        message('c', b""),
        message('X', b""),
    ]
    .concat();
    let opening = startup("user\0alice\0");
    for index in 0..session.len() {
        let mut changed = session.clone();
        changed[index] ^= 0xff;
        for bytes in [&session[..index], &changed] {
            let mut client = RawClient::open(server.address).await;
            client.send(&[&opening, bytes].concat()).await;
            client.0.shutdown().await.unwrap();
            let _ = within(client.0.read_to_end(&mut Vec::new())).await;
        }
    }
    // No connection panicked while it had a session.
    let client = server.connect().await;
    client.simple_query("SERIES 1").await.unwrap();
    drop(client);
    server.stop().await;
}

#[tokio::test]
async fn oversized_messages_are_discarded() {
    let server = server_with_limits(|settings| {
        settings.limits.message_bytes_max = 100_000;
        settings.limits.row_bytes_max = 50_000;
    })
    .await;
    let mut client = RawClient::connect(server.address).await;
    let long = "x".repeat(200_000);
    let error = client.query(&long).await;
    assert_eq!(code(&error[0]), "54000");
    assert_eq!(
        client
            .types(&[parse("", &long), bind("", "", &[]), sync()])
            .await,
        "EZI"
    );
    assert_eq!(
        client.types(&[message('D', long.as_bytes()), sync()]).await,
        "EZI"
    );
    let copy = [
        query("COPY log FROM STDIN"),
        message('d', long.as_bytes()),
        message('c', b""),
    ];
    assert_eq!(client.types(&copy).await, "GEZI");
    // A long row of short messages.
    let piece = message('d', &[b'x'; 10_000]);
    let copy = [
        query("COPY log FROM STDIN"),
        piece.repeat(6),
        message('c', b""),
    ];
    assert_eq!(client.types(&copy).await, "GEZI");
    // A few bytes of a number are 131,072 digits.
    let replies = client.query("SELECT '1e131071'::numeric").await;
    assert_eq!(code(&replies[1]), "54000");
    assert_eq!(client.types(&[query("SERIES 1")]).await, "TDCZI");
    // The longest length that the protocol has is never allocated.
    client.send(b"Q\x7f\xff\xff\xff").await;
    client.send(&[b'x'; 1_000]).await;
}

#[tokio::test]
async fn a_million_statements_are_refused() {
    let server = TestServer::start().await;
    let client = RawClient::connect(server.address).await;
    let (mut reader, mut writer) = client.0.into_split();
    let send = tokio::spawn(async move {
        let mut bytes = Vec::new();
        for group in 0..10_000 {
            // Beyond the limit, the names do not matter.
            if group < 100 {
                let names = (0..100).map(|index| format!("s{group}.{index}"));
                bytes = names.flat_map(|name| parse(&name, "SERIES 1")).collect();
                bytes.extend(sync());
            }
            writer.write_all(&bytes).await.unwrap();
        }
        writer.write_all(&message('X', b"")).await.unwrap();
    });
    let mut complete = 0;
    let mut errors = 0;
    let mut replies = Vec::new();
    within(reader.read_to_end(&mut replies)).await.unwrap();
    send.await.unwrap();
    let mut rest = &replies[..];
    while let [message_type, a, b, c, d, ..] = rest {
        complete += usize::from(*message_type == b'1');
        errors += usize::from(*message_type == b'E');
        let length = u32::from_be_bytes([*a, *b, *c, *d]);
        rest = &rest[usize::try_from(length).unwrap() + 1..];
    }
    assert_eq!((complete, errors), (5_000, 9_950));
}

#[tokio::test]
async fn portals_are_limited() {
    let server = server_with_limits(|settings| settings.limits.portal_count_max = 3).await;
    let mut client = RawClient::connect(server.address).await;
    let binds = ["a", "b", "c", "d"].map(|name| bind(name, "", &[]));
    let messages = [parse("", "SERIES 1"), binds.concat(), sync()];
    assert_eq!(client.types(&messages).await, "1222EZI");
}

#[tokio::test]
async fn client_that_does_not_read_is_disconnected() {
    let server = server_with_limits(|settings| {
        settings.write_timeout = Duration::from_millis(200);
    })
    .await;
    let mut client = RawClient::connect(server.address).await;
    client.send(&query("SERIES 2147483647")).await;
    let sessions = &server.database.open_sessions;
    let ended = async {
        while sessions.load(std::sync::atomic::Ordering::SeqCst) > 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    within(ended).await;
}

#[tokio::test]
async fn idle_connections_are_closed() {
    let server = server_with_limits(|settings| {
        settings.idle_timeout = Some(Duration::from_millis(100));
    })
    .await;
    let mut client = RawClient::connect(server.address).await;
    // A part of a message does not count.
    client.send(b"Q\0\0\0\x10SER").await;
    assert_eq!(code(&client.receive().await.unwrap()), "57P05");
}

#[tokio::test]
async fn silent_connections_do_not_block_logins() {
    let server = server_with_limits(|settings| {
        settings.limits.session_count_max = 2;
        settings.startup_timeout = Duration::from_hours(1);
    })
    .await;
    let before = server.connect().await;
    let mut silent = Vec::new();
    for _ in 0..50 {
        silent.push(RawClient::open(server.address).await);
    }
    for client in [before, within(server.connect()).await] {
        client.simple_query("SERIES 1").await.unwrap();
    }
    assert_eq!(silent[0].receive().await, None);
}
