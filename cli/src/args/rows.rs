//! `pyralog prove row`

use std::path::PathBuf;

use clap::Args;
use pyralog_primitives::LeafCount;

use pyralog_client::ServerUrl;

#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub(crate) struct ProveRow {
    /// Table, such as accounts or sales.orders; in a shared database, DATABASE.TABLE
    pub(crate) table: String,
    /// Values of the primary key, in its order
    #[arg(required = true, allow_negative_numbers = true)]
    pub(crate) key: Vec<String>,
    /// Proof file to write, - for standard output
    #[arg(short = 'o', long = "out", value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Show only these columns [default: all]
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    pub(crate) columns: Vec<String>,
    /// Show these private columns of a shared table [default: none]
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', conflicts_with_all = ["columns", "version", "history", "current"])]
    pub(crate) disclose: Vec<String>,
    /// Prove that a shared table has no row with the key
    #[arg(long, conflicts_with_all = ["columns", "disclose", "version", "history", "current"])]
    pub(crate) absent: bool,
    #[arg(
        long,
        value_name = "N",
        conflicts_with = "history",
        help = "Prove the row as it was when SELECT current_version() returned N [default: now]"
    )]
    pub(crate) version: Option<LeafCount>,
    /// Prove all versions of the row, except erased and pruned ones
    #[arg(long)]
    pub(crate) history: bool,
    /// Include the database's claim that there is no later version
    #[arg(long, conflicts_with = "version")]
    pub(crate) current: bool,
    /// Replace FILE if it exists
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) server: SqlServer,
}

/// Connection to an SQL server.
#[derive(Debug, Args)]
pub(crate) struct SqlServer {
    #[arg(
        long,
        value_name = "URL",
        help = "SQL server of the database [default: PGHOST and PGPORT, else the node that \
                started last]"
    )]
    pub(crate) url: Option<ServerUrl>,
    /// File with the password in its first line [default: prompt if the server needs one]
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
}
