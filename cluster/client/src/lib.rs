//! The PostgreSQL client of Pyralog's programs and tasks.
//!
//! A [`ServerUrl`] selects a server, and an [`Endpoint`] connects to it. On that connection, [`Client`] runs statements
//! as text, and [`Endpoint::connect_driver`] runs `tokio-postgres` for typed parameters.
//!
//! Invariant: a connection to another machine is encrypted, and the certificate of the server is verified, unless
//! the URL says otherwise. This departs from `psql`, whose default verifies nothing.

mod endpoint;
mod session;
mod tls;
mod url;

pub use endpoint::{Endpoint, Transport};
pub use session::{
    CancelKey, Client, ClientError, Column, CopySource, Results, Row, ServerMessage, Status,
};
pub use url::{ServerUrl, ServerUrlError, TlsMode, UrlPassword};
