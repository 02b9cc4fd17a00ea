//! Exit codes, and the frame of every program.
//!
//! | code | meaning |
//! |---|---|
//! | 0 | success |
//! | 1 | the command failed: a wrong password, a signature that does not verify |
//! | 2 | invalid command line |
//! | 69 | the node is unreachable: start one, or use another |
//! | 73 | another process has locked the file: stop it first |
//! | 74 | I/O error, or a stored file is corrupt |
//! | 78 | invalid genesis document or configuration |
//! | 128 + n | interrupted by signal n before the work was done |

use std::fmt::Display;
use std::process::ExitCode;

use clap::Parser;

use crate::{Console, Format};

/// Outcome of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Success.
    Ok,
    /// The command failed.
    Runtime,
    /// Invalid command line.
    Usage,
    /// The node is unreachable.
    Unavailable,
    /// Another process has locked the file.
    InUse,
    /// I/O error, or a stored file is corrupt.
    Io,
    /// Invalid genesis document or configuration.
    Config,
    /// The signal with this number interrupted the command.
    Interrupted(u8),
}

impl Exit {
    /// Returns the exit code.
    pub const fn code(self) -> u8 {
        match self {
            Self::Ok => 0,
            Self::Runtime => 1,
            Self::Usage => 2,
            Self::Unavailable => 69,
            Self::InUse => 73,
            Self::Io => 74,
            Self::Config => 78,
            // The convention of shells for a program that a signal ended.
            Self::Interrupted(signal) => 128 + signal,
        }
    }
}

/// Error of a program's commands.
pub trait CommandError: Display {
    /// Returns the exit code of the error.
    fn exit_code(&self) -> Exit;

    /// Reports whether the reader of standard output closed the pipe.
    fn is_broken_pipe(&self) -> bool;
}

/// Parses the command line, runs the command, prints its error, and returns the exit code.
pub fn run<A: Parser, E: CommandError>(
    format: impl FnOnce(&A) -> Format,
    command: impl FnOnce(&A, &Console) -> Result<Exit, E>,
) -> ExitCode {
    let exit = match A::try_parse() {
        Ok(args) => {
            let console = Console::new(format(&args));
            command(&args, &console).unwrap_or_else(|error| {
                // A reader such as `head` closed the pipe: it has all it needs.
                if error.is_broken_pipe() {
                    return Exit::Ok;
                }
                console.error(&error);
                error.exit_code()
            })
        }
        Err(error) => print_parse_error(&error),
    };
    exit.code().into()
}

/// Prints a parser error. Help and version also arrive as errors.
fn print_parse_error(error: &clap::Error) -> Exit {
    // If standard error is closed, there is nowhere to report that.
    let _ = error.print();
    if error.use_stderr() {
        Exit::Usage
    } else {
        Exit::Ok
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_follow_the_convention() {
        let all = [
            Exit::Ok,
            Exit::Runtime,
            Exit::Usage,
            Exit::Unavailable,
            Exit::InUse,
            Exit::Io,
            Exit::Config,
            Exit::Interrupted(2),
        ];
        assert_eq!(all.map(Exit::code), [0, 1, 2, 69, 73, 74, 78, 130]);
    }
}
