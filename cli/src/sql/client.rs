//! Client of the protocol of `PostgreSQL`, for statements as text.
//!
//! `tokio-postgres` returns neither the types of such results nor the tags of statements, so this
//! client has only its messages in common with it.

use std::io;

use bytes::BytesMut;
use fallible_iterator::FallibleIterator as _;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::backend::{DataRowBody, ErrorFields, Message, RowDescriptionBody};
use postgres_protocol::message::frontend;
use pyralog_client::Transport;
use pyralog_records::ROW_PROOF_BYTES_MAX;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use zeroize::Zeroizing;

use super::ServerUrl;
use crate::describe::sanitize;
use crate::error::CliError;

/// Column of a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Column {
    pub(super) name: String,
    /// OID of the type.
    pub(super) type_oid: u32,
}

/// Values of a row as text; `None` for NULL.
pub(crate) type Row = Vec<Option<String>>;

/// Maximum length of a result that is collected: a proof file in hexadecimal digits. Too low: large proofs fail.
/// Too high: a dishonest server takes more memory.
const RESULT_BYTES_MAX: usize = 2 * ROW_PROOF_BYTES_MAX + 4096;

/// Rows of a result.
#[derive(Default)]
struct Rows(Vec<Row>);

impl Results for Rows {
    fn begin(&mut self, _columns: Vec<Column>) -> Result<(), CliError> {
        Ok(())
    }

    fn add(&mut self, row: Row) -> Result<(), CliError> {
        self.0.push(row);
        Ok(())
    }

    fn complete(&mut self, _tag: &str) -> Result<(), CliError> {
        Ok(())
    }

    fn copy(&mut self, _data: &[u8]) -> Result<(), CliError> {
        Ok(())
    }

    fn notice(&mut self, _notice: &ServerMessage) {}
}

/// Receiver of the results of statements.
pub(super) trait Results {
    fn begin(&mut self, columns: Vec<Column>) -> Result<(), CliError>;
    fn add(&mut self, row: Row) -> Result<(), CliError>;
    /// Ends the result of a statement, which may have no rows.
    fn complete(&mut self, tag: &str) -> Result<(), CliError>;
    /// Prints a part of `COPY … TO STDOUT`.
    fn copy(&mut self, data: &[u8]) -> Result<(), CliError>;
    fn notice(&mut self, notice: &ServerMessage);
}

/// Source of the rows of `COPY … FROM STDIN`. Returns them in parts, and no bytes at the end.
pub(super) type CopySource<'s> = dyn FnMut() -> Result<Vec<u8>, CliError> + 's;

/// Error or notice of the server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ServerMessage {
    pub(super) severity: String,
    /// SQLSTATE.
    pub(super) code: String,
    pub(super) message: String,
    pub(super) detail: Option<String>,
    pub(super) hint: Option<String>,
    pub(super) context: Option<String>,
    /// Position in the text of the statements, in characters from 1.
    pub(super) position: Option<usize>,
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

/// Password of a user, if the server asks for one.
pub(crate) type Credentials<'p> = dyn Fn() -> Result<Zeroizing<String>, CliError> + 'p;

/// Status of the transaction, as the prompt shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    Idle,
    InBlock,
    Failed,
}

/// Key by which another connection can cancel a statement.
#[derive(Clone, Debug)]
pub(super) struct CancelKey {
    address: std::net::SocketAddr,
    process_id: i32,
    secret: i32,
}

impl CancelKey {
    /// Asks the server to cancel the running statement.
    pub(super) async fn cancel(&self) -> io::Result<()> {
        let mut request = BytesMut::new();
        frontend::cancel_request(self.process_id, self.secret, &mut request);
        let mut stream = TcpStream::connect(self.address).await?;
        stream.write_all(&request).await?;
        stream.shutdown().await
    }
}

/// Connection to a server.
pub(crate) struct Client {
    url: ServerUrl,
    stream: Box<dyn Transport>,
    received: BytesMut,
    /// Number of bytes that the server may still send; `None` if there is no limit.
    remaining_bytes: Option<usize>,
    status: Status,
    key: CancelKey,
}

impl Client {
    /// Connects and logs in.
    pub(crate) async fn connect(
        url: &ServerUrl,
        password: &Credentials<'_>,
    ) -> Result<Self, CliError> {
        Self::connect_with(url, password, &[]).await
    }

    /// Like [`Self::connect`], with settings for the session.
    pub(crate) async fn connect_with(
        url: &ServerUrl,
        password: &Credentials<'_>,
        settings: &[(&str, &str)],
    ) -> Result<Self, CliError> {
        let failed = |source| CliError::Connect {
            url: url.clone(),
            source,
        };
        let stream = pyralog_client::connect(&url.to_config()).await;
        let (stream, address) = stream.map_err(failed)?;
        let mut client = Self {
            url: url.clone(),
            key: CancelKey {
                address: address.expect("a URL has a TCP address"),
                process_id: 0,
                secret: 0,
            },
            stream,
            received: BytesMut::new(),
            remaining_bytes: None,
            status: Status::Idle,
        };
        let parameters = [
            ("user", url.user.as_str()),
            ("database", url.database.as_str()),
            ("application_name", "pyralog"),
            ("client_encoding", "UTF8"),
        ];
        client
            .send(|out| {
                frontend::startup_message(
                    parameters.into_iter().chain(settings.iter().copied()),
                    out,
                )
            })
            .await?;
        client.log_in(password).await?;
        Ok(client)
    }

    fn lost(&self, source: io::Error) -> CliError {
        CliError::ConnectionLost {
            url: self.url.clone(),
            source,
        }
    }

    async fn send(
        &mut self,
        encode: impl FnOnce(&mut BytesMut) -> io::Result<()>,
    ) -> Result<(), CliError> {
        let mut message = BytesMut::new();
        let sent = match encode(&mut message) {
            Ok(()) => self.stream.write_all(&message).await,
            Err(error) => Err(error),
        };
        sent.map_err(|error| self.lost(error))
    }

    async fn receive(&mut self) -> Result<Message, CliError> {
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

    async fn log_in(&mut self, password: &Credentials<'_>) -> Result<(), CliError> {
        let mut scram = None;
        loop {
            match self.receive().await? {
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
                    let read = ServerMessage::read(body.fields());
                    let message = sanitize(&read.map_err(|error| self.lost(error))?.message);
                    let url = self.url.clone();
                    return Err(CliError::LoginRefused { url, message });
                }
                Message::ReadyForQuery(_) => return Ok(()),
                Message::AuthenticationOk
                | Message::ParameterStatus(_)
                | Message::NoticeResponse(_) => {}
                _ => return Err(self.unexpected()),
            }
        }
    }

    fn unexpected(&self) -> CliError {
        let message = "the server sent an unexpected message";
        self.lost(io::Error::new(io::ErrorKind::InvalidData, message))
    }

    pub(super) fn status(&self) -> Status {
        self.status
    }

    pub(super) fn cancel_key(&self) -> CancelKey {
        self.key.clone()
    }

    /// Runs a text of statements. Returns the error that ended it, if there was one.
    pub(super) async fn run(
        &mut self,
        sql: &str,
        results: &mut dyn Results,
        copy: &mut CopySource<'_>,
    ) -> Result<Option<ServerMessage>, CliError> {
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
    pub(crate) async fn query(&mut self, sql: &str) -> Result<Vec<Row>, CliError> {
        let mut rows = Rows::default();
        self.remaining_bytes = Some(RESULT_BYTES_MAX);
        let result = self.run(sql, &mut rows, &mut || Ok(Vec::new())).await;
        self.remaining_bytes = None;
        match result? {
            None => Ok(rows.0),
            Some(error) => {
                let parts = [Some(error.message), error.detail, error.hint];
                let parts = parts.into_iter().flatten().map(|part| sanitize(&part));
                Err(CliError::Statement {
                    message: parts.collect::<Vec<_>>().join("\n"),
                    code: error.code,
                })
            }
        }
    }

    async fn send_copy(&mut self, copy: &mut CopySource<'_>) -> Result<(), CliError> {
        loop {
            let data = copy()?;
            if data.is_empty() {
                return self
                    .send(|out| {
                        frontend::copy_done(out);
                        Ok(())
                    })
                    .await;
            }
            self.send(|out| {
                frontend::CopyData::new(data.as_slice())?.write(out);
                Ok(())
            })
            .await?;
        }
    }

    /// Ends the session.
    pub(crate) async fn close(mut self) {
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
