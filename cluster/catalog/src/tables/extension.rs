//! `pg_extension`: schemas with external tables.
//!
//! PostgreSQL's tools know such objects as parts of an extension, so `pg_dump` leaves them out.

use pyralog_sql::Environment;
use pyralog_sql::catalog::{Catalog, ObjectId, SqlSchema};
use pyralog_types::{Datum, SqlError};

use crate::value::{Row, Template, id, name, text};

/// Version of all extensions.
const VERSION: &str = "1.0";

/// Returns the schemas with external tables. An extension has the id of its schema.
fn schemas(catalog: &Catalog) -> impl Iterator<Item = &SqlSchema> {
    catalog.schemas().filter(|schema| schema.id.is_external())
}

/// Returns the parts of all extensions, each with the relation that lists it.
pub(super) fn external_objects(
    catalog: &Catalog,
) -> impl Iterator<Item = (&'static str, ObjectId)> {
    let schemas = schemas(catalog).map(|schema| ("pg_namespace", schema.id));
    let tables = catalog.relations().filter(|table| table.id().is_external());
    schemas.chain(tables.map(|table| ("pg_class", table.id())))
}

/// Returns name, version and comment of all extensions.
pub(super) fn available(catalog: &Catalog) -> Vec<Row> {
    let rows = schemas(catalog).map(|schema| vec![name(&schema.name), text(VERSION), Datum::Null]);
    rows.collect()
}

pub(super) fn extensions(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = ["oid", "extname", "extnamespace"];
    let defaults = [
        ("extowner", id(ObjectId::SUPERUSER)),
        ("extrelocatable", Datum::Bool(false)),
        ("extversion", text(VERSION)),
    ];
    let template = Template::new("pg_extension", columns, &defaults);
    let schemas = schemas(environment.catalog);
    let rows =
        schemas.map(|schema| template.row([id(schema.id), name(&schema.name), id(schema.id)]));
    Ok(rows.collect())
}
