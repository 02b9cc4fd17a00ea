//! Prepared statements, and where they are bound.

use std::sync::Arc;

use pyralog_sql::catalog::{Catalog, ObjectId, SearchPath};
use pyralog_sql::query::ResultColumn;
use pyralog_sql::{PreparedStatement, SqlType, Syntax};
use pyralog_types::PoolShare;

use crate::settings::Settings;

/// Prepared statement of a session.
#[derive(Clone)]
pub struct Statement(pub(crate) Arc<StatementParts>);

pub(crate) struct StatementParts {
    pub(crate) syntax: Syntax,
    /// Start of the text that the client sent, which may have several statements.
    pub(crate) text: Arc<str>,
    /// Types that the client declared.
    pub(crate) parameter_types: Vec<SqlType>,
    pub(crate) bound: Bound,
}

/// Statement with the catalogue, search path and role for which it holds.
#[derive(Clone)]
pub(crate) struct Bound {
    pub(crate) statement: Arc<PreparedStatement>,
    pub(crate) columns: Arc<[ResultColumn]>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) search_path: Arc<SearchPath>,
    /// Role whose privileges were checked.
    pub(crate) role: ObjectId,
    /// Estimated size of an execution, which keeps the plan and has a state for each of its nodes.
    pub(crate) cursor_bytes: usize,
    /// Memory of the plan.
    pub(crate) _memory: Option<Arc<PoolShare>>,
}

impl Bound {
    /// Reports whether the statement means the same, and is permitted, with this catalogue and these
    /// settings.
    pub(crate) fn holds_for(&self, catalog: &Arc<Catalog>, settings: &Settings) -> bool {
        let search_path = &settings.search_path;
        Arc::ptr_eq(&self.catalog, catalog)
            && self.role == settings.current_role().id
            && (Arc::ptr_eq(&self.search_path, search_path) || self.search_path == *search_path)
    }
}
