//! Text input of integers and booleans.

use crate::error::InputError;

/// Removes white space as C's `isspace` defines it.
pub(crate) fn trim(text: &str) -> &str {
    text.trim_matches(is_space)
}

/// Reports whether C's `isspace` is true for the character.
pub fn is_space(character: char) -> bool {
    matches!(character, ' ' | '\t'..='\r')
}

/// Parses an integer between `min` and `max`.
pub fn parse_integer(
    text: &str,
    type_name: &'static str,
    min: i64,
    max: i64,
) -> Result<i64, InputError> {
    let trimmed = trim(text);
    let is_negative = trimmed.starts_with('-');
    let digits = trimmed.strip_prefix(['-', '+']).unwrap_or(trimmed);
    if digits.is_empty() {
        return Err(InputError::syntax(type_name, text));
    }
    // Negative, because the smallest integer has no positive counterpart.
    let mut negated = 0_i64;
    for digit in digits.bytes() {
        if !digit.is_ascii_digit() {
            return Err(InputError::syntax(type_name, text));
        }
        negated = negated
            .checked_mul(10)
            .and_then(|shifted| shifted.checked_sub(i64::from(digit - b'0')))
            .filter(|negated| *negated >= if is_negative { min } else { min.min(-max) })
            .ok_or_else(|| InputError::number_range(type_name, text))?;
    }
    if is_negative {
        return Ok(negated);
    }
    negated
        .checked_neg()
        .filter(|number| *number <= max)
        .ok_or_else(|| InputError::number_range(type_name, text))
}

/// Parses a boolean: `true`, `yes`, `on`, `1` and their opposites, or the start of one.
pub(crate) fn parse_bool(text: &str) -> Result<bool, InputError> {
    let word = trim(text).to_ascii_lowercase();
    let starts =
        |full: &str, characters_min: usize| word.len() >= characters_min && full.starts_with(&word);
    if starts("true", 1) || starts("yes", 1) || starts("on", 2) || word == "1" {
        Ok(true)
    } else if starts("false", 1) || starts("no", 1) || starts("off", 2) || word == "0" {
        Ok(false)
    } else {
        Err(InputError::syntax("boolean", text))
    }
}
