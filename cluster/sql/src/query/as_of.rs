//! Syntax of `AS OF`.
//!
//! `sqlparser` knows `FOR SYSTEM_TIME AS OF expression` after the name of a table, as in the
//! standard. [`mark_versions`] puts the missing words before `AS OF VERSION`, `AS OF TIMESTAMP` and
//! `AS OF HEIGHT`, and [`parse_point`] parses what stands behind these.

use std::ops::ControlFlow;
use std::sync::Arc;

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::{
    DataType, Expr, Ident, ObjectNamePart, Query, TableFactor, TimezoneInfo, TypedString, VisitMut,
    VisitorMut,
};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};

use super::plan::RowVersions;
use crate::catalog::{Catalog, Name, Table};
use crate::expression::Expression;

/// Prefix of an expression that is a version, not a time.
pub(super) const VERSION: &str = "VERSION";
/// Prefix of an expression that is the height of a chain.
pub(super) const HEIGHT: &str = "HEIGHT";

/// Reports whether a token is the word `HEIGHT`, which is no keyword elsewhere.
fn is_height(token: &Token) -> bool {
    matches!(token, Token::Word(word)
        if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(HEIGHT))
}

/// Point in time of `AS OF`.
#[derive(Clone, Debug)]
pub(crate) struct PointInTime {
    pub(super) expression: Arc<Expression>,
    /// Whether it is the height of a chain, not a version or time of the database.
    pub(super) is_height: bool,
}

impl PointInTime {
    /// Returns the versions of a table that a scan reads.
    pub(super) fn versions(
        self,
        table: &Table,
        catalog: &Catalog,
    ) -> Result<RowVersions, SqlError> {
        let name = &table.name;
        if table.id.is_temporary() {
            return Err(no_temporary_history(name));
        }
        let (message, hint) = match (table.id.is_external() || catalog.is_shared, self.is_height) {
            (true, true) | (false, false) => return Ok(RowVersions::AsOf(self.expression)),
            (true, false) => (
                format!("AS OF VERSION and AS OF TIMESTAMP are not supported for table \"{name}\""),
                "Use AS OF HEIGHT with the height of a block.",
            ),
            (false, true) => (
                format!("AS OF HEIGHT is not supported for table \"{name}\""),
                "Use AS OF VERSION or AS OF TIMESTAMP. Only external and shared tables have heights.",
            ),
        };
        Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_hint(hint))
    }
}

/// Returns the error for earlier versions of a temporary table.
pub(super) fn no_temporary_history(table: &Name) -> SqlError {
    let message = format!("temporary table \"{table}\" has no history");
    SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
}

fn keyword(token: &Token) -> Keyword {
    match token {
        Token::Word(word) => word.keyword,
        _ => Keyword::NoKeyword,
    }
}

/// Prepares tokens for the parser of versions.
pub(super) fn mark_versions(tokens: &mut Vec<TokenWithSpan>) {
    let is_relevant = |token: &TokenWithSpan| {
        let keyword = keyword(&token.token);
        matches!(
            keyword,
            Keyword::OF | Keyword::AT | Keyword::BEFORE | Keyword::CHANGES
        )
    };
    if !tokens.iter().any(is_relevant) {
        return;
    }
    let places = tokens.iter().enumerate();
    let places = places.filter(|(_, token)| !matches!(token.token, Token::Whitespace(_)));
    let places: Vec<_> = places
        .map(|(index, token)| (index, keyword(&token.token)))
        .collect();
    let (mut versions, mut names) = (Vec::new(), Vec::new());
    for (position, (index, word)) in places.iter().enumerate() {
        let next = |distance: usize| {
            let place = places.get(position + distance);
            place.map_or(Keyword::NoKeyword, |(_, word)| *word)
        };
        match word {
            Keyword::AS if next(1) == Keyword::OF => {
                let before = position.checked_sub(1).map(|before| places[before]);
                let has_name = before.is_some_and(|(index, word)| {
                    let is_complete = word == Keyword::SYSTEM_TIME;
                    matches!(tokens[index].token, Token::Word(_)) && !is_complete
                });
                let unit = places
                    .get(position + 2)
                    .map(|(index, _)| &tokens[*index].token);
                let is_point = matches!(next(2), Keyword::VERSION | Keyword::TIMESTAMP)
                    || unit.is_some_and(is_height);
                if has_name && is_point {
                    versions.push(*index);
                }
            }
            // Versions of tables in other databases begin with these words.
            Keyword::BEFORE | Keyword::CHANGES => names.push(*index),
            Keyword::AT if next(1) != Keyword::TIME => names.push(*index),
            _ => {}
        }
    }
    for index in names {
        if let Token::Word(word) = &mut tokens[index].token {
            word.keyword = Keyword::NoKeyword;
        }
    }
    let mut versions = versions.into_iter().peekable();
    let mut marked = Vec::with_capacity(tokens.len() + 2 * versions.len());
    for (index, token) in tokens.drain(..).enumerate() {
        if versions.next_if_eq(&index).is_some() {
            // Errors show the first token, so it has the words of the statement.
            let first = Token::Word(Word {
                value: "AS OF".to_owned(),
                quote_style: None,
                keyword: Keyword::FOR,
            });
            marked.push(TokenWithSpan::new(first, token.span));
            let second = Token::make_keyword("SYSTEM_TIME");
            marked.push(TokenWithSpan::new(second, token.span));
        }
        marked.push(token);
    }
    *tokens = marked;
}

/// Parses `VERSION`, `HEIGHT` or `TIMESTAMP` behind `AS OF`, with the expression. Returns `None` if
/// something else comes next.
pub(super) fn parse_point(parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
    if keyword(&parser.get_current_token().token) != Keyword::OF {
        return None;
    }
    let parse_number = |parser: &mut Parser<'_>, unit| {
        parser.next_token();
        let value = parser.parse_expr();
        value.map(|value| Expr::Prefixed {
            prefix: Ident::new(unit),
            value: Box::new(value),
        })
    };
    let next = parser.peek_token_ref().token.clone();
    match keyword(&next) {
        Keyword::VERSION => Some(parse_number(parser, VERSION)),
        _ if is_height(&next) => Some(parse_number(parser, HEIGHT)),
        Keyword::TIMESTAMP => match &parser.peek_nth_token_ref(1).token {
            // TIMESTAMP WITH TIME ZONE '…'
            Token::Word(word) if matches!(word.keyword, Keyword::WITH | Keyword::WITHOUT) => None,
            Token::SingleQuotedString(_)
            | Token::EscapedStringLiteral(_)
            | Token::UnicodeStringLiteral(_)
            | Token::DollarQuotedString(_) => {
                parser.next_token();
                // The literal may have a time zone, which the type `timestamp` would ignore.
                Some(parser.parse_value().map(|value| {
                    Expr::TypedString(TypedString {
                        data_type: DataType::Timestamp(None, TimezoneInfo::Tz),
                        value,
                        uses_odbc_syntax: false,
                    })
                }))
            }
            _ => {
                parser.next_token();
                Some(parser.parse_prefix())
            }
        },
        _ => None,
    }
}

/// Returns the text of a query.
///
/// `sqlparser` writes the version of a table behind its alias, where it cannot be parsed. Here it
/// stands behind the name.
pub(crate) fn query_text(query: &Query) -> String {
    let mut query = query.clone();
    let _ = VisitMut::visit(&mut query, &mut VersionMover);
    query.to_string()
}

/// Makes the versions of tables a part of their names.
struct VersionMover;

impl VisitorMut for VersionMover {
    type Break = ();

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { name, version, .. } = factor
            && let Some(version) = version.take()
            && let Some(ObjectNamePart::Identifier(last)) = name.0.last_mut()
        {
            *last = Ident::new(format!("{last} {version}"));
        }
        ControlFlow::Continue(())
    }
}
