//! `pyralog sql`: runs statements, and prints their results for people or programs.
//!
//! ```text
//! -c, -f, terminal ─ Splitter ─▶ Client ─ protocol of PostgreSQL ─▶ server
//!                                  └─ columns, rows ─▶ Printer ─▶ standard output
//! ```
//!
//! A database in a directory gets a server in this process, so its results are those of any client.
//!
//! Invariants:
//! - data cannot control the terminal;
//! - memory is bounded by a batch of rows, however many a query returns;
//! - the first error ends the program, except on a terminal.

mod backslash;
mod client;
mod completion;
mod local;
mod printer;
mod report;
mod script;
mod splitter;
mod table;
mod terminal;
mod url;

pub(crate) use self::client::Client;
pub(crate) use self::local::LocalServer;
pub(crate) use self::printer::{Form, Printer};
pub(crate) use self::script::{run_commands, run_script};
pub(crate) use self::terminal::run_terminal;
pub(crate) use self::url::{ServerUrl, ServerUrlError, SqlTarget};
