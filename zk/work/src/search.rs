//! Search for a solution, with many attempts in parallel SIMD lanes.
//!
//! A step is a fixed number of attempts. A search keeps its position, so that the caller
//! can stop, report progress, or split the nonces among threads.

use pyralog_primitives::kernel::{RawHash, RawPair, hash_pairs};
use pyralog_primitives::{Domain, Hash, WorkNonce};

use crate::puzzle::{Puzzle, hash_input, put_nonce};

/// Attempts per step. Too low: the call costs as much as the hashing. Too high: the
/// attempts no longer fit the L1 cache.
const STEP_ATTEMPTS: usize = 256;

/// Number of steps, each of 256 attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepCount(u32);

impl StepCount {
    /// Creates a number of steps.
    pub const fn new(raw: u32) -> Self {
        Self(raw)
    }
}

/// Progress of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// First solution at or after the start of the search.
    Found(WorkNonce),
    /// No solution yet; call [`Search::run`] again.
    Running,
    /// All nonces up to the last one were tried.
    Exhausted,
}

/// Search with its current position.
pub struct Search {
    puzzle: Puzzle,
    /// First nonce of the next step.
    next: Option<u64>,
    blocks: Vec<RawPair>,
    hashes: Vec<RawHash>,
}

impl Search {
    /// Starts a search at the nonce `from`.
    pub fn new(puzzle: Puzzle, from: WorkNonce) -> Self {
        Self {
            puzzle,
            next: Some(from.get()),
            blocks: vec![hash_input(puzzle.seed, from); STEP_ATTEMPTS],
            hashes: vec![RawHash::default(); STEP_ATTEMPTS],
        }
    }

    /// Runs at most this many steps.
    pub fn run(&mut self, steps: StepCount) -> Progress {
        for _ in 0..steps.0 {
            let Some(first) = self.next else {
                return Progress::Exhausted;
            };
            if let Some(nonce) = self.step(first) {
                return Progress::Found(nonce);
            }
        }
        Progress::Running
    }

    /// Tries the nonces of one step from `first` on, and advances the position.
    fn step(&mut self, first: u64) -> Option<WorkNonce> {
        let nonces = (0..STEP_ATTEMPTS as u64).map_while(|index| first.checked_add(index));
        let mut count = 0;
        for (block, nonce) in self.blocks.iter_mut().zip(nonces) {
            put_nonce(block, WorkNonce::new(nonce));
            count += 1;
        }
        let (blocks, hashes) = (&self.blocks[..count], &mut self.hashes[..count]);
        hash_pairs(Domain::WorkPuzzle, blocks, hashes);
        self.next = first.checked_add(count as u64);
        let index = first_below(hashes, &self.puzzle)? as u64;
        // The next run continues after the solution.
        self.next = (first + index).checked_add(1);
        Some(WorkNonce::new(first + index))
    }
}

/// Returns the index of the first hash that meets the target.
fn first_below(hashes: &[RawHash], puzzle: &Puzzle) -> Option<usize> {
    // The first eight bytes reject nearly all hashes without a full comparison.
    let last_head = high_u64(&puzzle.target.to_bytes());
    hashes
        .iter()
        .position(|hash| high_u64(hash) <= last_head && puzzle.target.accepts(&Hash::new(*hash)))
}

pub(crate) fn high_u64(number: &RawHash) -> u64 {
    let head = number.first_chunk();
    u64::from_be_bytes(*head.expect("a hash has more than eight bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::puzzle::Seed;
    use crate::target::Target;

    fn puzzle(bits: u32) -> Puzzle {
        let target = Target::from_zero_bits(bits).unwrap();
        Puzzle::new(Seed::new(Hash::new([7; 32])), target)
    }

    #[test]
    fn search_matches_sequential_attempts() {
        let puzzle = puzzle(9);
        let mut one_by_one = (0..).filter(|nonce| puzzle.check(WorkNonce::new(*nonce)).is_ok());
        let mut search = Search::new(puzzle, WorkNonce::new(0));
        for _ in 0..20 {
            let found = loop {
                match search.run(StepCount::new(1)) {
                    Progress::Running => {}
                    Progress::Found(nonce) => break nonce.get(),
                    Progress::Exhausted => panic!("not after so few"),
                }
            };
            assert_eq!(Some(found), one_by_one.next());
        }
    }

    #[test]
    fn search_stops_at_the_last_nonce() {
        let mut search = Search::new(puzzle(200), WorkNonce::new(u64::MAX - 300));
        assert_eq!(search.run(StepCount::new(1)), Progress::Running);
        assert_eq!(search.run(StepCount::new(2)), Progress::Exhausted);
        let easy = Puzzle::new(Seed::new(Hash::ZERO), Target::EASIEST);
        let mut search = Search::new(easy, WorkNonce::new(u64::MAX));
        let last = Progress::Found(WorkNonce::new(u64::MAX));
        assert_eq!(search.run(StepCount::new(1)), last);
        assert_eq!(search.run(StepCount::new(1)), Progress::Exhausted);
    }

    #[test]
    fn zero_steps_do_nothing() {
        let mut search = Search::new(puzzle(0), WorkNonce::new(5));
        assert_eq!(search.run(StepCount::new(0)), Progress::Running);
        let first = Progress::Found(WorkNonce::new(5));
        assert_eq!(search.run(StepCount::new(1)), first);
    }
}
