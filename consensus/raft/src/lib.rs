//! Raft consensus engine for validators that trust each other, without IO.
//!
//! After Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm"
//! (2014). The engine decides one height at a time, so the log has one entry in flight.
//! It does not execute blocks, verify signatures or read a clock.
//!
//! ```text
//!            leader               every validator
//! height ──▶ Proposal(block) ───▶ Precommit, once the block ──▶ final, once a majority
//!            (AppendEntries)      is checked and durable        acknowledged in one term
//!
//! election timeout ──▶ LeaderVote for itself ──▶ LeaderVote of each validator whose
//!                      (RequestVote)             entry is not of a later term
//!                  ──▶ with a majority: Proposal(its entry, or else a new block)
//! ```
//!
//! The *entry* of a validator is the block that it acknowledged last at this height,
//! with the term of that acknowledgement.
//!
//! Invariants:
//! - no two validators finalize different blocks at one height, whatever the network
//!   does: a term has at most one leader, and every leader after a commit has the
//!   committed block as its entry;
//! - every statement is logged before it is signed, and no other statement is ever signed
//!   at the same position, over any number of restarts;
//! - a validator whose slashing protection refuses a signature stops voting at that
//!   height;
//! - memory is bounded: [`message_count_max`](pyralog_consensus::Engine::message_count_max).
//!
//! Failure model: validators crash, pause and lose unsynced data, and links lose, delay,
//! duplicate and reorder messages. Progress needs more than half of the power. No
//! validator lies: a single one that does can make the others finalize different blocks.
//!
//! Differences from the paper:
//! - Terms are rounds and count from 0 at each height. The proposer of the previous
//!   block leads term 0 without an election.
//! - Validators have weights, and broadcast their acknowledgements. Each node commits by
//!   itself, and the signatures are the certificate.
//! - A new leader proposes its entry again in its own term, instead of appending a no-op.
//! - There are no heartbeats. The leader must propose a block in time, and the timeout
//!   doubles with the terms, so that slow blocks are committed too.
//! - A refused request for votes does not change the term of the voter, and a validator
//!   without a leader starts another election only after a majority has reached its term.
//!   Like pre-vote, this keeps a
//!   partitioned validator from running ahead and disrupting the others.

mod height_state;
mod raft;
mod rules;
mod settings;
mod tally;

pub use raft::Raft;
pub use rules::{Entry, PaperRules, Rules};
pub use settings::Settings;
