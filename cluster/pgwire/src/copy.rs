//! Formats of `COPY`.
//!
//! The protocol reads and writes the formats; sessions get and return rows of values. The
//! defaults are those of PostgreSQL 15.

mod fields;
mod reader;
mod writer;

pub(crate) use self::reader::CopyReader;
pub(crate) use self::writer::CopyWriter;

/// First bytes of the binary format.
const BINARY_SIGNATURE: &[u8; 11] = b"PGCOPY\n\xff\r\n\0";

/// Format of a `COPY`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyFormat {
    /// Tab-separated text with backslash escapes.
    Text(TextFormat),
    /// Comma-separated values.
    Csv(CsvFormat),
    /// PostgreSQL's binary format.
    Binary,
}

/// Options of the format `text`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextFormat {
    /// ASCII character between values.
    pub delimiter: u8,
    /// Text of NULL.
    pub null: String,
    /// Whether the first line contains the names of the columns.
    pub has_header: bool,
}

/// Options of the format `csv`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CsvFormat {
    /// ASCII character between values.
    pub delimiter: u8,
    /// Text of NULL, without quotes.
    pub null: String,
    /// Whether the first line contains the names of the columns.
    pub has_header: bool,
    /// ASCII character around values that contain special characters.
    pub quote: u8,
    /// ASCII character before a quote inside of quotes.
    pub escape: u8,
}

impl Default for TextFormat {
    fn default() -> Self {
        Self {
            delimiter: b'\t',
            null: "\\N".to_owned(),
            has_header: false,
        }
    }
}

impl Default for CsvFormat {
    fn default() -> Self {
        Self {
            delimiter: b',',
            null: String::new(),
            has_header: false,
            quote: b'"',
            escape: b'"',
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use pyralog_types::{ColumnType, Datum, TimeZone};

    use super::*;
    use crate::error::SqlError;
    use crate::session::Column;
    use crate::type_info::TypeInfo;

    fn columns() -> Vec<Column> {
        let types = [("a", ColumnType::Text), ("b", ColumnType::Int4)];
        types
            .map(|(name, column_type)| Column {
                name: name.to_owned(),
                type_info: TypeInfo::built_in(column_type).unwrap(),
                source: None,
            })
            .into()
    }

    /// Reads data that arrives in pieces of a length.
    fn read(format: &CopyFormat, data: &[u8], length: usize) -> Result<Vec<Vec<Datum>>, SqlError> {
        let mut reader = CopyReader::new(
            "t".to_owned(),
            columns(),
            format.clone(),
            TimeZone::UTC,
            100,
        );
        let mut rows = Vec::new();
        for piece in data.chunks(length) {
            reader.push(piece);
            rows.extend(reader.read_rows(10, false)?);
        }
        rows.extend(reader.read_rows(10, true)?);
        Ok(rows)
    }

    fn write(format: &CopyFormat, rows: &[Vec<Datum>]) -> BytesMut {
        let columns = columns();
        let mut writer = CopyWriter::new(&columns, format, TimeZone::UTC, 100);
        let mut out = writer.header().unwrap_or_default();
        for row in rows {
            writer.write_row(row, &mut out).unwrap();
        }
        out
    }

    fn rows(texts: &[Option<&str>]) -> Vec<Vec<Datum>> {
        let datum = |text: Option<&str>| match text {
            Some(text) => ColumnType::Text.parse(text).unwrap(),
            None => Datum::Null,
        };
        texts
            .iter()
            .map(|text| vec![datum(*text), Datum::Int4(1)])
            .collect()
    }

    const TEXTS: &[Option<&str>] = &[
        None,
        Some(""),
        Some("\\N"),
        Some("a\tb\nc\\\r"),
        Some("\"quoted\", \"\""),
        Some("\\."),
        Some("ä|\u{1}"),
    ];

    fn formats() -> [CopyFormat; 4] {
        [
            CopyFormat::Text(TextFormat::default()),
            CopyFormat::Text(TextFormat {
                delimiter: b'|',
                null: String::new(),
                has_header: true,
            }),
            CopyFormat::Csv(CsvFormat::default()),
            CopyFormat::Csv(CsvFormat {
                delimiter: b';',
                null: "NULL".to_owned(),
                has_header: true,
                quote: b'\'',
                escape: b'\\',
            }),
        ]
    }

    #[test]
    fn written_rows_are_read_however_they_are_cut() {
        for format in formats() {
            // An empty text is NULL in the second format, as in PostgreSQL.
            let is_ambiguous =
                matches!(&format, CopyFormat::Text(format) if format.null.is_empty());
            let texts: Vec<_> = TEXTS
                .iter()
                .copied()
                .filter(|text| !(is_ambiguous && *text == Some("")))
                .collect();
            let data = write(&format, &rows(&texts));
            for length in 1..data.len() {
                assert_eq!(read(&format, &data, length), Ok(rows(&texts)), "{format:?}");
            }
        }
    }

    /// `copy t to stdout` of PostgreSQL 15, with these options.
    #[test]
    fn lines_match_postgresql() {
        for (format, expected) in formats().iter().zip(RECORDED) {
            let data = write(format, &rows(TEXTS));
            assert_eq!(String::from_utf8_lossy(&data), *expected);
        }
    }

    #[test]
    fn escapes_are_read() {
        let [text, _, csv, _] = formats();
        let data = b"\\101\\x42\\q\\\n\t1\r\n\\N\t1\r\n\\.\r\nignored";
        assert_eq!(read(&text, data, 3), Ok(rows(&[Some("ABq\n"), None])));
        let data = b"\"a\n\"\"b\"c,1\n\"\",1";
        assert_eq!(read(&csv, data, 3), Ok(rows(&[Some("a\n\"bc"), Some("")])));
    }

    #[test]
    fn errors_name_line_and_column() {
        let [text, _, csv, _] = formats();
        let code = |format, data: &[u8]| read(format, data, 7).unwrap_err().code();
        let error = read(&text, b"x\t1\nx\ty\n", 4).unwrap_err();
        assert_eq!(error.code(), "22P02");
        assert!(format!("{error:?}").contains("COPY t, line 2, column b"));
        assert_eq!(code(&text, b"x\n"), "22P04");
        assert_eq!(code(&text, b"x\t1\t2\n"), "22P04");
        assert_eq!(code(&text, b"x\t1\nx\t1\r\n"), "22P04");
        assert_eq!(code(&text, b"\xff\t1\n"), "22021");
        assert_eq!(code(&csv, b"\"x,1\n"), "22P04");
        assert_eq!(code(&csv, &[b'x'; 200]), "54000");
        assert_eq!(code(&CopyFormat::Binary, b"x,1\n"), "22P04");
    }

    #[test]
    fn binary_rows_are_read_however_they_are_cut() {
        let mut data = BINARY_SIGNATURE.to_vec();
        data.extend_from_slice(&[0; 8]);
        data.extend_from_slice(b"\0\x02\0\0\0\x01x\0\0\0\x04\0\0\0\x01");
        data.extend_from_slice(b"\0\x02\xff\xff\xff\xff\0\0\0\x04\0\0\0\x01");
        let expected = rows(&[Some("x"), None]);
        for length in 1..data.len() {
            assert_eq!(
                read(&CopyFormat::Binary, &data, length),
                Ok(expected.clone())
            );
        }
        for length in BINARY_SIGNATURE.len()..data.len() - 1 {
            let is_row_end = [19, 34].contains(&length);
            assert_eq!(
                read(&CopyFormat::Binary, &data[..length], 5).is_ok(),
                is_row_end
            );
        }
        data.extend_from_slice(b"\xff\xff ignored");
        assert_eq!(read(&CopyFormat::Binary, &data, 6), Ok(expected));
    }

    const RECORDED: &[&str] = &[
        "\\N\t1\n\t1\n\\\\N\t1\na\\tb\\nc\\\\\\r\t1\n\"quoted\", \"\"\t1\n\\\\.\t1\nä|\u{1}\t1\n",
        "a|b\n|1\n|1\n\\\\N|1\na\\tb\\nc\\\\\\r|1\n\"quoted\", \"\"|1\n\\\\.|1\nä\\|\u{1}|1\n",
        ",1\n\"\",1\n\\N,1\n\"a\tb\nc\\\r\",1\n\"\"\"quoted\"\", \"\"\"\"\",1\n\\.,1\nä|\u{1},1\n",
        "a;b\nNULL;1\n;1\n\\N;1\n'a\tb\nc\\\\\r';1\n\"quoted\", \"\";1\n\\.;1\nä|\u{1};1\n",
    ];
}
