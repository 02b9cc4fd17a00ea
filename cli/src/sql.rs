//! `pyralog sql`: runs statements, and prints their results for people or programs.
//!
//! ```text
//! -c, -f, terminal ─ Splitter ─▶ Client ─ protocol of PostgreSQL ─▶ server
//!                                  └─ columns, rows ─▶ Printer ─▶ standard output
//! ```
//!
//! Invariants:
//! - data cannot control the terminal;
//! - memory is bounded by a batch of rows, however many a query returns;
//! - the first error ends the program, except on a terminal.

mod backslash;
mod completion;
mod printer;
mod report;
mod script;
mod splitter;
mod table;
mod terminal;

pub(crate) use self::printer::{Form, Printer};
pub(crate) use self::script::{run_commands, run_script};
pub(crate) use self::terminal::run_terminal;
