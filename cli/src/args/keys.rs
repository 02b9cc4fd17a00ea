//! `pyralog keys …`

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use pyralog_genesis::ChainId;
use pyralog_keys::{AccountIndex, Description};
use pyralog_primitives::Signature;

use super::PasswordSource;
use crate::key_name::{KeyName, KeyRef};
use crate::payload::PayloadSource;

#[derive(Debug, Subcommand)]
pub(crate) enum KeysCommand {
    /// Create a key and show its mnemonic once
    #[command(after_help = "\
The mnemonic is printed to standard output, on its own line. Write it down: it
is the only way to recover the key if the file or its password is lost.

Examples:
  pyralog keys new alice
  pyralog keys new bob --words 12 --password-file bob.password")]
    New(NewKey),
    /// Import a key from its mnemonic or from a key file
    #[command(after_help = "\
The mnemonic is read from a terminal prompt or from standard input. It is never
an argument, because every user of the machine can read arguments.

Examples:
  pyralog keys import alice
  pyralog keys import alice --keystore backup/alice.json
  pass show alice-mnemonic | pyralog keys import alice --password-file password")]
    Import(ImportKey),
    /// List the local keys
    List,
    /// Show the public key and address of a key; needs no password
    #[command(after_help = "\
Examples:
  pyralog keys show alice
  pyralog network genesis add-account net.toml \"$(pyralog keys show alice --address)\" 5")]
    Show(ShowKey),
    /// Print the encrypted file of a key, for a backup or another machine
    #[command(after_help = "\
Examples:
  pyralog keys export alice > alice-backup.json
  pyralog keys export alice --unencrypted --yes")]
    Export(ExportKey),
    /// Sign a text or file
    #[command(after_help = "\
Every byte is signed, including a line break at the end. The signature is valid
for texts only, never for a transaction or vote.

Examples:
  pyralog keys sign alice \"I own this domain\"
  pyralog keys sign alice --file release.tar.gz
  git log -1 | pyralog keys sign alice -")]
    Sign(SignText),
    /// Verify a signature of a text or file
    #[command(after_help = "\
Examples:
  pyralog keys verify alice $SIGNATURE \"I own this domain\"
  pyralog keys verify 3b6a27bc…29 $SIGNATURE --file release.tar.gz")]
    Verify(VerifyText),
    /// Create a validator's proof of possession for a genesis document
    #[command(after_help = "\
Run this on the machine that has the key, and pass both values to the author of
the genesis document:
  pyralog keys possession alice --chain-id my-net
  pyralog network genesis add-validator net.toml --name Alice --stake 1000 \\
      --public-key … --possession …")]
    Possession(ProvePossession),
}

/// Number of words of a new mnemonic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum MnemonicLength {
    /// 128 bits
    #[value(name = "12")]
    Twelve,
    /// 256 bits
    #[default]
    #[value(name = "24")]
    TwentyFour,
}

#[derive(Debug, Args)]
pub(crate) struct NewKey {
    /// Name of the new key: a-z, 0-9, '.', '_' and '-'
    pub(crate) name: KeyName,
    /// Number of words of the mnemonic
    #[arg(long, value_enum, default_value_t, value_name = "COUNT")]
    pub(crate) words: MnemonicLength,
    #[command(flatten)]
    pub(crate) derivation: DerivationOptions,
    #[command(flatten)]
    pub(crate) password: PasswordSource,
}

/// Options of a key that is derived from a mnemonic.
#[derive(Debug, Args)]
pub(crate) struct DerivationOptions {
    /// Account index in the derivation path
    #[arg(long, value_parser = parse_account_index, default_value = "0", value_name = "N")]
    pub(crate) account: AccountIndex,
    /// Description of the key; readable without the password
    #[arg(
        long,
        default_value = "",
        hide_default_value = true,
        value_name = "TEXT"
    )]
    pub(crate) description: Description,
}

fn parse_account_index(text: &str) -> Result<AccountIndex, String> {
    let number = text.parse().map_err(|_| "expected a number below 2³¹")?;
    AccountIndex::new(number).map_err(|error| error.to_string())
}

#[derive(Debug, Args)]
pub(crate) struct ImportKey {
    /// Name of the new key: a-z, 0-9, '.', '_' and '-'
    pub(crate) name: KeyName,
    /// Import an encrypted key file, - for standard input
    #[arg(long, value_name = "FILE", conflicts_with_all = ["account", "description"])]
    pub(crate) keystore: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) derivation: DerivationOptions,
    #[command(flatten)]
    pub(crate) password: PasswordSource,
}

#[derive(Debug, Args)]
pub(crate) struct ShowKey {
    /// Name of the key
    pub(crate) name: KeyName,
    /// Print only the public key
    #[arg(long)]
    pub(crate) public_key: bool,
    /// Print only the address
    #[arg(long, conflicts_with = "public_key")]
    pub(crate) address: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ExportKey {
    /// Name of the key
    pub(crate) name: KeyName,
    /// Print the secret seed in hex instead: anyone who sees it controls the key
    #[arg(long)]
    pub(crate) unencrypted: bool,
    /// Confirm --unencrypted
    #[arg(long, requires = "unencrypted")]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) password: PasswordSource,
}

/// Text to sign or verify.
#[derive(Debug, Args)]
pub(crate) struct Payload {
    /// Text, - for standard input [default: standard input]
    pub(crate) text: Option<String>,
    /// Read the content of FILE, - for standard input
    #[arg(long, value_name = "FILE", conflicts_with = "text")]
    pub(crate) file: Option<PathBuf>,
}

impl Payload {
    pub(crate) fn source(&self) -> PayloadSource<'_> {
        PayloadSource::new(self.text.as_deref(), self.file.as_deref())
    }
}

#[derive(Debug, Args)]
pub(crate) struct SignText {
    /// Name of the key
    pub(crate) name: KeyName,
    #[command(flatten)]
    pub(crate) payload: Payload,
    #[command(flatten)]
    pub(crate) password: PasswordSource,
}

#[derive(Debug, Args)]
pub(crate) struct VerifyText {
    /// Public key, or name or address of a local key
    pub(crate) key: KeyRef,
    /// Signature, in hex
    pub(crate) signature: Signature,
    #[command(flatten)]
    pub(crate) payload: Payload,
}

#[derive(Debug, Args)]
pub(crate) struct ProvePossession {
    /// Name of the key
    pub(crate) name: KeyName,
    /// Chain id of the network on which the key validates
    #[arg(long, value_name = "ID")]
    pub(crate) chain_id: ChainId,
    #[command(flatten)]
    pub(crate) password: PasswordSource,
}
