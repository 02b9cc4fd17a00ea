//! Seeded simulation of sites, their clients and their agents.
//!
//! A run has two phases. In the first, clients write while calls fail, agents crash, the network is
//! partitioned, deltas are lost, duplicated and reordered, clocks jump, and columns change. In the second,
//! all faults end, and the sites must converge within a bounded number of rounds, each pulling from its
//! neighbours only.
//!
//! Each fourth seed also restores sites from backups. These lose writes, so only convergence is checked.
//! The other seeds must converge without Merkle anti-entropy.
//!
//! `PYRALOG_SEED` runs a single seed.

mod database;
mod oracle;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use pyralog_kit::scaled;
use pyralog_seeds::{Rng, Seed, check_seeds, replayed_seed};

use self::database::{COUNTER, Connection, Database, OLD_COLUMN, REGISTERS};
use self::oracle::Oracle;
use super::{
    Delta, Key, Operation, Progress, Repair, SiteReader as _, Values, capture, merge, pull,
};
use crate::MultisiteError;

/// Events in the phase with faults.
const STEPS: usize = 4_000;
/// Rounds within which the sites must converge after it.
const HEALED_ROUNDS_MAX: usize = 12;
/// Tasks that run at the same time.
const TASKS_MAX: usize = 6;
/// Milliseconds since 1970 at the start.
const START: u64 = 1_800_000_000_000;

type Shared = Rc<RefCell<World>>;
type Task = Pin<Box<dyn Future<Output = Result<(), MultisiteError>>>>;

/// State of a run.
struct World {
    rng: Rng,
    /// True time in milliseconds.
    time: u64,
    databases: Vec<Database>,
    /// Sites that cannot reach any other.
    isolated: BTreeSet<usize>,
    /// Deltas in flight, with their receivers.
    network: Vec<(usize, Delta)>,
    has_faults: bool,
    has_restores: bool,
    oracle: Oracle,
    /// Source of connection ids, and of keys and values that occur once.
    last_number: u64,
    commits: u64,
}

/// Event in the phase with faults.
#[derive(Clone, Copy)]
enum Event {
    Write,
    Fault,
    Migration,
    AgentCrash,
    StartTask,
    PollTask,
}

/// Events with their weights.
const EVENTS: &[(Event, usize)] = &[
    (Event::Write, 16),
    (Event::Fault, 2),
    (Event::Migration, 2),
    (Event::AgentCrash, 1),
    (Event::StartTask, 29),
    (Event::PollTask, 150),
];

/// Fault of a site.
#[derive(Clone, Copy)]
enum Fault {
    Isolate,
    Reconnect,
    Restart,
    ClockSkew,
    Backup,
    Restore,
    Nothing,
}

/// Faults with their weights.
const FAULTS: &[(Fault, usize)] = &[
    (Fault::Isolate, 1),
    (Fault::Reconnect, 2),
    (Fault::Restart, 1),
    (Fault::ClockSkew, 1),
    (Fault::Backup, 1),
    (Fault::Restore, 1),
    (Fault::Nothing, 1),
];

/// Step of an agent.
#[derive(Clone, Copy)]
enum Step {
    Capture,
    Repair,
    Pull,
}

/// Steps with their weights.
const AGENT_STEPS: &[(Step, usize)] = &[(Step::Capture, 4), (Step::Repair, 1), (Step::Pull, 7)];

impl World {
    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn new(seed: Seed) -> Self {
        let mut world = Self {
            rng: Rng::new(seed),
            time: START,
            databases: Vec::new(),
            isolated: BTreeSet::new(),
            network: Vec::new(),
            has_faults: true,
            has_restores: seed.get() % 4 == 3,
            oracle: Oracle::default(),
            last_number: 0,
            commits: 0,
        };
        // Some sites begin with the same dump.
        let dump: Vec<_> = (0..4)
            .map(|number| {
                let mut row = world.new_row(0);
                row.insert(OLD_COLUMN.to_owned(), None);
                (key("dump", number), row)
            })
            .collect();
        world.oracle.on_dump(&dump);
        for site in 0..3 + world.rng.index(3) {
            let has_dump = site == 0 || world.rng.one_in(2);
            let id = world.rng.next_u64().cast_signed();
            let rows = if has_dump { dump.as_slice() } else { &[] };
            world.databases.push(Database::new(id, world.time, rows));
            world.time += 1;
        }
        world
    }

    fn new_row(&mut self, count: i64) -> Values {
        let mut row = Values::from([(COUNTER.to_owned(), Some((count + 100).to_string()))]);
        for name in REGISTERS {
            row.insert(name.to_owned(), Some(self.next_number().to_string()));
        }
        row
    }

    /// Commits a write of a client, unless an agent has locked the row.
    fn write(&mut self, site: usize) {
        let key = match self.rng.index(8) {
            0 => key("once", self.next_number()),
            1..4 => key("shared", self.rng.below(3)),
            _ => {
                let count = self.databases[site].table.len();
                let index = self.rng.index(count.max(1));
                let found = self.databases[site].table.keys().nth(index);
                found.cloned().unwrap_or_else(|| key("shared", 0))
            }
        };
        let database = &self.databases[site];
        if database.is_locked(&key) {
            return;
        }
        let last_column = database.last_column();
        let before = database.table.get(&key).cloned();
        // An update before the import counts as a write of the whole row.
        let may_update = self.has_restores || key.values[0] != "dump" || database.has_state(&key);
        let increment = i64::try_from(self.rng.index(19)).unwrap() - 9;
        let (operation, mut row) = match before.clone() {
            None => (Operation::Insert, self.new_row(increment)),
            Some(_) if self.rng.one_in(5) => (Operation::Delete, Values::new()),
            Some(_) if !may_update => return,
            Some(row) => (Operation::Update, row),
        };
        let value = Some(self.next_number().to_string());
        match (operation, self.rng.index(5)) {
            (Operation::Insert, _) | (Operation::Update, 0) => {
                row.insert(last_column.to_owned(), value.filter(|_| increment > -5));
            }
            (Operation::Update, choice @ (1 | 2)) => {
                row.insert(REGISTERS[choice - 1].to_owned(), value);
            }
            (Operation::Update, _) => {
                let count = oracle::count(Some(&row)) + increment;
                row.insert(COUNTER.to_owned(), Some(count.to_string()));
            }
            _ => {}
        }
        let is_erasure = operation == Operation::Delete && key.values[0] == "once" && increment > 0;
        let after = (operation != Operation::Delete).then_some(&row);
        let write = self
            .oracle
            .on_write(site, &key, before.as_ref(), after, self.time);
        let database = &mut self.databases[site];
        database.apply(self.time, operation, key.clone(), row, Some(write));
        if is_erasure {
            database.erase(&key);
        }
    }

    fn inject_fault(&mut self, site: usize, backups: &mut [Database]) {
        match self.rng.weighted(FAULTS) {
            Fault::Isolate => drop(self.isolated.insert(site)),
            Fault::Reconnect => drop(self.isolated.remove(&site)),
            Fault::Restart => self.databases[site].restart(),
            Fault::ClockSkew if self.oracle.has_skew => {
                let skew_max = if self.rng.one_in(10) { 600_000 } else { 20_000 };
                let skew = self.rng.below(skew_max);
                self.databases[site].set_skew(skew);
                self.oracle.skew_max = self.oracle.skew_max.max(skew);
            }
            Fault::Backup if self.has_restores => backups[site] = self.databases[site].clone(),
            Fault::Restore if self.has_restores => self.databases[site].restore(&backups[site]),
            _ => {}
        }
    }
}

fn key(kind: &str, number: u64) -> Key {
    Key {
        table: format!("table{}", number % 2),
        values: vec![kind.to_owned(), number.to_string()],
    }
}

/// Returns a random step of an agent.
fn new_task(shared: &Shared, site: usize) -> Task {
    let mut world = shared.borrow_mut();
    let count = world.databases.len();
    let peer = (site + 1 + world.rng.index(count - 1)) % count;
    let limit = [1, 2, 5, 100, 100, 100][world.rng.index(6)];
    let in_flight = world.network.len();
    let delivery = (in_flight > 0 && world.rng.one_in(2)).then(|| {
        let index = world.rng.index(in_flight);
        if world.rng.one_in(4) {
            return world.network[index].clone();
        }
        world.network.swap_remove(index)
    });
    let kind = world.rng.weighted(AGENT_STEPS);
    let has_repairs = world.has_restores || world.oracle.has_skew;
    drop(world);
    let shared = Rc::clone(shared);
    Box::pin(async move {
        if let Some((site, delta)) = delivery {
            let mut local = Connection::open(&shared, site, site);
            return merge(&mut local, &delta, limit).await.map(drop);
        }
        let mut local = Connection::open(&shared, site, site);
        let mut peer = Connection::open(&shared, site, peer);
        let send = |delta: Option<Delta>| {
            let delta = delta.map(|delta| (site, delta));
            shared.borrow_mut().network.extend(delta);
        };
        match kind {
            Step::Capture => drop(capture(&mut local, limit).await?),
            Step::Repair if has_repairs => {
                let mut repair = Repair::new();
                while !repair.is_finished() {
                    if let Some(delta) = repair.step(&mut local, &mut peer, limit).await? {
                        send(Some(delta));
                        repair.on_merged();
                    }
                }
            }
            _ => send(pull(&local.site().await?, &mut peer, limit).await?),
        }
        Ok(())
    })
}

fn poll<T>(future: Pin<&mut (impl Future<Output = T> + ?Sized)>) -> Poll<T> {
    future.poll(&mut Context::from_waker(Waker::noop()))
}

/// Polls a future to its end, with no other events in between.
fn finish<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    for _ in 0..1_000_000 {
        if let Poll::Ready(output) = poll(future.as_mut()) {
            return output;
        }
    }
    panic!("a task does not end");
}

fn run_with_faults(shared: &Shared) {
    let mut tasks: Vec<Task> = Vec::new();
    let mut backups = shared.borrow().databases.clone();
    let migration_step = shared.borrow_mut().rng.index(3 * STEPS);
    for step in 0..STEPS {
        let mut world = shared.borrow_mut();
        world.time += world.rng.below(20);
        let site = world.rng.index(backups.len());
        let index = world.rng.index(tasks.len().max(1));
        let event = world.rng.weighted(EVENTS);
        match event {
            Event::Write => world.write(site),
            Event::Fault => world.inject_fault(site, &mut backups),
            Event::Migration if step >= migration_step => world.databases[site].migrate(),
            _ => {}
        }
        drop(world);
        match event {
            Event::AgentCrash if !tasks.is_empty() => drop(tasks.swap_remove(index)),
            Event::StartTask if tasks.len() < TASKS_MAX => tasks.push(new_task(shared, site)),
            Event::PollTask if !tasks.is_empty() => {
                if let Poll::Ready(result) = poll(tasks[index].as_mut()) {
                    assert!(
                        !matches!(result, Err(MultisiteError::Corrupt(_))),
                        "{result:?}"
                    );
                    drop(tasks.swap_remove(index));
                }
            }
            _ => {}
        }
    }
}

async fn capture_all(shared: &Shared, site: usize, limit: usize) -> Result<(), MultisiteError> {
    let mut local = Connection::open(shared, site, site);
    while capture(&mut local, limit).await? == Progress::Partial {}
    Ok(())
}

/// Lets each site capture its changes, and merge those of its neighbours in a line.
async fn healed_round(shared: &Shared, limit: usize) -> Result<(), MultisiteError> {
    let count = shared.borrow().databases.len();
    for site in 0..count {
        capture_all(shared, site, limit).await?;
    }
    let links = (1..count).flat_map(|site| [(site, site - 1), (site - 1, site)]);
    for (site, peer) in links {
        let mut local = Connection::open(shared, site, site);
        let mut peer = Connection::open(shared, site, peer);
        while let Some(delta) = pull(&local.site().await?, &mut peer, limit).await? {
            while merge(&mut local, &delta, limit).await? == Progress::Partial {}
        }
        let mut repair = Repair::new();
        while shared.borrow().has_restores && !repair.is_finished() {
            if let Some(delta) = repair.step(&mut local, &mut peer, limit).await? {
                while merge(&mut local, &delta, limit).await? == Progress::Partial {}
                repair.on_merged();
            }
        }
    }
    Ok(())
}

/// Ends all faults, and runs rounds until one commits nothing.
fn heal(shared: &Shared) {
    let limit = {
        let mut world = shared.borrow_mut();
        world.has_faults = false;
        world.isolated.clear();
        // The clocks are corrected, and time passes until it has reached all timestamps.
        world.databases.iter_mut().for_each(|own| own.set_skew(0));
        world.time += world.oracle.skew_max;
        if world.databases.iter().any(|own| own.is_migrated) {
            world.databases.iter_mut().for_each(Database::migrate);
        }
        [1, 3, 100][world.rng.index(3)]
    };
    for _ in 0..HEALED_ROUNDS_MAX {
        let commits = shared.borrow().commits;
        finish(healed_round(shared, limit)).unwrap();
        if shared.borrow().commits == commits {
            return;
        }
    }
    panic!("the sites still write after {HEALED_ROUNDS_MAX} rounds");
}

/// Runs a seed, and returns the number of merged rows during the faults.
fn run(seed: Seed) -> u64 {
    let mut world = World::new(seed);
    world.oracle.has_skew = seed.get() % 2 == 1 || world.rng.one_in(2);
    world.oracle.is_strict = !world.has_restores;
    let shared = Rc::new(RefCell::new(world));
    run_with_faults(&shared);
    let merged = shared.borrow().oracle.merged_rows;
    heal(&shared);
    let world = shared.borrow();
    for database in &world.databases {
        assert_eq!(database.table, world.databases[0].table, "tables differ");
        assert!(database.rows == world.databases[0].rows, "states differ");
    }
    world.oracle.check_outcome(&world.databases[0].table);
    merged
}

/// The peer adopts new definitions at each possible point of a repair.
#[test]
fn repair_fetches_no_rows_from_before_a_migration() {
    let (local, peer) = (1, 0);
    let mut fetched_count = 0;
    for poll_count in 0.. {
        let mut world = World::new(Seed::new(0));
        world.has_faults = false;
        world.databases[local] = Database::new(1, world.time, &[]);
        let shared = Rc::new(RefCell::new(world));
        finish(capture_all(&shared, peer, 100)).unwrap();
        for site in [local, peer] {
            shared.borrow_mut().databases[site].migrate();
        }
        finish(capture_all(&shared, local, 100)).unwrap();

        let mut fetch = pin!(async {
            let mut peer = Connection::open(&shared, local, peer);
            let mut local = Connection::open(&shared, local, local);
            let mut repair = Repair::new();
            loop {
                if let Some(delta) = repair.step(&mut local, &mut peer, 100).await? {
                    return Ok::<_, MultisiteError>(delta);
                }
            }
        });
        if (0..poll_count).any(|_| poll(fetch.as_mut()).is_ready()) {
            break;
        }
        finish(capture_all(&shared, peer, 100)).unwrap();
        for row in finish(fetch).unwrap().rows.values() {
            assert!(
                !row.values().unwrap().contains_key(OLD_COLUMN),
                "after {poll_count} polls"
            );
            fetched_count += 1;
        }
    }
    assert!(fetched_count > 0);
}

#[test]
fn sites_converge_and_lose_nothing_under_faults() {
    let count = scaled(30, 300);
    let merged = check_seeds(count, run, |total: &mut u64, merged| *total += merged);
    println!("merges wrote {merged} rows during the faults");
    assert!(
        replayed_seed().is_some() || merged > 20 * count,
        "the faults allow too little"
    );
}
