//! Timestamps of block headers by an outside authority, as in RFC 3161.
//!
//! The validators of a chain sign the time of its blocks. If they are one organisation, or if
//! their keys leak, they can rewrite the chain's history. A timestamp shows that a block existed at
//! a certain time, also to someone who does not trust the validators:
//!
//! ```text
//! headers of a proof file ─ SHA-256 ─▶ timestamp ─ signature ─▶ authority ─▶ trusted certificate
//! ```
//!
//! [`TimestampedHeaders`] creates the request, and verifies the response.
//!
//! Invariants:
//! - a timestamp covers the encodings of all headers of a proof file, in their order, and nothing
//!   else. So one timestamp holds for every proof file with the same headers;
//! - if [`TimestampedHeaders::verify`] succeeds, a key that a trusted certificate allows to issue
//!   timestamps has signed the digest of these bytes and the time, while its certificate was valid.
//!
//! Departures from the standard: requests have no nonce, because an older timestamp of the same
//! headers proves more, not less. Revocation lists are not read, because the verification is
//! offline. Responses must be DER, with certificates for RSA, or ECDSA on P-256 or P-384.

mod algorithm;
mod certificate;
mod error;
mod message;
mod signed_data;
mod token;

pub use certificate::{CERTIFICATE_FILE_BYTES_MAX, CertificateFileError, TrustedCertificates};
pub use error::TimestampError;
pub use token::{RESPONSE_BYTES_MAX, Timestamp, TimestampedHeaders};
