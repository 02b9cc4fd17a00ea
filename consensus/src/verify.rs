//! Signature verification of messages, before an engine receives them.
//!
//! A message lists its claims: each says that a key made a signature over some bytes. A
//! [`Verifier`] checks many claims at once. Only verified values become [`Verified`], and
//! an engine accepts nothing else.

use pyralog_primitives::batch::{BatchItem, verify_batch};
use pyralog_primitives::certificate::{Certificate, CertificateError};
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{BadSignature, GenesisHash, PublicKey, SignBytes, Signature};

/// A signature to verify, with its key and the signed bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignatureClaim {
    /// The key.
    pub key: PublicKey,
    /// The bytes.
    pub bytes: SignBytes,
    /// The signature.
    pub signature: Signature,
}

/// Verifies signatures.
pub trait Verifier {
    /// Returns an error if any of the signatures is invalid.
    fn verify(&self, claims: &[SignatureClaim]) -> Result<(), BadSignature>;
}

/// The Ed25519 verifier of real networks.
#[derive(Clone, Copy, Debug, Default)]
pub struct Ed25519;

impl Verifier for Ed25519 {
    fn verify(&self, claims: &[SignatureClaim]) -> Result<(), BadSignature> {
        let item =
            |claim: &SignatureClaim| BatchItem::new(claim.key, claim.signature, &claim.bytes);
        let items: Vec<BatchItem> = claims.iter().map(item).collect();
        verify_batch(&items)
    }
}

/// A value whose signatures have been verified. The type is the proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified<T>(T);

impl<T> Verified<T> {
    pub(crate) const fn new(checked: T) -> Self {
        Self(checked)
    }

    /// Returns the value.
    pub fn into_inner(self) -> T {
        self.0
    }
}

impl<T> std::ops::Deref for Verified<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

/// Verifies a finality certificate against the validators of its height.
pub fn verify_certificate(
    certificate: Certificate,
    genesis: GenesisHash,
    rule: FinalityRule,
    validators: &ValidatorSet,
    verifier: &impl Verifier,
) -> Result<Verified<Certificate>, CertificateError> {
    let bytes = certificate.sign_bytes(genesis);
    let claims: Vec<SignatureClaim> = certificate
        .signatures(rule, validators)?
        .map(|(key, signature)| SignatureClaim {
            key,
            bytes: bytes.clone(),
            signature,
        })
        .collect();
    verifier.verify(&claims)?;
    Ok(Verified(certificate))
}
