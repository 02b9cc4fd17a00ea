//! Regular expressions: translation from PostgreSQL's syntax, and functions.
//!
//! The engine needs time in proportion to the length of the text, whatever the pattern. So back
//! references and lookaround, which need a search, are refused. Of several matches at one
//! position, PostgreSQL takes the longest, this engine the first alternative.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_types::{Datum, SqlError, SqlState};
use regex::{Captures, Regex, RegexBuilder};

use super::{array, int4, integer, text, text_datum, to_usize};
use crate::expression::evaluate::Invocation;

/// Maximum size of a compiled expression. Too low: long alternatives are refused. Too high: a
/// pattern takes much memory and time to compile.
const COMPILED_BYTES_MAX: usize = 1 << 20;
/// Size up to which compiling is cheap.
const SMALL_BYTES_MAX: usize = 32 << 10;
/// Maximum number of compiled expressions of a statement.
const CACHED_COUNT_MAX: usize = 64;

/// Options of a regular expression.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they do not depend on each other"
)]
pub(crate) struct Flags {
    is_case_insensitive: bool,
    /// `.` does not match the end of a line.
    has_lines: bool,
    /// `^` and `$` match at each line.
    has_line_anchors: bool,
    is_extended: bool,
    is_literal: bool,
    is_global: bool,
}

/// Compiled expressions of a statement.
#[derive(Debug, Default)]
pub(crate) struct RegexCache(BTreeMap<(String, Flags), Arc<Regex>>);

impl RegexCache {
    /// Returns the compiled expression. `charge` gets the work of compiling it.
    pub(crate) fn get(
        &mut self,
        pattern: &str,
        flags: Flags,
        charge: &dyn Fn(usize) -> Result<(), SqlError>,
    ) -> Result<Arc<Regex>, SqlError> {
        let key = (pattern.to_owned(), flags);
        if let Some(found) = self.0.get(&key) {
            return Ok(Arc::clone(found));
        }
        let compiled = {
            let attempt = |bytes_max: usize| {
                charge(pattern.len() + bytes_max / 64)
                    .and_then(|()| compile(pattern, flags, bytes_max))
            };
            Arc::new(attempt(SMALL_BYTES_MAX).or_else(|_| attempt(COMPILED_BYTES_MAX))?)
        };
        if self.0.len() >= CACHED_COUNT_MAX {
            self.0.clear();
        }
        self.0.insert(key, Arc::clone(&compiled));
        Ok(compiled)
    }
}

impl Flags {
    /// Returns the flags of the operators `~` and `~*`.
    pub(super) fn of_operator(is_case_insensitive: bool) -> Self {
        Self {
            is_case_insensitive,
            ..Self::default()
        }
    }

    /// Parses flags such as `gi`.
    fn parse(flags: &str) -> Result<Self, SqlError> {
        let mut parsed = Self::default();
        for flag in flags.chars() {
            match flag {
                'g' => parsed.is_global = true,
                'i' => parsed.is_case_insensitive = true,
                'c' => parsed.is_case_insensitive = false,
                'n' | 'm' => (parsed.has_lines, parsed.has_line_anchors) = (true, true),
                'p' => (parsed.has_lines, parsed.has_line_anchors) = (true, false),
                's' => (parsed.has_lines, parsed.has_line_anchors) = (false, false),
                'w' => (parsed.has_lines, parsed.has_line_anchors) = (false, true),
                'x' => parsed.is_extended = true,
                't' => parsed.is_extended = false,
                'q' => parsed.is_literal = true,
                'b' | 'e' => {
                    return Err(SqlError::unsupported(
                        "the syntax of basic regular expressions",
                    ));
                }
                _ => {
                    let message = format!("invalid regular expression option: \"{flag}\"");
                    return Err(SqlError::parameter(message));
                }
            }
        }
        Ok(parsed)
    }
}

fn compile(pattern: &str, mut flags: Flags, bytes_max: usize) -> Result<Regex, SqlError> {
    let mut pattern = pattern;
    if let Some(literal) = pattern.strip_prefix("***=") {
        flags.is_literal = true;
        pattern = literal;
    }
    pattern = pattern.strip_prefix("***:").unwrap_or(pattern);
    let translated = if flags.is_literal {
        regex::escape(pattern)
    } else {
        translate(pattern, &mut flags)?
    };
    let compiled = RegexBuilder::new(&translated)
        .case_insensitive(flags.is_case_insensitive)
        .dot_matches_new_line(!flags.has_lines)
        .multi_line(flags.has_line_anchors)
        .ignore_whitespace(flags.is_extended)
        .size_limit(bytes_max)
        .build();
    compiled.map_err(|error| invalid(&error.to_string().replace('\n', " ")))
}

fn invalid(reason: &str) -> SqlError {
    let message = format!("invalid regular expression: {reason}");
    SqlError::new(SqlState::REGULAR_EXPRESSION, message)
}

/// Translates PostgreSQL's advanced regular expressions.
fn translate(pattern: &str, flags: &mut Flags) -> Result<String, SqlError> {
    let mut rest = pattern;
    // Options at the start, such as `(?i)`.
    if let Some(options) = rest.strip_prefix("(?")
        && let Some((options, after)) = options.split_once(')')
        && !options.is_empty()
        && options.chars().all(|option| option.is_ascii_lowercase())
    {
        let given = Flags::parse(options)?;
        *flags = Flags {
            is_global: flags.is_global,
            is_case_insensitive: given.is_case_insensitive
                || flags.is_case_insensitive && !options.contains('c'),
            ..given
        };
        rest = after;
    }
    let mut translated = String::with_capacity(rest.len() + 8);
    let mut characters = rest.chars();
    while let Some(next) = characters.next() {
        match next {
            '\\' => escape(&mut characters, &mut translated, false)?,
            '[' => brackets(&mut characters, &mut translated)?,
            '(' => {
                let is_lookaround = ["?=", "?!", "?<"];
                let after = characters.as_str();
                if is_lookaround.iter().any(|mark| after.starts_with(mark)) {
                    return Err(SqlError::unsupported("lookaround in regular expressions"));
                }
                translated.push('(');
            }
            '{' if !characters
                .as_str()
                .starts_with(|next: char| next.is_ascii_digit()) =>
            {
                translated.push_str("\\{");
            }
            next => translated.push(next),
        }
    }
    Ok(translated)
}

/// Translates what follows a backslash.
fn escape(
    characters: &mut std::str::Chars<'_>,
    translated: &mut String,
    is_in_brackets: bool,
) -> Result<(), SqlError> {
    let next = characters
        .next()
        .ok_or_else(|| invalid("invalid escape \\ sequence"))?;
    let class = match next {
        'd' => "0-9",
        'w' => "0-9A-Za-z_",
        's' => " \\t\\n\\r\\f\\v",
        _ => "",
    };
    if !class.is_empty() {
        let (open, close) = if is_in_brackets { ("", "") } else { ("[", "]") };
        translated.extend([open, class, close]);
        return Ok(());
    }
    let simple = match next {
        'D' if !is_in_brackets => "[^0-9]",
        'W' if !is_in_brackets => "[^0-9A-Za-z_]",
        'S' if !is_in_brackets => "[^ \\t\\n\\r\\f\\v]",
        'y' => "\\b",
        'Y' => "\\B",
        'm' => "\\b{start}",
        'M' => "\\b{end}",
        'A' => "\\A",
        'Z' => "\\z",
        'a' => "\\x07",
        'b' => "\\x08",
        'e' => "\\x1b",
        'f' => "\\f",
        'n' => "\\n",
        'r' => "\\r",
        't' => "\\t",
        'v' => "\\x0b",
        'B' => "\\\\",
        '0' => "\\x00",
        '1'..='9' => {
            return Err(SqlError::unsupported(
                "back references in regular expressions",
            ));
        }
        _ => "",
    };
    if !simple.is_empty() {
        translated.push_str(simple);
        return Ok(());
    }
    let digits = match next {
        'x' => 2,
        'u' => 4,
        'U' => 8,
        _ if next.is_ascii_alphanumeric() => return Err(invalid("invalid escape \\ sequence")),
        _ => {
            translated.push_str(&regex::escape(next.encode_utf8(&mut [0; 4])));
            return Ok(());
        }
    };
    let code = characters.as_str().get(..digits).unwrap_or_default();
    let code = u32::from_str_radix(code, 16).ok().and_then(char::from_u32);
    let code = code.ok_or_else(|| invalid("invalid escape \\ sequence"))?;
    characters.nth(digits - 1);
    translated.push_str(&regex::escape(code.encode_utf8(&mut [0; 4])));
    Ok(())
}

/// Translates a bracket expression, in which the engine has more special characters.
fn brackets(characters: &mut std::str::Chars<'_>, translated: &mut String) -> Result<(), SqlError> {
    for (bound, boundary) in [("[:<:]]", "\\b{start}"), ("[:>:]]", "\\b{end}")] {
        if let Some(rest) = characters.as_str().strip_prefix(bound) {
            translated.push_str(boundary);
            *characters = rest.chars();
            return Ok(());
        }
    }
    translated.push('[');
    if let Some(rest) = characters.as_str().strip_prefix('^') {
        translated.push('^');
        *characters = rest.chars();
    }
    let mut is_first = true;
    loop {
        let next = characters
            .next()
            .ok_or_else(|| invalid("brackets [] not balanced"))?;
        match next {
            ']' if !is_first => break,
            '\\' => escape(characters, translated, true)?,
            '[' if characters.as_str().starts_with(':') => {
                let (class, rest) = characters
                    .as_str()
                    .split_once(":]")
                    .ok_or_else(|| invalid("invalid character class"))?;
                translated.extend(["[", class, ":]"]);
                *characters = rest.chars();
            }
            '[' if characters.as_str().starts_with(['.', '=']) => {
                return Err(SqlError::unsupported(
                    "collating elements in regular expressions",
                ));
            }
            '[' | ']' | '&' | '~' | '^' | '#' => translated.extend(['\\', next]),
            next => translated.push(next),
        }
        is_first = false;
    }
    translated.push(']');
    Ok(())
}

type Outcome = Result<Datum, SqlError>;

/// Compiles the pattern of a call. The flags are an argument, if there is one.
fn compile_argument(
    invocation: &Invocation<'_>,
    arguments: &[Datum],
    flags: Option<&Datum>,
) -> Result<(Arc<Regex>, Flags), SqlError> {
    let flags = flags.map(text).transpose()?.map(Flags::parse).transpose()?;
    let flags = flags.unwrap_or_default();
    let run = invocation.evaluator.run;
    run.budget.charge(8)?;
    Ok((
        run.regex(text(&arguments[1])?, flags, text(&arguments[0])?)?,
        flags,
    ))
}

fn refuse_global(invocation: &Invocation<'_>, flags: Flags) -> Result<(), SqlError> {
    if flags.is_global {
        let message = format!(
            "{}() does not support the \"global\" option",
            invocation.name
        );
        return Err(SqlError::parameter(message));
    }
    Ok(())
}

fn group_texts(captures: &Captures<'_>) -> Outcome {
    let first = usize::from(captures.len() > 1);
    let groups = captures.iter().skip(first);
    let groups = groups.map(|group| match group {
        Some(group) => text_datum(group.as_str()),
        None => Ok(Datum::Null),
    });
    array::build(groups.collect::<Result<_, _>>()?)
}

pub(super) fn first_match(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let (regex, flags) = compile_argument(invocation, arguments, arguments.get(2))?;
    refuse_global(invocation, flags)?;
    match regex.captures(text(&arguments[0])?) {
        Some(captures) => group_texts(&captures),
        None => Ok(Datum::Null),
    }
}

/// Returns the groups of the first match, or of all with the flag `g`.
pub(super) fn all_matches(
    invocation: &Invocation<'_>,
    arguments: &[Datum],
) -> Result<Vec<Datum>, SqlError> {
    let (regex, flags) = compile_argument(invocation, arguments, arguments.get(2))?;
    let count = if flags.is_global { usize::MAX } else { 1 };
    let subject = text(&arguments[0])?;
    let matches = regex.captures_iter(subject).take(count);
    matches.map(|captures| group_texts(&captures)).collect()
}

/// Returns the part of a text that matches, or the first group.
pub(super) fn substring(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let run = invocation.evaluator.run;
    let regex = match arguments.get(2) {
        None => run.regex(text(&arguments[1])?, Flags::default(), text(&arguments[0])?)?,
        Some(escape) => {
            let escape = super::pattern::escape_character(text(escape)?)?;
            let pattern = super::pattern::similar_regex(text(&arguments[1])?, escape);
            run.regex(&pattern, Flags::default(), text(&arguments[0])?)?
        }
    };
    let captures = regex.captures(text(&arguments[0])?);
    let found = captures.and_then(|captures| captures.get(usize::from(captures.len() > 1)));
    match found {
        Some(found) => text_datum(found.as_str()),
        None => Ok(Datum::Null),
    }
}

pub(super) fn is_match(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let (regex, flags) = compile_argument(invocation, arguments, arguments.get(2))?;
    refuse_global(invocation, flags)?;
    Ok(Datum::Bool(regex.is_match(text(&arguments[0])?)))
}

/// Returns the byte at which the character `start` begins, counted from 1.
fn start_byte(subject: &str, start: Option<&Datum>) -> Result<usize, SqlError> {
    let start = start.map_or(Ok(1), integer)?;
    if start < 1 {
        let message = format!("invalid value for parameter \"start\": {start}");
        return Err(SqlError::parameter(message));
    }
    let position = subject.char_indices().nth(to_usize(start - 1));
    Ok(position.map_or(subject.len(), |(position, _)| position))
}

pub(super) fn count(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let (regex, flags) = compile_argument(invocation, arguments, arguments.get(3))?;
    refuse_global(invocation, flags)?;
    let subject = text(&arguments[0])?;
    let start = start_byte(subject, arguments.get(2))?;
    int4(regex.find_iter(&subject[start..]).count())
}

/// Returns the range of a match and group: arguments from `first` on are the start, the number of
/// the match, and others.
fn find_group(
    invocation: &Invocation<'_>,
    arguments: &[Datum],
    flags: usize,
    group: usize,
) -> Result<Option<std::ops::Range<usize>>, SqlError> {
    let (regex, given) = compile_argument(invocation, arguments, arguments.get(flags))?;
    refuse_global(invocation, given)?;
    let subject = text(&arguments[0])?;
    let start = start_byte(subject, arguments.get(2))?;
    let number = arguments.get(3).map_or(Ok(1), integer)?;
    let group = arguments.get(group).map_or(Ok(0), integer)?;
    if number < 1 || group < 0 {
        let (name, value) = if number < 1 {
            ("n", number)
        } else {
            ("subexpr", group)
        };
        let message = format!("invalid value for parameter \"{name}\": {value}");
        return Err(SqlError::parameter(message));
    }
    let mut matches = regex.captures_iter(&subject[start..]);
    let captures = matches.nth(to_usize(number - 1));
    let found =
        captures.and_then(|captures| captures.get(to_usize(group)).map(|found| found.range()));
    Ok(found.map(|found| found.start + start..found.end + start))
}

pub(super) fn position(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let found = find_group(invocation, arguments, 5, 6)?;
    let is_end = arguments.get(4).map_or(Ok(0), integer)? == 1;
    let subject = text(&arguments[0])?;
    int4(found.map_or(0, |found| {
        let byte = if is_end { found.end } else { found.start };
        subject[..byte].chars().count() + 1
    }))
}

pub(super) fn substring_at(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let found = find_group(invocation, arguments, 4, 5)?;
    match found {
        Some(found) => text_datum(&text(&arguments[0])?[found]),
        None => Ok(Datum::Null),
    }
}

pub(super) fn replace(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let (flags, start, number) = match arguments {
        [_, _, _, flags @ Datum::Text(_)] => (Some(flags), None, None),
        [_, _, _, start, rest @ ..] => (rest.get(1), Some(start), rest.first()),
        _ => (None, None, None),
    };
    let (regex, flags) = compile_argument(invocation, arguments, flags)?;
    let subject = text(&arguments[0])?;
    let replacement = text(&arguments[2])?;
    let start = start_byte(subject, start)?;
    let number = number.map_or(Ok(i64::from(!flags.is_global)), integer)?;
    let mut replaced = subject[..start].to_owned();
    let mut end = start;
    for (index, captures) in regex.captures_iter(&subject[start..]).enumerate() {
        let whole = captures.get(0).map_or(0..0, |whole| whole.range());
        if number != 0 && index + 1 < to_usize(number) {
            continue;
        }
        replaced.push_str(&subject[end..start + whole.start]);
        expand(replacement, &captures, &mut replaced);
        end = start + whole.end;
        invocation.check_bytes(replaced.len())?;
        if number != 0 {
            break;
        }
    }
    replaced.push_str(&subject[end..]);
    text_datum(replaced)
}

/// Appends a replacement: `\1` is a group, `\&` the whole match.
fn expand(replacement: &str, captures: &Captures<'_>, replaced: &mut String) {
    let mut characters = replacement.chars();
    while let Some(next) = characters.next() {
        if next != '\\' {
            replaced.push(next);
            continue;
        }
        let group = match characters.next() {
            Some('&') => 0,
            Some(digit @ '1'..='9') => usize::from(digit as u8 - b'0'),
            Some('\\') | None => {
                replaced.push('\\');
                continue;
            }
            Some(other) => {
                replaced.extend(['\\', other]);
                continue;
            }
        };
        replaced.push_str(captures.get(group).map_or("", |group| group.as_str()));
    }
}

/// Splits a text at matches. An empty match at the start, the end, or next to another one does
/// not split.
pub(super) fn split(
    invocation: &Invocation<'_>,
    arguments: &[Datum],
) -> Result<Vec<Datum>, SqlError> {
    let (regex, flags) = compile_argument(invocation, arguments, arguments.get(2))?;
    refuse_global(invocation, flags)?;
    let subject = text(&arguments[0])?;
    let mut parts = Vec::new();
    let mut end = 0;
    for found in regex.find_iter(subject) {
        if found.is_empty() && (found.start() >= subject.len() || found.end() == end) {
            continue;
        }
        parts.push(text_datum(&subject[end..found.start()])?);
        end = found.end();
    }
    parts.push(text_datum(&subject[end..])?);
    Ok(parts)
}

pub(super) fn split_to_array(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    array::build(split(invocation, arguments)?)
}
