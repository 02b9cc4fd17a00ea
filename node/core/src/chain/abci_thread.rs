//! ABCI thread: runs the ledger for `CometBFT`, in place of the driver, execution and committer threads.
//!
//! Our mempool stays in charge. `CheckTx` admits transactions to it, and `PrepareProposal` takes the best from it.
//! The mempool of `CometBFT` only gossips them.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use pyralog_abci::proto::response_offer_snapshot::Result as OfferResult;
use pyralog_abci::proto::response_verify_vote_extension::VerifyStatus;
use pyralog_abci::proto::{self, request::Value as Request};
use pyralog_abci::{
    Application, LedgerApp, PendingRequest, check_init_chain, check_tx_error, dispatch,
};
use pyralog_chain::mempool::Status;
use pyralog_genesis::Genesis;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Height, SignedTransactionId};
use pyralog_store::replica::snapshot::SnapshotDir;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};

use super::committer::{CommitRequest, Committer};
use super::execution::update_metrics;
use super::halt::Halt;
use super::membership::{check_upgrade, log_rules};
use crate::pool::{COMETBFT_SOURCE, MempoolUpdate, PoolHandle, SubmitError, SubmitResult};

/// Application side of a `CometBFT` node.
pub struct AbciThread {
    /// Ledger as an ABCI application.
    pub app: LedgerApp,
    /// Genesis of the network.
    pub genesis: Genesis,
    /// Height of an upgrade that the operator ignores.
    pub skipped_upgrade: Option<Height>,
    /// Mempool.
    pub pool: PoolHandle,
    /// Writes the committed blocks.
    pub committer: Committer,
    /// Snapshots for state sync.
    pub snapshots: SnapshotDir,
}

impl AbciThread {
    /// Responds to `first`, and then to further requests until the node stops.
    pub fn run(
        self,
        runtime: &Handle,
        mut first: Option<PendingRequest>,
        mut requests: mpsc::Receiver<PendingRequest>,
        mut stop: watch::Receiver<bool>,
    ) -> Result<(), Halt> {
        let app = LedgerApplication {
            pool: self.pool.clone(),
            runtime: runtime.clone(),
            state: Arc::new(Mutex::new((self, None))),
        };
        loop {
            app.with(|node| check_upgrade(&node.app.ledger().rules().config, node.skipped_upgrade));
            app.check_halt()?;
            let next = async {
                match first.take() {
                    None => requests.recv().await,
                    first => first,
                }
            };
            let pending = runtime.block_on(async {
                tokio::select! {
                    // Also completes if the sender is dropped.
                    _ = stop.wait_for(|stop| *stop) => None,
                    pending = next => pending,
                }
            });
            let Some(PendingRequest { request, reply }) = pending else {
                return Ok(());
            };
            // A receiver is gone if its connection has closed.
            if matches!(request, Request::CheckTx(_)) {
                // It waits for the verifier, and must not delay consensus.
                let app = app.clone();
                runtime.spawn_blocking(move || drop(reply.send(dispatch(&app, request))));
            } else {
                let response = dispatch(&app, request);
                app.check_halt()?;
                let _ = reply.send(response);
            }
        }
    }

    /// Returns the transactions of a block whose signatures the mempool has verified.
    async fn verified_ids(
        &self,
        transactions: &[impl AsRef<[u8]>],
    ) -> BTreeSet<SignedTransactionId> {
        let decoded = transactions
            .iter()
            .map_while(|bytes| Transaction::decode(bytes.as_ref()).ok());
        let ids: Vec<_> = decoded.map(|transaction| transaction.signed_id()).collect();
        let found = self.pool.find(ids.clone(), Duration::ZERO).await;
        let verified = ids
            .into_iter()
            .zip(found)
            .filter(|(_, found)| found.as_ref().is_some_and(|found| found.is_verified));
        verified.map(|(id, _)| id).collect()
    }

    async fn commit(&mut self) -> Result<(), Halt> {
        let before = self.app.ledger().rules().clone();
        let batch = self.app.commit()?;
        let (height, rules) = (batch.block.header.height, self.app.ledger().rules().clone());
        log_rules(Some(&before), &rules, None);
        update_metrics(
            &self.committer.metrics,
            &batch,
            &rules.validators.last,
            None,
        );
        self.pool
            .update(MempoolUpdate::of_final(&batch, &rules))
            .await;
        self.committer.commit(CommitRequest {
            batch,
            provable: None,
            rules,
        })?;
        self.app.on_durable();
        self.committer.prune(height)
    }
}

/// The ledger behind the interface of `tendermint-abci`. Its methods block, and cannot fail: after an error they return
/// an empty response, which [`Self::check_halt`] keeps from being sent.
#[derive(Clone)]
struct LedgerApplication {
    state: Arc<Mutex<(AbciThread, Option<Halt>)>>,
    pool: PoolHandle,
    runtime: Handle,
}

impl LedgerApplication {
    fn with<T: Default>(&self, respond: impl FnOnce(&mut AbciThread) -> Result<T, Halt>) -> T {
        let (node, halt) = &mut *self
            .state
            .lock()
            .expect("a panic ends the only thread that locks it");
        respond(node)
            .map_err(|error| *halt = Some(error))
            .unwrap_or_default()
    }

    fn check_halt(&self) -> Result<(), Halt> {
        self.state
            .lock()
            .expect("a panic ends the only thread that locks it")
            .1
            .take()
            .map_or(Ok(()), Err)
    }
}

impl Application for LedgerApplication {
    fn info(&self, _: proto::RequestInfo) -> proto::ResponseInfo {
        self.with(|node| Ok(node.app.info()))
    }

    fn init_chain(&self, request: proto::RequestInitChain) -> proto::ResponseInitChain {
        self.with(|node| {
            check_init_chain(&node.genesis, &request)?;
            Ok(node.app.init_chain())
        })
    }

    fn query(&self, request: proto::RequestQuery) -> proto::ResponseQuery {
        self.with(|node| Ok(node.app.query(&request)?))
    }

    fn check_tx(&self, request: proto::RequestCheckTx) -> proto::ResponseCheckTx {
        self.runtime
            .block_on(check_transaction(&self.pool, &request.tx))
    }

    fn prepare_proposal(
        &self,
        request: proto::RequestPrepareProposal,
    ) -> proto::ResponsePrepareProposal {
        self.with(|node| {
            let base_fee = node.committer.feed.head().chain.base_fee;
            let candidates = self.runtime.block_on(self.pool.candidates(base_fee));
            Ok(node.app.prepare_proposal(&request, candidates)?)
        })
    }

    fn process_proposal(
        &self,
        request: proto::RequestProcessProposal,
    ) -> proto::ResponseProcessProposal {
        self.with(|node| {
            let verified = self.runtime.block_on(node.verified_ids(&request.txs));
            Ok(node
                .app
                .process_proposal(&request, &|id| verified.contains(id))?)
        })
    }

    fn finalize_block(&self, request: proto::RequestFinalizeBlock) -> proto::ResponseFinalizeBlock {
        self.with(|node| {
            let verified = self.runtime.block_on(node.verified_ids(&request.txs));
            Ok(node
                .app
                .finalize_block(&request, &|id| verified.contains(id))?)
        })
    }

    fn commit(&self) -> proto::ResponseCommit {
        self.with(|node| self.runtime.block_on(node.commit()));
        proto::ResponseCommit::default()
    }

    fn list_snapshots(&self) -> proto::ResponseListSnapshots {
        proto::ResponseListSnapshots {
            snapshots: self.with(|node| Ok(pyralog_abci::snapshot::list(&node.snapshots))),
        }
    }

    fn load_snapshot_chunk(
        &self,
        request: proto::RequestLoadSnapshotChunk,
    ) -> proto::ResponseLoadSnapshotChunk {
        // An empty chunk tells the peer that the snapshot is gone.
        let chunk = self.with(|node| {
            Ok(node
                .snapshots
                .read_chunk(Height::new(request.height), request.chunk)
                .unwrap_or_default())
        });
        proto::ResponseLoadSnapshotChunk {
            chunk: chunk.into(),
        }
    }

    fn offer_snapshot(&self, _: proto::RequestOfferSnapshot) -> proto::ResponseOfferSnapshot {
        let store = self.with(|node| Ok(node.committer.store.dir().display().to_string()));
        tracing::error!(%store, "state sync needs a node without a store; stop the node, and delete its store");
        proto::ResponseOfferSnapshot {
            result: OfferResult::Abort.into(),
        }
    }

    fn apply_snapshot_chunk(
        &self,
        _: proto::RequestApplySnapshotChunk,
    ) -> proto::ResponseApplySnapshotChunk {
        proto::ResponseApplySnapshotChunk {
            result: proto::response_apply_snapshot_chunk::Result::Abort.into(),
            ..Default::default()
        }
    }

    fn verify_vote_extension(
        &self,
        request: proto::RequestVerifyVoteExtension,
    ) -> proto::ResponseVerifyVoteExtension {
        let status = if request.vote_extension.is_empty() {
            VerifyStatus::Accept
        } else {
            VerifyStatus::Reject
        };
        proto::ResponseVerifyVoteExtension {
            status: status.into(),
        }
    }
}

/// Responds to `CheckTx`, for a new transaction or for a recheck.
async fn check_transaction(pool: &PoolHandle, bytes: &[u8]) -> proto::ResponseCheckTx {
    let transaction = match Transaction::decode(bytes) {
        Ok(transaction) => transaction,
        Err(error) => return check_tx_error("malformed", error.to_string()),
    };
    let size = transaction.encoded_bytes();
    let results = pool.submit(COMETBFT_SOURCE, vec![transaction], size).await;
    match results.ok().and_then(|mut results| results.pop()) {
        Some(SubmitResult::Accepted { id, .. }) => match pool.status(id).await {
            Some(Status::Pending { .. }) => proto::ResponseCheckTx::default(),
            _ => check_tx_error(
                "not_pending",
                "the transaction is no longer pending".to_owned(),
            ),
        },
        Some(SubmitResult::Failed(SubmitError::Rejected(rejection))) => {
            check_tx_error(rejection.reason(), rejection.to_string())
        }
        _ => check_tx_error("busy", "the mempool is busy; try again".to_owned()),
    }
}
