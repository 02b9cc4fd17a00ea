//! Raft group as the log of the database.

use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use pyralog_archive::{Archive, Location};
use pyralog_members::{Request, Response};
use pyralog_pyramid::{CommandLog, LogError};
use pyralog_raft::Peer;
use pyralog_raft::{Group, ProposeError, Role};
use tokio::sync::watch;
use tokio::task::block_in_place;
use tokio::time::{sleep, timeout};

use crate::membership::{Membership, member_id};

/// Time after a contact with a majority in which no other member can become the leader. It is shorter than
/// the minimum election timeout of the group, 500 ms, because clocks run at slightly different rates.
pub(crate) const LEASE: Duration = Duration::from_millis(400);
/// Time without a majority after which a leader steps down. Too low: it does so when the members are very busy.
/// Too high: requests wait for a leader that is cut off.
const LOSS_TIMEOUT: Duration = Duration::from_secs(2);
/// Time between two renewals of the lease. Too low: more messages. Too high: a lost message ends the lease.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(100);

/// Log of the database, and the lease of its leader.
///
/// As long as the leader has a lease, it knows the read index without a message to other members: a majority has
/// heard from it a moment ago, so there is no other leader that could have newer rows.
pub(crate) struct RaftLog {
    /// Set before the first client connects.
    group: OnceLock<(Group, Membership)>,
    /// Term in which this member leads the group. Commands do not wait for their result longer than that.
    term: watch::Sender<Option<u64>>,
    lease_end: Mutex<Option<Instant>>,
}

impl RaftLog {
    pub(crate) fn new() -> Self {
        Self {
            group: OnceLock::new(),
            term: watch::Sender::new(None),
            lease_end: Mutex::default(),
        }
    }

    pub(crate) fn set_group(&self, group: Group, membership: Membership) {
        let is_first = self.group.set((group, membership)).is_ok();
        debug_assert!(is_first, "a member starts its group once");
    }

    fn set_lease_end(&self, end: Option<Instant>) {
        let lease_end = self.lease_end.lock();
        *lease_end.unwrap_or_else(PoisonError::into_inner) = end;
    }

    /// Accepts commands for this term from now on.
    pub(crate) fn on_elected(&self, term: u64) {
        self.term.send_replace(Some(term));
    }

    /// Renews the lease until this member no longer leads the group in this term.
    pub(crate) async fn renew_lease(&self, group: &Group, term: u64) {
        let mut last_renewal = Instant::now();
        loop {
            let start = Instant::now();
            match timeout(LOSS_TIMEOUT, group.confirm_term()).await {
                Ok(Some(confirmed)) if confirmed == term => {
                    self.set_lease_end(Some(start + LEASE));
                    last_renewal = start;
                }
                Ok(None)
                    if group.status().role == Role::Leader
                        && last_renewal.elapsed() < LOSS_TIMEOUT => {}
                _ => return,
            }
            sleep(RENEWAL_INTERVAL).await;
        }
    }

    /// Waits until the rows contain every earlier command that will ever be applied.
    pub(crate) async fn apply_earlier_commands(&self) -> Result<(), LogError> {
        self.propose(self.term()?, Vec::new()).await.map(drop)
    }

    /// Ends the lease, and fails all commands in flight.
    pub(crate) fn on_step_down(&self) {
        self.set_lease_end(None);
        self.term.send_replace(None);
    }

    /// Waits until this member holds the lease, which can lapse briefly. Returns `false` if it steps down.
    pub(crate) async fn wait_for_lease(&self) -> bool {
        while self.term.borrow().is_some() {
            let lease_end = *(self.lease_end.lock()).unwrap_or_else(PoisonError::into_inner);
            if lease_end.is_some_and(|end| Instant::now() < end) {
                return true;
            }
            sleep(RENEWAL_INTERVAL / 10).await;
        }
        false
    }
}

/// Checks that this member can use an archive that exists.
pub(crate) fn check_archive(location: &str) -> Result<(), String> {
    let location = location
        .parse::<Location>()
        .map_err(|error| error.to_string())?;
    block_in_place(|| Archive::default().prepare(&location, false))
        .map_err(|error| error.to_string())
}

impl CommandLog for RaftLog {
    fn check_archive<'a>(&'a self, location: &'a Location) -> BoxFuture<'a, Result<(), String>> {
        async move {
            let (group, membership) = self.group.get().ok_or("the member has not started")?;
            for (id, member) in group.status().members {
                if id == member_id(membership.dir.number) {
                    continue;
                }
                match membership
                    .request(
                        Peer { id, member },
                        &Request::CheckArchive(location.to_string()),
                    )
                    .await
                {
                    Some(Response::Done) => {}
                    Some(Response::Failed(cause)) => return Err(format!("member {id}: {cause}")),
                    _ => return Err(format!("member {id} does not respond")),
                }
            }
            Ok(())
        }
        .boxed()
    }

    fn term(&self) -> Result<u64, LogError> {
        self.term.borrow().ok_or(LogError::NotLeader)
    }

    fn propose(&self, term: u64, command: Vec<u8>) -> BoxFuture<'_, Result<Vec<u8>, LogError>> {
        async move {
            let (group, _) = self.group.get().ok_or(LogError::NotLeader)?;
            let mut current = self.term.subscribe();
            if *current.borrow() != Some(term) { return Err(LogError::NotLeader); }
            let proposed = tokio::select! {
                proposed = group.propose_in_term(term, command) => proposed,
                _ = current.wait_for(|current| *current != Some(term)) => return Err(LogError::OutcomeUnknown),
            };
            proposed.map_err(|error| match error {
                ProposeError::TooLong { .. } => LogError::TooLong,
                ProposeError::NotLeader { .. } => LogError::NotLeader,
                ProposeError::Unknown | ProposeError::Stopped(_) => LogError::OutcomeUnknown,
            })
        }
        .boxed()
    }
}
