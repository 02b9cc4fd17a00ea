//! Commands that the session executes itself: transactions, settings, cursors, `COPY`.

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::{DataType, Expr, SelectItem, SetExpr};
use sqlparser::tokenizer::Token;

use super::parser::Parser;
use super::{DoBlock, LockStrength, LockWait, Node, Syntax};
use crate::catalog::{Name, ObjectName};
use crate::shared::SchemaChanges;

/// Command that the session executes itself.
#[derive(Clone, Debug)]
pub enum SessionCommand {
    /// `BEGIN`
    Begin(TransactionModes),
    /// `COMMIT`, and whether another transaction begins: `AND CHAIN`.
    Commit(bool),
    /// `ROLLBACK`, likewise.
    Rollback(bool),
    /// `SAVEPOINT`
    Savepoint(Name),
    /// `RELEASE SAVEPOINT`
    Release(Name),
    /// `ROLLBACK TO SAVEPOINT`
    RollbackTo(Name),
    /// `SET TRANSACTION`
    SetTransaction(TransactionModes),
    /// `SET SESSION CHARACTERISTICS AS TRANSACTION`
    SetTransactionDefaults(TransactionModes),
    /// `SET CONSTRAINTS`: [`set_constraints`](crate::write::set_constraints).
    SetConstraints {
        /// Names; all deferrable constraints if empty.
        names: Vec<ObjectName>,
        /// Set for `DEFERRED`, unset for `IMMEDIATE`.
        is_deferred: bool,
    },
    /// `LOCK TABLE`: [`lock_tables`](crate::write::lock_tables).
    LockTable {
        /// Names.
        tables: Vec<ObjectName>,
        /// Mode; `None` for those that only prevent definitions.
        strength: Option<LockStrength>,
        /// Behaviour if another transaction has a lock.
        wait: LockWait,
    },
    /// `SET`, also `SET TIME ZONE` and similar forms.
    Set {
        /// Name of the setting, in lower case.
        name: String,
        /// New values; `None` for `DEFAULT`.
        values: Option<Vec<String>>,
        /// Set for `SET LOCAL`.
        is_local: bool,
    },
    /// `RESET`, for all settings without a name.
    Reset(Option<String>),
    /// `SHOW`, for all settings without a name.
    Show(Option<String>),
    /// `PREPARE`
    Prepare {
        /// Name.
        name: Name,
        /// Types of the parameters.
        parameters: Vec<DataType>,
        /// Statement.
        statement: Box<Syntax>,
    },
    /// `EXECUTE`
    Execute {
        /// Name.
        name: Name,
        /// Query whose only row has the parameters; `None` if there are none.
        parameters: Option<Box<Syntax>>,
    },
    /// `DEALLOCATE`, for all prepared statements without a name.
    Deallocate(Option<Name>),
    /// `DECLARE … CURSOR`
    Declare {
        /// Name.
        name: Name,
        /// Set for `WITH HOLD`.
        is_holdable: bool,
        /// Set unless the cursor is `NO SCROLL`.
        is_scrollable: bool,
        /// Query.
        query: Box<Syntax>,
    },
    /// `FETCH` or `MOVE`
    Fetch {
        /// Name of the cursor.
        name: Name,
        /// Rows to fetch.
        position: CursorMove,
        /// Set for `MOVE`, which returns no rows.
        is_move: bool,
    },
    /// `CLOSE`, for all cursors without a name.
    Close(Option<Name>),
    /// `DISCARD`
    Discard(DiscardTarget),
    /// `LISTEN`
    Listen(Name),
    /// `UNLISTEN`, for all channels without a name.
    Unlisten(Option<Name>),
    /// `NOTIFY`, with its payload.
    Notify(Name, String),
    /// `EXPLAIN`
    Explain {
        /// Options in lower case, such as `analyze`, with their values.
        options: Vec<(String, Vec<String>)>,
        /// Statement.
        statement: Box<Syntax>,
    },
    /// `COPY`
    Copy(CopyCommand),
    /// `DO`
    Do(DoBlock),
    /// `CREATE DATABASE … WITH (shared)`
    CreateSharedDatabase(Name, SchemaChanges),
}

/// Modes of a transaction; `None` for those that the statement does not mention.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionModes {
    /// `ISOLATION LEVEL`
    pub isolation: Option<IsolationLevel>,
    /// `READ ONLY` or `READ WRITE`
    pub is_read_only: Option<bool>,
    /// `DEFERRABLE` or `NOT DEFERRABLE`
    pub is_deferrable: Option<bool>,
}

/// Isolation level of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IsolationLevel {
    /// `READ COMMITTED`, also for `READ UNCOMMITTED`
    ReadCommitted,
    /// `REPEATABLE READ`
    RepeatableRead,
    /// `SERIALIZABLE`
    Serializable,
}

impl IsolationLevel {
    /// Returns the name, as `SHOW transaction_isolation` does.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadCommitted => "read committed",
            Self::RepeatableRead => "repeatable read",
            Self::Serializable => "serializable",
        }
    }

    /// Returns the level with a name.
    pub fn from_name(name: &str) -> Option<Self> {
        let levels = [
            Self::ReadCommitted,
            Self::RepeatableRead,
            Self::Serializable,
        ];
        levels.into_iter().find(|level| level.name() == name)
    }
}

/// Rows that `FETCH` returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CursorMove {
    /// Next rows, or those before for a negative count. `i64::MAX` means all.
    Relative(i64),
    /// The row this far from the current one: `RELATIVE`.
    Offset(i64),
    /// The row with this number, from the end if it is negative: `ABSOLUTE`, `FIRST`, `LAST`.
    Absolute(i64),
}

/// State that `DISCARD` removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiscardTarget {
    /// All state of the session.
    All,
    /// Cached plans.
    Plans,
    /// Cached numbers of sequences.
    Sequences,
    /// Temporary tables.
    Temporary,
}

/// `COPY`. [`prepare_statement`](crate::prepare_statement) resolves the table and the columns.
#[derive(Clone, Debug)]
pub struct CopyCommand {
    /// Table or query.
    pub source: CopySource,
    /// Set for `FROM`, unset for `TO`.
    pub is_input: bool,
    /// File or program; `None` for the client.
    pub file: Option<String>,
    /// Options in lower case with their values: `format`, `delimiter`, `null`, `header`, `quote`,
    /// `escape`, `encoding`, `force_quote`, `force_not_null`, `force_null`, `freeze`.
    pub options: Vec<(String, Vec<String>)>,
}

/// Rows of a `COPY`.
#[derive(Clone, Debug)]
pub enum CopySource {
    /// Table, and its columns; all if empty.
    Table(ObjectName, Vec<Name>),
    /// Query.
    Query(Box<Syntax>),
}

impl Parser<'_> {
    /// Parses a command of the session; `None` if this is another statement.
    pub(super) fn session_command(&mut self) -> Result<Option<SessionCommand>, SqlError> {
        if self.accept("create database") {
            return self.create_database().map(Some);
        }
        let is_begin = self.accept("start transaction") || self.accept("begin");
        if is_begin {
            self.skip_transaction_word();
            return Ok(Some(SessionCommand::Begin(self.transaction_modes()?)));
        }
        if self.accept("commit") || self.accept("end") {
            return Ok(Some(SessionCommand::Commit(self.chain()?)));
        }
        if self.accept("rollback") || self.accept("abort") {
            self.skip_transaction_word();
            if self.accept("to") {
                self.accept("savepoint");
                return Ok(Some(SessionCommand::RollbackTo(self.name()?)));
            }
            return Ok(Some(SessionCommand::Rollback(self.chain()?)));
        }
        Ok(Some(if self.accept("savepoint") {
            SessionCommand::Savepoint(self.name()?)
        } else if self.accept("release") {
            self.accept("savepoint");
            SessionCommand::Release(self.name()?)
        } else if self.accept("set") {
            self.set()?
        } else if self.accept("reset") {
            SessionCommand::Reset(self.setting_or_all()?)
        } else if self.accept("show") {
            SessionCommand::Show(self.setting_or_all()?)
        } else if self.accept("prepare") {
            self.prepare()?
        } else if self.accept("execute") {
            let name = self.name()?;
            let parameters = if *self.peek_token() == Token::LParen {
                let values = self.parenthesized(|parser| parser.list(Self::expr))?;
                Some(Box::new(self.values(values)))
            } else {
                None
            };
            SessionCommand::Execute { name, parameters }
        } else if self.accept("deallocate") {
            self.accept("prepare");
            SessionCommand::Deallocate(self.name_or_all()?)
        } else if self.accept("declare") {
            self.declare()?
        } else if self.peek("fetch") || self.peek("move") {
            self.fetch()?
        } else if self.accept("close") {
            SessionCommand::Close(self.name_or_all()?)
        } else if self.accept("discard") {
            let target = self.accept_one(&[
                ("all", DiscardTarget::All),
                ("plans", DiscardTarget::Plans),
                ("sequences", DiscardTarget::Sequences),
                ("temporary", DiscardTarget::Temporary),
                ("temp", DiscardTarget::Temporary),
            ]);
            SessionCommand::Discard(target.ok_or_else(|| self.error())?)
        } else if self.accept("listen") {
            SessionCommand::Listen(self.name()?)
        } else if self.accept("unlisten") {
            let is_all = self.accept_token(&Token::Mul);
            SessionCommand::Unlisten(if is_all { None } else { Some(self.name()?) })
        } else if self.accept("notify") {
            let channel = self.name()?;
            let payload = if self.accept_token(&Token::Comma) {
                self.string()?
            } else {
                String::new()
            };
            SessionCommand::Notify(channel, payload)
        } else if self.accept("explain") {
            self.explain()?
        } else if self.accept("copy") {
            SessionCommand::Copy(self.copy()?)
        } else if self.accept("lock") {
            self.lock_table()?
        } else if self.accept("do") {
            SessionCommand::Do(self.block()?)
        } else {
            return Ok(None);
        }))
    }

    /// Creates the query `SELECT value, …`.
    fn create_database(&mut self) -> Result<SessionCommand, SqlError> {
        let name = self.name()?;
        if !(self.accept("with") && self.accept_token(&Token::LParen) && self.accept("shared")) {
            let hint = "A server has one local database. On a node, add WITH (shared) for one on the chain.";
            return Err(SqlError::unsupported("DATABASE").with_hint(hint));
        }
        let mut policy = SchemaChanges::ByVote;
        if self.accept_token(&Token::Comma) {
            self.expect("schema_changes")?;
            self.expect_token(&Token::Eq)?;
            policy = match self.string()?.as_str() {
                "vote" => SchemaChanges::ByVote,
                "owner" => SchemaChanges::ByOwner,
                _ => {
                    return Err(SqlError::parameter(
                        "schema_changes must be 'vote' or 'owner'",
                    ));
                }
            };
        }
        self.expect_token(&Token::RParen)?;
        Ok(SessionCommand::CreateSharedDatabase(name, policy))
    }

    fn values(&self, values: Vec<Expr>) -> Syntax {
        let mut query = crate::query::one_row_query();
        if let SetExpr::Select(select) = &mut *query.body {
            select.projection = values.into_iter().map(SelectItem::UnnamedExpr).collect();
        }
        self.syntax(Node::query(query))
    }

    fn skip_transaction_word(&mut self) {
        let _ = self.accept("work") || self.accept("transaction");
    }

    fn chain(&mut self) -> Result<bool, SqlError> {
        self.skip_transaction_word();
        if self.accept("and no chain") {
            return Ok(false);
        }
        let is_chained = self.accept("and chain");
        if self.peek("prepared") {
            return Err(SqlError::unsupported("a prepared transaction"));
        }
        Ok(is_chained)
    }

    fn lock_table(&mut self) -> Result<SessionCommand, SqlError> {
        self.accept("table");
        let tables = self.list(|parser| {
            parser.accept("only");
            let name = parser.object_name()?;
            parser.accept_token(&Token::Mul);
            Ok(name)
        })?;
        let mut strength = Some(LockStrength::Update);
        if self.accept("in") {
            let mode = self.accept_one(&[
                ("access share mode", None),
                ("row share mode", None),
                ("row exclusive mode", Some(LockStrength::KeyShare)),
                (
                    "share update exclusive mode",
                    Some(LockStrength::NoKeyUpdate),
                ),
                ("share mode", strength),
                ("share row exclusive mode", strength),
                ("exclusive mode", strength),
                ("access exclusive mode", strength),
            ]);
            strength = mode.ok_or_else(|| self.error())?;
        }
        let wait = if self.accept("nowait") {
            LockWait::Fail
        } else {
            LockWait::Wait
        };
        Ok(SessionCommand::LockTable {
            tables,
            strength,
            wait,
        })
    }

    fn transaction_modes(&mut self) -> Result<TransactionModes, SqlError> {
        let mut modes = TransactionModes::default();
        loop {
            if self.accept("isolation level") {
                let level = self.accept_one(&[
                    ("read committed", IsolationLevel::ReadCommitted),
                    ("read uncommitted", IsolationLevel::ReadCommitted),
                    ("repeatable read", IsolationLevel::RepeatableRead),
                    ("serializable", IsolationLevel::Serializable),
                ]);
                modes.isolation = Some(level.ok_or_else(|| self.error())?);
            } else if let Some(mode) =
                self.accept_one(&[("read only", true), ("read write", false)])
            {
                modes.is_read_only = Some(mode);
            } else if let Some(mode) =
                self.accept_one(&[("deferrable", true), ("not deferrable", false)])
            {
                modes.is_deferrable = Some(mode);
            } else {
                return Ok(modes);
            }
            self.accept_token(&Token::Comma);
        }
    }

    fn set(&mut self) -> Result<SessionCommand, SqlError> {
        if self.accept("constraints") {
            let names = if self.accept("all") {
                Vec::new()
            } else {
                self.list(Self::object_name)?
            };
            let is_deferred = self.accept_one(&[("deferred", true), ("immediate", false)]);
            let is_deferred = is_deferred.ok_or_else(|| self.error())?;
            return Ok(SessionCommand::SetConstraints { names, is_deferred });
        }
        if self.accept("session characteristics as transaction") {
            let modes = self.transaction_modes()?;
            return Ok(SessionCommand::SetTransactionDefaults(modes));
        }
        if self.accept("transaction") {
            if self.peek("snapshot") {
                return Err(SqlError::unsupported("SET TRANSACTION SNAPSHOT"));
            }
            return Ok(SessionCommand::SetTransaction(self.transaction_modes()?));
        }
        let is_local = self.accept("local");
        if !is_local {
            self.accept("session");
        }
        let (name, values) = self.setting()?;
        Ok(SessionCommand::Set {
            name,
            values,
            is_local,
        })
    }

    /// Parses a setting with its new values; `None` for `DEFAULT`.
    pub(super) fn setting(&mut self) -> Result<(String, Option<Vec<String>>), SqlError> {
        Ok(if self.accept("time zone") {
            ("timezone".to_owned(), self.time_zone()?)
        } else if self.accept("names") {
            ("client_encoding".to_owned(), self.setting_values()?)
        } else if self.accept("schema") {
            ("search_path".to_owned(), self.setting_values()?)
        } else if self.accept("role") {
            let _ = self.accept("to") || self.accept_token(&Token::Eq);
            ("role".to_owned(), self.setting_values()?)
        } else if self.accept("authorization") {
            ("session_authorization".to_owned(), self.setting_values()?)
        } else {
            let name = self.setting_name()?;
            if !self.accept("to") {
                self.expect_token(&Token::Eq)?;
            }
            (name, self.setting_values()?)
        })
    }

    pub(super) fn setting_name(&mut self) -> Result<String, SqlError> {
        let mut name = String::new();
        loop {
            let Token::Word(word) = self.next_token() else {
                return Err(self.error());
            };
            name += &word.value.to_lowercase();
            if !self.accept_token(&Token::Period) {
                return Ok(name);
            }
            name.push('.');
        }
    }

    fn setting_or_all(&mut self) -> Result<Option<String>, SqlError> {
        if self.accept("all") {
            return Ok(None);
        }
        let name = self.accept_one(&[
            ("time zone", "timezone"),
            ("transaction isolation level", "transaction_isolation"),
            ("session authorization", "session_authorization"),
        ]);
        match name {
            Some(name) => Ok(Some(name.to_owned())),
            None => self.setting_name().map(Some),
        }
    }

    /// Parses the values of a setting; `None` for `DEFAULT`.
    fn setting_values(&mut self) -> Result<Option<Vec<String>>, SqlError> {
        if self.accept("default") {
            return Ok(None);
        }
        self.list(Self::setting_value).map(Some)
    }

    fn setting_value(&mut self) -> Result<String, SqlError> {
        let is_negative = self.accept_token(&Token::Minus);
        match self.peek_token().clone() {
            Token::Number(digits, _) => {
                self.next_token();
                Ok(if is_negative {
                    format!("-{digits}")
                } else {
                    digits
                })
            }
            Token::Word(word) if !is_negative => {
                self.next_token();
                Ok(if word.quote_style.is_some() {
                    word.value
                } else {
                    word.value.to_lowercase()
                })
            }
            _ if !is_negative => self.string(),
            _ => Err(self.error()),
        }
    }

    /// Parses the value of `SET TIME ZONE`. An interval is an offset to the east, while a text such
    /// as `+02` means the west.
    fn time_zone(&mut self) -> Result<Option<Vec<String>>, SqlError> {
        if self.accept("local") {
            return Ok(None);
        }
        if !self.accept("interval") {
            return self.setting_values();
        }
        let offset = self.string()?;
        self.accept("hour to minute");
        let offset = match offset.strip_prefix('-') {
            Some(west) => format!("+{west}"),
            None => format!("-{}", offset.trim_start_matches('+')),
        };
        let is_zero = offset.chars().all(|next| !('1'..='9').contains(&next));
        Ok(Some(vec![if is_zero { "UTC".to_owned() } else { offset }]))
    }

    fn name_or_all(&mut self) -> Result<Option<Name>, SqlError> {
        if self.accept("all") {
            return Ok(None);
        }
        self.name().map(Some)
    }

    fn prepare(&mut self) -> Result<SessionCommand, SqlError> {
        if self.peek("transaction") {
            return Err(SqlError::unsupported("PREPARE TRANSACTION"));
        }
        let name = self.name()?;
        let parameters = if *self.peek_token() == Token::LParen {
            self.parenthesized(|parser| parser.list(Self::data_type))?
        } else {
            Vec::new()
        };
        self.expect("as")?;
        let statement = Box::new(self.nested_statement()?);
        Ok(SessionCommand::Prepare {
            name,
            parameters,
            statement,
        })
    }

    fn declare(&mut self) -> Result<SessionCommand, SqlError> {
        let name = self.name()?;
        let mut is_scrollable = true;
        loop {
            if self.accept("no scroll") {
                is_scrollable = false;
            } else if !["binary", "insensitive", "asensitive", "scroll"]
                .iter()
                .any(|word| self.accept(word))
            {
                break;
            }
        }
        self.expect("cursor")?;
        let is_holdable = self.accept("with hold");
        if !is_holdable {
            self.accept("without hold");
        }
        self.expect("for")?;
        let query = self.nested_statement()?;
        if !matches!(query.node, Node::Query(_)) {
            return Err(self.error());
        }
        Ok(SessionCommand::Declare {
            name,
            is_holdable,
            is_scrollable,
            query: Box::new(query),
        })
    }

    fn fetch(&mut self) -> Result<SessionCommand, SqlError> {
        let is_move = self.accept("move");
        if !is_move {
            self.expect("fetch")?;
        }
        let fixed = self.accept_one(&[
            ("next", CursorMove::Relative(1)),
            ("prior", CursorMove::Relative(-1)),
            ("first", CursorMove::Absolute(1)),
            ("last", CursorMove::Absolute(-1)),
            ("all", CursorMove::Relative(i64::MAX)),
            ("forward all", CursorMove::Relative(i64::MAX)),
            ("backward all", CursorMove::Relative(-i64::MAX)),
        ]);
        let is_number = |parser: &Self| {
            matches!(
                parser.peek_token(),
                Token::Number(..) | Token::Minus | Token::Plus
            )
        };
        let position = match fixed {
            Some(position) => position,
            None if self.accept("absolute") => CursorMove::Absolute(self.integer()?),
            None if self.accept("relative") => CursorMove::Offset(self.integer()?),
            None => {
                let is_backward = self.accept("backward");
                if !is_backward {
                    self.accept("forward");
                }
                let count = if is_number(self) { self.integer()? } else { 1 };
                CursorMove::Relative(if is_backward { -count } else { count })
            }
        };
        let _ = self.accept("from") || self.accept("in");
        Ok(SessionCommand::Fetch {
            name: self.name()?,
            position,
            is_move,
        })
    }

    fn explain(&mut self) -> Result<SessionCommand, SqlError> {
        let mut options = Vec::new();
        if *self.peek_token() == Token::LParen {
            options = self.parenthesized(|parser| parser.list(Self::option))?;
        }
        for word in ["analyze", "verbose"] {
            if self.accept(word) {
                options.push((word.to_owned(), Vec::new()));
            }
        }
        let statement = Box::new(self.nested_statement()?);
        Ok(SessionCommand::Explain { options, statement })
    }

    /// Parses an option in parentheses: `format csv`, `header`, `force_quote (a, b)`.
    fn option(&mut self) -> Result<(String, Vec<String>), SqlError> {
        let name = self.setting_name()?;
        let values = match self.peek_token() {
            Token::Comma | Token::RParen => Vec::new(),
            Token::LParen => self.parenthesized(|parser| parser.list(Self::setting_value))?,
            Token::Mul => {
                self.next_token();
                vec!["*".to_owned()]
            }
            _ => vec![self.setting_value()?],
        };
        Ok((name, values))
    }

    fn copy(&mut self) -> Result<CopyCommand, SqlError> {
        let source = if *self.peek_token() == Token::LParen {
            let query = self.parenthesized(Self::nested_statement)?;
            CopySource::Query(Box::new(query))
        } else {
            CopySource::Table(self.object_name()?, self.optional_names()?)
        };
        let is_input = self.accept("from");
        if !is_input {
            self.expect("to")?;
        }
        if self.peek("program") {
            return Err(SqlError::unsupported("COPY with a program"));
        }
        let is_client = self.accept("stdin") || self.accept("stdout");
        let file = if is_client {
            None
        } else {
            Some(self.string()?)
        };
        self.accept("with");
        let mut options = Vec::new();
        if *self.peek_token() == Token::LParen {
            options = self.parenthesized(|parser| parser.list(Self::option))?;
        }
        while !self.is_at_end() && !self.peek("where") {
            options.push(self.old_copy_option()?);
        }
        if self.peek("where") {
            return Err(SqlError::unsupported("COPY with a condition"));
        }
        Ok(CopyCommand {
            source,
            is_input,
            file,
            options,
        })
    }

    /// Parses an option as before PostgreSQL 9: `CSV HEADER DELIMITER AS ','`.
    fn old_copy_option(&mut self) -> Result<(String, Vec<String>), SqlError> {
        let format = self.accept_one(&[("csv", "csv"), ("binary", "binary")]);
        if let Some(format) = format {
            return Ok(("format".to_owned(), vec![format.to_owned()]));
        }
        if let Some(name) = self.accept_one(&[("header", "header"), ("freeze", "freeze")]) {
            return Ok((name.to_owned(), Vec::new()));
        }
        let forced = self.accept_one(&[
            ("force quote", "force_quote"),
            ("force not null", "force_not_null"),
            ("force null", "force_null"),
        ]);
        if let Some(name) = forced {
            let columns = if self.accept_token(&Token::Mul) {
                vec!["*".to_owned()]
            } else {
                self.list(Self::setting_value)?
            };
            return Ok((name.to_owned(), columns));
        }
        let name = self.accept_one(&[
            ("delimiter", "delimiter"),
            ("delimiters", "delimiter"),
            ("null", "null"),
            ("quote", "quote"),
            ("escape", "escape"),
            ("encoding", "encoding"),
        ]);
        let name = name.ok_or_else(|| self.error())?;
        self.accept("as");
        Ok((name.to_owned(), vec![self.string()?]))
    }
}

impl CopyCommand {
    /// Returns the last value of an option.
    pub fn option(&self, name: &str) -> Option<&[String]> {
        let mut options = self.options.iter().rev();
        let found = options.find(|(found, _)| found == name);
        found.map(|(_, values)| values.as_slice())
    }

    /// Returns whether an option such as `header` is on. Its value may be missing.
    pub fn is_set(&self, name: &str) -> Result<bool, SqlError> {
        match self
            .option(name)
            .map(|values| values.first().map(String::as_str))
        {
            None | Some(Some("false" | "off" | "0")) => Ok(false),
            Some(None | Some("true" | "on" | "1")) => Ok(true),
            Some(Some(_)) => {
                let message = format!("{name} requires a Boolean value");
                Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
            }
        }
    }
}
