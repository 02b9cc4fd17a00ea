//! Formats keys and values: as text where possible, otherwise as hex.

use std::str::FromStr;

use pyralog_api::HEX_PREFIX;
use pyralog_io::text::is_hidden;
use pyralog_primitives::action::Key;
use pyralog_primitives::codec::BoundError;
use pyralog_primitives::text::{HexError, decode_hex, encode_hex};

/// Key of an entry, as typed by users: text, or `hex:…`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EntryKey(pub(crate) Key);

/// Error of parsing the key of an entry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum EntryKeyError {
    #[error("invalid hex after {HEX_PREFIX} {0}")]
    Hex(#[from] HexError),
    #[error("a key is a {0}")]
    Bound(#[from] BoundError),
}

impl FromStr for EntryKey {
    type Err = EntryKeyError;

    fn from_str(text: &str) -> Result<Self, EntryKeyError> {
        let bytes = match text.strip_prefix(HEX_PREFIX) {
            Some(digits) => decode_hex(digits)?,
            None => text.as_bytes().to_vec(),
        };
        Ok(Self(Key::new(bytes)?))
    }
}

/// Formats a value, which may have several lines.
pub(crate) fn value_text(value: &[u8]) -> String {
    match std::str::from_utf8(value) {
        Ok(text) if text.split(['\n', '\t']).all(is_plain) => text.to_owned(),
        _ => format!("{HEX_PREFIX}{}", encode_hex(value)),
    }
}

/// Formats the start of a value on one line, for a table.
pub(crate) fn value_preview(value: &[u8]) -> String {
    /// Maximum length. Longer values would break the table layout.
    const CHARS_MAX: usize = 80;
    let whole = value_text(value).replace(['\n', '\t'], " ");
    let mut line: String = whole.chars().take(CHARS_MAX).collect();
    if line.len() < whole.len() {
        line.push('…');
    }
    line
}

fn is_plain(text: &str) -> bool {
    !text.chars().any(is_hidden)
}

#[cfg(test)]
mod tests {
    use pyralog_api::key_text;

    use pyralog_io::text::sanitize;

    use super::*;

    #[test]
    fn printed_key_parses_back() {
        for (bytes, text) in [
            (&b"order/1"[..], "order/1"),
            ("größe 5".as_bytes(), "größe 5"),
            (b"hex:00", "hex:6865783a3030"),
            (b"", "hex:"),
            (b"\xff\x00", "hex:ff00"),
            (b"a\nb", "hex:610a62"),
            ("a\u{202e}b".as_bytes(), "hex:61e280ae62"),
        ] {
            assert_eq!(key_text(bytes), text);
            let read: EntryKey = text.parse().unwrap();
            assert_eq!(&*read.0, bytes, "{text}");
        }
    }

    #[test]
    fn invalid_keys_are_reported() {
        for (text, expected) in [
            ("hex:f", "after hex: odd number of hex digits"),
            ("hex:XY", "after hex: 'X' at position 1"),
            (&"x".repeat(257), "at most 256 are allowed"),
        ] {
            let problem = text.parse::<EntryKey>().unwrap_err().to_string();
            assert!(problem.contains(expected), "{problem}");
        }
    }

    #[test]
    fn value_is_text_only_if_harmless_for_a_terminal() {
        assert_eq!(
            value_text(b"two\nlines\tand a tab"),
            "two\nlines\tand a tab"
        );
        assert_eq!(value_preview(b"two\nlines"), "two lines");
        for harmful in [&b"\x1b[2J"[..], b"a\rb", b"\xff", "a\u{2066}b".as_bytes()] {
            let hex = format!("hex:{}", encode_hex(harmful));
            assert_eq!(value_text(harmful), hex);
            assert_eq!(value_preview(harmful), hex);
        }
        assert_eq!(sanitize("a\u{1b}[2Jb\n"), "a\u{fffd}[2Jb\u{fffd}");
        let long = value_preview(&[b'x'; 81]);
        assert_eq!(long, format!("{}…", "x".repeat(80)));
    }
}
