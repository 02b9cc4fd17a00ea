//! Periods in which this member leads the cluster.

use std::sync::Arc;
use std::time::Duration;

use pyralog_raft::{Group, Role};
use pyralog_session::{Database, LeaderService};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::info;

use crate::leader::{EPOCH_TIMEOUT, Leader, LocalLeader};
use crate::member::MemberError;
use crate::raft_log::{LEASE, RaftLog};
use crate::server::LeaderTasks;

/// Interval at which the member polls its Raft role. Too low: CPU time. Too high: a new leader serves clients
/// later.
const ROLE_INTERVAL: Duration = Duration::from_millis(50);

/// Everything that this member needs to lead the cluster.
pub(crate) struct Leadership {
    pub(crate) number: u16,
    pub(crate) database: Database,
    pub(crate) group: Group,
    pub(crate) log: Arc<RaftLog>,
    pub(crate) current: LocalLeader,
    pub(crate) tasks: LeaderTasks,
    /// Runtime that renews the lease, however busy the database is.
    pub(crate) raft_runtime: Handle,
}

impl Leadership {
    /// Leads the cluster whenever Raft elects this member, until `stop` becomes `true`.
    pub(crate) async fn run(self, mut stop: watch::Receiver<bool>) -> Result<(), MemberError> {
        while !*stop.borrow() {
            if self.group.status().role == Role::Leader
                && let Ok(Some(term)) = timeout(LEASE, self.group.confirm_term()).await
            {
                self.lead(term, &mut stop).await?;
            }
            sleep(ROLE_INTERVAL).await;
        }
        Ok(())
    }

    async fn lead(&self, term: u64, stop: &mut watch::Receiver<bool>) -> Result<(), MemberError> {
        self.log.on_elected(term);
        let (mut leader, mut task) = (None, JoinSet::new());
        let (log, group, mut renewal) = (Arc::clone(&self.log), self.group.clone(), JoinSet::new());
        renewal.spawn_on(
            async move { log.renew_lease(&group, term).await },
            &self.raft_runtime,
        );
        let served = tokio::select! {
            served = self.serve(&mut leader, &mut task) => served,
            _ = renewal.join_next() => Ok(()),
            // Also completes if the sender is dropped.
            _ = stop.wait_for(|stop| *stop) => Ok(()),
        };
        renewal.shutdown().await;
        self.log.on_step_down();
        self.current.set(None);
        // Nothing that has begun in this term may propose a command in the next one.
        if let Some(leader) = leader {
            leader.close().await;
            info!(member = self.number, "stepped down as the leader");
        }
        task.shutdown().await;
        served
    }

    /// Serves the gateways, until the future is dropped. The caller then closes `leader` and stops `task`.
    async fn serve(
        &self,
        leader: &mut Option<Arc<Leader>>,
        task: &mut JoinSet<()>,
    ) -> Result<(), MemberError> {
        if self.log.apply_earlier_commands().await.is_err() {
            return Ok(());
        }
        let service = LeaderService::open(&self.database, EPOCH_TIMEOUT)?;
        *task = self.tasks.start(&self.database);
        let (log, group) = (Arc::clone(&self.log), self.group.clone());
        let new = Leader::new(self.number, self.database.clone(), service, log, group);
        let leader = leader.insert(Arc::new(new));
        self.current.set(Some(Arc::clone(leader)));
        info!(member = self.number, "became the leader");
        leader.expire_epochs().await;
        Ok(())
    }
}
