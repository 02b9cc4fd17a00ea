//! Rows of the catalogue.
//!
//! ```text
//! table 3 ‖ kind ‖ id ‖ part → definition
//! ```
//!
//! The kinds are in the order in which objects depend on each other, so a scan can load them.

use std::ops::ControlFlow;
use std::sync::Arc;

use pyralog_primitives::{Hash, LeafCount};
use pyralog_records::{Column, ColumnValues, Schema, SchemaHash};
use pyralog_types::command::TableId;
use pyralog_types::storage::{Direction, KeyRange, Storage};
use pyralog_types::{ColumnOrder, Datum, IndexId, KeyBuilder, SqlError, SqlState, prefix_end};

use super::encoding::{StoredDefinition, corrupt};
use crate::catalog::{Catalog, ColumnPosition, ObjectId};
use crate::write::{Origin, WriteSet, encode_row};

/// Number of the table of definitions.
const TABLE: u32 = TableId::DEFINITIONS.get();

/// Number of the table with the definitions of temporary objects, which no partition has.
const TEMPORARY_TABLE: u32 = ObjectId::FIRST_TEMPORARY.get();

/// Kind of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RowKind {
    NextId,
    Schema,
    Type,
    Relation,
    Comment,
    Role,
    Access,
    Readers,
}

/// Place of a definition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RowId {
    pub(super) kind: RowKind,
    pub(super) id: ObjectId,
    /// 0, or for a property of a column its number, from 1.
    pub(super) part: u16,
}

impl RowId {
    pub(super) fn new(kind: RowKind, id: ObjectId) -> Self {
        Self { kind, id, part: 0 }
    }

    fn columns(self) -> [Datum; 3] {
        let kind = match self.kind {
            RowKind::NextId => 0,
            RowKind::Schema => 1,
            RowKind::Type => 2,
            RowKind::Relation => 3,
            RowKind::Comment => 4,
            RowKind::Role => 5,
            RowKind::Access => 6,
            RowKind::Readers => 7,
        };
        [
            Datum::Int2(kind),
            Datum::Int8(self.id.get().into()),
            Datum::Int4(self.part.into()),
        ]
    }

    pub(super) fn key(self) -> Vec<u8> {
        let is_temporary = self.id.is_temporary();
        let mut key = prefix(if is_temporary { TEMPORARY_TABLE } else { TABLE });
        for column in self.columns() {
            key.push(&column, ColumnOrder::ASCENDING);
        }
        key.into_bytes()
    }
}

fn prefix(table: u32) -> KeyBuilder {
    KeyBuilder::new(IndexId { table, index: 0 })
}

/// Returns the schema of the rows of the catalogue.
fn definition_schema(origin: &Origin) -> Schema {
    let columns = [
        ("kind", "smallint", 1),
        ("id", "bigint", 2),
        ("part", "integer", 3),
        ("definition", "bytea", 0),
    ];
    let columns = columns.map(|(name, type_name, key)| Column::new(name, type_name, key));
    let name = "pyralog.definitions";
    let schema = columns.into_iter().collect::<Result<_, _>>();
    let schema = schema
        .and_then(|columns| Schema::new(origin.cluster, &origin.database, name, TABLE, 1, columns));
    schema.expect("the names are short")
}

/// Returns the key of a schema in the table of schemas.
fn schema_key(hash: Hash) -> Vec<u8> {
    let mut key = prefix(TableId::SCHEMAS.get());
    let hash = Datum::Bytea(hash.as_bytes().as_slice().into());
    key.push(&hash, ColumnOrder::ASCENDING);
    key.into_bytes()
}

/// Adds a schema to the write set, unless the partition has it. Those of temporary tables stay out.
pub(super) fn ensure_schema(
    schema: Schema,
    storage: &dyn Storage,
    writes: &mut WriteSet,
) -> Result<SchemaHash, SqlError> {
    let hash = schema.hash();
    let mut is_known = ObjectId::new(schema.table_id).is_temporary();
    storage.get_row(&schema_key(hash.get()), &mut |_| is_known = true)?;
    if !is_known {
        writes.add_schema(schema);
    }
    Ok(hash)
}

/// Writes or deletes a definition.
pub(super) fn write_definition(
    row: RowId,
    definition: Option<&StoredDefinition>,
    storage: &dyn Storage,
    writes: &mut WriteSet,
) -> Result<(), SqlError> {
    let schema = definition_schema(writes.origin());
    let schema = if row.id.is_temporary() {
        schema.hash()
    } else {
        ensure_schema(schema, storage, writes)?
    };
    let key: Arc<[u8]> = row.key().into();
    let mut expected = None;
    storage.get_row(&key, &mut |found| expected = found.version)?;
    let value = match definition {
        None => Datum::Null,
        Some(definition) => {
            let encoded = borsh::to_vec(definition);
            let encoded = encoded
                .map_err(|error| SqlError::new(SqlState::PROGRAM_LIMIT, error.to_string()))?;
            Datum::Bytea(encoded.into())
        }
    };
    let [kind, id, part] = row.columns();
    let values = encode_row(&[kind, id, part, value]);
    writes.set_system_row(&key, expected, schema, values, definition.is_none())
}

/// Reads the catalogue of a database. `version` is the one after the last change of the catalogue.
pub fn load_catalog(storage: &dyn Storage, version: LeafCount) -> Result<Catalog, SqlError> {
    let mut catalog = Catalog::new();
    let start = prefix(TABLE).into_bytes();
    let range = KeyRange {
        end: prefix_end(&start).unwrap_or_default(),
        start,
        direction: Direction::Forward,
    };
    let mut result = Ok(());
    storage.scan_rows(&range, &mut |_, row| {
        result = load_row(row.columns, &mut catalog);
        match result {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        }
    })?;
    result?;
    catalog.version = version;
    Ok(catalog)
}

/// Adds the temporary objects of a session to a catalogue. A table disappears if another session has
/// dropped the type of one of its columns.
pub fn add_temporary(writes: &WriteSet, catalog: &mut Catalog) {
    let start = prefix(TEMPORARY_TABLE).into_bytes();
    let range = KeyRange {
        end: prefix_end(&start).unwrap_or_default(),
        start,
        direction: Direction::Forward,
    };
    for (_, definition) in writes.written_rows(&range) {
        let _ = load_row(definition, catalog);
    }
}

fn load_row(columns: &[u8], catalog: &mut Catalog) -> Result<(), SqlError> {
    let values: Vec<_> = ColumnValues::new(columns)
        .collect::<Result<_, _>>()
        .map_err(|_| corrupt())?;
    let [_, Some(id), Some(part), Some(definition)] = values.as_slice() else {
        return Err(corrupt());
    };
    let id = <[u8; 8]>::try_from(*id).map(i64::from_le_bytes);
    let id = id.ok().and_then(|id| u32::try_from(id).ok());
    let id = ObjectId::new(id.ok_or_else(corrupt)?);
    let part = <[u8; 4]>::try_from(*part).map(i32::from_le_bytes);
    let part = part.ok().and_then(|part| u16::try_from(part).ok());
    let part = part.ok_or_else(corrupt)?;
    match borsh::from_slice(definition).map_err(|_| corrupt())? {
        StoredDefinition::Comment(comment) => {
            let column = part.checked_sub(1).map(ColumnPosition::new);
            catalog.set_comment(id, column, Some(&comment));
            Ok(())
        }
        StoredDefinition::Readers(role) => {
            let column = ColumnPosition::new(part.checked_sub(1).ok_or_else(corrupt)?);
            catalog.set_readers(id, column, ObjectId::new(role));
            Ok(())
        }
        definition => definition.load(id, catalog),
    }
}
