//! Errors and notices of the server, as `psql` shows them.

use std::fmt::Write as _;

use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

use crate::describe::sanitize;
use pyralog_client::ServerMessage;

/// Part of a long line that is shown around an error.
const LINE_WIDTH: usize = 70;

/// Statements of an error: their text, and where it comes from.
#[derive(Clone, Copy, Debug)]
pub(super) struct Source<'s> {
    pub(super) text: &'s str,
    /// Name of the file.
    pub(super) file: Option<&'s str>,
    /// Number of the first line, from 1.
    pub(super) line: usize,
}

fn write_field(name: &str, value: Option<&str>, out: &mut String) {
    if let Some(value) = value {
        let lines: Vec<_> = value.split('\n').map(sanitize).collect();
        write!(out, "\n{name}:  {}", lines.join("\n")).expect("writing to a string cannot fail");
    }
}

/// Returns a notice or warning.
pub(super) fn notice_text(notice: &ServerMessage) -> String {
    let mut text = format!(
        "{}:  {}",
        sanitize(&notice.severity),
        sanitize(&notice.message)
    );
    write_field("DETAIL", notice.detail.as_deref(), &mut text);
    write_field("HINT", notice.hint.as_deref(), &mut text);
    text
}

/// Returns an error with the line of the statement where it is.
pub(super) fn error_text(error: &ServerMessage, source: Source<'_>) -> String {
    let location = error
        .position
        .and_then(|position| find_line(source.text, position));
    let line = source.line + location.map_or(0, |(line, ..)| line);
    let mut text = match source.file {
        Some(file) => format!("{}:{line}: ", sanitize(file)),
        None => String::new(),
    };
    text += &sanitize(&error.severity);
    text += ":  ";
    let message: Vec<_> = error.message.split('\n').map(sanitize).collect();
    text += &message.join("\n");
    if let Some((_, content, column)) = location {
        let label = format!("LINE {line}: ");
        let (shown, indent) = excerpt(content, column);
        let indent = label.len() + indent;
        let _ = write!(text, "\n{label}{shown}\n{:indent$}^", "");
    }
    write_field("DETAIL", error.detail.as_deref(), &mut text);
    write_field("HINT", error.hint.as_deref(), &mut text);
    write_field("CONTEXT", error.context.as_deref(), &mut text);
    text
}

/// Finds a position in a text: the number of the line from 0, its content, and the column in
/// characters from 0.
fn find_line(text: &str, position: usize) -> Option<(usize, &str, usize)> {
    let mut rest = position.checked_sub(1)?;
    for (number, line) in text.split('\n').enumerate() {
        let length = line.chars().count();
        if rest <= length {
            return Some((number, line, rest));
        }
        rest -= length + 1;
    }
    None
}

/// Returns the part of a line around a column, and the width of what is before it.
fn excerpt(line: &str, column: usize) -> (String, usize) {
    let line = sanitize(&line.replace('\t', " "));
    let characters: Vec<char> = line.chars().collect();
    let column = column.min(characters.len());
    let width = |part: &[char]| {
        part.iter()
            .map(|next| next.width().unwrap_or(0))
            .sum::<usize>()
    };
    if width(&characters) <= LINE_WIDTH {
        return (line, width(&characters[..column]));
    }
    let start = column.saturating_sub(LINE_WIDTH / 2);
    let end = characters.len().min(start + LINE_WIDTH);
    let (before, after) = (
        if start > 0 { "..." } else { "" },
        if end < characters.len() { "..." } else { "" },
    );
    let shown: String = characters[start..end].iter().collect();
    let indent = before.width() + width(&characters[start..column]);
    (format!("{before}{shown}{after}"), indent)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(position: usize) -> ServerMessage {
        ServerMessage {
            severity: "ERROR".to_owned(),
            message: "column \"nope\" does not exist".to_owned(),
            hint: Some("Try another.".to_owned()),
            position: Some(position),
            ..ServerMessage::default()
        }
    }

    #[test]
    fn caret_stands_below_the_error() {
        let source = Source {
            text: "select 'ä日',\n\tnope",
            file: None,
            line: 1,
        };
        let expected = "ERROR:  column \"nope\" does not exist\n\
                        LINE 2:  nope\n         ^\nHINT:  Try another.";
        assert_eq!(error_text(&error(15), source), expected);
        let text = error_text(&error(13), source);
        assert!(
            text.contains("LINE 1: select 'ä日',\n                     ^"),
            "{text}"
        );
    }

    #[test]
    fn error_of_a_file_names_its_line() {
        let source = Source {
            text: "select\nnope",
            file: Some("a.sql"),
            line: 7,
        };
        let text = error_text(&error(8), source);
        assert!(text.starts_with("a.sql:8: ERROR:  "), "{text}");
        assert!(text.contains("\nLINE 8: nope\n        ^\n"), "{text}");
    }

    #[test]
    fn long_line_is_cut_around_the_error() {
        let text = format!("select {}nope{}", "a, ".repeat(100), ", b".repeat(100));
        let source = Source {
            text: &text,
            file: None,
            line: 1,
        };
        let shown = error_text(&error(308), source);
        let mut lines = shown.lines().skip(1);
        let (line, caret) = (lines.next().unwrap(), lines.next().unwrap());
        assert!(line.width() < 90, "{shown}");
        assert!(line[caret.len() - 1..].starts_with("nope"), "{shown}");
    }
}
