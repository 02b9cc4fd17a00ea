//! Failures of a large read.

use datafusion_common::DataFusionError;
use pyralog_types::SqlError;

/// Failure of a large read. No row was returned.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The engine cannot compute a value, or the query is invalid for a row. The row engine must run
    /// the query, which returns the rows or the right error.
    #[error("the row engine must run the query")]
    Unsupported,
    /// The client has canceled the query, or its time is over.
    #[error(transparent)]
    Canceled(SqlError),
}

/// Any other error, such as an overflow, is for the row engine, too.
impl From<DataFusionError> for Failure {
    fn from(_: DataFusionError) -> Self {
        Self::Unsupported
    }
}

impl From<arrow::error::ArrowError> for Failure {
    fn from(_: arrow::error::ArrowError) -> Self {
        Self::Unsupported
    }
}

impl From<SqlError> for Failure {
    fn from(_: SqlError) -> Self {
        Self::Unsupported
    }
}

impl From<Failure> for DataFusionError {
    fn from(failure: Failure) -> Self {
        Self::External(Box::new(failure))
    }
}
