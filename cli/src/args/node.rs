//! `pyralog node …`

use clap::{Args, Subcommand};
use pyralog_sdk::Timeout;

use super::PeersCommand;

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// Show the status of a node
    Status,
    /// Watch a node live: health, blocks, validators and peers
    #[command(after_help = "\
Keys: 1 to 3 or Tab select a table, the arrows scroll it, q quits. If the output
is not a terminal, prints one screen and exits.

Examples:
  pyralog node top
  pyralog node top --once --node http://10.0.0.2:26657")]
    Top(ShowTop),
    /// Diagnose the node on this machine, and suggest fixes
    #[command(after_help = "\
Checks configuration, keys, disk, limits, ports, clock and peers, whether or not
the node runs. Changes nothing. Run it as the user of the node, with its
environment: it sees config.toml and PYRALOG_* variables, but not the node's
--set flags. Exits with 1 if a check fails; warnings do not count.

Examples:
  pyralog node doctor
  sudo -u pyralog pyralog --home /var/lib/pyralog node doctor")]
    Doctor(RunDoctor),
    /// Manage the peers of a node
    #[command(subcommand)]
    Peers(PeersCommand),
    /// List the snapshots that a node serves for state sync
    Snapshots,
    /// Wait until a node responds
    #[command(after_help = "\
Examples:
  pyralog-node --dev & pyralog node wait && pyralog node status
  pyralog-node --role pyramid & pyralog node wait --sql")]
    Wait(WaitForNode),
}

#[derive(Debug, Args)]
pub(crate) struct WaitForNode {
    /// Wait for the SQL database instead of RPC, as for a node without the role network
    #[arg(long)]
    pub(crate) sql: bool,
    /// Maximum time to wait, such as 500ms, 30s or 5m
    #[arg(long, default_value = "60s", value_name = "TIME")]
    pub(crate) timeout: Timeout,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ShowTop {
    /// Print one screen and exit
    #[arg(long)]
    pub(crate) once: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct RunDoctor {
    /// Check the data directory HOME/NAME, or one at an absolute path [default: that of the node that started last]
    #[arg(long, value_name = "NAME")]
    pub(crate) chain: Option<String>,
}
