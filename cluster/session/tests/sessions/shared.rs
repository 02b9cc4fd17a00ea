//! Sessions of several members on a shared database.

use tempfile::TempDir;
use tokio_postgres::Client;

use crate::chain::{SHARED, start_members};
use crate::{Server, connect_to, failure, rows};

/// Returns a client on the node of each of three members.
async fn start(schema: &str) -> (TempDir, Vec<Server>, [Client; 3]) {
    let dir = tempfile::tempdir().unwrap();
    let servers = start_members(dir.path(), 3).await;
    let clients = [
        servers[0].connect().await,
        servers[1].connect().await,
        servers[2].connect().await,
    ];
    rows(&clients[0], schema).await.unwrap();
    (dir, servers, clients)
}

const COUNTERS: &str = "create table t (id int primary key, n int not null);
    insert into t values (1, 0), (2, 0); grant all on t to m1, m2";

#[tokio::test(flavor = "multi_thread")]
async fn single_statements_are_retried_after_conflicts() {
    let (_dir, _servers, clients) = start(COUNTERS).await;
    let add = async |client: &Client, is_prepared: bool| {
        let (update, mut count) = ("update t set n = n + 1 where id = 1", 0);
        for _ in 0..30 {
            let result = if is_prepared {
                client.execute(update, &[]).await.map(drop)
            } else {
                client.batch_execute(update).await
            };
            count += usize::from(result.is_ok());
        }
        count
    };
    let counts = tokio::join!(
        add(&clients[0], false),
        add(&clients[1], true),
        add(&clients[2], false)
    );
    // A statement may lose all its attempts, but that is rare.
    let count = counts.0 + counts.1 + counts.2;
    assert!(count > 85, "{counts:?}");
    assert_eq!(
        rows(&clients[0], "select sum(n) from t").await.unwrap(),
        count.to_string()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn transaction_fails_if_another_member_changes_its_rows() {
    let (_dir, _servers, [one, other, _]) = start(COUNTERS).await;
    let update = "update t set n = n + 1 where id = 1";
    for (first, second) in [
        (format!("begin; {update}"), update),
        ("begin; select * from t where id = 1 for share; update t set n = 0 where id = 2".to_owned(), update),
        ("begin isolation level serializable; select sum(n) from t; update t set n = 0 where id = 2".to_owned(), "insert into t values (3, 0)"),
        ("begin; insert into t values (4, 0)".to_owned(), "insert into t values (4, 0)"),
    ] {
        rows(&one, &first).await.unwrap();
        rows(&other, second).await.unwrap();
        assert_eq!(failure(&one, "commit").await, "40001", "{first}");
    }
    rows(&one, "begin; update t set n = 7 where id = 2")
        .await
        .unwrap();
    rows(&other, update).await.unwrap();
    rows(&one, "commit").await.unwrap();
    assert_eq!(
        rows(&other, "select n from t where id < 3 order by id")
            .await
            .unwrap(),
        "3;7"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn as_of_height_reads_earlier_rows() {
    let (_dir, _servers, [client, ..]) = start(COUNTERS).await;
    for change in [
        "delete from t where id = 1",
        "update t set n = 5",
        "insert into t values (0, 9)",
    ] {
        rows(&client, change).await.unwrap();
    }
    for (height, expected) in [(2, "1|0;2|0"), (3, "2|0"), (4, "2|5"), (5, "0|9;2|5")] {
        let query = format!("select * from t as of height {height} order by id");
        assert_eq!(rows(&client, &query).await.unwrap(), expected);
    }
    assert_eq!(
        rows(&client, "select n from t as of height 2 where id = 1")
            .await
            .unwrap(),
        "0"
    );
    assert!(rows(&client, "table t as of height 6").await.is_err());
    assert!(rows(&client, "select * from history('t')").await.is_err());
    rows(
        &client,
        "alter table t alter id type bigint, add note text default 'x'",
    )
    .await
    .unwrap();
    assert_eq!(
        rows(&client, "select * from t as of height 2 where id = 1")
            .await
            .unwrap(),
        "1|0|x"
    );
    assert_eq!(failure(&client, "table t as of height 1").await, "42P01");
}

#[tokio::test(flavor = "multi_thread")]
async fn votes_are_visible_until_they_take_effect() {
    let (_dir, servers, [one, _, third]) = start("grant owners to m1").await;
    // A session keeps the role with which it has connected.
    let other = servers[1].connect().await;
    let create = "create table t (id int primary key)";
    assert_eq!(failure(&third, create).await, "42501");
    assert_eq!(failure(&one, create).await, "55000");
    let votes = "select vote from pyralog_members where vote is not null";
    assert_eq!(
        rows(&third, votes).await.unwrap(),
        "CREATE TABLE t (id integer NOT NULL, CONSTRAINT t_pkey PRIMARY KEY (id));"
    );
    other
        .execute("CREATE TABLE public.t (id int4, PRIMARY KEY (id))", &[])
        .await
        .unwrap();
    assert_eq!(rows(&third, votes).await.unwrap(), "");
    assert_eq!(failure(&third, "table t").await, "42501");
}

#[tokio::test(flavor = "multi_thread")]
async fn private_column_is_null_for_other_members_and_survives_their_updates() {
    let schema = "create table deal (id int primary key, state text, price numeric private to m1);
                  grant all on deal to public";
    let (_dir, _servers, [owner, reader, other]) = start(schema).await;
    rows(&reader, "select publish_key()").await.unwrap();
    rows(
        &other,
        "insert into deal values (1, 'open', 17.50), (2, 'open', null)",
    )
    .await
    .unwrap();
    rows(&other, "update deal set state = 'paid'")
        .await
        .unwrap();
    let query = "select * from deal order by id";
    assert_eq!(
        rows(&reader, query).await.unwrap(),
        "1|paid|17.50;2|paid|NULL"
    );
    for client in [&owner, &other] {
        assert_eq!(
            rows(client, query).await.unwrap(),
            "1|paid|NULL;2|paid|NULL"
        );
    }
    rows(&reader, "update deal set price = case id when 2 then 3 end")
        .await
        .unwrap();
    assert_eq!(rows(&reader, query).await.unwrap(), "1|paid|NULL;2|paid|3");
    rows(
        &other,
        "delete from deal where id = 2; insert into deal values (2, 'new')",
    )
    .await
    .unwrap();
    assert_eq!(
        rows(&reader, query).await.unwrap(),
        "1|paid|NULL;2|new|NULL"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn features_without_a_deterministic_result_are_refused() {
    let (_dir, _servers, [client, ..]) = start(COUNTERS).await;
    for text in [
        "create table s (id real)",
        "create user ann password 'x'",
        "erase from t where id = 1",
        "select anchor()",
        "create view v as table pg_settings",
        "create database other with (shared)",
    ] {
        assert_eq!(failure(&client, text).await, "0A000", "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn local_user_needs_the_role_of_the_database() {
    let (_dir, servers, _) = start(COUNTERS).await;
    let port = servers[0].address.port();
    let (local, _) = connect_to(port, "alice", "pyralog").await.unwrap();
    rows(&local, "create user bob").await.unwrap();
    let refused = connect_to(port, "bob", SHARED).await.unwrap_err();
    assert_eq!(refused.code().unwrap().code(), "42501");
    rows(&local, &format!("create role {SHARED} role bob"))
        .await
        .unwrap();
    let (bob, _) = connect_to(port, "bob", SHARED).await.unwrap();
    assert_eq!(rows(&bob, "select count(*) from t").await.unwrap(), "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn owner_approves_a_vote_with_random_rows_by_its_id() {
    let (_dir, servers, [one, _, third]) = start("grant owners to m1").await;
    let other = servers[1].connect().await;
    assert_eq!(
        failure(&one, "create table t as select gen_random_uuid()").await,
        "55000"
    );
    let vote = rows(&other, "select max(vote) from pyralog_members")
        .await
        .unwrap();
    let id = rows(&other, "select max(vote_id) from pyralog_members")
        .await
        .unwrap();
    let approve = format!("select approve_vote('{id}')");
    assert_eq!(failure(&third, &approve).await, "42501");
    assert_eq!(failure(&one, &approve).await, "55000");
    rows(&other, &approve).await.unwrap();
    assert!(
        vote.contains(&format!("'{}'", rows(&one, "table t").await.unwrap())),
        "{vote}"
    );
    assert_eq!(failure(&other, &approve).await, "42704");
}

#[tokio::test(flavor = "multi_thread")]
async fn members_draw_distinct_numbers_without_conflicts() {
    let schema = "create table t (a serial primary key, b bigint generated always as identity unique, n int);
        insert into t (n) values (0); grant all on t to public; grant usage on t_a_seq to public";
    let (_dir, _servers, clients) = start(schema).await;
    let insert = async |client| {
        for _ in 0..5 {
            rows(
                client,
                "begin; insert into t (n) select generate_series(1, 20); commit",
            )
            .await
            .unwrap();
        }
    };
    tokio::join!(
        insert(&clients[0]),
        insert(&clients[1]),
        insert(&clients[2])
    );
    assert_eq!(
        rows(&clients[0], "select count(*), min(a), min(b) from t")
            .await
            .unwrap(),
        "301|1|1"
    );
    assert_eq!(
        failure(&clients[1], "select setval('t_a_seq', 1)").await,
        "42501"
    );
    rows(&clients[0], "select setval('t_a_seq', 5000)")
        .await
        .unwrap();
    rows(&clients[0], "alter table t alter b restart 7000")
        .await
        .unwrap();
    assert_eq!(
        rows(&clients[1], "insert into t default values returning a, b")
            .await
            .unwrap(),
        "5001|7000"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn approval_conflicts_if_the_proposal_has_read_changed_rows() {
    let (_dir, servers, [one, _, third]) = start(&format!("{COUNTERS}; grant owners to m1")).await;
    let copy =
        "begin isolation level serializable; create table u as table t; drop table t; commit";
    assert_eq!(failure(&one, copy).await, "55000");
    rows(&third, "insert into t values (3, 0)").await.unwrap();
    let approve = "select approve_vote(max(vote_id)) from pyralog_members";
    assert_eq!(failure(&servers[1].connect().await, approve).await, "40001");
}

#[tokio::test(flavor = "multi_thread")]
async fn sequence_cannot_change_under_the_numbers_of_its_transaction() {
    let (_dir, _servers, [client, ..]) = start("create sequence s").await;
    let change = "alter sequence s increment 10; select nextval('s'), nextval('s'); alter sequence s increment 1";
    assert_eq!(failure(&client, change).await, "0A000");
}

#[tokio::test(flavor = "multi_thread")]
async fn definition_that_a_dump_reads_keeps_a_column_private() {
    let (_dir, _servers, [owner, other, _]) =
        start("create table t (a numeric private to m1)").await;
    let defaults = "select pg_get_expr(adbin, adrelid) from pg_attrdef join pg_attribute on attrelid = adrelid and atthasdef";
    let default = rows(&other, defaults).await.unwrap();
    rows(
        &owner,
        &format!("drop table t; create table u (a numeric default {default} not null)"),
    )
    .await
    .unwrap();
    assert_eq!(rows(&other, defaults).await.unwrap(), "NULL PRIVATE TO m1");
    let sizes = "select count(*), count(pg_database_size(datname)) from pg_database where has_database_privilege(datname, 'connect')";
    assert_eq!(rows(&other, sizes).await.unwrap(), "2|1");
}
