//! Invariant: evidence is valid and never accuses an honest validator.

use pyralog_consensus::{SignatureClaim, Verifier};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::vote::{Evidence, SignedProposal, Vote};
use pyralog_primitives::{GenesisHash, SignBytes, Signature};

use super::{BrokenInvariant, Invariant};
use crate::keyring::Keyring;

/// Checks evidence reported by validator `who`, which runs an honest engine.
pub(crate) fn check_evidence(
    who: usize,
    evidence: &Evidence,
    is_honest: impl Fn(usize) -> bool,
    genesis: GenesisHash,
    keyring: &Keyring,
) -> Result<(), BrokenInvariant> {
    let broken = |what: String| Err(BrokenInvariant::new(Invariant::FalseAccusation, what));
    let accused = keyring.find(&evidence.accused());
    let Some(accused) = accused.filter(|accused| *accused < keyring.count()) else {
        return broken(format!(
            "validator {who} reported evidence against an unknown validator"
        ));
    };
    let Some(claims) = claims(evidence, genesis) else {
        return broken(format!(
            "validator {who} reported statements of validator {accused} that do not conflict"
        ));
    };
    let claims = claims.map(|(bytes, signature)| SignatureClaim {
        key: keyring.public(accused),
        bytes,
        signature,
    });
    if keyring.verify(&claims).is_err() {
        return broken(format!(
            "validator {who} reported statements that validator {accused} did not sign"
        ));
    }
    if is_honest(accused) {
        return broken(format!(
            "validator {who} proved that honest validator {accused} equivocated"
        ));
    }
    Ok(())
}

/// Returns the signed statements of the evidence; `None` if they do not conflict.
fn claims(evidence: &Evidence, genesis: GenesisHash) -> Option<[(SignBytes, Signature); 2]> {
    let (is_conflict, claims) = match evidence {
        Evidence::DoubleVote { first, second } => {
            let position = |vote: &Vote| (vote.validator, vote.height, vote.round, vote.kind);
            let is_conflict = position(first) == position(second)
                && first.value != second.value
                && first.encode() <= second.encode();
            (
                is_conflict,
                [first, second].map(|vote| (vote.sign_bytes(genesis), vote.signature)),
            )
        }
        Evidence::DoubleProposal { first, second } => {
            let position = |one: &SignedProposal| (one.validator, one.height, one.round);
            let content = |one: &SignedProposal| (one.value, one.valid_round);
            let is_conflict = position(first) == position(second)
                && content(first) != content(second)
                && first.encode() <= second.encode();
            (
                is_conflict,
                [first, second].map(|one| (one.sign_bytes(genesis), one.signature)),
            )
        }
        // These engines have no attestations and no slots.
        Evidence::ConflictingAttestations { .. } | Evidence::DoubleSlot { .. } => return None,
    };
    is_conflict.then_some(claims)
}
