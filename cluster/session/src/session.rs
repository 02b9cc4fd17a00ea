//! The [`ClientSession`]: the state of one connection, and the messages of the protocol.
//!
//! A future is as large as its largest state, and moving it copies all of it. Calls outside the
//! hot path of `SELECT` use `Box::pin` to keep it small.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use pyralog_pgwire::session::{
    Batch, Column, CommandTag, Execution, Login, Notification, Prepared, SessionEvent, Timeouts,
    TransactionStatus,
};
use pyralog_pgwire::{Interrupt, Oid, Severity, SqlError};
use pyralog_sql::catalog::{Catalog, Name, Role};
use pyralog_sql::ddl::add_temporary;
use pyralog_sql::write::{RecordedStorage, WriteSet};
use pyralog_sql::{
    ConnectedClient, Environment, IsolationLevel, StatementKind, StatementStatus, Syntax,
    parse_statements_in,
};
use pyralog_types::storage::Storage;
use pyralog_types::{Datum, MemoryPool, PoolShare, TimeZone};
use tokio::sync::Notify;
use tokio::task::block_in_place;

use crate::activity::Activity;
use crate::commands::serialization_failure;
use crate::context::{Client, Context, SequenceValues};
use crate::control::DeclaredCursor;
use crate::cursor::ClientCursor;
use crate::database::{CommandIds, Database, Snapshot, now};
use crate::leader::LeaderClient;
use crate::monitor::{RunningStatement, excerpt};
use crate::notifications::{ChannelCommand, Inbox};
use crate::settings::{SessionRole, SessionSettings, Settings};
use crate::statement::Statement;
use crate::transaction::Transaction;
use crate::write::Input;

/// Length up to which a text is parsed without a hand-over to another thread.
/// Too low: hand-overs take more time than parsing. Too high: other sessions wait.
const SHORT_TEXT_BYTES_MAX: usize = 16 << 10;

/// SQL session of one connection.
pub struct ClientSession {
    pub(crate) client: Client,
    pub(crate) settings: SessionSettings,
    /// Settings that were last reported to the client. While this reference exists, each write to
    /// the current settings changes their pointer.
    reported_settings: Option<Arc<Settings>>,
    activity: Activity,
    pub(crate) transaction: Option<Transaction>,
    pub(crate) statements: BTreeMap<Name, Statement>,
    /// Statements of `PREPARE`, and those that the protocol has named.
    pub(crate) statement_statuses: BTreeMap<String, StatementStatus>,
    pub(crate) cursors: BTreeMap<Name, DeclaredCursor>,
    pub(crate) events: Vec<SessionEvent>,
    /// Temporary objects between two transactions.
    temporary: Option<Arc<WriteSet>>,
    merged_catalog: Mutex<Option<MergedCatalog>>,
    pub(crate) numbers: SequenceValues,
    pub(crate) source: CommandIds,
    pub(crate) copy: Option<CopyInput>,
    /// `LISTEN` and `NOTIFY` of the transaction, which run after its commit.
    pub(crate) channel_commands: Vec<ChannelCommand>,
    pub(crate) inbox: Arc<Inbox>,
    /// Start of the text that the client sent last.
    pub(crate) text: Arc<str>,
    /// Statement that was executed last, until its transaction commits.
    running: Option<Arc<RunningStatement>>,
    /// Whether the rows of this member contain all transactions from before the last message of the client, and
    /// those of the session.
    pub(crate) is_caught_up: bool,
    /// Whether the implicit transaction ends after the next statement.
    pub(crate) is_last_statement: bool,
    /// Whether the client has sent several statements in one text.
    pub(crate) is_implicit_block: bool,
}

/// Committed catalogue with the temporary objects of a session.
struct MergedCatalog {
    committed: Arc<Catalog>,
    /// Catalogue after the last definition of the transaction.
    changed: Option<Arc<Catalog>>,
    catalog: Arc<Catalog>,
}

/// `COPY … FROM STDIN` in progress.
pub(crate) struct CopyInput {
    pub(crate) statement: Statement,
    pub(crate) row_count: u64,
}

impl ClientSession {
    pub(crate) fn new(
        database: Database,
        login: &Login,
        role: &Role,
        catalog: &Catalog,
        interrupt: Interrupt,
    ) -> Result<Self, SqlError> {
        let log_min_duration = database.monitor().log_min_duration();
        let mut settings = SessionSettings::new(SessionRole::from(role), log_min_duration);
        for (name, value) in &role.settings {
            // A wrong setting of a role must not keep it out.
            let _ = settings.set_of_role(name, value, catalog);
        }
        settings.keep_as_initial("user");
        for (name, value) in &login.settings {
            settings.set(name, Some(value), false, catalog)?;
        }
        settings.keep_as_initial("client");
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
            state: "idle",
            state_changed_at: now().0,
            query: Arc::default(),
            query_started_at: None,
            transaction_started_at: None,
        };
        let activity = Activity::new(connected);
        database.clients().add(activity.clone(), interrupt.clone());
        Ok(Self {
            client: Client {
                leader: Arc::new(LeaderClient::new(
                    database.clone(),
                    login.process_id,
                    interrupt.clone(),
                )),
                memory: database.memory().for_session(),
                database,
                process_id: login.process_id,
                interrupt,
                has_archived: false.into(),
                account: None,
            },
            settings,
            reported_settings: None,
            activity,
            transaction: None,
            statements: BTreeMap::new(),
            statement_statuses: BTreeMap::new(),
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
            is_implicit_block: false,
        })
    }

    /// Returns the transaction, and begins an implicit one if there is none.
    pub(crate) fn begin(&mut self) -> &mut Transaction {
        let (client, settings) = (&self.client, &self.settings);
        let temporary = &mut self.temporary;
        self.transaction
            .get_or_insert_with(|| Transaction::new(client, settings, temporary.take()))
    }

    /// Ends the transaction, and keeps the temporary objects.
    pub(crate) fn take_transaction(&mut self, is_committed: bool) -> Option<Transaction> {
        let mut transaction = self.transaction.take()?;
        self.numbers.end_transaction(is_committed);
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
        if let Some(changed) = writes.catalog()
            && (changed.version == latest.version || writes.has_definitions())
        {
            return Arc::clone(changed);
        }
        if !writes.has_temporary() {
            return Arc::clone(latest);
        }
        let merged = self.merged_catalog.lock();
        let mut merged = merged.unwrap_or_else(PoisonError::into_inner);
        if let Some(merged) = &*merged
            && Arc::ptr_eq(&merged.committed, latest)
            && merged.changed.as_ref().map(Arc::as_ptr) == writes.catalog().map(Arc::as_ptr)
        {
            return Arc::clone(&merged.catalog);
        }
        let mut catalog = Catalog::clone(latest);
        add_temporary(writes, &mut catalog);
        catalog.set_memory(self.client.memory.overdraw(catalog.copy_bytes()));
        let catalog = Arc::new(catalog);
        *merged = Some(MergedCatalog {
            committed: Arc::clone(latest),
            changed: writes.catalog().cloned(),
            catalog: Arc::clone(&catalog),
        });
        catalog
    }

    /// Like [`Self::catalog`], but fails if the definitions of the transaction hide a concurrent one, such as `REVOKE`.
    pub(crate) fn current_catalog(&self, snapshot: &Snapshot) -> Result<Arc<Catalog>, SqlError> {
        let catalog = self.catalog(snapshot);
        if catalog.version != snapshot.catalog.version {
            return Err(serialization_failure("concurrent DDL").into());
        }
        Ok(catalog)
    }

    /// Returns the catalogue as it is now, with the changes of the transaction.
    pub(crate) fn latest_catalog(&self) -> Result<Arc<Catalog>, SqlError> {
        Ok(self.catalog(&self.client.database.snapshot()?))
    }

    /// Calls `run` with everything that a statement can use.
    pub(crate) fn with_environment<T>(
        &mut self,
        catalog: &Arc<Catalog>,
        storage: &dyn Storage,
        run: impl FnOnce(
            &Environment<'_>,
            Option<&mut Arc<WriteSet>>,
        ) -> Result<T, pyralog_types::SqlError>,
    ) -> Result<T, SqlError> {
        Ok(self.with_plan_memory(catalog, storage, run)?.0)
    }

    /// Like [`Self::with_environment`], and also returns the memory that was reserved for plans.
    pub(crate) fn with_plan_memory<T>(
        &mut self,
        catalog: &Arc<Catalog>,
        storage: &dyn Storage,
        run: impl FnOnce(
            &Environment<'_>,
            Option<&mut Arc<WriteSet>>,
        ) -> Result<T, pyralog_types::SqlError>,
    ) -> Result<(T, Option<PoolShare>), SqlError> {
        let statement_time = now().0;
        let transaction = self.transaction.as_mut();
        let transaction_time = transaction
            .as_ref()
            .map_or(statement_time, |transaction| transaction.time);
        let modes = transaction.as_ref().map(|transaction| transaction.modes());
        let is_in_block = transaction
            .as_ref()
            .is_some_and(|transaction| transaction.is_block);
        let mut locked_rows = None;
        let (reads, writes) = transaction
            .map(|transaction| {
                let is_serializable = transaction.isolation == IsolationLevel::Serializable;
                let reads = is_serializable.then_some(&mut transaction.reads);
                locked_rows = Some(RefCell::new(&mut transaction.locked));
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
            step_count: Cell::new(0),
            binding_memory: RefCell::default(),
            modes: modes.unwrap_or_default(),
            is_in_block,
            locked_rows,
            cursors: &self.cursors,
            statements: &self.statement_statuses,
        };
        let environment = Environment {
            catalog,
            search_path: &search_path,
            storage,
            session: &context,
            system: &context,
        };
        let result = run(&environment, writes).map_err(|error| self.client.convert_error(error))?;
        Ok((result, context.binding_memory.take()))
    }

    pub(crate) fn roll_back(&mut self) {
        self.cursors.clear();
        self.channel_commands.clear();
        if let Some(transaction) = self.take_transaction(false) {
            self.settings.roll_back_to(transaction.settings.clone());
        }
    }

    fn on_invalid_statement(&self, error: SqlError, start: Instant) -> SqlError {
        let monitor = self.client.database.monitor();
        monitor.on_invalid_statement(&error, start.elapsed());
        error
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

    fn memory_pool(&self) -> Option<MemoryPool> {
        Some(self.client.memory.clone())
    }

    fn on_message(&mut self) {
        self.is_caught_up = false;
    }

    fn on_last_statement(&mut self) {
        self.is_last_statement = true;
    }

    fn on_statement_named(&mut self, name: &str, statement: Option<&Statement>) {
        self.add_statement_status(name, statement, false);
    }

    fn savepoint_number(&self) -> u64 {
        self.transaction
            .as_ref()
            .and_then(|transaction| transaction.savepoints.last())
            .map_or(0, |savepoint| savepoint.point.number)
    }

    fn is_query(&self, statement: &Statement) -> bool {
        matches!(statement.0.bound.statement.kind(), StatementKind::Query(_))
    }

    fn revalidate(&mut self, statement: &Statement) -> Result<(), SqlError> {
        let snapshot = self.client.database.snapshot()?;
        self.rebind(&statement.0, &snapshot).map(drop)
    }

    fn on_statement_closed(&mut self, name: &str) {
        self.statement_statuses.remove(name);
        self.statements.retain(|known, _| **known != *name);
    }

    fn find_parameter(&self, sql: &str) -> Option<(String, usize)> {
        pyralog_sql::find_parameter(sql)
    }

    fn parse(&mut self, sql: &str) -> Result<Vec<Syntax>, SqlError> {
        let start = Instant::now();
        self.running = None;
        self.text = excerpt(sql);
        let parse = || parse_statements_in(sql, &self.client.memory);
        let parsed = if sql.len() > SHORT_TEXT_BYTES_MAX {
            block_in_place(parse)
        } else {
            parse()
        };
        self.is_implicit_block = parsed.as_ref().is_ok_and(|statements| statements.len() > 1);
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
        let prepared = caught_up.and_then(|()| self.prepare_statement(syntax, parameter_types));
        prepared.map_err(|error| self.on_invalid_statement(error, start))
    }

    async fn execute(
        &mut self,
        statement: &Statement,
        parameters: Vec<Datum>,
    ) -> Result<Execution<ClientCursor>, SqlError> {
        let start = Instant::now();
        self.activity.on_statement(&statement.0.text);
        let running = self.start_statement(&statement.0);
        self.running = Some(Arc::clone(&running));
        let executed = self.execute_statement(statement, parameters).await;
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
        self.check_not_failed()?;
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
        self.is_implicit_block = false;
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
        self.activity.on_idle(self.transaction.as_ref());
        committed
    }

    async fn abort(&mut self) {
        self.is_implicit_block = false;
        self.copy = None;
        if let Some(running) = self.running.take() {
            running.fail();
        }
        match &mut self.transaction {
            Some(transaction) if transaction.is_block => transaction.fail(),
            _ => self.roll_back(),
        }
        self.activity.on_idle(self.transaction.as_ref());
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
            self.activity.lock().application = current
                .get("application_name")
                .unwrap_or_default()
                .into_owned();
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
                Severity::Debug => least.starts_with("debug"),
                Severity::Notice => !matches!(least, "warning" | "error"),
                Severity::Warning => least != "error",
                Severity::Error | Severity::Fatal => true,
            },
            SessionEvent::Deallocate(_) | SessionEvent::ClosePortals(_) => true,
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
