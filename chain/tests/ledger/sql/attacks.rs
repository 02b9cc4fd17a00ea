//! Commands that try to crash validators or to stall the chain. `Database::apply` checks their memory.

use pyralog_chain::ActionError;
use pyralog_tables::Step;
use pyralog_tables::form::{Change, Expression, Function, Node, Object, Part, Type};

use super::database::{Network, check, define};

const LONG_ROW: &str = "create table t (id int primary key, x text, y text); insert into t values (1, repeat('a', 20000) || 'b', repeat('a', 40000))";

/// Queries that overflow the stack of a parser, take 4 GB, and run for hours.
fn hostile_queries() -> [String; 3] {
    [
        format!("SELECT 1{}", format!("{}+a.from", "+1".repeat(190)).repeat(160)),
        format!("WITH q AS MATERIALIZED (SELECT repeat(chr(97), 1000000) x) SELECT cardinality(ARRAY[{}x]) FROM q", "upper(x), ".repeat(4_000)),
        "WITH q AS MATERIALIZED (SELECT (repeat('a', 500000) || 'b')::bytea x, repeat('a', 1000000)::bytea y)
            SELECT sum(position(x IN y)) FROM q, generate_series(1, 50000)".to_owned(),
    ]
}

fn with_view(query: &str) -> Network {
    let mut network =
        Network::new("create table t (id int); insert into t values (1); create sequence s");
    let mut steps = network
        .database
        .compile("create view v as select 1")
        .unwrap();
    let [Step::Definition(definition)] = &mut steps[..] else {
        unreachable!()
    };
    let Some(Object::View(_, view)) = &mut definition.changes[0].object else {
        unreachable!()
    };
    query.clone_into(&mut view.query);
    network.commit(steps).unwrap();
    network
}

#[test]
fn text_of_a_statement_is_no_command() {
    let mut network = Network::new(LONG_ROW);
    for query in hostile_queries() {
        for version in [&[][..], &[1]] {
            let definition = (
                format!("CREATE TABLE u AS {query}"),
                10_u32,
                vec!["public"],
                "UTC",
            );
            let command = [
                version,
                &borsh::to_vec(&([0_u8; 2], vec![definition])).unwrap(),
            ]
            .concat();
            assert_eq!(network.send(command), Err(ActionError::InvalidSqlCommand));
        }
    }
}

#[test]
fn hostile_view_fails_only_its_readers() {
    let [deep, wide, slow] = hostile_queries();
    let others = [
        "not sql",
        "",
        "select * from v",
        "select 1; select 2",
        "delete from t returning id",
        "with d as (delete from t returning id) table d",
        "select id from t for update",
        "select nextval('s')",
        "select set_config('role', 'owners', false)",
        "select publish_key()",
    ];
    for query in others.into_iter().chain([&*deep, &wide, &slow]) {
        let mut network = with_view(query);
        assert!(
            query == slow || network.database.query("table v").is_err(),
            "{query:.60}"
        );
        for text in [
            "alter table t add note text",
            "insert into t values (2)",
            "drop view v",
        ] {
            network
                .commit(
                    network
                        .database
                        .compile(text)
                        .unwrap_or_else(|error| panic!("{query:.60}: {text}: {error}")),
                )
                .unwrap();
        }
    }
}

#[test]
fn columns_cannot_swap_their_names() {
    let mut network = Network::new(LONG_ROW);
    let (catalog, table) = (network.database.catalog(), network.database.id("t"));
    let swap = [1, 2].map(|position| {
        Change::put(
            table,
            Part::Column(3 - position),
            Object::Column(catalog.column(table, position).unwrap().clone()),
        )
    });
    assert_eq!(
        network.commit(vec![define(swap.into())]),
        Err(ActionError::InvalidSqlCommand)
    );
}

#[test]
fn deep_wide_and_slow_expressions_end_within_their_limits() {
    use ActionError::{ComputeExceeded, SqlLimitExceeded};
    let mut network = Network::new(LONG_ROW);
    let repeat = |nodes: &[Node], count| vec![nodes.to_vec(); count].concat();
    let (x, y, call) = (Node::Column(1), Node::Column(2), Node::Call);
    let deep = |count| {
        [
            vec![Node::Constant(Type::BOOL, None)],
            repeat(&[call(Function::Not, 1)], count),
        ]
        .concat()
    };
    let wide = |nodes: &[Node], count: u16| {
        [
            repeat(nodes, count.into()),
            vec![call(Function::Greatest, count)],
        ]
        .concat()
    };
    for (mut nodes, expected) in [
        (deep(60_000), SqlLimitExceeded),
        (deep(64), SqlLimitExceeded),
        (
            wide(&[y.clone(), call(Function::Upper, 1)], 4_000),
            SqlLimitExceeded,
        ),
        (
            wide(&[y.clone(), call(Function::Upper, 1)], 500),
            ComputeExceeded,
        ),
        (
            wide(&[y.clone(), x.clone(), call(Function::Position, 2)], 300),
            ComputeExceeded,
        ),
        (vec![y.clone(), x, call(Function::Like, 2)], ComputeExceeded),
        (
            [
                repeat(&[y], 60),
                repeat(&[call(Function::Concatenate, 2)], 59),
            ]
            .concat(),
            SqlLimitExceeded,
        ),
    ] {
        nodes.push(call(Function::IsNull, 1));
        let change = check(
            network.database.catalog().next_id(),
            network.database.id("t"),
            Expression(nodes),
        );
        assert_eq!(network.commit(vec![define(vec![change])]), Err(expected));
    }
}
