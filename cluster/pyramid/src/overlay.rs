//! Rows as the commands of a group leave them, before they are written.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use pyralog_kv::{Batch, Cursor, ReadError, Reader, RowError, RowKey, Rows, ScanKind, corrupt_row};
use pyralog_types::command::{Command, KEY_PREFIX_BYTES};

use crate::header::PartitionId;
use crate::rows::{PartitionKey, ValueBytes};

/// Rows that the commands of the group have changed in a family; `None` if they are deleted.
#[derive(Default)]
pub(crate) struct Overlay(pub(crate) BTreeMap<Vec<u8>, Option<Vec<u8>>>);

impl Overlay {
    /// Reads a part of a row.
    pub(crate) fn read<R, T>(
        &self,
        reads: &mut PointReader<'_>,
        key: PartitionKey<'_>,
        take: impl FnOnce(&[u8]) -> Result<T, RowError>,
    ) -> Result<Option<T>, ReadError>
    where
        R: for<'a> Rows<Key<'a> = PartitionKey<'a>, Value<'a> = ValueBytes<'a>>,
    {
        if self.0.is_empty() {
            return reads.get::<R, _>(key, take);
        }
        let Some(changed) = self.0.get(&encode_key(&key)) else {
            return reads.get::<R, _>(key, take);
        };
        let taken = changed.as_deref().map(take).transpose();
        taken.map_err(|damage| corrupt_row::<R>(&key, damage))
    }

    pub(crate) fn set(&mut self, key: PartitionKey<'_>, value: Option<Vec<u8>>) {
        self.0.insert(encode_key(&key), value);
    }

    pub(crate) fn write<R>(&self, batch: &mut Batch<'_>)
    where
        R: for<'a> Rows<Key<'a> = PartitionKey<'a>, Value<'a> = ValueBytes<'a>>,
    {
        for (key, value) in &self.0 {
            let key = PartitionKey::read(key).expect("it was encoded by this module");
            match value {
                Some(value) => batch.put::<R>(&key, &ValueBytes(value)),
                None => batch.delete::<R>(&key),
            }
        }
    }
}

pub(crate) fn encode_key(key: &PartitionKey<'_>) -> Vec<u8> {
    let mut encoded = Vec::with_capacity(4 + key.key.len());
    key.write(&mut encoded);
    encoded
}

/// Number of changes of a command from which on its reads share a cursor: it probably changes adjacent rows,
/// or adds rows after all others. Too low: commands that change distant rows take longer. Too high: bulk
/// loads do.
const CURSOR_READS_MIN: usize = 1_000;

/// Reads single rows of a family. Ascending keys are fastest.
pub(crate) struct PointReader<'r> {
    reader: &'r Reader<'r>,
    /// Whether the reads share a cursor.
    uses_cursor: bool,
    /// Cursor at the first row that does not come before the last key, and this key.
    position: Option<(Cursor<'r>, PartitionId, Vec<u8>)>,
}

impl<'r> PointReader<'r> {
    pub(crate) fn new(reader: &'r Reader<'r>, command: &Command) -> Self {
        let count = command.writes.len().max(command.index_writes.len());
        Self {
            reader,
            uses_cursor: count >= CURSOR_READS_MIN,
            position: None,
        }
    }

    /// Reads a part of a row.
    fn get<R, T>(
        &mut self,
        key: PartitionKey<'_>,
        take: impl FnOnce(&[u8]) -> Result<T, RowError>,
    ) -> Result<Option<T>, ReadError>
    where
        R: for<'a> Rows<Key<'a> = PartitionKey<'a>, Value<'a> = ValueBytes<'a>>,
    {
        if !self.uses_cursor {
            return self.reader.get::<R, _>(&key, |value| take(value.0));
        }
        // A cursor only moves forward, and within one index.
        let index = key.key.get(..KEY_PREFIX_BYTES).unwrap_or(key.key);
        self.position.take_if(|(_, partition, last)| {
            *partition != key.partition
                || last.get(..KEY_PREFIX_BYTES) != Some(index)
                || key.key < &last[..]
        });
        let (cursor, _, last) = self.position.get_or_insert_with(|| {
            let bounds = key
                .partition
                .prefix_bounds(index)
                .starting_at(encode_key(&key));
            let cursor = self.reader.scan::<R>(bounds, ScanKind::Cached);
            (cursor, key.partition, Vec::new())
        });
        last.clear();
        last.extend_from_slice(key.key);
        let compare = |cursor: &Cursor<'_>| {
            cursor.row::<R, _>(|found, _| {
                Ok((found.partition, found.key).cmp(&(key.partition, key.key)))
            })
        };
        let mut order = compare(cursor)?;
        if order == Some(Ordering::Less) {
            cursor.next();
            order = compare(cursor)?;
        }
        if order == Some(Ordering::Less) {
            cursor.seek(&encode_key(&key));
            order = compare(cursor)?;
        }
        if order != Some(Ordering::Equal) {
            return Ok(None);
        }
        cursor.row::<R, _>(|_, value| take(value.0))
    }
}
