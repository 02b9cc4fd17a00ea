//! Passwords: read from a terminal prompt without echo, or from a file. They are never
//! arguments, which every user of the machine can read.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use pyralog_keys::Password;
use zeroize::Zeroizing;

use crate::error::CliError;
use pyralog_terminal::Console;
use pyralog_terminal::ConsoleError;
use pyralog_terminal::files;
use pyralog_terminal::input::{display_name, is_stdin, warn_if_others_can_read};

/// Maximum size of a password file. Only its first line is used; a larger file is an
/// error.
const FILE_BYTES_MAX: usize = 4096;

/// System errors (ENOENT, ENXIO) of opening the terminal in a process that has none.
const ENOENT: i32 = 2;
const ENXIO: i32 = 6;

/// Use of a password. A new one is typed twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Decrypt existing data.
    Decrypt,
    /// Encrypt new data.
    Encrypt,
}

/// Returns the password for a key.
pub(crate) fn get(
    console: &Console,
    file: Option<&PathBuf>,
    name: &str,
    purpose: Purpose,
) -> Result<Password, CliError> {
    if let Some(path) = file {
        return Ok(Password::new(&read_first_line(console, path)?)?);
    }
    if purpose == Purpose::Decrypt {
        return Ok(Password::new(&prompt(&format!(
            "Password of key '{name}': "
        ))?)?);
    }
    let first = Password::new(&prompt(&format!("New password for key '{name}': "))?)?;
    let second = Password::new(&prompt("Repeat the password: ")?)?;
    if first == second {
        Ok(first)
    } else {
        Err(CliError::PasswordsDiffer)
    }
}

/// Returns the password of a user of a server.
pub(crate) fn get_for_server(
    console: &Console,
    file: Option<&PathBuf>,
    user: &str,
) -> Result<Zeroizing<String>, CliError> {
    match file {
        Some(path) => read_first_line(console, path),
        None => match std::env::var("PGPASSWORD") {
            Ok(password) if !password.is_empty() => Ok(Zeroizing::new(password)),
            _ => prompt(&format!("Password for user {user}: ")),
        },
    }
}

/// Prompts on the terminal, without echo. Standard input may be redirected, as long as
/// the process has a terminal.
pub(crate) fn prompt(question: &str) -> Result<Zeroizing<String>, CliError> {
    if !io::stdin().is_terminal() && !io::stderr().is_terminal() {
        return Err(CliError::NoTerminal);
    }
    rpassword::prompt_password(question)
        .map(Zeroizing::new)
        .map_err(|error| match error.raw_os_error() {
            Some(ENOENT | ENXIO) => CliError::NoTerminal,
            _ => ConsoleError::Stdin(error).into(),
        })
}

/// Reads the first line of a file, or of standard input for `-`.
pub(crate) fn read_first_line(
    console: &Console,
    path: &Path,
) -> Result<Zeroizing<String>, CliError> {
    let bytes = if is_stdin(path) {
        files::read_up_to(io::stdin().lock(), FILE_BYTES_MAX).map_err(ConsoleError::Stdin)?
    } else {
        warn_if_others_can_read(console, path)?;
        let file = File::open(path).map_err(ConsoleError::io("read", path))?;
        files::read_up_to(file, FILE_BYTES_MAX).map_err(ConsoleError::io("read", path))?
    };
    let bytes = bytes.ok_or_else(|| ConsoleError::TooLarge {
        path: display_name(path).into(),
        bytes_max: FILE_BYTES_MAX,
    })?;
    let text = std::str::from_utf8(&bytes).map_err(|_| ConsoleError::NotText {
        path: display_name(path).into(),
    })?;
    let line = text.lines().next().unwrap_or("");
    Ok(Zeroizing::new(line.to_owned()))
}
