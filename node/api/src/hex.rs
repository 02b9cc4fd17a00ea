//! Canonical encoding as hex strings in JSON.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use pyralog_primitives::codec::{Canonical, DecodeError};
use pyralog_primitives::text::{HexError, decode_hex, encode_hex};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A value that is serialized as its canonical encoding in lower-case hex.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hex<T>(pub T);

/// Error when parsing a value from hex.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HexValueError {
    /// The text is longer than any value of this type.
    #[error("{digits} hex digits are too many; the limit is {max}")]
    TooLong {
        /// Number of digits.
        digits: usize,
        /// Maximum number of digits.
        max: usize,
    },
    /// The text is not valid hex.
    #[error(transparent)]
    Hex(#[from] HexError),
    /// The bytes are not a canonical encoding of the type.
    #[error(transparent)]
    Decode(#[from] DecodeError),
}

impl<T: Canonical> FromStr for Hex<T> {
    type Err = HexValueError;

    fn from_str(text: &str) -> Result<Self, HexValueError> {
        let (digits, max) = (text.len(), 2 * T::ENCODED_BYTES_MAX);
        if digits > max {
            return Err(HexValueError::TooLong { digits, max });
        }
        Ok(Self(T::decode(&decode_hex(text)?)?))
    }
}

impl<T: Canonical> fmt::Display for Hex<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&encode_hex(&self.0.encode()))
    }
}

impl<T: Canonical> Serialize for Hex<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<T: JsonSchema> JsonSchema for Hex<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        format!("Hex{}", T::schema_name()).into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let content = generator.subschema_for::<T>();
        json_schema!({ "type": "string", "pattern": "^([0-9a-f]{2})*$", "x-canonical": content })
    }
}

impl<'de, T: Canonical> Deserialize<'de> for Hex<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = <Cow<'_, str>>::deserialize(deserializer)?;
        text.parse().map_err(D::Error::custom)
    }
}
