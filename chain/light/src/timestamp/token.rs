//! Requests and verification of timestamps.

use std::time::Duration;

use pyralog_primitives::block::Header;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::{Hash, TimestampMs};
use sha2::{Digest, Sha256};
use x509_cert::Certificate;
use x509_cert::der::Decode;

use crate::timestamp::algorithm::HashAlgorithm;
use crate::timestamp::certificate::{TrustedCertificates, check_purpose, name};
use crate::timestamp::error::TimestampError;
use crate::timestamp::message::{TimestampInfo, TimestampResponse, encode_request};
use crate::timestamp::signed_data::SignedData;

/// Maximum size of a response. Too low: one with many certificates is rejected. Too high: an
/// authority can make clients use much memory.
pub const RESPONSE_BYTES_MAX: usize = 64 * 1024;

/// Maximum time by which a block may be ahead of its timestamp. Too low: a timestamp right after
/// the block is rejected, if the clock of its proposer is fast. Too high: a wrong time of a block
/// is not noticed.
const CLOCK_DIFFERENCE_MAX: Duration = Duration::from_mins(5);

/// Headers of a proof file, which a timestamp covers together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimestampedHeaders {
    count: usize,
    /// Encoded headers, one after the other.
    bytes: Vec<u8>,
    /// Time of the latest one.
    time: TimestampMs,
}

/// Verified timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timestamp {
    /// Time at which the headers existed.
    pub time: TimestampMs,
    /// Accuracy that the authority states, if any.
    pub accuracy: Option<Duration>,
    /// Name in the certificate of the authority, such as `CN=Timestamps,O=Example`.
    pub authority: String,
}

impl TimestampedHeaders {
    /// Collects the headers of a proof file, in the order of the file.
    pub fn new<'a>(headers: impl IntoIterator<Item = &'a Header>) -> Self {
        let (mut count, mut bytes, mut time) = (0, Vec::new(), TimestampMs::new(0));
        for header in headers {
            count += 1;
            bytes.extend(header.encode());
            time = time.max(header.time);
        }
        Self { count, bytes, time }
    }

    /// Returns the number of headers.
    pub const fn count(&self) -> usize {
        self.count
    }

    /// Returns the block time of the latest header.
    pub const fn time(&self) -> TimestampMs {
        self.time
    }

    /// Reports whether the latest block claims to be newer than a time at which someone else saw
    /// the headers, by more than clocks may differ.
    pub fn is_newer_than(&self, seen: TimestampMs) -> bool {
        let difference = self.time.get().saturating_sub(seen.get());
        Duration::from_millis(difference) > CLOCK_DIFFERENCE_MAX
    }

    /// Returns the SHA-256 hash of the encoded headers.
    pub fn sha256(&self) -> Hash {
        Hash::new(Sha256::digest(&self.bytes).into())
    }

    /// Returns a request for a timestamp, which asks for the certificate of the authority too.
    pub fn request(&self) -> Vec<u8> {
        encode_request(self.sha256().as_bytes())
    }

    /// Verifies a response, given the certificates that the user trusts.
    pub fn verify(
        &self,
        response: &[u8],
        trusted: &TrustedCertificates,
    ) -> Result<Timestamp, TimestampError> {
        self.verify_response(response, Some(trusted))
    }

    /// Verifies a response, but not who signed it: anyone can issue certificates with any name.
    pub fn verify_without_authority(&self, response: &[u8]) -> Result<Timestamp, TimestampError> {
        self.verify_response(response, None)
    }

    fn verify_response(
        &self,
        response: &[u8],
        trusted: Option<&TrustedCertificates>,
    ) -> Result<Timestamp, TimestampError> {
        let response = TimestampResponse::decode(response)?;
        // 0 is "granted", 1 is "granted with modifications".
        if response.status > 1 {
            return Err(TimestampError::Refused {
                status: response.status,
                text: response.text,
            });
        }
        let data = SignedData::decode(response.token.ok_or(TimestampError::NotATimestamp)?)?;
        let info = TimestampInfo::decode(data.content)?;
        let imprint = info.imprint;
        let algorithm = HashAlgorithm::from_oid(imprint.algorithm)?;
        if algorithm.hash(&self.bytes) != imprint.hash {
            return Err(TimestampError::OtherHeaders);
        }
        let others = trusted.map_or(&[][..], TrustedCertificates::as_slice);
        let signer = data.verify(others)?;
        let certificate = Certificate::from_der(signer)?;
        check_purpose(&certificate)?;
        if let Some(trusted) = trusted {
            let checked = trusted.check(signer, &data.certificates, info.time);
            checked.map_err(|problem| TimestampError::Untrusted {
                name: name(&certificate),
                problem,
            })?;
        }
        let milliseconds = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let time = TimestampMs::new(milliseconds(info.time));
        let latest = info.time + info.accuracy.unwrap_or_default();
        if self.is_newer_than(TimestampMs::new(milliseconds(latest))) {
            return Err(TimestampError::BeforeBlock {
                time,
                block_time: self.time,
            });
        }
        Ok(Timestamp {
            time,
            accuracy: info.accuracy,
            authority: name(&certificate),
        })
    }
}
