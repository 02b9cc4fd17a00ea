//! `pg_class`: tables, views, indexes and sequences.

use std::collections::BTreeSet;

use pyralog_sql::catalog::{Catalog, ConstraintKind, ObjectId, Relation};
use pyralog_sql::{Environment, SECRET_RELATIONS};
use pyralog_types::{Datum, SqlError};

use super::extension::external_objects;
use super::namespace::{INFORMATION_SCHEMA, schema_id, system_schema_access};
use super::role::{access_list, owner};
use crate::index::{indexes, tables};
use crate::layout::{LAYOUTS, Layout};
use crate::value::{Row, Template, array, id, int2, name, oid, text};

/// Ids of `pg_class` and `pg_namespace`.
const PG_CLASS: u32 = 1_259;
const PG_NAMESPACE: u32 = 2_615;

/// Access methods in `pg_am`.
const HEAP: u32 = 2;
const BTREE: u32 = 403;

fn template() -> Template<17> {
    let columns = [
        "oid",
        "relname",
        "relnamespace",
        "relkind",
        "relnatts",
        "reltype",
        "relam",
        "relhasindex",
        "relchecks",
        "relhasrules",
        "relhastriggers",
        "relreplident",
        "relfilenode",
        "relowner",
        "relacl",
        "relpersistence",
        "reloptions",
    ];
    let defaults = [
        ("reloftype", oid(0)),
        ("reltablespace", oid(0)),
        ("relpages", Datum::Int4(0)),
        // Unknown.
        ("reltuples", Datum::Float4(-1.0)),
        ("relallvisible", Datum::Int4(0)),
        ("reltoastrelid", oid(0)),
        ("relisshared", Datum::Bool(false)),
        ("relhassubclass", Datum::Bool(false)),
        ("relrowsecurity", Datum::Bool(false)),
        ("relforcerowsecurity", Datum::Bool(false)),
        ("relispopulated", Datum::Bool(true)),
        ("relispartition", Datum::Bool(false)),
        ("relrewrite", oid(0)),
        ("relfrozenxid", oid(0)),
        ("relminmxid", oid(0)),
    ];
    Template::new("pg_class", columns, &defaults)
}

/// Returns the privileges on a relation of the system catalogue.
fn system_access(relation: &Layout) -> Datum {
    let is_secret = SECRET_RELATIONS.contains(&relation.name);
    let everybody = (!is_secret).then_some("=r/postgres");
    let access = ["postgres=arwdDxt/postgres"].into_iter().chain(everybody);
    array(access.map(text).collect())
}

/// Returns the rows of `pg_init_privs`: privileges that `pg_dump` leaves out.
pub(super) fn initial_privileges(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = ["objoid", "classoid", "initprivs", "privtype"];
    let defaults = [("objsubid", Datum::Int4(0))];
    let template = Template::new("pg_init_privs", columns, &defaults);
    let relations = LAYOUTS.iter().map(|layout| {
        let access = system_access(layout);
        template.row([id(layout.id), oid(PG_CLASS), access, text("i")])
    });
    let catalog = environment.catalog;
    let external = external_objects(catalog).map(|(class, own)| {
        let class = if class == "pg_class" {
            PG_CLASS
        } else {
            PG_NAMESPACE
        };
        template.row([id(own), oid(class), access_list(own, catalog), text("e")])
    });
    let schemas = [ObjectId::SYSTEM_SCHEMA, INFORMATION_SCHEMA].map(|schema| {
        let access = system_schema_access(catalog);
        template.row([id(schema), oid(PG_NAMESPACE), access, text("i")])
    });
    Ok(relations.chain(schemas).chain(external).collect())
}

/// Returns the relations of the system catalogue.
pub(super) fn system_classes() -> Vec<Row> {
    let template = template();
    let rows = LAYOUTS.iter().map(|layout| {
        template.row([
            id(layout.id),
            text(layout.name),
            id(schema_id(layout.schema)),
            text(if layout.is_view { "v" } else { "r" }),
            int2(layout.columns.len()),
            oid(0),
            oid(if layout.is_view { 0 } else { HEAP }),
            Datum::Bool(false),
            Datum::Int2(0),
            Datum::Bool(layout.is_view),
            Datum::Bool(false),
            text("n"),
            oid(0),
            id(ObjectId::SUPERUSER),
            system_access(layout),
            text("p"),
            Datum::Null,
        ])
    });
    rows.collect()
}

/// Returns the tables that refer to others or are referred to: PostgreSQL has triggers for them.
fn tables_with_references(catalog: &Catalog) -> BTreeSet<ObjectId> {
    let mut found = BTreeSet::new();
    for table in tables(catalog) {
        for constraint in &table.constraints {
            if let ConstraintKind::ForeignKey(key) = &constraint.kind {
                found.extend([table.id, key.referenced_table]);
            }
        }
    }
    found
}

/// Returns the options of a view; NULL if there are none.
fn options(relation: &Relation) -> Datum {
    let Relation::View(view) = relation else {
        return Datum::Null;
    };
    let options: Vec<_> = view.options.texts().map(|option| text(&option)).collect();
    if options.is_empty() {
        Datum::Null
    } else {
        array(options)
    }
}

/// Returns the relations of users.
pub(super) fn classes(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let template = template();
    let references = tables_with_references(environment.catalog);
    let mut rows = Vec::new();
    for relation in environment.catalog.relations() {
        let own = relation.id();
        let (kind, column_count, access_method) = match relation {
            Relation::Table(table) => ("r", table.columns.len(), HEAP),
            Relation::View(view) => ("v", view.columns.len(), 0),
            Relation::Sequence(_) => ("S", 3, 0),
        };
        let indexes = match relation {
            Relation::Table(table) => indexes(table),
            _ => Vec::new(),
        };
        let check_count = match relation {
            Relation::Table(table) => {
                let kinds = table.constraints.iter().map(|constraint| &constraint.kind);
                kinds
                    .filter(|kind| matches!(kind, ConstraintKind::Check(_)))
                    .count()
            }
            _ => 0,
        };
        let is_sequence = matches!(relation, Relation::Sequence(_));
        let is_view = matches!(relation, Relation::View(_));
        let persistence = if own.is_temporary() { "t" } else { "p" };
        rows.push(template.row([
            id(own),
            name(relation.name()),
            id(relation.schema()),
            text(kind),
            int2(column_count),
            // The row type has the id of its table, as types have ids of their own.
            if is_sequence { oid(0) } else { id(own) },
            oid(access_method),
            Datum::Bool(!indexes.is_empty()),
            int2(check_count),
            Datum::Bool(is_view),
            Datum::Bool(references.contains(&own)),
            text(if kind == "r" { "d" } else { "n" }),
            if is_view { oid(0) } else { id(own) },
            owner(own, environment.catalog),
            access_list(own, environment.catalog),
            text(persistence),
            options(relation),
        ]));
        for index in indexes {
            rows.push(template.row([
                id(index.id),
                name(index.name),
                id(relation.schema()),
                text("i"),
                int2(index.columns.len()),
                oid(0),
                oid(BTREE),
                Datum::Bool(false),
                Datum::Int2(0),
                Datum::Bool(false),
                Datum::Bool(false),
                text("n"),
                id(index.id),
                owner(own, environment.catalog),
                Datum::Null,
                text(persistence),
                Datum::Null,
            ]));
        }
    }
    Ok(rows)
}
