//! Random sessions: tables with constraints, and statements that respect or violate them.

use std::fmt::Write as _;

use pyralog_fixtures::session_database::Mode;

use crate::random::Random;
use crate::sessions::Sessions;

const STATEMENT_COUNT: usize = 60;

const CONSTRAINTS: Sessions = Sessions {
    file: "random.txt",
    count: 500,
    mode: Mode::Local,
    statements: |seed| Generator::new(seed).session(),
    exceptions: &[
        (
            92,
            59,
            "a new type makes an index younger, so its duplicates are found later",
        ),
        (191, 31, "the NULL in a check has kept its type"),
        (337, 39, "the NULL in a check has kept its type"),
        (396, 23, "the NULL in a check has kept its type"),
    ],
};

/// Types with some of their values.
const TYPES: &[(&str, &[&str])] = &[
    ("int", &["1", "2", "3", "4", "5", "null"]),
    ("bigint", &["1", "2", "3", "4", "9000000000"]),
    ("text", &["'a'", "'b'", "'c'", "''", "null"]),
    ("varchar(3)", &["'a'", "'b'", "'abc'", "'abcd'", "null"]),
    (
        "numeric(4,1)",
        &["1", "2.5", "3.14159", "999.9", "1000", "null"],
    ),
    ("boolean", &["true", "false", "null"]),
    ("date", &["'2024-01-01'", "'2024-02-29'", "null"]),
    ("smallint", &["1", "2", "3", "70000"]),
];

/// Table as the generator remembers it. It may be wrong, as after a rollback.
struct Table {
    name: String,
    /// Names with the numbers of their types. The first column is the key.
    columns: Vec<(String, usize)>,
}

struct Generator {
    random: Random,
    tables: Vec<Table>,
    next_name: usize,
    is_in_block: bool,
}

impl Generator {
    fn new(seed: u64) -> Self {
        Self {
            random: Random::new(seed),
            tables: Vec::new(),
            next_name: 0,
            is_in_block: false,
        }
    }

    fn name(&mut self, prefix: &str) -> String {
        self.next_name += 1;
        format!("{prefix}{}", self.next_name)
    }

    /// Returns the statements of a session.
    fn session(&mut self) -> Vec<String> {
        let mut statements = vec![
            self.create_table(),
            self.create_table(),
            self.create_table(),
        ];
        while statements.len() < STATEMENT_COUNT {
            let next = self.statement();
            statements.push(next);
        }
        if self.is_in_block {
            statements.push("commit".to_owned());
        }
        for table in &self.tables {
            statements.push(format!("select * from {}", table.name));
        }
        statements
    }

    fn statement(&mut self) -> String {
        match self.random.next(100) {
            0..40 => self.insert(),
            40..62 => self.update(),
            62..74 => self.delete(),
            74..84 => self.alter(),
            84..88 => self.create_index(),
            88..93 => self.transaction(),
            93..95 => {
                let table = self.table();
                let cascade = self.random.pick(&["", " cascade"]);
                format!("truncate {}{cascade}", self.tables[table].name)
            }
            95..96 => self.create_table(),
            96..97 => {
                let table = self.table();
                format!("drop table {}", self.tables[table].name)
            }
            _ => {
                let table = self.table();
                format!("select * from {}", self.tables[table].name)
            }
        }
    }

    fn table(&mut self) -> usize {
        self.random.next(self.tables.len())
    }

    fn value(&mut self, column_type: usize) -> String {
        if self.random.chance(2) {
            return "default".to_owned();
        }
        self.random.pick(TYPES[column_type].1).to_owned()
    }

    /// Returns a value without `DEFAULT`.
    fn literal(&mut self, column_type: usize) -> String {
        self.random.pick(TYPES[column_type].1).to_owned()
    }

    fn create_table(&mut self) -> String {
        let name = self.name("t");
        let count = 2 + self.random.next(4);
        let mut columns = vec![(self.name("k"), self.random.next(2))];
        let mut items = Vec::new();
        let key = match self.random.next(10) {
            0 => "",
            1 => " unique",
            2 => " primary key deferrable",
            _ => " primary key",
        };
        items.push(format!("{} {}{key}", columns[0].0, TYPES[columns[0].1].0));
        for _ in 0..count {
            let column_type = self.random.next(TYPES.len());
            let column = self.name("c");
            let mut item = format!("{column} {}", TYPES[column_type].0);
            if self.random.chance(15) {
                item += " not null";
            }
            if self.random.chance(20) {
                write!(item, " default {}", self.literal(column_type)).unwrap();
            }
            if self.random.chance(20) {
                item += self.random.pick(&[
                    " unique",
                    " unique",
                    " unique deferrable",
                    " unique nulls not distinct",
                ]);
            }
            if self.random.chance(15) {
                write!(item, " check ({column} <> {})", self.literal(column_type)).unwrap();
            }
            if self.random.chance(30) && column_type < 2 && !self.tables.is_empty() {
                let parent = self.table();
                write!(item, " references {}", self.tables[parent].name).unwrap();
                if self.random.chance(50) {
                    let action =
                        self.random
                            .pick(&["cascade", "set null", "restrict", "set default"]);
                    write!(item, " on delete {action}").unwrap();
                }
                if self.random.chance(50) {
                    let action =
                        self.random
                            .pick(&["cascade", "set null", "restrict", "no action"]);
                    write!(item, " on update {action}").unwrap();
                }
                item +=
                    self.random
                        .pick(&["", "", " deferrable", " deferrable initially deferred"]);
            }
            columns.push((column, column_type));
            items.push(item);
        }
        if self.random.chance(20) {
            items.push(format!("unique ({}, {})", columns[1].0, columns[2].0));
        }
        let statement = format!("create table {name} ({})", items.join(", "));
        self.tables.push(Table { name, columns });
        statement
    }

    fn insert(&mut self) -> String {
        let table = self.table();
        let columns = self.tables[table].columns.clone();
        let name = self.tables[table].name.clone();
        let count = if self.random.chance(80) {
            columns.len()
        } else {
            1 + self.random.next(columns.len())
        };
        let names: Vec<_> = columns[..count]
            .iter()
            .map(|(name, _)| name.as_str())
            .collect();
        let mut statement = format!("insert into {name} ({}) ", names.join(", "));
        let row_count = 1 + self.random.next(3);
        let rows = (0..row_count).map(|_| {
            let mut values = vec![(1 + self.random.next(12)).to_string()];
            for (_, column_type) in &columns[1..count] {
                values.push(self.value(*column_type));
            }
            format!("({})", values.join(", "))
        });
        write!(statement, "values {}", rows.collect::<Vec<_>>().join(", ")).unwrap();
        match self.random.next(10) {
            0 => statement += " on conflict do nothing",
            1 => write!(statement, " on conflict ({}) do nothing", names[0]).unwrap(),
            2 if count > 1 => {
                let column = names[1 + self.random.next(count - 1)];
                let key = names[0];
                write!(
                    statement,
                    " on conflict ({key}) do update set {column} = excluded.{column}"
                )
                .unwrap();
            }
            _ => {}
        }
        if self.random.chance(20) {
            statement += " returning *";
        }
        statement
    }

    /// Returns a condition on the key or another column.
    fn condition(&mut self, table: usize) -> String {
        let column = if self.random.chance(70) {
            0
        } else {
            self.random.next(self.tables[table].columns.len())
        };
        let (name, column_type) = self.tables[table].columns[column].clone();
        match self.random.next(8) {
            0 => format!("{name} > {}", self.literal(column_type)),
            1 => format!("{name} is null"),
            _ => format!("{name} = {}", self.literal(column_type)),
        }
    }

    fn update(&mut self) -> String {
        let table = self.table();
        let name = self.tables[table].name.clone();
        let columns = self.tables[table].columns.clone();
        let (column, column_type) = columns[self.random.next(columns.len())].clone();
        let value = match self.random.next(10) {
            0 if column_type < 2 => format!("{column} + 100"),
            1 if column_type < 2 => format!("-{column}"),
            _ => self.value(column_type),
        };
        let condition = self.condition(table);
        let mut statement = format!("update {name} set {column} = {value} where {condition}");
        if self.random.chance(20) {
            statement += " returning *";
        }
        statement
    }

    fn delete(&mut self) -> String {
        let table = self.table();
        let condition = self.condition(table);
        format!("delete from {} where {condition}", self.tables[table].name)
    }

    fn alter(&mut self) -> String {
        let table = self.table();
        let name = self.tables[table].name.clone();
        let position = self.random.next(self.tables[table].columns.len());
        let (column, column_type) = self.tables[table].columns[position].clone();
        let change = match self.random.next(14) {
            0 => {
                let (new, new_type) = (self.name("c"), self.random.next(TYPES.len()));
                let default = self.literal(new_type);
                self.tables[table].columns.push((new.clone(), new_type));
                let rule = self.random.pick(&["", " not null", " unique"]);
                format!("add {new} {} default {default}{rule}", TYPES[new_type].0)
            }
            1 if position > 0 => {
                self.tables[table].columns.remove(position);
                let cascade = self.random.pick(&["", " cascade"]);
                format!("drop {column}{cascade}")
            }
            2 => format!("alter {column} set not null"),
            3 => format!("alter {column} drop not null"),
            4 => format!("alter {column} set default {}", self.literal(column_type)),
            5 => format!("add unique ({column})"),
            6 => format!("add check ({column} <> {})", self.literal(column_type)),
            7 if column_type < 2 => {
                let parent = self.table();
                let parent = &self.tables[parent];
                format!(
                    "add foreign key ({column}) references {} ({})",
                    parent.name, parent.columns[0].0
                )
            }
            8 => format!("drop constraint {name}_pkey"),
            9 => format!("add primary key ({column})"),
            10 => {
                let new = self.name("c");
                self.tables[table].columns[position].0.clone_from(&new);
                format!("rename {column} to {new}")
            }
            11 if column_type == 0 => {
                self.tables[table].columns[position].1 = 1;
                format!("alter {column} type bigint")
            }
            12 => {
                self.tables[table].columns[position].1 = 2;
                format!("alter {column} type text")
            }
            _ => format!("drop constraint if exists {name}_{column}_key"),
        };
        format!("alter table {name} {change}")
    }

    fn create_index(&mut self) -> String {
        let table = self.table();
        let Table { name, columns } = &self.tables[table];
        let (name, columns) = (name.clone(), columns.clone());
        let unique = self.random.pick(&["", "unique "]);
        let (column, column_type) = columns[self.random.next(columns.len())].clone();
        let other = columns[self.random.next(columns.len())].0.clone();
        match self.random.next(4) {
            0 => format!("create {unique}index on {name} ({column} desc, {other})"),
            1 => {
                let value = self.literal(column_type);
                format!("create {unique}index on {name} ({other}) where {column} = {value}")
            }
            2 => format!("create {unique}index on {name} (({column} is null), {other})"),
            _ => format!("create {unique}index on {name} ({column})"),
        }
    }

    fn transaction(&mut self) -> String {
        if !self.is_in_block {
            self.is_in_block = true;
            return "begin".to_owned();
        }
        match self.random.next(6) {
            0 => "savepoint s".to_owned(),
            1 => "rollback to s".to_owned(),
            2 => "set constraints all immediate".to_owned(),
            3 => "set constraints all deferred".to_owned(),
            _ => {
                self.is_in_block = false;
                self.random
                    .pick(&["commit", "commit", "rollback"])
                    .to_owned()
            }
        }
    }
}

#[test]
fn random_statements_have_the_effects_of_postgresql() {
    CONSTRAINTS.check();
}

#[test]
fn random_statements_have_the_same_effects_in_a_shared_database() {
    let deferred = (
        315,
        60,
        "deferred constraints must hold before each definition",
    );
    let casts = [(70, 15), (164, 43), (354, 39), (370, 33), (374, 51)]
        .map(|(seed, position)| (seed, position, "a compiled cast also accepts the new type"));
    let mut exceptions = [CONSTRAINTS.exceptions, &[deferred], &casts].concat();
    // With its compiled check, this session has PostgreSQL's answers.
    exceptions.retain(|known| known.0 != 191);
    Sessions {
        mode: Mode::Shared,
        exceptions: exceptions.leak(),
        ..CONSTRAINTS
    }
    .check();
}

#[test]
#[ignore = "asks a PostgreSQL server"]
fn record_random_statements() {
    CONSTRAINTS.record();
}

#[test]
#[ignore = "asks a PostgreSQL server"]
fn explain_random_statements() {
    CONSTRAINTS.explain();
}
