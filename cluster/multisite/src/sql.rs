//! Access to a database by SQL.
//!
//! | table of `pyralog_gossip` | content |
//! |---|---|
//! | `site` | one row: clock, version vector and progress |
//! | `tables` | replicated tables, their counters, and the columns that they ever had |
//! | `rows` | state of each key that was ever used, with its digest |
//! | `changes` | index of `rows` by origin and time: one entry for each entry of their version vectors |

mod catalog;
mod replica;
mod setup;
mod store;

use std::pin::pin;
use std::sync::Arc;

use futures::{Stream, TryStreamExt as _};
use pyralog_client::Endpoint;
use tokio::task::JoinHandle;
use tokio_postgres::types::{FromSql, ToSql, Type};
use tokio_postgres::{Client, Row};

pub use setup::TableSpec;

use self::catalog::Catalog;
use crate::MultisiteError;

/// Version of the encoding of the replicated state.
const FORMAT: i32 = 1;
/// Bytes of a result with several rows. Too low: small batches. Too high: memory, and timeouts on slow
/// links.
const BATCH_BYTES_MAX: usize = 8 << 20;
/// Settings of each session. The first ones make names and values independent of the role. The timeouts
/// limit how long an agent that waits or hangs keeps rows locked.
const SETTINGS: &str = "SET search_path = pg_catalog; SET timezone = 'UTC'; SET extra_float_digits = 1;
    SET pyralog.engine = row; SET lock_timeout = '1s'; SET idle_in_transaction_session_timeout = '30s';
    SET pyralog.restricted = on";

/// Parameter of a statement.
type Parameter<'a> = (&'a (dyn ToSql + Sync), Type);

/// Session with a database. Dropping it closes the socket, which rolls back its transaction.
pub(crate) struct Connection {
    client: Client,
    socket: JoinHandle<()>,
    /// Definitions, once a transaction has read them.
    catalog: Option<Arc<Catalog>>,
}

impl Connection {
    pub(crate) async fn open(endpoint: &Endpoint) -> Result<Self, MultisiteError> {
        let mut endpoint = endpoint.clone();
        "pyralog multisite".clone_into(&mut endpoint.url.application_name);
        let session = endpoint.connect_driver().await;
        let (client, socket) =
            session.map_err(|error| MultisiteError::Connection(error.to_string()))??;
        let connection = Self {
            client,
            socket,
            catalog: None,
        };
        connection.client.batch_execute(SETTINGS).await?;
        Ok(connection)
    }

    /// Runs a statement whose result is small.
    async fn query(
        &self,
        sql: &str,
        parameters: &[Parameter<'_>],
    ) -> Result<Vec<Row>, MultisiteError> {
        Ok(self.client.query_typed(sql, parameters).await?)
    }

    /// Runs a query whose result may be large.
    async fn query_batch(
        &self,
        sql: &str,
        parameters: &[Parameter<'_>],
    ) -> Result<Vec<Row>, MultisiteError> {
        let parameters = parameters.iter().cloned();
        let rows = self.client.query_typed_raw(sql, parameters).await?;
        read_batch(rows, Row::raw_size_bytes).await
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.socket.abort();
    }
}

/// Collects the rows of a result, unless there are several with more than [`BATCH_BYTES_MAX`].
async fn read_batch<T>(
    stream: impl Stream<Item = Result<T, tokio_postgres::Error>>,
    bytes_of: impl Fn(&T) -> usize,
) -> Result<Vec<T>, MultisiteError> {
    let mut stream = pin!(stream);
    let (mut rows, mut bytes) = (Vec::new(), 0);
    while let Some(row) = stream.try_next().await? {
        bytes += bytes_of(&row);
        if bytes > BATCH_BYTES_MAX && !rows.is_empty() {
            return Err(MultisiteError::BatchTooLarge);
        }
        rows.push(row);
    }
    Ok(rows)
}

/// Returns a column of a result.
fn column<'r, T: FromSql<'r>>(row: &'r Row, index: usize) -> Result<T, MultisiteError> {
    let value = row.try_get(index);
    value.map_err(|_| MultisiteError::Corrupt("a column has an unexpected type or is NULL"))
}

/// Decodes a `bytea` column.
fn decode<T: borsh::BorshDeserialize>(row: &Row, index: usize) -> Result<T, MultisiteError> {
    let value = borsh::from_slice(column(row, index)?);
    value.map_err(|_| MultisiteError::Corrupt("a value has an unknown encoding"))
}

fn encode(value: &impl borsh::BorshSerialize) -> Vec<u8> {
    borsh::to_vec(value).expect("no value of the database has 4 GiB")
}
