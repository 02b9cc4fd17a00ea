//! Parsing with bounds on nesting.
//!
//! The parser limits how deep expressions are nested, but it builds chains such as `a + b + c` or
//! `SELECT … UNION SELECT …` without recursion, and the result is as deep as they are long. To drop
//! it needs the stack. So the tokens are counted first.

use std::ops::ControlFlow;

use pyralog_types::{Excerpt, SqlError, SqlState};
use sqlparser::ast::{
    BinaryOperator, Expr, Query, Statement, Value, VisitMut, visit_expressions_mut,
};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan, Tokenizer, TokenizerError};

use super::dialect::BoundedDialect;
use super::tokens::replace_tokens;
use crate::position::{Lines, number_tokens};
use crate::stack::with_depth;

/// Maximum length of a text. Too low: long `INSERT`s are refused. Too high: a statement takes much
/// memory before its limits apply.
const TEXT_BYTES_MAX: usize = 16 << 20;
/// Maximum depth of parentheses and subqueries. Too low: generated statements are refused. Too
/// high: the parser overflows the stack.
const NESTING_MAX: usize = 50;
/// Stack that the parser needs for each level, in levels of a plan. Too low: the parser overflows
/// the stack. Too high: simple statements allocate a stack.
const PARSER_LEVELS: usize = 12;
/// Maximum number of operators in a row. Too low: long lists of conditions are refused. Too high:
/// dropping the syntax tree overflows the stack.
pub(crate) const CHAIN_LENGTH_MAX: usize = 4_000;

/// Parses statements in PostgreSQL's dialect.
pub fn parse(text: &str) -> Result<Vec<Statement>, SqlError> {
    with_parser(tokenize_stored(text)?, |mut parser, is_marked| {
        let mut statements = parser.parse_statements().map_err(parser_error)?;
        restore_operators(&mut statements, is_marked);
        Ok(statements)
    })
}

/// Splits the text of a client into tokens, whose spans hold positions, and checks what the parser
/// does not limit. The last token is the end of the text.
pub(crate) fn tokenize(text: &str) -> Result<Vec<TokenWithSpan>, SqlError> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(super::bind::too_complex());
    }
    let lines = Lines::new(text);
    let tokens = Tokenizer::new(&PostgreSqlDialect {}, text).tokenize_with_location();
    let mut tokens = tokens.map_err(|error| tokenizer_error(&error, text, &lines))?;
    number_tokens(&mut tokens, &lines);
    let end = Location::new(1, lines.end());
    tokens.push(TokenWithSpan::at(Token::EOF, end, end));
    replace_tokens(&mut tokens);
    mark_distinct(&mut tokens);
    super::as_of::mark_versions(&mut tokens);
    check_chains(tokens.iter().map(|token| &token.token), CHAIN_LENGTH_MAX)?;
    Ok(tokens)
}

/// Splits a text that no client sent into tokens without positions.
pub(crate) fn tokenize_stored(text: &str) -> Result<Vec<TokenWithSpan>, SqlError> {
    let mut tokens = tokenize(text)?;
    for token in &mut tokens {
        token.span = Span::empty();
    }
    Ok(tokens)
}

/// Runs a parser that limits nesting and work. The second argument says whether
/// [`restore_operators`] has something to do.
pub(crate) fn with_parser<T>(
    tokens: Vec<TokenWithSpan>,
    run: impl FnOnce(Parser<'_>, bool) -> T,
) -> T {
    let dialect = BoundedDialect::new(tokens.len());
    let levels = depth(&tokens).min(NESTING_MAX) * PARSER_LEVELS;
    let is_marked = tokens.iter().any(|token| match &token.token {
        Token::Spaceship => true,
        Token::Word(word) => word.keyword == Keyword::XOR,
        _ => false,
    });
    with_depth(levels, || {
        let parser = Parser::new(&dialect).with_recursion_limit(NESTING_MAX);
        run(parser.with_tokens_with_locations(tokens), is_marked)
    })
}

/// Returns a bound for the depth of the syntax tree of a text.
pub(crate) fn depth(tokens: &[TokenWithSpan]) -> usize {
    let nesting = tokens.iter().filter(|token| can_nest(&token.token));
    nesting.count().min(CHAIN_LENGTH_MAX)
}

/// Converts an error of the parser.
pub(crate) fn parser_error(error: ParserError) -> SqlError {
    match error {
        ParserError::RecursionLimitExceeded => super::bind::too_complex(),
        ParserError::TokenizerError(message) | ParserError::ParserError(message) => {
            syntax_error(&message)
        }
    }
}

/// Returns the query `SELECT 1`.
pub(crate) fn one_row_query() -> Box<Query> {
    match parse("SELECT 1").map(|mut statements| statements.pop()) {
        Ok(Some(Statement::Query(query))) => query,
        _ => unreachable!("this is a query"),
    }
}

/// Restores the operators that [`tokenize`] replaces.
pub(crate) fn restore_operators(node: &mut impl VisitMut, is_marked: bool) {
    if !is_marked {
        return;
    }
    let _ = with_depth(CHAIN_LENGTH_MAX, || {
        visit_expressions_mut(node, |expr| {
            restore_distinct(expr);
            ControlFlow::<()>::Continue(())
        })
    });
}

/// Reports whether a token can begin a nested part.
fn can_nest(token: &Token) -> bool {
    !matches!(
        token,
        Token::Whitespace(_)
            | Token::Comma
            | Token::Period
            | Token::RParen
            | Token::Number(..)
            | Token::SingleQuotedString(_)
            | Token::Placeholder(_)
    ) && !matches!(token, Token::Word(word) if word.keyword == Keyword::NoKeyword)
}

/// Replaces `IS [NOT] DISTINCT FROM` by an operator that PostgreSQL does not have.
///
/// The parser takes everything behind it for the right operand, also `AND` and `OR`. Operators have
/// the right precedence; [`restore_operators`] changes them back.
fn mark_distinct(tokens: &mut Vec<TokenWithSpan>) {
    let keyword = |token: &TokenWithSpan| match &token.token {
        Token::Word(word) => word.keyword,
        _ => Keyword::NoKeyword,
    };
    let mut marked: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for mut token in tokens.drain(..) {
        if let Token::Word(word) = &mut token.token
            && word.keyword == Keyword::XOR
        {
            // Here it is an ordinary name.
            word.keyword = Keyword::NoKeyword;
        }
        let is_end = keyword(&token) == Keyword::FROM;
        marked.push(token);
        if !is_end {
            continue;
        }
        let is_space = |token: &TokenWithSpan| matches!(token.token, Token::Whitespace(_));
        let words = marked
            .iter()
            .enumerate()
            .rev()
            .filter(|(_, token)| !is_space(token));
        let words: Vec<_> = words
            .take(4)
            .map(|(index, token)| (index, keyword(token)))
            .collect();
        let (start, symbol) = match words.as_slice() {
            [_, (_, Keyword::DISTINCT), (start, Keyword::IS), ..] => {
                (*start, Token::make_keyword("XOR"))
            }
            [
                _,
                (_, Keyword::DISTINCT),
                (_, Keyword::NOT),
                (start, Keyword::IS),
            ] => (*start, Token::Spaceship),
            _ => continue,
        };
        let span = marked[start].span;
        marked.truncate(start);
        marked.push(TokenWithSpan::new(symbol, span));
    }
    *tokens = marked;
}

fn restore_distinct(expr: &mut Expr) {
    let is_negated = match expr {
        Expr::BinaryOp {
            op: BinaryOperator::Xor,
            ..
        } => false,
        Expr::BinaryOp {
            op: BinaryOperator::Spaceship,
            ..
        } => true,
        _ => return,
    };
    let null = Expr::Value(Value::Null.into());
    if let Expr::BinaryOp { left, right, .. } = std::mem::replace(expr, null) {
        *expr = if is_negated {
            Expr::IsNotDistinctFrom(left, right)
        } else {
            Expr::IsDistinctFrom(left, right)
        };
    }
}

/// Converts an error of the tokenizer into the words of PostgreSQL.
fn tokenizer_error(error: &TokenizerError, text: &str, lines: &Lines) -> SqlError {
    let position = lines.position(error.location);
    let message = match error.message.as_str() {
        "Unterminated string literal" | "Unterminated encoded string literal" => {
            "unterminated quoted string"
        }
        "Unterminated dollar-quoted string" => "unterminated dollar-quoted string",
        message if message.contains("multi-line comment") => "unterminated /* comment",
        message if message.starts_with("Expected close delimiter") => {
            "unterminated quoted identifier"
        }
        message => return syntax_error(message).at_position(position),
    };
    let start = usize::try_from(position - 1).unwrap_or(usize::MAX);
    let rest = text.char_indices().nth(start);
    let rest = Excerpt::new(rest.map_or("", |(start, _)| &text[start..]));
    let message = format!("{message} at or near \"{rest}\"");
    SqlError::new(SqlState::SYNTAX_ERROR, message).at_position(position)
}

fn syntax_error(message: &str) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, format!("syntax error: {message}"))
}

/// Checks that the syntax tree of a text is at most this deep.
pub(crate) fn check_depth(text: &str, depth_max: usize) -> Result<(), SqlError> {
    check_chains(tokenize(text)?.iter().map(|token| &token.token), depth_max)
}

/// Depth of a part of the text between parentheses, brackets, or `CASE` and `END`.
#[derive(Clone, Copy, Default)]
struct Level {
    is_case: bool,
    /// Depth of the current chain of operators.
    chain: usize,
    /// Depth of the deepest chain before it.
    earlier: usize,
    /// Number of set operations, whose chain goes on after commas and clauses.
    set_operations: usize,
}

impl Level {
    fn depth(self) -> usize {
        self.chain.max(self.earlier) + self.set_operations
    }

    fn end_chain(&mut self) {
        self.earlier = self.earlier.max(std::mem::take(&mut self.chain));
    }
}

/// Checks that no part of the text has more operators than the stack allows.
fn check_chains<'a>(
    tokens: impl Iterator<Item = &'a Token>,
    depth_max: usize,
) -> Result<(), SqlError> {
    let (mut outer, mut level) = (Vec::new(), Level::default());
    let mut previous = Keyword::NoKeyword;
    for token in tokens.filter(|token| !matches!(token, Token::Whitespace(_))) {
        let keyword = match token {
            Token::Word(word) => word.keyword,
            _ => Keyword::NoKeyword,
        };
        // The parser calls itself for each INTERVAL, and does not count them.
        if (std::mem::replace(&mut previous, keyword), keyword)
            == (Keyword::INTERVAL, Keyword::INTERVAL)
        {
            return Err(syntax_error("at or near \"interval\""));
        }
        let mut close = |level: &mut Level| {
            let inner = std::mem::replace(level, outer.pop().unwrap_or_default());
            level.chain = level.chain.max(inner.depth()) + 1;
            inner.is_case
        };
        match (token, keyword) {
            // A column may have the name `case`, and no `END`.
            (Token::RParen | Token::RBracket, _) => while close(&mut level) {},
            (_, Keyword::END) if level.is_case => _ = close(&mut level),
            (Token::LParen | Token::LBracket, _) | (_, Keyword::CASE) => {
                outer.push(std::mem::take(&mut level));
                level.is_case = keyword == Keyword::CASE;
                if outer.len() > NESTING_MAX {
                    return Err(super::bind::too_complex());
                }
            }
            (Token::SemiColon, _) if outer.is_empty() => level = Level::default(),
            (Token::Comma | Token::SemiColon, _) => level.end_chain(),
            (_, Keyword::WHEN | Keyword::THEN | Keyword::ELSE | Keyword::WHERE | Keyword::FROM) => {
                level.end_chain();
            }
            (_, Keyword::UNION | Keyword::INTERSECT | Keyword::EXCEPT) => level.set_operations += 1,
            (
                _,
                Keyword::AND
                | Keyword::OR
                | Keyword::XOR
                | Keyword::IS
                | Keyword::LIKE
                | Keyword::ILIKE
                | Keyword::SIMILAR
                | Keyword::REGEXP
                | Keyword::RLIKE
                | Keyword::OVERLAPS
                | Keyword::NOTNULL
                | Keyword::IN
                | Keyword::BETWEEN
                | Keyword::AT
                | Keyword::COLLATE
                | Keyword::JOIN,
            ) => level.chain += 1,
            (
                Token::Word(_)
                | Token::Number(..)
                | Token::SingleQuotedString(_)
                | Token::Placeholder(_),
                _,
            ) => {}
            _ => level.chain += 1,
        }
        if level.depth() > depth_max {
            return Err(super::bind::too_complex());
        }
    }
    Ok(())
}
