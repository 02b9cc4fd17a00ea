//! `pyralog tx …`

use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use pyralog_primitives::action::{Name, Writers};
use pyralog_primitives::{Amount, BlockCount, Hash, Nonce, TransactionId};

use super::PasswordSource;
use crate::account_ref::AccountRef;
use crate::describe::EntryKey;
use crate::payload::PayloadSource;
use pyralog_sdk::Timeout;

/// Appends the text about simulation and fees to the help of each command that sends.
macro_rules! sends {
    ($examples:literal) => {
        concat!(
            $examples,
            "\n
Before signing, the node simulates the transaction. A transaction that would
fail is not sent and costs nothing. With --dry-run, the command stops there. The
fee is base fee × (bytes + compute) + tip. The default fee limit allows twice
the current base fee: enough for five full blocks in a row, each of which raises
the base fee by an eighth. Only the actual fee is charged."
        )
    };
}

#[derive(Debug, Subcommand)]
pub(crate) enum TxCommand {
    /// Transfer tokens to an account
    #[command(after_help = sends!("\
Examples:
  pyralog tx transfer bob 12.5 --from alice --wait
  pyralog tx transfer pyr1… 0.25 --from alice --dry-run
  pyralog tx transfer dev-1 5 --from dev-0        on a development network"))]
    Transfer(Transfer),
    /// Store a value under a key; the first writer owns the namespace
    #[command(after_help = sends!("\
A key is text, or bytes in hex such as hex:00ff. The value is stored unchanged,
including a line break at the end.

Examples:
  pyralog tx put com.example order/1 '{\"total\":3}' --from alice
  pyralog tx put com.example logo --file logo.png --from alice --wait
  date | pyralog tx put com.example hex:00ff - --from alice"))]
    Put(Put),
    /// Delete a key and its value
    #[command(after_help = sends!("\
Examples:
  pyralog tx delete com.example order/1 --from alice"))]
    Delete(Delete),
    /// Create a journal, an append-only list
    #[command(after_help = sends!("\
Examples:
  pyralog tx open-journal audit --from alice
  pyralog tx open-journal notice-board --writers anyone --from alice

With --keeper, the entries stay off the chain: their keeper stores them and adds
only a commitment to them. Databases use such journals for their record logs."))]
    OpenJournal(OpenJournal),
    /// Change the keeper of a journal whose entries stay off the chain
    #[command(after_help = sends!("\
Examples:
  pyralog tx set-keeper com.example.orders bob --from alice"))]
    SetKeeper(SetKeeper),
    /// Append an entry to a journal
    #[command(after_help = sends!("\
Examples:
  pyralog tx append audit \"door opened\" --from alice
  pyralog tx append audit --file report.json --from alice --wait --provable"))]
    Append(Append),
    /// Record the hash of a document, to prove that it existed; the document stays local
    #[command(after_help = sends!("\
Pass the file, or its hash: the plain BLAKE3 hash of its bytes, as printed by
`b3sum`.

Examples:
  pyralog tx notarize --file contract.pdf --from alice --wait --provable
  pyralog tx notarize $(b3sum --no-names contract.pdf) --from alice"))]
    Notarize(Notarize),
    /// Send a transaction to the ABCI application of the network
    #[command(after_help = sends!("\
The sender pays the fee for ordering it, also if the application fails it.

Examples:
  pyralog tx abci color=blue --from alice --wait
  pyralog tx abci --file signed-tx.bin --from alice --wait"))]
    Abci {
        /// Transaction of the application, - for standard input [default: standard input]
        transaction: Option<String>,
        /// Read the transaction from FILE, - for standard input
        #[arg(long, value_name = "FILE", conflicts_with = "transaction")]
        file: Option<PathBuf>,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Publish the key to which others encrypt private columns for your account
    #[command(after_help = sends!("\
Example:
  pyralog tx publish-key freight --from alice --wait"))]
    PublishKey {
        /// Shared database
        database: Name,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Run SQL statements in a shared database as one transaction, signed with your key
    #[command(after_help = sends!("\
The node computes the changes of the statements; they are shown as SQL.

Example:
  pyralog tx sql freight \"DELETE FROM handovers\" --from alice --wait"))]
    Sql(SendSql),
    /// Have the chain verify a proof, and record its claim
    #[command(after_help = sends!("\
`pyralog query statements` lists the statements. The claim is recorded under the
hash of the statement and the public inputs, which the event shows.

Examples:
  pyralog zk export bid.proof bid.tx.json --claim bid.claim.json
  pyralog tx verify-proof 2 bid.tx.json --from alice --wait"))]
    VerifyProof {
        /// Statement id, from `pyralog query statements`
        statement: u32,
        /// File from `pyralog zk export` or `pyralog prove range --export`
        file: PathBuf,
        /// Advance the head of this verified log by an append batch, instead of recording the claim
        #[arg(long, value_name = "NAME")]
        log: Option<Name>,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Show the status of a transaction
    #[command(after_help = "\
Examples:
  pyralog tx status 5f0c…9a")]
    Status(ShowTransaction),
    /// Wait until a transaction is final
    #[command(after_help = "\
Exits with 0 if the transaction was applied, and with 1 if it failed, can no
longer be included, or the timeout expired. After a timeout, run the same
command again to keep waiting.

Examples:
  pyralog tx wait 5f0c…9a
  pyralog tx wait 5f0c…9a --provable --timeout 5m")]
    Wait(WaitTransaction),
}

#[derive(Debug, Args)]
pub(crate) struct SendSql {
    /// Shared database
    pub(crate) database: Name,
    /// Statements, separated by semicolons
    pub(crate) statements: String,
    /// Sign only if the command prints as this SQL, which --dry-run shows after "signs:"
    #[arg(long, value_name = "SQL")]
    pub(crate) expect: Option<String>,
    /// SQL server of the node [default: PGHOST and PGPORT, else the node that started last]
    #[arg(long, value_name = "URL")]
    pub(crate) url: Option<pyralog_client::ServerUrl>,
    #[command(flatten)]
    pub(crate) sending: SendOptions,
}

#[derive(Debug, Args)]
pub(crate) struct Transfer {
    /// Recipient: an address, the name of a local key, or dev-0 … dev-9
    pub(crate) to: AccountRef,
    /// Amount in tokens, such as 12 or 0.5
    pub(crate) amount: Amount,
    #[command(flatten)]
    pub(crate) sending: SendOptions,
}

#[derive(Debug, Args)]
pub(crate) struct Put {
    /// Namespace, such as com.example
    pub(crate) namespace: Name,
    /// Key: text, or hex:…
    pub(crate) key: EntryKey,
    /// Value, - for standard input [default: standard input]
    pub(crate) value: Option<String>,
    /// Read the value from FILE, - for standard input
    #[arg(long, value_name = "FILE", conflicts_with = "value")]
    pub(crate) file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) sending: SendOptions,
}

impl Put {
    pub(crate) fn source(&self) -> PayloadSource<'_> {
        PayloadSource::new(self.value.as_deref(), self.file.as_deref())
    }
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Namespace
    pub(crate) namespace: Name,
    /// Key: text, or hex:…
    pub(crate) key: EntryKey,
    #[command(flatten)]
    pub(crate) sending: SendOptions,
}

#[derive(Debug, Args)]
pub(crate) struct OpenJournal {
    /// Name of the new journal, such as com.example.audit
    #[arg(value_name = "NAME")]
    pub(crate) journal: Name,
    /// Accounts that may append
    #[arg(long, value_parser = writers_parser(), default_value = "owner", value_name = "WHO")]
    pub(crate) writers: Writers,
    /// Account that stores the entries, off the chain
    #[arg(long, value_name = "ACCOUNT", conflicts_with = "writers")]
    pub(crate) keeper: Option<AccountRef>,
    #[command(flatten)]
    pub(crate) sending: SendOptions,
}

#[derive(Debug, Args)]
pub(crate) struct SetKeeper {
    /// Name of the journal
    pub(crate) journal: Name,
    /// New keeper: an address, the name of a local key, or dev-0 … dev-9
    pub(crate) keeper: AccountRef,
    #[command(flatten)]
    pub(crate) sending: SendOptions,
}

fn writers_parser() -> impl TypedValueParser<Value = Writers> {
    PossibleValuesParser::new(["owner", "anyone"]).map(|text| match text.as_str() {
        "anyone" => Writers::Anyone,
        _ => Writers::Owner,
    })
}

#[derive(Debug, Args)]
pub(crate) struct Append {
    /// Name of the journal
    pub(crate) journal: Name,
    /// Entry, - for standard input [default: standard input]
    pub(crate) entry: Option<String>,
    /// Read the entry from FILE, - for standard input
    #[arg(long, value_name = "FILE", conflicts_with = "entry")]
    pub(crate) file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) sending: SendOptions,
}

impl Append {
    pub(crate) fn source(&self) -> PayloadSource<'_> {
        PayloadSource::new(self.entry.as_deref(), self.file.as_deref())
    }
}

#[derive(Debug, Args)]
pub(crate) struct Notarize {
    #[command(flatten)]
    pub(crate) document: Document,
    #[command(flatten)]
    pub(crate) sending: SendOptions,
}

/// Document, given by its hash or as a file.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct Document {
    /// BLAKE3 hash of the document: 64 hex digits
    pub(crate) digest: Option<Hash>,
    /// Hash the content of FILE, - for standard input
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
}

/// Options for signing, paying for and tracking a transaction.
#[derive(Debug, Args)]
#[command(next_help_heading = "Sending")]
pub(crate) struct SendOptions {
    /// Sender, who signs and pays: the name or address of a local key, or dev-0 … dev-9
    #[arg(long, value_name = "KEY")]
    pub(crate) from: AccountRef,
    #[command(flatten)]
    pub(crate) password: PasswordSource,
    /// Only simulate the transaction: show the fee and the result
    #[arg(long, conflicts_with = "wait")]
    pub(crate) dry_run: bool,
    /// Wait until the transaction is final, and show its result
    #[arg(long)]
    pub(crate) wait: bool,
    /// Wait also until a proof of the result exists
    #[arg(long, requires = "wait")]
    pub(crate) provable: bool,
    /// Maximum time to wait, such as 500ms, 30s or 5m
    #[arg(long, default_value = "30s", value_name = "TIME")]
    pub(crate) timeout: Timeout,
    /// Tip for the block proposer, in tokens; raises the priority [default: 0; if blocks are full, what the node suggests, up to 0.01]
    #[arg(long, value_name = "TOKENS")]
    pub(crate) tip: Option<Amount>,
    /// Rank above other transactions without a tip by proof of work: 1 to 12; each step doubles the time
    #[arg(long, value_name = "EFFORT", value_parser = clap::value_parser!(u8).range(1..=12))]
    pub(crate) work_effort: Option<u8>,
    /// Maximum total fee [default: twice the current base fee, plus the tip]
    #[arg(long, value_name = "TOKENS")]
    pub(crate) fee_max: Option<Amount>,
    /// Nonce of the transaction [default: the sender's next free one]
    #[arg(long, value_name = "N")]
    pub(crate) nonce: Option<Nonce>,
    /// Number of blocks after which the transaction expires
    #[arg(long, value_parser = parse_valid_for, default_value = "100", value_name = "BLOCKS")]
    pub(crate) valid_for: BlockCount,
}

impl SendOptions {
    pub(crate) fn password_file(&self) -> Option<&PathBuf> {
        self.password.password_file.as_ref()
    }
}

fn parse_valid_for(text: &str) -> Result<BlockCount, String> {
    let count: BlockCount = text.parse().map_err(|error| format!("{error}"))?;
    if count == BlockCount::new(0) {
        return Err("expected at least 1 block".to_owned());
    }
    Ok(count)
}

#[derive(Debug, Args)]
pub(crate) struct ShowTransaction {
    /// Transaction id: 64 hex digits
    #[arg(value_name = "ID")]
    pub(crate) transaction: TransactionId,
}

#[derive(Debug, Args)]
pub(crate) struct WaitTransaction {
    /// Transaction id: 64 hex digits
    #[arg(value_name = "ID")]
    pub(crate) transaction: TransactionId,
    /// Maximum time to wait, such as 500ms, 30s or 5m
    #[arg(long, default_value = "30s", value_name = "TIME")]
    pub(crate) timeout: Timeout,
    /// Wait also until a proof of the result exists
    #[arg(long)]
    pub(crate) provable: bool,
}
