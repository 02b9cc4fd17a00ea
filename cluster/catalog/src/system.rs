//! Interface of the system catalogue for the engine.

use std::sync::{Arc, OnceLock};

use pyralog_sql::catalog::{ObjectId, ObjectName, Relation};
use pyralog_sql::expression::{call_system_function, is_relation_visible};
use pyralog_sql::{Environment, SystemCatalog, SystemRelation};
use pyralog_types::{Datum, SqlError};

use crate::definition::{
    constraint_definition, expression_text, index_definition, relation_name, serial_sequence,
    view_text,
};
use crate::functions::Function;
use crate::layout::{LAYOUTS, Layout};
use crate::reference::{find_object, format_type, name_of, to_id};
use crate::size::{relation_size, total_size};
use crate::value::text;
use crate::{tables, views};

/// Functions about kinds of objects that cannot exist here. They return NULL, as for any unknown id.
const WITHOUT_OBJECTS: [&str; 6] = [
    "pg_get_partition_constraintdef",
    "pg_get_partkeydef",
    "pg_get_statisticsobjdef",
    "pg_get_statisticsobjdef_columns",
    "pg_get_triggerdef",
    "shobj_description",
];

/// Relations and functions of `pg_catalog` and `information_schema`.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemTables;

/// Returns the relation with a layout. Each is created once.
fn relation(layout: &'static Layout) -> SystemRelation {
    static RELATIONS: OnceLock<Vec<OnceLock<SystemRelation>>> = OnceLock::new();
    let relations = RELATIONS.get_or_init(|| LAYOUTS.iter().map(|_| OnceLock::new()).collect());
    let index = LAYOUTS.binary_search_by_key(&layout.id, |layout| layout.id);
    let create = || match views::view(layout) {
        Some(view) => SystemRelation::View(Arc::new(view)),
        None => SystemRelation::Rows(Arc::new(tables::relation(layout))),
    };
    match index.ok().and_then(|index| relations.get(index)) {
        Some(known) => known.get_or_init(create).clone(),
        None => create(),
    }
}

impl SystemCatalog for SystemTables {
    fn relation(&self, schema: &str, name: &str) -> Option<SystemRelation> {
        Layout::find(schema, name).map(relation)
    }

    fn call(
        &self,
        function: &str,
        arguments: &[Datum],
        environment: &Environment<'_>,
    ) -> Result<Datum, SqlError> {
        let id = || arguments.first().and_then(to_id);
        let known_function = || id().and_then(Function::find);
        Ok(match function {
            "pg_get_indexdef" => index_definition(arguments, environment),
            "pg_get_constraintdef" => constraint_definition(arguments, environment)?,
            "pg_get_expr" => expression_text(arguments, environment),
            "pg_get_viewdef" => {
                let layout = id().and_then(Layout::find_id);
                match layout.and_then(views::query) {
                    Some(query) => text(&format!(" {query};")),
                    None => view_text(arguments, environment)?,
                }
            }
            "pg_get_serial_sequence" => serial_sequence(arguments, environment)?,
            "pg_get_function_arguments" => known_function().map_or(Datum::Null, |function| {
                text(&function.arguments(true, environment))
            }),
            "pg_get_function_identity_arguments" => known_function()
                .map_or(Datum::Null, |function| {
                    text(&function.arguments(false, environment))
                }),
            "pg_get_function_result" => {
                known_function().map_or(Datum::Null, |function| text(&function.result(environment)))
            }
            "format_type" => match id() {
                Some(own) if environment.catalog.find_type_by_id(own).is_none() => {
                    let name = format_type(own, environment);
                    text(&name.unwrap_or_else(|| "???".to_owned()))
                }
                _ => call_system_function(function, arguments, environment)?,
            },
            name if name.ends_with("_is_visible") => {
                is_visible(name, &arguments[0], environment)?.map_or(Datum::Null, Datum::Bool)
            }
            "pg_relation_size" | "pg_table_size" | "pg_indexes_size" | "pg_total_relation_size" => {
                relation_size(function, arguments, environment)?
            }
            "pg_database_size" => total_size("database", &arguments[0], environment)?,
            "pg_tablespace_size" => total_size("tablespace", &arguments[0], environment)?,
            "pg_stat_get_numscans" => Datum::Int8(0),
            "pg_get_functiondef" if known_function().is_none() => Datum::Null,
            "obj_description" => {
                let class = arguments.get(1).map(ToString::to_string);
                let found = id().map(|own| tables::comment(own, class.as_deref(), environment));
                found.transpose()?.flatten().unwrap_or(Datum::Null)
            }
            "pg_get_ruledef" => match id().and_then(|rule| environment.catalog.relation(rule)) {
                Some(view @ Relation::View(_)) => {
                    let query = view_text(arguments, environment)?;
                    let name = relation_name(view, environment);
                    text(&format!(
                        "CREATE RULE \"_RETURN\" AS\n    ON SELECT TO {name} DO INSTEAD {query}"
                    ))
                }
                _ => Datum::Null,
            },
            "pg_get_function_sqlbody" => {
                known_function().map_or(Datum::Null, |function| function.body().clone())
            }
            "pg_show_all_settings" => tables::settings(environment)?,
            "pg_available_extensions" => tables::available_extensions(environment),
            "pg_tablespace_location" => text(""),
            "pg_relation_is_updatable" => {
                // As PostgreSQL counts them: bits for UPDATE, INSERT and DELETE.
                let table = id().and_then(|own| environment.catalog.table(own));
                Datum::Int4(if table.is_some() { 4 | 8 | 16 } else { 0 })
            }
            "pg_column_is_updatable" => {
                Datum::Bool(id().is_some_and(|own| environment.catalog.table(own).is_some()))
            }
            name if WITHOUT_OBJECTS.contains(&name) => Datum::Null,
            name if name.ends_with("out") && name.starts_with("reg") => {
                name_of(name, arguments, environment)?
            }
            name if name.starts_with("reg") || name.starts_with("to_reg") => {
                match find_object(name, arguments, environment) {
                    Some(found) => found?,
                    None => call_system_function(name, arguments, environment)?,
                }
            }
            _ => call_system_function(function, arguments, environment)?,
        })
    }
}

/// Reports whether an object is found without its schema; `None` if it does not exist.
fn is_visible(
    function: &str,
    object: &Datum,
    environment: &Environment<'_>,
) -> Result<Option<bool>, SqlError> {
    let (catalog, path) = (environment.catalog, environment.search_path);
    let Some(id) = to_id(object) else {
        return Ok(None);
    };
    let class = match function.trim_end_matches("_is_visible") {
        "pg_table" => "pg_class",
        "pg_function" => "pg_proc",
        "pg_statistics_obj" => "pg_statistic_ext",
        class => class,
    };
    let Some(row) = environment.find_system_rows(class, 0, object)?.pop() else {
        return Ok(None);
    };
    Ok(Some(match class {
        "pg_type" if catalog.relation(id).is_none() => match catalog.user_type(id) {
            Some(own) => {
                let name = ObjectName {
                    schema: None,
                    name: own.name.clone(),
                };
                catalog
                    .find_type(&name, path)
                    .is_some_and(|found| found.id == own.id)
            }
            None => to_id(&row[2]) == Some(ObjectId::SYSTEM_SCHEMA),
        },
        "pg_class" | "pg_type" => is_relation_visible(&row[1].to_string(), id, environment),
        _ => true,
    }))
}
