//! TLS between members, who identify themselves by raw public keys (RFC 7250) instead of certificates.

use std::io;
use std::sync::Arc;

use pyralog_primitives::{PublicKey, SecretKey};
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption};
use tokio_rustls::rustls::crypto::{
    WebPkiSupportedAlgorithms, ring, verify_tls13_signature_with_raw_key,
};
use tokio_rustls::rustls::pki_types::{
    CertificateDer, PrivatePkcs8KeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime,
};
use tokio_rustls::rustls::server::AlwaysResolvesServerRawPublicKeys;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, CommonState, DigitallySignedStruct, DistinguishedName, Error,
    ServerConfig, SignatureScheme,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// Encoded ed25519 public key before its 32 bytes (RFC 8410).
const PUBLIC_KEY_PREFIX: &[u8] = &[
    0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00,
];
/// Encoded ed25519 secret key before its 32 bytes (RFC 8410).
const SECRET_KEY_PREFIX: &[u8] = &[
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// TLS with the key of a member, as client and as server.
#[derive(Clone)]
pub struct Tls {
    /// Client side.
    pub connector: TlsConnector,
    /// Server side.
    pub acceptor: TlsAcceptor,
}

impl Tls {
    /// Creates both sides for a key.
    pub fn new(key: &SecretKey) -> Self {
        const VALID: &str = "ring supports TLS 1.3 and ed25519";
        let provider = Arc::new(ring::default_provider());
        let secret = [SECRET_KEY_PREFIX, &*key.to_seed()].concat();
        let secret = ring::sign::any_eddsa_type(&PrivatePkcs8KeyDer::from(secret)).expect(VALID);
        let public = [PUBLIC_KEY_PREFIX, key.public_key().as_bytes()].concat();
        let own = Arc::new(CertifiedKey::new(vec![public.into()], secret));
        let verifier = Arc::new(AnyKey(provider.signature_verification_algorithms));

        let client = ClientConfig::builder_with_provider(Arc::clone(&provider));
        let client = client.with_protocol_versions(&[&TLS13]).expect(VALID);
        let mut client = client
            .dangerous()
            .with_custom_certificate_verifier(Arc::clone(&verifier) as _)
            .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(
                Arc::clone(&own),
            )));
        // Connections are few and long. Each checks the keys.
        client.resumption = Resumption::disabled();
        client.enable_sni = false;

        let server = ServerConfig::builder_with_provider(provider);
        let server = server.with_protocol_versions(&[&TLS13]).expect(VALID);
        let mut server = server
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(own)));
        server.send_tls13_tickets = 0;
        Self {
            connector: TlsConnector::from(Arc::new(client)),
            acceptor: TlsAcceptor::from(Arc::new(server)),
        }
    }
}

/// Returns the name that TLS needs, but that nobody checks.
pub fn server_name() -> ServerName<'static> {
    ServerName::try_from("member").expect("a valid name")
}

/// Returns the key with which the other side has authenticated itself.
pub fn peer_key(session: &CommonState) -> io::Result<PublicKey> {
    let keys = session.peer_certificates().unwrap_or_default();
    let key = keys.first().and_then(|key| parse_key(key));
    key.ok_or_else(|| io::Error::new(io::ErrorKind::PermissionDenied, "it has no ed25519 key"))
}

fn parse_key(encoded: &[u8]) -> Option<PublicKey> {
    let key = encoded.strip_prefix(PUBLIC_KEY_PREFIX)?;
    Some(PublicKey::new(key.try_into().ok()?))
}

/// Verifier that accepts any key whose owner takes part in the handshake. The caller compares the key.
#[derive(Debug)]
struct AnyKey(WebPkiSupportedAlgorithms);

impl AnyKey {
    fn verify(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = SubjectPublicKeyInfoDer::from(key.as_ref());
        verify_tls13_signature_with_raw_key(message, &key, signature, &self.0)
    }
}

fn check_kind(key: &CertificateDer<'_>) -> Result<(), Error> {
    let key = parse_key(key).ok_or(CertificateError::BadEncoding)?;
    // Anyone could sign for some keys.
    let is_strong = key.check_strength().is_ok();
    is_strong
        .then_some(())
        .ok_or_else(|| CertificateError::BadSignature.into())
}

impl ServerCertVerifier for AnyKey {
    fn verify_server_cert(
        &self,
        key: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        check_kind(key).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("TLS 1.2 is not offered".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify(message, key, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

impl ClientCertVerifier for AnyKey {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        key: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        check_kind(key).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("TLS 1.2 is not offered".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify(message, key, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}
