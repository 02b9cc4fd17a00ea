//! Reasons to reject a timestamp.

use pyralog_primitives::TimestampMs;
use x509_cert::der::{self, asn1::ObjectIdentifier};

/// Error of verifying a timestamp.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimestampError {
    /// The response cannot be decoded.
    #[error("it is not a response of a timestamp authority (RFC 3161, DER): {0}")]
    Malformed(#[from] der::Error),
    /// The response contains something else than a timestamp.
    #[error("it contains no timestamp")]
    NotATimestamp,
    /// The authority did not issue a timestamp.
    #[error("the authority refused the request, with status {status} and the text {text:?}")]
    Refused {
        /// Status, as in RFC 3161.
        status: u8,
        /// Reason.
        text: String,
    },
    /// The timestamp is of other data.
    #[error("it is not a timestamp of the block headers in this proof file")]
    OtherHeaders,
    /// The response uses an algorithm that this module does not support.
    #[error(
        "unsupported algorithm {0}; supported are SHA-2 with RSA, and with ECDSA on P-256 and P-384"
    )]
    UnsupportedAlgorithm(ObjectIdentifier),
    /// The timestamp has several signatures.
    #[error("it has several signers; a timestamp has one")]
    SeveralSigners,
    /// The certificate of the signer is missing.
    #[error("it does not contain the certificate of the authority; add that to the trusted ones")]
    NoCertificate,
    /// The certificate of the signer is invalid.
    #[error("invalid certificate of the authority: {0}")]
    Certificate(#[from] webpki::Error),
    /// The signature does not match.
    #[error("invalid signature of the authority")]
    Signature,
    /// The certificate of the signer is for another purpose.
    #[error(
        "{name} is no timestamp authority: the extended key usage of its certificate must be critical, and \
         timeStamping only"
    )]
    NotAnAuthority {
        /// Name in the certificate.
        name: String,
    },
    /// The signer has no certificate chain to a trusted certificate.
    #[error(
        "no valid certificate chain from {name} to a trusted certificate: {problem}; pass the certificate \
         of this authority, or of its issuer"
    )]
    Untrusted {
        /// Name of the signer, as it says.
        name: String,
        /// Cause.
        problem: webpki::Error,
    },
    /// The timestamp is older than the block claims to be.
    #[error(
        "the block time is {} seconds after the timestamp; one of the clocks is wrong",
        (block_time.get() - time.get()) / 1000
    )]
    BeforeBlock {
        /// Time of the timestamp.
        time: TimestampMs,
        /// Time of the latest block.
        block_time: TimestampMs,
    },
}
