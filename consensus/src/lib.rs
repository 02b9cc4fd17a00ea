//! Consensus: the interface between consensus engines and their driver.
//!
//! An engine is a state machine without IO, clock or randomness. The driver passes it
//! events ([`Input`]), and it returns actions ([`Effect`]). The driver executes them in
//! order and makes no decisions of its own. So one driver serves every engine, and a
//! simulator can replace the driver.
//!
//! ```text
//! driver ── Start, Message, Timer, Built, Checked, Signed … ──▶ Engine::step
//!        ◀── Persist, Sign, Broadcast, SetTimer, Build, Check, Finalize … ──
//! ```
//!
//! Signing is an effect, because the key may be elsewhere: behind the slashing
//! protection, which records every signature first, or on another machine. Before an
//! engine requests a signature, it [persists](Effect::Persist) the statement, so that a
//! validator never signs a conflicting one after a crash.
//!
//! The crate also contains the parts that all engines share: [`Message`] and its
//! [verification](Verified), [`QuorumCertificate`], and the [proposer
//! rotation](proposer).
//!
//! Invariants of every engine:
//! - equal inputs give equal effects;
//! - a late or unrequested input changes nothing;
//! - each height finalizes one block, once, in the order of heights;
//! - memory is bounded, whatever messages arrive and however many.

mod early_messages;
mod effect;
mod engine;
mod input;
mod message;
mod quorum;
mod record;
mod rotation;
mod statement;
mod tick;
mod verify;

pub use early_messages::{EARLY_MESSAGE_COUNT_MAX, EarlyMessages};
pub use effect::{Abstention, Effect, FreshProposal, Timer};
pub use engine::Engine;
pub use input::{Input, Start, Verdict};
pub use message::{
    Justification, LeaderVote, Message, MessageError, Proposal, RoundCertificate, RoundEnd,
    ViewChange,
};
pub use quorum::QuorumCertificate;
pub use record::Record;
pub use rotation::{Turn, proposer};
pub use statement::{Position, Statement, Step};
pub use tick::{Now, Tick};
pub use verify::{Ed25519, SignatureClaim, Verified, Verifier, verify_certificate};
