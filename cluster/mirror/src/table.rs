//! Names and definitions of tables, in the source and in the target.
//!
//! The copy has the columns, their types, `NOT NULL` and the primary key of the source, and nothing
//! else. Types that the target lacks become `text` with PostgreSQL's text of the value. This also
//! holds for enum types: their labels can change without a message in the stream.

use std::fmt;
use std::str::FromStr;

use postgres_protocol::escape::escape_identifier;
use tokio_postgres::{Client, GenericClient};

use crate::MirrorError;
use crate::error::Server;
use crate::pgoutput::RelationColumn;

/// Name of a table, with its schema.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TableName {
    /// Schema, `public` unless the text names another one.
    pub schema: String,
    /// Name in the schema, without quotes.
    pub name: String,
}

impl FromStr for TableName {
    type Err = std::convert::Infallible;

    /// Parses `name` or `schema.name`, exactly as the source spells them: without quotes.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (schema, name) = text.split_once('.').unwrap_or(("public", text));
        Ok(Self {
            schema: schema.to_owned(),
            name: name.to_owned(),
        })
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.schema, self.name)
    }
}

impl TableName {
    /// Returns the statement that creates the schema.
    pub(crate) fn create_schema(&self) -> String {
        let schema = escape_identifier(&self.schema);
        format!("CREATE SCHEMA IF NOT EXISTS {schema}")
    }

    /// Returns the name as SQL needs it.
    pub(crate) fn quoted(&self) -> String {
        format!(
            "{}.{}",
            escape_identifier(&self.schema),
            escape_identifier(&self.name)
        )
    }
}

/// Column of a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// Type in the target.
    pub(crate) type_name: String,
    pub(crate) is_not_null: bool,
    pub(crate) is_key: bool,
}

/// Definition of a table of the source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Definition {
    pub(crate) table: TableName,
    pub(crate) columns: Vec<Column>,
    /// Columns of the primary key, in its order.
    key: Vec<String>,
    /// Whether changes contain the primary key.
    pub(crate) is_key_streamed: bool,
    /// Names of the files with the rows. They change when PostgreSQL rewrites the table.
    files: String,
}

/// Types that both databases have: `pg_type.oid` of `bool`, `bytea`, `int8`, `int2`, `int4`, `text`,
/// `float4`, `float8`, `bpchar`, `varchar`, `date`, `time`, `timestamp`, `timestamptz`, `interval`,
/// `numeric`, `uuid` and `jsonb`, and of their arrays.
const COMMON_TYPES: &str = "16,17,20,21,23,25,700,701,1042,1043,1082,1083,1114,1184,1186,1700,\
    2950,3802,1000,1001,1016,1005,1007,1009,1021,1022,1014,1015,1182,1183,1115,1185,1187,1231,\
    2951,3807";

/// Returns an SQL expression for the type in the target of a type in the source. A domain has the
/// type below it; `char` without a length does not exist there, and intervals lose their modifier.
fn target_type(oid: &str, modifier: &str) -> String {
    format!(
        "(SELECT CASE WHEN oid NOT IN ({COMMON_TYPES}) OR oid IN (1042, 1014) AND modifier = -1
                 THEN 'text' WHEN oid = 1186 THEN 'interval' WHEN oid = 1187 THEN 'interval[]'
                 ELSE pg_catalog.format_type(oid, modifier) END
          FROM (SELECT CASE typtype WHEN 'd' THEN typbasetype ELSE oid END AS oid,
                       CASE typtype WHEN 'd' THEN typtypmod ELSE {modifier} END AS modifier
                FROM pg_catalog.pg_type WHERE oid = {oid}) AS base)"
    )
}

impl Definition {
    /// Reads the definition of a table of the source. Generated columns are not replicated.
    pub(crate) async fn read(
        source: &impl GenericClient,
        table: &TableName,
    ) -> Result<Self, MirrorError> {
        let failed = |error| MirrorError::of(Server::Source, "a query of the catalogue", &error);
        let query =
            "SELECT c.oid, (SELECT pg_catalog.string_agg(f.relfilenode::text, ' ' ORDER BY f.oid)
                 FROM pg_catalog.pg_class AS f WHERE f.oid = c.oid
                 OR f.oid IN (SELECT relid FROM pg_catalog.pg_partition_tree(c.oid))),
                 relreplident IN ('d', 'f'), ARRAY(SELECT attname::text
                     FROM pg_catalog.pg_index JOIN pg_catalog.pg_attribute ON attrelid = indrelid,
                     LATERAL array_position((indkey::int2[])[0:indnkeyatts - 1], attnum) AS position
                     WHERE indrelid = c.oid AND indisprimary AND indimmediate
                         AND position IS NOT NULL ORDER BY position)
             FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = relnamespace
             WHERE nspname = $1 AND relname = $2 AND relkind IN ('r', 'p')";
        let row = source.query_opt(query, &[&table.schema, &table.name]).await;
        let row = row.map_err(failed)?;
        let row = row.ok_or_else(|| MirrorError::NoSuchTable(table.clone()))?;
        let oid: u32 = row.get(0);
        let query = format!(
            "SELECT attname::text, {}, attnotnull, attname = ANY ($2)
             FROM pg_catalog.pg_attribute
             WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
             ORDER BY attnum",
            target_type("atttypid", "atttypmod")
        );
        let key: Vec<String> = row.get(3);
        let rows = source.query(&query, &[&oid, &key]).await.map_err(failed)?;
        let columns: Vec<Column> = rows.iter().map(column).collect();
        check_types(columns.iter().map(|column| &column.type_name))?;
        Ok(Self {
            table: table.clone(),
            columns,
            key,
            is_key_streamed: row.get(2),
            files: row.get(1),
        })
    }

    /// Returns whether the table has a primary key.
    pub(crate) fn has_key(&self) -> bool {
        !self.key.is_empty()
    }

    /// Returns the statement that creates the copy.
    pub(crate) fn create_table(&self) -> String {
        let mut parts: Vec<_> = self
            .columns
            .iter()
            .map(|column| {
                let not_null = if column.is_not_null { " NOT NULL" } else { "" };
                let name = escape_identifier(&column.name);
                format!("{name} {}{not_null}", column.type_name)
            })
            .collect();
        if self.has_key() {
            let key = self.key.iter().map(|name| escape_identifier(name));
            let key: Vec<_> = key.collect();
            parts.push(format!("PRIMARY KEY ({})", key.join(", ")));
        }
        format!(
            "CREATE TABLE {} ({})",
            self.table.quoted(),
            parts.join(", ")
        )
    }

    /// Returns the names of the columns, as a list in SQL.
    pub(crate) fn column_list(&self) -> String {
        let names = self
            .columns
            .iter()
            .map(|column| escape_identifier(&column.name));
        names.collect::<Vec<_>>().join(", ")
    }
}

/// Returns the types in the target of columns in the stream.
pub(crate) async fn target_types(
    source: &Client,
    columns: &[RelationColumn],
) -> Result<Vec<String>, MirrorError> {
    let query = format!(
        "SELECT coalesce({}, 'text') FROM ROWS FROM (unnest($1::oid[]), unnest($2::int[]))
         WITH ORDINALITY AS c (type, type_modifier, position) ORDER BY position",
        target_type("c.type", "c.type_modifier")
    );
    let types: Vec<u32> = columns.iter().map(|column| column.type_oid).collect();
    let modifiers: Vec<i32> = columns.iter().map(|column| column.type_modifier).collect();
    let rows = source.query(&query, &[&types, &modifiers]).await;
    let rows =
        rows.map_err(|error| MirrorError::of(Server::Source, "a query of the catalogue", &error))?;
    let types: Vec<String> = rows.iter().map(|row| row.get(0)).collect();
    check_types(types.iter())?;
    Ok(types)
}

/// Checks names of types, which become a part of statements.
fn check_types<'t>(mut names: impl Iterator<Item = &'t String>) -> Result<(), MirrorError> {
    const NAMES: [&str; 18] = [
        "boolean",
        "bytea",
        "bigint",
        "smallint",
        "integer",
        "text",
        "real",
        "double precision",
        "character",
        "character varying",
        "date",
        "time without time zone",
        "timestamp without time zone",
        "timestamp with time zone",
        "interval",
        "numeric",
        "uuid",
        "jsonb",
    ];
    let is_allowed = |name: &str| {
        let name = name.strip_suffix("[]").unwrap_or(name);
        let Some((before, (modifier, after))) = name
            .split_once('(')
            .and_then(|(before, rest)| Some((before, rest.split_once(')')?)))
        else {
            return NAMES.contains(&name);
        };
        modifier
            .bytes()
            .all(|byte| byte.is_ascii_digit() || byte == b',')
            && NAMES.contains(&[before, after].concat().as_str())
    };
    if names.all(|name| is_allowed(name)) {
        return Ok(());
    }
    Err(MirrorError::Protocol("an invalid name of a type"))
}

/// Reads the columns of a copy from the target.
pub(crate) async fn copied_columns(
    target: &Client,
    table: &TableName,
) -> Result<Vec<Column>, MirrorError> {
    let query = "SELECT attname::text, pg_catalog.format_type(atttypid, atttypmod), attnotnull,
             EXISTS (SELECT FROM pg_catalog.pg_index
                 WHERE indrelid = attrelid AND indisprimary AND attnum = ANY (indkey))
         FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_class AS c ON c.oid = attrelid
         JOIN pg_catalog.pg_namespace AS n ON n.oid = relnamespace
         WHERE nspname = $1 AND relname = $2 AND attnum > 0 AND NOT attisdropped
         ORDER BY attnum";
    let rows = target.query(query, &[&table.schema, &table.name]).await;
    let rows =
        rows.map_err(|error| MirrorError::of(Server::Target, "a query of the catalogue", &error))?;
    Ok(rows.iter().map(column).collect())
}

fn column(row: &tokio_postgres::Row) -> Column {
    Column {
        name: row.get(0),
        type_name: row.get(1),
        is_not_null: row.get(2),
        is_key: row.get(3),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_cannot_add_expressions_to_a_type() {
        let check = |name: &str| check_types([name.to_owned()].iter()).is_ok();
        assert!(
            ["text[]", "numeric(5,2)", "timestamp(3) with time zone[]"].map(check) == [true; 3]
        );
        assert!(
            [
                "text check (backup(v) is null)",
                "text, b text",
                "numeric(1)(2)",
                "text default (1)"
            ]
            .map(check)
                == [false; 4]
        );
    }
}
