//! `pyralog db changes`

use std::path::PathBuf;

use clap::Args;
use hyper::Uri;

use super::SqlServer;

#[derive(Debug, Args)]
pub(crate) struct FollowChanges {
    /// Table, such as orders or sales.orders; in a shared database, DATABASE.TABLE
    pub(crate) table: String,
    /// Deliver only changes whose row satisfies this SQL condition
    #[arg(long = "where", value_name = "CONDITION")]
    pub(crate) condition: Option<String>,
    /// Start at this cursor, unless the cursor file exists; 0 is the first change [default: now]
    #[arg(long, value_name = "CURSOR")]
    pub(crate) from: Option<u64>,
    /// Save the cursor in FILE, and resume from there
    #[arg(long, value_name = "FILE")]
    pub(crate) cursor_file: Option<PathBuf>,
    /// POST each change to this URL, and retry until the response has a status of 2xx
    #[arg(long, value_name = "URL")]
    pub(crate) webhook: Option<Uri>,
    /// Exit after the latest change
    #[arg(long)]
    pub(crate) no_follow: bool,
    #[command(flatten)]
    pub(crate) server: SqlServer,
}
