//! Simulations of complete nodes, with drivers, ledgers and disks, over many seeds.

use std::fmt;
use std::time::{Duration, Instant};

use pyralog_seeds::each_seed;
use pyralog_sim::{Protocol, Seed};
use pyralog_world::{Faults, Outcome, run};

use super::sweep::heading;
use super::{SimArgs, SimError};

/// Number of transfers that clients send: enough for some blocks under each fault.
const TRANSFER_COUNT: u32 = 40;
/// The same with a Byzantine validator, whose attacks need many seeds rather than full blocks.
const BYZANTINE_TRANSFER_COUNT: u32 = 8;

/// Report over many seeds.
#[derive(Debug)]
pub(super) struct NodeSweepReport {
    engine: &'static str,
    validators: u8,
    first: Seed,
    seeds: u64,
    time: Duration,
    totals: Outcome,
}

/// Runs the seeds on all cores.
pub(super) fn sweep_nodes<P: Protocol + Sync>(
    protocol: &P,
    args: &SimArgs,
    validators: u8,
) -> Result<NodeSweepReport, SimError> {
    let start = Instant::now();
    let kind = args.engine.kind();
    let (faults, transfers) = match args.byzantine {
        0 => (Faults::Benign, TRANSFER_COUNT),
        _ => (Faults::Byzantine, BYZANTINE_TRANSFER_COUNT),
    };
    let one = |seed: Seed| {
        let options = pyralog_world::Options {
            seed,
            validators,
            transfers,
            has_sql: faults == Faults::Benign,
            has_staking: false,
            topology: pyralog_world::Topology::Mesh,
            faults,
            has_idle_work: true,
        };
        let outcome = run(&options, kind, |own| protocol.new_engine(own));
        outcome.map_err(|broken| SimError::NodeInvariantViolated {
            engine: protocol.name(),
            validators,
            byzantine: args.byzantine,
            seed,
            broken: Box::new(broken),
        })
    };
    Ok(NodeSweepReport {
        engine: protocol.name(),
        validators,
        first: args.seed,
        seeds: args.seeds,
        totals: each_seed(args.seed, args.seeds, one, |total, one| *total += one)?,
        time: start.elapsed(),
    })
}

impl fmt::Display for NodeSweepReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = format!("{}, complete nodes", self.engine);

        let validators = usize::from(self.validators);
        writeln!(
            f,
            "{}",
            heading(&what, validators, self.first, self.seeds, self.time)
        )?;
        let Outcome {
            heights,
            restarts,
            fetched,
            served,
            lost,
            silenced,
            sql_commits,
            sql_conflicts,
            offences,
            ..
        } = self.totals;
        writeln!(f, "  final blocks                       {heights:>12}")?;
        writeln!(f, "  restarts                           {restarts:>12}")?;
        writeln!(f, "  blocks with missing transactions   {fetched:>12}")?;
        writeln!(f, "  sync responses with final blocks   {served:>12}")?;
        writeln!(f, "  lost messages                      {lost:>12}")?;
        writeln!(f, "  SQL commits                        {sql_commits:>12}")?;
        writeln!(
            f,
            "  SQL conflicts                      {sql_conflicts:>12}"
        )?;
        writeln!(f, "  offences noticed                   {offences:>12}")?;
        write!(f, "  abstentions after the loss of logs {silenced:>12}")
    }
}
