//! `pg_depend` and `pg_description`: dependencies between objects, and comments.

use std::collections::BTreeMap;

use pyralog_sql::Environment;
use pyralog_sql::catalog::{
    Catalog, ColumnPosition, ConstraintKind, Generation, IndexTerm, ObjectId, Relation, Table,
};
use pyralog_sql::ddl::{expression_columns, view_relations};
use pyralog_types::{ColumnType, Datum, SqlError};

use super::attribute::default_text;
use super::constraint::referenced_index;
use super::extension::external_objects;
use crate::constant;
use crate::index::{IndexInfo, indexes};
use crate::layout::Layout;
use crate::value::{Row, Template, id, text};

/// Object in a dependency: the relation that lists it, its id, and the number of a column or 0.
#[derive(Clone)]
struct Part(&'static str, Datum, usize);

impl Part {
    fn class(own: ObjectId) -> Self {
        Self("pg_class", id(own), 0)
    }

    fn column(table: ObjectId, column: ColumnPosition) -> Self {
        Self("pg_class", id(table), column.to_index() + 1)
    }

    fn constraint(own: ObjectId) -> Self {
        Self("pg_constraint", id(own), 0)
    }
}

struct Dependencies<'a> {
    catalog: &'a Catalog,
    /// Sequences by the columns that own them.
    sequences: BTreeMap<(ObjectId, ColumnPosition), ObjectId>,
    template: Template<7>,
    rows: Vec<Row>,
    /// Count of defaults so far, which are numbered as in `pg_attrdef`.
    default_count: i64,
}

impl Dependencies<'_> {
    /// Adds a dependency. `kind` is `n` if the owner cannot be dropped alone, `a` if it takes the
    /// object with it, and `i` if the object is a part of it.
    fn push(&mut self, object: &Part, owner: &Part, kind: &str) {
        let number = |part: &Part| Datum::Int4(i32::try_from(part.2).unwrap_or(i32::MAX));
        self.rows.push(self.template.row([
            id(Layout::of(object.0).id),
            object.1.clone(),
            number(object),
            id(Layout::of(owner.0).id),
            owner.1.clone(),
            number(owner),
            text(kind),
        ]));
    }

    fn push_table(&mut self, table: &Table) {
        for (number, column) in (1..).zip(&table.columns) {
            if column.is_dropped {
                continue;
            }
            let position = ColumnPosition::new(number - 1);
            let own = Part::column(table.id, position);
            let enumeration = match &column.column_type {
                ColumnType::Array(element) => &**element,
                other => other,
            };
            if matches!(enumeration, ColumnType::Enum(_))
                && let Some(found) = self.catalog.type_id(&(&column.column_type).into())
            {
                self.push(&own, &Part("pg_type", id(found), 0), "n");
            }
            if let Some(text) = default_text(table, column, self.catalog).as_deref() {
                self.default_count += 1;
                let default = Part("pg_attrdef", Datum::Int8(self.default_count), 0);
                let is_generated = matches!(column.generation, Some(Generation::Stored(_)));
                self.push(&default, &own, if is_generated { "i" } else { "a" });
                if is_generated {
                    for column in expression_columns(table, text) {
                        self.push(&default, &Part::column(table.id, column), "n");
                    }
                }
                let sequence = self.sequences.get(&(table.id, position)).copied();
                if let Some(sequence) = sequence.filter(|_| text.starts_with("nextval(")) {
                    self.push(&default, &Part::class(sequence), "n");
                }
            }
        }
        self.push_constraints(table);
        for index in indexes(table) {
            self.push_index(&index);
        }
    }

    fn push_constraints(&mut self, table: &Table) {
        for constraint in &table.constraints {
            let own = Part::constraint(constraint.id);
            let columns = match &constraint.kind {
                ConstraintKind::PrimaryKey { columns, .. }
                | ConstraintKind::Unique { columns, .. } => columns.clone(),
                ConstraintKind::ForeignKey(key) => key.columns.clone(),
                ConstraintKind::Check(text) => expression_columns(table, text),
            };
            for column in columns {
                self.push(&own, &Part::column(table.id, column), "a");
            }
            if let ConstraintKind::ForeignKey(key) = &constraint.kind {
                if let Some(index) = referenced_index(self.catalog, key) {
                    self.push(&own, &Part::class(index), "n");
                }
                for column in &key.referenced_columns {
                    self.push(&own, &Part::column(key.referenced_table, *column), "n");
                }
            }
        }
    }

    fn push_index(&mut self, index: &IndexInfo<'_>) {
        let own = Part::class(index.id);
        if let Some(constraint) = index.constraint {
            self.push(&own, &Part::constraint(constraint.id), "i");
            return;
        }
        let mut columns: Vec<_> = index.predicate.into_iter().collect();
        columns.extend(index.expressions());
        let columns = columns.into_iter();
        let columns = columns.flat_map(|text| expression_columns(index.table, text));
        let plain = index.columns.iter().filter_map(|column| match column.term {
            IndexTerm::Column(position) => Some(position),
            IndexTerm::Expression(..) => None,
        });
        let mut columns: Vec<_> = columns.chain(plain).collect();
        columns.sort_unstable();
        columns.dedup();
        for column in columns {
            self.push(&own, &Part::column(index.table.id, column), "a");
        }
    }
}

pub(super) fn dependencies(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = [
        "classid",
        "objid",
        "objsubid",
        "refclassid",
        "refobjid",
        "refobjsubid",
        "deptype",
    ];
    let catalog = environment.catalog;
    let sequences = catalog.relations().filter_map(|relation| match relation {
        Relation::Sequence(sequence) => Some((sequence.owner?, sequence.id)),
        _ => None,
    });
    let mut dependencies = Dependencies {
        catalog,
        sequences: sequences.collect(),
        template: Template::new("pg_depend", columns, &[]),
        rows: Vec::new(),
        default_count: 0,
    };
    for user_type in catalog.types() {
        let own = Part("pg_type", id(user_type.id), 0);
        let schema = Part("pg_namespace", id(user_type.schema), 0);
        dependencies.push(&own, &schema, "n");
        dependencies.push(&Part("pg_type", id(user_type.array_id), 0), &own, "i");
    }
    for relation in catalog.relations() {
        let own = Part::class(relation.id());
        let schema = Part("pg_namespace", id(relation.schema()), 0);
        dependencies.push(&own, &schema, "n");
        if !matches!(relation, Relation::Sequence(_)) {
            dependencies.push(&Part("pg_type", id(relation.id()), 0), &own, "i");
        }
        match relation {
            Relation::Table(table) => dependencies.push_table(table),
            Relation::View(view) => {
                let rule = Part("pg_rewrite", id(view.id), 0);
                dependencies.push(&rule, &own, "i");
                dependencies.push(&rule, &own, "n");
                for used in view_relations(view, catalog) {
                    dependencies.push(&rule, &Part::class(used), "n");
                }
            }
            Relation::Sequence(sequence) => {
                if let Some((table, column)) = sequence.owner {
                    let is_identity = catalog.table(table).is_some_and(|table| {
                        let column = table.column(column);
                        let generation = column.and_then(|column| column.generation.as_ref());
                        matches!(generation, Some(Generation::Identity { .. }))
                    });
                    let owner = Part::column(table, column);
                    dependencies.push(&own, &owner, if is_identity { "i" } else { "a" });
                }
            }
        }
    }
    for (class, own) in external_objects(catalog) {
        let schema = catalog.relation(own).map_or(own, Relation::schema);
        let extension = Part("pg_extension", id(schema), 0);
        dependencies.push(&Part(class, id(own), 0), &extension, "e");
    }
    Ok(dependencies.rows)
}

/// Returns the comment on an object. `class` is the relation that lists it, such as `pg_class`.
pub(crate) fn comment(
    own: ObjectId,
    class: Option<&str>,
    environment: &Environment<'_>,
) -> Result<Option<Datum>, SqlError> {
    let layout = Layout::of("pg_description");
    let class = class.and_then(|class| Layout::find("pg_catalog", class));
    let class = class.map(|class| id(class.id));
    let catalog = environment.catalog;
    let users = catalog.system_rows(layout.id, || descriptions(environment))?;
    for rows in [Some(users), constant::rows("pg_description")]
        .iter()
        .flatten()
    {
        let found = rows
            .find(0, &id(own))
            .iter()
            .map(|position| &rows.rows()[*position]);
        let mut found = found.filter(|row| {
            row[2] == Datum::Int4(0) && class.as_ref().is_none_or(|class| row[1] == *class)
        });
        if let Some(row) = found.next() {
            return Ok(Some(row[3].clone()));
        }
    }
    Ok(None)
}

/// Returns the comments of users.
pub(super) fn descriptions(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = ["objoid", "classoid", "objsubid", "description"];
    let template = Template::new("pg_description", columns, &[]);
    let catalog = environment.catalog;
    let public = ObjectId::PUBLIC_SCHEMA;
    let has_own = catalog.comment(public, None).is_some();
    let standard = (!has_own && catalog.schema(public).is_some()).then(|| {
        let class = Layout::of("pg_namespace").id;
        let comment = text("standard public schema");
        template.row([id(public), id(class), Datum::Int4(0), comment])
    });
    let comments = catalog.comments().map(|(object, column, comment)| {
        let is_key_index = column == Some(ColumnPosition::KEY_INDEX_COMMENT);
        let column = column.filter(|_| !is_key_index);
        let is_class = catalog
            .relation(object)
            .is_some_and(|relation| match relation {
                // The id of a primary key may lead to its table.
                Relation::Table(table) => table.id == object || table.index(object).is_some(),
                _ => true,
            });
        let class = if catalog.schema(object).is_some() {
            "pg_namespace"
        } else if is_class || is_key_index {
            "pg_class"
        } else if catalog.user_type(object).is_some() {
            "pg_type"
        } else {
            "pg_constraint"
        };
        let number = column.map_or(0, |column| i32::from(column.get()) + 1);
        let class = id(Layout::of(class).id);
        template.row([id(object), class, Datum::Int4(number), text(comment)])
    });
    Ok(standard.into_iter().chain(comments).collect())
}
