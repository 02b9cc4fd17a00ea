//! Histories of random transactions, in which the [checker](pyralog_kit::history) looks for anomalies.
//!
//! Steps that follow from a seed interleave the transactions of a few sessions, so the same anomalies
//! occur in each run. Afterwards, sessions run at the same time, where commits can race.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use pyralog_kit::history::{Anomaly, Operation, Transaction, find_anomalies};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use super::LEVELS;
use super::players::{Observer, Players, answer};
use crate::chain::start_members;
use crate::{Server, rows};

const LIST_COUNT: u32 = 5;
const KEY_MAX: u32 = 12;
const TABLES: &str = "
    create table list (id int primary key, items int[] not null);
    insert into list select id, '{}'::int[] from generate_series(1, 5) id;
    create table entry (id int primary key, k int not null);
    create index on entry (k);";

/// Sessions that are interleaved.
const SESSION_COUNT: usize = 4;
/// Steps of interleaved sessions. Too low: some anomaly does not occur.
const STEP_COUNT: usize = 1_000;
/// Sessions that run at the same time, and transactions of each.
const CLIENT_COUNT: u64 = 8;
const TRANSACTION_COUNT: usize = 40;

/// Returns the anomalies that a level permits.
fn permitted(level: &str) -> &'static [Anomaly] {
    match level {
        "read committed" => &[Anomaly::GSingle, Anomaly::G2Item, Anomaly::G2],
        "repeatable read" => &[Anomaly::G2Item, Anomaly::G2],
        _ => &[],
    }
}

/// Generator of operations. Their values are unique.
struct Generator {
    random: ChaCha8Rng,
    next_value: Arc<AtomicU32>,
}

impl Generator {
    fn number(&mut self, last: u32) -> u32 {
        1 + self.random.next_u32() % last
    }

    /// Returns the operations of a transaction, without the values that they read.
    fn transaction(&mut self) -> Vec<Operation> {
        let count = 1 + self.number(4);
        (0..count).map(|_| self.operation()).collect()
    }

    fn operation(&mut self) -> Operation {
        let (list, key) = (self.number(LIST_COUNT), self.number(KEY_MAX));
        let kind = self.random.next_u32() % 10;
        if kind < 4 {
            return read(list);
        }
        if kind < 7 {
            return search(key..=key + 2);
        }
        let value = self.next_value.fetch_add(1, Ordering::Relaxed);
        if kind < 9 {
            Operation::Append { list, value }
        } else {
            Operation::Insert { key, value }
        }
    }
}

fn read(list: u32) -> Operation {
    let values = Vec::new();
    Operation::Read { list, values }
}

fn search(keys: RangeInclusive<u32>) -> Operation {
    let values = [].into();
    Operation::Search { keys, values }
}

/// Reports whether an answer is an SQLSTATE.
fn is_error(answer: &str) -> bool {
    answer.len() == 5 && !answer.starts_with('(')
}

/// Transaction in progress.
struct Open {
    operations: Vec<Operation>,
    /// Operations that have their answers.
    done: usize,
    is_begun: bool,
    is_failed: bool,
}

impl Open {
    fn new(operations: Vec<Operation>) -> Self {
        Self {
            operations,
            done: 0,
            is_begun: false,
            is_failed: false,
        }
    }

    fn next_statement(&self, level: &str) -> String {
        match self.operations.get(self.done) {
            _ if self.is_failed => "rollback".to_owned(),
            _ if !self.is_begun => format!("begin isolation level {level}"),
            Some(operation) => operation.to_sql(),
            None => "commit".to_owned(),
        }
    }

    /// Follows an answer. Returns the transaction if this was its end.
    fn on_answer(&mut self, answer: &str) -> Option<Transaction> {
        let is_end = self.is_failed || self.done == self.operations.len() || is_error(answer);
        if !self.is_begun {
            self.is_begun = true;
        } else if is_error(answer) && self.done < self.operations.len() {
            // Only the rollback is missing.
            self.is_failed = true;
        } else if is_end {
            return Some(Transaction {
                operations: std::mem::take(&mut self.operations),
                is_committed: !self.is_failed && !is_error(answer),
            });
        } else {
            self.operations[self.done].complete(answer);
            self.done += 1;
        }
        None
    }
}

/// Runs interleaved transactions, whose steps follow from a seed.
async fn interleave(
    players: &mut Players,
    level: &str,
    generator: &mut Generator,
) -> Vec<Transaction> {
    let mut history = Vec::new();
    let mut open: Vec<_> = (0..SESSION_COUNT)
        .map(|_| Open::new(generator.transaction()))
        .collect();
    for _ in 0..STEP_COUNT {
        let idle = (0..SESSION_COUNT).filter(|session| !players.is_pending(*session));
        let idle: Vec<_> = idle.collect();
        let session = idle[generator.random.next_u32() as usize % idle.len()];
        let sql = open[session].next_statement(level);
        for (session, answer) in players.run(session, &sql).await {
            if let Some(ended) = open[session].on_answer(&answer) {
                history.push(ended);
                open[session] = Open::new(generator.transaction());
            }
        }
    }
    players.reset().await;
    // Their writes may be in no read.
    let unfinished = open.into_iter().map(|open| Transaction {
        operations: open.operations,
        is_committed: false,
    });
    history.extend(unfinished);
    history
}

/// Runs transactions one after the other.
async fn run_client(
    server: Arc<Server>,
    level: &str,
    mut generator: Generator,
) -> Vec<Transaction> {
    let client = server.connect().await;
    let mut history = Vec::new();
    while history.len() < TRANSACTION_COUNT {
        let mut open = Open::new(generator.transaction());
        loop {
            let answer = answer(&client, &open.next_statement(level)).await;
            if let Some(ended) = open.on_answer(&answer) {
                history.push(ended);
                break;
            }
        }
    }
    history
}

/// Adds a transaction that reads everything, and finds the anomalies.
async fn check(server: &Server, mut history: Vec<Transaction>) -> BTreeMap<Anomaly, String> {
    let client = server.connect().await;
    let lists = (1..=LIST_COUNT).map(read);
    let mut operations: Vec<_> = lists.chain([search(1..=KEY_MAX)]).collect();
    for operation in &mut operations {
        operation.complete(&answer(&client, &operation.to_sql()).await);
    }
    history.push(Transaction {
        operations,
        is_committed: true,
    });
    find_anomalies(&history)
}

#[track_caller]
fn check_permitted(level: &str, anomalies: &BTreeMap<Anomaly, String>) {
    for (anomaly, example) in anomalies {
        let is_permitted = permitted(level).contains(anomaly);
        assert!(is_permitted, "{level} permits {example}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_have_the_anomalies_of_their_level() {
    for level in LEVELS {
        let dir = tempfile::tempdir().unwrap();
        let server = Arc::new(Server::start(dir.path()).await);
        rows(&server.connect().await, TABLES).await.unwrap();
        let next_value = Arc::new(AtomicU32::new(1));
        let generator = |seed| Generator {
            random: ChaCha8Rng::seed_from_u64(seed),
            next_value: Arc::clone(&next_value),
        };
        let mut clients = Vec::new();
        for _ in 0..SESSION_COUNT {
            clients.push(server.connect().await);
        }
        let mut players = Players::new(clients, Observer::Pyralog(server.database.clone()));
        let interleaved = interleave(&mut players, level, &mut generator(0)).await;
        drop(players);
        let committed = interleaved.iter().filter(|next| next.is_committed).count();
        assert!(committed > 50, "{level}: {committed} commits");
        let anomalies = check(&server, interleaved.clone()).await;
        check_permitted(level, &anomalies);
        // The checker must be able to find what the stronger levels prevent.
        let found: Vec<_> = anomalies.keys().copied().collect();
        assert_eq!(found, permitted(level), "{level}");

        let tasks = (1..=CLIENT_COUNT).map(|seed| {
            let (server, generator) = (Arc::clone(&server), generator(seed));
            tokio::spawn(run_client(server, level, generator))
        });
        let mut history = interleaved;
        for task in tasks.collect::<Vec<_>>() {
            history.extend(task.await.unwrap());
        }
        check_permitted(level, &check(&server, history).await);
    }
}

/// Each session has a node of its own, so no locks order them.
#[tokio::test(flavor = "multi_thread")]
async fn histories_of_members_have_the_anomalies_of_their_level() {
    for level in LEVELS {
        let dir = tempfile::tempdir().unwrap();
        let servers = start_members(dir.path(), u8::try_from(SESSION_COUNT).unwrap()).await;
        let mut clients = Vec::new();
        for server in &servers {
            clients.push(server.connect().await);
        }
        rows(
            &clients[0],
            &format!("{TABLES} grant all on list, entry to public"),
        )
        .await
        .unwrap();
        let mut generator = Generator {
            random: ChaCha8Rng::seed_from_u64(0),
            next_value: Arc::new(AtomicU32::new(1)),
        };
        let mut players = Players::new(clients, Observer::Pyralog(servers[0].database.clone()));
        let history = interleave(&mut players, level, &mut generator).await;
        let committed = history.iter().filter(|next| next.is_committed).count();
        assert!(committed > 50, "{level}: {committed} commits");
        check_permitted(level, &check(&servers[0], history).await);
    }
}
