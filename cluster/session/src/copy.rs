//! Options of `COPY`.

use pyralog_pgwire::{CopyFormat, CsvFormat, SqlError, TextFormat};
use pyralog_sql::CopyCommand;

/// Options that only one format has, or none here.
const UNSUPPORTED: [&str; 3] = ["force_quote", "force_not_null", "force_null"];

/// Returns the format of a `COPY` from or to the client.
pub(crate) fn copy_format(command: &CopyCommand) -> Result<CopyFormat, SqlError> {
    if command.file.is_some() {
        let message = "COPY to or from a file or program of the server is not supported";
        let hint = "Use COPY FROM STDIN or TO STDOUT; psql has \\copy for files of the client.";
        return Err(SqlError::new("0A000", message).with_hint(hint));
    }
    for option in UNSUPPORTED {
        if command.option(option).is_some() {
            let message = format!("COPY with {option} is not supported");
            return Err(SqlError::new("0A000", message));
        }
    }
    if let Some(encoding) = first(command, "encoding")
        && !encoding.eq_ignore_ascii_case("utf8")
        && !encoding.eq_ignore_ascii_case("utf-8")
    {
        return Err(SqlError::new(
            "0A000",
            "COPY supports only the encoding UTF8",
        ));
    }
    let name = first(command, "format").unwrap_or("text").to_lowercase();
    check_options(command, &name)?;
    let format = match name.as_str() {
        "text" => {
            let default = TextFormat::default();
            CopyFormat::Text(TextFormat {
                delimiter: character(command, "delimiter", default.delimiter)?,
                null: first(command, "null").map_or(default.null, str::to_owned),
                has_header: command.is_set("header")?,
            })
        }
        "csv" => {
            let default = CsvFormat::default();
            let quote = character(command, "quote", default.quote)?;
            CopyFormat::Csv(CsvFormat {
                delimiter: character(command, "delimiter", default.delimiter)?,
                null: first(command, "null").map_or(default.null, str::to_owned),
                has_header: command.is_set("header")?,
                quote,
                escape: character(command, "escape", quote)?,
            })
        }
        "binary" => CopyFormat::Binary,
        _ => {
            let message = format!("COPY format \"{name}\" not recognized");
            return Err(SqlError::new("22023", message));
        }
    };
    check_characters(&format)?;
    Ok(format)
}

/// Checks that the format has each option. `FREEZE` is an ignored tuning option.
fn check_options(command: &CopyCommand, format: &str) -> Result<(), SqlError> {
    for (name, values) in &command.options {
        let is_available = match name.as_str() {
            "freeze" => command.is_set(name).map(|_| true)?,
            "header"
                if values
                    .iter()
                    .any(|value| value.eq_ignore_ascii_case("match")) =>
            {
                return Err(SqlError::new(
                    "0A000",
                    "COPY with HEADER MATCH is not supported",
                ));
            }
            "header" => !command.is_set(name)? || format != "binary",
            "format" | "encoding" | "delimiter" | "null" | "quote" | "escape"
                if values.len() != 1 =>
            {
                return Err(SqlError::new(
                    "42601",
                    format!("{name} requires a parameter"),
                ));
            }
            "format" | "encoding" => true,
            "delimiter" | "null" => format != "binary",
            "quote" | "escape" => format == "csv",
            _ => {
                return Err(SqlError::new(
                    "42601",
                    format!("option \"{name}\" not recognized"),
                ));
            }
        };
        if !is_available {
            return Err(SqlError::new(
                "0A000",
                format!("COPY {name} is not available in the format {format}"),
            ));
        }
    }
    Ok(())
}

/// Checks that delimiters, quotes, escapes and NULL cannot be confused.
fn check_characters(format: &CopyFormat) -> Result<(), SqlError> {
    let (delimiter, quote, null) = match format {
        CopyFormat::Text(text) => (text.delimiter, None, &text.null),
        CopyFormat::Csv(csv) => (csv.delimiter, Some(csv.quote), &csv.null),
        CopyFormat::Binary => return Ok(()),
    };
    if quote.map_or(
        matches!(delimiter, b'.' | b'a'..=b'z' | b'0'..=b'9'),
        |quote| quote == delimiter,
    ) {
        return Err(SqlError::new(
            "22023",
            format!("COPY delimiter cannot be \"{}\"", char::from(delimiter)),
        ));
    }
    if null
        .bytes()
        .any(|byte| [b'\r', b'\n', delimiter].contains(&byte) || Some(byte) == quote)
    {
        return Err(SqlError::new(
            "22023",
            "COPY null cannot contain a line break, the delimiter or the quote",
        ));
    }
    Ok(())
}

fn first<'a>(command: &'a CopyCommand, option: &str) -> Option<&'a str> {
    command.option(option)?.first().map(String::as_str)
}

fn character(command: &CopyCommand, option: &str, default: u8) -> Result<u8, SqlError> {
    match first(command, option).map(str::as_bytes) {
        None => Ok(default),
        Some([byte]) if byte.is_ascii() && !matches!(byte, b'\r' | b'\n' | b'\\') => Ok(*byte),
        // The only one that both formats allow as an escape.
        Some(b"\\") if option == "escape" => Ok(b'\\'),
        Some(_) => {
            let message = format!("COPY {option} must be a single one-byte character");
            Err(SqlError::new("0A000", message))
        }
    }
}
