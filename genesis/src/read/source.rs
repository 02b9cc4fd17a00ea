//! Parsed text of a document, with the lines of its values.

use toml::de::{DeTable, DeValue};

use super::key_depth::find_deep_key;
use crate::collector::ErrorCollector;
use crate::errors::{FieldPath, GenesisError, GenesisErrors, PathSegment};
use crate::problem::Problem;
use crate::toml_text::{Line, LineIndex};

/// Maximum size of a document. It fits the maximum number of accounts, with comments.
/// Longer text is not parsed.
pub const GENESIS_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum text size for which all syntax errors are reported; for longer text only the
/// first one is. Such documents are generated, and the parser may store an error for
/// every byte.
const RECOVERY_BYTES_MAX: usize = 1024 * 1024;

/// Valid TOML text.
pub(crate) struct Document<'t> {
    text: &'t str,
    root: DeTable<'t>,
    lines: LineIndex<'t>,
}

impl<'t> Document<'t> {
    /// Parses TOML. Returns all syntax errors at once.
    pub(crate) fn parse(text: &'t str) -> Result<Self, GenesisErrors> {
        let lines = LineIndex::of(text);
        if text.len() > GENESIS_BYTES_MAX {
            let found = text.len();
            let problem = Problem::DocumentTooLong { found };
            return Err(GenesisErrors::new(vec![document_error(None, problem)], 0));
        }
        if let Some(at) = find_deep_key(text) {
            let mistake = document_error(Some(lines.line_at(at)), Problem::DeepKey);
            return Err(GenesisErrors::new(vec![mistake], 0));
        }
        match DeTable::parse(text) {
            Ok(root) => Ok(Self {
                text,
                root: root.into_inner(),
                lines,
            }),
            Err(first) => Err(syntax_errors(&lines, all_errors(text, first))),
        }
    }

    pub(crate) fn root(&self) -> &DeTable<'t> {
        &self.root
    }

    /// Returns the original text of a byte range.
    pub(crate) fn source_text(&self, span: std::ops::Range<usize>) -> &'t str {
        self.text.get(span).unwrap_or_default()
    }

    /// Returns the line of a value, or of the innermost existing table around it.
    pub(crate) fn line(&self, path: &FieldPath) -> Option<Line> {
        let (first, rest) = path.segments().split_first()?;
        let PathSegment::Key(key) = first else {
            return None;
        };
        let mut value = self.root.get(key.as_ref())?;
        for step in rest {
            let inner = match (step, value.get_ref()) {
                (PathSegment::Key(key), DeValue::Table(table)) => table.get(key.as_ref()),
                (PathSegment::Index(index), DeValue::Array(list)) => list.get(*index),
                _ => None,
            };
            match inner {
                Some(inner) => value = inner,
                None => break,
            }
        }
        Some(self.lines.line_at(value.span().start))
    }
}

fn all_errors(text: &str, first: toml::de::Error) -> Vec<toml::de::Error> {
    if text.len() > RECOVERY_BYTES_MAX {
        return vec![first];
    }
    let (_, all) = DeTable::parse_recoverable(text);
    if all.is_empty() { vec![first] } else { all }
}

fn syntax_errors(lines: &LineIndex<'_>, errors: Vec<toml::de::Error>) -> GenesisErrors {
    let mut found: Vec<GenesisError> = errors
        .into_iter()
        .map(|error| {
            let line = error.span().map(|span| lines.line_at(span.start));
            let message = error.message().to_owned();
            document_error(line, Problem::Syntax { message })
        })
        .collect();
    // Later errors of a line are consequences of its first one.
    found.sort_by_key(|mistake| mistake.line);
    found.dedup_by_key(|mistake| mistake.line);
    ErrorCollector::sort(found)
}

fn document_error(line: Option<Line>, problem: Problem) -> GenesisError {
    GenesisError {
        line,
        field: FieldPath::root().to_string(),
        problem,
    }
}
