//! Input, output and exit codes that all command-line programs share.
//!
//! A program defines its arguments and commands, and calls [`run`] from `main`.
//!
//! Invariants:
//! - data goes to standard output, as text or JSON; messages go to standard error;
//! - every read has a size limit, and a file is written completely or not at all;
//! - the exit code tells which kind of action is needed ([`Exit`]).

pub mod audit;
mod error;
mod exit;
pub mod files;
pub mod genesis;
pub mod input;
mod output;
mod progress;
pub mod trust;

pub use error::ConsoleError;
pub use exit::{CommandError, run};
pub use output::{Console, Format, Row, format_rows, format_table, wrap};
pub use progress::ProgressBar;
pub use pyralog_io::exit::Exit;
