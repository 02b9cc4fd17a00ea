//! Clock, settings, sequences and advisory locks, as a statement uses them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use pyralog_catalog::SystemTables;
use pyralog_pgwire::{Interrupt, ScramVerifier};
use pyralog_primitives::Height;
use pyralog_pyramid::SequenceState;
use pyralog_sql::catalog::{Catalog, Name, ObjectId, Privileges, Relation, Sequence};
use pyralog_sql::lock::{LockStatus, RowLockOutcome, RowLockRequest, TableLock};
use pyralog_sql::query::Limits;
use pyralog_sql::{
    ConnectedClient, CursorStatus, Environment, IsolationLevel, LockStrength, LockWait, Required,
    Route, Session as _, SettingInfo, StatementStatus, SystemCatalog, SystemRelation,
    TableLockMode, TransactionModes,
};
use pyralog_tables::CompiledCatalog;
use pyralog_types::{Datum, MemoryPool, PoolShare, SqlError, SqlState, Text, TimeZone, Timestamp};
use tokio::task::{JoinSet, block_in_place};

use crate::changes;
use crate::control::DeclaredCursor;
use crate::database::{Database, now, read_error};
use crate::leader::{
    LeaderClient, LockRequest, Operation, Output, unexpected_response, wait_blocking,
};
use crate::locking::LockedRows;
use crate::locks::{LockScope, LockTarget};
use crate::memory::statement_limits;
use crate::notifications::ChannelCommand;
use crate::sequences::{SequenceOptions, next_state};
use crate::settings::{RESTRICTED, SessionSettings};
use crate::shared;
use crate::shared::DrawnNumbers;

/// Pause in which another thread takes over the other tasks of this one. Too low: it is late, and they
/// wait. Too high: long statements take longer.
const HAND_OVER_TIME: Duration = Duration::from_micros(100);
/// Maximum wait for proof that another thread runs tasks. Too low: on a busy machine, a statement keeps the last
/// worker. Too high: statements stall while the runtime has no thread left.
const HAND_OVER_TIMEOUT: Duration = Duration::from_millis(100);
/// Steps outside of the budget of an execution after which a statement counts as long. Too low: short statements
/// hand over their thread. Too high: other sessions wait.
const STEPS_BETWEEN_CHECKS: u32 = 1_024;
/// Memory of a plan for each byte of its text. Too low: many uses of a long view fill the memory. Too high: queries
/// over many views fail.
const PLAN_BYTES_PER_TEXT_BYTE: usize = 32;

/// Identity of a session.
pub(crate) struct Client {
    pub(crate) database: Database,
    /// Pool of the server, with the allowance of the session.
    pub(crate) memory: MemoryPool,
    pub(crate) process_id: i32,
    pub(crate) interrupt: Interrupt,
    pub(crate) leader: Arc<LeaderClient>,
    /// Set from `archive_history` until the next commit.
    pub(crate) has_archived: AtomicBool,
    /// Account as which the session acts in a shared database.
    pub(crate) account: Option<pyralog_primitives::Address>,
}

impl Client {
    /// Returns the limits of a statement.
    pub(crate) fn limits(&self) -> Limits {
        statement_limits(&self.memory)
    }

    /// Converts the error of a statement. If it was canceled, names the cause: cancel request, timeout or shutdown.
    pub(crate) fn convert_error(&self, error: SqlError) -> pyralog_pgwire::SqlError {
        let cause = self.interrupt.check().err();
        let cause = cause.filter(|_| error.state() == SqlState::QUERY_CANCELED);
        cause.unwrap_or_else(|| error.into())
    }
}

/// Values for `currval` and `lastval`, and the states of sequences that only this session sees.
#[derive(Default)]
pub(crate) struct SequenceValues {
    by_sequence: BTreeMap<ObjectId, i64>,
    /// Sequence of the last `nextval`.
    last: Option<ObjectId>,
    /// Temporary sequences.
    temporary: BTreeMap<ObjectId, SequenceState>,
    /// Sequences that the transaction has restarted, in this order. The last entry of each is in use.
    pub(crate) restarted: Vec<(ObjectId, SequenceState)>,
    /// Numbers that the transaction takes from sequences of a shared database.
    pub(crate) drawn: BTreeMap<ObjectId, DrawnNumbers>,
    /// Latest catalogue when the transaction last locked a sequence.
    locked_catalog: Option<Arc<Catalog>>,
}

impl SequenceValues {
    /// Returns the state of a sequence, if the session keeps it.
    fn local_state(&mut self, sequence: ObjectId) -> Option<&mut SequenceState> {
        match self.restarted.iter_mut().rfind(|(id, _)| *id == sequence) {
            Some((_, state)) => Some(state),
            None => self.temporary.get_mut(&sequence),
        }
    }

    /// Returns the states that the commit must write.
    pub(crate) fn uncommitted(&self) -> BTreeMap<ObjectId, SequenceState> {
        self.restarted
            .iter()
            .filter(|(id, _)| !id.is_temporary())
            .copied()
            .collect()
    }

    /// Makes `currval` and `lastval` undefined.
    pub(crate) fn discard(&mut self) {
        self.by_sequence.clear();
        self.last = None;
    }

    pub(crate) fn end_transaction(&mut self, is_committed: bool) {
        let restarted = self.restarted.drain(..);
        self.temporary
            .extend(restarted.filter(|(id, _)| is_committed && id.is_temporary()));
        self.drawn.clear();
        self.locked_catalog = None;
    }
}

/// State of a session that a statement can use and change.
pub(crate) struct Context<'a> {
    pub(crate) client: &'a Client,
    pub(crate) catalog: &'a Catalog,
    pub(crate) transaction_time: Timestamp,
    pub(crate) statement_time: Timestamp,
    pub(crate) time_zone: TimeZone,
    pub(crate) settings: RefCell<&'a mut SessionSettings>,
    pub(crate) numbers: RefCell<&'a mut SequenceValues>,
    pub(crate) channel_commands: RefCell<&'a mut Vec<ChannelCommand>>,
    /// Number of cancellation checks of the statement.
    pub(crate) check_count: Cell<u32>,
    pub(crate) step_count: Cell<u32>,
    /// Memory for the parts of plans that are larger than their text, such as views.
    pub(crate) binding_memory: RefCell<Option<PoolShare>>,
    pub(crate) modes: TransactionModes,
    pub(crate) cursors: &'a BTreeMap<Name, DeclaredCursor>,
    pub(crate) statements: &'a BTreeMap<String, StatementStatus>,
    pub(crate) is_in_block: bool,
    pub(crate) locked_rows: Option<RefCell<&'a mut LockedRows>>,
}

/// Returns the error for a change in a read-only transaction.
pub(crate) fn read_only(command: &str) -> SqlError {
    let message = format!("cannot execute {command} in a read-only transaction");
    SqlError::new(SqlState::READ_ONLY_TRANSACTION, message)
}

impl Context<'_> {
    pub(crate) fn check_writable(&self, command: &str) -> Result<(), SqlError> {
        if self.modes.is_read_only == Some(true) {
            return Err(read_only(command));
        }
        Ok(())
    }

    fn sequence(&self, id: ObjectId) -> Result<&Arc<Sequence>, SqlError> {
        match self.catalog.relation(id) {
            Some(Relation::Sequence(sequence)) => Ok(sequence),
            Some(other) => {
                let message = format!("\"{}\" is not a sequence", other.name());
                Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message))
            }
            None => Err(SqlError::new(
                SqlState::UNDEFINED_TABLE,
                "the sequence does not exist",
            )),
        }
    }

    /// Waits for transactions that alter a sequence. In a block, makes later ones wait.
    fn lock_sequence(&self, id: ObjectId) -> Result<(), SqlError> {
        let leader = &self.client.leader;
        if let Some(lock) = TableLock::new(id, TableLockMode::RowExclusive)
            && !leader.holds(lock)
            && (self.is_in_block || leader.is_contended(lock))
        {
            let timeout = self.settings.borrow().current.timeout("lock_timeout");
            wait_blocking(leader.lock_tables(&[lock], LockWait::Wait, timeout, false))?;
            self.numbers.borrow_mut().locked_catalog =
                Some(self.client.database.snapshot()?.catalog);
        }
        Ok(())
    }

    /// Returns the options of a sequence, which may have changed while the statement waited for its lock.
    fn sequence_options(&self, id: ObjectId) -> Result<SequenceOptions, SqlError> {
        if let Some(latest) = &self.numbers.borrow().locked_catalog
            && latest.version > self.catalog.version
            && let Some(Relation::Sequence(sequence)) = latest.relation(id)
        {
            return Ok(SequenceOptions::new(sequence));
        }
        Ok(SequenceOptions::new(self.sequence(id)?))
    }

    fn store_sequence(&self, id: ObjectId, new: SequenceState) -> Result<(), SqlError> {
        let mut numbers = self.numbers.borrow_mut();
        if let Some(state) = numbers.local_state(id) {
            *state = new;
        } else if id.is_temporary() {
            numbers.temporary.insert(id, new);
        } else if self.catalog.is_shared() {
            numbers.restarted.push((id, new));
        } else {
            self.call_leader(Operation::SetSequence(id, new))?;
        }
        Ok(())
    }

    fn record_value(&self, sequence: ObjectId, value: i64, is_from_nextval: bool) {
        let mut numbers = self.numbers.borrow_mut();
        numbers.by_sequence.insert(sequence, value);
        if is_from_nextval {
            numbers.last = Some(sequence);
        }
    }

    /// Checks that the current role may stop the statement or the session of another one.
    fn check_signal(&self, role: ObjectId, is_end: bool) -> Result<(), SqlError> {
        let own = self.role();
        let is_forbidden = self.catalog.is_superuser(role) && !self.catalog.is_superuser(own);
        let is_permitted = [role, ObjectId::SIGNAL_BACKEND]
            .iter()
            .any(|role| self.catalog.has_privileges_of(own, *role));
        let message = match (is_forbidden, is_permitted, is_end) {
            (true, _, true) => "must be a superuser to terminate superuser process",
            (true, _, false) => "must be a superuser to cancel superuser query",
            (_, false, true) => {
                "must be a member of the role whose process is being terminated or member of \
                 pg_signal_backend"
            }
            (_, false, false) => {
                "must be a member of the role whose query is being canceled or member of \
                 pg_signal_backend"
            }
            _ => return Ok(()),
        };
        Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
    }

    /// Hands the other tasks of this thread over to another one, because the statement takes long.
    /// The other thread may not wake up in time, so the 2nd, 4th, 8th, … check repeats this.
    fn hand_over_tasks(&self) {
        let count = self.check_count.get().saturating_add(1);
        self.check_count.set(count);
        if count.is_power_of_two() {
            block_in_place(|| {
                let (sender, receiver) = sync_channel(1);
                // Dropping the set aborts the task.
                let mut probe = JoinSet::new();
                probe.spawn(async move { sender.send(()) });
                std::thread::sleep(HAND_OVER_TIME);
                let _ = receiver.recv_timeout(HAND_OVER_TIMEOUT);
            });
        }
    }

    /// Waits for a number of seconds, or until the statement is canceled: `pg_sleep`.
    fn sleep(&self, arguments: &[Datum]) -> Result<Datum, SqlError> {
        if self.catalog.is_shared() {
            return Err(SqlError::unsupported("pg_sleep in a shared database"));
        }
        if let [Datum::Float8(seconds)] = arguments
            && *seconds > 0.0
        {
            let duration = Duration::try_from_secs_f64(*seconds).unwrap_or(Duration::MAX);
            let canceled = tokio::time::timeout(duration, self.client.interrupt.requested());
            if let Ok(error) = wait_blocking(canceled) {
                return Err(SqlError::new(SqlState::QUERY_CANCELED, error.message()));
            }
        }
        Ok(void())
    }

    /// Takes an advisory lock, and waits for it if `wait` says so. Returns whether it has it.
    fn lock_advisory(
        &self,
        arguments: &[Datum],
        scope: LockScope,
        strength: LockStrength,
        wait: LockWait,
    ) -> Result<bool, SqlError> {
        let timeout = self.settings.borrow().current.timeout("lock_timeout");
        let lock = LockRequest {
            target: LockTarget::Advisory(advisory_key(arguments)),
            mode: strength.into(),
            wait,
        };
        let refused = wait_blocking(self.client.leader.lock(scope, vec![lock], timeout))?;
        Ok(refused.is_none())
    }

    pub(crate) fn call_leader(&self, operation: Operation) -> Result<Output, SqlError> {
        wait_blocking(self.client.leader.call(operation))
    }
}

/// Returns the number of an advisory lock: one `bigint`, or two `integer`s in a space of their own.
fn advisory_key(arguments: &[Datum]) -> (bool, i64) {
    match arguments {
        [Datum::Int4(high), Datum::Int4(low)] => {
            let low = i64::from(low.cast_unsigned());
            (true, i64::from(*high) << 32 | low)
        }
        [Datum::Int8(key), ..] => (false, *key),
        _ => (false, 0),
    }
}

/// Returns the value of the type `void`.
pub(crate) fn void() -> Datum {
    Datum::Text(Text::new("").expect("it contains no NUL"))
}

impl pyralog_sql::Session for Context<'_> {
    fn transaction_time(&self) -> Timestamp {
        self.transaction_time
    }

    fn statement_time(&self) -> Timestamp {
        self.statement_time
    }

    fn clock_time(&self) -> Timestamp {
        now().0
    }

    fn random_bytes(&self) -> Result<[u8; 16], SqlError> {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).map_err(read_error)?;
        Ok(bytes)
    }

    fn time_zone(&self) -> &TimeZone {
        &self.time_zone
    }

    fn role(&self) -> ObjectId {
        self.settings.borrow().current.current_role().id
    }

    fn session_role(&self) -> ObjectId {
        self.settings.borrow().current.session_role().id
    }

    fn password_verifier(&self, password: &str) -> Result<String, SqlError> {
        if password.parse::<ScramVerifier>().is_ok() {
            return Ok(password.to_owned());
        }
        let md5 = password.strip_prefix("md5").filter(|hash| hash.len() == 32);
        if md5.is_some_and(|hash| hash.bytes().all(|byte| byte.is_ascii_hexdigit())) {
            let hint = "Set the password again, or use its SCRAM-SHA-256 verifier.";
            return Err(SqlError::unsupported("a password hashed with MD5").with_hint(hint));
        }
        let verifier = block_in_place(|| ScramVerifier::from_password(password));
        Ok(verifier.map_err(read_error)?.to_string())
    }

    fn is_empty_password(&self, password: &str) -> bool {
        password.is_empty()
            || password
                .parse::<ScramVerifier>()
                .is_ok_and(|verifier| verifier.is_of_empty_password())
    }

    fn check_setting_privilege(&self, name: &str) -> Result<(), SqlError> {
        self.settings
            .borrow()
            .current
            .check_privilege(name, self.catalog)
    }

    fn check_setting(&self, name: &str, values: &[String]) -> Result<String, SqlError> {
        let settings = self.settings.borrow();
        settings.current.check(name, values, self.catalog)
    }

    fn database_name(&self) -> &str {
        &self.client.database.origin().database
    }

    fn setting(&self, name: &str) -> Result<String, SqlError> {
        self.settings.borrow().current.show(name, self.modes)
    }

    fn settings(&self) -> Vec<SettingInfo> {
        self.settings.borrow().current.describe(self.modes)
    }

    fn clients(&self) -> Vec<ConnectedClient> {
        self.client.database.clients().list()
    }

    fn estimate_file_bytes(&self, prefix: &[u8]) -> u64 {
        // The rows of a shared database are not in the partition.
        let rows = self
            .client
            .database
            .partition_snapshot()
            .ok()
            .filter(|_| !self.catalog.is_shared());
        rows.map_or(0, |rows| rows.estimate_file_bytes(prefix))
    }

    fn set_setting(
        &self,
        name: &str,
        value: Option<&str>,
        is_local: bool,
    ) -> Result<String, SqlError> {
        let mut settings = self.settings.borrow_mut();
        settings.set(name, value, is_local, self.catalog)?;
        Ok(settings.current.get(name).unwrap_or_default().into_owned())
    }

    fn cursors(&self) -> Vec<CursorStatus> {
        self.cursors
            .values()
            .map(|cursor| cursor.status.clone())
            .collect()
    }

    fn prepared_statements(&self) -> Vec<StatementStatus> {
        self.statements.values().cloned().collect()
    }

    fn isolation(&self) -> IsolationLevel {
        self.modes
            .isolation
            .unwrap_or(IsolationLevel::ReadCommitted)
    }

    fn lock_row(&self, request: RowLockRequest<'_>) -> Result<RowLockOutcome, SqlError> {
        self.lock_and_read_row(request)
    }

    fn locks(&self) -> Result<Vec<LockStatus>, SqlError> {
        match self.call_leader(Operation::ListLocks)? {
            Output::LockList(locks) => Ok(locks),
            _ => Err(unexpected_response()),
        }
    }

    fn next_row_number(&self) -> Result<i64, SqlError> {
        self.client.database.next_row_number()
    }

    fn database_names(&self) -> Result<Vec<String>, SqlError> {
        self.client.database.database_names()
    }

    fn reserve_object_ids(&self, least: ObjectId) -> Result<ObjectId, SqlError> {
        match self.call_leader(Operation::ReserveObjectIds(least))? {
            Output::ObjectId(first) => Ok(first),
            _ => Err(unexpected_response()),
        }
    }

    fn next_sequence_value(&self, id: ObjectId) -> Result<i64, SqlError> {
        if !id.is_temporary() {
            self.check_writable("nextval()")?;
        }
        self.lock_sequence(id)?;
        let rules = self.sequence_options(id)?;
        let local = self.numbers.borrow_mut().local_state(id).copied();
        let taken = match self.client.database.kind().as_shared() {
            _ if local.is_some() || id.is_temporary() => None,
            Some(shared) => self.next_shared_value(self.sequence(id)?, shared)?,
            None => match self.call_leader(Operation::NextValue(rules.clone()))? {
                Output::Value(value) => Some(value),
                _ => return Err(unexpected_response()),
            },
        };
        let value = if let Some(value) = taken {
            value
        } else {
            let next = next_state(&rules, local)?;
            self.store_sequence(id, next)?;
            next.last_value
        };
        self.record_value(id, value, true);
        Ok(value)
    }

    fn last_sequence_value(&self, sequence: Option<ObjectId>) -> Result<i64, SqlError> {
        let numbers = self.numbers.borrow();
        let last = numbers
            .last
            .filter(|id| self.catalog.relation(*id).is_some());
        let id = sequence.or(last).ok_or_else(|| {
            let message = "lastval is not yet defined in this session";
            SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message)
        })?;
        let required = Required::Any(Privileges::USAGE | Privileges::SELECT);
        self.catalog
            .authorize(self.role(), id, required, Route::Resolved)?;
        let name = &self.sequence(id)?.name;
        numbers.by_sequence.get(&id).copied().ok_or_else(|| {
            let message =
                format!("currval of sequence \"{name}\" is not yet defined in this session");
            SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message)
        })
    }

    fn sequence_state(&self, sequence: ObjectId) -> Result<Option<(i64, bool)>, SqlError> {
        let local = self.numbers.borrow_mut().local_state(sequence).copied();
        let state = if local.is_some() || sequence.is_temporary() {
            local
        } else if self.catalog.is_shared() {
            return self.shared_counter(sequence);
        } else {
            match self.call_leader(Operation::GetSequence(sequence))? {
                Output::Sequence(state) => state,
                _ => return Err(unexpected_response()),
            }
        };
        Ok(state.map(|state| (state.last_value, state.is_called)))
    }

    fn restart_sequence(&self, sequence: ObjectId, last_value: i64) -> Result<(), SqlError> {
        let state = SequenceState {
            last_value,
            is_called: false,
        };
        self.numbers.borrow_mut().restarted.push((sequence, state));
        Ok(())
    }

    fn set_sequence_value(
        &self,
        sequence: ObjectId,
        last_value: i64,
        is_called: bool,
    ) -> Result<(), SqlError> {
        if !sequence.is_temporary() {
            self.check_writable("setval()")?;
        }
        let state = SequenceState {
            last_value,
            is_called,
        };
        self.lock_sequence(sequence)?;
        if let Some(Relation::Sequence(found)) = self.catalog.relation(sequence)
            && !(found.min..=found.max).contains(&last_value)
        {
            let message = format!(
                "setval: value {last_value} is out of bounds for sequence \"{}\" ({}..{})",
                found.name, found.min, found.max
            );
            return Err(SqlError::new(SqlState::NUMERIC_RANGE, message));
        }
        self.store_sequence(sequence, state)?;
        if is_called {
            self.record_value(sequence, last_value, false);
        }
        Ok(())
    }

    fn charge_binding(&self, text: &str) -> Result<(), SqlError> {
        self.reserve_plan(text.len() * PLAN_BYTES_PER_TEXT_BYTE)
    }

    fn reserve_plan(&self, bytes: usize) -> Result<(), SqlError> {
        let mut memory = self.binding_memory.borrow_mut();
        let memory = memory.get_or_insert_with(|| self.client.memory.share());
        memory.grow(bytes)
    }

    fn plan_bytes(&self) -> usize {
        self.binding_memory
            .borrow()
            .as_ref()
            .map_or(0, PoolShare::bytes)
    }

    fn truncate_plan(&self, bytes: usize) {
        if let Some(memory) = &mut *self.binding_memory.borrow_mut() {
            memory.shrink(memory.bytes().saturating_sub(bytes));
        }
    }

    fn catalog_at(&self, height: Height) -> Result<Option<Arc<CompiledCatalog>>, SqlError> {
        self.client
            .database
            .snapshot()?
            .shared_rows()
            .catalog_at(height)
    }

    fn memory_pool(&self) -> Option<&MemoryPool> {
        Some(&self.client.memory)
    }

    fn count_step(&self) -> Result<(), SqlError> {
        let count = self.step_count.get().wrapping_add(1);
        self.step_count.set(count);
        // A step may be long, so each one looks at the interrupt.
        if count.is_multiple_of(STEPS_BETWEEN_CHECKS) || self.client.interrupt.check().is_err() {
            self.check_canceled()?;
        }
        Ok(())
    }

    fn check_canceled(&self) -> Result<(), SqlError> {
        self.hand_over_tasks();
        let checked = self.client.interrupt.check();
        checked.map_err(|error| SqlError::new(SqlState::QUERY_CANCELED, error.message()))
    }
}

/// Calls a function that only reads the catalogue. Those of the session, such as `backup`, are out of its reach.
fn call_restricted(
    function: &str,
    arguments: &[Datum],
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    let refused = || {
        SqlError::new(
            SqlState::INSUFFICIENT_PRIVILEGE,
            format!("cannot call {function} while {RESTRICTED} is on"),
        )
        .with_hint("Remove the call from the constraints and defaults of the table.")
    };
    if matches!(
        function,
        "set_config" | "nextval" | "setval" | "currval" | "lastval"
    ) {
        return Err(refused());
    }
    SystemTables
        .call(function, arguments, environment)
        .map_err(|error| {
            if error.state() == SqlState::FEATURE_NOT_SUPPORTED {
                refused()
            } else {
                error
            }
        })
}

impl SystemCatalog for Context<'_> {
    fn relation(&self, schema: &str, name: &str) -> Option<SystemRelation> {
        if (schema, name) == ("pg_catalog", changes::NAME) {
            return Some(changes::relation(self.client.database.downgrade()));
        }
        if (schema, name) == ("pg_catalog", shared::MEMBERS) {
            return Some(shared::members_relation(self.client.database.downgrade()));
        }
        SystemTables.relation(schema, name)
    }

    fn call(
        &self,
        function: &str,
        arguments: &[Datum],
        environment: &Environment<'_>,
    ) -> Result<Datum, SqlError> {
        if self.settings.borrow().current.is_on(RESTRICTED) {
            return call_restricted(function, arguments, environment);
        }
        let (session, transaction) = (LockScope::Session, LockScope::Transaction);
        let exclusive = LockStrength::Update;
        let shared = LockStrength::Share;
        let (scope, strength, wait) = match function {
            "pg_advisory_lock" => (session, exclusive, LockWait::Wait),
            "pg_advisory_lock_shared" => (session, shared, LockWait::Wait),
            "pg_advisory_xact_lock" => (transaction, exclusive, LockWait::Wait),
            "pg_advisory_xact_lock_shared" => (transaction, shared, LockWait::Wait),
            "pg_try_advisory_lock" => (session, exclusive, LockWait::Fail),
            "pg_try_advisory_lock_shared" => (session, shared, LockWait::Fail),
            "pg_try_advisory_xact_lock" => (transaction, exclusive, LockWait::Fail),
            "pg_try_advisory_xact_lock_shared" => (transaction, shared, LockWait::Fail),
            "pg_advisory_unlock" | "pg_advisory_unlock_shared" => {
                let key = advisory_key(arguments);
                let is_shared = function.ends_with("shared");
                let strength = if is_shared { shared } else { exclusive };
                return wait_blocking(self.client.leader.unlock(key, strength)).map(Datum::Bool);
            }
            "pg_advisory_unlock_all" => {
                self.client.leader.unlock_all();
                return Ok(void());
            }
            "pg_notify" => {
                let [channel, payload] = arguments else {
                    return Ok(Datum::Null);
                };
                let text = |value: &Datum| match value {
                    Datum::Null => String::new(),
                    value => value.to_string(),
                };
                let channel = Name::new(&text(channel)).map_err(|_| {
                    let message = "channel name must have 1 to 63 bytes";
                    SqlError::new(SqlState::INVALID_PARAMETER, message)
                })?;
                let payload = text(payload);
                let mut commands = self.channel_commands.borrow_mut();
                let command = ChannelCommand::notify(&channel, payload, &commands, self.client)?;
                commands.push(command);
                return Ok(void());
            }
            "scarab_id" if self.catalog.is_shared() => {
                let hint = "Its ids are unique within one cluster only. Use gen_random_uuid().";
                return Err(SqlError::unsupported("scarab_id in a shared database").with_hint(hint));
            }
            "scarab_id" => return self.client.database.next_row_number().map(Datum::Int8),
            "anchor" | "archive_history" | "backup" | "tree_head" | "prove"
                if self.catalog.is_shared() =>
            {
                let hint = "Its rows are part of the chain. prove_row proves them.";
                return Err(
                    SqlError::unsupported(format!("{function} in a shared database"))
                        .with_hint(hint),
                );
            }
            "pg_sleep" => return self.sleep(arguments),
            "prove_row" => return self.prove_row(arguments),
            "prove_absent" => return self.prove_absent(arguments),
            "approve_vote" => return self.approve_vote(arguments),
            "publish_key" => return self.publish_key(),
            "anchor" => return self.anchor(),
            "archive_history" => return self.archive_history(arguments),
            "backup" => return self.back_up(arguments),
            "tree_head" => return self.tree_head(arguments),
            "prove" => return self.prove(arguments),
            "pg_blocking_pids" => return self.blocking_pids(arguments),
            "pg_isolation_test_session_is_blocked" => return self.is_blocked_by(arguments),
            "pg_backend_pid" => return Ok(Datum::Int4(self.client.process_id)),
            "pg_cancel_backend" | "pg_terminate_backend" => {
                let [Datum::Int4(process_id), ..] = arguments else {
                    return Ok(Datum::Null);
                };
                let is_end = function == "pg_terminate_backend";
                let clients = self.client.database.clients();
                if let Some(role) = clients.find_role(*process_id) {
                    self.check_signal(role, is_end)?;
                }
                return Ok(Datum::Bool(clients.stop(*process_id, is_end)));
            }
            "pg_postmaster_start_time" => {
                return Ok(Datum::Timestamptz(self.client.database.started_at()));
            }
            _ => return SystemTables.call(function, arguments, environment),
        };
        let has_lock = self.lock_advisory(arguments, scope, strength, wait)?;
        Ok(match wait {
            LockWait::Wait => void(),
            _ => Datum::Bool(has_lock),
        })
    }
}
