//! Scarab ids for the database of a member.
//!
//! A member with the role `obelisk` issues them itself. Any other one takes batches from an Obelisk member, and stays with it
//! while it responds, so that its ids ascend. While none responds, it issues them itself: its number is a worker id too.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use pyralog_members::{Request, Response};
use pyralog_obelisk::{BatchSize, IssueError, Obelisk, ScarabBatch, ScarabId};
use pyralog_raft::{MemberId, Peer};
use pyralog_session::IdSource;
use tokio::runtime::Handle;
use tokio::task::block_in_place;
use tokio::time::timeout;

use crate::leader::lock;
use crate::membership::Membership;

/// Number of ids in a batch. Too low: an import waits for many round trips. Too high: unused ids take the time of the worker.
const BATCH_COUNT: u32 = 4_096;

/// Age at which a batch is dropped. Too low: more requests. Too high: ids are less ordered by time.
const BATCH_AGE_MAX: Duration = Duration::from_secs(1);

/// Time for the response of an Obelisk member. Too low: distant ones are never used. Too high: a statement waits for one
/// that has failed.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

/// Time for which a member that has failed is not asked. Too low: one with a wrong clock delays each batch.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Ids of Obelisk members, or else of this one.
pub(crate) struct MemberIds {
    membership: Membership,
    own: Arc<Obelisk>,
    runtime: Handle,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Last batch, with its issuer and its time.
    batch: Option<(MemberId, ScarabBatch, Instant)>,
    failures: Vec<(MemberId, Instant)>,
}

impl Membership {
    /// Returns the source of the ids of a database.
    pub(crate) fn id_source(&self) -> Arc<dyn IdSource> {
        let own = self
            .obelisk
            .clone()
            .expect("a member with a database has a worker");
        if self.node.profile.has_obelisk {
            return own;
        }
        Arc::new(MemberIds {
            membership: self.clone(),
            own,
            runtime: Handle::current(),
            state: Mutex::default(),
        })
    }

    /// Issues ids to another member.
    pub(crate) async fn issue_ids(&self, count: u32) -> Response {
        let worker = self
            .obelisk
            .as_ref()
            .filter(|_| self.node.profile.has_obelisk);
        let Some((worker, size)) = worker.zip(BatchSize::new(count)) else {
            return Response::Failed(
                "the member lacks the role obelisk, or the batch is too large".to_owned(),
            );
        };
        match worker.issue_scarab_ids(size).await {
            Ok(batch) => {
                Response::Ids(borsh::to_vec(&batch).expect("writing to memory cannot fail"))
            }
            Err(error) => Response::Failed(error.to_string()),
        }
    }
}

impl MemberIds {
    /// Returns an id of an Obelisk member; `None` if none responds.
    fn take_id(&self) -> Option<ScarabId> {
        loop {
            let id = {
                let mut state = lock(&self.state);
                if let Some((_, batch, time)) = &mut state.batch
                    && time.elapsed() < BATCH_AGE_MAX
                    && let Some(id) = batch.next()
                {
                    return Some(id);
                }
                state
                    .failures
                    .retain(|(_, time)| time.elapsed() < RETRY_INTERVAL);
                let (survey, last) = (
                    self.membership.survey.borrow(),
                    state.batch.as_ref().map(|(id, ..)| *id),
                );
                let issuers = survey.iter().flatten().filter(|(id, status)| {
                    status.issues_ids && !state.failures.iter().any(|(failed, _)| failed == id)
                });
                issuers
                    .map(|(id, _)| *id)
                    .max_by_key(|id| Some(*id) == last)?
            };
            // Statements call this from threads that must not keep the tasks of the connection waiting.
            let batch = block_in_place(|| self.runtime.block_on(self.request_batch(id)));
            let mut state = lock(&self.state);
            match batch {
                Some(batch) => state.batch = Some((id, batch, Instant::now())),
                None => state.failures.push((id, Instant::now())),
            }
        }
    }

    async fn request_batch(&self, id: MemberId) -> Option<ScarabBatch> {
        let peer = Peer {
            id,
            member: self.membership.global.status().members.remove(&id)?,
        };
        match timeout(
            REQUEST_TIMEOUT,
            self.membership
                .request(peer, &Request::IssueIds(BATCH_COUNT)),
        )
        .await
        .ok()??
        {
            Response::Ids(batch) => borsh::from_slice(&batch).ok(),
            _ => None,
        }
    }
}

impl IdSource for MemberIds {
    fn next_id(&self) -> BoxFuture<'_, Result<ScarabId, IssueError>> {
        Box::pin(async {
            match self.take_id() {
                Some(id) => Ok(id),
                None => self.own.next_id().await,
            }
        })
    }
}
