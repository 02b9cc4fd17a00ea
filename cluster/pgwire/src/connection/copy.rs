//! `COPY … FROM STDIN` and `COPY … TO STDOUT`.
//!
//! The pieces that a client sends end anywhere, not at rows. Sync and Flush mean nothing while
//! it sends: some drivers send Sync right after Execute.

use pgwire::messages::copy::{CopyDone, CopyInResponse, CopyOutResponse};
use pgwire::messages::{PgWireBackendMessage, PgWireFrontendMessage};
use pyralog_types::size::parsed_bytes;
use pyralog_types::{ColumnType, Datum};
use tokio::time::Instant;

use super::rows::{BATCH_ROWS_MAX, ResultColumns, write_message};
use super::{Connection, reach, supervise, unexpected_end};
use crate::copy::{CopyFormat, CopyReader, CopyWriter};
use crate::error::SqlError;
use crate::interrupt::Cause;
use crate::memory::{DECODING_COPIES, Reservation, convert, is_container, padded_bytes};
use crate::session::{Column, CommandTag, Session};
use crate::stream::{Failure, Received};

/// Length of buffered `CopyData` from which on its rows are inserted. Too low: loads take longer if each
/// row has a message of its own. Too high: each client takes more memory.
const COPY_BATCH_BYTES: usize = 128 * 1024;
/// Size of the padding and the slots of the values in a batch. Too low and too high: as above.
const DECODED_BATCH_BYTES: usize = 1 << 20;

impl<S: Session> Connection<'_, S> {
    pub(super) async fn copy_in(
        &mut self,
        table: String,
        columns: Vec<Column>,
        format: CopyFormat,
        deadline: Option<Instant>,
    ) -> Result<CommandTag, Failure> {
        let (code, count, codes) = format_codes(&format, columns.len())?;
        self.put_events()?;
        self.stream
            .put(&PgWireBackendMessage::CopyInResponse(CopyInResponse::new(
                code, count, codes,
            )))?;
        self.stream.flush().await?;
        let has_containers = columns.iter().any(|column| is_container(&column.type_info));
        // Sizes that the length of the input does not bound.
        let (mut row_bytes, mut element_bytes) = (size_of::<Vec<Datum>>(), 0);
        for column in &columns {
            row_bytes += size_of::<Datum>() + padded_bytes(&column.type_info.column_type);
            if let ColumnType::Array(element) = &column.type_info.column_type {
                element_bytes = padded_bytes(element).max(element_bytes);
            }
        }
        let row_count_max = (DECODED_BATCH_BYTES / row_bytes).clamp(1, BATCH_ROWS_MAX);
        let mut reader = CopyReader::new(
            table,
            columns,
            format,
            self.session.time_zone(),
            self.limits.row_bytes_max,
        );
        let batch_bytes = COPY_BATCH_BYTES.min(self.limits.row_bytes_max);
        // Size of the values in the pieces that the reader holds.
        let mut unread_bytes = 0;
        let mut memory = Reservation::new(self.session.memory_pool().as_ref());
        loop {
            let received = tokio::select! {
                biased;
                error = self.interrupt.requested() => return Err(error.into()),
                () = reach(deadline) => {
                    self.interrupt.raise(Cause::StatementTimeout);
                    continue;
                }
                received = self.stream.receive() => received?,
            };
            let message = match received {
                Received::Message(message) => message,
                Received::Invalid { error, .. } => return Err(error.into()),
                Received::Closed => return Err(unexpected_end()),
            };
            let mut piece_bytes = 0;
            let is_last = match message {
                PgWireFrontendMessage::CopyData(copied) => {
                    piece_bytes = if has_containers {
                        parsed_bytes(&copied.data) + element_bytes * copied.data.len().div_ceil(2)
                    } else {
                        copied.data.len()
                    };
                    unread_bytes += piece_bytes;
                    memory.resize(DECODING_COPIES * (unread_bytes + row_count_max * row_bytes))?;
                    reader.push(&copied.data);
                    false
                }
                PgWireFrontendMessage::CopyDone(_) => true,
                PgWireFrontendMessage::Flush(_) | PgWireFrontendMessage::Sync(_) => continue,
                PgWireFrontendMessage::CopyFail(failed) => {
                    let message = format!("COPY from stdin failed: {}", failed.message);
                    return Err(SqlError::new("57014", message).into());
                }
                PgWireFrontendMessage::Terminate(_) => return Err(unexpected_end()),
                _ => {
                    let message = "unexpected message during COPY from stdin";
                    return Err(SqlError::new("08P01", message).into());
                }
            };
            if !is_last && reader.unread_bytes() < batch_bytes {
                continue;
            }
            loop {
                let rows = convert(reader.unread_bytes(), || {
                    reader.read_rows(row_count_max, is_last)
                })?;
                if rows.is_empty() {
                    break;
                }
                // At most a part of the last piece remains after these rows.
                unread_bytes = piece_bytes;
                self.interrupt.check()?;
                let write = self.session.write_copy(rows);
                supervise(&self.interrupt, deadline, write).await?;
                self.put_events()?;
            }
            if is_last {
                let finish = self.session.finish_copy();
                return Ok(supervise(&self.interrupt, deadline, finish).await?);
            }
        }
    }

    pub(super) async fn copy_out(
        &mut self,
        mut cursor: S::Cursor,
        columns: &[Column],
        format: &CopyFormat,
        deadline: Option<Instant>,
    ) -> Result<CommandTag, Failure> {
        let (code, count, codes) = format_codes(format, columns.len())?;
        self.put_events()?;
        self.stream.put(&PgWireBackendMessage::CopyOutResponse(
            CopyOutResponse::new(code, count, codes),
        ))?;
        let time_zone = self.session.time_zone();
        let binary = ResultColumns::new(columns, &[1], time_zone.clone())?;
        let mut writer = CopyWriter::new(columns, format, time_zone, self.limits.row_bytes_max);
        if let Some(header) = writer.header() {
            write_message(self.stream.buffer(), b'd', |out| {
                out.extend_from_slice(&header);
                Ok(())
            })?;
        }
        let mut row_count = 0;
        loop {
            let batch = self
                .fetch(&mut cursor, columns.len(), BATCH_ROWS_MAX, deadline)
                .await?;
            for row in &batch.rows {
                let bytes_max = self.limits.row_bytes_max;
                self.stream.put_row(row, bytes_max, |out| {
                    write_message(out, b'd', |out| match format {
                        CopyFormat::Binary => binary.write_row(row, out, bytes_max),
                        _ => writer.write_row(row, out),
                    })
                })?;
                self.stream.flush_if_large().await?;
                row_count += 1;
            }
            if batch.is_last {
                break;
            }
        }
        if *format == CopyFormat::Binary {
            write_message(self.stream.buffer(), b'd', |out| {
                out.extend_from_slice(&(-1_i16).to_be_bytes());
                Ok(())
            })?;
        }
        self.stream
            .put(&PgWireBackendMessage::CopyDone(CopyDone::new()))?;
        Ok(CommandTag::with_rows("COPY", row_count))
    }
}

/// Returns the format of the whole, the number of columns, and the format of each.
fn format_codes(format: &CopyFormat, count: usize) -> Result<(i8, i16, Vec<i16>), SqlError> {
    let code = i8::from(*format == CopyFormat::Binary);
    let short =
        i16::try_from(count).map_err(|_| SqlError::new("54011", "COPY has too many columns"))?;
    Ok((code, short, vec![code.into(); count]))
}
