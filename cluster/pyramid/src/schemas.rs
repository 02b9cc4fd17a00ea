//! Schemas of a partition: the rows of its table [`TableId::SCHEMAS`].
//!
//! Stored rows name their schema by the record that introduced it, which takes 8 bytes instead
//! of 32. The schemas of the tables that every partition has are fixed.

use std::collections::BTreeMap;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_kv::RowError;
use pyralog_primitives::codec::{Bytes, Canonical};
use pyralog_primitives::{LeafCount, LeafIndex};
use pyralog_records::{Column, ColumnValues, Schema, SchemaHash, push_value};
use pyralog_types::command::{ErasedContent, Key, NewRow, TableId, Write};
use pyralog_types::{ColumnOrder, Datum, IndexId, KeyBuilder, KeyLayout};

use crate::header::ClusterId;

/// Schema with what follows from it.
#[derive(Debug)]
pub(crate) struct HashedSchema {
    pub(crate) schema: Schema,
    pub(crate) hash: SchemaHash,
    pub(crate) key: KeyLayout,
}

/// All schemas of a partition.
#[derive(Clone, Debug)]
pub(crate) struct Schemas {
    cluster: ClusterId,
    /// Schemas of the tables that every partition has.
    fixed: BTreeMap<TableId, Arc<HashedSchema>>,
    /// Schemas of other tables, by the record that introduced them.
    by_record: BTreeMap<LeafIndex, Arc<HashedSchema>>,
    records: BTreeMap<SchemaHash, LeafIndex>,
}

impl From<Schema> for HashedSchema {
    fn from(schema: Schema) -> Self {
        Self {
            hash: schema.hash(),
            key: KeyLayout::of(&schema),
            schema,
        }
    }
}

/// Returns the schema of a table that every partition has.
fn fixed_schema(cluster: ClusterId, table: TableId) -> Schema {
    let (name, columns): (_, &[_]) = match table {
        TableId::SCHEMAS => ("schemas", &[("hash", "bytea"), ("definition", "bytea")]),
        TableId::SEQUENCES => (
            "sequences",
            &[
                ("id", "bigint"),
                ("last_value", "bigint"),
                ("is_called", "boolean"),
            ],
        ),
        TableId::ERASURES => (
            "erasures",
            &[
                ("transaction", "bigint"),
                ("role", "text"),
                ("row_count", "bigint"),
                ("records", "bytea"),
                ("deletions", "bytea"),
            ],
        ),
        TableId::ERASED_COLUMNS => (
            "erased_columns",
            &[
                ("transaction", "bigint"),
                ("role", "text"),
                ("row_count", "bigint"),
                ("changes", "bytea"),
            ],
        ),
        TableId::LATEST_RECORDS => (
            "latest_records",
            &[("record_count", "bigint"), ("root", "bytea")],
        ),
        _ => ("retention", &[("id", "smallint"), ("oldest", "bigint")]),
    };
    // The first column is the key.
    let columns = columns.iter().zip([1, 0, 0, 0, 0]);
    let columns = columns.map(|((name, type_name), key)| Column::new(name, type_name, key));
    let name = format!("pyralog.{name}");
    let schema = columns
        .collect::<Result<_, _>>()
        .and_then(|columns| Schema::new(cluster.get(), "pyralog", &name, table.get(), 1, columns));
    schema.expect("the names are short")
}

/// Returns the write that adds a schema to its partition.
pub fn insert_schema(schema: &Schema) -> Write {
    let (hash, mut values) = (schema.hash(), Vec::new());
    push_value(Some(hash.get().as_bytes()), &mut values);
    push_value(Some(&schema.encode()), &mut values);
    let key = Datum::Bytea(hash.get().as_bytes().as_slice().into());
    let cluster = ClusterId::new(schema.cluster);
    write_to(cluster, TableId::SCHEMAS, &key, None, values)
}

/// Returns the write that sets the oldest version that a partition retains.
pub fn set_oldest_version(
    cluster: ClusterId,
    oldest: LeafCount,
    expected_version: Option<LeafIndex>,
) -> Write {
    let mut values = Vec::new();
    push_value(Some(&0_i16.to_le_bytes()), &mut values);
    push_value(Some(&oldest.get().to_le_bytes()), &mut values);
    let table = TableId::RETENTION;
    write_to(cluster, table, &Datum::Int2(0), expected_version, values)
}

/// Last number of a sequence. Its row is in the partition, but changes without the transactions
/// that take numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct SequenceState {
    /// Last number, or the next one if `is_called` is unset.
    pub last_value: i64,
    /// Whether a transaction has taken the number.
    pub is_called: bool,
}

impl SequenceState {
    /// Returns the key of the row of a sequence.
    pub fn key(sequence: u32) -> Key {
        system_key(TableId::SEQUENCES, &Datum::Int8(sequence.into()))
    }

    /// Returns the write that sets the state.
    pub fn write(
        self,
        cluster: ClusterId,
        sequence: u32,
        expected_version: Option<LeafIndex>,
    ) -> Write {
        let mut values = Vec::new();
        push_value(Some(&i64::from(sequence).to_le_bytes()), &mut values);
        push_value(Some(&self.last_value.to_le_bytes()), &mut values);
        push_value(Some(&[u8::from(self.is_called)]), &mut values);
        let key = Datum::Int8(sequence.into());
        write_to(cluster, TableId::SEQUENCES, &key, expected_version, values)
    }

    /// Reads the id of the sequence from the values of its row.
    pub fn read_id(values: &[u8]) -> Option<u32> {
        let id = ColumnValues::new(values).next()?.ok()??;
        u32::try_from(i64::from_le_bytes(id.try_into().ok()?)).ok()
    }

    /// Reads the state from the values of its row.
    pub fn read(values: &[u8]) -> Option<Self> {
        let mut values = ColumnValues::new(values).skip(1);
        let last_value = i64::from_le_bytes(values.next()?.ok()??.try_into().ok()?);
        let is_called = values.next()?.ok()?? == [1];
        Some(Self {
            last_value,
            is_called,
        })
    }
}

/// Returns the key of the row with the oldest version.
pub(crate) fn retention_key() -> Key {
    system_key(TableId::RETENTION, &Datum::Int2(0))
}

/// Reads the oldest version from its row.
pub(crate) fn read_oldest_version(values: &[u8]) -> Option<LeafCount> {
    let value = ColumnValues::new(values).nth(1)?.ok()??;
    Some(LeafCount::new(u64::from_le_bytes(value.try_into().ok()?)))
}

pub(crate) fn system_key(table: TableId, column: &Datum) -> Key {
    let index = IndexId {
        table: table.get(),
        index: 0,
    };
    let mut key = KeyBuilder::new(index);
    key.push(column, ColumnOrder::ASCENDING);
    Key::new(key.into_bytes()).expect("the column is short")
}

pub(crate) fn write_to(
    cluster: ClusterId,
    table: TableId,
    key: &Datum,
    expected_version: Option<LeafIndex>,
    values: Vec<u8>,
) -> Write {
    Write {
        key: system_key(table, key),
        expected_version,
        row: NewRow {
            schema: fixed_schema(cluster, table).hash(),
            values: Bytes::new(values).expect("a schema is much shorter than a command"),
        },
        is_deletion: false,
        erased: ErasedContent::Nothing,
    }
}

impl Schemas {
    pub(crate) fn new(cluster: ClusterId) -> Self {
        let tables = [
            TableId::SCHEMAS,
            TableId::RETENTION,
            TableId::SEQUENCES,
            TableId::ERASURES,
            TableId::LATEST_RECORDS,
            TableId::ERASED_COLUMNS,
        ];
        let fixed = tables.map(|table| {
            let schema = HashedSchema::from(fixed_schema(cluster, table));
            (table, Arc::new(schema))
        });
        Self {
            cluster,
            fixed: fixed.into(),
            by_record: BTreeMap::new(),
            records: BTreeMap::new(),
        }
    }

    /// Reads a row of the table of schemas. Returns `None` if it is not a valid schema of this
    /// cluster.
    pub(crate) fn read_schema(&self, values: &[u8]) -> Option<HashedSchema> {
        let mut values = ColumnValues::new(values);
        let (hash, definition) = (values.next()?.ok()??, values.next()?.ok()??);
        let schema = HashedSchema::from(Schema::decode(definition).ok()?);
        let is_ours = schema.schema.cluster == self.cluster.get();
        let table = TableId::new(schema.schema.table_id);
        let is_other = table != TableId::new(0) && !self.fixed.contains_key(&table);
        let has_hash = schema.hash.get().as_bytes() == hash;
        let is_valid = schema.schema.is_valid() && is_ours && is_other && has_hash;
        is_valid.then_some(schema)
    }

    pub(crate) fn add(&mut self, record: LeafIndex, schema: HashedSchema) {
        self.records.insert(schema.hash, record);
        self.by_record.insert(record, Arc::new(schema));
    }

    /// Finds the schema of a new row, with the record that introduced it.
    pub(crate) fn find(
        &self,
        table: TableId,
        hash: SchemaHash,
    ) -> Option<(Option<LeafIndex>, &Arc<HashedSchema>)> {
        if let Some(fixed) = self.fixed.get(&table) {
            return (fixed.hash == hash).then_some((None, fixed));
        }
        let record = self.records.get(&hash)?;
        Some((Some(*record), self.by_record.get(record)?))
    }

    /// Returns the latest schema of a table.
    pub(crate) fn latest(&self, table: TableId) -> Option<&Arc<HashedSchema>> {
        let is_it = |schema: &&Arc<HashedSchema>| schema.schema.table_id == table.get();
        let fixed = self.fixed.get(&table);
        fixed.or_else(|| self.by_record.values().rev().find(is_it))
    }

    /// Returns the schema of a stored row.
    pub(crate) fn get(
        &self,
        key: &[u8],
        record: Option<LeafIndex>,
    ) -> Result<&Arc<HashedSchema>, RowError> {
        let schema = if let Some(record) = record {
            self.by_record.get(&record)
        } else {
            let table = key.first_chunk().ok_or(RowError::Length)?;
            self.fixed.get(&TableId::new(u32::from_be_bytes(*table)))
        };
        schema.ok_or(RowError::Missing)
    }
}
