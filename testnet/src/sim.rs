//! Simulations of many seeds, or a trace of one.
//!
//! 1. The seeds are distributed over the cores; each runs alone on its thread.
//! 2. The first violation ends the simulation: its list of faults is reduced, and the
//!    command that replays it is printed.
//! 3. Otherwise the report counts what the runs exercised.
//!
//! Only the progress display depends on the clock.

mod engines;
mod full_nodes;
mod latency;
mod sweep;

use clap::{Args, ValueEnum};
use pyralog_genesis::ConsensusKind;
use pyralog_sim::{
    FaultChoice, Options, PROCESS_COUNT_MAX, Protocol, Scenario, Seed, Signatures, Simulation,
    Span, Violation,
};

use self::engines::{ForkProtocol, PbftProtocol, RaftProtocol, SoloProtocol, TendermintProtocol};

/// Arguments of the `sim` command.
#[derive(Clone, Debug, Args)]
pub(crate) struct SimArgs {
    /// Consensus engine
    #[arg(long, value_enum)]
    engine: EngineName,
    /// Number of validators; several numbers are simulated one after the other
    #[arg(long, default_value = "4", value_delimiter = ',')]
    validators: Vec<usize>,
    /// First seed, in decimal, or in hexadecimal after 0x
    #[arg(long, default_value = "0")]
    seed: Seed,
    /// Number of consecutive seeds, from the first one on
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// Apply only these of the faults that the seed draws: all, none, their indices in
    /// its list (3,7), or kinds (loss,crash)
    #[arg(long, default_value = "all")]
    faults: FaultChoice,
    /// Number of validators that run twice with the same key; a script decides which
    /// messages arrive, and there are no other faults
    #[arg(long, default_value_t = 0, conflicts_with = "no_faults")]
    twins: usize,
    /// Number of colluding Byzantine validators that try to cause a fork. With a third of
    /// the power or more they may succeed; the report then names the validators that can
    /// be accused. With --full-nodes, 1 adds a validator that replays and recombines messages
    #[arg(long, default_value_t = 0, conflicts_with_all = ["no_faults", "twins"])]
    byzantine: usize,
    /// Signature scheme
    #[arg(long, value_enum, default_value_t)]
    signatures: SignatureName,
    /// Print every event of the run
    #[arg(long)]
    trace: bool,
    /// Run without faults, with constant link delays and no computing time, and report
    /// the time to finality in link delays
    #[arg(long)]
    no_faults: bool,
    /// Simulate complete nodes, with drivers, ledgers and disks, instead of engines alone
    #[arg(long, conflicts_with_all = ["twins", "signatures", "faults", "trace", "no_faults"])]
    full_nodes: bool,
    /// Number of validators that never start
    #[arg(long, default_value_t = 0, requires = "no_faults")]
    crashed: usize,
    /// Link delay, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 20, requires = "no_faults")]
    delay: u64,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum EngineName {
    Pbft,
    Tendermint,
    Solo,
    Raft,
    Pow,
    Pos,
    PowPos,
    PosPowFallback,
}

impl EngineName {
    /// Returns the name of the engine in a genesis document.
    const fn kind(self) -> ConsensusKind {
        match self {
            Self::Pbft => ConsensusKind::Pbft,
            Self::Tendermint => ConsensusKind::Tendermint,
            Self::Solo => ConsensusKind::Solo,
            Self::Raft => ConsensusKind::Raft,
            Self::Pow => ConsensusKind::Pow,
            Self::Pos => ConsensusKind::Pos,
            Self::PowPos => ConsensusKind::PowPos,
            Self::PosPowFallback => ConsensusKind::PosPowFallback,
        }
    }
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum SignatureName {
    /// Keyed hashes: fast
    #[default]
    Hashes,
    /// Ed25519, as in real networks
    Ed25519,
}

/// Error of a simulation.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SimError {
    /// The engine does not support a network of this size.
    #[error("cannot simulate {engine} with {validators} validators and {twins} twins: {rule}")]
    Size {
        engine: &'static str,
        validators: usize,
        twins: usize,
        rule: String,
    },
    /// Raft was given malicious validators.
    #[error("raft tolerates only crashes; remove --twins and --byzantine")]
    CrashFaultsOnly,
    /// The engine has forks.
    #[error("{0} is simulated with complete nodes; add --full-nodes")]
    NeedsFullNodes(&'static str),
    /// `--trace` was given for several runs.
    #[error("--trace prints one run: omit --seeds, and give one number of validators")]
    ManyTraces,
    /// An invariant was violated.
    #[error("{0}")]
    Violated(Violation),
    /// An invariant was violated in a network of complete nodes.
    #[error(
        "seed {seed}: {broken}\nreplay: pyralog-testnet sim --engine {engine} --validators \
         {validators} --full-nodes --byzantine {byzantine} --seed {seed}"
    )]
    NodeInvariantViolated {
        engine: &'static str,
        validators: u8,
        byzantine: usize,
        seed: Seed,
        broken: Box<pyralog_world::InvariantViolation>,
    },
}

/// Runs the simulations, and prints their reports.
pub(crate) fn run(args: &SimArgs) -> Result<(), SimError> {
    match args.engine {
        EngineName::Pbft => run_engine(&PbftProtocol, args, PROCESS_COUNT_MAX),
        EngineName::Tendermint => run_engine(&TendermintProtocol, args, PROCESS_COUNT_MAX),
        EngineName::Raft if args.twins + args.byzantine > 0 && !args.full_nodes => {
            Err(SimError::CrashFaultsOnly)
        }
        EngineName::Raft => run_engine(&RaftProtocol, args, PROCESS_COUNT_MAX),
        EngineName::Solo => run_engine(&SoloProtocol, args, 1),
        EngineName::Pow | EngineName::Pos | EngineName::PowPos | EngineName::PosPowFallback => {
            let protocol = ForkProtocol(args.engine.kind());
            if !args.full_nodes {
                return Err(SimError::NeedsFullNodes(protocol.name()));
            }
            run_engine(&protocol, args, PROCESS_COUNT_MAX)
        }
    }
}

fn run_engine<P: Protocol + Sync>(
    protocol: &P,
    args: &SimArgs,
    processes_max: usize,
) -> Result<(), SimError> {
    if args.trace && (args.seeds > 1 || args.validators.len() > 1) {
        return Err(SimError::ManyTraces);
    }
    let processes_max = if args.full_nodes {
        processes_max.min(usize::from(pyralog_world::NODE_COUNT_MAX))
    } else {
        processes_max
    };
    for validators in &args.validators {
        let options = options(protocol, args, *validators, processes_max)?;
        if args.full_nodes {
            let count = u8::try_from(*validators);
            let count = count.expect("there are no more than worlds have");
            println!("{}", full_nodes::sweep_nodes(protocol, args, count)?);
        } else if args.trace {
            trace(protocol, options)?;
        } else if args.no_faults {
            println!("{}", latency::measure(protocol, &options, args.seeds)?);
        } else {
            println!("{}", sweep::sweep(protocol, &options, args.seeds)?);
        }
    }
    Ok(())
}

fn options(
    protocol: &impl Protocol,
    args: &SimArgs,
    validators: usize,
    processes_max: usize,
) -> Result<Options, SimError> {
    let rule = if validators == 0 {
        "at least one validator is needed".to_owned()
    } else if validators + args.twins > processes_max {
        format!("validators and twins together must be at most {processes_max}")
    } else if args.twins.max(args.byzantine) > validators || args.crashed >= validators {
        "there are fewer validators than twins, Byzantine or crashed ones".to_owned()
    } else if args.full_nodes && args.byzantine > usize::from(validators >= 4) {
        "complete nodes have at most one Byzantine validator, among at least 4".to_owned()
    } else {
        let scenario = match args.twins {
            _ if args.no_faults => Scenario::NoFaults {
                delay: Span::from_millis(args.delay),
                crashed: args.crashed,
            },
            0 if args.byzantine > 0 => Scenario::Fork {
                byzantine: args.byzantine,
            },
            0 => Scenario::Chaos,
            twins => Scenario::Twins { twins },
        };
        let signatures = match args.signatures {
            SignatureName::Hashes => Signatures::Hashes,
            SignatureName::Ed25519 => Signatures::Ed25519,
        };
        return Ok(Options {
            scenario,
            signatures,
            faults: args.faults.clone(),
            ..Options::chaos(validators, args.seed)
        });
    };
    Err(SimError::Size {
        engine: protocol.name(),
        validators,
        twins: args.twins,
        rule,
    })
}

/// Runs one simulation, and prints its events.
fn trace(protocol: &impl Protocol, options: Options) -> Result<(), SimError> {
    let simulation = Simulation::new(protocol, options);
    let outcome = simulation.run_with_trace(&mut |line| println!("{line}"));
    let outcome = outcome.map_err(SimError::Violated)?;
    println!(
        "no violation; height {}, {} events, trace {}",
        outcome.height, outcome.events, outcome.trace_hash
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Program {
        #[command(flatten)]
        args: SimArgs,
    }

    #[test]
    fn invalid_sizes_are_refused_with_the_reason() {
        for (words, rule) in [
            ("--engine pbft --validators 17 --full-nodes", "at most 16"),
            ("--engine solo --validators 2 --full-nodes", "at most 1"),
            (
                "--engine pbft --validators 3 --full-nodes --byzantine 1",
                "among at least 4",
            ),
            ("--engine pbft --validators 0", "at least one validator"),
            ("--engine pbft --validators 257", "at most 256"),
        ] {
            let words = std::iter::once("sim").chain(words.split(' '));
            let refused = run(&Program::parse_from(words).args).unwrap_err();
            assert!(refused.to_string().contains(rule), "{refused}");
        }
    }
}
