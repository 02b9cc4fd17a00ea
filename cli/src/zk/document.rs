//! JSON documents for claims, witnesses and verifying keys.
//!
//! ```json
//! { "document": "claim", "version": 1, "statement": "sealed-bid", "content": { … } }
//! ```
//!
//! The header fields are checked first, so the error for another kind, version or
//! statement names the difference instead of the first field that does not fit.
//!
//! Invariant: an error contains the position and the expected type, but never the value,
//! which may be a secret; at most the first invalid character of a number.

use crate::zk::error::ZkError;
use std::path::Path;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::error::Category;
use zeroize::Zeroizing;

use crate::zk::catalog::KnownStatement;
use pyralog_terminal::Console;
use pyralog_terminal::input;

/// Maximum size of a claim, which has a few hundred bytes. Below a thousand, the claim of
/// a transfer does not fit. A larger file is not a claim.
pub(crate) const CLAIM_BYTES_MAX: usize = 64 * 1024;

/// Maximum size of a witness. Too low: the witness of the longest batch (131,072 records
/// of some 150 bytes) does not fit. Too high: a wrong file fills the memory.
pub(crate) const WITNESS_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Maximum size of a verifying key. The key for four validators has 784 hex digits; the
/// largest has about 5,000.
pub(crate) const KEY_BYTES_MAX: usize = 16 * 1024;

/// Supported version.
const VERSION: u16 = 1;

/// Kind of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum DocumentKind {
    Claim,
    Witness,
    VerifyingKey,
}

impl DocumentKind {
    const fn bytes_max(self) -> usize {
        match self {
            Self::Claim => CLAIM_BYTES_MAX,
            Self::Witness => WITNESS_BYTES_MAX,
            Self::VerifyingKey => KEY_BYTES_MAX,
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Claim => "claim",
            Self::Witness => "witness",
            Self::VerifyingKey => "verifying key",
        }
    }
}

/// Document: header fields and content.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Document<T, S = KnownStatement> {
    #[serde(rename = "document")]
    kind: DocumentKind,
    version: u16,
    statement: S,
    content: T,
}

/// Error of parsing a document.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DocumentError {
    #[error("line {line}, column {column}: {problem}")]
    Syntax {
        line: usize,
        column: usize,
        problem: String,
    },
    #[error("wrong document: expected a {}, found a {}", needed.name(), found.name())]
    WrongKind {
        needed: DocumentKind,
        found: DocumentKind,
    },
    #[error("unsupported version {found}: this program supports version {VERSION}; update it")]
    UnsupportedVersion { found: u16 },
    #[error("wrong statement: expected {needed}, found {found}")]
    WrongStatement {
        needed: KnownStatement,
        found: KnownStatement,
    },
}

/// File with a valid document header.
pub(crate) struct DocumentFile {
    /// Name of the file in messages.
    pub(crate) name: String,
    pub(crate) statement: KnownStatement,
    bytes: Zeroizing<Vec<u8>>,
}

impl DocumentFile {
    /// Reads a file, or standard input, and checks its header fields.
    pub(crate) fn read(
        console: &Console,
        path: &Path,
        kind: DocumentKind,
    ) -> Result<Self, ZkError> {
        let bytes = input::read(console, path, kind.bytes_max())?;
        let name = input::display_name(path);
        match parse_header(&bytes, kind) {
            Ok(statement) => Ok(Self {
                name,
                statement,
                bytes,
            }),
            Err(problem) => Err(ZkError::document(name, problem)),
        }
    }

    /// Reads a document and checks that it is of the given statement.
    pub(crate) fn read_for_statement(
        console: &Console,
        path: &Path,
        kind: DocumentKind,
        needed: KnownStatement,
    ) -> Result<Self, ZkError> {
        let opened = Self::read(console, path, kind)?;
        let found = opened.statement;
        if found == needed {
            return Ok(opened);
        }
        let problem = DocumentError::WrongStatement { needed, found };
        Err(ZkError::document(opened.name, problem))
    }

    /// Parses the content.
    pub(crate) fn content<T: DeserializeOwned>(&self) -> Result<T, ZkError> {
        let document = serde_json::from_slice::<Document<T>>(&self.bytes);
        document
            .map(|document| document.content)
            .map_err(|error| ZkError::document(self.name.clone(), json_error(&error)))
    }
}

/// Parses the header fields of a document and checks the syntax of the rest.
fn parse_header(bytes: &[u8], needed: DocumentKind) -> Result<KnownStatement, DocumentError> {
    let head: Document<IgnoredAny> =
        serde_json::from_slice(bytes).map_err(|error| json_error(&error))?;
    let found = head.kind;
    if found != needed {
        return Err(DocumentError::WrongKind { needed, found });
    }
    if head.version != VERSION {
        let found = head.version;
        return Err(DocumentError::UnsupportedVersion { found });
    }
    Ok(head.statement)
}

/// Converts a JSON error and removes the value that it quotes.
fn json_error(error: &serde_json::Error) -> DocumentError {
    let text = error.to_string();
    let sentence = text.split(" at line ").next().unwrap_or(&text);
    let echoes = ["invalid type", "invalid value"];
    let is_echo = echoes.iter().any(|echo| sentence.starts_with(echo));
    let problem = match error.classify() {
        Category::Data if is_echo => "the value has the wrong type".to_owned(),
        Category::Eof => "unexpected end of the file".to_owned(),
        _ => sentence.to_owned(),
    };
    DocumentError::Syntax {
        line: error.line(),
        column: error.column(),
        problem,
    }
}

/// Serializes a document.
pub(crate) fn to_json<T: Serialize>(
    kind: DocumentKind,
    statement: impl Serialize,
    content: &T,
) -> String {
    let document = Document {
        kind,
        version: VERSION,
        statement,
        content,
    };
    let text = serde_json::to_string_pretty(&document);
    text.expect("writing to memory cannot fail, and all map keys are strings") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head_of(text: &str) -> Result<KnownStatement, DocumentError> {
        parse_header(text.as_bytes(), DocumentKind::Claim)
    }

    fn form_of(text: &str) -> (usize, String) {
        match head_of(text) {
            Err(DocumentError::Syntax { line, problem, .. }) => (line, problem),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn document_round_trips_and_others_are_rejected_by_header() {
        let text = to_json(DocumentKind::Claim, KnownStatement::SealedBid, &[1, 2]);
        assert_eq!(head_of(&text), Ok(KnownStatement::SealedBid));
        let witness = to_json(DocumentKind::Witness, KnownStatement::SealedBid, &());
        let (needed, found) = (DocumentKind::Claim, DocumentKind::Witness);
        let refused = Err(DocumentError::WrongKind { needed, found });
        assert_eq!(head_of(&witness), refused);
        let newer = text.replace("\"version\": 1", "\"version\": 2");
        let refused = Err(DocumentError::UnsupportedVersion { found: 2 });
        assert_eq!(head_of(&newer), refused);
    }

    #[test]
    fn error_has_a_position_but_no_value() {
        assert_eq!(
            form_of("{\n\"docu"),
            (2, "unexpected end of the file".to_owned())
        );
        let text = to_json(DocumentKind::Claim, KnownStatement::SealedBid, &());
        let (line, problem) = form_of(&text.replace("sealed-bid", "closed-bid"));
        assert_eq!(line, 4);
        assert!(problem.starts_with("unknown variant"), "{problem}");
        let secret = text.replace("1,", "\"hunter2\",");
        let expected = "the value has the wrong type";
        assert_eq!(form_of(&secret), (3, expected.to_owned()));
        let twice = text.replace("\"version\": 1,", "\"version\": 1, \"version\": 1,");
        assert_eq!(form_of(&twice).1, "duplicate field `version`");
        assert!(form_of(&(text + "x")).1.contains("trailing characters"));
    }
}
