//! Byte string that is stored inline if it is short.
//!
//! Accounts, addresses and amounts fit inline, so cloning them does not allocate.
//!
//! Invariant: equality, order and hash are those of the byte slice.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::ops::Deref;

/// Maximum length of an inline string. Too low, below 24: accounts are allocated. Too high:
/// the type grows beyond the 32 bytes that the other variant needs.
const INLINE_BYTES_MAX: usize = 30;

#[derive(Clone)]
pub(super) enum SmallBytes {
    Inline {
        length: u8,
        buffer: [u8; INLINE_BYTES_MAX],
    },
    Heap(Vec<u8>),
}

impl SmallBytes {
    pub(super) fn into_vec(self) -> Vec<u8> {
        match self {
            Self::Inline { .. } => self.to_vec(),
            Self::Heap(bytes) => bytes,
        }
    }
}

impl From<Vec<u8>> for SmallBytes {
    fn from(bytes: Vec<u8>) -> Self {
        match u8::try_from(bytes.len()) {
            Ok(length) if bytes.len() <= INLINE_BYTES_MAX => {
                let mut buffer = [0; INLINE_BYTES_MAX];
                buffer[..bytes.len()].copy_from_slice(&bytes);
                Self::Inline { length, buffer }
            }
            _ => Self::Heap(bytes),
        }
    }
}

impl Default for SmallBytes {
    fn default() -> Self {
        Vec::new().into()
    }
}

impl Deref for SmallBytes {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            Self::Inline { length, buffer } => &buffer[..usize::from(*length)],
            Self::Heap(bytes) => bytes,
        }
    }
}

impl PartialEq for SmallBytes {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for SmallBytes {}

impl PartialOrd for SmallBytes {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for SmallBytes {
    fn cmp(&self, other: &Self) -> Ordering {
        (**self).cmp(other)
    }
}

impl Hash for SmallBytes {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inline_and_allocated_strings_behave_like_slices() {
        let lengths = [0, 1, INLINE_BYTES_MAX, INLINE_BYTES_MAX + 1, 256];
        let all = lengths.map(|length| [vec![0; length], vec![7; length]]);
        for one in all.as_flattened() {
            let small = SmallBytes::from(one.clone());
            for other in all.as_flattened() {
                let other_small = SmallBytes::from(other.clone());
                assert_eq!(small.cmp(&other_small), one.cmp(other));
                assert_eq!(small == other_small, one == other);
            }
            assert_eq!(small.into_vec(), *one);
        }
    }
}
