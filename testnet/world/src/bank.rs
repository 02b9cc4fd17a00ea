//! Clients that move money in a shared database, and the invariants of its tables.
//!
//! A client reads from a random node, which may be behind, and has one transaction in flight. Each transaction
//! inserts an entry, so the tables show which ones took effect, and how often.

use std::collections::{BTreeMap, BTreeSet};

use pyralog_genesis::Genesis;
use pyralog_primitives::action::{Action, Name, SqlCommand};
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Address, TransactionId};
use pyralog_seeds::Rng;
use pyralog_sql::shared::MemoryDatabase;

use crate::genesis::{key, sign};
use crate::store::Store;

/// Numbers of the keys of the clients. The first one owns the database.
pub(crate) const CLIENTS: std::ops::Range<u8> = 120..124;
pub(crate) const DATABASE: Name = Name::from_static("bank");

const SCHEMA: [&str; 5] = [
    "CREATE TABLE accounts AS SELECT id, 100 AS balance FROM generate_series(1, 4) id",
    "ALTER TABLE accounts ADD PRIMARY KEY (id), ADD CHECK (balance >= 0)",
    "CREATE TABLE cards (id int PRIMARY KEY, pin int UNIQUE)",
    "CREATE TABLE entries (id int PRIMARY KEY, source int, target int, amount int, card int REFERENCES cards)",
    "GRANT ALL ON accounts, cards, entries TO PUBLIC",
];

/// Queries that return a row if the tables are wrong.
const VIOLATIONS: [&str; 5] = [
    "SELECT sum(balance) FROM accounts HAVING sum(balance) <> 400 OR min(balance) < 0",
    "SELECT id FROM accounts a WHERE balance <> 100
        + (SELECT coalesce(sum(amount), 0) FROM entries WHERE target + 0 = a.id)
        - (SELECT coalesce(sum(amount), 0) FROM entries WHERE source + 0 = a.id)",
    "SELECT pin + 0 FROM cards GROUP BY 1 HAVING count(*) > 1",
    "SELECT id FROM entries WHERE card IS NOT NULL AND card NOT IN (SELECT id + 0 FROM cards)",
    // The indexes have the same rows as the table.
    "SELECT source FROM entries e WHERE (SELECT count(*) FROM entries WHERE source = e.source)
        <> (SELECT count(*) FROM entries WHERE source + 0 = e.source)",
];

/// Workload of all clients.
#[derive(Default)]
pub(crate) struct Bank {
    /// Transactions of each client, in the order of their nonces.
    sent: BTreeMap<u8, Vec<TransactionId>>,
    /// Transactions by the id of their entry.
    entries: Vec<TransactionId>,
}

fn address(client: u8) -> Address {
    key(client).public_key().address()
}

impl Bank {
    /// Returns the next transaction of a client; `None` if the node does not have its last one, or refuses the
    /// statements.
    pub(crate) fn next_transaction(
        &mut self,
        client: u8,
        genesis: &Genesis,
        store: &Store,
        rng: &mut Rng,
    ) -> Option<Transaction> {
        let sent = self.sent.entry(client).or_default();
        if sent.last().is_some_and(|last| !store.is_final(last)) {
            return None;
        }
        let is_first = client == CLIENTS.start && sent.is_empty();
        let command = if is_first {
            let members: Vec<_> = CLIENTS.map(address).collect();
            MemoryDatabase::build_create(address(client), &members, &SCHEMA.join(";"))
                .expect("the schema is valid")
        } else {
            let statements = draw_statements(self.entries.len(), rng);
            copy(store).run(address(client), &statements).ok()?.0
        };
        let command = SqlCommand::new(command.encode()).expect("it is short");
        let transaction = sign(
            genesis,
            &key(client),
            sent.len() as u64,
            Action::Sql {
                database: DATABASE,
                command,
            },
        );
        sent.push(transaction.id());
        self.entries.extend((!is_first).then_some(transaction.id()));
        Some(transaction)
    }

    /// Checks the tables of a node that has all transactions. Returns how many succeeded and failed.
    pub(crate) fn check(&self, store: &Store) -> Result<(usize, usize), String> {
        let database = copy(store);
        let query = |text| {
            let result = database.run(address(CLIENTS.start), text);
            result
                .map(|(_, rows)| rows)
                .map_err(|error| format!("{text}: {error}"))
        };
        for text in VIOLATIONS {
            if let Some(row) = query(text)?.first() {
                return Err(format!("{text} returns {row:?}"));
            }
        }
        let found: BTreeSet<_> = query("SELECT id FROM entries")?
            .iter()
            .map(|row| row[0].to_string())
            .collect();
        let applied = self
            .entries
            .iter()
            .enumerate()
            .filter(|(_, id)| store.is_applied(id));
        let expected: BTreeSet<_> = applied.map(|(entry, _)| entry.to_string()).collect();
        if found != expected {
            return Err(format!(
                "the entries are {found:?}, and the receipts name {expected:?}"
            ));
        }
        Ok((found.len(), self.entries.len() - found.len()))
    }
}

fn copy(store: &Store) -> MemoryDatabase {
    MemoryDatabase::new(DATABASE, store.rows(&DATABASE))
        .expect("the chain has written a valid catalogue")
}

/// Returns statements that often conflict with others.
fn draw_statements(entry: usize, rng: &mut Rng) -> String {
    let [source, target, card, pin] = [(); 4].map(|()| rng.within(1..5));
    let amount = rng.within(1..80);
    let change = match rng.index(10) {
        0 | 1 => format!("INSERT INTO cards VALUES ({card}, {pin})"),
        2 => format!("DELETE FROM cards WHERE id = {card}"),
        3 => return format!("INSERT INTO entries (id, card) VALUES ({entry}, {card})"),
        4 => "CREATE INDEX ON entries (source)".to_owned(),
        _ => {
            return format!(
                "UPDATE accounts SET balance = balance - {amount} WHERE id = {source};
                 UPDATE accounts SET balance = balance + {amount} WHERE id = {target};
                 INSERT INTO entries VALUES ({entry}, {source}, {target}, {amount})"
            );
        }
    };
    format!("{change}; INSERT INTO entries VALUES ({entry})")
}
