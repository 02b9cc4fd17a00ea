//! Lines and mistyped keys of a TOML document, for the errors of the genesis file and of the configuration file.

use std::cell::OnceCell;
use std::fmt;

/// Maximum length of a mistyped key.
const KEY_BYTES_MAX: usize = 64;
/// Minimum length of a prefix that suggests a key; shorter ones match too many.
pub const PREFIX_BYTES_MIN: usize = 3;

/// Line number in a document, from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Line(u32);

impl Line {
    /// Creates a line number.
    pub const fn new(number: u32) -> Self {
        Self(number)
    }

    /// Returns the number.
    pub const fn get(self) -> u32 {
        self.0
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}", self.0)
    }
}

/// Converts byte offsets to lines. Most documents have no errors, so the lines are
/// counted on first use.
#[derive(Debug)]
pub struct LineIndex<'t> {
    text: &'t str,
    ends: OnceCell<Vec<usize>>,
}

impl<'t> LineIndex<'t> {
    /// Creates the index of a text.
    pub fn of(text: &'t str) -> Self {
        let ends = OnceCell::new();
        Self { text, ends }
    }

    /// Returns the line of a byte offset.
    pub fn line_at(&self, offset: usize) -> Line {
        let is_end = |(at, byte): (usize, u8)| (byte == b'\n').then_some(at);
        let ends = self.ends.get_or_init(|| {
            let bytes = self.text.bytes().enumerate();
            bytes.filter_map(is_end).collect()
        });
        let before = ends.partition_point(|end| *end < offset);
        Line::new(u32::try_from(before + 1).unwrap_or(u32::MAX))
    }
}

/// Returns a mistyped key in lower case with underscores; `None` if it is too long for a typing error.
pub fn normalize_key(key: &str) -> Option<String> {
    (key.len() <= KEY_BYTES_MAX).then(|| key.to_lowercase().replace(['-', ' '], "_"))
}
