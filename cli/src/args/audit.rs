//! `pyralog audit`

use std::path::PathBuf;

use clap::Args;
use pyralog_client::ServerUrl;
use pyralog_terminal::audit::AuditArgs;

#[derive(Debug, Args)]
pub(crate) struct AuditDatabase {
    /// Data directory of a node, or a backup
    #[arg(required_unless_present = "state", conflicts_with_all = ["state", "url", "password_file", "follow", "anchor_delay_max"])]
    pub(crate) dir: Option<PathBuf>,
    /// Genesis document of the network on which the database is anchored
    #[arg(long, value_name = "FILE")]
    pub(crate) genesis: PathBuf,
    #[command(flatten, next_help_heading = "Of a directory")]
    pub(crate) options: AuditArgs,
    /// File for the last known state of the database; created by the first check
    #[arg(long, help_heading = RUNNING, value_name = "FILE", conflicts_with_all = ["offline", "backup", "tree_heads"])]
    pub(crate) state: Option<PathBuf>,
    #[arg(
        long, help_heading = RUNNING,
        value_name = "URL",
        help = "Database server [default: PGHOST and PGPORT, else the node that started last]"
    )]
    pub(crate) url: Option<ServerUrl>,
    /// File with the password in its first line [default: prompt if the server needs one]
    #[arg(long, help_heading = RUNNING, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// Check every minute
    #[arg(long, help_heading = RUNNING)]
    pub(crate) follow: bool,
    /// Maximum delay of anchors, and maximum outage of the database or the node
    #[arg(long, help_heading = RUNNING, value_name = "MINUTES", default_value_t = 60)]
    pub(crate) anchor_delay_max: u32,
}

const RUNNING: &str = "Of a running database";
