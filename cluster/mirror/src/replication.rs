//! Connection in the replication mode of PostgreSQL, which the driver does not support.
//!
//! The source sends a change only when the socket has room, so a slow target holds back the
//! source's process for the mirror, and neither side collects changes in memory. A task of its
//! own reports the confirmed position each second, also while the target is busy: the source
//! would close a silent connection after `wal_sender_timeout`.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, BytesMut};
use postgres_protocol::message::frontend;
use pyralog_client::{Client, ClientError, Endpoint, Transport};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_postgres::types::PgLsn;

use crate::MirrorError;
use crate::error::Server;
use crate::pgoutput::{Message, Reader};

/// Longest message. Too low: large rows stop the mirror. Too high: the target refuses the row
/// anyway, at 64 MiB.
const MESSAGE_BYTES_MAX: usize = 128 << 20;
/// Interval of reports to the source. Too low: traffic without changes. Too high: the source keeps
/// its log longer than needed, and stops later.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Length of a message without its kind.
const LENGTH_BYTES: usize = 4;

/// Connection in replication mode that has not started to stream.
pub(crate) struct ReplicationConnection(Client);

/// New replication slot.
pub(crate) struct NewSlot {
    /// The slot streams the transactions that commit after this position.
    pub(crate) position: PgLsn,
    /// Name of a snapshot with exactly the transactions before. It lasts as long as the connection.
    pub(crate) snapshot: String,
}

/// Stream of changes.
pub(crate) struct ReplicationStream {
    reader: MessageReader,
    confirmed: Arc<watch::Sender<PgLsn>>,
}

/// Message of a [`ReplicationStream`].
pub(crate) enum Event {
    Change(Message),
    /// The source has sent all changes before `position`.
    KeepAlive {
        position: PgLsn,
        /// Whether the source waits for a confirmation, as it does before it stops.
        is_reply_requested: bool,
    },
}

impl ReplicationConnection {
    /// Connects and authenticates.
    pub(crate) async fn open(source: &Endpoint) -> Result<Self, MirrorError> {
        let client = Client::connect(source, &[("replication", "database")]).await;
        Ok(Self(client.map_err(|error| failure("the login", error))?))
    }

    /// Creates a slot. Waits until all transactions that write now have ended.
    pub(crate) async fn create_slot(&mut self, slot: &str) -> Result<NewSlot, MirrorError> {
        let statement = format!("CREATE_REPLICATION_SLOT {slot} LOGICAL pgoutput EXPORT_SNAPSHOT");
        let rows = self
            .0
            .query(&statement)
            .await
            .map_err(|error| failure("CREATE_REPLICATION_SLOT", error))?;
        let Some([_name, Some(position), Some(snapshot), ..]) = rows.first().map(Vec::as_slice)
        else {
            return Err(MirrorError::Protocol("no answer to a new slot"));
        };
        Ok(NewSlot {
            position: position
                .parse()
                .map_err(|_| MirrorError::Protocol("an invalid LSN"))?,
            snapshot: snapshot.clone(),
        })
    }

    /// Streams the transactions that commit after `position`.
    pub(crate) async fn start(
        self,
        slot: &str,
        position: PgLsn,
    ) -> Result<ReplicationStream, MirrorError> {
        let statement = format!(
            "START_REPLICATION SLOT {slot} LOGICAL {position} \
             (proto_version '1', publication_names '{slot}')"
        );
        let (stream, mut buffer) = self.0.into_stream();
        buffer.reserve(64 << 10);
        let (reader, mut writer) = tokio::io::split(stream);
        let mut reader = MessageReader { reader, buffer };
        let mut query = BytesMut::new();
        frontend::query(&statement, &mut query).map_err(broken)?;
        writer.write_all(&query).await.map_err(broken)?;
        while reader.next("START_REPLICATION").await?.0 != b'W' {}
        let confirmed = Arc::new(watch::Sender::new(position));
        tokio::spawn(report(writer, confirmed.subscribe()));
        Ok(ReplicationStream { reader, confirmed })
    }
}

impl ReplicationStream {
    /// Returns the next message. Loses nothing if the future is dropped.
    pub(crate) async fn next(&mut self) -> Result<Event, MirrorError> {
        loop {
            let (kind, mut body) = self.reader.next("the replication").await?;
            match kind {
                b'd' => {}
                b'c' => {
                    let cause = "the source ended the replication".to_owned();
                    return Err(connection_error(cause));
                }
                _ => continue,
            }
            match body.u8()? {
                b'w' => {
                    // Start and end in the log, and time of the source.
                    let (_start, _end, _sent_at) = (body.u64()?, body.u64()?, body.u64()?);
                    return Message::decode(body.0).map(Event::Change);
                }
                b'k' => {
                    let position = PgLsn::from(body.u64()?);
                    let _sent_at = body.u64()?;
                    return Ok(Event::KeepAlive {
                        position,
                        is_reply_requested: body.u8()? != 0,
                    });
                }
                _ => {}
            }
        }
    }

    /// Returns the sender of confirmed positions: the target has committed all changes before them.
    pub(crate) fn confirmed(&self) -> Arc<watch::Sender<PgLsn>> {
        Arc::clone(&self.confirmed)
    }
}

/// Reports the confirmed position to the source until the stream ends.
async fn report(mut writer: WriteHalf<Box<dyn Transport>>, mut confirmed: watch::Receiver<PgLsn>) {
    loop {
        let position = u64::from(*confirmed.borrow_and_update());
        let mut status = BytesMut::new();
        status.put_u8(b'r');
        // Written, flushed and applied.
        for _ in 0..3 {
            status.put_u64(position);
        }
        // Time of the client, which the source only shows, and no request for an answer.
        status.put_u64(0);
        status.put_u8(0);
        let mut message = BytesMut::new();
        let Ok(data) = frontend::CopyData::new(status) else {
            return;
        };
        data.write(&mut message);
        // The reader of the stream returns the error of a broken connection.
        if writer.write_all(&message).await.is_err() {
            return;
        }
        let is_dropped = async { while confirmed.changed().await.is_ok() {} };
        if timeout(REPORT_INTERVAL, is_dropped).await.is_ok() {
            return;
        }
    }
}

/// Reader of whole messages.
struct MessageReader {
    reader: ReadHalf<Box<dyn Transport>>,
    buffer: BytesMut,
}

impl MessageReader {
    /// Returns the kind and the body of the next message. An error of the source is an error of
    /// `statement`.
    async fn next(&mut self, statement: &str) -> Result<(u8, Reader), MirrorError> {
        loop {
            if let Some((kind, body)) = self.split_message()? {
                if kind == b'E' {
                    return Err(refusal(statement, body)?);
                }
                return Ok((kind, body));
            }
            if self
                .reader
                .read_buf(&mut self.buffer)
                .await
                .map_err(broken)?
                == 0
            {
                let cause = "the source closed the connection".to_owned();
                return Err(connection_error(cause));
            }
        }
    }

    fn split_message(&mut self) -> Result<Option<(u8, Reader)>, MirrorError> {
        let Some((&kind, rest)) = self.buffer.split_first() else {
            return Ok(None);
        };
        let Some(length) = rest.first_chunk::<LENGTH_BYTES>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*length) as usize;
        if !(LENGTH_BYTES..=MESSAGE_BYTES_MAX).contains(&length) {
            return Err(MirrorError::Protocol("a message of more than 128 MiB"));
        }
        if self.buffer.len() < 1 + length {
            self.buffer.reserve(1 + length - self.buffer.len());
            return Ok(None);
        }
        let mut message = self.buffer.split_to(1 + length).freeze();
        message.advance(1 + LENGTH_BYTES);
        Ok(Some((kind, Reader(message))))
    }
}

/// Decodes an error of the source.
fn refusal(statement: &str, mut body: Reader) -> Result<MirrorError, MirrorError> {
    let (mut message, mut sqlstate) = (String::new(), String::new());
    loop {
        match body.u8()? {
            0 => break,
            b'M' => message = body.string()?,
            b'C' => sqlstate = body.string()?,
            b'D' | b'H' => message = format!("{message}; {}", body.string()?),
            _ => drop(body.string()?),
        }
    }
    Ok(MirrorError::Refused {
        server: Server::Source,
        statement: statement.to_owned(),
        message,
        sqlstate,
    })
}

/// Converts an error of the client.
fn failure(statement: &str, error: ClientError) -> MirrorError {
    match error {
        ClientError::LoginRefused { message, code, .. }
        | ClientError::Statement { message, code } => MirrorError::Refused {
            server: Server::Source,
            statement: statement.to_owned(),
            message: message.replace('\n', "; "),
            sqlstate: code,
        },
        error => connection_error(error.to_string()),
    }
}

#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
fn broken(error: std::io::Error) -> MirrorError {
    connection_error(error.to_string())
}

fn connection_error(cause: String) -> MirrorError {
    MirrorError::Connection {
        server: Server::Source,
        cause,
    }
}
