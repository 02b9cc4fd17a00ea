//! `pyralog-node data`: works on the data directory of a node that is stopped.

mod audit;
mod recover;
mod state_sync;

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use clap::Subcommand;
use pyralog_kv::{CheckpointError, Options};
use pyralog_members::MemberDir;
use pyralog_obelisk::{BatchSize, Obelisk, SystemClock};
use pyralog_primitives::{Address, Hash, LeafCount, TimestampMs};
use pyralog_pyramid::{PartitionId, PartitionSummary, Pyramid};
use pyralog_session::{IDS, ROWS};
use pyralog_terminal::{Console, ConsoleError, Exit, Format, format_table};
use serde::Serialize;

use self::audit::TamperRow;
pub(crate) use self::state_sync::Download;
use self::state_sync::{SnapshotError, StateSyncArgs};
use crate::args::Args;
use crate::error::NodeError;

#[derive(Debug, clap::Args)]
pub(crate) struct DataArgs {
    #[command(subcommand)]
    pub(crate) command: DataCommand,
    /// Output format
    #[arg(long, global = true, value_enum, default_value_t, value_name = "FORM")]
    pub(crate) output: Format,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DataCommand {
    /// Show the partitions of a database
    Status(DatabaseDir),
    /// Check files and rows for corruption; `audit` also compares them with the chain
    #[command(after_help = "\
Reads all data, recomputes the record of each row, and compares it with the
record log. Reports the first row that does not match.")]
    Verify(DatabaseDir),
    /// Copy a database to a new directory, and verify the copy
    #[command(after_help = "\
On the same file system the copy shares its files with the original, and takes
little time and space. Such a copy does not survive a disk failure: copy it to
another disk.

Examples:
  pyralog-node data backup ./data ./backup-1")]
    Backup(CopyDatabase),
    /// Restore a backup into a data directory without a database, and verify it
    #[command(after_help = "\
Transactions that were committed after the backup are lost. If some of them were
anchored, the database continues in a fork of its journal, which proofs and audits
show. To replicate it, grow the new node with `pyralog cluster token`.

Examples:
  pyralog-node data restore ./backup-1 ./data")]
    Restore(CopyDatabase),
    /// Make the last member of a cluster a single node, after a majority is lost for good
    #[command(after_help = "\
Keeps all that this member has received; of several survivors, use the one that was
least behind. Its validator signs nothing until `pyralog cluster fence`. Then grow the
node again with `pyralog cluster token`.

Examples:
  pyralog-node data recover ./data")]
    Recover(DatabaseDir),
    /// Accept the clock after a long pause
    #[command(after_help = "\
If the last transaction was more than 30 days ago, the clock may be wrong, and
the database refuses to write. Check the clock, then run this command while no
server has the database open.")]
    AcceptClock(DatabaseDir),
    /// Verify a database against its record log and the chain; `pyralog audit` runs this
    Audit(audit::AuditCommand),
    /// Change a value on the disk, so that `pyralog audit` finds it
    #[command(after_help = "\
Changes the row without a transaction, as someone with access to the machine
could. Stop the server first.

Examples:
  pyralog-node data tamper ./data accounts 1 balance 1000000
  pyralog audit ./data --genesis net.toml")]
    Tamper(TamperRow),
    /// Download the newest snapshot of a node, verify it, and create the store of a new node from it
    #[command(after_help = "\
Verifies the snapshot with a light client, so the node need not be trusted. The
new node has no blocks from before the snapshot. Proof of work is not supported.

Examples:
  pyralog-node data state-sync --genesis net.toml --node https://rpc.example.org
  pyralog-node --genesis net.toml")]
    StateSync(StateSyncArgs),
}

#[derive(Debug, clap::Args)]
pub(crate) struct DatabaseDir {
    /// Data directory of a node, or a backup
    pub(crate) dir: PathBuf,
}

#[derive(Debug, clap::Args)]
pub(crate) struct CopyDatabase {
    /// Directory to copy
    pub(crate) from: PathBuf,
    /// New directory, or a data directory without `rows`
    pub(crate) to: PathBuf,
}

/// Error of a `data` command.
#[derive(Debug, thiserror::Error)]
pub enum DataError {
    #[error(transparent)]
    Open(#[from] pyralog_pyramid::OpenError),
    #[error(
        "{0}; to copy a running database: pyralog sql -c \"SELECT backup('/path/of/the/copy')\""
    )]
    Served(pyralog_pyramid::OpenError),
    #[error("{} contains no database; name the data directory of a node", .0.display())]
    NoDatabase(PathBuf),
    #[error("{} belongs to a member of a cluster, which must not get older rows; restore into a new directory", .0.display())]
    Member(PathBuf),
    #[error("{} is not the directory of a member with data; name the data directory of the survivor", .0.display())]
    NoMember(PathBuf),
    #[error(
        "member {0} still runs; if a majority does, remove the lost members with pyralog cluster remove, or else stop all survivors first"
    )]
    MemberRuns(u16),
    #[error(
        "member {0} has not received the data of its cluster; recover another member, or restore a backup"
    )]
    NoCopy(u16),
    #[error(
        "other members have archived these files without this one, so ERASE would not reach them; delete them, or move them elsewhere, and repeat the command:\n{0}"
    )]
    UnlistedFiles(String),
    #[error("{} exists already; move it away, or choose another directory", .0.display())]
    HasRows(PathBuf),
    #[error("cannot create {}: {source}", path.display())]
    Create { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Ids(#[from] pyralog_obelisk::OpenError),
    #[error(transparent)]
    Clock(#[from] pyralog_obelisk::IssueError),
    #[error(transparent)]
    Read(#[from] pyralog_pyramid::SnapshotError),
    #[error(transparent)]
    Verify(#[from] pyralog_pyramid::VerifyError),
    #[error(transparent)]
    Copy(#[from] CheckpointError),
    #[error(transparent)]
    Tamper(#[from] pyralog_pyramid::MaintenanceError),
    #[error(
        "cannot set {column} of row {key} in {table}: no such row or column, or an invalid value"
    )]
    NothingToTamper {
        table: String,
        key: String,
        column: String,
    },
    #[error("{0}; --offline audits without a node")]
    AuditNeedsNode(pyralog_sdk::RequestError),
    #[error("{}: signed by {signer}, which is no keeper of this database according to its anchors", path.display())]
    UnknownSigner { path: PathBuf, signer: Address },
    #[error(
        "{}: the database has no anchor, which would say whose key signs for it; run SELECT anchor() on \
         the server, and make a new copy",
        .0.display()
    )]
    NoKnownSigner(PathBuf),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Client(#[from] pyralog_sdk::Error),
    #[error(transparent)]
    Console(#[from] ConsoleError),
}

impl DataError {
    pub(crate) fn exit_code(&self) -> Exit {
        use pyralog_kv::OpenError::{NewerFormat, NotAStore, OlderFormat, WrongId, WrongKind};
        use pyralog_pyramid::OpenError::{Missing, Store};
        match self {
            Self::Served(_) | Self::Ids(pyralog_obelisk::OpenError::InUse { .. }) => Exit::InUse,
            Self::Open(
                Missing { .. }
                | Store(
                    NotAStore { .. }
                    | WrongId { .. }
                    | NewerFormat { .. }
                    | OlderFormat { .. }
                    | WrongKind { .. },
                ),
            )
            | Self::Copy(CheckpointError::Exists { .. }) => Exit::Runtime,
            Self::Open(_)
            | Self::Create { .. }
            | Self::Read(_)
            | Self::Verify(_)
            | Self::Copy(_)
            | Self::Snapshot(SnapshotError::Disk(_)) => Exit::Io,
            Self::AuditNeedsNode(error) => error.exit_code(),
            Self::Client(error) => error.exit_code(),
            Self::Console(error) => error.exit_code(),
            _ => Exit::Runtime,
        }
    }
}

pub(crate) fn run(args: &Args, data: &DataArgs, console: &Console) -> Result<Exit, NodeError> {
    match &data.command {
        DataCommand::Status(dir) => status(dir, console)?,
        DataCommand::Verify(dir) => verify(dir, console)?,
        DataCommand::Backup(dirs) => copy(dirs, console, "backup complete and verified")?,
        DataCommand::Restore(dirs) => copy(dirs, console, "database restored and verified")?,
        DataCommand::Recover(dir) => recover::run(&dir.dir, console)?,
        DataCommand::AcceptClock(dir) => accept_clock(&dir.dir, console)?,
        DataCommand::Audit(command) => return audit::run(args, command, console),
        DataCommand::Tamper(row) => audit::tamper(row, console)?,
        DataCommand::StateSync(options) => state_sync::run(args, options, console)?,
    }
    Ok(Exit::Ok)
}

fn open(dir: &Path) -> Result<Pyramid, DataError> {
    Pyramid::open_existing(&dir.join(ROWS), Options::default()).map_err(|error| {
        if error.is_in_use() {
            DataError::Served(error)
        } else {
            DataError::Open(error)
        }
    })
}

/// Accepts the clock for the ID service.
fn accept_clock(dir: &Path, console: &Console) -> Result<(), DataError> {
    let ids = dir.join(IDS);
    if let Some(worker) = Obelisk::find_worker(&ids)? {
        let obelisk = Obelisk::open(&ids, worker, Box::new(SystemClock))?;
        obelisk.accept_clock();
        // The next id makes it durable.
        futures::executor::block_on(obelisk.issue_scarab_ids(BatchSize::ONE))?;
    } else if !dir.join(ROWS).exists() {
        return Err(DataError::NoDatabase(dir.to_owned()));
    }
    console.info("clock accepted");
    Ok(())
}

/// Output of `status`.
#[derive(Serialize)]
struct StatusView {
    cluster: Hash,
    partitions: Vec<PartitionStatus>,
}

#[derive(Serialize)]
struct PartitionStatus {
    partition: u32,
    /// Number of records.
    version: LeafCount,
    /// Oldest version that can be read.
    oldest: LeafCount,
    /// Time of the last transaction.
    time: TimestampMs,
}

fn status(args: &DatabaseDir, console: &Console) -> Result<(), DataError> {
    let pyramid = open(&args.dir)?;
    let mut partitions = Vec::new();
    for id in pyramid.partition_ids() {
        let snapshot = pyramid.snapshot(id)?;
        partitions.push(PartitionStatus {
            partition: id.get(),
            version: snapshot.version(),
            oldest: snapshot.oldest_version(),
            time: snapshot.time(),
        });
    }
    let status = StatusView {
        cluster: pyramid.cluster().get(),
        partitions,
    };
    let mut text = format_table(&[
        ("cluster", &status.cluster),
        ("partitions", &status.partitions.len()),
    ]);
    for partition in &status.partitions {
        text.push('\n');
        text.push_str(&format_table(&[
            ("partition", &partition.partition),
            ("version", &partition.version),
            ("oldest version", &partition.oldest),
            ("last transaction", &partition.time),
        ]));
    }
    Ok(console.print(&text, &status)?)
}

/// Verified partition in the output of `verify`, `backup` and `restore`.
#[derive(Serialize)]
struct VerifiedView {
    partition: u32,
    version: LeafCount,
    rows: u64,
    index_entries: u64,
    earlier_versions: u64,
}

fn verify(args: &DatabaseDir, console: &Console) -> Result<(), DataError> {
    let pyramid = open(&args.dir)?;
    let summaries = console.with_timer("verifying", || pyramid.verify())?;
    print_verified(&summaries, console)?;
    console.info("every row matches its record");
    Ok(())
}

fn copy(args: &CopyDatabase, console: &Console, done: &str) -> Result<(), DataError> {
    const OWNER_ONLY: u32 = 0o700;
    let pyramid = open(&args.from)?;
    if !matches!(MemberDir::find(&args.to), Ok(None)) {
        return Err(DataError::Member(args.to.clone()));
    }
    if args.to.join(ROWS).exists() {
        return Err(DataError::HasRows(args.to.join(ROWS)));
    }
    let rows = args.to.join(ROWS);
    let failed = |source| DataError::Create {
        path: args.to.clone(),
        source,
    };
    DirBuilder::new()
        .recursive(true)
        .mode(OWNER_ONLY)
        .create(&args.to)
        .map_err(failed)?;
    console.with_timer("copying", || pyramid.back_up::<DataError>(&rows))?;
    // The directory may have existed.
    fs::set_permissions(&rows, Permissions::from_mode(OWNER_ONLY)).map_err(failed)?;
    let copy = open(&args.to)?;
    let summaries = console.with_timer("verifying the copy", || copy.verify())?;
    print_verified(&summaries, console)?;
    console.info(done);
    Ok(())
}

fn print_verified(
    summaries: &BTreeMap<PartitionId, PartitionSummary>,
    console: &Console,
) -> Result<(), DataError> {
    let view = |(id, summary): (&PartitionId, &PartitionSummary)| VerifiedView {
        partition: id.get(),
        version: summary.version,
        rows: summary.rows,
        index_entries: summary.index_entries,
        earlier_versions: summary.earlier_versions,
    };
    let views: Vec<VerifiedView> = summaries.iter().map(view).collect();
    let text = views.iter().map(|view| {
        format_table(&[
            ("partition", &view.partition),
            ("version", &view.version),
            ("rows and definitions", &view.rows),
            ("index entries", &view.index_entries),
            ("earlier versions", &view.earlier_versions),
        ])
    });
    let text = text.collect::<Vec<_>>().join("\n");
    Ok(console.print(&text, &views)?)
}
