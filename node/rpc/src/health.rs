//! Health checks of the node.

mod standing;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::time::Instant;

use self::standing::{Standing, Trouble, log_jailings};
use pyralog_api::{CheckStatus, CheckView, HealthView};
use pyralog_api::{StallView, WaitingView};
use pyralog_consensus::Step;
use pyralog_core::chain::{Clock, Feed};
use pyralog_core::sync_status::AwaitedStep;
use pyralog_core::sync_status::SyncStatus;
use pyralog_genesis::Genesis;
use pyralog_kv::DiskSpace;
use pyralog_primitives::Address;
use pyralog_primitives::{DurationMs, TimestampMs};
use pyralog_store::Store;
use pyralog_swarm::SwarmHandle;
use pyralog_telemetry::health::{Check, CheckState, HealthReport};
use pyralog_telemetry::metrics::Metrics;
use tokio::sync::watch;

use crate::reads::validator_views;

/// Interval at which the node checks free disk space and peers.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The chain counts as stuck if no block has arrived for this many block intervals …
const STUCK_INTERVALS: u64 = 10;
/// … or, where validators attest epochs, for this many times the usual age of the last final block, …
const STUCK_EPOCH_INTERVALS: u64 = 3;

/// … and for at least this time.
const STUCK_MIN: DurationMs = DurationMs::new(10_000);
/// Maximum time by which a block may be ahead of the clock: each block has a later
/// timestamp than its parent.
const CLOCK_LAG_MAX: DurationMs = DurationMs::new(500);

/// Interval at which the log repeats a stall. Too low: it hides other events. Too high: the end of the log lacks it.
const STALL_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Inputs of the health checks.
pub struct Health {
    /// Genesis document.
    pub genesis: Genesis,
    /// Store of the chain.
    pub store: Arc<Store>,
    /// Publishes durable blocks.
    pub feed: Arc<Feed>,
    /// Metrics of the node.
    pub metrics: Arc<Metrics>,
    /// Sync status.
    pub syncing: Arc<SyncStatus>,
    /// Start time of the node.
    pub started: TimestampMs,
    /// Set while the free disk space is below its reserve.
    pub is_disk_low: Arc<AtomicBool>,
    /// Validator of the node.
    pub validator: Option<Address>,
    /// Set if a remote signer has the validator key.
    pub has_remote_signer: bool,
    /// Runs the checks of the other roles of the node.
    pub other_checks: Arc<dyn Fn() -> Vec<Check> + Send + Sync>,
}

impl Health {
    /// Checks disk space, peers, the chain and the validator every second until the node stops.
    pub async fn run(self: Arc<Self>, peers: Option<SwarmHandle>, mut stop: watch::Receiver<bool>) {
        let (mut stall_logged_at, mut logged_trouble, mut jailing_count) = (None, None, None);
        loop {
            self.check_disk_space();
            self.log_stall(&mut stall_logged_at);
            self.check_standing(&mut logged_trouble);
            log_jailings(&self.store, &mut jailing_count, self.syncing.is_syncing());
            if let Some(peers) = &peers {
                self.update_peer_metrics(peers);
            }
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return,
                () = tokio::time::sleep(CHECK_INTERVAL) => {}
            }
        }
    }

    fn log_stall(&self, logged_at: &mut Option<Instant>) {
        match self.stall() {
            Some(_) if logged_at.is_some_and(|at| at.elapsed() < STALL_LOG_INTERVAL) => {}
            Some(stall) => {
                *logged_at = Some(Instant::now());
                tracing::warn!("{stall}");
            }
            None if logged_at.take().is_some() && !self.syncing.is_syncing() => {
                tracing::info!(height = %self.feed.head().height, "the chain continues");
            }
            None => {}
        }
    }

    fn standing(&self) -> Option<Standing> {
        Standing::read(&self.store, &self.feed.head(), self.validator?)
    }

    /// Updates the metrics of the validator, and logs new trouble. The past of a node that syncs is no news.
    fn check_standing(&self, logged: &mut Option<Trouble>) {
        let Some(standing) = self.standing().filter(|_| !self.syncing.is_syncing()) else {
            return;
        };
        let trouble = standing.trouble();
        self.metrics.consensus.set_standing(
            trouble == Some(Trouble::Jailed),
            standing.missed,
            standing.missed_max,
        );
        if std::mem::replace(logged, trouble) < trouble {
            tracing::warn!("{standing}");
        }
    }

    /// Updates the peer metrics.
    fn update_peer_metrics(&self, handle: &SwarmHandle) {
        let p2p = &self.metrics.p2p;
        p2p.set_peers(handle.peers().len());
        p2p.set_bans(handle.bans().len());
    }

    /// Updates the free disk space.
    pub fn check_disk_space(&self) {
        let room = match self.store.disk_space() {
            Ok(room) => room,
            Err(error) => {
                tracing::warn!(%error, "cannot read the free disk space");
                return;
            }
        };
        let (free, is_low) = match room {
            DiskSpace::Enough { free } => (free, false),
            DiskSpace::Low { free, .. } => (free, true),
        };
        self.metrics.store.set_free(free);
        let was_low = self.is_disk_low.swap(is_low, Ordering::Relaxed);
        match (was_low, is_low) {
            (false, true) => tracing::error!(
                free = free.get(),
                "DISK_LOW: the node rejects transactions until disk space is freed"
            ),
            (true, false) => tracing::info!(
                free = free.get(),
                "enough disk space again, transactions are accepted"
            ),
            _ => {}
        }
    }

    /// Runs all health checks.
    pub fn report(&self) -> HealthReport {
        let check = |name, state| Check { name, state };
        let mut checks = vec![
            check("store", self.store_state()),
            check("disk", self.disk_state()),
            check("chain", self.chain_state()),
            check("clock", self.clock_state()),
        ];
        checks.extend(
            self.has_remote_signer
                .then(|| check("signer", self.signer_state())),
        );
        checks.extend(self.standing().map(|standing| {
            check(
                "validator",
                standing
                    .trouble()
                    .map_or(CheckState::Ok, |_| CheckState::Warn(standing.to_string())),
            )
        }));
        checks.extend((self.other_checks)());
        HealthReport { checks }
    }

    /// Runs all health checks for an RPC client.
    pub(crate) fn view(&self) -> HealthView {
        let checks = self.report().checks.into_iter().map(|check| {
            let (status, detail) = match check.state {
                CheckState::Ok => (CheckStatus::Ok, None),
                CheckState::Warn(detail) => (CheckStatus::Warning, Some(detail)),
                CheckState::Failed(detail) => (CheckStatus::Failed, Some(detail)),
            };
            let name = check.name.to_owned();
            CheckView {
                name,
                status,
                detail,
            }
        });
        HealthView {
            checks: checks.collect(),
            time: Clock::now(),
        }
    }

    fn signer_state(&self) -> CheckState {
        if self.metrics.consensus.is_signer_down() {
            CheckState::Failed(
                "the validator is waiting for its remote signer; see the log for the cause"
                    .to_owned(),
            )
        } else {
            CheckState::Ok
        }
    }

    fn store_state(&self) -> CheckState {
        match self.store.stopped() {
            None => CheckState::Ok,
            Some(stopped) => CheckState::Failed(stopped.to_string()),
        }
    }

    fn disk_state(&self) -> CheckState {
        if self.is_disk_low.load(Ordering::Relaxed) {
            let what =
                "DISK_LOW: less disk space than store.free_bytes_min is free; free some space";
            CheckState::Failed(what.to_owned())
        } else {
            CheckState::Ok
        }
    }

    /// Returns the time without a final block after which the chain counts as stuck.
    fn stall_limit(&self) -> DurationMs {
        let consensus = self.feed.head().rules.config.consensus.current;
        let count = if consensus.slots().is_some() {
            STUCK_EPOCH_INTERVALS
        } else {
            STUCK_INTERVALS
        };
        DurationMs::new(consensus.finality_delay().get() * count).max(STUCK_MIN)
    }

    /// Returns the stall of the chain, if it has one and the node is not behind it.
    pub(crate) fn stall(&self) -> Option<StallView> {
        let head = self.feed.head();
        let age = Clock::now()
            .get()
            .saturating_sub(head.time.max(self.started).get());
        if self.syncing.is_syncing() || age <= self.stall_limit().get() {
            return None;
        }
        let height = head.height.next()?;
        let waiting = self
            .syncing
            .round_state()
            .filter(|state| state.height == height)
            .map(|state| {
                let (round, step) = match state.step {
                    AwaitedStep::Round(round, Step::ViewChange) => {
                        (round.get().into(), "view_change")
                    }
                    AwaitedStep::Round(round, Step::Proposal) => (round.get().into(), "proposal"),
                    AwaitedStep::Round(round, Step::Prevote) => (round.get().into(), "prevote"),
                    AwaitedStep::Round(round, Step::Precommit) => (round.get().into(), "precommit"),
                    AwaitedStep::Epoch(epoch) => (epoch.get(), "attestation"),
                };
                // The check `store` reports a failed read.
                let views = validator_views(&self.genesis, &head.rules.validators.current, |key| {
                    self.store.get(key)
                })
                .unwrap_or_default();
                let name_of = |address: &Address| {
                    views
                        .iter()
                        .find(|view| view.address == *address)
                        .map(|view| view.name.clone())
                        .unwrap_or_default()
                };
                WaitingView {
                    round,
                    step: step.to_owned(),
                    missing_names: state.missing.iter().map(name_of).collect(),
                    missing: state.missing,
                    present_power: state.present_power,
                    total_power: state.total_power,
                }
            });
        Some(StallView {
            seconds: age / 1000,
            height,
            waiting,
        })
    }

    fn chain_state(&self) -> CheckState {
        if self.syncing.is_syncing() {
            return self.syncing_state(self.stall_limit());
        }
        self.stall().map_or(CheckState::Ok, |stall| {
            CheckState::Failed(stall.to_string())
        })
    }

    /// Returns the state of a syncing node. The check fails if no blocks arrive, whatever
    /// the cause.
    fn syncing_state(&self, limit: DurationMs) -> CheckState {
        let (height, target) = (self.feed.head().height, self.syncing.target());
        let what = if target > height {
            format!("behind the network, at height {height} of {target}")
        } else {
            format!("at height {height}; no peer has reported the height of the network yet")
        };
        let still = self.syncing.time_since_progress();
        if still <= Duration::from_millis(limit.get()) {
            return CheckState::Warn(what);
        }
        let seconds = still.as_secs();
        CheckState::Failed(format!(
            "{what}; no new block for {seconds} s, see pyralog node peers list"
        ))
    }

    fn clock_state(&self) -> CheckState {
        match clock_lag(self.feed.head().time) {
            None => CheckState::Ok,
            Some(lag) => CheckState::Warn(clock_warning(lag)),
        }
    }
}

/// Returns how far the machine's clock is behind the last block, if it is more than the
/// tolerance.
pub fn clock_lag(head: TimestampMs) -> Option<DurationMs> {
    let lag = head.get().saturating_sub(Clock::now().get());
    (lag > CLOCK_LAG_MAX.get()).then(|| DurationMs::new(lag))
}

/// Returns the warning about a clock that is behind.
pub fn clock_warning(lag: DurationMs) -> String {
    let seconds = lag.get().div_ceil(1000);
    format!(
        "the clock of this machine is {seconds} s behind the last block; until it has caught up, \
         each block has a timestamp 1 ms after its parent; check the clock"
    )
}
