//! Journal of the recorded operations, and images of power failures between them.

use pyralog_seeds::Seed;

use crate::image::{CrashPoint, Image, crash_point_rng};
use crate::operation::{Mark, Operation};
use crate::power_failure::TailContent;
use crate::state::State;

/// Checkpoint interval. Too low: copies of the state take memory. Too high: each image
/// takes longer.
const OPERATIONS_PER_CHECKPOINT: usize = 128;

/// All operations on the watched directory, in the order in which they took effect.
#[derive(Debug)]
pub struct Journal {
    operations: Vec<Operation>,
    tails: TailContent,
    /// States at regular intervals of operations.
    checkpoints: Vec<State>,
    /// Indices of syncs, ascending.
    syncs: Vec<usize>,
    /// Indices of marks, ascending.
    marks: Vec<(usize, Mark)>,
}

impl Journal {
    /// Returns the journal, and the state after its last operation.
    pub(crate) fn new(base: State, operations: Vec<Operation>) -> (Self, State) {
        let mut journal = Self {
            checkpoints: Vec::new(),
            syncs: Vec::new(),
            marks: Vec::new(),
            operations,
            tails: TailContent::default(),
        };
        let mut state = base;
        for (at, operation) in journal.operations.iter().enumerate() {
            if at % OPERATIONS_PER_CHECKPOINT == 0 {
                journal.checkpoints.push(state.clone());
            }
            match operation {
                Operation::Mark(mark) => journal.marks.push((at, *mark)),
                operation if operation.is_sync() => journal.syncs.push(at),
                _ => {}
            }
            state.apply(&journal.operations, at);
        }
        if journal.checkpoints.is_empty() {
            journal.checkpoints.push(state.clone());
        }
        state.sync_all(&journal.operations);
        (journal, state)
    }

    /// Returns the same journal for a file system with another tail behaviour.
    #[must_use]
    pub fn with_tails(mut self, tails: TailContent) -> Self {
        self.tails = tails;
        self
    }

    /// Returns the number of operations, marks included.
    pub fn len(&self) -> usize {
        self.operations.len()
    }

    /// Reports whether no operation was recorded.
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// Returns the indices of operations that made something durable. A power failure at
    /// such an index happens just before it takes effect, one at the next index just
    /// after.
    pub fn sync_points(&self) -> &[usize] {
        &self.syncs
    }

    /// Returns an image of a power failure at operation `at`: the operations before it
    /// have completed, and `at` itself may have been in flight. `at` may be up to `len()`
    /// inclusive.
    pub fn crash(&self, at: usize, seed: Seed) -> Image {
        assert!(
            at <= self.len(),
            "the crash point {at} is past the end of the journal at {}",
            self.len()
        );
        let checkpoint = (at / OPERATIONS_PER_CHECKPOINT).min(self.checkpoints.len() - 1);
        let mut state = self.checkpoints[checkpoint].clone();
        for done in checkpoint * OPERATIONS_PER_CHECKPOINT..at {
            state.apply(&self.operations, done);
        }
        let in_flight = self.operations.get(at);
        if in_flight.is_some_and(|operation| !operation.is_sync()) {
            state.add_pending(&self.operations, at);
        }
        let marks_before = self.marks.partition_point(|(position, _)| *position < at);
        let cut = CrashPoint {
            at,
            operation_count: self.len(),
            in_flight: in_flight.map_or_else(|| "the end".to_owned(), ToString::to_string),
            seed,
            tails: self.tails,
            last_mark: marks_before.checked_sub(1).map(|last| self.marks[last].1),
        };
        Image::draw(&state, &self.operations, cut)
    }

    /// Returns `count` images over the whole journal, in the order of their crash points.
    /// Half of them are at and right after syncs and marks, where durability is promised.
    pub fn crashes(&self, count: usize, seed: Seed) -> impl Iterator<Item = Image> {
        let mut rng = crash_point_rng(seed, 0);
        let promises: Vec<usize> = self
            .syncs
            .iter()
            .copied()
            .chain(self.marks.iter().map(|(position, _)| *position))
            .collect();
        let mut cuts: Vec<(usize, Seed)> = (0..count)
            .map(|_| {
                let at = if promises.is_empty() || rng.one_in(2) {
                    rng.index(self.len() + 1)
                } else {
                    promises[rng.index(promises.len())] + rng.index(2)
                };
                (at, Seed::new(rng.next_u64()))
            })
            .collect();
        cuts.sort_unstable();
        cuts.into_iter().map(|(at, seed)| self.crash(at, seed))
    }
}
