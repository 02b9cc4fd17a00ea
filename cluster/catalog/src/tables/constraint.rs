//! `pg_constraint` and `pg_index`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use pyralog_sql::catalog::{
    Catalog, ColumnPosition, Constraint, ConstraintKind, Deferral, ForeignKey, IndexTerm, ObjectId,
    ReferentialAction, Table,
};
use pyralog_sql::ddl::expression_columns;
use pyralog_sql::{Environment, SqlType};
use pyralog_types::{ColumnType, Datum, SqlError};

use crate::constant;
use crate::index::{IndexInfo, index_of, indexes, tables};
use crate::layout::Layout;
use crate::reference::to_id;
use crate::value::{Row, Template, array, id, int2, name, oid, text, vector};

/// Operator classes that are the default for a type, by the id of the type.
static CLASSES: LazyLock<BTreeMap<Datum, Datum>> = LazyLock::new(|| {
    let position = |column| Layout::of("pg_opclass").position(column);
    let (input, is_default) = (position("opcintype"), position("opcdefault"));
    let rows = constant::rows("pg_opclass").expect("there are operator classes");
    let rows = rows.rows().iter();
    let defaults = rows.filter(|row| row[is_default] == Datum::Bool(true));
    defaults
        .map(|row| (row[input].clone(), row[0].clone()))
        .collect()
});

/// Equality operators by the ids of their operands.
static EQUALITY: LazyLock<BTreeMap<(Datum, Datum), Datum>> = LazyLock::new(|| {
    let position = |column| Layout::of("pg_operator").position(column);
    let (left, right) = (position("oprleft"), position("oprright"));
    let symbol = position("oprname");
    let rows = constant::rows("pg_operator").expect("there are operators");
    let rows = rows.rows().iter().filter(|row| row[symbol] == text("="));
    rows.map(|row| ((row[left].clone(), row[right].clone()), row[0].clone()))
        .collect()
});

/// Returns the type whose operators serve a column.
fn operator_type(column_type: &ColumnType) -> Datum {
    let found = match column_type {
        ColumnType::Varchar(_) => SqlType::Text,
        ColumnType::Enum(_) => SqlType::AnyEnum,
        ColumnType::Array(_) => SqlType::AnyArray,
        other => SqlType::from(other),
    };
    found.id().map_or(oid(0), id)
}

fn numbers(columns: &[ColumnPosition]) -> Vec<Datum> {
    let columns = columns.iter();
    columns.map(|column| int2(column.to_index() + 1)).collect()
}

fn action(action: ReferentialAction) -> Datum {
    text(match action {
        ReferentialAction::NoAction => "a",
        ReferentialAction::Restrict => "r",
        ReferentialAction::Cascade => "c",
        ReferentialAction::SetNull => "n",
        ReferentialAction::SetDefault => "d",
    })
}

/// Returns the id of the index to which a foreign key refers.
pub(super) fn referenced_index(catalog: &Catalog, key: &ForeignKey) -> Option<ObjectId> {
    let parent = catalog.table(key.referenced_table)?;
    let is_same = |columns: &[ColumnPosition]| {
        let referenced = &key.referenced_columns;
        columns.len() == referenced.len()
            && columns.iter().all(|column| referenced.contains(column))
    };
    let mut constraints = parent.constraints.iter().filter(|constraint| {
        matches!(&constraint.kind,
            ConstraintKind::PrimaryKey { columns, .. } | ConstraintKind::Unique { columns, .. }
                if is_same(columns))
    });
    constraints.find_map(index_of)
}

/// Returns the operators that compare the columns of a foreign key.
fn equalities(catalog: &Catalog, table: &Table, key: &ForeignKey) -> Datum {
    let Some(parent) = catalog.table(key.referenced_table) else {
        return Datum::Null;
    };
    let pairs = key.referenced_columns.iter().zip(&key.columns);
    let operators = pairs.map(|(referenced, own)| {
        let referenced = operator_type(&parent.columns[referenced.to_index()].column_type);
        let own = operator_type(&table.columns[own.to_index()].column_type);
        let same = EQUALITY.get(&(referenced.clone(), referenced.clone()));
        let found = EQUALITY.get(&(referenced, own)).or(same);
        found.cloned().unwrap_or_else(|| oid(0))
    });
    array(operators.collect())
}

pub(super) fn constraints(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = [
        "oid",
        "conname",
        "connamespace",
        "contype",
        "condeferrable",
        "condeferred",
        "convalidated",
        "conrelid",
        "conindid",
        "confrelid",
        "confupdtype",
        "confdeltype",
        "confmatchtype",
        "connoinherit",
        "conkey",
        "confkey",
        "conpfeqop",
        "conppeqop",
        "conffeqop",
        "conbin",
    ];
    let defaults = [
        ("contypid", oid(0)),
        ("conparentid", oid(0)),
        ("conislocal", Datum::Bool(true)),
        ("coninhcount", Datum::Int4(0)),
    ];
    let template = Template::new("pg_constraint", columns, &defaults);
    let catalog = environment.catalog;
    let mut rows = Vec::new();
    for table in tables(catalog) {
        for constraint in &table.constraints {
            let foreign = match &constraint.kind {
                ConstraintKind::ForeignKey(key) => Some(key),
                _ => None,
            };
            let index = match foreign {
                Some(key) => referenced_index(catalog, key),
                None => index_of(constraint),
            };
            let operators = foreign.map_or(Datum::Null, |key| equalities(catalog, table, key));
            let match_kind = |key: &ForeignKey| text(if key.is_full_match { "f" } else { "s" });
            let (kind, columns, condition) = describe(table, constraint);
            rows.push(template.row([
                id(constraint.id),
                name(&constraint.name),
                id(table.schema),
                text(kind),
                Datum::Bool(constraint.deferral != Deferral::NotDeferrable),
                Datum::Bool(constraint.deferral == Deferral::InitiallyDeferred),
                Datum::Bool(constraint.is_validated),
                id(table.id),
                index.map_or(oid(0), id),
                foreign.map_or(oid(0), |key| id(key.referenced_table)),
                foreign.map_or(text(" "), |key| action(key.on_update)),
                foreign.map_or(text(" "), |key| action(key.on_delete)),
                foreign.map_or(text(" "), match_kind),
                Datum::Bool(kind != "c"),
                columns,
                foreign.map_or(Datum::Null, |key| array(numbers(&key.referenced_columns))),
                operators.clone(),
                operators.clone(),
                operators,
                condition,
            ]));
        }
    }
    Ok(rows)
}

/// Finds the table of a constraint.
pub(crate) fn constrained_table(
    constraint: ObjectId,
    environment: &Environment<'_>,
) -> Result<Option<ObjectId>, SqlError> {
    let layout = Layout::of("pg_constraint");
    let rows = environment
        .catalog
        .system_rows(layout.id, || constraints(environment))?;
    let found = rows.find(0, &id(constraint)).first();
    let table = found.map(|position| &rows.rows()[*position][layout.position("conrelid")]);
    Ok(table.and_then(to_id))
}

/// Returns the letter of a constraint, its columns, and the condition of a check.
fn describe(table: &Table, constraint: &Constraint) -> (&'static str, Datum, Datum) {
    let (kind, columns) = match &constraint.kind {
        ConstraintKind::PrimaryKey { columns, .. } => ("p", columns),
        ConstraintKind::Unique { columns, .. } => ("u", columns),
        ConstraintKind::ForeignKey(key) => ("f", &key.columns),
        ConstraintKind::Check(condition) => {
            let columns = numbers(&expression_columns(table, condition));
            let columns = (!columns.is_empty()).then(|| array(columns));
            return ("c", columns.unwrap_or(Datum::Null), text(condition));
        }
    };
    (kind, array(numbers(columns)), Datum::Null)
}

pub(super) fn index_rows(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = [
        "indexrelid",
        "indrelid",
        "indnatts",
        "indnkeyatts",
        "indisunique",
        "indnullsnotdistinct",
        "indisprimary",
        "indimmediate",
        "indkey",
        "indcollation",
        "indclass",
        "indoption",
        "indexprs",
        "indpred",
    ];
    let defaults = [
        ("indisexclusion", Datum::Bool(false)),
        ("indisclustered", Datum::Bool(false)),
        ("indisvalid", Datum::Bool(true)),
        ("indcheckxmin", Datum::Bool(false)),
        ("indisready", Datum::Bool(true)),
        ("indislive", Datum::Bool(true)),
        ("indisreplident", Datum::Bool(false)),
    ];
    let template = Template::new("pg_index", columns, &defaults);
    let mut rows = Vec::new();
    for table in tables(environment.catalog) {
        for index in indexes(table) {
            rows.push(index_row(&template, &index));
        }
    }
    Ok(rows)
}

fn index_row(template: &Template<14>, index: &IndexInfo<'_>) -> Row {
    let (mut keys, mut collations) = (Vec::new(), Vec::new());
    let (mut classes, mut options) = (Vec::new(), Vec::new());
    for column in index.key_columns() {
        let (number, column_type) = match &column.term {
            IndexTerm::Column(position) => {
                let position = position.to_index();
                (position + 1, &index.table.columns[position].column_type)
            }
            IndexTerm::Expression(_, column_type) => (0, column_type),
        };
        keys.push(int2(number));
        let is_text = matches!(
            column_type,
            ColumnType::Text | ColumnType::Varchar(_) | ColumnType::Char(_)
        );
        collations.push(oid(if is_text { 100 } else { 0 }));
        let class = CLASSES.get(&operator_type(column_type));
        classes.push(class.cloned().unwrap_or_else(|| oid(0)));
        let option =
            i16::from(column.order.is_descending) | i16::from(column.order.has_nulls_first) << 1;
        options.push(Datum::Int2(option));
    }
    keys.extend(
        index
            .included
            .iter()
            .map(|position| int2(position.to_index() + 1)),
    );
    let expressions = index.expressions();
    let is_immediate = index
        .constraint
        .is_none_or(|constraint| constraint.deferral == Deferral::NotDeferrable);
    template.row([
        id(index.id),
        id(index.table.id),
        int2(index.columns.len()),
        int2(index.key_columns().len()),
        Datum::Bool(index.is_unique),
        Datum::Bool(!index.has_distinct_nulls),
        Datum::Bool(index.is_primary()),
        Datum::Bool(is_immediate),
        vector(keys),
        vector(collations),
        vector(classes),
        vector(options),
        if expressions.is_empty() {
            Datum::Null
        } else {
            text(&expressions.join(", "))
        },
        index.predicate.map_or(Datum::Null, text),
    ])
}
