//! Sequences of a shared database.
//!
//! A node takes a range of numbers with a command of its own, and its sessions share the range. So inserts on different
//! nodes do not conflict. If the node cannot sign for a session, or the transaction has changed the sequence, the
//! transaction's own command takes the numbers instead. `setval` and `RESTART` are always part of their transaction.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use pyralog_pgwire::Interrupt;
use pyralog_primitives::action::Name as DatabaseName;
use pyralog_sql::catalog::{ObjectId, Sequence};
use pyralog_sql::shared::compile_sequence;
use pyralog_tables::form::{self, Object};
use pyralog_tables::{Counter, Step, unsupported};
use pyralog_types::{SqlError, SqlState};

use super::commit::ATTEMPT_COUNT_MAX;
use super::{Shared, SharedRows};
use crate::commands::serialization_failure;
use crate::context::Context;
use crate::database::Database;
use crate::leader::wait_blocking;

/// Numbers in the first and the longest range of a node; each range doubles them. Too low: inserts often wait for
/// another block. Too high: the numbers of two nodes are far apart, and a restart skips many.
const RANGE_LENGTH_MIN: u16 = 32;
const RANGE_LENGTH_MAX: u16 = 4_096;

type LockedRange = Arc<tokio::sync::Mutex<Option<Range>>>;

/// Ranges of a node, by database and sequence.
#[derive(Default)]
pub(super) struct Ranges(Mutex<BTreeMap<(DatabaseName, ObjectId), LockedRange>>);

struct Range {
    options: form::Sequence,
    /// Counter after the last number that a session has used.
    counter: Counter,
    length: u16,
    used_count: u16,
}

/// Numbers that the command of a transaction must take.
pub(crate) struct DrawnNumbers {
    options: form::Sequence,
    counter: Counter,
    first: i64,
    count: u16,
}

impl DrawnNumbers {
    /// Validators count with the options at the end of the transaction.
    fn check_options(&self, sequence: &Sequence) -> Result<(), SqlError> {
        if self.options == compile_sequence(sequence) {
            return Ok(());
        }
        Err(unsupported("ALTER SEQUENCE after nextval").with_hint("Use two transactions."))
    }

    pub(crate) fn to_step(&self, sequence: &Sequence) -> Result<Step, SqlError> {
        self.check_options(sequence)?;
        Ok(Step::Advance {
            sequence: sequence.id,
            first: self.first,
            count: self.count,
        })
    }
}

fn advance(counter: &mut Counter, sequence: &Sequence) -> Result<i64, SqlError> {
    counter.advance(&compile_sequence(sequence)).ok_or_else(|| {
        SqlError::new(
            SqlState::SEQUENCE_LIMIT,
            format!("nextval: reached the end of sequence \"{}\"", sequence.name),
        )
    })
}

impl SharedRows {
    fn counter(&self, sequence: &Sequence) -> Result<Counter, SqlError> {
        Ok(Counter::read(&self.state, sequence.id)?
            .unwrap_or_else(|| Counter::new(&compile_sequence(sequence))))
    }

    /// Reports whether a sequence has these options on the chain.
    fn has_sequence(&self, sequence: &Sequence) -> bool {
        matches!(self.compiled().object(sequence.id), Some(Object::Sequence(_, options)) if *options == compile_sequence(sequence))
    }
}

impl Shared {
    /// Takes a number from the range of the node, and a new range if necessary.
    async fn next_in_range(
        &self,
        sequence: &Sequence,
        database: &Database,
        interrupt: &Interrupt,
    ) -> Result<i64, SqlError> {
        let key = (self.name.clone(), sequence.id);
        let locked = Arc::clone(
            self.ranges
                .0
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .entry(key)
                .or_default(),
        );
        let mut range = tokio::select! {
            range = locked.lock() => range,
            error = interrupt.requested() => return Err(SqlError::new(SqlState::QUERY_CANCELED, error.message())),
        };
        let options = compile_sequence(sequence);
        for _ in 0..ATTEMPT_COUNT_MAX {
            let snapshot = database.snapshot()?;
            let rows = snapshot.shared_rows();
            let counter = rows.counter(sequence)?;
            if let Some(range) = &mut *range
                && range.used_count < range.length
                && range.options == options
                && range.counter.reset_version == counter.reset_version
            {
                range.used_count += 1;
                return advance(&mut range.counter, sequence);
            }
            if !rows.has_sequence(sequence) {
                break;
            }
            let wanted = range
                .as_ref()
                .map_or(0, |range| 2 * range.used_count)
                .clamp(RANGE_LENGTH_MIN, RANGE_LENGTH_MAX);
            let mut last = counter;
            let first = advance(&mut last, sequence)?;
            let length = (1..wanted)
                .find(|_| last.advance(&options).is_none())
                .unwrap_or(wanted);
            let command = rows.commit(
                Vec::new(),
                vec![Step::Advance {
                    sequence: sequence.id,
                    first,
                    count: length,
                }],
            );
            match self.send(&command, None, interrupt).await {
                Ok(()) => {
                    *range = Some(Range {
                        options: options.clone(),
                        counter,
                        length,
                        used_count: 0,
                    });
                }
                Err(error) if error.state() == SqlState::SERIALIZATION_FAILURE => {}
                Err(error) => return Err(error),
            }
        }
        Err(serialization_failure("concurrent use of a sequence"))
    }
}

impl Context<'_> {
    /// Returns the last number that any node has taken, and whether it has.
    pub(crate) fn shared_counter(
        &self,
        sequence: ObjectId,
    ) -> Result<Option<(i64, bool)>, SqlError> {
        let counter = Counter::read(
            &self.client.database.snapshot()?.shared_rows().state,
            sequence,
        )?;
        Ok(counter.map(|counter| (counter.last_value, counter.is_called)))
    }

    /// Takes the next number of a sequence; `None` if the transaction has created it, and so must count by itself.
    pub(crate) fn next_shared_value(
        &self,
        sequence: &Sequence,
        shared: &Shared,
    ) -> Result<Option<i64>, SqlError> {
        let (client, snapshot) = (self.client, self.client.database.snapshot()?);
        let rows = snapshot.shared_rows();
        if sequence.id >= rows.metadata.next_id {
            return Ok(None);
        }
        let drawn = &mut self.numbers.borrow_mut().drawn;
        if let Some(drawn) = drawn.get_mut(&sequence.id) {
            drawn.check_options(sequence)?;
            let count = drawn.count.checked_add(1).ok_or_else(|| {
                SqlError::new(
                    SqlState::PROGRAM_LIMIT,
                    "the transaction takes too many numbers of a sequence",
                )
            })?;
            return advance(&mut drawn.counter, sequence)
                .inspect(|_| drawn.count = count)
                .map(Some);
        }
        if client.account == shared.account() && rows.has_sequence(sequence) {
            return wait_blocking(shared.next_in_range(
                sequence,
                &client.database,
                &client.interrupt,
            ))
            .map(Some);
        }
        let mut counter = rows.counter(sequence)?;
        let first = advance(&mut counter, sequence)?;
        drawn.insert(
            sequence.id,
            DrawnNumbers {
                options: compile_sequence(sequence),
                counter,
                first,
                count: 1,
            },
        );
        Ok(Some(first))
    }
}
