//! Miner: searches for the nonces of blocks on threads of its own, and accepts those of external miners.
//!
//! Invariant: only a nonce that meets the target reaches the driver.

use std::collections::VecDeque;
use std::num::NonZeroU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use pyralog_primitives::block::{Block, Seal};
use pyralog_primitives::mining::MiningJob;
use pyralog_primitives::{Address, Hash, Height, WorkNonce};
use tokio::sync::{Notify, watch};

/// Number of jobs for which a nonce is accepted. Too low: an external miner that polls slowly loses its
/// blocks. Too high: each holds a block in memory.
const JOB_COUNT_MAX: usize = 8;
/// Number of hashes between two looks at the job, a few milliseconds. Too low: threads contend for the lock.
/// Too high: they work on stale blocks.
const BATCH_COUNT_MAX: u64 = 1 << 17;
/// Time that a thread sleeps without a job, and the least that it sleeps under a rate limit.
const PAUSE: Duration = Duration::from_millis(10);

/// Options of `--mine`.
#[derive(Clone, Copy, Debug)]
pub struct MinerSettings {
    /// Number of threads that search nonces.
    pub thread_count: u16,
    /// Account that receives the rewards.
    pub recipient: Address,
    /// Hashes per second of each thread; `None` for no limit.
    pub rate_max: Option<NonZeroU64>,
}

/// Block that the threads of the miner search a nonce for, and their results.
pub struct Miner {
    /// Settings of the miner.
    pub settings: MinerSettings,
    state: Mutex<State>,
    has_solution: Notify,
}

#[derive(Default)]
struct State {
    /// Recent jobs, the current one last.
    jobs: VecDeque<(MiningJob, Arc<Block>)>,
    solution: Option<Arc<Block>>,
}

impl Miner {
    /// Creates a miner without work.
    pub fn new(settings: MinerSettings) -> Self {
        Self {
            settings,
            state: Mutex::default(),
            has_solution: Notify::new(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the block to mine; `None` pauses the miner.
    pub(super) fn set_block(&self, block: Option<Arc<Block>>) {
        let jobs = &mut self.state().jobs;
        let job = block.and_then(|block| Some((block.header.mining_job()?, block)));
        let parent = job.as_ref().map(|(_, block)| block.header.parent);
        jobs.retain(|(_, block)| Some(block.header.parent) == parent);
        if jobs.len() == JOB_COUNT_MAX {
            jobs.pop_front();
        }
        jobs.extend(job);
    }

    /// Returns the current job and the height of its block.
    pub fn job(&self) -> Option<(Height, MiningJob)> {
        self.state()
            .jobs
            .back()
            .map(|(job, block)| (block.header.height, *job))
    }

    /// Seals a block if the nonce solves a recent job, and reports whether it does.
    pub fn submit(&self, seed: Hash, nonce: WorkNonce) -> bool {
        let mut state = self.state();
        let solved = state
            .jobs
            .iter()
            .find(|(job, _)| job.seed == seed && job.is_solved_by(nonce));
        let Some(mut block) = solved.map(|(_, block)| Block::clone(block)) else {
            return false;
        };
        if let Seal::Work(seal) = &mut block.header.seal {
            seal.nonce = nonce;
        }
        // A second block on the same parent would only compete with this one.
        state.jobs.clear();
        state.solution = Some(Arc::new(block));
        self.has_solution.notify_one();
        true
    }

    /// Waits for a mined block. Cancel-safe.
    pub(super) async fn next_block(&self) -> Arc<Block> {
        loop {
            if let Some(block) = self.state().solution.take() {
                return block;
            }
            self.has_solution.notified().await;
        }
    }

    /// Searches for nonces until the node stops. Each thread has its own range of nonces.
    pub(super) fn run_thread(&self, index: u16, stop: &watch::Receiver<bool>) {
        const PAUSES_PER_SECOND: u64 = 100;
        let rate_max = self.settings.rate_max.map(NonZeroU64::get);
        let batch = rate_max.map_or(BATCH_COUNT_MAX, |rate| {
            (rate / PAUSES_PER_SECOND).clamp(1, BATCH_COUNT_MAX)
        });
        let first = u64::from(index) << 48;
        let mut offset = 0;
        while !*stop.borrow() && stop.has_changed().is_ok() {
            let Some((_, job)) = self.job() else {
                std::thread::sleep(PAUSE);
                continue;
            };
            let start = Instant::now();
            offset = (offset + batch) % (1 << 47);
            if let Some(nonce) = job.search(first + offset..first + offset + batch) {
                self.submit(job.seed, nonce);
            }
            if let Some(rate) = rate_max {
                let budget = Duration::from_nanos(batch * 1_000_000_000 / rate);
                std::thread::sleep(budget.saturating_sub(start.elapsed()));
            }
        }
    }
}
