//! Evidence that validators certified a forged header for a light client.
//!
//! A light client does not execute blocks. So validators with a third of the power in its trusted set
//! can make it accept a header with any state root and any validators. They need not double-sign for
//! that: they choose a round or a height in which they have not voted. `CometBFT` calls this a lunatic
//! attack.
//!
//! The evidence is the whole certificate. Fewer signatures deceive nobody, and a remote signer, which cannot check
//! a header, would give one to whoever has taken over its node.
//!
//! Failure model: while less than a third of the power is faulty, no honest validator signs such a
//! header. After a fork, which needs more, each branch takes the signers of the other for attackers.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::block::{Header, Seal};
use crate::certificate::{Certificate, CertificateError};
use crate::codec::List;
use crate::finality::FinalityRule;
use crate::ids::GenesisHash;
use crate::keys::{Address, PublicKey};
use crate::numbers::Height;
use crate::validator_set_proof::{ValidatorSetProofError, verify_certificate};
use crate::validators::{VALIDATOR_COUNT_MAX, Validator, ValidatorSet};
use crate::vote::{EvidenceError, Offence, VoteKind};

/// Proof that validators certified a header that cannot be part of the chain.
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
pub struct LightClientAttack {
    /// Certificate of the forged header.
    pub certificate: Certificate,
    /// The set that the forged header names. It is a list, so that decoding checks no keys.
    pub validators: List<Validator, VALIDATOR_COUNT_MAX>,
    /// The forged header.
    pub forged: Header,
    /// Header of the chain that contradicts it.
    pub canonical: Header,
    /// Height at which the signers had more than a third of the power.
    pub bonded_height: Height,
}

/// Reports whether honest validators on the chain of `canonical` never certify the header `forged`.
///
/// At the same height, that holds if they differ in a field that follows from the parent; where there are no rounds,
/// in any field. At a greater height, it holds if the forged header is not later.
pub fn contradicts(canonical: &Header, forged: &Header) -> bool {
    let derived = |header: &Header| {
        let results = (header.state_root, header.receipts_root, header.parameters);
        let sets = (header.validators_root, header.next_validators_root);
        (header.genesis, header.parent, header.era, results, sets)
    };
    if forged.height == canonical.height {
        let is_sealed = forged.seal != Seal::Empty || canonical.seal != Seal::Empty;
        derived(forged) != derived(canonical) || (is_sealed && forged != canonical)
    } else {
        forged.height > canonical.height && forged.time <= canonical.time
    }
}

impl LightClientAttack {
    /// Returns the offence of a signer, which counts as committed at the bonded height.
    pub fn offence(&self, validator: Address) -> Offence {
        let kind = match self.certificate {
            Certificate::Attested { .. } => VoteKind::Attestation,
            _ => VoteKind::Precommit,
        };
        Offence {
            validator,
            height: self.bonded_height,
            round: self.certificate.round(),
            kind,
        }
    }

    /// Verifies that a header which contradicts the canonical one has a valid certificate, and returns its signers. A
    /// header above the `block` with this evidence is forged in any case: it cannot descend from a block that names it.
    /// The caller must check that the chain has the canonical header, and the power of the signers.
    pub fn verify(
        &self,
        genesis: GenesisHash,
        rule: FinalityRule,
        block: Height,
    ) -> Result<Vec<PublicKey>, EvidenceError> {
        let Self {
            certificate,
            forged,
            canonical,
            ..
        } = self;
        // The validators of this height have agreed that their certificate is void.
        let is_discarded = matches!(certificate, Certificate::Quorum { round, .. } if *round < canonical.first_round)
            && (forged.height, forged.validators_root)
                == (canonical.height, canonical.validators_root);
        if is_discarded || !(contradicts(canonical, forged) || forged.height > block) {
            return Err(EvidenceError::NoConflict);
        }
        let set =
            ValidatorSet::new(self.validators.to_vec()).map_err(|_| EvidenceError::NoConflict)?;
        verify_certificate(genesis, rule, forged, certificate, &set).map_err(
            |error| match error {
                ValidatorSetProofError::Certificate {
                    error: CertificateError::BadSignature(bad),
                    ..
                } => bad.into(),
                _ => EvidenceError::NoConflict,
            },
        )?;
        Ok(certificate
            .signatures(rule, &set)
            .into_iter()
            .flatten()
            .map(|(key, _)| key)
            .collect())
    }
}
