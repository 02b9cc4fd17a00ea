//! Compiler of the columns, indexes and constraints of a table.

use pyralog_tables::Objects;
use pyralog_tables::form::{self, Node, Object, ObjectKey, Part, Rule, Source};
use pyralog_types::SqlError;

use super::expression::{compile_expression, compile_type, to_cell};
use crate::catalog::{ColumnPosition, ConstraintKind, Generation, IndexTerm, Table};
use crate::session::Environment;

fn positions(columns: &[ColumnPosition]) -> Vec<u16> {
    columns.iter().map(|column| column.get()).collect()
}

pub(super) fn compile_parts(
    table: &Table,
    environment: &Environment<'_>,
) -> Result<Objects, SqlError> {
    let compile = |text: &str| compile_expression(text, table, None, environment);
    let mut parts = Objects::new();
    for (position, _) in (0..).zip(&table.columns) {
        parts.insert(
            ObjectKey::new(table.id, Part::Column(position)),
            compile_column(table, ColumnPosition::new(position), environment)?,
        );
    }
    for index in &table.indexes {
        let terms = index.columns.iter().map(|column| {
            let value = match &column.term {
                IndexTerm::Column(position) => form::Expression(vec![Node::Column(position.get())]),
                IndexTerm::Expression(text, _) => compile(text)?,
            };
            Ok(form::IndexTerm {
                value,
                is_descending: column.order.is_descending,
                has_nulls_first: column.order.has_nulls_first,
            })
        });
        let compiled = form::Index {
            table: table.id,
            name: index.name.clone(),
            terms: terms.collect::<Result<_, SqlError>>()?,
            included: positions(&index.included),
            is_unique: index.is_unique,
            has_distinct_nulls: index.has_distinct_nulls,
            predicate: index.predicate.as_deref().map(compile).transpose()?,
        };
        parts.insert(
            ObjectKey::new(index.id, Part::Whole),
            Object::Index(compiled),
        );
    }
    for constraint in &table.constraints {
        let rule = match &constraint.kind {
            ConstraintKind::PrimaryKey { columns, index } => {
                index.map_or_else(|| Rule::RowKey(positions(columns)), Rule::PrimaryKey)
            }
            ConstraintKind::Unique { index, .. } => Rule::Unique(*index),
            ConstraintKind::Check(text) => Rule::Check(compile(text)?),
            ConstraintKind::ForeignKey(key) => Rule::ForeignKey(form::ForeignKey {
                columns: positions(&key.columns),
                parent: key.referenced_table,
                parent_columns: positions(&key.referenced_columns),
                on_delete: key.on_delete,
                on_update: key.on_update,
                is_full_match: key.is_full_match,
            }),
        };
        let compiled = form::Constraint {
            table: table.id,
            name: constraint.name.clone(),
            rule,
            deferral: constraint.deferral,
            is_validated: constraint.is_validated,
        };
        parts.insert(
            ObjectKey::new(constraint.id, Part::Whole),
            Object::Constraint(compiled),
        );
    }
    Ok(parts)
}

fn compile_column(
    table: &Table,
    position: ColumnPosition,
    environment: &Environment<'_>,
) -> Result<Object, SqlError> {
    let column = &table.columns[position.to_index()];
    if column.is_dropped {
        return Ok(Object::DroppedColumn);
    }
    let value_type = compile_type(&column.column_type, environment.catalog)?;
    let compile = |text| compile_expression(text, table, Some(column), environment);
    let source = match (&column.generation, &column.default) {
        (
            Some(Generation::Identity {
                sequence,
                is_always,
            }),
            _,
        ) => Some(Source::Identity {
            sequence: *sequence,
            is_always: *is_always,
        }),
        (Some(Generation::Stored(text)), _) => Some(Source::Generated(compile(text)?)),
        (None, Some(text)) => Some(Source::Default(compile(text)?)),
        (None, None) => None,
    };
    let readers = environment
        .catalog
        .private_columns(table)
        .find_map(|(private, role)| (private == position).then_some(role));
    Ok(Object::Column(form::Column {
        name: column.name.clone(),
        value_type,
        is_nullable: column.is_nullable,
        source,
        missing: to_cell(&column.missing),
        readers,
    }))
}
