//! Everything that a statement uses besides its text and parameters.
//!
//! The crate has no clock, randomness or settings of its own: a [`Session`] has them. So a
//! statement with the same [`Environment`] has the same result everywhere.

use std::net::SocketAddr;
use std::sync::Arc;

use pyralog_primitives::Height;
use pyralog_tables::CompiledCatalog;
use pyralog_types::storage::{History, Storage};
use pyralog_types::{Datum, MemoryPool, SqlError, SqlState, TimeZone, Timestamp};

use crate::IsolationLevel;
use crate::catalog::{Catalog, Name, ObjectId, SYSTEM_SCHEMAS, SearchPath, SystemRows, View};
use crate::lock::{LockStatus, RowLockOutcome, RowLockRequest};
use crate::sql_type::SqlType;

/// Clock, randomness, settings and sequences of a client's session.
pub trait Session {
    /// Returns the time at which the transaction began: `now()`.
    fn transaction_time(&self) -> Timestamp;

    /// Returns the time at which the statement began.
    fn statement_time(&self) -> Timestamp {
        self.transaction_time()
    }

    /// Returns the current time.
    fn clock_time(&self) -> Timestamp {
        self.statement_time()
    }

    /// Returns random bytes, others at each call.
    fn random_bytes(&self) -> Result<[u8; 16], SqlError> {
        Err(SqlError::unsupported("randomness"))
    }

    /// Returns the setting `TimeZone`.
    fn time_zone(&self) -> &TimeZone {
        &TimeZone::UTC
    }

    /// Returns the current role, whose privileges count.
    fn role(&self) -> ObjectId {
        ObjectId::SUPERUSER
    }

    /// Returns the role that `SET SESSION AUTHORIZATION` or the login has determined.
    fn session_role(&self) -> ObjectId {
        self.role()
    }

    /// Returns the form in which a password is stored. A text in this form stays as it is.
    fn password_verifier(&self, _password: &str) -> Result<String, SqlError> {
        Err(SqlError::unsupported("PASSWORD"))
    }

    /// Reports whether a text is the empty password, or its stored form.
    fn is_empty_password(&self, password: &str) -> bool {
        password.is_empty()
    }

    /// Checks that the current role may change a setting.
    fn check_setting_privilege(&self, _name: &str) -> Result<(), SqlError> {
        Ok(())
    }

    /// Returns the value of a setting as text, if it accepts these values.
    fn check_setting(&self, name: &str, _values: &[String]) -> Result<String, SqlError> {
        Err(unknown_setting(name))
    }

    /// Returns the name of the database.
    #[expect(clippy::unnecessary_literal_bound, reason = "others return their own")]
    fn database_name(&self) -> &str {
        "postgres"
    }

    /// Returns the names of the databases that the server has.
    fn database_names(&self) -> Result<Vec<String>, SqlError> {
        Ok(Vec::new())
    }

    /// Returns the catalogue of a shared database after a block; `None` if the database did not exist.
    fn catalog_at(&self, _height: Height) -> Result<Option<Arc<CompiledCatalog>>, SqlError> {
        Err(SqlError::unsupported("AS OF HEIGHT"))
    }

    /// Returns a setting as text.
    fn setting(&self, name: &str) -> Result<String, SqlError> {
        Err(unknown_setting(name))
    }

    /// Returns all settings.
    fn settings(&self) -> Vec<SettingInfo> {
        Vec::new()
    }

    /// Returns the clients that are connected to the database.
    fn clients(&self) -> Vec<ConnectedClient> {
        Vec::new()
    }

    /// Estimates the space that the keys with a prefix take in files; 0 if it is unknown.
    fn estimate_file_bytes(&self, _prefix: &[u8]) -> u64 {
        0
    }

    /// Changes or resets a setting, and returns its new value: `set_config`.
    fn set_setting(
        &self,
        name: &str,
        _value: Option<&str>,
        _is_local: bool,
    ) -> Result<String, SqlError> {
        Err(unknown_setting(name))
    }

    /// Returns a number for the key of a row in a table without primary key. It is unique in the
    /// database, and larger than those that the session got before.
    fn next_row_number(&self) -> Result<i64, SqlError> {
        Err(SqlError::unsupported(
            "writing to a table without primary key",
        ))
    }

    /// Returns the first of the ids that a statement may give to new objects, at least `least`.
    /// Sequences change outside of transactions, so a database gives no id twice, even if the
    /// transaction rolls back.
    fn reserve_object_ids(&self, least: ObjectId) -> Result<ObjectId, SqlError> {
        Ok(least)
    }

    /// Takes the next number of a sequence.
    fn next_sequence_value(&self, _sequence: ObjectId) -> Result<i64, SqlError> {
        Err(SqlError::unsupported("nextval"))
    }

    /// Returns the number that this session took last, of a given or of any sequence.
    fn last_sequence_value(&self, _sequence: Option<ObjectId>) -> Result<i64, SqlError> {
        let message = "lastval is not yet defined in this session";
        Err(SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message))
    }

    /// Returns the last number of a sequence in any session, and whether it was taken; `None` if the
    /// sequence was never used.
    fn sequence_state(&self, _sequence: ObjectId) -> Result<Option<(i64, bool)>, SqlError> {
        Err(SqlError::unsupported("reading from a sequence"))
    }

    /// Sets the last number of a sequence, or the next one if `is_called` is unset.
    fn set_sequence_value(
        &self,
        _sequence: ObjectId,
        _value: i64,
        _is_called: bool,
    ) -> Result<(), SqlError> {
        Err(SqlError::unsupported("setval"))
    }

    /// Sets the next number of a sequence. Unlike `setval`, this is a part of the transaction.
    fn restart_sequence(&self, sequence: ObjectId, value: i64) -> Result<(), SqlError> {
        self.set_sequence_value(sequence, value, false)
    }

    /// Returns the cursors that the session has declared.
    fn cursors(&self) -> Vec<CursorStatus> {
        Vec::new()
    }

    /// Returns the prepared statements of the session that have names.
    fn prepared_statements(&self) -> Vec<StatementStatus> {
        Vec::new()
    }

    /// Returns the isolation level of the transaction.
    fn isolation(&self) -> IsolationLevel {
        IsolationLevel::ReadCommitted
    }

    /// Locks a row until the transaction ends. The default suits a database without concurrent transactions.
    fn lock_row(&self, _request: RowLockRequest<'_>) -> Result<RowLockOutcome, SqlError> {
        Ok(RowLockOutcome::Unchanged)
    }

    /// Returns the locks of all sessions, without those of rows that nobody waits for.
    fn locks(&self) -> Result<Vec<LockStatus>, SqlError> {
        Ok(Vec::new())
    }

    /// Returns an error if the client has canceled the statement, or its time is over. A running
    /// statement calls this regularly.
    fn check_canceled(&self) -> Result<(), SqlError> {
        Ok(())
    }

    /// Returns the memory that the session shares with others.
    fn memory_pool(&self) -> Option<&MemoryPool> {
        None
    }

    /// Counts a short step that no budget of an execution covers, such as binding an expression or looking up a name.
    /// After many of them, it checks for cancellation.
    fn count_step(&self) -> Result<(), SqlError> {
        Ok(())
    }

    /// Reserves memory for the plan of the statement that is being bound.
    fn reserve_plan(&self, _bytes: usize) -> Result<(), SqlError> {
        Ok(())
    }

    /// Returns the memory that [`Self::reserve_plan`] has reserved.
    fn plan_bytes(&self) -> usize {
        0
    }

    /// Releases all of that memory but this much.
    fn truncate_plan(&self, _bytes: usize) {}

    /// Counts the work of binding a view or an expression of the catalogue. An error ends the statement.
    fn charge_binding(&self, _text: &str) -> Result<(), SqlError> {
        Ok(())
    }
}

/// Releases, when it is dropped, the memory of the plans that were bound since its creation.
pub(crate) struct ScratchPlans<'a>(&'a dyn Session, usize);

impl<'a> ScratchPlans<'a> {
    pub(crate) fn new(session: &'a dyn Session) -> Self {
        Self(session, session.plan_bytes())
    }
}

impl Drop for ScratchPlans<'_> {
    fn drop(&mut self) {
        self.0.truncate_plan(self.1);
    }
}

/// Setting of a session, as `pg_settings` shows it. Numbers are in the unit of the setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingInfo {
    /// Name.
    pub name: &'static str,
    /// Current value.
    pub value: String,
    /// Value without any configuration.
    pub default: String,
    /// Value to which `RESET` returns.
    pub reset_value: String,
    /// Origin of the current value, such as `session`.
    pub source: &'static str,
    /// Roles that may change it: `user`, `superuser` or `internal`.
    pub context: &'static str,
    /// Type, such as `integer`.
    pub type_name: &'static str,
    /// Unit of a number.
    pub unit: Option<&'static str>,
    /// Smallest number.
    pub min: Option<String>,
    /// Largest number.
    pub max: Option<String>,
    /// Values of the type `enum`.
    pub choices: Option<Vec<&'static str>>,
}

/// Row of `pg_cursors`.
#[derive(Clone, Debug)]
pub struct CursorStatus {
    /// Name.
    pub name: Name,
    /// Start of the text that has declared the cursor.
    pub text: Arc<str>,
    /// Set for `SCROLL`.
    pub is_scrollable: bool,
    /// Time of `DECLARE`.
    pub created_at: Timestamp,
}

/// Row of `pg_prepared_statements`.
#[derive(Clone, Debug)]
pub struct StatementStatus {
    /// Name.
    pub name: String,
    /// Start of the text that has prepared the statement.
    pub text: Arc<str>,
    /// Types of the parameters.
    pub parameter_types: Vec<ObjectId>,
    /// Set for `PREPARE`, unset for a message of the protocol.
    pub is_from_sql: bool,
    /// Time of the preparation.
    pub prepared_at: Timestamp,
}

/// Client that is connected to the database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectedClient {
    /// Number that identifies the connection.
    pub process_id: i32,
    /// Role.
    pub role: ObjectId,
    /// Name that the client gave itself.
    pub application: String,
    /// Address of the client.
    pub address: SocketAddr,
    /// Time of the connection.
    pub connected_at: Timestamp,
    /// State, such as `active` or `idle in transaction`.
    pub state: &'static str,
    /// Time at which the state began.
    pub state_changed_at: Timestamp,
    /// Start of the text of the latest statement.
    pub query: Arc<str>,
    /// Time at which that statement began.
    pub query_started_at: Option<Timestamp>,
    /// Time at which the open transaction began.
    pub transaction_started_at: Option<Timestamp>,
}

/// Returns the error for a setting that does not exist.
fn unknown_setting(name: &str) -> SqlError {
    let message = format!("unrecognized configuration parameter \"{name}\"");
    SqlError::new(SqlState::UNDEFINED_OBJECT, message)
}

/// Relations and functions of `pg_catalog` and `information_schema`.
pub trait SystemCatalog {
    /// Finds a relation.
    fn relation(&self, schema: &str, name: &str) -> Option<SystemRelation>;

    /// Calls a function that needs the catalogue or the session, such as `pg_get_indexdef`. A
    /// function with several rows returns them in an array.
    ///
    /// [`call_system_function`](crate::expression::call_system_function) has those that need no
    /// system relations.
    fn call(
        &self,
        function: &str,
        arguments: &[Datum],
        environment: &Environment<'_>,
    ) -> Result<Datum, SqlError> {
        crate::expression::call_system_function(function, arguments, environment)
    }
}

/// System catalogue without relations.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoSystemRelations;

impl SystemCatalog for NoSystemRelations {
    fn relation(&self, _schema: &str, _name: &str) -> Option<SystemRelation> {
        None
    }
}

/// Relation of the system catalogue.
#[derive(Clone)]
pub enum SystemRelation {
    /// Rows in memory.
    Rows(Arc<VirtualRelation>),
    /// View of such relations.
    View(Arc<View>),
}

impl SystemRelation {
    /// Returns the id.
    pub fn id(&self) -> ObjectId {
        match self {
            Self::Rows(relation) => relation.id,
            Self::View(view) => view.id,
        }
    }
}

/// Function that returns the rows of a [`VirtualRelation`], perhaps in several parts.
pub type VirtualRows =
    dyn Fn(&Environment<'_>) -> Result<Vec<Arc<SystemRows>>, SqlError> + Send + Sync;

/// Relation whose rows a function produces.
pub struct VirtualRelation {
    /// Id.
    pub id: ObjectId,
    /// Name.
    pub name: Name,
    /// Names and types of the columns.
    pub columns: Vec<(Name, SqlType)>,
    /// Producer of the rows. A statement calls it at most once.
    pub rows: Box<VirtualRows>,
}

/// Everything that a statement uses besides its text and parameters.
#[derive(Clone, Copy)]
pub struct Environment<'a> {
    /// Definitions of tables and types.
    pub catalog: &'a Catalog,
    /// Schemas in which names are looked up.
    pub search_path: &'a SearchPath,
    /// Rows of the tables.
    pub storage: &'a dyn Storage,
    /// Session of the client.
    pub session: &'a dyn Session,
    /// Relations and functions of `pg_catalog`.
    pub system: &'a dyn SystemCatalog,
}

impl<'a> Environment<'a> {
    /// Finds a system relation with its schema, unless another relation comes first in the search path.
    pub(crate) fn find_system_relation(
        &self,
        schema: Option<&str>,
        name: &str,
    ) -> Option<(&'static str, SystemRelation)> {
        let (own, relation) = SYSTEM_SCHEMAS
            .into_iter()
            .filter(|own| schema.is_none_or(|schema| schema == *own))
            .find_map(|own| Some((own, self.system.relation(own, name)?)))?;
        if schema.is_some() {
            return Some((own, relation));
        }
        let has_name = |schema: &str| {
            self.catalog
                .find_schema(schema)
                .is_some_and(|schema| self.catalog.relation_id_in(schema.id, name).is_some())
        };
        let first = self
            .search_path
            .lookup_order()
            .find(|schema| *schema == own || has_name(schema))?;
        (first == own).then_some((own, relation))
    }

    /// Returns the rows of a relation of `pg_catalog` that have a value in a column.
    pub fn find_system_rows(
        &self,
        relation: &str,
        column: usize,
        value: &Datum,
    ) -> Result<Vec<Vec<Datum>>, SqlError> {
        let Some(SystemRelation::Rows(relation)) = self.system.relation("pg_catalog", relation)
        else {
            return Err(SqlError::unsupported(format!("reading {relation} here")));
        };
        let parts = (relation.rows)(self)?;
        Ok(parts
            .iter()
            .flat_map(|part| {
                part.find(column, value)
                    .iter()
                    .map(|row| part.rows()[*row].clone())
            })
            .collect())
    }

    /// Returns the earlier versions of the rows.
    pub(crate) fn history(&self) -> Result<&'a dyn History, SqlError> {
        let history = self.storage.history();
        history.ok_or_else(|| SqlError::unsupported("reading earlier versions of rows"))
    }
}
