//! `pyralog zk shielded …`

use std::path::PathBuf;

use clap::{Args, Subcommand};
use pyralog_primitives::Amount;
use pyralog_prover::notes::ShieldedAddress;

use super::{PasswordSource, ProvingKeySource, SendOptions, parse_amount};
use crate::account_ref::AccountRef;
use pyralog_sdk::Timeout;

#[derive(Debug, Subcommand)]
pub(crate) enum ShieldedCommand {
    /// Show the shielded address of a key
    #[command(after_help = "\
Every key has one. Nobody can link it to the key's account.

Examples:
  pyralog zk shielded address alice")]
    Address(WalletKey),
    /// Show the shielded balance of a key
    #[command(after_help = "\
The command downloads all notes, and decrypts yours on this machine.

Examples:
  pyralog zk shielded balance alice --genesis net.toml")]
    Balance {
        #[command(flatten)]
        wallet: WalletKey,
        #[command(flatten)]
        trust: ScanTrust,
    },
    /// Move tokens from an account into the shielded pool
    #[command(after_help = "\
Account and amount are public; the shielded address is hidden.

Examples:
  pyralog zk shielded shield alice 100 --from alice --wait
  pyralog zk shielded shield pyrz1… 100 --from alice")]
    Shield {
        /// Recipient: a shielded address, or the name of a local key
        #[arg(value_parser = parse_recipient)]
        to: ShieldedRecipient,
        /// Amount in tokens
        #[arg(value_parser = parse_amount)]
        amount: Amount,
        #[command(flatten)]
        proving_key: ProvingKeySource,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Transfer shielded tokens; sender, recipient and amount are hidden
    #[command(after_help = "\
The notes pay the fee, and a one-time key signs. The node sees your IP address.

Examples:
  pyralog zk shielded transfer pyrz1… 30 --from alice --genesis net.toml --wait")]
    Transfer {
        /// Recipient: a shielded address, or the name of a local key
        #[arg(value_parser = parse_recipient)]
        to: ShieldedRecipient,
        /// Amount in tokens
        #[arg(value_parser = parse_amount)]
        amount: Amount,
        #[command(flatten)]
        spending: SpendOptions,
    },
    /// Move shielded tokens to an account
    #[command(after_help = "\
Account and amount are public; the spent notes are hidden.

Examples:
  pyralog zk shielded unshield pyr1… 10 --from bob --genesis net.toml --wait")]
    Unshield {
        /// Recipient: an address, the name of a local key, or dev-0 … dev-9
        to: AccountRef,
        /// Amount in tokens
        #[arg(value_parser = parse_amount)]
        amount: Amount,
        #[command(flatten)]
        spending: SpendOptions,
    },
    /// Write a viewing key, which shows incoming notes and cannot spend them
    #[command(after_help = "\
A viewing key shows all past and future incoming notes, and cannot be revoked.

Examples:
  pyralog zk shielded viewing-key alice alice.view")]
    ViewingKey {
        #[command(flatten)]
        wallet: WalletKey,
        /// Output file
        file: PathBuf,
    },
    /// List the notes that a viewing key has received, including change
    #[command(after_help = "\
The list does not show which notes are spent, so its sum is not a balance.

Examples:
  pyralog zk shielded notes alice.view --genesis net.toml")]
    Notes {
        /// File with the viewing key, - for standard input
        file: PathBuf,
        #[command(flatten)]
        trust: ScanTrust,
    },
}

/// Recipient of a note, as typed by a user.
#[derive(Clone, Debug)]
pub(crate) enum ShieldedRecipient {
    Address(ShieldedAddress),
    /// Local key, which must be decrypted to derive its address.
    Key(AccountRef),
}

fn parse_recipient(text: &str) -> Result<ShieldedRecipient, String> {
    if text
        .strip_prefix(ShieldedAddress::PREFIX)
        .is_some_and(|rest| rest.starts_with('1'))
    {
        let address = text.parse::<ShieldedAddress>();
        return address
            .map(ShieldedRecipient::Address)
            .map_err(|error| error.to_string());
    }
    match text.parse::<AccountRef>() {
        Ok(AccountRef::Address(_)) => Err(
            "this is the address of an account; ask the recipient for `pyralog zk shielded address`"
                .to_owned(),
        ),
        Ok(key) => Ok(ShieldedRecipient::Key(key)),
        Err(error) => Err(error.to_string()),
    }
}

/// Key from which a shielded wallet is derived.
#[derive(Debug, Args)]
pub(crate) struct WalletKey {
    /// Name of a local key, or dev-0 … dev-9
    pub(crate) key: AccountRef,
    #[command(flatten)]
    pub(crate) password: PasswordSource,
}

/// Source of trust for a scan.
#[derive(Debug, Args)]
pub(crate) struct ScanTrust {
    /// Verify the notes with this genesis document; without it, the node can invent payments and find
    /// out which notes are yours
    #[arg(long, value_name = "FILE")]
    pub(crate) genesis: Option<PathBuf>,
}

/// Options of a transaction that spends notes.
#[derive(Debug, Args)]
#[command(next_help_heading = "Sending")]
pub(crate) struct SpendOptions {
    /// Owner of the notes: the name of a local key, or dev-0 … dev-9
    #[arg(long, value_name = "KEY")]
    pub(crate) from: AccountRef,
    #[command(flatten)]
    pub(crate) password: PasswordSource,
    #[command(flatten)]
    pub(crate) proving_key: ProvingKeySource,
    #[command(flatten)]
    pub(crate) trust: ScanTrust,
    /// Abort if the fee exceeds this; it is computed at twice the base fee, and not refunded
    #[arg(long, default_value = "1", value_name = "TOKENS")]
    pub(crate) fee_max: Amount,
    /// Wait until the transaction is final, and show its result
    #[arg(long)]
    pub(crate) wait: bool,
    /// Maximum time to wait, such as 500ms, 30s or 5m
    #[arg(long, default_value = "30s", value_name = "TIME")]
    pub(crate) timeout: Timeout,
}
