//! Relations whose rows are in memory.
//!
//! Their rows come from up to two sources: some are the same in all databases, others follow from
//! the definitions of users or from the session. Those of definitions are built once for each
//! version of the catalogue, when a query names the relation.

#![expect(
    clippy::unnecessary_wraps,
    reason = "the functions for all relations have one type"
)]

mod attribute;
mod class;
mod constraint;
mod depend;
mod extension;
mod lock;
mod namespace;
mod role;
mod server;
mod session;
mod types;

use std::sync::{Arc, OnceLock};

use pyralog_sql::catalog::{Name, SystemRows};
use pyralog_sql::{Environment, VirtualRelation};
use pyralog_types::{Datum, SqlError};

pub(crate) use self::constraint::constrained_table;
pub(crate) use self::depend::comment;
pub(crate) use self::namespace::schema_id;
pub use self::server::setting_description;
use crate::constant;
use crate::layout::Layout;
use crate::value::{Row, array};

/// Relations about objects and activities that cannot exist here, so that they have no rows.
const EMPTY: &str = include_str!("../data/empty.txt");

type Build = fn(&Environment<'_>) -> Result<Vec<Row>, SqlError>;

/// Source of the rows of a relation that are not constant.
enum Source {
    /// Definitions.
    Catalog(Build),
    /// Session, whose state can differ in each statement.
    Session(Build),
    None,
}

impl Source {
    fn of(relation: &str) -> Self {
        match relation {
            "pg_attrdef" => Self::Catalog(attribute::defaults),
            "pg_attribute" => Self::Catalog(attribute::attributes),
            "pg_auth_members" => Self::Catalog(role::members),
            "pg_authid" => Self::Catalog(role::roles),
            "pg_class" => Self::Catalog(class::classes),
            "pg_constraint" => Self::Catalog(constraint::constraints),
            "pg_cursors" => Self::Session(session::cursors),
            "pg_database" => Self::Session(server::databases),
            "pg_db_role_setting" => Self::Catalog(role::settings),
            "pg_depend" => Self::Catalog(depend::dependencies),
            "pg_description" => Self::Catalog(depend::descriptions),
            "pg_enum" => Self::Catalog(types::enum_labels),
            "pg_extension" => Self::Catalog(extension::extensions),
            "pg_index" => Self::Catalog(constraint::index_rows),
            "pg_init_privs" => Self::Catalog(class::initial_privileges),
            "pg_locks" => Self::Session(lock::locks),
            "pg_namespace" => Self::Catalog(namespace::namespaces),
            "pg_prepared_statements" => Self::Session(session::prepared_statements),
            "pg_rewrite" => Self::Catalog(types::rules),
            "pg_sequence" => Self::Catalog(types::sequences),
            "pg_settings" => Self::Session(server::settings),
            "pg_shdepend" => Self::Catalog(role::dependencies),
            "pg_stat_activity" => Self::Session(server::clients),
            "pg_tablespace" => Self::Session(server::tablespaces),
            "pg_timezone_names" => Self::Session(server::time_zones),
            "pg_type" => Self::Catalog(types::types),
            _ => Self::None,
        }
    }
}

/// Returns the rows that are the same in all databases.
fn constant_rows(layout: &'static Layout) -> Option<Arc<SystemRows>> {
    static CLASSES: OnceLock<Arc<SystemRows>> = OnceLock::new();
    static ATTRIBUTES: OnceLock<Arc<SystemRows>> = OnceLock::new();
    let (known, build): (_, fn() -> Vec<Row>) = match (layout.schema, layout.name) {
        ("pg_catalog", "pg_class") => (&CLASSES, class::system_classes),
        ("pg_catalog", "pg_attribute") => (&ATTRIBUTES, attribute::system_attributes),
        // The session has those.
        ("pg_catalog", "pg_settings") => return None,
        ("pg_catalog", name) => return constant::rows(name),
        _ => return None,
    };
    let rows = known.get_or_init(|| Arc::new(SystemRows::new(layout.id, build())));
    Some(Arc::clone(rows))
}

/// Returns rows as the result of a function.
fn records(rows: Vec<Row>) -> Datum {
    array(
        rows.into_iter()
            .map(|row| Datum::Record(row.into()))
            .collect(),
    )
}

/// Returns the rows of `pg_show_all_settings`.
pub(crate) fn settings(environment: &Environment<'_>) -> Result<Datum, SqlError> {
    server::settings(environment).map(records)
}

/// Returns the rows of `pg_available_extensions`.
pub(crate) fn available_extensions(environment: &Environment<'_>) -> Datum {
    records(extension::available(environment.catalog))
}

/// Creates the relation with a layout.
pub(crate) fn relation(layout: &'static Layout) -> VirtualRelation {
    let name = |name| Name::new(name).expect("PostgreSQL has the name");
    let columns = layout.columns.iter();
    let columns = columns.map(|column| (name(column.name), column.sql_type()));
    let rows = move |environment: &Environment<'_>| {
        let mut parts: Vec<_> = constant_rows(layout).into_iter().collect();
        let source = match layout.schema {
            "pg_catalog" => Source::of(layout.name),
            _ => Source::None,
        };
        match source {
            Source::Catalog(build) => {
                let catalog = environment.catalog;
                parts.push(catalog.system_rows(layout.id, || build(environment))?);
            }
            Source::Session(build) => {
                parts.push(Arc::new(SystemRows::new(layout.id, build(environment)?)));
            }
            Source::None => {
                let mut empty = EMPTY
                    .lines()
                    .filter(|line| !line.starts_with('#'))
                    .flat_map(str::split_whitespace);
                if parts.is_empty() && !empty.any(|name| name == layout.name) {
                    return Err(SqlError::unsupported(format!(
                        "{}.{}",
                        layout.schema, layout.name
                    )));
                }
            }
        }
        Ok(parts)
    };
    VirtualRelation {
        id: layout.id,
        name: name(layout.name),
        columns: columns.collect(),
        rows: Box::new(rows),
    }
}
