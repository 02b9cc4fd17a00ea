//! Syntax tree of a regular expression, with the greediness of each part.

use std::ops::RangeInclusive;
use std::sync::Arc;

/// Part of an expression.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) kind: Kind,
    pub(super) traits: Traits,
}

#[derive(Debug)]
pub(super) enum Kind {
    Set(Arc<CharacterSet>),
    Anchor(Anchor),
    Sequence(Vec<Node>),
    Alternatives(Vec<Node>),
    Repetition(Box<Node>, Bounds),
    /// Capturing group with its number, from 1.
    Group(usize, Box<Node>),
}

/// Number of repetitions.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    pub(super) min: u8,
    pub(super) max: Option<u8>,
}

/// Condition on a position between two characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Anchor {
    TextStart,
    TextEnd,
    LineStart,
    LineEnd,
    WordStart,
    WordEnd,
    WordBoundary,
    NoWordBoundary,
}

/// Properties that decide how a match is divided among the parts of an expression.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Traits {
    /// Whether the longest match is preferred; `None` if all matches have one length.
    pub(super) is_greedy: Option<bool>,
    /// Set if there are greedy and lazy parts.
    pub(super) is_mixed: bool,
    pub(super) has_groups: bool,
}

impl Traits {
    pub(super) fn with_greediness(is_greedy: Option<bool>) -> Self {
        Self {
            is_greedy,
            ..Self::default()
        }
    }

    /// Adds the traits of a later or inner part. The first preference wins.
    pub(super) fn combine(self, next: Self) -> Self {
        let has_conflict = self
            .is_greedy
            .zip(next.is_greedy)
            .is_some_and(|(one, two)| one != two);
        Self {
            is_greedy: self.is_greedy.or(next.is_greedy),
            is_mixed: self.is_mixed || next.is_mixed || has_conflict,
            has_groups: self.has_groups || next.has_groups,
        }
    }

    pub(super) fn is_lazy(self) -> bool {
        self.is_greedy == Some(false)
    }
}

impl Node {
    pub(super) fn leaf(kind: Kind) -> Self {
        Self {
            kind,
            traits: Traits::default(),
        }
    }

    pub(super) fn sequence(parts: Vec<Self>) -> Self {
        let traits = parts
            .iter()
            .map(|part| part.traits)
            .fold(Traits::default(), Traits::combine);
        Self {
            kind: Kind::Sequence(parts),
            traits,
        }
    }
}

/// Set of characters.
#[derive(Debug, Default)]
pub(super) struct CharacterSet {
    /// Bitmap of the characters of ASCII.
    pub(super) ascii: u128,
    /// Code points beyond ASCII.
    pub(super) ranges: Vec<RangeInclusive<u32>>,
    /// Set if the ranges have the characters that do not belong to the set.
    is_inverted: bool,
}

impl CharacterSet {
    pub(super) fn add_range(&mut self, first: u32, last: u32) {
        for code in first..=last.min(0x7f) {
            self.ascii |= 1 << code;
        }
        if last > 0x7f {
            self.ranges.push(first..=last);
        }
    }

    pub(super) fn add_ascii(&mut self, is_member: impl Fn(&u8) -> bool) {
        for code in (0..0x80_u8).filter(is_member) {
            self.ascii |= 1 << code;
        }
    }

    /// Adds the other case of each letter.
    pub(super) fn ignore_case(&mut self) {
        let letters = (self.ascii >> b'A' | self.ascii >> b'a') & ((1 << 26) - 1);
        self.ascii |= letters << b'A' | letters << b'a';
    }

    pub(super) fn invert(&mut self) {
        self.ascii = !self.ascii;
        self.is_inverted = !self.is_inverted;
    }

    pub(super) fn contains(&self, character: char) -> bool {
        let code = u32::from(character);
        if character.is_ascii() {
            return self.ascii >> code & 1 == 1;
        }
        self.ranges.iter().any(|range| range.contains(&code)) != self.is_inverted
    }
}

/// Reports whether a byte belongs to a word.
pub(super) fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}
