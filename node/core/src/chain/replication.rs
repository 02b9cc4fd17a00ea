//! Replication of the chain in a cluster. It takes the place of the commit thread.
//!
//! ```text
//! execution ─▶ Replicator ─▶ Raft group chain ─▶ MemberChain of each member ─▶ store, feed
//! ```
//!
//! Only the active member verifies and executes a block. The others get it with its receipts and changes, update their
//! state trees, and compare the roots.
//!
//! Invariant: the ledger does no work while the store has a block that it has not finalized. It would read a state that is
//! newer than its own.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use borsh::{BorshDeserialize, BorshSerialize};
use bytes::Bytes;
use futures::executor::block_on;
use pyralog_driver::{DurableTip, Event};
use pyralog_failover::{ChainCopy, NetworkGroups, Tenure};
use pyralog_primitives::block::Block;
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::{Address, BlockId, Height};
use pyralog_store::Store;
use pyralog_store::replica::batch::{read_batch, write_batch};
use tokio::sync::{mpsc, watch};
use tokio::task::unconstrained;

use super::committer::{Commit, CommitRequest, Committer};
use super::execution::update_metrics;
use super::halt::Halt;
use super::membership::{check_upgrade, log_rules};
use crate::pool::{MempoolUpdate, PoolHandle};
use crate::sync_status::SyncStatus;

/// Start of a command of the group `chain`.
#[derive(BorshSerialize, BorshDeserialize)]
enum ChainCommand {
    /// First command of a tenure. Once it is applied, so are all blocks of earlier ones.
    Barrier,
    /// Final block, whose batch follows. `target` is the height of the network.
    Block { height: Height, target: Height },
    /// Best branch above the final blocks, with the blocks that the previous one of the tenure lacks.
    Branch { ids: Vec<BlockId>, new: Vec<Block> },
}

impl ChainCommand {
    fn encode(&self) -> Vec<u8> {
        borsh::to_vec(self).expect("writing to memory cannot fail")
    }
}

/// Command that this member is replicating, and its block.
type OwnBlock = Arc<Mutex<Option<(Bytes, Box<CommitRequest>, Box<DurableTip>)>>>;

/// Connection of the ledger to the chain of its member.
pub(super) struct LedgerLink {
    /// Set unless the ledger has finalized all durable blocks itself. The ledger holds the lock while it works.
    pub(super) is_stale: Arc<tokio::sync::Mutex<bool>>,
    pub(super) tip: watch::Receiver<DurableTip>,
}

/// Everything that commits a block on a member.
pub(super) struct ChainParts {
    pub(super) committer: Committer,
    pub(super) pool: PoolHandle,
    pub(super) syncing: Arc<SyncStatus>,
    pub(super) validator: Option<Address>,
    pub(super) skipped_upgrade: Option<Height>,
}

/// Proposes the results of the ledger to the group `chain`.
pub(super) struct Replicator {
    groups: NetworkGroups,
    own: OwnBlock,
    syncing: Arc<SyncStatus>,
    halts: mpsc::Receiver<Halt>,
}

impl Replicator {
    /// Attaches a chain with this last block to its group.
    pub(super) fn attach(
        groups: NetworkGroups,
        parts: ChainParts,
        tip: DurableTip,
    ) -> Result<(Self, LedgerLink), Halt> {
        parts.committer.finish_pruning()?;
        let (halt, halts) = mpsc::channel(1);
        let syncing = Arc::clone(&parts.syncing);
        let chain = MemberChain {
            parts,
            tip: watch::Sender::new(tip),
            is_stale: Arc::new(true.into()),
            own: Arc::default(),
            branch: BTreeMap::new(),
            halt,
        };
        let link = LedgerLink {
            is_stale: Arc::clone(&chain.is_stale),
            tip: chain.tip.subscribe(),
        };
        let own = Arc::clone(&chain.own);
        groups.machine().attach(Box::new(chain));
        Ok((
            Self {
                groups,
                own,
                syncing,
                halts,
            },
            link,
        ))
    }

    /// Replicates blocks until the channel closes, and reports each to the driver.
    pub(super) async fn run(
        mut self,
        mut commits: mpsc::Receiver<Commit>,
        events: mpsc::Sender<Event>,
    ) -> Result<(), Halt> {
        let (mut tenure, mut branch) = (None, Vec::new());
        loop {
            let commit = tokio::select! {
                biased;
                Some(halt) = self.halts.recv() => return Err(halt),
                commit = commits.recv() => commit,
            };
            match commit {
                None => return Ok(()),
                Some(Commit::Barrier(new, reply)) => {
                    (tenure, branch) = (Some(new), Vec::new());
                    let _ = reply.send(
                        self.replicate(tenure, ChainCommand::Barrier.encode().into())
                            .await,
                    );
                }
                Some(Commit::Branch(blocks)) => {
                    let ids: Vec<_> = blocks.iter().map(|block| block.id()).collect();
                    let new = blocks
                        .iter()
                        .zip(&ids)
                        .filter(|(_, id)| !branch.contains(*id))
                        .map(|(block, _)| Block::clone(block))
                        .collect();
                    branch.clone_from(&ids);
                    self.replicate(tenure, ChainCommand::Branch { ids, new }.encode().into())
                        .await;
                }
                Some(Commit::Block(block, tip)) => {
                    let height = tip.tip.height;
                    let mut command = ChainCommand::Block {
                        height,
                        target: self.syncing.target(),
                    }
                    .encode();
                    write_batch(&block.batch, &mut command).expect("writing to memory cannot fail");
                    let command = Bytes::from(command);
                    *self.own.lock().unwrap_or_else(PoisonError::into_inner) =
                        Some((command.clone(), block, tip));
                    if self.replicate(tenure, command).await {
                        // The receiver is gone once the driver has stopped.
                        let _ = events.send(Event::Durable(height)).await;
                    }
                    self.own
                        .lock()
                        .unwrap_or_else(PoisonError::into_inner)
                        .take();
                }
            }
        }
    }

    async fn replicate(&self, tenure: Option<Tenure>, command: Bytes) -> bool {
        self.groups
            .replicate(tenure.expect("a barrier comes first"), command)
            .await
    }
}

impl Drop for Replicator {
    fn drop(&mut self) {
        self.groups.machine().freeze();
    }
}

/// Chain of a member, as the group `chain` changes it.
struct MemberChain {
    parts: ChainParts,
    tip: watch::Sender<DurableTip>,
    is_stale: Arc<tokio::sync::Mutex<bool>>,
    own: OwnBlock,
    /// Known blocks of the best branch.
    branch: BTreeMap<BlockId, Arc<Block>>,
    halt: mpsc::Sender<Halt>,
}

impl ChainCopy for MemberChain {
    fn apply(&mut self, command: &Bytes) -> bool {
        // Only the first error counts.
        self.apply_command(command)
            .map_err(|halt| drop(self.halt.try_send(halt)))
            .is_ok()
    }

    fn checkpoint(&self, dir: &Path) -> io::Result<()> {
        self.parts
            .committer
            .store
            .checkpoint(dir)
            .map_err(io::Error::other)
    }
}

impl MemberChain {
    fn apply_command(&mut self, command: &Bytes) -> Result<(), Halt> {
        let own = self
            .own
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take_if(|(own, ..)| own == command);
        if let Some((_, block, tip)) = own {
            return self.commit(*block, *tip);
        }
        let (mut rest, head) = (&command[..], self.tip.borrow().tip.height);
        let unreadable = |_| Halt::ForeignBlock { head };
        match ChainCommand::deserialize(&mut rest).map_err(unreadable)? {
            ChainCommand::Block { height, target } if height > head => {
                self.apply_foreign(read_batch(&mut rest).map_err(unreadable)?, target)?;
            }
            // The log repeats commands after a restart.
            ChainCommand::Block { .. } | ChainCommand::Barrier => {}
            ChainCommand::Branch { ids, new } => {
                self.branch.retain(|id, _| ids.contains(id));
                self.branch
                    .extend(new.into_iter().map(|block| (block.id(), Arc::new(block))));
                let known = ids.iter().filter_map(|id| self.branch.get(id)).cloned();
                self.parts.committer.feed.publish_branch(known.collect());
            }
        }
        Ok(())
    }

    /// Commits a block that the ledger of this member has not finalized in its current tenure.
    fn apply_foreign(&mut self, batch: CommitBatch, target: Height) -> Result<(), Halt> {
        let is_stale = Arc::clone(&self.is_stale);
        let mut is_stale = block_on(unconstrained(is_stale.lock()));
        *is_stale = true;
        let (before, parts) = (self.tip.borrow().tip.clone(), &self.parts);
        let (tip, provable) = before.apply(&batch).ok_or(Halt::ForeignBlock {
            head: before.height,
        })?;
        let (rules, metrics) = (tip.rules.clone(), &parts.committer.metrics);
        log_rules(Some(&before.rules), &rules, parts.validator);
        update_metrics(metrics, &batch, &rules.validators.last, parts.validator);
        block_on(unconstrained(
            parts.pool.update(MempoolUpdate::of_final(&batch, &rules)),
        ));
        let next = tip.height.next().unwrap_or(tip.height);
        if parts
            .syncing
            .update(next, target.max(tip.height), target > next)
        {
            metrics.blocksync.set_syncing(target > next);
        }
        let may_continue = check_upgrade(&rules.config, parts.skipped_upgrade);
        let tip = DurableTip {
            tip,
            provable: Some(provable.clone()),
            block: Some((Arc::clone(&batch.block), batch.certificate.clone())),
        };
        self.commit(
            CommitRequest {
                batch,
                provable: Some(provable),
                rules,
            },
            tip,
        )?;
        may_continue
    }

    fn commit(&mut self, block: CommitRequest, tip: DurableTip) -> Result<(), Halt> {
        let height = tip.tip.height;
        self.parts.committer.commit(block)?;
        self.tip.send_replace(tip);
        self.parts.committer.prune(height)
    }
}

/// Store of a member that is recovered. It takes the rest of the blocks in its log; its next start checks their root.
pub struct RecoveredChain {
    /// The store.
    pub store: Store,
}

impl ChainCopy for RecoveredChain {
    fn apply(&mut self, command: &Bytes) -> bool {
        let (mut rest, head) = (&command[..], self.store.head().map(|head| head.height));
        match ChainCommand::deserialize(&mut rest) {
            Ok(ChainCommand::Block { height, .. }) if Some(height) > head => {
                read_batch(&mut rest).is_ok_and(|batch| self.store.commit(&batch).is_ok())
            }
            other => other.is_ok(),
        }
    }

    fn checkpoint(&self, dir: &Path) -> io::Result<()> {
        self.store.checkpoint(dir).map_err(io::Error::other)
    }
}
