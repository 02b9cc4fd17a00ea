//! The [`ClientSession`]: executes the statements of one connection.
//!
//! A future is as large as its largest state, and moving it copies all of it. Calls outside the
//! hot path of `SELECT` use `Box::pin` to keep it small.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use pyralog_pgwire::session::{
    Batch, Column, CommandTag, Execution, Login, Notification, Prepared, SessionEvent, Timeouts,
    TransactionStatus,
};
use pyralog_pgwire::{Interrupt, Oid, Severity, SqlError};
use pyralog_primitives::codec::Canonical as _;
use pyralog_primitives::text::encode_hex;
use pyralog_sql::catalog::{Catalog, Name, Role};
use pyralog_sql::ddl::{add_temporary, drop_on_commit};
use pyralog_sql::query::{Prepared as PreparedQuery, datum_bytes};
use pyralog_sql::write::{LockState, RecordedStorage, RowLock, WriteSet, check_deferred};
use pyralog_sql::{
    ConnectedClient, Environment, IsolationLevel, LockStrength, LockWait, SessionCommand, SqlType,
    StatementKind, StatementResult, Syntax, TypeModifier, execute, insert_rows, parse_statements,
    prepare_statement,
};
use pyralog_types::command::{Command, ErasedContent, TableId};
use pyralog_types::storage::{EmptyStorage, Storage};
use pyralog_types::{Datum, SqlState, TimeZone};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::block_in_place;

use crate::commands::serialization_failure;
use crate::context::{Client, Context, SequenceValues, read_only};
use crate::control::DeclaredCursor;
use crate::copy::copy_format;
use crate::cursor::{ClientCursor, Cursor, CursorRows, OpenQuery};
use crate::database::{CommandIds, Database, Snapshot, now};
use crate::large_read::Candidate;
use crate::leader::{LeaderClient, LockRequest};
use crate::locks::{LockMode, LockScope, LockTarget};
use crate::monitor::{RunningStatement, excerpt};
use crate::notifications::{ChannelCommand, Inbox, collect_notifications};
use crate::settings::{SIGN_TREE_HEAD, SessionRole, SessionSettings, Settings};
use crate::statement::{Bound, Statement, StatementParts};
use crate::transaction::Transaction;
use crate::types::{columns, convert_parameters, convert_row, find_type, type_info};

/// Memory of a batch of rows. Too low: more batches. Too high: clients that read slowly take more
/// memory.
const BATCH_BYTES: usize = 1 << 20;

/// Repetitions of a DDL statement that conflicts with those of other sessions. Too low: migrations that
/// run at the same time fail. Too high: a session that always loses is busy for long.
const DDL_RETRY_COUNT_MAX: usize = 100;
/// Length up to which a text is parsed without a hand-over to another thread. Too low: hand-overs
/// take more time than parsing. Too high: other sessions wait.
const SHORT_TEXT_BYTES_MAX: usize = 16 << 10;

/// SQL session of one connection.
pub struct ClientSession {
    pub(crate) client: Client,
    pub(crate) settings: SessionSettings,
    /// Settings that were last reported to the client. While this reference exists, each write to
    /// the current settings changes their pointer.
    reported_settings: Option<Arc<Settings>>,
    pub(crate) transaction: Option<Transaction>,
    pub(crate) statements: BTreeMap<Name, Statement>,
    pub(crate) cursors: BTreeMap<Name, DeclaredCursor>,
    pub(crate) events: Vec<SessionEvent>,
    /// Temporary objects between two transactions.
    temporary: Option<Arc<WriteSet>>,
    /// Latest catalogue, and the same with the temporary objects.
    merged_catalog: Mutex<Option<(Arc<Catalog>, Arc<Catalog>)>>,
    numbers: SequenceValues,
    source: CommandIds,
    copy: Option<CopyInput>,
    /// `LISTEN` and `NOTIFY` of the transaction, which run after its commit.
    pub(crate) channel_commands: Vec<ChannelCommand>,
    inbox: Arc<Inbox>,
    /// Start of the text that the client sent last.
    text: Arc<str>,
    /// Statement that was executed last, until its transaction commits.
    running: Option<Arc<RunningStatement>>,
    /// Whether the rows of this member contain all transactions from before the last message of the client, and
    /// those of the session.
    is_caught_up: bool,
    /// Whether the implicit transaction ends after the next statement.
    is_last_statement: bool,
}

/// `COPY … FROM STDIN` in progress.
struct CopyInput {
    statement: Statement,
    row_count: u64,
}

/// Parameters of a statement, or rows of a `COPY`.
enum Input {
    Parameters(Vec<Datum>),
    Rows(Vec<Vec<Datum>>),
}

/// Number of locks that a session takes before others can take one. Too low: statements that change many
/// rows take longer. Too high: other sessions wait.
const LOCK_BATCH_MAX: usize = 1_000;
/// Length of their keys. Too low: like above. Too high: the waiting requests of all sessions fill the connection to
/// the leader.
const LOCK_BATCH_BYTES_MAX: usize = 128 << 10;
/// Size of a transaction from which its commit in a cluster hands the other tasks of its thread over. Too low: more
/// hand-overs. Too high: heartbeats wait while it is encoded.
const LARGE_COMMIT_BYTES: usize = 1 << 20;

/// Returns the lock that a statement requires.
fn lock_request((key, lock): &(Arc<[u8]>, RowLock)) -> LockRequest {
    let target = match lock.state {
        LockState::Content => LockTarget::Table(Arc::clone(key)),
        _ => LockTarget::Key(Arc::clone(key)),
    };
    let mode = LockMode {
        strength: lock.strength,
        purpose: lock.purpose,
    };
    let wait = lock.wait;
    LockRequest { target, mode, wait }
}

/// Reports whether a statement reads rows or the catalogue.
fn reads_database(syntax: &Syntax) -> bool {
    !matches!(
        syntax.session_command(),
        Some(
            SessionCommand::Begin(_)
                | SessionCommand::Commit(_)
                | SessionCommand::Rollback(_)
                | SessionCommand::Savepoint(_)
                | SessionCommand::Release(_)
                | SessionCommand::RollbackTo(_)
                | SessionCommand::SetTransaction(_)
                | SessionCommand::Show(_)
                | SessionCommand::Fetch { .. }
                | SessionCommand::Close(_)
        )
    )
}

/// Result of locking the rows of a statement.
enum LockOutcome {
    Acquired,
    /// This row is to be skipped.
    SkipRow(Arc<[u8]>),
}

/// Comparison of the rows that a statement has used with the latest ones.
enum Freshness {
    /// They are the same.
    Current,
    /// New rows have keys that the statement needs, or refer to rows that it deletes.
    HasNewRows(Arc<Snapshot>),
    /// Another transaction has changed the rows.
    Outdated,
}

/// Reports whether an error depends on the keys of other rows.
fn is_key_violation(error: &SqlError) -> bool {
    let violations = [SqlState::UNIQUE_VIOLATION, SqlState::FOREIGN_KEY_VIOLATION];
    violations.iter().any(|state| state.code() == error.code())
}

impl ClientSession {
    pub(crate) fn new(
        database: Database,
        login: &Login,
        (role, catalog): (&Role, &Catalog),
        interrupt: Interrupt,
    ) -> Result<Self, SqlError> {
        let log_min_duration = database.monitor().log_min_duration();
        let mut settings = SessionSettings::new(SessionRole::from(role), log_min_duration);
        for (name, value) in &role.settings {
            // A wrong setting of a role must not keep it out.
            let _ = settings.set_of_role(name, value, catalog);
        }
        for (name, value) in &login.settings {
            settings.set(name, Some(value), false, catalog)?;
        }
        let connected = ConnectedClient {
            process_id: login.process_id,
            role: role.id,
            application: settings
                .current
                .get("application_name")
                .unwrap_or_default()
                .into_owned(),
            address: login.address,
            connected_at: now().0,
            is_own: false,
        };
        database.clients().add(connected, interrupt.clone());
        Ok(Self {
            client: Client {
                leader: Arc::new(LeaderClient::new(database.clone(), interrupt.clone())),
                database,
                process_id: login.process_id,
                interrupt,
                has_archived: false.into(),
                account: None,
            },
            settings,
            reported_settings: None,
            transaction: None,
            statements: BTreeMap::new(),
            cursors: BTreeMap::new(),
            events: Vec::new(),
            temporary: None,
            merged_catalog: Mutex::default(),
            numbers: SequenceValues::default(),
            source: CommandIds::default(),
            copy: None,
            channel_commands: Vec::new(),
            inbox: Arc::default(),
            text: Arc::default(),
            running: None,
            is_caught_up: false,
            is_last_statement: false,
        })
    }

    /// Returns the transaction, and begins an implicit one if there is none.
    pub(crate) fn begin(&mut self) -> &mut Transaction {
        let (client, settings) = (&self.client, &self.settings);
        let temporary = &mut self.temporary;
        self.transaction.get_or_insert_with(|| {
            Transaction::new(
                &client.database,
                Arc::clone(&client.leader),
                settings,
                temporary.take(),
            )
        })
    }

    /// Ends the transaction, and keeps the temporary objects.
    fn take_transaction(&mut self, is_committed: bool) -> Option<Transaction> {
        let mut transaction = self.transaction.take()?;
        if transaction.writes.has_temporary() {
            if transaction.writes.catalog().is_some() {
                self.merged_catalog = Mutex::default();
            }
            let empty = WriteSet::new(self.client.database.origin().clone(), 0);
            let writes = std::mem::replace(&mut transaction.writes, Arc::new(empty));
            let mut writes = Arc::unwrap_or_clone(writes);
            writes.end_transaction(is_committed);
            self.temporary = Some(Arc::new(writes));
        }
        Some(transaction)
    }

    pub(crate) fn check_not_failed(&self) -> Result<(), SqlError> {
        if self
            .transaction
            .as_ref()
            .is_some_and(|transaction| transaction.is_failed)
        {
            let message =
                "current transaction is aborted, commands ignored until end of transaction block";
            return Err(SqlError::new("25P02", message));
        }
        Ok(())
    }

    /// Returns the catalogue with the changes of the transaction, and the temporary objects of the
    /// session.
    pub(crate) fn catalog(&self, snapshot: &Snapshot) -> Arc<Catalog> {
        let latest = &snapshot.catalog;
        let transaction = self.transaction.as_ref();
        let writes = transaction.map(|transaction| &transaction.writes);
        let Some(writes) = writes.or(self.temporary.as_ref()) else {
            return Arc::clone(latest);
        };
        if let Some(changed) = writes.catalog() {
            return Arc::clone(changed);
        }
        if !writes.has_temporary() {
            return Arc::clone(latest);
        }
        let merged = self.merged_catalog.lock();
        let mut merged = merged.unwrap_or_else(PoisonError::into_inner);
        if let Some((base, merged)) = &*merged
            && Arc::ptr_eq(base, latest)
        {
            return Arc::clone(merged);
        }
        let mut catalog = Catalog::clone(latest);
        add_temporary(writes, &mut catalog);
        let catalog = Arc::new(catalog);
        *merged = Some((Arc::clone(latest), Arc::clone(&catalog)));
        catalog
    }

    /// Returns the catalogue as it is now, with the changes of the transaction.
    pub(crate) fn latest_catalog(&self) -> Result<Arc<Catalog>, SqlError> {
        Ok(self.catalog(&self.client.database.snapshot()?))
    }

    /// Calls `run` with everything that a statement can use.
    pub(crate) fn run<T>(
        &mut self,
        catalog: &Arc<Catalog>,
        storage: &dyn Storage,
        run: impl FnOnce(
            &Environment<'_>,
            Option<&mut Arc<WriteSet>>,
        ) -> Result<T, pyralog_types::SqlError>,
    ) -> Result<T, SqlError> {
        let statement_time = now().0;
        let transaction = self.transaction.as_mut();
        let transaction_time = transaction
            .as_ref()
            .map_or(statement_time, |transaction| transaction.time);
        let modes = transaction.as_ref().map(|transaction| transaction.modes());
        let (reads, writes) = transaction
            .map(|transaction| {
                let is_serializable = transaction.isolation == IsolationLevel::Serializable;
                let reads = is_serializable.then_some(&mut transaction.reads);
                (reads, &mut transaction.writes)
            })
            .unzip();
        let recorded = reads
            .flatten()
            .map(|reads| RecordedStorage::new(storage, reads));
        let storage = recorded
            .as_ref()
            .map_or(storage, |recorded| recorded as &dyn Storage);
        let mut search_path = Arc::clone(&self.settings.current.search_path);
        let role = self.settings.current.current_role().id;
        if let Some(usable) = catalog.usable_path(&search_path, role) {
            search_path = Arc::new(usable);
        }
        let context = Context {
            client: &self.client,
            catalog,
            transaction_time,
            statement_time,
            time_zone: self.settings.current.time_zone.clone(),
            settings: RefCell::new(&mut self.settings),
            numbers: RefCell::new(&mut self.numbers),
            channel_commands: RefCell::new(&mut self.channel_commands),
            check_count: Cell::new(0),
            modes: modes.unwrap_or_default(),
        };
        let environment = Environment {
            catalog,
            search_path: &search_path,
            storage,
            session: &context,
            system: &context,
        };
        run(&environment, writes).map_err(|error| self.client.convert_error(error))
    }

    fn bind(
        &mut self,
        syntax: &Syntax,
        types: &[SqlType],
        catalog: &Arc<Catalog>,
    ) -> Result<Bound, SqlError> {
        let statement = self.run(catalog, &EmptyStorage, |environment, _| {
            prepare_statement(syntax, types, environment)
        })?;
        Ok(Bound {
            columns: statement.columns().unwrap_or_default().into(),
            statement: Arc::new(statement),
            catalog: Arc::clone(catalog),
            search_path: Arc::clone(&self.settings.current.search_path),
            role: self.settings.current.current_role().id,
        })
    }

    /// Binds a statement again if the catalogue, the search path or the role has changed.
    pub(crate) fn rebind(
        &mut self,
        statement: &StatementParts,
        snapshot: &Snapshot,
    ) -> Result<Bound, SqlError> {
        let catalog = self.catalog(snapshot);
        let bound = &statement.bound;
        if bound.holds_for(&catalog, &self.settings.current) {
            return Ok(bound.clone());
        }
        let new = self.bind(&statement.syntax, &statement.parameter_types, &catalog)?;
        let types = |bound: &Bound| {
            let columns = bound.columns.iter();
            columns
                .map(|column| (Arc::clone(&column.name), column.sql_type.clone()))
                .collect::<Vec<_>>()
        };
        let has_same_types = types(bound) == types(&new)
            && bound.statement.parameters() == new.statement.parameters();
        if !has_same_types {
            let message = "cached plan must not change result type";
            // Drivers prepare the statement again if they see this name.
            return Err(SqlError::new("0A000", message).with_routine("RevalidateCachedQuery"));
        }
        Ok(new)
    }

    /// Starts a query. Its rows are those of the snapshot and of the transaction, as they are now.
    pub(crate) fn open(
        &mut self,
        query: &PreparedQuery,
        parameters: Vec<Datum>,
        snapshot: Arc<Snapshot>,
        candidate: Option<Candidate>,
    ) -> OpenQuery {
        let mut limits = self.client.database.limits();
        if let Some(candidate) = &candidate {
            limits.work_units = candidate.first_work_units();
        }
        let catalog = self.catalog(&snapshot);
        let transaction = self.begin();
        let writes = &transaction.writes;
        OpenQuery {
            transaction: transaction.number,
            snapshot,
            catalog,
            writes: writes.has_own_rows().then(|| Arc::clone(writes)),
            portal: query.open(parameters, limits),
            candidate,
            columns: query.columns().into(),
        }
    }

    /// Executes a statement that changes or locks rows.
    async fn write(
        &mut self,
        statement: &Statement,
        input: Input,
    ) -> Result<StatementResult, SqlError> {
        self.begin().writes_mut().clear_skipped_rows();
        let run = |session: &mut Self, snapshot: &Arc<Snapshot>| {
            session.execute_once(statement, &input, snapshot)
        };
        let result = self.run_with_locks(run).await?;
        self.begin().writes_mut().clear_skipped_rows();
        Ok(result)
    }

    /// Executes a statement on a snapshot, without the locks that it needs.
    fn execute_once(
        &mut self,
        statement: &Statement,
        input: &Input,
        snapshot: &Snapshot,
    ) -> Result<StatementResult, SqlError> {
        let bound = self.rebind(&statement.0, snapshot)?;
        let before = self.begin().writes.savepoint();
        let limits = self.client.database.limits();
        let result = self.run(&bound.catalog, &snapshot.rows, |environment, writes| {
            let writes = Arc::make_mut(writes.expect("the transaction has begun"));
            match input {
                Input::Parameters(values) => execute(
                    &bound.statement,
                    values.clone(),
                    limits,
                    environment,
                    writes,
                ),
                Input::Rows(rows) => {
                    let rows = rows.clone();
                    insert_rows(&bound.statement, rows, limits, environment, writes)?;
                    Ok(StatementResult {
                        tag: pyralog_sql::CommandTag {
                            name: "COPY",
                            row_count: None,
                        },
                        rows: Vec::new(),
                        notices: Vec::new(),
                    })
                }
            }
        })?;
        let is_query = bound.statement.columns().is_some() && result.tag.name == "SELECT";
        let transaction = self.begin();
        // A query can have INSERT, UPDATE or DELETE in WITH.
        let is_write = !is_query || transaction.writes.savepoint() != before;
        let is_permitted = bound.statement.writes_only_temporary_tables();
        if transaction.is_read_only && is_write && !is_permitted {
            return Err(read_only(result.tag.name).into());
        }
        Ok(result)
    }

    /// Runs changes, and locks the rows that they use. If another transaction has changed the rows,
    /// `READ COMMITTED` repeats the changes on a new snapshot; other levels fail with `40001`.
    pub(crate) async fn run_with_locks<T: Send>(
        &mut self,
        mut run: impl FnMut(&mut Self, &Arc<Snapshot>) -> Result<T, SqlError> + Send,
    ) -> Result<T, SqlError> {
        let mut held = BTreeSet::new();
        loop {
            self.client.interrupt.check()?;
            let snapshot = self.begin().snapshot()?;
            let savepoint = self.begin().writes.savepoint();
            let definition_count = self.begin().writes.definition_count();
            let result = run(self, &snapshot);
            let transaction = self.begin();
            if let Err(error) = &result {
                transaction.writes_mut().rollback_to(savepoint);
                // Another transaction may be deleting the row that has the key.
                if !is_key_violation(error) {
                    return result;
                }
            }
            let locks = transaction.writes.locks().iter();
            let locks: Vec<_> = locks
                .map(|(key, lock)| (Arc::clone(key), lock.clone()))
                .collect();
            if let LockOutcome::SkipRow(row) = self.lock(&locks).await? {
                let writes = self.begin().writes_mut();
                writes.rollback_to(savepoint);
                writes.skip_row(row.to_vec());
                continue;
            }
            let freshness = self.compare_with_latest(&snapshot, &locks, &held)?;
            let transaction = self.begin();
            if let Freshness::Current = freshness {
                // The chain repeats a definition on the latest rows.
                if snapshot.catalog.is_shared
                    && transaction.writes.definition_count() == definition_count
                {
                    transaction.locked.add(&locks, snapshot.rows.version());
                }
                let has_changes =
                    !transaction.writes.is_empty() || transaction.writes.catalog().is_some();
                if has_changes && transaction.catalog.is_none() {
                    transaction.catalog = Some(Arc::clone(&snapshot.catalog));
                }
                return result;
            }
            transaction.writes_mut().rollback_to(savepoint);
            if transaction.isolation == IsolationLevel::ReadCommitted {
                held.extend(locks.into_iter().map(|(key, _)| key));
                continue;
            }
            // Keys are checked against the latest rows at each level, like in PostgreSQL.
            if let Freshness::HasNewRows(latest) = freshness {
                let result = run(self, &latest);
                self.begin().writes_mut().rollback_to(savepoint);
                if result.as_ref().is_err_and(is_key_violation) {
                    return result;
                }
            }
            return Err(serialization_failure("concurrent update").into());
        }
    }

    /// Locks rows and index entries, and waits for other transactions.
    async fn lock(&mut self, locks: &[(Arc<[u8]>, RowLock)]) -> Result<LockOutcome, SqlError> {
        let timeout = self.settings.current.timeout("lock_timeout");
        let client = &self.client;
        let key_bytes = locks.iter().map(|(key, _)| key.len()).max().unwrap_or(0);
        let batch_length = (LOCK_BATCH_BYTES_MAX / key_bytes.max(1)).clamp(1, LOCK_BATCH_MAX);
        for batch in locks.chunks(batch_length) {
            let requests = batch.iter().map(lock_request).collect();
            let refused = client
                .leader
                .lock(LockScope::Transaction, requests, timeout);
            let refused = refused.await.map_err(|error| client.convert_error(error))?;
            match refused.map(|index| batch.get(index)) {
                None => {}
                Some(Some((key, lock))) if lock.wait == LockWait::Skip => {
                    return Ok(LockOutcome::SkipRow(Arc::clone(key)));
                }
                Some(_) => return Err(SqlError::new("55P03", "could not obtain lock on row")),
            }
        }
        Ok(LockOutcome::Acquired)
    }

    /// Compares the rows that a statement has used with the latest ones, now that they are locked.
    /// `held` has the locks that the transaction had before the snapshot.
    fn compare_with_latest(
        &self,
        snapshot: &Snapshot,
        locks: &[(Arc<[u8]>, RowLock)],
        held: &BTreeSet<Arc<[u8]>>,
    ) -> Result<Freshness, SqlError> {
        let Some(transaction) = self.transaction.as_ref().filter(|_| !locks.is_empty()) else {
            return Ok(Freshness::Current);
        };
        let latest = Arc::new(self.client.database.snapshot()?);
        if latest.rows.version() == snapshot.rows.version() {
            return Ok(Freshness::Current);
        }
        // Once a transaction has written, it cannot move to another catalogue.
        let is_catalog_fixed = transaction.catalog.is_some();
        let has_same_catalog = latest.rows.catalog_version() == snapshot.rows.catalog_version();
        if !is_catalog_fixed && !has_same_catalog {
            return Ok(Freshness::Outdated);
        }
        let mut has_new_rows = false;
        for (key, lock) in locks {
            let needs_later_snapshot =
                lock.state == LockState::Content && lock.strength > LockStrength::KeyShare;
            if needs_later_snapshot && !held.contains(key) {
                return Ok(Freshness::Outdated);
            }
            let holds = lock.state.holds(key, &latest.rows);
            let holds = holds.map_err(pyralog_types::SqlError::from)?;
            if !holds && !lock.state.is_absent() {
                return Ok(Freshness::Outdated);
            }
            let is_referenced = |rows| {
                let is_referenced = transaction.writes.is_referenced(key, rows);
                is_referenced.map_err(pyralog_types::SqlError::from)
            };
            // A deferred constraint permits references until the commit.
            let has_new_references =
                is_referenced(&latest.rows)? && !is_referenced(&snapshot.rows)?;
            has_new_rows |= !holds || has_new_references;
        }
        Ok(match has_new_rows {
            false => Freshness::Current,
            true if has_same_catalog => Freshness::HasNewRows(latest),
            true => Freshness::Outdated,
        })
    }

    /// Commits the transaction. If that fails, it is rolled back.
    pub(crate) async fn commit(&mut self) -> Result<(), SqlError> {
        self.cursors.clear();
        if self.transaction.is_none() {
            return Ok(());
        }
        let has_changes = !self.begin().writes.is_empty();
        let is_large = self.begin().writes.bytes() >= LARGE_COMMIT_BYTES;
        let committed = if is_large && self.client.database.gateway().is_some() {
            block_in_place(|| Handle::current().block_on(self.commit_changes()))
        } else {
            self.commit_changes().await
        };
        let has_erased = matches!(committed, Ok(true));
        let committed = committed.map(|_| ());
        let commands = std::mem::take(&mut self.channel_commands);
        if committed.is_ok() && !commands.is_empty() {
            let notifications = self.client.database.notifications();
            let is_listening = notifications.run(commands, self.client.process_id, &self.inbox);
            self.client.leader.set_listening(is_listening).await;
        }
        let Some(transaction) = self.take_transaction(committed.is_ok()) else {
            return committed;
        };
        if committed.is_ok() {
            self.settings.end_transaction();
            self.client.database.monitor().on_commit();
        } else {
            self.settings = transaction.settings.clone();
        }
        if committed.is_ok() && has_changes && self.settings.current.is_on(SIGN_TREE_HEAD) {
            Box::pin(self.sign_tree_head()).await;
        }
        // Its snapshot keeps erased rows on the disk.
        drop(transaction);
        // A member that is behind purges the rows when it applies the erasure.
        if has_erased && self.catch_up().await.is_ok() {
            self.client.database.purge_erased();
        }
        self.client.reclaim_archived_space();
        committed
    }

    /// Drops temporary tables with `ON COMMIT DROP`.
    fn drop_on_commit(&mut self) -> Result<(), SqlError> {
        let transaction = self.begin();
        if !transaction.writes.has_temporary() {
            return Ok(());
        }
        let snapshot = transaction.snapshot()?;
        let catalog = self.catalog(&snapshot);
        let limits = self.client.database.limits();
        self.run(&catalog, &snapshot.rows, |environment, writes| {
            let writes = Arc::make_mut(writes.expect("the transaction has begun"));
            drop_on_commit(limits, environment, writes)
        })
    }

    /// Signs the record log. The transaction has committed, so a failure is a warning.
    async fn sign_tree_head(&mut self) {
        let caught_up = self.client.leader.wait_for_read().await;
        let message = match caught_up.and_then(|()| self.client.database.sign_log()) {
            Ok(Some(signed)) => {
                let signed = encode_hex(&signed.encode());
                self.settings.set_signed_tree_head(signed);
                return;
            }
            Ok(None) => "cannot sign the record log: it is not anchored yet".to_owned(),
            Err(error) => format!("cannot sign the record log: {}", error.message()),
        };
        self.settings.set_signed_tree_head(String::new());
        self.warn("01000", &message);
    }

    /// Returns whether the transaction has erased rows.
    async fn commit_changes(&mut self) -> Result<bool, SqlError> {
        let has_changes = self.check_changes().await?;
        if has_changes && self.client.database.shared().is_some() {
            return Box::pin(self.commit_shared()).await.map(|()| false);
        }
        let command = if has_changes {
            Some(Box::pin(self.build_command()).await?)
        } else {
            None
        };
        let has_erasure = command.as_ref().is_some_and(Command::has_erasure);
        self.is_caught_up &= command.is_none();
        let (client, commands) = (&self.client, &self.channel_commands);
        let notifications = || collect_notifications(commands, client.process_id);
        let committed = client.leader.commit(command, notifications).await;
        committed.map_err(|error| client.convert_error(error))?;
        Ok(has_erasure)
    }

    /// Checks deferred constraints. Returns whether the transaction has changes that others can see.
    async fn check_changes(&mut self) -> Result<bool, SqlError> {
        self.drop_on_commit()?;
        let writes = &self.begin().writes;
        if writes.is_empty() && !writes.has_deferred_checks() {
            return Ok(false);
        }
        Box::pin(self.run_with_locks(|session, snapshot| {
            let catalog = session.catalog(snapshot);
            let limits = session.client.database.limits();
            session.run(&catalog, &snapshot.rows, |environment, writes| {
                let writes = Arc::make_mut(writes.expect("the transaction has begun"));
                check_deferred(limits, environment, writes)
            })
        }))
        .await?;
        Ok(!self.begin().writes.is_empty())
    }

    /// Returns the changes of the transaction.
    async fn build_command(&mut self) -> Result<Command, SqlError> {
        let database = self.client.database.clone();
        let latest = Arc::new(database.snapshot()?);
        let transaction = self.begin();
        let mut parts = transaction.writes.to_parts()?;
        let mut written = parts.writes.iter().map(|write| write.key.table());
        let is_definition = written.any(TableId::is_catalog);
        if !transaction.writes.has_temporary() {
            // The command has copies of the changes.
            transaction.writes = Arc::new(WriteSet::new(database.origin().clone(), 0));
        }
        parts.require_unchanged(std::mem::take(&mut transaction.reads));
        // Definitions of other tables do not concern the changes.
        let catalog = transaction.catalog.as_ref().filter(|catalog| {
            is_definition || !catalog.has_same_rules(&latest.catalog, &parts.tables())
        });
        let catalog_version = catalog.map_or(latest.catalog.version, |catalog| catalog.version);
        // A serializable transaction commits only if its own snapshot still holds.
        let base = match transaction.isolation {
            IsolationLevel::Serializable => transaction.snapshot()?,
            _ => latest,
        };
        let mut writes = parts.writes.iter();
        let has_erasure = writes.any(|write| write.erased != ErasedContent::Nothing);
        let role = self.settings.current.session_role().id;
        let eraser = has_erasure.then(|| base.catalog.role_name(role));
        let command = database
            .build_command(
                &mut self.source,
                parts,
                (&*base, catalog_version),
                eraser.as_deref(),
            )
            .await?;
        Ok(command)
    }

    pub(crate) fn roll_back(&mut self) {
        self.cursors.clear();
        self.channel_commands.clear();
        if let Some(transaction) = self.take_transaction(false) {
            self.settings = transaction.settings.clone();
        }
    }

    /// Returns the next rows of a query.
    pub(crate) fn fetch_rows(
        &mut self,
        cursor: &mut Cursor,
        row_count_max: usize,
    ) -> Result<Batch, SqlError> {
        let query = match &mut cursor.0 {
            CursorRows::Ready(rows) => {
                return Ok(Batch {
                    rows: rows.by_ref().take(row_count_max).collect(),
                    is_last: rows.len() == 0,
                });
            }
            CursorRows::Query(query) => query,
        };
        let current = self
            .transaction
            .as_ref()
            .map(|transaction| transaction.number);
        if current != Some(query.transaction) {
            return Err(SqlError::new(
                "34000",
                "the cursor ended with its transaction",
            ));
        }
        let batch = self.next_batch(query, row_count_max);
        let Some(candidate) = query.candidate.take() else {
            return batch;
        };
        let is_long = batch
            .as_ref()
            .is_err_and(|error| error.code() == SqlState::LIMIT_EXCEEDED.code());
        if !is_long {
            let limits = self.client.database.limits();
            query.portal.set_work_limit(limits.work_units);
            return batch;
        }
        query.portal = match self.run_columnar(query, &candidate)? {
            Some(portal) => {
                self.client.database.monitor().on_large_read();
                portal
            }
            None => candidate.restart(self.client.database.limits())?,
        };
        self.next_batch(query, row_count_max)
    }

    /// Returns rows of a query, until there are enough of them.
    fn next_batch(
        &mut self,
        query: &mut OpenQuery,
        row_count_max: usize,
    ) -> Result<Batch, SqlError> {
        let OpenQuery {
            snapshot,
            catalog,
            writes,
            portal,
            columns,
            ..
        } = query;
        let merged = writes.as_ref().map(|writes| writes.over(&snapshot.rows));
        let storage: &dyn Storage = match &merged {
            Some(merged) => merged,
            None => &snapshot.rows,
        };
        self.run(catalog, storage, |environment, _| {
            let (mut rows, mut bytes) = (Vec::new(), 0);
            while rows.len() < row_count_max && bytes < BATCH_BYTES {
                let Some(mut row) = portal.next(environment)? else {
                    return Ok(Batch {
                        rows,
                        is_last: true,
                    });
                };
                convert_row(&mut row, columns, environment)?;
                bytes += row.iter().map(datum_bytes).sum::<usize>();
                rows.push(row);
            }
            Ok(Batch {
                rows,
                is_last: false,
            })
        })
    }

    /// Returns the columns of the rows that a statement returns; `None` if it returns none.
    fn result_columns(&self, statement: &StatementParts) -> Option<Vec<Column>> {
        let bound = &statement.bound;
        match bound.statement.kind() {
            StatementKind::Session(command)
                if !matches!(command, SessionCommand::Explain { .. }) =>
            {
                self.command_columns(command)
            }
            StatementKind::CopyIn(_) => None,
            _ => {
                bound.statement.columns()?;
                Some(columns(&bound.columns, &bound.catalog))
            }
        }
    }

    /// Executes a statement that is not a command of the session.
    pub(crate) async fn execute_bound(
        &mut self,
        statement: &Statement,
        parameters: Vec<Datum>,
    ) -> Result<Execution<Cursor>, SqlError> {
        let snapshot = self.begin().snapshot()?;
        let bound = self.rebind(&statement.0, &snapshot)?;
        match bound.statement.kind() {
            StatementKind::Query(query) => {
                let candidate = self.candidate(statement, &parameters);
                let query = self.open(query, parameters, snapshot, candidate);
                Ok(Execution::Rows {
                    cursor: Cursor(CursorRows::Query(Box::new(query))),
                    tag: CommandTag::with_rows("SELECT", 0),
                })
            }
            StatementKind::CopyIn(command) => {
                let SessionCommand::Copy(copy) = command else {
                    return Err(SqlError::new("XX000", "this is not a COPY"));
                };
                let format = copy_format(copy)?;
                self.copy = Some(CopyInput {
                    statement: statement.clone(),
                    row_count: 0,
                });
                let pyralog_sql::CopySource::Table(table, _) = &copy.source else {
                    return Err(SqlError::new("XX000", "this COPY has no table"));
                };
                Ok(Execution::CopyIn {
                    table: table.name.to_string(),
                    columns: columns(&bound.columns, &bound.catalog),
                    format,
                })
            }
            StatementKind::Write | StatementKind::Definition => {
                let mut result =
                    Box::pin(self.write(statement, Input::Parameters(parameters))).await?;
                let notices = result.notices.into_iter();
                self.events
                    .extend(notices.map(|notice| SessionEvent::Notice(notice.into())));
                let tag = CommandTag {
                    command: result.tag.name,
                    row_count: result.tag.row_count.map(|count| count as u64),
                };
                if bound.statement.columns().is_none() {
                    return Ok(Execution::Complete(tag));
                }
                self.run(&bound.catalog, &snapshot.rows, |environment, _| {
                    let mut rows = result.rows.iter_mut();
                    rows.try_for_each(|row| convert_row(row, &bound.columns, environment))
                })?;
                Ok(Execution::Rows {
                    cursor: Cursor::ready(result.rows),
                    tag,
                })
            }
            StatementKind::Session(_) => {
                Err(SqlError::new("XX000", "the session executes this command"))
            }
        }
    }

    /// Returns the catalogue that the next statement will see.
    fn next_catalog(&self) -> Result<Arc<Catalog>, SqlError> {
        let transaction = self.transaction.as_ref();
        Ok(match transaction.and_then(Transaction::fixed_snapshot) {
            Some(snapshot) => self.catalog(snapshot),
            None => self.catalog(&self.client.database.snapshot()?),
        })
    }

    /// Binds a statement for the catalogue that it will see.
    pub(crate) fn prepare_syntax(
        &mut self,
        syntax: Syntax,
        parameter_types: Vec<SqlType>,
    ) -> Result<Statement, SqlError> {
        let catalog = self.next_catalog()?;
        let bound = self.bind(&syntax, &parameter_types, &catalog)?;
        Ok(Statement(Arc::new(StatementParts {
            syntax,
            text: Arc::clone(&self.text),
            parameter_types,
            bound,
        })))
    }
}

impl ClientSession {
    fn on_invalid_statement(&self, error: SqlError, start: Instant) -> SqlError {
        let monitor = self.client.database.monitor();
        monitor.on_invalid_statement(&error, start.elapsed());
        error
    }

    /// Waits until the rows of this member contain everything that the next statement must see.
    async fn catch_up(&mut self) -> Result<(), SqlError> {
        if !self.is_caught_up {
            let caught_up = self.client.leader.wait_for_read().await;
            caught_up.map_err(|error| self.client.convert_error(error))?;
            self.is_caught_up = true;
        }
        Ok(())
    }

    /// Like [`Self::catch_up`], unless the statement takes no new snapshot.
    async fn catch_up_for(&mut self, syntax: &Syntax) -> Result<(), SqlError> {
        let transaction = self.transaction.as_ref();
        let takes_snapshot = transaction.is_none_or(|transaction| {
            !transaction.is_failed && transaction.fixed_snapshot().is_none()
        });
        if takes_snapshot && reads_database(syntax) {
            self.catch_up().await?;
        }
        Ok(())
    }

    /// Resolves names and types.
    fn prepare_client_statement(
        &mut self,
        syntax: Syntax,
        parameter_types: &[Option<Oid>],
    ) -> Result<Prepared<Statement>, SqlError> {
        let ends_transaction = matches!(
            syntax.session_command(),
            Some(
                SessionCommand::Commit(_)
                    | SessionCommand::Rollback(_)
                    | SessionCommand::RollbackTo(_)
            )
        );
        if !ends_transaction {
            self.check_not_failed()?;
        }
        let types = if parameter_types.is_empty() {
            Vec::new()
        } else {
            let catalog = self.next_catalog()?;
            let types = parameter_types.iter();
            let types = types.map(|oid| oid.and_then(|oid| find_type(oid, &catalog)));
            types
                .map(|found| found.unwrap_or(SqlType::Unknown))
                .collect()
        };
        let statement = self.prepare_syntax(syntax, types)?;
        let bound = &statement.0.bound;
        let parameters = bound.statement.parameters().iter();
        let parameters = parameters
            .map(|sql_type| type_info(sql_type, TypeModifier::NONE, &bound.catalog))
            .collect();
        Ok(Prepared {
            columns: self.result_columns(&statement.0),
            parameters,
            statement,
        })
    }

    async fn execute_client_statement(
        &mut self,
        statement: &Statement,
        mut parameters: Vec<Datum>,
    ) -> Result<Execution<Cursor>, SqlError> {
        let is_last = std::mem::take(&mut self.is_last_statement);
        self.catch_up_for(&statement.0.syntax).await?;
        let bound = &statement.0.bound;
        if !parameters.is_empty() {
            let types = bound.statement.parameters();
            self.run(&bound.catalog, &EmptyStorage, |environment, _| {
                convert_parameters(&mut parameters, types, environment)
            })?;
        }
        if let StatementKind::Session(command) = statement.0.bound.statement.kind() {
            return Box::pin(self.execute_command(statement, command, parameters)).await;
        }
        self.check_not_failed()?;
        let is_first = self.transaction.is_none();
        let is_definition = matches!(bound.statement.kind(), StatementKind::Definition);
        let is_write = is_definition || matches!(bound.statement.kind(), StatementKind::Write);
        if is_first && is_last && is_write && bound.catalog.is_shared {
            return Box::pin(self.execute_and_commit(statement, parameters)).await;
        }
        let definition = (is_first && is_definition).then(|| statement.clone());
        self.begin().only_definition = definition;
        self.execute_bound(statement, parameters).await
    }

    /// Commits the transaction of a statement that is not in a block.
    async fn auto_commit(&mut self) -> Result<(), SqlError> {
        let Some(transaction) = self.transaction.as_mut().filter(|own| !own.is_block) else {
            return Ok(());
        };
        let definition = transaction.only_definition.take();
        let mut committed = self.commit().await;
        let mut retry_count = 0;
        // Concurrent DDL has changed the catalogue meanwhile.
        while let (Err(error), Some(definition)) = (&committed, &definition)
            && error.code() == SqlState::SERIALIZATION_FAILURE.code()
            && retry_count < DDL_RETRY_COUNT_MAX
        {
            retry_count += 1;
            self.client.interrupt.check()?;
            self.catch_up().await?;
            let event_count = self.events.len();
            Box::pin(self.execute_bound(definition, Vec::new())).await?;
            // The client has the notices already.
            self.events.truncate(event_count);
            committed = self.commit().await;
        }
        committed
    }
}

impl Drop for ClientSession {
    fn drop(&mut self) {
        let database = &self.client.database;
        self.client.leader.unlock_all();
        database.clients().remove(self.client.process_id);
        database.notifications().remove(self.client.process_id);
    }
}

impl pyralog_pgwire::Session for ClientSession {
    type Syntax = Syntax;
    type Statement = Statement;
    type Cursor = ClientCursor;

    fn on_message(&mut self) {
        self.is_caught_up = false;
    }

    fn on_last_statement(&mut self) {
        self.is_last_statement = true;
    }

    fn find_parameter(&self, sql: &str) -> Option<(String, usize)> {
        pyralog_sql::find_parameter(sql)
    }

    fn parse(&mut self, sql: &str) -> Result<Vec<Syntax>, SqlError> {
        let start = Instant::now();
        self.running = None;
        self.text = excerpt(sql);
        let parsed = if sql.len() > SHORT_TEXT_BYTES_MAX {
            block_in_place(|| parse_statements(sql))
        } else {
            parse_statements(sql)
        };
        parsed.map_err(|error| self.on_invalid_statement(error.into(), start))
    }

    async fn prepare(
        &mut self,
        syntax: Syntax,
        parameter_types: &[Option<Oid>],
    ) -> Result<Prepared<Statement>, SqlError> {
        let start = Instant::now();
        self.running = None;
        let caught_up = self.catch_up_for(&syntax).await;
        let prepared =
            caught_up.and_then(|()| self.prepare_client_statement(syntax, parameter_types));
        prepared.map_err(|error| self.on_invalid_statement(error, start))
    }

    async fn execute(
        &mut self,
        statement: &Statement,
        parameters: Vec<Datum>,
    ) -> Result<Execution<ClientCursor>, SqlError> {
        let start = Instant::now();
        let running = self.start_statement(&statement.0);
        self.running = Some(Arc::clone(&running));
        let executed = self.execute_client_statement(statement, parameters).await;
        self.client.leader.wait_for_release().await;
        running.add("execute", start, &executed);
        Ok(running.attach_to(executed?))
    }

    async fn fetch(
        &mut self,
        cursor: &mut ClientCursor,
        row_count_max: usize,
    ) -> Result<Batch, SqlError> {
        let start = Instant::now();
        let batch = self.fetch_rows(&mut cursor.cursor, row_count_max);
        cursor.statement.add("fetch", start, &batch);
        if let Ok(batch) = &batch {
            cursor.statement.add_rows(batch.rows.len());
        }
        batch
    }

    async fn write_copy(&mut self, rows: Vec<Vec<Datum>>) -> Result<(), SqlError> {
        let copy = self.copy.as_mut();
        let copy = copy.ok_or_else(|| SqlError::new("XX000", "no COPY is in progress"))?;
        copy.row_count += rows.len() as u64;
        let statement = copy.statement.clone();
        let start = Instant::now();
        let written = self.write(&statement, Input::Rows(rows)).await;
        if let Some(running) = &self.running {
            running.add("copy", start, &written);
        }
        written.map(|_| ())
    }

    async fn finish_copy(&mut self) -> Result<CommandTag, SqlError> {
        let copy = self.copy.take();
        let copy = copy.ok_or_else(|| SqlError::new("XX000", "no COPY is in progress"))?;
        Ok(CommandTag::with_rows("COPY", copy.row_count))
    }

    async fn commit_implicit(&mut self) -> Result<(), SqlError> {
        let running = self.running.take();
        let start = Instant::now();
        let committed = self.auto_commit().await;
        self.client.leader.wait_for_release().await;
        if let Some(running) = running {
            running.add("commit", start, &committed);
        }
        let snapshot = self
            .transaction
            .as_ref()
            .and_then(Transaction::fixed_snapshot);
        if let Some(snapshot) = snapshot {
            snapshot.rows.release_external();
        }
        committed
    }

    async fn abort(&mut self) {
        self.copy = None;
        if let Some(running) = self.running.take() {
            running.fail();
        }
        match &mut self.transaction {
            Some(transaction) if transaction.is_block => transaction.fail(),
            _ => self.roll_back(),
        }
        self.client.leader.wait_for_release().await;
    }

    fn transaction_status(&self) -> TransactionStatus {
        match &self.transaction {
            Some(transaction) if transaction.is_failed => TransactionStatus::Failed,
            Some(transaction) if transaction.is_block => TransactionStatus::InBlock,
            _ => TransactionStatus::Idle,
        }
    }

    fn setting(&self, name: &str) -> Option<Cow<'_, str>> {
        self.settings.current.get(name)
    }

    fn take_settings_changed(&mut self) -> bool {
        let (reported, current) = (self.reported_settings.as_ref(), &self.settings.current);
        let has_changed = !reported.is_some_and(|reported| Arc::ptr_eq(reported, current));
        if has_changed {
            self.reported_settings = Some(Arc::clone(current));
        }
        has_changed
    }

    fn time_zone(&self) -> TimeZone {
        self.settings.current.time_zone.clone()
    }

    fn timeouts(&self) -> Timeouts {
        let settings = &self.settings.current;
        Timeouts {
            statement: settings.timeout("statement_timeout"),
            idle_in_transaction: settings.timeout("idle_in_transaction_session_timeout"),
            idle_session: settings.timeout("idle_session_timeout"),
        }
    }

    fn take_events(&mut self) -> Vec<SessionEvent> {
        if self.events.is_empty() {
            return Vec::new();
        }
        let least = self.settings.current.get("client_min_messages");
        let least = least.as_deref().unwrap_or_default();
        let mut events = std::mem::take(&mut self.events);
        events.retain(|event| match event {
            SessionEvent::Notice(notice) => match notice.severity() {
                Severity::Debug => least == "debug",
                Severity::Notice => !matches!(least, "warning" | "error"),
                Severity::Warning => least != "error",
                Severity::Error | Severity::Fatal => true,
            },
            SessionEvent::Deallocate(_) => true,
        });
        events
    }

    fn take_notifications(&mut self) -> Vec<Notification> {
        self.inbox.take()
    }

    fn notification_signal(&self) -> Option<Arc<Notify>> {
        Some(self.inbox.signal())
    }

    fn describe_cursor(&self, name: &str) -> Option<Vec<Column>> {
        let cursor = self.cursors.get(&Name::new(name).ok()?)?;
        Some(cursor.columns.clone())
    }
}
