//! JSON-RPC API of a node, for servers and clients. The API is declared once;
//! [`PyralogServer`] and [`PyralogClient`] are generated from it.
//!
//! Everything that is hashed or signed is transferred in its canonical encoding, as hex
//! ([`Hex`]). JSON is only a view: numbers of 64 bits and more are strings, addresses are
//! bech32m.
//!
//! Invariants:
//! - every error has a code, a machine-readable reason with a stable meaning, and a flag
//!   that tells whether the same request may succeed later ([`RpcError`]);
//! - submitting a transaction twice is no error, and waiting for it is a separate
//!   request;
//! - a node reports as final only what is durable on this node;
//! - a reader of events resumes after a [`Cursor`] without gap or repetition, or receives
//!   the range that it missed;
//! - [`openrpc_document`] lists exactly the methods of the API; a test of the server compares
//!   them.

mod attributes;
mod cursor;
mod error;
mod events;
mod hex;
mod method_table;
mod methods;
mod node_views;
mod openapi;
mod openrpc;
mod peer_views;
mod puzzle;
mod query_views;
mod simulation;
mod state_views;
mod subject;
mod transaction_views;

pub use attributes::{HEX_PREFIX, attribute_text, attributes_json, key_text};
pub use cursor::{Cursor, CursorError};
pub use error::{RpcError, RpcErrorKind};
pub use events::{BlockItem, EventFilter, EventItem, EventRecord};
pub use hex::{Hex, HexValueError};
pub use methods::{PyralogClient, PyralogServer};
pub use node_views::{
    BlockView, CheckStatus, CheckView, ConfirmationsView, GenesisView, HealthView, Limits,
    MiningJobView, NodeStatus, ReceiptView, SNAPSHOT_CHUNK_BYTES, SnapshotChunk, SnapshotView,
    StallView, ValidatorView, ValidatorsView, WaitingView,
};
pub use openapi::{ROUTES, Route, http_status, openapi_document};
pub use openrpc::openrpc_document;
pub use peer_views::{BanView, ForeignPeerView, PeerView, PeersView};
pub use puzzle::{PuzzleSolvingClient, READ_BYTES_PER_UNIT, WorkChallenge};
pub use query_views::{QueryColumn, QueryFormat, QueryResult};
pub use simulation::simulation_consent;
pub use state_views::{
    AbciQueryResult, AccountView, EntriesView, EntryView, ShieldedActionsView, StateView,
    StatementView, StatementsView, decode_state_value, state_json,
};
pub use subject::Subject;
pub use transaction_views::{
    PendingStatus, SimulationResult, SubmitOutcome, SubmitResponse, TransactionStatus, WaitFor,
    failure_code,
};
