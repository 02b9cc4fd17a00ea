//! `pyralog zk timelock …`: seals and opens time locks.

use std::path::Path;
use std::time::{Duration, Instant};

use pyralog_terminal::files::{Access, StagedFile};
use pyralog_terminal::{Console, ConsoleError, format_table, input};
use pyralog_work::timelock::{
    DecodeError, LOCK_BYTES_MAX, OpenError, Opening, PAYLOAD_BYTES_MAX, Progress,
    SQUARING_COUNT_MAX, SealError, Sealer, Squarings, TimeLock,
};
use serde_json::json;

use crate::args::TimelockCommand;
use crate::error::CliError;
use pyralog_sdk::system_rng;

/// Squarings between two progress updates, and of one speed measurement: less than 0.1 s.
const STEP: Squarings = Squarings::new(20_000);
/// Number of speed measurements. The fastest counts, so a busy machine does not shorten the delay.
const MEASUREMENT_COUNT: usize = 8;

/// Error of sealing or opening.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TimelockError {
    #[error(transparent)]
    Seal(#[from] SealError),
    #[error("{file} is not a time lock: {problem}")]
    Decode { file: String, problem: DecodeError },
    #[error(transparent)]
    Open(#[from] OpenError),
}

pub(super) fn run(verb: &TimelockCommand, console: &Console) -> Result<(), CliError> {
    match verb {
        TimelockCommand::Seal { input, lock, work } => {
            let payload = input::read(console, input, PAYLOAD_BYTES_MAX)?;
            check_free(lock)?;
            let mut rng = system_rng()?;
            let sealer = Sealer::new(&mut rng);
            let mut seal = |payload: &[u8], count| {
                let result = sealer.seal(payload, Squarings::new(count), &mut rng);
                result.map_err(TimelockError::from)
            };
            let count = match work.delay {
                Some(delay) => squarings_in(delay.get(), seal(&[], SQUARING_COUNT_MAX)?),
                None => work.squarings.unwrap_or_default(),
            };
            StagedFile::new(lock, &seal(&payload, count)?.encode(), Access::Default)?
                .publish_new()?;
            print_result(lock, count, console)
        }
        TimelockCommand::Open { lock, file } => open(lock, file, console),
    }
}

/// Measures how many squarings this machine does in a time.
fn squarings_in(delay: Duration, endless: TimeLock) -> u64 {
    let mut opening = Opening::new(endless);
    let measure = |_| {
        let start = Instant::now();
        let _ = opening.run(STEP);
        start.elapsed().as_nanos()
    };
    let fastest = (0..MEASUREMENT_COUNT)
        .map(measure)
        .min()
        .unwrap_or_default();
    let count = delay.as_nanos() * u128::from(STEP.get()) / fastest.max(1);
    u64::try_from(count).unwrap_or(u64::MAX)
}

fn open(path: &Path, output: &Path, console: &Console) -> Result<(), CliError> {
    let bytes = input::read(console, path, LOCK_BYTES_MAX)?;
    let lock = TimeLock::decode(&bytes).map_err(|problem| TimelockError::Decode {
        file: input::display_name(path),
        problem,
    })?;
    let is_stdout = input::is_stdin(output);
    if !is_stdout {
        check_free(output)?;
        // An unwritable directory must not waste the work.
        drop(StagedFile::new(output, &[], Access::Owner)?);
    }
    let total = lock.squarings().get();
    let mut bar = console.progress_bar("squaring", total);
    let mut opening = Opening::new(lock);
    let opened = loop {
        match opening.run(STEP) {
            Ok(Progress::Running { left }) => bar.set(total - left.get()),
            Ok(Progress::Open(payload)) => break Ok(payload),
            Err(error) => break Err(TimelockError::from(error)),
        }
    };
    drop(bar);
    if is_stdout {
        return Ok(console.print_raw(&opened?)?);
    }
    StagedFile::new(output, &opened?, Access::Owner)?.publish_new()?;
    print_result(output, total, console)
}

/// Fails if the output file exists. Called before the long work starts.
fn check_free(path: &Path) -> Result<(), ConsoleError> {
    match path.symlink_metadata() {
        Ok(_) => Err(ConsoleError::FileExists {
            path: path.to_owned(),
        }),
        Err(_) => Ok(()),
    }
}

fn print_result(file: &Path, squarings: u64, console: &Console) -> Result<(), CliError> {
    let (file, squarings) = (file.display().to_string(), squarings.to_string());
    let text = format_table(&[("file", &file), ("squarings", &squarings)]);
    Ok(console.print(&text, &json!({ "file": file, "squarings": squarings }))?)
}
