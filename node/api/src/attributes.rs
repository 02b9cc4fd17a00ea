//! Attributes of events as text.
//!
//! The attributes of an event are canonical encodings, and the name of an attribute determines its
//! type. The specification of execution has the table.

use pyralog_io::text::is_hidden;
use std::fmt;

use borsh::BorshDeserialize;
use pyralog_primitives::action::{Key, Name};
use pyralog_primitives::governance::VoteOption;
use pyralog_primitives::receipt::{Attribute, Event};
use pyralog_primitives::text::encode_hex;
use pyralog_primitives::zk::StatementId;
use pyralog_primitives::{
    Address, Amount, Hash, LeafCount, LeafIndex, ProposalId, RollupAccountId,
};
use serde_json::{Map, Value};

/// Prefix of bytes in hex.
pub const HEX_PREFIX: &str = "hex:";

/// Returns the attributes of an event; those with known names are decoded.
pub fn attributes_json(event: &Event) -> Map<String, Value> {
    let decoded = event.attributes.iter().map(|attribute| {
        let text = attribute_text(attribute).unwrap_or_else(|| encode_hex(&attribute.value));
        (attribute.name.to_string(), Value::String(text))
    });
    decoded.collect()
}

/// Decodes the value of an attribute, if its name is known and its bytes have the
/// expected encoding. Amounts are in base units, as in all JSON.
pub fn attribute_text(attribute: &Attribute) -> Option<String> {
    let bytes = &attribute.value;
    match attribute.name.as_str() {
        "from" | "to" | "owner" | "keeper" | "validator" => decode::<Address>(bytes),
        "amount" => {
            let amount: Amount = borsh::from_slice(bytes).ok()?;
            Some(amount.get().to_string())
        }
        "namespace" | "journal" | "rollup" | "auction" | "log" | "database" => {
            decode::<Name>(bytes)
        }
        "account" => decode::<RollupAccountId>(bytes),
        "key" => {
            let key: Key = borsh::from_slice(bytes).ok()?;
            Some(key_text(&key))
        }
        "index" => decode::<LeafIndex>(bytes),
        "count" | "needed" => decode::<LeafCount>(bytes),
        "proposal" => decode::<ProposalId>(bytes),
        "statement" => decode::<StatementId>(bytes),
        "option" => borsh::from_slice::<VoteOption>(bytes)
            .ok()
            .map(|option| option.as_str().to_owned()),
        "digest" | "root" => decode::<Hash>(bytes),
        _ => None,
    }
}

fn decode<T: BorshDeserialize + fmt::Display>(bytes: &[u8]) -> Option<String> {
    let value = borsh::from_slice::<T>(bytes).ok()?;
    Some(value.to_string())
}

/// Formats a key as text if it is harmless for a terminal, and otherwise as hex. No two keys have the
/// same text.
pub fn key_text(key: &[u8]) -> String {
    match std::str::from_utf8(key) {
        Ok(text)
            if !text.is_empty() && !text.starts_with(HEX_PREFIX) && !text.contains(is_hidden) =>
        {
            text.to_owned()
        }
        _ => format!("{HEX_PREFIX}{}", encode_hex(key)),
    }
}
