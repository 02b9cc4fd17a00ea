//! Detection of a directory that is older than the member has been.
//!
//! Such a member would forget its votes, and entries that it has acknowledged. So each member announces how long its logs
//! are, and asks the others for that before it starts.
//!
//! Failure model: a copy is not detected if no member that knows better responds, or if it is younger than the last
//! announcement and the leaders have changed since.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use pyralog_members::{MemberDir, Progress, Request, Response};
use pyralog_raft::{Peer, TcpNetwork};
use tokio::time::sleep;

use crate::membership::{Membership, member_id, request_from, to_peer};

/// Interval between two announcements. Too low: more syncs. Too high: older copies pass.
const INTERVAL: Duration = Duration::from_secs(1);

impl Membership {
    /// Announces each change of the logs, until the future is dropped.
    pub(crate) async fn announce_progress(self) {
        let (mut progress, mut announced) = (Progress::new(), BTreeMap::new());
        loop {
            for group in self.groups() {
                let id = group.id().get();
                if progress.get(&id) != Some(&group.applied_index())
                    && let Some(index) = group.durable_index().await
                {
                    progress.insert(id, index);
                }
            }
            let (request, members) = (
                Request::SetProgress(progress.clone()),
                self.global.status().members,
            );
            let uninformed = members.into_iter().filter(|(id, _)| {
                *id != member_id(self.dir.number) && announced.get(id) != Some(&progress)
            });
            let requests = uninformed.map(|(id, member)| {
                let response = self.request(Peer { id, member }, &request);
                async move { matches!(response.await, Some(Response::Done)).then_some(id) }
            });
            let informed = join_all(requests).await;
            announced.extend(
                informed
                    .into_iter()
                    .flatten()
                    .map(|id| (id, progress.clone())),
            );
            sleep(INTERVAL).await;
        }
    }

    /// Returns what another member has announced, and what it has acknowledged to the groups that this one leads.
    pub(crate) fn known_progress(&self, number: u16) -> Progress {
        let (id, mut progress) = (member_id(number), self.dir.progress(number));
        for group in self.groups() {
            let status = group.status();
            if status.voters.contains(&id)
                && let Some(Some(last)) = status.replicated.get(&id)
            {
                // Entries that are not committed may have been replaced.
                let known = progress.entry(group.id().get()).or_default();
                *known = last.index.min(group.applied_index()).max(*known);
            }
        }
        progress
    }
}

/// Returns the progress of the member with this directory, as each other one that responds knows it.
pub(crate) async fn request_progress(dir: &MemberDir) -> Vec<Progress> {
    let network = &TcpNetwork::new(&dir.key);
    let others = dir
        .settings
        .members
        .iter()
        .filter(|member| member.number != dir.number);
    let requests = others.map(|member| async move {
        match request_from(network, to_peer(member).ok()?, &Request::GetProgress).await {
            Ok(Response::Progress(progress)) => Some(progress),
            _ => None,
        }
    });
    join_all(requests).await.into_iter().flatten().collect()
}
