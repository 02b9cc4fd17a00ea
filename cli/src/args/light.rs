//! `pyralog light sync`, `serve`, `anchor` and `report`

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use pyralog_light::Checkpoint;
use pyralog_primitives::DurationMs;
use pyralog_primitives::action::Name;

use crate::endpoint::NodeUrl;
use crate::sql::ServerUrl;

/// Root of trust, and security parameters.
#[derive(Debug, Args)]
pub(crate) struct TrustOptions {
    /// Genesis document, from a source that you trust
    #[arg(long, value_name = "FILE")]
    pub(crate) genesis: PathBuf,
    /// Start from this block, whose id you have from a source that you trust
    #[arg(long, value_name = "HEIGHT:ID")]
    pub(crate) checkpoint: Option<Checkpoint>,
    /// Time for which a header stays trusted, such as 7d [default: two thirds of the unbonding time; 14d in a
    /// consortium; unlimited with fixed validators]
    #[arg(long, value_name = "TIME", value_parser = pyralog_genesis::parse_period)]
    pub(crate) trusting_period: Option<DurationMs>,
    /// Part of the trusted voting power that must have signed a header
    #[arg(long, value_name = "LEVEL", default_value = "1/3")]
    pub(crate) trust_level: TrustLevel,
    /// Follow a network that governance has changed to proof of stake
    #[arg(long)]
    pub(crate) accept_attestations: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum TrustLevel {
    #[value(name = "1/3")]
    OneThird,
    #[value(name = "2/3")]
    TwoThirds,
}

#[derive(Debug, Args)]
pub(crate) struct SyncOptions {
    #[command(flatten)]
    pub(crate) trust: TrustOptions,
    /// Compare each header with this node too; may be repeated. At least one must confirm it
    #[arg(long = "witness", value_name = "URL")]
    pub(crate) witnesses: Vec<NodeUrl>,
    /// Reject the latest header if it is older [default: three intervals of empty blocks and 30s]
    #[arg(long, value_name = "TIME", value_parser = pyralog_genesis::parse_period)]
    pub(crate) max_age: Option<DurationMs>,
}

#[derive(Debug, Args)]
pub(crate) struct ServeLight {
    #[command(flatten)]
    pub(crate) sync: SyncOptions,
    /// Address for JSON-RPC clients
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:26680")]
    pub(crate) listen: SocketAddr,
    /// Also serve proved rows of this SQL database
    #[arg(long, value_name = "URL", requires = "journal")]
    pub(crate) database: Option<ServerUrl>,
    /// Journal in which that database is anchored, from a source that you trust
    #[arg(long, value_name = "NAME", requires = "database")]
    pub(crate) journal: Option<Name>,
    /// File with the password of that database in its first line
    #[arg(long, value_name = "FILE", requires = "database")]
    pub(crate) password_file: Option<PathBuf>,
    /// Loopback address for SQL clients
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:25433")]
    pub(crate) sql_listen: SocketAddr,
}
