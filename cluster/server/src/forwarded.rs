//! Dispatches the requests of other members to the leader or to the query worker.

use std::future::poll_fn;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use pyralog_raft::{MemberId, RequestHandler};
use tokio::runtime::Handle;
use tokio::task::{JoinHandle, spawn_blocking};

use crate::leader::LocalLeader;
use crate::message::{Forwarded, Message, Reply};
use crate::tasks::QueryWorker;

/// Length from which a request is handled on a thread of its own. Too low: more hand-overs. Too high: heartbeats wait
/// while it is decoded and hashed.
const LARGE_REQUEST_BYTES: usize = 256 << 10;

#[derive(Clone)]
pub(crate) struct ForwardedHandler {
    pub(crate) leader: LocalLeader,
    pub(crate) worker: QueryWorker,
    /// Runtime of the database, which runs the tasks that a request starts.
    pub(crate) runtime: Handle,
}

impl RequestHandler for ForwardedHandler {
    fn handle(&self, from: MemberId, request: Vec<u8>) -> BoxFuture<'static, Vec<u8>> {
        let (handler, runtime) = (self.clone(), self.runtime.clone());
        let mut response = async move {
            // A task is registered at the first poll, so that its cancellation cannot overtake it.
            let is_large =
                request.len() >= LARGE_REQUEST_BYTES && Forwarded::is_for_leader(&request);
            let decode = move || borsh::from_slice(&request).ok();
            let request = if is_large {
                spawn_blocking(decode).await.ok().flatten()
            } else {
                decode()
            };
            match (u16::try_from(from.get()), request) {
                (Ok(member), Some(Forwarded::Leader(message))) => {
                    let reply = handler.spawn_for_leader(member, message, is_large).await;
                    borsh::to_vec(&reply.unwrap_or(Reply::Ended))
                        .expect("writing to memory cannot fail")
                }
                (Ok(member), Some(Forwarded::RunTask(id, task))) => handler
                    .worker
                    .run_task((member, id), task)
                    .await
                    .unwrap_or_default(),
                (Ok(member), Some(Forwarded::CancelTask(id))) => {
                    handler.worker.cancel_task((member, id));
                    Vec::new()
                }
                _ => Vec::new(),
            }
        }
        .boxed();
        poll_fn(move |context| {
            let _entered = runtime.enter();
            response.poll_unpin(context)
        })
        .boxed()
    }
}

impl ForwardedHandler {
    /// Handles a message in a task of its own: it may block, and a commit completes even if the connection closes.
    fn spawn_for_leader(&self, member: u16, message: Message, is_large: bool) -> JoinHandle<Reply> {
        let leader = self.leader.clone();
        let reply = async move { leader.on_message(member, message).await };
        if is_large {
            spawn_blocking(|| Handle::current().block_on(reply))
        } else {
            tokio::spawn(reply)
        }
    }
}
