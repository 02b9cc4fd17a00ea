//! The frame of every program: arguments in, exit code out.

use std::fmt::Display;
use std::process::ExitCode;

use clap::Parser;

use crate::{Console, Exit, Format};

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
