//! JSON-RPC server: methods, limits for clients, administration. REST and GraphQL requests become JSON-RPC
//! requests ([`gateway`]), so the same limits apply to them.
//!
//! Invariants:
//! - reads use the store and published data, and never wait for execution or a commit;
//! - connections, request bodies, batches, subscriptions and single responses are
//!   bounded, and so is the cost of a client's requests per second ([`rate_limit`]);
//! - a subscription stores only its position in the chain: a slow or stalled subscriber
//!   uses a constant amount of memory;
//! - a connection has a bounded number of requests in flight and of queued responses; at
//!   the limit the server stops reading from it, and it closes slow readers ([`server`]);
//! - unsent responses of all connections share one memory budget ([`unsent`]);
//! - each address has a bounded number of connections ([`addresses`]);
//! - with client puzzles, the load from clients without credit is bounded ([`puzzles`]);
//! - administration requires the admin token, whatever the address ([`admin`]).

mod addresses;
mod admin;
mod app_query;
mod context;
mod cors;
mod errors;
mod gateway;
mod graphql;
mod methods;
mod middleware;
mod peers;
mod puzzles;
mod query;
mod rate_limit;
mod reads;
mod server;
mod snapshots;
mod submit;
mod subscriptions;
mod unsent;
mod wait;

pub(crate) use admin::AdminToken;
pub(crate) use app_query::AppQueries;
pub(crate) use context::RpcContext;
pub(crate) use peers::peer_view;
pub(crate) use puzzles::PuzzleGate;
pub(crate) use query::QueryService;
pub(crate) use reads::validator_views;
pub(crate) use server::{Server, serve};
pub(crate) use subscriptions::SubscriptionBudget;

#[cfg(test)]
mod tests;
