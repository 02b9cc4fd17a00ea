//! Reads genesis documents.

use std::path::Path;

use pyralog_genesis::{GENESIS_BYTES_MAX, Genesis, GenesisErrors};

use crate::{Console, ConsoleError, input};

/// Reads the text of a document from a file or standard input.
pub fn read_text(file: &Path, console: &Console) -> Result<String, ConsoleError> {
    let text = input::read_text(console, file, GENESIS_BYTES_MAX)?;
    Ok(text.to_string())
}

/// Reads a document and validates it.
pub fn read(file: &Path, console: &Console) -> Result<Genesis, ConsoleError> {
    Genesis::parse(&read_text(file, console)?).map_err(|mistakes| validation_error(file, mistakes))
}

/// Returns the error of a command that needs a valid document.
pub fn validation_error(file: &Path, mistakes: GenesisErrors) -> ConsoleError {
    ConsoleError::InvalidGenesis {
        file: input::display_name(file),
        mistakes,
    }
}
