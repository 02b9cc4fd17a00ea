//! Rows of `COPY … FROM STDIN`, out of pieces that end anywhere.
//!
//! Memory is bounded by the limit of a row, and by the number of rows that the caller takes at
//! a time.

use bytes::{Buf as _, BytesMut};
use pyralog_types::{Datum, TimeZone};

use super::fields::{CsvFields, Field, TextFields};
use super::{BINARY_SIGNATURE, CopyFormat};
use crate::error::SqlError;
use crate::session::Column;
use crate::value::{Reader, decode_binary, decode_text};

/// SQLSTATE of malformed rows.
const BAD_FORMAT: &str = "22P04";
/// Line that ends the data in old versions of the protocol, and in scripts.
const END_OF_DATA: &[u8] = b"\\.";

/// Parser of copied rows.
#[derive(Debug)]
pub(crate) struct CopyReader {
    table: String,
    columns: Vec<Column>,
    format: CopyFormat,
    time_zone: TimeZone,
    row_bytes_max: usize,
    buffer: BytesMut,
    scan: Scan,
    /// Number of lines or rows before the current one.
    line_count: usize,
    /// Whether lines end with a carriage return and a line feed, as the first one does.
    has_carriage_returns: bool,
    has_header: bool,
    is_ended: bool,
}

/// How far the buffer was searched for the end of a line.
#[derive(Clone, Copy, Debug, Default)]
struct Scan {
    position: usize,
    is_quoted: bool,
    is_escaped: bool,
}

impl CopyReader {
    pub(crate) fn new(
        table: String,
        columns: Vec<Column>,
        format: CopyFormat,
        time_zone: TimeZone,
        row_bytes_max: usize,
    ) -> Self {
        let has_header = match &format {
            CopyFormat::Text(format) => format.has_header,
            CopyFormat::Csv(format) => format.has_header,
            CopyFormat::Binary => true,
        };
        Self {
            table,
            columns,
            format,
            time_zone,
            row_bytes_max,
            buffer: BytesMut::new(),
            scan: Scan::default(),
            line_count: 0,
            has_carriage_returns: false,
            has_header,
            is_ended: false,
        }
    }

    /// Adds a piece of data.
    pub(crate) fn push(&mut self, piece: &[u8]) {
        if !self.is_ended {
            self.buffer.extend_from_slice(piece);
        }
    }

    /// Returns the length of the data whose rows were not read.
    pub(crate) fn unread_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Returns the next complete rows; none if there is no complete row. After the last piece,
    /// the rest is a row too.
    pub(crate) fn read_rows(
        &mut self,
        row_count_max: usize,
        is_last_piece: bool,
    ) -> Result<Vec<Vec<Datum>>, SqlError> {
        let mut rows = Vec::new();
        while rows.len() < row_count_max && !self.is_ended {
            let row = if self.format == CopyFormat::Binary {
                self.read_binary_row(is_last_piece)
            } else {
                self.read_line_row(is_last_piece)
            };
            match row? {
                Some(row) => rows.push(row),
                None => break,
            }
        }
        if rows.is_empty() && self.buffer.len() > self.row_bytes_max {
            let message = format!("row is longer than {} bytes", self.row_bytes_max);
            return Err(self.error("54000", message));
        }
        Ok(rows)
    }

    fn error(&self, code: &'static str, message: impl Into<String>) -> SqlError {
        SqlError::new(code, message).with_context(self.context())
    }

    fn context(&self) -> String {
        format!("COPY {}, line {}", self.table, self.line_count + 1)
    }

    fn in_column(&self, error: SqlError, column: &Column) -> SqlError {
        error.with_context(format!("{}, column {}", self.context(), column.name))
    }

    fn read_line_row(&mut self, is_last_piece: bool) -> Result<Option<Vec<Datum>>, SqlError> {
        loop {
            let mut line = match self.find_line_end() {
                Some(end) => {
                    let line = self.buffer.split_to(end);
                    self.buffer.advance(1);
                    line
                }
                None if is_last_piece && !self.buffer.is_empty() => self.buffer.split(),
                None => return Ok(None),
            };
            self.scan = Scan::default();
            let has_carriage_return = line.last() == Some(&b'\r');
            if self.line_count == 0 {
                self.has_carriage_returns = has_carriage_return;
            }
            if has_carriage_return {
                if !self.has_carriage_returns {
                    return Err(self.error(BAD_FORMAT, "literal carriage return found in data"));
                }
                line.truncate(line.len() - 1);
            }
            if line[..] == *END_OF_DATA {
                self.is_ended = true;
                self.buffer.clear();
                return Ok(None);
            }
            let row = if std::mem::take(&mut self.has_header) {
                None
            } else {
                Some(self.parse_line(&line)?)
            };
            self.line_count += 1;
            if row.is_some() {
                return Ok(row);
            }
        }
    }

    /// Returns the position of the next line feed that is neither quoted nor escaped.
    fn find_line_end(&mut self) -> Option<usize> {
        let (quote, escape) = match &self.format {
            CopyFormat::Csv(format) => (Some(format.quote), format.escape),
            _ => (None, b'\\'),
        };
        let scan = &mut self.scan;
        while let Some(byte) = self.buffer.get(scan.position) {
            match quote {
                None => {
                    if *byte == b'\n' && !scan.is_escaped {
                        return Some(scan.position);
                    }
                    scan.is_escaped = *byte == escape && !scan.is_escaped;
                }
                Some(quote) => {
                    if *byte == b'\n' && !scan.is_quoted {
                        return Some(scan.position);
                    }
                    if *byte == quote && !scan.is_escaped {
                        scan.is_quoted = !scan.is_quoted;
                    }
                    // A doubled quote ends the quotes and begins them again.
                    scan.is_escaped =
                        escape != quote && *byte == escape && scan.is_quoted && !scan.is_escaped;
                }
            }
            scan.position += 1;
        }
        None
    }

    fn parse_line(&self, line: &[u8]) -> Result<Vec<Datum>, SqlError> {
        match &self.format {
            CopyFormat::Csv(format) => self.parse_fields(CsvFields::new(line, format)),
            CopyFormat::Text(format) => self.parse_fields(TextFields::new(line, format)),
            CopyFormat::Binary => unreachable!("binary rows are not lines"),
        }
    }

    fn parse_fields(
        &self,
        mut fields: impl Iterator<Item = Result<Field, SqlError>>,
    ) -> Result<Vec<Datum>, SqlError> {
        let mut row = Vec::with_capacity(self.columns.len());
        for column in &self.columns {
            let field = fields.next().unwrap_or_else(|| {
                let message = format!("missing data for column \"{}\"", column.name);
                Err(SqlError::new(BAD_FORMAT, message))
            });
            let datum = field.and_then(|field| match field {
                Some(text) => decode_text(&text, &column.type_info, &self.time_zone),
                None => Ok(Datum::Null),
            });
            row.push(datum.map_err(|error| self.in_column(error, column))?);
        }
        if fields.next().is_some() {
            return Err(self.error(BAD_FORMAT, "extra data after last expected column"));
        }
        Ok(row)
    }

    fn read_binary_row(&mut self, is_last_piece: bool) -> Result<Option<Vec<Datum>>, SqlError> {
        if self.has_header {
            match self.read_binary_header()? {
                Some(()) => self.has_header = false,
                None if is_last_piece => {
                    return Err(self.error(BAD_FORMAT, "COPY file signature not recognized"));
                }
                None => return Ok(None),
            }
        }
        let mut reader = Reader(&self.buffer);
        let Some(row) = self.parse_binary_row(&mut reader)? else {
            if is_last_piece && !self.buffer.is_empty() {
                return Err(self.error(BAD_FORMAT, "unexpected EOF in COPY data"));
            }
            return Ok(None);
        };
        let read = self.buffer.len() - reader.0.len();
        self.buffer.advance(read);
        self.line_count += 1;
        self.is_ended = row.is_none();
        Ok(row)
    }

    /// Skips the signature, the flags and the extension.
    fn read_binary_header(&mut self) -> Result<Option<()>, SqlError> {
        let known = self.buffer.len().min(BINARY_SIGNATURE.len());
        if self.buffer[..known] != BINARY_SIGNATURE[..known] {
            return Err(self.error(BAD_FORMAT, "COPY file signature not recognized"));
        }
        let rest = self.buffer.get(BINARY_SIGNATURE.len()..);
        let mut reader = Reader(rest.unwrap_or_default());
        let (Some(flags), Some(extension)) = (reader.u32(), reader.value()) else {
            return Ok(None);
        };
        if flags >> 16 != 0 || extension.is_none() {
            return Err(self.error(BAD_FORMAT, "invalid COPY file header"));
        }
        let read = self.buffer.len() - reader.0.len();
        self.buffer.advance(read);
        Ok(Some(()))
    }

    /// Returns `None` if the row is not complete, and `Some(None)` at the end of the data.
    #[expect(clippy::option_option, reason = "incomplete and ended are different")]
    fn parse_binary_row(
        &self,
        reader: &mut Reader<'_>,
    ) -> Result<Option<Option<Vec<Datum>>>, SqlError> {
        let Some(count) = reader.i16() else {
            return Ok(None);
        };
        if count == -1 {
            return Ok(Some(None));
        }
        if usize::try_from(count) != Ok(self.columns.len()) {
            let expected = self.columns.len();
            let message = format!("row field count is {count}, expected {expected}");
            return Err(self.error(BAD_FORMAT, message));
        }
        let start = *reader;
        for _ in &self.columns {
            if reader.value().is_none() {
                return Ok(None);
            }
        }
        let mut values = start;
        let decode = |column: &Column| match values.value().flatten() {
            Some(value) => decode_binary(value, &column.type_info)
                .map_err(|error| self.in_column(error, column)),
            None => Ok(Datum::Null),
        };
        let row = self.columns.iter().map(decode).collect::<Result<_, _>>()?;
        Ok(Some(Some(row)))
    }
}
