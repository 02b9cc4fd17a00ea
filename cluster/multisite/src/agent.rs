//! Runs the protocol against real databases: connections, timers and retries.
//!
//! A loop captures local changes, and a loop for each peer pulls and repairs. They share the connection
//! that writes, so a peer that hangs delays only its own loop.

use std::convert::Infallible;
use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::protocol::{Delta, Progress, Repair, SiteReader as _, capture, merge, pull};
use crate::sql::Connection;
use crate::{MultisiteError, TableSpec};
use pyralog_client::{Endpoint, ServerUrl, TlsMode};

/// Rows in a batch. Too low: many commits. Too high: a merge locks many rows, for long.
const BATCH_ROWS_MAX: usize = 1_000;
/// Time for a transaction, or for the requests of a batch. Too low: large sites and slow links fail. Too
/// high: a dead connection is replaced late.
const STEP_TIMEOUT: Duration = Duration::from_mins(1);
/// Pause after repeated failures, in intervals. Too low: load on a database in trouble. Too high:
/// replication resumes late.
const BACKOFF_MAX: u32 = 8;
/// Consecutive transient failures that are not reported. Too low: noise. Too high: a
/// stall is reported late.
const QUIET_FAILURES_MAX: u32 = 5;
/// Failures in a row after which [`init`] gives up. Too low: it fails before its batches are small enough
/// for large rows. Too high: it waits long for a lock.
const IMPORT_FAILURES_MAX: u32 = 10;
/// Steps of a repair between two pulls. Too low: a repair takes long. Too high: new changes wait.
const REPAIR_STEPS_MAX: usize = 32;

/// Task that replicates the tables of a site.
#[derive(Clone, Debug)]
pub struct Agent {
    /// Database of the site. The agent needs all privileges on its tables.
    pub local: Endpoint,
    /// Databases to pull from. The agent only reads them.
    pub peers: Vec<Endpoint>,
    /// Pause between two rounds.
    pub interval: Duration,
    /// Pause between two comparisons of all rows with a peer.
    pub repair_interval: Duration,
}

/// Change in the state of a loop of an [`Agent`].
#[derive(Debug)]
pub enum Event {
    /// The loop has caught up, for the first time or after a failure.
    CaughtUp,
    /// The loop has hit a new kind of error, and retries.
    Failed(MultisiteError),
}

/// Summary of the replicated state of a site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// Random id of the site.
    pub site: u64,
    /// Rows and tombstones.
    pub keys: u64,
    /// Root of the Merkle tree.
    pub root: u64,
    /// Set if the agent has captured all local changes. Such sites have equal rows if their roots are equal.
    pub is_captured: bool,
}

/// Makes a database a site unless it is one, adds tables to it, and imports their rows.
pub async fn init(local: &Endpoint, tables: &[TableSpec]) -> Result<(), MultisiteError> {
    let mut writer = Session::new(local);
    writer
        .run(async |store, _| store.set_up(tables).await)
        .await?;
    let mut failures = 0;
    loop {
        match writer.capture().await {
            Ok(Progress::Done) => return Ok(()),
            Ok(Progress::Partial) => failures = 0,
            Err(error) if is_transient(&error) && failures < IMPORT_FAILURES_MAX => {
                failures += 1;
            }
            Err(error) => return Err(error),
        }
    }
}

/// Reads the status of a site.
pub async fn status(endpoint: &Endpoint) -> Result<Status, MultisiteError> {
    let read = async |connection: &mut Connection, _| {
        let site = connection.site().await?;
        let is_captured = connection.is_captured(&site).await?;
        let mut status = Status {
            site: site.id.0.cast_unsigned(),
            keys: 0,
            root: 0,
            is_captured,
        };
        for child in connection.children(&[]).await?.values() {
            #[expect(clippy::cast_possible_truncation, reason = "the sum is modulo 2^64")]
            let sum = child.sum.cast_unsigned() as u64;
            status.keys = status.keys.saturating_add(child.rows);
            status.root = status.root.wrapping_add(sum);
        }
        Ok(status)
    };
    Session::new(endpoint).run(read).await
}

/// Checks that nobody can pose as a site: it is on this machine, or its certificate is verified.
pub fn check_site(url: &ServerUrl) -> Result<(), MultisiteError> {
    if url.is_local() || url.tls_mode() == TlsMode::VerifyFull {
        return Ok(());
    }
    Err(MultisiteError::Unauthenticated(url.host.clone()))
}

impl Agent {
    /// Replicates until the future is dropped. Events name the index of their peer, or `None` for the
    /// loop that captures.
    ///
    /// Returns only if the local database rejects the first transaction. It retries after later errors,
    /// so that replication resumes when an operator has removed their cause.
    pub async fn run(
        &self,
        on_event: impl Fn(Option<usize>, Event),
    ) -> Result<Infallible, MultisiteError> {
        let writer = Mutex::new(Session::new(&self.local));
        let first = writer.lock().await.capture().await;
        match first {
            Err(MultisiteError::Connection(_)) | Ok(_) => {}
            Err(error) if is_transient(&error) => {}
            Err(error) => return Err(error),
        }
        let (writer, on_event) = (&writer, &on_event);
        let links = self.peers.iter().enumerate().map(async |(index, peer)| {
            let mut link = PeerReplicator {
                local: Session::new(&self.local),
                peer: Session::new(peer),
                writer,
                repair: None,
                repair_limit: BATCH_ROWS_MAX,
                next_repair: Instant::now(),
                repair_interval: self.repair_interval,
            };
            let report = |event| on_event(Some(index), event);
            self.repeat(async || link.round().await, report).await
        });
        let capture = async || writer.lock().await.capture().await;
        let capturing = self.repeat(capture, |event| on_event(None, event));
        let (never, _) = tokio::join!(capturing, join_all(links));
        match never {}
    }

    /// Repeats a round forever, without a pause while it has work left.
    async fn repeat(
        &self,
        mut round: impl AsyncFnMut() -> Result<Progress, MultisiteError>,
        report: impl Fn(Event),
    ) -> Infallible {
        // The last event: `Some(None)` is `CaughtUp`.
        let mut reported: Option<Option<Discriminant<MultisiteError>>> = None;
        let mut failures: u32 = 0;
        loop {
            match round().await {
                Ok(Progress::Partial) => failures = 0,
                Ok(Progress::Done) => {
                    failures = 0;
                    if reported.replace(None) != Some(None) {
                        report(Event::CaughtUp);
                    }
                    sleep(self.interval).await;
                }
                Err(MultisiteError::BatchTooLarge) => {}
                Err(error) => {
                    failures = failures.saturating_add(1);
                    let kind = Some(discriminant(&error));
                    let is_quiet = is_transient(&error) && failures <= QUIET_FAILURES_MAX;
                    if !is_quiet && reported.replace(kind) != Some(kind) {
                        report(Event::Failed(error));
                    }
                    sleep(self.interval * failures.min(BACKOFF_MAX)).await;
                }
            }
        }
    }
}

/// Reports whether an error is transient.
fn is_transient(error: &MultisiteError) -> bool {
    use MultisiteError::{BatchTooLarge, Conflict, Importing};
    matches!(error, BatchTooLarge | Conflict | Importing)
}

/// Connection that is opened when needed, with the size of its batches.
struct Session<'a> {
    endpoint: &'a Endpoint,
    connection: Option<Connection>,
    limit: usize,
}

impl<'a> Session<'a> {
    fn new(endpoint: &'a Endpoint) -> Self {
        Self {
            endpoint,
            connection: None,
            limit: BATCH_ROWS_MAX,
        }
    }

    /// Runs a step with the connection and the size of a batch. An error closes the connection, which
    /// ends its transaction and discards the rest of its results.
    async fn run<T>(
        &mut self,
        step: impl AsyncFnOnce(&mut Connection, usize) -> Result<T, MultisiteError>,
    ) -> Result<T, MultisiteError> {
        let attempt = async {
            let mut connection = match self.connection.take() {
                Some(connection) => connection,
                None => Connection::open(self.endpoint).await?,
            };
            let output = step(&mut connection, self.limit).await?;
            self.connection = Some(connection);
            Ok(output)
        };
        let result = timeout(STEP_TIMEOUT, attempt).await;
        self.limit = match &result {
            Ok(Ok(_)) => BATCH_ROWS_MAX.min(self.limit + self.limit.div_ceil(4)),
            Ok(Err(MultisiteError::BatchTooLarge)) | Err(_) => self.limit.div_ceil(4),
            Ok(Err(_)) => self.limit,
        };
        result.unwrap_or_else(|_| {
            let cause = format!("no response within {} s", STEP_TIMEOUT.as_secs());
            Err(MultisiteError::Connection(cause))
        })
    }

    async fn capture(&mut self) -> Result<Progress, MultisiteError> {
        self.run(async |store, limit| capture(store, limit).await)
            .await
    }
}

/// Replication from one peer.
struct PeerReplicator<'a, 'w> {
    /// Session that reads the local state.
    local: Session<'a>,
    peer: Session<'a>,
    writer: &'w Mutex<Session<'a>>,
    repair: Option<Repair>,
    /// Batch size of repairs. Empty pulls raise that of `peer`, so a repair of large rows would never fit.
    repair_limit: usize,
    next_repair: Instant,
    repair_interval: Duration,
}

impl PeerReplicator<'_, '_> {
    /// Pulls and merges a batch. If it was the last one, continues a repair that is due.
    async fn round(&mut self) -> Result<Progress, MultisiteError> {
        let site = self.local.run(async |local, _| local.site().await).await?;
        let pulled = self
            .peer
            .run(async |peer, limit| pull(&site, peer, limit).await);
        if let Some(delta) = pulled.await? {
            self.merge(&delta).await?;
            if delta.is_partial() {
                return Ok(Progress::Partial);
            }
        }
        if self.repair.is_none() && Instant::now() < self.next_repair {
            return Ok(Progress::Done);
        }
        let mut repair = self.repair.take().unwrap_or_else(Repair::new);
        std::mem::swap(&mut self.peer.limit, &mut self.repair_limit);
        let result = self.continue_repair(&mut repair).await;
        std::mem::swap(&mut self.peer.limit, &mut self.repair_limit);
        // A repair that has failed waits too, so that it does not read all rows in each round.
        self.next_repair = Instant::now() + self.repair_interval;
        if result.as_ref().err().is_none_or(is_transient) && !repair.is_finished() {
            self.repair = Some(repair);
        }
        result.map(|()| Progress::Done)
    }

    async fn continue_repair(&mut self, repair: &mut Repair) -> Result<(), MultisiteError> {
        for _ in 0..REPAIR_STEPS_MAX {
            if repair.is_finished() {
                break;
            }
            let step = self.peer.run(async |peer, limit| {
                let step = async |local: &mut Connection, _| repair.step(local, peer, limit).await;
                self.local.run(step).await
            });
            if let Some(delta) = step.await? {
                self.merge(&delta).await?;
                repair.on_merged();
            }
        }
        Ok(())
    }

    async fn merge(&mut self, delta: &Delta) -> Result<(), MultisiteError> {
        loop {
            let mut writer = self.writer.lock().await;
            match writer
                .run(async |store, limit| merge(store, delta, limit).await)
                .await
            {
                Ok(Progress::Done) => return Ok(()),
                Ok(Progress::Partial) => {}
                Err(error) => {
                    // The local rows may be larger than those that replace them.
                    if matches!(error, MultisiteError::BatchTooLarge) {
                        self.peer.limit = delta.row_count().div_ceil(4).max(1);
                    }
                    return Err(error);
                }
            }
        }
    }
}
