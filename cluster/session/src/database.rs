//! The [`Database`] that all sessions share.

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures::executor::block_on;
use futures::future::BoxFuture;
use pyralog_kv::{Options, StoreStopped};
use pyralog_obelisk::ScarabId;
use pyralog_obelisk::{BatchSize, ClockError, IssueError, Obelisk, SystemClock, WorkerId};
use pyralog_pgwire::session::Login;
use pyralog_pgwire::{Backend, Interrupt, ScramVerifier};
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::codec::Version;
use pyralog_primitives::tree_head::{SignedTreeHead, TreeHead};
use pyralog_primitives::{LeafCount, LeafIndex, SecretKey, TimestampMs};
use pyralog_pyramid::{
    ColumnErasure, CommitError, ErasedColumns, Erasure, LatestBits, MaintenanceError, PartitionId,
    PartitionSnapshot, Pyramid, SnapshotError,
};
use pyralog_query::QueryEngine;
use pyralog_records::{SecretSeed, TransactionNumber};
use pyralog_sql::catalog::{Catalog, Name};
use pyralog_sql::write::{CommandParts, Origin};
use pyralog_types::command::{
    Command, CommandId, CommandNumber, ErasedContent, SessionId, TableId, Write,
};
use pyralog_types::storage::StorageError;
use pyralog_types::{MemoryPool, SqlError, SqlState, Timestamp};
use tokio::task::block_in_place;
use tracing::warn;

use crate::activity::Clients;
use crate::anchoring::AnchorRequests;
use crate::commands::{check_counts, commit_error, sort_writes};
use crate::disk::{DiskAlarm, disk_full};
use crate::external::{DatabaseRows, ExternalTables};
use crate::kind::{DatabaseKind, Local, Replicated, Topology};
use crate::leader::{Gateway, LeaderService, PeerNotification};
use crate::memory::{large_read_options, new_pool};
use crate::monitor::{Monitor, Observer};
use crate::notifications::Notifications;
use crate::session::ClientSession;
use crate::shared::{Shared, SharedChain, SharedDatabases, SharedRows};

/// Error of opening a database. The operator must act; nothing has changed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The rows cannot be opened.
    #[error(transparent)]
    Rows(#[from] pyralog_pyramid::OpenError),
    /// The IDs cannot be opened.
    #[error(transparent)]
    Ids(#[from] pyralog_obelisk::OpenError),
    /// The partition cannot be read.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// A row cannot be read.
    #[error(transparent)]
    Read(#[from] StorageError),
    /// The database is replicated: changes by a single machine would tear it from the others.
    #[error(
        "the rows belong to a member of a cluster, whose files cluster.toml and member.key are missing; restore them, or copy the rows with `pyralog-node data backup`"
    )]
    Replicated,
    /// The first partition cannot be created.
    #[error(transparent)]
    Stopped(#[from] StoreStopped),
}

impl OpenError {
    /// Reports whether another process has the database open.
    pub fn is_in_use(&self) -> bool {
        match self {
            Self::Ids(error) => matches!(error, pyralog_obelisk::OpenError::InUse { .. }),
            Self::Rows(error) => error.is_in_use(),
            _ => false,
        }
    }
}

/// Partition with all tables of the database.
pub(crate) const PARTITION: PartitionId = PartitionId::new(0);

/// Name of the database that is not shared.
pub const DATABASE_NAME: &str = "pyralog";
/// Directory with all rows, in that of the database.
pub const ROWS: &str = "rows";
/// Directory of its ID service.
pub const IDS: &str = "ids";
/// Directory of the temporary files of large reads.
const SPILL: &str = "spill";

/// Services that a database uses, but does not own. Each is optional.
#[derive(Clone, Default)]
pub struct Services {
    /// Chain whose shared databases clients can connect to.
    pub chain: Option<Arc<dyn SharedChain>>,
    /// Read-only tables. They are hidden if a schema of the database has the name of theirs.
    pub external_tables: Option<Arc<dyn ExternalTables>>,
    /// Key that signs the heads of the record log, for clients with the setting `pyralog.sign_tree_head`.
    pub signing_key: Option<SecretKey>,
    /// Receiver of metrics and traces.
    pub observer: Option<Arc<dyn Observer>>,
    /// Default of the setting `log_min_duration_statement`.
    pub log_min_duration: Option<Duration>,
}

/// Source of Scarab ids: the worker of this node, or Obelisk members.
pub trait IdSource: Send + Sync {
    /// Returns an id that no other member of the cluster gets.
    fn next_id(&self) -> BoxFuture<'_, Result<ScarabId, IssueError>>;
}

impl IdSource for Obelisk {
    fn next_id(&self) -> BoxFuture<'_, Result<ScarabId, IssueError>> {
        Box::pin(async {
            Ok(self
                .issue_scarab_ids(BatchSize::ONE)
                .await?
                .next()
                .expect("a batch has an id"))
        })
    }
}

/// Rows of one member of a cluster, and its connection to the others.
pub struct MemberStorage {
    /// Rows, which Raft replicates.
    pub pyramid: Arc<Pyramid>,
    /// Source of the ids of its sessions, transactions and rows.
    pub ids: Arc<dyn IdSource>,
    /// Connection to the leader.
    pub gateway: Arc<dyn Gateway>,
}

/// Database with everything that its sessions share. Clones are the same database.
#[derive(Clone)]
pub struct Database(Arc<Parts>);

/// Reference that does not keep a database open, for what the database itself refers to.
#[derive(Clone)]
pub struct WeakDatabase(Weak<Parts>);

impl WeakDatabase {
    /// Returns the database, unless it is closed.
    pub fn upgrade(&self) -> Option<Database> {
        self.0.upgrade().map(Database)
    }

    pub(crate) fn is_open(&self) -> bool {
        self.0.strong_count() > 0
    }
}

struct Parts {
    origin: Origin,
    pyramid: Arc<Pyramid>,
    ids: Arc<dyn IdSource>,
    /// Catalogue of the latest version that a session has read.
    catalog: Mutex<Option<Arc<Catalog>>>,
    next_number: AtomicU64,
    kind: Box<dyn DatabaseKind>,
    clients: Clients,
    monitor: Monitor,
    notifications: Notifications,
    anchor_requests: AnchorRequests,
    disk_alarm: DiskAlarm,
    started_at: Timestamp,
    memory: MemoryPool,
    /// Engine for large reads, which the first one starts; `None` if that has failed.
    query_engine: OnceLock<Option<QueryEngine>>,
    /// Directory of its temporary files.
    spill_dir: PathBuf,
    external: Option<Arc<dyn ExternalTables>>,
    signing_key: Option<SecretKey>,
    /// Shared databases of the node, if this is its local database.
    shared_databases: Option<SharedDatabases>,
}

/// State of the database at a moment.
pub(crate) struct Snapshot {
    pub(crate) rows: DatabaseRows,
    pub(crate) catalog: Arc<Catalog>,
}

impl Parts {
    fn new(
        dir: &Path,
        pyramid: Arc<Pyramid>,
        ids: Arc<dyn IdSource>,
        kind: Box<dyn DatabaseKind>,
        services: Services,
    ) -> Self {
        Self {
            origin: Origin {
                cluster: pyramid.cluster().get(),
                database: Name::new(DATABASE_NAME).expect("the name is short"),
            },
            pyramid,
            ids,
            catalog: Mutex::default(),
            next_number: AtomicU64::new(0),
            kind,
            clients: Clients::default(),
            monitor: Monitor::new(services.observer, services.log_min_duration),
            notifications: Notifications::default(),
            anchor_requests: AnchorRequests::default(),
            disk_alarm: DiskAlarm::default(),
            started_at: now().0,
            memory: new_pool(),
            query_engine: OnceLock::new(),
            spill_dir: dir.join(SPILL),
            external: services.external_tables,
            signing_key: services.signing_key,
            shared_databases: services.chain.map(SharedDatabases::new),
        }
    }
}

impl Database {
    /// Opens the only copy of a database in a directory, which is created if it does not exist.
    pub fn open(dir: &Path, options: Options, services: Services) -> Result<Self, OpenError> {
        let worker = WorkerId::new(0).expect("ids start at 0");
        let obelisk = Obelisk::open(&dir.join(IDS), worker, Box::new(SystemClock))?;
        let mut pyramid = Pyramid::open(&dir.join(ROWS), options)?;
        pyramid.start_purger();
        if pyramid.partition_ids().is_empty() {
            pyramid.create_partition()?;
        }
        if !pyramid.position(PARTITION).is_empty() {
            return Err(OpenError::Replicated);
        }
        let kind = Box::new(Local(LeaderService::new(&pyramid.snapshot(PARTITION)?)?));
        let parts = Parts::new(dir, Arc::new(pyramid), Arc::new(obelisk), kind, services);
        Ok(Self(Arc::new(parts)))
    }

    /// Opens the copy of a database on a member of a cluster.
    pub fn open_member(dir: &Path, storage: MemberStorage, services: Services) -> Self {
        let kind = Box::new(Replicated(storage.gateway));
        let parts = Parts::new(dir, storage.pyramid, storage.ids, kind, services);
        Self(Arc::new(parts))
    }

    /// Opens a shared database. It has its own locks, clients and notifications.
    pub(crate) fn open_shared(shared: Shared) -> Result<Self, SqlError> {
        let local = Arc::clone(&shared.local.0);
        let origin = Origin {
            cluster: shared.chain.genesis().get(),
            database: Name::new(shared.name.as_str()).map_err(read_error)?,
        };
        let services = Services {
            external_tables: local.external.clone(),
            ..Services::default()
        };
        let (pyramid, ids) = (Arc::clone(&local.pyramid), Arc::clone(&local.ids));
        Ok(Self(Arc::new(Parts {
            origin,
            memory: local.memory.clone(),
            started_at: local.started_at,
            ..Parts::new(Path::new(""), pyramid, ids, Box::new(shared), services)
        })))
    }

    pub(crate) fn kind(&self) -> &dyn DatabaseKind {
        &*self.0.kind
    }

    pub(crate) fn shared_databases(&self) -> Option<&SharedDatabases> {
        self.0.shared_databases.as_ref()
    }

    /// Returns the local database of the node, or this one if it is not shared.
    fn local(&self) -> &Self {
        self.kind().as_shared().map_or(self, |shared| &shared.local)
    }

    /// Signs the record log as it is now; `None` if the server has no key.
    pub(crate) fn sign_log(&self) -> Result<Option<SignedTreeHead>, SqlError> {
        if self.0.signing_key.is_none() {
            return Ok(None);
        }
        self.sign(&self.partition_snapshot().map_err(read_error)?)
    }

    /// Signs a state of the record log; `None` if the server has no key, or the log has no anchor yet, which
    /// says whose key it is. Before that, nobody should learn the name of the journal and open it.
    pub(crate) fn sign(&self, log: &PartitionSnapshot) -> Result<Option<SignedTreeHead>, SqlError> {
        let Some(key) = &self.0.signing_key else {
            return Ok(None);
        };
        if log.latest_anchor().map_err(read_error)?.is_none() {
            return Ok(None);
        }
        let head = TreeHead {
            format: Version::V1,
            cluster: self.cluster().get(),
            count: log.version(),
            root: log.record_root_at(log.version()).map_err(read_error)?,
            time: log.time(),
        };
        Ok(Some(head.sign(key)))
    }

    /// Returns the id of the database, which a cluster that replicates it must have.
    pub fn id(&self) -> pyralog_primitives::Hash {
        self.0.pyramid.cluster().get()
    }

    /// Describes the failure of the disk after which commits fail, if there was one.
    pub fn failure(&self) -> Option<String> {
        self.0.pyramid.stopped().map(ToString::to_string)
    }

    /// Returns a reference that does not keep the database open.
    pub fn downgrade(&self) -> WeakDatabase {
        WeakDatabase(Arc::downgrade(&self.0))
    }

    /// Returns the engine for large reads; `None` if it cannot be started.
    pub(crate) fn query_engine(&self) -> Option<&QueryEngine> {
        let local = &self.local().0;
        let start =
            || QueryEngine::new(large_read_options(&local.memory, local.spill_dir.clone())).ok();
        local.query_engine.get_or_init(start).as_ref()
    }

    fn started_query_engine(&self) -> Option<&QueryEngine> {
        self.0.query_engine.get()?.as_ref()
    }

    /// Returns the size of the column cache.
    pub(crate) fn column_cache_bytes(&self) -> usize {
        let engine = self.started_query_engine();
        engine.map_or(0, QueryEngine::cache_bytes)
    }

    /// Empties the column cache, which may have erased values.
    pub fn clear_column_cache(&self) {
        if let Some(engine) = self.started_query_engine() {
            engine.clear_cache();
        }
    }

    /// Returns the number of sessions that wait for locks of other sessions. A member of a cluster does not
    /// know it, and returns 0.
    pub fn waiting_session_count(&self) -> usize {
        let own = match self.topology() {
            Topology::Single(service) => service.waiting_count(),
            Topology::Cluster(_) => 0,
        };
        own + self
            .shared_databases()
            .map_or(0, SharedDatabases::waiting_session_count)
    }

    /// Returns the memory that all sessions share.
    pub(crate) fn memory(&self) -> &MemoryPool {
        &self.local().0.memory
    }

    pub(crate) fn topology(&self) -> Topology<'_> {
        self.kind().topology()
    }

    /// Returns the connection to the leader; `None` if the database is not replicated.
    pub(crate) fn gateway(&self) -> Option<&Arc<dyn Gateway>> {
        match self.topology() {
            Topology::Single(_) => None,
            Topology::Cluster(gateway) => Some(gateway),
        }
    }

    /// Waits until the rows contain all transactions that were committed before the call.
    pub(crate) async fn wait_for_read(&self) -> Result<(), SqlError> {
        match self.gateway() {
            Some(gateway) => Ok(gateway.wait_for_read().await?),
            None => Ok(()),
        }
    }

    /// Delivers notifications from other members. Ends the sessions that have too many unread ones.
    pub fn deliver_notifications(&self, notifications: &[PeerNotification]) {
        for process_id in self.0.notifications.deliver(notifications, self.memory()) {
            warn!(
                process_id,
                "ending a session that does not read its notifications"
            );
            self.0.clients.end_listener(process_id);
        }
    }

    pub(crate) fn notifications(&self) -> &Notifications {
        &self.0.notifications
    }

    pub(crate) fn disk_alarm(&self) -> &DiskAlarm {
        &self.0.disk_alarm
    }

    pub(crate) fn anchor_requests(&self) -> &AnchorRequests {
        &self.0.anchor_requests
    }

    /// Reads a part of the record log for [`Self::prove_latest`]. Returns whether it was the last one.
    pub(crate) fn read_latest(&self) -> Result<bool, SqlError> {
        self.0.pyramid.read_latest(PARTITION).map_err(read_error)
    }

    /// Commits to the latest records of all rows, and proves that `record` is one of them; `None` if it
    /// is not. In a cluster, only the leader can.
    pub(crate) fn prove_latest(&self, record: LeafIndex) -> Result<Option<LatestBits>, SqlError> {
        let _space = self.claim_space(0)?;
        let bits = self.0.pyramid.prove_latest(PARTITION, record);
        bits.map_err(|error| match error {
            MaintenanceError::Commit(error) => commit_error(&error),
            error => read_error(error),
        })
    }

    /// Returns a snapshot of all rows with their records.
    pub(crate) fn partition_snapshot(&self) -> Result<PartitionSnapshot, SnapshotError> {
        self.0.pyramid.snapshot(PARTITION)
    }

    pub(crate) fn pyramid(&self) -> &Pyramid {
        &self.0.pyramid
    }

    /// Returns the canonical path of a directory that need not exist yet. Fails if it is inside of the database,
    /// whose folders the server may empty.
    pub(crate) fn resolve_outside(&self, dir: &Path) -> Result<PathBuf, SqlError> {
        let resolved = dir
            .canonicalize()
            .or_else(|error| match (dir.parent(), dir.file_name()) {
                (Some(parent), Some(name)) => Ok(parent.canonicalize()?.join(name)),
                _ => Err(error),
            });
        let resolved = resolved
            .map_err(|error| read_error(format!("cannot use {}: {error}", dir.display())))?;
        let own = self.0.spill_dir.parent().map(Path::canonicalize);
        let own = own.transpose().map_err(read_error)?;
        if own.is_none_or(|own| resolved.starts_with(own)) {
            let message = format!("{} is inside of the database", dir.display());
            return Err(SqlError::parameter(message));
        }
        Ok(resolved)
    }

    /// Copies all rows to a new directory, like `pyralog-node data backup`. Returns the number of records.
    pub(crate) fn back_up(&self, dir: &Path) -> Result<LeafCount, SqlError> {
        let dir = &self.resolve_outside(dir)?;
        // A checkpoint flushes the memtables.
        self.0
            .pyramid
            .check_space_for_cleanup()
            .map_err(disk_full)?;
        DirBuilder::new().mode(0o700).create(dir).map_err(|error| {
            let message = format!("cannot create {}: {error}", dir.display());
            SqlError::new(SqlState::IO_ERROR, message)
        })?;
        let copied = self.copy_rows(&dir.join(ROWS));
        if copied.is_err() {
            // It is new, so it has nothing but the incomplete copy.
            let _ = std::fs::remove_dir_all(dir);
        }
        copied
    }

    fn copy_rows(&self, dir: &Path) -> Result<LeafCount, SqlError> {
        let copied = self.0.pyramid.back_up::<Box<dyn std::error::Error>>(dir);
        copied.map_err(read_error)?;
        let copy = Pyramid::open_existing(dir, Options::default()).map_err(read_error)?;
        Ok(copy.snapshot(PARTITION).map_err(read_error)?.version())
    }

    pub(crate) async fn put_anchor(
        &self,
        count: LeafCount,
        proof: &ChainProof,
    ) -> Result<(), CommitError> {
        self.0.pyramid.put_anchor(PARTITION, count, proof).await
    }

    pub(crate) fn clients(&self) -> &Clients {
        &self.0.clients
    }

    pub(crate) fn monitor(&self) -> &Monitor {
        &self.local().0.monitor
    }

    pub(crate) fn started_at(&self) -> Timestamp {
        self.0.started_at
    }

    pub(crate) fn origin(&self) -> &Origin {
        &self.0.origin
    }

    /// Returns a number that no session or transaction has had since the start.
    pub(crate) fn next_number(&self) -> u64 {
        self.0.next_number.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn snapshot(&self) -> Result<Snapshot, SqlError> {
        self.kind().snapshot(self)
    }

    /// Returns the rows as they are now: those of a shared database, or else those of the partition.
    pub(crate) fn rows(&self, shared: Option<SharedRows>) -> Result<DatabaseRows, SqlError> {
        let partition = self.partition_snapshot().map_err(read_error)?;
        Ok(DatabaseRows::new(
            partition,
            self.0.external.as_ref(),
            shared,
        ))
    }

    fn latest_catalog(&self) -> MutexGuard<'_, Option<Arc<Catalog>>> {
        let catalog = &self.0.catalog;
        catalog.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the catalogue of a version. Calls `load` unless it is the latest known one.
    pub(crate) fn catalog(
        &self,
        version: LeafCount,
        load: impl FnOnce() -> Result<Catalog, SqlError>,
    ) -> Result<Arc<Catalog>, SqlError> {
        let known = self.latest_catalog().clone();
        if let Some(known) = known.filter(|known| known.version == version) {
            return Ok(known);
        }
        let mut loaded = block_in_place(load)?;
        if let Some(external) = self.0.external.as_deref().map(ExternalTables::schema)
            && let Err(error) = loaded.put_external(external.schema.clone(), &external.tables)
        {
            let (error, schema) = (error.to_string(), &external.schema.name);
            warn!(
                error,
                "the tables of the node are hidden: rename your schema {schema}"
            );
        }
        let loaded = Arc::new(loaded);
        let mut latest = self.latest_catalog();
        if latest
            .as_ref()
            .is_none_or(|latest| latest.version < version)
        {
            *latest = Some(Arc::clone(&loaded));
        }
        Ok(loaded)
    }

    /// Returns a number that no other session, transaction or row has. Later ones are larger.
    async fn next_id(&self) -> Result<u64, SqlError> {
        let id = self.0.ids.next_id().await.map_err(|error| {
            let is_ahead = matches!(error, IssueError::Clock(ClockError::Ahead { .. }));
            let error = read_error(error);
            if is_ahead {
                let hint = "If the clock is right, stop the server, run `pyralog-node data \
                    accept-clock DIRECTORY`, and start it again.";
                error.with_hint(hint)
            } else {
                error
            }
        })?;
        Ok(id.get())
    }

    /// Returns a number for the key of a row, for threads that may block.
    pub(crate) fn next_row_number(&self) -> Result<i64, SqlError> {
        block_on(self.next_id()).map(|id| self.kind().row_number(id))
    }

    /// Returns the command with the changes of a transaction. `catalog_version` is that of the catalogue with
    /// which they were made, and `eraser` the role that has erased rows.
    pub(crate) async fn build_command(
        &self,
        source: &mut CommandIds,
        parts: CommandParts,
        snapshot: &Snapshot,
        catalog_version: LeafCount,
        eraser: Option<&str>,
    ) -> Result<Command, SqlError> {
        if self.gateway().is_some() {
            // The leader may not know yet that the disk of this member is full.
            self.claim_local_space(0)?;
        }
        let mut writes = parts.writes;
        let transaction = TransactionNumber::new(self.next_id().await?);
        for schema in &parts.schemas {
            let write = pyralog_pyramid::insert_schema(schema);
            let known = snapshot.rows.get(write.key.as_bytes());
            if known.map_err(read_error)?.is_none() {
                writes.push(write);
            }
        }
        if let Some(role) = eraser {
            self.add_erasures(transaction, role, &mut writes, snapshot)?;
        }
        sort_writes(&mut writes);
        let (writes, index_writes, conditions) =
            check_counts(writes, parts.index_writes, parts.conditions)?;
        Ok(Command {
            format: Version::V1,
            id: source.next_command(self).await?,
            transaction,
            read_version: snapshot.rows.read_version(),
            catalog_version,
            time: now().1,
            secret_seed: random_seed()?,
            writes,
            index_writes,
            conditions,
        })
    }

    /// Applies a command durably. In a cluster, only the leader can.
    pub(crate) async fn apply(&self, command: Command) -> Result<(), SqlError> {
        let _space = self.claim_space(borsh::object_length(&command).map_err(read_error)?)?;
        let committed = self.0.pyramid.commit(PARTITION, command).await;
        committed.map(|_| ()).map_err(|error| commit_error(&error))
    }

    /// Removes the content of erased rows from all files. The transaction has committed, so a failure
    /// is not one of its client.
    pub(crate) fn purge_erased(&self) {
        self.clear_column_cache();
        match block_in_place(|| self.0.pyramid.purge_erased()) {
            Ok(true) => {}
            Ok(false) => warn!(
                "erased rows are still on the disk, because of a long query or a full disk; the next try \
                 is in a minute"
            ),
            Err(error) => warn!(%error, "erased rows are still on the disk until the next start"),
        }
    }

    /// Adds the rows that name all records whose content a transaction erases.
    fn add_erasures(
        &self,
        transaction: TransactionNumber,
        role: &str,
        writes: &mut Vec<Write>,
        snapshot: &Snapshot,
    ) -> Result<(), SqlError> {
        let mut rows = Erasure {
            transaction,
            role: role.to_owned(),
            ..Erasure::default()
        };
        let mut columns = ColumnErasure {
            transaction,
            role: role.to_owned(),
            ..ColumnErasure::default()
        };
        let mut changes: BTreeMap<Vec<u16>, Vec<LeafIndex>> = BTreeMap::new();
        for write in writes.iter() {
            if write.erased == ErasedContent::Nothing {
                continue;
            }
            let key = write.key.as_bytes();
            let records = snapshot.rows.erased_records(key, &write.erased);
            let records = records.map_err(read_error)?;
            rows.records.extend(records.whole);
            if let ErasedContent::Columns(erased) = &write.erased {
                columns.row_count += 1;
                let with_columns = changes.entry(erased.to_vec()).or_default();
                with_columns.extend(records.with_columns);
            } else {
                rows.row_count += 1;
            }
        }
        let cluster = self.0.pyramid.cluster();
        if columns.row_count > 0 {
            let changes = changes.into_iter();
            let changes = changes.map(|(columns, records)| ErasedColumns { columns, records });
            columns.changes = changes.collect();
            writes.push(columns.write(cluster));
        }
        if rows.row_count == 0 && rows.records.is_empty() {
            return Ok(());
        }
        writes.push(rows.write(cluster));
        sort_writes(writes);
        let is_own = |write: &Write| write.key.table() == TableId::ERASURES;
        let own = writes.iter().position(is_own).expect("it was added");
        // The rows come after the tables of the partition itself.
        let later = writes[own..].iter().zip(0..);
        let deletions =
            later.filter(|(write, _)| write.erased == ErasedContent::All && write.is_deletion);
        rows.deletions = deletions.map(|(_, distance)| distance).collect();
        writes[own] = rows.write(cluster);
        Ok(())
    }

    /// Commits a single row outside of any transaction.
    pub(crate) fn commit_row(
        &self,
        source: &mut CommandIds,
        write: Write,
        snapshot: &Snapshot,
    ) -> Result<(), SqlError> {
        let parts = CommandParts {
            writes: vec![write],
            ..CommandParts::default()
        };
        let version = snapshot.rows.catalog_version();
        let command = block_on(self.build_command(source, parts, snapshot, version, None))?;
        block_on(self.apply(command))
    }

    pub(crate) fn cluster(&self) -> pyralog_pyramid::ClusterId {
        self.0.pyramid.cluster()
    }
}

/// Generates command ids for a session, which has at most one command in flight.
#[derive(Debug, Default)]
pub(crate) struct CommandIds(Option<CommandId>);

impl CommandIds {
    async fn next_command(&mut self, database: &Database) -> Result<CommandId, SqlError> {
        let id = match self.0 {
            Some(last) => CommandId {
                number: CommandNumber::new(last.number.get() + 1),
                ..last
            },
            None => CommandId {
                session: SessionId::new(database.next_id().await?),
                number: CommandNumber::new(1),
            },
        };
        self.0 = Some(id);
        Ok(id)
    }
}

impl Backend for Database {
    type Session = ClientSession;

    async fn find_verifier(
        &self,
        user: &str,
    ) -> Result<Option<ScramVerifier>, pyralog_pgwire::SqlError> {
        self.wait_for_read().await?;
        self.find_password(user)
    }

    async fn connect(
        &self,
        login: Login,
        interrupt: Interrupt,
    ) -> Result<ClientSession, pyralog_pgwire::SqlError> {
        self.wait_for_read().await?;
        let snapshot = self.snapshot()?;
        let role = Self::login_role(&login, &snapshot.catalog)?;
        if login.database != *self.0.origin.database {
            let shared = self
                .shared_databases()
                .map(|shared| shared.open(self, &login.database));
            if let Some(shared) = shared.transpose()?.flatten() {
                return crate::shared::connect(&shared, login, role, &snapshot.catalog, interrupt);
            }
            let message = format!("database \"{}\" does not exist", login.database);
            let hint = format!("The database is called \"{}\".", self.0.origin.database);
            return Err(pyralog_pgwire::SqlError::fatal("3D000", message).with_hint(hint));
        }
        self.check_connection(role, &snapshot.catalog)?;
        ClientSession::new(self.clone(), &login, role, &snapshot.catalog, interrupt)
    }
}

/// Returns the time of the clock.
pub(crate) fn now() -> (Timestamp, TimestampMs) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let micros = now.map_or(0, |now| i64::try_from(now.as_micros()).unwrap_or(i64::MAX));
    let time = Timestamp::new(micros).unwrap_or(Timestamp::INFINITY);
    (time, TimestampMs::new(micros.unsigned_abs() / 1_000))
}

fn random_seed() -> Result<SecretSeed, SqlError> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(read_error)?;
    Ok(SecretSeed::new(seed))
}

/// Converts an error of a store: the operator must act.
pub(crate) fn read_error(error: impl std::fmt::Display) -> SqlError {
    SqlError::new(SqlState::IO_ERROR, error.to_string())
}
