//! Rules of the protocol that drivers rely on. pgwire's own handlers break most of them.

use futures::StreamExt as _;

use crate::raw::{RawClient, bind, code, execute, message, parse, query, startup, sync};
use crate::server::{TestServer, within};

#[tokio::test]
async fn row_limit_does_not_allocate() {
    let server = TestServer::start().await;
    let mut client = RawClient::connect(server.address).await;
    // 2³¹ − 1 rows would need 86 GB.
    for limit in [i32::MAX, 0, -1, i32::MIN] {
        let messages = [
            parse("", "SERIES 2"),
            bind("", "", &[]),
            execute("", limit),
            sync(),
        ];
        assert_eq!(client.types(&messages).await, "12DDCZI");
    }
}

#[tokio::test]
async fn rows_are_sent_before_the_statement_ends_and_cancel_stops_them() {
    let server = TestServer::start().await;
    let client = server.connect().await;
    let token = client.cancel_token();
    let rows = client
        .query_raw("SERIES 2147483647", Vec::<i32>::new())
        .await
        .unwrap();
    let mut rows = std::pin::pin!(rows);
    let first = within(rows.next()).await.unwrap().unwrap();
    assert_eq!(first.get::<_, i32>(0), 1);
    token.cancel_query(tokio_postgres::NoTls).await.unwrap();
    let error = loop {
        if let Err(error) = within(rows.next()).await.unwrap() {
            break error;
        }
    };
    assert_eq!(error.code().unwrap().code(), "57014");
    assert_eq!(client.query("SERIES 3", &[]).await.unwrap().len(), 3);
}

#[tokio::test]
async fn failed_commit_at_sync_is_followed_by_ready() {
    let server = TestServer::start().await;
    let mut client = RawClient::connect(server.address).await;
    let insert = "INSERT INTO log VALUES ('late', 1)";
    let messages = [parse("", insert), bind("", "", &[]), execute("", 0), sync()];
    assert_eq!(client.types(&messages).await, "12CEZI");
    // In the simple protocol, the commit comes before the last answer.
    assert_eq!(client.types(&[query(insert)]).await, "EZI");
    assert_eq!(client.types(&[query("TABLE log")]).await, "TCZI");
}

#[tokio::test]
async fn error_skips_the_pipeline_up_to_sync() {
    let server = TestServer::start().await;
    let mut client = RawClient::connect(server.address).await;
    let insert = || parse("", "INSERT INTO log VALUES ('a', 1)");
    let run = || [bind("", "", &[]), execute("", 0)].concat();
    let messages = [
        insert(),
        run(),
        parse("", "FAIL"),
        run(),
        insert(),
        run(),
        query("FAIL"),
        sync(),
    ];
    assert_eq!(client.types(&messages).await, "12C12EZI");
    assert!(server.database.rows.lock().unwrap().is_empty());
    let messages = [insert(), run(), insert(), run(), sync()];
    assert_eq!(client.types(&messages).await, "12C12CZI");
    assert_eq!(server.database.rows.lock().unwrap().len(), 2);
}

#[tokio::test]
async fn status_of_the_transaction_is_that_of_the_session() {
    let server = TestServer::start().await;
    let mut client = RawClient::connect(server.address).await;
    let steps = [
        ("BEGIN", "CZT"),
        ("SAVEPOINT s", "CZT"),
        ("FAIL", "EZE"),
        ("SERIES 1", "EZE"),
        ("ROLLBACK TO s", "CZT"),
        ("BEGIN; FAIL", "CEZE"),
        ("COMMIT", "CZI"),
    ];
    for (sql, expected) in steps {
        assert_eq!(client.types(&[query(sql)]).await, expected, "{sql}");
    }
    let begin = [
        parse("", "BEGIN"),
        bind("", "", &[]),
        execute("", 0),
        sync(),
    ];
    assert_eq!(client.types(&begin).await, "12CZT");
    // Errors of the protocol fail the transaction too.
    assert_eq!(client.types(&[bind("", "none", &[]), sync()]).await, "EZE");
}

#[tokio::test]
async fn number_of_formats_must_match() {
    let server = TestServer::start().await;
    let mut client = RawClient::connect(server.address).await;
    let select = parse("s", "SELECT '1'::int4, '2'::int4, '3'::int4");
    assert_eq!(client.types(&[select, sync()]).await, "1ZI");
    for (formats, expected) in [
        (&[][..], "2DCZI"),
        (&[1], "2DCZI"),
        (&[0, 1, 0], "2DCZI"),
        (&[0, 1], "EZI"),
        (&[0; 4], "EZI"),
        (&[2], "EZI"),
    ] {
        let messages = [bind("", "s", formats), execute("", 0), sync()];
        assert_eq!(client.types(&messages).await, expected, "{formats:?}");
    }
}

#[tokio::test]
async fn cancel_does_not_drop_a_commit() {
    /// Length and code of a `CancelRequest`.
    const CANCEL_HEADER: &[u8] = b"\0\0\0\x10\x04\xd2\x16\x2e";
    let server = TestServer::start().await;
    let mut client = RawClient::open(server.address).await;
    client.send(&startup("user\0alice\0")).await;
    let replies = client.until_ready().await;
    let (_, key) = replies.iter().find(|reply| reply.0 == 'K').unwrap();
    let commit_lock = server.database.commit_lock.lock().await;
    client.send(&query("INSERT INTO log VALUES ('a', 1)")).await;
    within(server.database.commit_started.notified()).await;
    let mut canceler = RawClient::open(server.address).await;
    canceler
        .send(&[CANCEL_HEADER, key.as_slice()].concat())
        .await;
    // The server closes this connection after it has delivered the request.
    assert_eq!(canceler.receive().await, None);
    drop(commit_lock);
    assert_eq!(client.types(&[]).await, "CZI");
    assert_eq!(server.database.rows.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn portals_last_as_long_as_their_transaction() {
    let server = TestServer::start().await;
    let mut client = RawClient::connect(server.address).await;
    client.query("BEGIN").await;
    let messages = [
        parse("s", "SERIES 3"),
        bind("p", "s", &[]),
        execute("p", 2),
        sync(),
    ];
    assert_eq!(client.types(&messages).await, "12DDsZT");
    assert_eq!(client.types(&[execute("p", 1), sync()]).await, "DsZT");
    assert_eq!(
        client
            .types(&[execute("p", 1), execute("p", 0), sync()])
            .await,
        "CCZT"
    );
    assert_eq!(client.types(&[bind("p", "s", &[]), sync()]).await, "EZE");
    client.query("ROLLBACK").await;
    assert_eq!(client.types(&[execute("p", 1), sync()]).await, "EZI");
    // Outside of a block, the transaction ends at Sync.
    assert_eq!(client.types(&[bind("p", "s", &[]), sync()]).await, "2ZI");
    assert_eq!(client.types(&[execute("p", 1), sync()]).await, "EZI");
}

#[tokio::test]
async fn move_skips_rows_of_a_portal() {
    let server = TestServer::start().await;
    let mut client = RawClient::connect(server.address).await;
    client.query("BEGIN").await;
    let messages = [parse("s", "SERIES 5"), bind("p", "s", &[]), sync()];
    assert_eq!(client.types(&messages).await, "12ZT");
    // Also before the first execution.
    client.query("MOVE p").await;
    assert_eq!(client.types(&[execute("p", 1), sync()]).await, "DsZT");
    client.query("MOVE p").await;
    assert_eq!(client.types(&[execute("p", 0), sync()]).await, "CZT");
    assert_eq!(code(&client.query("MOVE q").await[0]), "34000");
}

#[tokio::test]
async fn columns_name_their_table() {
    let server = TestServer::start().await;
    let mut client = RawClient::connect(server.address).await;
    let replies = client.query("SERIES 0").await;
    let expected = b"\0\x01n\0\0\0\x40\0\0\x01\0\0\0\x17\0\x04\xff\xff\xff\xff\0\0";
    assert_eq!(replies[0], ('T', expected.to_vec()));
    // Describe of a statement, of an empty one, and of a declared cursor.
    let describe = |name: &str| message('D', format!("{name}\0").as_bytes());
    let messages = [
        parse("", "SELECT $1::int4"),
        describe("S"),
        parse("", " ; "),
        describe("S"),
    ];
    let messages = [messages.concat(), describe("Pc"), describe("Pd"), sync()];
    assert_eq!(client.types(&messages).await, "1tT1tnTEZI");
}

#[tokio::test]
async fn errors_have_all_fields_and_notices_come_first() {
    let server = TestServer::start().await;
    let mut client = RawClient::connect(server.address).await;
    let replies = client.query("FAIL").await;
    let expected = "SERROR\0VERROR\0C23505\0Mduplicate key\0\
        DKey (message)=(a) already exists.\0HUse another key.\0P3\0\
        spublic\0tlog\0cmessage\0nlog_key\0\0";
    assert_eq!(String::from_utf8_lossy(&replies[0].1), expected);
    assert_eq!(client.types(&[query("NOTICE")]).await, "NCZI");
    assert_eq!(client.types(&[query("SERIES 1; SYNTAX")]).await, "EZI");
    assert_eq!(client.types(&[query("")]).await, "IZI");
}

#[tokio::test]
async fn changed_settings_are_reported() {
    let server = TestServer::start().await;
    let mut client = RawClient::connect(server.address).await;
    let replies = client.query("SET TimeZone = 'Europe/Berlin'").await;
    assert_eq!(replies[1], ('S', b"TimeZone\0Europe/Berlin\0".to_vec()));
    assert_eq!(
        client
            .types(&[query("SET TimeZone = 'Europe/Berlin'")])
            .await,
        "CZI"
    );
    assert_eq!(client.types(&[query("SET search_path = 'a'")]).await, "CZI");
}

#[tokio::test]
async fn deallocate_closes_statements_of_the_protocol() {
    let server = TestServer::start().await;
    let mut client = RawClient::connect(server.address).await;
    let prepare = || [parse("s", "SERIES 0"), sync()];
    assert_eq!(client.types(&prepare()).await, "1ZI");
    assert_eq!(client.types(&prepare()).await, "EZI");
    client.query("DEALLOCATE ALL").await;
    assert_eq!(client.types(&prepare()).await, "1ZI");
    client.query("DEALLOCATE ALL").await;
    client.send(&[bind("", "s", &[]), sync()].concat()).await;
    assert_eq!(code(&client.until_ready().await[0]), "26000");
}

#[tokio::test]
async fn timeouts_are_those_of_the_session() {
    let server = TestServer::start().await;
    let mut client = RawClient::connect(server.address).await;
    client.query("SET statement_timeout = 50").await;
    assert_eq!(code(&client.query("SLEEP").await[0]), "57014");
    // Also while the server only sends.
    let replies = client.query("SERIES 2147483647").await;
    assert_eq!(code(&replies[replies.len() - 2]), "57014");
    // Each statement gets a new timeout, which a busy machine can also exceed.
    while client.types(&[query("SERIES 1")]).await != "TDCZI" {}
    let mut client = RawClient::connect(server.address).await;
    client
        .query("SET idle_in_transaction_session_timeout = 50")
        .await;
    client.query("BEGIN").await;
    assert_eq!(code(&client.receive().await.unwrap()), "25P03");
    assert_eq!(client.receive().await, None);
}

#[tokio::test]
async fn copy_that_fails_ends_once() {
    let server = TestServer::start().await;
    let mut client = RawClient::connect(server.address).await;
    let data = |text: &str| message('d', text.as_bytes());
    let done = || message('c', b"");
    let copy = || query("COPY log FROM STDIN");
    // The rest of the data arrives after the error.
    let messages = [copy(), data("a\tb\n"), data("a\t1\n"), done()];
    assert_eq!(client.types(&messages).await, "GEZI");
    let messages = [copy(), data("a\t"), data("1\nb"), data("\t2"), done()];
    assert_eq!(client.types(&messages).await, "GCZI");
    let messages = [copy(), data("a\t1\n"), message('f', b"no\0")];
    assert_eq!(client.types(&messages).await, "GEZI");
    // Sync before the data means nothing, Sync after an error ends it.
    let start = || {
        [
            parse("", "COPY log FROM STDIN"),
            bind("", "", &[]),
            execute("", 0),
        ]
        .concat()
    };
    let messages = [start(), sync(), data("c\t3\n"), done(), sync()];
    assert_eq!(client.types(&messages).await, "12GCZI");
    let messages = [start(), data("c\n"), data("c\t3\n"), done(), sync()];
    assert_eq!(client.types(&messages).await, "12GEZI");
    assert_eq!(server.database.rows.lock().unwrap().len(), 3);
}
