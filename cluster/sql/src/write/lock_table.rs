//! `LOCK TABLE`.
//!
//! Every statement that writes a table locks it in the mode [`LockStrength::KeyShare`]. Queries lock
//! nothing, because they read snapshots: no lock delays them, not even `ACCESS EXCLUSIVE`.

use pyralog_parser::ast::{LockStrength, LockWait};
use pyralog_types::{SqlError, SqlState};

use super::write_set::{LockPurpose, LockState, RowLock, WriteSet};
use crate::catalog::{ObjectName, Privileges, Relation, row_prefix};
use crate::session::Environment;

/// Requires the locks of `LOCK TABLE`, which the session takes; `None` for modes that permit
/// everything except definitions.
pub fn lock_tables(
    tables: &[ObjectName],
    strength: Option<LockStrength>,
    wait: LockWait,
    environment: &Environment<'_>,
    writes: &mut WriteSet,
) -> Result<(), SqlError> {
    writes.begin_statement();
    for name in tables {
        let relation = environment
            .catalog
            .find_relation(name, environment.search_path);
        let table = match relation {
            Some(Relation::Table(table)) => table,
            Some(Relation::View(_)) => continue,
            Some(_) => {
                let message = format!("\"{}\" is not a table or view", name.name);
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
            }
            None => {
                let message = format!("relation \"{name}\" does not exist");
                return Err(SqlError::new(SqlState::UNDEFINED_TABLE, message));
            }
        };
        let writes_rows = Privileges::UPDATE | Privileges::DELETE | Privileges::TRUNCATE;
        let sufficient = match strength {
            None => writes_rows | Privileges::INSERT | Privileges::SELECT,
            Some(LockStrength::KeyShare) => writes_rows | Privileges::INSERT,
            Some(_) => writes_rows,
        };
        environment.catalog.check_any_privilege(
            environment.session.role(),
            table.id,
            sufficient,
        )?;
        if let Some(strength) = strength {
            let lock = RowLock {
                strength,
                purpose: LockPurpose::Protect,
                wait,
                state: LockState::Content,
            };
            writes.require_lock(row_prefix(table).into_bytes().into(), lock);
        }
    }
    Ok(())
}
