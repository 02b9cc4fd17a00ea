//! Benchmark that searches for the inputs with the most CPU time per compute unit, relative to a transfer.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_chain::{Application, Ledger, transaction_compute};
use pyralog_primitives::action::Action;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Address, Amount, GenesisHash};
use pyralog_tables::form::{Expression, Function, Node, Scalar, Type};
use pyralog_tables::{CompiledCatalog, ReaderSecret, SharedCommand, Step};
use pyralog_types::Datum;
use rustix::time::{ClockId, clock_gettime};

use super::database::{
    COMPUTE_MAX, Database, LEDGER_BYTES_MAX, Network, action, cell, define, encode_row,
};
use super::generate::{ALL_TYPES, Generator, Signature, parse};
use crate::fixtures::{certify, draft, key};

const RATIO_MAX: f64 = 4.0;

pub(super) fn cpu_seconds() -> f64 {
    std::time::Duration::try_from(clock_gettime(ClockId::ThreadCPUTime))
        .unwrap()
        .as_secs_f64()
}

/// Returns the nanoseconds per unit in the fastest of some runs, each of which returns its compute.
fn time_per_unit(run_count: usize, mut run: impl FnMut() -> u64) -> f64 {
    let times = (0..run_count).map(|_| {
        let (start, units) = (cpu_seconds(), run());
        (cpu_seconds() - start) * 1e9 / f64::from(u32::try_from(units).unwrap_or(u32::MAX))
    });
    times.fold(f64::MAX, f64::min)
}

/// Returns a long or repetitive value.
pub(super) fn large_value(
    random: &mut Generator,
    catalog: &CompiledCatalog,
    value_type: Type,
) -> Datum {
    let count = random.pick(&[1, 3, 10, 30, 120, 250, 1_000, 8_000]);
    let list = |item: &str| vec![item; count].join(",");
    let text = match value_type.scalar {
        _ if value_type.is_array => format!(
            "{{{}}}",
            list(random.pick(&["1", "NULL", "\"\"", "1e250", "1e-250"]))
        ),
        Scalar::Int4 => format!("{}{count}", random.pick(&["", "-"])),
        Scalar::Numeric(_) => format!(
            "{}e{}",
            "7".repeat(count.min(250)),
            random.pick(&[0, 0, -5, -125, -250, 125, 250])
        ),
        Scalar::Text | Scalar::Char(_) | Scalar::Bytea => {
            let part = random.pick(&[
                "a", "a", "A", " ", "0", "9", "é", "😀", "ab", "_", "%a", "\\a", "a?", "(a|a)*",
                ".*", "\\w", "[^b]", "\\y", "(", "(a*)*", "(){99}", "a{0,99}", "[ -😀]",
            ]);
            [
                random.pick(&["", "", "%", "1e", "1e-"]),
                &part.repeat(count),
                random.pick(&["", "b", "%"]),
            ]
            .concat()
        }
        Scalar::Jsonb => {
            let items = list(random.pick(&[
                "null",
                "[]",
                "{\"\":{}}",
                "1e250",
                "1",
                "\"\\u0001\\u0001\\u0001\"",
                "[[[[[[]]]]]]",
            ]));
            random.pick(&[format!("[{items}]"), format!("{{\"a\":[{items}]}}")])
        }
        _ => return random.value(catalog, value_type),
    };
    parse(catalog, value_type, &text)
}

/// Climbs to the worst operands of an operation.
fn search_operation(signature: &Signature, random: &mut Generator) -> (f64, String) {
    let types = Database::new(ALL_TYPES);
    let columns = signature
        .operands
        .iter()
        .enumerate()
        .map(|(index, operand)| {
            format!(
                "c{index} {}",
                types.catalog().column_type(*operand).unwrap()
            )
        });
    let database = Database::new(&format!(
        "{ALL_TYPES}; create table operands ({})",
        columns.collect::<Vec<_>>().join(", ")
    ));
    let (catalog, table) = (database.catalog(), database.id("operands"));
    let (mut worst, mut operands) = (0.0, vec![Datum::Null; signature.operands.len()]);
    let deadline = cpu_seconds()
        + if signature.operands == [Scalar::Text.into(); 2] {
            1.0
        } else {
            0.2
        };
    for _ in (0..300 * operands.len().pow(2)).take_while(|_| cpu_seconds() < deadline) {
        let mut row = operands.clone();
        for (value, value_type) in row.iter_mut().zip(&signature.operands) {
            match random.below(4) {
                0 => {}
                1 => *value = random.value(catalog, *value_type),
                _ => *value = large_value(random, catalog, *value_type),
            }
        }
        let mut nodes: Vec<_> = (0..)
            .take(row.len())
            .map(Node::Column)
            .chain([signature.node.clone(), Node::Call(Function::IsNull, 1)])
            .collect();
        if signature.is_regex() {
            nodes[1] = Node::Constant(signature.operands[1], cell(&row[1]));
        }
        // Decoding dominates a single call, and the operation dominates many.
        let count = random.pick(&[1, 40]);
        let expression = Expression(
            [
                vec![nodes; count].concat(),
                vec![Node::Call(Function::Greatest, count.try_into().unwrap())],
            ]
            .concat(),
        );
        let values = encode_row(&row);
        // An operation that fails ends its transaction, which has a cost too.
        let run = || {
            catalog
                .evaluate(table, &expression, &values, COMPUTE_MAX)
                .0
                .get()
                + transaction_compute([&action(Vec::new())]).get()
        };
        let time = if time_per_unit(1, run) > worst {
            time_per_unit(3, run)
        } else {
            0.0
        };
        if time > worst {
            (worst, operands) = (time, row);
        }
    }
    let texts = operands
        .iter()
        .map(ToString::to_string)
        .map(|text| format!("{text:.12} ({})", text.len()));
    (worst, format!("{:?}", texts.collect::<Vec<_>>()))
}

/// Measures a validator that executes a block, whose signatures it has verified before.
fn measure_block(network: &Network, transactions: Vec<Transaction>) -> f64 {
    let tip = network.ledger.info();
    let new_ledger = || Ledger::new(tip.clone(), network.store.clone(), LEDGER_BYTES_MAX);
    let mut ledger = new_ledger();
    let proposal = ledger
        .prepare_proposal(
            &tip.block,
            draft(&network.genesis, tip.block, tip.height),
            &mut transactions.into_iter(),
        )
        .unwrap();
    let certificate = certify(&network.genesis, proposal.block.header.height, proposal.id);
    let units = ledger
        .finalize_block(&proposal.id, certificate)
        .unwrap()
        .receipts
        .iter()
        .map(|receipt| receipt.compute_used.get())
        .sum();
    time_per_unit(7, || {
        new_ledger()
            .process_proposal(Arc::clone(&proposal.block), &|_| true)
            .map(|_| units)
            .unwrap()
    })
}

/// Measures a block with a command; a cheap one is repeated.
fn measure_command(network: &Network, command: &[u8]) -> f64 {
    let is_cheap = network.database.clone().apply(0, command).0.get() < 500_000;
    let (count, compute) = if is_cheap {
        (40, pyralog_primitives::Compute::new(1_000_000))
    } else {
        (1, COMPUTE_MAX)
    };
    measure_block(
        network,
        (0..count)
            .map(|offset| network.sign(action(command.to_vec()), offset, compute))
            .collect(),
    )
}

/// Returns names, schemas and statements that stress each kind of work besides expressions.
fn workloads() -> Vec<(&'static str, String, &'static str)> {
    let many = |template: &str, count: usize| {
        (0..count)
            .map(|number| template.replace('#', &number.to_string()))
            .collect::<String>()
    };
    let table = |columns: &str, rest: &str| {
        format!("create table t (id int primary key {columns}); {rest}")
    };
    let fill = "insert into t select generate_series(1, 2000)";
    let insert = "insert into t select generate_series(1, 30)";
    vec![
        ("insert", table("", ""), fill),
        ("delete", table("", fill), "delete from t"),
        ("drop", table("", fill), "drop table t"),
        (
            "validate",
            table("", fill),
            "alter table t add check (id > 0)",
        ),
        (
            "build index",
            table("", fill),
            "create unique index on t (id)",
        ),
        (
            "build foreign key",
            table("", fill),
            "alter table t add foreign key (id) references t",
        ),
        (
            "rewrite",
            table("", fill),
            "alter table t alter id type int8",
        ),
        ("columns", table(&many(", c# int", 1_500), ""), insert),
        (
            "indexes",
            table("", &many("create index on t (id);", 60)),
            insert,
        ),
        (
            "checks",
            table(&many(", check (id + id + id + id > -#)", 400), ""),
            insert,
        ),
        (
            "patterns",
            table(&many(", check (id::text ~* '^[\\w#]{1,40}$')", 40), ""),
            insert,
        ),
        (
            "referrers",
            table(&many(", c# int references t", 200), insert),
            "delete from t where id < 9",
        ),
        (
            "tables",
            table("", &many("create table t# (id int);", 60)),
            insert,
        ),
        (
            "roles",
            table("", &many("create role r#; grant owners to r#;", 40)),
            insert,
        ),
        (
            "labels",
            format!(
                "create type e as enum ({} 'z'); {}",
                many("'#',", 255),
                table(", a e[]", "")
            ),
            "insert into t values (1, array_fill('z'::e, '{4000}'))",
        ),
        (
            "long rows",
            table(", a text", ""),
            "insert into t select n, repeat('é', 30000) from generate_series(1, 4) n",
        ),
        (
            "documents",
            table(", a jsonb", ""),
            "insert into t select 1, jsonb_agg('[{}]'::jsonb) from generate_series(1, 4000)",
        ),
        (
            "numeric keys",
            table(", a numeric unique", ""),
            "insert into t select n, 1e240 / 7 + n from generate_series(1, 500) n",
        ),
    ]
}

#[test]
#[ignore = "make bench-tables"]
fn worst_inputs_cost_at_most_four_transfers_per_unit() {
    let network = Network::new(&super::fuzz::schema());
    let transfers = (0..2_000_u16).map(|number| {
        let to = Address::new(std::array::from_fn(|index| number.to_le_bytes()[index % 2]));
        let action = Action::Transfer {
            to,
            amount: Amount::new(1),
        };
        let compute = transaction_compute([&action]);
        network.sign(action, number.into(), compute)
    });
    let transfer = measure_block(&network, transfers.collect());
    let (database, mut worst) = (&network.database, BTreeMap::<String, (f64, String)>::new());
    let mut keep = |name: &str, time: f64, input: &str| {
        if worst.get(name).is_none_or(|known| known.0 < time) {
            worst.insert(name.to_owned(), (time, input.to_owned()));
        }
    };
    let advance = Step::Advance {
        sequence: database.id("child_id_seq"),
        first: 1,
        count: u16::MAX,
    };
    let publish = SharedCommand::PublishKey(
        ReaderSecret::derive(&key(1), GenesisHash::ZERO, "test").public_key(),
    );
    for (name, command) in [
        ("advance", database.commit(vec![advance])),
        (
            "empty steps",
            database.commit(vec![Step::Rows(Vec::new()); 50_000]),
        ),
        ("publish key", publish.encode()),
    ] {
        keep(name, measure_command(&network, &command), "");
    }
    for (name, schema, text) in workloads() {
        let network = Network::new(&schema);
        let steps = network.database.compile(text).unwrap();
        for (input, steps) in [
            (text, steps),
            ("load", Vec::new()),
            ("define", vec![define(Vec::new()); 200]),
        ] {
            keep(
                name,
                measure_command(&network, &network.database.commit(steps)),
                input,
            );
        }
    }
    let mut random = Generator::new(database);
    for _ in 0..300 {
        keep(
            "random commands",
            measure_command(&network, &random.command(database, 200_000)),
            "",
        );
    }
    for signature in random.signatures {
        let (time, input) = search_operation(signature, &mut random);
        keep(&format!("{:?}", signature.node), time, &input);
    }
    println!("a transfer takes {transfer:.2} ns per unit; worst multiples of that:");
    for (name, (time, input)) in &worst {
        println!("{:6.2}  {name:36}{input}", time / transfer);
    }
    assert!(
        worst
            .values()
            .all(|(time, _)| *time <= RATIO_MAX * transfer)
    );
}
