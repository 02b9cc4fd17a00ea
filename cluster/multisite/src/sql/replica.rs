//! Queries of the replicated state, for the local site and for peers.

use std::collections::BTreeMap;

use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;

use super::{Connection, FORMAT, column, decode};
use crate::MultisiteError;
use crate::protocol::{Digest, Row, RowId, Site, SiteReader, Stamp, Summary, Time};

impl Connection {
    /// Reads the state of the site and the clock of the database. `locking` ends the query.
    pub(super) async fn read_site(&self, locking: &str) -> Result<(Site, Time), MultisiteError> {
        let sql =
            format!("SELECT format, state, clock_timestamp() FROM pyralog_gossip.site {locking}");
        let missing = [SqlState::UNDEFINED_TABLE, SqlState::INVALID_SCHEMA_NAME];
        let rows = match self.client.query_typed(&sql, &[]).await {
            Err(error) if error.code().is_some_and(|code| missing.contains(code)) => Vec::new(),
            rows => rows?,
        };
        let row = rows.first().ok_or(MultisiteError::NotInitialized)?;
        if column::<i32>(row, 0)? != FORMAT {
            return Err(MultisiteError::Corrupt("it has another format"));
        }
        Ok((decode(row, 1)?, time_column(row, 2)?))
    }
}

impl SiteReader for Connection {
    async fn site(&mut self) -> Result<Site, MultisiteError> {
        Ok(self.read_site("").await?.0)
    }

    async fn changed_rows(
        &mut self,
        after: Stamp,
        through: Time,
        limit: usize,
    ) -> Result<Vec<(Time, RowId)>, MultisiteError> {
        let sql = format!(
            "SELECT time, id FROM pyralog_gossip.changes
             WHERE origin = $1 AND time > $2 AND time <= $3 ORDER BY time, id LIMIT {limit}"
        );
        let bounds = [
            after.site.0,
            after.time.0.cast_signed(),
            through.0.cast_signed(),
        ];
        let bounds = bounds.each_ref().map(|bound| (bound as _, Type::INT8));
        let rows = self.query_batch(&sql, &bounds).await?;
        let entry = |row| {
            Ok((
                Time(column::<i64>(row, 0)?.cast_unsigned()),
                decode(row, 1)?,
            ))
        };
        rows.iter().map(entry).collect()
    }

    async fn rows(&mut self, ids: &[RowId]) -> Result<BTreeMap<RowId, Row>, MultisiteError> {
        if ids.is_empty() {
            return Ok(BTreeMap::new());
        }
        let sql =
            "SELECT id, generation, vector, content FROM pyralog_gossip.rows WHERE id = ANY ($1)";
        let ids: Vec<_> = ids.iter().map(|id| id.0.as_slice()).collect();
        let rows = self.query_batch(sql, &[(&ids, Type::BYTEA_ARRAY)]).await?;
        let entry = |row| {
            let content = column::<Option<&[u8]>>(row, 3)?;
            let state = Row {
                generation: column::<i64>(row, 1)?.cast_unsigned(),
                vector: decode(row, 2)?,
                content: content.map(|_| decode(row, 3)).transpose()?,
            };
            Ok((decode(row, 0)?, state))
        };
        rows.iter().map(entry).collect()
    }

    async fn children(&mut self, prefix: &[u8]) -> Result<BTreeMap<u8, Summary>, MultisiteError> {
        let sql = format!(
            "SELECT get_byte(id, {}), count(*), sum(digest)::text FROM pyralog_gossip.rows
             WHERE id >= $1 AND id <= $2 GROUP BY 1",
            prefix.len()
        );
        let rows = self.query_node(&sql, prefix).await?;
        let entry = |row| {
            let byte = u8::try_from(column::<i32>(row, 0)?).ok();
            let sum = column::<&str>(row, 2)?.parse().ok();
            let (byte, sum) = byte
                .zip(sum)
                .ok_or(MultisiteError::Corrupt("a sum is invalid"))?;
            let rows = column::<i64>(row, 1)?.cast_unsigned();
            Ok((byte, Summary { rows, sum }))
        };
        rows.iter().map(entry).collect()
    }

    async fn digests(
        &mut self,
        prefix: &[u8],
        limit: usize,
    ) -> Result<BTreeMap<RowId, Digest>, MultisiteError> {
        let sql = format!(
            "SELECT id, digest FROM pyralog_gossip.rows WHERE id >= $1 AND id <= $2
             ORDER BY id LIMIT {limit}"
        );
        let rows = self.query_node(&sql, prefix).await?;
        let entry = |row| Ok((decode(row, 0)?, Digest(column(row, 1)?)));
        rows.iter().map(entry).collect()
    }
}

impl Connection {
    /// Runs a query whose parameters are the bounds of the ids under a node of the Merkle tree.
    async fn query_node(
        &self,
        sql: &str,
        prefix: &[u8],
    ) -> Result<Vec<tokio_postgres::Row>, MultisiteError> {
        let mut last = prefix.to_vec();
        last.resize(size_of::<RowId>(), u8::MAX);
        self.query_batch(sql, &[(&prefix, Type::BYTEA), (&last, Type::BYTEA)])
            .await
    }
}

/// Converts a `timestamptz` column.
pub(super) fn time_column(row: &tokio_postgres::Row, index: usize) -> Result<Time, MultisiteError> {
    let time = column::<std::time::SystemTime>(row, index)?.duration_since(std::time::UNIX_EPOCH);
    Ok(Time::from_wall_clock(time.unwrap_or_default()))
}
