//! Character types: `text`, `varchar(n)` and `char(n)`.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use crate::error::InputError;
use crate::modifier::CharacterLimit;

/// Text without the character NUL, which keys use as an end mark and PostgreSQL refuses.
///
/// The order is by bytes, as with the collation `C`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Text(Arc<str>);

/// Error for text that contains the character NUL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("text contains the character NUL")]
pub struct NulCharacter;

impl Text {
    /// Creates a text.
    pub fn new(text: impl Into<Arc<str>>) -> Result<Self, NulCharacter> {
        let text = text.into();
        if text.as_bytes().contains(&0) {
            Err(NulCharacter)
        } else {
            Ok(Self(text))
        }
    }

    /// Returns the number of clones that share the characters.
    pub fn clone_count(&self) -> usize {
        Arc::strong_count(&self.0)
    }

    /// Applies `varchar(n)`: removes excess spaces and refuses other excess characters.
    pub(crate) fn fit(self, limit: CharacterLimit) -> Result<Self, InputError> {
        let Some(kept) = cut(&self, limit.get()) else {
            return Err(InputError::TooManyCharacters {
                type_name: "character varying",
                limit,
            });
        };
        Ok(if kept.len() == self.len() {
            self
        } else {
            Self(kept.into())
        })
    }

    /// Applies `char(n)`: as `varchar(n)`, then pads with spaces.
    pub(crate) fn pad(self, limit: CharacterLimit) -> Result<Self, InputError> {
        let Some(kept) = cut(&self, limit.get()) else {
            return Err(InputError::TooManyCharacters {
                type_name: "character",
                limit,
            });
        };
        let missing = limit.get() - kept.chars().count();
        Ok(if missing == 0 && kept.len() == self.len() {
            self
        } else {
            Self(format!("{kept}{}", " ".repeat(missing)).into())
        })
    }
}

/// Returns the first `limit` characters; `None` if another character than a space follows.
fn cut(text: &str, limit: usize) -> Option<&str> {
    match text.char_indices().nth(limit) {
        None => Some(text),
        Some((end, _)) => {
            let (kept, excess) = text.split_at(end);
            excess.bytes().all(|byte| byte == b' ').then_some(kept)
        }
    }
}

/// Returns the part of a `char(n)` that counts in comparisons.
pub fn without_padding(text: &str) -> &str {
    text.trim_end_matches(' ')
}

impl Deref for Text {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self)
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
