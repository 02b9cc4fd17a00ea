//! Command-line arguments, one file for each group of subcommands.

mod auction;
mod audit;
mod changes;
mod cluster;
mod db;
mod events;
mod evidence;
mod genesis;
mod gov;
mod keys;
mod mirror;
mod multisite;
mod network;
mod node;
mod peers;
mod proofs;
mod queries;
mod rollup;
mod rows;
mod shielded;
mod sql;
mod stake;
mod storage;
mod timelock;
mod transactions;
mod validator;

use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Parser, Subcommand};
use clap_complete::Shell;
use pyralog_primitives::Amount;

pub(crate) use auction::{AuctionCommand, BidArgs};
pub(crate) use audit::AuditDatabase;
pub(crate) use changes::FollowChanges;
pub(crate) use cluster::{
    ClusterCommand, ClusterDir, CreateCluster, CreateToken, DrainMember, FenceMembers, RemoveMember,
};
pub(crate) use db::DbCommand;
pub(crate) use events::FollowEvents;
pub(crate) use evidence::EvidenceCommand;
pub(crate) use genesis::{
    AddAccount, AddBootstrapPeer, AddValidator, FetchGenesis, GenesisCommand, NewGenesis,
    WriteGentx,
};
pub(crate) use gov::{GovCommand, ProposeCommand, RelationKind};
pub(crate) use keys::{
    DerivationOptions, ExportKey, ImportKey, KeysCommand, MnemonicLength, NewKey, Payload,
    ProvePossession, ShowKey, SignText, VerifyText,
};
pub(crate) use mirror::{MirrorCommand, RemoveMirror};
pub(crate) use multisite::{InitSite, MultisiteCommand, SiteStatus};
pub(crate) use network::{JoinNetwork, NetworkCommand, NewNetwork};
pub(crate) use node::{NodeCommand, RunDoctor, ShowTop, WaitForNode};
pub(crate) use peers::{AddPeer, AdminTokenSource, BanPeer, PeersCommand, UnbanPeer};
pub(crate) use proofs::{
    CompareTreeHeads, LightArgs, LightCommand, ProofSubject, ProofTarget, ProveCommand, ProveRange,
    TimestampProof, VerifyProof, WitnessProof,
};
pub(crate) use queries::{
    AtHeight, QueryAccount, QueryBlock, QueryCommand, QueryEntries, QueryEntry, QueryJournal,
    QueryJournalEntry, QueryMissedBlocks, QueryNotarization, QueryReceipt,
};
pub(crate) use rollup::{RequestOptions, RollupCommand, RollupPayment, SubmitBatches};
pub(crate) use rows::{ProveRow, SqlServer};
pub(crate) use shielded::{ScanTrust, ShieldedCommand, ShieldedRecipient, SpendOptions, WalletKey};
pub(crate) use sql::RunSql;
pub(crate) use stake::StakeCommand;
pub(crate) use storage::StorageCommand;
pub(crate) use timelock::TimelockCommand;
pub(crate) use transactions::{Document, SendOptions, SendSql, TxCommand, WaitTransaction};
pub(crate) use validator::{ExportGuard, GuardCommand, ImportGuard, ShowGuard, ValidatorCommand};

use crate::zk::ZkCommand;
use pyralog_sdk::NodeUrl;
use pyralog_terminal::Format;

/// Headings of the help, each with its first command.
const GROUPS: [(&str, &str); 5] = [
    ("Data and proofs", "sql"),
    ("Databases", "db"),
    ("Nodes and networks", "node"),
    ("Accounts and the chain", "keys"),
    ("Other", "completions"),
];

/// Returns the layout of the help, with the commands in groups.
fn help_template() -> String {
    let mut text = String::from("{about}\n\n{usage-heading} {usage}\n");
    for command in Command::augment_subcommands(clap::Command::new("")).get_subcommands() {
        let (name, about) = (
            command.get_name(),
            command.get_about().cloned().unwrap_or_default(),
        );
        if let Some((heading, _)) = GROUPS.iter().find(|(_, first)| *first == name) {
            text.extend(["\n", heading, ":\n"]);
        }
        text.extend([format!("  {name:12} {about}\n")]);
    }
    text + "\nOptions:\n{options}{after-help}"
}

/// Use Pyralog databases and networks.
#[derive(Debug, Parser)]
#[command(
    name = "pyralog",
    version,
    arg_required_else_help = true,
    disable_help_subcommand = true,
    help_template = help_template(),
    after_help = "\
Examples:
  pyralog sql -c 'SELECT 1'                  query the database of the node
  pyralog prove row orders 1 -o order.proof  prove a row
  pyralog network genesis fetch net.toml
  pyralog verify order.proof --genesis net.toml
  pyralog node status                        query the node on this machine
  pyralog tx transfer dev-1 5 --from dev-0 --wait

Servers, and commands on their files, are in the program pyralog-node.

Exit codes: 0 success, 1 failure, 2 invalid usage, 69 node unreachable, 73 file
locked by another process, 74 I/O error or corrupt file, 78 invalid genesis
document or configuration, 130 interrupted by Ctrl-C."
)]
pub(crate) struct Args {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Options of every command.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Everywhere")]
pub(crate) struct Global {
    #[arg(
        long,
        global = true,
        value_name = "DIR",
        help = "Directory for keys and data [default: $PYRALOG_HOME, else pyralog in \
                $XDG_DATA_HOME or ~/.local/share]"
    )]
    pub(crate) home: Option<PathBuf>,
    #[arg(
        long,
        global = true,
        value_name = "URL",
        help = "URL of the node, http://… or ws://… [default: $PYRALOG_NODE, else the URL in \
                HOME/endpoint, which a running node writes, else http://127.0.0.1:26657]"
    )]
    pub(crate) node: Option<NodeUrl>,
    /// Output format
    #[arg(long, global = true, value_enum, default_value_t, value_name = "FORM")]
    pub(crate) output: Format,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run SQL statements
    #[command(after_help = "\
Without -c and -f, reads statements from the terminal, or from standard input.
Stops at the first error.

Examples:
  pyralog sql                                connect to the node that started last
  pyralog sql postgresql://db.example.org/pyralog -c 'SELECT * FROM accounts'
  pyralog sql -f schema.sql
  pyralog sql --csv -c 'SELECT * FROM accounts' > accounts.csv")]
    Sql(RunSql),
    /// Prove a row of a database, or data on the chain
    #[command(subcommand)]
    Prove(ProveCommand),
    /// Verify a proof file offline, and print what it proves
    #[command(after_help = "\
The command sends no requests to any node. Get the genesis document from a
source that you trust, or compare its hash (`pyralog network genesis hash`) with one
that you trust. The command trusts only the validators of the genesis document.

Examples:
  pyralog verify alice.proof --genesis net.toml
  pyralog verify note.proof --genesis net.toml --document note.txt
  pyralog verify ada.proof --genesis net.toml \\
    --timestamp ada.proof.tsr --authority-certificate authority.pem
  pyralog verify ada.proof --genesis net.toml \\
    --tlog-proof ada.proof.tlog-proof --log-key VKEY --witness-key VKEY
  pyralog verify - --genesis net.toml --output json < alice.proof")]
    Verify(Box<VerifyProof>),
    /// Check that a database matches what the chain has committed to
    #[command(after_help = "\
With DIR, reads all data of a database that no server has open, recomputes the
record of each row, and compares the records with the chain. This needs the
program pyralog-node.

With --state, checks a running database from any machine, without privileges:
its log is append-only, matches its anchors, and is anchored in time. --follow
repeats that every minute; if the database or the node is unreachable, it exits
with 69 after --anchor-delay-max.

Exits with 1 if anything differs.

Examples:
  pyralog audit ./data --genesis net.toml
  pyralog sql -c \"SELECT backup('/srv/copy')\"    # while the server runs
  pyralog audit /srv/copy --genesis net.toml --backup
  pyralog audit --state shop.state --genesis net.toml --follow \\
    --url postgresql://auditor@db.example.org/pyralog")]
    Audit(Box<AuditDatabase>),
    /// Stream changes; manage mirrors and multi-site replication
    #[command(subcommand)]
    Db(DbCommand),
    /// Replicate a database on several machines
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Watch, diagnose and administer a node
    #[command(subcommand)]
    Node(NodeCommand),
    /// Create, explain and check networks and their genesis documents
    #[command(subcommand)]
    Network(NetworkCommand),
    /// Follow the headers of a chain without trusting a node
    #[command(subcommand)]
    Light(LightCommand),
    /// Create, list and use keys
    #[command(subcommand)]
    Keys(KeysCommand),
    /// Send transactions and show their status
    #[command(subcommand)]
    Tx(TxCommand),
    /// Query the state, blocks, receipts and events of the chain
    #[command(subcommand)]
    Query(QueryCommand),
    /// Submit proposals and vote on them
    #[command(subcommand)]
    Gov(GovCommand),
    /// Run a validator, stake tokens, report double-signing
    #[command(subcommand)]
    Validator(ValidatorCommand),
    /// Private transfers, rollups, auctions and other zero-knowledge proofs
    #[command(subcommand)]
    Zk(ZkCommand),
    /// Print shell completions
    #[command(after_help = "\
Examples:
  pyralog completions bash > ~/.local/share/bash-completion/completions/pyralog
  pyralog completions zsh > ~/.zfunc/_pyralog
  pyralog completions fish > ~/.config/fish/completions/pyralog.fish")]
    Completions {
        /// Shell to complete for
        shell: Shell,
    },
}

/// Source of a key's password.
#[derive(Debug, clap::Args)]
pub(crate) struct PasswordSource {
    /// Read the password from the first line of FILE, - for standard input [default:
    /// prompt on the terminal]
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
}

/// Returns a parser for these values, by their names.
fn enum_parser<T: Copy + Send + Sync + 'static, const N: usize>(
    all: [T; N],
    name: fn(T) -> &'static str,
) -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(all.map(name)).map(move |text| {
        let value = all.into_iter().find(|value| name(*value) == text);
        value.expect("the parser admits only these names")
    })
}

/// Source of the proving key of a circuit.
#[derive(Debug, clap::Args)]
pub(crate) struct ProvingKeySource {
    /// The .zkey file of the circuit's ceremony; development networks need none
    #[arg(long, value_name = "FILE")]
    pub(crate) proving_key: Option<PathBuf>,
}

fn parse_amount(text: &str) -> Result<Amount, String> {
    match text.parse::<Amount>() {
        Ok(Amount::ZERO) => Err("expected more than 0".to_owned()),
        parsed => parsed.map_err(|error| error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn command_line_definition_is_consistent() {
        Args::command().debug_assert();
    }

    #[test]
    fn top_level_has_few_commands_and_begins_with_the_central_ones() {
        let command = Args::command();
        let names: Vec<_> = command
            .get_subcommands()
            .map(clap::Command::get_name)
            .collect();
        assert!(names.len() <= 16, "{names:?}");
        assert_eq!(names[..4], ["sql", "prove", "verify", "audit"]);
        assert!(GROUPS.iter().all(|(_, first)| names.contains(first)));
    }
}
