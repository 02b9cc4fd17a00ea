//! Formats chain data for people.
//!
//! Text from untrusted sources is printed only if it can neither move the terminal's
//! cursor nor change the direction of the surrounding text.

mod bytes;
mod event;
mod reason;
mod status;

pub(crate) use bytes::{EntryKey, sanitize, value_preview, value_text};
pub(crate) use event::EventText;
pub(crate) use pyralog_api::{HEX_PREFIX, attributes_json, is_hidden, key_text};
pub(crate) use reason::{failure_sentence, hint};
pub(crate) use status::{pending_reason, receipt_rows, status_rows, unknown_reason};
