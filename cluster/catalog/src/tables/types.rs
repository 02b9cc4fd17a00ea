//! `pg_type`, `pg_enum`, `pg_sequence` and `pg_rewrite`.

use pyralog_sql::Environment;
use pyralog_sql::catalog::{ObjectId, Relation};
use pyralog_types::{Datum, SqlError};

use super::role::{access_list, owner};
use crate::functions::find_function;
use crate::value::{Row, Template, id, oid, text};

/// Handler of subscripts of arrays.
const ARRAY_SUBSCRIPTS: u32 = 6_179;

/// Type of a user.
struct UserTypeRow<'a> {
    id: ObjectId,
    name: &'a str,
    schema: ObjectId,
    kind: &'static str,
    category: &'static str,
    relation: Datum,
    element: Datum,
    array: Datum,
    /// Prefix of the functions for input and output.
    functions: &'static str,
    owner: Datum,
    access: Datum,
}

struct Types(Template<20>);

impl Types {
    fn new() -> Self {
        let columns = [
            "oid",
            "typname",
            "typnamespace",
            "typlen",
            "typbyval",
            "typtype",
            "typcategory",
            "typrelid",
            "typsubscript",
            "typelem",
            "typarray",
            "typinput",
            "typoutput",
            "typreceive",
            "typsend",
            "typanalyze",
            "typalign",
            "typstorage",
            "typowner",
            "typacl",
        ];
        let defaults = [
            ("typispreferred", Datum::Bool(false)),
            ("typisdefined", Datum::Bool(true)),
            ("typdelim", text(",")),
            ("typmodin", oid(0)),
            ("typmodout", oid(0)),
            ("typnotnull", Datum::Bool(false)),
            ("typbasetype", oid(0)),
            ("typtypmod", Datum::Int4(-1)),
            ("typndims", Datum::Int4(0)),
            ("typcollation", oid(0)),
        ];
        Self(Template::new("pg_type", columns, &defaults))
    }

    fn row(&self, user_type: UserTypeRow<'_>) -> Row {
        let is_array = user_type.functions == "array";
        let is_enum = user_type.functions == "enum";
        let function = |suffix: &str| {
            let found = find_function(&format!("{}_{suffix}", user_type.functions));
            found.map_or(oid(0), id)
        };
        self.0.row([
            id(user_type.id),
            text(user_type.name),
            id(user_type.schema),
            Datum::Int2(if is_enum { 4 } else { -1 }),
            Datum::Bool(is_enum),
            text(user_type.kind),
            text(user_type.category),
            user_type.relation,
            oid(if is_array { ARRAY_SUBSCRIPTS } else { 0 }),
            user_type.element,
            user_type.array,
            function("in"),
            function("out"),
            function("recv"),
            function("send"),
            if is_array {
                function("typanalyze")
            } else {
                oid(0)
            },
            text(if is_array || is_enum { "i" } else { "d" }),
            text(if is_enum { "p" } else { "x" }),
            user_type.owner,
            user_type.access,
        ])
    }
}

pub(super) fn types(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let types = Types::new();
    let mut rows = Vec::new();
    for user_type in environment.catalog.types() {
        rows.push(types.row(UserTypeRow {
            id: user_type.id,
            name: &user_type.name,
            schema: user_type.schema,
            kind: "e",
            category: "E",
            relation: oid(0),
            element: oid(0),
            array: id(user_type.array_id),
            functions: "enum",
            owner: owner(user_type.id, environment.catalog),
            access: access_list(user_type.id, environment.catalog),
        }));
        rows.push(types.row(UserTypeRow {
            id: user_type.array_id,
            name: &array_name(&user_type.name),
            schema: user_type.schema,
            kind: "b",
            category: "A",
            relation: oid(0),
            element: id(user_type.id),
            array: oid(0),
            functions: "array",
            owner: owner(user_type.id, environment.catalog),
            access: Datum::Null,
        }));
    }
    let relations = environment.catalog.relations();
    for relation in relations.filter(|relation| !matches!(relation, Relation::Sequence(_))) {
        rows.push(types.row(UserTypeRow {
            id: relation.id(),
            name: relation.name(),
            schema: relation.schema(),
            kind: "c",
            category: "C",
            relation: id(relation.id()),
            element: oid(0),
            array: oid(0),
            functions: "record",
            owner: owner(relation.id(), environment.catalog),
            access: Datum::Null,
        }));
    }
    Ok(rows)
}

/// Returns the name of the type of arrays, which is cut like other names.
fn array_name(element: &str) -> String {
    let name = format!("_{element}");
    name[..name.floor_char_boundary(63)].to_owned()
}

pub(super) fn enum_labels(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = ["oid", "enumtypid", "enumsortorder", "enumlabel"];
    let template = Template::new("pg_enum", columns, &[]);
    let mut rows = Vec::new();
    for user_type in environment.catalog.types() {
        for (number, label) in (1_u16..).zip(user_type.definition.labels()) {
            // Nothing refers to a label, so any unique id will do.
            let own = i64::try_from(rows.len() + 1).unwrap_or(i64::MAX);
            rows.push(template.row([
                Datum::Int8(own),
                id(user_type.id),
                Datum::Float4(number.into()),
                text(label.text()),
            ]));
        }
    }
    Ok(rows)
}

pub(super) fn sequences(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = [
        "seqrelid",
        "seqtypid",
        "seqstart",
        "seqincrement",
        "seqmax",
        "seqmin",
        "seqcache",
        "seqcycle",
    ];
    let template = Template::new("pg_sequence", columns, &[]);
    let sequences = environment.catalog.relations().filter_map(|relation| {
        let Relation::Sequence(sequence) = relation else {
            return None;
        };
        let data_type = pyralog_sql::SqlType::from(&sequence.data_type).id();
        Some(template.row([
            id(sequence.id),
            data_type.map_or(oid(0), id),
            Datum::Int8(sequence.start),
            Datum::Int8(sequence.increment),
            Datum::Int8(sequence.max),
            Datum::Int8(sequence.min),
            Datum::Int8(sequence.cache),
            Datum::Bool(sequence.is_cyclic),
        ]))
    });
    Ok(sequences.collect())
}

/// Returns the queries of views, which PostgreSQL calls rules.
pub(super) fn rules(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = ["oid", "rulename", "ev_class", "ev_action"];
    let defaults = [
        ("ev_type", text("1")),
        ("ev_enabled", text("O")),
        ("is_instead", Datum::Bool(true)),
    ];
    let template = Template::new("pg_rewrite", columns, &defaults);
    let rules = environment.catalog.relations().filter_map(|relation| {
        let Relation::View(view) = relation else {
            return None;
        };
        Some(template.row([id(view.id), text("_RETURN"), id(view.id), text(&view.query)]))
    });
    Ok(rules.collect())
}
