//! Transactions of an agent in its local database.
//!
//! A statement handles many rows. It gets their values as text in one array, row after row.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::TryStreamExt as _;
use postgres_protocol::escape::escape_literal;
use tokio_postgres::SimpleQueryMessage;
use tokio_postgres::types::Type;

use super::catalog::{Catalog, Layout};
use super::replica::time_column;
use super::{BATCH_BYTES_MAX, Connection, column, decode, encode, read_batch};
use crate::MultisiteError;
use crate::protocol::{
    Change, Key, Operation, Page, ROW_BYTES_MAX, Record, Row, RowId, RowUpdate, Site, Store,
    TransactionStart, Values, Version, Write,
};

/// Source with a row `item.i` for each row in the array.
const ITEMS: &str = "generate_series(0, $2 - 1) AS item (i)";

impl Layout {
    /// Returns the key and the other values of a row, which lacks the columns that are newer.
    fn split(&self, mut row: Vec<Option<String>>) -> Result<(Key, Values), MultisiteError> {
        let key = self.key.iter().map(|at| row.get_mut(*at)?.take());
        let key = key.collect::<Option<_>>();
        let key = Key {
            table: self.name.clone(),
            values: key.ok_or(MultisiteError::Corrupt("a record has no primary key"))?,
        };
        let values = self.columns.iter().zip(row).enumerate();
        let values = values.filter(|(at, _)| !self.key.contains(at));
        let values = values.map(|(_, (column, value))| (column.name.clone(), value));
        Ok((key, values.collect()))
    }

    /// Returns the positions of the key columns, and then of the others.
    fn key_first(&self) -> Vec<usize> {
        let others = (0..self.columns.len()).filter(|at| !self.key.contains(at));
        self.key.iter().copied().chain(others).collect()
    }

    /// Returns the name and the value of each column of an item that has these columns.
    fn item(&self, positions: &[usize]) -> Vec<(String, String)> {
        let width = positions.len();
        let columns = positions.iter().zip(1..).map(|(at, number)| {
            let column = &self.columns[*at];
            let value = format!("($1)[item.i * {width} + {number}]::{}", column.sql_type);
            (column.quoted(), value)
        });
        columns.collect()
    }

    /// Returns the condition that joins the table `t` with items that have these columns, the key first.
    fn has_key_of_item(&self, positions: &[usize]) -> String {
        let key = self.item(positions).into_iter().take(self.key.len());
        let conditions = key.map(|(name, value)| format!("t.{name} = {value}"));
        conditions.collect::<Vec<_>>().join(" AND ")
    }

    /// Returns the statement for writes of a kind, and the columns of its items.
    fn write_statement(&self, operation: Operation) -> (String, Vec<usize>) {
        let positions = match operation {
            Operation::Delete => self.key.clone(),
            _ => self.key_first(),
        };
        let (table, condition) = (&self.name, self.has_key_of_item(&positions));
        let item = self.item(&positions).into_iter();
        let sql = match operation {
            Operation::Insert => {
                let (names, values): (Vec<_>, Vec<_>) = item.unzip();
                let (names, values) = (names.join(", "), values.join(", "));
                format!("INSERT INTO {table} ({names}) SELECT {values} FROM {ITEMS}")
            }
            Operation::Update => {
                let others = item.skip(self.key.len());
                let assignments = others.map(|(name, value)| format!("{name} = {value}"));
                let assignments = assignments.collect::<Vec<_>>().join(", ");
                format!("UPDATE {table} AS t SET {assignments} FROM {ITEMS} WHERE {condition}")
            }
            Operation::Delete => {
                format!("DELETE FROM {table} AS t USING {ITEMS} WHERE {condition}")
            }
        };
        (format!("{sql} RETURNING true"), positions)
    }
}

impl Connection {
    /// Reports whether the replicated state of a site reflects its tables, as of the start of the call.
    pub(crate) async fn is_captured(&mut self, site: &Site) -> Result<bool, MultisiteError> {
        let tables = Arc::clone(&self.load_catalog().await?.tables);
        if site.is_importing() || site.is_sweeping() || site.definitions != tables.hash() {
            return Ok(false);
        }
        let mut page = self.records(site.cursor).await?;
        while page.records.is_empty() && !page.is_last {
            page = self.records(page.next).await?;
        }
        Ok(page.records.is_empty())
    }

    fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(self.catalog.as_ref().expect("a transaction has begun"))
    }

    /// Runs a statement over [`ITEMS`].
    async fn query_items(
        &self,
        sql: &str,
        values: &[Option<&str>],
        count: usize,
    ) -> Result<Vec<tokio_postgres::Row>, MultisiteError> {
        let count = i32::try_from(count).expect("batches are small");
        self.query(sql, &[(&values, Type::TEXT_ARRAY), (&count, Type::INT4)])
            .await
    }

    /// Runs a query for the keys of each table, and returns those whose `item.i` it selects.
    async fn select_keys(
        &self,
        keys: &[Key],
        query: impl Fn(&Layout) -> String,
    ) -> Result<Vec<Key>, MultisiteError> {
        let catalog = self.catalog();
        let mut by_table = BTreeMap::<_, Vec<_>>::new();
        for key in keys {
            by_table.entry(&key.table).or_default().push(key);
        }
        let mut selected = Vec::new();
        for (table, keys) in by_table {
            let values = keys.iter().flat_map(|key| &key.values);
            let values: Vec<_> = values.map(|value| Some(value.as_str())).collect();
            let sql = query(catalog.layout(table)?);
            for row in self.query_items(&sql, &values, keys.len()).await? {
                let index = usize::try_from(column::<i32>(&row, 0)?).ok();
                selected.extend(index.and_then(|index| keys.get(index).copied().cloned()));
            }
        }
        Ok(selected)
    }

    /// Saves states of rows, in statements of a limited size.
    async fn save_rows(&self, rows: &BTreeMap<RowId, RowUpdate>) -> Result<(), MultisiteError> {
        let sql = "INSERT INTO pyralog_gossip.rows SELECT * FROM unnest($1, $2, $3, $4, $5)
            ON CONFLICT (id) DO UPDATE SET digest = excluded.digest,
                generation = excluded.generation, vector = excluded.vector, content = excluded.content";
        let mut rows = rows.iter().peekable();
        while rows.peek().is_some() {
            let (mut ids, mut digests, mut generations) = (Vec::new(), Vec::new(), Vec::new());
            let (mut vectors, mut contents, mut bytes) = (Vec::new(), Vec::new(), 0);
            while let Some((id, RowUpdate { after, .. })) =
                rows.next_if(|_| bytes < BATCH_BYTES_MAX)
            {
                let (vector, content) = (encode(&after.vector), encode_content(after)?);
                bytes += vector.len() + content.as_ref().map_or(0, Vec::len);
                ids.push(id.0.as_slice());
                digests.push(after.digest(*id).0);
                generations.push(after.generation.cast_signed());
                vectors.push(vector);
                contents.push(content);
            }
            let parameters = [
                (&ids as _, Type::BYTEA_ARRAY),
                (&digests as _, Type::INT8_ARRAY),
                (&generations as _, Type::INT8_ARRAY),
                (&vectors as _, Type::BYTEA_ARRAY),
                (&contents as _, Type::BYTEA_ARRAY),
            ];
            self.query(sql, &parameters).await?;
        }
        Ok(())
    }

    /// Runs a statement for the entries of `changes` that one state of each row has and the other lacks.
    async fn change_index(
        &self,
        sql: &str,
        rows: impl Iterator<Item = (&RowId, &Row, &Row)>,
    ) -> Result<(), MultisiteError> {
        let (mut origins, mut times, mut ids) = (Vec::new(), Vec::new(), Vec::new());
        for (id, with, without) in rows {
            let stamps = with.vector.stamps();
            for stamp in stamps.filter(|stamp| without.vector.get(stamp.site) != stamp.time) {
                origins.push(stamp.site.0);
                times.push(stamp.time.0.cast_signed());
                ids.push(id.0.as_slice());
            }
        }
        if !ids.is_empty() {
            let parameters = [
                (&origins as _, Type::INT8_ARRAY),
                (&times as _, Type::INT8_ARRAY),
                (&ids as _, Type::BYTEA_ARRAY),
            ];
            self.query(sql, &parameters).await?;
        }
        Ok(())
    }
}

fn encode_content(row: &Row) -> Result<Option<Vec<u8>>, MultisiteError> {
    let Some(content) = &row.content else {
        return Ok(None);
    };
    let bytes = encode(content);
    if bytes.len() > ROW_BYTES_MAX {
        return Err(MultisiteError::RowTooLarge {
            table: content.key.table.clone(),
            key: content.key.values.join(", "),
        });
    }
    Ok(Some(bytes))
}

impl Store for Connection {
    async fn begin(&mut self) -> Result<TransactionStart, MultisiteError> {
        self.client
            .batch_execute("BEGIN ISOLATION LEVEL READ COMMITTED")
            .await?;
        let (site, now) = self.read_site("FOR UPDATE").await?;
        let catalog = self.load_catalog().await?;
        self.register_columns(&catalog).await?;
        let tables = Arc::clone(&catalog.tables);
        Ok(TransactionStart { site, tables, now })
    }

    async fn records(&mut self, from: Version) -> Result<Page, MultisiteError> {
        let catalog = self.catalog();
        let ids = catalog.layouts.values().map(|layout| layout.id.to_string());
        let (ids, from) = (ids.collect::<Vec<_>>().join(","), from.0);
        let settings =
            format!("SET pyralog.changes_tables = '{ids}'; SET pyralog.changes_from = '{from}'");
        self.client.batch_execute(&settings).await?;
        let sql = "SELECT record, operation, relid, changed_at, columns, catalog_version
            FROM pyralog_changes ORDER BY record";
        let mut records = Vec::new();
        for row in &self.query(sql, &[]).await? {
            if column::<i64>(row, 5)? != catalog.version {
                return Err(MultisiteError::Conflict);
            }
            let index = Version(column(row, 0)?);
            let operation = match column(row, 1)? {
                "INSERT" => Operation::Insert,
                "UPDATE" => Operation::Update,
                "DELETE" => Operation::Delete,
                "UNKNOWN" => {
                    records.push(Record {
                        index,
                        change: None,
                    });
                    continue;
                }
                end => {
                    let (next, is_last) = (index, end == "END");
                    return Ok(Page {
                        records,
                        next,
                        is_last,
                    });
                }
            };
            let id: u32 = column(row, 2)?;
            let layout = catalog.layouts.values().find(|layout| layout.id == id);
            let layout = layout.ok_or(MultisiteError::Corrupt("a record has an unknown table"))?;
            let (key, values) = layout.split(column(row, 4)?)?;
            let time = time_column(row, 3)?;
            let change = Some(Change {
                operation,
                key,
                values,
                time,
            });
            records.push(Record { index, change });
        }
        Err(MultisiteError::Corrupt("a page of records has no end"))
    }

    async fn scan(
        &mut self,
        after: &Key,
        version: Version,
        limit: usize,
    ) -> Result<Vec<(Key, Values)>, MultisiteError> {
        let catalog = self.catalog();
        let layout = catalog.layout(&after.table)?;
        let names = layout.key.iter().map(|at| layout.columns[*at].quoted());
        let names: Vec<_> = names.collect();
        let values = layout.key.iter().zip(&after.values).map(|(at, value)| {
            format!(
                "{}::{}",
                escape_literal(value),
                layout.columns[*at].sql_type
            )
        });
        let values: Vec<_> = values.collect();
        let order = names.join(", ");
        let condition = if after.values.is_empty() {
            "true".to_owned()
        } else {
            // The database searches the key by the first condition only.
            let all = values.join(", ");
            format!("{} >= {} AND ({order}) > ({all})", names[0], values[0])
        };
        let sql = format!(
            "SELECT * FROM {} AS OF VERSION {} WHERE {condition} ORDER BY {order} LIMIT {limit}",
            layout.name, version.0
        );
        // A simple query returns the text that records have. Casts to `text` differ for some types.
        let messages = self.client.simple_query_raw(&sql).await?;
        let rows = messages.try_filter_map(async |message| {
            let SimpleQueryMessage::Row(row) = message else {
                return Ok(None);
            };
            let values = (0..row.len()).map(|at| row.get(at).map(str::to_owned));
            Ok(Some(values.collect::<Vec<_>>()))
        });
        let bytes = |row: &Vec<Option<String>>| row.iter().flatten().map(String::len).sum();
        let rows = read_batch(rows, bytes).await?;
        rows.into_iter().map(|row| layout.split(row)).collect()
    }

    async fn ids(
        &mut self,
        after: Option<RowId>,
        limit: usize,
    ) -> Result<Vec<RowId>, MultisiteError> {
        let sql =
            format!("SELECT id FROM pyralog_gossip.rows WHERE id > $1 ORDER BY id LIMIT {limit}");
        let after = after.map_or_else(Vec::new, |id| id.0.to_vec());
        let rows = self.query(&sql, &[(&after, Type::BYTEA)]).await?;
        rows.iter().map(|row| decode(row, 0)).collect()
    }

    async fn missing(
        &mut self,
        keys: &[Key],
        version: Version,
    ) -> Result<Vec<Key>, MultisiteError> {
        let query = |layout: &Layout| {
            let (table, condition) = (&layout.name, layout.has_key_of_item(&layout.key));
            format!(
                "SELECT item.i FROM {ITEMS}
                 WHERE NOT EXISTS (SELECT FROM {table} AS OF VERSION {} AS t WHERE {condition})",
                version.0
            )
        };
        self.select_keys(keys, query).await
    }

    async fn lock(&mut self, keys: &[Key]) -> Result<(), MultisiteError> {
        let query = |layout: &Layout| {
            let (table, condition) = (&layout.name, layout.has_key_of_item(&layout.key));
            format!("SELECT item.i FROM {ITEMS} JOIN {table} AS t ON {condition} FOR UPDATE OF t")
        };
        self.select_keys(keys, query).await.map(drop)
    }

    async fn write(&mut self, writes: &[Write]) -> Result<(), MultisiteError> {
        let catalog = self.catalog();
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for write in writes {
            groups
                .entry((&write.key.table, write.operation))
                .or_default()
                .push(write);
        }
        for ((table, operation), writes) in groups {
            let layout = catalog.layout(table)?;
            let (sql, positions) = layout.write_statement(operation);
            let mut values = Vec::new();
            for write in &writes {
                values.extend(write.key.values.iter().map(|value| Some(value.as_str())));
                let others = positions[layout.key.len()..].iter();
                values.extend(
                    others.map(|at| write.values.get(&layout.columns[*at].name)?.as_deref()),
                );
            }
            if self.query_items(&sql, &values, writes.len()).await?.len() != writes.len() {
                return Err(MultisiteError::Conflict);
            }
        }
        Ok(())
    }

    async fn commit(
        &mut self,
        site: &Site,
        rows: &BTreeMap<RowId, RowUpdate>,
    ) -> Result<(), MultisiteError> {
        self.save_rows(rows).await?;
        let sql = "DELETE FROM pyralog_gossip.changes AS c USING unnest($1, $2, $3) AS old (origin, time, id)
            WHERE c.origin = old.origin AND c.time = old.time AND c.id = old.id";
        let old = rows.iter().map(|(id, row)| (id, &row.before, &row.after));
        self.change_index(sql, old).await?;
        let sql = "INSERT INTO pyralog_gossip.changes SELECT * FROM unnest($1, $2, $3)
            ON CONFLICT DO NOTHING";
        let new = rows.iter().map(|(id, row)| (id, &row.after, &row.before));
        self.change_index(sql, new).await?;
        let sql = "UPDATE pyralog_gossip.site SET state = $1";
        self.query(sql, &[(&encode(site), Type::BYTEA)]).await?;
        Ok(self.client.batch_execute("COMMIT").await?)
    }

    async fn rollback(&mut self) -> Result<(), MultisiteError> {
        Ok(self.client.batch_execute("ROLLBACK").await?)
    }
}
