//! Relations about the objects of a session: cursors and prepared statements.

use pyralog_sql::Environment;
use pyralog_types::{Datum, SqlError};

use crate::value::{Row, Template, array, id, text};

pub(super) fn cursors(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let defaults = [
        ("is_holdable", Datum::Bool(false)),
        ("is_binary", Datum::Bool(false)),
    ];
    let template = Template::new(
        "pg_cursors",
        ["name", "statement", "is_scrollable", "creation_time"],
        &defaults,
    );
    let rows = environment.session.cursors().into_iter().map(|cursor| {
        template.row([
            text(&cursor.name),
            text(&cursor.text),
            Datum::Bool(cursor.is_scrollable),
            Datum::Timestamptz(cursor.created_at),
        ])
    });
    Ok(rows.collect())
}

pub(super) fn prepared_statements(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = [
        "name",
        "statement",
        "prepare_time",
        "parameter_types",
        "from_sql",
    ];
    let template = Template::new("pg_prepared_statements", columns, &[]);
    let statements = environment.session.prepared_statements().into_iter();
    let rows = statements.map(|statement| {
        template.row([
            text(&statement.name),
            text(&statement.text),
            Datum::Timestamptz(statement.prepared_at),
            array(statement.parameter_types.into_iter().map(id).collect()),
            Datum::Bool(statement.is_from_sql),
        ])
    });
    Ok(rows.collect())
}
