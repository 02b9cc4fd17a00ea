//! JSON files that operators exchange.

use std::path::Path;

use pyralog_console::files::{Access, StagedFile};
use pyralog_console::{Console, input};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::describe::sanitize;
use crate::error::CliError;

/// Maximum length of a file. The longest holds a proof that fills a transaction, in hex.
const BYTES_MAX: usize = 1024 * 1024;

/// Reads a file that the command `writer` has written.
pub(super) fn read<T: DeserializeOwned>(
    path: &Path,
    writer: &'static str,
    console: &Console,
) -> Result<T, CliError> {
    let bytes = input::read(console, path, BYTES_MAX)?;
    serde_json::from_slice(&bytes).map_err(|problem| CliError::InvalidJsonFile {
        file: input::display_name(path),
        writer,
        problem: sanitize(&problem.to_string()),
    })
}

/// Writes a new file.
pub(super) fn write(
    path: &Path,
    value: &impl Serialize,
    console: &Console,
) -> Result<(), CliError> {
    let text = serde_json::to_string_pretty(value).expect("all keys are strings") + "\n";
    StagedFile::new(path, text.as_bytes(), Access::Default)?.publish_new()?;
    console.info(format_args!("wrote {}", path.display()));
    Ok(console.print("", value)?)
}
