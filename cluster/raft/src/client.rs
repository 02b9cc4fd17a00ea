//! Requests of a group to its other members, as openraft makes them.

use std::fmt::Display;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{Either, select};
use futures::stream::{BoxStream, unfold};
use futures::{FutureExt as _, Stream, StreamExt as _};
use openraft::base::BoxFuture;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{AsyncRuntime, OptionalSend, RaftNetworkFactory, RaftNetworkV2};

use crate::applier::{SnapshotData, SnapshotOf};
use crate::blocking::run_blocking;
use crate::heartbeat::Heartbeats;
use crate::message::{Append, AppendOutcome, Campaign, Chunk, Message, Request, Response};
use crate::progress::Progress;
use crate::state_machine::Snapshot;
use crate::transport::{CallError, Class, Peer, Transport};
use crate::types::{GroupId, Member, MemberId, Types, Vote};

/// Maximum number of requests with entries of a group that a follower has not answered. Too low: the
/// round trip limits the throughput. Too high: a slow follower takes much memory.
const PIPELINE_COUNT_MAX: usize = 16;

/// Time for the response to a request with entries, plus a second for each MiB. openraft purges no entry that is in
/// flight. Too low: slow followers get entries twice. Too high: a follower that hangs keeps the log of the leader,
/// and erased data in it.
const APPEND_TIMEOUT: Duration = Duration::from_secs(10);

/// Network of a group.
pub(crate) struct Network<Rt> {
    pub(crate) group: GroupId,
    /// Class of the requests with entries.
    pub(crate) log_class: Class,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) heartbeats: Arc<Heartbeats<Rt>>,
    pub(crate) progress: Arc<Progress>,
}

impl<Rt: AsyncRuntime> Network<Rt> {
    fn client(&self, id: MemberId, member: &Member, class: Class) -> Client<Rt> {
        let member = member.clone();
        Client {
            group: self.group,
            peer: Peer { id, member },
            class,
            progress: Arc::clone(&self.progress),
            transport: Arc::clone(&self.transport),
            heartbeats: Arc::clone(&self.heartbeats),
        }
    }
}

impl<Rt: AsyncRuntime> RaftNetworkFactory<Types<Rt>> for Network<Rt> {
    type Network = Client<Rt>;

    async fn new_client(&mut self, id: MemberId, member: &Member) -> Client<Rt> {
        self.client(id, member, self.log_class)
    }

    async fn new_heartbeat_client(&mut self, id: MemberId, member: &Member) -> Client<Rt> {
        self.client(id, member, Class::Control)
    }

    async fn new_snapshot_client(&mut self, id: MemberId, member: &Member) -> Client<Rt> {
        self.client(id, member, Class::Snapshot)
    }
}

/// Client of a group for one other member.
pub(crate) struct Client<Rt> {
    group: GroupId,
    peer: Peer,
    /// Class of requests with entries, or without them.
    class: Class,
    progress: Arc<Progress>,
    transport: Arc<dyn Transport>,
    heartbeats: Arc<Heartbeats<Rt>>,
}

impl<Rt> Clone for Client<Rt> {
    fn clone(&self) -> Self {
        Self {
            group: self.group,
            peer: self.peer.clone(),
            class: self.class,
            progress: Arc::clone(&self.progress),
            transport: Arc::clone(&self.transport),
            heartbeats: Arc::clone(&self.heartbeats),
        }
    }
}

/// All errors make openraft wait before it tries again.
fn unreachable<Rt: AsyncRuntime>(cause: impl Display) -> RPCError<Types<Rt>> {
    Unreachable::from_string(cause).into()
}

impl<Rt: AsyncRuntime> Client<Rt> {
    async fn call(&self, class: Class, request: Request) -> Result<Response, CallError> {
        let message = Message::Group(self.group, request);
        self.transport.call(self.peer.clone(), class, message).await
    }

    fn unexpected(&self, response: &Response) -> RPCError<Types<Rt>> {
        let (peer, group) = (self.peer.id, self.group);
        unreachable(match response {
            Response::Refused => format!("member {peer} does not take part in group {group}"),
            _ => format!("member {peer} sent a response to another request"),
        })
    }

    async fn append(
        &self,
        request: AppendEntriesRequest<Types<Rt>>,
    ) -> Result<AppendEntriesResponse<Types<Rt>>, RPCError<Types<Rt>>> {
        if let Some(committed) = request.leader_commit {
            self.progress.on_commit_sent(committed.index);
        }
        let append = Append::new(request).map_err(unreachable)?;
        if self.class == Class::Control {
            let outcome = self.heartbeats.call(self.peer.clone(), self.group, append);
            let outcome = outcome.await.map_err(unreachable)?;
            let refused = || self.unexpected(&Response::Refused);
            return outcome
                .map(AppendOutcome::into_openraft)
                .ok_or_else(refused);
        }
        let mebibytes = borsh::object_length(&append).unwrap_or(0) >> 20;
        let timeout = APPEND_TIMEOUT + Duration::from_secs(mebibytes as u64);
        let response = Rt::timeout(timeout, self.call(self.class, Request::Append(append))).await;
        let response =
            response.map_err(|_| unreachable(format!("no response within {timeout:?}")))?;
        match response.map_err(unreachable)? {
            Response::Append(outcome) => Ok(outcome.into_openraft()),
            other => Err(self.unexpected(&other)),
        }
    }

    async fn send_snapshot(
        &self,
        vote: Vote,
        data: SnapshotData,
    ) -> Result<SnapshotResponse<Types<Rt>>, StreamingError<Types<Rt>>> {
        let SnapshotData::Local(machine) = data else {
            return Err(self.unreadable(&io::ErrorKind::InvalidData.into()));
        };
        // Creating a snapshot is expensive, so the member must answer first.
        self.call(Class::Snapshot, Request::ReadIndex)
            .await
            .map_err(unreachable::<Rt>)?;
        let snapshot = run_blocking(|| machine.snapshot());
        let Snapshot {
            applied,
            mut chunks,
        } = snapshot.map_err(|error| self.unreadable(&error))?;
        let vote = vote.into();
        self.store(Request::StartSnapshot { vote, applied }).await?;
        let mut number = 0;
        while let Some(chunk) = run_blocking(|| chunks.next()) {
            let chunk = Chunk(chunk.map_err(|error| self.unreadable(&error))?);
            self.store(Request::SnapshotChunk { number, chunk }).await?;
            number += 1;
        }
        let end = Request::EndSnapshot {
            chunk_count: number,
        };
        let response = self.call(Class::Snapshot, end).await;
        match response.map_err(unreachable::<Rt>)? {
            Response::SnapshotInstalled(vote) => Ok(SnapshotResponse::new(vote.into())),
            other => Err(self.unexpected(&other).into()),
        }
    }

    /// Reports that a snapshot cannot be read, for example because the disk is full. The group goes on, and
    /// tries again later.
    fn unreadable(&self, error: &io::Error) -> StreamingError<Types<Rt>> {
        tracing::warn!(group = %self.group, %error, "cannot create a snapshot for another member");
        unreachable::<Rt>(error).into()
    }

    /// Sends a part of a snapshot.
    async fn store(&self, part: Request) -> Result<(), RPCError<Types<Rt>>> {
        let response = self.call(Class::Snapshot, part).await;
        match response.map_err(unreachable)? {
            Response::SnapshotStored => Ok(()),
            other => Err(self.unexpected(&other)),
        }
    }
}

/// Result of a request in a stream.
type StreamResult<Rt> = Result<StreamAppendResult<Types<Rt>>, RPCError<Types<Rt>>>;
/// Future of a stream of results.
type Opened<'s, Rt> = BoxFuture<'s, Result<BoxStream<'s, StreamResult<Rt>>, RPCError<Types<Rt>>>>;

impl<Rt: AsyncRuntime> RaftNetworkV2<Types<Rt>> for Client<Rt> {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types<Rt>>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<Types<Rt>>, RPCError<Types<Rt>>> {
        self.append(request).await
    }

    /// Sends requests without waiting for the responses to earlier ones.
    fn stream_append<S>(&mut self, requests: S, _: RPCOption) -> Opened<'_, Rt>
    where
        S: Stream<Item = AppendEntriesRequest<Types<Rt>>> + OptionalSend + Unpin + 'static,
    {
        let client = self.clone();
        let calls = requests.map(move |request| {
            let client = client.clone();
            async move {
                let previous = request.prev_log_id;
                let last = request
                    .entries
                    .last()
                    .map(|entry| entry.log_id)
                    .or(previous);
                let response = match client.append(request).await {
                    // Nothing is before the first entry.
                    Ok(AppendEntriesResponse::Conflict) if previous.is_none() => {
                        Err(unreachable("a conflict before the first entry"))
                    }
                    response => response,
                };
                let result = response.map(|response| response.into_stream_result(previous, last));
                let is_last = !matches!(result, Ok(Ok(_)));
                (result, is_last)
            }
        });
        let calls = calls.buffered(PIPELINE_COUNT_MAX).boxed();
        let results = unfold(Some(calls), async |calls| {
            let mut calls = calls?;
            let (result, is_last): (StreamResult<Rt>, bool) = calls.next().await?;
            Some((result, (!is_last).then_some(calls)))
        });
        async { Ok(results.boxed()) }.boxed()
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types<Rt>>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types<Rt>>, RPCError<Types<Rt>>> {
        let request = Request::Vote(Campaign::new(&request));
        let response = self.call(Class::Control, request).await;
        let response = response.map_err(unreachable)?;
        response
            .into_vote()
            .map_err(|other| self.unexpected(&other))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types<Rt>>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types<Rt>>, RPCError<Types<Rt>>> {
        let request = Request::PreVote(Campaign::new(&request));
        let response = self.call(Class::Control, request).await;
        let response = response.map_err(unreachable)?;
        response
            .into_vote()
            .map_err(|other| self.unexpected(&other))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types<Rt>>, StreamingError<Types<Rt>>> {
        let sent = self.send_snapshot(vote, snapshot.snapshot);
        match select(pin!(cancel), pin!(sent)).await {
            Either::Left((closed, _)) => Err(closed.into()),
            Either::Right((sent, _)) => sent,
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types<Rt>>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Types<Rt>>, RPCError<Types<Rt>>> {
        let response = self.call(Class::Control, Request::transfer(&request)).await;
        match response.map_err(unreachable)? {
            Response::TransferLeadership(outcome) => Ok(outcome.into_openraft(&request)),
            other => Err(self.unexpected(&other)),
        }
    }
}
