//! `pyralog snapshot`

use clap::{Args, Subcommand};

use super::SyncOptions;

#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// List the snapshots that a node serves
    List,
    /// Download the newest snapshot of a node, verify it, and create the store of a new node from it
    #[command(after_help = "\
Verifies the snapshot with a light client, so the node need not be trusted. The
new node has no blocks from before the snapshot. Proof of work is not supported.

Examples:
  pyralog snapshot restore --genesis net.toml --node https://rpc.example.org
  pyralog-node --genesis net.toml")]
    Restore(Box<RestoreSnapshot>),
}

#[derive(Debug, Args)]
pub(crate) struct RestoreSnapshot {
    #[command(flatten)]
    pub(crate) sync: SyncOptions,
    /// Reject snapshots larger than this; verification completes only after the download
    #[arg(long, value_name = "MIB", default_value_t = 2_048)]
    pub(crate) max_size: u32,
}
