//! Benchmarks that report speed as a ratio to a reference in the same run.
//!
//! A time in nanoseconds depends on the machine and on other programs as much as on the
//! code. So this module runs the measured code and the reference in turn, over many
//! rounds, and reports the median of the ratios with their range. It also compares the
//! reference with itself: if that ratio is off, the row is marked as noisy. CPU time is
//! measured, which excludes waiting, unless waiting is the subject of the benchmark
//! ([`Clock`]).

use std::fmt::Write as _;
use std::hint::black_box;
use std::io::Write as _;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// Number of rounds. Too low: one disturbance shifts the median. Too high: the benchmark
/// takes too long.
const ROUND_COUNT: usize = 11;
/// Minimum duration of a round: long enough for the resolution of the clock.
const ROUND_MIN: Duration = Duration::from_millis(60);
/// Maximum deviation of the reference from itself. Above it, the row is marked as noisy.
const NOISE_PERCENT_MAX: f64 = 5.0;

/// Comparison with a reference.
pub struct Comparison<'a> {
    /// Name of the measured operation.
    pub name: &'a str,
    /// Name of the reference.
    pub reference: &'a str,
    /// Units of work per call, the same on both sides.
    pub units: u32,
    /// Minimum ratio that is required; `None` if the ratio is informative.
    pub floor: Option<f64>,
    /// Ratio that counts as excellent.
    pub goal: Option<f64>,
}

/// Clock of a measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clock {
    /// CPU time of the calling thread: excludes waiting.
    Thread,
    /// CPU time of all threads: includes background work.
    Process,
    /// Wall-clock time: includes waiting for disks and networks.
    Wall,
}

/// Runs `ours` and `reference` in turn, and reports the ratio of their speeds, in CPU
/// time of this thread.
pub fn compare<A, B>(
    claim: &Comparison<'_>,
    ours: impl FnMut() -> A,
    reference: impl FnMut() -> B,
) {
    compare_by(Clock::Thread, claim, ours, reference);
}

/// Like [`compare`], with another clock.
pub fn compare_by<A, B>(
    clock: Clock,
    claim: &Comparison<'_>,
    ours: impl FnMut() -> A,
    reference: impl FnMut() -> B,
) {
    compare_units(clock, claim, claim.units, ours, reference);
}

/// Like [`compare`], for a reference that does fewer units of work per call, because as
/// many as `ours` does would take too long.
pub fn compare_smaller_reference<A, B>(
    claim: &Comparison<'_>,
    reference_units: u32,
    ours: impl FnMut() -> A,
    reference: impl FnMut() -> B,
) {
    compare_units(Clock::Thread, claim, reference_units, ours, reference);
}

fn compare_units<A, B>(
    clock: Clock,
    claim: &Comparison<'_>,
    reference_units: u32,
    mut ours: impl FnMut() -> A,
    mut reference: impl FnMut() -> B,
) {
    let calls_ours = calls_for_a_round(clock, &mut ours);
    let calls_reference = calls_for_a_round(clock, &mut reference);
    let mut time_of_ours = || time_of(clock, calls_ours, &mut ours) / f64::from(claim.units);
    let mut time_of_reference =
        || time_of(clock, calls_reference, &mut reference) / f64::from(reference_units);
    let mut rounds: Vec<[f64; 4]> = (0..ROUND_COUNT)
        .map(|_| {
            let first = time_of_reference();
            let own = time_of_ours();
            let second = time_of_reference();
            let theirs = f64::midpoint(first, second);
            [theirs / own, first / second, own, theirs]
        })
        .collect();
    let mut column = |index: usize| {
        rounds.sort_by(|a, b| a[index].total_cmp(&b[index]));
        (
            rounds[0][index],
            rounds[ROUND_COUNT / 2][index],
            rounds[ROUND_COUNT - 1][index],
        )
    };
    let (low, ratio, high) = column(0);
    let (_, against_itself, _) = column(1);
    let (_, own, _) = column(2);
    let (_, theirs, _) = column(3);
    let noisy = (against_itself - 1.0).abs() * 100.0 > NOISE_PERCENT_MAX;
    let verdict = match claim.floor {
        _ if noisy => " (noisy)",
        Some(floor) if ratio < floor => " MISSED",
        _ => "",
    };
    report(&[
        claim.name.to_owned(),
        show_time(own),
        format!("{} {}", claim.reference, show_time(theirs)),
        format!("{ratio:.2}{verdict}"),
        format!("{low:.2}–{high:.2}"),
        show_bound(claim.floor),
        show_bound(claim.goal),
    ]);
}

/// Runs both sides once, for work that takes a minute: reports neither a range nor noise.
/// Returns the time of `ours`.
pub fn compare_once<A, B>(
    claim: &Comparison<'_>,
    mut ours: impl FnMut() -> A,
    mut reference: impl FnMut() -> B,
) -> Duration {
    let theirs = time_of(Clock::Thread, 1, &mut reference);
    let own = time_of(Clock::Thread, 1, &mut ours);
    let ratio = theirs / own;
    let verdict = match claim.floor {
        Some(floor) if ratio < floor => " MISSED",
        _ => "",
    };
    let per_unit = |seconds: f64| show_time(seconds / f64::from(claim.units));
    report(&[
        claim.name.to_owned(),
        per_unit(own),
        format!("{} {}", claim.reference, per_unit(theirs)),
        format!("{ratio:.4}{verdict}"),
        "one run".to_owned(),
        show_bound(claim.floor),
        show_bound(claim.goal),
    ]);
    Duration::from_secs_f64(own)
}

/// Time budget of an operation.
pub struct Limit<'a> {
    /// Name of the measured operation.
    pub name: &'a str,
    /// Units of work per call.
    pub units: u32,
    /// Maximum time per unit.
    pub time: Duration,
    /// Ratio of budget to time that counts as excellent.
    pub goal: Option<f64>,
}

/// Measures `ours` against a time budget, and reports budget ÷ time, in CPU time of this
/// thread. The result depends on the machine as much as on the code.
pub fn compare_to_limit<A>(limit: &Limit<'_>, mut ours: impl FnMut() -> A) {
    let calls = calls_for_a_round(Clock::Thread, &mut ours);
    let mut times: Vec<f64> = (0..ROUND_COUNT)
        .map(|_| time_of(Clock::Thread, calls, &mut ours) / f64::from(limit.units))
        .collect();
    times.sort_by(f64::total_cmp);
    let often = |index: usize| limit.time.as_secs_f64() / times[index];
    let range = format!("{:.2}–{:.2}", often(ROUND_COUNT - 1), often(0));
    report_limit(limit, times[ROUND_COUNT / 2], range);
}

/// Like [`compare_to_limit`], with a single run, for work that takes a minute.
pub fn compare_once_to_limit<A>(limit: &Limit<'_>, mut ours: impl FnMut() -> A) {
    let time = time_of(Clock::Thread, 1, &mut ours);
    report_time(limit, Duration::from_secs_f64(time));
}

/// Like [`compare_to_limit`], for a time that was measured elsewhere.
pub fn report_time(limit: &Limit<'_>, time: Duration) {
    let time = time.as_secs_f64() / f64::from(limit.units);
    report_limit(limit, time, "one run".to_owned());
}

fn report_limit(limit: &Limit<'_>, time: f64, range: String) {
    let allowed = limit.time.as_secs_f64();
    let verdict = if time > allowed { " MISSED" } else { "" };
    report(&[
        limit.name.to_owned(),
        show_time(time),
        format!("{} allowed", show_time(allowed)),
        format!("{:.2}{verdict}", allowed / time),
        range,
        show_bound(Some(1.0)),
        show_bound(limit.goal),
    ]);
}

/// Reports a size against a size budget, both in kilobytes of 1,000 bytes.
pub fn report_size(what: &str, found: u32, allowed: u32) {
    let verdict = if found > allowed { " MISSED" } else { "" };
    let ratio = f64::from(allowed) / f64::from(found);
    report(&[
        what.to_owned(),
        show_kilobytes(found),
        format!("{} allowed", show_kilobytes(allowed)),
        format!("{ratio:.2}{verdict}"),
        "one run".to_owned(),
        show_bound(Some(1.0)),
        show_bound(None),
    ]);
}

/// Reports a cost without a reference.
pub fn report_cost<A>(what: &str, units: u32, mut ours: impl FnMut() -> A) {
    let calls = calls_for_a_round(Clock::Thread, &mut ours);
    let mut times: Vec<f64> = (0..ROUND_COUNT)
        .map(|_| time_of(Clock::Thread, calls, &mut ours))
        .collect();
    times.sort_by(f64::total_cmp);
    let per_unit = |index: usize| show_time(times[index] / f64::from(units));
    let range = format!("{}–{}", per_unit(0), per_unit(ROUND_COUNT - 1));
    let dash = || "-".to_owned();
    report(&[
        what.to_owned(),
        per_unit(ROUND_COUNT / 2),
        dash(),
        dash(),
        range,
        dash(),
        dash(),
    ]);
}

/// Returns the number of calls that fill a round.
fn calls_for_a_round<T>(clock: Clock, work: &mut impl FnMut() -> T) -> u32 {
    let mut calls = 1;
    loop {
        let seconds = time_of(clock, calls, work) * f64::from(calls);
        if seconds >= ROUND_MIN.as_secs_f64() || calls >= 1 << 24 {
            return calls;
        }
        calls *= 2;
    }
}

/// Returns the seconds per call, averaged over `calls` calls.
fn time_of<T>(clock: Clock, calls: u32, work: &mut impl FnMut() -> T) -> f64 {
    let start = now(clock);
    for _ in 0..calls {
        black_box(work());
    }
    now(clock).saturating_sub(start).as_secs_f64() / f64::from(calls)
}

fn now(clock: Clock) -> Duration {
    let time = clock_gettime(match clock {
        Clock::Thread => ClockId::ThreadCPUTime,
        Clock::Process => ClockId::ProcessCPUTime,
        Clock::Wall => ClockId::Monotonic,
    });
    Duration::try_from(time).expect("none of these clocks is ever negative")
}

fn show_bound(bound: Option<f64>) -> String {
    match bound {
        None => "-".to_owned(),
        Some(small) if small < 0.1 => format!("{small:.4}"),
        Some(bound) => format!("{bound:.2}"),
    }
}

fn show_kilobytes(kilobytes: u32) -> String {
    if kilobytes < 1_000_000 {
        format!("{kilobytes} KB")
    } else {
        format!("{:.2} GB", f64::from(kilobytes) / 1e6)
    }
}

fn show_time(seconds: f64) -> String {
    let nanoseconds = seconds * 1e9;
    match nanoseconds {
        below if below < 1e3 => format!("{below:.1} ns"),
        below if below < 1e6 => format!("{:.2} µs", below / 1e3),
        below if below < 1e10 => format!("{:.2} ms", below / 1e6),
        _ => format!("{seconds:.1} s"),
    }
}

/// Prints a row of the table, and appends it to the file that `make bench` specifies.
#[allow(
    clippy::print_stdout,
    reason = "a bench speaks to the person who runs it"
)]
fn report(cells: &[String]) {
    let mut row = String::from("|");
    for cell in cells {
        write!(row, " {cell} |").expect("a string takes every text");
    }
    println!("{row}");
    if let Some(path) = std::env::var_os("PYRALOG_BENCH_ROWS") {
        let file = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(&path);
        let written = file.and_then(|mut file| writeln!(file, "{row}"));
        if let Err(error) = written {
            eprintln!(
                "cannot append the row to {}: {error}",
                path.to_string_lossy()
            );
        }
    }
}
