//! JSON files that operators exchange.

use std::path::Path;

use pyralog_primitives::codec::Bytes;
use pyralog_primitives::zk::KEY_BYTES_MAX;
use pyralog_terminal::files::{Access, StagedFile};
use pyralog_terminal::{Console, input};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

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

/// Reads the verifying key of a circuit.
pub(super) fn read_verifying_key(
    path: &Path,
    console: &Console,
) -> Result<Bytes<KEY_BYTES_MAX>, CliError> {
    #[derive(Deserialize)]
    struct Document {
        content: Content,
    }
    #[derive(Deserialize)]
    struct Content {
        key: Bytes<KEY_BYTES_MAX>,
    }
    let document: Document = read(path, "pyralog zk ceremony import", console)?;
    Ok(document.content.key)
}

/// Writes a new file.
pub(super) fn write(
    path: &Path,
    value: &impl Serialize,
    console: &Console,
) -> Result<(), CliError> {
    write_quietly(path, value)?;
    console.info(format_args!("wrote {}", path.display()));
    Ok(console.print("", value)?)
}

/// Writes a new file, and prints nothing.
pub(super) fn write_quietly(path: &Path, value: &impl Serialize) -> Result<(), CliError> {
    let text = serde_json::to_string_pretty(value).expect("all keys are strings") + "\n";
    Ok(StagedFile::new(path, text.as_bytes(), Access::Default)?.publish_new()?)
}
