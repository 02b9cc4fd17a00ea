//! Shared databases: runs SQL commands against the state.
//!
//! [`pyralog_tables`] has the rules. This module gives it the rows of one database, and writes its
//! changes.

use std::cell::Cell;

use pyralog_genesis::MembershipKind;
use pyralog_primitives::Compute;
use pyralog_primitives::action::{Key, Name};
use pyralog_primitives::receipt::Event;
use pyralog_primitives::state::{RowRange, StateKey, VisitRow};
use pyralog_primitives::write_set::StateValue;
use pyralog_tables::{CommandContext, DatabaseReader, SharedCommand, execute};
use pyralog_types::SqlState;
use pyralog_types::storage::{Direction, KeyRange, StorageError};

use crate::action::ActionExecutor;
use crate::action_error::{ActionError, ActionFailure};
use crate::events;
use crate::overlay::{Overlay, StateError, StateReader};

impl<R: StateReader> ActionExecutor<'_, R> {
    pub(crate) fn run_sql(
        &mut self,
        database: &Name,
        command: &[u8],
    ) -> Result<Event, ActionFailure<R::Error>> {
        if SharedCommand::is_create(command) {
            self.check_creator()?;
        }
        let context = CommandContext {
            genesis: self.rules.genesis,
            database,
            sender: self.sender,
            height: self.height,
            time: self.time,
            compute_max: Compute::new(self.compute_left),
        };
        let reader = Rows {
            state: self.state,
            database,
            error: Cell::new(None),
        };
        let (compute, result) = execute(command, &context, &reader, self.catalogs);
        if let Some(error) = reader.error.take() {
            return Err(error.into());
        }
        self.compute_left -= compute.get();
        let effects = result.map_err(|error| to_action_error(error.state()))?;
        for (key, value) in effects.changes {
            let key = StateKey::Row {
                database: database.clone(),
                key,
            };
            if value.is_some() || self.state.get(&key)?.is_some() {
                self.state.set(key, value);
            }
        }
        Ok(events::sql(database, self.sender, effects.outcome))
    }

    /// Checks that the sender may create a database.
    fn check_creator(&mut self) -> Result<(), ActionFailure<R::Error>> {
        if self.rules.statements.is_development() {
            return Ok(());
        }
        let membership = self.rules.config.membership.as_ref();
        if membership.is_none_or(|membership| membership.kind() != MembershipKind::Members) {
            return Err(ActionError::NotMember.into());
        }
        self.with_membership(|executor, sender| executor.check_member(sender))
    }
}

fn to_action_error(state: SqlState) -> ActionError {
    match state {
        SqlState::LIMIT_EXCEEDED => ActionError::ComputeExceeded,
        SqlState::UNDEFINED_DATABASE => ActionError::UnknownDatabase,
        SqlState::DUPLICATE_DATABASE => ActionError::DatabaseExists,
        SqlState::SERIALIZATION_FAILURE => ActionError::SqlConflict,
        SqlState::INSUFFICIENT_PRIVILEGE => ActionError::SqlPermissionDenied,
        SqlState::NOT_NULL_VIOLATION => ActionError::NotNullViolation,
        SqlState::CHECK_VIOLATION => ActionError::CheckViolation,
        SqlState::UNIQUE_VIOLATION => ActionError::UniqueViolation,
        SqlState::FOREIGN_KEY_VIOLATION => ActionError::ForeignKeyViolation,
        SqlState::PROGRAM_LIMIT => ActionError::SqlLimitExceeded,
        _ => ActionError::InvalidSqlCommand,
    }
}

/// Rows of one database.
struct Rows<'a, R: StateReader> {
    state: &'a Overlay<R>,
    database: &'a Name,
    /// Failure of a read. It is local to this node, so it stops the block instead of failing the command.
    error: Cell<Option<StateError<R::Error>>>,
}

impl<R: StateReader> Rows<'_, R> {
    fn keep_error(&self, error: StateError<R::Error>) -> StorageError {
        let message = error.to_string();
        self.error.set(Some(error));
        StorageError::new(message)
    }
}

impl<R: StateReader> DatabaseReader for Rows<'_, R> {
    fn get(&self, key: &[u8]) -> Result<Option<StateValue>, StorageError> {
        let Ok(key) = Key::new(key.to_vec()) else {
            return Ok(None);
        };
        let database = self.database.clone();
        self.state
            .get(&StateKey::Row { database, key })
            .map_err(|error| self.keep_error(error))
    }

    fn scan(&self, range: &KeyRange, visit: VisitRow<'_>) -> Result<(), StorageError> {
        let range = RowRange {
            database: self.database,
            start: &range.start,
            end: &range.end,
            is_reverse: range.direction == Direction::Backward,
        };
        self.state
            .scan_rows(range, visit)
            .map_err(|error| self.keep_error(error))
    }
}
