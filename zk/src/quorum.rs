//! Quorum proof: more than two thirds of the voting power of a set signed a block.
//!
//! The relation is about [attestation keys](crate::eddsa): the prover knows the members
//! of the committed set and their signatures for one message, and three times the power
//! of the signers exceeds two times the total power.
//!
//! Public: the commitment to the set, and the message, which is derived from network,
//! height and block ([`attestation_message`]). Hidden: who signed, and all signatures.
//! The set itself is public: the verifier must know it to compute the commitment.
//!
//! Invariants of a set ([`AttestationSet`]): no duplicate keys, no member without power,
//! only valid keys, and a total power within the limit of validator sets. The constraints
//! rely on these invariants: they do not check committed keys and powers again.
//!
//! The proof does not cover these conditions, which the acceptor must check:
//! - the commitment is that of the validator set of that height. Compute it from a known
//!   set, never take it from the prover;
//! - each member owns its key: keys are registered elsewhere, with a proof of possession;
//! - the block is valid: the proof only shows that it was signed.
//!
//! The counted power is that of attestation keys. Its security depends on slashing: here,
//! a member that signs two blocks of one height (equivocation) loses nothing.

mod circuit;
mod relation;
mod set;

pub use circuit::QuorumCircuit;
pub use relation::{Quorum, QuorumError, attestation_message, check_relation};
pub use set::{AttestationSet, Attester, SLOT_COUNT_MAX, SetError, SlotCount};

#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;
