//! Node program: everything that listens, or opens a data directory. The rules are in other crates.
//!
//! | step of a start | function | file |
//! |---|---|---|
//! | 1. read flags, `config.toml`, genesis and keys; start the log | `run_node` | `run.rs` |
//! | 2. in a cluster, start the member | `Member::start` | `cluster.rs` |
//! | 3. start the telemetry, and each role | `Node::start` | `node.rs` |
//! | `network`: the [chain](pyralog_core), peers and [RPC](pyralog_rpc) | `OpenNetwork::open`, `start` | `roles/network.rs` |
//! | `pyramid`: the [database](pyralog_server), and its tasks: anchors, mirror, multi-site | `start` | `roles/pyramid.rs`, `tasks.rs` |
//! | 4. wait for a signal or an error, and stop | `run_until_stopped` | `shutdown.rs` |
//!
//! The subcommands are in `data.rs`, `light.rs`, `sequencer.rs` and `abci.rs`.
//!
//! Invariants:
//! - the node reports something as final only once it is durable on this node;
//! - on a fatal error the node logs the cause and the required action, and exits with the
//!   matching code; it retries nothing silently;
//! - neither a shutdown nor a kill loses acknowledged data.

mod abci;
mod anchor;
mod args;
mod banner;
mod chain_tables;
mod checkpoint;
mod cluster;
mod data;
mod error;
mod file_limits;
mod home;
mod inputs;
mod light;
mod listener;
mod node;
mod peer_client;
mod peers;
mod progress;
mod roles;
mod run;
mod sequencer;
mod shared_chain;
mod shutdown;
mod tasks;
mod ticker;
mod validator;

pub use abci::AbciError;
pub use args::Args;
pub use error::NodeError;
pub use run::run;
