//! SQL proxy: a local database whose schema `verified` has the tables of a remote one.
//!
//! The local engine executes each query. Whenever it reads a row, the proxy downloads the proof of that row, and takes
//! the values from the proof. A scan is an error, because nothing proves that a list of rows is complete.
//!
//! Failure model: the remote database may lie, also about its tables. A row counts only if its proof is anchored in the
//! user's journal, and has the same table, key, column names and types. That it is the current version is a claim of
//! the database, which an audit can refute; the column `_current_at` has the time of that claim.

use std::collections::BTreeMap;
use std::error::Error;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use pyralog_kv::Options;
use pyralog_primitives::action::Name as JournalName;
use pyralog_primitives::codec::Canonical;
use pyralog_records::{Operation, ProvedValue, ProvedVersion, RowProof, push_value};
use pyralog_server::{Access, AccessOptions};
use pyralog_session::{ExternalRows, ExternalSchema, ExternalTables, VisitPair};
use pyralog_sql::catalog::{
    Column, ColumnPosition, Name, ObjectId, RowKey, SqlSchema, Table, row_key,
};
use pyralog_types::storage::{KeyRange, StorageError};
use pyralog_types::{
    ColumnOrder, ColumnType, Datum, cell_text, decode_cell, encode_cell, key_column_text,
    scalar_type, split_key_column,
};
use tokio::net::TcpListener;
use tokio::runtime;

use pyralog_client::{Client, Endpoint};
use pyralog_sdk::rows::{RowRequest, query_proof};
use pyralog_sdk::{REQUEST_TIMEOUT, VerifyingClient};
use pyralog_server::{Server, ServerError, ServerServices, ServerSettings};

use super::LightArgs;
use crate::error::NodeError;

/// Columns of the tables of the schema `public`: table, name, type, and position in the primary key.
const COLUMNS_QUERY: &str = "\
SELECT c.relname, a.attname, format_type(a.atttypid, NULL), array_position(k.conkey, a.attnum)
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
JOIN pg_constraint k ON k.conrelid = c.oid AND k.contype = 'p'
JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
WHERE n.nspname = 'public' ORDER BY c.relname, a.attnum";
/// Column that the proxy adds to each table.
const CURRENT_AT: &str = "_current_at";
/// Maximum number of tables, and of columns in each. The remote database chooses them.
const COUNT_MAX: usize = 1_000;

/// Columns of a table, and its key columns by their position in the key.
type TableParts = (Vec<Column>, BTreeMap<u16, ColumnPosition>);
type Failure = Box<dyn Error + Send + Sync>;

/// Remote database, with the definitions of its tables.
struct Remote {
    endpoint: Endpoint,
    journal: JournalName,
    schema: ExternalSchema,
    verifier: Arc<Mutex<VerifyingClient>>,
}

#[derive(Clone)]
pub(super) struct VerifiedTables(Arc<Remote>);

/// Reads the definitions of the remote tables; `None` without `--database`.
pub(super) fn read_tables(
    args: &LightArgs,
    verifier: &Arc<Mutex<VerifyingClient>>,
) -> Result<Option<VerifiedTables>, NodeError> {
    let (Some(mut url), Some(journal)) = (args.database.clone(), &args.journal) else {
        return Ok(None);
    };
    if let Some(path) = &args.password_file {
        url.password = Some(pyralog_signer::read_first_line(path)?.into());
    }
    let mut remote = Remote {
        endpoint: url.into(),
        journal: journal.clone(),
        schema: ExternalSchema {
            schema: SqlSchema {
                id: ObjectId::FIRST_EXTERNAL,
                name: name("verified"),
            },
            tables: Vec::new(),
        },
        verifier: Arc::clone(verifier),
    };
    remote.schema.tables =
        tables(remote.with_client(async |client| Ok(client.query(COLUMNS_QUERY).await?))?);
    Ok(Some(VerifiedTables(Arc::new(remote))))
}

/// Starts the local database, for clients of this machine without passwords.
pub(super) async fn start(
    address: SocketAddr,
    dir: PathBuf,
    tables: VerifiedTables,
) -> Result<(SocketAddr, Server), NodeError> {
    if !address.ip().is_loopback() {
        return Err(NodeError::Usage(format!(
            "the proxy has no passwords, so --sql-listen needs a loopback address, not {address}"
        )));
    }
    let access = AccessOptions {
        address,
        needs_passwords: false,
        password: None,
        tls_cert: None,
        tls_key: None,
        allows_plaintext: false,
    };
    let failed = |source| NodeError::ListenFlag {
        address,
        flag: "--sql-listen",
        source,
    };
    let listener = TcpListener::bind(address)
        .await
        .and_then(TcpListener::into_std)
        .map_err(failed)?;
    let bound = listener.local_addr().map_err(failed)?;
    let settings = ServerSettings {
        dir,
        member: None,
        listener,
        access: Access::new(access).map_err(ServerError::Access)?,
        storage: Options::default(),
        session_count_max: pyralog_pgwire::Limits::default().session_count_max,
    };
    let mut services = ServerServices::default();
    services.database.external_tables = Some(Arc::new(tables));
    Ok((bound, Server::start(settings, services).await?))
}

fn name(text: &str) -> Name {
    Name::new(text).expect("the names of this module are short")
}

/// Returns the definitions for the result of [`COLUMNS_QUERY`]. Arrays and enums become text.
fn tables(rows: Vec<Vec<Option<String>>>) -> Vec<Table> {
    let mut found: BTreeMap<Name, TableParts> = BTreeMap::new();
    for row in rows {
        let [Some(table), Some(column), Some(type_name), key_position] = &row[..] else {
            continue;
        };
        let (Ok(table), Ok(column)) = (Name::new(table), Name::new(column)) else {
            continue;
        };
        let (columns, key) = found.entry(table).or_default();
        let Some(position) = u16::try_from(columns.len())
            .ok()
            .filter(|_| columns.len() < COUNT_MAX)
        else {
            continue;
        };
        key.extend(
            key_position
                .as_ref()
                .and_then(|text| text.parse().ok())
                .map(|index| (index, ColumnPosition::new(position))),
        );
        columns.push(Column::new(
            column,
            scalar_type(type_name).unwrap_or(ColumnType::Text),
        ));
    }
    let found = found
        .into_iter()
        .filter(|(_, (_, key))| !key.is_empty())
        .take(COUNT_MAX);
    let define = |(id, (table_name, (columns, key))): (u32, (Name, TableParts))| {
        let mut table = Table::new(ObjectId::new(id), ObjectId::FIRST_EXTERNAL, table_name);
        table.columns = columns;
        table
            .columns
            .push(Column::new(name(CURRENT_AT), ColumnType::Timestamptz(None)));
        table.key = RowKey::Columns(key.into_values().collect());
        table
    };
    (ObjectId::FIRST_EXTERNAL.get() + 1..)
        .zip(found)
        .map(define)
        .collect()
}

impl Remote {
    fn with_client<T>(
        &self,
        work: impl AsyncFnOnce(&mut Client) -> Result<T, pyralog_sdk::Error>,
    ) -> Result<T, pyralog_sdk::Error> {
        let session = async {
            let mut client = Client::connect(&self.endpoint, &[]).await?;
            let result = work(&mut client).await;
            client.close().await;
            result
        };
        let runtime = runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(pyralog_sdk::Error::Runtime)?;
        // Anchoring a new row takes a few blocks.
        let result =
            runtime.block_on(async { tokio::time::timeout(4 * REQUEST_TIMEOUT, session).await });
        result.map_err(|elapsed| pyralog_sdk::Error::Runtime(elapsed.into()))?
    }

    /// Returns the stored form of the row with a key.
    fn read_row(&self, table: &Table, key: &[u8]) -> Result<Vec<u8>, Failure> {
        let RowKey::Columns(positions) = &table.key else {
            unreachable!("`tables` defines only tables with key columns");
        };
        let key_columns = || {
            positions
                .iter()
                .map(|position| &table.columns[usize::from(position.get())])
        };
        let (mut rest, mut texts) = (
            key.get(pyralog_types::command::KEY_PREFIX_BYTES..)
                .unwrap_or_default(),
            Vec::new(),
        );
        for column in key_columns() {
            let (bytes, after) =
                split_key_column(&column.column_type, ColumnOrder::ASCENDING, rest)?;
            texts.push(
                key_column_text(&column.column_type, bytes)
                    .ok_or("the proxy supports only keys of integers, text and uuid")?,
            );
            rest = after;
        }
        let quoted = format!("public.\"{}\"", table.name.replace('"', "\"\""));
        let request = RowRequest {
            table: &quoted,
            key: &texts,
            columns: &[],
            version: None,
            history: false,
            current: true,
        };
        let (_, bytes) = self
            .with_client(async |client| query_proof(client, &request, || ()).await)
            .map_err(|error| match error {
                pyralog_sdk::Error::NoSuchRow { .. } => {
                    "the database says that there is no such row, which it cannot prove".to_owned()
                }
                error => error.to_string(),
            })?;
        let proof = RowProof::decode(&bytes)?;
        let mut verifier = self.verifier.lock().unwrap_or_else(PoisonError::into_inner);
        let row = verifier
            .verify_row(&proof)
            .map_err(|error| error.to_string())?;
        let (version, latest) = (
            &row.versions[0],
            row.latest
                .as_ref()
                .ok_or("the proof does not say that the row is current")?,
        );
        if version.anchor.journal != self.journal {
            return Err(format!(
                "the proof is anchored in the journal {}, not in {}",
                version.anchor.journal, self.journal
            )
            .into());
        }
        if version.head.operation == Operation::Delete {
            return Err("the database has returned the proof of a deleted row".into());
        }
        let columns = table.columns[..table.columns.len() - 1].iter();
        let mut values = columns
            .map(|column| proved_value(version, column))
            .collect::<Result<Vec<_>, _>>()?;
        let proved_key = version
            .columns
            .iter()
            .filter(|(column, _)| column.key_position > 0);
        let proved_key: BTreeMap<u16, &str> = proved_key
            .map(|(column, _)| (column.key_position, column.name.as_str()))
            .collect();
        let is_requested = version.schema.table.as_str() == format!("public.{}", table.name)
            && proved_key
                .into_values()
                .eq(key_columns().map(|column| &*column.name))
            && row_key(table, &values, None) == key;
        if !is_requested {
            return Err("the database has returned the proof of another row".into());
        }
        values.push(
            ColumnType::Timestamptz(None)
                .parse(&pyralog_genesis::format_time(latest.time))
                .map_err(|error| error.to_string())?,
        );
        Ok(encode_row(&values))
    }
}

fn proved_value(version: &ProvedVersion<'_>, column: &Column) -> Result<Datum, Failure> {
    let missing = || {
        format!(
            "the proof does not show the column {} with the type {}; if the table has changed, restart the proxy, and update the row",
            column.name, column.column_type
        )
    };
    let (proved, value) = version
        .columns
        .iter()
        .find(|(proved, _)| proved.name.as_str() == &*column.name)
        .ok_or_else(missing)?;
    let type_name = proved.type_name.as_str();
    match (value, scalar_type(type_name)) {
        (ProvedValue::Null, _) => Ok(Datum::Null),
        (ProvedValue::Cell(cell), Some(scalar)) if scalar == column.column_type => {
            Ok(decode_cell(&scalar, cell)?)
        }
        (ProvedValue::Cell(cell), None) if column.column_type == ColumnType::Text => {
            Ok(decode_cell(
                &ColumnType::Text,
                cell_text(type_name, cell).ok_or_else(missing)?.as_bytes(),
            )?)
        }
        _ => Err(missing().into()),
    }
}

fn encode_row(values: &[Datum]) -> Vec<u8> {
    let mut row = Vec::new();
    for value in values {
        let mut cell = Vec::new();
        if !value.is_null() {
            encode_cell(value, &mut cell);
        }
        push_value((!value.is_null()).then_some(&cell), &mut row);
    }
    row
}

impl ExternalTables for VerifiedTables {
    fn schema(&self) -> &ExternalSchema {
        &self.0.schema
    }

    fn rows(
        &self,
        _: &pyralog_pyramid::PartitionSnapshot,
        _: Option<u64>,
    ) -> Result<Arc<dyn ExternalRows>, StorageError> {
        Ok(Arc::new(self.clone()))
    }
}

impl ExternalRows for VerifiedTables {
    fn heights(&self) -> RangeInclusive<u64> {
        0..=0
    }

    fn get_row(
        &self,
        key: &[u8],
        _: Option<u64>,
        visit: &mut dyn FnMut(&[u8]),
    ) -> Result<(), StorageError> {
        let id = key.first_chunk().copied().map(u32::from_be_bytes);
        let Some(table) = self
            .0
            .schema
            .tables
            .iter()
            .find(|table| Some(table.id.get()) == id)
        else {
            return Ok(());
        };
        let row = tokio::task::block_in_place(|| self.0.read_row(table, key));
        visit(&row.map_err(StorageError::new)?);
        Ok(())
    }

    fn scan_rows(
        &self,
        _: &KeyRange,
        _: Option<u64>,
        _: VisitPair<'_>,
    ) -> Result<(), StorageError> {
        Err(StorageError::new(
            "a scan cannot be proved complete; select rows by their whole primary key",
        ))
    }

    fn scan_entries(&self, range: &KeyRange, visit: VisitPair<'_>) -> Result<(), StorageError> {
        self.scan_rows(range, None, visit)
    }
}
