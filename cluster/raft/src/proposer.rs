//! Group commit on the leader: commands that arrive while a batch is replicated form the next batch.
//!
//! Each batch costs a sync on every member and several messages, whatever its size. Without this queue, each
//! proposal starts replication at once, so batches stay smaller, and the members sync more often.
//!
//! Invariant: commands reach openraft in the order in which they were queued. A command to an idle group is not delayed.

use std::time::Duration;

use bytes::Bytes;
use openraft::impls::OneshotResponder;
use openraft::raft::ClientWriteResult;
use openraft::vote::leader_id_std::CommittedLeaderId;
use openraft::{AsyncRuntime, Raft};
use tokio::sync::{mpsc, oneshot};

use crate::applier::Applier;
use crate::error::ProposeError;
use crate::message::APPEND_COUNT_MAX;
use crate::types::{CommandBytes, Types};

/// Maximum time that a batch waits for the previous one. Too low: small batches on a busy machine. Too high: over slow
/// links, a command takes two round trips.
const BATCH_DELAY_MAX: Duration = Duration::from_millis(10);

/// Queued command.
struct Proposal<Rt: AsyncRuntime> {
    command: CommandBytes,
    /// Term in which this member must be the leader, if any.
    term: Option<u64>,
    responder: OneshotResponder<Types<Rt>, ClientWriteResult<Types<Rt>>>,
    /// Closed when the caller has its result, or no longer waits.
    caller: oneshot::Sender<()>,
}

/// Queue of the commands of a group.
pub(crate) struct Proposer<Rt: AsyncRuntime>(mpsc::Sender<Proposal<Rt>>);

impl<Rt: AsyncRuntime> Proposer<Rt> {
    /// Starts the task that submits the batches. It ends when the proposer is dropped.
    pub(crate) fn start(raft: Raft<Types<Rt>, Applier>) -> Self {
        let (queue, proposals) = mpsc::channel(APPEND_COUNT_MAX);
        drop(Rt::spawn(submit_batches(raft, proposals)));
        Self(queue)
    }

    /// Queues a command, and waits for the reply of the state machine.
    pub(crate) async fn propose(
        &self,
        term: Option<u64>,
        command: Bytes,
    ) -> Result<Vec<u8>, ProposeError> {
        let (responder, response) = OneshotResponder::new_pair();
        let (caller, _waiting) = oneshot::channel();
        let proposal = Proposal {
            command: CommandBytes(command),
            term,
            responder,
            caller,
        };
        let queued = self.0.send(proposal).await;
        queued.map_err(|_| ProposeError::Unknown)?;
        let written = response.await.map_err(|_| ProposeError::Unknown)?;
        written
            .map(|response| response.data)
            .map_err(ProposeError::new::<Rt>)
    }
}

async fn submit_batches<Rt: AsyncRuntime>(
    raft: Raft<Types<Rt>, Applier>,
    mut proposals: mpsc::Receiver<Proposal<Rt>>,
) {
    let mut batch = Vec::new();
    while proposals.recv_many(&mut batch, APPEND_COUNT_MAX).await > 0 {
        let mut last_caller = None;
        for proposal in batch.drain(..) {
            if proposal.caller.is_closed() {
                continue;
            }
            let mut write = raft.write(proposal.command).responder(proposal.responder);
            if let Some(term) = proposal.term {
                write = write.with_leader(CommittedLeaderId::new(term));
            }
            // If the group has stopped, the caller notices that the responder is dropped.
            let _ = write.await;
            last_caller = Some(proposal.caller);
        }
        if let Some(mut caller) = last_caller {
            let _ = Rt::timeout(BATCH_DELAY_MAX, caller.closed()).await;
        }
    }
}
