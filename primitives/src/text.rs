//! Text form of binary values in JSON, in TOML and on a terminal.
//!
//! Each value has one spelling. Hex is lower case without a prefix, so two texts are
//! equal if and only if the values are.

/// Error for a text that is not the hex of a value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HexError {
    /// The number of bytes is wrong.
    #[error("expected {expected} bytes ({} hex digits), found {found} bytes", expected * 2)]
    Length {
        /// Expected number of bytes.
        expected: usize,
        /// Number of bytes in the text.
        found: usize,
    },
    /// The last byte is incomplete.
    #[error("odd number of hex digits ({digits}); one is missing or superfluous")]
    Odd {
        /// Number of digits.
        digits: usize,
    },
    /// A character is not a lower-case hex digit.
    #[error("{found:?} at position {position} is not a lower-case hex digit (0-9, a-f)")]
    Character {
        /// The character.
        found: char,
        /// Position of the character, counted from 1.
        position: usize,
    },
}

/// Returns untrusted text for an error message: quoted, without terminal control
/// characters, and truncated to a readable length.
pub fn excerpt(text: &str) -> String {
    const CHARS_MAX: usize = 64;
    let cut: String = text.chars().take(CHARS_MAX).collect();
    let rest = if cut.len() < text.len() { "…" } else { "" };
    format!("{cut:?}{rest}")
}

/// Returns the known word closest to `word`, if they differ by at most two edits ("did
/// you mean …?").
pub fn nearest_word<'known>(
    word: &str,
    known: impl IntoIterator<Item = &'known str>,
) -> Option<&'known str> {
    /// Longer words are not typing errors.
    const BYTES_MAX: usize = 64;
    const DISTANCE_MAX: usize = 2;
    if word.len() > BYTES_MAX {
        return None;
    }
    // Limit the distance for short words, because every word is close to them.
    let max = DISTANCE_MAX.min(word.chars().count().saturating_sub(1));
    let known = known
        .into_iter()
        .map(|known| (strsim::levenshtein(word, known), known));
    let near = known.filter(|(distance, _)| *distance <= max);
    // On a tie, prefer a known word that starts with the typed text, which may be
    // incomplete.
    near.min_by_key(|(distance, known)| (*distance, !known.starts_with(word)))
        .map(|(_, known)| known)
}

/// Decodes lower-case hex.
pub fn decode_hex(text: &str) -> Result<Vec<u8>, HexError> {
    // No branch depends on a digit, so the compiler vectorizes both loops.
    let is_digit = |byte: u8| byte.is_ascii_digit() | (b'a'..=b'f').contains(&byte);
    let is_valid = text
        .bytes()
        .fold(true, |is_valid, byte| is_valid & is_digit(byte));
    let is_invalid = |(c, _): &(char, usize)| !u8::try_from(*c).is_ok_and(is_digit);
    if !is_valid && let Some((found, position)) = text.chars().zip(1..).find(is_invalid) {
        return Err(HexError::Character { found, position });
    }
    let (pairs, []) = text.as_bytes().as_chunks() else {
        return Err(HexError::Odd { digits: text.len() });
    };
    // Only letters have bit 6 set, and `a` is 0x61.
    let nibble = |digit: u8| (digit & 0xf) + 9 * (digit >> 6);
    Ok(pairs
        .iter()
        .map(|&[high, low]| nibble(high) << 4 | nibble(low))
        .collect())
}

/// Decodes lower-case hex of exactly `N` bytes.
pub fn decode_hex_array<const N: usize>(text: &str) -> Result<[u8; N], HexError> {
    let bytes = decode_hex(text)?;
    bytes.as_slice().try_into().map_err(|_| HexError::Length {
        expected: N,
        found: bytes.len(),
    })
}

/// Encodes bytes as lower-case hex.
pub fn encode_hex(bytes: &[u8]) -> String {
    // `hex::encode` appends one `char` at a time.
    let mut digits = vec![0; 2 * bytes.len()];
    hex::encode_to_slice(bytes, &mut digits).expect("there are two digits for each byte");
    String::from_utf8(digits).expect("hex digits are ASCII")
}

/// Declares a fixed-length byte array type, the same in memory and on the wire. The text
/// form is declared separately: see [`text_as_hex`].
macro_rules! fixed_bytes {
    ($(#[$doc:meta])* $name:ident($bytes:literal)) => {
        $(#[$doc])*
        #[derive(
            Clone, Copy, PartialEq, Eq, Hash, borsh::BorshSerialize, borsh::BorshDeserialize,
        )]
        pub struct $name([u8; $bytes]);

        impl Ord for $name {
            /// Compares the bytes. Most compared values are hashes or derived from one,
            /// and differ in their first machine word.
            #[inline]
            fn cmp(&self, other: &Self) -> std::cmp::Ordering {
                let word = |bytes: &[u8; $bytes]| {
                    let first = bytes.first_chunk().expect("nothing here is shorter");
                    u64::from_be_bytes(*first)
                };
                let first = word(&self.0).cmp(&word(&other.0));
                first.then_with(|| self.0.cmp(&other.0))
            }
        }

        impl PartialOrd for $name {
            #[inline]
            fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
                Some(self.cmp(other))
            }
        }

        impl $name {
            /// Length in bytes.
            pub const BYTES: usize = $bytes;

            /// Wraps raw bytes.
            pub const fn new(bytes: [u8; $bytes]) -> Self {
                Self(bytes)
            }

            /// Returns the raw bytes.
            pub const fn as_bytes(&self) -> &[u8; $bytes] {
                &self.0
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self)
            }
        }
    };
}
pub(crate) use fixed_bytes;

/// Implements the text form of a fixed-length byte type as hex, also in JSON.
macro_rules! text_as_hex {
    ($name:ident) => {
        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&$crate::text::encode_hex(&self.0))
            }
        }

        impl std::str::FromStr for $name {
            type Err = $crate::text::HexError;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                $crate::text::decode_hex_array(text).map(Self)
            }
        }

        $crate::text::json_as_text!($name);
        $crate::schema::json_schema_as!($name, $crate::schema::fixed_hex($name::BYTES));
    };
}
pub(crate) use text_as_hex;

/// Implements the JSON form of a type with its `Display` and `FromStr` text.
macro_rules! json_as_text {
    ($name:ty $(, $($bound:tt)+)?) => {
        impl$(<$($bound)+>)? serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de $(, $($bound)+)?> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = <String as serde::Deserialize>::deserialize(deserializer)?;
                text.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}
pub(crate) use json_as_text;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excerpt_of_untrusted_text_is_short_and_harmless() {
        assert_eq!(excerpt("a\u{1b}[2J"), "\"a\\u{1b}[2J\"");
        assert_eq!(excerpt(&"x".repeat(65)), format!("\"{}\"…", "x".repeat(64)));
    }

    #[test]
    fn similar_word_is_suggested_and_unrelated_word_is_not() {
        let known = ["transfer", "state", "status"];
        for (word, expected) in [
            ("tranfser", Some("transfer")),
            ("statu", Some("status")),
            ("transfers", Some("transfer")),
            ("balance", None),
            ("s", None),
            ("", None),
        ] {
            assert_eq!(nearest_word(word, known), expected, "{word}");
        }
        assert_eq!(nearest_word(&"x".repeat(65), ["x"]), None);
    }

    #[test]
    fn decoder_matches_the_hex_crate_except_for_upper_case() {
        for high in '\0'..='\u{170}' {
            for low in '\0'..='\u{170}' {
                let text = format!("{high}{low}");
                let expected = hex::decode(&text)
                    .ok()
                    .filter(|bytes| encode_hex(bytes) == text);
                assert_eq!(decode_hex(&text).ok(), expected, "{text:?}");
            }
        }
    }

    #[test]
    fn invalid_hex_reports_the_cause() {
        assert_eq!(decode_hex("abc"), Err(HexError::Odd { digits: 3 }));
        assert_eq!(
            decode_hex("aX"),
            Err(HexError::Character {
                found: 'X',
                position: 2
            })
        );
        assert_eq!(
            decode_hex("0xab"),
            Err(HexError::Character {
                found: 'x',
                position: 2
            })
        );
        assert_eq!(
            decode_hex_array::<4>("0102"),
            Err(HexError::Length {
                expected: 4,
                found: 2
            })
        );
        assert_eq!(decode_hex_array::<2>("0aff"), Ok([10, 255]));
    }
}
