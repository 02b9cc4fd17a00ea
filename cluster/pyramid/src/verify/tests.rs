//! Manipulated rows, which only a test can write.

use std::collections::BTreeMap;

use pyralog_kv::{Durability, Options};
use pyralog_primitives::codec::{Bytes, List, Version};
use pyralog_primitives::{LeafCount, LeafIndex, TimestampMs};
use pyralog_records::{Column, Schema, SecretSeed, TransactionNumber, push_value};
use pyralog_types::command::{
    Command, CommandId, CommandNumber, ErasedContent, Key, NewRow, SessionId, TableId, Write,
};
use pyralog_types::{ColumnOrder, Datum, IndexId, KeyBuilder};

use super::AuditProblem;
use crate::erasure::{ColumnErasure, ErasedColumns, Erasure, erase_columns};
use crate::header::PartitionId;
use crate::pyramid::Pyramid;
use crate::rows::{Current, History, HistoryKey, Log, LogEntry, LogKey, PartitionKey, ValueBytes};
use crate::schemas::insert_schema;

const TABLE: u32 = 2_000;

/// Partition whose first record is the schema of a table.
struct Table {
    pyramid: Pyramid,
    id: PartitionId,
    schema: Schema,
    command_count: u64,
}

impl Table {
    fn new() -> Self {
        let pyramid = Pyramid::in_memory(Options::default()).unwrap();
        let id = pyramid.create_partition().unwrap();
        let columns = [
            ("id", "integer", 1),
            ("name", "text", 0),
            ("city", "text", 0),
        ];
        let columns = columns.map(|(name, kind, key)| Column::new(name, kind, key).unwrap());
        let cluster = pyramid.cluster().get();
        let schema = Schema::new(cluster, "test", "public.rows", TABLE, 1, columns.into()).unwrap();
        let mut table = Self {
            pyramid,
            id,
            schema,
            command_count: 0,
        };
        table.commit(vec![insert_schema(&table.schema)]);
        table
    }

    fn commit(&mut self, writes: Vec<Write>) {
        self.command_count += 1;
        let snapshot = self.pyramid.snapshot(self.id).unwrap();
        let command = Command {
            format: Version::V1,
            id: CommandId {
                session: SessionId::new(1),
                number: CommandNumber::new(self.command_count),
            },
            transaction: TransactionNumber::new(self.command_count),
            read_version: snapshot.read_version(),
            catalog_version: snapshot.catalog_version(),
            time: TimestampMs::new(1),
            secret_seed: SecretSeed::new([7; 32]),
            writes: List::new(writes).unwrap(),
            index_writes: List::default(),
            conditions: List::default(),
        };
        self.pyramid.commit_blocking(self.id, command).unwrap();
    }

    /// Returns the write that inserts a row.
    fn row(&self, id: i32) -> Write {
        let mut key = KeyBuilder::new(IndexId {
            table: TABLE,
            index: 0,
        });
        key.push(&Datum::Int4(id), ColumnOrder::ASCENDING);
        let mut values = Vec::new();
        push_value(Some(&id.to_le_bytes()), &mut values);
        push_value(Some(b"ada"), &mut values);
        push_value(Some(b"paris"), &mut values);
        Write {
            key: Key::new(key.into_bytes()).unwrap(),
            expected_version: None,
            row: NewRow {
                schema: self.schema.hash(),
                values: Bytes::new(values).unwrap(),
            },
            is_deletion: false,
            erased: ErasedContent::Nothing,
        }
    }

    /// Returns the content of the record that deletes a row.
    fn without_values(&self, id: i32) -> NewRow {
        let mut values = Vec::new();
        push_value(Some(&id.to_le_bytes()), &mut values);
        push_value(None, &mut values);
        push_value(None, &mut values);
        NewRow {
            schema: self.schema.hash(),
            values: Bytes::new(values).unwrap(),
        }
    }

    fn key<'a>(&self, key: &'a Key) -> PartitionKey<'a> {
        PartitionKey {
            partition: self.id,
            key: key.as_bytes(),
        }
    }

    fn read(&self, key: &Key) -> Vec<u8> {
        let reader = self.pyramid.shared.database.reader();
        let row = reader.get::<Current, _>(&self.key(key), |row| Ok(row.0.to_vec()));
        row.unwrap().unwrap()
    }

    /// Writes a row, and optionally its log entry, without a transaction.
    fn put(&self, key: &Key, value: &[u8], entry: Option<(LeafIndex, LogEntry<'_>)>) {
        let mut batch = self.pyramid.shared.database.batch();
        batch.put::<Current>(&self.key(key), &ValueBytes(value));
        if let Some((index, entry)) = entry {
            let partition = self.id;
            batch.put::<Log>(&LogKey { partition, index }, &entry);
        }
        let written = self
            .pyramid
            .shared
            .write(batch, Durability::Synced, "a test");
        written.unwrap();
    }

    fn problems(&self) -> Vec<AuditProblem> {
        let mut reports = self.pyramid.audit(&BTreeMap::new()).unwrap();
        reports.remove(&self.id).unwrap().problems
    }
}

/// Changes each part of a stored row, and expects an error.
#[test]
fn changed_row_does_not_match_its_record() {
    let table = Table::new();
    let key = insert_schema(&table.schema).key;
    let stored = table.read(&key);
    table.pyramid.verify().unwrap();
    for byte in 0..stored.len() {
        let mut changed = stored.clone();
        changed[byte] ^= 1;
        table.put(&key, &changed, None);
        assert!(table.pyramid.verify().is_err(), "byte {byte}");
    }
    table.put(&key, &stored, None);
    table.pyramid.verify().unwrap();
}

/// Restores a row from an old copy of the disk.
#[test]
fn restored_content_of_an_erased_row_is_found() {
    let mut table = Table::new();
    let (insert, record) = (table.row(5), LeafIndex::new(1));
    table.commit(vec![insert.clone()]);
    let stored = table.read(&insert.key);
    let (partition, index) = (table.id, record);
    let reader = table.pyramid.shared.database.reader();
    let leaf = reader.get::<Log, _>(&LogKey { partition, index }, |entry| Ok(entry.leaf));
    let leaf = leaf.unwrap().unwrap();
    let erasure = Erasure {
        transaction: TransactionNumber::new(9),
        role: "ann".to_owned(),
        row_count: 1,
        records: vec![record],
        deletions: vec![1],
    };
    let erase = Write {
        expected_version: Some(record),
        is_deletion: true,
        erased: ErasedContent::All,
        row: table.without_values(5),
        ..insert.clone()
    };
    let cluster = table.pyramid.cluster();
    table.commit(vec![erasure.write(cluster), erase]);
    assert_eq!(table.problems(), []);
    let reports = table.pyramid.audit(&BTreeMap::new()).unwrap();
    let [erased] = &reports[&table.id].erasures[..] else {
        panic!("{reports:?}");
    };
    assert_eq!((&*erased.role, erased.row_count), ("ann", 1));

    let entry = LogEntry {
        leaf,
        previous: None,
        key: Some(insert.key.as_bytes()),
    };
    table.put(&insert.key, &stored, Some((record, entry)));
    let row = "row (5) of table public.rows".to_owned();
    assert_eq!(table.problems(), [AuditProblem::Restored { row, record }]);
}

/// Erases a column from a row with two versions, and then from one that was deleted before.
#[test]
fn only_erased_columns_may_be_missing() {
    const NAME: u16 = 1;
    let mut table = Table::new();
    let (insert, other) = (table.row(5), table.row(6));
    table.commit(vec![insert.clone(), other.clone()]);
    let delete = Write {
        expected_version: Some(LeafIndex::new(2)),
        is_deletion: true,
        row: table.without_values(6),
        ..other.clone()
    };
    table.commit(vec![delete.clone()]);
    let stored = table.read(&insert.key);
    let columns = ErasedContent::Columns(List::new(vec![NAME]).unwrap());
    let erasure = ColumnErasure {
        transaction: TransactionNumber::new(9),
        role: "ann".to_owned(),
        row_count: 2,
        changes: vec![ErasedColumns {
            columns: vec![NAME],
            records: vec![LeafIndex::new(1), LeafIndex::new(2)],
        }],
    };
    let update = Write {
        expected_version: Some(LeafIndex::new(1)),
        erased: columns.clone(),
        ..insert.clone()
    };
    let delete_again = Write {
        expected_version: None,
        erased: columns,
        ..delete
    };
    let cluster = table.pyramid.cluster();
    table.commit(vec![erasure.write(cluster), update, delete_again]);
    assert_eq!(table.problems(), []);
    let snapshot = table.pyramid.snapshot(table.id).unwrap();
    for key in [&insert.key, &other.key] {
        let before = snapshot.get_at(key.as_bytes(), LeafCount::new(3));
        let values = before.unwrap().unwrap().row().values.to_vec();
        assert!(!values.windows(3).any(|part| part == b"ada"));
        assert!(values.windows(5).any(|part| part == b"paris"));
    }

    // The history of the first row: its version before the erasure.
    let reader = table.pyramid.shared.database.reader();
    let replaced = HistoryKey {
        partition: table.id,
        key: insert.key.as_bytes(),
        replaced_by: LeafIndex::new(5),
    };
    let erased = reader.get::<History, _>(&replaced, |row| Ok(row.0.to_vec()));
    let erased = erased.unwrap().unwrap();
    let put = |row: &[u8]| {
        let mut batch = table.pyramid.shared.database.batch();
        batch.put::<History>(&replaced, &ValueBytes(row));
        let written = table
            .pyramid
            .shared
            .write(batch, Durability::Synced, "a test");
        written.unwrap();
    };
    let (row, record) = ("row (5) of table public.rows".to_owned(), LeafIndex::new(1));
    // Somebody restores the name.
    put(&stored);
    let restored = AuditProblem::Restored {
        row: row.clone(),
        record,
    };
    assert_eq!(table.problems(), [restored]);
    // Somebody hides the city too.
    let schemas = table.pyramid.shared.schemas(table.id).unwrap();
    let schema = schemas.latest(TableId::new(TABLE)).unwrap();
    put(&erase_columns(schema, erased.clone(), &[2])
        .unwrap()
        .unwrap());
    assert_eq!(
        table.problems(),
        [AuditProblem::MissingColumns { row, record }]
    );
    put(&erased);
    assert_eq!(table.problems(), []);
}
