//! Reads the definitions of the replicated tables, and refuses those that cannot converge.

use std::collections::BTreeMap;
use std::sync::Arc;

use postgres_protocol::escape::escape_identifier;
use tokio_postgres::types::Type;

use super::{Connection, column};
use crate::MultisiteError;
use crate::protocol::{MergeRule, Table, Tables};

/// Definitions of the replicated tables in the local database.
pub(super) struct Catalog {
    /// Version of the catalogue of the database before they were read.
    pub(super) version: i64,
    /// Rows of `pyralog_gossip.tables` that they were read for.
    registered: Vec<Registration>,
    pub(super) tables: Arc<Tables>,
    pub(super) layouts: BTreeMap<String, Layout>,
}

/// Row of `pyralog_gossip.tables`.
#[derive(Clone, PartialEq, Eq)]
struct Registration {
    name: String,
    id: u32,
    counters: Vec<String>,
    /// Descriptions of all columns that were ever replicated.
    columns: Vec<String>,
}

/// Columns of a table in the local database.
pub(super) struct Layout {
    /// Qualified name, quoted for SQL.
    pub(super) name: String,
    pub(super) id: u32,
    /// Columns in the order of the table.
    pub(super) columns: Vec<Column>,
    /// Positions of the columns of the primary key.
    pub(super) key: Vec<usize>,
}

/// Column of a table.
pub(super) struct Column {
    pub(super) name: String,
    pub(super) sql_type: String,
    number: i16,
    is_not_null: bool,
    is_generated: bool,
    has_sequence: bool,
}

impl Column {
    pub(super) fn quoted(&self) -> String {
        escape_identifier(&self.name)
    }

    /// Reports whether equal values have the same text, so that it identifies a row.
    fn can_be_key(&self) -> bool {
        let sql_type = self.sql_type.as_str();
        !["numeric", "real", "double precision", "jsonb", "bpchar"].contains(&sql_type)
            && !sql_type.starts_with("interval")
            && !sql_type.ends_with("[]")
    }
}

impl Layout {
    /// Returns the columns that are not registered as they are, with their descriptions.
    fn new_columns(&self, known: &Registration) -> impl Iterator<Item = (&Column, String)> {
        let columns = self.columns.iter().enumerate().map(|(position, column)| {
            let is_key = self.key.contains(&position);
            let role = if is_key { " PRIMARY KEY" } else { "" };
            let (number, name, sql_type) = (column.number, column.quoted(), &column.sql_type);
            (column, format!("{number} ({name} {sql_type}{role})"))
        });
        columns.filter(|(_, description)| !known.columns.contains(description))
    }

    /// Checks that no column has the number or name of another one, whose values the state may have.
    fn check_columns(&self, known: &Registration) -> Result<(), String> {
        for (column, new) in self.new_columns(known) {
            let (number, name) = (column.number.to_string(), format!("({} ", column.quoted()));
            let is_same = |old: &&String| {
                let parts = old.split_once(' ');
                parts.is_some_and(|parts| parts.0 == number || parts.1.starts_with(&name))
            };
            if let Some(old) = known.columns.iter().find(is_same) {
                return Err(format!(
                    "column {new} has replaced column {old}; undo this, or reinitialize all sites"
                ));
            }
        }
        Ok(())
    }
}

impl Catalog {
    pub(super) fn layout(&self, table: &str) -> Result<&Layout, MultisiteError> {
        let layout = self.layouts.get(table);
        layout.ok_or(MultisiteError::Corrupt(
            "a row belongs to no replicated table",
        ))
    }
}

impl Connection {
    /// Returns the definitions. They may be out of date; the next page of records then shows it.
    pub(super) async fn load_catalog(&mut self) -> Result<Arc<Catalog>, MultisiteError> {
        let sql =
            "SELECT name, id::oid, counters, columns FROM pyralog_gossip.tables ORDER BY name";
        let rows = self.query(sql, &[]).await?;
        let registered = rows.iter().map(|row| {
            Ok(Registration {
                name: column(row, 0)?,
                id: column(row, 1)?,
                counters: column(row, 2)?,
                columns: column(row, 3)?,
            })
        });
        let registered = registered.collect::<Result<Vec<_>, MultisiteError>>()?;
        if let Some(known) = self
            .catalog
            .as_ref()
            .filter(|known| known.registered == registered)
        {
            return Ok(Arc::clone(known));
        }
        let version = self.catalog_version().await?;
        let (mut tables, mut layouts) = (Tables::default(), BTreeMap::new());
        for registration in &registered {
            let (layout, table) = self.describe(registration).await?;
            tables.0.insert(layout.name.clone(), table);
            layouts.insert(layout.name.clone(), layout);
        }
        let catalog = Arc::new(Catalog {
            version,
            registered,
            tables: Arc::new(tables),
            layouts,
        });
        self.catalog = Some(Arc::clone(&catalog));
        Ok(catalog)
    }

    /// Records newly added columns.
    pub(super) async fn register_columns(&self, catalog: &Catalog) -> Result<(), MultisiteError> {
        for known in &catalog.registered {
            let layout = catalog.layout(&known.name)?;
            let columns = layout
                .new_columns(known)
                .map(|(_, description)| description);
            let columns: Vec<_> = columns.collect();
            if !columns.is_empty() {
                let sql =
                    "UPDATE pyralog_gossip.tables SET columns = columns || $1 WHERE name = $2";
                self.query(
                    sql,
                    &[(&columns, Type::TEXT_ARRAY), (&known.name, Type::TEXT)],
                )
                .await?;
            }
        }
        Ok(())
    }

    async fn catalog_version(&self) -> Result<i64, MultisiteError> {
        let version: i64 = column(
            &self
                .client
                .query_typed_one("SELECT current_version()", &[])
                .await?,
            0,
        )?;
        let settings =
            format!("SET pyralog.changes_tables = ''; SET pyralog.changes_from = '{version}'");
        self.client.batch_execute(&settings).await?;
        let sql = "SELECT max(catalog_version) FROM pyralog_changes";
        column(&self.client.query_typed_one(sql, &[]).await?, 0)
    }

    /// Returns the id and the qualified name of a table.
    pub(super) async fn find_table(&self, name: &str) -> Result<(u32, String), MultisiteError> {
        let sql = "SELECT c.oid, quote_ident(nspname) || '.' || quote_ident(relname)
            FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace
            WHERE c.oid = to_regclass($1) AND relkind = 'r'";
        let rows = self.query(sql, &[(&name, Type::TEXT)]).await?;
        let row = rows.first();
        let row = row.ok_or_else(|| refuse(name, "no table has this name".to_owned()))?;
        Ok((column(row, 0)?, column(row, 1)?))
    }

    /// Reads and checks the definition of a table.
    async fn describe(&self, known: &Registration) -> Result<(Layout, Table), MultisiteError> {
        let (id, name) = self.find_table(&known.name).await?;
        if id != known.id {
            let problem = "it was replaced by another table; reinitialize all sites";
            return Err(refuse(&name, problem.to_owned()));
        }
        let columns = self.read_columns(id).await?;
        let mut layout = Layout {
            name,
            id,
            columns,
            key: Vec::new(),
        };
        let checks = self.read_constraints(&mut layout, &known.counters).await?;
        let table = layout
            .check_columns(known)
            .and_then(|()| define(&layout, known, checks));
        let table = table.map_err(|problem| refuse(&layout.name, problem))?;
        Ok((layout, table))
    }

    async fn read_columns(&self, table: u32) -> Result<Vec<Column>, MultisiteError> {
        let sql = "SELECT attname::text, format_type(atttypid, atttypmod), attnum, attnotnull,
                attgenerated <> '' OR attidentity <> '',
                coalesce(pg_get_expr(adbin, adrelid) LIKE '%nextval(%', false)
            FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
            WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped ORDER BY attnum";
        let rows = self.query(sql, &[(&table, Type::OID)]).await?;
        let columns = rows.iter().map(|row| {
            Ok(Column {
                name: column(row, 0)?,
                sql_type: column(row, 1)?,
                number: column(row, 2)?,
                is_not_null: column(row, 3)?,
                is_generated: column(row, 4)?,
                has_sequence: column(row, 5)?,
            })
        });
        columns.collect()
    }

    /// Sets the key of a layout, and returns the definitions of its checks.
    async fn read_constraints(
        &self,
        layout: &mut Layout,
        counters: &[String],
    ) -> Result<Vec<String>, MultisiteError> {
        let sql = "SELECT conname::text, contype::text, coalesce(conkey, '{}'),
                convalidated AND NOT condeferrable, pg_get_constraintdef(oid)
            FROM pg_constraint WHERE conrelid = $1 OR confrelid = $1
            UNION ALL SELECT indexrelid::regclass::text, 'u', '{}', true, ''
            FROM pg_index WHERE indrelid = $1 AND indisunique AND NOT indisprimary";
        let mut checks = Vec::new();
        for row in &self.query(sql, &[(&layout.id, Type::OID)]).await? {
            let name: &str = column(row, 0)?;
            let positions = column::<Vec<i16>>(row, 2)?
                .into_iter()
                .filter_map(|number| layout.columns.iter().position(|own| own.number == number));
            let positions: Vec<_> = positions.collect();
            let is_counter = |position: &usize| counters.contains(&layout.columns[*position].name);
            let problem = match column(row, 1)? {
                "f" => format!(
                    "one site could delete a row while another one refers to it by the foreign key \
                     {name}; drop it"
                ),
                "p" | "c" if !column::<bool>(row, 3)? => {
                    format!("constraint {name} is deferrable or not validated; replace it")
                }
                "p" => {
                    layout.key = positions;
                    continue;
                }
                "c" if positions.len() > 1 || positions.iter().any(is_counter) => format!(
                    "merged writes could violate the check {name}, because it uses a counter or \
                     several columns; drop it"
                ),
                "c" => {
                    checks.push(column(row, 4)?);
                    continue;
                }
                _ => format!(
                    "two sites could insert the same value into the unique index {name}; drop it"
                ),
            };
            return Err(refuse(&layout.name, problem));
        }
        Ok(checks)
    }
}

/// Checks the columns of a table, and returns the definition that all sites must share.
fn define(layout: &Layout, known: &Registration, checks: Vec<String>) -> Result<Table, String> {
    let counters = &known.counters;
    if layout.key.is_empty() {
        return Err("it has no primary key; create it with one".to_owned());
    }
    let key = layout.key.iter().map(|at| layout.columns[*at].name.clone());
    let mut table = Table {
        key: key.collect(),
        columns: BTreeMap::new(),
        constraints: checks,
    };
    for column in &layout.columns {
        let (name, sql_type) = (&column.name, &column.sql_type);
        let is_key = table.key.contains(name);
        if is_key && (column.has_sequence || column.is_generated) {
            return Err(format!(
                "each site would generate the same values for the key column {name}; use a uuid \
                 with DEFAULT gen_random_uuid()"
            ));
        }
        if column.is_generated {
            return Err(format!(
                "column {name} is generated; make it an ordinary column"
            ));
        }
        if is_key && !column.can_be_key() {
            return Err(format!(
                "equal values of the key column {name} can differ as text; use a type other than \
                 {sql_type}"
            ));
        }
        if !is_key {
            let can_count = sql_type == "bigint" && column.is_not_null;
            let rule = if can_count && counters.contains(name) {
                MergeRule::Counter
            } else {
                MergeRule::LastWriterWins
            };
            table.columns.insert(name.clone(), rule);
        }
        let not_null = if column.is_not_null { " NOT NULL" } else { "" };
        table
            .constraints
            .push(format!("{} {sql_type}{not_null}", column.quoted()));
    }
    table.constraints.sort();
    let is_invalid = |name: &&String| match table.columns.get(*name) {
        Some(rule) => *rule != MergeRule::Counter,
        // In a table that is replicated already, the counter was dropped.
        None => known.columns.is_empty(),
    };
    match counters.iter().find(is_invalid) {
        Some(name) => Err(format!(
            "the counter {name} must be a column of the type bigint NOT NULL, outside of the \
             primary key"
        )),
        None => Ok(table),
    }
}

pub(super) fn refuse(table: &str, problem: String) -> MultisiteError {
    let table = table.to_owned();
    MultisiteError::Table { table, problem }
}
