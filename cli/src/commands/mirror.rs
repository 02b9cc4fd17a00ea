//! `pyralog mirror`: follows tables of a `PostgreSQL` database.

use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use pyralog_mirror::{Mirror, Progress};
use pyralog_terminal::Console;
use tokio::runtime;
use tokio_postgres::Config;

use super::serve::stop_signal;
use crate::args::MirrorTables;
use crate::context::Context;
use crate::error::CliError;
use crate::password;
use crate::sql::ServerUrl;

/// Time between two lines about the progress. Too low: the terminal takes time from the mirror. Too high:
/// it seems to stand still.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

pub(super) fn run(args: &MirrorTables, context: &Context<'_>) -> Result<(), CliError> {
    let console = context.console;
    let target = match &args.target {
        Some(url) => url.clone(),
        // The variables of `psql` may select the source.
        None => context.node_database()?,
    };
    let source = config(&args.source, args.password_file.as_ref(), console)?;
    let target = config(&target, args.target_password_file.as_ref(), console)?;
    let mut mirror = Mirror::new(&args.name, source, target, args.tables.clone())?;
    if args.allow_tables_without_key {
        mirror = mirror.allow_tables_without_key();
    }
    let runtime = runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(CliError::Runtime)?;
    runtime.block_on(async {
        if args.remove {
            mirror.remove().await?;
            console.info(format_args!(
                "removed the mirror '{}'; the copies remain",
                args.name
            ));
            return Ok(());
        }
        let stop = stop_signal()?;
        let mut shown = None;
        let result = mirror.run(stop, |progress| report(&progress, &mut shown, console));
        let result = result.await;
        console.clear_progress();
        Ok(result?)
    })
}

/// Returns the settings of a connection.
pub(super) fn config(
    url: &ServerUrl,
    password_file: Option<&PathBuf>,
    console: &Console,
) -> Result<Config, CliError> {
    let mut config = url.to_config();
    if let Some(file) = password_file {
        config.password(password::read_first_line(console, file)?.as_bytes());
    }
    Ok(config)
}

fn report(progress: &Progress, shown: &mut Option<Instant>, console: &Console) {
    let is_frequent = matches!(
        progress,
        Progress::Copied { .. } | Progress::Committed { .. }
    );
    if is_frequent && shown.is_some_and(|shown| shown.elapsed() < PROGRESS_INTERVAL) {
        return;
    }
    *shown = Some(Instant::now());
    match progress {
        Progress::CreatingSlot => {
            console.progress(format_args!(
                "waiting for the open transactions of the source"
            ));
        }
        Progress::Copied { table, rows } => {
            console.progress(format_args!("copying {table}: {rows} rows"));
        }
        Progress::Following { position } => {
            console.clear_progress();
            console.info(format_args!(
                "the copies follow the source from {position}; stop with Ctrl-C, and start again \
                 with the same command"
            ));
        }
        Progress::Committed { committed_at, .. } => {
            let lag = SystemTime::now().duration_since(*committed_at);
            let lag = lag.unwrap_or_default().as_secs_f64();
            console.progress(format_args!("{lag:.1} s behind the source"));
        }
        Progress::Retrying { error, pause } => {
            console.clear_progress();
            let pause = pause.as_secs();
            console.info(format_args!("{error}; trying again in {pause} s"));
        }
    }
}
