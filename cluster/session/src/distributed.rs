//! Distributed queries: gives the columnar engine the members of a cluster as its workers.
//!
//! Invariant: a worker reads the version of the rows and the catalog that the session of the coordinator reads, or
//! refuses the task. The coordinator has checked the privileges.

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use futures::future::BoxFuture;
use pyralog_pgwire::SqlError;
use pyralog_pgwire::session::SessionEvent;
use pyralog_primitives::LeafCount;
use pyralog_query::{Distribution, QueryWorkers, TaskCounts};
use pyralog_sql::columnar::Relation;

use crate::database::{Database, Snapshot};
use crate::session::ClientSession;

/// Setting that decides whether other members help with large queries.
pub(crate) const DISTRIBUTE: &str = "pyralog.distribute";
/// Values of the setting.
pub(crate) const DISTRIBUTE_MODES: &[&str] = &["auto", "on", "off"];

/// Part of a query for another member.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub struct QueryTask {
    version: LeafCount,
    catalog_version: LeafCount,
    /// Encoded relation.
    plan: Vec<u8>,
}

/// Members of a cluster at the start of a query, in the order of their numbers.
pub trait TaskDispatcher: Send + Sync {
    /// Returns the number of members.
    fn count(&self) -> usize;

    /// Returns the index of this member.
    fn coordinator_index(&self) -> usize;

    /// Calls [`Database::run_task`] on another member, like [`QueryWorkers::start_task`].
    fn start_task(&self, index: usize, task: QueryTask) -> BoxFuture<'static, Option<Vec<u8>>>;
}

/// Members that read one snapshot.
struct SnapshotWorkers {
    members: Box<dyn TaskDispatcher>,
    version: LeafCount,
    catalog_version: LeafCount,
}

impl QueryWorkers for SnapshotWorkers {
    fn count(&self) -> usize {
        self.members.count()
    }

    fn coordinator_index(&self) -> usize {
        self.members.coordinator_index()
    }

    fn start_task(&self, index: usize, plan: Vec<u8>) -> BoxFuture<'static, Option<Vec<u8>>> {
        let task = QueryTask {
            version: self.version,
            catalog_version: self.catalog_version,
            plan,
        };
        self.members.start_task(index, task)
    }
}

impl ClientSession {
    /// Returns the workers for a query; `None` if it must run on this member alone.
    pub(crate) fn distribution(&self, snapshot: &Snapshot) -> Option<Arc<Distribution>> {
        let gateway = self.client.database.gateway()?;
        let mode = self
            .settings
            .current
            .get(DISTRIBUTE)
            .filter(|mode| mode != "off")?;
        let members = Some(gateway.task_dispatcher()).filter(|members| members.count() > 1)?;
        let workers = SnapshotWorkers {
            members,
            version: snapshot.rows.version(),
            catalog_version: snapshot.rows.catalog_version(),
        };
        Some(Arc::new(Distribution::new(Box::new(workers), mode == "on")))
    }

    /// Sends a debug message with the number of tasks, if the query was distributed.
    pub(crate) fn report_tasks(&mut self, distribution: &Distribution) {
        let TaskCounts { total, remote } = distribution.task_counts();
        if total > 0 {
            let message =
                format!("distributed query: {remote} of {total} tasks ran on other members");
            self.events
                .push(SessionEvent::Notice(SqlError::debug(message)));
        }
    }
}

impl Database {
    /// Runs a task of another member, and returns its result; `None` if this member cannot. Dropping the future
    /// cancels the task.
    pub async fn run_task(&self, task: QueryTask) -> Option<Vec<u8>> {
        let mut snapshot = self.snapshot().ok()?;
        if snapshot.rows.version() < task.version {
            self.wait_for_read().await.ok()?;
            snapshot = self.snapshot().ok()?;
        }
        if snapshot.rows.catalog_version() != task.catalog_version {
            return None;
        }
        let relation = Relation::decode(&task.plan, &snapshot.catalog)?;
        let result = self
            .query_engine()?
            .run_task(relation, Arc::new(snapshot.rows), task.version);
        result.await.ok()
    }
}
