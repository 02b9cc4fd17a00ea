//! Scripted validator network for tests.
//!
//! Messages are delivered only when the test delivers them, and timers expire only when
//! the test expires them. Everything else happens at once: blocks are built and checked,
//! and statements signed, as soon as an engine requests it. This is for tests of engines
//! alone; the simulator runs thousands of random schedules.
//!
//! Invariants, checked at every step: every statement is logged before it is signed; a
//! height is decided once, by a valid certificate, and the engine requests nothing for it
//! afterwards, because its log is deleted then.

mod council;
mod messages;

pub use council::{Council, GENESIS, HEIGHT, Seat, is_in_round, is_vote};
