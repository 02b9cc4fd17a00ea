//! In-memory cache of recently read or written state values.
//!
//! A lookup in the engine's own sorted tables takes some twenty steps through memory, and
//! each block looks up busy accounts several times. This cache is a hash map.
//!
//! Invariants:
//! - a lookup returns the value that the last commit wrote. A value read while a commit
//!   changed rows of the same shard is not cached, because it may be stale;
//! - the cache has at most [`ROW_COUNT_MAX`] rows, with keys of at most [`ROW_BYTES_MAX`]
//!   and values of at most [`VALUE_BYTES_MAX`] bytes: some 64 MiB in all.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use pyralog_primitives::write_set::StateValue;

/// Maximum number of cached rows. Too low: busy accounts are read from the engine. Each
/// row takes some 250 bytes.
pub(crate) const ROW_COUNT_MAX: usize = 262_144;
/// Maximum length of a cached value; longer ones are read from the engine each time.
/// Lower than an account: the cache is useless. Too high: a few values take the memory.
pub(crate) const VALUE_BYTES_MAX: usize = 128;
/// Maximum length of a cached row key. Lower than that of an account: the cache is
/// useless. Higher: every entry takes more memory.
const ROW_BYTES_MAX: usize = 31;
/// Number of shards. Too low: readers contend with each other and with commits.
const SHARD_COUNT: usize = 16;
/// Maximum number of rows in each of the two generations of a shard.
const GENERATION_ROW_COUNT_MAX: usize = ROW_COUNT_MAX / SHARD_COUNT / 2;

/// Cache of state rows. See the [module](self).
pub(crate) struct StateCache {
    shards: [Mutex<Shard>; SHARD_COUNT],
}

#[derive(Default)]
struct Shard {
    /// Rows used since the generations were last rotated.
    young: HashMap<Row, Option<StateValue>>,
    /// Rows used before, and not since.
    old: HashMap<Row, Option<StateValue>>,
    /// Number of writes to this shard.
    writes: u64,
}

/// Cached row key: zero-padded, with its length in the last byte.
type Row = [u8; ROW_BYTES_MAX + 1];

/// Result of a cache lookup.
pub(crate) enum Lookup {
    /// The row is cached; `None` if the state has no value under it.
    Hit(Option<StateValue>),
    /// The row is not cached. With the ticket, the value read next may be cached.
    Miss(Ticket),
}

/// Write count of a shard at the start of a read.
pub(crate) struct Ticket {
    writes: u64,
}

impl StateCache {
    pub(crate) fn new() -> Self {
        Self {
            shards: Default::default(),
        }
    }

    /// Looks up a row.
    pub(crate) fn get(&self, row: &[u8]) -> Lookup {
        self.shard(row).find(row)
    }

    /// Caches a value read from the engine, unless the shard was written since the ticket
    /// was issued.
    pub(crate) fn insert_read(&self, row: &[u8], value: Option<&StateValue>, ticket: &Ticket) {
        let mut shard = self.shard(row);
        if shard.writes == ticket.writes {
            shard.insert(row, value);
        }
    }

    /// Caches a written value and invalidates concurrent reads of the row.
    pub(crate) fn insert_written(&self, row: &[u8], value: Option<&StateValue>) {
        let mut shard = self.shard(row);
        shard.writes += 1;
        shard.insert(row, value);
    }

    /// Clears the cache after a bulk change of unspecified rows.
    pub(crate) fn clear(&self) {
        for shard in &self.shards {
            let mut shard = lock(shard);
            let writes = shard.writes + 1;
            *shard = Shard {
                writes,
                ..Shard::default()
            };
        }
    }

    /// Returns the shard of a row, chosen by the last byte: most rows end with bytes of a
    /// hash.
    fn shard(&self, row: &[u8]) -> MutexGuard<'_, Shard> {
        let last = row.last().copied().map_or(0, usize::from);
        lock(&self.shards[last % SHARD_COUNT])
    }
}

/// Locks a shard. Poisoning is ignored, because no code panics in the middle of a change.
fn lock(shard: &Mutex<Shard>) -> MutexGuard<'_, Shard> {
    shard.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shard {
    fn find(&mut self, row: &[u8]) -> Lookup {
        let nothing = Lookup::Miss(Ticket {
            writes: self.writes,
        });
        let Some(row) = cached_key(row) else {
            return nothing;
        };
        if let Some(value) = self.young.get(&row) {
            return Lookup::Hit(value.clone());
        }
        let Some(value) = self.old.remove(&row) else {
            return nothing;
        };
        self.insert_young(row, value.clone());
        Lookup::Hit(value)
    }

    fn insert(&mut self, row: &[u8], value: Option<&StateValue>) {
        let Some(row) = cached_key(row) else {
            return;
        };
        if value.is_none_or(|value| value.len() <= VALUE_BYTES_MAX) {
            // Shadows a stale value in `old`: lookups check `young` first, and `old` is evicted first.
            self.insert_young(row, value.cloned());
        } else {
            self.young.remove(&row);
            self.old.remove(&row);
        }
    }

    fn insert_young(&mut self, row: Row, value: Option<StateValue>) {
        if self.young.len() == GENERATION_ROW_COUNT_MAX {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(row, value);
    }
}

fn cached_key(row: &[u8]) -> Option<Row> {
    let mut short = [0; ROW_BYTES_MAX + 1];
    short[..ROW_BYTES_MAX]
        .get_mut(..row.len())?
        .copy_from_slice(row);
    short[ROW_BYTES_MAX] = u8::try_from(row.len()).ok()?;
    Some(short)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(bytes: &[u8]) -> StateValue {
        StateValue::new(bytes.to_vec()).unwrap()
    }

    /// Returns the lookup result as a list: empty on a miss, otherwise the cached value.
    fn lookup(latest: &StateCache, row: &[u8]) -> Vec<Option<StateValue>> {
        match latest.get(row) {
            Lookup::Hit(value) => vec![value],
            Lookup::Miss(_) => vec![],
        }
    }

    fn ticket(latest: &StateCache, row: &[u8]) -> Ticket {
        match latest.get(row) {
            Lookup::Miss(ticket) => ticket,
            Lookup::Hit(_) => panic!("it is known"),
        }
    }

    #[test]
    fn read_and_written_values_stay_cached_until_the_next_write() {
        let latest = StateCache::new();
        let one = ticket(&latest, b"read");
        latest.insert_read(b"read", Some(&value(b"1")), &one);
        let none = ticket(&latest, b"absent");
        latest.insert_read(b"absent", None, &none);
        latest.insert_written(b"written", Some(&value(b"2")));
        assert_eq!(lookup(&latest, b"read"), [Some(value(b"1"))]);
        assert_eq!(lookup(&latest, b"absent"), [None]);
        assert_eq!(lookup(&latest, b"written"), [Some(value(b"2"))]);
        latest.insert_written(b"read", None);
        assert_eq!(lookup(&latest, b"read"), [None]);
        latest.insert_written(&[0; ROW_BYTES_MAX], None);
        assert_eq!(lookup(&latest, &[0; ROW_BYTES_MAX]), [None]);
        assert_eq!(lookup(&latest, &[0; ROW_BYTES_MAX - 1]), []);
        latest.insert_written(&[0; ROW_BYTES_MAX + 1], None);
        assert_eq!(lookup(&latest, &[0; ROW_BYTES_MAX + 1]), []);
        latest.clear();
        assert_eq!(lookup(&latest, b"written"), []);
    }

    #[test]
    fn stale_read_is_not_cached_after_a_write() {
        let latest = StateCache::new();
        let before = ticket(&latest, b"row");
        latest.insert_written(b"row", Some(&value(&[7; VALUE_BYTES_MAX + 1])));
        latest.insert_read(b"row", Some(&value(b"old")), &before);
        assert_eq!(lookup(&latest, b"row"), [], "a long value is not kept");
        let before = ticket(&latest, b"row");
        latest.clear();
        latest.insert_read(b"row", Some(&value(b"old")), &before);
        assert_eq!(lookup(&latest, b"row"), []);
    }

    #[test]
    fn used_rows_stay_and_unused_rows_are_evicted() {
        let latest = StateCache::new();
        latest.insert_written(b"busy", Some(&value(b"1")));
        for number in 0..4 * ROW_COUNT_MAX as u64 {
            latest.insert_written(&number.to_be_bytes(), None);
            if number % 512 == 0 {
                assert_eq!(lookup(&latest, b"busy").len(), 1, "{number}");
            }
        }
        let counts = latest.shards.iter().map(lock);
        let count: usize = counts
            .map(|shard| shard.young.len() + shard.old.len())
            .sum();
        assert!(
            (ROW_COUNT_MAX / 4..=ROW_COUNT_MAX).contains(&count),
            "{count}"
        );
    }
}
