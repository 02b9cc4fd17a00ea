//! PostgreSQL protocol in front of SQL sessions.
//!
//! [`serve`] accepts connections and speaks version 3.0 of the protocol with them, as PostgreSQL
//! 15 does. Behind it is a database that implements [`Backend`] and [`Session`]; the module
//! [`session`] describes how they are called.
//!
//! # Path of a query
//!
//! | step | function | file |
//! |---|---|---|
//! | 1. accept the connection, within the limits | `serve` | `server.rs` |
//! | 2. negotiate TLS, authenticate the user | `startup::open`, `log_in` | `startup.rs` |
//! | 3. receive a message of bounded length | `MessageStream::receive` | `stream.rs` |
//! | 4. decode the parameters | `decode_binary`, `decode_text` | `value/decode.rs` |
//! | 5. ⇒ execute the statement | [`Session::execute`] | |
//! | 6. ⇒ fetch rows in batches, and send them | [`Session::fetch`], `send_rows` | `connection/rows.rs` |
//! | 7. ⇒ commit | [`Session::commit_implicit`] | |
//!
//! pgwire decodes the messages of clients, encodes most answers and checks SCRAM proofs. Its
//! handlers are not used: they collect results in memory, allocate what clients ask for, and
//! have another notion of transactions.
//!
//! [`run_statement`] runs a single statement of a client without a connection, such as a request over
//! HTTP.
//!
//! # Invariants
//!
//! - Nothing that a client sends causes a panic, or allocates more than [`Limits`] permit.
//! - Each command gets one answer. After an error in the extended protocol, the server skips
//!   messages until Sync.
//! - No future of a session is dropped before it completes, unless the server stops and the
//!   session does not react.
//!
//! # Failure model
//!
//! A connection that breaks drops its session, which rolls back. A panic of a session ends only
//! its connection.
//!
//! `docs/src/spec/postgres.md` lists what the protocol supports, and its limits.

mod clients;
mod connection;
mod copy;
mod error;
mod interrupt;
mod json;
mod local;
mod memory;
mod objects;
mod pending;
mod scram;
mod server;
pub mod session;
mod settings;
mod single;
mod startup;
mod stream;
mod type_info;
mod value;

pub use copy::{CopyFormat, CsvFormat, TextFormat};
pub use error::{Severity, SqlError};
pub use interrupt::Interrupt;
pub use json::{JsonRows, write_json_value};
pub use local::{LocalConnector, LocalListener, local_channel};
pub use scram::{InvalidVerifier, ScramVerifier};
pub use server::serve;
pub use session::{Backend, Session};
pub use settings::{Authentication, Limits, Settings, Tls, TlsError};
pub use single::{ResultWriter, SingleStatement, described_length, result_too_long, run_statement};
pub use type_info::{Oid, TypeInfo};
pub use value::preformat;
