//! Positions of errors in the text of a client.
//!
//! A position counts characters from 1, in the whole text even if it has several statements.
//! `sqlparser` keeps the spans of most tokens in its syntax trees. [`number_tokens`] makes them hold
//! positions:
//!
//! | field of a span | holds |
//! |---|---|
//! | `start.column` | position of the token |
//! | `start.line` | position of the last operator before it, since the trees have none of operators |
//!
//! Texts that no client sent, such as the query of a view, have empty spans. An error in them gets the
//! position of the name or expression that led there.
//!
//! The binder adds a position only when it returns an error, so valid statements cost nothing more.

use std::ops::ControlFlow;

use pyralog_types::{ErrorPlace, SqlError, StatementPart};
use sqlparser::ast::{
    ArrayElemTypeDef, DataType, Expr, FunctionArguments, Select, Spanned, UnaryOperator,
    ValueWithSpan, Visit, Visitor,
};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan};

use crate::expression::AggregateFunction;
use crate::expression::bind::identifier;
use crate::query::CHAIN_LENGTH_MAX;
use crate::stack::with_depth;

/// Value with the span of its name.
#[derive(Clone, Debug)]
pub(crate) struct Located<T> {
    pub(crate) value: T,
    pub(crate) span: Span,
}

/// Positions of the first characters of the lines of a text, and of its end.
pub(crate) struct Lines(Vec<u64>);

impl Lines {
    pub(crate) fn new(text: &str) -> Self {
        let mut starts = vec![1];
        for line in text.split('\n') {
            let characters = line.chars().count() as u64;
            starts.push(starts[starts.len() - 1] + characters + 1);
        }
        Self(starts)
    }

    /// Returns the position of a location with a line and a column.
    pub(crate) fn position(&self, location: Location) -> u64 {
        let line = usize::try_from(location.line).unwrap_or(usize::MAX);
        let start = self.0.get(line.saturating_sub(1)).copied().unwrap_or(1);
        (start + location.column).saturating_sub(1)
    }

    /// Returns the position behind the last character.
    pub(crate) fn end(&self) -> u64 {
        self.0[self.0.len() - 1] - 1
    }
}

/// Replaces the locations of tokens by their positions.
pub(crate) fn number_tokens(tokens: &mut [TokenWithSpan], lines: &Lines) {
    // The parser takes 0 for a missing span.
    let mut operator = 1;
    let mut is_after_operator = true;
    for token in tokens {
        if matches!(token.token, Token::Whitespace(_)) {
            continue;
        }
        let position = lines.position(token.span.start);
        let location = Location::new(operator, position);
        token.span = Span::new(location, location);
        let is_operator = is_operator(&token.token);
        // A sign belongs to its operand: `1 - -2`.
        if is_operator && !is_after_operator {
            operator = position;
        }
        is_after_operator = is_operator || matches!(token.token, Token::LParen | Token::Comma);
    }
}

fn is_operator(token: &Token) -> bool {
    match token {
        Token::Word(word) => matches!(
            word.keyword,
            Keyword::BETWEEN
                | Keyword::ILIKE
                | Keyword::IN
                | Keyword::IS
                | Keyword::LIKE
                | Keyword::NOT
                | Keyword::SIMILAR
        ),
        Token::EOF
        | Token::Number(..)
        | Token::SingleQuotedString(_)
        | Token::EscapedStringLiteral(_)
        | Token::UnicodeStringLiteral(_)
        | Token::NationalStringLiteral(_)
        | Token::DollarQuotedString(_)
        | Token::Placeholder(_)
        | Token::Comma
        | Token::SemiColon
        | Token::Period
        | Token::Colon
        | Token::DoubleColon
        | Token::LParen
        | Token::RParen
        | Token::LBracket
        | Token::RBracket => false,
        _ => true,
    }
}

/// Returns the span of a name of a type; an empty one for built-in types.
pub(crate) fn type_span(data_type: &DataType) -> Span {
    match data_type {
        DataType::Custom(name, _) => name.span(),
        DataType::Array(ArrayElemTypeDef::SquareBracket(element, _)) => type_span(element),
        _ => Span::empty(),
    }
}

/// Returns the span of a part of a syntax tree, which may be deep.
pub(crate) fn span(syntax: &impl Spanned) -> Span {
    with_depth(CHAIN_LENGTH_MAX, || syntax.span())
}

/// Visitor that returns the span of a part.
struct Finder<'a> {
    part: &'a StatementPart,
    /// Number of enclosing aggregate functions.
    aggregate_depth: usize,
}

fn is_aggregate_call(expr: &Expr) -> bool {
    match expr {
        Expr::Function(function) => {
            let name = function.name.0.last().and_then(|part| part.as_ident());
            function.over.is_none()
                && !matches!(function.args, FunctionArguments::None)
                && name.is_some_and(|name| AggregateFunction::find(&identifier(name)).is_some())
        }
        _ => false,
    }
}

impl Visitor for Finder<'_> {
    type Break = Span;

    fn pre_visit_value(&mut self, value: &ValueWithSpan) -> ControlFlow<Span> {
        match (self.part, value.value.clone().into_string()) {
            (StatementPart::Literal(text), Some(found)) if **text == *found => {
                ControlFlow::Break(value.span)
            }
            _ => ControlFlow::Continue(()),
        }
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<Span> {
        match self.part {
            StatementPart::Item(index) => {
                let item = select.projection.get(*index);
                ControlFlow::Break(item.map_or(Span::empty(), Spanned::span))
            }
            _ => ControlFlow::Continue(()),
        }
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<Span> {
        self.aggregate_depth += usize::from(is_aggregate_call(expr));
        let StatementPart::Column(relation, column) = self.part else {
            return ControlFlow::Continue(());
        };
        let names: Vec<_> = match expr {
            Expr::Identifier(name) => vec![identifier(name)],
            Expr::CompoundIdentifier(parts) => parts.iter().map(identifier).collect(),
            _ => return ControlFlow::Continue(()),
        };
        let is_found = match names.as_slice() {
            [name] => **name == **column,
            [.., qualifier, name] => **name == **column && **qualifier == **relation,
            [] => false,
        };
        if is_found && self.aggregate_depth == 0 {
            return ControlFlow::Break(expr.span());
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &Expr) -> ControlFlow<Span> {
        self.aggregate_depth -= usize::from(is_aggregate_call(expr));
        ControlFlow::Continue(())
    }
}

/// Positions of errors in syntax trees.
pub(crate) trait Locate {
    /// Sets the position to the start of a span, unless there is one.
    fn at(self, span: Span) -> Self;

    /// Sets the position to the operator before an operand, unless there is one.
    fn at_operator_before(self, operand: &Expr) -> Self;

    /// Sets the position to that of the named part, if the syntax contains it.
    fn find_in(self, syntax: &impl Visit) -> Self;

    /// Sets the position to that of an expression: of the part that the error is about, of the
    /// operator, or of the start.
    fn at_expression(self, expr: &Expr) -> Self;
}

impl Locate for SqlError {
    fn at(self, span: Span) -> Self {
        self.at_position(span.start.column)
    }

    fn at_operator_before(self, operand: &Expr) -> Self {
        self.at_position(span(operand).start.line)
    }

    fn find_in(mut self, syntax: &impl Visit) -> Self {
        let ErrorPlace::Part(part) = self.place() else {
            return self;
        };
        let mut finder = Finder {
            part,
            aggregate_depth: 0,
        };
        // The text of the client may have the part that a stored text has.
        let found = with_depth(CHAIN_LENGTH_MAX, || syntax.visit(&mut finder));
        if let ControlFlow::Break(span) = found
            && span != Span::empty()
        {
            *self.place_mut() = ErrorPlace::Unknown;
            return self.at(span);
        }
        self
    }

    fn at_expression(self, expr: &Expr) -> Self {
        let found = self.find_in(expr);
        if *found.place() != ErrorPlace::Unknown {
            return found;
        }
        let right = match expr {
            Expr::UnaryOp { op, expr } if *op != UnaryOperator::Not => expr,
            Expr::Like { pattern, .. }
            | Expr::ILike { pattern, .. }
            | Expr::SimilarTo { pattern, .. } => pattern,
            Expr::IsDistinctFrom(_, right)
            | Expr::IsNotDistinctFrom(_, right)
            | Expr::AnyOp { right, .. }
            | Expr::AllOp { right, .. } => right,
            Expr::Between { low, .. } => low,
            Expr::InList { list, .. } if !list.is_empty() => &list[0],
            _ => return found.at(span(expr)),
        };
        found.at_operator_before(right)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_count_characters() {
        let lines = Lines::new("ä\r\nb\n");
        assert_eq!(lines.position(Location::new(1, 1)), 1);
        assert_eq!(lines.position(Location::new(2, 1)), 4);
        assert_eq!(lines.position(Location::new(3, 1)), 6);
        assert_eq!(lines.end(), 6);
        assert_eq!(Lines::new("").end(), 1);
    }
}
