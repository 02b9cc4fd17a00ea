//! Random schedules of crashes, power failures, wrong clocks, backups and disk images, for
//! several workers. Each worker must issue ascending ids. As each id contains its worker,
//! no id is then issued twice.

use std::collections::BTreeMap;
use std::time::Duration;

use pyralog_obelisk::{
    ClockError, ClockReading, LEAD_MS_MAX, ScarabId, ScarabTime, ScarabWindow, SyncAction, WorkerId,
};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::{size, worker};

const SCHEDULE_COUNT: u64 = 10_000;
const STEP_COUNT: u32 = 150;
const WORKER_COUNT: u16 = 3;
const START_MS: u64 = 60_000_000_000;

/// Seeded random numbers.
struct Dice(ChaCha8Rng);

impl Dice {
    fn below(&mut self, end: u64) -> u64 {
        self.0.next_u64() % end
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }
}

/// High-water mark on a disk that may lose its last change in a power failure.
#[derive(Clone, Copy)]
struct StoredMark<T> {
    synced: T,
    written: T,
}

impl<T: Copy> StoredMark<T> {
    fn new(mark: T) -> Self {
        Self {
            synced: mark,
            written: mark,
        }
    }

    fn fail(&mut self, is_power_failure: bool, dice: &mut Dice) {
        let is_lost = is_power_failure && dice.one_in(2);
        *self = Self::new(if is_lost { self.synced } else { self.written });
    }
}

/// Worker with its disk and its clock.
struct Machine {
    id: WorkerId,
    scarab: ScarabWindow,

    scarab_mark: StoredMark<ScarabTime>,

    /// High-water mark of Scarab ids in an image of the disk.
    image: ScarabTime,
    /// Milliseconds between the real time and its clock.
    clock_offset: i64,
    /// Latest time that the clock has shown when ids were issued.
    latest_clock: ScarabTime,
}

struct World {
    seed: u64,
    dice: Dice,
    now_ms: u64,
    machines: Vec<Machine>,
    next_id: u16,
    last_ids: BTreeMap<WorkerId, ScarabId>,

    issued_count: u64,
}

impl Machine {
    fn reading(&self, now_ms: u64) -> ClockReading {
        ClockReading {
            time: ScarabTime::new(now_ms.saturating_add_signed(self.clock_offset)),
            uptime: Duration::from_millis(now_ms),
        }
    }

    /// Sets the clock to a time that is not before any earlier one.
    fn correct_clock(&mut self, now_ms: u64) {
        let earliest = self.latest_clock.max(self.scarab_mark.written);
        self.clock_offset = earliest.get().saturating_sub(now_ms).cast_signed();
    }

    /// Starts the worker with the high-water marks on its disk.
    fn start(&mut self, now_ms: u64) {
        let now = self.reading(now_ms);
        self.scarab = ScarabWindow::new(self.id, self.scarab_mark.synced, now);
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let machine = |id| {
            let clock = ClockReading {
                time: ScarabTime::new(START_MS),
                uptime: Duration::from_millis(START_MS),
            };
            let id = worker(id);
            Machine {
                id,
                scarab: ScarabWindow::new(id, ScarabTime::ZERO, clock),

                scarab_mark: StoredMark::new(ScarabTime::ZERO),

                image: ScarabTime::ZERO,
                clock_offset: 0,
                latest_clock: ScarabTime::ZERO,
            }
        };
        Self {
            seed,
            dice: Dice(ChaCha8Rng::seed_from_u64(seed)),
            now_ms: START_MS,
            machines: (0..WORKER_COUNT).map(machine).collect(),
            next_id: WORKER_COUNT,
            last_ids: BTreeMap::new(),

            issued_count: 0,
        }
    }

    fn step(&mut self) {
        let index = self.dice.below(u64::from(WORKER_COUNT)) as usize;
        let machine = &mut self.machines[index];
        match self.dice.below(32) {
            0..17 => self.issue(index),

            17..22 => self.now_ms += self.dice.below(3_000),
            22..25 => {
                let is_power_failure = self.dice.one_in(2);
                machine.scarab_mark.fail(is_power_failure, &mut self.dice);

                machine.start(self.now_ms);
            }
            25 => machine.clock_offset -= self.dice.below(20_000).cast_signed(),
            26 => machine.clock_offset += self.dice.below(20_000).cast_signed(),
            27 => {
                let years = 2 * 365 * 86_400_000;
                machine.clock_offset =
                    self.dice.below(years).cast_signed() - years.cast_signed() / 2;
            }
            28 => machine.clock_offset = 0,
            29 => machine.image = machine.scarab_mark.synced,
            30 => {
                // A backup is restored. The worker detects it, and the machine joins
                // with a new id.
                machine.id = worker(self.next_id);
                self.next_id += 1;
                machine.scarab_mark = StoredMark::new(machine.image);
                machine.start(self.now_ms);
                machine.latest_clock = ScarabTime::ZERO;
            }
            _ => {
                // An image of the whole disk is restored, which no worker can detect. It
                // repeats no id if the clock is right until the first high-water mark is
                // durable.
                machine.scarab_mark = StoredMark::new(machine.image);
                machine.correct_clock(self.now_ms);
                machine.start(self.now_ms);
                machine.scarab.accept_clock();
                let mark = loop {
                    match machine
                        .scarab
                        .next_sync_action(machine.reading(self.now_ms))
                    {
                        Ok(SyncAction::Wait(milliseconds)) => self.now_ms += milliseconds,
                        Ok(SyncAction::RaiseMark(mark)) => break mark,
                        other => panic!("{other:?}, seed {}", self.seed),
                    }
                };
                machine.scarab_mark = StoredMark::new(mark);
                machine.scarab.on_durable(mark);
            }
        }
    }

    fn issue(&mut self, index: usize) {
        let machine = &mut self.machines[index];
        let count = match self.dice.below(100) {
            0 => 1 + self.dice.below(65_536),
            _ => 1 + self.dice.below(3),
        };
        let now = machine.reading(self.now_ms);
        if let Some(ids) = machine.scarab.issue(now.time, size(count as u32)) {
            self.issued_count += count;
            machine.latest_clock = machine.latest_clock.max(now.time);
            let last = self.last_ids.get(&machine.id).copied();
            let mut last = last.unwrap_or(ScarabId::new(0));
            for id in ids {
                assert!(id > last, "{id} after {last}, seed {}", self.seed);
                last = id;
            }
            assert_eq!(last.worker(), machine.id);
            let lead_ms = last.time().since(now.time);
            assert!(lead_ms < LEAD_MS_MAX, "{lead_ms} ms, seed {}", self.seed);
            self.last_ids.insert(machine.id, last);
            return;
        }
        match machine.scarab.next_sync_action(now) {
            Ok(SyncAction::RaiseMark(mark)) => {
                assert!(mark > machine.scarab_mark.synced);
                machine.scarab_mark.written = mark;
                // Sometimes a power failure can happen before the sync.
                if !self.dice.one_in(4) {
                    machine.scarab_mark.synced = mark;
                    machine.scarab.on_durable(mark);
                }
            }
            Ok(SyncAction::Wait(milliseconds)) => self.now_ms += milliseconds,
            Ok(SyncAction::None) => panic!("nothing to wait for, seed {}", self.seed),
            Err(ClockError::Ahead { .. }) if self.dice.one_in(2) => machine.scarab.accept_clock(),
            Err(_) => {}
        }
    }

    /// Checks that every worker issues ids again once its clock is right.
    fn recover(&mut self) {
        for index in 0..self.machines.len() {
            let machine = &mut self.machines[index];
            machine.correct_clock(self.now_ms);
            machine.scarab_mark = StoredMark::new(machine.scarab_mark.written);
            machine.start(self.now_ms);
            machine.scarab.accept_clock();
            let id = machine.id;
            let before = self.last_ids.get(&id).copied();
            let is_issuing = (0..200).any(|_| {
                self.now_ms += 100;
                self.issue(index);
                self.last_ids.get(&id).copied() > before
            });
            assert!(is_issuing, "worker {id} is stuck, seed {}", self.seed);
        }
    }
}

#[test]
fn no_id_is_issued_twice_under_faults() {
    let mut issued_count = 0;
    for seed in 0..SCHEDULE_COUNT {
        let mut world = World::new(seed);
        for _ in 0..STEP_COUNT {
            world.step();
        }
        world.recover();
        issued_count += world.issued_count;
    }
    // Ensures that the schedules issue ids, and do not only wait for the clock.
    assert!(issued_count > 10 * SCHEDULE_COUNT, "{issued_count}");
}
