//! Runs nodes and whole networks as processes, and tests them.
//!
//! Tests start the real programs on loopback addresses, use them as clients and operators
//! do, and kill them. The tests are in `tests/`, one claim per test.
//!
//! ```text
//! Sandbox ─▶ NodeCommand ─▶ NodeProcess ─▶ RPC clients
//!    └ home, files             └ signals, exit codes, memory, output
//! ```
//!
//! A network is a [`Net`]: several nodes that know each other, started by one call or
//! command, which keep running in the background (see [`net`]).
//!
//! Invariants:
//! - Every wait has a timeout, far above the expected time. Timeouts end tests that hang,
//!   and decide no other test.
//! - Every process that a test starts is ended by its own process id, also if the test
//!   fails. The processes of a [`Net`] run until the network is stopped.
//! - All random choices come from a [`TestRng`], and each failure shows its seed.
//!
//! The tested programs are those beside the running test ([`program_path`]). `make t` builds them first.

mod account;
mod binary;
mod long_values;
pub mod net;
pub mod observer;
mod process;
pub mod process_stats;
mod rng;
mod sandbox;
mod timeouts;

pub use account::Account;
pub use binary::program_path;
pub use long_values::{LONG_VALUES, store_long_values};
pub use net::Net;
pub use process::{NodeCommand, NodeProcess, ProcessOutput, StartError};
pub use rng::TestRng;
pub use sandbox::Sandbox;
pub use timeouts::{TEST_TIMEOUT, WAIT_TIMEOUT, eventually, with_test_timeout, with_wait_timeout};
