//! Execution thread: builds blocks, validates proposed ones, and applies final ones.

use std::sync::Arc;
use std::time::Instant;

use pyralog_abci::ExternalApp;
use pyralog_chain::abci::app_transaction;
use pyralog_chain::mempool::EvictionReason;
use pyralog_chain::{Application, CheckError, FullBlock, PendingTransactions};
use pyralog_driver::{BlockTemplate, Event, Executor, FinalizedBlock, HeightContext};
use pyralog_failover::Tenure;
use pyralog_forks::Draft;
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::{Evidence, Vote};
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::{Address, BlockId, ByteCount, Height, VotingPower};
use pyralog_store::replica::DurableState;
use pyralog_telemetry::metrics::Metrics;
use tokio::sync::{mpsc, oneshot};

use super::clock::Clock;
use super::committer::{Commit, CommitRequest};
use super::feed::Feed;
use super::halt::Halt;
use super::membership::{check_upgrade, log_rules};
use super::proposal_delay::BuildRequest;
use super::replication::LedgerLink;
use crate::pool::{MempoolUpdate, PoolHandle};

/// Maximum size of the transactions that an ABCI application may reject for one block, in blocks. Too low: rejected
/// transactions, which pay no fee, keep its valid ones unchecked. Too high: they delay the proposal.
const REJECTED_BLOCKS_MAX: u64 = 8;
/// Number of accepted transactions without room for their gas, after which a block counts as full. Too low: gas stays
/// unused. Too high: each block checks the whole mempool again.
const GAS_WAITING_COUNT_MAX: usize = 256;

/// Work for the ledger, processed in order.
#[derive(Debug)]
pub(crate) enum ExecutionTask {
    Build(BuildRequest),
    Check(FullBlock),
    AddLateVotes(Vec<Vote>),
    /// Moves the mempool to the last of these blocks.
    FollowHead(Vec<Arc<Block>>),
    BuildUnsealed {
        draft: Draft,
        evidence: Vec<Evidence>,
    },
    CheckBranch {
        ancestors: Vec<Arc<Block>>,
        body: FullBlock,
    },
    Finalize {
        body: FullBlock,
        certificate: Certificate,
    },
    /// Ends a tenure. The ledger then follows the blocks of other members.
    Suspend,
    /// Begins a tenure, and returns the input of its first height, unless it has ended.
    Resume(Tenure, oneshot::Sender<HeightContext>),
}

/// The ledger, on a separate thread so that voting continues during execution.
pub(crate) struct Execution {
    pub(crate) executor: Executor<DurableState>,
    /// ABCI application beside the ledger; `None` if the network has none.
    pub(crate) app: Option<ExternalApp>,
    /// Address that proposes the blocks built here; `None` for full nodes, which build
    /// none.
    pub(crate) proposer: Option<Address>,
    /// Account that receives the rewards of the blocks mined here.
    pub(crate) miner: Option<Address>,
    /// Height of an upgrade that the operator ignores.
    pub(crate) skipped_upgrade: Option<Height>,
    pub(crate) pool: PoolHandle,
    /// Blocks above the last final one that the mempool has applied, lowest first.
    pub(crate) followed: Vec<BlockId>,
    /// Feed of durable blocks, which the ledger reads from the store.
    pub(crate) feed: Arc<Feed>,
    pub(crate) metrics: Arc<Metrics>,
    /// Event queue of the driver.
    pub(crate) events: mpsc::Sender<Event>,
    pub(crate) commits: mpsc::Sender<Commit>,
    /// `None` outside of a cluster.
    pub(super) link: Option<LedgerLink>,
}

impl Execution {
    /// Processes work until the channel closes.
    pub(crate) async fn run(mut self, mut work: mpsc::Receiver<ExecutionTask>) -> Result<(), Halt> {
        let Some(LedgerLink { is_stale, tip }) = &self.link else {
            while let Some(task) = work.recv().await {
                self.execute(task).await?;
            }
            return Ok(());
        };
        let (is_stale, mut tip) = (Arc::clone(is_stale), tip.clone());
        loop {
            let task = tokio::select! {
                task = work.recv() => match task {
                    Some(task) => Some(task),
                    None => return Ok(()),
                },
                Ok(()) = tip.changed() => None,
            };
            if let Some(ExecutionTask::Resume(tenure, reply)) = task {
                if self.replicate_barrier(tenure).await {
                    let mut is_stale = is_stale.lock().await;
                    self.executor.reset(tip.borrow().clone());
                    *is_stale = false;
                    // The receiver is gone once the driver has stopped.
                    let _ = reply.send(self.executor.next_height_context());
                }
                continue;
            }
            let mut is_stale = is_stale.lock().await;
            if let Some(ExecutionTask::Suspend) = task {
                *is_stale = true;
                self.followed.clear();
                self.pool.follow_head(0, Vec::new()).await;
            }
            match task {
                // Also frees the state tree of an old block.
                _ if *is_stale => self.executor.reset(tip.borrow().clone()),
                Some(task) => self.execute(task).await?,
                None => {}
            }
        }
    }

    /// Waits until this member has all blocks of earlier tenures. Returns `false` if this one ends first.
    async fn replicate_barrier(&self, tenure: Tenure) -> bool {
        let (reply, is_applied) = oneshot::channel();
        self.commits
            .send(Commit::Barrier(tenure, reply))
            .await
            .is_ok()
            && is_applied.await == Ok(true)
    }

    async fn execute(&mut self, task: ExecutionTask) -> Result<(), Halt> {
        self.executor.commit(self.feed.head().height);
        let event = match task {
            ExecutionTask::Build(request) => self.build(request).await?,
            ExecutionTask::AddLateVotes(votes) => {
                self.executor.add_votes(votes);
                return Ok(());
            }
            ExecutionTask::FollowHead(branch) => {
                self.follow_head(&branch).await?;
                if self.link.is_some() {
                    // If the replicator has stopped, it has reported the error.
                    let _ = self.commits.send(Commit::Branch(branch)).await;
                }
                return Ok(());
            }
            ExecutionTask::Check(body) => self.check(&body).await?,
            ExecutionTask::BuildUnsealed { draft, evidence } => {
                self.build_unsealed(&draft, evidence).await?
            }
            ExecutionTask::CheckBranch { ancestors, body } => {
                self.check_branch(&ancestors, &body)?
            }
            ExecutionTask::Finalize { body, certificate } => {
                return self.finalize(&body, certificate).await;
            }
            ExecutionTask::Suspend | ExecutionTask::Resume(..) => return Ok(()),
        };
        // The receiver is gone once the driver has stopped.
        let _ = self.events.send(event).await;
        Ok(())
    }

    async fn build(&mut self, request: BuildRequest) -> Result<Event, Halt> {
        let BuildRequest { evidence, is_empty } = request;
        let start = Instant::now();
        let mut candidates = if is_empty {
            PendingTransactions::default()
        } else {
            self.candidates().await?
        };
        let has_candidates = !candidates.is_empty();
        let template = BlockTemplate {
            time: Clock::now(),
            proposer: self
                .proposer
                .expect("an engine without a key asks for no block"),
            evidence,
        };
        let proposal = if self.app.is_some() {
            let kept = self.select_with_app(&template, candidates).await?;
            self.executor.build(template, &mut kept.into_iter())
        } else {
            self.executor.build(template, &mut candidates)
        };
        let proposal = proposal.map_err(Halt::Build)?;
        self.metrics.chain.observe_execution(start.elapsed());
        if has_candidates && proposal.block.transactions.is_empty() {
            self.pool.report_none_fits().await;
        }
        if let Some((id, reason)) = proposal.skipped.first() {
            let count = proposal.skipped.len();
            tracing::debug!(count, first = %id, %reason, "transactions did not fit the block");
        }
        Ok(Event::Built(proposal.block))
    }

    /// Returns the candidates that both the ledger and the ABCI application accept. Refills the block after the
    /// application has dropped some, because those pay nothing.
    async fn select_with_app(
        &mut self,
        template: &BlockTemplate,
        mut candidates: PendingTransactions,
    ) -> Result<Vec<Transaction>, Halt> {
        let mut attempts_left = REJECTED_BLOCKS_MAX;
        loop {
            let accepted = self.select_checked(candidates).await?;
            let Some(app) = &mut self.app else {
                return Ok(accepted);
            };
            let (kept, dropped) = app
                .prepare_proposal(
                    self.executor.ledger(),
                    template.time,
                    template.proposer,
                    accepted,
                )
                .await?;
            attempts_left -= 1;
            let is_done = dropped.is_empty() || attempts_left == 0;
            self.pool
                .evict(
                    dropped
                        .into_iter()
                        .map(|id| (id, EvictionReason::NotProposed))
                        .collect(),
                )
                .await;
            if is_done {
                return Ok(kept);
            }
            candidates = self.candidates().await?;
        }
    }

    /// Moves the mempool to the head. Otherwise transactions that are valid only at the last final block would fill it
    /// without ever paying.
    async fn follow_head(&mut self, blocks: &[Arc<Block>]) -> Result<(), Halt> {
        let last_final = self.executor.ledger().info().block;
        let branch = blocks
            .iter()
            .position(|block| block.header.parent == last_final)
            .map_or(&[][..], |first| &blocks[first..]);
        let ids: Vec<_> = branch.iter().map(|block| block.id()).collect();
        if ids == self.followed {
            return Ok(());
        }
        let kept_count = ids
            .iter()
            .zip(&self.followed)
            .take_while(|(new, old)| new == old)
            .count();
        let mut added = Vec::new();
        for (index, block) in branch.iter().enumerate().skip(kept_count) {
            let (effects, rules) = match self.executor.effects(&branch[..=index]) {
                Ok(results) => results,
                Err(error @ CheckError::State(_)) => return Err(Halt::Validate(error)),
                // The mempool follows with the next head.
                Err(_) => return Ok(()),
            };
            added.push(MempoolUpdate::of_head(block, effects, rules));
        }
        self.followed = ids;
        self.pool.follow_head(kept_count, added).await;
        Ok(())
    }

    /// Builds a block on a branch that is not final.
    async fn build_unsealed(
        &mut self,
        draft: &Draft,
        evidence: Vec<Evidence>,
    ) -> Result<Event, Halt> {
        self.follow_head(&draft.branch).await?;
        let base_fee = self.executor.base_fee_of(draft).map_err(Halt::Build)?;
        let mut transactions = self.pool.candidates(base_fee).await;
        let proposer = if draft.seal.is_work() {
            self.miner
        } else {
            self.proposer
        };
        let proposer = proposer.expect("the engine asks only for blocks that the node can seal");
        let proposal = self
            .executor
            .build_unsealed(draft, proposer, evidence, &mut transactions);
        Ok(Event::BuiltUnsealed(proposal.map_err(Halt::Build)?))
    }

    fn check_branch(&mut self, ancestors: &[Arc<Block>], body: &FullBlock) -> Result<Event, Halt> {
        let (block, height) = (body.block.id(), body.block.header.height);
        let start = Instant::now();
        let checked = self
            .executor
            .validate_branch(ancestors, body)
            .map_err(Halt::Validate)?;
        self.metrics.chain.observe_execution(start.elapsed());
        let is_valid = match checked {
            Ok(()) => Some(true),
            Err(reason) => {
                tracing::warn!(%height, %block, %reason, "block refused");
                matches!(reason, CheckError::Invalid(_)).then_some(false)
            }
        };
        Ok(Event::BranchChecked { block, is_valid })
    }

    async fn candidates(&mut self) -> Result<PendingTransactions, Halt> {
        let base_fee = self.executor.base_fee().map_err(Halt::Build)?;
        Ok(self.pool.candidates(base_fee).await)
    }

    /// Returns one block of candidates that pass `CheckTx`, and evicts those that fail it. Only included ones take gas.
    async fn select_checked(
        &mut self,
        mut candidates: PendingTransactions,
    ) -> Result<Vec<Transaction>, Halt> {
        let app = self.app.as_mut().expect("the callers have an application");
        let ledger = self.executor.ledger();
        let mut selector = ledger
            .selector()
            .map_err(|error| Halt::Read(error.to_string()))?;
        let mut rejected_bytes_left =
            REJECTED_BLOCKS_MAX * ledger.parameters().block_bytes_max.get();
        let (mut gas_left, mut evicted) = (app.block_gas_max(), Vec::new());
        let mut waiting_count = 0;
        while let Some(candidate) = selector.next_candidate(&mut candidates) {
            let checked = match app_transaction(&candidate.body) {
                None => Ok(0),
                Some(_) if rejected_bytes_left == 0 || waiting_count == GAS_WAITING_COUNT_MAX => {
                    continue;
                }
                Some(_) => app.check_transaction(&candidate).await?,
            };
            match checked {
                Ok(gas) if gas > gas_left => waiting_count += 1,
                Ok(gas) => {
                    if selector
                        .include(candidate)
                        .map_err(|error| Halt::Read(error.to_string()))?
                    {
                        gas_left -= gas;
                    }
                }
                Err(reason) => {
                    rejected_bytes_left =
                        rejected_bytes_left.saturating_sub(candidate.encode().len() as u64);
                    evicted.push((candidate.id(), reason));
                }
            }
        }
        let selected = selector.finish();
        self.pool.evict(evicted).await;
        Ok(selected)
    }

    async fn check(&mut self, body: &FullBlock) -> Result<Event, Halt> {
        let block = body.block.id();
        let start = Instant::now();
        let checked = self.executor.validate(body).map_err(Halt::Validate)?;
        self.metrics.chain.observe_execution(start.elapsed());
        if let Err(reason) = &checked {
            let height = body.block.header.height;
            tracing::warn!(%height, %block, %reason, "invalid block proposed");
        }
        let mut is_valid = checked.is_ok();
        if is_valid && let Some(app) = &mut self.app {
            is_valid = app
                .process_proposal(self.executor.ledger(), &body.block)
                .await?;
            if !is_valid {
                tracing::warn!(%block, "the ABCI application has rejected a proposed block");
            }
        }
        Ok(Event::Checked { block, is_valid })
    }

    async fn finalize(&mut self, body: &FullBlock, certificate: Certificate) -> Result<(), Halt> {
        let rules_before = self.executor.ledger().rules().clone();
        // An invalid block halts the node below, before the application sees it.
        if let Some(app) = &mut self.app
            && self
                .executor
                .validate(body)
                .map_err(Halt::Validate)?
                .is_ok()
        {
            let results = app
                .finalize_block(self.executor.ledger(), &body.block)
                .await?;
            self.executor
                .add_app_results(&body.block, results)
                .map_err(Halt::Finalize)?;
        }
        let finalized = self.executor.finalize(body, certificate);
        let FinalizedBlock {
            batch,
            provable,
            rules,
            next,
        } = finalized.map_err(Halt::Finalize)?;
        log_rules(Some(&rules_before), &rules, self.proposer);
        update_metrics(&self.metrics, &batch, &rules.validators.last, self.proposer);
        let height = batch.block.header.height;
        // Update the mempool before the next block is built from it.
        self.pool
            .update(MempoolUpdate::of_final(&batch, &rules))
            .await;
        if self.followed.first() == Some(&batch.certificate.block_id()) {
            self.followed.remove(0);
        } else {
            self.followed.clear();
        }
        let has_pending = self.pool.has_pending();
        let may_continue = check_upgrade(&rules.config, self.skipped_upgrade);
        if may_continue.is_ok() {
            // The driver must learn that the block is final before it learns that it is
            // durable.
            let _ = self
                .events
                .send(Event::Finalized {
                    next: Box::new(next),
                    has_pending,
                })
                .await;
        }
        // If the committer has stopped, it has reported the error.
        let _ = self
            .commits
            .send(Commit::Block(
                Box::new(CommitRequest {
                    batch,
                    provable,
                    rules,
                }),
                Box::new(self.executor.tip()),
            ))
            .await;
        if self.app.is_some() {
            self.commit_app(height).await?;
        }
        may_continue
    }

    /// Commits a block in the application once it is durable in the store, and checks the pending transactions again.
    async fn commit_app(&mut self, height: Height) -> Result<(), Halt> {
        let mut heads = self.feed.subscribe();
        let is_durable = tokio::select! {
            biased;
            head = heads.wait_for(|head| head.height >= height) => head.is_ok(),
            () = self.commits.closed() => false,
        };
        // Otherwise the committer has reported an error, and the application must see no further block.
        let Some(app) = self.app.as_mut().filter(|_| is_durable) else {
            return Err(Halt::CommitterStopped);
        };
        app.commit().await?;
        let candidates = self.candidates().await?;
        self.select_checked(candidates).await.map(drop)
    }
}

/// Sets the metrics of a final block.
pub(super) fn update_metrics(
    metrics: &Metrics,
    batch: &CommitBatch,
    validators: &ValidatorSet,
    own: Option<Address>,
) {
    let vote = own
        .and_then(|address| validators.find(&address))
        .zip(batch.certificate.signers());
    metrics
        .consensus
        .observe_own_vote(vote.is_some_and(|(own, signers)| !signers.contains(own)));
    let header = &batch.block.header;
    let consensus = &metrics.consensus;
    consensus.set_height(header.height);
    consensus.add_transactions(batch.block.transactions.len());
    let bytes = batch
        .block
        .transactions
        .iter()
        .map(Transaction::encoded_bytes);
    let bytes = bytes.map(ByteCount::get).sum();
    consensus.set_block_size(ByteCount::new(bytes));
    let signed = batch
        .certificate
        .signers()
        .map(|signers| signers.power(validators));
    let missing = signed.map_or(0, |signed| validators.total_power().get() - signed.get());
    consensus.set_validators(validators.count());
    consensus.set_round(batch.certificate.round());
    consensus.set_missing_power(VotingPower::new(missing));
}
