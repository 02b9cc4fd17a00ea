//! `pyralog zk storage …`

use std::path::PathBuf;

use clap::Subcommand;
use pyralog_primitives::action::Name;

use super::SendOptions;
use crate::account_ref::AccountRef;

#[derive(Debug, Subcommand)]
pub(crate) enum StorageCommand {
    /// Compute the Merkle root of a file, offline
    #[command(after_help = "\
Keep the root: it must equal the one that `pyralog zk storage show` prints.

Examples:
  pyralog zk storage root backup.age")]
    Root {
        /// The file
        file: PathBuf,
    },
    /// Commit to a file, as a new journal with the sender as its keeper
    #[command(after_help = "\
Examples:
  pyralog zk storage commit backup-1 backup.age --from keeper --wait")]
    Commit {
        /// Name of the journal
        journal: Name,
        /// The file
        file: PathBuf,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Challenge the keeper of a journal
    #[command(after_help = "\
Examples:
  pyralog zk storage challenge backup-1 --from alice --wait")]
    Challenge {
        /// Name of the journal
        journal: Name,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Respond to a challenge; this publishes up to 32 KiB of the file
    #[command(after_help = "\
Anybody can send challenges: do not respond for a file that is confidential and
not encrypted.

Examples:
  pyralog zk storage respond backup-1 alice backup.age --from keeper --wait")]
    Respond {
        /// Name of the journal
        journal: Name,
        /// Sender of the challenge
        auditor: AccountRef,
        /// The file
        file: PathBuf,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Show the latest challenge of an auditor, and when it was answered
    #[command(after_help = "\
Examples:
  pyralog zk storage show backup-1 alice")]
    Show {
        /// Name of the journal
        journal: Name,
        /// Sender of the challenge
        auditor: AccountRef,
    },
}
