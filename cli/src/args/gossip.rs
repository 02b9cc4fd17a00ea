//! `pyralog gossip …`

use std::path::PathBuf;

use clap::{Args, Subcommand, value_parser};

use crate::sql::ServerUrl;

#[derive(Debug, Subcommand)]
#[allow(clippy::doc_markdown, reason = "clap prints the comments as they are")]
pub(crate) enum GossipCommand {
    /// Choose the tables that a database replicates
    #[command(after_help = "\
Run it for each database, with the same tables and counters, and again to add
tables. Refuses tables whose constraints cannot hold after concurrent writes.

Examples:
  pyralog gossip init -t products -t reviews --counter products.views")]
    Init(InitGossip),
    /// Merge the changes of other databases into this one, continuously
    #[command(after_help = "\
Run it for each database. It only reads its peers, and also gets the changes
that they have from others. Stops on Ctrl-C, and continues after a restart.

Examples:
  pyralog gossip run --peer postgresql://gossip@tokyo:25432/pyralog \\
    --peer-password-file gossip.password --trusted-certs tokyo.crt")]
    Run(RunGossip),
    /// Check whether databases have converged
    #[command(after_help = "\
Exits with 1 if a change has not reached all of them, which is normal while
clients write. Reads all replicated rows of each database.

Examples:
  pyralog gossip status --peer postgresql://gossip@127.0.0.1:25433/pyralog")]
    Status(GossipStatusOptions),
}

#[derive(Debug, Args)]
pub(crate) struct LocalSite {
    /// Database of this site [default: that of the node that started last, or of `db serve`]
    #[arg(long, value_name = "URL")]
    pub(crate) url: Option<ServerUrl>,
    /// File with the password for this database in its first line
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// Certificates of the databases or of their CA, as PEM; needed for other machines
    #[arg(long, value_name = "FILE")]
    pub(crate) trusted_certs: Option<PathBuf>,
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
pub(crate) struct InitGossip {
    /// Table to replicate, such as orders or sales.orders; can be repeated
    #[arg(short, long = "table", value_name = "NAME", required = true)]
    pub(crate) tables: Vec<String>,
    /// Column whose changes add up; in other columns, the last writer wins
    #[arg(long = "counter", value_name = "TABLE.COLUMN")]
    pub(crate) counters: Vec<String>,
    #[command(flatten)]
    pub(crate) local: LocalSite,
}

#[derive(Debug, Args)]
pub(crate) struct RunGossip {
    #[command(flatten)]
    pub(crate) local: LocalSite,
    #[command(flatten)]
    pub(crate) peers: PeerSites,
    /// Milliseconds between two requests for changes
    #[arg(long, value_name = "MS", default_value_t = 500, value_parser = value_parser!(u32).range(1..))]
    pub(crate) interval: u32,
    /// Seconds between two comparisons of all rows with a peer
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    pub(crate) repair_interval: u32,
}

#[derive(Debug, Args)]
pub(crate) struct GossipStatusOptions {
    #[command(flatten)]
    pub(crate) local: LocalSite,
    #[command(flatten)]
    pub(crate) peers: PeerSites,
}
