//! Makes a database a site, and registers tables.

use tokio_postgres::types::Type;

use super::catalog::refuse;
use super::replica::time_column;
use super::{Connection, FORMAT, column, encode};
use crate::MultisiteError;
use crate::protocol::{Site, SiteId, Store as _, Version};

const SCHEMA: &str = "CREATE SCHEMA IF NOT EXISTS pyralog_gossip;
    CREATE TABLE IF NOT EXISTS pyralog_gossip.site (
        format integer PRIMARY KEY, state bytea NOT NULL);
    CREATE TABLE IF NOT EXISTS pyralog_gossip.tables (
        name text PRIMARY KEY, id bigint NOT NULL, counters text[] NOT NULL, columns text[] NOT NULL);
    CREATE TABLE IF NOT EXISTS pyralog_gossip.rows (
        id bytea PRIMARY KEY, digest bigint NOT NULL, generation bigint NOT NULL,
        vector bytea NOT NULL, content bytea);
    CREATE TABLE IF NOT EXISTS pyralog_gossip.changes (
        origin bigint, time bigint, id bytea, PRIMARY KEY (origin, time, id))";

/// Table to replicate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableSpec {
    /// Name as in SQL, in the schema `public` unless it has another one.
    pub name: String,
    /// Columns whose changes add up. In the others, the last writer wins.
    pub counters: Vec<String>,
}

impl Connection {
    /// Creates the site if it does not exist, and adds tables. Changes nothing if it refuses one.
    pub(crate) async fn set_up(&mut self, tables: &[TableSpec]) -> Result<(), MultisiteError> {
        let begin = "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL search_path = public";
        self.client.batch_execute(begin).await?;
        self.client.batch_execute(SCHEMA).await?;
        let site = match self.read_site("FOR UPDATE").await {
            Err(MultisiteError::NotInitialized) => self.create_site().await?,
            found => found?.0,
        };
        for table in tables {
            self.register(table).await?;
        }
        self.client
            .batch_execute("SET LOCAL search_path = pg_catalog")
            .await?;
        self.load_catalog().await?;
        // The database refuses tables whose records do not identify their rows.
        self.records(site.cursor).await?;
        self.catalog = None;
        Ok(self.client.batch_execute("COMMIT").await?)
    }

    async fn create_site(&self) -> Result<Site, MultisiteError> {
        let id = SiteId(
            getrandom::u64()
                .map_err(MultisiteError::Random)?
                .cast_signed(),
        );
        let sql = "SELECT clock_timestamp(), current_version()";
        let row = self.client.query_typed_one(sql, &[]).await?;
        let site = Site::new(id, time_column(&row, 0)?, Version(column(&row, 1)?));
        let sql = "INSERT INTO pyralog_gossip.site VALUES ($1, $2)";
        self.query(sql, &[(&FORMAT, Type::INT4), (&encode(&site), Type::BYTEA)])
            .await?;
        Ok(site)
    }

    async fn register(&self, table: &TableSpec) -> Result<(), MultisiteError> {
        let (id, name) = self.find_table(&table.name).await?;
        if name.starts_with("pyralog_gossip.") {
            return Err(refuse(&name, "it contains replication state".to_owned()));
        }
        let mut counters = table.counters.clone();
        counters.sort();
        counters.dedup();
        let sql = "INSERT INTO pyralog_gossip.tables AS known VALUES ($1, $2, $3, '{}')
            ON CONFLICT (name) DO UPDATE SET name = known.name RETURNING counters";
        let parameters = [
            (&name as _, Type::TEXT),
            (&i64::from(id) as _, Type::INT8),
            (&counters as _, Type::TEXT_ARRAY),
        ];
        let row = self.client.query_typed_one(sql, &parameters).await?;
        let known: Vec<String> = column(&row, 0)?;
        if known != counters {
            let known = known.join(", ");
            let problem = format!(
                "it is replicated with the counters ({known}); to change them, reinitialize all sites"
            );
            return Err(refuse(&name, problem));
        }
        Ok(())
    }
}
