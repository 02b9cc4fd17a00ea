//! Address of a server, as a URL like those of `psql`.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::str::FromStr;

use percent_encoding::percent_decode_str;
use tokio_postgres::Config;
use tokio_postgres::config::Host;
use zeroize::Zeroizing;

/// Default port of a node's database.
const PORT: u16 = 25432;
/// Port of a URL that has none, as for `psql`.
const URL_PORT: u16 = 5432;
/// Name of a node's database.
const DATABASE: &str = "pyralog";

/// Address of a server, with the user and the database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerUrl {
    /// Name or IP address.
    pub host: String,
    /// TCP port.
    pub port: u16,
    /// User; that of the operating system if the URL has none.
    pub user: String,
    /// Password in the URL.
    pub password: Option<UrlPassword>,
    /// Name of the database.
    pub database: String,
    /// `sslmode`; see [`Self::tls_mode`] for the default.
    pub tls: Option<TlsMode>,
    /// `sslrootcert`: PEM file with the certificate of the server, or of its issuer.
    pub root_certificates: Option<PathBuf>,
    /// `options`: settings of the session, such as `-c search_path=shop`.
    pub options: String,
    /// `application_name`.
    pub application_name: String,
}

/// Use of TLS, named as by `sslmode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsMode {
    /// No TLS.
    Disable,
    /// TLS if the server has it, with any certificate.
    Prefer,
    /// TLS with any certificate.
    Require,
    /// TLS with a trusted certificate.
    VerifyFull,
}

impl FromStr for TlsMode {
    type Err = ServerUrlError;

    fn from_str(text: &str) -> Result<Self, ServerUrlError> {
        match text {
            "disable" => Ok(Self::Disable),
            "prefer" => Ok(Self::Prefer),
            "require" => Ok(Self::Require),
            "verify-full" => Ok(Self::VerifyFull),
            _ => Err(ServerUrlError::TlsMode),
        }
    }
}

/// Password, which no message may contain.
#[derive(Clone, PartialEq, Eq)]
pub struct UrlPassword(pub Box<Zeroizing<String>>);

impl fmt::Debug for UrlPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UrlPassword(..)")
    }
}

impl From<Zeroizing<String>> for UrlPassword {
    fn from(password: Zeroizing<String>) -> Self {
        Self(Box::new(password))
    }
}

/// Error of parsing a [`ServerUrl`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ServerUrlError {
    /// The text is no URL.
    #[error("expected a URL like postgresql://127.0.0.1:{PORT}/{DATABASE}: {0}")]
    Invalid(String),
    /// The URL has no host, or several.
    #[error("the URL must name one host, for example postgresql://127.0.0.1:{PORT}/{DATABASE}")]
    Host,
    /// The password is no text.
    #[error("the password in the URL is not UTF-8")]
    Password,
    /// `PGPORT` is invalid.
    #[error("PGPORT is not a port number")]
    Port,
    /// `sslmode` is unknown.
    #[error("sslmode must be verify-full, require, prefer or disable")]
    TlsMode,
    /// Certificates are given, and would not be used.
    #[error("sslrootcert needs sslmode=verify-full; remove one of them")]
    UnusedCertificates,
    /// A parameter is not supported.
    #[error("the URL parameter '{0}' is not supported; remove it")]
    Parameter(String),
}

/// Returns the name of the user, as `psql` finds it.
fn user_name() -> String {
    let name = ["USER", "LOGNAME"]
        .into_iter()
        .find_map(|name| std::env::var(name).ok());
    name.filter(|name| !name.is_empty())
        .unwrap_or_else(|| DATABASE.to_owned())
}

impl Default for ServerUrl {
    /// Returns the address at which a node listens by default.
    fn default() -> Self {
        Self {
            host: Ipv4Addr::LOCALHOST.to_string(),
            port: PORT,
            user: user_name(),
            password: None,
            database: DATABASE.to_owned(),
            tls: None,
            root_certificates: None,
            options: String::new(),
            application_name: "pyralog".to_owned(),
        }
    }
}

impl ServerUrl {
    /// Returns the server that the variables of `psql` select, such as `PGHOST`; `None` if they
    /// select none.
    pub fn from_variables(
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, ServerUrlError> {
        let set = |name| variable(name).filter(|value| !value.is_empty());
        // A path is a directory with a Unix socket, which this client does not use.
        let host = set("PGHOST").filter(|host| !host.starts_with('/'));
        let port = set("PGPORT");
        if host.is_none() && port.is_none() {
            return Ok(None);
        }
        let default = Self::default();
        let port = port.map_or(Ok(URL_PORT), |port| {
            port.parse().map_err(|_| ServerUrlError::Port)
        });
        let url = Self {
            host: host.unwrap_or(default.host),
            port: port?,
            user: set("PGUSER").unwrap_or(default.user),
            password: set("PGPASSWORD")
                .map(|password| UrlPassword(Box::new(Zeroizing::new(password)))),
            database: set("PGDATABASE").unwrap_or(default.database),
            ..default
        };
        Ok(Some(url))
    }

    /// Takes `sslmode` and `sslrootcert` from the variables of `psql`, where the URL lacks them.
    pub(crate) fn with_tls_variables(
        mut self,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, ServerUrlError> {
        let set = |name| variable(name).filter(|value| !value.is_empty());
        if self.tls.is_none() && self.root_certificates.is_none() {
            self.tls = set("PGSSLMODE").map(|mode| mode.parse()).transpose()?;
        }
        if matches!(self.tls_mode(), TlsMode::Require | TlsMode::VerifyFull) {
            self.root_certificates = self
                .root_certificates
                .or_else(|| set("PGSSLROOTCERT").map(PathBuf::from));
        }
        Ok(self)
    }

    /// Returns the use of TLS. Without `sslmode`, only a server on this machine needs no trusted certificate. With
    /// `sslrootcert`, `require` verifies the certificate, as in `psql`.
    pub fn tls_mode(&self) -> TlsMode {
        match (self.tls, &self.root_certificates) {
            (Some(mode), None) => mode,
            (None, None) if self.is_local() => TlsMode::Prefer,
            _ => TlsMode::VerifyFull,
        }
    }

    /// Reports whether the server is on this machine.
    pub fn is_local(&self) -> bool {
        self.host == "localhost"
            || self
                .host
                .parse()
                .is_ok_and(|ip: IpAddr| ip.is_loopback() || ip.is_unspecified())
    }

    fn check_tls(self) -> Result<Self, ServerUrlError> {
        if self.root_certificates.is_some()
            && matches!(self.tls, Some(TlsMode::Disable | TlsMode::Prefer))
        {
            return Err(ServerUrlError::UnusedCertificates);
        }
        Ok(self)
    }
}

impl FromStr for ServerUrl {
    type Err = ServerUrlError;

    fn from_str(text: &str) -> Result<Self, ServerUrlError> {
        if !["postgresql://", "postgres://"]
            .iter()
            .any(|scheme| text.starts_with(scheme))
        {
            return Err(ServerUrlError::Invalid(
                "it does not begin with postgresql://".to_owned(),
            ));
        }
        // The driver knows neither `verify-full` nor `sslrootcert`, and accepts parameters that this client ignores.
        let (address, query) = text.split_once('?').unwrap_or((text, ""));
        let (mut url, mut passed) = (Self::default(), Vec::new());
        for parameter in query.split_terminator('&') {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            let value = percent_decode_str(value).decode_utf8_lossy().into_owned();
            match name {
                "sslmode" => url.tls = Some(value.parse()?),
                "sslrootcert" => url.root_certificates = Some(value.into()),
                "options" => url.options = value,
                "application_name" => url.application_name = value,
                "user" | "password" | "dbname" => passed.push(parameter),
                _ if query.contains('@') => {
                    return Err(ServerUrlError::Invalid(
                        "write a ? in a password as %3F".to_owned(),
                    ));
                }
                _ => return Err(ServerUrlError::Parameter(pyralog_io::text::sanitize(name))),
            }
        }
        let config = Config::from_str(&Zeroizing::new(format!("{address}?{}", passed.join("&"))));
        let config = config.map_err(|error| {
            let cause = std::error::Error::source(&error).map(ToString::to_string);
            ServerUrlError::Invalid(cause.unwrap_or_else(|| error.to_string()))
        })?;
        let password = config.get_password().map(|password| {
            let password = std::str::from_utf8(password);
            let password = password.map_err(|_| ServerUrlError::Password)?;
            Ok(UrlPassword(Box::new(Zeroizing::new(password.to_owned()))))
        });
        let [Host::Tcp(host)] = config.get_hosts() else {
            return Err(ServerUrlError::Host);
        };
        Self {
            host: host.clone(),
            port: config.get_ports().first().copied().unwrap_or(URL_PORT),
            user: config.get_user().map_or_else(user_name, str::to_owned),
            password: password.transpose()?,
            database: config.get_dbname().unwrap_or(DATABASE).to_owned(),
            ..url
        }
        .check_tls()
    }
}

impl fmt::Display for ServerUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            host,
            port,
            database,
            ..
        } = self;
        write!(f, "postgresql://{host}:{port}/{database}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_of_psql_select_the_server() {
        let select = |variables: &[(&str, &str)]| {
            ServerUrl::from_variables(|name| {
                let found = variables.iter().find(|(variable, _)| *variable == name);
                found.map(|(_, value)| (*value).to_owned())
            })
        };
        assert_eq!(select(&[("PGUSER", "ann"), ("PGHOST", "/run")]), Ok(None));
        assert_eq!(select(&[("PGPORT", "x")]), Err(ServerUrlError::Port));
        let url = select(&[("PGPORT", "7"), ("PGUSER", "ann"), ("PGDATABASE", "shop")]);
        let expected = "postgresql://ann@127.0.0.1:7/shop".parse().unwrap();
        assert_eq!(url, Ok(Some(expected)));
        let url = select(&[("PGHOST", "db")]).unwrap().unwrap();
        assert_eq!((url.host.as_str(), url.port), ("db", 5432));
    }

    #[test]
    fn variables_of_psql_complete_the_tls_of_a_url() {
        let mode = |url: &str, name: &str, value: &str| {
            let url = url
                .parse::<ServerUrl>()
                .unwrap()
                .with_tls_variables(|asked| (asked == name).then(|| value.to_owned()));
            url.unwrap().tls_mode()
        };
        assert_eq!(
            mode("postgresql://localhost", "PGSSLMODE", "verify-full"),
            TlsMode::VerifyFull
        );
        assert_eq!(
            mode("postgresql://a?sslmode=require", "PGSSLROOTCERT", "ca.crt"),
            TlsMode::VerifyFull
        );
        assert_eq!(
            mode("postgresql://a?sslrootcert=ca.crt", "PGSSLMODE", "disable"),
            TlsMode::VerifyFull
        );
        assert_eq!(
            mode("postgresql://localhost", "PGSSLROOTCERT", "ca.crt"),
            TlsMode::Prefer
        );
    }

    #[test]
    fn url_names_host_port_user_and_database() {
        let url: ServerUrl = "postgresql://ann@[::1]:5432/shop".parse().unwrap();
        assert_eq!((url.host.as_str(), url.port), ("::1", 5432));
        assert_eq!((url.user.as_str(), url.database.as_str()), ("ann", "shop"));
        let url: ServerUrl = "postgresql://127.0.0.1".parse().unwrap();
        assert_eq!(url.to_string(), "postgresql://127.0.0.1:5432/pyralog");
        let url: ServerUrl = "postgres://ann:secret@host/shop?sslmode=require"
            .parse()
            .unwrap();
        assert_eq!(url.tls_mode(), TlsMode::Require);
        assert_eq!(url.password.as_ref().unwrap().0.as_str(), "secret");
        assert!(!format!("{url:?} {url}").contains("secret"));
        let no_host = "postgresql:///shop".parse::<ServerUrl>();
        assert_eq!(no_host, Err(ServerUrlError::Host));
    }

    #[test]
    fn other_machines_need_a_trusted_certificate_unless_the_url_says_otherwise() {
        let mode = |text: &str| text.parse::<ServerUrl>().map(|url| url.tls_mode());
        assert_eq!(mode("postgresql://db/shop"), Ok(TlsMode::VerifyFull));
        assert_eq!(mode("postgresql://localhost/shop"), Ok(TlsMode::Prefer));
        assert_eq!(
            mode("postgresql://db/shop?sslmode=disable"),
            Ok(TlsMode::Disable)
        );
        assert_eq!(
            mode("postgresql://[::1]?sslmode=require&sslrootcert=a%20b"),
            Ok(TlsMode::VerifyFull)
        );
        assert_eq!(
            mode("postgresql://db?sslmode=prefer&sslrootcert=a"),
            Err(ServerUrlError::UnusedCertificates)
        );
        assert_eq!(
            mode("postgresql://db?sslmode=verify-ca"),
            Err(ServerUrlError::TlsMode)
        );
        let unsupported = ServerUrlError::Parameter("channel_binding".to_owned());
        assert_eq!(
            mode("postgresql://db?channel_binding=require"),
            Err(unsupported)
        );
    }
}
