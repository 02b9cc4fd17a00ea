//! Authentication and encryption of the clients of a database server.
//!
//! Invariant: a non-loopback listener requires passwords, and TLS unless `--no-tls` is set.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use pyralog_pgwire::{Authentication, Settings, Tls, TlsError};
use pyralog_session::{Database, PasswordError};
use zeroize::Zeroizing;

/// Options for client authentication and TLS.
pub struct AccessOptions {
    /// Address for clients.
    pub address: SocketAddr,
    /// Whether clients need the passwords of their roles.
    pub needs_passwords: bool,
    /// New password of the user `postgres`.
    pub password: Option<Zeroizing<String>>,
    /// Certificate chain for TLS.
    pub tls_cert: Option<PathBuf>,
    /// Key of the certificate.
    pub tls_key: Option<PathBuf>,
    /// Whether other machines may connect without TLS.
    pub allows_plaintext: bool,
}

/// Error of configuring client authentication or TLS.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// Other machines would need no password.
    #[error(
        "other machines can reach {0}, so clients need passwords: add --auth scram-sha-256, and at \
         first --password-file FILE with a password for the user postgres"
    )]
    TrustOnNetwork(SocketAddr),
    /// Other machines would connect without TLS.
    #[error(
        "other machines can reach {0}, so connections need encryption: add --tls-cert FILE and \
         --tls-key FILE, or --no-tls if the network is private"
    )]
    NoTls(SocketAddr),
    /// The certificate or its key is missing.
    #[error("TLS needs both --tls-cert and --tls-key")]
    IncompleteTls,
    /// The certificate cannot be loaded.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The password is empty.
    #[error("the password file is empty; write the password into its first line")]
    EmptyPassword,
    /// Nobody could log in.
    #[error("no user has a password; set that of the user postgres with --password-file FILE")]
    NoPasswords,
    /// The passwords cannot be read or set.
    #[error(transparent)]
    Passwords(PasswordError),
}

impl AccessError {
    /// Reports whether the options are wrong, rather than a file.
    pub fn is_usage(&self) -> bool {
        !matches!(self, Self::Tls(_) | Self::Passwords(_))
    }
}

/// Validated options with the loaded certificate.
pub struct Access {
    options: AccessOptions,
    tls: Option<Tls>,
}

impl Access {
    /// Checks the options, and loads the certificate.
    pub fn new(options: AccessOptions) -> Result<Self, AccessError> {
        let is_local = options.address.ip().is_loopback();
        if !is_local && !options.needs_passwords {
            return Err(AccessError::TrustOnNetwork(options.address));
        }
        let tls = match (&options.tls_cert, &options.tls_key) {
            (Some(certificate), Some(key)) => Some(Tls::load(certificate, key)?),
            (None, None) if is_local || options.allows_plaintext => None,
            (None, None) => return Err(AccessError::NoTls(options.address)),
            _ => return Err(AccessError::IncompleteTls),
        };
        if options
            .password
            .as_ref()
            .is_some_and(|password| password.is_empty())
        {
            return Err(AccessError::EmptyPassword);
        }
        Ok(Self { options, tls })
    }

    /// Sets the password of the superuser in the database with this directory. Returns the settings of its server.
    pub async fn prepare(&self, database: &Database, dir: &Path) -> Result<Settings, AccessError> {
        let password = self
            .options
            .password
            .as_ref()
            .map(|password| password.as_str());
        let authentication = match (self.options.needs_passwords, password) {
            (true, _) => database.require_passwords(dir, password).await,
            (false, None) => Ok(Authentication::Trust),
            (false, Some(password)) => {
                let set = database.set_superuser_password(password).await;
                set.map(|()| Authentication::Trust)
                    .map_err(PasswordError::Set)
            }
        };
        let authentication = authentication.map_err(|error| match error {
            PasswordError::Missing => AccessError::NoPasswords,
            error => AccessError::Passwords(error),
        })?;
        Ok(Settings {
            is_tls_required: !self.options.address.ip().is_loopback() && self.tls.is_some(),
            tls: self.tls.clone(),
            ..Settings::new(authentication)
        })
    }
}
