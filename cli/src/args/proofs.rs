//! `pyralog prove …`, `pyralog verify` and `pyralog light …`

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use hyper::Uri;
use pyralog_light::witness::{LogKey, WitnessKey};
use pyralog_primitives::action::Name;
use pyralog_primitives::{Hash, LeafIndex, TransactionId};

use super::{ProvingKeySource, SendOptions};
use crate::account_ref::AccountRef;
use crate::describe::EntryKey;
use pyralog_sdk::Timeout;
use pyralog_terminal::trust::{SyncOptions, TrustOptions};

#[derive(Debug, Subcommand)]
pub(crate) enum ProveCommand {
    /// Prove a row of the SQL database
    #[command(after_help = "\
The file shows the row to anyone who has the genesis document of the network. If
the chain has not committed to the row yet, the command waits for it.

Examples:
  pyralog prove row accounts 1 -o ada.proof
  pyralog prove row accounts 1 -o ada.proof --columns id,balance
  pyralog prove row accounts 1 -o ada.proof --history
  pyralog prove row freight.handovers box-7 -o box-7.proof --disclose price
  pyralog verify ada.proof --genesis net.toml")]
    Row(super::ProveRow),
    #[command(flatten)]
    Chain(ProofSubject),
    /// Hide a column in the proof of a row, and prove only that it is within bounds
    #[command(after_help = "\
The column must be shown in the proof, and have the type integer, bigint, date,
timestamp or timestamptz. A bound without a time zone is in UTC. Other columns
stay as they are. The command needs no node.

Examples:
  pyralog prove range ada.proof balance --min 100 -o rich.proof
  pyralog prove range ada.proof born --max 2008-12-26 -o adult.proof
  pyralog verify adult.proof --genesis net.toml")]
    Range(ProveRange),
    /// Get a timestamp of a proof from an outside authority
    #[command(after_help = "\
Whoever controls the validators can rewrite the chain's history. A timestamp
shows that the blocks of the proof existed at a certain time, also if you do not
trust the validators. The authority (RFC 3161) receives only a hash. `pyralog
verify --timestamp` verifies the timestamp offline.

Examples:
  pyralog prove timestamp ada.proof --authority http://timestamp.digicert.com
  pyralog prove timestamp ada.proof --request ada.tsq")]
    Timestamp(TimestampProof),
    /// Log a proof where outside witnesses see it
    #[command(after_help = "\
Whoever controls the validators can rewrite the chain's history. Witnesses (C2SP)
remember it: they cosign a log of block hashes only if it still has all earlier
entries. The command creates the log in DIR at its first use, and prints its key,
which the operators of the witnesses must add. They receive only hashes. `pyralog
verify --tlog-proof` verifies the result offline.

Examples:
  pyralog prove witness ada.proof --log headers --witness https://example.com")]
    Witness(WitnessProof),
}

#[derive(Debug, Args)]
pub(crate) struct TimestampProof {
    /// Proof file, of a row or of data on the chain
    pub(crate) file: PathBuf,
    /// URL of the timestamp authority (TSA)
    #[arg(
        long,
        value_name = "URL",
        value_parser = parse_http_url,
        required_unless_present = "request"
    )]
    pub(crate) authority: Option<Uri>,
    /// Timestamp file to write [default: FILE.tsr]
    #[arg(
        short = 'o',
        long = "out",
        value_name = "FILE",
        conflicts_with = "request"
    )]
    pub(crate) timestamp: Option<PathBuf>,
    /// Certificate of the authority or its issuer; rejects all others
    #[arg(long, value_name = "FILE", conflicts_with = "request")]
    pub(crate) authority_certificate: Option<PathBuf>,
    /// Write the request to this file instead of sending it
    #[arg(long, value_name = "FILE", conflicts_with = "authority")]
    pub(crate) request: Option<PathBuf>,
    /// Replace the file to write if it exists
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct WitnessProof {
    /// Proof file, of a row or of data on the chain
    pub(crate) file: PathBuf,
    /// Directory of the log: keep it, and use the same one for all proofs of a chain
    #[arg(long, value_name = "DIR")]
    pub(crate) log: PathBuf,
    /// URL of a witness; repeat the option for several ones
    #[arg(
        long = "witness",
        value_name = "URL",
        value_parser = parse_http_url,
        required = true
    )]
    pub(crate) witnesses: Vec<Uri>,
    /// Verifier key of a witness that must cosign; repeat the option for several ones
    #[arg(long = "witness-key", value_name = "VKEY")]
    pub(crate) witness_keys: Vec<WitnessKey>,
    /// File to write [default: FILE.tlog-proof]
    #[arg(short = 'o', long = "out", value_name = "FILE")]
    pub(crate) tlog_proof: Option<PathBuf>,
    /// Replace the file to write if it exists
    #[arg(long)]
    pub(crate) force: bool,
}

fn parse_http_url(text: &str) -> Result<Uri, &'static str> {
    let url = text.parse::<Uri>().ok();
    url.filter(|url| matches!(url.scheme_str(), Some("http" | "https")))
        .ok_or("expected an http:// or https:// URL, such as https://example.com")
}

#[derive(Debug, Subcommand)]
pub(crate) enum ProofSubject {
    /// Prove the balance and nonce of an account
    Account {
        /// Address, name of a local key, or dev-0 … dev-9
        #[arg(value_name = "ADDRESS")]
        account: AccountRef,
        #[command(flatten)]
        target: ProofTarget,
    },
    /// Prove the value of a key, or that the key does not exist
    Entry {
        /// Namespace
        namespace: Name,
        /// Key: text, or hex:…
        key: EntryKey,
        #[command(flatten)]
        target: ProofTarget,
    },
    /// Prove that the chain has verified a proof of a claim, or that it has not
    Claim {
        /// Hash of the claim, from the event of `pyralog tx verify-proof`
        digest: Hash,
        #[command(flatten)]
        target: ProofTarget,
    },
    /// Prove the result of a transaction
    Receipt {
        /// Transaction id: 64 hex digits
        transaction: TransactionId,
        #[command(flatten)]
        target: ProofTarget,
    },
    /// Prove that a transaction is in a block
    Transaction {
        /// Transaction id: 64 hex digits
        transaction: TransactionId,
        #[command(flatten)]
        target: ProofTarget,
    },
    /// Prove an event of a transaction
    Event {
        /// Transaction id: 64 hex digits
        transaction: TransactionId,
        /// Index of the event in the transaction, from 0
        #[arg(value_name = "N")]
        event: LeafIndex,
        #[command(flatten)]
        target: ProofTarget,
    },
    /// Prove an entry of a journal
    JournalEntry {
        /// Name of the journal
        #[arg(value_name = "NAME")]
        journal: Name,
        /// Index of the entry, from 0
        index: LeafIndex,
        #[command(flatten)]
        target: ProofTarget,
    },
    /// Prove when and by whom a document was notarized, or that it was not
    Notarization {
        /// BLAKE3 hash of the document: 64 hex digits
        digest: Hash,
        #[command(flatten)]
        target: ProofTarget,
    },
    /// Prove how many blocks a validator missed
    MissedBlocks {
        /// Address of the validator, or the name of its local key
        #[arg(value_name = "ADDRESS")]
        validator: AccountRef,
        #[command(flatten)]
        target: ProofTarget,
    },
}

/// Destination of a proof.
#[derive(Debug, Args)]
pub(crate) struct ProofTarget {
    /// Proof file to write, - for standard output
    #[arg(short = 'o', long = "out", value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Replace FILE if it exists
    #[arg(long)]
    pub(crate) force: bool,
    /// Maximum time to wait until the proof exists, such as 500ms, 30s or 5m
    #[arg(long, default_value = "30s", value_name = "TIME")]
    pub(crate) timeout: Timeout,
}

#[derive(Debug, Args)]
pub(crate) struct ProveRange {
    /// Proof of one version of a row, from `pyralog prove row`
    pub(crate) proof: PathBuf,
    /// Column to hide
    pub(crate) column: String,
    /// Lower bound, inclusive; pass it, or --max, or both
    #[arg(
        long,
        value_name = "VALUE",
        allow_hyphen_values = true,
        required_unless_present = "max"
    )]
    pub(crate) min: Option<String>,
    /// Upper bound, inclusive
    #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
    pub(crate) max: Option<String>,
    /// Proof file to write
    #[arg(short = 'o', long = "out", value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Also write the range proof for `pyralog tx verify-proof`
    #[arg(long, value_name = "FILE")]
    pub(crate) export: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) proving_key: ProvingKeySource,
    /// Replace the proof file if it exists
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LightCommand {
    /// Verify the latest header of a node, and remember it
    #[command(after_help = "\
The light client starts from its last verified header, or else from the genesis
document. If that is older than the trusting period, it needs a checkpoint.

Examples:
  pyralog light sync --genesis net.toml --node https://rpc.example.com \\
    --witness https://rpc.example.org
  pyralog light sync --genesis net.toml --checkpoint 81234:5f0c…9a")]
    Sync(LightArgs<SyncOptions>),
    /// Print the trust anchor that the client libraries start from
    #[command(after_help = "\
Without --checkpoint, the command needs no node.

Examples:
  pyralog light trust-anchor --genesis net.toml > anchor.json")]
    TrustAnchor(LightArgs<TrustOptions>),
    /// Report the evidence of an attack that the light client has detected
    #[command(after_help = "\
The command sends the evidence that the chain of the node accepts. Run it for
both nodes of the conflict: only the real chain matters.

Examples:
  pyralog light report attack.json --node https://rpc.example.org --from alice")]
    Report {
        /// File that the light client has written
        file: PathBuf,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Verify signed tree heads of databases, and compare those of the same size
    #[command(after_help = "\
With `SET pyralog.sign_tree_head = on`, the server signs its record log after
each commit. `SHOW pyralog.signed_tree_head` returns the signature. Two tree
heads of the same size with different roots prove that the server has shown
different histories.

Examples:
  pyralog light tree-heads mine.head yours.head
  pyralog audit ./data --genesis net.toml --tree-head mine.head")]
    TreeHeads(CompareTreeHeads),
}

#[derive(Debug, Args)]
pub(crate) struct LightArgs<T: Args> {
    /// Genesis document, from a source that you trust
    #[arg(long, value_name = "FILE")]
    pub(crate) genesis: PathBuf,
    #[command(flatten)]
    pub(crate) options: T,
}

#[derive(Debug, Args)]
pub(crate) struct CompareTreeHeads {
    /// Files with one signed tree head each, in hexadecimal digits
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct VerifyProof {
    /// Proof file, - for standard input
    pub(crate) file: PathBuf,
    /// Genesis document of the network
    #[arg(long, value_name = "FILE")]
    pub(crate) genesis: PathBuf,
    /// Document that a notarization proof must be about
    #[arg(long, value_name = "FILE")]
    pub(crate) document: Option<PathBuf>,
    /// Verifying key of a range proof, from a ceremony that you trust; development networks need none
    #[arg(long, value_name = "FILE")]
    pub(crate) verifying_key: Option<PathBuf>,
    /// Timestamp of the proof by an outside authority; see `pyralog prove timestamp`
    #[arg(long, value_name = "FILE", requires = "authority_certificate")]
    pub(crate) timestamp: Option<PathBuf>,
    /// Certificate of the authority, or of its issuer, from a source that you trust
    #[arg(long, value_name = "FILE", requires = "timestamp")]
    pub(crate) authority_certificate: Option<PathBuf>,
    /// Proof that witnesses saw the blocks; see `pyralog prove witness`
    #[arg(long, value_name = "FILE", requires = "log_key")]
    pub(crate) tlog_proof: Option<PathBuf>,
    /// Verifier key of the log
    #[arg(long, value_name = "VKEY", requires = "witness_keys")]
    pub(crate) log_key: Option<LogKey>,
    /// Verifier key of a witness that you trust; repeat the option for several ones
    #[arg(long = "witness-key", value_name = "VKEY", requires = "tlog_proof")]
    pub(crate) witness_keys: Vec<WitnessKey>,
    /// Number of these witnesses that must have cosigned the log [default: all]
    #[arg(long, value_name = "N", requires = "tlog_proof")]
    pub(crate) quorum: Option<NonZeroUsize>,
}
