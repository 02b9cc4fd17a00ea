//! `pyralog-testnet chaos`

use std::path::PathBuf;
use std::time::Duration;

use pyralog_genesis::ConsensusKind;
use pyralog_testnet::net::chaos::{self, ChaosOptions, FaultRoundRecord, SystemKind};
use pyralog_testnet::net::{NetError, Options};
use tokio::runtime::Builder;

use super::{ChaosArgs, CommandError, random_seed, run_on, write_stdout};

/// Upper bound of random seeds, which people type.
const RANDOM_SEED_END: u64 = 1_000_000;

pub(crate) fn run(args: ChaosArgs) -> Result<(), CommandError> {
    let seed = args.seed.unwrap_or_else(|| random_seed() % RANDOM_SEED_END);
    let (system, name) = if args.cluster {
        (
            SystemKind::Cluster {
                has_pgbench: args.pgbench,
            },
            "cluster",
        )
    } else if args.participant {
        (
            SystemKind::Participant {
                has_pgbench: args.pgbench,
            },
            "participant",
        )
    } else if args.multisite {
        (SystemKind::Multisite, "multisite")
    } else {
        (SystemKind::Network, args.engine.as_str())
    };
    let name = format!("chaos-{name}-{seed}");
    let (command, path) = (
        replay_command(&args, seed),
        args.report
            .unwrap_or_else(|| PathBuf::from(format!("{name}.html"))),
    );
    let write_report = |page: &str| {
        std::fs::write(&path, page).map_err(|source| NetError::Io {
            action: "write",
            path: path.clone(),
            source,
        })
    };
    // An unwritable path must not waste the run.
    write_report("The chaos test has not finished.\n")?;
    let (validators, full_nodes) = match args.engine {
        ConsensusKind::Solo => (1, 2),
        _ if args.participant => (4, 0),
        _ => (4, 1),
    };
    let options = ChaosOptions {
        net: Options {
            base: args.base,
            validators,
            full_nodes,
            consensus: args.engine,
            settings: args.set,
            program: args.program,
            ..Options::new(
                name.parse()
                    .expect("the names of engines are valid in a chain id"),
            )
        },
        system,
        seed,
        duration: Duration::from_secs(args.seconds),
        round_count: args.faults.map(usize::from),
        is_soak: args.soak,
    };
    write_stdout(&format!("{command}\n\n{}\n", FaultRoundRecord::HEADING))?;
    // A closed pipe fails the write after the run.
    let on_round = |round: &FaultRoundRecord| drop(write_stdout(&format!("{round}\n")));
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let report = run_on(&runtime, async {
        Ok(chaos::run(&options, on_round).await?)
    })?;
    write_report(&report.to_html(&command))?;
    write_stdout(&format!(
        "\n{}\n{}{}\nreport: {}\n",
        report.checks(),
        report.failover_table(),
        report.summary(),
        path.display()
    ))?;
    report.directory().map_or(Ok(()), |directory| {
        Err(CommandError::ChaosFailed(directory.to_owned()))
    })
}

/// Returns the command that injects the same faults again.
fn replay_command(args: &ChaosArgs, seed: u64) -> String {
    let system = if args.cluster {
        "--cluster".to_owned()
    } else if args.participant {
        "--participant".to_owned()
    } else if args.multisite {
        "--multisite".to_owned()
    } else {
        format!("--engine {}", args.engine)
    };
    let end = match args.faults {
        Some(count) => format!("--faults {count}"),
        None => format!("--seconds {}", args.seconds),
    };
    let mut words = vec![format!(
        "pyralog-testnet chaos {system} --seed {seed} {end}"
    )];
    words.extend(args.pgbench.then(|| "--pgbench".to_owned()));
    words.extend(args.soak.then(|| "--soak".to_owned()));
    words.extend(args.set.iter().map(|setting| format!("--set '{setting}'")));
    words.join(" ")
}
