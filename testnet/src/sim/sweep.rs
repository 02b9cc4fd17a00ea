//! Simulations of consensus engines alone, over many seeds.

use std::fmt;
use std::time::{Duration, Instant};

use pyralog_seeds::{each_seed, format_minutes};
use pyralog_sim::{Coverage, Options, Outcome, Protocol, Seed, Simulation, Span};

use super::SimError;

/// Report over many seeds.
#[derive(Debug)]
pub(super) struct EngineSweepReport {
    engine: &'static str,
    validators: usize,
    first: Seed,
    seeds: u64,
    time: Duration,
    totals: Totals,
}

/// Sums over all runs.
#[derive(Debug, Default)]
struct Totals {
    coverage: Coverage,
    events: usize,
    messages: usize,
    /// Longest time from the end of all faults to the recovery of a network.
    slowest: Span,
}

/// Runs the seeds on all cores.
pub(super) fn sweep<P: Protocol + Sync>(
    protocol: &P,
    options: &Options,
    seeds: u64,
) -> Result<EngineSweepReport, SimError> {
    let start = Instant::now();
    let run = |seed| {
        let options = Options {
            seed,
            ..options.clone()
        };
        Simulation::new(protocol, options).run_and_shrink()
    };
    let totals = each_seed(options.seed, seeds, run, |totals: &mut Totals, outcome| {
        totals.add(&outcome);
    });
    let totals = totals.map_err(SimError::Violated)?;
    Ok(EngineSweepReport {
        engine: protocol.name(),
        validators: options.validators,
        first: options.seed,
        seeds,
        time: start.elapsed(),
        totals,
    })
}

impl Totals {
    fn add(&mut self, outcome: &Outcome) {
        self.coverage.add(&outcome.coverage);
        self.events += outcome.events;
        self.messages += outcome.messages;
        self.slowest = self.slowest.max(outcome.time_after_faults);
    }
}

impl fmt::Display for EngineSweepReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            engine,
            validators,
            first,
            seeds,
            time,
            totals,
        } = self;
        writeln!(f, "{}", heading(engine, *validators, *first, *seeds, *time))?;
        writeln!(
            f,
            "  events                             {:>12}",
            totals.events
        )?;
        writeln!(
            f,
            "  messages                           {:>12}",
            totals.messages
        )?;
        writeln!(
            f,
            "  slowest recovery                    {:>11} after all faults ended",
            totals.slowest.to_string()
        )?;
        write!(f, "{}", totals.coverage)
    }
}

/// Returns the first line of a report.
pub(super) fn heading(
    what: &str,
    validators: usize,
    first: Seed,
    seeds: u64,
    time: Duration,
) -> String {
    let plural = if seeds == 1 { "" } else { "s" };
    let time = format_minutes(time);
    format!(
        "{what}, {validators} validators: no violation in {seeds} seed{plural} from {first}, {time}"
    )
}

#[cfg(test)]
mod tests {
    use super::super::engines::PbftProtocol;
    use super::*;

    #[test]
    fn every_seed_is_counted_once() {
        let options = Options::chaos(4, Seed::new(0x1e61));
        let swept = sweep(&PbftProtocol, &options, 5).unwrap();
        let text = swept.to_string();
        assert!(text.starts_with("pbft, 4 validators: no violation in 5 seeds from 0x1e61, "));
        assert_eq!(
            swept
                .totals
                .coverage
                .point_count(pyralog_sim::CoveragePoint::Run),
            5
        );
    }
}
