//! Transfers between accounts, while connections break, statements are canceled and the server is
//! killed.
//!
//! The server is a process of its own, which SIGKILL ends in the middle of commits. Each transfer also
//! inserts a row with its id, so that after a restart
//!
//! - every transfer is there whose commit was acknowledged;
//! - no transfer is there that was rolled back, or whose commit was never sent;
//! - each account has what its transfers leave.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use pyralog_crashes::process::{ChildProcess, role, send_message, start};
use pyralog_kv::Options;
use pyralog_pyramid::Pyramid;
use pyralog_session::ROWS;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_postgres::{Client, Error, NoTls};

use super::LEVELS;
use crate::{Server, connect, rows};

/// Test that serves the database when it runs as a child process.
const SERVER: &str = "isolation::money::transfers_survive_kills";

const ACCOUNT_COUNT: u32 = 100;
const BALANCE: i64 = 1_000;
const CLIENT_COUNT: u64 = 16;

/// Length of a run.
#[derive(Clone, Copy)]
struct Extent {
    /// Acknowledged transfers before the server is killed.
    transfers_per_kill: usize,
    /// Kills, at least.
    kill_count: usize,
    /// Duration, at least.
    duration: Duration,
}

/// Transfer, as its client knows it.
#[derive(Clone, Copy, Debug)]
struct Transfer {
    source: u32,
    target: u32,
    amount: i64,
    outcome: Outcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// Rolled back, or the commit was not sent.
    Absent,
    /// The commit was sent, and not acknowledged.
    Unknown,
    /// The commit was acknowledged.
    Committed,
}

/// All transfers by their ids.
#[derive(Default)]
struct Transfers {
    by_id: Mutex<BTreeMap<usize, Transfer>>,
    committed_count: AtomicUsize,
}

impl Transfers {
    fn add(&self, transfer: Transfer) -> usize {
        let mut transfers = self.by_id.lock().unwrap();
        let id = transfers.len();
        transfers.insert(id, transfer);
        id
    }

    fn set(&self, id: usize, outcome: Outcome) {
        let mut transfers = self.by_id.lock().unwrap();
        transfers.get_mut(&id).unwrap().outcome = outcome;
        if outcome == Outcome::Committed {
            self.committed_count.fetch_add(1, Ordering::SeqCst);
        }
    }

    fn committed_count(&self) -> usize {
        self.committed_count.load(Ordering::SeqCst)
    }
}

/// Client that transfers money until the server is gone.
struct Teller {
    port: u16,
    level: &'static str,
    transfers: Arc<Transfers>,
    random: ChaCha8Rng,
}

impl Teller {
    fn below(&mut self, limit: u32) -> u32 {
        self.random.next_u32() % limit
    }

    async fn run(mut self) {
        while let Ok((client, connection)) = connect(self.port).await {
            while let Ok(true) = self.transfer(&client).await {}
            // The server sees the end of the connection in the middle of a statement.
            connection.abort();
        }
    }

    /// Transfers money, or tries to. Returns `false` if the client is to disconnect.
    async fn transfer(&mut self, client: &Client) -> Result<bool, Error> {
        let source = self.below(ACCOUNT_COUNT);
        let transfer = Transfer {
            source,
            target: (source + 1 + self.below(ACCOUNT_COUNT - 1)) % ACCOUNT_COUNT,
            amount: i64::from(self.below(10)),
            outcome: Outcome::Absent,
        };
        let id = self.transfers.add(transfer);
        let fate = self.below(100);
        let patience = Duration::from_micros(self.below(2_000).into());
        if fate < 3 {
            // An error or a result is as good as the timeout.
            let _ = timeout(patience, self.change(client, id, transfer)).await;
            return Ok(false);
        }
        let cancel = (fate < 8).then(|| {
            let token = client.cancel_token();
            // The server may be gone.
            tokio::spawn(async move { drop(token.cancel_query(NoTls).await) })
        });
        let mut result = self.change(client, id, transfer).await;
        let is_undone = (8..15).contains(&fate);
        if result.is_ok() && !is_undone {
            self.transfers.set(id, Outcome::Unknown);
            let commit = client.simple_query("COMMIT");
            if fate < 18 {
                match timeout(patience, commit).await {
                    Ok(committed) => result = committed.map(drop),
                    Err(_) => return Ok(false),
                }
            } else {
                result = commit.await.map(drop);
            }
            if result.is_ok() {
                self.transfers.set(id, Outcome::Committed);
            }
        }
        if let Some(cancel) = cancel {
            cancel.await.unwrap();
        }
        if let Err(error) = result {
            // Without an SQLSTATE, the connection is lost.
            let Some(state) = error.code() else {
                return Err(error);
            };
            let is_expected = ["40001", "40P01", "57014"].contains(&state.code());
            assert!(is_expected, "{error:?}");
            self.transfers.set(id, Outcome::Absent);
        }
        // The cancel request may have arrived late.
        while let Err(error) = client.simple_query("ROLLBACK").await {
            if error.code().is_none() {
                return Err(error);
            }
        }
        Ok(true)
    }

    /// Changes both accounts in a new transaction.
    async fn change(
        &mut self,
        client: &Client,
        id: usize,
        transfer: Transfer,
    ) -> Result<(), Error> {
        let Transfer {
            source,
            target,
            amount,
            ..
        } = transfer;
        let begin = format!("BEGIN ISOLATION LEVEL {}", self.level);
        client.batch_execute(&begin).await?;
        let insert = format!("INSERT INTO transfer VALUES ({id}, {source}, {target}, {amount})");
        if self.below(2) == 0 {
            let take =
                format!("UPDATE account SET balance = balance - {amount} WHERE id = {source}");
            client.batch_execute(&take).await?;
            client.batch_execute(&insert).await?;
        } else {
            // The client computes the balance. Other levels notice that it has changed.
            let is_locked = self.level == "read committed";
            let lock = if is_locked { "FOR UPDATE" } else { "" };
            let query = format!("SELECT balance FROM account WHERE id = {source} {lock}");
            let balance: i64 = rows(client, &query).await?.parse().unwrap();
            client.batch_execute(&insert).await?;
            let balance = balance - amount;
            let take = format!("UPDATE account SET balance = {balance} WHERE id = {source}");
            client.batch_execute(&take).await?;
        }
        let give = format!("UPDATE account SET balance = balance + {amount} WHERE id = {target}");
        client.batch_execute(&give).await
    }
}

/// Watches the sum of all accounts until the server is gone.
async fn audit(port: u16, transfers: Arc<Transfers>) -> usize {
    let (client, _) = connect(port).await.unwrap();
    let query = "SELECT (SELECT sum(balance) FROM account), (SELECT count(*) FROM transfer)";
    let mut audit_count = 0;
    loop {
        let committed = transfers.committed_count();
        let Ok(found) = rows(&client, query).await else {
            return audit_count;
        };
        let (sum, count) = found.split_once('|').unwrap();
        assert_eq!(sum, (i64::from(ACCOUNT_COUNT) * BALANCE).to_string());
        assert!(count.parse::<usize>().unwrap() >= committed, "{count}");
        audit_count += 1;
    }
}

/// Starts the server in a process, and returns its port.
fn start_server(dir: &Path) -> (ChildProcess, u16) {
    let mut process = start(SERVER, "server", dir);
    let port = process.next_message().expect("the server starts");
    (process, port.parse().unwrap())
}

async fn serve_until_killed(dir: &Path) {
    let server = Server::start(dir).await;
    send_message(&server.address.port().to_string());
    std::future::pending::<()>().await;
}

/// Compares all rows with what the clients know. Afterwards, each outcome is known.
async fn reconcile(port: u16, transfers: &Transfers) {
    let (client, _) = connect(port).await.unwrap();
    let found = rows(&client, "SELECT * FROM transfer").await.unwrap();
    let mut found: BTreeMap<usize, String> = found
        .split_terminator(';')
        .map(|row| {
            let (id, rest) = row.split_once('|').unwrap();
            (id.parse().unwrap(), rest.to_owned())
        })
        .collect();
    let mut balances = vec![BALANCE; ACCOUNT_COUNT as usize];
    for (id, transfer) in transfers.by_id.lock().unwrap().iter_mut() {
        let row = found.remove(id);
        let expected = match transfer.outcome {
            Outcome::Unknown => row.is_some(),
            known => known == Outcome::Committed,
        };
        assert_eq!(row.is_some(), expected, "transfer {id}: {transfer:?}");
        let Some(row) = row else {
            transfer.outcome = Outcome::Absent;
            continue;
        };
        transfer.outcome = Outcome::Committed;
        let (source, target, amount) = (transfer.source, transfer.target, transfer.amount);
        assert_eq!(row, format!("{source}|{target}|{amount}"));
        balances[source as usize] -= amount;
        balances[target as usize] += amount;
    }
    assert_eq!(found, BTreeMap::new());
    let found = rows(&client, "SELECT balance FROM account ORDER BY id");
    let expected: Vec<_> = balances.iter().map(ToString::to_string).collect();
    assert_eq!(found.await.unwrap(), expected.join(";"));
}

async fn transfer_at(level: &'static str, extent: Extent) {
    let dir = tempfile::tempdir().unwrap();
    let (mut process, mut port) = start_server(dir.path());
    let (client, _) = connect(port).await.unwrap();
    let create = format!(
        "CREATE TABLE account (id int PRIMARY KEY, balance bigint NOT NULL);
         CREATE TABLE transfer (id int PRIMARY KEY, source int REFERENCES account,
                                target int REFERENCES account, amount bigint);
         INSERT INTO account SELECT id, {BALANCE} FROM generate_series(0, {ACCOUNT_COUNT} - 1) id"
    );
    rows(&client, &create).await.unwrap();
    let transfers = Arc::new(Transfers::default());
    let (start, mut kill_count, mut audit_count) = (Instant::now(), 0, 0);
    while kill_count < extent.kill_count || start.elapsed() < extent.duration {
        let auditor = tokio::spawn(audit(port, Arc::clone(&transfers)));
        let tellers = (0..CLIENT_COUNT).map(|number| {
            let seed = kill_count as u64 * CLIENT_COUNT + number;
            let teller = Teller {
                port,
                level,
                transfers: Arc::clone(&transfers),
                random: ChaCha8Rng::seed_from_u64(seed),
            };
            tokio::spawn(teller.run())
        });
        let tellers: Vec<_> = tellers.collect();
        let enough = transfers.committed_count() + extent.transfers_per_kill;
        // All tasks run until the server is gone, unless a check fails.
        let is_checked = || !auditor.is_finished() && !tellers.iter().any(JoinHandle::is_finished);
        while transfers.committed_count() < enough && is_checked() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        process.child.kill().unwrap();
        for teller in tellers {
            teller.await.unwrap();
        }
        audit_count += auditor.await.unwrap();
        kill_count += 1;
        drop(process);
        (process, port) = start_server(dir.path());
        reconcile(port, &transfers).await;
    }
    let seconds = start.elapsed().as_secs();
    drop(process);
    let pyramid = Pyramid::open_existing(&dir.path().join(ROWS), Options::default()).unwrap();
    pyramid.verify().unwrap();
    let attempt_count = transfers.by_id.lock().unwrap().len();
    let committed_count = transfers.committed_count();
    println!(
        "{level}: {committed_count} of {attempt_count} transfers committed in {seconds} s; \
         {kill_count} kills, {audit_count} audits"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn transfers_survive_kills() {
    if let Some((_, dir)) = role() {
        return serve_until_killed(&dir).await;
    }
    let extent = Extent {
        transfers_per_kill: 100,
        kill_count: 2,
        duration: Duration::ZERO,
    };
    for level in LEVELS {
        transfer_at(level, extent).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "runs for a minute at each level"]
async fn transfers_survive_kills_for_a_minute() {
    let extent = Extent {
        transfers_per_kill: 1_500,
        kill_count: 3,
        duration: Duration::from_mins(1),
    };
    for level in LEVELS {
        transfer_at(level, extent).await;
    }
}
