//! Proof file that a table has no row with a primary key.
//!
//! A chain proof shows that the state lacks the key. Another one, of the same or a later height, shows that the table
//! has had its name and key columns since before that.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::Height;
use pyralog_primitives::action::Name;
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::codec::Canonical;
use pyralog_records::{Column, Schema};
use pyralog_types::{
    ColumnOrder, ColumnType, IndexId, KeyBuilder, ObjectId, SqlError, scalar_type,
};

use crate::error::unsupported;
use crate::form::Scalar;
use crate::meter::Meter;
use crate::proof::{SharedProofError, claimed_value};
use crate::state::{TableState, decode};
use crate::value;

/// Proof that a table of a shared database had no row with a key after a block.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct AbsenceProof {
    magic: [u8; 8],
    /// Proof that the state lacks the row.
    pub row: ChainProof,
    /// Proof of the [`TableState`].
    pub table: ChainProof,
    schema: Schema,
    /// Cells of the key.
    cells: Vec<Vec<u8>>,
}

impl Canonical for AbsenceProof {
    const ENCODED_BYTES_MAX: usize =
        2 * (ChainProof::ENCODED_BYTES_MAX + Schema::ENCODED_BYTES_MAX);
}

/// Content of a proof.
#[derive(Clone, Debug)]
pub struct AbsentKey<'a> {
    /// The database.
    pub database: Name,
    /// Schema with the name of the table.
    pub schema: &'a Schema,
    /// Columns of the key, with their cells.
    pub columns: Vec<(&'a Column, &'a [u8])>,
}

impl AbsenceProof {
    /// First bytes of a file, with the version of its format.
    pub const MAGIC: [u8; 8] = *b"PYRABS\x01\0";

    /// Assembles a proof.
    pub fn new(row: ChainProof, table: ChainProof, schema: Schema, cells: Vec<Vec<u8>>) -> Self {
        Self {
            magic: Self::MAGIC,
            row,
            table,
            schema,
            cells,
        }
    }

    /// Returns the columns of the primary key in its order, with their types.
    fn key_columns(schema: &Schema) -> Result<Vec<(&Column, ColumnType)>, SqlError> {
        let mut columns: Vec<_> = schema
            .fields
            .iter()
            .flat_map(|field| field.columns.iter())
            .filter(|column| column.key_position > 0)
            .collect();
        columns.sort_by_key(|column| column.key_position);
        let typed = columns.into_iter().map(|column| {
            let name = column.type_name.as_str();
            let found = if name.starts_with("character(") && !name.ends_with("[]") {
                Scalar::Char(None).to_column_type()
            } else {
                scalar_type(name)
            };
            Ok((
                column,
                found.ok_or_else(|| {
                    unsupported(format!("proving the absence of a key of type {name}"))
                })?,
            ))
        });
        typed.collect()
    }

    /// Returns the key that a row with these cells in its primary key would have.
    pub fn row_key(schema: &Schema, cells: &[Vec<u8>]) -> Result<Vec<u8>, SqlError> {
        let columns = Self::key_columns(schema)?;
        if columns.is_empty() || columns.len() != cells.len() {
            return Err(SqlError::parameter(format!(
                "the rows of the table have a key of {} columns",
                columns.len()
            )));
        }
        let mut key = KeyBuilder::new(IndexId {
            table: schema.table_id,
            index: 0,
        });
        for ((_, column_type), cell) in columns.iter().zip(cells) {
            let value = value::decode(column_type, cell, &Meter::unlimited())?;
            key.push(&value, ColumnOrder::ASCENDING);
        }
        Ok(key.into_bytes())
    }

    /// Checks the claims against each other. The heights are the results of verifying [`Self::row`] and [`Self::table`].
    pub fn open(
        &self,
        row_height: Height,
        table_height: Height,
    ) -> Result<AbsentKey<'_>, SharedProofError> {
        let (Some((database, row_key, None)), Some((other, table_key, Some(state)))) =
            (claimed_value(&self.row), claimed_value(&self.table))
        else {
            return Err(SharedProofError::NoAbsence);
        };
        let is_current = |state: TableState| {
            state.schema == self.schema.hash()
                && (state.schema_height..=table_height).contains(&row_height)
        };
        if database != other
            || table_key != TableState::key(ObjectId::new(self.schema.table_id))
            || !decode(state).is_ok_and(is_current)
        {
            return Err(SharedProofError::Schema);
        }
        if self.magic != Self::MAGIC
            || Self::row_key(&self.schema, &self.cells).ok() != Some(row_key)
        {
            return Err(SharedProofError::NoAbsence);
        }
        let columns = Self::key_columns(&self.schema)
            .into_iter()
            .flatten()
            .zip(&self.cells);
        Ok(AbsentKey {
            database,
            schema: &self.schema,
            columns: columns
                .map(|((column, _), cell)| (column, &cell[..]))
                .collect(),
        })
    }
}
