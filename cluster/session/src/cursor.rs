//! Rows of executed queries.

use std::sync::Arc;

use pyralog_sql::catalog::Catalog;
use pyralog_sql::query::{Portal, ResultColumn};
use pyralog_sql::write::WriteSet;
use pyralog_types::size::row_bytes;
use pyralog_types::{Datum, PoolShare};

use crate::database::Snapshot;
use crate::large_read::Candidate;
use crate::monitor::RunningStatement;

/// Rows that a client has not fetched yet.
pub(crate) struct Cursor(pub(crate) CursorRows);

/// Cursor with the statement to which its rows belong.
pub struct ClientCursor {
    pub(crate) cursor: Cursor,
    pub(crate) statement: Arc<RunningStatement>,
}

pub(crate) enum CursorRows {
    /// Rows of a query that runs while the client fetches them.
    Query(Box<OpenQuery>),
    /// Rows in memory.
    Ready {
        rows: std::vec::IntoIter<Vec<Datum>>,
        _memory: Option<PoolShare>,
    },
}

/// Query in progress with everything that it reads.
pub(crate) struct OpenQuery {
    /// Transaction with which the query ends.
    pub(crate) transaction: u64,
    pub(crate) snapshot: Arc<Snapshot>,
    pub(crate) catalog: Arc<Catalog>,
    /// Changes of the transaction when the query began; `None` if there were none.
    pub(crate) writes: Option<Arc<WriteSet>>,
    pub(crate) portal: Portal,
    /// Memory of the values of the last batch that were converted to text.
    pub(crate) text_memory: PoolShare,
    /// Set until the first rows are there, if another engine may run the query.
    pub(crate) candidate: Option<Candidate>,
    pub(crate) columns: Arc<[ResultColumn]>,
    /// Memory of the plan, which may outlive its statement.
    pub(crate) _memory: PoolShare,
}

impl Cursor {
    pub(crate) fn ready(rows: Vec<Vec<Datum>>) -> Self {
        Self(CursorRows::Ready {
            rows: rows.into_iter(),
            _memory: None,
        })
    }

    /// Keeps rows with their share of the memory pool.
    pub(crate) fn reserved(rows: Vec<Vec<Datum>>, memory: PoolShare) -> Self {
        Self(CursorRows::Ready {
            rows: rows.into_iter(),
            _memory: Some(memory),
        })
    }
}

/// Returns the memory of rows, with their unused capacity.
pub(crate) fn rows_bytes(rows: &[Vec<Datum>]) -> usize {
    let slack = |row: &Vec<Datum>| (row.capacity() - row.len() + 1) * size_of::<Datum>();
    rows.iter().map(|row| row_bytes(row) + slack(row)).sum()
}
