//! Commands for shared databases, from honest and from malicious members.

use std::collections::BTreeMap;

use pyralog_primitives::action::Name;
use pyralog_primitives::{
    Address, Compute, GenesisHash, Hash, Height, LeafCount, LeafIndex, SecretKey, TimestampMs,
};
use pyralog_sql::shared::{MemoryDatabase, build_create, print_steps};
use pyralog_tables::form::Object;
use pyralog_tables::{
    CatalogCache, CommandContext, Commit, CompiledCatalog, Definition, Metadata, Outcome, Read,
    ReaderSecret, RowState, RowWrite, SchemaChanges, SharedCommand, Step, execute, table_of,
};
use pyralog_types::{SqlError, SqlState};

use crate::random::Random;

/// Time of all blocks.
const TIME: TimestampMs = TimestampMs::new(1_715_941_230_123);
/// Default compute limit of a block.
const COMPUTE_MAX: Compute = Compute::new(50_000_000);
const OWNER: u8 = 0;
const WRITER: u8 = 1;
const READER: u8 = 2;
const STRANGER: u8 = 9;

const SCHEMA: &str = "
    create table port (code text primary key);
    create table box (id int primary key, port text references port, weight int not null check (weight > 0),
                      tag varchar(4) unique, twice int generated always as (2 * weight) stored);
    insert into port values ('ham'), ('rot');
    insert into box values (1, 'ham', 10, 'a'), (2, 'ham', 20, 'b');
    grant select on port, box to public;
    grant insert, update on box to writer;
    grant delete on port to writer";

fn key(member: u8) -> SecretKey {
    SecretKey::from_seed(&[member; 32])
}

fn account(member: u8) -> Address {
    key(member).public_key().address()
}

fn name() -> Name {
    Name::from_static("test")
}

fn secret(member: u8) -> ReaderSecret {
    ReaderSecret::derive(&key(member), GenesisHash::new(Hash::ZERO), "test")
}

/// Creates a database with an owner and these other members.
fn create(schema_changes: SchemaChanges, members: &[(&str, u8)]) -> MemoryDatabase {
    let mut database = MemoryDatabase::new(name(), BTreeMap::new()).unwrap();
    let members: Vec<_> = members
        .iter()
        .map(|(name, member)| ((*name).to_owned(), account(*member)))
        .collect();
    send(
        &mut database,
        OWNER,
        &build_create(schema_changes, account(OWNER), &members),
    )
    .unwrap();
    database
}

fn freight(schema: &str) -> MemoryDatabase {
    let mut database = create(
        SchemaChanges::ByVote,
        &[("writer", WRITER), ("reader", READER)],
    );
    run(&mut database, OWNER, schema).unwrap();
    database
}

fn send(
    database: &mut MemoryDatabase,
    member: u8,
    command: &SharedCommand,
) -> Result<Outcome, SqlError> {
    let (_, effects) = database.apply(account(member), TIME, &command.encode(), COMPUTE_MAX);
    effects.map(|effects| effects.outcome)
}

fn build(database: &MemoryDatabase, member: u8, text: &str) -> SharedCommand {
    database.run(account(member), text).unwrap().0
}

fn run(database: &mut MemoryDatabase, member: u8, text: &str) -> Result<Outcome, SqlError> {
    let (command, _) = database.run(account(member), text)?;
    send(database, member, &command)
}

fn query(database: &MemoryDatabase, text: &str) -> String {
    let (_, rows) = database.run(account(OWNER), text).unwrap();
    let rows = rows.iter().map(|row| {
        row.iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join("|")
    });
    rows.collect::<Vec<_>>().join(";")
}

fn rows(command: &SharedCommand) -> Vec<RowWrite> {
    let SharedCommand::Commit(Commit { steps, .. }) = command else {
        panic!("not a commit")
    };
    let Some(Step::Rows(rows)) = steps.last() else {
        panic!("no rows")
    };
    rows.clone()
}

fn compiled(database: &MemoryDatabase) -> CompiledCatalog {
    CompiledCatalog::load(database, &Metadata::read(database).unwrap().unwrap()).unwrap()
}

fn steps(database: &MemoryDatabase, text: &str) -> Vec<Step> {
    let SharedCommand::Commit(commit) = build(database, OWNER, text) else {
        panic!("not a commit")
    };
    commit.steps
}

fn commit(database: &MemoryDatabase, reads: Vec<Read>, steps: Vec<Step>) -> SharedCommand {
    SharedCommand::Commit(Commit {
        catalog_version: Metadata::read(database).unwrap().unwrap().catalog_version,
        catalog_hash: compiled(database).hash(),
        reads,
        steps,
    })
}

/// Returns the command of a liar who has changed the schema of its own copy first.
fn forge(database: &MemoryDatabase, change: &str, text: &str) -> SharedCommand {
    let mut own = database.clone();
    run(&mut own, OWNER, change).unwrap();
    let mut rows = rows(&build(&own, OWNER, text));
    for row in &mut rows {
        let stored = database.state().get(&row.key);
        row.expected_version = stored.map(|value| RowState::decode(value).unwrap().version);
    }
    commit(database, Vec::new(), vec![Step::Rows(rows)])
}

#[track_caller]
fn assert_rejected(database: &mut MemoryDatabase, member: u8, command: &SharedCommand, code: &str) {
    let before = database.state().clone();
    let error = send(database, member, command).unwrap_err();
    assert_eq!(error.state().code(), code, "{error}");
    assert!(*database.state() == before);
}

#[test]
fn rows_name_their_last_signer() {
    let mut database = freight(SCHEMA);
    run(
        &mut database,
        WRITER,
        "update box set weight = 11 where id = 1",
    )
    .unwrap();
    let expected = format!("22|{};40|{}", account(WRITER), account(OWNER));
    assert_eq!(
        query(&database, "select twice, _signer from box order by id"),
        expected
    );
}

#[test]
fn writes_without_privilege_are_rejected() {
    let mut database = freight(SCHEMA);
    for (member, text) in [
        (STRANGER, "insert into box values (3, 'ham', 1)"),
        (READER, "insert into box values (3, 'ham', 1)"),
        (READER, "update box set weight = 1"),
        (WRITER, "delete from box"),
        (WRITER, "insert into port values ('ant')"),
        (WRITER, "grant delete on box to writer"),
        (WRITER, "create table mine (id int primary key)"),
    ] {
        let command = build(&database, OWNER, text);
        assert_rejected(&mut database, member, &command, "42501");
    }
    let publish = SharedCommand::PublishKey(secret(STRANGER).public_key());
    assert_rejected(&mut database, STRANGER, &publish, "42501");
    let again = build_create(SchemaChanges::ByOwner, account(WRITER), &[]);
    assert_rejected(&mut database, WRITER, &again, "42P04");
}

#[test]
fn member_cannot_define_as_another_role() {
    let mut database = create(SchemaChanges::ByOwner, &[("writer", WRITER)]);
    run(
        &mut database,
        OWNER,
        &format!("{SCHEMA}; grant create on schema public to writer"),
    )
    .unwrap();
    run(
        &mut database,
        WRITER,
        "create table own (id serial primary key)",
    )
    .unwrap();
    for text in [
        "grant owners to writer",
        "create role other",
        "create schema other",
        "drop table box",
        "create index on box (weight)",
        "alter table box owner to writer",
        "alter table own owner to owners",
        "alter table box drop constraint box_tag_key",
        "alter table box alter id type bigint",
        "alter table own add foreign key (id) references box",
        "comment on table box is 'x'",
        "create view secret as table box",
        "grant delete on box to public",
    ] {
        let command = build(&database, OWNER, text);
        assert_rejected(&mut database, WRITER, &command, "42501");
    }
}

#[test]
fn rows_that_violate_constraints_are_rejected() {
    let mut database = freight(SCHEMA);
    for (change, text, code) in [
        (
            "alter table box alter weight drop not null",
            "insert into box values (3)",
            "23502",
        ),
        (
            "alter table box drop constraint box_weight_check",
            "update box set weight = 0",
            "23514",
        ),
        (
            "alter table box drop constraint box_tag_key",
            "insert into box values (3, null, 1, 'a')",
            "23505",
        ),
        (
            "alter table box drop constraint box_tag_key",
            "update box set tag = 'c'",
            "23505",
        ),
        (
            "alter table box drop constraint box_port_fkey",
            "update box set port = 'x'",
            "23503",
        ),
        (
            "alter table box drop constraint box_port_fkey",
            "delete from port",
            "23503",
        ),
        (
            "alter table box alter tag type varchar(9)",
            "update box set tag = 'too long' where id = 1",
            "22001",
        ),
        (
            "alter table box alter twice drop expression",
            "update box set twice = 1",
            "42804",
        ),
        (
            "alter table box add more int",
            "update box set more = 1",
            "42804",
        ),
    ] {
        let command = forge(&database, change, text);
        assert_rejected(&mut database, WRITER, &command, code);
    }
}

#[test]
fn writes_outside_of_user_rows_are_rejected() {
    let mut database = freight(SCHEMA);
    let row = rows(&build(
        &database,
        OWNER,
        "insert into box values (3, 'ham', 1)",
    ))
    .remove(0);
    let others: Vec<_> = database
        .state()
        .keys()
        .filter(|key| table_of(key).is_none())
        .cloned()
        .collect();
    assert!(others.len() > 10);
    for key in others {
        for values in [None, row.values.clone()] {
            let write = RowWrite {
                key: key.clone(),
                values,
                ..row.clone()
            };
            let command = commit(&database, Vec::new(), vec![Step::Rows(vec![write])]);
            assert_rejected(&mut database, OWNER, &command, "22023");
        }
    }
    let twice = commit(
        &database,
        Vec::new(),
        vec![Step::Rows(vec![row.clone(), row.clone()])],
    );
    assert_rejected(&mut database, WRITER, &twice, "22023");
    let other_key = rows(&build(
        &database,
        OWNER,
        "insert into box values (4, 'ham', 1)",
    ))
    .remove(0)
    .key;
    let moved = commit(
        &database,
        Vec::new(),
        vec![Step::Rows(vec![RowWrite {
            key: other_key,
            ..row
        }])],
    );
    assert_rejected(&mut database, WRITER, &moved, "42804");
}

#[test]
fn stale_and_wrong_reads_are_conflicts() {
    let mut database = freight(SCHEMA);
    let update = build(
        &database,
        WRITER,
        "update box set weight = weight + 1 where id = 1",
    );
    let insert = build(&database, WRITER, "insert into box values (3, 'ham', 1)");
    let version = Metadata::read(&database).unwrap().unwrap().version;
    for command in [&update, &insert] {
        send(&mut database, WRITER, command).unwrap();
        assert_rejected(&mut database, WRITER, command, "40001");
    }
    let row = rows(&update).remove(0);
    for read in [
        Read::Row {
            key: row.key.clone(),
            version: row.expected_version,
        },
        Read::Row {
            key: row.key.clone(),
            version: None,
        },
        Read::Row {
            key: row.key.clone(),
            version: Some(LeafIndex::new(99)),
        },
        Read::Table {
            table: table_of(&row.key).unwrap().get(),
            version,
        },
        Read::Table {
            table: table_of(&row.key).unwrap().get(),
            version: LeafCount::new(0),
        },
    ] {
        let command = commit(&database, vec![read], Vec::new());
        assert_rejected(&mut database, WRITER, &command, "40001");
    }
    let early = build(&database, WRITER, "insert into box values (4, 'ham', 1)");
    run(&mut database, OWNER, "alter table box add note text").unwrap();
    assert_rejected(&mut database, WRITER, &early, "40001");
}

#[test]
fn huge_commands_end_within_their_compute() {
    let mut database = freight(&format!(
        "{SCHEMA}; create table note (text text primary key)"
    ));
    for (text, code) in [
        (
            "insert into box select n, 'ham', 1 from generate_series(3, 7000) n",
            "53400",
        ),
        ("insert into note values (repeat('x', 300))", "54000"),
    ] {
        let command = build(&database, OWNER, text);
        assert_rejected(&mut database, OWNER, &command, code);
        let (_, effects) = database.apply(
            account(OWNER),
            TIME,
            &command.encode(),
            Compute::new(u64::MAX),
        );
        assert_eq!(effects.unwrap_err().state(), SqlState::PROGRAM_LIMIT);
    }
}

#[test]
fn check_validation_compute_is_linear_in_row_count() {
    let [small, medium, large] = [1000, 1020, 1040].map(|count| {
        let mut database = create(SchemaChanges::ByVote, &[]);
        run(&mut database, OWNER, "create table t (id int primary key)").unwrap();
        let insert = format!("insert into t select generate_series(1, {count})");
        run(&mut database, OWNER, &insert).unwrap();
        let command = build(&database, OWNER, "alter table t add check (id > 0)").encode();
        let (compute, effects) = database.apply(account(OWNER), TIME, &command, COMPUTE_MAX);
        effects.unwrap();
        compute.get()
    });
    assert!(medium > small);
    assert_eq!(large - medium, medium - small);
}

#[test]
fn command_fails_exactly_below_its_compute() {
    let database = freight(SCHEMA);
    for text in [
        "update box set weight = weight + 1",
        "create index on box (weight)",
    ] {
        let command = build(&database, OWNER, text).encode();
        let apply = |limit| {
            database
                .clone()
                .apply(account(OWNER), TIME, &command, Compute::new(limit))
        };
        let needed = apply(COMPUTE_MAX.get()).0.get();
        assert!(apply(needed).1.is_ok());
        for limit in (0..needed).step_by(997).chain([needed - 1]) {
            let (compute, effects) = apply(limit);
            assert_eq!(
                effects.unwrap_err().state(),
                SqlState::LIMIT_EXCEEDED,
                "{text}: {limit}"
            );
            assert!(compute.get() <= limit);
        }
    }
}

/// Flips, drops and inserts bytes of valid commands.
#[test]
fn damaged_commands_keep_all_constraints() {
    let database = freight(SCHEMA);
    let commands = [
        "insert into box values (3, 'rot', 1, 'c'); update box set tag = 'd' where id = 1",
        "delete from box where id = 2; delete from port where code = 'rot'",
    ];
    let commands = commands.map(|text| build(&database, OWNER, text).encode());
    let check =
        "select count(*) from box where weight is null or weight <= 0 or twice <> 2 * weight
        or port not in (select code from port) or length(tag) > 4
        or tag is not null and (select count(*) from box other where other.tag = box.tag) <> 1";
    let (mut random, mut accepted) = (Random::new(1), 0);
    for round in 0..5_000 {
        let mut command = commands[round % 2].clone();
        for _ in 0..=random.next(2) {
            let (position, byte) = (
                random.next(command.len()),
                u8::try_from(random.next(256)).unwrap(),
            );
            match random.next(6) {
                0 => drop(command.remove(position)),
                1 => command.insert(position, byte),
                2 => command[position] = byte,
                _ => command[position] ^= 1 << (byte % 3),
            }
        }
        let mut changed = database.clone();
        if changed
            .apply(account(OWNER), TIME, &command, COMPUTE_MAX)
            .1
            .is_ok()
        {
            accepted += 1;
            assert_eq!(query(&changed, check), "0", "{command:?}");
        }
    }
    assert!(accepted > 5, "{accepted}");
}

#[test]
fn cache_changes_neither_cost_nor_effects() {
    let mut database = freight(SCHEMA);
    let (name, mut cache) = (name(), CatalogCache::default());
    for (text, height) in [
        "insert into box values (3, 'ham', 1)",
        "update box set port = 'rot'",
        "alter table box add check (weight < 50)",
        "update box set weight = 2",
        "delete from port where code = 'ham'",
    ]
    .into_iter()
    .zip(10..)
    {
        let command = build(&database, OWNER, text);
        let context = CommandContext {
            genesis: GenesisHash::new(Hash::ZERO),
            database: &name,
            sender: account(OWNER),
            height: Height::new(height),
            time: TIME,
            compute_max: COMPUTE_MAX,
        };
        let [cold, first, warm] = [false, true, true].map(|is_cached| {
            let cache = if is_cached {
                &mut cache
            } else {
                &mut CatalogCache::default()
            };
            let (compute, effects) = execute(&command.encode(), &context, &database, cache);
            (compute, effects.unwrap().changes)
        });
        assert!(cold == first && cold == warm, "{text}");
        send(&mut database, OWNER, &command).unwrap();
    }
}

#[test]
fn schema_changes_need_more_than_half_of_the_owners() {
    let mut database = freight(SCHEMA);
    let text = format!("grant owners to {}, {}", account(WRITER), account(READER));
    run(&mut database, OWNER, &text).unwrap();
    let voted = Outcome::Voted {
        count: 1,
        needed: 2,
    };
    let (add, drop) = ("alter table box add note text", "drop table box");
    for (member, text) in [(OWNER, add), (OWNER, add), (WRITER, drop)] {
        assert_eq!(run(&mut database, member, text).unwrap(), voted);
    }
    assert!(
        database
            .run(account(OWNER), "select note from box")
            .is_err()
    );
    assert_eq!(run(&mut database, READER, add).unwrap(), Outcome::Committed);
    assert_eq!(query(&database, "select count(note) from box"), "0");
    // The change of the catalogue has ended the vote of `WRITER`.
    assert_eq!(run(&mut database, OWNER, drop).unwrap(), voted);
    // With several owners, each has only the privileges of its account.
    let command = build(&database, OWNER, "delete from box");
    assert_rejected(&mut database, OWNER, &command, "42501");
}

#[test]
fn last_owner_cannot_leave() {
    let mut database = freight(SCHEMA);
    let error = run(
        &mut database,
        OWNER,
        &format!("revoke owners from {}", account(OWNER)),
    );
    assert_eq!(error.unwrap_err().state().code(), "2BP01");
}

#[test]
fn private_value_is_readable_only_by_its_role() {
    let schema = "create table deal (id int primary key, price text not null private to reader);
                  grant all on deal to public";
    let mut database = freight(schema);
    let insert = "insert into deal values (1, 'seventeen')";
    assert_eq!(
        run(&mut database, WRITER, insert)
            .unwrap_err()
            .state()
            .code(),
        "55000"
    );
    for member in [WRITER, READER] {
        send(
            &mut database,
            member,
            &SharedCommand::PublishKey(secret(member).public_key()),
        )
        .unwrap();
    }
    let command = build(&database, WRITER, insert);
    send(&mut database, WRITER, &command).unwrap();
    let has_value = |bytes: &[u8]| bytes.windows(9).any(|window| window == b"seventeen");
    assert!(
        !has_value(&command.encode()) && !database.state().values().any(|value| has_value(value))
    );
    let row = rows(&command).remove(0);
    let (column, value) = RowState::decode(&database.state()[&row.key])
        .unwrap()
        .private
        .remove(0);
    assert!(has_value(
        &secret(READER).open(&row.key, column, &value).unwrap().cell
    ));
    assert_eq!(secret(WRITER).open(&row.key, column, &value), None);

    let other = rows(&build(
        &database,
        WRITER,
        "insert into deal values (2, 'x')",
    ))
    .remove(0);
    assert_eq!(
        secret(READER).open(&other.key, column, &value),
        None,
        "the value is bound to its row"
    );
    let missing = commit(
        &database,
        Vec::new(),
        vec![Step::Rows(vec![RowWrite {
            private: Vec::new(),
            ..other
        }])],
    );
    assert_rejected(&mut database, WRITER, &missing, "23502");
    for text in [
        "create index on deal (price)",
        "alter table deal add check (price <> '')",
        "update deal set id = 2",
    ] {
        assert_eq!(
            run(&mut database, OWNER, text).unwrap_err().state().code(),
            "0A000",
            "{text}"
        );
    }
}

#[test]
fn definitions_cannot_deceive_other_members() {
    let mut database = freight(&format!(
        "{SCHEMA}; create table deal (id int primary key, price int private to reader)"
    ));
    for (text, code) in [
        (
            "alter table box add proof bytea default prove_row('\\x00', '{price}')",
            "0A000",
        ),
        (
            "create view v as select set_config('role', 'reader', false); table v",
            "0A000",
        ),
        ("create table copy as select * from deal", "0A000"),
        ("alter role writer createrole", "0A000"),
        ("alter table box add _signer text", "42701"),
        (
            "create table copy (like deal); create index on copy (price)",
            "0A000",
        ),
    ] {
        assert_eq!(
            run(&mut database, OWNER, text)
                .expect_err(text)
                .state()
                .code(),
            code,
            "{text}"
        );
    }
}

#[test]
fn index_on_an_enum_expression_survives_a_new_label() {
    let mut database = freight(
        "create type state as enum ('a'); create table t (id int primary key, s state);
         create index on t ((coalesce(s, 'a'))); insert into t values (1)",
    );
    run(&mut database, OWNER, "alter type state add value 'b'").unwrap();
    run(&mut database, OWNER, "update t set s = 'b'").unwrap();
}

#[test]
fn regular_expression_in_a_check_is_affordable() {
    let mut database =
        freight(r"create table t (code text primary key check (code ~ '^[A-Z]{4}\d{7}$'))");
    let command = build(&database, OWNER, "insert into t values ('MSKU1234567')").encode();
    database
        .apply(account(OWNER), TIME, &command, Compute::new(200_000))
        .1
        .unwrap();
}

#[test]
fn features_outside_of_the_allowlist_fail_at_the_sender_with_their_names() {
    let database = freight(SCHEMA);
    for (text, name) in [
        ("create schema \"a.b\"", "a dot"),
        ("create table t (a float8)", "double precision"),
        ("create table t as select 1::real", "real"),
        ("create table t (a char(10485760)[])", "character(10485760)"),
        ("alter table box add check (repeat(tag, 9) <> '')", "repeat"),
        (
            "alter table box add check (tag !~ port)",
            "regular expression",
        ),
        ("create index on box (md5(tag))", "md5"),
        ("create table t (a numeric default random())", "random"),
        (
            "create table t (a timestamptz check (a::date > '2020-01-01'))",
            "timestamp with time zone",
        ),
        (
            "grant select on box to reader with grant option",
            "GRANT OPTION",
        ),
    ] {
        let error = database.run(account(OWNER), text).expect_err(text);
        assert!(
            error.state().code() == "0A000" && error.message().contains(name),
            "{text}: {error}"
        );
    }
}

#[test]
fn rewrite_must_have_all_rows() {
    let mut database = freight(SCHEMA);
    let rewrite = "alter table box alter tag type int using length(md5(tag)) + id";
    let early = build(&database, OWNER, rewrite);
    run(
        &mut database,
        WRITER,
        "insert into box values (3, 'ham', 1, 'c')",
    )
    .unwrap();
    assert_rejected(&mut database, OWNER, &early, "40001");
    run(&mut database, OWNER, rewrite).unwrap();
    assert_eq!(query(&database, "select id from box where tag = 35"), "3");
}

/// Each printed statement compiles to the command from which it was printed.
#[test]
fn printed_sql_has_the_effect_of_its_command() {
    let mut database = freight(SCHEMA);
    for text in [
        "create schema yard",
        "create type yard.state as enum ('in', 'it''s out')",
        "alter type yard.state add value 'lost'",
        r#"create table yard."Slot" (id int primary key, s yard.state not null default 'in', at timestamptz(3) default now())"#,
        "alter table box add note text default E'a\\nb' /* harmless */",
        "alter table box add check (tag like 'a%' or weight between 1 and 99) not valid",
        "create unique index on box (lower(tag) desc nulls last) include (port) where weight > 1",
        "alter table box add check (now() at time zone 'UTC' > 'yesterday')",
        "alter table box alter port set not null",
        "alter table box rename tag to label",
        "alter table box drop constraint box_port_fkey",
        "alter table box add foreign key (port) references port on delete cascade deferrable",
        "create sequence s as smallint increment -2 cycle",
        "grant delete on box to reader",
        "revoke update on box from writer",
        "grant writer to reader",
        "comment on column box.id is 'x'",
        "insert into port values (E'\\u202eant'); delete from box where id = 2",
        "alter table port owner to reader",
        "alter table port rename to quay",
        "drop table box",
    ] {
        let original = steps(&database, text);
        let printed = print_steps(&original, &compiled(&database)).unwrap();
        assert!(
            printed.is_ascii() && !printed.contains("harmless"),
            "{printed}"
        );
        assert_eq!(steps(&database, &printed), original, "{printed}");
        run(&mut database, OWNER, text).unwrap();
    }
}

#[test]
fn label_cannot_move_under_its_rows() {
    let mut database = freight("create type e as enum ('approved')");
    let mut steps = steps(&database, "alter type e add value 'void'");
    let Step::Definition(definition) = &mut steps[0] else {
        unreachable!()
    };
    let Some(Object::Enum(_, labels)) = &mut definition.changes[0].object else {
        unreachable!()
    };
    (labels[0].0, labels[1].0) = (labels[1].0.clone(), labels[0].0.clone());
    let command = commit(&database, Vec::new(), steps);
    assert_rejected(&mut database, OWNER, &command, "22023");
}

#[test]
fn rewrite_cannot_orphan_the_rows_of_another_owner() {
    let mut database = create(SchemaChanges::ByOwner, &[("writer", WRITER)]);
    let schema = format!(
        "{SCHEMA}; alter table port owner to writer; alter table box drop constraint box_port_fkey"
    );
    run(&mut database, OWNER, &schema).unwrap();
    let rows = rows(&build(&database, WRITER, "delete from port"));
    run(
        &mut database,
        OWNER,
        "alter table box add foreign key (port) references port not valid",
    )
    .unwrap();
    let command = commit(
        &database,
        Vec::new(),
        vec![Step::Definition(Definition {
            changes: Vec::new(),
            rows,
        })],
    );
    assert_rejected(&mut database, WRITER, &command, "23503");
}

#[test]
fn view_cannot_borrow_the_key_of_its_reader() {
    let schema = "create table deal (id int primary key, price int private to reader); grant all on deal to public; create view v as table deal";
    let mut database = freight(schema);
    run(
        &mut database,
        OWNER,
        "table v; alter view v owner to reader; table v; alter view v owner to writer",
    )
    .unwrap();
    assert_eq!(
        run(&mut database, OWNER, "table v")
            .unwrap_err()
            .state()
            .code(),
        "42501"
    );
}
