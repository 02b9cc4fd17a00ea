//! Regular expressions.
//!
//! Of the matches that begin first, PostgreSQL takes the longest, or the shortest if the first
//! quantifier is lazy; groups follow similar rules. Libraries in the tradition of Perl choose other
//! matches, so the engine is here: `parse` builds a `tree`, `automaton` compiles it, and
//! `matcher` runs it and charges each step.
//!
//! A search takes time in proportion to the lengths of text and pattern. Back references and
//! lookaround are refused. Case and character classes are those of the collation `C`: ASCII.

mod automaton;
mod matcher;
mod parse;
mod tree;

pub use self::automaton::Regex;
pub use self::matcher::Matcher;
use crate::{SqlError, SqlState};

/// Observer of a search, which can end it.
pub trait WorkMeter {
    /// Counts units of work.
    fn charge(&self, units: usize) -> Result<(), SqlError>;
}

/// Meter of a search whose worst case was paid in advance.
#[derive(Clone, Copy, Debug)]
pub struct Prepaid;

impl WorkMeter for Prepaid {
    fn charge(&self, _: usize) -> Result<(), SqlError> {
        Ok(())
    }
}

/// Options of a regular expression.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they do not depend on each other"
)]
pub struct Flags {
    is_case_insensitive: bool,
    /// `.` does not match the end of a line.
    has_lines: bool,
    /// `^` and `$` match at each line.
    has_line_anchors: bool,
    is_extended: bool,
    is_literal: bool,
    /// Set if a function uses all matches.
    pub is_global: bool,
}

impl Flags {
    /// Returns the flags of the operators `~` and `~*`.
    pub fn of_operator(is_case_insensitive: bool) -> Self {
        Self {
            is_case_insensitive,
            ..Self::default()
        }
    }

    /// Applies a flag such as `i`. Returns whether it is known.
    pub fn apply(&mut self, flag: char) -> Result<bool, SqlError> {
        match flag {
            'g' => self.is_global = true,
            'i' => self.is_case_insensitive = true,
            'c' => self.is_case_insensitive = false,
            'n' | 'm' => (self.has_lines, self.has_line_anchors) = (true, true),
            'p' => (self.has_lines, self.has_line_anchors) = (true, false),
            's' => (self.has_lines, self.has_line_anchors) = (false, false),
            'w' => (self.has_lines, self.has_line_anchors) = (false, true),
            'x' => self.is_extended = true,
            't' => self.is_extended = false,
            'q' => self.is_literal = true,
            'b' | 'e' => {
                return Err(SqlError::unsupported(format!(
                    "the regular expression option \"{flag}\""
                )));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

fn invalid(reason: &str) -> SqlError {
    let message = format!("invalid regular expression: {reason}");
    SqlError::new(SqlState::REGULAR_EXPRESSION, message)
}

fn too_complex() -> SqlError {
    invalid("regular expression is too complex")
}
