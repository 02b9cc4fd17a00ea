//! Texts of definitions: `pg_get_indexdef`, `pg_get_constraintdef` and similar functions.

use pyralog_parser::ast::ExprKind;
use pyralog_parser::parse_expression;
use pyralog_sql::Environment;
use pyralog_sql::catalog::{
    Catalog, ColumnPosition, Constraint, ConstraintKind, Deferral, IndexTerm, ObjectId, ObjectName,
    ReferentialAction, Relation, Table,
};
use pyralog_sql::deparse::{deparse_expression, deparse_view};
use pyralog_sql::expression::{parse_object_name, quote_identifier};
use pyralog_types::{Datum, SqlError, SqlState};

use crate::index::{IndexInfo, find_index, index_of};
use crate::reference::to_id;
use crate::tables::constrained_table;
use crate::value::text;

/// Reports whether the arguments ask for a text that is easy to read.
fn is_pretty(arguments: &[Datum], index: usize) -> bool {
    match arguments.get(index) {
        Some(Datum::Bool(is_pretty)) => *is_pretty,
        // The width of a line.
        Some(Datum::Int4(_)) => true,
        _ => false,
    }
}

/// Returns the name of a relation, with its schema unless the session finds it without.
pub(crate) fn relation_name(relation: &Relation, environment: &Environment<'_>) -> String {
    let name = ObjectName {
        schema: None,
        name: relation.name().clone(),
    };
    let found = environment
        .catalog
        .find_relation_id(&name, environment.search_path);
    if found == Some(relation.id()) {
        return quote_identifier(relation.name());
    }
    qualified_name(relation, environment.catalog)
}

fn qualified_name(relation: &Relation, catalog: &Catalog) -> String {
    let schema = catalog.schema(relation.schema());
    let schema = schema.map(|schema| format!("{}.", quote_identifier(&schema.name)));
    schema.unwrap_or_default() + &quote_identifier(relation.name())
}

fn column_list(table: &Table, columns: &[ColumnPosition]) -> String {
    let names = columns.iter().filter_map(|column| table.column(*column));
    let names = names.map(|column| quote_identifier(&column.name));
    names.collect::<Vec<_>>().join(", ")
}

fn include_clause(table: &Table, index: Option<ObjectId>) -> String {
    match index.and_then(|id| table.index(id)) {
        Some(index) if !index.included.is_empty() => {
            format!(" INCLUDE ({})", column_list(table, &index.included))
        }
        _ => String::new(),
    }
}

/// `pg_get_indexdef(index, column, pretty)`
pub(crate) fn index_definition(arguments: &[Datum], environment: &Environment<'_>) -> Datum {
    let found = arguments.first().and_then(to_id);
    let found = found.and_then(|id| find_index(environment.catalog, id));
    let Some(index) = found else {
        return Datum::Null;
    };
    let is_pretty = is_pretty(arguments, 2);
    if let Some(Datum::Int4(number @ 1..)) = arguments.get(1) {
        let number = usize::try_from(*number - 1).unwrap_or(usize::MAX);
        let column = index.columns.get(number);
        let column = column.map(|column| index_term(&index, &column.term, is_pretty, environment));
        return text(&column.unwrap_or_default());
    }
    let mut columns = Vec::new();
    for column in index.key_columns() {
        let mut text = index_term(&index, &column.term, is_pretty, environment);
        let order = column.order;
        if order.is_descending {
            text += " DESC";
        }
        if order.has_nulls_first != order.is_descending {
            text += if order.has_nulls_first {
                " NULLS FIRST"
            } else {
                " NULLS LAST"
            };
        }
        columns.push(text);
    }
    let unique = if index.is_unique { "UNIQUE " } else { "" };
    let table = environment.catalog.relation(index.table.id);
    let table = table.map(|table| {
        if is_pretty {
            relation_name(table, environment)
        } else {
            qualified_name(table, environment.catalog)
        }
    });
    let mut definition = format!(
        "CREATE {unique}INDEX {} ON {} USING btree ({})",
        quote_identifier(index.name),
        table.unwrap_or_default(),
        columns.join(", "),
    );
    definition += &include_clause(index.table, Some(index.id));
    if !index.has_distinct_nulls {
        definition += " NULLS NOT DISTINCT";
    }
    if let Some(predicate) = index.predicate {
        let predicate = deparse_expression(predicate, Some(index.table), is_pretty, environment);
        definition = format!("{definition} WHERE {predicate}");
    }
    text(&definition)
}

fn index_term(
    index: &IndexInfo<'_>,
    term: &IndexTerm,
    is_pretty: bool,
    environment: &Environment<'_>,
) -> String {
    match term {
        IndexTerm::Column(column) => column_list(index.table, &[*column]),
        IndexTerm::Expression(text, _) => {
            let text = deparse_expression(text, Some(index.table), is_pretty, environment);
            let is_call = parse_expression(&text).is_ok_and(|expr| {
                matches!(
                    expr.kind,
                    ExprKind::Function(_)
                        | ExprKind::Coalesce(_)
                        | ExprKind::Greatest(_)
                        | ExprKind::Least(_)
                        | ExprKind::NullIf(..)
                )
            });
            if is_call { text } else { format!("({text})") }
        }
    }
}

/// Finds a constraint with its table.
fn find_constraint<'e>(
    id: ObjectId,
    environment: &Environment<'e>,
) -> Result<Option<(&'e Table, &'e Constraint)>, SqlError> {
    let Some(table) = constrained_table(id, environment)? else {
        return Ok(None);
    };
    let table = environment.catalog.table(table);
    Ok(table.and_then(|table| {
        let mut constraints = table.constraints.iter();
        let found = constraints.find(|constraint| constraint.id == id)?;
        Some((&**table, found))
    }))
}

fn action_text(action: ReferentialAction) -> Option<&'static str> {
    match action {
        ReferentialAction::NoAction => None,
        ReferentialAction::Restrict => Some("RESTRICT"),
        ReferentialAction::Cascade => Some("CASCADE"),
        ReferentialAction::SetNull => Some("SET NULL"),
        ReferentialAction::SetDefault => Some("SET DEFAULT"),
    }
}

/// `pg_get_constraintdef(constraint, pretty)`
pub(crate) fn constraint_definition(
    arguments: &[Datum],
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    let catalog = environment.catalog;
    let found = match arguments.first().and_then(to_id) {
        Some(id) => find_constraint(id, environment)?,
        None => None,
    };
    let Some((table, constraint)) = found else {
        return Ok(Datum::Null);
    };
    let is_pretty = is_pretty(arguments, 1);
    let included = include_clause(table, index_of(constraint));
    let mut definition = match &constraint.kind {
        ConstraintKind::PrimaryKey { columns, .. } => {
            format!("PRIMARY KEY ({}){included}", column_list(table, columns))
        }
        ConstraintKind::Unique { columns, .. } => {
            let index = index_of(constraint).and_then(|id| find_index(catalog, id));
            let has_distinct_nulls = index.is_none_or(|index| index.has_distinct_nulls);
            let nulls = if has_distinct_nulls {
                ""
            } else {
                "NULLS NOT DISTINCT "
            };
            format!("UNIQUE {nulls}({}){included}", column_list(table, columns))
        }
        ConstraintKind::Check(condition) => {
            let condition = deparse_expression(condition, Some(table), is_pretty, environment);
            format!("CHECK ({condition})")
        }
        ConstraintKind::ForeignKey(key) => {
            let parent = catalog.relation(key.referenced_table);
            let name = parent.map(|parent| relation_name(parent, environment));
            let referenced = catalog.table(key.referenced_table);
            let referenced = referenced.map(|table| column_list(table, &key.referenced_columns));
            let mut definition = format!(
                "FOREIGN KEY ({}) REFERENCES {}({})",
                column_list(table, &key.columns),
                name.unwrap_or_default(),
                referenced.unwrap_or_default(),
            );
            if key.is_full_match {
                definition += " MATCH FULL";
            }
            if let Some(action) = action_text(key.on_update) {
                definition = format!("{definition} ON UPDATE {action}");
            }
            if let Some(action) = action_text(key.on_delete) {
                definition = format!("{definition} ON DELETE {action}");
            }
            definition
        }
    };
    definition += match constraint.deferral {
        Deferral::NotDeferrable => "",
        Deferral::InitiallyImmediate => " DEFERRABLE",
        Deferral::InitiallyDeferred => " DEFERRABLE INITIALLY DEFERRED",
    };
    if !constraint.is_validated {
        definition += " NOT VALID";
    }
    Ok(text(&definition))
}

/// `pg_get_viewdef(view, pretty)`
pub(crate) fn view_text(
    arguments: &[Datum],
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    let catalog = environment.catalog;
    let found = match arguments.first() {
        Some(Datum::Text(name)) => {
            let parsed = parse_object_name(name);
            let found = parsed
                .and_then(|name| catalog.find_relation(&name, environment.search_path))
                .ok_or_else(|| {
                    let message = format!("relation \"{name}\" does not exist");
                    SqlError::new(SqlState::UNDEFINED_TABLE, message)
                })?;
            Some(found)
        }
        other => other.and_then(to_id).and_then(|id| catalog.relation(id)),
    };
    match found {
        Some(Relation::View(view)) => {
            let (is_pretty, wrap_column) = match arguments.get(1) {
                Some(Datum::Int4(column)) => (true, usize::try_from(*column).unwrap_or(usize::MAX)),
                _ => (is_pretty(arguments, 1), 0),
            };
            Ok(text(&deparse_view(
                view,
                is_pretty,
                wrap_column,
                environment,
            )))
        }
        _ => Ok(Datum::Null),
    }
}

/// `pg_get_expr(expression, relation, pretty)`
pub(crate) fn expression_text(arguments: &[Datum], environment: &Environment<'_>) -> Datum {
    let [Datum::Text(expression), table, ..] = arguments else {
        return Datum::Null;
    };
    let table = to_id(table).and_then(|id| environment.catalog.table(id));
    let is_pretty = is_pretty(arguments, 2);
    let table = table.map(|table| &**table);
    text(&deparse_expression(
        expression,
        table,
        is_pretty,
        environment,
    ))
}

/// `pg_get_serial_sequence(table, column)`
pub(crate) fn serial_sequence(
    arguments: &[Datum],
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    let catalog = environment.catalog;
    let (table, column) = (arguments[0].to_string(), arguments[1].to_string());
    let found = parse_object_name(&table);
    let found = found.and_then(|name| catalog.find_relation(&name, environment.search_path));
    let found = found.ok_or_else(|| {
        let message = format!("relation \"{table}\" does not exist");
        SqlError::new(SqlState::UNDEFINED_TABLE, message)
    })?;
    let position = match found {
        Relation::Table(table) => table.find_column(&column).map(|found| found.0),
        _ => None,
    };
    let position = position.ok_or_else(|| {
        let own = found.name();
        let message = format!("column \"{column}\" of relation \"{own}\" does not exist");
        SqlError::new(SqlState::UNDEFINED_COLUMN, message)
    })?;
    let owner = Some((found.id(), position));
    let sequence = catalog.relations().find(
        |relation| matches!(relation, Relation::Sequence(sequence) if sequence.owner == owner),
    );
    let name = sequence.map(|sequence| text(&qualified_name(sequence, catalog)));
    Ok(name.unwrap_or(Datum::Null))
}
