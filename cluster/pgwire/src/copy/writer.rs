//! Rows of `COPY … TO STDOUT` in the formats `text` and `csv`.

use bytes::{BufMut as _, BytesMut};
use pyralog_types::{Datum, TimeZone};

use super::{BINARY_SIGNATURE, CopyFormat, CsvFormat, TextFormat};
use crate::error::SqlError;
use crate::session::Column;
use crate::value::{TooLong, write_text};

/// Writer of copied rows.
#[derive(Debug)]
pub(crate) struct CopyWriter<'copy> {
    columns: &'copy [Column],
    format: &'copy CopyFormat,
    time_zone: TimeZone,
    row_bytes_max: usize,
    /// Text of a value before it is escaped.
    text: BytesMut,
}

impl<'copy> CopyWriter<'copy> {
    pub(crate) fn new(
        columns: &'copy [Column],
        format: &'copy CopyFormat,
        time_zone: TimeZone,
        row_bytes_max: usize,
    ) -> Self {
        Self {
            columns,
            format,
            time_zone,
            row_bytes_max,
            text: BytesMut::new(),
        }
    }

    /// Returns what comes before the rows.
    pub(crate) fn header(&self) -> Option<BytesMut> {
        let mut out = BytesMut::new();
        let has_header = match self.format {
            CopyFormat::Text(format) => format.has_header,
            CopyFormat::Csv(format) => format.has_header,
            CopyFormat::Binary => {
                out.extend_from_slice(BINARY_SIGNATURE);
                // No flags and no extension.
                out.put_u64(0);
                return Some(out);
            }
        };
        if !has_header {
            return None;
        }
        for (index, column) in self.columns.iter().enumerate() {
            self.write_field(index, Some(column.name.as_bytes()), &mut out);
        }
        out.put_u8(b'\n');
        Some(out)
    }

    /// Writes a row as a line.
    pub(crate) fn write_row(&mut self, row: &[Datum], out: &mut BytesMut) -> Result<(), SqlError> {
        let length_max = out.len() + self.row_bytes_max;
        for (index, (datum, column)) in row.iter().zip(self.columns).enumerate() {
            self.text.clear();
            let (type_info, zone) = (&column.type_info, &self.time_zone);
            write_text(datum, type_info, zone, &mut self.text, self.row_bytes_max)
                .map_err(|TooLong| self.too_long())?;
            let text = (!datum.is_null()).then_some(&self.text[..]);
            self.write_field(index, text, out);
            if out.len() > length_max {
                return Err(self.too_long());
            }
        }
        out.put_u8(b'\n');
        Ok(())
    }

    fn too_long(&self) -> SqlError {
        let message = format!("row is longer than {} bytes", self.row_bytes_max);
        SqlError::new("54000", message)
    }

    fn write_field(&self, index: usize, text: Option<&[u8]>, out: &mut BytesMut) {
        match self.format {
            CopyFormat::Csv(format) => {
                if index > 0 {
                    out.put_u8(format.delimiter);
                }
                match text {
                    Some(text) => write_csv(text, format, self.columns.len() == 1, out),
                    None => out.extend_from_slice(format.null.as_bytes()),
                }
            }
            CopyFormat::Text(format) => {
                if index > 0 {
                    out.put_u8(format.delimiter);
                }
                match text {
                    Some(text) => write_escaped(text, format, out),
                    None => out.extend_from_slice(format.null.as_bytes()),
                }
            }
            CopyFormat::Binary => unreachable!("binary rows are written as results"),
        }
    }
}

fn write_escaped(text: &[u8], format: &TextFormat, out: &mut BytesMut) {
    for byte in text {
        let letter = match byte {
            0x08 => b'b',
            0x0c => b'f',
            b'\n' => b'n',
            b'\r' => b'r',
            b'\t' => b't',
            0x0b => b'v',
            b'\\' => b'\\',
            byte if *byte == format.delimiter => *byte,
            byte => {
                out.put_u8(*byte);
                continue;
            }
        };
        out.extend_from_slice(&[b'\\', letter]);
    }
}

fn write_csv(text: &[u8], format: &CsvFormat, is_only_column: bool, out: &mut BytesMut) {
    let is_special = |byte: &u8| {
        matches!(byte, b'\n' | b'\r') || *byte == format.delimiter || *byte == format.quote
    };
    let needs_quotes = text == format.null.as_bytes()
        || text.iter().any(is_special)
        // The line would end the data.
        || (is_only_column && text == b"\\.");
    if !needs_quotes {
        out.extend_from_slice(text);
        return;
    }
    out.put_u8(format.quote);
    for byte in text {
        if *byte == format.quote || *byte == format.escape {
            out.put_u8(format.escape);
        }
        out.put_u8(*byte);
    }
    out.put_u8(format.quote);
}
