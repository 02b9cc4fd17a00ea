//! PBFT consensus engine, for one height at a time, without IO.
//!
//! After Castro and Liskov, "Practical Byzantine Fault Tolerance" (OSDI 1999). The engine
//! decides which block is final. It does not execute blocks, verify signatures or read a
//! clock.
//!
//! ```text
//!            primary            every validator              every validator
//! height ──▶ Proposal(block) ──▶ Prevote, once it is ──────▶ Precommit, once a ──▶ final, once a
//!            (pre-prepare)       checked (prepare)           quorum prevoted       quorum precommitted
//!                                                            (commit)
//! round timeout ──▶ ViewChange(round + 1, prepared block, its proof)
//!                   ──▶ the next primary, with view changes of a quorum:
//!                       Proposal(the latest prepared block, or a new one)
//! ```
//!
//! Invariants:
//! - no two correct validators finalize different blocks at one height, as long as less
//!   than a third of the power is faulty, whatever the network does: two quorums share a
//!   correct validator, which prevotes once in a round and carries its prepared block
//!   into every later one;
//! - every statement is logged before it is signed, and no other statement is ever signed
//!   at the same position, over any number of restarts;
//! - a validator whose slashing protection refuses a signature stops voting at that
//!   height;
//! - memory is bounded: [`message_count_max`](pyralog_consensus::Engine::message_count_max).
//!
//! Liveness, once the network delivers messages:
//! - each round lasts twice as long as the previous one, up to 64 times as long as the
//!   first;
//! - a validator that waits to enter a round starts the round timer only when a quorum
//!   has requested the round, so that no validator runs ahead;
//! - a validator that receives view changes for later rounds from more than a third of
//!   the power joins them.
//!
//! Differences from the paper:
//! - Sequence numbers are heights, and the window is one height: the next one starts when
//!   this one is final. So there are no water marks, and a new view concerns one block.
//!   If no block was prepared, the primary proposes a new block instead of a null
//!   request.
//! - A checkpoint is a final block. Its proof is its certificate, a quorum of commits. A
//!   validator that is behind receives certificates.
//! - Views count from 0 at each height, and the primary changes with every height and
//!   every view, by the [rotation](pyralog_consensus::proposer) that all engines share.
//!   In the paper a backup changes the view if the primary does not execute a client's
//!   request. Here validators do not time transactions, so a permanent primary could
//!   censor them.
//! - Validators have weights. A quorum is more than two thirds of the power, and f + 1 in
//!   the paper corresponds to a third of it.
//! - The primary prevotes like all others, so "prepared" is one quorum of prevotes, not a
//!   pre-prepare and 2f prepares. This costs no delay.
//! - A new-view message is a proposal with the signed view changes of a quorum and one
//!   proof, that of the latest prepared block among them: the other prepared blocks do
//!   not affect the choice. The signature covers the round in which the block was
//!   prepared, so an older proof cannot be substituted.
//! - A block that breaks the rules of the chain proves its proposer faulty: the validator
//!   gives up the round at once. If only the proposal is invalid (a wrong proposer in the
//!   header, a time too far in the past), the validator does not prevote, but stays in
//!   the round and accepts the block if a quorum prevotes for it.
//! - Validators resend their messages at an interval, because links lose messages.

mod height_state;
mod pbft;
mod rules;
mod settings;
mod view_change;
mod votes;

pub use pbft::Pbft;
pub use rules::{PaperRules, Rules};
pub use settings::Settings;
pub use view_change::is_justified;
