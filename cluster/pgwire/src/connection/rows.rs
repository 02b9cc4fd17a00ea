//! Result rows: their description, and their values as they come from a cursor.
//!
//! Rows are sent in batches while the statement runs, so a result needs no more memory than a
//! batch, and the interrupt of the session also stops what is only sending.

use bytes::{BufMut as _, BytesMut};
use pgwire::messages::PgWireBackendMessage;
use pgwire::messages::data::{FieldDescription, RowDescription};
use pyralog_types::{Datum, TimeZone};
use tokio::time::Instant;

use super::{Connection, supervise};
use crate::error::SqlError;
use crate::interrupt::Cause;
use crate::session::{Batch, Column, CommandTag, Session};
use crate::stream::Failure;
use crate::value::{Format, TooLong, write_binary, write_text};

/// Rows that a session is asked for at a time. Too low: many calls. Too high: memory, and late
/// cancellation.
pub(crate) const BATCH_ROWS_MAX: usize = 1_000;

/// Columns of a result with their formats.
#[derive(Debug)]
pub(super) struct ResultColumns<'columns> {
    columns: &'columns [Column],
    formats: Vec<Format>,
    time_zone: TimeZone,
    count: i16,
}

/// Result of [`Connection::send_rows`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Fetched {
    row_count: u64,
    /// Whether the cursor has no more rows.
    pub(super) is_complete: bool,
}

impl Fetched {
    /// Returns the tag with the number of sent rows, if the command has a number.
    pub(super) fn tag(self, tag: CommandTag) -> CommandTag {
        CommandTag {
            command: tag.command,
            row_count: tag.row_count.map(|_| self.row_count),
        }
    }
}

impl<'columns> ResultColumns<'columns> {
    /// `codes` are the formats that the client asks for: none for text, one for all columns, or
    /// one for each. Texts have times in `time_zone`.
    pub(super) fn new(
        columns: &'columns [Column],
        codes: &[i16],
        time_zone: TimeZone,
    ) -> Result<Self, SqlError> {
        let count = i16::try_from(columns.len())
            .map_err(|_| SqlError::new("54011", "the result has too many columns"))?;
        Ok(Self {
            columns,
            formats: parse_formats(codes, columns.len(), "result columns")?,
            time_zone,
            count,
        })
    }

    /// Returns the message that describes the columns.
    pub(super) fn description(&self) -> PgWireBackendMessage {
        let columns = self.columns.iter().zip(&self.formats);
        let fields = columns.map(|(column, format)| {
            let type_info = &column.type_info;
            let source = column.source.map(|source| (source.table.0, source.number));
            let (table, number) = source.unwrap_or_default();
            FieldDescription::new(
                column.name.clone(),
                table.cast_signed(),
                number,
                type_info.oid.0,
                type_info.size(),
                type_info.modifier(),
                format.code(),
            )
        });
        PgWireBackendMessage::RowDescription(RowDescription::new(fields.collect()))
    }

    /// Writes a row: the number of values, and each value after its length, −1 for NULL.
    pub(super) fn write_row(
        &self,
        row: &[Datum],
        out: &mut BytesMut,
        row_bytes_max: usize,
    ) -> Result<(), SqlError> {
        let length_max = out.len() + row_bytes_max;
        out.put_i16(self.count);
        for ((datum, column), format) in row.iter().zip(self.columns).zip(&self.formats) {
            let written = match (datum, format) {
                (Datum::Null, _) => {
                    out.put_i32(-1);
                    Ok(())
                }
                (_, Format::Text) => write_framed(out, |out| {
                    write_text(datum, &column.type_info, &self.time_zone, out, length_max)
                }),
                (_, Format::Binary) => write_framed(out, |out| {
                    write_binary(datum, &column.type_info, out, length_max)
                }),
            };
            written.map_err(|TooLong| too_long(row_bytes_max))?;
        }
        Ok(())
    }
}

pub(super) fn too_long(row_bytes_max: usize) -> SqlError {
    SqlError::new("54000", format!("row is longer than {row_bytes_max} bytes"))
}

/// Returns the format of each of `count` values.
pub(super) fn parse_formats(
    codes: &[i16],
    count: usize,
    what: &str,
) -> Result<Vec<Format>, SqlError> {
    let parse = |code: &i16| {
        Format::from_code(*code)
            .ok_or_else(|| SqlError::new("22023", format!("unsupported format code: {code}")))
    };
    match codes {
        [] => Ok(vec![Format::Text; count]),
        [code] => Ok(vec![parse(code)?; count]),
        codes if codes.len() == count => codes.iter().map(parse).collect(),
        codes => {
            let message = format!("message has {} formats for {count} {what}", codes.len());
            Err(SqlError::new("08P01", message))
        }
    }
}

/// Writes bytes after their length.
fn write_framed(
    out: &mut BytesMut,
    write: impl FnOnce(&mut BytesMut) -> Result<(), TooLong>,
) -> Result<(), TooLong> {
    let start = out.len();
    out.put_i32(0);
    write(out)?;
    let length = i32::try_from(out.len() - start - 4).map_err(|_| TooLong)?;
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

/// Writes a message whose body `write` adds. After an error, the buffer is as before.
pub(super) fn write_message(
    out: &mut BytesMut,
    message_type: u8,
    write: impl FnOnce(&mut BytesMut) -> Result<(), SqlError>,
) -> Result<(), SqlError> {
    let start = out.len();
    out.put_u8(message_type);
    out.put_i32(0);
    let written = write(out).and_then(|()| {
        // The length counts itself, but not the type.
        i32::try_from(out.len() - start - 1).map_err(|_| too_long(i32::MAX as usize))
    });
    match written {
        Ok(length) => {
            out[start + 1..start + 5].copy_from_slice(&length.to_be_bytes());
            Ok(())
        }
        Err(error) => {
            out.truncate(start);
            Err(error)
        }
    }
}

impl<S: Session> Connection<'_, S> {
    /// Sends rows of a cursor until it ends, or until `row_count_max` were sent.
    pub(super) async fn send_rows(
        &mut self,
        cursor: &mut S::Cursor,
        columns: &ResultColumns<'_>,
        row_count_max: Option<usize>,
        deadline: Option<Instant>,
    ) -> Result<Fetched, Failure> {
        let mut left = row_count_max.unwrap_or(usize::MAX);
        let mut row_count = 0;
        while left > 0 {
            let column_count = columns.columns.len();
            let batch = self.fetch(cursor, column_count, left, deadline).await?;
            for row in &batch.rows {
                let bytes_max = self.limits.row_bytes_max;
                self.stream.put_row(row, bytes_max, |out| {
                    write_message(out, b'D', |out| columns.write_row(row, out, bytes_max))
                })?;
                self.stream.flush_if_large().await?;
                row_count += 1;
            }
            left -= batch.rows.len();
            // As in PostgreSQL, the last row of a limited request does not end the cursor.
            if batch.is_last && left > 0 {
                return Ok(Fetched {
                    row_count,
                    is_complete: true,
                });
            }
        }
        Ok(Fetched {
            row_count,
            is_complete: false,
        })
    }

    /// Fetches the next rows and checks their number and width.
    pub(super) async fn fetch(
        &mut self,
        cursor: &mut S::Cursor,
        column_count: usize,
        row_count_max: usize,
        deadline: Option<Instant>,
    ) -> Result<Batch, Failure> {
        // Also stops clients that read slowly, whose session may never wait.
        if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            self.interrupt.raise(Cause::StatementTimeout);
        }
        self.interrupt.check()?;
        let row_count_max = row_count_max.min(BATCH_ROWS_MAX);
        let fetch = self.session.fetch(cursor, row_count_max);
        let batch = supervise(&self.interrupt, deadline, fetch).await?;
        self.put_events()?;
        let has_other_width = |row: &Vec<Datum>| row.len() != column_count;
        if batch.rows.len() > row_count_max || batch.rows.iter().any(has_other_width) {
            let message = "the session returned other rows than requested";
            return Err(SqlError::new("XX000", message).into());
        }
        Ok(batch)
    }
}
