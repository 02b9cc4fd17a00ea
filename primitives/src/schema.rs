//! JSON Schemas of the types whose JSON form is a string.
//!
//! Each schema names the canonical encoding of its type in `x-encoding`, because the string does not
//! determine it. With that, client libraries generate their codecs from the `OpenRPC` document.

use schemars::{Schema, json_schema};

/// Implements `JsonSchema` for a type. A generic type is inlined; others are named definitions.
macro_rules! json_schema_as {
    ($name:ident<const $max:ident>, $schema:expr) => {
        impl<const $max: usize> schemars::JsonSchema for $name<$max> {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> std::borrow::Cow<'static, str> {
                format!(concat!(stringify!($name), "{}"), $max).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                $schema
            }
        }
    };
    ($name:ident, $schema:expr) => {
        impl schemars::JsonSchema for $name {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                $schema
            }
        }
    };
}
pub(crate) use json_schema_as;

/// Returns the schema of a string that matches `pattern`.
pub(crate) fn string(pattern: &str, encoding: &str) -> Schema {
    json_schema!({ "type": "string", "pattern": format!("^({pattern})$"), "x-encoding": encoding })
}

/// Returns the schema of an unsigned integer in decimal.
pub(crate) fn decimal(bits: u32) -> Schema {
    let digits_max = (u128::MAX >> (u128::BITS - bits)).ilog10();
    string(
        &format!("0|[1-9][0-9]{{0,{digits_max}}}"),
        &format!("u{bits}"),
    )
}

/// Returns the schema of a fixed number of bytes in hex.
pub(crate) fn fixed_hex(bytes: usize) -> Schema {
    string(
        &format!("[0-9a-f]{{{}}}", 2 * bytes),
        &format!("[u8; {bytes}]"),
    )
}

/// Limits the length of a string.
pub(crate) fn with_length_max(mut schema: Schema, length_max: usize) -> Schema {
    schema.insert("maxLength".to_owned(), length_max.into());
    schema
}
