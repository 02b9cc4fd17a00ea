//! Verification of timestamps that OpenSSL created. `testdata/create.sh` creates them again.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::fs;
use std::path::Path;
use std::time::Duration;

use pyralog_light::timestamp::{
    CertificateFileError, Timestamp, TimestampError, TimestampedHeaders, TrustedCertificates,
};
use pyralog_primitives::TimestampMs;
use pyralog_primitives::block::Header;
use pyralog_primitives::codec::Canonical;

fn read(name: &str) -> Vec<u8> {
    let directory = Path::new("testdata");
    fs::read(directory.join(name)).unwrap()
}

fn header(name: &str) -> Header {
    Header::decode(&read(name)).unwrap()
}

fn trusted(name: &str) -> TrustedCertificates {
    TrustedCertificates::decode(&read(name)).unwrap()
}

fn verify(response: &str, certificates: &str) -> Result<Timestamp, TimestampError> {
    let headers = TimestampedHeaders::new([&header("block.header")]);
    headers.verify(&read(response), &trusted(certificates))
}

#[test]
fn request_equals_that_of_openssl() {
    let headers = TimestampedHeaders::new([&header("block.header")]);
    assert_eq!(headers.request(), read("block.tsq"));
}

#[test]
fn timestamps_by_rsa_and_ecdsa_are_valid() {
    let timestamp = verify("rsa.tsr", "root.pem").unwrap();
    assert_eq!(timestamp.authority, "CN=authority,O=Example");
    assert_eq!(timestamp.accuracy, Some(Duration::from_millis(1500)));
    // 2026-12-24; `create.sh` may run later.
    assert!(timestamp.time >= TimestampMs::new(1_798_070_400_000));

    let timestamp = verify("p384.tsr", "p256-root.pem").unwrap();
    assert_eq!(timestamp.authority, "CN=p384,O=Example");
    assert_eq!(timestamp.accuracy, None);
    // The certificate of the authority itself can be trusted, too.
    assert_eq!(verify("p384.tsr", "p384.pem").unwrap(), timestamp);
    // Its signature is by another tool, but as good.
    assert_eq!(verify("forged.tsr", "p256-root.pem").unwrap(), timestamp);
}

#[test]
fn several_headers_are_covered_together() {
    let (first, second) = (header("block.header"), header("late.header"));
    let hash = |headers: &[&Header]| TimestampedHeaders::new(headers.iter().copied()).sha256();
    assert_ne!(hash(&[&first, &second]), hash(&[&first]));
    assert_ne!(hash(&[&first, &second]), hash(&[&second, &first]));
    let both = TimestampedHeaders::new([&first, &second]);
    let result = both.verify(&read("rsa.tsr"), &trusted("root.pem"));
    assert_eq!(result, Err(TimestampError::OtherHeaders));
}

#[test]
fn timestamp_of_another_header_is_rejected() {
    assert_eq!(
        verify("late.tsr", "p256-root.pem"),
        Err(TimestampError::OtherHeaders)
    );
}

#[test]
fn timestamp_long_before_the_block_is_rejected() {
    let headers = TimestampedHeaders::new([&header("late.header")]);
    let result = headers.verify(&read("late.tsr"), &trusted("p256-root.pem"));
    assert!(matches!(result, Err(TimestampError::BeforeBlock { .. })));
}

#[test]
fn timestamp_by_untrusted_authority_is_rejected() {
    for (response, certificates) in [("rsa.tsr", "p256-root.pem"), ("p384.tsr", "root.pem")] {
        let result = verify(response, certificates);
        assert!(matches!(result, Err(TimestampError::Untrusted { .. })));
        let headers = TimestampedHeaders::new([&header("block.header")]);
        assert!(headers.verify_without_authority(&read(response)).is_ok());
    }
}

#[test]
fn certificate_must_be_for_timestamps_only() {
    for response in ["web.tsr", "plain.tsr"] {
        let result = verify(response, "p256-root.pem");
        assert!(
            matches!(result, Err(TimestampError::NotAnAuthority { .. })),
            "{response}: {result:?}"
        );
    }
}

#[test]
fn certificate_must_be_valid_at_the_time_of_the_timestamp() {
    for certificates in ["p256-root.pem", "p384.pem"] {
        let result = verify("expired.tsr", certificates);
        assert!(matches!(result, Err(TimestampError::Untrusted { .. })));
    }
}

#[test]
fn missing_certificate_is_taken_from_the_trusted_ones() {
    assert_eq!(
        verify("no-certificate.tsr", "p256-root.pem"),
        Err(TimestampError::NoCertificate)
    );
    assert!(verify("no-certificate.tsr", "p384.pem").is_ok());
}

#[test]
fn refusal_of_the_authority_is_reported() {
    let result = verify("refused.tsr", "root.pem");
    let text = "Message digest algorithm is not supported.".to_owned();
    assert_eq!(result, Err(TimestampError::Refused { status: 2, text }));
}

#[test]
fn changed_responses_are_rejected() {
    // Verifications are slow without optimization.
    const STEP: usize = 7;
    let headers = TimestampedHeaders::new([&header("block.header")]);
    for (name, certificates) in [("rsa.tsr", "root.pem"), ("p384.tsr", "p256-root.pem")] {
        let (response, trusted) = (read(name), trusted(certificates));
        let original = headers.verify(&response, &trusted).unwrap();
        for index in (0..response.len()).step_by(STEP) {
            let mut changed = response.clone();
            changed[index] ^= 1;
            // Some bytes are outside of the signature. A change of them changes nothing.
            if let Ok(timestamp) = headers.verify(&changed, &trusted) {
                assert_eq!(timestamp, original, "byte {index} of {name}");
            }
            assert!(headers.verify(&response[..index], &trusted).is_err());
        }
    }
}

#[test]
fn certificate_file_is_pem_or_der() {
    let decode = |file: &[u8]| TrustedCertificates::decode(file).map(|_| ());
    let error = Err(CertificateFileError);
    for file in [&b""[..], b"text", b"\x30\x00", &read("block.header")] {
        assert_eq!(decode(file), error);
    }
    let pem = read("root.pem");
    assert_eq!(decode(&[&pem[..], &read("p384.pem")].concat()), Ok(()));
    let broken = String::from_utf8(pem).unwrap().replace("MII", "NII");
    assert_eq!(decode(broken.as_bytes()), error);
}
