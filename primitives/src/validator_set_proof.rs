//! Proofs that a validator set descends from a trusted one.
//!
//! Each header names the set that signs it and the set that signs the next one. So the last header
//! of a set is a *transition* to its successor. A verifier starts with the set of genesis as the
//! trusted set, and accepts a header if its signers have
//!
//! 1. more than two thirds of the power in the set that the header names, and
//! 2. more than two thirds of the power in the trusted set.
//!
//! After a transition, the next set is the trusted one. A proof omits the transitions that the
//! second rule does not need, so it grows with the turnover of validators, not with the number of
//! changes. The light client of `CometBFT` skips in the same way, but by default with a trust level
//! of one third. In a network that starts with Raft, both thresholds are one half.
//!
//! Failure model: keys with more than two thirds of the power in *any* set since the trusted one
//! can forge a proof, also after they have left (long-range attack).

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::block::Header;
use crate::certificate::{Certificate, CertificateError};
use crate::codec::{Canonical, List};
use crate::finality::{FinalityRule, TrustRoot};
use crate::ids::GenesisHash;
use crate::light_block::LightBlock;
use crate::numbers::Height;
use crate::validators::ValidatorSet;

/// Maximum number of transitions in a proof. Too low: old networks cannot prove anything from
/// genesis. Too high: a proof takes long to verify.
pub const TRANSITION_COUNT_MAX: usize = 256;

/// Last header of a validator set, with the proof that it is final.
pub type ValidatorSetTransition = LightBlock;

/// Validator set of a header, with the transitions that lead to it.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct ValidatorSetProof {
    /// Transitions in ascending order of height.
    pub transitions: List<ValidatorSetTransition, TRANSITION_COUNT_MAX>,
    /// The set that signed the header.
    pub validators: ValidatorSet,
}

impl Canonical for ValidatorSetProof {
    const ENCODED_BYTES_MAX: usize = 4
        + TRANSITION_COUNT_MAX * ValidatorSetTransition::ENCODED_BYTES_MAX
        + ValidatorSet::ENCODED_BYTES_MAX;
}

/// Error for a header that trusted validators have not signed. Its sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValidatorSetProofError {
    /// A transition is not below the next header.
    #[error("the change of validators at height {height} is out of order")]
    Unordered {
        /// Height of the transition.
        height: Height,
    },
    /// A certificate or validator set does not belong to its header.
    #[error("the certificate or a validator set does not match the header of height {height}")]
    Mismatch {
        /// Height of the header.
        height: Height,
    },
    /// A certificate is invalid.
    #[error("invalid certificate at height {height}: {error}")]
    Certificate {
        /// Height of the header.
        height: Height,
        /// Cause.
        error: CertificateError,
    },
    /// The signers of a header are not a quorum of the trusted set.
    #[error(
        "the signers of height {height} have too little voting power in the trusted validator set; \
         more than two thirds are needed"
    )]
    Untrusted {
        /// Height of the header.
        height: Height,
    },
}

impl ValidatorSetProof {
    /// Builds a proof for a certificate by `validators`, from the first set of `history`.
    /// `history` returns the transitions of the chain by index; `count` of them are below the height
    /// of the certificate. Returns `None` if `count` is 0, or the proof would need too many transitions.
    ///
    /// Bare integer: the count and the indexes are positions in a list.
    pub fn build<E>(
        rule: FinalityRule,
        certificate: &Certificate,
        count: u64,
        history: impl Fn(u64) -> Result<ValidatorSetTransition, E>,
    ) -> Result<Option<Self>, E> {
        let Some(last) = count.checked_sub(1) else {
            return Ok(None);
        };
        let validators = history(last)?.next_validators;
        let mut trusted = history(0)?.validators;
        let mut transitions = Vec::new();
        // Index of the transition that the trusted set itself has signed.
        let mut next = 0;
        while next < count && !has_trusted_quorum(rule, certificate, &validators, &trusted) {
            if transitions.len() == TRANSITION_COUNT_MAX {
                return Ok(None);
            }
            // Bisects for a late transition that the trusted set accepts.
            let (mut accepted, mut rejected) = (next, count);
            while rejected - accepted > 1 {
                let middle = accepted.midpoint(rejected);
                let transition = history(middle)?;
                if has_trusted_quorum(
                    rule,
                    &transition.certificate,
                    &transition.validators,
                    &trusted,
                ) {
                    accepted = middle;
                } else {
                    rejected = middle;
                }
            }
            let transition = history(accepted)?;
            trusted = transition.next_validators.clone();
            transitions.push(transition);
            next = accepted + 1;
        }
        Ok(List::new(transitions).ok().map(|transitions| Self {
            transitions,
            validators,
        }))
    }

    /// Verifies that a header is final, starting from the validators of genesis.
    pub fn verify(
        &self,
        root: &TrustRoot,
        header: &Header,
        certificate: &Certificate,
    ) -> Result<(), ValidatorSetProofError> {
        let mut trusted = &root.validators;
        let heights = self.transitions.iter().map(|one| one.header.height);
        let later = heights.clone().skip(1).chain([header.height]);
        if let Some((height, _)) = heights.zip(later).find(|(height, later)| height >= later) {
            return Err(ValidatorSetProofError::Unordered { height });
        }
        for transition in self.transitions.iter() {
            let ValidatorSetTransition {
                header,
                certificate,
                validators,
                next_validators,
            } = transition;
            if next_validators.root() != header.next_validators_root {
                let height = header.height;
                return Err(ValidatorSetProofError::Mismatch { height });
            }
            verify_header(root, header, certificate, validators, trusted)?;
            trusted = next_validators;
        }
        verify_header(root, header, certificate, &self.validators, trusted)
    }
}

/// Verifies that a header belongs to the network, and that the set which it names has signed it.
pub fn verify_certificate(
    genesis: GenesisHash,
    rule: FinalityRule,
    header: &Header,
    certificate: &Certificate,
    validators: &ValidatorSet,
) -> Result<(), ValidatorSetProofError> {
    let height = header.height;
    let is_consistent = header.genesis == genesis
        && (certificate.block_id(), certificate.height()) == (header.id(), height)
        && validators.root() == header.validators_root;
    if !is_consistent {
        return Err(ValidatorSetProofError::Mismatch { height });
    }
    let verified = certificate
        .check_header(header)
        .and_then(|()| certificate.verify(genesis, rule, validators));
    verified.map_err(|error| ValidatorSetProofError::Certificate { height, error })
}

fn verify_header(
    root: &TrustRoot,
    header: &Header,
    certificate: &Certificate,
    validators: &ValidatorSet,
    trusted: &ValidatorSet,
) -> Result<(), ValidatorSetProofError> {
    let rule = root.rule;
    verify_certificate(root.genesis, rule, header, certificate, validators)?;
    if has_trusted_quorum(rule, certificate, validators, trusted) {
        Ok(())
    } else {
        let height = header.height;
        Err(ValidatorSetProofError::Untrusted { height })
    }
}

/// Reports whether the signers of a certificate by `validators` are a quorum of `trusted`. Does not
/// verify their signatures.
fn has_trusted_quorum(
    rule: FinalityRule,
    certificate: &Certificate,
    validators: &ValidatorSet,
    trusted: &ValidatorSet,
) -> bool {
    rule.is_quorum(trusted, certificate.signed_power_in(validators, trusted))
}
