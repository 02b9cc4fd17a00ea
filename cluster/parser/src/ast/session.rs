//! Commands that the session executes itself: transactions, settings, cursors, `COPY`.

use borsh::{BorshDeserialize, BorshSerialize};
pub use pyralog_types::SchemaChanges;
use pyralog_types::{Name, ObjectName, SqlError, SqlState};

use super::{DoBlock, LockWait, Syntax, TypeName};

/// Command that the session executes itself.
#[derive(Clone, Debug)]
pub enum SessionCommand {
    /// `BEGIN` or `START TRANSACTION`, with that tag.
    Begin(TransactionModes, &'static str),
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
    /// `SET CONSTRAINTS`
    SetConstraints {
        /// Names; all deferrable constraints if empty.
        names: Vec<ObjectName>,
        /// Set for `DEFERRED`, unset for `IMMEDIATE`.
        is_deferred: bool,
    },
    /// `LOCK TABLE`
    LockTable {
        /// Names.
        tables: Vec<ObjectName>,
        /// Mode.
        mode: TableLockMode,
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
        parameters: Vec<TypeName>,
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
        /// `SCROLL` or `NO SCROLL`
        is_scrollable: Option<bool>,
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

/// `COPY`
#[derive(Clone, Debug)]
pub struct CopyCommand {
    /// Table or query.
    pub source: CopySource,
    /// Set for `FROM`, unset for `TO`.
    pub is_input: bool,
    /// File; `None` for the client.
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

impl CopyCommand {
    /// Returns the last value of an option.
    pub fn option(&self, name: &str) -> Option<&[String]> {
        let mut options = self.options.iter().rev();
        let found = options.find(|(found, _)| found == name);
        found.map(|(_, values)| values.as_slice())
    }

    /// Returns whether an option such as `header` is on. Its value may be missing.
    pub fn is_set(&self, name: &str) -> Result<bool, SqlError> {
        let value = self
            .option(name)
            .map(|values| values.first().map(|value| value.to_lowercase()));
        match value.as_ref().map(Option::as_deref) {
            None | Some(Some("false" | "off" | "0")) => Ok(false),
            Some(None | Some("true" | "on" | "1")) => Ok(true),
            Some(Some(_)) => {
                let message = format!("{name} requires a Boolean value");
                Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
            }
        }
    }
}

/// Mode of a table lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub enum TableLockMode {
    AccessShare,
    RowShare,
    RowExclusive,
    ShareUpdateExclusive,
    Share,
    ShareRowExclusive,
    Exclusive,
    AccessExclusive,
}
