//! Tests of one node process: normal operation, faults and malicious clients.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod abci_application;
mod abci_ledger;
mod anchors;
mod connections;
mod console;
mod doctor;
mod events;
mod files;
mod graphql;
mod heavy;
mod hostile;
mod kills;
mod monitoring;
mod operation;
mod payments;
mod pruning;
mod puzzles;
mod replay;
mod rest;
mod rpc_errors;
mod signer;
mod simulation;
mod sql;
mod tables;
mod traces;
mod unread;
mod wire;
