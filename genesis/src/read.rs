//! Reads TOML into a draft.
//!
//! This module checks each value on its own: that the key exists, that the type is right,
//! and that the text is well-formed. The module `rules` checks values against each other.

mod fields;
mod key_depth;
mod section;
mod source;
mod suggest;

pub(crate) use fields::read_draft;
pub(crate) use section::TEXT_BYTES_MAX;
pub(crate) use source::Document;
pub use source::GENESIS_BYTES_MAX;
