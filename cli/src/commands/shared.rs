//! Shared databases in `prove`, `verify`, `changes` and `tx sql`.

use pyralog_genesis::{Genesis, format_time};
use pyralog_primitives::action::{Action, Name, SqlCommand};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::text::decode_hex;
use pyralog_primitives::{Address, Compute, GenesisHash, Height, TimestampMs};
use pyralog_records::ProvedValue;
use pyralog_sql::shared::print_steps;
use pyralog_tables::{AbsenceProof, CompiledCatalog, ProvedCell, SharedCommand, SharedRowProof};
use pyralog_terminal::{format_rows, format_table};
use pyralog_types::SqlError;
use serde::Serialize;
use serde_json::{Map, Value};
use tokio::runtime;

use super::rows::{DROPPED, quoted_name, value_json, value_text};
use super::verify::WorkView;
use crate::args::{ProveRow, SqlServer};
use crate::context::Context;
use crate::describe::sanitize;
use crate::error::CliError;
use crate::proof_file_error::ProofFileError;
use pyralog_client::{Client, ServerUrl};
use pyralog_sdk::rows::{literal, single};

/// SQLSTATE of a connection to a database that does not exist.
const UNKNOWN_DATABASE: &str = "3D000";

/// Connection to the database of a table.
pub(super) struct TableConnection {
    pub(super) client: Client,
    /// Name of the table in this database.
    pub(super) name: String,
    pub(super) is_shared: bool,
}

/// Connects to the database of a table. If the selected database has no such table, the first part of the name
/// may be a shared database.
pub(super) async fn connect_to_table(
    table: &str,
    server: &SqlServer,
    context: &Context<'_>,
) -> Result<TableConnection, CliError> {
    let url = server
        .url
        .clone()
        .map_or_else(|| context.sql_server(), Ok)?;
    let password_file = server.password_file.as_ref();
    let (mut client, mut name) = (context.connect_sql(&url, password_file, &[]).await?, table);
    if let Some((database, rest)) = table.split_once('.')
        && client
            .query(&format!("SELECT to_regclass({})", literal(table)))
            .await
            .ok()
            .and_then(single)
            .is_none()
    {
        let url = ServerUrl {
            database: database.to_owned(),
            ..url
        };
        match context.connect_sql(&url, password_file, &[]).await {
            Ok(shared) => {
                std::mem::replace(&mut client, shared).close().await;
                name = rest;
            }
            Err(CliError::Sdk(pyralog_sdk::Error::Sql(
                pyralog_client::ClientError::LoginRefused { code, .. },
            ))) if code == UNKNOWN_DATABASE => {}
            Err(error) => return Err(error),
        }
    }
    let is_shared = single(
        client
            .query("SELECT current_setting('pyralog.account', true)")
            .await?,
    )
    .is_some();
    Ok(TableConnection {
        client,
        name: name.to_owned(),
        is_shared,
    })
}

impl TableConnection {
    /// Returns the table as a `regclass`.
    pub(super) fn regclass(&self) -> String {
        format!("{}::regclass", literal(&self.name))
    }
}

/// Returns the proof of a row of a shared table.
pub(super) async fn query_proof(
    table: &mut TableConnection,
    args: &ProveRow,
) -> Result<Vec<u8>, CliError> {
    if !args.columns.is_empty() || args.version.is_some() || args.history {
        return Err(CliError::SharedProofOptions);
    }
    let find_key = format!(
        "SELECT conrelid::regclass, quote_ident(attname) FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid
         WHERE conrelid = {} AND contype = 'p' AND attnum = ANY (conkey) ORDER BY array_position(conkey, attnum)",
        table.regclass()
    );
    let key = table.client.query(&find_key).await?;
    let key: Vec<Vec<String>> = key
        .into_iter()
        .map(|row| row.into_iter().flatten().collect())
        .collect();
    if key.len() != args.key.len() {
        return Err(CliError::KeyLength {
            table: args.table.clone(),
            count: key.len(),
        });
    }
    let (mut relation, mut conditions) = ("", Vec::new());
    for (row, value) in key.iter().zip(&args.key) {
        let [name, column] = row.as_slice() else {
            return Err(CliError::UnexpectedSqlResponse);
        };
        relation = name;
        conditions.push(format!("{column} = {}", literal(value)));
    }
    let disclosed: Vec<String> = args.disclose.iter().map(|name| literal(name)).collect();
    let prove = if args.absent {
        let values: Vec<String> = args.key.iter().map(|value| literal(value)).collect();
        format!(
            "SELECT prove_absent({}, ARRAY[{}])",
            table.regclass(),
            values.join(", ")
        )
    } else {
        format!(
            "SELECT prove_row(_key, ARRAY[{}]::text[]) FROM {relation} WHERE {}",
            disclosed.join(", "),
            conditions.join(" AND ")
        )
    };
    let proof = single(table.client.query(&prove).await?)
        .ok_or_else(|| CliError::NoSharedRow(args.table.clone()))?;
    let proof = proof
        .strip_prefix("\\x")
        .and_then(|hex| decode_hex(hex).ok());
    proof.ok_or(CliError::UnexpectedSqlResponse)
}

/// Has a node run statements as an account. Returns their action, and its compute that depends on the state.
pub(super) fn prepare_action(
    database: &Name,
    statements: &str,
    expected: Option<&str>,
    url: Option<&ServerUrl>,
    account: Address,
    context: &Context<'_>,
) -> Result<(Action, Compute), CliError> {
    let url = url.cloned().map_or_else(|| context.sql_server(), Ok)?;
    let url = ServerUrl {
        database: database.to_string(),
        ..url
    };
    let prepare = async {
        let mut client = context
            .connect_sql(&url, None, &[("pyralog.account", &account.to_string())])
            .await?;
        client.query("BEGIN").await?;
        client.query(statements).await?;
        let shown = client.query("SHOW pyralog.command").await;
        client.close().await;
        Ok::<_, CliError>(shown?)
    };
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    let shown = single(runtime.map_err(CliError::Runtime)?.block_on(prepare)?);
    let parsed = shown.and_then(|shown| {
        let (compute, command) = shown.split_once(' ')?;
        let (command, catalog) = command.split_once(' ')?;
        Some((
            SqlCommand::new(decode_hex(command).ok()?).ok()?,
            compute.parse().ok()?,
            decode_hex(catalog).ok()?,
        ))
    });
    let (command, compute, catalog) = parsed.ok_or(CliError::UnexpectedSqlResponse)?;
    let statements = print_command(&command, &catalog)
        .map_err(|reason| CliError::UnreadableCommand(sanitize(reason.message())))?;
    for statement in statements
        .lines()
        .chain(statements.is_empty().then_some("no changes"))
    {
        context.console.info(format_args!("signs: {statement}"));
    }
    if expected.is_some_and(|expected| expected.trim() != statements) {
        return Err(CliError::UnexpectedCommand);
    }
    Ok((
        Action::Sql {
            database: database.clone(),
            command,
        },
        Compute::new(compute),
    ))
}

/// Returns the SQL of a command from a node that is not trusted. Validators refuse it unless the catalogue is theirs.
fn print_command(command: &[u8], catalog: &[u8]) -> Result<String, SqlError> {
    let catalog = CompiledCatalog::decode(catalog)?;
    match SharedCommand::decode(command)? {
        SharedCommand::Commit(commit) if commit.catalog_hash == catalog.hash() => {
            print_steps(&commit.steps, &catalog)
        }
        _ => Err(SqlError::parameter(
            "it is not a commit for the catalogue that the node has sent",
        )),
    }
}

/// Quotes unusual parts of `schema.table`, so that it cannot pass for another table.
fn quoted_table(name: &str) -> String {
    name.splitn(2, '.')
        .map(quoted_name)
        .collect::<Vec<_>>()
        .join(".")
}

/// Content of a proof file of an absent key, for JSON output.
#[derive(Serialize)]
pub(super) struct AbsenceView {
    proved: bool,
    kind: &'static str,
    database: Name,
    table: String,
    key: Map<String, Value>,
    /// Height after which no row had the key.
    height: Height,
    chain_id: String,
    genesis: GenesisHash,
}

/// Decodes and verifies a proof file of an absent key.
pub(super) fn verify_absence(
    file: &str,
    bytes: &[u8],
    genesis: &Genesis,
) -> Result<(String, AbsenceView), ProofFileError> {
    let proof: AbsenceProof = decode(file, bytes)?;
    let [height, table_height] = [&proof.row, &proof.table].map(|chain| {
        chain
            .verify(&genesis.trust_root())
            .map_err(|problem| ProofFileError::from_proof_error(file.to_owned(), problem))
    });
    let height = height?;
    let absent =
        proof
            .open(height, table_height?)
            .map_err(|problem| ProofFileError::InvalidSharedRow {
                file: file.to_owned(),
                problem,
            })?;
    let (mut key, mut texts) = (Map::new(), Vec::new());
    for (column, cell) in absent.columns {
        let (name, type_name, value) = (
            column.name.as_str(),
            column.type_name.as_str(),
            ProvedValue::Cell(cell),
        );
        key.insert(name.to_owned(), value_json(type_name, value));
        texts.push(format!(
            "{} = {}",
            quoted_name(name),
            value_text(type_name, value)
        ));
    }
    let view = AbsenceView {
        proved: true,
        kind: "absent_key",
        database: absent.database,
        table: absent.schema.table.as_str().to_owned(),
        key,
        height,
        chain_id: genesis.chain_id().to_string(),
        genesis: genesis.hash(),
    };
    let mut parts = vec![format_table(&[
        (
            "proved",
            &format!("that no row had this key after height {height}"),
        ),
        (
            "table",
            &format!(
                "{} of the shared database {}",
                quoted_table(&view.table),
                view.database
            ),
        ),
        ("key", &texts.join(", ")),
        ("network", &view.chain_id),
        ("genesis", &view.genesis),
        ("not proved", &"that there was no such row before or since"),
    ])];
    parts.extend(
        [&proof.row, &proof.table]
            .iter()
            .filter_map(|chain| WorkView::of(&chain.certificate))
            .map(|work| format_rows(&work.rows())),
    );
    Ok((parts.join("\n"), view))
}

/// Content of a proof file of a shared row, for JSON output.
#[derive(Serialize)]
pub(super) struct SharedRowView {
    proved: bool,
    kind: &'static str,
    database: Name,
    table: String,
    columns: Map<String, Value>,
    signer: Address,
    written_at: TimestampMs,
    written_height: Height,
    /// Height after which the row was in the state.
    height: Height,
    chain_id: String,
    genesis: GenesisHash,
}

pub(super) fn decode<T: Canonical>(file: &str, bytes: &[u8]) -> Result<T, ProofFileError> {
    T::decode(bytes).map_err(|problem| ProofFileError::Corrupt {
        file: file.to_owned(),
        problem,
    })
}

/// Decodes and verifies a proof file of a shared row.
pub(super) fn verify(
    file: &str,
    bytes: &[u8],
    genesis: &Genesis,
) -> Result<(String, SharedRowView), ProofFileError> {
    let proof: SharedRowProof = decode(file, bytes)?;
    let height = proof.chain.verify(&genesis.trust_root());
    let height =
        height.map_err(|problem| ProofFileError::from_proof_error(file.to_owned(), problem))?;
    let row = proof
        .open()
        .map_err(|problem| ProofFileError::InvalidSharedRow {
            file: file.to_owned(),
            problem,
        })?;
    let (mut columns, mut lines) = (Map::new(), Vec::new());
    for (column, cell) in row
        .columns
        .iter()
        .filter(|(column, _)| !column.name.as_str().starts_with(DROPPED))
    {
        let value = match cell {
            ProvedCell::Null => ProvedValue::Null,
            ProvedCell::Hidden => ProvedValue::Hidden,
            ProvedCell::Public(cell) | ProvedCell::Disclosed(cell) => ProvedValue::Cell(cell),
        };
        let (name, type_name) = (column.name.as_str(), column.type_name.as_str());
        columns.insert(name.to_owned(), value_json(type_name, value));
        lines.push((
            format!("  {}", quoted_name(name)),
            value_text(type_name, value),
        ));
    }
    let view = SharedRowView {
        proved: true,
        kind: "shared_row",
        database: row.database,
        table: row.schema.table.as_str().to_owned(),
        columns,
        signer: row.state.signer,
        written_at: row.state.time,
        written_height: row.state.height,
        height,
        chain_id: genesis.chain_id().to_string(),
        genesis: genesis.hash(),
    };
    // Only the members of genesis have a name that is known offline.
    let mut validators = genesis.validators().iter();
    let signer = match validators.find(|validator| validator.operator == Some(view.signer)) {
        Some(validator) => format!("{} ({})", validator.name, view.signer),
        None => view.signer.to_string(),
    };
    let lines: Vec<_> = lines
        .iter()
        .map(|(name, value)| (name.as_str(), value as _))
        .collect();
    let table = format!(
        "{} of the shared database {}",
        quoted_table(&view.table),
        view.database
    );
    let parts = [
        Some(format_table(&[
            ("proved", &format!("a row after height {height}")),
            ("table", &table),
        ])),
        Some(format_table(&lines)),
        Some(format_table(&[
            ("signed by", &signer),
            (
                "written",
                &format!(
                    "{}, height {}",
                    format_time(view.written_at),
                    view.written_height
                ),
            ),
            ("network", &view.chain_id),
            ("genesis", &view.genesis),
            (
                "not proved",
                &"that the row is still like this, or that its content is true",
            ),
        ])),
        WorkView::of(&proof.chain.certificate).map(|work| format_rows(&work.rows())),
    ];
    Ok((
        parts.into_iter().flatten().collect::<Vec<_>>().join("\n"),
        view,
    ))
}
