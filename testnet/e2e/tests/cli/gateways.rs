//! Sessions on different members of a cluster: they behave like those of one server, and survive a failover.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::time::Instant;

use futures::future::join_all;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_postgres::{AsyncMessage, Client, NoTls, SimpleQueryMessage};

use crate::cluster::{Cluster, TIMEOUT, client_config};

/// Connection to a member.
struct Session {
    client: Client,
    /// Payloads of notifications, and in the end the error that has closed the connection.
    events: mpsc::Receiver<String>,
}

impl Session {
    async fn open(cluster: &Cluster, member: usize) -> Self {
        let config = client_config(cluster.ports[member]);
        let start = Instant::now();
        let (client, mut connection) = loop {
            match config.connect(NoTls).await {
                Ok(connected) => break connected,
                Err(error) => assert!(start.elapsed() < TIMEOUT, "{error:?}"),
            }
        };
        let (sender, events) = mpsc::channel(100);
        tokio::spawn(async move {
            while let Some(message) = poll_fn(|context| connection.poll_message(context)).await {
                let event = match message {
                    Ok(AsyncMessage::Notification(notification)) => {
                        notification.payload().to_owned()
                    }
                    Ok(_) => continue,
                    Err(error) => return drop(sender.send(describe(&error)).await),
                };
                let _ = sender.send(event).await;
            }
        });
        Self { client, events }
    }

    /// Returns the first value of the last row, or the error.
    async fn try_run(&self, sql: &str) -> Result<String, String> {
        let messages = timeout(TIMEOUT, self.client.simple_query(sql)).await;
        let messages = messages.expect(sql).map_err(|error| describe(&error))?;
        let value = messages.iter().rev().find_map(|message| match message {
            SimpleQueryMessage::Row(row) => row.get(0),
            _ => None,
        });
        Ok(value.unwrap_or_default().to_owned())
    }

    async fn run(&self, sql: &str) -> String {
        self.try_run(sql).await.expect(sql)
    }

    /// Returns the SQLSTATE of a statement that must fail.
    async fn fail(&self, sql: &str) -> String {
        self.try_run(sql).await.expect_err(sql)[..5].to_owned()
    }

    async fn next_event(&mut self) -> String {
        timeout(TIMEOUT, self.events.recv()).await.unwrap().unwrap()
    }
}

fn describe(error: &tokio_postgres::Error) -> String {
    error.as_db_error().map_or_else(
        || error.to_string(),
        |error| format!("{}: {}", error.code().code(), error.message()),
    )
}

/// Starts three members with a table. Returns them with the leader first.
fn start() -> (Cluster, [usize; 3]) {
    fill(Cluster::start_with_proxies(3))
}

fn fill(cluster: Cluster) -> (Cluster, [usize; 3]) {
    cluster.sql(0, "CREATE TABLE t (id int PRIMARY KEY, n int)");
    cluster.sql(0, "INSERT INTO t VALUES (1, 0), (2, 0)");
    let leader = cluster.leader();
    let members = [0, 1, 2].map(|distance| (leader + distance) % 3);
    (cluster, members)
}

async fn open_all(cluster: &Cluster, members: [usize; 3]) -> [Session; 3] {
    [
        Session::open(cluster, members[0]).await,
        Session::open(cluster, members[1]).await,
        Session::open(cluster, members[2]).await,
    ]
}

#[tokio::test]
async fn members_share_rows_definitions_sequences_and_notifications() {
    let (cluster, members) = start();
    let mut sessions = open_all(&cluster, members).await;
    let mut process_ids = BTreeSet::new();
    for session in &sessions {
        assert!(process_ids.insert(session.run("SELECT pg_backend_pid()").await));
    }
    sessions[1].run("CREATE SEQUENCE numbers").await;
    let read = "SELECT n FROM t WHERE id = 1";
    let prepared = sessions[2].client.prepare(read).await.unwrap();
    for step in 1..=150 {
        let (writer, reader) = (&sessions[step % 3], &sessions[(step + 1) % 3]);
        writer
            .run("UPDATE t SET n = nextval('numbers') WHERE id = 1")
            .await;
        let row = sessions[2].client.query_one(&prepared, &[]).await.unwrap();
        assert_eq!(row.get::<_, i32>(0).to_string(), step.to_string());
        assert_eq!(reader.run(read).await, step.to_string());
    }
    for (step, column) in ["a", "b", "c"].into_iter().enumerate() {
        let add = format!("ALTER TABLE t ADD {column} int DEFAULT 7");
        sessions[step].run(&add).await;
        let read = format!("SELECT {column} FROM t");
        assert_eq!(sessions[(step + 1) % 3].run(&read).await, "7");
    }
    // The leader does not know this sequence yet.
    let own = "BEGIN; CREATE SEQUENCE short START 5 MAXVALUE 5; SELECT nextval('short')";
    assert_eq!(sessions[1].run(own).await, "5");
    assert_eq!(sessions[1].fail("SELECT nextval('short')").await, "2200H");
    sessions[1].run("ROLLBACK").await;

    for session in &sessions {
        session.run("LISTEN news").await;
    }
    sessions[1]
        .run("BEGIN; NOTIFY news, 'never'; ROLLBACK")
        .await;
    for (sender, payload) in [(1, "first"), (0, "second")] {
        sessions[sender]
            .run(&format!("NOTIFY news, '{payload}'"))
            .await;
        for session in &mut sessions {
            assert_eq!(session.next_event().await, payload);
        }
    }
}

#[tokio::test]
async fn locks_hold_between_members() {
    let (mut cluster, members) = start();
    let [leader, first, second] = open_all(&cluster, members).await;
    let lock = |id: u32| format!("SELECT id FROM t WHERE id = {id} FOR UPDATE");
    let try_lock = |id: u32| format!("{} NOWAIT", lock(id));

    // Requests that do not wait, time out, or are canceled leave no lock.
    first.run(&format!("BEGIN; {}", lock(1))).await;
    for other in [&leader, &second] {
        assert_eq!(other.fail(&try_lock(1)).await, "55P03");
        let skip = "SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED";
        assert_eq!(other.run(skip).await, "2");
        for (setting, state) in [("lock_timeout", "55P03"), ("statement_timeout", "57014")] {
            let wait = format!("SET {setting} = 50; {}", lock(1));
            assert_eq!(other.fail(&wait).await, state);
        }
    }
    first
        .run(&format!("SAVEPOINT s; {}; ROLLBACK TO s", lock(2)))
        .await;
    second.run(&try_lock(2)).await;
    assert_eq!(second.fail(&try_lock(1)).await, "55P03");
    first.run("ROLLBACK").await;
    second.run(&try_lock(1)).await;

    // A deadlock aborts exactly one of its two transactions.
    first.run(&format!("BEGIN; {}", lock(1))).await;
    second.run(&format!("BEGIN; {}", lock(2))).await;
    let (one, two) = (lock(1), lock(2));
    let results = tokio::join!(first.try_run(&two), second.try_run(&one));
    let errors: Vec<_> = [results.0, results.1]
        .into_iter()
        .filter_map(Result::err)
        .collect();
    assert_eq!(errors, ["40P01: deadlock detected"]);
    tokio::join!(first.run("ROLLBACK"), second.run("ROLLBACK"));

    // Concurrent updates wait for each other instead of failing.
    let add = async |session: &Session| {
        for _ in 0..50 {
            session.run("UPDATE t SET n = n + 1 WHERE id = 2").await;
        }
    };
    tokio::join!(add(&leader), add(&first), add(&second));
    assert_eq!(first.run("SELECT n FROM t WHERE id = 2").await, "150");

    // The locks of a member that has crashed expire.
    first.run("SELECT pg_advisory_lock(7)").await;
    first.run("BEGIN; UPDATE t SET n = 99 WHERE id = 1").await;
    assert_eq!(second.run("SELECT pg_try_advisory_lock(7)").await, "f");
    cluster.kill(members[1]);
    let update = "UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n";
    assert_eq!(second.run(update).await, "1");
    second.run("SELECT pg_advisory_lock(7)").await;
}

#[tokio::test]
async fn sessions_survive_the_leader() {
    let (mut cluster, [leader, first, second]) = start();
    let [idle, reader, writer] = open_all(&cluster, [first, second, first]).await;
    let [locker, mut holder, mut listener] = open_all(&cluster, [second, first, second]).await;
    idle.run("SET application_name = 'kept'; CREATE TEMP TABLE own AS SELECT 41 AS n")
        .await;
    idle.run("PREPARE add AS UPDATE t SET n = (SELECT n + 1 FROM own) WHERE id = 1")
        .await;
    reader
        .run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM t")
        .await;
    writer.run("BEGIN; UPDATE t SET n = 99 WHERE id = 2").await;
    locker
        .run("BEGIN; SELECT * FROM t WHERE id = 1 FOR UPDATE")
        .await;
    let saver = Session::open(&cluster, second).await;
    saver.run("BEGIN; SELECT * FROM t; SAVEPOINT s").await;
    holder.run("SELECT pg_advisory_lock(7)").await;
    listener.run("LISTEN news").await;
    cluster.kill(leader);

    idle.run("EXECUTE add").await;
    saver.run("LOCK t; ROLLBACK TO s").await;
    idle.run("BEGIN; LOCK t NOWAIT; COMMIT").await;
    assert_eq!(idle.run("SHOW application_name").await, "kept");
    assert_eq!(reader.run("SELECT sum(n) FROM t").await, "0");
    assert_eq!(reader.run("COMMIT; SELECT sum(n) FROM t").await, "42");
    for session in [&writer, &locker] {
        let error = session.try_run("COMMIT").await.unwrap_err();
        assert_eq!(
            error,
            "40001: could not serialize access due to a lost connection to the leader"
        );
        assert_eq!(session.run("SELECT sum(n) FROM t").await, "42");
        session.run("UPDATE t SET n = n WHERE id = 2").await;
    }
    for session in [&mut holder, &mut listener] {
        let error = session.next_event().await;
        assert_eq!(
            error,
            "57P01: terminating connection due to a lost connection to the leader"
        );
    }
}

#[tokio::test]
async fn isolated_leader_returns_no_stale_rows_and_commits_nothing() {
    let (cluster, members) = start();
    let [reader, other, _] = open_all(&cluster, members).await;
    let writer = Session::open(&cluster, members[0]).await;
    writer.run("BEGIN; UPDATE t SET n = 99 WHERE id = 2").await;
    cluster.proxies().isolate(members[0]);

    let read = async {
        other.run("UPDATE t SET n = 1 WHERE id = 1").await;
        reader.fail("SELECT n FROM t WHERE id = 1").await
    };
    let states = tokio::join!(read, writer.fail("COMMIT"));
    assert_eq!((&*states.0, &*states.1), ("57P03", "08007"));

    cluster.proxies().heal();
    assert_eq!(reader.run("SELECT sum(n) FROM t").await, "1");
    assert_eq!(writer.run("SELECT sum(n) FROM t").await, "1");
}

#[tokio::test]
async fn drained_leader_fails_no_transaction() {
    let (cluster, members) = fill(Cluster::start(3));
    let [own, first, second] = open_all(&cluster, members).await;
    let mut idle = Session::open(&cluster, members[0]).await;
    own.run("BEGIN; INSERT INTO t VALUES (3, 1000000)").await;
    let drained = spawn_blocking(move || {
        let mut cluster = cluster;
        cluster.drain(members[0]).unwrap();
        cluster
    });
    let commit = async {
        assert!(idle.next_event().await.starts_with("57P01"));
        own.run("COMMIT").await;
    };
    let add = async |session: &Session| {
        let mut count = 0;
        while !drained.is_finished() {
            session
                .run("BEGIN; UPDATE t SET n = n + 1 WHERE id = 1")
                .await;
            session.run("COMMIT").await;
            count += 1;
        }
        count
    };
    let ((), one, two) = tokio::join!(commit, add(&first), add(&second));
    let sum = first.run("SELECT sum(n) FROM t").await;
    assert_eq!(sum, (1_000_000 + one + two).to_string());

    let refused = drained.await.unwrap().drain(members[1]).unwrap_err();
    assert!(refused.contains("would lose its quorum"), "{refused}");
}

#[tokio::test]
async fn readers_of_a_sequence_do_not_block_the_leader() {
    let (cluster, [_, follower, _]) = start();
    cluster.sql(follower, "CREATE SEQUENCE s");
    // More readers than the leader has threads.
    let reader_count = 2 * std::thread::available_parallelism().unwrap().get();
    let readers = std::iter::repeat_n("SELECT last_value FROM s", reader_count.min(100));
    let sessions = readers.chain(["SELECT setval('s', 5)"]).map(async |sql| {
        let session = Session::open(&cluster, follower).await;
        for _ in 0..100 {
            session.run(sql).await;
        }
    });
    join_all(sessions).await;
}

#[tokio::test]
async fn member_with_an_open_transaction_installs_a_snapshot() {
    let (cluster, [leader, behind, _]) = start();
    let mut open = Session::open(&cluster, behind).await;
    open.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM t")
        .await;
    cluster.proxies().isolate(behind);
    // The leader then deletes its log, which has the erased row.
    let word = "Hq4Zn8Wc1PkTr6Xb";
    let other = Session::open(&cluster, leader).await;
    other
        .run(&format!(
            "CREATE TABLE secret AS SELECT '{word}'::text AS word"
        ))
        .await;
    // More entries than the leader sends without a response, because the proxy delivers those later.
    for _ in 0..50 {
        other.run("UPDATE t SET n = n + 1").await;
    }
    other.run("ERASE FROM secret WHERE true").await;
    cluster.wait_until_purged(leader, word);
    cluster.proxies().heal();
    assert!(open.next_event().await.starts_with("57P01"));
    assert_eq!(
        cluster.sql(behind, "SELECT count(*) FROM secret"),
        "count\n0\n"
    );
}
