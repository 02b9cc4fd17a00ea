//! Errors of commands. A receipt has only their SQLSTATE; the sender's dry run shows the message.

use std::fmt::Display;

use pyralog_types::{SqlError, SqlState};

/// Returns the error for something that the compiled form cannot express.
pub fn unsupported(feature: impl Display) -> SqlError {
    SqlError::unsupported(format!("{feature} in a shared database"))
}

pub(crate) fn invalid(reason: impl Display) -> SqlError {
    SqlError::parameter(format!("invalid command: {reason}"))
}

/// Fails unless a rule of the compiled form holds.
pub(crate) fn ensure(holds: bool, rule: &str) -> Result<(), SqlError> {
    if holds { Ok(()) } else { Err(invalid(rule)) }
}

pub(crate) fn check_limit(subject: &str, found: usize, max: usize) -> Result<(), SqlError> {
    if found <= max {
        Ok(())
    } else {
        Err(exceeds(subject, max))
    }
}

pub(crate) fn exceeds(subject: &str, max: usize) -> SqlError {
    SqlError::new(
        SqlState::PROGRAM_LIMIT,
        format!("{subject} exceeds the limit of {max} in a shared database"),
    )
}

pub(crate) fn conflict(reason: &str) -> SqlError {
    SqlError::new(
        SqlState::SERIALIZATION_FAILURE,
        format!("could not serialize access due to {reason}"),
    )
    .with_hint("The transaction might succeed if retried.")
}

pub(crate) fn denied(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
}
