//! Checks of a single row, and the keys that follow from it.

use pyralog_records::ColumnValues;
use pyralog_types::command::KEY_PREFIX_BYTES;
use pyralog_types::{ColumnOrder, Datum, IndexId, KeyBuilder, SqlError, SqlState};

use crate::catalog::table::{CheckRule, IndexRule, Reference, TableRules};
use crate::expression::Input;
use crate::meter::{Meter, STEP_COST};
use crate::overlay::check_key;
use crate::private::EncryptedValue;
use crate::value;

/// Keys of the values that a foreign key has in a row.
pub(super) struct Link {
    /// Key of the parent's row or index entry.
    pub(super) parent: Vec<u8>,
    /// Prefix of the entries of all rows that refer to it.
    pub(super) children: Vec<u8>,
}

/// Parent that a row needs.
pub(super) enum Target {
    /// A column is NULL.
    Nothing,
    /// No row can be the parent.
    Impossible,
    Parent(Link),
}

fn build_key(
    id: IndexId,
    columns: impl Iterator<Item = Result<(Datum, ColumnOrder), SqlError>>,
    meter: &Meter,
) -> Result<Vec<u8>, SqlError> {
    let mut key = KeyBuilder::new(id);
    for column in columns {
        let (value, order) = column?;
        meter.charge(STEP_COST + value::read_cost(&value))?;
        key.push(&value, order);
        check_key(key.as_bytes())?;
    }
    Ok(key.into_bytes())
}

/// Returns the key of an entry that several rows can have.
pub(super) fn shared_entry(prefix: &[u8], row_key: &[u8]) -> Vec<u8> {
    [prefix, &row_key[KEY_PREFIX_BYTES..]].concat()
}

impl TableRules {
    pub(super) fn mismatch(&self) -> SqlError {
        let message = format!(
            "a row does not match its key, or the columns of table \"{}\"",
            self.name
        );
        SqlError::new(SqlState::DATATYPE_MISMATCH, message)
    }

    /// Decodes the values of a row, which may be older than some columns.
    pub(crate) fn decode_row(&self, values: &[u8], meter: &Meter) -> Result<Vec<Datum>, SqlError> {
        meter.charge(STEP_COST * self.columns.len())?;
        let mut cells = ColumnValues::new(values);
        let row = self
            .columns
            .iter()
            .map(|column| match (cells.next(), column) {
                (Some(Err(_)), _) => Err(self.mismatch()),
                (Some(Ok(Some(cell))), Some(column)) => {
                    value::decode(&column.column_type, cell, meter)
                }
                (None, Some(column)) => Ok(column.missing.clone()),
                _ => Ok(Datum::Null),
            });
        row.collect()
    }

    /// Checks the modifiers of types, generated columns, `NOT NULL` and the key.
    pub(super) fn check_columns(
        &self,
        key: &[u8],
        private: &[(u16, EncryptedValue)],
        input: Input<'_>,
    ) -> Result<(), SqlError> {
        for ((column, value), position) in self.columns.iter().zip(input.row).zip(0..) {
            let Some(column) = column else { continue };
            let expected = column
                .generated
                .as_ref()
                .map_or_else(|| Ok(value.clone()), |program| program.evaluate(input))?;
            if !value::fit(&column.column_type, expected, input.meter)?.is_identical(value) {
                return Err(self.mismatch());
            }
            if !column.is_nullable
                && value.is_null()
                && private
                    .binary_search_by_key(&position, |(position, _)| *position)
                    .is_err()
            {
                let message = format!(
                    "null value in column \"{}\" of relation \"{}\" violates not-null constraint",
                    column.name, self.name
                );
                return Err(SqlError::new(SqlState::NOT_NULL_VIOLATION, message));
            }
        }
        let has_key = if self.key.is_empty() {
            // Any `bigint`.
            matches!(key[KEY_PREFIX_BYTES..], [1, _, _, _, _, _, _, _, _])
        } else {
            let columns = self.key.iter().map(|position| {
                Ok((
                    input.row[usize::from(*position)].clone(),
                    ColumnOrder::ASCENDING,
                ))
            });
            build_key(self.index_id(0), columns, input.meter)? == key
        };
        has_key.then_some(()).ok_or_else(|| self.mismatch())
    }
}

impl CheckRule {
    pub(super) fn check(&self, table: &TableRules, input: Input<'_>) -> Result<(), SqlError> {
        if self.condition.evaluate(input)? == Datum::Bool(false) {
            let message = format!(
                "a row of relation \"{}\" violates check constraint \"{}\"",
                table.name, self.name
            );
            return Err(SqlError::new(SqlState::CHECK_VIOLATION, message));
        }
        Ok(())
    }
}

impl IndexRule {
    /// Returns the key of the entry of a row, if it has one.
    pub(super) fn entry(
        &self,
        row_key: &[u8],
        input: Input<'_>,
    ) -> Result<Option<Vec<u8>>, SqlError> {
        if let Some(predicate) = &self.predicate
            && predicate.evaluate(input)? != Datum::Bool(true)
        {
            return Ok(None);
        }
        let mut is_exclusive = self.is_unique;
        let columns = self.terms.iter().map(|(term, order)| {
            let value = term.evaluate(input)?;
            is_exclusive &= !(value.is_null() && self.has_distinct_nulls);
            Ok((value, *order))
        });
        let key = build_key(self.id, columns, input.meter)?;
        Ok(Some(if is_exclusive {
            key
        } else {
            shared_entry(&key, row_key)
        }))
    }
}

impl Reference {
    pub(super) fn violation(&self) -> SqlError {
        SqlError::new(
            SqlState::FOREIGN_KEY_VIOLATION,
            format!(
                "the transaction violates foreign key constraint \"{}\"",
                self.name
            ),
        )
    }

    /// Returns the parent of a row.
    pub(super) fn target(&self, input: Input<'_>) -> Result<Target, SqlError> {
        let mut values = select(&self.key.columns, input)?;
        if values.iter().any(Datum::is_null) {
            let is_partial = self.key.is_full_match && !values.iter().all(Datum::is_null);
            return Ok(if is_partial {
                Target::Impossible
            } else {
                Target::Nothing
            });
        }
        for (value, cast) in values.iter_mut().zip(&self.casts) {
            if let Some(target) = cast {
                match value::cast(value.clone(), *target, input.meter) {
                    Err(error) if error.state() == SqlState::NUMERIC_RANGE => {
                        return Ok(Target::Impossible);
                    }
                    converted => *value = converted?,
                }
            }
        }
        self.link(&values, input.meter).map(Target::Parent)
    }

    /// Returns the keys by which others refer to a row of the parent table.
    pub(super) fn link_of_parent(&self, input: Input<'_>) -> Result<Link, SqlError> {
        self.link(&select(&self.key.parent_columns, input)?, input.meter)
    }

    fn link(&self, values: &[Datum], meter: &Meter) -> Result<Link, SqlError> {
        let parent = self
            .parent_order
            .iter()
            .map(|(position, order)| Ok((values[*position].clone(), *order)));
        let children = values
            .iter()
            .map(|value| Ok((value.clone(), ColumnOrder::ASCENDING)));
        Ok(Link {
            parent: build_key(self.parent_index, parent, meter)?,
            children: build_key(self.id, children, meter)?,
        })
    }
}

fn select(columns: &[u16], input: Input<'_>) -> Result<Vec<Datum>, SqlError> {
    input.meter.charge(STEP_COST * columns.len())?;
    Ok(columns
        .iter()
        .map(|position| input.row[usize::from(*position)].clone())
        .collect())
}
