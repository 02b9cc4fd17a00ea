//! Parser of PostgreSQL's advanced regular expressions.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::{SqlError, is_space};

use super::tree::{Anchor, Bounds, CharacterSet, Kind, Node, Traits, is_word};
use super::{Flags, invalid, too_complex};

/// Maximum nesting of parentheses. Too low: generated patterns are refused. Too high: the stack
/// overflows.
const DEPTH_MAX: usize = 64;
/// Largest code of a character that an escape may have.
const CODE_MAX: u32 = 0x7fff_fffe;

/// Parses a pattern. Returns its tree and the number of its groups.
pub(super) fn parse(pattern: &str, flags: Flags) -> Result<(Node, usize), SqlError> {
    let mut parser = Parser {
        rest: pattern,
        flags,
        group_count: 0,
        closed_groups: BTreeSet::new(),
    };
    parser.options()?;
    if parser.flags.is_literal {
        let characters = parser.rest.chars().map(|next| parser.literal(next.into()));
        return Ok((Node::sequence(characters.collect()), 0));
    }
    let tree = parser.alternatives(0)?;
    if !parser.rest.is_empty() {
        return Err(unbalanced_parentheses());
    }
    Ok((tree, parser.group_count))
}

struct Parser<'pattern> {
    rest: &'pattern str,
    flags: Flags,
    group_count: usize,
    closed_groups: BTreeSet<usize>,
}

/// Meaning of a backslash and the characters after it.
enum Escape {
    Character(u32),
    /// Class such as `\d`, by its letter.
    Class(char),
    Anchor(Anchor),
    BackReference(usize),
}

impl Parser<'_> {
    fn next(&mut self) -> Option<char> {
        let next = self.rest.chars().next()?;
        self.rest = &self.rest[next.len_utf8()..];
        Some(next)
    }

    fn accept(&mut self, prefix: &str) -> bool {
        let rest = self.rest.strip_prefix(prefix);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn is_at_digit(&self) -> bool {
        self.rest.starts_with(|next: char| next.is_ascii_digit())
    }

    /// Skips the white space and comments of the expanded syntax.
    fn skip_blanks(&mut self) {
        while self.flags.is_extended {
            self.rest = self.rest.trim_start_matches(is_space);
            if !self.accept("#") {
                break;
            }
            self.rest = self.rest.split_once('\n').map_or("", |(_, rest)| rest);
        }
    }

    fn skip_comments(&mut self) {
        self.skip_blanks();
        while self.accept("(?#") {
            self.rest = self.rest.split_once(')').map_or("", |(_, rest)| rest);
            self.skip_blanks();
        }
    }

    /// Reads the prefixes `***=` and `***:`, and options such as `(?i)`.
    fn options(&mut self) -> Result<(), SqlError> {
        let flags = self.flags;
        if flags.is_literal && (flags.is_extended || flags.has_lines || flags.has_line_anchors) {
            return Err(invalid("invalid argument to regex function"));
        }
        if flags.is_literal || self.accept("***=") {
            self.flags.is_literal = true;
            return Ok(());
        }
        self.accept("***:");
        if let Some(rest) = self.rest.strip_prefix("(?")
            && rest.starts_with(|next: char| next.is_ascii_alphabetic())
        {
            let error = || invalid("invalid embedded option");
            let (options, rest) = rest.split_once(')').ok_or_else(error)?;
            for option in options.chars() {
                if option == 'g' || !self.flags.apply(option)? {
                    return Err(error());
                }
            }
            self.rest = rest;
        }
        Ok(())
    }

    fn alternatives(&mut self, depth: usize) -> Result<Node, SqlError> {
        if depth > DEPTH_MAX {
            return Err(too_complex());
        }
        let first = self.branch(depth)?;
        if !self.rest.starts_with('|') {
            return Ok(first);
        }
        let mut branches = vec![first];
        while self.accept("|") {
            branches.push(self.branch(depth)?);
        }
        let greedy = Traits::with_greediness(Some(true));
        let traits = branches
            .iter()
            .map(|branch| branch.traits)
            .fold(greedy, Traits::combine);
        Ok(Node {
            kind: Kind::Alternatives(branches),
            traits,
        })
    }

    /// Parses a sequence. Neighbours without groups and with one greediness form one part, whose
    /// length is chosen as a whole.
    fn branch(&mut self, depth: usize) -> Result<Node, SqlError> {
        let (mut parts, mut plain) = (Vec::new(), Vec::new());
        let mut traits = Traits::default();
        loop {
            self.skip_comments();
            if self.rest.is_empty() || self.rest.starts_with(['|', ')']) {
                break;
            }
            let piece = self.piece(depth)?;
            traits = traits.combine(piece.traits);
            if !traits.is_mixed && !traits.has_groups {
                plain.push(piece);
                continue;
            }
            if !plain.is_empty() {
                parts.push(Node::sequence(std::mem::take(&mut plain)));
            }
            parts.push(piece);
            traits = Traits::default();
        }
        if !plain.is_empty() {
            parts.push(Node::sequence(plain));
        }
        Ok(Node::sequence(parts))
    }

    /// Parses an atom and its quantifier.
    fn piece(&mut self, depth: usize) -> Result<Node, SqlError> {
        if self.quantifier()?.is_some() {
            return Err(invalid("quantifier operand invalid"));
        }
        let atom = self.atom(depth)?;
        if matches!(atom.kind, Kind::Anchor(_)) {
            return Ok(atom);
        }
        self.skip_comments();
        Ok(match self.quantifier()? {
            None => atom,
            Some((Bounds { max: Some(0), .. }, _)) => Node::sequence(Vec::new()),
            Some((bounds, traits)) => Node {
                traits: traits.combine(atom.traits),
                kind: Kind::Repetition(Box::new(atom), bounds),
            },
        })
    }

    fn quantifier(&mut self) -> Result<Option<(Bounds, Traits)>, SqlError> {
        let start = self.rest;
        let first = self.next();
        if first == Some('{') {
            self.skip_blanks();
        }
        let mut is_range = true;
        let (min, max) = match first {
            Some('*') => (0, None),
            Some('+') => (1, None),
            Some('?') => (0, Some(1)),
            Some('{') if self.is_at_digit() => {
                let min = self.count()?.ok_or_else(invalid_count)?;
                is_range = self.accept(",");
                let max = if is_range { self.count()? } else { Some(min) };
                if self.rest.is_empty() {
                    return Err(invalid("braces {} not balanced"));
                }
                if !self.accept("}") || max.is_some_and(|max| max < min) {
                    return Err(invalid_count());
                }
                (min, max)
            }
            _ => {
                self.rest = start;
                return Ok(None);
            }
        };
        let is_greedy = !self.accept("?");
        Ok(Some((
            Bounds { min, max },
            Traits::with_greediness(is_range.then_some(is_greedy)),
        )))
    }

    fn count(&mut self) -> Result<Option<u8>, SqlError> {
        self.skip_blanks();
        if !self.is_at_digit() {
            return Ok(None);
        }
        let count = self
            .number(10, 1, usize::MAX)
            .and_then(|count| u8::try_from(count).ok());
        self.skip_blanks();
        count.map(Some).ok_or_else(invalid_count)
    }

    fn number(&mut self, radix: u32, digits_min: usize, digits_max: usize) -> Option<u32> {
        let count = self
            .rest
            .chars()
            .take(digits_max)
            .take_while(|next| next.is_digit(radix))
            .count();
        let (digits, rest) = self.rest.split_at(count);
        self.rest = rest;
        let number = u32::from_str_radix(digits, radix).ok()?;
        (count >= digits_min && number <= CODE_MAX).then_some(number)
    }

    fn atom(&mut self, depth: usize) -> Result<Node, SqlError> {
        let anchor = |anchor| Node::leaf(Kind::Anchor(anchor));
        Ok(match self.next().expect("a branch ends with the pattern") {
            '^' if self.flags.has_line_anchors => anchor(Anchor::LineStart),
            '$' if self.flags.has_line_anchors => anchor(Anchor::LineEnd),
            '^' => anchor(Anchor::TextStart),
            '$' => anchor(Anchor::TextEnd),
            '.' => self.set(CharacterSet::default(), true),
            '(' => self.group(depth)?,
            '[' if self.accept("[:<:]]") => anchor(Anchor::WordStart),
            '[' if self.accept("[:>:]]") => anchor(Anchor::WordEnd),
            '[' => self.brackets()?,
            '\\' => match self.escape()? {
                Escape::Character(code) => self.literal(code),
                Escape::Anchor(found) => anchor(found),
                Escape::Class(letter) => {
                    let mut set = CharacterSet::default();
                    add_shorthand(&mut set, letter);
                    self.set(set, false)
                }
                Escape::BackReference(group) if self.closed_groups.contains(&group) => {
                    return Err(SqlError::unsupported(
                        "a back reference in a regular expression",
                    ));
                }
                Escape::BackReference(_) => return Err(invalid("invalid backreference number")),
            },
            next => self.literal(next.into()),
        })
    }

    fn group(&mut self, depth: usize) -> Result<Node, SqlError> {
        if ["?=", "?!", "?<=", "?<!"]
            .iter()
            .any(|mark| self.rest.starts_with(mark))
        {
            return Err(SqlError::unsupported("lookaround in regular expressions"));
        }
        let is_capturing = !self.accept("?:");
        self.group_count += usize::from(is_capturing);
        let number = self.group_count;
        let inner = self.alternatives(depth + 1)?;
        if !self.accept(")") {
            return Err(unbalanced_parentheses());
        }
        if !is_capturing {
            return Ok(inner);
        }
        self.closed_groups.insert(number);
        Ok(Node {
            traits: Traits {
                has_groups: true,
                ..inner.traits
            },
            kind: Kind::Group(number, Box::new(inner)),
        })
    }

    fn literal(&self, code: u32) -> Node {
        let mut set = CharacterSet::default();
        set.add_range(code, code);
        self.set(set, false)
    }

    /// Applies the flags to a set or to its complement.
    fn set(&self, mut set: CharacterSet, is_negated: bool) -> Node {
        if self.flags.is_case_insensitive {
            set.ignore_case();
        }
        if is_negated {
            if self.flags.has_lines {
                set.add_range('\n'.into(), '\n'.into());
            }
            set.invert();
        }
        Node::leaf(Kind::Set(Arc::new(set)))
    }

    fn escape(&mut self) -> Result<Escape, SqlError> {
        if self.is_at_digit() {
            return self.numeric_escape();
        }
        let code = match self.next().ok_or_else(invalid_escape)? {
            letter @ ('d' | 'D' | 's' | 'S' | 'w' | 'W') => return Ok(Escape::Class(letter)),
            'A' => return Ok(Escape::Anchor(Anchor::TextStart)),
            'Z' => return Ok(Escape::Anchor(Anchor::TextEnd)),
            'm' => return Ok(Escape::Anchor(Anchor::WordStart)),
            'M' => return Ok(Escape::Anchor(Anchor::WordEnd)),
            'y' => return Ok(Escape::Anchor(Anchor::WordBoundary)),
            'Y' => return Ok(Escape::Anchor(Anchor::NoWordBoundary)),
            'a' => Some(0x07),
            'b' => Some(0x08),
            't' => Some(0x09),
            'n' => Some(0x0a),
            'v' => Some(0x0b),
            'f' => Some(0x0c),
            'r' => Some(0x0d),
            'e' => Some(0x1b),
            'B' => Some('\\'.into()),
            'c' => self.next().map(|next| u32::from(next) & 0x1f),
            'u' => self.number(16, 4, 4),
            'U' => self.number(16, 8, 8),
            'x' => self.number(16, 1, 255),
            other => (!other.is_ascii_alphabetic()).then_some(other.into()),
        };
        code.map(Escape::Character).ok_or_else(invalid_escape)
    }

    /// Parses the number of a group, or else the octal code of a byte.
    fn numeric_escape(&mut self) -> Result<Escape, SqlError> {
        let start = self.rest;
        let group = self
            .number(10, 1, 255)
            .and_then(|group| usize::try_from(group).ok());
        if let Some(group) = group
            && !start.starts_with('0')
            && group <= self.group_count.max(9)
        {
            return Ok(Escape::BackReference(group));
        }
        self.rest = start;
        let digits_max = if start.starts_with(['0', '1', '2', '3']) {
            3
        } else {
            2
        };
        self.number(8, 1, digits_max)
            .map(Escape::Character)
            .ok_or_else(invalid_escape)
    }

    fn brackets(&mut self) -> Result<Node, SqlError> {
        let invalid_range = || invalid("invalid character range");
        let is_at_range = |rest: &str| rest.starts_with('-') && !rest.starts_with("-]");
        let is_negated = self.accept("^");
        let mut set = CharacterSet::default();
        loop {
            if let Some(first) = self.bracket_item(&mut set)? {
                let mut last = first;
                if is_at_range(self.rest) {
                    self.next();
                    let end = self.bracket_item(&mut set)?;
                    last = end
                        .filter(|last| *last >= first)
                        .ok_or_else(invalid_range)?;
                }
                set.add_range(first, last);
            }
            if self.accept("]") {
                return Ok(self.set(set, is_negated));
            }
            if is_at_range(self.rest) {
                return Err(invalid_range());
            }
        }
    }

    /// Returns a character that may bound a range, or adds a class to the set.
    fn bracket_item(&mut self, set: &mut CharacterSet) -> Result<Option<u32>, SqlError> {
        let unbalanced = || invalid("brackets [] not balanced");
        match self.next().ok_or_else(unbalanced)? {
            '\\' => match self.escape()? {
                Escape::Character(code) => return Ok(Some(code)),
                Escape::Class(letter) => add_shorthand(set, letter),
                Escape::Anchor(_) | Escape::BackReference(_) => return Err(invalid_escape()),
            },
            '[' if self.accept(":") => {
                let (name, rest) = self.rest.split_once(":]").ok_or_else(unbalanced)?;
                self.rest = rest;
                add_class(set, name)?;
            }
            '[' if self.rest.starts_with(['.', '=']) => {
                return Err(SqlError::unsupported(
                    "a collating element in a regular expression",
                ));
            }
            next => return Ok(Some(next.into())),
        }
        Ok(None)
    }
}

/// Adds `\d`, `\s` or `\w`; their complement if the letter is a capital.
fn add_shorthand(set: &mut CharacterSet, letter: char) {
    let is_complement = letter.is_ascii_uppercase();
    let is_member = |byte: u8| match letter {
        'd' | 'D' => byte.is_ascii_digit(),
        's' | 'S' => is_space(byte.into()),
        _ => is_word(byte),
    };
    set.add_ascii(|byte| is_member(*byte) != is_complement);
    if is_complement {
        set.add_range(0x80, CODE_MAX);
    }
}

fn add_class(set: &mut CharacterSet, name: &str) -> Result<(), SqlError> {
    match name {
        "alnum" => set.add_ascii(u8::is_ascii_alphanumeric),
        "alpha" => set.add_ascii(u8::is_ascii_alphabetic),
        "ascii" => set.add_range(0, 0x7f),
        "blank" => set.add_ascii(|byte| matches!(byte, b' ' | b'\t')),
        "cntrl" => {
            set.add_range(0, 0x1f);
            set.add_range(0x7f, 0x9f);
        }
        "digit" => add_shorthand(set, 'd'),
        "graph" => set.add_ascii(u8::is_ascii_graphic),
        "lower" => set.add_ascii(u8::is_ascii_lowercase),
        "print" => set.add_range(0x20, 0x7e),
        "punct" => set.add_ascii(u8::is_ascii_punctuation),
        "space" => add_shorthand(set, 's'),
        "upper" => set.add_ascii(u8::is_ascii_uppercase),
        "word" => add_shorthand(set, 'w'),
        "xdigit" => set.add_ascii(u8::is_ascii_hexdigit),
        _ => return Err(invalid("invalid character class")),
    }
    Ok(())
}

fn unbalanced_parentheses() -> SqlError {
    invalid("parentheses () not balanced")
}

fn invalid_count() -> SqlError {
    invalid("invalid repetition count(s)")
}

fn invalid_escape() -> SqlError {
    invalid("invalid escape \\ sequence")
}
