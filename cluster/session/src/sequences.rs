//! Sequences. `nextval` takes effect immediately, and a rollback does not undo it. Each write
//! reserves a range of values; a restart of the server skips the unused ones.
//!
//! `RESTART` is a part of its transaction. The session counts on its own from then on, while a table lock keeps other
//! sessions out, and the commit writes the row of the sequence.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::LeafIndex;
use pyralog_pyramid::{PartitionSnapshot, SequenceState};
use pyralog_sql::catalog::{ObjectId, Sequence};
use pyralog_types::command::TableId;
use pyralog_types::storage::{Direction, KeyRange, Storage, StorageError};
use pyralog_types::{IndexId, KeyBuilder, SqlError, SqlState, prefix_end};
use tokio::sync::Mutex;
use tokio::task::block_in_place;

use crate::database::{CommandIds, Database, read_error};

/// Numbers that the first write reserves; each further one doubles them. Too low: more writes. Too
/// high: a restart skips more numbers.
const RESERVED_MIN: u64 = 32;
const RESERVED_MAX: u64 = 4_096;
/// Attempts to write a row while others change the catalogue.
const ATTEMPTS_MAX: usize = 100;

/// Parts of the definition of a sequence that decide its next number. The leader cannot look them up, because
/// the definition may not be committed yet.
#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct SequenceOptions {
    id: ObjectId,
    name: String,
    start: i64,
    increment: i64,
    min: i64,
    max: i64,
    is_cyclic: bool,
}

impl SequenceOptions {
    pub(crate) fn new(sequence: &Sequence) -> Self {
        Self {
            id: sequence.id,
            name: sequence.name.to_string(),
            start: sequence.start,
            increment: sequence.increment,
            min: sequence.min,
            max: sequence.max,
            is_cyclic: sequence.is_cyclic,
        }
    }
}

/// Numbers that sessions can take. The lock is held during commits, so its waiters must not block the threads of
/// the runtime.
#[derive(Default)]
pub(crate) struct Sequences(Mutex<State>);

#[derive(Default)]
struct State {
    reserved: BTreeMap<ObjectId, Reserved>,
    source: CommandIds,
}

/// Numbers up to that in the row of the sequence.
struct Reserved {
    last: i64,
    increment: i64,
    /// Count of numbers after `last`.
    remaining: u64,
    /// Count of numbers that the next write reserves.
    next_count: u64,
}

impl Reserved {
    fn state(&self) -> SequenceState {
        SequenceState {
            last_value: self.last,
            is_called: true,
        }
    }
}

impl Sequences {
    /// Takes the next number.
    pub(crate) async fn next(
        &self,
        sequence: &SequenceOptions,
        database: &Database,
    ) -> Result<i64, SqlError> {
        let mut state = self.0.lock().await;
        match state.next_reserved(sequence) {
            Some(next) => Ok(next),
            None => block_in_place(|| Self::reserve(&mut state, sequence, database)),
        }
    }

    /// Reserves more numbers, and takes the first one.
    fn reserve(
        state: &mut State,
        sequence: &SequenceOptions,
        database: &Database,
    ) -> Result<i64, SqlError> {
        let State { reserved, source } = state;
        let count = reserved
            .get(&sequence.id)
            .map_or(RESERVED_MIN, |known| known.next_count);
        // After `ALTER SEQUENCE`, some reserved numbers may be unused.
        let taken = reserved.get(&sequence.id).map(Reserved::state);
        let mut first = 0;
        let mut rest = 0;
        update(sequence.id, source, database, |stored| {
            first = next_state(sequence, taken.or(stored))?.last_value;
            rest = (count - 1).min(steps_left(sequence, first));
            let distance = i128::from(rest) * i128::from(sequence.increment);
            let last = i64::try_from(i128::from(first) + distance);
            Ok(SequenceState {
                last_value: last.expect("these numbers are between the bounds of the sequence"),
                is_called: true,
            })
        })?;
        reserved.insert(
            sequence.id,
            Reserved {
                last: first,
                increment: sequence.increment,
                remaining: rest,
                next_count: (count * 2).min(RESERVED_MAX),
            },
        );
        Ok(first)
    }

    /// Returns the last number; `None` if the sequence was never used.
    pub(crate) async fn get(
        &self,
        sequence: ObjectId,
        database: &Database,
    ) -> Result<Option<SequenceState>, SqlError> {
        if let Some(reserved) = self.0.lock().await.reserved.get(&sequence) {
            return Ok(Some(reserved.state()));
        }
        let snapshot = database.snapshot()?;
        let key = SequenceState::key(sequence.get());
        let row = snapshot.rows.get(key.as_bytes()).map_err(read_error)?;
        Ok(row.and_then(|row| SequenceState::read(row.row().values)))
    }

    /// Gives up the reserved numbers, and returns the version of the row. Any later `nextval` changes this version.
    pub(crate) async fn release(
        &self,
        sequence: ObjectId,
        database: &Database,
    ) -> Result<Option<LeafIndex>, SqlError> {
        let mut state = self.0.lock().await;
        if let Some(reserved) = state.reserved.remove(&sequence) {
            block_in_place(|| {
                update(sequence, &mut state.source, database, |_| {
                    Ok(reserved.state())
                })
            })?;
        }
        let (snapshot, key) = (database.snapshot()?, SequenceState::key(sequence.get()));
        let row = snapshot.rows.get(key.as_bytes()).map_err(read_error)?;
        Ok(row.map(|row| row.row().version))
    }

    /// Sets the last number, or the next one if `is_called` is unset.
    pub(crate) async fn set(
        &self,
        sequence: ObjectId,
        new: SequenceState,
        database: &Database,
    ) -> Result<(), SqlError> {
        let mut state = self.0.lock().await;
        block_in_place(|| {
            let State { reserved, source } = &mut *state;
            update(sequence, source, database, |_| Ok(new))?;
            reserved.remove(&sequence);
            Ok(())
        })
    }
}

impl State {
    /// Takes the next number if it is reserved.
    fn next_reserved(&mut self, sequence: &SequenceOptions) -> Option<i64> {
        let known = self.reserved.get_mut(&sequence.id)?;
        // `ALTER SEQUENCE` may have changed the increment and the limits since.
        if known.increment != sequence.increment || known.remaining == 0 {
            return None;
        }
        let next = known.last + known.increment;
        if !(sequence.min..=sequence.max).contains(&next) {
            return None;
        }
        known.last = next;
        known.remaining -= 1;
        Some(next)
    }
}

/// Returns an id above those of all sequences that have ever given a number, also in transactions
/// that were rolled back.
pub(crate) fn next_unused_id(rows: &PartitionSnapshot) -> Result<u32, StorageError> {
    let table = TableId::SEQUENCES.get();
    let start = KeyBuilder::new(IndexId { table, index: 0 }).into_bytes();
    let range = KeyRange {
        end: prefix_end(&start).expect("the number of the table is small"),
        start,
        direction: Direction::Backward,
    };
    let mut last = None;
    rows.scan_rows(&range, &mut |_, row| {
        last = SequenceState::read_id(row.columns);
        ControlFlow::Break(())
    })?;
    Ok(last.map_or(0, |last| last + 1))
}

/// Changes the row of a sequence durably.
fn update(
    sequence: ObjectId,
    source: &mut CommandIds,
    database: &Database,
    mut change: impl FnMut(Option<SequenceState>) -> Result<SequenceState, SqlError>,
) -> Result<(), SqlError> {
    let mut attempt = 1;
    loop {
        let snapshot = database.snapshot()?;
        let row = snapshot
            .rows
            .get(SequenceState::key(sequence.get()).as_bytes())
            .map_err(read_error)?;
        let stored = row.as_ref();
        let stored = stored.and_then(|row| SequenceState::read(row.row().values));
        let new = change(stored)?;
        let version = row.map(|row| row.row().version);
        let write = new.write(database.cluster(), sequence.get(), version);
        match database.commit_row(source, write, &snapshot) {
            Err(error)
                if error.state() == SqlState::SERIALIZATION_FAILURE && attempt < ATTEMPTS_MAX =>
            {
                attempt += 1;
            }
            result => return result,
        }
    }
}

/// Returns the state of a sequence after the next number, which is the last one then.
pub(crate) fn next_state(
    sequence: &SequenceOptions,
    state: Option<SequenceState>,
) -> Result<SequenceState, SqlError> {
    let last_value = match state {
        Some(state) if state.is_called => next_value(sequence, state.last_value)?,
        Some(state) => state.last_value,
        None => sequence.start,
    };
    Ok(SequenceState {
        last_value,
        is_called: true,
    })
}

/// Returns the number after another one.
fn next_value(sequence: &SequenceOptions, last: i64) -> Result<i64, SqlError> {
    let next = last.checked_add(sequence.increment);
    if let Some(next) = next.filter(|next| (sequence.min..=sequence.max).contains(next)) {
        return Ok(next);
    }
    let (name, limit, first) = if sequence.increment > 0 {
        ("maximum", sequence.max, sequence.min)
    } else {
        ("minimum", sequence.min, sequence.max)
    };
    if sequence.is_cyclic {
        return Ok(first);
    }
    let message = format!(
        "nextval: reached {name} value of sequence \"{}\" ({limit})",
        sequence.name
    );
    Err(SqlError::new(SqlState::SEQUENCE_LIMIT, message))
}

/// Returns how many numbers follow before the limit.
fn steps_left(sequence: &SequenceOptions, first: i64) -> u64 {
    let limit = if sequence.increment > 0 {
        sequence.max
    } else {
        sequence.min
    };
    limit.abs_diff(first) / sequence.increment.unsigned_abs().max(1)
}
