//! Certificates of timestamp authorities.

use std::time::Duration;

use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};
use x509_cert::Certificate;
use x509_cert::der::Decode;
use x509_cert::der::asn1::ObjectIdentifier;
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage};

use crate::timestamp::algorithm::SIGNATURE_ALGORITHMS;
use crate::timestamp::error::TimestampError;

/// Maximum size of a file with certificates. Too low: it does not fit the certificates that an
/// operating system trusts. Too high: a wrong file takes much memory.
pub const CERTIFICATE_FILE_BYTES_MAX: usize = 1024 * 1024;

/// Purpose of a certificate: to issue timestamps.
const TIMESTAMPING: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.8");

/// Certificates that the user trusts: of timestamp authorities, or of those who certify them.
#[derive(Clone, Debug)]
pub struct TrustedCertificates(Vec<CertificateDer<'static>>);

/// Error of reading a file with certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it contains no X.509 certificate, or an invalid one; expected PEM or DER")]
pub struct CertificateFileError;

impl TrustedCertificates {
    /// Reads the certificates of a file: PEM, or a single one as DER.
    pub fn decode(file: &[u8]) -> Result<Self, CertificateFileError> {
        let certificates = if file.first() == Some(&0x30) {
            vec![CertificateDer::from(file.to_vec())]
        } else {
            let certificates = CertificateDer::pem_slice_iter(file);
            certificates
                .collect::<Result<_, _>>()
                .map_err(|_| CertificateFileError)?
        };
        let is_valid =
            |certificate: &CertificateDer<'_>| Certificate::from_der(certificate).is_ok();
        if certificates.is_empty() || !certificates.iter().all(is_valid) {
            return Err(CertificateFileError);
        }
        Ok(Self(certificates))
    }

    pub(crate) fn as_slice(&self) -> &[CertificateDer<'static>] {
        &self.0
    }

    /// Checks that one of the certificates is that of the signer, or leads to it, at a time.
    pub(crate) fn check(
        &self,
        signer: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        time: Duration,
    ) -> Result<(), webpki::Error> {
        let valid = self.0.iter().filter(|trusted| {
            let certificate = Certificate::from_der(trusted);
            certificate.is_ok_and(|it| is_valid_at(&it, time) && (*trusted == signer || is_ca(&it)))
        });
        let valid: Vec<&CertificateDer<'_>> = valid.collect();
        if valid.contains(&signer) {
            return Ok(());
        }
        let anchors = valid.into_iter().map(anchor_from_trusted_cert);
        let anchors: Vec<TrustAnchor<'_>> = anchors.filter_map(Result::ok).collect();
        EndEntityCert::try_from(signer)?.verify_for_usage(
            SIGNATURE_ALGORITHMS,
            &anchors,
            intermediates,
            UnixTime::since_unix_epoch(time),
            // The signer's own certificate must have the purpose; see `check_purpose`.
            KeyUsage::required_if_present(TIMESTAMPING.as_bytes()),
            None,
            None,
        )?;
        Ok(())
    }
}

fn is_valid_at(certificate: &Certificate, time: Duration) -> bool {
    let validity = certificate.tbs_certificate().validity();
    (validity.not_before.to_unix_duration()..=validity.not_after.to_unix_duration()).contains(&time)
}

/// Reports whether a certificate may certify others. Those of the first version do not say: a root is its
/// own issuer.
fn is_ca(certificate: &Certificate) -> bool {
    let certificate = certificate.tbs_certificate();
    let constraints = certificate.get_extension::<BasicConstraints>();
    certificate.extensions().is_none() && certificate.issuer() == certificate.subject()
        || constraints.is_ok_and(|it| it.is_some_and(|(_, constraints)| constraints.ca))
}

/// Checks that a certificate is for timestamps, and for nothing else (RFC 3161, 2.3). Otherwise,
/// whoever has the key of any web server could issue timestamps.
pub(crate) fn check_purpose(certificate: &Certificate) -> Result<(), TimestampError> {
    let purposes = certificate
        .tbs_certificate()
        .get_extension::<ExtendedKeyUsage>()?;
    match purposes {
        Some((true, purposes)) if purposes.0 == [TIMESTAMPING] => Ok(()),
        _ => Err(TimestampError::NotAnAuthority {
            name: name(certificate),
        }),
    }
}

/// Returns the name of a certificate's owner, without characters that could disturb a terminal.
pub(crate) fn name(certificate: &Certificate) -> String {
    let name = certificate.tbs_certificate().subject().to_string();
    let is_shown = |c: &char| !c.is_control() && !matches!(c, '\u{200b}'..='\u{206f}' | '\u{feff}');
    name.chars().filter(is_shown).collect()
}
