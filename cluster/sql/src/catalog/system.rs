//! Rows of system relations, such as `pg_class`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use pyralog_types::{Datum, SqlError};

use super::Catalog;
use super::ObjectId;

/// Rows of a system relation. A column by which they are looked up gets an index.
#[derive(Debug)]
pub struct SystemRows {
    /// Values of the columns, then the id of the relation.
    rows: Vec<Vec<Datum>>,
    indexes: Vec<OnceLock<Index>>,
}

/// Positions of the rows by the value of a column.
type Index = BTreeMap<Datum, Vec<usize>>;

impl SystemRows {
    /// Creates rows of a relation.
    pub fn new(relation: ObjectId, mut rows: Vec<Vec<Datum>>) -> Self {
        for row in &mut rows {
            row.push(Datum::Int8(relation.get().into()));
        }
        let width = rows.first().map_or(0, Vec::len);
        Self {
            rows,
            indexes: std::iter::repeat_with(OnceLock::new).take(width).collect(),
        }
    }

    /// Returns the rows. The last column is `tableoid`.
    pub fn rows(&self) -> &[Vec<Datum>] {
        &self.rows
    }

    /// Returns the positions of the rows with a value in a column.
    pub fn find(&self, column: usize, value: &Datum) -> &[usize] {
        let Some(index) = self.indexes.get(column) else {
            return &[];
        };
        let index = index.get_or_init(|| {
            let mut index = Index::new();
            for (position, row) in self.rows.iter().enumerate() {
                index.entry(row[column].clone()).or_default().push(position);
            }
            index
        });
        index.get(value).map_or(&[], Vec::as_slice)
    }
}

/// Rows that follow from a version of the catalogue. They live as long as it, and a changed copy
/// begins without them.
#[derive(Default)]
pub(super) struct SystemCache(Mutex<BTreeMap<ObjectId, Arc<SystemRows>>>);

impl Clone for SystemCache {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl fmt::Debug for SystemCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SystemCache")
    }
}

impl Catalog {
    /// Returns the rows of a system relation, which are built once for each version of the
    /// catalogue.
    pub fn system_rows(
        &self,
        relation: ObjectId,
        build: impl FnOnce() -> Result<Vec<Vec<Datum>>, SqlError>,
    ) -> Result<Arc<SystemRows>, SqlError> {
        let cache = || self.cache.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(rows) = cache().get(&relation) {
            return Ok(Arc::clone(rows));
        }
        // Not under the lock, because `build` may need the rows of other relations.
        let rows = Arc::new(SystemRows::new(relation, build()?));
        cache().insert(relation, Arc::clone(&rows));
        Ok(rows)
    }
}
