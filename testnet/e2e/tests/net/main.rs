//! Tests of networks of several node processes.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod attacks;
mod censorship;
mod chaos;
mod command_line;
mod consensus;
mod discarded_rounds;
mod faults;
mod joining;
mod life;
mod light_client;
mod load;
mod malicious_proxy;
mod members;
mod membership;
mod nets;
mod payments;
mod rollup;
mod shared;
mod shielded;
mod snapshots;
mod upgrades;
