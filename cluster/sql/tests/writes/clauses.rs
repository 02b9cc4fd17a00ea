//! Each clause of a definition has its effect, is a checked tuning option, or is refused.

use pyralog_fixtures::session_database::{Mode, SessionDatabase};

/// Runs lines that have a SQLSTATE and a statement.
fn check(cases: &str) {
    let mut database = SessionDatabase::with_mode(Mode::Local);
    database
        .execute("create table t (a int primary key, b text)")
        .unwrap();
    for line in cases.lines() {
        let (expected, statement) = line.trim().split_once(' ').unwrap();
        let error = database.execute(statement).err();
        let found = error.as_ref().map_or("00000", |error| error.state().code());
        assert_eq!(found, expected, "{statement}: {error:?}");
    }
}

#[test]
fn tuning_options_are_checked() {
    check(
        "00000 create unlogged table u (a int) with (fillfactor = 100, oids = false) tablespace pg_default
         00000 alter table t set (toast.autovacuum_enabled = off), alter b set storage main, cluster on t_pkey
         00000 create index on t using hash (b text_pattern_ops) with (fillfactor = 50)
         22023 alter table t set (fillfactor = 5)
         22023 alter table t set (nothing = 5)
         22023 alter index t_pkey set (fillfactor = 50, fillfactor = 60)
         22023 alter table t alter a set statistics -2
         42704 alter table t cluster on nothing
         00000 vacuum (analyze, parallel 2) t (a)
         42601 vacuum (nothing) t
         42P01 vacuum nothing
         42703 analyze t (nothing)
         42809 reindex index t
         42704 alter extension nothing update",
    );
}

#[test]
fn clauses_without_implementation_are_refused() {
    check(
        "0A000 alter table t disable trigger all
         0A000 alter table t enable row level security
         0A000 alter table t set tablespace fast
         0A000 alter table t alter a type bigint using a + 1, alter b type int using a
         0A000 create table u (a int) with (oids)
         0A000 create table u () inherits (t)
         0A000 create unique index on t using hash (a)
         0A000 create index on t (a oid_ops)
         0A000 comment on function now is 'x'
         0A000 grant select (a) on t to public
         0A000 grant execute on function now to public
         0A000 create table other.public.u (a int)
         00000 create type mood as enum ('sad', 'ok')
         00000 create view v as select 'ok'::mood
         0A000 alter type mood rename value 'ok' to 'fine'",
    );
}

#[test]
fn contradicting_clauses_are_syntax_errors() {
    check(
        "42601 create table u (a int default 1 default 2)
         42601 create table u (a int check (a > 0) deferrable)
         42601 create table u (a int null generated always as identity)
         42601 create sequence s cycle no cycle",
    );
}

#[test]
fn select_into_and_recursive_views_define_relations() {
    check(
        "00000 create recursive view v (n) as select 1 union all select n + 1 from v where n < 3
         00000 select n into u from v
         23514 alter table u add check (n < 3)",
    );
}

#[test]
fn stored_expressions_are_typed_as_in_postgresql() {
    check(
        "00000 create index on t ((a || 'x'))
         42P02 create table u (a int default $1)
         00000 create table u (a int check ('f'))
         23514 insert into u values (1)",
    );
}

#[test]
fn missing_features_are_refused_before_their_values() {
    check(
        "0A000 create index on t using brin (a) with (pages_per_range = 2)
         0A000 select '010'::xid",
    );
}

#[test]
fn constants_of_a_view_fail_when_it_is_read() {
    check(
        "00000 create view v as select 1 / 0 as x
         22012 table v",
    );
}

#[test]
fn dropped_foreign_key_needs_no_parent() {
    check(
        "00000 create table child (a int references t initially deferred)
         00000 begin
         00000 insert into child values (1)
         00000 drop table t cascade
         00000 commit",
    );
}
