//! Text form of arrays: `{1,2,NULL}`, `{{"a b",c},{d,e}}`, `[0:1]={1,2}`.

use std::fmt::{self, Write as _};

use super::{Array, ArrayError, DIMENSION_COUNT_MAX, Dimension};
use crate::column_type::ColumnType;
use crate::datetime::TimeZone;
use crate::datum::Datum;
use crate::error::{Excerpt, InputError};
use crate::integer::is_space;

/// Parses an array whose elements are of `element_type`.
pub(crate) fn parse_array(
    text: &str,
    element_type: &ColumnType,
    zone: &TimeZone,
) -> Result<Array, InputError> {
    let mut parser = Parser {
        text,
        rest: text,
        element_type,
        zone,
        lengths: Vec::new(),
        elements: Vec::new(),
    };
    let given = parser.dimensions()?;
    parser.skip_spaces();
    parser.level(0)?;
    parser.skip_spaces();
    if !parser.rest.is_empty() {
        return Err(parser.syntax());
    }
    let dimensions = match given {
        Some(given) => {
            if given
                .iter()
                .map(|dimension| dimension.length)
                .ne(parser.lengths())
            {
                return Err(parser.syntax());
            }
            given
        }
        None => parser
            .lengths()
            .map(|length| Dimension {
                length,
                lower_bound: 1,
            })
            .collect(),
    };
    Array::new(dimensions, parser.elements).map_err(|error| match error {
        ArrayError::ElementCount => InputError::ArraySyntax(Excerpt::new(text)),
        ArrayError::DimensionCount => InputError::Limit("too many array dimensions"),
        ArrayError::LowerBound => InputError::Limit("array lower bound is too large"),
    })
}

struct Parser<'text> {
    text: &'text str,
    rest: &'text str,
    element_type: &'text ColumnType,
    zone: &'text TimeZone,
    /// Length of each dimension, once a level of it is complete.
    lengths: Vec<Option<u32>>,
    elements: Vec<Datum>,
}

impl Parser<'_> {
    fn syntax(&self) -> InputError {
        InputError::ArraySyntax(Excerpt::new(self.text))
    }

    /// Returns the lengths of all dimensions; none for an empty array.
    fn lengths(&self) -> impl Iterator<Item = u32> {
        self.lengths.iter().filter_map(|length| *length)
    }

    fn skip_spaces(&mut self) {
        self.rest = self.rest.trim_start_matches(is_space);
    }

    fn take(&mut self, expected: char) -> bool {
        let after = self.rest.strip_prefix(expected);
        self.rest = after.unwrap_or(self.rest);
        after.is_some()
    }

    /// Parses the bounds before an array: `[0:2][5]=`.
    fn dimensions(&mut self) -> Result<Option<Vec<Dimension>>, InputError> {
        let mut dimensions = Vec::new();
        loop {
            self.skip_spaces();
            if !self.take('[') {
                break;
            }
            if dimensions.len() == DIMENSION_COUNT_MAX {
                return Err(InputError::Limit("too many array dimensions"));
            }
            let mut upper = self.bound()?;
            let mut lower = 1;
            if self.take(':') {
                lower = upper;
                upper = self.bound()?;
            }
            if !self.take(']') {
                return Err(self.syntax());
            }
            if upper < lower {
                return Err(InputError::ArrayBounds);
            }
            let length = i64::from(upper) - i64::from(lower) + 1;
            dimensions.push(Dimension {
                length: u32::try_from(length).map_err(|_| self.syntax())?,
                lower_bound: lower,
            });
        }
        if dimensions.is_empty() {
            return Ok(None);
        }
        if self.take('=') {
            Ok(Some(dimensions))
        } else {
            Err(self.syntax())
        }
    }

    fn bound(&mut self) -> Result<i32, InputError> {
        let is_part = |next: char| next.is_ascii_digit() || matches!(next, '-' | '+');
        let after = self.rest.trim_start_matches(is_part);
        let (bound, after) = self.rest.split_at(self.rest.len() - after.len());
        self.rest = after;
        bound.parse().map_err(|_| self.syntax())
    }

    /// Parses what is between braces: elements, or levels of the next dimension.
    fn level(&mut self, depth: usize) -> Result<(), InputError> {
        if !self.take('{') {
            return Err(self.syntax());
        }
        if depth == DIMENSION_COUNT_MAX {
            return Err(InputError::Limit("too many array dimensions"));
        }
        let is_first_level = self.lengths.len() == depth;
        if is_first_level {
            self.lengths.push(None);
        }
        self.skip_spaces();
        if depth == 0 && self.take('}') {
            return Ok(());
        }
        // Elements are in the last dimension only.
        let has_levels = self.rest.starts_with('{');
        if !is_first_level && has_levels != (depth + 1 < self.lengths.len()) {
            return Err(self.syntax());
        }
        let mut length = 0;
        loop {
            self.skip_spaces();
            if has_levels {
                self.level(depth + 1)?;
            } else {
                self.element()?;
            }
            length += 1;
            self.skip_spaces();
            if self.take('}') {
                break;
            }
            if !self.take(',') {
                return Err(self.syntax());
            }
        }
        match self.lengths[depth].replace(length) {
            Some(other) if other != length => Err(self.syntax()),
            _ => Ok(()),
        }
    }

    /// Parses an element, which quotes may enclose.
    fn element(&mut self) -> Result<(), InputError> {
        if self.take('"') {
            let element = self.characters(|next| next == '"')?.0;
            self.rest = &self.rest[1..];
            return self.push(&element);
        }
        let (element, significant) =
            self.characters(|next| matches!(next, ',' | '}' | '{' | '"'))?;
        // Spaces at the end do not count, unless a backslash precedes them.
        let end = element.trim_end_matches(is_space).len().max(significant);
        if end == 0 || self.rest.starts_with(['{', '"']) {
            return Err(self.syntax());
        }
        if significant == 0 && element[..end].eq_ignore_ascii_case("null") {
            self.elements.push(Datum::Null);
            return Ok(());
        }
        self.push(&element[..end])
    }

    fn push(&mut self, element: &str) -> Result<(), InputError> {
        self.elements
            .push(self.element_type.parse_in(element, self.zone)?);
        Ok(())
    }

    /// Takes characters up to an unescaped end. Returns them without backslashes, and the
    /// length up to the last escaped one.
    fn characters(&mut self, is_end: impl Fn(char) -> bool) -> Result<(String, usize), InputError> {
        let mut taken = String::new();
        let mut escaped_end = 0;
        let mut characters = self.rest.chars();
        loop {
            let before = characters.as_str();
            match characters.next() {
                None => return Err(self.syntax()),
                Some('\\') => {
                    taken.push(characters.next().ok_or_else(|| self.syntax())?);
                    escaped_end = taken.len();
                }
                Some(next) if is_end(next) => {
                    self.rest = before;
                    return Ok((taken, escaped_end));
                }
                Some(next) => taken.push(next),
            }
        }
    }
}

impl fmt::Display for Array {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.elements.is_empty() {
            return f.write_str("{}");
        }
        if self
            .dimensions
            .iter()
            .any(|dimension| dimension.lower_bound != 1)
        {
            for dimension in &self.dimensions {
                write!(f, "[{}:{}]", dimension.lower_bound, dimension.upper_bound())?;
            }
            f.write_str("=")?;
        }
        write_level(&self.dimensions, &self.elements, f)
    }
}

fn write_level(
    dimensions: &[Dimension],
    elements: &[Datum],
    f: &mut fmt::Formatter<'_>,
) -> fmt::Result {
    let Some((dimension, inner)) = dimensions.split_first() else {
        return elements
            .iter()
            .try_for_each(|element| write_element(element, f));
    };
    let length = usize::try_from(dimension.length).expect("there are as many elements in memory");
    for (index, part) in elements.chunks(elements.len() / length).enumerate() {
        f.write_str(if index == 0 { "{" } else { "," })?;
        write_level(inner, part, f)?;
    }
    f.write_str("}")
}

fn write_element(element: &Datum, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    if element.is_null() {
        return f.write_str("NULL");
    }
    let mut start = PlainStart::default();
    // An error means that the element has a character that needs quotes.
    let is_plain = write!(start, "{element}").is_ok();
    if is_plain && !start.0.is_empty() && !start.0.eq_ignore_ascii_case("null") {
        return fmt::Display::fmt(element, f);
    }
    f.write_str("\"")?;
    write!(Escaper(f), "{element}")?;
    f.write_str("\"")
}

/// Writer that keeps the first characters, and fails at one that needs quotes.
#[derive(Default)]
struct PlainStart(String);

impl fmt::Write for PlainStart {
    fn write_str(&mut self, part: &str) -> fmt::Result {
        let is_special =
            |next: char| is_space(next) || matches!(next, '{' | '}' | ',' | '"' | '\\');
        if part.contains(is_special) {
            return Err(fmt::Error);
        }
        let missing = 5_usize.saturating_sub(self.0.len());
        self.0.extend(part.chars().take(missing));
        Ok(())
    }
}

/// Writer that puts a backslash before quotes and backslashes.
struct Escaper<'f, 'buffer>(&'f mut fmt::Formatter<'buffer>);

impl fmt::Write for Escaper<'_, '_> {
    fn write_str(&mut self, part: &str) -> fmt::Result {
        for piece in part.split_inclusive(['"', '\\']) {
            match piece.strip_suffix(['"', '\\']) {
                Some(plain) => write!(self.0, "{plain}\\{}", &piece[plain.len()..])?,
                None => self.0.write_str(piece)?,
            }
        }
        Ok(())
    }
}
