//! Requests of other members to the groups of this one.
//!
//! Members are authenticated, and can only speak for themselves: a vote or an entry must come from the
//! candidate or leader that it names. A member that breaks the rules of Raft can still corrupt its
//! groups.

use std::sync::Arc;

use openraft::raft::TransferLeaderRequest;
use openraft::{AsyncRuntime, ReadPolicy, SnapshotMeta};
use pyralog_primitives::codec::{self, List};

use crate::applier::{SnapshotData, SnapshotOf};
use crate::blocking::run_blocking;
use crate::format::entry_bytes;
use crate::group::Group;
use crate::host::{RaftHost, RequestHandler};
use crate::message::{Append, AppendOutcome, Message, Request, Response, TransferOutcome};
use crate::state_machine::{Applied, SnapshotInstaller};
use crate::types::{GroupId, LogId, MemberId, Vote};

/// Snapshot that a leader is sending.
pub(crate) struct Transfer {
    vote: Vote,
    applied: Applied,
    installer: Box<dyn SnapshotInstaller>,
    /// Number of received chunks.
    chunk_count: u64,
    has_progress: bool,
}

impl Transfer {
    /// Reports whether anything was received since the last call.
    pub(crate) fn take_progress(&mut self) -> bool {
        std::mem::take(&mut self.has_progress)
    }
}

impl<Rt: AsyncRuntime> RaftHost<Rt> {
    /// Handles a message of another member. Requests with entries reach a group in the order in which
    /// the futures were first polled.
    pub(crate) async fn handle(self, from: MemberId, message: Message) -> Response {
        match message {
            Message::Group(id, request) => match self.group(id) {
                Some(group) => {
                    let response = self.handle_request(from, &group, request).await;
                    response.unwrap_or(Response::Refused)
                }
                None => Response::Refused,
            },
            Message::Heartbeats(appends) => {
                let appends = appends.into_vec().into_iter();
                let responses = appends.map(|(id, append)| self.handle_heartbeat(from, id, append));
                let responses = futures::future::join_all(responses).await;
                Response::Heartbeats(List::new(responses).expect("as many as in the message"))
            }
            Message::Service(request) => {
                let response = respond(self.service(), from, request.into_vec()).await;
                response.map_or(Response::Refused, Response::Service)
            }
            Message::Forwarded(request) => {
                let response = respond(self.forwarded_handler(), from, request.into_vec()).await;
                response.map_or(Response::Refused, Response::Forwarded)
            }
        }
    }

    async fn handle_heartbeat(
        &self,
        from: MemberId,
        id: GroupId,
        append: Append,
    ) -> Option<AppendOutcome> {
        let outcome = handle_append(from, &self.group(id)?, append).await?;
        self.0.ticker.on_heartbeat(id, outcome);
        Some(outcome)
    }

    /// Returns `None` if the request is not allowed, or the group has stopped.
    async fn handle_request(
        &self,
        from: MemberId,
        group: &Group<Rt>,
        request: Request,
    ) -> Option<Response> {
        match request {
            Request::Append(append) => {
                let outcome = handle_append(from, group, append).await;
                outcome.map(Response::Append)
            }
            Request::Vote(campaign) if campaign.vote.candidate == from => {
                let response = group.raft.vote(campaign.into_openraft()).await;
                Some(Response::vote(&response.ok()?))
            }
            Request::PreVote(campaign) if campaign.vote.candidate == from => {
                let response = group.raft.pre_vote(campaign.into_openraft()).await;
                Some(Response::vote(&response.ok()?))
            }
            Request::TransferLeadership {
                from: vote,
                to,
                last,
            } if vote.candidate == from => {
                let request = TransferLeaderRequest::new(vote.into(), to, last.map(LogId::from));
                let response = group.raft.handle_transfer_leader(request).await;
                let outcome = TransferOutcome::new(&response.ok()?);
                Some(Response::TransferLeadership(outcome))
            }
            Request::StartSnapshot { vote, applied } if vote.candidate == from => {
                let vote = Vote::from(vote);
                let existing = self
                    .transfers()
                    .get(&group.id)
                    .map(|transfer| transfer.vote);
                if existing.is_some_and(|existing| existing > vote) {
                    // Another leader has replaced this one.
                    return None;
                }
                let installer = run_blocking(|| group.machine.receive_snapshot());
                let transfer = Transfer {
                    vote,
                    applied,
                    installer: report(group.id, installer)?,
                    chunk_count: 0,
                    has_progress: true,
                };
                self.transfers().insert(group.id, transfer);
                Some(Response::SnapshotStored)
            }
            Request::SnapshotChunk { number, chunk } => {
                let mut transfer = self.take_transfer(from, group.id, number)?;
                let written = run_blocking(|| transfer.installer.write(chunk.0));
                report(group.id, written)?;
                transfer.chunk_count += 1;
                transfer.has_progress = true;
                // Another leader may have started meanwhile.
                self.transfers().entry(group.id).or_insert(transfer);
                Some(Response::SnapshotStored)
            }
            Request::EndSnapshot { chunk_count } => {
                let transfer = self.take_transfer(from, group.id, chunk_count)?;
                let snapshot = SnapshotOf {
                    meta: SnapshotMeta {
                        last_log_id: Some(transfer.applied.last),
                        last_membership: transfer.applied.membership.clone(),
                    },
                    snapshot: SnapshotData::Received(transfer.installer, transfer.applied),
                };
                let installed = group
                    .raft
                    .install_full_snapshot(transfer.vote, snapshot)
                    .await;
                Some(Response::SnapshotInstalled(installed.ok()?.vote.into()))
            }
            Request::ReadIndex => {
                let linearizer = group.raft.get_read_linearizer(ReadPolicy::ReadIndex).await;
                let index = *linearizer.ok()?.read_log_id().log_id();
                Some(Response::ReadIndex(index.into()))
            }
            Request::Vote(_)
            | Request::PreVote(_)
            | Request::TransferLeadership { .. }
            | Request::StartSnapshot { .. } => None,
        }
    }

    /// Takes the snapshot that a leader is sending, if it has sent this number of chunks.
    fn take_transfer(&self, from: MemberId, group: GroupId, chunk_count: u64) -> Option<Transfer> {
        let mut transfers = self.transfers();
        let transfer = transfers.remove(&group)?;
        if transfer.vote.leader_id.voted_for != from {
            // A new leader has replaced this one.
            transfers.insert(group, transfer);
            return None;
        }
        (transfer.chunk_count == chunk_count).then_some(transfer)
    }
}

/// Passes a request to a handler of the layer above.
async fn respond<const BYTES_MAX: usize>(
    handler: Option<Arc<dyn RequestHandler>>,
    from: MemberId,
    request: Vec<u8>,
) -> Option<codec::Bytes<BYTES_MAX>> {
    codec::Bytes::new(handler?.handle(from, request).await).ok()
}

async fn handle_append<Rt: AsyncRuntime>(
    from: MemberId,
    group: &Group<Rt>,
    append: Append,
) -> Option<AppendOutcome> {
    if append.vote.candidate != from {
        return None;
    }
    let request = append.into_openraft::<Rt>();
    let entries = &request.entries;
    if !entries.is_empty()
        && !group
            .machine
            .has_room(entries.iter().map(entry_bytes).sum())
    {
        return None;
    }
    let response = group.raft.append_entries(request).await;
    AppendOutcome::new(&response.ok()?)
}

/// Logs an error of a state machine that receives a snapshot.
fn report<T>(group: GroupId, result: std::io::Result<T>) -> Option<T> {
    let report = |error| tracing::error!(%group, %error, "cannot receive a snapshot");
    result.map_err(report).ok()
}
