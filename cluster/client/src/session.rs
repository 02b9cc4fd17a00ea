//! Client of the protocol of `PostgreSQL`, for statements as text.
//!
//! `tokio-postgres` returns neither the types of such results nor the tags of statements, so this
//! client has only its messages in common with it.

use std::io;

use bytes::BytesMut;
use fallible_iterator::FallibleIterator as _;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::backend::{DataRowBody, ErrorFields, Message, RowDescriptionBody};
use postgres_protocol::message::frontend;
use pyralog_io::exit::Exit;
use pyralog_io::text::sanitize;
use pyralog_records::ROW_PROOF_BYTES_MAX;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use zeroize::Zeroizing;

use crate::endpoint::{Endpoint, Transport};

/// Maximum length of the messages of a login. Too low: servers with many notices fail. Too high: a dishonest one takes
/// more memory.
const LOGIN_BYTES_MAX: usize = 1 << 20;

/// Error of a [`Client`]. Text from the server is sanitized.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No connection was established.
    #[error("cannot connect to {url}: {source}{}", connect_hint(source))]
    Connect {
        /// Server.
        url: String,
        /// Cause.
        source: io::Error,
    },
    /// The server has refused the login.
    #[error("login to {url} failed: {message}")]
    LoginRefused {
        /// Server.
        url: String,
        /// Message of the server.
        message: String,
        /// SQLSTATE.
        code: String,
    },
    /// The server asks for a password, and there is none.
    #[error("{0} needs a password; give its file")]
    NoPassword(String),
    /// The connection broke, or the server has violated the protocol.
    #[error("lost the connection to {url}: {source}")]
    ConnectionLost {
        /// Server.
        url: String,
        /// Cause.
        source: io::Error,
    },
    /// A statement has failed.
    #[error("{message}")]
    Statement {
        /// Message of the server, with its detail and hint.
        message: String,
        /// SQLSTATE.
        code: String,
    },
}

impl ClientError {
    /// Returns the exit code of the error.
    pub const fn exit_code(&self) -> Exit {
        match self {
            Self::Connect { .. } | Self::ConnectionLost { .. } => Exit::Unavailable,
            Self::NoPassword(_) => Exit::Usage,
            Self::LoginRefused { .. } | Self::Statement { .. } => Exit::Runtime,
        }
    }
}

fn connect_hint(cause: &io::Error) -> &'static str {
    match cause.kind() {
        io::ErrorKind::ConnectionRefused => {
            "; start a database with `pyralog-node --role pyramid`, or select another one by its URL, or by PGHOST and PGPORT"
        }
        _ => "",
    }
}

/// Column of a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Name.
    pub name: String,
    /// OID of the type.
    pub type_oid: u32,
}

/// Values of a row as text; `None` for NULL.
pub type Row = Vec<Option<String>>;

/// Maximum length of a result that is collected: a proof file in hexadecimal digits. Too low: large proofs fail.
/// Too high: a dishonest server takes more memory.
const RESULT_BYTES_MAX: usize = 2 * ROW_PROOF_BYTES_MAX + 4096;

/// Rows of a result.
#[derive(Default)]
struct Rows(Vec<Row>);

impl Results<ClientError> for Rows {
    fn begin(&mut self, _columns: Vec<Column>) -> Result<(), ClientError> {
        Ok(())
    }

    fn add(&mut self, row: Row) -> Result<(), ClientError> {
        self.0.push(row);
        Ok(())
    }

    fn complete(&mut self, _tag: &str) -> Result<(), ClientError> {
        Ok(())
    }

    fn copy(&mut self, _data: &[u8]) -> Result<(), ClientError> {
        Ok(())
    }

    fn notice(&mut self, _notice: &ServerMessage) {}
}

/// Receiver of the results of statements.
pub trait Results<E> {
    /// Begins a result with rows.
    fn begin(&mut self, columns: Vec<Column>) -> Result<(), E>;
    /// Adds a row.
    fn add(&mut self, row: Row) -> Result<(), E>;
    /// Ends the result of a statement, which may have no rows.
    fn complete(&mut self, tag: &str) -> Result<(), E>;
    /// Prints a part of `COPY … TO STDOUT`.
    fn copy(&mut self, data: &[u8]) -> Result<(), E>;
    /// Reports a notice.
    fn notice(&mut self, notice: &ServerMessage);
}

/// Source of the rows of `COPY … FROM STDIN`. Returns them in parts, and no bytes at the end.
pub type CopySource<'s, E> = dyn FnMut() -> Result<Vec<u8>, E> + 's;

/// Error or notice of the server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerMessage {
    /// Severity, such as `ERROR`.
    pub severity: String,
    /// SQLSTATE.
    pub code: String,
    /// Primary message.
    pub message: String,
    /// Detail.
    pub detail: Option<String>,
    /// Hint.
    pub hint: Option<String>,
    /// Context.
    pub context: Option<String>,
    /// Position in the text of the statements, in characters from 1.
    pub position: Option<usize>,
}

impl ServerMessage {
    fn read(mut fields: ErrorFields<'_>) -> io::Result<Self> {
        let mut read = Self::default();
        while let Some(field) = fields.next()? {
            let value = String::from_utf8_lossy(field.value_bytes()).into_owned();
            match field.type_() {
                b'S' => read.severity = value,
                b'C' => read.code = value,
                b'M' => read.message = value,
                b'D' => read.detail = Some(value),
                b'H' => read.hint = Some(value),
                b'W' => read.context = Some(value),
                b'P' => read.position = value.parse().ok(),
                _ => {}
            }
        }
        Ok(read)
    }
}

/// Status of the transaction, as the prompt shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// No transaction is open.
    Idle,
    /// A transaction is open.
    InBlock,
    /// The open transaction has failed.
    Failed,
}

/// Key by which another connection can cancel a statement.
#[derive(Clone, Debug)]
pub struct CancelKey {
    endpoint: Endpoint,
    process_id: i32,
    secret: i32,
}

impl CancelKey {
    /// Asks the server to cancel the running statement.
    pub async fn cancel(&self) -> io::Result<()> {
        let mut request = BytesMut::new();
        frontend::cancel_request(self.process_id, self.secret, &mut request);
        let mut stream = self.endpoint.open().await?;
        stream.write_all(&request).await?;
        stream.shutdown().await
    }
}

/// Connection to a server.
pub struct Client {
    url: String,
    stream: Box<dyn Transport>,
    received: BytesMut,
    /// Number of bytes that the server may still send; `None` if there is no limit.
    remaining_bytes: Option<usize>,
    status: Status,
    key: CancelKey,
}

impl Client {
    /// Connects, and logs in with the password of the URL.
    pub async fn connect(
        endpoint: &Endpoint,
        settings: &[(&str, &str)],
    ) -> Result<Self, ClientError> {
        let missing = || Err(ClientError::NoPassword(endpoint.url.to_string()));
        let silent = |source| ClientError::Connect {
            url: endpoint.url.to_string(),
            source,
        };
        crate::endpoint::within_timeout(Self::connect_with(endpoint, &missing, settings))
            .await
            .map_err(silent)?
    }

    /// Like [`Self::connect`]. Calls `password` if the server needs one, and the URL has none.
    pub async fn connect_with<E: From<ClientError>>(
        endpoint: &Endpoint,
        password: &(impl Fn() -> Result<Zeroizing<String>, E> + ?Sized),
        settings: &[(&str, &str)],
    ) -> Result<Self, E> {
        let url = &endpoint.url;
        let stream = endpoint
            .open()
            .await
            .map_err(|source| ClientError::Connect {
                url: url.to_string(),
                source,
            })?;
        let mut client = Self {
            url: url.to_string(),
            key: CancelKey {
                endpoint: endpoint.clone(),
                process_id: 0,
                secret: 0,
            },
            stream,
            received: BytesMut::new(),
            remaining_bytes: Some(LOGIN_BYTES_MAX),
            status: Status::Idle,
        };
        let parameters = [
            ("user", url.user.as_str()),
            ("database", &url.database),
            ("application_name", &url.application_name),
            ("options", &url.options),
            ("client_encoding", "UTF8"),
        ];
        let parameters = parameters
            .into_iter()
            .filter(|(_, value)| !value.is_empty());
        client
            .send(|out| frontend::startup_message(parameters.chain(settings.iter().copied()), out))
            .await?;
        let password = || {
            url.password
                .as_ref()
                .map_or_else(password, |given| Ok((*given.0).clone()))
        };
        client.log_in(&url.user, password).await?;
        client.remaining_bytes = None;
        Ok(client)
    }

    /// Returns the connection and the bytes that were received from it, for another protocol such as replication.
    pub fn into_stream(self) -> (Box<dyn Transport>, BytesMut) {
        (self.stream, self.received)
    }

    fn lost(&self, source: io::Error) -> ClientError {
        ClientError::ConnectionLost {
            url: self.url.clone(),
            source,
        }
    }

    async fn send(
        &mut self,
        encode: impl FnOnce(&mut BytesMut) -> io::Result<()>,
    ) -> Result<(), ClientError> {
        let mut message = BytesMut::new();
        let sent = match encode(&mut message) {
            Ok(()) => self.stream.write_all(&message).await,
            Err(error) => Err(error),
        };
        sent.map_err(|error| self.lost(error))
    }

    async fn receive(&mut self) -> Result<Message, ClientError> {
        loop {
            let parsed = Message::parse(&mut self.received);
            if let Some(message) = parsed.map_err(|error| self.lost(error))? {
                return Ok(message);
            }
            let read = self.stream.read_buf(&mut self.received).await;
            let read = read.map_err(|error| self.lost(error))?;
            if read == 0 {
                return Err(self.lost(io::ErrorKind::UnexpectedEof.into()));
            }
            if let Some(remaining) = self.remaining_bytes {
                let too_long = || self.lost(io::Error::other("the response is too long"));
                self.remaining_bytes = Some(remaining.checked_sub(read).ok_or_else(too_long)?);
            }
        }
    }

    async fn log_in<E: From<ClientError>>(
        &mut self,
        user: &str,
        password: impl Fn() -> Result<Zeroizing<String>, E>,
    ) -> Result<(), E> {
        let mut scram = None;
        loop {
            match self.receive().await? {
                Message::AuthenticationCleartextPassword => {
                    let password = password()?;
                    self.send(|out| frontend::password_message(password.as_bytes(), out))
                        .await?;
                }
                Message::AuthenticationMd5Password(body) => {
                    let hash = md5_hash(user.as_bytes(), password()?.as_bytes(), body.salt());
                    self.send(|out| frontend::password_message(hash.as_bytes(), out))
                        .await?;
                }
                Message::AuthenticationSasl(_) => {
                    let password = password()?;
                    let binding = ChannelBinding::unsupported();
                    let exchange = scram.insert(ScramSha256::new(password.as_bytes(), binding));
                    let first = exchange.message().to_vec();
                    self.send(|out| frontend::sasl_initial_response(SCRAM_SHA_256, &first, out))
                        .await?;
                }
                Message::AuthenticationSaslContinue(body) => {
                    let exchange = scram.as_mut().ok_or_else(|| self.unexpected())?;
                    let updated = exchange.update(body.data());
                    let answer = exchange.message().to_vec();
                    updated.map_err(|error| self.lost(error))?;
                    self.send(|out| frontend::sasl_response(&answer, out))
                        .await?;
                }
                Message::AuthenticationSaslFinal(body) => {
                    let exchange = scram.as_mut().ok_or_else(|| self.unexpected())?;
                    let finished = exchange.finish(body.data());
                    finished.map_err(|error| self.lost(error))?;
                }
                Message::BackendKeyData(body) => {
                    self.key.process_id = body.process_id();
                    self.key.secret = body.secret_key();
                }
                Message::ErrorResponse(body) => {
                    let error =
                        ServerMessage::read(body.fields()).map_err(|error| self.lost(error))?;
                    let (url, message) = (self.url.clone(), sanitize(&error.message));
                    return Err(ClientError::LoginRefused {
                        url,
                        message,
                        code: error.code,
                    }
                    .into());
                }
                Message::ReadyForQuery(_) => return Ok(()),
                Message::AuthenticationOk
                | Message::ParameterStatus(_)
                | Message::NoticeResponse(_) => {}
                _ => return Err(self.unexpected().into()),
            }
        }
    }

    fn unexpected(&self) -> ClientError {
        let message = "the server sent an unexpected message";
        self.lost(io::Error::new(io::ErrorKind::InvalidData, message))
    }

    /// Returns the status of the transaction.
    pub fn status(&self) -> Status {
        self.status
    }

    /// Returns the key that cancels the statements of this session.
    pub fn cancel_key(&self) -> CancelKey {
        self.key.clone()
    }

    /// Runs a text of statements. Returns the error that ended it, if there was one.
    pub async fn run<E: From<ClientError>>(
        &mut self,
        sql: &str,
        results: &mut (impl Results<E> + ?Sized),
        copy: &mut (impl FnMut() -> Result<Vec<u8>, E> + ?Sized),
    ) -> Result<Option<ServerMessage>, E> {
        self.send(|out| frontend::query(sql, out)).await?;
        let mut failure = None;
        loop {
            match self.receive().await? {
                Message::RowDescription(body) => {
                    let columns = read_columns(&body).map_err(|error| self.lost(error))?;
                    results.begin(columns)?;
                }
                Message::DataRow(body) => {
                    let row = read_row(&body).map_err(|error| self.lost(error))?;
                    results.add(row)?;
                }
                Message::CommandComplete(body) => {
                    let tag = body.tag().map_err(|error| self.lost(error))?;
                    results.complete(tag)?;
                }
                Message::CopyInResponse(_) => self.send_copy(copy).await?,
                Message::CopyData(body) => results.copy(body.data())?,
                Message::ErrorResponse(body) => {
                    let read = ServerMessage::read(body.fields());
                    failure = Some(read.map_err(|error| self.lost(error))?);
                }
                Message::NoticeResponse(body) => {
                    let notice = ServerMessage::read(body.fields());
                    results.notice(&notice.map_err(|error| self.lost(error))?);
                }
                Message::ReadyForQuery(body) => {
                    self.status = match body.status() {
                        b'T' => Status::InBlock,
                        b'E' => Status::Failed,
                        _ => Status::Idle,
                    };
                    return Ok(failure);
                }
                _ => {}
            }
        }
    }

    /// Runs a statement and returns its rows, which must be few.
    pub async fn query(&mut self, sql: &str) -> Result<Vec<Row>, ClientError> {
        let mut rows = Rows::default();
        self.remaining_bytes = Some(RESULT_BYTES_MAX);
        let result = self.run(sql, &mut rows, &mut || Ok(Vec::new())).await;
        self.remaining_bytes = None;
        match result? {
            None => Ok(rows.0),
            Some(error) => {
                let parts = [Some(error.message), error.detail, error.hint];
                let parts = parts.into_iter().flatten().map(|part| sanitize(&part));
                Err(ClientError::Statement {
                    message: parts.collect::<Vec<_>>().join("\n"),
                    code: error.code,
                })
            }
        }
    }

    async fn send_copy<E: From<ClientError>>(
        &mut self,
        copy: &mut (impl FnMut() -> Result<Vec<u8>, E> + ?Sized),
    ) -> Result<(), E> {
        loop {
            let data = copy()?;
            if data.is_empty() {
                let done = |out: &mut BytesMut| {
                    frontend::copy_done(out);
                    Ok(())
                };
                return Ok(self.send(done).await?);
            }
            self.send(|out| {
                frontend::CopyData::new(data.as_slice())?.write(out);
                Ok(())
            })
            .await?;
        }
    }

    /// Ends the session.
    pub async fn close(mut self) {
        // The server may have gone already.
        let _ = self
            .send(|out| {
                frontend::terminate(out);
                Ok(())
            })
            .await;
    }
}

fn read_columns(body: &RowDescriptionBody) -> io::Result<Vec<Column>> {
    let fields = body.fields().map(|field| {
        Ok(Column {
            name: field.name().to_owned(),
            type_oid: field.type_oid(),
        })
    });
    fields.collect()
}

fn read_row(body: &DataRowBody) -> io::Result<Row> {
    let values = body.ranges().map(|range| {
        let value = range.and_then(|range| body.buffer().get(range));
        Ok(value.map(|value| String::from_utf8_lossy(value).into_owned()))
    });
    values.collect()
}
