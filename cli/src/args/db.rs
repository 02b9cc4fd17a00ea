//! `pyralog db …`

use clap::Subcommand;

use super::{FollowChanges, MirrorCommand, MultisiteCommand};

#[derive(Debug, Subcommand)]
pub(crate) enum DbCommand {
    /// Stream the changes of a table, to standard output or a webhook
    #[command(after_help = "\
Prints one JSON object for each change. With --cursor-file, a later run resumes
after the last delivered change; after a crash, it may deliver some again.

Examples:
  pyralog db changes freight.handovers --where \"status = 'lost'\"
  pyralog db changes orders --cursor-file orders.cursor --webhook https://erp/hook")]
    Changes(FollowChanges),
    #[command(
        subcommand,
        about = "End a mirror of PostgreSQL tables; a node runs it, by the setting mirror.source"
    )]
    Mirror(MirrorCommand),
    /// Replicate tables between independent databases that all accept writes
    #[command(subcommand)]
    Multisite(MultisiteCommand),
}
