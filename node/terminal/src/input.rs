//! Reads a file, or standard input for `-`.

use std::fs;
use std::io::{self, IsTerminal};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use zeroize::Zeroizing;

use crate::Console;
use crate::ConsoleError;
use crate::files;

/// File argument that stands for standard input.
pub const STDIN: &str = "-";

/// Name of standard input in messages.
const STDIN_NAME: &str = "standard input";

/// Reports whether a file argument stands for standard input.
pub fn is_stdin(path: &Path) -> bool {
    path == Path::new(STDIN)
}

/// Returns the name of a file for messages.
pub fn display_name(path: &Path) -> String {
    if is_stdin(path) {
        STDIN_NAME.to_owned()
    } else {
        path.display().to_string()
    }
}

/// Reads a file, or standard input for `-`.
pub fn read(
    console: &Console,
    path: &Path,
    bytes_max: usize,
) -> Result<Zeroizing<Vec<u8>>, ConsoleError> {
    if !is_stdin(path) {
        return files::read(path, bytes_max);
    }
    if io::stdin().is_terminal() {
        console.info("reading from the terminal; press Ctrl-D on an empty line to end");
    }
    let bytes = files::read_up_to(io::stdin().lock(), bytes_max).map_err(ConsoleError::Stdin)?;
    bytes.ok_or_else(|| ConsoleError::TooLarge {
        path: STDIN_NAME.into(),
        bytes_max,
    })
}

/// Reads a file, or standard input for `-`, as UTF-8 text.
pub fn read_text(
    console: &Console,
    path: &Path,
    bytes_max: usize,
) -> Result<Zeroizing<String>, ConsoleError> {
    let bytes = read(console, path, bytes_max)?;
    let text = std::str::from_utf8(&bytes).map_err(|_| ConsoleError::NotText {
        path: display_name(path).into(),
    })?;
    Ok(Zeroizing::new(text.to_owned()))
}

/// Warns if other users can read a file with a secret.
pub fn warn_if_others_can_read(console: &Console, path: &Path) -> Result<(), ConsoleError> {
    let metadata = fs::metadata(path).map_err(ConsoleError::io("read", path))?;
    // A pipe or device, such as a shell's `<(…)`, is private to this process.
    if metadata.is_file() && metadata.permissions().mode() & 0o077 != 0 {
        let path = path.display();
        console.warn(format_args!(
            "other users can read {path}; run: chmod 600 {path}"
        ));
    }
    Ok(())
}
