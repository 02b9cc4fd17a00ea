//! Preparation of a text for the grammar.
//!
//! A pass over the tokens bounds the cost of parsing, which nothing can interrupt, and hides the lexical
//! differences between the grammar and PostgreSQL 15:
//! - words that became keywords later get quotes;
//! - letters directly behind a number or parameter are an error, as in `0x1F`, and `E'\v'` is the letter;
//! - comments become spaces, because `libpg_query` makes them tokens, which breaks `NOT /**/ IN`.
//!
//! A text without any of these is not copied. A *location* is an offset in the prepared text.

use std::borrow::Cow;
use std::cell::Cell;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use pyralog_types::{Excerpt, InputError, MemoryPool, PoolShare, SqlError, SqlState};

use crate::ast::Position;
use crate::grammar::GrammarError;
use crate::keywords::is_later_keyword;
use crate::scan::{Token, TokenKind, is_letter, tokens, word_end};

/// Maximum length of a text. Too low: long values are refused. Too high: its copies take much memory.
const TEXT_BYTES_MAX: usize = 16 << 20;
/// Maximum estimated size of the trees of a text. Too low: long `INSERT`s are refused. Too high: a statement
/// takes much memory before its limits apply.
const TREE_BYTES_MAX: usize = 256 << 20;
/// Size up to which trees are reserved only when they are complete. Too low: a session without memory cannot close its
/// objects. Too high: many sessions together take memory that nobody counts.
const UNRESERVED_BYTES_MAX: usize = 64 << 10;
/// Maximum run of operator characters. Too low: valid operators are refused. Too high: the grammar takes
/// quadratic time to divide it.
const OPERATOR_BYTES_MAX: usize = 128;
/// Number of symbols that the stack of the grammar holds.
const GRAMMAR_STACK_MAX: usize = 10_000;
/// Distance between the offsets whose positions are known.
const CHECKPOINT_BYTES: usize = 128;

/// Origin of a text. Only that of a client has positions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Client,
    Stored,
}

/// Resources that a text has used, with the texts in it, such as the body of `DO`.
#[derive(Default)]
pub(crate) struct Usage {
    tree_bytes: Cell<usize>,
    pub(crate) memory: Option<Arc<Mutex<PoolShare>>>,
    /// Depth of the current node.
    pub(crate) depth: Cell<usize>,
    /// Number of set operations above the current node.
    pub(crate) set_operation_count: Cell<usize>,
    /// Greatest depth in the current statement.
    pub(crate) depth_reached: Cell<usize>,
}

impl Usage {
    pub(crate) fn with_pool(pool: &MemoryPool) -> Self {
        Self {
            memory: Some(Arc::new(Mutex::new(pool.share()))),
            ..Self::default()
        }
    }

    /// Counts bytes that the parser allocates or reads again.
    pub(crate) fn charge(&self, bytes: usize) -> Result<(), SqlError> {
        self.tree_bytes
            .set(self.tree_bytes.get().saturating_add(bytes));
        if self.tree_bytes.get() > TREE_BYTES_MAX {
            return Err(too_long());
        }
        if self.tree_bytes.get() > UNRESERVED_BYTES_MAX {
            self.reserve()?;
        }
        Ok(())
    }

    /// Reserves the counted bytes in the pool, if there is one.
    pub(crate) fn reserve(&self) -> Result<(), SqlError> {
        let Some(memory) = &self.memory else {
            return Ok(());
        };
        // The plan replaces the tree of the grammar. A large one also needs room for the copies of the optimizer.
        let bytes = self.tree_bytes.get();
        memory
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .resize(bytes + bytes.saturating_sub(UNRESERVED_BYTES_MAX))
    }
}

/// Text in its original and its prepared form.
pub(crate) struct Source<'t> {
    original: &'t str,
    origin: Origin,
    pub(crate) prepared: Cow<'t, str>,
    /// End of each replacement.
    edits: Vec<Edit>,
    /// Number of characters before each multiple of [`CHECKPOINT_BYTES`]; empty for ASCII.
    checkpoints: Vec<usize>,
    /// Whether the text has words of an [extension](crate::extension).
    pub(crate) has_extensions: bool,
    /// Bound for the depth of the tree of the grammar.
    pub(crate) depth_max: usize,
}

#[derive(Clone, Copy, Default)]
struct Edit {
    location: usize,
    offset: usize,
}

impl<'t> Source<'t> {
    pub(crate) fn new(original: &'t str, origin: Origin, usage: &Usage) -> Result<Self, SqlError> {
        if original.len() > TEXT_BYTES_MAX {
            return Err(too_long());
        }
        if original.contains('\0') {
            return Err(InputError::Nul.into());
        }
        // The prepared text, the buffer of the grammar, and the strings of both trees.
        usage.charge(4 * original.len())?;
        let mut source = Self {
            original,
            origin,
            prepared: Cow::Borrowed(""),
            edits: Vec::new(),
            checkpoints: checkpoints(original),
            has_extensions: false,
            depth_max: 0,
        };
        source.prepare(usage)?;
        match source.edits.last() {
            Some(edit) => source.prepared.to_mut().push_str(&original[edit.offset..]),
            None => source.prepared = Cow::Borrowed(original),
        }
        Ok(source)
    }

    /// Replaces tokens, and charges each the bytes that its nodes take in both trees.
    fn prepare(&mut self, usage: &Usage) -> Result<(), SqlError> {
        let mut scanner = tokens(self.original);
        let mut previous = Token {
            kind: TokenKind::Punctuation,
            text: "",
            start: 0,
        };
        let (mut sign_count, mut bracket_count) = (0, 0);
        while let Some(token) = scanner.next() {
            self.check_token(token)?;
            let is_continuation = token.kind == TokenKind::Continuation;
            self.remove_comments(
                previous.end()..token.start,
                if is_continuation { "\n" } else { " " },
            );
            usage.charge(match token.kind {
                TokenKind::Word => self.prepare_word(token, previous),
                TokenKind::QuotedName => 384,
                TokenKind::String | TokenKind::Continuation => {
                    if scanner.has_escapes && !token.text.starts_with('$') {
                        self.prepare_escapes(token, usage)?;
                    }
                    // `N'…'` is a cast.
                    if token.text.starts_with(['n', 'N']) {
                        832
                    } else {
                        192
                    }
                }
                // The grammar copies a number for each sign.
                TokenKind::Number => 160 + token.text.len().saturating_mul(sign_count),
                TokenKind::Parameter => 160,
                TokenKind::Operator => 320 * token.text.len(),
                TokenKind::Punctuation | TokenKind::Unterminated => 48,
            })?;
            if token.kind == TokenKind::Operator {
                sign_count += token.text.len();
            } else if token.text != "(" {
                sign_count = 0;
            }
            // A level has a name, an operator, or a bracket that waits on the stack of the grammar.
            let is_bracket = matches!(token.text, "(" | "[") && bracket_count < GRAMMAR_STACK_MAX;
            bracket_count += usize::from(is_bracket);
            self.depth_max +=
                usize::from(is_bracket || token.is_name() || token.kind == TokenKind::Operator);
            previous = token;
        }
        self.remove_comments(previous.end()..self.original.len(), " ");
        Ok(())
    }

    fn check_token(&self, token: Token<'_>) -> Result<(), SqlError> {
        let bytes = self.original.as_bytes();
        let has_junk = || bytes.get(token.end()).is_some_and(|next| is_letter(*next));
        let (problem, end) = match token.kind {
            TokenKind::Number if has_junk() => {
                let end = match bytes[token.end()..] {
                    [b'e' | b'E', b'+' | b'-', ..] => token.end() + 2,
                    _ => word_end(bytes, token.end()),
                };
                ("trailing junk after numeric literal", end)
            }
            TokenKind::Parameter if has_junk() => (
                "trailing junk after parameter",
                word_end(bytes, token.end()),
            ),
            TokenKind::Operator if token.text.len() > OPERATOR_BYTES_MAX => {
                ("operator too long", token.end())
            }
            TokenKind::Unterminated if token.text.starts_with("/*") => {
                ("unterminated /* comment", token.end())
            }
            // A vertical tab is a space only in later versions.
            TokenKind::Punctuation if token.text == "\x0b" => ("syntax error", token.end()),
            _ => return Ok(()),
        };
        Err(self.error_near(problem, token.start..end))
    }

    /// Prepares a word, and returns its cost in bytes.
    fn prepare_word(&mut self, token: Token<'_>, previous: Token<'_>) -> usize {
        let mut buffer = [0; 16];
        let length = token.text.len().min(buffer.len());
        buffer[..length].copy_from_slice(&token.text.as_bytes()[..length]);
        buffer.make_ascii_lowercase();
        match &buffer[..length] {
            b"select" | b"table" | b"values" | b"union" | b"intersect" | b"except" => return 1_280,
            b"null" | b"true" | b"false" | b"default"
                if previous.kind == TokenKind::Punctuation =>
            {
                return 160;
            }
            b"char" | b"character" | b"nchar" | b"bit" => return 768,
            // The grammar counts the characters before these words, for a warning.
            b"temp" | b"temporary" if previous.is("global") => return 384 + token.start,
            b"of" => self.has_extensions |= previous.is("as"),
            b"to" => self.has_extensions |= previous.is("private"),
            b"shared" => self.has_extensions |= previous.is("("),
            b"erase" => {
                self.has_extensions = true;
                // Makes room for `DELETE`.
                self.replace(token.end()..token.end(), " ");
            }
            word if is_later_keyword(word) => {
                self.replace(token.start..token.start, " ");
                self.replace(
                    token.start..token.end(),
                    &format!("\"{}\" ", token.text.to_ascii_lowercase()),
                );
            }
            _ => {}
        }
        384
    }

    fn prepare_escapes(&mut self, token: Token<'_>, usage: &Usage) -> Result<(), SqlError> {
        let mut bytes = (token.start..).zip(token.text.bytes());
        while let Some((offset, byte)) = bytes.next() {
            if byte == b'\\' && matches!(bytes.next(), Some((_, b'v'))) {
                usage.charge(2 * size_of::<Edit>())?;
                self.replace(offset..offset + 1, "");
            }
        }
        Ok(())
    }

    fn remove_comments(&mut self, gap: Range<usize>, space: &str) {
        if gap.len() > 1 && !self.original[gap.clone()].trim_ascii_start().is_empty() {
            self.replace(gap, space);
        }
    }

    /// Replaces a part of the original text, behind all earlier replacements.
    fn replace(&mut self, range: Range<usize>, text: &str) {
        let copied = self.edits.last().map_or(0, |edit| edit.offset);
        let prepared = self.prepared.to_mut();
        prepared.push_str(&self.original[copied..range.start]);
        prepared.push_str(text);
        self.edits.push(Edit {
            location: prepared.len(),
            offset: range.end,
        });
    }

    /// Returns the offset of a location in the original text.
    fn offset(&self, location: usize) -> usize {
        let count = self.edits.partition_point(|edit| edit.location <= location);
        let edit = self.edits[..count].last().copied().unwrap_or_default();
        self.original
            .floor_char_boundary(edit.offset + (location - edit.location))
    }

    /// Returns the original text between two locations.
    pub(crate) fn original(&self, locations: Range<usize>) -> &'t str {
        &self.original[self.offset(locations.start)..self.offset(locations.end)]
    }

    pub(crate) fn position(&self, location: usize) -> Position {
        self.position_of_offset(self.offset(location))
    }

    fn position_of_offset(&self, offset: usize) -> Position {
        if self.origin == Origin::Stored {
            return Position::NONE;
        }
        let index = offset / CHECKPOINT_BYTES;
        let count = self.checkpoints.get(index).map_or(offset, |count| {
            count + character_count(&self.original.as_bytes()[index * CHECKPOINT_BYTES..offset])
        });
        u32::try_from(count + 1).map_or(Position::NONE, Position)
    }

    /// Returns the error for an unexpected token at a location.
    pub(crate) fn syntax_error(&self, location: usize) -> SqlError {
        let offset = self.offset(location);
        if let Some(token) = tokens(&self.original[offset..]).next() {
            return self.error_near("syntax error", offset + token.start..offset + token.end());
        }
        SqlError::new(SqlState::SYNTAX_ERROR, "syntax error at end of input")
            .at_position(self.position_of_offset(self.original.len()).get())
    }

    fn error_near(&self, problem: &str, range: Range<usize>) -> SqlError {
        let position = self.position_of_offset(range.start);
        let message = format!(
            "{problem} at or near \"{}\"",
            Excerpt::new(&self.original[range])
        );
        SqlError::new(SqlState::SYNTAX_ERROR, message).at_position(position.get())
    }

    /// Converts an error of the grammar, so that it refers to the original text.
    pub(crate) fn grammar_error(&self, failure: GrammarError) -> SqlError {
        let Some(location) = failure.location else {
            return failure.error;
        };
        let first = self.original.as_bytes().get(self.offset(location));
        if failure.is_unexpected_token() && first.is_some_and(|first| is_letter(*first)) {
            return self.syntax_error(location);
        }
        failure.error.at_position(self.position(location).get())
    }
}

fn checkpoints(text: &str) -> Vec<usize> {
    if text.is_ascii() {
        return Vec::new();
    }
    let counts = text
        .as_bytes()
        .chunks(CHECKPOINT_BYTES)
        .scan(0, |count, chunk| {
            *count += character_count(chunk);
            Some(*count)
        });
    std::iter::once(0).chain(counts).collect()
}

/// Counts the characters that begin in a part of UTF-8.
fn character_count(bytes: &[u8]) -> usize {
    bytes
        .iter()
        .filter(|byte| !matches!(byte, 0x80..0xc0))
        .count()
}

fn too_long() -> SqlError {
    SqlError::new(SqlState::TOO_COMPLEX, "statement is too long")
        .with_hint("Send the statements one by one, and many rows with COPY.")
}
