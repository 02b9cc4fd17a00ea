//! Random sessions over tables with many types: queries of all kinds between writes, definitions
//! and transactions.
//!
//! `generate.rs` is about constraints; here they are rare, so that most statements succeed.

#![expect(
    clippy::format_push_string,
    clippy::format_collect,
    reason = "statements are short"
)]

mod expression;
mod query;
mod write;

use pyralog_fixtures::session_database::Mode;

use crate::random::Random;
use crate::sessions::Sessions;
use expression::{Scope, kinds, literal, type_name};

const STATEMENT_COUNT: usize = 150;

const MIXED: Sessions = Sessions {
    file: "mixed.txt",
    count: 350,
    mode: Mode::Local,
    statements: session,
    exceptions: &[],
};

/// Returns the statements of a session.
fn session(seed: u64) -> Vec<String> {
    let mut mixed = Mixed {
        random: Random::new(seed + 1_000_000),
        tables: Vec::new(),
        alias_count: 0,
        column_count: 0,
        is_in_block: false,
    };
    mixed.session()
}

/// Table as the generator remembers it. Its first columns are `id`, the key, and `up`, which refers
/// to the table before.
struct Table {
    name: String,
    columns: Scope,
}

struct Mixed {
    random: Random,
    tables: Vec<Table>,
    alias_count: usize,
    column_count: usize,
    is_in_block: bool,
}

impl Mixed {
    fn session(&mut self) -> Vec<String> {
        let mut statements = vec!["create type mood as enum ('sad', 'ok', 'happy')".to_owned()];
        for number in 0..3 {
            statements.push(self.create_table(number));
            statements.push(self.first_rows(number));
        }
        while statements.len() < STATEMENT_COUNT {
            self.alias_count = 0;
            let next = if self.random.chance(70) {
                self.query()
            } else {
                self.change()
            };
            statements.push(next);
        }
        if self.is_in_block {
            statements.push("commit".to_owned());
        }
        let tables = self.tables.iter();
        statements.extend(tables.map(|table| format!("select * from {}", table.name)));
        statements
    }

    /// Returns a name for a column, and adds it to a table.
    fn new_column(&mut self, table: usize, letter: char) -> String {
        self.column_count += 1;
        let name = format!("{letter}{}", self.column_count);
        self.tables[table].columns.push((name.clone(), letter));
        name
    }

    fn create_table(&mut self, number: usize) -> String {
        let name = format!("t{number}");
        let mut items = vec!["id int primary key".to_owned()];
        let mut up = "up int".to_owned();
        if number > 0 {
            up += &format!(" references t{}", number - 1);
            up += self
                .random
                .pick(&["", " on delete cascade", " on delete set null"]);
            up += self
                .random
                .pick(&["", "", " deferrable initially deferred"]);
        }
        items.push(up);
        let columns = vec![("id".to_owned(), 'i'), ("up".to_owned(), 'i')];
        self.tables.push(Table {
            name: name.clone(),
            columns,
        });
        let letters: Vec<_> = kinds()
            .into_iter()
            .filter(|_| self.random.chance(65))
            .collect();
        for letter in letters {
            let name = self.new_column(number, letter);
            let mut item = format!("{name} {}", type_name(letter));
            if self.random.chance(15) {
                item += &format!(" default {}", literal(&mut self.random, letter));
            }
            items.push(item);
        }
        if self.random.chance(30) {
            self.column_count += 1;
            items.push(format!(
                "g{} int generated always as (id * 2 + up) stored",
                self.column_count
            ));
        }
        format!("create table {name} ({})", items.join(", "))
    }

    fn first_rows(&mut self, number: usize) -> String {
        let columns = self.tables[number].columns.clone();
        let names = columns.iter().map(|(name, _)| name.as_str());
        let names = names.collect::<Vec<_>>().join(", ");
        let rows = (1..=7).map(|id| {
            let up = ["null", "1", "2", "3", "5"][self.random.next(5)];
            let mut values = vec![format!("{id}"), up.to_owned()];
            for (_, letter) in &columns[2..] {
                let value = if self.random.chance(15) {
                    "null".to_owned()
                } else {
                    literal(&mut self.random, *letter)
                };
                values.push(value);
            }
            format!("({})", values.join(", "))
        });
        let rows = rows.collect::<Vec<_>>().join(", ");
        format!("insert into t{number} ({names}) values {rows}")
    }
}

#[test]
fn mixed_statements_have_the_effects_of_postgresql() {
    MIXED.check();
}

#[test]
fn mixed_statements_have_the_same_effects_in_a_shared_database() {
    Sessions {
        mode: Mode::Shared,
        ..MIXED
    }
    .check();
}

#[test]
#[ignore = "asks a PostgreSQL server"]
fn record_mixed_statements() {
    MIXED.record();
}

#[test]
#[ignore = "asks a PostgreSQL server"]
fn explain_mixed_statements() {
    MIXED.explain();
}
