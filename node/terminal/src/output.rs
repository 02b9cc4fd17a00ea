//! Output of commands: data on standard output, as text or JSON, and messages on standard
//! error.
//!
//! The output has no colours, so `NO_COLOR` needs no support.

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};

use clap::ValueEnum;
use serde::Serialize;
use zeroize::Zeroizing;

use crate::ConsoleError;

/// Output format of the data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Text for people.
    #[default]
    Text,
    /// A single JSON value.
    Json,
}

/// Buffer capacity that fits every output with a secret, so that the buffer never
/// reallocates and leaves a copy in memory.
const SECRET_OUTPUT_BYTES: usize = 4096;

/// Terminal sequence that returns to the start of the line and clears it.
const CLEAR_LINE: &str = "\r\x1b[K";

/// Output for a proof that fails verification.
#[derive(Serialize)]
struct RejectedProofView<S> {
    proved: bool,
    step: S,
    problem: String,
}

/// Standard output and standard error of the program.
pub struct Console {
    format: Format,
}

impl Console {
    /// Creates a console that prints data in this format.
    pub const fn new(format: Format) -> Self {
        Self { format }
    }

    /// Prints data: `text` in text format, which may be empty, or `data` as JSON.
    pub fn print(&self, text: &str, data: &impl Serialize) -> Result<(), ConsoleError> {
        let mut reply = Zeroizing::new(Vec::with_capacity(SECRET_OUTPUT_BYTES));
        match self.format {
            Format::Text => reply.extend_from_slice(text.as_bytes()),
            Format::Json => serde_json::to_writer_pretty(&mut *reply, data)
                .expect("writing to memory cannot fail, and all map keys are strings"),
        }
        if !reply.is_empty() && !reply.ends_with(b"\n") {
            reply.push(b'\n');
        }
        self.print_raw(&reply)
    }

    /// Prints, in JSON format only, that a proof is rejected and at which step. In text
    /// format, the error message that follows says so.
    pub fn print_rejected(
        &self,
        step: impl Serialize,
        problem: &impl Display,
    ) -> Result<(), ConsoleError> {
        let problem = problem.to_string();
        let data = RejectedProofView {
            proved: false,
            step,
            problem,
        };
        self.print("", &data)
    }

    /// Prints one item of a sequence: a line of text or of JSON.
    pub fn print_line(&self, text: &str, data: &impl Serialize) -> Result<(), ConsoleError> {
        let line = match self.format {
            Format::Text => text.to_owned(),
            Format::Json => serde_json::to_string(data)
                .expect("writing to memory cannot fail, and all map keys are strings"),
        };
        self.print_raw(format!("{line}\n").as_bytes())
    }

    /// Prints a line in JSON format only. In text format, the caller prints a message
    /// instead.
    pub fn print_json_line(&self, data: &impl Serialize) -> Result<(), ConsoleError> {
        match self.format {
            Format::Text => Ok(()),
            Format::Json => self.print_line("", data),
        }
    }

    /// Prints bytes that have only one format, such as a file.
    pub fn print_raw(&self, bytes: &[u8]) -> Result<(), ConsoleError> {
        let mut stdout = io::stdout().lock();
        stdout
            .write_all(bytes)
            .and_then(|()| stdout.flush())
            .map_err(ConsoleError::Stdout)
    }

    /// Prints a message to standard error.
    pub fn info(&self, text: impl Display) {
        self.print_message("", text);
    }

    /// Shows progress if standard error is a terminal. Overwrites the previous progress
    /// line.
    pub fn progress(&self, text: impl Display) {
        let mut stderr = io::stderr().lock();
        if stderr.is_terminal() {
            let _ = write!(stderr, "{CLEAR_LINE}{text}").and_then(|()| stderr.flush());
        }
    }

    /// Clears the progress line.
    pub fn clear_progress(&self) {
        self.progress("");
    }

    /// Prints a warning to standard error.
    pub fn warn(&self, text: impl Display) {
        self.print_message("warning: ", text);
    }

    /// Prints an error to standard error.
    pub fn error(&self, error: &impl Display) {
        self.print_message("error: ", error);
    }

    #[expect(clippy::unused_self, reason = "all output goes through the console")]
    fn print_message(&self, kind: &str, text: impl Display) {
        // If standard error is closed, there is nowhere to report that.
        let _ = writeln!(io::stderr().lock(), "{kind}{text}");
    }
}

/// Breaks text at spaces into lines of at most `width` characters. A longer word gets a line of its own.
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= width => {
                line.extend([" ", word]);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Row of a table: name and value.
pub type Row = (&'static str, String);

/// Formats rows as an aligned table.
pub fn format_rows(rows: &[Row]) -> String {
    let rows: Vec<(&str, &dyn Display)> = rows
        .iter()
        .map(|(name, value)| (*name, value as &dyn Display))
        .collect();
    format_table(&rows)
}

/// Formats names and values as an aligned table. The further lines of a value are marked, so that an
/// untrusted value cannot add rows.
pub fn format_table(rows: &[(&str, &dyn Display)]) -> String {
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let line_break = format!("\n{:width$}| ", "");
    let lines = rows.iter().map(|(name, value)| {
        let row = format!("{name:width$}  {value}");
        row.trim_end().replace('\n', &line_break) + "\n"
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_is_aligned_without_trailing_spaces() {
        let text = format_table(&[("name", &"alice"), ("public key", &1), ("note", &"")]);
        assert_eq!(text, "name        alice\npublic key  1\nnote\n");
    }

    #[test]
    fn value_cannot_add_a_row() {
        let text = format_table(&[("value", &"x\nvalue  forged\n")]);
        assert_eq!(text, "value  x\n     | value  forged\n");
    }
}
