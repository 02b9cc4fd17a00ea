//! Signature lines of signed notes (c2sp.org/signed-note).

use std::fmt;

use crate::witness::malformed::{Malformed, decode_base64, encode_base64};

/// Maximum length of a key name. Too low: a log or witness with a long name is rejected. Too high:
/// a name does not fit into an error message.
const NAME_BYTES_MAX: usize = 255;

/// First characters of a signature line.
const LINE_START: &str = "— ";

/// Short hash of a key, its name and its purpose.
pub(crate) type KeyId = [u8; 4];

/// Signature line, not yet verified: `— name base64(key id, signature)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignatureLine {
    pub(crate) name: String,
    pub(crate) key: KeyId,
    pub(crate) signature: Vec<u8>,
}

impl SignatureLine {
    fn decode(line: &str) -> Option<Self> {
        let (name, signature) = line.strip_prefix(LINE_START)?.split_once(' ')?;
        let bytes = decode_base64(signature)?;
        let (key, signature) = bytes.split_first_chunk()?;
        (is_key_name(name) && !signature.is_empty()).then(|| Self {
            name: name.to_owned(),
            key: *key,
            signature: signature.to_vec(),
        })
    }

    /// Decodes one or more lines, each with a line feed at its end.
    pub(crate) fn decode_all(text: &str) -> Result<Vec<Self>, Malformed> {
        let expected = |found| Malformed::new("signature lines of a note", found);
        let lines = text.strip_suffix('\n').ok_or_else(|| expected(text))?;
        let lines = lines.split('\n');
        lines
            .map(|line| Self::decode(line).ok_or_else(|| expected(line)))
            .collect()
    }

    /// Returns the name of the key, as the line says.
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl fmt::Display for SignatureLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let signature = encode_base64(&[&self.key[..], &self.signature].concat());
        write!(f, "{LINE_START}{} {signature}", self.name)
    }
}

/// Reports whether a text can be the name of a key.
pub(crate) fn is_key_name(text: &str) -> bool {
    let is_forbidden = |c: char| c.is_whitespace() || c.is_control() || c == '+';
    !text.is_empty() && text.len() <= NAME_BYTES_MAX && !text.contains(is_forbidden)
}
