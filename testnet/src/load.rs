//! Load test of a node or a network.
//!
//! 1. The sending accounts are funded from the development accounts.
//! 2. Reads are timed on idle nodes, as the reference.
//! 3. A closed-loop phase measures the sustainable rate: each client waits for the
//!    response before it sends again.
//! 4. Open-loop phases send percentages of that rate, by default 100 % and 200 %.
//! 5. With `--inserts`, a last phase inserts single rows into a new shared database.
//! 6. The report shows for each phase the offered, accepted, rejected and final
//!    transfers, the time to finality, and the latency of reads.
//!
//! ```text
//! accounts ─▶ groups ─▶ a sender for each node (phase) ─▶ outcomes ─┐
//!               a watcher for each node ─▶ final blocks ────────────┼▶ report
//!                              reads of all nodes in turn ──────────┘
//! ```
//!
//! All transfers of a phase are signed before it starts, so that signing takes no CPU
//! time from the nodes. An account sends to one node only. The arguments bound the number
//! of requests and the duration; the load test connects only to the given nodes.
//!
//! Failure model: nodes may exit, hang and reject requests at any time; the report shows
//! it. If no node responds, there is no report.

mod accounts;
mod args;
mod errors;
mod finality;
mod funding;
mod hardware_limit;
mod inserts;
mod latencies;
mod measurement;
mod outcomes;
mod phase;
mod reads;
mod report;
mod senders;
mod subscription;
mod targets;
mod traffic;

use std::time::Duration;

use jsonrpsee::http_client::{HttpClient, HttpClientBuilder};
use tokio::runtime::{Builder, Runtime};

pub(crate) use self::args::LoadArgs;
pub(crate) use self::errors::LoadError;
use self::inserts::{InsertTable, MEMBER_COUNT};
use self::measurement::PhaseMeasurement;
pub(crate) use self::report::Report;
use self::senders::{Load, Senders};
use self::targets::Target;

/// Maximum duration of a phase, and of the wait for pending transactions.
const MEASURED_MAX: Duration = Duration::from_mins(2);
/// Warm-up: the load starts this long before the measurement.
const WARM_UP: Duration = Duration::from_secs(2);
/// Name of the phase with inserts.
const INSERTS: &str = "inserts";
/// Timeout of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);
/// Maximum response size. Too low: a full block does not fit as JSON. Too high: a
/// malicious node fills the memory.
const RESPONSE_BYTES_MAX: u32 = 64 * 1024 * 1024;
/// Maximum duration of the idle reads and of the closed-loop phase.
const PROBE_DURATION_MAX: Duration = Duration::from_secs(10);

/// Runs the load test, and returns its report.
pub(crate) fn run(args: &LoadArgs) -> Result<Report, LoadError> {
    let runtime = Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(load(args))
}

async fn load(args: &LoadArgs) -> Result<Report, LoadError> {
    let targets = Target::all(args)?;
    let accounts = funding::fund_accounts(&targets, 0..args.accounts).await?;
    let kernel = hardware_limit::measure(funding::signing_context(&targets).await?)?;
    let measured = Duration::from_secs(args.seconds);
    let probe = measured.min(PROBE_DURATION_MAX);
    let idle = reads::start(urls(&targets), Duration::ZERO, probe);
    let idle = join_thread(idle).await?;
    let mut senders = Senders::new(args, &targets, accounts, None);
    let mut phases = Vec::new();
    if let Some(rate) = args.rate {
        let given = Load::OpenLoop { rate };
        phases.push(senders.measure("fixed", given, measured).await?);
    } else {
        let answers = Load::ClosedLoop {
            callers: args.callers,
        };
        let found = senders.measure("closed", answers, probe).await?;
        let once = u32::try_from(found.goodput()).unwrap_or(u32::MAX).max(1);
        phases.push(found);
        for level in &args.levels {
            let rate = u64::from(once) * u64::from(*level) / 100;
            let rate = u32::try_from(rate).unwrap_or(u32::MAX).max(1);
            let name = format!("{level} %");
            let load = Load::OpenLoop { rate };
            phases.push(senders.measure(&name, load, measured).await?);
        }
    }
    if args.inserts {
        phases.push(measure_inserts(args, &targets, measured).await?);
    }
    Ok(Report::new(&targets, kernel, idle, phases))
}

async fn measure_inserts(
    args: &LoadArgs,
    targets: &[Target],
    measured: Duration,
) -> Result<PhaseMeasurement, LoadError> {
    let members = funding::fund_accounts(targets, u32::MAX - MEMBER_COUNT..u32::MAX).await?;
    let table = InsertTable::create(targets, &members).await?;
    let closed = Load::ClosedLoop {
        callers: args.callers,
    };
    let load = args.rate.map_or(closed, |rate| Load::OpenLoop { rate });
    let mut senders = Senders::new(args, targets, members, Some(&table));
    let phase = senders.measure(INSERTS, load, measured).await?;
    let (sent, rows) = (
        phase.finality.phase_transactions,
        table.row_count(&targets[0].client).await?,
    );
    if rows < sent {
        return Err(LoadError::FailedInserts { sent, rows });
    }
    Ok(phase)
}

fn urls(targets: &[Target]) -> Vec<String> {
    targets.iter().map(|target| target.url.clone()).collect()
}

/// Joins a thread without blocking a thread of the runtime.
async fn join_thread<T: Send + 'static>(
    thread: std::thread::JoinHandle<Result<T, LoadError>>,
) -> Result<T, LoadError> {
    let joined = tokio::task::spawn_blocking(|| thread.join()).await;
    let ended = joined.map_err(std::io::Error::other)?;
    ended.unwrap_or_else(|_| Err(std::io::Error::other("it panicked").into()))
}

fn client(url: &str) -> Result<HttpClient, LoadError> {
    let builder = HttpClientBuilder::default()
        .request_timeout(REQUEST_TIMEOUT)
        .max_request_size(16 * 1024 * 1024)
        .max_response_size(RESPONSE_BYTES_MAX);
    Ok(builder.build(url)?)
}

fn single_threaded_runtime() -> Result<Runtime, LoadError> {
    Ok(Builder::new_current_thread().enable_all().build()?)
}
