//! `pg_namespace`: schemas.

use pyralog_sql::Environment;
use pyralog_sql::catalog::{Catalog, ObjectId};
use pyralog_types::{Datum, SqlError};

use super::role::{access_list, owner};
use crate::value::{Row, Template, array, id, name, text};

/// Schema `information_schema`.
pub(crate) const INFORMATION_SCHEMA: ObjectId = ObjectId::new(13_207);

/// Schema `pg_toast`, which is empty.
const TOAST_SCHEMA: ObjectId = ObjectId::new(99);

/// Returns the id of a system schema.
pub(crate) fn schema_id(schema: &str) -> ObjectId {
    if schema == "pg_catalog" {
        ObjectId::SYSTEM_SCHEMA
    } else {
        INFORMATION_SCHEMA
    }
}

fn template() -> Template<4> {
    let columns = ["oid", "nspname", "nspowner", "nspacl"];
    Template::new("pg_namespace", columns, &[])
}

/// Returns the privileges on a system schema.
pub(super) fn system_schema_access(catalog: &Catalog) -> Datum {
    let superuser = catalog.role_name(ObjectId::SUPERUSER);
    array(vec![
        text(&format!("{superuser}=UC/{superuser}")),
        text(&format!("=U/{superuser}")),
    ])
}

pub(super) fn namespaces(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let (template, catalog) = (template(), environment.catalog);
    let system = [
        (ObjectId::SYSTEM_SCHEMA, "pg_catalog"),
        (INFORMATION_SCHEMA, "information_schema"),
        (TOAST_SCHEMA, "pg_toast"),
    ];
    let system = system.map(|(own, schema)| {
        let access = match own {
            TOAST_SCHEMA => Datum::Null,
            _ => system_schema_access(catalog),
        };
        template.row([id(own), text(schema), id(ObjectId::SUPERUSER), access])
    });
    let schemas = catalog.schemas().map(|schema| {
        let access = access_list(schema.id, catalog);
        let owner = owner(schema.id, catalog);
        template.row([id(schema.id), name(&schema.name), owner, access])
    });
    Ok(system.into_iter().chain(schemas).collect())
}
