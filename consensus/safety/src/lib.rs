//! Durable state that keeps a validator from contradicting itself, also after a crash.
//!
//! | module | content |
//! |---|---|
//! | [`guard`] | slashing protection: each signature is recorded before it is released |
//! | [`wal`] | write-ahead log of an engine, so that a restart resumes at the same state |
//! | [`disk`] | file interface of both, with an implementation in memory for simulations |

pub mod disk;
pub mod guard;
pub mod wal;
