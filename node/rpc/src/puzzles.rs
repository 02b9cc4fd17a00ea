//! Client puzzles: under load, the server throttles connections that have not paid with proof of work.
//!
//! Connections, reads, writes and requests all cost units. A connection pays from its credit, or else
//! from the free budget that all connections share. If both are exhausted, a request gets a challenge,
//! whose solution buys credit, and IO pauses the connection.
//!
//! Invariants:
//! - a pause lasts `cost × paused connections ÷ rpc.free_rate`, and the free budget pays for nothing
//!   while a connection is paused. So all connections without credit together cause about
//!   `rpc.free_rate` units of load per second, whatever they send;
//! - a closed connection keeps its permit until its pause ends, so reconnecting gains nothing;
//! - a connection has one challenge at a time, and bounded credit. So the pauses also limit how fast
//!   solutions fill the replay cache.
//!
//! Failure model: the server must read a solution before it grants credit, so a flood delays the first
//! requests of every client.

mod metered;

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jsonrpsee::Extensions;
use pyralog_api::{RpcError, RpcErrorKind, WorkChallenge};
use pyralog_chain::mempool::Source;
use pyralog_config::RpcSettings;
use pyralog_core::chain::Clock;
use pyralog_primitives::{Domain, DurationMs, GenesisHash, TimestampMs, WorkNonce};
use pyralog_work::{
    Challenger, ChallengerSecret, ClientId, REPLAY_COUNT_MAX, Solution, SolutionError, Target,
};
use serde_json::json;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

pub(crate) use self::metered::Metered;
use crate::rate_limit::{RateLimiter, price_of};
use crate::server::ConnectionPermit;

/// Cost units that a solution buys. Too low: a transaction with a large proof needs many. Too high: one
/// solution buys seconds of CPU time.
const CREDIT_PER_SOLUTION: u32 = 4_096;
/// Credit that must remain after a request, for its response and for reading the next request. Too low:
/// the connection is paused before the client gets a new challenge.
const CREDIT_RESERVE: u32 = 1_024;
/// Credit at which a connection gets no more challenges. Too low: it does not cover the longest request.
const CREDIT_MAX: u32 = 8 * CREDIT_PER_SOLUTION;
/// Cost of opening and closing a connection.
const CONNECTION_PRICE: u32 = 2;
/// Lifetime of a challenge. Too low: it expires during the pause of its connection. Too high: a client
/// can stockpile solutions for a flood.
const CHALLENGE_LIFETIME: DurationMs = DurationMs::new(60_000);
/// Pauses end at multiples of this time, so that one wake-up of a thread serves many connections. Too
/// low: waking up costs more than the IO. Too high: short pauses become long.
const PAUSE_GRANULARITY: Duration = Duration::from_millis(40);
/// Methods with which a client buys credit.
const FREE_METHODS: [&str; 2] = ["pyralog_workChallenge", "pyralog_submitWork"];
/// Key of the only bucket of the free budget.
const FREE_BUDGET_KEY: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// Challenge issuer and free budget of all connections.
pub struct PuzzleGate {
    bits: u32,
    target: Target,
    free_rate: u32,
    free_budget: RateLimiter,
    /// End of the pause of each paused connection.
    pauses: Mutex<BTreeSet<(Instant, Source)>>,
    challenger: Mutex<Challenger>,
    challenge_count: AtomicU64,
    clock: Clock,
    start: Instant,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl PuzzleGate {
    /// Returns `None` if puzzles are disabled.
    pub fn new(
        settings: &RpcSettings,
        network: GenesisHash,
        clock: Clock,
    ) -> Result<Option<Arc<Self>>, getrandom::Error> {
        let bits = settings.puzzle_bits;
        if bits == 0 {
            return Ok(None);
        }
        let mut secret = [0; 32];
        getrandom::fill(&mut secret)?;
        let secret = ChallengerSecret::new(secret);
        let challenger = Challenger::new(network, secret, CHALLENGE_LIFETIME, REPLAY_COUNT_MAX);
        Ok(Some(Arc::new(Self {
            bits,
            target: Target::from_zero_bits(bits).expect("the setting is bounded"),
            free_rate: settings.free_rate,
            free_budget: RateLimiter::new(settings.free_rate),
            pauses: Mutex::default(),
            challenger: Mutex::new(challenger),
            challenge_count: AtomicU64::new(0),
            clock,
            start: Instant::now(),
        })))
    }

    /// Reports whether the free budget pays for an error response to a rejected connection.
    pub(crate) fn try_charge_rejection(&self) -> bool {
        self.try_spend_free(CONNECTION_PRICE)
    }

    fn try_spend_free(&self, price: u32) -> bool {
        let now = self.clock.tick();
        self.pauses().is_empty() && self.free_budget.spend(FREE_BUDGET_KEY, price, now).is_ok()
    }

    /// Returns the pauses that have not ended.
    fn pauses(&self) -> MutexGuard<'_, BTreeSet<(Instant, Source)>> {
        let (mut pauses, now) = (lock(&self.pauses), Instant::now());
        while pauses.first().is_some_and(|(end, _)| *end <= now) {
            pauses.pop_first();
        }
        pauses
    }

    /// Rounds the end of a pause up to a multiple of [`PAUSE_GRANULARITY`].
    fn round_up(&self, end: Instant) -> Instant {
        let nanos = end.duration_since(self.start).as_nanos();
        self.start + Duration::from_nanos_u128(nanos.next_multiple_of(PAUSE_GRANULARITY.as_nanos()))
    }

    /// Returns the time for challenges, which must not jump with the wall clock.
    fn uptime(&self) -> TimestampMs {
        TimestampMs::new(self.clock.tick().get() / 1_000)
    }

    fn issue(&self) -> WorkChallenge {
        let number = self.challenge_count.fetch_add(1, Ordering::Relaxed);
        let id = Domain::WorkChallenge.hash(&number.to_le_bytes());
        let challenge = lock(&self.challenger).issue(ClientId::new(id), self.target, self.uptime());
        WorkChallenge {
            network: challenge.network,
            id,
            bits: self.bits,
            expires_at: challenge.expires,
            mac: challenge.server_nonce.get(),
        }
    }

    fn verify(&self, returned: &WorkChallenge, nonce: WorkNonce) -> Result<(), RpcError> {
        let challenge = returned.decode().ok_or(SolutionError::NotIssued);
        let result = challenge.and_then(|challenge| {
            let (client, solution) = (ClientId::new(returned.id), Solution { challenge, nonce });
            lock(&self.challenger).accept(client, WorkChallenge::SUBJECT, &solution, self.uptime())
        });
        result.map_err(|error| match error {
            SolutionError::CacheFull { .. } => {
                RpcError::transient(RpcErrorKind::Busy, "busy", error.to_string())
            }
            SolutionError::Expired { .. } => {
                invalid_work("the challenge has expired; request a new one")
            }
            _ => invalid_work(error.to_string()),
        })
    }
}

fn invalid_work(message: impl Into<String>) -> RpcError {
    RpcError::new(RpcErrorKind::InvalidParams, "invalid_work", message)
}

/// Implements `pyralog_workChallenge`.
pub(crate) fn work_challenge(extensions: &Extensions) -> Option<WorkChallenge> {
    let meter = extensions.get::<Arc<Meter>>()?;
    (meter.credit() < CREDIT_MAX).then(|| meter.challenge())
}

/// Implements `pyralog_submitWork`.
pub(crate) fn submit_work(
    extensions: &Extensions,
    challenge: &WorkChallenge,
    nonce: WorkNonce,
) -> Result<u32, RpcError> {
    let meter = extensions.get::<Arc<Meter>>();
    let meter = meter.ok_or_else(|| invalid_work("this node does not use puzzles"))?;
    meter.gate.verify(challenge, nonce)?;
    Ok(meter.add_credit())
}

/// Credit and pause of one connection.
pub(crate) struct Meter {
    gate: Arc<PuzzleGate>,
    source: Source,
    permit: Arc<ConnectionPermit>,
    /// Lock order: this mutex, then those of the gate.
    state: Mutex<MeterState>,
    credit_added: Notify,
}

struct MeterState {
    credit: u32,
    /// In the past if the connection is not paused.
    paused_until: Instant,
    challenge: Option<WorkChallenge>,
}

impl Meter {
    /// Creates the meter of a new connection, and charges for the connection.
    pub(crate) fn new(
        gate: Arc<PuzzleGate>,
        source: Source,
        permit: Arc<ConnectionPermit>,
    ) -> Arc<Self> {
        let state = MeterState {
            credit: 0,
            paused_until: Instant::now(),
            challenge: None,
        };
        let meter = Self {
            gate,
            source,
            permit,
            state: Mutex::new(state),
            credit_added: Notify::new(),
        };
        meter.charge(CONNECTION_PRICE);
        Arc::new(meter)
    }

    /// Charges for a request, or returns an error with a challenge.
    pub(crate) fn charge_request(&self, method: &str) -> Result<(), RpcError> {
        if FREE_METHODS.contains(&method)
            || self.try_spend(&mut lock(&self.state), price_of(method), CREDIT_RESERVE)
        {
            return Ok(());
        }
        let message = "the node is overloaded; solve the challenge, send the solution with \
                       pyralog_submitWork, and try again on the same connection";
        let error = RpcError::transient(RpcErrorKind::LimitExceeded, "work_required", message);
        Err(error.with_detail("challenge", json!(self.challenge())))
    }

    /// Charges a cost that cannot be refused; extends the pause if nothing pays for it.
    pub(crate) fn charge(&self, price: u32) {
        let mut state = lock(&self.state);
        if self.try_spend(&mut state, price, 0) {
            return;
        }
        let mut pauses = self.gate.pauses();
        pauses.remove(&(state.paused_until, self.source));
        let units = u64::from(price) * (pauses.len() as u64 + 1);
        let pause = Duration::from_secs(units) / self.gate.free_rate;
        state.paused_until = self
            .gate
            .round_up(state.paused_until.max(Instant::now()) + pause);
        pauses.insert((state.paused_until, self.source));
    }

    /// Waits for the end of the current pause. Later charges do not extend the wait, so that the writer
    /// of a connection cannot starve its reader.
    pub(crate) async fn wait(self: Arc<Self>) {
        let credit_added = self.credit_added.notified();
        let end = lock(&self.state).paused_until;
        if end > Instant::now() {
            let _ = tokio::time::timeout_at(end, credit_added).await;
        }
    }

    /// Adds the credit of one solution and ends the pause. Returns the new credit.
    pub(crate) fn add_credit(&self) -> u32 {
        let mut state = lock(&self.state);
        self.gate
            .pauses()
            .remove(&(state.paused_until, self.source));
        *state = MeterState {
            credit: state.credit.saturating_add(CREDIT_PER_SOLUTION),
            paused_until: Instant::now(),
            challenge: None,
        };
        self.credit_added.notify_waiters();
        state.credit
    }

    fn credit(&self) -> u32 {
        lock(&self.state).credit
    }

    /// Returns the challenge of the connection; renews it after half of its lifetime.
    fn challenge(&self) -> WorkChallenge {
        let expires_min = self.gate.uptime().get() + CHALLENGE_LIFETIME.get() / 2;
        let current = &mut lock(&self.state).challenge;
        current.take_if(|challenge| challenge.expires_at.get() < expires_min);
        *current.get_or_insert_with(|| self.gate.issue())
    }

    fn try_spend(&self, state: &mut MeterState, price: u32, reserve: u32) -> bool {
        if state.credit < price.saturating_add(reserve) {
            return self.gate.try_spend_free(price);
        }
        state.credit -= price;
        true
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        let (end, permit) = (lock(&self.state).paused_until, Arc::clone(&self.permit));
        // Without a runtime, the server has stopped.
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(async move {
                sleep_until(end).await;
                drop(permit);
            });
        }
    }
}
