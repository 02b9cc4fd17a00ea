//! Indexes of tables.

use pyralog_parser::ast::{CreateIndex, ExprKind, IndexColumnSyntax};
use pyralog_parser::parse_expression;
use pyralog_types::{ColumnOrder, ColumnType, SqlError, SqlState};

use super::change::Change;
use super::column::{check_column_collation, check_plain_columns, has_subquery};
use super::describe::index_column_names;
use super::name::relation_name;
use super::text::{condition_text, expression_text};
use super::tuning::check_operator_class;
use crate::catalog::{ColumnPosition, Index, IndexColumn, IndexTerm, Name, ObjectId, Table};
use crate::position::Locate as _;
use crate::query::BoundExpression;
use crate::sql_type::SqlType;

/// Maximum number of columns of an index, as in PostgreSQL.
const COLUMN_COUNT_MAX: usize = 32;

/// Properties of a new index.
pub(super) struct NewIndex {
    pub(super) name: Name,
    pub(super) is_unique: bool,
    pub(super) has_distinct_nulls: bool,
    pub(super) included: Vec<ColumnPosition>,
}

impl Change<'_> {
    /// Adds an index to a table, and returns its id.
    pub(super) fn push_index(
        &mut self,
        table: &mut Table,
        new: NewIndex,
        columns: Vec<IndexColumn>,
        predicate: Option<String>,
    ) -> Result<ObjectId, SqlError> {
        check_column_count(columns.len() + new.included.len())?;
        let id = self.allocate_id()?;
        table.indexes.push(Index {
            id,
            name: new.name,
            // Ids are never given out again, so the entries of a dropped index harm nobody.
            number: id.get(),
            columns,
            included: new.included,
            is_unique: new.is_unique,
            has_distinct_nulls: new.has_distinct_nulls,
            predicate,
        });
        Ok(id)
    }

    fn index_column(
        &self,
        table: &Table,
        column: &IndexColumnSyntax,
    ) -> Result<IndexColumn, SqlError> {
        check_plain_columns(&column.value, table)?;
        let text = expression_text(&column.value, &table.name);
        let term = if let ExprKind::Column(parts) = &parse_expression(&text)?.kind
            && let [name] = &parts[..]
        {
            let found = table.find_column(name).map(|(position, _)| position);
            IndexTerm::Column(found.ok_or_else(|| {
                let message = format!("column \"{name}\" does not exist");
                SqlError::new(SqlState::UNDEFINED_COLUMN, message)
            })?)
        } else {
            let bound = self.bind_over(table, &text);
            let bound = bound.map_err(|error| error.at_expression(&column.value))?;
            let sql_type = bound.sql_type().clone();
            let column_type = sql_type.to_column_type();
            let column_type = column_type.ok_or_else(|| {
                SqlError::unsupported(format!("an index on values of the type {sql_type}"))
            })?;
            check_immutable(bound, "index expression")?;
            IndexTerm::Expression(self.to_stored(&text, table)?, column_type)
        };
        let column_type = term_type(table, &term);
        check_column_collation(column.collation.as_ref(), column_type)?;
        if let Some(class) = &column.operator_class {
            check_operator_class(class, column_type)?;
        }
        let is_descending = column.is_descending.unwrap_or(false);
        let order = ColumnOrder {
            is_descending,
            has_nulls_first: column.has_nulls_first.unwrap_or(is_descending),
        };
        Ok(IndexColumn { term, order })
    }

    /// Checks the expressions of indexes after a column has got another type, and updates their types.
    pub(super) fn retype_indexes(&self, table: &mut Table) -> Result<(), SqlError> {
        let mut indexes = table.indexes.clone();
        for index in &mut indexes {
            for column in &mut index.columns {
                if let IndexTerm::Expression(text, _) = &column.term {
                    let value = parse_expression(&self.to_statement(text, table)?)?;
                    let syntax = IndexColumnSyntax {
                        value,
                        collation: None,
                        operator_class: None,
                        is_descending: None,
                        has_nulls_first: None,
                    };
                    column.term = self.index_column(table, &syntax)?.term;
                }
            }
        }
        table.indexes = indexes;
        Ok(())
    }

    /// Adds the index of `CREATE INDEX` to a table.
    pub(super) fn add_index(
        &mut self,
        table: &mut Table,
        syntax: &CreateIndex,
    ) -> Result<ObjectId, SqlError> {
        let included = included_columns(table, &syntax.included)?;
        let columns = syntax
            .columns
            .iter()
            .map(|column| self.index_column(table, column));
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        let predicate = match &syntax.predicate {
            None => None,
            Some(predicate) => {
                let text = condition_text(predicate, &table.name);
                let bound = self.bind_over(table, &text);
                let bound = bound.map_err(|error| error.at_expression(predicate))?;
                if *bound.sql_type() != SqlType::Bool {
                    let message = format!(
                        "argument of WHERE must be type boolean, not type {}",
                        bound.sql_type()
                    );
                    return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
                }
                check_immutable(bound, "index predicate")?;
                Some(self.to_stored(&text, table)?)
            }
        };
        let name = if let Some(name) = &syntax.name {
            name.clone()
        } else {
            let names =
                index_column_names(table, &[columns.clone(), plain_columns(&included)].concat());
            let names: Vec<_> = names.iter().map(String::as_str).collect();
            relation_name(&self.catalog, table.schema, &table.name, &names, "idx")
        };
        let new = NewIndex {
            name,
            is_unique: syntax.is_unique,
            has_distinct_nulls: syntax.has_distinct_nulls,
            included,
        };
        self.push_index(table, new, columns, predicate)
    }
}

fn check_immutable(bound: BoundExpression, place: &str) -> Result<(), SqlError> {
    let bound = bound.into_expression();
    if has_subquery(&bound) {
        let message = format!("cannot use subquery in {place}");
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    if bound.is_immutable() {
        return Ok(());
    }
    let message = format!("functions in {place} must be marked IMMUTABLE");
    Err(SqlError::new(SqlState::OBJECT_DEFINITION, message))
}

pub(super) fn plain_columns(columns: &[ColumnPosition]) -> Vec<IndexColumn> {
    let columns = columns.iter().map(|column| IndexColumn {
        term: IndexTerm::Column(*column),
        order: ColumnOrder::ASCENDING,
    });
    columns.collect()
}

pub(super) fn included_columns(
    table: &Table,
    names: &[Name],
) -> Result<Vec<ColumnPosition>, SqlError> {
    let columns = names.iter().map(|name| match table.find_column(name) {
        Some((position, _)) => Ok(position),
        None => Err(SqlError::new(
            SqlState::UNDEFINED_COLUMN,
            format!("column \"{name}\" does not exist"),
        )),
    });
    columns.collect()
}

/// Checks the number of columns in an index or in the key of the rows.
pub(super) fn check_column_count(count: usize) -> Result<(), SqlError> {
    if count > COLUMN_COUNT_MAX {
        let message = format!("cannot use more than {COLUMN_COUNT_MAX} columns in an index");
        return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, message));
    }
    Ok(())
}

fn term_type<'t>(table: &'t Table, term: &'t IndexTerm) -> &'t ColumnType {
    match term {
        IndexTerm::Column(position) => &table.columns[position.to_index()].column_type,
        IndexTerm::Expression(_, column_type) => column_type,
    }
}
