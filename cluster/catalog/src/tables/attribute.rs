//! `pg_attribute` and `pg_attrdef`: columns and their defaults.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use pyralog_sql::catalog::{
    Catalog, Column, Generation, IndexTerm, ObjectId, Relation, Table, View,
};
use pyralog_sql::ddl::{index_column_names, typed_default};
use pyralog_sql::expression::quote_identifier;
use pyralog_sql::query::{ResultColumn, prepare_view};
use pyralog_sql::{Environment, SqlType, TypeModifier};
use pyralog_types::{ColumnType, Datum, SqlError};

use crate::constant;
use crate::index::{IndexInfo, indexes, tables};
use crate::layout::{LAYOUTS, Layout};
use crate::value::{Row, Template, id, int2, oid, text};

/// Properties of a type that `pg_attribute` repeats: length, whether it is passed by value,
/// alignment, storage and collation.
type Storage = [Datum; 5];

/// Properties of the built-in types by their ids.
static STORAGE: LazyLock<BTreeMap<Datum, Storage>> = LazyLock::new(|| {
    let columns = [
        "typlen",
        "typbyval",
        "typalign",
        "typstorage",
        "typcollation",
    ];
    let columns = columns.map(|column| Layout::of("pg_type").position(column));
    let rows = constant::rows("pg_type").expect("there are built-in types");
    let storage = rows.rows().iter().map(|row| {
        let storage = columns.map(|column| row[column].clone());
        (row[0].clone(), storage)
    });
    storage.collect()
});

/// Returns the properties of a type. Those of users are enum types and arrays of them.
fn storage(type_id: &Datum, sql_type: &SqlType) -> Storage {
    let known = STORAGE.get(type_id).cloned();
    known.unwrap_or_else(|| match sql_type {
        SqlType::Array(_) => [
            Datum::Int2(-1),
            Datum::Bool(false),
            text("i"),
            text("x"),
            oid(0),
        ],
        _ => [
            Datum::Int2(4),
            Datum::Bool(true),
            text("i"),
            text("p"),
            oid(0),
        ],
    })
}

/// Collation of all text in the tables of the system.
const C_COLLATION: u32 = 950;

/// Builder of the rows of `pg_attribute`.
struct Attributes {
    template: Template<16>,
    rows: Vec<Row>,
}

/// Column of any relation.
struct Attribute<'a> {
    relation: ObjectId,
    number: usize,
    name: &'a str,
    type_id: Datum,
    sql_type: SqlType,
    modifier: TypeModifier,
    is_not_null: bool,
    has_default: bool,
    identity: &'a str,
    generated: &'a str,
    is_dropped: bool,
}

impl<'a> Attribute<'a> {
    /// Creates a column without default.
    fn new(relation: ObjectId, number: usize, name: &'a str, sql_type: SqlType) -> Self {
        Self {
            relation,
            number,
            name,
            type_id: oid(0),
            sql_type,
            modifier: TypeModifier::NONE,
            is_not_null: false,
            has_default: false,
            identity: "",
            generated: "",
            is_dropped: false,
        }
    }

    /// Sets the id of the type from the catalogue.
    fn with_type_id(self, catalog: &Catalog) -> Self {
        let type_id = catalog.type_id(&self.sql_type);
        Self {
            type_id: type_id.map_or(oid(0), id),
            ..self
        }
    }
}

impl Attributes {
    fn new() -> Self {
        let columns = [
            "attrelid",
            "attnum",
            "attname",
            "atttypid",
            "atttypmod",
            "attlen",
            "attbyval",
            "attalign",
            "attstorage",
            "attcollation",
            "attndims",
            "attnotnull",
            "atthasdef",
            "attidentity",
            "attgenerated",
            "attisdropped",
        ];
        let defaults = [
            ("attstattarget", Datum::Int4(-1)),
            ("attcacheoff", Datum::Int4(-1)),
            ("attcompression", text("")),
            ("atthasmissing", Datum::Bool(false)),
            ("attislocal", Datum::Bool(true)),
            ("attinhcount", Datum::Int4(0)),
        ];
        Self {
            template: Template::new("pg_attribute", columns, &defaults),
            rows: Vec::new(),
        }
    }

    fn push(&mut self, attribute: Attribute<'_>) {
        let storage = storage(&attribute.type_id, &attribute.sql_type);
        let [length, is_by_value, alignment, storage, collation] = storage;
        let is_system = Layout::find_id(attribute.relation).is_some_and(|layout| !layout.is_view);
        let collation = if is_system && collation != oid(0) {
            oid(C_COLLATION)
        } else {
            collation
        };
        let is_array = matches!(attribute.sql_type, SqlType::Array(_));
        self.rows.push(self.template.row([
            id(attribute.relation),
            int2(attribute.number),
            text(attribute.name),
            attribute.type_id,
            Datum::Int4(attribute.modifier.get()),
            length,
            is_by_value,
            alignment,
            storage,
            collation,
            Datum::Int4(is_array.into()),
            Datum::Bool(attribute.is_not_null),
            Datum::Bool(attribute.has_default),
            text(attribute.identity),
            text(attribute.generated),
            Datum::Bool(attribute.is_dropped),
        ]));
    }

    fn push_column(&mut self, table: &Table, number: usize, column: &Column, catalog: &Catalog) {
        let sql_type = SqlType::from(&column.column_type);
        let dropped = format!("........pg.dropped.{number}........");
        let (identity, generated) = match &column.generation {
            Some(Generation::Identity { is_always, .. }) => {
                (if *is_always { "a" } else { "d" }, "")
            }
            Some(Generation::Stored(_)) => ("", "s"),
            None => ("", ""),
        };
        let attribute = Attribute::new(table.id, number, &column.name, sql_type);
        if column.is_dropped {
            self.push(Attribute {
                name: &dropped,
                is_dropped: true,
                ..attribute
            });
            return;
        }
        self.push(
            Attribute {
                modifier: TypeModifier::of(&column.column_type),
                is_not_null: !column.is_nullable,
                has_default: default_text(table, column, catalog).is_some(),
                identity,
                generated,
                ..attribute
            }
            .with_type_id(catalog),
        );
    }

    fn push_index(&mut self, index: &IndexInfo<'_>, catalog: &Catalog) {
        let names = index_column_names(index.table, &index.columns);
        for (number, (column, name)) in (1..).zip(index.columns.iter().zip(&names)) {
            let column_type = match &column.term {
                IndexTerm::Column(position) => {
                    &index.table.columns[position.to_index()].column_type
                }
                IndexTerm::Expression(_, column_type) => column_type,
            };
            let attribute = Attribute::new(index.id, number, name, SqlType::from(column_type));
            let modifier = TypeModifier::of(column_type);
            self.push(
                Attribute {
                    modifier,
                    ..attribute
                }
                .with_type_id(catalog),
            );
        }
    }

    fn push_view(&mut self, view: &View, environment: &Environment<'_>) {
        // A query that is too complex by now has columns of unknown types.
        let columns = view_columns(view, environment).unwrap_or_default();
        for (index, name) in view.columns.iter().enumerate() {
            let column = columns.get(index);
            let sql_type = column.map_or(SqlType::Unknown, |column| column.sql_type.clone());
            let attribute = Attribute::new(view.id, index + 1, name, sql_type);
            let modifier = column.map_or(TypeModifier::NONE, |column| column.modifier);
            self.push(
                Attribute {
                    modifier,
                    ..attribute
                }
                .with_type_id(environment.catalog),
            );
        }
    }
}

/// Returns the columns of the query of a view.
fn view_columns(view: &View, environment: &Environment<'_>) -> Result<Vec<ResultColumn>, SqlError> {
    Ok(prepare_view(view, environment)?.columns().to_vec())
}

/// Returns the columns of the system catalogue.
pub(super) fn system_attributes() -> Vec<Row> {
    let types = constant::rows("pg_type").expect("there are built-in types");
    let name = Layout::of("pg_type").position("typname");
    let types = types.rows().iter().map(|row| (row[name].clone(), &row[0]));
    let types: BTreeMap<_, _> = types.collect();
    let mut attributes = Attributes::new();
    for layout in &*LAYOUTS {
        for (number, column) in (1..).zip(&layout.columns) {
            let type_id = types
                .get(&text(column.type_name))
                .or_else(|| types.get(&text("text")));
            let attribute = Attribute::new(layout.id, number, column.name, column.sql_type());
            attributes.push(Attribute {
                type_id: type_id.map_or(oid(0), |found| (*found).clone()),
                is_not_null: !column.is_nullable,
                ..attribute
            });
        }
    }
    attributes.rows
}

/// Returns the columns of the relations of users.
pub(super) fn attributes(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let catalog = environment.catalog;
    let mut attributes = Attributes::new();
    for relation in catalog.relations() {
        match relation {
            Relation::Table(table) => {
                for (number, column) in (1..).zip(&table.columns) {
                    attributes.push_column(table, number, column, catalog);
                }
                for index in indexes(table) {
                    attributes.push_index(&index, catalog);
                }
            }
            Relation::View(view) => attributes.push_view(view, environment),
            Relation::Sequence(sequence) => {
                let columns = [
                    ("last_value", ColumnType::Int8),
                    ("log_cnt", ColumnType::Int8),
                    ("is_called", ColumnType::Bool),
                ];
                for (number, (name, column_type)) in (1..).zip(columns) {
                    let sql_type = SqlType::from(&column_type);
                    let attribute = Attribute::new(sequence.id, number, name, sql_type);
                    attributes.push(
                        Attribute {
                            is_not_null: true,
                            ..attribute
                        }
                        .with_type_id(catalog),
                    );
                }
            }
        }
    }
    Ok(attributes.rows)
}

/// Returns the text of the default, or of the expression of a generated column.
///
/// A private column has `NULL PRIVATE TO role`. So `\d` shows its readers, and restoring a dump cannot publish its values.
pub(super) fn default_text<'a>(
    table: &Table,
    column: &'a Column,
    catalog: &'a Catalog,
) -> Option<Cow<'a, str>> {
    let mut private = catalog.private_columns(table);
    match (
        &column.generation,
        private.find(|(position, _)| table.columns[position.to_index()].name == column.name),
    ) {
        (_, Some((_, role))) => Some(
            format!(
                "NULL PRIVATE TO {}",
                quote_identifier(&catalog.role_name(role))
            )
            .into(),
        ),
        (Some(Generation::Stored(text)), _) => Some(text.into()),
        _ => typed_default(column, catalog),
    }
}

/// Returns the defaults. Their ids only connect them with `pg_depend`, so they are numbered.
pub(super) fn defaults(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let template = Template::new("pg_attrdef", ["oid", "adrelid", "adnum", "adbin"], &[]);
    let mut rows = Vec::new();
    for table in tables(environment.catalog) {
        for (number, column) in (1..).zip(&table.columns) {
            let default = default_text(table, column, environment.catalog);
            if let Some(default) = default.filter(|_| !column.is_dropped) {
                let own = i64::try_from(rows.len() + 1).unwrap_or(i64::MAX);
                rows.push(template.row([
                    Datum::Int8(own),
                    id(table.id),
                    int2(number),
                    text(&default),
                ]));
            }
        }
    }
    Ok(rows)
}
