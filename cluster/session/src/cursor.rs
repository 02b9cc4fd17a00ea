//! Rows of executed queries.

use std::sync::Arc;

use pyralog_sql::catalog::Catalog;
use pyralog_sql::query::{Portal, ResultColumn};
use pyralog_sql::write::WriteSet;
use pyralog_types::Datum;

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
    Ready(std::vec::IntoIter<Vec<Datum>>),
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
    /// Set until the first rows are there, if another engine may run the query.
    pub(crate) candidate: Option<Candidate>,
    pub(crate) columns: Arc<[ResultColumn]>,
}

impl Cursor {
    pub(crate) fn ready(rows: Vec<Vec<Datum>>) -> Self {
        Self(CursorRows::Ready(rows.into_iter()))
    }
}
