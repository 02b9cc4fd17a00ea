//! Size checks of commits, and the SQLSTATEs of their errors.

use pyralog_primitives::codec::List;
use pyralog_pyramid::{CommitError, LogError, Rejection};
use pyralog_types::command::{Condition, Conflict, IndexWrite, WRITE_COUNT_MAX, Write};
use pyralog_types::{SqlError, SqlState};

use crate::disk::disk_full;

type Bounded<T> = List<T, WRITE_COUNT_MAX>;
type Changes = (Bounded<Write>, Bounded<IndexWrite>, Bounded<Condition>);

pub(crate) fn sort_writes(writes: &mut [Write]) {
    writes.sort_unstable_by(|first, second| first.key.cmp(&second.key));
}

/// Checks the numbers of changes.
pub(crate) fn check_counts(
    writes: Vec<Write>,
    index_writes: Vec<IndexWrite>,
    conditions: Vec<Condition>,
) -> Result<Changes, SqlError> {
    let lists = || {
        Ok((
            List::new(writes)?,
            List::new(index_writes)?,
            List::new(conditions)?,
        ))
    };
    lists().map_err(|_: pyralog_primitives::codec::BoundError| {
        let message = format!("a transaction can change at most {WRITE_COUNT_MAX} rows");
        SqlError::new(SqlState::PROGRAM_LIMIT, message).with_hint("Use several transactions.")
    })
}

/// Returns a serialization failure. The client should retry the transaction.
pub(crate) fn serialization_failure(reason: &str) -> SqlError {
    let message = format!("could not serialize access due to {reason}");
    SqlError::new(SqlState::SERIALIZATION_FAILURE, message)
        .with_hint("The transaction might succeed if retried.")
}

pub(crate) fn commit_error(error: &CommitError) -> SqlError {
    match error {
        CommitError::Rejected(rejection) => match rejection {
            Rejection::Conflict(Conflict::ReadRowChanged { .. } | Conflict::ReadTooOld) => {
                serialization_failure("read/write dependencies among transactions")
            }
            Rejection::Conflict(_) => serialization_failure("concurrent update"),
            Rejection::CatalogChanged { .. } => serialization_failure("concurrent DDL"),
            Rejection::TooLarge => SqlError::new(SqlState::PROGRAM_LIMIT, rejection.to_string()),
            _ => SqlError::new(SqlState::INTERNAL, rejection.to_string()),
        },
        CommitError::TooLong | CommitError::Log(LogError::TooLong) => {
            SqlError::new(SqlState::PROGRAM_LIMIT, error.to_string())
        }
        CommitError::Log(LogError::NotLeader) => {
            SqlError::new(SqlState::ADMIN_SHUTDOWN, error.to_string())
        }
        CommitError::Log(LogError::OutcomeUnknown) => {
            SqlError::new(SqlState::TRANSACTION_RESOLUTION_UNKNOWN, error.to_string())
        }
        CommitError::DiskFull(cause) => disk_full(cause),
        CommitError::Invalid(_) => SqlError::new(SqlState::INTERNAL, error.to_string()),
        _ => SqlError::new(SqlState::IO_ERROR, error.to_string()),
    }
}
