//! Random expressions and queries.
//!
//! ```text
//! make t P=sql T=queries F=generate_statements FLAGS=--run-ignored=only
//! ```
//!
//! writes them into `testdata/queries/random_*.txt`; then record the answers as `record.rs` says.
//! The same seed yields the same statements.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::record::folder;

const SIGNATURES: &str = include_str!("../../src/expression/signatures.txt");
const EXPRESSION_COUNT: usize = 14_000;
const QUERY_COUNT: usize = 9_000;

/// Small generator of random numbers.
struct Random(u64);

impl Random {
    fn next(&mut self, limit: usize) -> usize {
        // Constants of Knuth's MMIX.
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        usize::try_from((self.0 >> 33) % u64::try_from(limit).unwrap()).unwrap()
    }

    fn chance(&mut self, percent: usize) -> bool {
        self.next(100) < percent
    }

    fn pick<'a, T: ?Sized>(&mut self, items: &[&'a T]) -> &'a T {
        items[self.next(items.len())]
    }
}

/// Literals of each type.
const LITERALS: &[(&str, &[&str])] = &[
    ("bool", &["true", "false", "null"]),
    ("int2", &["0", "1", "-3", "7", "32767", "-32768"]),
    (
        "int4",
        &[
            "0",
            "1",
            "2",
            "-1",
            "3",
            "5",
            "10",
            "100",
            "2147483647",
            "-2147483648",
            "null",
        ],
    ),
    (
        "int8",
        &["0", "1", "-7", "12", "9223372036854775807", "5000000000"],
    ),
    ("float4", &["0", "1.5", "-2.25", "1e10", "NaN"]),
    (
        "float8",
        &[
            "0", "1", "-1", "0.5", "2.5", "3.14159", "-0.001", "1e300", "Infinity", "NaN",
        ],
    ),
    (
        "numeric",
        &[
            "0",
            "1",
            "-1.5",
            "2.50",
            "0.001",
            "12345.678",
            "99999999999999999999.5",
            "1e-20",
            "NaN",
            "10",
        ],
    ),
    (
        "text",
        &[
            "",
            "a",
            "abc",
            "Hello World",
            "a,b,,c",
            "é",
            "  x ",
            "12",
            "%b_",
            "a''b",
            "ABCabc",
            "null",
        ],
    ),
    ("varchar", &["v", "varchar text"]),
    ("bpchar", &["x ", "pad  "]),
    ("name", &["nam", "Table"]),
    ("bytea", &["\\x", "\\x00ff", "\\x616263", "abc"]),
    (
        "date",
        &[
            "2024-05-17",
            "2000-02-29",
            "1999-12-31",
            "0044-03-15 BC",
            "infinity",
        ],
    ),
    ("time", &["00:00", "12:34:56.789", "23:59:59.999999"]),
    (
        "timestamp",
        &[
            "2024-05-17 01:02:03.456",
            "1970-01-01",
            "2000-01-31 12:00",
            "-infinity",
            "0001-01-01 BC",
        ],
    ),
    (
        "timestamptz",
        &["2024-05-17 01:02:03+02", "1999-12-31 23:59:59Z", "infinity"],
    ),
    (
        "interval",
        &[
            "1 day",
            "-2 hours",
            "1 year 2 mons 3 days 04:05:06.7",
            "0",
            "40 days 30:00",
            "-1 mon +1 day",
        ],
    ),
    (
        "uuid",
        &[
            "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11",
            "00000000-0000-0000-0000-000000000000",
        ],
    ),
    (
        "jsonb",
        &[
            "{\"a\": 1, \"b\": [1, 2, {\"c\": null}]}",
            "[1, \"a\", null, true]",
            "\"x\"",
            "3.50",
            "null",
            "{}",
            "[]",
        ],
    ),
    (
        "json",
        &[
            "{\"a\": 1, \"b\" : [1,2]}",
            "[1, \"a\",null]",
            "\"x\"",
            "{}",
        ],
    ),
    (
        "_int4",
        &[
            "{}",
            "{1,2,3}",
            "{3,null,1}",
            "{{1,2},{3,4}}",
            "[0:1]={5,6}",
        ],
    ),
    ("_text", &["{}", "{a,b}", "{a,null,\"x y\"}", "{b}"]),
    ("_numeric", &["{1.5,2}"]),
    ("_float8", &["{0.5,1}"]),
];

/// Functions that the random expressions leave out, because they differ on purpose.
const EXCLUDED: &[&str] = &[
    "pg_",
    "has_",
    "regexp_",
    "to_reg",
    "acl",
    "obj_",
    "col_",
    "shobj",
    "current_",
    "session_",
    "getdatabase",
    "similar_to",
    "format_type",
    "to_number",
    "to_date",
    "to_timestamp",
    "nextval",
    "setval",
    "currval",
    "lastval",
    "version",
    "txid",
    "row_",
    "convert",
    "num_n",
    "normalize",
    "make_timestamptz",
    "xid",
    "width_bucket",
];

struct Function {
    name: String,
    arguments: Vec<String>,
    is_operator: bool,
}

/// Returns the immutable functions and operators by the type of their result.
fn functions() -> BTreeMap<String, Vec<Function>> {
    let mut functions: BTreeMap<String, Vec<Function>> = BTreeMap::new();
    for line in SIGNATURES
        .lines()
        .map(|line| line.trim_end_matches(" nullable"))
    {
        let Some((line, "i")) = line.rsplit_once(' ') else {
            continue;
        };
        let (kind, rest) = line.split_once(' ').unwrap();
        let (name, arguments, result) = match kind {
            "function" => {
                let (name, rest) = rest.split_once('(').unwrap();
                let (arguments, result) = rest.rsplit_once(") ").unwrap();
                (name, arguments, result)
            }
            "operator" => {
                let (name, rest) = rest.split_once(' ').unwrap();
                let (arguments, result) = rest.split_once(' ').unwrap();
                (name, arguments, result)
            }
            _ => continue,
        };
        let is_excluded = EXCLUDED.iter().any(|excluded| name.starts_with(excluded));
        let has_special =
            arguments.contains('=') || arguments.contains("variadic") || result.contains("setof");
        if is_excluded || has_special {
            continue;
        }
        let arguments = arguments
            .split(',')
            .filter_map(|argument| argument.split_whitespace().last());
        functions
            .entry(result.to_owned())
            .or_default()
            .push(Function {
                name: name.to_owned(),
                arguments: arguments.map(str::to_owned).collect(),
                is_operator: kind == "operator",
            });
    }
    functions
}

struct Expressions {
    random: Random,
    functions: BTreeMap<String, Vec<Function>>,
}

impl Expressions {
    fn literal(&mut self, sql_type: &str) -> String {
        let sql_type = match sql_type {
            "any" | "anyelement" | "anynonarray" | "anycompatible" | "anycompatiblenonarray" => {
                self.random.pick(&["int4", "text", "numeric", "date"])
            }
            "anyarray" | "anycompatiblearray" => self.random.pick(&["_int4", "_text"]),
            other => other,
        };
        let Some((_, literals)) = LITERALS.iter().find(|(known, _)| *known == sql_type) else {
            return "null".to_owned();
        };
        let literal = self.random.pick(literals);
        let is_number = matches!(sql_type, "int4" | "int8" | "numeric") && !literal.contains('N');
        match self.random.next(10) {
            0 => "null".to_owned(),
            1 | 2 => format!("'{literal}'"),
            3..6 if is_number && !literal.starts_with('-') => literal.to_owned(),
            _ if sql_type == "bool" => literal.to_owned(),
            _ if literal == "null" => format!("null::{sql_type}"),
            _ => format!("'{literal}'::{sql_type}"),
        }
    }

    fn expression(&mut self, sql_type: &str, depth: usize) -> String {
        if depth == 0 || self.random.chance(35) {
            return self.literal(sql_type);
        }
        // Sometimes another type, for the rules of conversion.
        let other = self
            .random
            .pick(&["int4", "text", "float8", "numeric", "date", "bool", "int8"]);
        let sql_type = if self.random.chance(6) {
            other
        } else {
            sql_type
        };
        match self.random.next(14) {
            0 => {
                let (condition, one) = (
                    self.expression("bool", depth - 1),
                    self.expression(sql_type, depth - 1),
                );
                return format!(
                    "case when {condition} then {one} else {} end",
                    self.literal(sql_type)
                );
            }
            1 => {
                return format!(
                    "coalesce({}, {})",
                    self.expression(sql_type, depth - 1),
                    self.literal(sql_type)
                );
            }
            2 => {
                let from = self.random.pick(&[
                    "text",
                    "int4",
                    "numeric",
                    "float8",
                    "timestamp",
                    "int8",
                    "bool",
                ]);
                return format!("({})::{sql_type}", self.expression(from, depth - 1));
            }
            3 if sql_type == "bool" => {
                let from = self.random.pick(&["int4", "text", "numeric", "date"]);
                let (one, two, three) = (
                    self.expression(from, depth - 1),
                    self.literal(from),
                    self.literal(from),
                );
                return match self.random.next(6) {
                    0 => format!("{one} between {two} and {three}"),
                    1 => format!("{one} in ({two}, {three})"),
                    2 => format!("{one} is distinct from {two}"),
                    3 => format!("({one}, {two}) < ({three}, {})", self.literal(from)),
                    4 => format!("{one} is null or not ({two} = {three})"),
                    _ => format!("{one} not in ({two}, {three}, null)"),
                };
            }
            4 => {
                return format!(
                    "greatest({}, {})",
                    self.expression(sql_type, depth - 1),
                    self.literal(sql_type)
                );
            }
            5 => {
                return format!(
                    "nullif({}, {})",
                    self.expression(sql_type, depth - 1),
                    self.literal(sql_type)
                );
            }
            _ => {}
        }
        let Some(count) = self.functions.get(sql_type).map(Vec::len) else {
            return self.literal(sql_type);
        };
        let chosen = self.random.next(count);
        let function = &self.functions[sql_type][chosen];
        let (name, is_operator) = (function.name.clone(), function.is_operator);
        let types = function.arguments.clone();
        let arguments: Vec<_> = types
            .iter()
            .map(|argument| self.expression(argument, depth - 1))
            .collect();
        match (is_operator, arguments.as_slice()) {
            (true, [one]) => format!("{name} ({one})"),
            (true, [one, two]) => format!("({one}) {name} ({two})"),
            _ if matches!(
                name.as_str(),
                "position" | "overlay" | "extract" | "overlaps" | "like" | "notlike"
            ) =>
            {
                format!("pg_catalog.\"{name}\"({})", arguments.join(", "))
            }
            _ => format!("{name}({})", arguments.join(", ")),
        }
    }
}

const SCHEMA: &str = "\
create table t (a int primary key, b int, c text, d numeric(6,2), e date);
create table u (a int, x int, c text, y float8, primary key (x, a));
create table v (k text primary key, a bigint, z bool);
create index t_b on t (b, c desc);
create index u_c on u (c);
create index v_a on v (a desc);";

/// Random queries over three tables.
struct Queries(Random);

/// Columns of a type of the relations in scope.
struct Columns(Vec<(String, char)>);

impl Queries {
    /// Returns rows for the tables.
    fn data(&mut self) -> String {
        let mut data = String::new();
        let texts = ["'a'", "'b'", "'bb'", "''", "'C'", "null"];
        for key in 0..14 {
            let b = ["0", "1", "2", "3", "null"][self.0.next(5)];
            let d = ["1.50", "2", "-3.25", "0", "null", "100"][self.0.next(6)];
            let e = ["'2024-01-01'", "'2024-02-29'", "'2023-12-31'", "null"][self.0.next(4)];
            writeln!(
                data,
                "insert into t values ({key}, {b}, {}, {d}, {e});",
                texts[self.0.next(6)]
            )
            .unwrap();
        }
        for key in 0..12 {
            let a = self.0.next(16);
            let y = ["0.5", "1", "-2", "null", "1e3"][self.0.next(5)];
            writeln!(
                data,
                "insert into u values ({a}, {key}, {}, {y});",
                texts[self.0.next(6)]
            )
            .unwrap();
        }
        for key in ["a", "b", "C", "dd", ""] {
            let a = ["1", "2", "3", "5000000000", "null"][self.0.next(5)];
            let z = ["true", "false", "null"][self.0.next(3)];
            writeln!(data, "insert into v values ('{key}', {a}, {z});").unwrap();
        }
        data.trim_end().to_owned()
    }

    fn table(&mut self, alias: &str) -> (String, Columns) {
        let (name, columns): (&str, &[(&str, char)]) = match self.0.next(5) {
            0 | 1 => (
                "t",
                &[("a", 'i'), ("b", 'i'), ("c", 's'), ("d", 'n'), ("e", 'd')],
            ),
            2 | 3 => ("u", &[("a", 'i'), ("x", 'i'), ("c", 's'), ("y", 'f')]),
            _ => ("v", &[("k", 's'), ("a", 'i'), ("z", 'b')]),
        };
        let columns = columns
            .iter()
            .map(|(column, kind)| (format!("{alias}.{column}"), *kind));
        (format!("{name} {alias}"), Columns(columns.collect()))
    }

    fn column(&mut self, columns: &Columns, kind: char) -> String {
        let fitting: Vec<_> = columns.0.iter().filter(|(_, own)| *own == kind).collect();
        if fitting.is_empty() || self.0.chance(12) {
            return match kind {
                'i' => ["0", "1", "2", "3", "7", "null::int"][self.0.next(6)].to_owned(),
                's' => ["'a'", "'b'", "'bb'", "''"][self.0.next(4)].to_owned(),
                'n' => ["1.5", "0", "-3.25"][self.0.next(3)].to_owned(),
                'f' => "0.5::float8".to_owned(),
                'd' => "'2024-01-01'::date".to_owned(),
                _ => ["true", "false", "null::bool"][self.0.next(3)].to_owned(),
            };
        }
        fitting[self.0.next(fitting.len())].0.clone()
    }

    fn value(&mut self, columns: &Columns, kind: char) -> String {
        let column = self.column(columns, kind);
        if self.0.chance(65) {
            return column;
        }
        let other = self.column(columns, kind);
        match kind {
            'i' => match self.0.next(5) {
                0 => format!("{column} + {other}"),
                1 => format!("{column} * 2"),
                2 => format!("coalesce({column}, -1)"),
                3 => format!("length({})", self.column(columns, 's')),
                _ => format!("{column} % 3"),
            },
            's' => match self.0.next(3) {
                0 => format!("{column} || {other}"),
                1 => format!("upper({column})"),
                _ => format!("coalesce({column}, 'none')"),
            },
            'n' => format!("round({column} / 3, 3)"),
            'f' => format!("{column} * 2"),
            'd' => format!("{column} + 1"),
            _ => self.condition(columns, 0),
        }
    }

    fn condition(&mut self, columns: &Columns, depth: usize) -> String {
        let kind = ['i', 'i', 'i', 's', 's', 'n', 'd', 'f'][self.0.next(8)];
        if depth > 0 {
            match self.0.next(9) {
                0 => {
                    return format!(
                        "({} and {})",
                        self.condition(columns, depth - 1),
                        self.condition(columns, depth - 1)
                    );
                }
                1 => {
                    return format!(
                        "({} or {})",
                        self.condition(columns, depth - 1),
                        self.condition(columns, depth - 1)
                    );
                }
                2 => return format!("not {}", self.condition(columns, 0)),
                3 => {
                    let (table, inner) = self.table("s");
                    let (outer, own) = (self.column(columns, kind), self.column(&inner, kind));
                    let rest = self.condition(&inner, 0);
                    return match self.0.next(4) {
                        0 => format!("exists (select 1 from {table} where {own} = {outer})"),
                        1 => format!("{outer} in (select {own} from {table} where {rest})"),
                        2 => format!("{outer} not in (select {own} from {table} where {rest})"),
                        _ => format!("{outer} >= all (select {own} from {table} where {rest})"),
                    };
                }
                _ => {}
            }
        }
        let (one, two) = (self.value(columns, kind), self.column(columns, kind));
        match self.0.next(12) {
            0 => format!("{one} is null"),
            1 => format!("{one} is not null"),
            2 => format!("{one} in ({two}, {})", self.column(columns, kind)),
            3 => format!("{one} between {two} and {}", self.column(columns, kind)),
            4 if kind == 's' => format!("{one} like '%b%'"),
            4 => format!("{one} is not distinct from {two}"),
            5 => format!("{one} <> {two}"),
            6 => format!("{one} < {two}"),
            7 => format!("{one} >= {two}"),
            _ => format!("{one} = {two}"),
        }
    }

    /// Returns a `FROM` with its columns.
    fn source(&mut self) -> (String, Columns) {
        let (mut from, mut columns) = self.table("p");
        for alias in ["q", "r"] {
            if self.0.chance(45) {
                break;
            }
            let (table, others) = if self.0.chance(20) {
                let (table, inner) = self.table("w");
                let (one, two) = (self.value(&inner, 'i'), self.value(&inner, 's'));
                let distinct = if self.0.chance(30) { "distinct " } else { "" };
                let query = format!(
                    "(select {distinct}{one} as m, {two} as n from {table} where {}) {alias}",
                    self.condition(&inner, 1)
                );
                (
                    query,
                    Columns(vec![
                        (format!("{alias}.m"), 'i'),
                        (format!("{alias}.n"), 's'),
                    ]),
                )
            } else {
                self.table(alias)
            };
            let kind = ['i', 'i', 's'][self.0.next(3)];
            let (one, two) = (self.column(&columns, kind), self.column(&others, kind));
            columns.0.extend(others.0);
            let mut condition = format!("{one} = {two}");
            if self.0.chance(25) {
                condition = format!("{condition} and {}", self.condition(&columns, 0));
            }
            if self.0.chance(8) {
                condition = self.condition(&columns, 0);
            }
            let join = [
                "join",
                "join",
                "left join",
                "left join",
                "right join",
                "full join",
            ][self.0.next(6)];
            if join == "full join" {
                condition = format!("{one} = {two}");
            }
            from = match self.0.next(8) {
                0 => format!("{from}, {table}"),
                1 => format!("{from} cross join {table}"),
                _ => format!("{from} {join} {table} on {condition}"),
            };
        }
        (from, columns)
    }

    fn select(&mut self, kinds: &[char]) -> String {
        let (from, columns) = self.source();
        let filter = if self.0.chance(60) {
            format!(" where {}", self.condition(&columns, 2))
        } else {
            String::new()
        };
        let distinct = if self.0.chance(12) { "distinct " } else { "" };
        if self.0.chance(30) {
            let key_kind = ['i', 's'][self.0.next(2)];
            let key = self.value(&columns, key_kind);
            let values = kinds.iter().map(|kind| {
                let value = self.value(&columns, *kind);
                match (kind, self.0.next(5)) {
                    ('i', 0) => "count(*)::int".to_owned(),
                    ('i', 1) => format!("count(distinct {value})::int"),
                    ('s', 0) => format!("string_agg({value}, ',' order by {value})"),
                    ('b', _) => format!("bool_or({value})"),
                    ('i' | 'n' | 'f', 2) => format!(
                        "sum({value})::{}",
                        match kind {
                            'i' => "int",
                            'n' => "numeric",
                            _ => "float8",
                        }
                    ),
                    (_, 3) => format!("max({value})"),
                    _ => format!("min({value})"),
                }
            });
            let values: Vec<_> = values.collect();
            let having = if self.0.chance(25) {
                " having count(*) > 1"
            } else {
                ""
            };
            return format!(
                "select {distinct}{} from {from}{filter} group by {key}{having}",
                values.join(", ")
            );
        }
        let values = kinds.iter().map(|kind| {
            let value = self.value(&columns, *kind);
            if *kind == 'i' && self.0.chance(8) {
                let order = columns
                    .0
                    .iter()
                    .map(|(column, _)| column.as_str())
                    .collect::<Vec<_>>()
                    .join(", ");
                let partition = self.column(&columns, 's');
                return match self.0.next(4) {
                    0 => format!("(rank() over (partition by {partition} order by {value}))::int"),
                    1 => format!("(sum({value}) over (partition by {partition}))::int"),
                    2 => format!("(count({value}) over (order by {value}))::int"),
                    _ => format!("(row_number() over (order by {order}))::int"),
                };
            }
            if *kind == 'i' && self.0.chance(8) {
                let (table, inner) = self.table("s");
                let outer = self.column(&columns, 'i');
                let own = self.column(&inner, 'i');
                return format!(
                    "(select max({own})::int from {table} where {} = {outer})",
                    self.column(&inner, 'i')
                );
            }
            value
        });
        let values: Vec<_> = values.collect();
        format!("select {distinct}{} from {from}{filter}", values.join(", "))
    }

    fn query(&mut self) -> String {
        let count = 1 + self.0.next(3);
        let kinds: Vec<char> = (0..count)
            .map(|_| ['i', 'i', 's', 'n', 'd', 'f', 'b'][self.0.next(7)])
            .collect();
        let mut query = self.select(&kinds);
        if self.0.chance(12) {
            let operator =
                ["union", "union all", "intersect", "except", "except all"][self.0.next(5)];
            query = format!("{query} {operator} {}", self.select(&kinds));
        }
        if self.0.chance(8) {
            let (one, two) = (self.select(&kinds), self.0.next(3));
            query = match two {
                0 => format!("with z as ({one}) select * from z"),
                1 => format!("with z as ({one}) select * from z union all select * from z"),
                _ => format!("select * from ({one}) z"),
            };
        }
        if self.0.chance(40) {
            // All columns, so that equal rows are the same.
            let keys = (1..=count).map(|key| {
                let order = ["", "", " desc", " nulls first", " desc nulls last"][self.0.next(5)];
                format!("{key}{order}")
            });
            query = format!("{query} order by {}", keys.collect::<Vec<_>>().join(", "));
            if self.0.chance(40) {
                write!(query, " limit {}", self.0.next(6)).unwrap();
            }
            if self.0.chance(15) {
                write!(query, " offset {}", self.0.next(4)).unwrap();
            }
        }
        query
    }
}

#[test]
#[ignore = "writes new statements"]
fn generate_statements() {
    let mut expressions = Expressions {
        random: Random(1),
        functions: functions(),
    };
    let types: Vec<String> = LITERALS
        .iter()
        .map(|(sql_type, _)| (*sql_type).to_owned())
        .collect();
    let mut content = format!("{SCHEMA}\n\n");
    for index in 0..EXPRESSION_COUNT {
        let depth = 1 + expressions.random.next(2);
        let expression = expressions.expression(&types[index % types.len()], depth);
        writeln!(content, "select {expression}").unwrap();
    }
    std::fs::write(folder().join("random_expressions.txt"), content).unwrap();
    for file in 0..3 {
        let mut queries = Queries(Random(file + 10));
        let mut content = format!("{SCHEMA}\n{}\n\n", queries.data());
        for _ in 0..QUERY_COUNT / 3 {
            writeln!(content, "{}", queries.query()).unwrap();
        }
        std::fs::write(folder().join(format!("random_queries_{file}.txt")), content).unwrap();
    }
}
