//! Division of a text into tokens.
//!
//! Invariant: strings, quoted names and comments begin and end where they do for PostgreSQL 15.
//!
//! The scanner decodes nothing. Unlike PostgreSQL's, it does not divide a run of operator characters.

/// Token of a text.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Token<'t> {
    pub(crate) kind: TokenKind,
    pub(crate) text: &'t str,
    /// Offset in bytes.
    pub(crate) start: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenKind {
    /// Keyword, or name without quotes.
    Word,
    QuotedName,
    String,
    /// Further part of a string, on a later line.
    Continuation,
    Number,
    Parameter,
    Operator,
    /// Any other character.
    Punctuation,
    /// Rest of a text that ends in a string, quoted name or comment.
    Unterminated,
}

impl Token<'_> {
    pub(crate) fn end(&self) -> usize {
        self.start + self.text.len()
    }

    /// Reports whether the token is this keyword or symbol.
    pub(crate) fn is(&self, text: &str) -> bool {
        self.text.eq_ignore_ascii_case(text)
    }

    pub(crate) fn is_any(&self, texts: &[&str]) -> bool {
        texts.iter().any(|text| self.is(text))
    }

    pub(crate) fn is_name(&self) -> bool {
        matches!(self.kind, TokenKind::Word | TokenKind::QuotedName)
    }
}

/// Returns the tokens of a text, without spaces and comments.
pub(crate) fn tokens(text: &str) -> Tokens<'_> {
    Tokens {
        text,
        offset: 0,
        can_continue: false,
        has_escapes: false,
    }
}

/// Iterator of [`tokens`].
#[derive(Clone)]
pub(crate) struct Tokens<'t> {
    text: &'t str,
    offset: usize,
    /// Whether the last token is a string that a later line can continue.
    can_continue: bool,
    /// Whether the last string is of the form `E'…'`.
    pub(crate) has_escapes: bool,
}

impl<'t> Iterator for Tokens<'t> {
    type Item = Token<'t>;

    fn next(&mut self) -> Option<Token<'t>> {
        let has_line_break = self.skip_space();
        let start = self.offset;
        let rest = &self.text[start..];
        let bytes = rest.as_bytes();
        let is_continued = std::mem::take(&mut self.can_continue) && has_line_break;
        let (kind, length) = match bytes {
            [] => return None,
            [b'\'', ..] if is_continued => (
                TokenKind::Continuation,
                self.string_end(bytes, 0, self.has_escapes),
            ),
            [b'\'', ..] => (TokenKind::String, self.string_end(bytes, 0, false)),
            [b'e' | b'E', b'\'', ..] => (TokenKind::String, self.string_end(bytes, 1, true)),
            [b'b' | b'B' | b'n' | b'N' | b'x' | b'X', b'\'', ..] => {
                (TokenKind::String, self.string_end(bytes, 1, false))
            }
            [b'u' | b'U', b'&', b'\'', ..] => (TokenKind::String, self.string_end(bytes, 2, false)),
            [b'u' | b'U', b'&', b'"', ..] => (TokenKind::QuotedName, quoted_end(bytes, 2, false)),
            [b'"', ..] => (TokenKind::QuotedName, quoted_end(bytes, 0, false)),
            [b'/', b'*', ..] => (TokenKind::Unterminated, None),
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
                (TokenKind::Number, Some(number_end(bytes)))
            }
            [b'$', b'0'..=b'9', ..] => (TokenKind::Parameter, Some(digits_end(bytes, 1))),
            [b'$', ..] => dollar_token(rest),
            [first, ..] if is_letter(*first) => (TokenKind::Word, Some(word_end(bytes, 0))),
            [first, ..] if is_operator(*first) => (TokenKind::Operator, Some(operator_end(bytes))),
            _ => (TokenKind::Punctuation, Some(1)),
        };
        let (kind, text) = match length {
            Some(length) => (kind, &rest[..length]),
            None => (TokenKind::Unterminated, rest),
        };
        self.offset += text.len();
        Some(Token { kind, text, start })
    }
}

impl Tokens<'_> {
    /// Skips spaces and complete comments, and reports whether they end a line.
    fn skip_space(&mut self) -> bool {
        let mut has_line_break = false;
        loop {
            let rest = &self.text.as_bytes()[self.offset..];
            self.offset += match rest {
                [b' ' | b'\t' | b'\x0c', ..] => 1,
                [b'\n' | b'\r', ..] => {
                    has_line_break = true;
                    1
                }
                [b'-', b'-', ..] => run_end(rest, 2, |byte| !matches!(byte, b'\n' | b'\r')),
                [b'/', b'*', ..] => {
                    self.can_continue = false;
                    let Some(end) = comment_end(rest) else { break };
                    end
                }
                _ => break,
            };
        }
        has_line_break
    }

    fn string_end(&mut self, bytes: &[u8], quote: usize, has_escapes: bool) -> Option<usize> {
        self.can_continue = true;
        self.has_escapes = has_escapes;
        quoted_end(bytes, quote, has_escapes)
    }
}

/// Reports whether a byte can begin a word.
pub(crate) fn is_letter(byte: u8) -> bool {
    matches!(byte, b'a'..=b'z' | b'A'..=b'Z' | b'_' | 0x80..)
}

fn is_operator(byte: u8) -> bool {
    b"+-*/<>=~!@#%^&|`?".contains(&byte)
}

fn run_end(bytes: &[u8], mut end: usize, is_part: impl Fn(u8) -> bool) -> usize {
    while end < bytes.len() && is_part(bytes[end]) {
        end += 1;
    }
    end
}

pub(crate) fn word_end(bytes: &[u8], start: usize) -> usize {
    run_end(bytes, start, |byte| {
        is_letter(byte) || matches!(byte, b'0'..=b'9' | b'$')
    })
}

fn digits_end(bytes: &[u8], start: usize) -> usize {
    run_end(bytes, start, |byte| byte.is_ascii_digit())
}

fn number_end(bytes: &[u8]) -> usize {
    let mut end = digits_end(bytes, 0);
    if bytes[end..].starts_with(b".") && !bytes[end..].starts_with(b"..") {
        end = digits_end(bytes, end + 1);
    }
    match bytes[end..] {
        [b'e' | b'E', b'0'..=b'9', ..] | [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..] => {
            digits_end(bytes, end + 2)
        }
        _ => end,
    }
}

fn operator_end(bytes: &[u8]) -> usize {
    let is_end = |end: &usize| {
        !is_operator(bytes[*end]) || matches!(bytes[*end..], [b'-', b'-', ..] | [b'/', b'*', ..])
    };
    (1..bytes.len()).find(is_end).unwrap_or(bytes.len())
}

/// Returns the end of the string or name that begins with the quote at an offset.
fn quoted_end(bytes: &[u8], start: usize, has_escapes: bool) -> Option<usize> {
    let (quote, mut end) = (bytes[start], start + 1);
    loop {
        end += match *bytes.get(end)? {
            b'\\' if has_escapes => 2,
            byte if byte != quote => 1,
            _ if bytes.get(end + 1) == Some(&quote) => 2,
            _ => return Some(end + 1),
        };
    }
}

fn comment_end(bytes: &[u8]) -> Option<usize> {
    let (mut depth, mut end) = (1_usize, 2);
    while depth > 0 {
        (depth, end) = match bytes[end..] {
            [] => return None,
            [b'/', b'*', ..] => (depth + 1, end + 2),
            [b'*', b'/', ..] => (depth - 1, end + 2),
            _ => (depth, end + 1),
        };
    }
    Some(end)
}

/// Returns the kind and end of `$tag$…$tag$`, or of a lone `$`.
fn dollar_token(text: &str) -> (TokenKind, Option<usize>) {
    let tag_end = run_end(text.as_bytes(), 1, |byte| {
        is_letter(byte) || byte.is_ascii_digit()
    });
    if !text[tag_end..].starts_with('$') {
        return (TokenKind::Punctuation, Some(1));
    }
    let (delimiter, rest) = text.split_at(tag_end + 1);
    (
        TokenKind::String,
        rest.find(delimiter)
            .map(|length| length + 2 * delimiter.len()),
    )
}
