//! Syntax that PostgreSQL's grammar does not have.
//!
//! | extension | replacement |
//! |---|---|
//! | `AS OF …` | none |
//! | `ERASE columns` | `DELETE` |
//! | `PRIVATE TO role` | the constraint `NULL` |
//! | `WITH (shared, …)` of `CREATE DATABASE` | options without parentheses |
//!
//! Spaces fill the rest, so all other tokens keep their locations. A removed part is kept under the location of a
//! node, until the lowering of that node takes it.
//!
//! Invariants:
//! - only sequences of tokens that are invalid in PostgreSQL are replaced;
//! - the text carries no marker that a client could imitate;
//! - a part that no node takes is a syntax error.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use pyralog_types::SqlError;

use crate::ast::AsOfUnit;
use crate::grammar::{Goal, GrammarError, RawTree};
use crate::scan::{Token, TokenKind, tokens};
use crate::source::{Source, Usage};

/// Removed parts of a text, by the location of their table, constraint or option.
#[derive(Default)]
pub(crate) struct Extensions {
    pub(crate) points: BTreeMap<usize, Point>,
    pub(crate) erasures: BTreeMap<usize, Erasure>,
    /// Roles of `PRIVATE TO`, each as `DROP ROLE role`.
    pub(crate) readers: BTreeMap<usize, Fragment>,
    pub(crate) shared_options: BTreeSet<usize>,
}

/// `AS OF`
pub(crate) struct Point {
    location: usize,
    pub(crate) unit: AsOfUnit,
    /// `SELECT CAST(expression AS …)`
    pub(crate) expression: Fragment,
}

/// `ERASE`
pub(crate) struct Erasure {
    location: usize,
    /// `INSERT INTO … (columns) …`
    pub(crate) columns: Option<Fragment>,
}

/// Statement around a removed part, by which the grammar parses it.
pub(crate) struct Fragment {
    text: String,
    pub(crate) shift: Shift,
}

/// Relation between the locations of a [`Fragment`] and those of its source.
#[derive(Clone, Copy, Default)]
pub(crate) struct Shift {
    prefix_bytes: usize,
    start: usize,
}

impl Shift {
    pub(crate) fn apply(self, location: usize) -> usize {
        self.start + location.saturating_sub(self.prefix_bytes)
    }
}

impl Fragment {
    fn new(prefix: &str, text: &str, range: Range<usize>, suffix: &str) -> Self {
        Self {
            shift: Shift {
                prefix_bytes: prefix.len(),
                start: range.start,
            },
            text: [prefix, &text[range], suffix].concat(),
        }
    }

    /// Parses the statement. An error has its location in the source.
    pub(crate) fn parse(&self, source: &Source<'_>) -> Result<RawTree, GrammarError> {
        RawTree::parse(&self.text, Goal::Statements, source.depth_max).map_err(|failure| {
            GrammarError {
                location: failure.location.map(|location| self.shift.apply(location)),
                ..failure
            }
        })
    }
}

impl Extensions {
    /// Takes the extensions out of a text.
    pub(crate) fn extract(source: &mut Source<'_>, usage: &Usage) -> Result<Self, SqlError> {
        if !source.has_extensions {
            return Ok(Self::default());
        }
        let tokens: Vec<_> = tokens(&source.prepared).collect();
        let mut extractor = Extractor {
            source,
            usage,
            text: source.prepared.to_string(),
            found: Self::default(),
        };
        for statement in tokens.split(|token| token.is(";")) {
            // From the right, so that an expression has lost its own clauses before it is parsed.
            for index in (0..statement.len()).rev() {
                if starts_with(&statement[index..], &["as", "of"]) {
                    extractor.extract_point(statement, index)?;
                } else if is_erasure_in_with(&statement[index..]) {
                    extractor.extract_erasure(&statement[index + 2..])?;
                }
            }
            extractor.extract_readers(statement);
            extractor.extract_shared_option(statement);
            if let Some(index) = find_erasure(statement) {
                extractor.extract_erasure(&statement[index..])?;
            }
        }
        let Extractor { text, found, .. } = extractor;
        source.prepared = text.into();
        Ok(found)
    }

    /// Returns the location of the first part that no node has taken.
    pub(crate) fn first_location(&self) -> Option<usize> {
        let points = self.points.values().map(|point| point.location);
        points
            .chain(self.erasures.values().map(|erasure| erasure.location))
            .chain(self.readers.keys().chain(&self.shared_options).copied())
            .min()
    }
}

struct Extractor<'a> {
    source: &'a Source<'a>,
    usage: &'a Usage,
    text: String,
    found: Extensions,
}

impl Extractor<'_> {
    /// Extracts the clause whose `AS OF` is at an index, unless these words are the alias `of`.
    fn extract_point(&mut self, tokens: &[Token<'_>], index: usize) -> Result<(), SqlError> {
        let is_standard = index >= 2 && starts_with(&tokens[index - 2..], &["for", "system_time"]);
        let first = if is_standard { index - 2 } else { index };
        let mut prefix = "SELECT CAST(";
        let (unit, word_count) = match &tokens[index + 2..] {
            [unit, ..] if unit.is("version") => (AsOfUnit::Version, 3),
            [unit, ..] if unit.is("height") => (AsOfUnit::Height, 3),
            [unit, next, ..] if unit.is("timestamp") => {
                if next.kind == TokenKind::String {
                    // The literal may have a time zone, which the type `timestamp` would ignore.
                    prefix = "SELECT CAST(timestamp with time zone ";
                }
                (
                    AsOfUnit::Timestamp,
                    if next.is_any(&["with", "without"]) {
                        2
                    } else {
                        3
                    },
                )
            }
            _ if is_standard => (AsOfUnit::Timestamp, 2),
            _ => return Ok(()),
        };
        let Some(table) = name_start(&tokens[..first]) else {
            return Ok(());
        };
        let rest = &tokens[index + word_count..];
        let Some(limit) = expression_limit(rest) else {
            return Err(self
                .source
                .syntax_error(tokens[index + word_count - 1].end()));
        };
        let start = rest[0].start;
        // Nested clauses are read once for each level.
        self.usage.charge(8 * (limit - start))?;
        // The expression ends where the grammar misses the `AS` of the cast.
        let end = match Fragment::new(prefix, &self.text, start..limit, "").parse(self.source) {
            Err(failure) if failure.is_unexpected_token() => failure.location.unwrap_or(limit),
            Err(failure) => return Err(self.source.grammar_error(failure)),
            Ok(_) => limit,
        };
        let last = start + self.text[start..end].trim_ascii_end().len();
        let expression = Fragment::new(prefix, &self.text, start..last, " AS int)");
        let location = tokens[first].start;
        self.overwrite(location..end, "");
        self.found.points.insert(
            table,
            Point {
                location,
                unit,
                expression,
            },
        );
        Ok(())
    }

    /// Extracts the beginning of `ERASE [columns] FROM table`.
    fn extract_erasure(&mut self, tokens: &[Token<'_>]) -> Result<(), SqlError> {
        let from = columns_end(tokens);
        if !starts_with(&tokens[from..], &["from"]) {
            return Err(self.source.syntax_error(tokens[from - 1].end()));
        }
        let table = tokens[from + 1..]
            .iter()
            .find(|token| !token.is_any(&["only", "("]));
        let table = table.ok_or_else(|| self.source.syntax_error(tokens[from].end()))?;
        let (location, end) = (tokens[0].start, tokens[from].start);
        let columns = (from > 1).then(|| {
            Fragment::new(
                "INSERT INTO t (",
                &self.text,
                tokens[1].start..end,
                ") TABLE t",
            )
        });
        self.overwrite(location..end, "DELETE");
        self.found
            .erasures
            .insert(table.start, Erasure { location, columns });
        Ok(())
    }

    fn extract_readers(&mut self, statement: &[Token<'_>]) {
        let mut words = statement
            .iter()
            .filter(|word| !word.is_any(&["global", "local", "temp", "temporary", "unlogged"]));
        if !words
            .next()
            .is_some_and(|word| word.is_any(&["create", "alter"]))
            || !words.next().is_some_and(|word| word.is("table"))
        {
            return;
        }
        for [before, private, to, role] in statement.array_windows() {
            let is_renamed = before.is_any(&["rename", "column", "constraint"]);
            if private.is("private") && to.is("to") && role.is_name() && !is_renamed {
                let fragment = Fragment::new("DROP ROLE ", &self.text, role.start..role.end(), "");
                self.overwrite(private.start..role.end(), "NULL");
                self.found.readers.insert(private.start, fragment);
            }
        }
    }

    fn extract_shared_option(&mut self, statement: &[Token<'_>]) {
        if let [_, _, _, with, _, _, next, rest @ ..] = statement
            && let last = rest.last().unwrap_or(next)
            && starts_with(statement, &["create", "database"])
            && starts_with(&statement[3..], &["with", "(", "shared"])
            && last.is(")")
            && (rest.is_empty() || next.is(",") && rest.len() > 1)
        {
            self.overwrite(last.start..last.end(), "");
            self.overwrite(with.start..next.end(), "shared true");
            self.found.shared_options.insert(with.start);
        }
    }

    /// Replaces a part of the text by a word and spaces.
    fn overwrite(&mut self, range: Range<usize>, word: &str) {
        let replacement = word.to_owned() + &" ".repeat(range.len() - word.len());
        self.text.replace_range(range, &replacement);
    }
}

fn starts_with(tokens: &[Token<'_>], words: &[&str]) -> bool {
    tokens.len() >= words.len() && tokens.iter().zip(words).all(|(token, word)| token.is(word))
}

/// Returns the location of the qualified name at the end of tokens.
fn name_start(mut tokens: &[Token<'_>]) -> Option<usize> {
    loop {
        match tokens {
            [rest @ .., period, name] if period.is(".") && name.is_name() => tokens = rest,
            [.., name] if name.is_name() => return Some(name.start),
            _ => return None,
        }
    }
}

/// Returns a location at which the expression at the start of tokens has ended; `None` if there is none.
fn expression_limit(tokens: &[Token<'_>]) -> Option<usize> {
    let mut depth = 0;
    let inside = tokens.iter().take_while(|token| {
        depth += nesting(token);
        depth > 0 || depth == 0 && !token.is_any(&[",", "as", "where", "join"])
    });
    inside.last().map(Token::end)
}

fn nesting(token: &Token<'_>) -> i32 {
    match token.text {
        "(" | "[" => 1,
        ")" | "]" => -1,
        _ => 0,
    }
}

/// Returns the index of the token behind `ERASE` and its columns.
fn columns_end(tokens: &[Token<'_>]) -> usize {
    let is_part = |token: &&Token<'_>| token.is(",") || token.is_name() && !token.is("from");
    tokens.iter().take_while(is_part).count()
}

/// Reports whether tokens begin with `AS (ERASE … FROM`.
fn is_erasure_in_with(tokens: &[Token<'_>]) -> bool {
    if !starts_with(tokens, &["as", "(", "erase"]) {
        return false;
    }
    let (words, rest) = tokens[2..].split_at(columns_end(&tokens[2..]));
    // The expression of a generated column can be `(erase IS DISTINCT FROM …)`.
    starts_with(rest, &["from"]) && !words.iter().any(|word| word.is("distinct"))
}

/// Returns the index of `ERASE` if it is the command of a statement, also behind `EXPLAIN`, `PREPARE` or `WITH`.
fn find_erasure(tokens: &[Token<'_>]) -> Option<usize> {
    const COMMANDS: &[&str] = &[
        "select", "values", "table", "insert", "update", "delete", "merge",
    ];
    let first = tokens.first()?;
    if !first.is_any(&["explain", "prepare", "with"]) {
        return first.is("erase").then_some(0);
    }
    let mut depth = 0;
    for (index, token) in tokens.iter().enumerate().skip(1) {
        depth += nesting(token);
        if depth > 0 {
            continue;
        }
        if token.is_any(COMMANDS) {
            break;
        }
        if token.is("erase")
            && tokens[index - 1].is_any(&[")", "as", "explain", "analyze", "analyse", "verbose"])
        {
            return Some(index);
        }
    }
    None
}
