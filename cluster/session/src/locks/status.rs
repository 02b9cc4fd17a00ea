//! Contents of the lock table, for `pg_locks` and `pg_blocking_pids`.

use pyralog_sql::TableLockMode;
use pyralog_sql::catalog::ObjectId;
use pyralog_sql::lock::{LockStatus, LockedObject};
use pyralog_types::{SqlError, SqlState};

use super::{LockTable, LockTarget};

/// Number of rows of `pg_locks`. Too low: it fails on a busy server. Too high: the leader cannot send its response.
const LISTED_COUNT_MAX: usize = 500_000;

impl LockTable {
    /// Returns all locks and requests, without the locks of rows that nobody waits for.
    pub(crate) fn list(&self) -> Result<Vec<LockStatus>, SqlError> {
        let mut list = Vec::new();
        for (target, lock) in &self.locks().targets {
            let object = match target {
                LockTarget::Key(key) => match key.first_chunk() {
                    Some(table) if !lock.queue.is_empty() => {
                        LockedObject::Row(ObjectId::new(u32::from_be_bytes(*table)))
                    }
                    _ => continue,
                },
                LockTarget::Table(relation) => LockedObject::Relation(*relation),
                &LockTarget::Advisory((is_pair, key)) => LockedObject::Advisory { key, is_pair },
            };
            let held = lock
                .holders
                .iter()
                .filter_map(|(owner, holder)| Some((owner, holder.mode()?, true)));
            let queued = lock
                .queue
                .iter()
                .map(|waiter| (waiter.owner, waiter.mode, false));
            for (owner, modes, is_granted) in held.chain(queued) {
                list.extend(modes.modes().map(|mode| LockStatus {
                    process_id: owner.process_id,
                    object,
                    mode: match (object, mode) {
                        (LockedObject::Advisory { .. }, TableLockMode::RowShare) => {
                            TableLockMode::Share
                        }
                        (LockedObject::Advisory { .. }, _) => TableLockMode::Exclusive,
                        _ => mode,
                    },
                    is_granted,
                }));
            }
            if list.len() > LISTED_COUNT_MAX {
                let message = format!("cannot list more than {LISTED_COUNT_MAX} locks");
                return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
            }
        }
        list.sort_unstable();
        Ok(list)
    }

    /// Returns the process ids of the sessions that hold a lock against a waiting one, or precede it in the queue.
    pub(crate) fn list_blockers(&self, process_id: i32) -> Vec<i32> {
        let locks = self.locks();
        let waiting = locks
            .waiting
            .keys()
            .filter(|owner| owner.process_id == process_id);
        let blockers = waiting.flat_map(|owner| locks.blockers(*owner, usize::MAX));
        blockers.map(|blocker| blocker.process_id).collect()
    }
}
