//! Settings of the server: authentication, TLS, timeouts and limits.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use pgwire::api::auth::sasl::scram::ScramServerAuth;
use pgwire::tokio::TlsAcceptor;
use pgwire::tokio::tokio_rustls::rustls::crypto::ring;
use pgwire::tokio::tokio_rustls::rustls::pki_types::pem::{self, PemObject as _};
use pgwire::tokio::tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use pgwire::tokio::tokio_rustls::rustls::{self, ServerConfig};

/// Settings of [`serve`](crate::serve).
#[derive(Clone, Debug)]
pub struct Settings {
    /// Authentication of clients.
    pub authentication: Authentication,
    /// Certificate for TLS; without one, the server refuses encryption.
    pub tls: Option<Tls>,
    /// Whether the server refuses connections without TLS.
    pub is_tls_required: bool,
    /// Bounds of memory and connections.
    pub limits: Limits,
    /// Time from connecting to the end of authentication. Too low: clients on slow networks
    /// fail. Too high: connections that never authenticate keep their sockets.
    pub startup_timeout: Duration,
    /// Time without a message of the client, outside of a transaction block, after which the
    /// server closes the connection. Clients may set a shorter one.
    pub idle_timeout: Option<Duration>,
    /// Time in which a client must read something while the server waits to send. Too low:
    /// clients that process large results fail. Too high: a client that hangs keeps its locks.
    pub write_timeout: Duration,
    /// Number of this server in its cluster, below 1,024. Process ids begin with it, so they are unique there.
    pub server_number: u16,
    /// Time that open transactions have to end when the server stops, before it interrupts them.
    pub drain_timeout: Duration,
    /// Time that sessions have to react when the server stops.
    pub shutdown_timeout: Duration,
    /// Source of connections from this process, which are trusted.
    pub local: Option<crate::LocalListener>,
}

impl Settings {
    /// Returns the default settings with the given authentication.
    pub fn new(authentication: Authentication) -> Self {
        Self {
            authentication,
            tls: None,
            is_tls_required: false,
            limits: Limits::default(),
            startup_timeout: Duration::from_secs(10),
            idle_timeout: None,
            write_timeout: Duration::from_mins(5),
            server_number: 0,
            local: None,
            drain_timeout: Duration::ZERO,
            shutdown_timeout: Duration::from_secs(10),
        }
    }
}

/// Authentication of clients.
#[derive(Clone)]
pub enum Authentication {
    /// Every client is who it claims to be. Only for tests and development.
    Trust,
    /// Passwords by SCRAM-SHA-256.
    Scram {
        /// Secret that hides which users exist; see [`ScramVerifier`](crate::ScramVerifier). It
        /// must stay the same after a restart.
        secret: [u8; 32],
    },
}

impl std::fmt::Debug for Authentication {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Trust => "Trust",
            Self::Scram { .. } => "Scram",
        })
    }
}

/// Bounds of what clients can make the server use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Sessions at a time. As many further connections may be open for cancel requests and
    /// logins. Too low: applications run out of connections. Too high: sessions
    /// take more memory than there is.
    pub session_count_max: usize,
    /// Sessions at a time of one IPv4 address or one /64 network of IPv6.
    pub session_count_per_address_max: usize,
    /// Length of a query, or of a statement with its parameters. Too low: large values cannot
    /// be written. Too high: a few clients fill the memory.
    pub message_bytes_max: usize,
    /// Length of a result row, and of a row of `COPY`.
    pub row_bytes_max: usize,
    /// Prepared statements of a session. Drivers keep up to some hundred.
    pub statement_count_max: usize,
    /// Portals of a session.
    pub portal_count_max: usize,
    /// Length of the texts of all prepared statements of a session, and of the parameters of
    /// all its portals.
    pub prepared_bytes_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        const MIB: usize = 1 << 20;
        Self {
            session_count_max: 500,
            session_count_per_address_max: 250,
            message_bytes_max: 64 * MIB,
            row_bytes_max: 64 * MIB,
            statement_count_max: 5_000,
            portal_count_max: 1_000,
            prepared_bytes_max: 64 * MIB,
        }
    }
}

/// Certificate with its key, ready for connections.
#[derive(Clone)]
pub struct Tls {
    pub(crate) acceptor: TlsAcceptor,
    /// SCRAM with channel binding; `None` if there is none for this kind of certificate.
    pub(crate) scram: Option<ScramServerAuth>,
}

/// Error for a certificate or key that the server cannot use.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read, or contains no certificate or key.
    #[error("cannot load {path}: {source}")]
    File {
        /// Path of the file.
        path: String,
        /// Reason.
        source: pem::Error,
    },
    /// The key does not belong to the certificate.
    #[error("cannot use the certificate with the key: {0}")]
    Mismatch(#[from] rustls::Error),
}

impl Tls {
    /// Loads a certificate chain and its key from PEM files.
    pub fn load(certificates: &Path, key: &Path) -> Result<Self, TlsError> {
        let file_error = |path: &Path| {
            let path = path.display().to_string();
            move |source| TlsError::File { path, source }
        };
        let chain = CertificateDer::pem_file_iter(certificates)
            .and_then(Iterator::collect::<Result<Vec<_>, _>>)
            .map_err(file_error(certificates))?;
        if chain.is_empty() {
            return Err(file_error(certificates)(pem::Error::NoItemsFound));
        }
        let pem = std::fs::read(certificates)
            .map_err(|error: io::Error| file_error(certificates)(pem::Error::Io(error)))?;
        let key = PrivateKeyDer::from_pem_file(key).map_err(file_error(key))?;
        let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(chain, key)?;
        let mut scram = ScramServerAuth::new();
        let has_binding = scram.configure_certificate(&pem).is_ok();
        Ok(Self {
            acceptor: TlsAcceptor::from(Arc::new(config)),
            scram: has_binding.then_some(scram),
        })
    }
}

impl std::fmt::Debug for Tls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Tls")
    }
}
