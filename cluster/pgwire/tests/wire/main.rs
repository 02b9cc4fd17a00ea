//! Tests of the protocol with real drivers, and with a client that sends any bytes.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod abuse;
mod clients;
mod driver;
mod login;
mod protocol;
mod raw;
mod server;
mod session;
