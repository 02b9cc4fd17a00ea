//! Messages from and to one client.
//!
//! Memory is bounded: the buffer of received bytes grows with what arrives, never with the
//! length that a client announces, and a message beyond its limit is discarded as it arrives.
//! Sent messages wait in a buffer, which is written out when it is large, at Sync and at Flush;
//! a client that does not read stops its session, not the server.

use std::fmt;
use std::io;
use std::time::Duration;

use bytes::BytesMut;
use pgwire::error::PgWireError;
use pgwire::messages::{
    DecodeContext, PgWireBackendMessage, PgWireFrontendMessage, ProtocolVersion,
};
use pgwire::tokio::server::MaybeTls;
use pyralog_types::size::{row_bytes, text_bytes};
use pyralog_types::{Datum, MemoryPool};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::error::SqlError;
use crate::memory::{LARGE_BYTES_MIN, Reservation, convert};
use crate::value::to_str;

/// Length of the header: type and length.
const HEADER_BYTES: usize = 5;
/// Maximum length of messages without queries or values, as in pgwire and PostgreSQL. Too low:
/// long names fail. Too high: clients allocate memory before they authenticate.
pub(crate) const SMALL_MESSAGE_BYTES_MAX: usize = 10_000;
/// Space for received bytes.
const READ_BYTES: usize = 16 * 1024;
/// Length of the buffer of sent messages from which on it is written out.
const WRITE_BYTES: usize = 32 * 1024;
/// Capacity of an empty buffer that is kept for the next message.
const KEPT_BYTES_MAX: usize = 128 * 1024;
/// Copies of a message that exist while its buffer doubles.
const BUFFER_COPIES: usize = 3;

/// Failure of a command.
#[derive(Debug)]
pub(crate) enum Failure {
    /// Error that the client is told.
    Sql(SqlError),
    /// The connection is broken.
    Connection(io::Error),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sql(error) => error.fmt(f),
            Self::Connection(error) => error.fmt(f),
        }
    }
}

impl From<SqlError> for Failure {
    fn from(error: SqlError) -> Self {
        Self::Sql(error)
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Connection(error)
    }
}

/// Next message of a client.
#[derive(Debug)]
pub(crate) enum Received {
    Message(PgWireFrontendMessage),
    /// Message of a known type that is malformed or too long.
    Invalid {
        message_type: u8,
        error: SqlError,
    },
    /// The client closed the connection.
    Closed,
}

/// Connection to a client.
pub(crate) struct MessageStream {
    transport: MaybeTls,
    received: BytesMut,
    unsent: BytesMut,
    /// Memory of a large message, until the next one is decoded.
    received_memory: Reservation,
    /// Memory of a large row, until it is sent.
    unsent_memory: Reservation,
    /// Refused message, with the number of its bytes that are still to be discarded.
    discarded: Option<(Received, usize)>,
    context: DecodeContext,
    is_authenticated: bool,
    message_bytes_max: usize,
    write_timeout: Duration,
}

impl MessageStream {
    /// Creates a stream that accepts only messages of the authentication at first.
    pub(crate) fn new(
        transport: MaybeTls,
        message_bytes_max: usize,
        write_timeout: Duration,
    ) -> Self {
        let mut context = DecodeContext::new(ProtocolVersion::PROTOCOL3_0);
        context.awaiting_frontend_ssl = false;
        context.awaiting_frontend_startup = false;
        Self {
            transport,
            received: BytesMut::new(),
            unsent: BytesMut::new(),
            received_memory: Reservation::default(),
            unsent_memory: Reservation::default(),
            discarded: None,
            context,
            is_authenticated: false,
            message_bytes_max,
            write_timeout,
        }
    }

    /// Reports whether the next message has begun to arrive, and is Sync.
    pub(crate) fn is_sync_next(&self) -> bool {
        self.received.first() == Some(&b'S')
    }

    /// Accepts commands from now on.
    pub(crate) fn set_authenticated(&mut self) {
        self.is_authenticated = true;
    }

    /// Takes the memory of large messages from a pool from now on.
    pub(crate) fn set_memory_pool(&mut self, pool: Option<&MemoryPool>) {
        self.received_memory = Reservation::new(pool);
        self.unsent_memory = Reservation::new(pool);
    }

    /// Returns the maximum length of a type of message; `None` for unknown types.
    fn length_max(&self, message_type: u8) -> Option<usize> {
        match (self.is_authenticated, message_type) {
            (true, b'Q' | b'P' | b'B' | b'd') => Some(self.message_bytes_max),
            (true, b'C' | b'D' | b'E' | b'H' | b'S' | b'X' | b'c' | b'f') | (false, b'p') => {
                Some(SMALL_MESSAGE_BYTES_MAX)
            }
            _ => None,
        }
    }

    /// Receives the next message. A dropped future loses nothing.
    pub(crate) async fn receive(&mut self) -> Result<Received, Failure> {
        loop {
            if let Some(received) = self.decode()? {
                return Ok(received);
            }
            self.received.reserve(READ_BYTES);
            if self.transport.read_buf(&mut self.received).await? == 0 {
                return Ok(Received::Closed);
            }
        }
    }

    /// Returns the next message of the buffer, if it is complete.
    pub(crate) fn decode(&mut self) -> Result<Option<Received>, SqlError> {
        if let Some((_, left)) = &mut self.discarded {
            let count = self.received.len().min(*left);
            // A copy frees the memory of the discarded part.
            self.received = BytesMut::from(&self.received[count..]);
            self.received_memory.release();
            *left -= count;
            let complete = self.discarded.take_if(|(_, left)| *left == 0);
            return Ok(complete.map(|(refused, _)| refused));
        }
        if self.received.len() < LARGE_BYTES_MIN {
            self.received_memory.release();
        }
        let Some((header, _)) = self.received.split_first_chunk::<HEADER_BYTES>() else {
            return Ok(None);
        };
        let [message_type, length @ ..] = *header;
        let length_max = self.length_max(message_type).ok_or_else(|| {
            let message = format!("invalid frontend message type {message_type}");
            SqlError::fatal("08P01", message)
        })?;
        let length = usize::try_from(i32::from_be_bytes(length))
            .ok()
            .filter(|length| *length >= 4)
            .ok_or_else(|| SqlError::fatal("08P01", "invalid message length"))?;
        let admitted = if length > length_max {
            Err(SqlError::new(
                "54000",
                format!("message is longer than {length_max} bytes"),
            ))
        } else if self.received.len().min(length) >= LARGE_BYTES_MIN {
            // With the announced length, a message that cannot fit is refused before its buffer has grown.
            self.received_memory.resize(BUFFER_COPIES * length)
        } else {
            Ok(())
        };
        if let Err(error) = admitted {
            self.discarded = Some((
                Received::Invalid {
                    message_type,
                    error,
                },
                length + 1,
            ));
            return self.decode();
        }
        if self.received.len() <= length {
            return Ok(None);
        }
        let mut message = self.received.split_to(length + 1);
        if length > KEPT_BYTES_MAX {
            // Otherwise, the rest of the buffer keeps the memory of the message.
            self.received = BytesMut::from(&self.received[..]);
        }
        let decoded = check_strings(message_type, &message[HEADER_BYTES..]).and_then(|()| {
            PgWireFrontendMessage::decode(&mut message, &self.context)
                .map_err(|error| malformed(&error))
        });
        Ok(Some(match decoded {
            Ok(Some(message)) => Received::Message(message),
            Ok(None) => Received::Invalid {
                message_type,
                error: SqlError::new("08P01", "invalid message format"),
            },
            Err(error) => Received::Invalid {
                message_type,
                error,
            },
        }))
    }

    /// Adds a message to the buffer.
    pub(crate) fn put(&mut self, message: &PgWireBackendMessage) -> Result<(), Failure> {
        message
            .encode(&mut self.unsent)
            .map_err(|error| Failure::Connection(io::Error::other(error)))
    }

    /// Returns the buffer of sent messages, for messages with rows.
    pub(crate) fn buffer(&mut self) -> &mut BytesMut {
        &mut self.unsent
    }

    /// Adds the message of a row, which `write` encodes.
    pub(crate) fn put_row(
        &mut self,
        row: &[Datum],
        row_bytes_max: usize,
        write: impl FnOnce(&mut BytesMut) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        let bytes = row_bytes(row);
        convert(bytes, || {
            if bytes >= LARGE_BYTES_MIN {
                let mut length = 0;
                for datum in row {
                    if length < row_bytes_max {
                        length = text_bytes(datum).saturating_add(length).min(row_bytes_max);
                    }
                }
                self.unsent_memory.resize(BUFFER_COPIES * length)?;
            }
            write(&mut self.unsent)
        })
    }

    /// Writes the buffer out if it is large.
    pub(crate) async fn flush_if_large(&mut self) -> Result<(), Failure> {
        if self.unsent.len() >= WRITE_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    /// Writes the buffer out.
    pub(crate) async fn flush(&mut self) -> Result<(), Failure> {
        while !self.unsent.is_empty() {
            let write = self.transport.write_buf(&mut self.unsent);
            let written = tokio::time::timeout(self.write_timeout, write)
                .await
                .map_err(io::Error::from)??;
            if written == 0 {
                return Err(io::Error::from(io::ErrorKind::WriteZero).into());
            }
        }
        if self.unsent.capacity() > KEPT_BYTES_MAX {
            self.unsent = BytesMut::new();
        }
        self.unsent_memory.release();
        tokio::time::timeout(self.write_timeout, self.transport.flush())
            .await
            .map_err(io::Error::from)??;
        Ok(())
    }

    /// Sends the end of the connection.
    pub(crate) async fn close(&mut self) {
        if self.flush().await.is_ok() {
            let shutdown = self.transport.shutdown();
            // The client may have gone already.
            let _ = tokio::time::timeout(self.write_timeout, shutdown).await;
        }
    }
}

fn malformed(error: &PgWireError) -> SqlError {
    SqlError::new("08P01", format!("invalid message format: {error}"))
}

/// Checks that the strings at the start of a message are complete and UTF-8. pgwire replaces
/// what is not.
fn check_strings(message_type: u8, body: &[u8]) -> Result<(), SqlError> {
    let (mut rest, count) = match message_type {
        b'Q' | b'E' | b'f' => (body, 1),
        b'P' | b'B' => (body, 2),
        b'C' | b'D' => (body.get(1..).unwrap_or_default(), 1),
        _ => return Ok(()),
    };
    for _ in 0..count {
        let end = rest.iter().position(|byte| *byte == 0);
        let end = end.ok_or_else(|| SqlError::new("08P01", "invalid string in message"))?;
        to_str(&rest[..end])?;
        rest = &rest[end + 1..];
    }
    Ok(())
}
