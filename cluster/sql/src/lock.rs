//! Locks that statements need. The session takes them.
//!
//! | lock | named by | taken |
//! |---|---|---|
//! | relations of a query or write | [`PreparedStatement::table_locks`] | before the snapshot |
//! | rows of `FOR UPDATE` | [`Session::lock_row`] | one by one, while the plan runs |
//! | changed rows, and relations of DDL and of foreign keys | [`WriteSet::locks`], [`WriteSet::table_locks`] | after the statement, which restarts if they have changed |
//!
//! [`PreparedStatement::table_locks`]: crate::PreparedStatement::table_locks
//! [`Session::lock_row`]: crate::Session::lock_row
//! [`WriteSet::locks`]: crate::write::WriteSet::locks
//! [`WriteSet::table_locks`]: crate::write::WriteSet::table_locks

use std::collections::BTreeSet;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::{Address, LeafIndex};
use pyralog_types::{SqlError, SqlState};

use crate::catalog::{ObjectId, ObjectName, Privileges, Relation, Table};
use crate::ddl::view_relations;
use crate::privilege::{RelationAccess, Required, Route};
use crate::session::Environment;
use crate::{LockStrength, LockWait, TableLockMode};

/// Lock of a table, view or sequence. Stronger ones sort last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableLock {
    /// Mode.
    pub mode: TableLockMode,
    /// Relation.
    pub relation: ObjectId,
}

impl TableLock {
    /// Returns a lock; `None` for a relation that no other session can change.
    pub fn new(relation: ObjectId, mode: TableLockMode) -> Option<Self> {
        (!relation.is_temporary() && !relation.is_external()).then_some(Self { mode, relation })
    }
}

/// Request of a running query to lock a row that it has read.
#[derive(Clone, Copy, Debug)]
pub struct RowLockRequest<'a> {
    /// Table.
    pub table: &'a Table,
    /// Key of the row.
    pub key: &'a Arc<[u8]>,
    /// Version that the query has read; `None` if its transaction has written the row.
    pub version: Option<LeafIndex>,
    /// Strength.
    pub strength: LockStrength,
    /// Behaviour if another transaction holds a conflicting lock.
    pub wait: LockWait,
}

/// Result of a [`RowLockRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowLockOutcome {
    /// The row is locked, and the query has read its latest version.
    Unchanged,
    /// The row is locked, and has a newer version.
    Updated {
        /// Latest version.
        version: Option<LeafIndex>,
        /// Account that signed it, in a shared database.
        signer: Option<Address>,
        /// Its encoded values.
        columns: Vec<u8>,
    },
    /// No row has the key any more.
    Deleted,
    /// The transaction itself has changed the row since it opened the cursor.
    Superseded,
    /// Another transaction holds a conflicting lock, and the request must not wait.
    NotAvailable,
}

/// Lock that a session holds or waits for: a row of `pg_locks`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct LockStatus {
    /// Process id of the session.
    pub process_id: i32,
    /// Object.
    pub object: LockedObject,
    /// Mode.
    pub mode: TableLockMode,
    /// Unset while the session waits.
    pub is_granted: bool,
}

/// Object of a [`LockStatus`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub enum LockedObject {
    /// Table, view or sequence.
    Relation(ObjectId),
    /// Row or index entry of this table.
    Row(ObjectId),
    /// Advisory lock.
    Advisory {
        /// Number.
        key: i64,
        /// Whether the number consists of two `integer`s.
        is_pair: bool,
    },
}

/// Returns the locks of a statement that writes the tables `targets`, sorted.
pub(crate) fn statement_locks(accesses: &[RelationAccess], targets: &[ObjectId]) -> Vec<TableLock> {
    let changes = Privileges::INSERT | Privileges::UPDATE | Privileges::DELETE;
    let locks = accesses.iter().filter_map(|access| {
        let mode = if (access.privileges & changes).is_empty() {
            TableLockMode::AccessShare
        } else if targets.contains(&access.relation) {
            TableLockMode::RowExclusive
        } else {
            TableLockMode::RowShare
        };
        TableLock::new(access.relation, mode)
    });
    let mut locks: Vec<_> = locks.collect();
    locks.sort_unstable();
    locks.dedup();
    locks
}

/// Returns the locks of `LOCK TABLE` for one name, and checks the privileges. A view includes the relations of its
/// query.
pub fn explicit_locks(
    name: &ObjectName,
    mode: TableLockMode,
    environment: &Environment<'_>,
) -> Result<Vec<TableLock>, SqlError> {
    let catalog = environment.catalog;
    if let Some(schema) = &name.schema {
        environment.check_schema(schema)?;
    }
    let Some(relation) = catalog.find_relation(name, environment.search_path) else {
        let schema = name.schema.as_deref().unwrap_or("pg_catalog");
        if environment.system.relation(schema, &name.name).is_some() {
            return Err(SqlError::unsupported("locking a system relation"));
        }
        let message = format!("relation \"{name}\" does not exist");
        return Err(SqlError::new(SqlState::UNDEFINED_TABLE, message));
    };
    if matches!(relation, Relation::Sequence(_)) || *relation.name() != name.name {
        let message = format!("cannot lock relation \"{}\"", name.name);
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    }
    let changes = Privileges::UPDATE | Privileges::DELETE | Privileges::TRUNCATE;
    let sufficient = match mode {
        TableLockMode::AccessShare => Privileges::SELECT,
        TableLockMode::RowExclusive => changes | Privileges::INSERT,
        _ => changes,
    };
    let (mut locks, mut seen) = (Vec::new(), BTreeSet::new());
    let mut pending = vec![(relation, environment.session.role())];
    while let Some((relation, role)) = pending.pop() {
        if matches!(relation, Relation::Sequence(_)) || !seen.insert((relation.id(), role)) {
            continue;
        }
        catalog.authorize(
            role,
            relation.id(),
            Required::Any(sufficient),
            Route::Resolved,
        )?;
        locks.extend(TableLock::new(relation.id(), mode));
        if let Relation::View(view) = relation {
            let owner = environment.view_role(view);
            let used = view_relations(view, catalog).into_iter();
            pending.extend(used.filter_map(|id| Some((catalog.relation(id)?, owner))));
        }
    }
    Ok(locks)
}
