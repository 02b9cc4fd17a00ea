//! Formats chain data for people.
//!
//! Text from untrusted sources is printed only if it can neither move the terminal's
//! cursor nor change the direction of the surrounding text.

mod bytes;
mod event;
mod status;

pub(crate) use bytes::{EntryKey, value_preview, value_text};
pub(crate) use event::EventText;
pub(crate) use pyralog_api::{HEX_PREFIX, attributes_json, key_text};
pub(crate) use pyralog_io::text::{is_hidden, sanitize};
pub(crate) use status::{receipt_rows, status_rows};
