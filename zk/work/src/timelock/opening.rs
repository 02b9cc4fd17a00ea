//! Opening of time-locks: repeated squaring in steps.

use crate::timelock::cipher::decrypt;
use crate::timelock::error::OpenError;
use crate::timelock::lock::{Squarings, TimeLock};
use crate::timelock::modulus::Residue;

/// Progress of an opening.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The opening needs more squarings.
    Running {
        /// Remaining squarings.
        left: Squarings,
    },
    /// The lock is open; contains the payload.
    Open(Vec<u8>),
}

/// Time-lock that is being opened. It keeps its progress between calls.
pub struct Opening {
    lock: TimeLock,
    current: Residue,
    remaining: u64,
}

impl Opening {
    /// Starts to open a lock; performs no squarings yet.
    pub fn new(lock: TimeLock) -> Self {
        let reached = lock
            .modulus
            .to_residue(lock.base)
            .expect("a lock is made or decoded with a base that fits");
        Self {
            remaining: lock.squarings.get(),
            lock,
            current: reached,
        }
    }

    /// Performs at most this many squarings; the last one opens the lock.
    pub fn run(&mut self, squarings: Squarings) -> Result<Progress, OpenError> {
        let mut steps = squarings.get().min(self.remaining);
        self.remaining -= steps;
        while steps > 0 {
            // The library takes a 32-bit count.
            let some = u32::try_from(steps).unwrap_or(u32::MAX);
            self.current = self.current.square_repeat_vartime(some);
            steps -= u64::from(some);
        }
        if self.remaining > 0 {
            let left = Squarings::new(self.remaining);
            return Ok(Progress::Running { left });
        }
        let (head, result) = (self.lock.header(), self.current.retrieve());
        decrypt(&head, &result, &self.lock.ciphertext)
            .map(Progress::Open)
            .ok_or(OpenError::NotAuthentic)
    }
}
