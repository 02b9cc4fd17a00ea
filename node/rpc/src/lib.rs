//! JSON-RPC server: methods, limits for clients, administration. REST and GraphQL requests become JSON-RPC
//! requests (`gateway.rs`), so the same limits apply to them.
//!
//! Invariants:
//! - reads use the store and published data, and never wait for execution or a commit;
//! - connections, request bodies, batches, subscriptions and single responses are
//!   bounded, and so is the cost of a client's requests per second (`rate_limit.rs`);
//! - a subscription stores only its position in the chain: a slow or stalled subscriber
//!   uses a constant amount of memory;
//! - a connection has a bounded number of requests in flight and of queued responses; at
//!   the limit the server stops reading from it, and it closes slow readers (`server.rs`);
//! - unsent responses of all connections share one memory budget (`unsent.rs`);
//! - each address has a bounded number of connections (`addresses.rs`);
//! - with client puzzles, the load from clients without credit is bounded (`puzzles.rs`);
//! - administration requires the admin token, whatever the address (`admin.rs`).

mod addresses;
mod admin;
mod app_query;
mod context;
mod cors;
mod errors;
mod gateway;
mod graphql;
pub mod health;
pub mod light_peers;
mod methods;
mod middleware;
mod peers;
mod puzzles;
mod query;
mod rate_limit;
mod reads;
mod server;
mod snapshots;
pub mod sql_metrics;
mod submit;
mod subscriptions;
mod unsent;
mod wait;
mod web_console;

pub use admin::AdminToken;
pub use app_query::AppQueries;
pub use context::RpcContext;
pub use peers::peer_view;
pub use puzzles::PuzzleGate;
pub use query::QueryService;
pub use reads::validator_views;
pub use server::{Server, serve};
pub use subscriptions::SubscriptionBudget;
pub use web_console::WebConsole;

#[cfg(test)]
mod tests;
