//! Partition in memory: it checks and applies commands as those on disk do.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::ControlFlow;

use pyralog_primitives::codec::{Canonical, List, Version};
use pyralog_primitives::{Hash, LeafCount, LeafIndex, TimestampMs};
use pyralog_records::{ColumnValues, Schema, SchemaHash, SecretSeed, TransactionNumber};
use pyralog_sql::write::CommandParts;
use pyralog_types::KeyLayout;
use pyralog_types::command::{
    Command, CommandId, CommandNumber, Key, PartitionReader, ReadVersion, SessionId, TableId,
    find_conflict,
};
use pyralog_types::storage::{Direction, KeyRange, Storage, StorageError, StoredRow};

#[derive(Clone, Default)]
pub(crate) struct Partition {
    rows: BTreeMap<Vec<u8>, (LeafIndex, Vec<u8>)>,
    entries: BTreeMap<Vec<u8>, Vec<u8>>,
    schemas: BTreeMap<SchemaHash, (Schema, KeyLayout)>,
    version: u64,
}

impl Partition {
    pub(crate) fn version(&self) -> LeafCount {
        LeafCount::new(self.version)
    }

    /// Applies a command. It was prepared from the current version, so it must not conflict.
    pub(crate) fn apply(&mut self, parts: CommandParts) {
        for schema in parts.schemas {
            assert!(schema.is_valid(), "invalid schema {schema:?}");
            let layout = KeyLayout::of(&schema);
            let known = self.schemas.insert(schema.hash(), (schema, layout));
            assert!(known.is_none(), "the partition knows this schema");
        }
        let command = Command {
            format: Version::V1,
            id: CommandId {
                session: SessionId::new(1),
                number: CommandNumber::new(self.version),
            },
            transaction: TransactionNumber::new(self.version),
            read_version: ReadVersion {
                version: self.version(),
                last_leaf: Hash::ZERO,
            },
            catalog_version: LeafCount::new(0),
            time: TimestampMs::new(0),
            secret_seed: SecretSeed::new([0; 32]),
            writes: List::new(parts.writes).unwrap(),
            index_writes: List::new(parts.index_writes).unwrap(),
            conditions: List::new(parts.conditions).unwrap(),
        };
        command.validate().unwrap();
        assert!(Command::decode(&command.encode()).unwrap() == command);
        let conflict = find_conflict(&command, self).unwrap();
        assert_eq!(conflict, None, "the command conflicts");
        for write in command.writes.iter() {
            let values = &write.row.values;
            let (schema, layout) = &self.schemas[&write.row.schema];
            assert_eq!(schema.table_id, write.key.table().get());
            schema.check_values(values).unwrap();
            assert!(
                layout.matches(write.key.as_bytes(), values),
                "the key of a row does not match its values"
            );
            let key = write.key.as_bytes().to_vec();
            if write.is_deletion {
                let columns = schema.fields.iter().flat_map(|field| field.columns.iter());
                for (column, value) in columns.zip(ColumnValues::new(values)) {
                    assert!(column.key_position > 0 || value.unwrap().is_none());
                }
                self.rows.remove(&key);
            } else {
                let version = LeafIndex::new(self.version);
                self.rows.insert(key, (version, values.to_vec()));
            }
            self.version += 1;
        }
        for write in command.index_writes.iter() {
            let key = write.key.as_bytes().to_vec();
            match &write.row {
                Some(row) => self.entries.insert(key, row.as_bytes().to_vec()),
                None => self.entries.remove(&key),
            };
        }
    }

    /// Checks that each index entry leads to a row.
    pub(crate) fn check(&self) {
        for (entry, row) in &self.entries {
            assert!(
                self.rows.contains_key(row),
                "the index entry {entry:02x?} leads nowhere"
            );
        }
    }
}

impl PartitionReader for Partition {
    type Error = Infallible;

    fn row_version(&mut self, key: &Key) -> Result<Option<LeafIndex>, Infallible> {
        Ok(self.rows.get(key.as_bytes()).map(|(version, _)| *version))
    }

    fn index_entry(&mut self, key: &Key) -> Result<Option<Key>, Infallible> {
        let entry = self.entries.get(key.as_bytes());
        Ok(entry.map(|row| Key::new(row.clone()).unwrap()))
    }

    fn visit_keys(
        &mut self,
        prefix: &Key,
        visit: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<(), Infallible> {
        let keys = self.rows.keys().chain(self.entries.keys());
        let mut keys = keys.filter(|key| key.starts_with(prefix.as_bytes()));
        let _ = keys.try_for_each(|key| visit(key).then_some(()));
        Ok(())
    }

    fn visit_indexed_rows(
        &mut self,
        start: &Key,
        end: &Key,
        visit: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<(), Infallible> {
        let range = start.as_bytes().to_vec()..end.as_bytes().to_vec();
        let mut rows = self.entries.range(range).map(|(_, row)| row);
        let _ = rows.try_for_each(|row| visit(row).then_some(()));
        Ok(())
    }

    /// Passes nothing, because each command was prepared from the current version.
    fn visit_changed_rows(
        &mut self,
        _: LeafCount,
        _: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<bool, Infallible> {
        Ok(true)
    }
}

fn visit_range<T>(
    map: &BTreeMap<Vec<u8>, T>,
    range: &KeyRange,
    mut visit: impl FnMut(&[u8], &T) -> ControlFlow<()>,
) {
    if range.start >= range.end {
        return;
    }
    let found = map.range(range.start.clone()..range.end.clone());
    let _ = match range.direction {
        Direction::Forward => found
            .into_iter()
            .try_for_each(|(key, value)| visit(key, value)),
        Direction::Backward => found.rev().try_for_each(|(key, value)| visit(key, value)),
    };
}

impl Storage for Partition {
    fn get_row(
        &self,
        key: &[u8],
        visit: &mut dyn FnMut(StoredRow<'_>),
    ) -> Result<(), StorageError> {
        // The partition has a row for each schema.
        let schemas = TableId::SCHEMAS.get().to_be_bytes();
        if key.starts_with(&schemas) {
            let is_known = |hash: &SchemaHash| {
                let mut escaped = Vec::new();
                for byte in hash.get().as_bytes() {
                    escaped.push(*byte);
                    // A key has `01` after each zero.
                    escaped.extend((*byte == 0).then_some(1));
                }
                key[9..].starts_with(&escaped)
            };
            if self.schemas.keys().any(is_known) {
                let version = Some(LeafIndex::new(0));
                let columns = &[];
                visit(StoredRow {
                    version,
                    signer: None,
                    columns,
                });
            }
            return Ok(());
        }
        if let Some((version, columns)) = self.rows.get(key) {
            let version = Some(*version);
            visit(StoredRow {
                version,
                signer: None,
                columns,
            });
        }
        Ok(())
    }

    fn scan_rows(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        visit_range(&self.rows, range, |key, (version, columns)| {
            let version = Some(*version);
            visit(
                key,
                StoredRow {
                    version,
                    signer: None,
                    columns,
                },
            )
        });
        Ok(())
    }

    fn scan_entries(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        visit_range(&self.entries, range, |key, row| visit(key, row));
        Ok(())
    }
}
