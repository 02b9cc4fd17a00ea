//! Text form of `jsonb`: JSON as in RFC 8259.

use std::fmt;
use std::str::FromStr;

use super::{JSONB_DEPTH_MAX, Jsonb, JsonbArray, JsonbNumber, JsonbObject, JsonbTooDeep};
use crate::character::Text;
use crate::error::InputError;

impl FromStr for Jsonb {
    type Err = InputError;

    fn from_str(text: &str) -> Result<Self, InputError> {
        Self::read(text, Decoding::All)
    }
}

/// Scalars that the parser decodes. It checks only the syntax of the others.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Decoding {
    Nothing,
    Strings,
    All,
}

impl Jsonb {
    /// Checks a value of the type `json`, which allows any number and any escape `\uXXXX`.
    pub fn check_syntax(text: &str) -> Result<(), InputError> {
        Self::read(text, Decoding::Nothing).map(drop)
    }

    /// Checks that all strings in a value of the type `json` can be text.
    pub fn check_strings(text: &str) -> Result<(), InputError> {
        if text.contains("\\u") {
            Self::read(text, Decoding::Strings)?;
        }
        Ok(())
    }

    fn read(text: &str, decoding: Decoding) -> Result<Self, InputError> {
        let mut parser = Parser {
            text,
            rest: text,
            decoding,
        };
        let value = parser.value(0)?;
        if parser.next().is_some() {
            return Err(parser.syntax());
        }
        Ok(value)
    }
}

struct Parser<'text> {
    text: &'text str,
    rest: &'text str,
    decoding: Decoding,
}

impl<'text> Parser<'text> {
    fn syntax(&self) -> InputError {
        InputError::syntax("json", self.text)
    }

    /// Skips white space and returns the next character without taking it.
    fn next(&mut self) -> Option<char> {
        self.rest = self.rest.trim_start_matches([' ', '\t', '\n', '\r']);
        self.rest.chars().next()
    }

    fn take(&mut self, expected: char) -> bool {
        let is_next = self.next() == Some(expected);
        if is_next {
            self.rest = &self.rest[1..];
        }
        is_next
    }

    fn value(&mut self, depth: u16) -> Result<Jsonb, InputError> {
        match self.next() {
            Some('{' | '[') if depth == JSONB_DEPTH_MAX => Err(InputError::Depth),
            Some('{') => self.object(depth),
            Some('[') => self.array(depth),
            Some('"') => self.string().map(Jsonb::String),
            Some('-' | '0'..='9') => self.number(),
            _ => self.word(),
        }
    }

    fn array(&mut self, depth: u16) -> Result<Jsonb, InputError> {
        self.take('[');
        let mut items = Vec::new();
        if !self.take(']') {
            loop {
                items.push(self.value(depth + 1)?);
                if self.take(']') {
                    break;
                }
                if !self.take(',') {
                    return Err(self.syntax());
                }
            }
        }
        let array = JsonbArray::new(items).map_err(|JsonbTooDeep| InputError::Depth)?;
        Ok(Jsonb::Array(array))
    }

    fn object(&mut self, depth: u16) -> Result<Jsonb, InputError> {
        self.take('{');
        let mut entries = Vec::new();
        if !self.take('}') {
            loop {
                if self.next() != Some('"') {
                    return Err(self.syntax());
                }
                let key = self.string()?;
                if !self.take(':') {
                    return Err(self.syntax());
                }
                entries.push((key, self.value(depth + 1)?));
                if self.take('}') {
                    break;
                }
                if !self.take(',') {
                    return Err(self.syntax());
                }
            }
        }
        let object = JsonbObject::new(entries).map_err(|JsonbTooDeep| InputError::Depth)?;
        Ok(Jsonb::Object(object))
    }

    /// Takes a token of letters, digits and other characters that end no token.
    fn token(&mut self) -> &'text str {
        let is_end = |next: char| {
            next.is_ascii()
                && !next.is_ascii_alphanumeric()
                && !matches!(next, '_' | '.' | '+' | '-')
        };
        let end = self.rest.find(is_end).unwrap_or(self.rest.len());
        let (token, rest) = self.rest.split_at(end);
        self.rest = rest;
        token
    }

    fn word(&mut self) -> Result<Jsonb, InputError> {
        match self.token() {
            "null" => Ok(Jsonb::Null),
            "true" => Ok(Jsonb::Bool(true)),
            "false" => Ok(Jsonb::Bool(false)),
            _ => Err(self.syntax()),
        }
    }

    fn number(&mut self) -> Result<Jsonb, InputError> {
        let token = self.token();
        if !is_json_number(token) {
            return Err(self.syntax());
        }
        if self.decoding != Decoding::All {
            return Ok(Jsonb::Null);
        }
        let number = token.parse()?;
        let number = JsonbNumber::new(number).ok_or_else(|| self.syntax())?;
        Ok(Jsonb::Number(number))
    }

    fn string(&mut self) -> Result<Text, InputError> {
        let mut string = String::new();
        let mut characters = self.rest[1..].chars();
        loop {
            match characters.next() {
                Some('"') => break,
                Some('\\')
                    if self.decoding == Decoding::Nothing
                        && characters.as_str().starts_with('u') =>
                {
                    let (_, rest) =
                        parse_code_unit(&characters.as_str()[1..]).ok_or_else(|| self.syntax())?;
                    characters = rest.chars();
                }
                Some('\\') => {
                    let (character, rest) =
                        parse_escape(characters.as_str()).ok_or_else(|| self.syntax())?;
                    string.push(character);
                    characters = rest.chars();
                }
                Some(next) if next >= ' ' => string.push(next),
                _ => return Err(self.syntax()),
            }
        }
        self.rest = characters.as_str();
        Text::new(string).map_err(|_| InputError::NulEscape)
    }
}

/// Reports whether the text is a number of RFC 8259: `-0.5e+3`.
fn is_json_number(text: &str) -> bool {
    let is_digits =
        |digits: &str| !digits.is_empty() && digits.bytes().all(|digit| digit.is_ascii_digit());
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => {
            let digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
            (mantissa, is_digits(digits))
        }
        None => (unsigned, true),
    };
    let (integer, fraction) = match mantissa.split_once('.') {
        Some((integer, fraction)) => (integer, is_digits(fraction)),
        None => (mantissa, true),
    };
    let has_leading_zero = integer.len() > 1 && integer.starts_with('0');
    is_digits(integer) && !has_leading_zero && fraction && exponent
}

/// Parses what follows a backslash. Returns the character and the rest.
fn parse_escape(text: &str) -> Option<(char, &str)> {
    let kind = text.chars().next()?;
    let rest = &text[kind.len_utf8()..];
    let character = match kind {
        '"' | '\\' | '/' => kind,
        'b' => '\u{8}',
        'f' => '\u{c}',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'u' => {
            let (first, rest) = parse_code_unit(rest)?;
            if let Some(character) = char::from_u32(first) {
                return Some((character, rest));
            }
            // The first half of a surrogate pair; the second must follow.
            let (second, rest) = parse_code_unit(rest.strip_prefix("\\u")?)?;
            let is_pair = first < 0xdc00 && (0xdc00..0xe000).contains(&second);
            let code_point = 0x1_0000 + ((first & 0x3ff) << 10) + (second & 0x3ff);
            return char::from_u32(code_point)
                .filter(|_| is_pair)
                .map(|character| (character, rest));
        }
        _ => return None,
    };
    Some((character, rest))
}

fn parse_code_unit(text: &str) -> Option<(u32, &str)> {
    let (digits, rest) = text.split_at_checked(4)?;
    let is_hex = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    let unit = u32::from_str_radix(digits, 16).ok().filter(|_| is_hex)?;
    Some((unit, rest))
}

impl fmt::Display for Jsonb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Number(number) => number.get().fmt(f),
            Self::String(text) => write_string(text, f),
            Self::Array(array) => {
                f.write_str("[")?;
                for (index, item) in array.items().iter().enumerate() {
                    f.write_str(if index == 0 { "" } else { ", " })?;
                    item.fmt(f)?;
                }
                f.write_str("]")
            }
            Self::Object(object) => {
                f.write_str("{")?;
                for (index, (key, value)) in object.entries().iter().enumerate() {
                    f.write_str(if index == 0 { "" } else { ", " })?;
                    write_string(key, f)?;
                    write!(f, ": {value}")?;
                }
                f.write_str("}")
            }
        }
    }
}

fn write_string(text: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let is_escaped = |next: char| next < ' ' || matches!(next, '"' | '\\');
    f.write_str("\"")?;
    let mut rest = text;
    while let Some(position) = rest.find(is_escaped) {
        let (plain, after) = rest.split_at(position);
        f.write_str(plain)?;
        match after.as_bytes()[0] {
            b'\x08' => f.write_str("\\b"),
            b'\x0c' => f.write_str("\\f"),
            b'\n' => f.write_str("\\n"),
            b'\r' => f.write_str("\\r"),
            b'\t' => f.write_str("\\t"),
            b'"' => f.write_str("\\\""),
            b'\\' => f.write_str("\\\\"),
            control => write!(f, "\\u{control:04x}"),
        }?;
        rest = &after[1..];
    }
    f.write_str(rest)?;
    f.write_str("\"")
}
