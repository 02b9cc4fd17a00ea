//! Authentication and encryption of the clients of a database server.
//!
//! Invariant: a non-loopback listener requires passwords, and TLS unless the operator allows plaintext.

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
        "database.listen: other machines can reach {0}, so clients need passwords: set database.auth to \"scram-sha-256\""
    )]
    TrustOnNetwork(SocketAddr),
    /// Other machines would connect without TLS.
    #[error(
        "database.listen: clients of {0} need a certificate: set both database.tls_cert and database.tls_key, or database.allow_plaintext if the network is private"
    )]
    NoTls(SocketAddr),
    /// The certificate or its key is missing.
    #[error("database.tls_cert and database.tls_key must be set together")]
    IncompleteTls,
    /// Both TLS and plaintext are requested.
    #[error(
        "with database.tls_cert, other machines must use TLS; remove it, or database.allow_plaintext"
    )]
    TlsAndPlaintext,
    /// The certificate cannot be loaded.
    #[error("database.tls_cert: {0}")]
    Tls(#[from] TlsError),
    /// The password is empty.
    #[error(
        "database.password_file: the first line of the file is empty; write the password into it"
    )]
    EmptyPassword,
    /// Nobody could log in.
    #[error(
        "database.auth: no user of the SQL database has a password; write one for the user postgres into the first line of a file, and set database.password_file to its path"
    )]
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
            (Some(_), _) if options.allows_plaintext => return Err(AccessError::TlsAndPlaintext),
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
    pub(crate) async fn prepare(
        &self,
        database: &Database,
        dir: &Path,
    ) -> Result<Settings, AccessError> {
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
