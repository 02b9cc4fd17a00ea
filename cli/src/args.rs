//! Command-line arguments, one file for each group of subcommands.

mod auction;
mod audit;
mod changes;
mod cluster;
mod consensus;
mod db;
mod events;
mod evidence;
mod genesis;
mod gossip;
mod gov;
mod keys;
mod light;
mod mirror;
mod network;
mod operations;
mod peers;
mod proofs;
mod queries;
mod rollup;
mod rows;
mod shielded;
mod snapshot;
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
pub(crate) use audit::{AuditDatabase, DemoCommand, MonitorDatabase, TamperRow};
pub(crate) use changes::FollowChanges;
pub(crate) use cluster::{
    AddMember, ClusterCommand, ClusterDir, CreateCluster, CreateToken, DrainMember, IssueIds,
    RemoveMember, Role,
};
pub(crate) use consensus::ConsensusCommand;
pub(crate) use db::{AuthMethod, CopyDatabase, DatabaseDir, DbCommand, ServeDatabase};
pub(crate) use events::{FollowEvents, WaitApi};
pub(crate) use evidence::EvidenceCommand;
pub(crate) use genesis::{
    AddAccount, AddBootstrapPeer, AddValidator, FetchGenesis, GenesisCommand, NewGenesis,
    WriteGentx,
};
pub(crate) use gossip::{
    GossipCommand, GossipStatusOptions, InitGossip, LocalSite, PeerSites, RunGossip,
};
pub(crate) use gov::{GovCommand, ProposeCommand, RelationKind};
pub(crate) use keys::{
    DerivationOptions, ExportKey, ImportKey, KeysCommand, MnemonicLength, NewKey, Payload,
    ProvePossession, ShowKey, SignText, VerifyText,
};
pub(crate) use light::{ServeLight, SyncOptions, TrustLevel, TrustOptions};
pub(crate) use mirror::MirrorTables;
pub(crate) use network::{JoinNetwork, NetworkCommand, NewNetwork};
pub(crate) use operations::{RunDoctor, ShowTop};
pub(crate) use peers::{AddPeer, AdminTokenSource, BanPeer, PeersCommand, UnbanPeer};
pub(crate) use proofs::{
    CompareTreeHeads, LightCommand, ProofCommand, ProofSubject, ProofTarget, ProveRange,
    TimestampProof, VerifyProof, WitnessProof,
};
pub(crate) use queries::{
    AtHeight, QueryAccount, QueryBlock, QueryCommand, QueryEntries, QueryEntry, QueryJournal,
    QueryJournalEntry, QueryMissedBlocks, QueryNotarization, QueryReceipt,
};
pub(crate) use rollup::{
    RequestOptions, RollupCommand, RollupKind, RollupPayment, RunSequencer, SubmitBatches,
};
pub(crate) use rows::{ProveRow, SqlServer};
pub(crate) use shielded::{ScanTrust, ShieldedCommand, ShieldedRecipient, SpendOptions, WalletKey};
pub(crate) use snapshot::{RestoreSnapshot, SnapshotCommand};
pub(crate) use sql::RunSql;
pub(crate) use stake::StakeCommand;
pub(crate) use storage::StorageCommand;
pub(crate) use timelock::TimelockCommand;
pub(crate) use transactions::{Document, SendOptions, TxCommand, WaitTransaction};
pub(crate) use validator::{ExportGuard, GuardCommand, ImportGuard, ShowGuard, ValidatorCommand};

use crate::endpoint::NodeUrl;
use crate::zk::ZkCommand;
use pyralog_terminal::Format;

/// Use Pyralog databases and networks.
#[derive(Debug, Parser)]
#[command(
    name = "pyralog",
    version,
    arg_required_else_help = true,
    after_help = "\
Examples:
  pyralog sql -c 'SELECT 1'                  query the database of the node
  pyralog prove orders 1 -o order.proof      prove a row
  pyralog status                             query the node on this machine
  pyralog tx transfer dev-1 5 --from dev-0 --wait
  pyralog query account dev-1
  pyralog proof save account dev-1 dev-1.proof
  pyralog genesis fetch net.toml
  pyralog light verify dev-1.proof --genesis net.toml
  pyralog events --name transfer
  pyralog keys new alice                     create a key
  pyralog genesis new --chain-id my-net net.toml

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
    /// Create, list and use keys
    #[command(subcommand)]
    Keys(KeysCommand),
    /// Create and validate genesis documents
    #[command(subcommand)]
    Genesis(GenesisCommand),
    /// Create a consortium network without fees, and check its health
    #[command(subcommand)]
    Network(NetworkCommand),
    /// Explain the consensus of a network
    #[command(subcommand)]
    Consensus(ConsensusCommand),
    /// Send transactions and show their status
    #[command(subcommand)]
    Tx(TxCommand),
    /// Query the state, blocks and receipts of the chain
    #[command(subcommand)]
    Query(QueryCommand),
    /// Subscribe to the events of the chain
    #[command(after_help = "\
Each line begins with a cursor, the position of the event. After a lost
connection the command resumes after the last event. To resume later, pass the
cursor with --after.

Examples:
  pyralog events
  pyralog events --name transfer --address alice
  pyralog events --after 7.0.2 --output json")]
    Events(FollowEvents),
    /// Save proofs of data on the chain (for rows of a database, use `prove`); timestamp or log them
    #[command(subcommand)]
    Proof(ProofCommand),
    /// Prove a row of the SQL database
    #[command(after_help = "\
The file shows the row to anyone who has the genesis document of the network. If
the chain has not committed to the row yet, the command waits for it.

Examples:
  pyralog prove accounts 1 -o ada.proof
  pyralog prove accounts 1 -o ada.proof --columns id,balance
  pyralog prove accounts 1 -o ada.proof --history
  pyralog prove freight.handovers box-7 -o box-7.proof --disclose price
  pyralog light verify ada.proof --genesis net.toml")]
    Prove(ProveRow),
    /// Stream the changes of a table, to standard output or a webhook
    #[command(after_help = "\
Prints one JSON object for each change. With --cursor-file, a later run resumes
after the last delivered change; after a crash, it may deliver some again.

Examples:
  pyralog changes freight.handovers --where \"status = 'lost'\"
  pyralog changes orders --cursor-file orders.cursor --webhook https://erp/hook")]
    Changes(FollowChanges),
    #[command(
        about = "Follow tables of a PostgreSQL database, so that their rows can be proved",
        after_help = "\
Copies the tables, then applies each transaction of the source. PostgreSQL needs
wal_level = logical, and the user REPLICATION. While the mirror is stopped,
PostgreSQL keeps its log for it: end a mirror that you no longer need.

Examples:
  pyralog mirror postgresql://postgres@db/shop -t orders -t customers
  pyralog mirror postgresql://postgres@db/shop --remove"
    )]
    Mirror(MirrorTables),
    /// Replicate tables between independent databases that all accept writes
    #[command(subcommand)]
    Gossip(GossipCommand),
    /// Verify a database against its record log and the chain
    #[command(after_help = "\
Reads all data of a database that no server has open. Recomputes the record of
each row, and compares the records with those that the chain has committed to.
Exits with 1 if anything differs.

Examples:
  pyralog audit ./data --genesis net.toml
  pyralog sql -c \"SELECT backup('/srv/copy')\"    # while the server runs
  pyralog audit /srv/copy --genesis net.toml --backup
  pyralog audit ./data --genesis net.toml --offline")]
    Audit(AuditDatabase),
    /// Watch the record log of a running database
    #[command(after_help = "\
Checks every minute that the log is append-only, that it matches its anchors on
the chain, and that new records are anchored in time. Runs on any machine that
reaches the database and a node, and needs no privileges in the database.

Exits with 1 if a check fails. While the database or the node is unreachable, it
retries every minute, and exits with 69 after --anchor-delay-max.

Examples:
  pyralog monitor shop.state --genesis net.toml
  pyralog monitor shop.state --genesis net.toml --once \
    --url postgresql://auditor@db.example.org/pyralog")]
    Monitor(MonitorDatabase),
    /// Change a row on the disk, to try the audit
    #[command(subcommand)]
    Demo(DemoCommand),
    /// Verify proofs offline, or run a light client
    #[command(subcommand)]
    Light(LightCommand),
    /// Register and manage a validator
    #[command(subcommand)]
    Validator(ValidatorCommand),
    /// Delegate tokens to validators
    #[command(subcommand)]
    Stake(StakeCommand),
    /// Submit proposals and vote on them
    #[command(subcommand)]
    Gov(GovCommand),
    /// Hold and transfer tokens privately
    #[command(subcommand)]
    Shielded(ShieldedCommand),
    /// Create and use rollups
    #[command(subcommand)]
    Rollup(RollupCommand),
    /// Hold sealed-bid auctions
    #[command(subcommand)]
    Auction(AuctionCommand),
    /// Check that another party still stores a file
    #[command(subcommand)]
    Storage(StorageCommand),
    /// Encrypt a file so that opening it takes time
    #[command(subcommand)]
    Timelock(TimelockCommand),
    /// Create and verify zero-knowledge and STARK proofs, from and to files
    #[command(subcommand)]
    Zk(ZkCommand),
    /// Save, verify and report evidence of double-signing
    #[command(subcommand)]
    Evidence(EvidenceCommand),
    /// Serve, inspect, back up and restore databases
    #[command(subcommand)]
    Db(DbCommand),
    /// Replicate a database on several machines
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Run SQL statements
    #[command(after_help = "\
Without -c and -f, reads statements from the terminal, or from standard input.
Stops at the first error.

Examples:
  pyralog sql                                connect to the node that started last
  pyralog sql ./data -c 'SELECT * FROM accounts'
  pyralog sql -f schema.sql
  pyralog sql --csv -c 'SELECT * FROM accounts' > accounts.csv")]
    Sql(RunSql),
    /// Manage the peers of a node
    #[command(subcommand)]
    Peers(PeersCommand),
    /// Start a new node from the state of another one (state sync)
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Show the status of a node
    Status,
    /// Watch a node live: health, blocks, validators and peers
    #[command(after_help = "\
Keys: 1 to 3 or Tab select a table, the arrows scroll it, q quits. If the output
is not a terminal, prints one screen and exits.

Examples:
  pyralog top
  pyralog top --once --node http://10.0.0.2:26657")]
    Top(ShowTop),
    /// Diagnose the node on this machine, and suggest fixes
    #[command(after_help = "\
Checks configuration, keys, disk, limits, ports, clock and peers, whether or not
the node runs. Changes nothing. Run it as the user of the node, with its
environment: it sees config.toml and PYRALOG_* variables, but not the node's
--set flags. Exits with 1 if a check fails; warnings do not count.

Examples:
  pyralog doctor
  sudo -u pyralog pyralog --home /var/lib/pyralog doctor")]
    Doctor(RunDoctor),
    /// Wait until the API of a node responds
    #[command(after_help = "\
Examples:
  pyralog-node --dev & pyralog wait-api && pyralog status")]
    WaitApi(WaitApi),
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
}
