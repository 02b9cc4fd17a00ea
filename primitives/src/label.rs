//! Short texts that are safe to print.

use std::fmt;
use std::str::FromStr;

use borsh::{BorshDeserialize, BorshSerialize};

use crate::codec::{BoundError, Bytes};
use crate::schema::{self, json_schema_as};
use crate::text::json_as_text;

/// Text of 1 to `MAX` printable ASCII characters, without a space at either end. Other scripts are
/// excluded because they have look-alike letters and marks that reverse the text direction.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize)]
pub struct Label<const MAX: usize>(String);

impl<const MAX: usize> Label<MAX> {
    /// Returns the text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl<const MAX: usize> FromStr for Label<MAX> {
    type Err = BoundError;

    fn from_str(text: &str) -> Result<Self, BoundError> {
        let (what, found) = ("text", text.len());
        if found > MAX {
            return Err(BoundError::TooMany {
                what,
                found,
                max: MAX,
            });
        }
        let is_printable = text.bytes().all(|byte| matches!(byte, b' '..=b'~'));
        if text.is_empty() || !is_printable || text.trim() != text {
            let rule =
                "use printable ASCII characters, at least one, without a space at either end";
            return Err(BoundError::Rule { what, rule });
        }
        Ok(Self(text.to_owned()))
    }
}

impl<const MAX: usize> fmt::Display for Label<MAX> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl<const MAX: usize> BorshDeserialize for Label<MAX> {
    fn deserialize_reader<R: std::io::Read>(reader: &mut R) -> std::io::Result<Self> {
        let bytes = Bytes::<MAX>::deserialize_reader(reader)?;
        // The lossy form of bytes that are not UTF-8 is invalid too.
        Ok(String::from_utf8_lossy(&bytes).parse()?)
    }
}

json_as_text!(Label<MAX>, const MAX: usize);
json_schema_as!(Label<const MAX>, schema::with_length_max(schema::string("[!-~]([ -~]*[!-~])?", "string"), MAX));

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_rejects_text_that_could_mislead_a_terminal() {
        assert!("A & B".parse::<Label<5>>().is_ok());
        for bad in ["", " a", "a ", "a\tb", "\u{1b}[2J", "a\u{202e}", "abcdef"] {
            assert!(bad.parse::<Label<5>>().is_err(), "{bad:?}");
            let encoded = borsh::to_vec(bad).unwrap();
            assert!(borsh::from_slice::<Label<5>>(&encoded).is_err(), "{bad:?}");
        }
    }
}
