//! `pyralog query …`

use std::path::PathBuf;

use clap::{Args, Subcommand};
use pyralog_primitives::action::Name;
use pyralog_primitives::{Height, LeafIndex, TransactionId};

use super::Document;
use crate::account_ref::AccountRef;
use crate::describe::EntryKey;

#[derive(Debug, Subcommand)]
pub(crate) enum QueryCommand {
    /// Show the balance and nonce of an account
    #[command(after_help = "\
Examples:
  pyralog query account alice
  pyralog query account pyr1… --height 7 --output json")]
    Account(QueryAccount),
    /// Show the value of a key
    #[command(after_help = "\
The value is printed as text, or in hex if it is not text. With --raw, its bytes
are printed unchanged.

Examples:
  pyralog query entry com.example order/1
  pyralog query entry com.example logo --raw > logo.png")]
    Entry(QueryEntry),
    /// List the keys and values of a namespace
    #[command(after_help = "\
Examples:
  pyralog query entries com.example
  pyralog query entries com.example --start order/ --limit 10")]
    Entries(QueryEntries),
    /// Show the owner, writers and length of a journal
    #[command(after_help = "\
Examples:
  pyralog query journal audit")]
    Journal(QueryJournal),
    /// Show an entry of a journal; the first one has index 0
    #[command(after_help = "\
Examples:
  pyralog query journal-entry audit 0
  pyralog query journal-entry audit 41 --raw > entry")]
    JournalEntry(QueryJournalEntry),
    /// Show when and by whom a document was notarized
    #[command(after_help = "\
Examples:
  pyralog query notarization --file contract.pdf
  pyralog query notarization 5f0c…9a")]
    Notarization(QueryNotarization),
    /// Show how many blocks a validator missed
    #[command(after_help = "\
A validator misses a block if its signature is not in the certificate that the
next block contains.

Examples:
  pyralog query missed-blocks pyr1…
  pyralog query missed-blocks pyr1… --height 7 --output json")]
    MissedBlocks(QueryMissedBlocks),
    /// Show a block: the latest, or the one at a height
    #[command(after_help = "\
Examples:
  pyralog query block
  pyralog query block 7 --output json")]
    Block(QueryBlock),
    /// Show the result of a transaction
    #[command(after_help = "\
Examples:
  pyralog query receipt 5f0c…9a")]
    Receipt(QueryReceipt),
    /// List the validators and their voting power
    Validators,
    /// List the statements whose proofs the chain verifies
    Statements,
    /// Subscribe to the events of the chain
    #[command(after_help = "\
Each line begins with a cursor, the position of the event. After a lost
connection the command resumes after the last event. To resume later, pass the
cursor with --after.

Examples:
  pyralog query events
  pyralog query events --name transfer --address alice
  pyralog query events --after 7.0.2 --output json")]
    Events(super::FollowEvents),
    /// Show the head of a verified log
    #[command(after_help = "\
Examples:
  pyralog query verified-log sales")]
    VerifiedLog {
        /// Name of the log
        log: Name,
    },
    /// Query the ABCI application of the network
    #[command(after_help = "\
Examples:
  pyralog query abci color
  pyralog query abci --path /store/bank/key --file key.bin --raw")]
    Abci {
        /// Data of the query
        data: Option<String>,
        /// Read the data from FILE, - for standard input
        #[arg(long, value_name = "FILE", conflicts_with = "data")]
        file: Option<PathBuf>,
        /// Path of the query, as the application defines it
        #[arg(long, default_value = "", hide_default_value = true)]
        path: String,
        /// Print the bytes of the value unchanged
        #[arg(long)]
        raw: bool,
    },
}

/// Height of the queried state.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct AtHeight {
    /// Query the state after the block at this height [default: the latest]
    #[arg(long)]
    pub(crate) height: Option<Height>,
}

#[derive(Debug, Args)]
pub(crate) struct QueryAccount {
    /// Address, name of a local key, or dev-0 … dev-9
    #[arg(value_name = "ADDRESS")]
    pub(crate) account: AccountRef,
    #[command(flatten)]
    pub(crate) at: AtHeight,
}

#[derive(Debug, Args)]
pub(crate) struct QueryEntry {
    /// Namespace
    pub(crate) namespace: Name,
    /// Key: text, or hex:…
    pub(crate) key: EntryKey,
    /// Print the raw bytes of the value
    #[arg(long)]
    pub(crate) raw: bool,
    #[command(flatten)]
    pub(crate) at: AtHeight,
}

#[derive(Debug, Args)]
pub(crate) struct QueryEntries {
    /// Namespace
    pub(crate) namespace: Name,
    /// First key to list: text, or hex:…
    #[arg(long, value_name = "KEY")]
    pub(crate) start: Option<EntryKey>,
    /// Maximum number of entries [default: the page size of the node]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) limit: Option<u32>,
}

#[derive(Debug, Args)]
pub(crate) struct QueryJournal {
    /// Name of the journal
    #[arg(value_name = "NAME")]
    pub(crate) journal: Name,
    #[command(flatten)]
    pub(crate) at: AtHeight,
}

#[derive(Debug, Args)]
pub(crate) struct QueryJournalEntry {
    /// Name of the journal
    #[arg(value_name = "NAME")]
    pub(crate) journal: Name,
    /// Index of the entry, from 0
    pub(crate) index: LeafIndex,
    /// Print the raw bytes of the entry
    #[arg(long)]
    pub(crate) raw: bool,
    #[command(flatten)]
    pub(crate) at: AtHeight,
}

#[derive(Debug, Args)]
pub(crate) struct QueryNotarization {
    #[command(flatten)]
    pub(crate) document: Document,
    #[command(flatten)]
    pub(crate) at: AtHeight,
}

#[derive(Debug, Args)]
pub(crate) struct QueryMissedBlocks {
    /// Address of the validator, or the name of its local key
    #[arg(value_name = "ADDRESS")]
    pub(crate) validator: AccountRef,
    #[command(flatten)]
    pub(crate) at: AtHeight,
}

#[derive(Debug, Args)]
pub(crate) struct QueryBlock {
    /// Height of the block [default: the latest]
    pub(crate) height: Option<Height>,
}

#[derive(Debug, Args)]
pub(crate) struct QueryReceipt {
    /// Transaction id: 64 hex digits
    pub(crate) transaction: TransactionId,
}
