//! Connections to PostgreSQL servers: a TCP or Unix socket, with TLS if the server has it.
//!
//! `sslmode` means what it does for `psql`: `prefer`, the default, and `require` encrypt the
//! connection, but do not check who the server is. [`connect_verified`] does.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use postgres_protocol::message::frontend;
use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};
use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode};
use tokio_rustls::TlsConnector;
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

/// Bytes from and to a server.
pub trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// Time without data after which the system asks whether the server is still there. Too low: traffic. Too
/// high: a lost connection is noticed late.
const KEEPALIVE_IDLE: Duration = Duration::from_mins(1);
/// Port of a URL that has none, as for `psql`.
const PORT: u16 = 5432;
/// Answer of a server that accepts TLS.
const ACCEPTED: u8 = b'S';

/// Connects to the first host of `config`. Returns its address too, if it has one.
pub async fn connect(config: &Config) -> io::Result<(Box<dyn Transport>, Option<SocketAddr>)> {
    open(config, None).await
}

/// Connects to the first host of `config` by TLS, whatever its `sslmode` is, and verifies the
/// certificate of the server.
pub async fn connect_verified(
    config: &Config,
    trusted: &TrustedCertificates,
) -> io::Result<Box<dyn Transport>> {
    Ok(open(config, Some(trusted)).await?.0)
}

/// Certificates of servers and of authorities. A server is trusted if it has one of them, or a valid one
/// for its host name that one of them has issued.
#[derive(Clone, Debug)]
pub struct TrustedCertificates {
    certificates: Vec<CertificateDer<'static>>,
    authorities: Arc<WebPkiServerVerifier>,
}

impl TrustedCertificates {
    /// Parses the certificates of a PEM file. There must be at least one.
    pub fn from_pem(pem: &[u8]) -> io::Result<Self> {
        let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
        let certificates = certificates.map_err(io::Error::other)?;
        let mut roots = RootCertStore::empty();
        for certificate in &certificates {
            roots.add(certificate.clone()).map_err(io::Error::other)?;
        }
        let provider = Arc::new(ring::default_provider());
        let authorities = WebPkiServerVerifier::builder_with_provider(roots.into(), provider);
        Ok(Self {
            certificates,
            authorities: authorities.build().map_err(io::Error::other)?,
        })
    }
}

async fn open(
    config: &Config,
    trusted: Option<&TrustedCertificates>,
) -> io::Result<(Box<dyn Transport>, Option<SocketAddr>)> {
    let port = config.get_ports().first().copied().unwrap_or(PORT);
    let host = match config.get_hosts().first() {
        Some(Host::Tcp(host)) => host.as_str(),
        Some(Host::Unix(directory)) => {
            let path = directory.join(format!(".s.PGSQL.{port}"));
            return Ok((Box::new(UnixStream::connect(path).await?), None));
        }
        None => "127.0.0.1",
    };
    let mut stream = TcpStream::connect((host, port)).await?;
    stream.set_nodelay(true)?;
    // Otherwise nobody notices a server that has lost its power.
    sockopt::set_socket_keepalive(&stream, true)?;
    sockopt::set_tcp_keepidle(&stream, KEEPALIVE_IDLE)?;
    let address = Some(stream.peer_addr()?);
    if config.get_ssl_mode() == SslMode::Disable && trusted.is_none() {
        return Ok((Box::new(stream), address));
    }
    let mut request = BytesMut::new();
    frontend::ssl_request(&mut request);
    stream.write_all(&request).await?;
    if stream.read_u8().await? != ACCEPTED {
        if trusted.is_some() {
            let message = "the server does not support TLS, so it has no certificate to verify";
            return Err(io::Error::new(io::ErrorKind::Unsupported, message));
        }
        if config.get_ssl_mode() == SslMode::Require {
            let message = "the server does not support TLS, which sslmode=require demands";
            return Err(io::Error::new(io::ErrorKind::Unsupported, message));
        }
        return Ok((Box::new(stream), address));
    }
    let name = ServerName::try_from(host.to_owned());
    let name = name.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    let stream = TlsConnector::from(tls_config(trusted)?).connect(name, stream);
    Ok((Box::new(stream.await?), address))
}

fn tls_config(trusted: Option<&TrustedCertificates>) -> io::Result<Arc<ClientConfig>> {
    let provider = Arc::new(ring::default_provider());
    let verifier = Arc::new(Verifier {
        provider: Arc::clone(&provider),
        trusted: trusted.cloned(),
    });
    let config =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config.map_err(io::Error::other)?;
    let config = config
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    Ok(Arc::new(config.with_no_client_auth()))
}

/// Verifier of the certificate of a server.
#[derive(Debug)]
struct Verifier {
    provider: Arc<CryptoProvider>,
    /// `None` accepts any certificate, as `psql` does with `sslmode=require`.
    trusted: Option<TrustedCertificates>,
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
        match &self.trusted {
            Some(trusted) if !trusted.certificates.contains(end_entity) => trusted
                .authorities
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
