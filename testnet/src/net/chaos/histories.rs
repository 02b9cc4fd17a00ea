//! Workload of random transactions, whose history must be strictly serializable.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use pyralog_kit::history::{Operation, Transaction, find_anomalies};
use tokio::time::sleep;
use tokio_postgres::{Client, SimpleQueryMessage};

use super::checker::Checker;
use super::clients::{Clients, POLL_INTERVAL, retry};
use crate::TestRng;
use crate::net::CheckReport;

pub(super) const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS list (id int PRIMARY KEY, items int[] NOT NULL);
    INSERT INTO list SELECT id, '{}'::int[] FROM generate_series(1, 4) id ON CONFLICT DO NOTHING;
    CREATE TABLE IF NOT EXISTS entry (id int PRIMARY KEY, k int NOT NULL);
    CREATE INDEX IF NOT EXISTS entry_k ON entry (k)";
const LIST_COUNT: u32 = 4;
const KEY_MAX: u32 = 10;
/// Number of values after which clients only insert. Too high: the reads of long lists exhaust the memory.
const READ_VALUE_COUNT_MAX: u32 = 10_000;
/// Number of commits that a history must have. Too low: an almost empty one passes. Too high: a slow machine fails.
const COMMIT_COUNT_MIN: usize = 50;
/// Pause of a client between two transactions.
const PAUSE: Duration = Duration::from_millis(10);

/// Transaction with the times of its start and of the answer to its commit.
struct Timed {
    transaction: Transaction,
    start: Instant,
    /// `None` if nobody knows whether it was committed.
    end: Option<Instant>,
}

/// Transactions of all clients that have reached their commit, or have failed before.
pub(super) struct Histories {
    rng: RefCell<TestRng>,
    value_count: Cell<u32>,
    history: RefCell<Vec<Timed>>,
}

impl Histories {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            rng: RefCell::new(TestRng::from_seed(seed)),
            value_count: Cell::new(0),
            history: RefCell::default(),
        }
    }

    /// Returns a number from 1 to `max`.
    fn draw(&self, max: u32) -> u32 {
        1 + u32::try_from(self.rng.borrow_mut().below(max as usize)).expect("it is below a u32")
    }

    fn draw_operation(&self) -> Operation {
        let (list, key) = (self.draw(LIST_COUNT), self.draw(KEY_MAX));
        let value = || self.value_count.replace(self.value_count.get() + 1);
        match self.draw(10) {
            _ if self.value_count.get() > READ_VALUE_COUNT_MAX => Operation::Insert {
                key,
                value: value(),
            },
            1..=4 => read(list),
            5..=6 => search(key, key + 2),
            7..=9 => Operation::Append {
                list,
                value: value(),
            },
            _ => Operation::Insert {
                key,
                value: value(),
            },
        }
    }

    /// Runs transactions on a member until the future is dropped.
    pub(super) async fn run_client(&self, clients: &Clients, node: usize, checker: &Checker) {
        loop {
            sleep(POLL_INTERVAL).await;
            let Ok(client) = clients.connect(node).await else {
                continue;
            };
            while !client.is_closed() {
                let start = Instant::now();
                if self.run_transaction(&client, start).await {
                    checker.on_acknowledged(node, 1, start.elapsed());
                }
                sleep(PAUSE).await;
            }
        }
    }

    /// Runs and records a transaction. Reports whether it has committed.
    async fn run_transaction(&self, client: &Client, start: Instant) -> bool {
        let mut operations: Vec<_> = (0..self.draw(4)).map(|_| self.draw_operation()).collect();
        let has_failed = client
            .batch_execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
            .await
            .is_err()
            || execute(client, &mut operations).await.is_err();
        // Recorded before the commit, during which the future may be dropped.
        let index = self.history.borrow().len();
        self.history.borrow_mut().push(Timed {
            transaction: Transaction {
                operations,
                is_committed: false,
            },
            start,
            end: has_failed.then_some(start),
        });
        if has_failed {
            // Fails if the connection is lost.
            let _ = client.batch_execute("ROLLBACK").await;
            return false;
        }
        let result = client.batch_execute("COMMIT").await;
        let is_unknown = result.as_ref().is_err_and(|error| {
            error
                .code()
                .is_none_or(|code| ["08007", "57P01"].contains(&code.code()))
        });
        let timed = &mut self.history.borrow_mut()[index];
        timed.transaction.is_committed = result.is_ok();
        timed.end = (!is_unknown).then(Instant::now);
        result.is_ok()
    }

    /// Checks the history against the data of each member.
    pub(super) async fn check(
        &self,
        clients: &Clients,
        members: &[usize],
        report: &mut CheckReport,
    ) {
        let mut history = self.history.take();
        let count = history
            .iter()
            .filter(|timed| timed.transaction.is_committed)
            .count();
        report.push(
            format!("at least {COMMIT_COUNT_MIN} transactions have committed"),
            if count < COMMIT_COUNT_MIN {
                Err(format!("only {count}"))
            } else {
                Ok(())
            },
        );
        let committed = history
            .iter()
            .filter(|timed| timed.transaction.is_committed);
        let acknowledged: BTreeSet<u32> = committed
            .flat_map(|timed| written(&timed.transaction))
            .collect();
        let mut last_read = None;
        for &node in members {
            let result = retry(async || {
                read_all(clients, node)
                    .await
                    .map_err(|error| format!("{error:?}"))
            })
            .await;
            let result = result.and_then(|all| {
                let lost = acknowledged
                    .difference(&found(last_read.insert(all)))
                    .next()
                    .copied();
                lost.map_or(Ok(()), |value| Err(format!("it lacks the value {value}")))
            });
            report.push(
                format!(
                    "{} has all {} acknowledged writes",
                    clients.names[node],
                    acknowledged.len()
                ),
                result,
            );
        }
        let Some(last_read) = last_read else { return };
        // The last read decides about the transactions with an unknown outcome.
        let values = found(&last_read);
        for timed in history.iter_mut().filter(|timed| timed.end.is_none()) {
            let is_found = written(&timed.transaction).any(|value| values.contains(&value));
            timed.transaction.is_committed = is_found;
        }
        report.push(
            "no read was stale",
            find_stale_read(&history).map_or(Ok(()), Err),
        );
        let transactions: Vec<_> = history
            .into_iter()
            .map(|timed| timed.transaction)
            .chain([last_read])
            .collect();
        report.push(
            format!(
                "the history of {} transactions is serializable",
                transactions.len()
            ),
            find_anomalies(&transactions)
                .into_values()
                .next()
                .map_or(Ok(()), Err),
        );
    }
}

fn read(list: u32) -> Operation {
    let values = Vec::new();
    Operation::Read { list, values }
}

fn search(first: u32, last: u32) -> Operation {
    let (keys, values) = (first..=last, BTreeSet::new());
    Operation::Search { keys, values }
}

/// Executes operations, and adds what each has read.
async fn execute(
    client: &Client,
    operations: &mut [Operation],
) -> Result<(), tokio_postgres::Error> {
    for operation in operations {
        for message in client.simple_query(&operation.to_sql()).await? {
            if let SimpleQueryMessage::Row(row) = message {
                operation.complete(row.get(0).unwrap_or_default());
            }
        }
    }
    Ok(())
}

async fn read_all(clients: &Clients, node: usize) -> Result<Transaction, tokio_postgres::Error> {
    let mut operations: Vec<_> = (1..=LIST_COUNT)
        .map(read)
        .chain([search(1, KEY_MAX)])
        .collect();
    let client = clients.connect(node).await?;
    client
        .batch_execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        .await?;
    execute(&client, &mut operations).await?;
    Ok(Transaction {
        operations,
        is_committed: true,
    })
}

/// Returns the values that a transaction has read.
fn found(transaction: &Transaction) -> BTreeSet<u32> {
    let mut found = BTreeSet::new();
    for operation in &transaction.operations {
        match operation {
            Operation::Read { values, .. } => found.extend(values),
            Operation::Search { values, .. } => found.extend(values),
            Operation::Append { .. } | Operation::Insert { .. } => {}
        }
    }
    found
}

/// Returns the values that a transaction has written.
fn written(transaction: &Transaction) -> impl Iterator<Item = u32> {
    transaction
        .operations
        .iter()
        .filter_map(|operation| match operation {
            Operation::Append { value, .. } | Operation::Insert { value, .. } => Some(*value),
            Operation::Read { .. } | Operation::Search { .. } => None,
        })
}

/// Returns a violation of the order in real time, if there is one: each read of a list must have all values that
/// were written or read by transactions that had ended before its own began.
fn find_stale_read(history: &[Timed]) -> Option<String> {
    let committed = history
        .iter()
        .filter(|timed| timed.transaction.is_committed);
    // Starts come before ends at the same time.
    let events = committed.flat_map(|timed| {
        let end = timed.end.map(|end| (end, true, &timed.transaction));
        end.into_iter()
            .chain([(timed.start, false, &timed.transaction)])
    });
    let mut events: Vec<_> = events.collect();
    events.sort_by_key(|(time, is_end, _)| (*time, *is_end));
    let mut known: BTreeMap<u32, BTreeSet<u32>> = BTreeMap::new();
    for (_, is_end, transaction) in events {
        for operation in &transaction.operations {
            match operation {
                Operation::Append { list, value } if is_end => {
                    known.entry(*list).or_default().insert(*value);
                }
                Operation::Read { list, values } if is_end => {
                    known.entry(*list).or_default().extend(values);
                }
                Operation::Read { list, values } => {
                    let read = values.iter().copied().collect();
                    let mut missing = known.entry(*list).or_default().difference(&read);
                    if let Some(value) = missing.next() {
                        return Some(format!("list {list} lacks {value}: {transaction:?}"));
                    }
                }
                _ => {}
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checker_finds_stale_reads() {
        let origin = Instant::now();
        let timed = |start, end, operation| Timed {
            transaction: Transaction {
                operations: vec![operation],
                is_committed: true,
            },
            start: origin + Duration::from_secs(start),
            end: Some(origin + Duration::from_secs(end)),
        };
        let write = |end| timed(0, end, Operation::Append { list: 1, value: 5 });
        let values = vec![5];
        let fresh = timed(1, 2, Operation::Read { list: 1, values });
        let stale = || timed(3, 4, read(1));
        assert_eq!(find_stale_read(&[write(9), stale()]), None);
        assert!(find_stale_read(&[write(2), stale()]).is_some());
        assert!(find_stale_read(&[write(9), fresh, stale()]).is_some());
    }
}
