//! `pyralog db changes`: streams the changes of a table.
//!
//! Delivery is at least once: the cursor is saved after the changes before it were delivered.

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use hyper::Uri;
use pyralog_client::ClientError;
use pyralog_sdk::Error::Sql;
use pyralog_terminal::files::{self, Access, StagedFile};
use serde_json::{Map, Value, json};
use tokio::runtime;

use super::shared::{TableConnection, connect_to_table};
use crate::args::FollowChanges;
use crate::context::Context;
use crate::error::CliError;
use pyralog_sdk::http;
use pyralog_sdk::rows::single;

/// Pause after the latest change. Too low: many empty queries. Too high: changes arrive late.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Longest pause between two attempts of a webhook. Too low: a receiver that is down gets many requests. Too
/// high: delivery resumes late.
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// Maximum length of the response of a webhook.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Maximum length of a cursor file.
const CURSOR_BYTES_MAX: usize = 32;

/// Changes from a cursor on.
struct Page {
    changes: Vec<Value>,
    next: u64,
    is_last: bool,
}

pub(super) fn follow(args: &FollowChanges, context: &Context<'_>) -> Result<(), CliError> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(CliError::Runtime)?;
    let mut table = runtime.block_on(connect_to_table(&args.table, &args.server, context))?;
    let saved = args.cursor_file.as_deref().filter(|path| path.exists());
    let mut saved = saved.map(read_cursor).transpose()?;
    let mut cursor = match saved.or(args.from) {
        Some(cursor) => cursor,
        None => parse_number(single(
            runtime.block_on(table.client.query("SELECT current_version()"))?,
        ))?,
    };
    loop {
        let page = match runtime.block_on(read_page(&mut table, cursor, args.condition.as_deref()))
        {
            Err(error) if !args.no_follow && is_outage(&error) => {
                table = reconnect(error, context, || {
                    runtime.block_on(connect_to_table(&args.table, &args.server, context))
                })?;
                continue;
            }
            page => page?,
        };
        for change in &page.changes {
            match &args.webhook {
                Some(url) => post(url, change, context),
                None => context
                    .console
                    .print_raw(format!("{change}\n").as_bytes())?,
            }
        }
        cursor = page.next;
        if let Some(path) = args
            .cursor_file
            .as_ref()
            .filter(|_| saved.replace(cursor) != Some(cursor))
        {
            StagedFile::new(path, format!("{cursor}\n").as_bytes(), Access::Default)?.replace()?;
        }
        if page.is_last {
            if args.no_follow {
                runtime.block_on(table.client.close());
                return Ok(());
            }
            sleep(POLL_INTERVAL);
        }
    }
}

/// Reports whether an error means that the server is down, or shuts down.
fn is_outage(error: &CliError) -> bool {
    match error {
        CliError::Sdk(Sql(ClientError::Connect { .. } | ClientError::ConnectionLost { .. })) => {
            true
        }
        CliError::Sdk(Sql(ClientError::Statement { code, .. })) => code.starts_with("57P"),
        _ => false,
    }
}

/// Connects again after an outage, however long it lasts.
fn reconnect(
    mut error: CliError,
    context: &Context<'_>,
    connect: impl Fn() -> Result<TableConnection, CliError>,
) -> Result<TableConnection, CliError> {
    let mut pause = POLL_INTERVAL;
    loop {
        context
            .console
            .warn(format_args!("{error}; reconnecting in {pause:?}"));
        sleep(pause);
        match connect() {
            Err(next) if is_outage(&next) => (error, pause) = (next, BACKOFF_MAX.min(2 * pause)),
            connected => return connected,
        }
    }
}

fn read_cursor(path: &Path) -> Result<u64, CliError> {
    let bytes = files::read(path, CURSOR_BYTES_MAX)?;
    let cursor = String::from_utf8_lossy(&bytes).trim().parse();
    cursor.map_err(|_| CliError::InvalidCursorFile(path.to_owned()))
}

fn parse_number(text: Option<String>) -> Result<u64, CliError> {
    text.and_then(|text| text.parse().ok())
        .ok_or(CliError::UnexpectedSqlResponse)
}

async fn read_page(
    table: &mut TableConnection,
    cursor: u64,
    condition: Option<&str>,
) -> Result<Page, CliError> {
    let regclass = table.regclass();
    let client = &mut table.client;
    let find_columns = format!(
        "SELECT attname, quote_ident(attname), format_type(atttypid, atttypmod) FROM pg_attribute
         WHERE attrelid = {regclass} AND attnum > 0 AND NOT attisdropped ORDER BY attnum"
    );
    let (mut names, mut items) = (Vec::new(), String::new());
    for (column, number) in client.query(&find_columns).await?.into_iter().zip(1..) {
        let Ok([Some(name), Some(quoted), Some(sql_type)]) = <[_; 3]>::try_from(column) else {
            return Err(CliError::UnexpectedSqlResponse);
        };
        names.push(name);
        items.extend([format!(", columns[{number}]::{sql_type} AS {quoted}")]);
    }
    let select = format!(
        "SELECT set_config('pyralog.changes_tables', {regclass}::oid::text, false),
                set_config('pyralog.changes_from', '{cursor}', false)"
    );
    client.query(&select).await?;
    let read = format!(
        "SELECT * FROM (
             SELECT record AS _record, operation AS _operation, changed_at AS _time, signer AS _signer{items}
             FROM pyralog_changes) AS changes
         WHERE _operation NOT IN ('INSERT', 'UPDATE', 'DELETE') OR ({}\n) ORDER BY _record",
        condition.unwrap_or("true")
    );
    let mut changes = Vec::new();
    for row in client.query(&read).await? {
        let mut values = row.into_iter();
        let record = parse_number(values.next().flatten())?;
        let [operation, time, signer] = std::array::from_fn(|_| values.next().flatten());
        let row: Map<String, Value> = names
            .iter()
            .cloned()
            .zip(values.map(|value| json!(value)))
            .collect();
        match operation.as_deref() {
            Some(end @ ("END" | "MORE")) => return Ok(Page { changes, next: record, is_last: end == "END" }),
            // As text, because JavaScript would round it.
            _ => changes.push(json!({
                "cursor": record.to_string(), "operation": operation, "time": time, "signer": signer, "row": row,
            })),
        }
    }
    Err(CliError::UnexpectedSqlResponse)
}

/// Sends a change until the receiver accepts it.
fn post(url: &Uri, change: &Value, context: &Context<'_>) {
    let mut pause = POLL_INTERVAL;
    loop {
        let problem = match http::post(
            url,
            "application/json",
            change.to_string().into_bytes(),
            RESPONSE_BYTES_MAX,
        ) {
            Ok((status, _)) if status.is_success() => return,
            Ok((status, _)) => format!("status {status}"),
            Err(problem) => problem,
        };
        context.console.warn(format_args!(
            "the webhook has failed: {problem}; retrying in {pause:?}"
        ));
        sleep(pause);
        pause = BACKOFF_MAX.min(2 * pause);
    }
}
