//! Functions of regular expressions.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use pyralog_types::regex::{Flags, Matcher, Regex, WorkMeter};
use pyralog_types::size::datum_bytes;
use pyralog_types::{Datum, SqlError};

use super::{array, int4, integer, text, text_datum, to_usize};
use crate::expression::evaluate::Invocation;

/// Maximum of the bytes of a pattern, of the edges of its automaton, and of both in the cache of a
/// statement. Too low: long alternatives are refused. Too high: patterns take much memory.
const SIZE_MAX: usize = 1 << 16;

type Outcome = Result<Datum, SqlError>;

/// Compiled expressions of a statement.
#[derive(Debug, Default)]
pub(crate) struct RegexCache {
    entries: BTreeMap<(String, Flags), Arc<Regex>>,
    size: usize,
}

/// Parses an optional argument such as `gi`.
fn parse_flags(invocation: &Invocation<'_>, argument: Option<&Datum>) -> Result<Flags, SqlError> {
    let mut flags = Flags::default();
    for flag in argument.map_or(Ok(""), text)?.chars() {
        if !flags.apply(flag)? {
            let message = format!("invalid regular expression option: \"{flag}\"");
            return Err(SqlError::parameter(message));
        }
    }
    let name = invocation.name;
    if flags.is_global && !matches!(name, "regexp_matches" | "regexp_replace") {
        let message = format!("{name}() does not support the \"global\" option");
        return Err(SqlError::parameter(message));
    }
    Ok(flags)
}

impl WorkMeter for Invocation<'_> {
    fn charge(&self, units: usize) -> Result<(), SqlError> {
        self.evaluator.charge(units)
    }
}

/// Compiles a pattern, or finds it in the cache of the statement.
fn compile(
    invocation: &Invocation<'_>,
    pattern: &str,
    flags: Flags,
) -> Result<Arc<Regex>, SqlError> {
    let mut cache = invocation.evaluator.run.regexes.borrow_mut();
    let key = (pattern.to_owned(), flags);
    if let Some(found) = cache.entries.get(&key) {
        return Ok(Arc::clone(found));
    }
    let compiled = Regex::compile(pattern, flags, SIZE_MAX);
    // A pattern may fail at its last edge.
    let size = pattern.len() + compiled.as_ref().map_or(SIZE_MAX, Regex::edge_count);
    invocation.charge(size)?;
    let compiled = Arc::new(compiled?);
    if cache.size > SIZE_MAX {
        *cache = RegexCache::default();
    }
    cache.size += size;
    cache.entries.insert(key, Arc::clone(&compiled));
    Ok(compiled)
}

/// Reports whether a text has a match.
pub(super) fn has_match(
    invocation: &Invocation<'_>,
    subject: &str,
    pattern: &str,
    flags: Flags,
) -> Result<bool, SqlError> {
    let regex = compile(invocation, pattern, flags)?;
    Matcher::new(&regex, subject, invocation).is_match()
}

pub(super) fn is_match(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let flags = parse_flags(invocation, arguments.get(2))?;
    has_match(
        invocation,
        text(&arguments[0])?,
        text(&arguments[1])?,
        flags,
    )
    .map(Datum::Bool)
}

fn group_text(subject: &str, group: Option<Range<usize>>) -> Outcome {
    group.map_or(Ok(Datum::Null), |group| text_datum(&subject[group]))
}

pub(super) fn first_match(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    Ok(all_matches(invocation, arguments)?
        .pop()
        .unwrap_or(Datum::Null))
}

/// Returns the groups of the first match, or of all with the flag `g`.
pub(super) fn all_matches(
    invocation: &Invocation<'_>,
    arguments: &[Datum],
) -> Result<Vec<Datum>, SqlError> {
    let flags = parse_flags(invocation, arguments.get(2))?;
    let regex = compile(invocation, text(&arguments[1])?, flags)?;
    let subject = text(&arguments[0])?;
    let mut matcher = Matcher::new(&regex, subject, invocation);
    let (mut rows, mut bytes) = (Vec::new(), 0);
    while let Some(found) = matcher.next_match()? {
        let mut texts = Vec::new();
        for group in matcher
            .groups(found)?
            .into_iter()
            .skip(regex.group_count.min(1))
        {
            let group = group_text(subject, group)?;
            bytes += datum_bytes(&group);
            invocation.check_bytes(bytes)?;
            texts.push(group);
        }
        bytes += size_of::<Datum>() + size_of::<pyralog_types::Array>();
        rows.push(array::build(texts)?);
        if !flags.is_global {
            break;
        }
    }
    Ok(rows)
}

/// Returns the part of a text that matches, or the first group.
pub(super) fn substring(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let (subject, pattern) = (text(&arguments[0])?, text(&arguments[1])?);
    let regex = match arguments.get(2) {
        None => compile(invocation, pattern, Flags::default())?,
        Some(escape) => {
            let escape = super::pattern::escape_character(text(escape)?)?;
            let pattern = super::pattern::similar_regex(pattern, escape)?;
            compile(invocation, &pattern, Flags::default())?
        }
    };
    let mut matcher = Matcher::new(&regex, subject, invocation);
    let Some(found) = matcher.next_match()? else {
        return Ok(Datum::Null);
    };
    group_text(
        subject,
        matcher.groups(found)?.swap_remove(regex.group_count.min(1)),
    )
}

/// Returns an optional integer argument, whose default is its minimum.
fn parameter(argument: Option<&Datum>, name: &str, min: i64) -> Result<usize, SqlError> {
    let value = argument.map_or(Ok(min), integer)?;
    if value < min {
        return Err(invalid_parameter(name, value));
    }
    Ok(to_usize(value))
}

fn invalid_parameter(name: &str, value: i64) -> SqlError {
    SqlError::parameter(format!("invalid value for parameter \"{name}\": {value}"))
}

/// Returns the byte at which the character `start` begins, counted from 1; `None` beyond the end.
fn start_byte(subject: &str, start: Option<&Datum>) -> Result<Option<usize>, SqlError> {
    let starts = subject.char_indices().map(|(byte, _)| byte);
    Ok(starts
        .chain([subject.len()])
        .nth(parameter(start, "start", 1)? - 1))
}

pub(super) fn count(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let subject = text(&arguments[0])?;
    let start = start_byte(subject, arguments.get(2))?;
    let flags = parse_flags(invocation, arguments.get(3))?;
    let regex = compile(invocation, text(&arguments[1])?, flags)?;
    let mut matcher = Matcher::new(&regex, subject, invocation);
    matcher.position = start;
    let mut count = 0;
    while matcher.next_match()?.is_some() {
        count += 1;
    }
    int4(count)
}

/// Returns a group of a match. The arguments are text, pattern, start and number of the match, and
/// from `flags_index` on the flags and the number of the group.
fn find_group(
    invocation: &Invocation<'_>,
    arguments: &[Datum],
    flags_index: usize,
) -> Result<Option<Range<usize>>, SqlError> {
    let subject = text(&arguments[0])?;
    let start = start_byte(subject, arguments.get(2))?;
    let mut number = parameter(arguments.get(3), "n", 1)?;
    let group = parameter(arguments.get(flags_index + 1), "subexpr", 0)?;
    let flags = parse_flags(invocation, arguments.get(flags_index))?;
    let regex = compile(invocation, text(&arguments[1])?, flags)?;
    let mut matcher = Matcher::new(&regex, subject, invocation);
    matcher.position = start;
    while let Some(found) = matcher.next_match()? {
        number -= 1;
        if number > 0 {
            continue;
        }
        // A pattern without groups counts as its first group.
        if group == 0 || group == 1 && regex.group_count == 0 {
            return Ok(Some(found));
        }
        return Ok(matcher.groups(found)?.get(group).cloned().flatten());
    }
    Ok(None)
}

pub(super) fn position(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let is_end = match arguments.get(4).map_or(Ok(0), integer)? {
        0 => false,
        1 => true,
        other => return Err(invalid_parameter("endoption", other)),
    };
    let subject = text(&arguments[0])?;
    int4(find_group(invocation, arguments, 5)?.map_or(0, |found| {
        let byte = if is_end { found.end } else { found.start };
        subject[..byte].chars().count() + 1
    }))
}

pub(super) fn substring_at(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    group_text(text(&arguments[0])?, find_group(invocation, arguments, 4)?)
}

pub(super) fn replace(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let (flags, start, number) = match arguments {
        [_, _, _, flags @ Datum::Text(_)] => (Some(flags), None, None),
        _ => (arguments.get(5), arguments.get(3), arguments.get(4)),
    };
    let (subject, replacement) = (text(&arguments[0])?, text(&arguments[2])?);
    let start = start_byte(subject, start)?;
    let flags = parse_flags(invocation, flags)?;
    // The number 0 stands for all matches.
    let number = match number {
        None => usize::from(!flags.is_global),
        number => parameter(number, "n", 0)?,
    };
    let regex = compile(invocation, text(&arguments[1])?, flags)?;
    let mut matcher = Matcher::new(&regex, subject, invocation);
    matcher.position = start;
    let mut replaced = String::new();
    let mut append = |part: &str| -> Result<(), SqlError> {
        invocation.charge(1)?;
        invocation.check_bytes(replaced.len() + part.len())?;
        replaced.push_str(part);
        Ok(())
    };
    let (mut count, mut end) = (0, 0);
    while let Some(found) = matcher.next_match()? {
        count += 1;
        if count < number {
            continue;
        }
        append(&subject[end..found.start])?;
        end = found.end;
        let mut rest = replacement;
        let groups = if rest.contains('\\') {
            matcher.groups(found)?
        } else {
            Vec::new()
        };
        let group = |number: u8| {
            let range = groups.get(usize::from(number)).cloned().flatten();
            &subject[range.unwrap_or_default()]
        };
        while let Some((plain, after)) = rest.split_once('\\') {
            let (expanded, length) = match after.bytes().next() {
                Some(b'&') => (group(0), 1),
                Some(digit @ b'1'..=b'9') => (group(digit - b'0'), 1),
                next => ("\\", usize::from(next == Some(b'\\'))),
            };
            append(plain)?;
            append(expanded)?;
            rest = &after[length..];
        }
        append(rest)?;
        if count == number {
            break;
        }
    }
    append(&subject[end..])?;
    text_datum(replaced)
}

/// Splits a text at matches. An empty match at the start, the end, or next to another one does
/// not split.
pub(super) fn split(
    invocation: &Invocation<'_>,
    arguments: &[Datum],
) -> Result<Vec<Datum>, SqlError> {
    let flags = parse_flags(invocation, arguments.get(2))?;
    let regex = compile(invocation, text(&arguments[1])?, flags)?;
    let subject = text(&arguments[0])?;
    let mut matcher = Matcher::new(&regex, subject, invocation);
    let (mut parts, mut end) = (Vec::new(), 0);
    while let Some(found) = matcher.next_match()? {
        if found.start < subject.len() && found.end > end {
            invocation.check_bytes(parts.len() * size_of::<Datum>() + found.start)?;
            parts.push(text_datum(&subject[end..found.start])?);
            end = found.end;
        }
    }
    parts.push(text_datum(&subject[end..])?);
    Ok(parts)
}

pub(super) fn split_to_array(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    array::build(split(invocation, arguments)?)
}
