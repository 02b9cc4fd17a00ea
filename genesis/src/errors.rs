//! Errors of a document, with their lines and fields.

use std::borrow::Cow;
use std::fmt::{self, Write};

use crate::problem::Problem;
use crate::toml_text::Line;

/// Maximum number of reported errors. Too low: errors are omitted that a user could
/// correct. Too high: a malicious document fills the memory with messages.
pub const ERROR_COUNT_MAX: usize = 1_000;

/// Maximum length of a displayed key; longer keys are truncated.
const SHOWN_KEY_CHARS_MAX: usize = 64;

/// Path to a value: keys and indices, outermost first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FieldPath(Vec<PathSegment>);

/// Key of a table or index of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PathSegment {
    Key(Cow<'static, str>),
    Index(usize),
}

impl FieldPath {
    /// Returns the path of the document root.
    pub(crate) const fn root() -> Self {
        Self(Vec::new())
    }

    pub(crate) fn of(key: impl Into<Cow<'static, str>>) -> Self {
        Self::root().key(key)
    }

    pub(crate) fn key(mut self, key: impl Into<Cow<'static, str>>) -> Self {
        self.0.push(PathSegment::Key(key.into()));
        self
    }

    pub(crate) fn index(mut self, index: usize) -> Self {
        self.0.push(PathSegment::Index(index));
        self
    }

    pub(crate) fn segments(&self) -> &[PathSegment] {
        &self.0
    }
}

impl fmt::Display for FieldPath {
    /// Formats the path as `validators[2].stake`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (depth, step) in self.0.iter().enumerate() {
            match step {
                PathSegment::Index(index) => write!(f, "[{index}]")?,
                PathSegment::Key(key) => {
                    f.write_str(if depth == 0 { "" } else { "." })?;
                    f.write_str(&shown_key(key))?;
                }
            }
        }
        Ok(())
    }
}

/// Formats a key as in TOML, truncated to a readable length.
fn shown_key(key: &str) -> Cow<'_, str> {
    let is_bare = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-');
    if key.len() <= SHOWN_KEY_CHARS_MAX && !key.is_empty() && key.bytes().all(is_bare) {
        return Cow::Borrowed(key);
    }
    let cut: String = key.chars().take(SHOWN_KEY_CHARS_MAX).collect();
    let rest = if cut.len() < key.len() { "…" } else { "" };
    Cow::Owned(format!("{cut:?}{rest}"))
}

/// Error in a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GenesisError {
    /// Line of the error; `None` if a key is missing or the genesis was not parsed from
    /// text.
    pub line: Option<Line>,
    /// Field such as `validators[2].stake`, with indices from 0; empty for a syntax
    /// error.
    pub field: String,
    /// Cause and remedy.
    pub problem: Problem,
}

impl fmt::Display for GenesisError {
    /// Writes one line without control characters, so that it cannot move the cursor of a
    /// terminal.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(line) = self.line {
            write!(f, "{line}: ")?;
        }
        if !self.field.is_empty() {
            write!(f, "{}: ", self.field)?;
        }
        for c in self.problem.to_string().chars() {
            f.write_char(if c.is_control() { ' ' } else { c })?;
        }
        Ok(())
    }
}

/// All errors of a document in order of line, those without a line first. Never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GenesisErrors {
    errors: Vec<GenesisError>,
    omitted: usize,
}

impl GenesisErrors {
    pub(crate) fn new(found: Vec<GenesisError>, left_out: usize) -> Self {
        Self {
            errors: found,
            omitted: left_out,
        }
    }

    /// Iterates over the errors, at most the first [`ERROR_COUNT_MAX`].
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &GenesisError> {
        self.errors.iter()
    }

    /// Returns the number of omitted errors.
    pub fn omitted(&self) -> usize {
        self.omitted
    }
}

impl fmt::Display for GenesisErrors {
    /// Writes one line per error.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, mistake) in self.errors.iter().enumerate() {
            let between = if index == 0 { "" } else { "\n" };
            write!(f, "{between}{mistake}")?;
        }
        match self.omitted {
            0 => Ok(()),
            1 => f.write_str("\nand one more error"),
            more => write!(f, "\nand {more} more errors"),
        }
    }
}

impl std::error::Error for GenesisErrors {}

#[cfg(test)]
mod tests {
    use super::*;

    fn mistake(line: Option<Line>, path: &FieldPath) -> GenesisError {
        GenesisError {
            line,
            field: path.to_string(),
            problem: Problem::Negative,
        }
    }

    #[test]
    fn error_is_one_line_with_its_field() {
        let path = FieldPath::of("validators").index(2).key("stake");
        let shown = mistake(Some(Line::new(12)), &path).to_string();
        assert!(
            shown.starts_with("line 12: validators[2].stake: a negative"),
            "{shown}"
        );
        let shown = mistake(None, &FieldPath::root()).to_string();
        assert!(shown.starts_with("a negative"), "{shown}");
    }

    #[test]
    fn keys_are_formatted_as_toml_and_truncated() {
        for (key, shown) in [
            ("block_bytes-max2", "block_bytes-max2".to_owned()),
            ("", "\"\"".to_owned()),
            ("a.b", "\"a.b\"".to_owned()),
            ("a\n\u{1b}[2J", "\"a\\n\\u{1b}[2J\"".to_owned()),
            (&"k".repeat(65), format!("\"{}\"…", "k".repeat(64))),
        ] {
            assert_eq!(FieldPath::of(key.to_owned()).to_string(), shown);
        }
    }

    #[test]
    fn message_has_no_control_characters() {
        let problem = Problem::Syntax {
            message: "a\r\n\u{1b}[2Jb".to_owned(),
        };
        let field = String::new();
        let shown = GenesisError {
            line: None,
            field,
            problem,
        }
        .to_string();
        assert!(shown.chars().all(|c| !c.is_control()), "{shown:?}");
    }

    #[test]
    fn omitted_errors_are_counted() {
        let found = vec![mistake(None, &FieldPath::of("a")); 2];
        assert_eq!(
            GenesisErrors::new(found.clone(), 0)
                .to_string()
                .lines()
                .count(),
            2
        );
        let shown = GenesisErrors::new(found, 7).to_string();
        assert_eq!(shown.lines().last(), Some("and 7 more errors"));
    }
}
