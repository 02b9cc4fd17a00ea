//! Commands that concern the session: transactions, settings, prepared statements and cursors.

use std::sync::Arc;

use pyralog_catalog::setting_description;
use pyralog_pgwire::session::{Column, CommandTag, Execution, SessionEvent};
use pyralog_pgwire::{Oid, SqlError, TypeInfo};
use pyralog_sql::catalog::{Name, ObjectId};
use pyralog_sql::ddl::discard_temporary;
use pyralog_sql::write::set_constraints;
use pyralog_sql::{
    CursorMove, CursorStatus, DiscardTarget, SessionCommand, StatementStatus, Syntax,
    TransactionModes, TypeModifier, parse_statements, prepare_arguments,
};
use pyralog_types::size::datum_bytes;
use pyralog_types::{Datum, Text};

use crate::copy::copy_format;
use crate::cursor::{Cursor, CursorRows};
use crate::database::now;
use crate::notifications::{ChannelCommand, check_command_count};
use crate::session::ClientSession;
use crate::settings::{canonical_name, parse_mode, setting_text};
use crate::shared::COMMAND_SETTING;
use crate::statement::Statement;
use crate::transaction::{NamedSavepoint, RollbackPoint, Transaction};
use crate::types::{columns, type_info};

/// Prepared statements and cursors of a session. Too low: applications fail. Too high: clients can
/// fill the memory.
const OBJECT_COUNT_MAX: usize = 1_000;

/// Memory for the rows of a `FETCH`. Too low: large pages fail. Too high: a few clients fill the
/// memory.
const FETCH_BYTES_MAX: usize = 256 << 20;

/// Cursor that `DECLARE` has opened.
pub(crate) struct DeclaredCursor {
    /// `None` after an error.
    cursor: Option<Cursor>,
    pub(crate) status: CursorStatus,
    /// Set for `NO SCROLL`.
    is_forward_only: bool,
    /// Unset before the first row and after the last one.
    is_on_row: bool,
    pub(crate) columns: Vec<Column>,
    /// Point in the transaction. A rollback to an earlier one closes the cursor.
    opened_at: u64,
}

type Executed = Result<Execution<Cursor>, SqlError>;

fn complete(command: &'static str) -> Execution<Cursor> {
    Execution::Complete(CommandTag::new(command))
}

fn text_columns(names: &[&str]) -> Vec<Column> {
    let columns = names.iter().map(|name| Column {
        name: (*name).to_owned(),
        type_info: TypeInfo::from_oid(Oid(25)).expect("text is built in"),
        source: None,
    });
    columns.collect()
}

fn text(value: impl Into<String>) -> Datum {
    Datum::Text(Text::new(value.into()).expect("settings contain no NUL"))
}

fn rows(command: &'static str, rows: Vec<Vec<Datum>>) -> Execution<Cursor> {
    Execution::Rows {
        cursor: Cursor::ready(rows),
        tag: CommandTag::new(command),
    }
}

fn unsupported(what: &str) -> SqlError {
    SqlError::new("0A000", format!("{what} is not supported"))
}

fn unknown_statement(name: &Name) -> SqlError {
    SqlError::new(
        "26000",
        format!("prepared statement \"{name}\" does not exist"),
    )
}

fn unknown_cursor(name: &Name) -> SqlError {
    SqlError::new("34000", format!("cursor \"{name}\" does not exist"))
}

impl ClientSession {
    /// Returns the columns of the rows that a command returns.
    pub(crate) fn command_columns(&self, command: &SessionCommand) -> Option<Vec<Column>> {
        match command {
            SessionCommand::Show(Some(name)) => Some(text_columns(&[canonical_name(name)])),
            SessionCommand::Show(None) => Some(text_columns(&["name", "setting", "description"])),
            SessionCommand::Fetch {
                name,
                is_move: false,
                ..
            } => Some(self.cursors.get(name)?.columns.clone()),
            SessionCommand::Execute { name, .. } => {
                let bound = &self.statements.get(name)?.0.bound;
                bound.statement.columns()?;
                Some(columns(&bound.columns, &bound.catalog))
            }
            _ => None,
        }
    }

    /// Executes a command that ends a transaction, or returns to a savepoint; `None` if this is
    /// another one. Only these work in a failed transaction.
    async fn end_transaction(
        &mut self,
        command: &SessionCommand,
    ) -> Result<Option<Execution<Cursor>>, SqlError> {
        Ok(Some(match command {
            SessionCommand::Commit(is_chained) => {
                if *is_chained {
                    self.check_block("COMMIT AND CHAIN")?;
                }
                self.warn_outside_of_block();
                self.events.push(SessionEvent::ClosePortals(0));
                let modes = self.modes();
                let is_failed = self.check_not_failed().is_err();
                if is_failed {
                    self.roll_back();
                } else {
                    self.commit().await?;
                }
                self.chain(*is_chained, modes)?;
                complete(if is_failed { "ROLLBACK" } else { "COMMIT" })
            }
            SessionCommand::Rollback(is_chained) => {
                if *is_chained {
                    self.check_block("ROLLBACK AND CHAIN")?;
                }
                self.warn_outside_of_block();
                self.events.push(SessionEvent::ClosePortals(0));
                let modes = self.modes();
                self.roll_back();
                self.chain(*is_chained, modes)?;
                complete("ROLLBACK")
            }
            SessionCommand::RollbackTo(name) => {
                self.check_block("ROLLBACK TO SAVEPOINT")?;
                let transaction = self.begin();
                let index = transaction.find_savepoint(name)?;
                transaction.savepoints.truncate(index + 1);
                transaction.is_failed = false;
                let point = transaction.savepoints[index].point.clone();
                self.events.push(SessionEvent::ClosePortals(point.number));
                self.return_to(point);
                complete("ROLLBACK")
            }
            _ => return Ok(None),
        }))
    }

    /// Returns a point to which the transaction can return.
    pub(crate) fn rollback_point(&mut self) -> RollbackPoint {
        self.begin().has_catalog_undo = false;
        RollbackPoint {
            settings: self.settings.clone(),
            channel_command_count: self.channel_commands.len(),
            locks: self.client.leader.position(),
            read_count: self.begin().locked.reads.count(),
            restart_count: self.numbers.restarted.len(),
            number: self.client.database.next_number(),
            is_read_only: self.begin().is_read_only,
            writes: self.begin().writes.savepoint(),
        }
    }

    /// Takes back everything that the transaction has done since a point.
    pub(crate) fn return_to(&mut self, point: RollbackPoint) {
        self.begin().has_catalog_undo = false;
        self.begin().writes_mut().rollback_to(point.writes);
        self.begin().locked.reads.truncate(point.read_count);
        self.begin().is_read_only = point.is_read_only;
        self.numbers.restarted.truncate(point.restart_count);
        self.cursors
            .retain(|_, cursor| cursor.opened_at < point.number);
        self.settings.roll_back_to(point.settings);
        self.channel_commands.truncate(point.channel_command_count);
        self.client.leader.release_since(point.locks);
    }

    pub(crate) async fn execute_command(
        &mut self,
        statement: &Statement,
        command: &SessionCommand,
        parameters: Vec<Datum>,
    ) -> Executed {
        if let Some(ended) = self.end_transaction(command).await? {
            return Ok(ended);
        }
        self.check_not_failed()?;
        self.begin().only_definition = None;
        match command {
            SessionCommand::Begin(..)
            | SessionCommand::Savepoint(_)
            | SessionCommand::Release(_)
            | SessionCommand::SetTransaction(_)
            | SessionCommand::SetTransactionDefaults(_)
            | SessionCommand::SetConstraints { .. } => self.control_transaction(command).await,
            SessionCommand::LockTable { tables, mode, wait } => {
                if !self.is_implicit_block {
                    self.check_block("LOCK TABLE")?;
                }
                for name in tables {
                    self.lock_named_table(name, *mode, *wait).await?;
                }
                Ok(complete("LOCK TABLE"))
            }
            SessionCommand::Set { .. } | SessionCommand::Reset(_) | SessionCommand::Show(_) => {
                self.control_settings(command)
            }
            SessionCommand::Prepare {
                name,
                parameters,
                statement,
            } => self.prepare_named(name, parameters, statement),
            SessionCommand::Execute {
                name,
                parameters: arguments,
            } => {
                self.execute_prepared(statement, name, arguments.as_deref(), parameters)
                    .await
            }
            SessionCommand::Deallocate(name) => self.deallocate(name.as_ref()),
            SessionCommand::Declare { .. }
            | SessionCommand::Fetch { .. }
            | SessionCommand::Close(_) => self.control_cursor(statement, command, parameters).await,
            SessionCommand::Discard(target) => Box::pin(self.discard(*target)).await,
            SessionCommand::Copy(copy) => {
                let format = copy_format(copy)?;
                let (snapshot, bound) = self.lock_and_bind(statement).await?;
                let query = bound.statement.query();
                let query = query.ok_or_else(|| unsupported("this COPY"))?;
                let query = self.open(query, bound.cursor_bytes, parameters, snapshot, None)?;
                Ok(Execution::CopyOut {
                    columns: columns(&query.columns, &query.catalog),
                    cursor: Cursor(CursorRows::Query(Box::new(query))),
                    format,
                })
            }
            SessionCommand::CreateSharedDatabase(name, schema_changes) => {
                Box::pin(self.create_shared_database(name, *schema_changes)).await?;
                Ok(complete("CREATE DATABASE"))
            }
            SessionCommand::Do(block) => {
                Box::pin(self.run_block(block)).await?;
                Ok(complete("DO"))
            }
            SessionCommand::Listen(_)
            | SessionCommand::Notify(..)
            | SessionCommand::Unlisten(_) => self.control_channels(command),
            SessionCommand::Explain {
                options,
                statement: explained,
            } => {
                let has_engine = options.is_empty();
                self.explain(statement, explained, has_engine, &parameters)
                    .await
            }
            _ => Err(unsupported("this command")),
        }
    }

    /// Executes `EXPLAIN`. If the columnar engine would run the statement, a last line may say so.
    async fn explain(
        &mut self,
        statement: &Statement,
        explained: &Syntax,
        has_engine: bool,
        parameters: &[Datum],
    ) -> Executed {
        let (snapshot, bound) = self.lock_and_bind(statement).await?;
        let query = bound.statement.query();
        let query = query.ok_or_else(|| unsupported("this EXPLAIN"))?;
        let query = self.open(
            query,
            bound.cursor_bytes,
            parameters.to_vec(),
            snapshot,
            None,
        )?;
        let types = bound.statement.parameters();
        let engine = if has_engine {
            self.explain_engine(&query, explained, (types, parameters))
        } else {
            None
        };
        let mut cursor = Cursor(CursorRows::Query(Box::new(query)));
        if let Some(engine) = engine {
            let mut rows = Vec::new();
            loop {
                let batch = self.fetch_rows(&mut cursor, usize::MAX)?;
                rows.extend(batch.rows);
                if batch.is_last {
                    break;
                }
            }
            let line = Text::new(engine).map_err(|_| unsupported("this engine"))?;
            rows.push(vec![Datum::Text(line)]);
            cursor = Cursor::ready(rows);
        }
        Ok(Execution::Rows {
            cursor,
            tag: CommandTag::new("EXPLAIN"),
        })
    }

    /// Executes `LISTEN`, `UNLISTEN` and `NOTIFY`, which have their effects after the commit.
    fn control_channels(&mut self, command: &SessionCommand) -> Executed {
        let (client, commands) = (&self.client, &self.channel_commands);
        check_command_count(commands.len())?;
        let (command, tag) = match command {
            SessionCommand::Listen(channel) => (ChannelCommand::listen(channel, client)?, "LISTEN"),
            SessionCommand::Notify(channel, payload) => (
                ChannelCommand::notify(channel, payload.clone(), commands, client)?,
                "NOTIFY",
            ),
            SessionCommand::Unlisten(channel) => {
                (ChannelCommand::Unlisten(channel.clone()), "UNLISTEN")
            }
            _ => return Err(unsupported("this command")),
        };
        self.channel_commands.push(command);
        Ok(complete(tag))
    }

    async fn execute_prepared(
        &mut self,
        statement: &Statement,
        name: &Name,
        arguments: Option<&Syntax>,
        parameters: Vec<Datum>,
    ) -> Executed {
        let found = self
            .statements
            .get(name)
            .cloned()
            .ok_or_else(|| unknown_statement(name))?;
        let (own, targets) = (&statement.0.bound, found.0.bound.statement.parameters());
        if own.columns.len() != targets.len() {
            let message = format!("wrong number of parameters for prepared statement \"{name}\"");
            let detail = format!(
                "Expected {} parameters but got {}.",
                targets.len(),
                own.columns.len()
            );
            return Err(SqlError::new("42601", message).with_detail(detail));
        }
        let mut values = Vec::new();
        if let Some(arguments) = arguments {
            let snapshot = self.begin().snapshot()?;
            let (catalog, limits) = (self.current_catalog(&snapshot)?, self.client.limits());
            values = self.with_environment(&catalog, &snapshot.rows, |environment, _| {
                let query =
                    prepare_arguments(arguments, targets, own.statement.parameters(), environment)?;
                Ok(query.run(parameters, limits, environment)?.concat())
            })?;
        }
        self.dispatch(&found, values).await
    }

    /// Removes a prepared statement, or all.
    fn deallocate(&mut self, name: Option<&Name>) -> Executed {
        if let Some(name) = name {
            self.statement_statuses
                .remove(&**name)
                .ok_or_else(|| unknown_statement(name))?;
            self.statements.remove(name);
        } else {
            self.statement_statuses.clear();
            self.statements.clear();
        }
        self.events
            .push(SessionEvent::Deallocate(name.map(ToString::to_string)));
        Ok(complete(if name.is_some() {
            "DEALLOCATE"
        } else {
            "DEALLOCATE ALL"
        }))
    }

    /// Records the name of a prepared statement.
    pub(crate) fn add_statement_status(
        &mut self,
        name: &str,
        statement: Option<&Statement>,
        is_from_sql: bool,
    ) {
        let types = statement.into_iter().flat_map(|statement| {
            let bound = &statement.0.bound;
            bound.statement.parameters().iter().map(|sql_type| {
                ObjectId::new(
                    type_info(sql_type, TypeModifier::NONE, &bound.catalog)
                        .oid
                        .0,
                )
            })
        });
        let status = StatementStatus {
            name: name.to_owned(),
            text: Arc::clone(&self.text),
            parameter_types: types.collect(),
            is_from_sql,
            prepared_at: now().0,
        };
        self.statement_statuses.insert(name.to_owned(), status);
    }

    async fn discard(&mut self, target: DiscardTarget) -> Executed {
        if target == DiscardTarget::All {
            self.check_no_block("DISCARD ALL")?;
        }
        if matches!(target, DiscardTarget::All | DiscardTarget::Temporary) {
            self.discard_temporary().await?;
        }
        if matches!(target, DiscardTarget::All | DiscardTarget::Sequences) {
            self.numbers.discard();
        }
        match target {
            DiscardTarget::Plans => return Ok(complete("DISCARD PLANS")),
            DiscardTarget::Sequences => return Ok(complete("DISCARD SEQUENCES")),
            DiscardTarget::Temporary => return Ok(complete("DISCARD TEMP")),
            DiscardTarget::All => {}
        }
        self.deallocate(None)?;
        self.client.leader.unlock_all();
        self.channel_commands.push(ChannelCommand::Unlisten(None));
        self.settings.discard_all();
        Ok(complete("DISCARD ALL"))
    }

    /// Drops all temporary objects.
    async fn discard_temporary(&mut self) -> Result<(), SqlError> {
        if !self.begin().writes.has_temporary() {
            return Ok(());
        }
        self.repeat_until_locked(|session, snapshot| {
            let catalog = session.catalog(snapshot);
            let limits = session.client.limits();
            session.with_environment(&catalog, &snapshot.rows, |environment, writes| {
                let writes = Arc::make_mut(writes.expect("the transaction has begun"));
                discard_temporary(limits, environment, writes)
            })
        })
        .await
    }

    async fn control_transaction(&mut self, command: &SessionCommand) -> Executed {
        match command {
            SessionCommand::Begin(modes, tag) => {
                if self.begin().is_block {
                    let message = "there is already a transaction in progress";
                    self.warn("25001", message);
                }
                let transaction = self.begin();
                transaction.set_modes(*modes)?;
                transaction.is_block = true;
                Ok(complete(tag))
            }
            SessionCommand::Savepoint(name) => {
                self.check_block("SAVEPOINT")?;
                let memory = self.client.memory.reserve(self.settings.bytes())?;
                let point = self.rollback_point();
                let transaction = self.begin();
                if transaction.savepoints.len() >= OBJECT_COUNT_MAX {
                    return Err(SqlError::new("54000", "too many savepoints"));
                }
                let name = name.clone();
                transaction.savepoints.push(NamedSavepoint {
                    name,
                    point,
                    _memory: memory,
                });
                Ok(complete("SAVEPOINT"))
            }
            SessionCommand::Release(name) => {
                self.check_block("RELEASE SAVEPOINT")?;
                let transaction = self.begin();
                let index = transaction.find_savepoint(name)?;
                transaction.is_read_only = transaction.savepoints[index].point.is_read_only;
                transaction.savepoints.truncate(index);
                Ok(complete("RELEASE"))
            }
            SessionCommand::SetTransaction(modes) => {
                if !self.begin().is_block {
                    let message = "SET TRANSACTION can only be used in transaction blocks";
                    self.warn("25P01", message);
                }
                self.begin().set_modes(*modes)?;
                Ok(complete("SET"))
            }
            SessionCommand::SetTransactionDefaults(modes) => {
                let catalog = self.latest_catalog()?;
                if let Some(isolation) = modes.isolation {
                    let (name, level) = ("default_transaction_isolation", isolation.name());
                    self.settings.set(name, Some(level), false, &catalog)?;
                }
                let modes = [
                    ("default_transaction_read_only", modes.is_read_only),
                    ("default_transaction_deferrable", modes.is_deferrable),
                ];
                for (name, mode) in modes {
                    if let Some(is_on) = mode {
                        let value = if is_on { "on" } else { "off" };
                        self.settings.set(name, Some(value), false, &catalog)?;
                    }
                }
                Ok(complete("SET"))
            }
            SessionCommand::SetConstraints { names, is_deferred } => {
                Box::pin(self.repeat_until_locked(|session, snapshot| {
                    let catalog = session.catalog(snapshot);
                    let limits = session.client.limits();
                    session.with_environment(&catalog, &snapshot.rows, |environment, writes| {
                        let writes = Arc::make_mut(writes.expect("the transaction has begun"));
                        set_constraints(names, *is_deferred, limits, environment, writes)
                    })
                }))
                .await?;
                Ok(complete("SET CONSTRAINTS"))
            }
            _ => Err(unsupported("this command")),
        }
    }

    fn control_settings(&mut self, command: &SessionCommand) -> Executed {
        match command {
            SessionCommand::Set {
                name,
                values,
                is_local,
            } => {
                let value = values
                    .as_ref()
                    .map(|values| setting_text(name, values))
                    .transpose()?;
                if let Some(modes) = parse_mode(name, value.as_deref())? {
                    self.begin().set_modes(modes)?;
                    return Ok(complete("SET"));
                }
                if *is_local && !self.begin().is_block {
                    self.warn("25P01", "SET LOCAL can only be used in transaction blocks");
                }
                let catalog = self.latest_catalog()?;
                self.settings
                    .set(name, value.as_deref(), *is_local, &catalog)?;
                Ok(complete("SET"))
            }
            SessionCommand::Reset(Some(name)) => {
                let catalog = self.latest_catalog()?;
                self.settings.set(name, None, false, &catalog)?;
                Ok(complete("RESET"))
            }
            SessionCommand::Reset(None) => {
                self.settings.reset_all();
                Ok(complete("RESET"))
            }
            SessionCommand::Show(Some(name))
                if name == COMMAND_SETTING && self.client.database.kind().as_shared().is_some() =>
            {
                Ok(rows("SHOW", vec![vec![text(self.show_command()?)]]))
            }
            SessionCommand::Show(Some(name)) => {
                let value = self.settings.current.show(name, self.modes())?;
                Ok(rows("SHOW", vec![vec![text(value)]]))
            }
            _ => {
                let (settings, modes) = (&self.settings.current, self.modes());
                let all = settings.describe(modes).into_iter().map(|setting| {
                    let value = settings.show(setting.name, modes)?;
                    Ok(vec![
                        text(setting.name),
                        text(value),
                        setting_description(setting.name),
                    ])
                });
                Ok(rows("SHOW", all.collect::<Result<_, SqlError>>()?))
            }
        }
    }

    fn prepare_named(
        &mut self,
        name: &Name,
        types: &[impl std::fmt::Display],
        syntax: &Syntax,
    ) -> Executed {
        if self.statement_statuses.contains_key(&**name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return Err(SqlError::new("42P05", message));
        }
        if self.statements.len() >= OBJECT_COUNT_MAX {
            return Err(SqlError::new("54000", "too many prepared statements"));
        }
        let mut parameter_types = Vec::new();
        if !types.is_empty() {
            // The types of these columns are those that the names mean.
            let casts = types.iter().map(|name| format!("NULL::{name}"));
            let query = format!("SELECT {}", casts.collect::<Vec<_>>().join(", "));
            for syntax in parse_statements(&query)? {
                let casts = self.prepare_syntax(syntax, Vec::new())?;
                let columns = casts.0.bound.columns.iter();
                parameter_types.extend(columns.map(|column| column.sql_type.clone()));
            }
        }
        if syntax.session_command().is_some() {
            return Err(unsupported("PREPARE of this statement"));
        }
        let statement = self.prepare_syntax(syntax.clone(), parameter_types)?;
        self.add_statement_status(name, Some(&statement), true);
        self.statements.insert(name.clone(), statement);
        Ok(complete("PREPARE"))
    }

    async fn control_cursor(
        &mut self,
        statement: &Statement,
        command: &SessionCommand,
        parameters: Vec<Datum>,
    ) -> Executed {
        match command {
            SessionCommand::Declare {
                name,
                is_holdable,
                is_scrollable,
                ..
            } => {
                if *is_holdable {
                    return Err(unsupported("a cursor WITH HOLD"));
                }
                if !self.is_implicit_block {
                    self.check_block("DECLARE CURSOR")?;
                }
                if self.cursors.contains_key(name) {
                    let message = format!("cursor \"{name}\" already exists");
                    return Err(SqlError::new("42P03", message));
                }
                if self.cursors.len() >= OBJECT_COUNT_MAX {
                    return Err(SqlError::new("54000", "too many cursors"));
                }
                let (snapshot, bound) = self.lock_and_bind(statement).await?;
                let query = bound.statement.query();
                let query = query.ok_or_else(|| unsupported("a cursor for this statement"))?;
                let query = self.open(query, bound.cursor_bytes, parameters, snapshot, None)?;
                let cursor = DeclaredCursor {
                    opened_at: self.client.database.next_number(),
                    columns: columns(&query.columns, &query.catalog),
                    cursor: Some(Cursor(CursorRows::Query(Box::new(query)))),
                    status: CursorStatus {
                        name: name.clone(),
                        text: Arc::clone(&statement.0.text),
                        is_scrollable: *is_scrollable == Some(true),
                        created_at: now().0,
                    },
                    is_forward_only: *is_scrollable == Some(false),
                    is_on_row: false,
                };
                self.cursors.insert(name.clone(), cursor);
                Ok(complete("DECLARE CURSOR"))
            }
            SessionCommand::Fetch {
                name,
                position,
                is_move,
            } => self.move_cursor(name, *position, *is_move),
            SessionCommand::Close(Some(name)) => {
                let closed = self.cursors.remove(name);
                closed.ok_or_else(|| unknown_cursor(name))?;
                Ok(complete("CLOSE CURSOR"))
            }
            _ => {
                self.events.push(SessionEvent::ClosePortals(0));
                self.cursors.clear();
                Ok(complete("CLOSE CURSOR ALL"))
            }
        }
    }

    /// Executes `FETCH` or `MOVE`.
    fn move_cursor(&mut self, name: &Name, position: CursorMove, is_move: bool) -> Executed {
        let scrolling = || unsupported("a cursor that scrolls");
        let count = match position {
            CursorMove::Relative(count) => usize::try_from(count).ok(),
            CursorMove::Offset(_) | CursorMove::Absolute(_) => return Err(scrolling()),
        };
        let Some(declared) = self.cursors.get_mut(name) else {
            if !is_move {
                return Err(unknown_cursor(name));
            }
            return Ok(Execution::Move {
                portal: name.to_string(),
                row_count: count.ok_or_else(scrolling)?,
            });
        };
        let count = match count {
            Some(0) if is_move => {
                return Ok(Execution::Complete(CommandTag::with_rows(
                    "MOVE",
                    declared.is_on_row.into(),
                )));
            }
            // `FETCH 0` returns the current row again.
            Some(count) if count > 0 || !declared.is_on_row => count,
            _ if declared.is_forward_only => {
                return Err(SqlError::new("55000", "cursor can only scan forward"));
            }
            _ => return Err(scrolling()),
        };
        let Some(mut cursor) = declared.cursor.take() else {
            return Err(SqlError::new(
                "55000",
                format!("portal \"{name}\" cannot be run"),
            ));
        };
        let mut found = Vec::new();
        let mut memory = self.client.memory.share();
        let (mut row_count, mut bytes) = (0, 0);
        while row_count < count {
            let batch = self.fetch_rows(&mut cursor, count - row_count)?;
            row_count += batch.rows.len();
            bytes += batch.rows.iter().flatten().map(datum_bytes).sum::<usize>();
            if bytes > FETCH_BYTES_MAX && !is_move {
                let message = "the fetched rows exceed the limit of 256 MiB";
                return Err(SqlError::new("53400", message));
            }
            if !is_move {
                memory.grow(crate::cursor::rows_bytes(&batch.rows))?;
                found.extend(batch.rows);
            }
            if batch.is_last {
                break;
            }
        }
        if let Some(declared) = self.cursors.get_mut(name) {
            declared.cursor = Some(cursor);
            declared.is_on_row = count > 0 && row_count == count;
        }
        if is_move {
            let tag = CommandTag::with_rows("MOVE", row_count as u64);
            return Ok(Execution::Complete(tag));
        }
        Ok(Execution::Rows {
            cursor: Cursor::reserved(found, memory),
            tag: CommandTag::with_rows("FETCH", row_count as u64),
        })
    }

    pub(crate) fn warn(&mut self, code: &'static str, message: &str) {
        let warning = SqlError::warning(code, message);
        self.events.push(SessionEvent::Notice(warning));
    }

    fn is_in_block(&self) -> bool {
        self.transaction
            .as_ref()
            .is_some_and(|transaction| transaction.is_block)
    }

    fn warn_outside_of_block(&mut self) {
        if !self.is_in_block() {
            self.warn("25P01", "there is no transaction in progress");
        }
    }

    fn check_block(&self, command: &str) -> Result<(), SqlError> {
        if self.is_in_block() {
            return Ok(());
        }
        let message = format!("{command} can only be used in transaction blocks");
        Err(SqlError::new("25P01", message))
    }

    pub(crate) fn check_no_block(&self, command: &str) -> Result<(), SqlError> {
        if !self.is_in_block() && !self.is_implicit_block {
            return Ok(());
        }
        let message = format!("{command} cannot run inside a transaction block");
        Err(SqlError::new("25001", message))
    }

    fn modes(&self) -> TransactionModes {
        let transaction = self.transaction.as_ref();
        transaction.map_or_else(TransactionModes::default, Transaction::modes)
    }

    /// Begins another transaction with the same modes: `AND CHAIN`.
    fn chain(&mut self, is_chained: bool, modes: TransactionModes) -> Result<(), SqlError> {
        if is_chained {
            let transaction = self.begin();
            transaction.set_modes(modes)?;
            transaction.is_block = true;
        }
        Ok(())
    }
}
