//! ABCI thread: runs the ledger for `CometBFT`, in place of the driver, execution and committer threads.
//!
//! Our mempool stays in charge. `CheckTx` admits transactions to it, and `PrepareProposal` takes the best from it.
//! The mempool of `CometBFT` only gossips them.

use std::collections::BTreeSet;
use std::time::Duration;

use pyralog_abci::proto::response_offer_snapshot::Result as OfferResult;
use pyralog_abci::proto::response_verify_vote_extension::VerifyStatus;
use pyralog_abci::proto::{self, request::Value as Request, response::Value as Response};
use pyralog_abci::{LedgerApp, PendingRequest, check_init_chain, check_tx_error};
use pyralog_chain::mempool::Status;
use pyralog_genesis::Genesis;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Height, SignedTransactionId};
use pyralog_replica::snapshot::SnapshotDir;
use tokio::sync::{mpsc, watch};

use super::committer::{CommitRequest, Committer, chain_state};
use super::execution::{mempool_update, update_metrics};
use super::halt::Halt;
use super::membership::{check_upgrade, log_rules};
use crate::pool::{COMETBFT_SOURCE, PoolHandle, SubmitError, SubmitResult};

/// Application side of a `CometBFT` node.
pub(crate) struct AbciThread {
    pub(crate) app: LedgerApp,
    pub(crate) genesis: Genesis,
    /// Height of an upgrade that the operator ignores.
    pub(crate) skipped_upgrade: Option<Height>,
    pub(crate) pool: PoolHandle,
    pub(crate) committer: Committer,
    pub(crate) snapshots: SnapshotDir,
}

impl AbciThread {
    /// Responds to `first`, and then to further requests until the node stops.
    pub(crate) async fn run(
        mut self,
        (mut first, mut requests): (Option<PendingRequest>, mpsc::Receiver<PendingRequest>),
        mut stop: watch::Receiver<bool>,
    ) -> Result<(), Halt> {
        loop {
            check_upgrade(&self.app.ledger().rules().config, self.skipped_upgrade)?;
            let next = async {
                match first.take() {
                    None => requests.recv().await,
                    first => first,
                }
            };
            let pending = tokio::select! {
                // Also completes if the sender is dropped.
                _ = stop.wait_for(|stop| *stop) => None,
                pending = next => pending,
            };
            let Some(PendingRequest { request, reply }) = pending else {
                return Ok(());
            };
            // A receiver is gone if its connection has closed.
            if let Request::CheckTx(request) = request {
                let pool = self.pool.clone();
                tokio::spawn(async move {
                    let _ = reply.send(Response::CheckTx(
                        check_transaction(&pool, &request.tx).await,
                    ));
                });
            } else {
                let _ = reply.send(self.respond(request).await?);
            }
        }
    }

    async fn respond(&mut self, request: Request) -> Result<Response, Halt> {
        Ok(match request {
            Request::Info(_) => Response::Info(self.app.info()),
            Request::InitChain(request) => {
                check_init_chain(&self.genesis, &request)?;
                Response::InitChain(self.app.init_chain())
            }
            Request::Query(request) => Response::Query(self.app.query(&request)?),
            Request::PrepareProposal(request) => {
                let base_fee = self.committer.feed.head().chain.base_fee;
                let candidates = self.pool.candidates(base_fee).await;
                Response::PrepareProposal(self.app.prepare_proposal(&request, candidates)?)
            }
            Request::ProcessProposal(request) => {
                let verified = self.verified_ids(&request.txs).await;
                Response::ProcessProposal(
                    self.app
                        .process_proposal(&request, &|id| verified.contains(id))?,
                )
            }
            Request::FinalizeBlock(request) => {
                let verified = self.verified_ids(&request.txs).await;
                Response::FinalizeBlock(
                    self.app
                        .finalize_block(&request, &|id| verified.contains(id))?,
                )
            }
            Request::Commit(_) => {
                self.commit().await?;
                Response::Commit(proto::ResponseCommit::default())
            }
            Request::ListSnapshots(_) => Response::ListSnapshots(proto::ResponseListSnapshots {
                snapshots: pyralog_abci::snapshot::list(&self.snapshots),
            }),
            Request::LoadSnapshotChunk(request) => {
                // An empty chunk tells the peer that the snapshot is gone.
                let chunk = self
                    .snapshots
                    .read_chunk(Height::new(request.height), request.chunk)
                    .unwrap_or_default();
                Response::LoadSnapshotChunk(proto::ResponseLoadSnapshotChunk {
                    chunk: chunk.into(),
                })
            }
            Request::OfferSnapshot(_) => {
                let store = self.committer.store.dir().display();
                tracing::error!(%store, "state sync needs a node without a store; stop the node, and delete its store");
                Response::OfferSnapshot(proto::ResponseOfferSnapshot {
                    result: OfferResult::Abort.into(),
                })
            }
            Request::ExtendVote(_) => Response::ExtendVote(proto::ResponseExtendVote::default()),
            Request::VerifyVoteExtension(request) => {
                let status = if request.vote_extension.is_empty() {
                    VerifyStatus::Accept
                } else {
                    VerifyStatus::Reject
                };
                Response::VerifyVoteExtension(proto::ResponseVerifyVoteExtension {
                    status: status.into(),
                })
            }
            Request::ApplySnapshotChunk(_)
            | Request::CheckTx(_)
            | Request::Echo(_)
            | Request::Flush(_) => Response::Exception(proto::ResponseException {
                error: "unexpected request".to_owned(),
            }),
        })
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
        update_metrics(&self.committer.metrics, &batch, &rules.validators.last);
        self.pool
            .update(mempool_update(&batch, chain_state(&batch).base_fee, &rules))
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
