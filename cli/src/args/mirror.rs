//! `pyralog db mirror …`

use std::path::PathBuf;

use clap::{Args, Subcommand};
use pyralog_client::ServerUrl;

use super::SqlServer;

#[derive(Debug, Subcommand)]
pub(crate) enum MirrorCommand {
    /// Drop the replication slot of a mirror in its source, and keep the copies
    #[command(after_help = "\
First remove the settings of the mirror, and restart the node. Until this command
has run, PostgreSQL keeps its log for the mirror.

Examples:
  pyralog db mirror remove postgresql://postgres@db/shop")]
    Remove(RemoveMirror),
}

#[derive(Debug, Args)]
pub(crate) struct RemoveMirror {
    #[arg(
        help = "PostgreSQL database that the mirror has followed: postgresql://USER@HOST/DATABASE"
    )]
    pub(crate) source: ServerUrl,
    /// Name of the mirror
    #[arg(long, value_name = "NAME", default_value = "mirror")]
    pub(crate) name: String,
    /// File with the password for the source in its first line
    #[arg(long, value_name = "FILE")]
    pub(crate) source_password_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) target: SqlServer,
}
