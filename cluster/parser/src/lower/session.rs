//! Commands that the session executes itself: transactions, settings, cursors, `COPY`.

use pg_raw_parse::Node as Raw;
use pg_raw_parse::list::NodeList;
use pg_raw_parse::nodes::{
    self, DiscardMode, FetchDirection, TransactionStmtKind, VariableSetKind,
};
use pg_raw_parse::raw::{
    CURSOR_OPT_ASENSITIVE, CURSOR_OPT_BINARY, CURSOR_OPT_HOLD, CURSOR_OPT_INSENSITIVE,
    CURSOR_OPT_NO_SCROLL, CURSOR_OPT_SCROLL,
};
use pyralog_types::{ObjectName, SqlError, SqlState};

use super::option::{option_name, options, refuse};
use super::{Lowerer, name, names, optional_name, unexpected};
use crate::ast::{
    CopyCommand, CopySource, CursorMove, DiscardTarget, IsolationLevel, LockWait, Node, QueryBody,
    SchemaChanges, Select, SelectItem, SessionCommand, TableLockMode, TransactionModes,
};

/// Fields of `INTERVAL … HOUR` in the modifier of the type.
const HOUR_FIELD: i32 = 1 << 10;

fn lock_mode(number: i32) -> TableLockMode {
    match number {
        1 => TableLockMode::AccessShare,
        2 => TableLockMode::RowShare,
        3 => TableLockMode::RowExclusive,
        4 => TableLockMode::ShareUpdateExclusive,
        5 => TableLockMode::Share,
        6 => TableLockMode::ShareRowExclusive,
        7 => TableLockMode::Exclusive,
        _ => TableLockMode::AccessExclusive,
    }
}

impl Lowerer<'_> {
    /// Lowers a command of the session; `None` for other statements.
    pub(super) fn session_command(&self, raw: Raw<'_>) -> Result<Option<SessionCommand>, SqlError> {
        Ok(Some(match raw {
            Raw::TransactionStmt(command) => self.transaction(command)?,
            Raw::VariableSetStmt(set) => self.set_variable(set)?,
            Raw::VariableShowStmt(show) => SessionCommand::Show(
                show.name()
                    .map(str::to_ascii_lowercase)
                    .filter(|name| name != "all"),
            ),
            Raw::ConstraintsSetStmt(set) => SessionCommand::SetConstraints {
                names: self.objects(set.constraints())?,
                is_deferred: set.deferred,
            },
            Raw::LockStmt(lock) => SessionCommand::LockTable {
                tables: self.objects(lock.relations())?,
                mode: lock_mode(lock.mode),
                wait: if lock.nowait {
                    LockWait::Fail
                } else {
                    LockWait::Wait
                },
            },
            Raw::PrepareStmt(prepare) => {
                let types = prepare
                    .argtypes()
                    .iter()
                    .map(|raw| self.type_name(Some(raw)));
                SessionCommand::Prepare {
                    name: name(prepare.name())?,
                    parameters: types.collect::<Result<_, _>>()?,
                    statement: Box::new(self.syntax(prepare.query())?),
                }
            }
            Raw::ExecuteStmt(execute) => self.execute(execute)?,
            Raw::DeallocateStmt(command) => {
                SessionCommand::Deallocate(optional_name(command.name())?)
            }
            Raw::DeclareCursorStmt(declare) => self.declare(declare)?,
            Raw::FetchStmt(fetch) => SessionCommand::Fetch {
                name: name(fetch.portalname())?,
                position: match fetch.direction {
                    FetchDirection::FETCH_FORWARD => CursorMove::Relative(fetch.how_many),
                    FetchDirection::FETCH_BACKWARD => CursorMove::Relative(-fetch.how_many),
                    FetchDirection::FETCH_ABSOLUTE => CursorMove::Absolute(fetch.how_many),
                    _ => CursorMove::Offset(fetch.how_many),
                },
                is_move: fetch.ismove,
            },
            Raw::ClosePortalStmt(close) => {
                SessionCommand::Close(optional_name(close.portalname())?)
            }
            Raw::DiscardStmt(discard) => SessionCommand::Discard(match discard.target {
                DiscardMode::DISCARD_ALL => DiscardTarget::All,
                DiscardMode::DISCARD_PLANS => DiscardTarget::Plans,
                DiscardMode::DISCARD_SEQUENCES => DiscardTarget::Sequences,
                _ => DiscardTarget::Temporary,
            }),
            Raw::ListenStmt(listen) => SessionCommand::Listen(name(listen.conditionname())?),
            Raw::UnlistenStmt(command) => {
                SessionCommand::Unlisten(optional_name(command.conditionname())?)
            }
            Raw::NotifyStmt(notify) => SessionCommand::Notify(
                name(notify.conditionname())?,
                notify.payload().unwrap_or_default().to_owned(),
            ),
            Raw::ExplainStmt(explain) => SessionCommand::Explain {
                options: self.option_values(&options(explain.options())?)?,
                statement: Box::new(self.syntax(explain.query())?),
            },
            Raw::CopyStmt(copy) => SessionCommand::Copy(self.copy(copy)?),
            Raw::DoStmt(block) => SessionCommand::Do(self.do_block(block)?),
            Raw::CreatedbStmt(create) => self.create_database(create)?,
            _ => return Ok(None),
        }))
    }

    fn objects(&self, list: &NodeList) -> Result<Vec<ObjectName>, SqlError> {
        list.iter().map(|object| self.any_object(object)).collect()
    }

    fn transaction(&self, command: &nodes::TransactionStmt) -> Result<SessionCommand, SqlError> {
        let savepoint = || name(command.savepoint_name());
        let modes = || self.transaction_modes(command.options());
        Ok(match command.kind {
            TransactionStmtKind::TRANS_STMT_BEGIN => SessionCommand::Begin(modes()?, "BEGIN"),
            TransactionStmtKind::TRANS_STMT_START => {
                SessionCommand::Begin(modes()?, "START TRANSACTION")
            }
            TransactionStmtKind::TRANS_STMT_COMMIT => SessionCommand::Commit(command.chain),
            TransactionStmtKind::TRANS_STMT_ROLLBACK => SessionCommand::Rollback(command.chain),
            TransactionStmtKind::TRANS_STMT_SAVEPOINT => SessionCommand::Savepoint(savepoint()?),
            TransactionStmtKind::TRANS_STMT_RELEASE => SessionCommand::Release(savepoint()?),
            TransactionStmtKind::TRANS_STMT_ROLLBACK_TO => SessionCommand::RollbackTo(savepoint()?),
            _ => return Err(SqlError::unsupported("a prepared transaction")),
        })
    }

    fn transaction_modes(&self, list: &NodeList) -> Result<TransactionModes, SqlError> {
        let mut modes = TransactionModes::default();
        for option in options(list)? {
            match option_name(option) {
                "transaction_isolation" => {
                    // The only other level is `READ UNCOMMITTED`.
                    let level = IsolationLevel::from_name(&self.option_text(option.arg())?);
                    modes.isolation = level.or(Some(IsolationLevel::ReadCommitted));
                }
                "transaction_read_only" => modes.is_read_only = Some(self.is_on(option)?),
                "transaction_deferrable" => modes.is_deferrable = Some(self.is_on(option)?),
                _ => return Err(unexpected()),
            }
        }
        Ok(modes)
    }

    pub(super) fn set_variable(
        &self,
        set: &nodes::VariableSetStmt,
    ) -> Result<SessionCommand, SqlError> {
        let (name, is_local) = (
            set.name().unwrap_or_default().to_ascii_lowercase(),
            set.is_local,
        );
        Ok(match set.kind {
            VariableSetKind::VAR_SET_VALUE => {
                let values = set.args().iter().map(|value| self.setting_value(value));
                SessionCommand::Set {
                    name,
                    values: Some(values.collect::<Result<_, _>>()?),
                    is_local,
                }
            }
            VariableSetKind::VAR_SET_DEFAULT => SessionCommand::Set {
                name,
                values: None,
                is_local,
            },
            VariableSetKind::VAR_RESET => SessionCommand::Reset(Some(name)),
            VariableSetKind::VAR_RESET_ALL => SessionCommand::Reset(None),
            VariableSetKind::VAR_SET_CURRENT => {
                return Err(SqlError::unsupported("SET … FROM CURRENT"));
            }
            _ if name == "transaction" => {
                SessionCommand::SetTransaction(self.transaction_modes(set.args())?)
            }
            _ if name == "session characteristics" => {
                refuse(&[(is_local, "SET LOCAL SESSION CHARACTERISTICS")])?;
                SessionCommand::SetTransactionDefaults(self.transaction_modes(set.args())?)
            }
            _ => return Err(SqlError::unsupported("SET TRANSACTION SNAPSHOT")),
        })
    }

    /// Returns a value of `SET` as text. That of `SET TIME ZONE` may be `INTERVAL '…'`.
    fn setting_value(&self, value: Raw<'_>) -> Result<String, SqlError> {
        let Raw::TypeCast(interval) = value else {
            return self.option_text(value);
        };
        let text = self.option_text(interval.arg())?;
        let is_number = |text: &str| text.parse::<i32>().is_ok();
        let has_minutes = text
            .split_once(':')
            .is_some_and(|(_, minutes)| is_number(minutes));
        let unit = match self.type_name(interval.type_name())?.modifiers[..] {
            [] => "",
            [HOUR_FIELD] if is_number(&text) => " hours",
            [fields, ..] if fields != HOUR_FIELD && has_minutes => "",
            _ => {
                return Err(SqlError::unsupported(
                    "a time zone interval that does not match its fields",
                ));
            }
        };
        Ok(format!("INTERVAL '{text}{unit}'"))
    }

    fn execute(&self, execute: &nodes::ExecuteStmt) -> Result<SessionCommand, SqlError> {
        let query = || {
            let values = self.exprs(execute.params())?.into_iter();
            let select = Select {
                items: values
                    .map(|expr| SelectItem { expr, alias: None })
                    .collect(),
                ..Select::default()
            };
            Ok(Node::Query(Box::new(
                QueryBody::Select(Box::new(select)).into(),
            )))
        };
        let parameters = (!execute.params().is_empty()).then(|| self.syntax_with(query));
        Ok(SessionCommand::Execute {
            name: name(execute.name())?,
            parameters: parameters.transpose()?.map(Box::new),
        })
    }

    fn declare(&self, declare: &nodes::DeclareCursorStmt) -> Result<SessionCommand, SqlError> {
        let has = |bits: u32| declare.options.cast_unsigned() & bits == bits;
        for (bits, words) in [
            (
                CURSOR_OPT_SCROLL | CURSOR_OPT_NO_SCROLL,
                "SCROLL and NO SCROLL",
            ),
            (
                CURSOR_OPT_ASENSITIVE | CURSOR_OPT_INSENSITIVE,
                "ASENSITIVE and INSENSITIVE",
            ),
        ] {
            if has(bits) {
                return Err(SqlError::new(
                    SqlState::CURSOR_DEFINITION,
                    format!("cannot specify both {words}"),
                ));
            }
        }
        let query = self.syntax_with(|| self.query(declare.query()).map(Node::Query))?;
        let is_locking = matches!(&query.node, Node::Query(query) if !query.locking.is_empty());
        refuse(&[
            (has(CURSOR_OPT_BINARY), "a BINARY cursor"),
            (
                has(CURSOR_OPT_INSENSITIVE) && is_locking,
                "an INSENSITIVE cursor with a locking clause",
            ),
        ])?;
        Ok(SessionCommand::Declare {
            name: name(declare.portalname())?,
            is_holdable: has(CURSOR_OPT_HOLD),
            is_scrollable: (has(CURSOR_OPT_SCROLL) || has(CURSOR_OPT_NO_SCROLL))
                .then_some(has(CURSOR_OPT_SCROLL)),
            query: Box::new(query),
        })
    }

    fn option_values(
        &self,
        options: &[&nodes::DefElem],
    ) -> Result<Vec<(String, Vec<String>)>, SqlError> {
        let options = options.iter().map(|option| {
            let values = match option.arg().as_node_list() {
                Some(list) => list
                    .iter()
                    .map(|value| self.option_text(value))
                    .collect::<Result<_, _>>()?,
                None => vec![self.option_text(option.arg())?],
            };
            Ok((option_name(option).to_owned(), values))
        });
        options.collect()
    }

    fn copy(&self, copy: &nodes::CopyStmt) -> Result<CopyCommand, SqlError> {
        refuse(&[
            (copy.is_program, "COPY with a program"),
            (
                !matches!(copy.where_clause(), Raw::None),
                "COPY with a condition",
            ),
        ])?;
        Ok(CopyCommand {
            source: match copy.query() {
                Raw::None => {
                    CopySource::Table(self.relation(copy.relation())?, names(copy.attlist())?)
                }
                query => CopySource::Query(Box::new(self.syntax(query)?)),
            },
            is_input: copy.is_from,
            file: copy.filename().map(str::to_owned),
            options: self.option_values(&self.distinct_options(copy.options())?)?,
        })
    }

    fn create_database(&self, create: &nodes::CreatedbStmt) -> Result<SessionCommand, SqlError> {
        let options = self.distinct_options(create.options())?;
        let names: Vec<_> = options.iter().map(|option| option_name(option)).collect();
        if !matches!(names[..], ["shared"] | ["shared", "schema_changes"])
            || !self.is_shared_option(options[0])
        {
            let hint = "A server has one local database. On a node, add WITH (shared) for one on the chain.";
            return Err(SqlError::unsupported("CREATE DATABASE").with_hint(hint));
        }
        let policy = options.get(1).map(|option| self.option_text(option.arg()));
        let policy = match policy.transpose()?.as_deref() {
            None | Some("vote") => SchemaChanges::ByVote,
            Some("owner") => SchemaChanges::ByOwner,
            Some(_) => {
                return Err(SqlError::parameter(
                    "schema_changes must be 'vote' or 'owner'",
                ));
            }
        };
        Ok(SessionCommand::CreateSharedDatabase(
            name(create.dbname())?,
            policy,
        ))
    }
}
