//! Format of the files: versions of rows with one schema, as a Parquet file with one row group.
//!
//! The columns of the table come first, and are read by their positions. Records hash cells, so a file
//! must return each cell exactly. If a Parquet value does not determine its cell, the column `_cells`
//! contains the cell as well.

use std::sync::Arc;

use bytes::Bytes;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::Type;
use pyralog_primitives::{LeafIndex, TimestampMs};
use pyralog_records::{
    Column, ColumnValues, Operation, Schema, TransactionNumber, ValuesError, push_value,
};

use crate::column::{ColumnKind, Value, read_column, write_column};
use crate::error::Cause;

/// Columns after those of the table.
const SYSTEM_COLUMNS: [(&str, ColumnKind<'static>); 7] = [
    ("_operation", ColumnKind::Text),
    ("_changed_at", ColumnKind::Timestamp { is_utc: true }),
    ("_transaction", ColumnKind::Int64),
    ("_record", ColumnKind::Int64),
    ("_replaced_by", ColumnKind::Int64),
    ("_salts", ColumnKind::Binary),
    ("_cells", ColumnKind::Binary),
];
const OPERATIONS: [Operation; 3] = [Operation::Insert, Operation::Update, Operation::Delete];

/// Replaced version of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchivedVersion {
    /// Kind of the change.
    pub operation: Operation,
    /// Time of the transaction.
    pub time: TimestampMs,
    /// Transaction that wrote the version.
    pub transaction: TransactionNumber,
    /// Record of the version.
    pub record: LeafIndex,
    /// Record that replaced the version.
    pub replaced_by: LeafIndex,
    /// Encoded salts of the record.
    pub salts: Vec<u8>,
    /// Encoded column values.
    pub values: Vec<u8>,
}

impl From<ValuesError> for Cause {
    fn from(error: ValuesError) -> Self {
        Self::Format(error.to_string())
    }
}

fn table_columns(schema: &Schema) -> impl Iterator<Item = &Column> {
    schema.fields.iter().flat_map(|field| field.columns.iter())
}

fn column_kinds(schema: &Schema) -> impl Iterator<Item = ColumnKind<'_>> {
    table_columns(schema).map(|column| ColumnKind::of(column.type_name.as_str()))
}

const fn operation_name(operation: Operation) -> &'static [u8] {
    match operation {
        Operation::Insert => b"INSERT",
        Operation::Update => b"UPDATE",
        Operation::Delete => b"DELETE",
    }
}

fn parquet_schema(schema: &Schema) -> Result<Type, Cause> {
    let mut fields = Vec::new();
    for (column, kind) in table_columns(schema).zip(column_kinds(schema)) {
        fields.push(Arc::new(kind.to_field(column.name.as_str())?));
    }
    for (name, kind) in SYSTEM_COLUMNS {
        let mut name = name.to_owned();
        while table_columns(schema).any(|column| column.name.as_str() == name) {
            name.push('_');
        }
        fields.push(Arc::new(kind.to_field(&name)?));
    }
    let group = Type::group_type_builder("history").with_fields(fields);
    Ok(group.build()?)
}

/// Encodes versions that have this schema as a Parquet file.
pub fn encode_file(schema: &Schema, versions: &[ArchivedVersion]) -> Result<Vec<u8>, Cause> {
    let kinds: Vec<_> = column_kinds(schema).collect();
    let mut columns: Vec<Vec<Value<'_>>> = vec![Vec::new(); kinds.len() + SYSTEM_COLUMNS.len()];
    for version in versions {
        schema.check_values(&version.values)?;
        let (mut cells, mut has_cells) = (Vec::new(), false);
        let row = ColumnValues::new(&version.values).zip(&kinds);
        for ((cell, kind), column) in row.zip(&mut columns) {
            let cell = cell?;
            let value = cell.and_then(|cell| kind.to_value(cell));
            let restored = value.as_deref().and_then(|value| kind.to_cell(value));
            let inexact = cell.filter(|_| restored.as_deref() != cell);
            has_cells |= inexact.is_some();
            push_value(inexact, &mut cells);
            column.push(value);
        }
        let number = |number: u64| Some(number.to_le_bytes().to_vec().into());
        let own: [Value<'_>; SYSTEM_COLUMNS.len()] = [
            Some(operation_name(version.operation).into()),
            number(version.time.get().saturating_mul(1_000)),
            number(version.transaction.get()),
            number(version.record.get()),
            number(version.replaced_by.get()),
            Some(version.salts.as_slice().into()),
            has_cells.then(|| cells.into()),
        ];
        for (column, value) in columns[kinds.len()..].iter_mut().zip(own) {
            column.push(value);
        }
    }
    let properties = WriterProperties::builder().set_compression(Compression::SNAPPY);
    let (schema, properties) = (parquet_schema(schema)?, properties.build());
    let mut file = SerializedFileWriter::new(Vec::new(), schema.into(), properties.into())?;
    let mut group = file.next_row_group()?;
    for values in columns {
        let writer = group.next_column()?;
        let mut writer = writer.expect("the schema has a field for each column");
        write_column(writer.untyped(), &values)?;
        writer.close()?;
    }
    group.close()?;
    Ok(file.into_inner()?)
}

/// Maximum number of versions in a file. Too low: small files. Too high: decoding one takes much memory.
pub const VERSION_COUNT_MAX: usize = 1 << 20;

/// Decodes a file whose hash is verified.
pub(crate) fn decode_file(schema: &Schema, content: Bytes) -> Result<Vec<ArchivedVersion>, Cause> {
    let invalid = || Cause::Format("the columns are not those of the table".to_owned());
    let file = SerializedFileReader::new(content)?;
    let column_count = schema.column_count();
    if file.num_row_groups() != 1 {
        return Err(invalid());
    }
    let group = file.get_row_group(0)?;
    if group.num_columns() != column_count + SYSTEM_COLUMNS.len() {
        return Err(invalid());
    }
    let count = usize::try_from(group.metadata().num_rows()).map_err(|_| invalid())?;
    if count > VERSION_COUNT_MAX {
        return Err(Cause::Format(format!("it has {count} rows")));
    }
    let mut own: [Vec<Vec<u8>>; SYSTEM_COLUMNS.len()] = Default::default();
    for (values, index) in own.iter_mut().zip(column_count..) {
        read_column(group.get_column_reader(index)?, count, &mut |_, value| {
            values.push(value.unwrap_or_default().to_vec());
        })?;
    }
    let [
        operations,
        times,
        transactions,
        records,
        replacers,
        salts,
        cells,
    ] = own;
    let versions = salts.into_iter().enumerate().map(|(row, salts)| {
        let number = |column: &[Vec<u8>]| Some(u64::from_le_bytes(*column[row].first_chunk()?));
        let mut known = OPERATIONS.into_iter();
        Some(ArchivedVersion {
            operation: known.find(|known| operation_name(*known) == operations[row])?,
            time: TimestampMs::new(number(&times)? / 1_000),
            transaction: TransactionNumber::new(number(&transactions)?),
            record: LeafIndex::new(number(&records)?),
            replaced_by: LeafIndex::new(number(&replacers)?),
            salts,
            values: Vec::new(),
        })
    });
    let mut versions = versions.collect::<Option<Vec<_>>>().ok_or_else(invalid)?;
    let mut cells: Vec<_> = cells.iter().map(|cells| ColumnValues::new(cells)).collect();
    for (index, kind) in column_kinds(schema).enumerate() {
        read_column(group.get_column_reader(index)?, count, &mut |row, value| {
            let exact = cells[row].next().and_then(Result::ok).flatten();
            let cell = exact.map(Into::into).or_else(|| kind.to_cell(value?));
            push_value(cell.as_deref(), &mut versions[row].values);
        })?;
    }
    for version in &mut versions {
        version.values.shrink_to_fit();
    }
    Ok(versions)
}
