//! Changes of a command on top of the state. Each access is charged.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use borsh::BorshDeserialize;
use pyralog_primitives::action::{KEY_BYTES_MAX, Key};
use pyralog_primitives::state_proof::STATE_VALUE_BYTES_MAX;
use pyralog_primitives::write_set::StateValue;
use pyralog_types::SqlError;

use crate::error::check_limit;
use crate::meter::{Meter, SEEK_COST, STORED_BYTE_COST, WRITE_COST};
use crate::state::{DatabaseReader, decode, prefix_range};

/// Maximum number of keys that a command changes. Too low: large tables get no new index. Too high: a command
/// does not fit a block.
pub const CHANGE_COUNT_MAX: usize = 8_192;
/// Maximum length of all values that a command writes. Too low and too high: as above.
pub const CHANGE_BYTES_MAX: usize = 8 << 20;
/// Maximum number of keys that a command keeps in one collection, also unchanged ones. Too low: updates of tables with
/// many indexes fail early. Too high: a command takes much memory.
const PENDING_COUNT_MAX: usize = 4 * CHANGE_COUNT_MAX;

pub(crate) fn check_pending(count: usize) -> Result<(), SqlError> {
    check_limit(
        "the number of affected rows and index entries",
        count,
        PENDING_COUNT_MAX,
    )
}

pub(crate) fn check_key(key: &[u8]) -> Result<(), SqlError> {
    check_limit(
        "the length of a key or index entry",
        key.len(),
        KEY_BYTES_MAX,
    )
}

pub(crate) struct Overlay<'a> {
    base: &'a dyn DatabaseReader,
    pub(crate) meter: &'a Meter,
    writes: BTreeMap<Vec<u8>, Option<StateValue>>,
    /// Length of all values so far, also of replaced ones.
    bytes: usize,
}

impl<'a> Overlay<'a> {
    pub(crate) fn new(base: &'a dyn DatabaseReader, meter: &'a Meter) -> Self {
        Self {
            base,
            meter,
            writes: BTreeMap::new(),
            bytes: 0,
        }
    }

    /// Returns the value from before the command.
    pub(crate) fn get_base(&self, key: &[u8]) -> Result<Option<StateValue>, SqlError> {
        self.charged(self.base.get(key)?)
    }

    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<StateValue>, SqlError> {
        match self.writes.get(key) {
            Some(value) => self.charged(value.clone()),
            None => self.get_base(key),
        }
    }

    fn charged(&self, value: Option<StateValue>) -> Result<Option<StateValue>, SqlError> {
        self.meter
            .charge_access(value.as_ref().map_or(0, |value| value.len()))?;
        Ok(value)
    }

    pub(crate) fn read<T: BorshDeserialize>(&self, key: &[u8]) -> Result<Option<T>, SqlError> {
        Ok(self.get(key)?.map(|value| decode(&value)).transpose()?)
    }

    pub(crate) fn set(&mut self, key: Vec<u8>, value: Option<Vec<u8>>) -> Result<(), SqlError> {
        let length = value.as_ref().map_or(0, Vec::len);
        self.bytes += length;
        check_key(&key)?;
        check_limit(
            "the length of a row or definition",
            length,
            STATE_VALUE_BYTES_MAX,
        )?;
        check_limit(
            "the length of the changed rows",
            self.bytes,
            CHANGE_BYTES_MAX,
        )?;
        self.meter.charge_access(key.len())?;
        self.writes.insert(
            key,
            value.map(|value| StateValue::new(value).expect("its length was checked")),
        );
        check_pending(self.writes.len())
    }

    /// Visits the keys with a prefix: first the untouched ones, then the written ones.
    pub(crate) fn scan(
        &self,
        prefix: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        self.meter.charge(SEEK_COST)?;
        let (range, mut result) = (prefix_range(prefix), Ok(()));
        self.base.scan(&range, &mut |key, value| {
            result = self.meter.charge_access(value.len());
            if result.is_ok() && !self.writes.contains_key(key) {
                result = visit(key, value);
            }
            if result.is_ok() {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
        result?;
        for (key, value) in self.writes.range(range.start..range.end) {
            self.meter
                .charge_access(value.as_ref().map_or(0, |value| value.len()))?;
            if let Some(value) = value {
                visit(key, value)?;
            }
        }
        Ok(())
    }

    /// Removes the keys with a prefix.
    pub(crate) fn clear(&mut self, prefix: &[u8]) -> Result<(), SqlError> {
        let mut keys = Vec::new();
        self.scan(prefix, |key, _| {
            keys.push(key.to_vec());
            check_pending(keys.len())
        })?;
        keys.into_iter().try_for_each(|key| self.set(key, None))
    }

    /// Returns the keys that have another value than before, and charges for them.
    pub(crate) fn into_changes(mut self) -> Result<Vec<(Key, Option<StateValue>)>, SqlError> {
        let mut changes = Vec::new();
        for (key, value) in std::mem::take(&mut self.writes) {
            if self.get_base(&key)? != value {
                changes.push((Key::new(key).expect("its length was checked"), value));
                check_limit(
                    "the number of changed rows and index entries",
                    changes.len(),
                    CHANGE_COUNT_MAX,
                )?;
            }
        }
        for (key, value) in &changes {
            let bytes = key.len() + value.as_ref().map_or(0, |value| value.len());
            self.meter.charge(WRITE_COST + STORED_BYTE_COST * bytes)?;
        }
        Ok(changes)
    }
}
