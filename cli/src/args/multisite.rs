//! `pyralog db multisite …`

use std::path::PathBuf;

use clap::{Args, Subcommand};

use pyralog_client::ServerUrl;

#[derive(Debug, Subcommand)]
#[allow(clippy::doc_markdown, reason = "clap prints the comments as they are")]
pub(crate) enum MultisiteCommand {
    /// Choose the tables that a database replicates
    #[command(after_help = "\
Run it for each database, with the same tables and counters, and again to add
tables. Refuses tables whose constraints cannot hold after concurrent writes.
The node replicates them if its setting multisite.enabled is true.

Examples:
  pyralog db multisite init -t products -t reviews --counter products.views")]
    Init(InitSite),
    /// Check whether databases have converged
    #[command(after_help = "\
Exits with 1 if a change has not reached all of them, which is normal while
clients write. Reads all replicated rows of each database.

Examples:
  pyralog db multisite status --peer postgresql://gossip@127.0.0.1:25433/pyralog")]
    Status(SiteStatus),
}

#[derive(Debug, Args)]
pub(crate) struct PeerSites {
    /// Database of another site; can be repeated
    #[arg(long = "peer", value_name = "URL")]
    pub(crate) urls: Vec<ServerUrl>,
    /// File with the password for the peers in its first line
    #[arg(long, value_name = "FILE")]
    pub(crate) peer_password_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct InitSite {
    /// Table to replicate, such as orders or sales.orders; can be repeated
    #[arg(short, long = "table", value_name = "NAME", required = true)]
    pub(crate) tables: Vec<String>,
    /// Column whose changes add up; in other columns, the last writer wins
    #[arg(long = "counter", value_name = "TABLE.COLUMN")]
    pub(crate) counters: Vec<String>,
    #[command(flatten)]
    pub(crate) local: super::SqlServer,
}

#[derive(Debug, Args)]
pub(crate) struct SiteStatus {
    #[command(flatten)]
    pub(crate) local: super::SqlServer,
    #[command(flatten)]
    pub(crate) peers: PeerSites,
}
