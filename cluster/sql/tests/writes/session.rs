//! Parameters, locks, `COPY` and limits, on which sessions rely.

use pyralog_fixtures::session_database::SessionDatabase;
use pyralog_sql::query::Limits;
use pyralog_sql::{
    LockStrength, SqlType, StatementKind, execute, insert_rows, parse_statements, prepare_statement,
};
use pyralog_types::Datum;
use pyralog_types::command::TableId;

fn database(statements: &[&str]) -> SessionDatabase {
    let mut database = SessionDatabase::new();
    for statement in statements {
        database.execute(statement).unwrap();
    }
    database
}

#[test]
fn parameters_get_the_types_of_columns() {
    let mut database = database(&["create table t (id int primary key, a text, n numeric(5,1))"]);
    let types = |database: &mut SessionDatabase, text: &str| {
        let syntax = parse_statements(text).unwrap().remove(0);
        database
            .with_environment(|environment, _| prepare_statement(&syntax, &[], environment))
            .map(|prepared| prepared.parameters().to_vec())
    };
    let insert = "insert into t values ($1, $2, $3) on conflict (id) do update set a = $4";
    let expected = [
        SqlType::Int4,
        SqlType::Text,
        SqlType::Numeric,
        SqlType::Text,
    ];
    assert_eq!(types(&mut database, insert).unwrap(), expected);
    let update = "update t set a = $1 where id = $2 returning $3::date";
    let expected = [SqlType::Text, SqlType::Int4, SqlType::Date];
    assert_eq!(types(&mut database, update).unwrap(), expected);
    let error = types(&mut database, "delete from t returning $2");
    assert_eq!(error.unwrap_err().state().code(), "42P18");
}

#[test]
fn locks_name_rows_with_their_strength() {
    let mut database = database(&[
        "create table p (id int primary key)",
        "create table t (id int primary key, a int unique, p int references p)",
        "insert into p values (1)",
        "insert into t values (1, 1, 1), (2, 2, 1)",
    ]);
    let mut strengths = |text: &str| {
        database.execute("begin").unwrap();
        database.execute(text).unwrap();
        let writes = database.writes();
        let rows = writes.locks().iter();
        let strengths: Vec<_> = rows.map(|(_, lock)| lock.strength).collect();
        database.execute("rollback").unwrap();
        strengths
    };
    assert_eq!(
        strengths("update t set p = null where id = 1"),
        [LockStrength::NoKeyUpdate]
    );
    // The row, its new index entry, and the row that it refers to.
    assert_eq!(
        strengths("insert into t values (3, 3, 1)"),
        [
            LockStrength::KeyShare,
            LockStrength::Update,
            LockStrength::Update
        ]
    );
    assert_eq!(
        strengths("delete from t where id = 1"),
        [LockStrength::Update]
    );
}

#[test]
fn copy_inserts_rows_that_the_session_reads() {
    let mut database = database(&["create table t (id int primary key, a text default 'x')"]);
    let syntax = parse_statements("copy t (id) from stdin with (format csv)").unwrap();
    let copied = database.with_environment(|environment, writes| {
        let prepared = prepare_statement(&syntax[0], &[], environment)?;
        assert!(matches!(prepared.kind(), StatementKind::CopyIn(_)));
        assert_eq!(prepared.columns().unwrap()[0].sql_type, SqlType::Int4);
        let rows = (1..=3).map(|id| vec![Datum::Int4(id)]).collect();
        insert_rows(&prepared, rows, Limits::default(), environment, writes)?;
        let rows = vec![vec![Datum::Int4(1)]];
        insert_rows(&prepared, rows, Limits::default(), environment, writes)
    });
    assert_eq!(copied.unwrap_err().state().code(), "23505");
    let answer = database.execute("select count(*), min(a) from t").unwrap();
    assert_eq!(answer.rows, [[Some("3".to_owned()), Some("x".to_owned())]]);
}

#[test]
fn large_transactions_end_with_an_error() {
    let mut database = database(&["create table t (a text)"]);
    let syntax =
        parse_statements("insert into t select repeat('x', 1000000) from generate_series(1, 100)");
    let syntax = syntax.unwrap();
    let result = database.with_environment(|environment, writes| {
        let prepared = prepare_statement(&syntax[0], &[], environment)?;
        execute(
            &prepared,
            Vec::new(),
            Limits::default(),
            environment,
            writes,
        )
    });
    assert_eq!(result.unwrap_err().state().code(), "54000");
    assert!(database.writes().is_empty());
}

#[test]
fn ddl_visits_each_row_of_a_table_larger_than_the_memory_limit() {
    let mut database = database(&[
        "create table t (id int primary key, a int, b text)",
        "insert into t select i, i, repeat('x', 1000) from generate_series(1, 4100) i",
    ]);
    let limits = Limits {
        memory_bytes: 2 << 20,
        ..Limits::default()
    };
    // Returns the numbers of changed rows of the table, and of changed index entries.
    let mut run = |text: &str| {
        database.execute("begin").unwrap();
        let result = parse_statements(text)
            .unwrap()
            .iter()
            .try_for_each(|syntax| {
                database.with_environment(|environment, writes| {
                    let prepared = prepare_statement(syntax, &[], environment)?;
                    execute(&prepared, Vec::new(), limits.clone(), environment, writes).map(|_| ())
                })
            });
        let parts = database.writes().to_parts().unwrap();
        database.execute("rollback").unwrap();
        result.map_err(|error| error.state().code().to_owned())?;
        let rows = parts
            .writes
            .iter()
            .filter(|write| write.key.table() >= TableId::FIRST_USER);
        Ok((rows.count(), parts.index_writes.len()))
    };
    let error = |code: &str| Err(code.to_owned());
    assert_eq!(run("select * from t order by a"), error("53400"));
    assert_eq!(run("create unique index on t (a)"), Ok((0, 4100)));
    assert_eq!(run("alter table t add check (a > 0)"), Ok((0, 0)));
    assert_eq!(run("truncate t"), Ok((4100, 0)));
    // Table and batch boundaries.
    for a in [1, 1024, 1025, 4100] {
        let check = format!("alter table t add check (a <> {a})");
        assert_eq!(run(&check), error("23514"), "{a}");
    }
    let after_own_changes = "
        update t set a = -a where id between 1020 and 1030;
        delete from t where id between 2050 and 2059;
        insert into t values (5000, 5000, '');
        create unique index on t (a)";
    assert_eq!(run(after_own_changes), Ok((22, 4091)));
}
