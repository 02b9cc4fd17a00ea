//! Scalars of the schema. Each is a string with the same text as in JSON-RPC.

use std::fmt::Display;
use std::str::FromStr;

use async_graphql::{Error, ErrorExtensions, Result};
use serde::{Deserialize, Deserializer, Serialize, de};
use serde_json::Value;

macro_rules! text_scalar {
    ($name:ident, $text:literal, $description:literal) => {
        #[derive(Serialize, Deserialize)]
        pub(super) struct $name(#[serde(deserialize_with = "text_or_integer")] String);

        async_graphql::scalar!($name, $text, $description);

        impl $name {
            pub(super) fn of(value: impl Display) -> Self {
                Self(value.to_string())
            }

            pub(super) fn get<T: FromStr<Err: Display>>(&self) -> Result<T> {
                parse(&self.0)
            }
        }
    };
}

text_scalar!(
    BigInt,
    "BigInt",
    "Unsigned integer of up to 128 bits, as a decimal string. An argument may also be a number."
);
text_scalar!(
    Address,
    "Address",
    "Address of an account or validator: pyr1…"
);
text_scalar!(Hex, "Hex", "Hash, key or bytes, in lower-case hex.");

fn text_or_integer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::String(text) => Ok(text),
        Value::Number(number) if number.is_u64() => Ok(number.to_string()),
        _ => Err(de::Error::custom("expected a string")),
    }
}

/// Parses an argument.
pub(super) fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T> {
    text.parse().map_err(invalid_argument)
}

pub(super) fn invalid_argument(problem: impl Display) -> Error {
    Error::new(format!("invalid argument: {problem}")).extend_with(|_, extensions| {
        extensions.set("reason", "wrong_parameters");
        extensions.set("retryable", false);
    })
}
