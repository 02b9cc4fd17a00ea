//! Position of an event reader.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use pyralog_primitives::text::excerpt;
use pyralog_primitives::{Height, NumberError};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Position of an event: block height, transaction index, event index. Written as
/// `7.0.2`. Readers resume *after* this event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cursor {
    /// Height of the block.
    pub height: Height,
    /// Index of the transaction in the block, counted from 0.
    pub position: u32,
    /// Index of the event in the transaction, counted from 0.
    pub event: u32,
}

/// Error when parsing a cursor.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CursorError {
    /// The text does not have three parts.
    #[error("{0} is not a cursor; write height.transaction.event, such as 7.0.2")]
    Parts(String),
    /// A part is not a number.
    #[error(transparent)]
    Number(#[from] NumberError),
}

impl Cursor {
    /// Returns the end of a block: the reader resumes with the next block.
    pub const fn end_of(height: Height) -> Self {
        Self {
            height,
            position: u32::MAX,
            event: u32::MAX,
        }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.height, self.position, self.event)
    }
}

impl FromStr for Cursor {
    type Err = CursorError;

    fn from_str(text: &str) -> Result<Self, CursorError> {
        let parts: Vec<&str> = text.split('.').collect();
        let [height, position, event] = parts[..] else {
            return Err(CursorError::Parts(excerpt(text)));
        };
        let small = |part: &str| -> Result<u32, CursorError> {
            // Parse like a height, which accepts only the canonical form of a number.
            let number: Height = part.parse()?;
            let too_large = |_| NumberError::TooLarge(excerpt(part));
            Ok(u32::try_from(number.get()).map_err(too_large)?)
        };
        Ok(Self {
            height: height.parse()?,
            position: small(position)?,
            event: small(event)?,
        })
    }
}

impl JsonSchema for Cursor {
    fn schema_name() -> Cow<'static, str> {
        "Cursor".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "pattern": r"^[0-9]+\.[0-9]+\.[0-9]+$" })
    }
}

impl Serialize for Cursor {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Cursor {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_round_trips_and_sorts_in_event_order() {
        let cursor = |text: &str| text.parse::<Cursor>().unwrap();
        for text in [
            "0.0.0",
            "7.0.2",
            "18446744073709551615.4294967295.4294967295",
        ] {
            assert_eq!(cursor(text).to_string(), text);
        }
        assert!(cursor("7.0.2") < cursor("7.1.0") && cursor("7.9.9") < cursor("10.0.0"));
        assert!(Cursor::end_of(Height::new(7)) < cursor("8.0.0"));
    }

    #[test]
    fn invalid_cursor_is_rejected() {
        for text in [
            "",
            "7",
            "7.0",
            "7.0.0.0",
            "7..0",
            "a.0.0",
            "07.0.0",
            "7.0.4294967296",
        ] {
            assert!(text.parse::<Cursor>().is_err(), "{text}");
        }
    }
}
