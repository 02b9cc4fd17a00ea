//! Error for text that does not have the expected format, and strict decoders of small parts.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use pyralog_primitives::Hash;
use pyralog_primitives::text::excerpt;

/// Error for text in another format than expected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected {expected}, found {found}")]
pub struct Malformed {
    expected: &'static str,
    /// Start of the text, quoted.
    found: String,
}

impl Malformed {
    pub(crate) fn new(expected: &'static str, found: &str) -> Self {
        Self {
            expected,
            found: excerpt(found),
        }
    }
}

/// Decodes UTF-8.
pub(crate) fn decode_text(bytes: &[u8]) -> Result<&str, Malformed> {
    let decoded = std::str::from_utf8(bytes);
    decoded.map_err(|_| Malformed::new("text in UTF-8", &String::from_utf8_lossy(bytes)))
}

/// Encodes bytes in base64.
pub(crate) fn encode_base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

/// Decodes base64 in its only spelling.
pub(crate) fn decode_base64(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text).ok()
}

/// Decodes a SHA-256 hash in base64.
pub(crate) fn decode_hash(text: &str) -> Result<Hash, Malformed> {
    let bytes = decode_base64(text).and_then(|bytes| bytes.try_into().ok());
    bytes
        .map(Hash::new)
        .ok_or_else(|| Malformed::new("a SHA-256 hash in base64", text))
}
