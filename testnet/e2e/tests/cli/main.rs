//! Runs the real program as users do.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod chain;
mod cluster;
mod db;
mod distributed;
mod events;
mod fake_node;
mod gateways;
mod genesis;
mod guard;
mod http_server;
mod keys;
mod light;
mod multisite;
mod node;
mod participant;
mod peers;
mod proofs;
mod queries;
mod relay;
mod roles;
mod secrets;
mod shell;
mod sql;
mod timestamps;
mod transactions;
mod usage;
mod witnesses;
mod zk;
