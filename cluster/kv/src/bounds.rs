//! Bounds of a scan.
//!
//! The engine skips deleted rows until it finds a live one or reaches a bound. A caller that only
//! compared the keys that it gets would wait for all tombstones next to its range. So each
//! [`Cursor`](crate::Cursor) has bounds.

/// Range of encoded keys that a cursor cannot leave.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyBounds {
    pub(crate) start: Vec<u8>,
    /// Key after the last one; `None` for the end of the family.
    pub(crate) end: Option<Vec<u8>>,
}

impl KeyBounds {
    /// Returns the keys from `start` up to `end`, exclusive.
    pub fn between(start: Vec<u8>, end: Vec<u8>) -> Self {
        let end = Some(if end < start { start.clone() } else { end });
        Self { start, end }
    }

    /// Returns the keys that begin with a prefix.
    pub fn prefix(prefix: &[u8]) -> Self {
        let last = prefix.iter().rposition(|byte| *byte != u8::MAX);
        Self {
            start: prefix.to_vec(),
            end: last.map(|last| [&prefix[..last], &[prefix[last] + 1]].concat()),
        }
    }

    /// Returns all keys, for a scan that reads to the end of its family.
    pub fn whole_family() -> Self {
        Self::prefix(&[])
    }

    /// Leaves out the keys before `start`.
    #[must_use]
    pub fn starting_at(self, start: Vec<u8>) -> Self {
        let start = start.max(self.start);
        match self.end {
            Some(end) => Self::between(start, end),
            None => Self { start, end: None },
        }
    }

    /// Returns the lower bound, which is inclusive.
    pub fn start(&self) -> &[u8] {
        &self.start
    }

    /// Reports whether a key is within the bounds.
    pub fn contains(&self, key: &[u8]) -> bool {
        self.start() <= key && self.end.as_deref().is_none_or(|end| key < end)
    }
}
