//! Tests of changing validator sets, staking, slashing, rewards and governance.
//!
//! `random_runs` and `limits` run the ledger beside a model of `docs/src/spec/membership.md`. The
//! other tests use only the ledger, and their numbers are computed by hand.

mod abci;
mod actions;
mod activation;
mod block_cost;
mod consensus;
mod deposits;
mod generator;
mod harness;
mod light_client_attack;
mod limits;
mod model;
mod network;
mod random_runs;
mod scenarios;
mod set_proofs;
mod slashing;
mod statements;
mod voting;
