//! Invariant: each finalized block has a valid certificate. The check uses the quorum rule of
//! the primitives, not that of the engine.

use pyralog_consensus::{Verifier, verify_certificate};
use pyralog_primitives::GenesisHash;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::validators::ValidatorSet;

use super::{BrokenInvariant, Invariant};

/// Checks the certificate with which an honest validator finalizes a block.
pub(crate) fn check_certificate(
    who: usize,
    certificate: &Certificate,
    genesis: GenesisHash,
    rule: FinalityRule,
    validators: &ValidatorSet,
    verifier: &impl Verifier,
) -> Result<(), BrokenInvariant> {
    let height = certificate.height();
    match verify_certificate(certificate.clone(), genesis, rule, validators, verifier) {
        Ok(_) => Ok(()),
        Err(error) => {
            let what = format!(
                "validator {who} finalized a block at height {height} with an invalid \
                 certificate: {error}"
            );
            Err(BrokenInvariant::new(Invariant::Certificate, what))
        }
    }
}
