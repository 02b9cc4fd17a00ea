//! Running a simulation, and minimizing the faults that cause a violation.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::bugs::DriverBugs;
use crate::fault::Fault;
use crate::invariant::{BrokenInvariant, Invariant};
use crate::keyring::Signatures;
use crate::options::{FaultChoice, Options, Scenario};
use crate::outcome::{Disagreement, Outcome};
use crate::plan::Plan;
use crate::protocol::Protocol;
use crate::time::Moment;
use crate::trace::TraceSink;
use crate::world::World;

/// Maximum number of runs for minimizing the list of faults. Too low: the list stays long. Too
/// high: it takes long.
const SHRINK_RUN_COUNT_MAX: usize = 60;

/// Simulation of a protocol with certain options.
#[derive(Debug)]
pub struct Simulation<'a, P> {
    protocol: &'a P,
    options: Options,
    bugs: DriverBugs,
}

/// Violated invariant, with everything needed to reproduce it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Violation {
    /// Violated invariant.
    pub invariant: Invariant,
    /// Description.
    pub description: String,
    /// Virtual time of the violation.
    pub at: Moment,
    /// Details, if honest validators disagreed.
    pub disagreement: Option<Box<Disagreement>>,
    /// Command that reproduces the violation.
    pub replay_command: String,
    /// Faults of the run.
    pub faults: Vec<Fault>,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            invariant,
            description: what,
            at,
            disagreement,
            replay_command: replay,
            faults,
        } = self;
        writeln!(f, "{invariant} violated: {what}")?;
        if faults.is_empty() {
            writeln!(
                f,
                "after {at}, with no faults but the twins, if there are any"
            )?;
        } else {
            writeln!(f, "after {at}, with these faults:")?;
        }
        for fault in faults {
            writeln!(f, "  {fault}")?;
        }
        if let Some(disagreement) = disagreement {
            let accused = &disagreement.accused;
            writeln!(f, "accused by what honest validators heard:")?;
            if accused.is_empty() {
                writeln!(f, "  nobody")?;
            }
            for accused in accused {
                writeln!(f, "  {accused}")?;
            }
        }
        write!(f, "replay: {replay}")
    }
}

impl<'a, P: Protocol> Simulation<'a, P> {
    /// Creates a simulation.
    pub fn new(protocol: &'a P, options: Options) -> Self {
        Self {
            protocol,
            options,
            bugs: DriverBugs::default(),
        }
    }

    /// Enables bugs of the driver.
    #[cfg(test)]
    pub(crate) fn with_bugs(self, bugs: DriverBugs) -> Self {
        Self { bugs, ..self }
    }

    /// Runs the simulation.
    pub fn run(&self) -> Result<Outcome, Violation> {
        self.run_with(&self.options, None)
    }

    /// Runs the simulation and passes each line of the trace to `reader`.
    pub fn run_with_trace<'r>(&'r self, reader: TraceSink<'r>) -> Result<Outcome, Violation> {
        self.run_with(&self.options, Some(reader))
    }

    /// Runs the simulation. After a violation, minimizes the list of faults that cause the same
    /// violation.
    pub fn run_and_shrink(&self) -> Result<Outcome, Violation> {
        self.run().map_err(|violation| self.shrink(violation))
    }

    fn run_with<'r>(
        &'r self,
        options: &Options,
        reader: Option<TraceSink<'r>>,
    ) -> Result<Outcome, Violation> {
        let mut world = World::new(self.protocol, options.clone(), self.bugs, reader);
        // A panic of an engine is a violation too.
        let result = catch_unwind(AssertUnwindSafe(|| world.run()));
        let (at, broken) = match result {
            Ok(Ok(outcome)) => return Ok(outcome),
            Ok(Err(broken)) => broken,
            Err(panic) => (
                Moment::default(),
                BrokenInvariant::new(Invariant::Panic, panic_message(&*panic)),
            ),
        };
        Err(Violation {
            invariant: broken.invariant,
            description: broken.description,
            at,
            disagreement: world.disagreement.take().map(Box::new),
            replay_command: self.replay_command(options),
            faults: Plan::draw(options, self.protocol.finality_rule()).faults,
        })
    }

    /// Returns the command that reproduces a run.
    fn replay_command(&self, options: &Options) -> String {
        let Options {
            validators,
            seed,
            scenario,
            faults,
            ..
        } = options;
        let engine = self.protocol.name();
        let culprits = match scenario {
            Scenario::Twins { twins } => format!(" --twins {twins}"),
            Scenario::Fork { byzantine } => format!(" --byzantine {byzantine}"),
            _ => String::new(),
        };
        let signatures = match options.signatures {
            Signatures::Hashes => "",
            Signatures::Ed25519 => " --signatures ed25519",
        };
        let faults = match faults {
            FaultChoice::All => String::new(),
            chosen => format!(" --faults {chosen}"),
        };
        format!(
            "pyralog-testnet sim --engine {engine} --validators {validators} --seed {seed}{culprits}\
             {signatures}{faults}"
        )
    }

    /// Removes halves of the list of faults, then quarters, and so on down to single ones, as long
    /// as the same invariant is violated.
    fn shrink(&self, found: Violation) -> Violation {
        let mut best = found;
        let mut runs = 0;
        let mut size = best.faults.len().div_ceil(2);
        while size > 0 && runs < SHRINK_RUN_COUNT_MAX {
            let mut index = 0;
            while index < best.faults.len() && runs < SHRINK_RUN_COUNT_MAX {
                let end = (index + size).min(best.faults.len());
                let kept = best.faults[..index].iter().chain(&best.faults[end..]);
                let options = Options {
                    faults: FaultChoice::Indexes(kept.map(|fault| fault.index).collect()),
                    ..self.options.clone()
                };
                runs += 1;
                match self.run_with(&options, None) {
                    Err(smaller) if smaller.invariant == best.invariant => best = smaller,
                    _ => index = end,
                }
            }
            size = if size == 1 { 0 } else { size.div_ceil(2) };
        }
        best
    }
}

/// Returns the message of a panic.
fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(ToString::to_string);
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
    format!("the run panicked: {}", text.unwrap_or_default())
}
