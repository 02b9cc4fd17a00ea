//! `pyralog-testnet`: runs networks on one machine, tests them under load, faults and
//! attacks, and reports the results.

#![expect(
    clippy::print_stdout,
    reason = "the program prints its reports to standard output"
)]

mod load;
mod net_commands;
mod sim;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

use crate::load::LoadArgs;
use crate::net_commands::{
    AttackArgs, ChaosArgs, CheckArgs, CommandError, DownArgs, LogsArgs, NodeAction, NodesArgs,
    StatusArgs, UpArgs, UpgradeArgs,
};
use crate::sim::SimArgs;

/// Run and test Pyralog networks on this machine: as node processes, under load,
/// under attack, and in simulation
#[derive(Debug, Parser)]
#[command(
    name = "pyralog-testnet",
    version,
    arg_required_else_help = true,
    after_help = "\
Examples:
  pyralog-testnet up -n 4                 start four validators in the background
  pyralog-testnet status --watch
  pyralog-testnet kill validator-1
  pyralog-testnet check
  pyralog-testnet down"
)]
struct Args {
    #[command(subcommand)]
    command: TestnetCommand,
}

#[derive(Debug, Subcommand)]
enum TestnetCommand {
    /// Start a network of nodes on this machine, and leave it running
    #[command(after_help = "\
Each node is a process with its own directory and its own address, 127.0.X.Y:
RPC on port 26657, peers on 26656, metrics on 26660. Validators know each other;
a full node knows one other node and discovers the rest. All keys are derived
from the name of the network, so they are not secret. The accounts dev-0 to dev-9
have tokens.

With --members, each validator is a cluster. If it is permitted, each node then
runs in its own network namespace, with the address 10.201.X.Y.

If a node does not respond within two minutes, or the command is interrupted, all
processes are stopped and the directory is removed.

Examples:
  pyralog-testnet up
  pyralog-testnet up --net big -n 7 --full-nodes 2 --engine pbft
  pyralog-testnet up --net clusters --members 3 --engine pos
  pyralog-testnet up --net alone -n 1 --engine solo --set log.filter=debug")]
    Up(UpArgs),
    /// Show the status of all nodes
    #[command(after_help = "\
Paused and exited nodes are not queried. A running node that does not respond is
shown without a height.

Examples:
  pyralog-testnet status
  pyralog-testnet status --net big --watch")]
    Status(StatusArgs),
    /// Kill nodes with SIGKILL, to simulate a crash
    #[command(after_help = "\
Examples:
  pyralog-testnet kill validator-1
  pyralog-testnet kill validator-1 full-0 --net big")]
    Kill(NodesArgs),
    /// Pause nodes with SIGSTOP: they keep their connections and do nothing
    #[command(after_help = "\
Examples:
  pyralog-testnet pause validator-1
  pyralog-testnet resume validator-1")]
    Pause(NodesArgs),
    /// Resume paused nodes
    #[command(after_help = "\
Examples:
  pyralog-testnet resume validator-1
  pyralog-testnet resume all")]
    Resume(NodesArgs),
    /// Restart nodes, and wait until they respond; start those that do not run
    #[command(after_help = "\
With `all`, every node stops before the first one starts. A node that does not
stop within 40 seconds is killed.

Examples:
  pyralog-testnet restart validator-1
  pyralog-testnet restart all             also after `down --keep` or a reboot")]
    Restart(NodesArgs),
    /// Check that all running nodes agree on one chain, and that it advances
    #[command(after_help = "\
Compares all heights on all running nodes, and prints one line per check. A failed
check prints the reason below, and the exit code is 1. If the directory of the
network contains a file `acknowledged` with lines of TRANSACTION HEIGHT POSITION,
every node must have each of these transactions at that position.

Examples:
  pyralog-testnet check
  pyralog-testnet check --net big --seconds 120")]
    Check(CheckArgs),
    /// Rehearse a rolling upgrade: restart each node with another program, and check the network after each
    #[command(after_help = "\
Stops at the first failure. To roll back, run it again with the old program.

Examples:
  pyralog-testnet up --program old/pyralog-node
  pyralog-testnet upgrade new/pyralog-node")]
    Upgrade(UpgradeArgs),
    /// Attack the nodes as a malicious peer and RPC client, and check the network
    #[command(after_help = "\
Runs one attack after the other against all running nodes, from addresses of this
machine that no node uses. After each attack, payments must become final, the
chain must advance, every node must have banned the attacker for the right reason,
and no node may have exceeded its memory limit. If a check fails, the exit code is
1. All attacks take about 15 minutes.

`up` lifts the limits on connections per address. To attack nodes with the default
limits, start the network as in the first example.

Examples:
  pyralog-testnet up --set p2p.connections_per_address_max=4 \\
    --set p2p.connections_per_subnet_max=16 \\
    --set rpc.connections_per_address_max=256
  pyralog-testnet attack
  pyralog-testnet attack --only garbage --only oversize
  pyralog-testnet attack --connections 1000 --identities 50 --seconds 10")]
    Attack(AttackArgs),
    /// Start a network or a cluster, inject random faults under load, and check invariants continuously
    #[command(after_help = "\
Each round injects up to three faults at once: of the links, of a process or its
disk, and of a Byzantine node. Then it heals them, and waits for the recovery. The
seed determines the faults, but not the timing. If a check fails, the exit code is 1,
and logs and data are kept. The report is one HTML file.

Examples:
  pyralog-testnet chaos --seed 7
  pyralog-testnet chaos --engine pos --seconds 600
  pyralog-testnet chaos --cluster
  pyralog-testnet chaos --participant --pgbench --faults 100
  pyralog-testnet chaos --soak --seconds 3600")]
    Chaos(ChaosArgs),
    /// Print the log of a node
    #[command(after_help = "\
Examples:
  pyralog-testnet logs validator-0
  pyralog-testnet logs validator-0 --follow")]
    Logs(LogsArgs),
    /// Stop all nodes of a network, and remove its directory
    #[command(after_help = "\
Paused nodes are resumed first. A node that does not stop within 40 seconds is
killed.

Examples:
  pyralog-testnet down
  pyralog-testnet down --net big --keep   `restart all` starts it again")]
    Down(DownArgs),
    /// Load-test a node or a network with signed transfers: measure throughput,
    /// time to finality, rejected transfers, and read latency
    #[command(after_help = "\
The first phase is closed-loop: each client waits for the response before it sends
again. It measures how many transfers become final per second. The next phases are
open-loop: they send 100 % and 200 % of that rate, whatever the responses; --levels
sets other percentages. With --rate there is one open-loop phase at that rate. All
transfers are signed in advance. Each account sends to one node, has at most one
transfer in flight, and resends rejected transfers that are retryable. Only
development networks can be load-tested.

Latencies count from the scheduled send time. `unsent` counts transfers that were
scheduled but not sent, because too many requests were in flight: if it is high,
the offered load was lower than the phase says. Accepted transfers are looked up
in the blocks afterwards. The bytes that nodes receive from each other are read
from `ss`; 1.00 means that each node received each transfer once.

Examples:
  pyralog-testnet up && pyralog-testnet load --net testnet
  pyralog-testnet load --net testnet --levels 10,50,100,200 --seconds 30
  pyralog-testnet load --net testnet validator-0 --rate 500
  pyralog-testnet load --node http://127.0.0.1:26657 --pid 1234")]
    Load(LoadArgs),
    /// Simulate a network on one thread, with faults drawn from a seed
    #[command(after_help = "\
Simulations are deterministic: equal arguments give equal runs. The first violation
ends the simulation. Its list of faults is then reduced, as long as the same
invariant is violated, and the command that replays it is printed.

Examples:
  pyralog-testnet sim --engine pbft --validators 7 --seeds 1000
  pyralog-testnet sim --engine pbft --seed 0x1e61 --faults 3,7 --trace
  pyralog-testnet sim --engine pbft --twins 1 --seeds 2000
  pyralog-testnet sim --engine pbft --validators 4,16,64,100 --no-faults")]
    Sim(SimArgs),
}

fn main() -> ExitCode {
    let Args { command } = Args::parse();
    match run(command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(command: TestnetCommand) -> Result<(), String> {
    let done: Result<(), CommandError> = match command {
        TestnetCommand::Load(args) => return run_load(&args),
        TestnetCommand::Sim(args) => return sim::run(&args).map_err(|error| error.to_string()),
        TestnetCommand::Up(args) => net_commands::up(args),
        TestnetCommand::Status(args) => net_commands::run(net_commands::status(args)),
        TestnetCommand::Kill(args) => {
            net_commands::run(net_commands::control_nodes(NodeAction::Kill, args))
        }
        TestnetCommand::Pause(args) => {
            net_commands::run(net_commands::control_nodes(NodeAction::Pause, args))
        }
        TestnetCommand::Resume(args) => {
            net_commands::run(net_commands::control_nodes(NodeAction::Resume, args))
        }
        TestnetCommand::Restart(args) => {
            net_commands::run(net_commands::control_nodes(NodeAction::Restart, args))
        }
        TestnetCommand::Check(args) => net_commands::run(net_commands::check(args)),
        TestnetCommand::Upgrade(args) => net_commands::run(net_commands::upgrade(args)),
        TestnetCommand::Attack(args) => net_commands::run(net_commands::attack(args)),
        TestnetCommand::Chaos(args) => net_commands::chaos::run(args),
        TestnetCommand::Logs(args) => net_commands::run(net_commands::logs(args)),
        TestnetCommand::Down(args) => net_commands::run(net_commands::down(args)),
    };
    done.map_err(|error| error.to_string())
}

fn run_load(args: &LoadArgs) -> Result<(), String> {
    let report = load::run(args).map_err(|error| error.to_string())?;
    println!("{report}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn command_line_is_consistent() {
        Args::command().debug_assert();
    }
}
