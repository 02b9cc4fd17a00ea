//! Verification of the certificate of a server.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;
use std::sync::Arc;

use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::{
    CryptoProvider, ring, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    self, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};

/// Maximum length of a file with certificates. Too low: bundles of authorities fail. Too high: a wrong file takes memory.
const PEM_BYTES_MAX: u64 = 4 << 20;

/// Servers that a client accepts.
#[derive(Clone, Copy)]
pub(crate) enum Trust<'a> {
    /// Any server.
    Any,
    /// Servers with a valid certificate for their name from an authority of the system.
    System,
    /// Servers with a certificate in this PEM file, or with a valid one for their name that one of those has issued.
    File(&'a Path),
}

/// Returns the settings of TLS.
pub(crate) fn client_config(trust: Trust<'_>) -> io::Result<Arc<ClientConfig>> {
    let provider = Arc::new(ring::default_provider());
    let mut pinned = Vec::new();
    let authorities: Option<Arc<dyn ServerCertVerifier>> = match trust {
        Trust::Any => None,
        Trust::System => Some(Arc::new(
            rustls_platform_verifier::Verifier::new().with_provider(Arc::clone(&provider)),
        )),
        Trust::File(path) => {
            let mut roots = RootCertStore::empty();
            for certificate in
                CertificateDer::pem_reader_iter(File::open(path)?.take(PEM_BYTES_MAX))
            {
                let certificate = certificate.map_err(io::Error::other)?;
                roots.add(certificate.clone()).map_err(io::Error::other)?;
                pinned.push(certificate);
            }
            let builder =
                WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
            Some(builder.build().map_err(io::Error::other)?)
        }
    };
    let verifier = Verifier {
        provider: Arc::clone(&provider),
        pinned,
        authorities,
    };
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    Ok(Arc::new(config.with_no_client_auth()))
}

/// Verifier of the certificate of a server.
#[derive(Debug)]
struct Verifier {
    provider: Arc<CryptoProvider>,
    /// Certificates that are accepted as they are.
    pinned: Vec<CertificateDer<'static>>,
    /// `None` accepts any certificate, as `psql` does with `sslmode=require`.
    authorities: Option<Arc<dyn ServerCertVerifier>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match &self.authorities {
            Some(authorities) if !self.pinned.contains(end_entity) => authorities
                .verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now),
            _ => Ok(ServerCertVerified::assertion()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let algorithms = &self.provider.signature_verification_algorithms;
        algorithms.supported_schemes()
    }
}
