//! Memory of the large values that a statement has computed or read.
//!
//! Such a value can be anywhere: in the arguments of a call, in a row under construction, in a cache or on its way to
//! the client. So this module keeps a clone of it, and reserves its size until that clone is the last one.
//!
//! Invariant: a sweep drops all unused values, so the order of their addresses never changes the outcome.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_types::{Datum, PoolShare, SqlError};

use super::budget::{Limits, exceeded};

/// New bytes for each tracked value after which a sweep is due. Too low: sweeps take quadratic time. Too high: unused
/// values stay long.
const SWEEP_BYTES_PER_VALUE: usize = 512;

/// Large values of an execution.
#[derive(Debug, Default)]
pub(super) struct Intermediates {
    /// Values with their sizes, by the address of their content.
    values: BTreeMap<usize, (Datum, usize)>,
    bytes: usize,
    bytes_since_sweep: usize,
    share: Option<PoolShare>,
}

impl Intermediates {
    /// Reserves the memory of a value, unless it is reserved already.
    pub(super) fn track(
        &mut self,
        datum: &Datum,
        bytes: usize,
        limits: &Limits,
    ) -> Result<(), SqlError> {
        let address = allocation(datum).map(|(address, _)| address);
        let Some(address) = address.filter(|address| !self.values.contains_key(address)) else {
            return Ok(());
        };
        self.values.insert(address, (datum.clone(), bytes));
        self.bytes = self.bytes.saturating_add(bytes);
        self.sweep_if_due(bytes);
        if self.bytes > limits.memory_bytes {
            self.sweep();
            // With less room, each further value would cost a sweep.
            if self.bytes + self.values.len() * SWEEP_BYTES_PER_VALUE / 8 > limits.memory_bytes {
                return Err(exceeded("bytes of memory", limits.memory_bytes));
            }
        }
        match &limits.pool {
            Some(pool) => self
                .share
                .get_or_insert_with(|| pool.share())
                .resize(self.bytes),
            None => Ok(()),
        }
    }

    /// Counts bytes that are allocated, and sweeps after enough of them.
    pub(super) fn sweep_if_due(&mut self, bytes: usize) {
        self.bytes_since_sweep = self.bytes_since_sweep.saturating_add(bytes);
        if self.bytes_since_sweep >= self.values.len() * SWEEP_BYTES_PER_VALUE {
            self.sweep();
        }
    }

    /// Drops the values that nothing else uses.
    fn sweep(&mut self) {
        self.bytes_since_sweep = 0;
        // A dropped array may have had the other clones of its elements.
        let mut count = 0;
        while count != self.values.len() {
            count = self.values.len();
            self.values.retain(|_, (datum, bytes)| {
                let is_used = allocation(datum).is_some_and(|(_, clones)| clones > 1);
                if !is_used {
                    self.bytes -= *bytes;
                }
                is_used
            });
        }
        if let Some(share) = &mut self.share {
            share.shrink(share.bytes().saturating_sub(self.bytes));
        }
    }
}

/// Returns the address of the content of a value, and the number of clones that share it.
fn allocation(datum: &Datum) -> Option<(usize, usize)> {
    fn of<T: ?Sized>(content: &Arc<T>) -> (usize, usize) {
        (Arc::as_ptr(content).addr(), Arc::strong_count(content))
    }
    match datum {
        Datum::Text(text) | Datum::Char(text) => Some((text.as_ptr().addr(), text.clone_count())),
        Datum::Bytea(bytes) => Some(of(bytes)),
        Datum::Numeric(number) => number.allocation(),
        Datum::Jsonb(value) => Some(of(value)),
        Datum::Array(array) => Some(of(array)),
        Datum::Record(fields) => Some(of(fields)),
        _ => None,
    }
}
