//! Connections to a server: by TCP with or without TLS, or within the process.

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use bytes::BytesMut;
use postgres_protocol::message::frontend;
use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};
use tokio::task::JoinHandle;
use tokio_postgres::config::SslMode;
use tokio_postgres::{Config, NoTls};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::tls::{Trust, client_config};
use crate::url::{ServerUrl, TlsMode};

/// Bytes from and to a server.
pub trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// Time without data after which the system asks whether the server is still there. Too low: traffic. Too
/// high: a lost connection is noticed late.
const KEEPALIVE_IDLE: Duration = Duration::from_mins(1);
/// Time for a connection, and as much for a login. Too low: a cluster fails that elects a leader. Too high: a silent
/// server is reported late.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// Answer of a server that accepts TLS.
const ACCEPTED: u8 = b'S';

/// Server, with the user and the means to reach it.
#[derive(Clone)]
pub struct Endpoint {
    /// Address, user and settings.
    pub url: ServerUrl,
    /// Replaces the address for a server in this process.
    connector: Option<Arc<dyn Fn() -> io::Result<UnixStream> + Send + Sync>>,
}

impl From<ServerUrl> for Endpoint {
    fn from(url: ServerUrl) -> Self {
        Self {
            url,
            connector: None,
        }
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.url.fmt(f)
    }
}

impl Endpoint {
    /// Returns the endpoint of a server in this process, which `connect` reaches.
    pub fn in_process(
        user: String,
        connect: impl Fn() -> io::Result<UnixStream> + Send + Sync + 'static,
    ) -> Self {
        Self {
            url: ServerUrl {
                user,
                ..ServerUrl::default()
            },
            connector: Some(Arc::new(connect)),
        }
    }

    /// Opens a connection, and negotiates TLS.
    pub(crate) async fn open(&self) -> io::Result<Box<dyn Transport>> {
        within_timeout(self.negotiate()).await?
    }

    async fn negotiate(&self) -> io::Result<Box<dyn Transport>> {
        if let Some(connect) = &self.connector {
            return Ok(Box::new(connect()?));
        }
        let url = self
            .url
            .clone()
            .with_tls_variables(|name| std::env::var(name).ok())
            .map_err(|error| {
                io::Error::new(io::ErrorKind::InvalidInput, format!("PGSSLMODE: {error}"))
            })?;
        let mode = url.tls_mode();
        let trust = match (mode, &url.root_certificates) {
            (TlsMode::VerifyFull, Some(path)) => Trust::File(path),
            (TlsMode::VerifyFull, None) => Trust::System,
            _ => Trust::Any,
        };
        let config = client_config(trust).map_err(|error| {
            let message = format!("cannot read the certificates of sslrootcert: {error}");
            io::Error::new(io::ErrorKind::InvalidInput, message)
        })?;
        let mut stream = TcpStream::connect((url.host.as_str(), url.port)).await?;
        stream.set_nodelay(true)?;
        // Otherwise nobody notices a server that has lost its power.
        sockopt::set_socket_keepalive(&stream, true)?;
        sockopt::set_tcp_keepidle(&stream, KEEPALIVE_IDLE)?;
        if mode == TlsMode::Disable {
            return Ok(Box::new(stream));
        }
        let mut request = BytesMut::new();
        frontend::ssl_request(&mut request);
        stream.write_all(&request).await?;
        if stream.read_u8().await? != ACCEPTED {
            if mode == TlsMode::Prefer {
                return Ok(Box::new(stream));
            }
            let message = "the server does not support TLS; give it a certificate, or add ?sslmode=disable to the URL if the network is private";
            return Err(io::Error::new(io::ErrorKind::Unsupported, message));
        }
        let name = ServerName::try_from(url.host.clone())
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
        let stream = TlsConnector::from(config).connect(name, stream).await.map_err(|error| {
            if error.kind() != io::ErrorKind::InvalidData || mode != TlsMode::VerifyFull {
                return error;
            }
            let message = format!("{error}; add ?sslrootcert=FILE to the URL, with the certificate of the server or of its issuer");
            io::Error::new(io::ErrorKind::InvalidData, message)
        })?;
        Ok(Box::new(stream))
    }

    /// Opens a session of `tokio-postgres`. Its task ends with the client; aborting it closes the connection. The
    /// outer error is one of the connection, the inner one of the login.
    pub async fn connect_driver(
        &self,
    ) -> io::Result<Result<(tokio_postgres::Client, JoinHandle<()>), tokio_postgres::Error>> {
        let url = &self.url;
        let mut config = Config::new();
        // The stream has TLS already.
        config
            .ssl_mode(SslMode::Disable)
            .user(&url.user)
            .dbname(&url.database)
            .application_name(&url.application_name);
        if !url.options.is_empty() {
            config.options(&url.options);
        }
        if let Some(password) = &url.password {
            config.password(password.0.as_bytes());
        }
        let session = within_timeout(config.connect_raw(self.open().await?, NoTls)).await?;
        // Errors of the connection reach the client too.
        Ok(session
            .map(|(client, connection)| (client, tokio::spawn(async { drop(connection.await) }))))
    }
}

/// Runs a step of opening a session.
pub(crate) async fn within_timeout<T>(step: impl Future<Output = T>) -> io::Result<T> {
    tokio::time::timeout(CONNECT_TIMEOUT, step)
        .await
        .map_err(|_| {
            io::Error::new(
                io::ErrorKind::TimedOut,
                format!("no response within {CONNECT_TIMEOUT:?}"),
            )
        })
}
