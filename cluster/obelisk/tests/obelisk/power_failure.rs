//! Simulated power failures: the worker always starts, and repeats no issued number.

use std::path::Path;

use pyralog_crashes::{Mark, Recording, Scratch, Seed};
use pyralog_obelisk::{BatchSize, ClockError, IssueError, Obelisk, ScarabId};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::clock::ManualClock;
use crate::directory::update_identity;
use crate::{open, size, wait_for};

/// Highest numbers that were issued at a [`Mark`] of the recording.
#[derive(Clone, Copy)]
struct Issued {
    id: ScarabId,

    clock_ms: u64,
}

/// Issues an id, and waits for a clock that was set back.
fn issue_id(obelisk: &Obelisk, clock: &ManualClock, size: BatchSize) -> ScarabId {
    loop {
        match wait_for(obelisk.issue_scarab_ids(size)) {
            Ok(ids) => return ids.last().unwrap(),
            Err(IssueError::Clock(ClockError::Behind { lead_ms })) => clock.advance(lead_ms),
            Err(error) => panic!("{error}"),
        }
    }
}

#[test]
fn worker_repeats_no_number_after_a_power_failure() {
    let (live, after) = (Scratch::new().unwrap(), Scratch::new().unwrap());
    let recording = Recording::start(live.path()).unwrap();
    let clock = ManualClock::new(50_000);
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut issued = Issued {
        id: ScarabId::new(0),

        clock_ms: 0,
    };
    let mut history = vec![issued];
    for _ in 0..5 {
        let obelisk = open(&live.path().join("ids"), 0, &clock).unwrap();
        for _ in 0..20 {
            clock.advance(u64::from(rng.next_u32() % 2_000));
            let count = size(1 + rng.next_u32() % 30_000);
            issued.id = issue_id(&obelisk, &clock, count);
            issued.clock_ms = clock.get();
            recording.mark(Mark::new(history.len() as u64));
            history.push(issued);
        }
    }

    let journal = recording.finish().unwrap();
    let dir = after.path().join("ids");
    for image in journal.crashes(500, Seed::new(1)) {
        after.clear().unwrap();
        image.write_to(after.path()).unwrap();
        update_identity(&dir);
        let at = image.last_mark().map_or(0, |mark| mark.get() as usize);
        let issued = history[at];

        // The clock is behind, so that only the high-water marks protect the ids.
        let clock = ManualClock::new(issued.clock_ms.saturating_sub(15_000).max(1));
        let obelisk = open(&dir, 0, &clock).unwrap_or_else(|error| panic!("{error}: {image}"));
        let id = issue_id(&obelisk, &clock, BatchSize::ONE);
        assert!(id > issued.id, "{id} after {}: {image}", issued.id);
        drop(obelisk);
        assert!(is_sparse(&dir), "{image}");
    }
}

/// Returns whether the file of the high-water mark takes no space.
fn is_sparse(dir: &Path) -> bool {
    use std::os::unix::fs::MetadataExt;
    std::fs::metadata(dir.join("scarab")).unwrap().blocks() == 0
}
