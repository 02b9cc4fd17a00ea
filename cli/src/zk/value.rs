//! JSON representation of values in claims and witnesses: bytes as hex, 64-bit numbers as
//! strings.
//!
//! No error contains the parsed value, which may be a secret.

use std::fmt;
use std::str::FromStr;

use pyralog_primitives::text::{decode_hex_array, encode_hex};
use pyralog_zk::groth16::PublicInput;
use pyralog_zk::stark::TreeDigest;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Error of parsing a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ValueError {
    #[error("expected {bytes} bytes as {} hex digits", 2 * bytes)]
    Hex { bytes: usize },
    #[error(
        "the number is not below the order of the BN254 scalar field; its bytes are \
         little-endian: for a random number, use 31 random bytes and then 00"
    )]
    FieldElement,
    #[error(
        "element {index} of the digest is not below 2^64 - 2^32 + 1; its bytes are little-endian"
    )]
    Digest { index: usize },
    #[error("expected a whole number below 2^64, as a string of digits")]
    Integer,
}

/// Array of `N` bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HexBytes<const N: usize>(pub(crate) [u8; N]);

/// Element of the scalar field of BN254: 32 bytes, little-endian.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FieldElement(pub(crate) PublicInput);

/// Digest of an `Rp64_256` hash tree: four field elements of eight bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Digest(pub(crate) TreeDigest);

/// Unsigned 64-bit number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DecimalU64(pub(crate) u64);

impl<const N: usize> FromStr for HexBytes<N> {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        let bytes = decode_hex_array(text);
        bytes.map(Self).map_err(|_| ValueError::Hex { bytes: N })
    }
}

impl<const N: usize> fmt::Display for HexBytes<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&encode_hex(&self.0))
    }
}

impl FromStr for FieldElement {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        let HexBytes(bytes) = text.parse()?;
        let input = PublicInput::from_bytes(bytes);
        input.map(Self).map_err(|_| ValueError::FieldElement)
    }
}

impl fmt::Display for FieldElement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        HexBytes(self.0.to_bytes()).fmt(f)
    }
}

impl FromStr for Digest {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        let HexBytes(bytes) = text.parse()?;
        let digest = TreeDigest::from_bytes(bytes);
        digest.map(Self).map_err(|problem| ValueError::Digest {
            index: problem.index,
        })
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        HexBytes(self.0.to_bytes()).fmt(f)
    }
}

impl FromStr for DecimalU64 {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        let number: u64 = text.parse().map_err(|_| ValueError::Integer)?;
        // Each number has one spelling: no sign, no leading zeros.
        if number.to_string() == text {
            Ok(Self(number))
        } else {
            Err(ValueError::Integer)
        }
    }
}

impl fmt::Display for DecimalU64 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

macro_rules! json_as_text {
    ($name:ty $(, $bound:tt)?) => {
        impl $(<const $bound: usize>)? Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de $(, const $bound: usize)?> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = String::deserialize(deserializer)?;
                text.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}
json_as_text!(HexBytes<N>, N);
json_as_text!(FieldElement);
json_as_text!(Digest);
json_as_text!(DecimalU64);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_value_has_a_single_spelling() {
        let number = format!("07{}", "00".repeat(31));
        assert_eq!(number.parse::<FieldElement>().unwrap().to_string(), number);
        assert_eq!(number.parse::<Digest>().unwrap().to_string(), number);
        for text in ["", "7", "07", &"0g".repeat(32), &"00".repeat(33)] {
            let refused = Err(ValueError::Hex { bytes: 32 });
            assert_eq!(text.parse::<HexBytes<32>>(), refused, "{text}");
        }
        let high = "ff".repeat(32);
        assert_eq!(high.parse::<FieldElement>(), Err(ValueError::FieldElement));
        let refused = Err(ValueError::Digest { index: 0 });
        assert_eq!(high.parse::<Digest>(), refused);
        assert_eq!("18446744073709551615".parse(), Ok(DecimalU64(u64::MAX)));
        for text in ["", "+1", "01", "-1", "1.0", "18446744073709551616"] {
            assert_eq!(
                text.parse::<DecimalU64>(),
                Err(ValueError::Integer),
                "{text}"
            );
        }
    }
}
