//! Parser for the words of statements. Expressions and queries come from `sqlparser`.

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::{
    ArrayElemTypeDef, DataType, Expr, Query, SelectItem, TableWithJoins, VisitMut,
};
use sqlparser::dialect::{Dialect, PostgreSqlDialect, Precedence};
use sqlparser::parser::{Parser as SqlParser, ParserError};
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use super::{Node, Syntax};
use crate::catalog::{Name, ObjectName};
use crate::position::{Locate as _, Located};
use crate::query::{depth, parser_error, restore_operators, with_parser};

/// Parser of one statement.
pub(super) struct Parser<'d> {
    tokens: SqlParser<'d>,
    /// Whether expressions need [`restore_operators`].
    is_marked: bool,
    /// Bound for the depth of the syntax tree.
    depth: usize,
    /// Number of enclosing statements.
    nesting: usize,
}

/// Maximum number of statements around another one, such as `EXPLAIN`. Too low: valid statements are
/// refused. Too high: the parser overflows the stack.
const STATEMENT_NESTING_MAX: usize = 4;

/// Runs a parser for the tokens of a statement.
pub(super) fn parse_with<T>(
    tokens: Vec<TokenWithSpan>,
    run: impl FnOnce(&mut Parser<'_>) -> T,
) -> T {
    let depth = depth(&tokens);
    with_parser(tokens, |tokens, is_marked| {
        run(&mut Parser {
            tokens,
            is_marked,
            depth,
            nesting: 0,
        })
    })
}

pub(super) fn is_word(token: &Token, word: &str) -> bool {
    matches!(token, Token::Word(found)
        if found.quote_style.is_none() && found.value.eq_ignore_ascii_case(word))
}

/// Returns a name from an identifier, which is in lower case unless it is quoted.
pub(crate) fn to_name(ident: &sqlparser::ast::Ident) -> Result<Name, SqlError> {
    let name = crate::expression::bind::identifier(ident);
    Name::truncated(&name).map_err(|error| SqlError::new(SqlState::SYNTAX_ERROR, error.to_string()))
}

impl<'d> Parser<'d> {
    /// Parses a statement within another one.
    pub(super) fn nested_statement(&mut self) -> Result<Syntax, SqlError> {
        self.nesting += 1;
        if self.nesting > STATEMENT_NESTING_MAX {
            return Err(self.error());
        }
        let node = self.statement()?;
        self.nesting -= 1;
        Ok(self.syntax(node))
    }

    pub(super) fn syntax(&self, node: Node) -> Syntax {
        let depth = self.depth;
        Syntax {
            node,
            depth,
            text: None,
        }
    }

    /// Returns the error for an unexpected token.
    pub(super) fn error(&self) -> SqlError {
        let message = match self.peek_token() {
            Token::EOF => "syntax error at end of input".to_owned(),
            token => format!("syntax error at or near \"{token}\""),
        };
        SqlError::new(SqlState::SYNTAX_ERROR, message).at(self.span())
    }

    /// Returns the span of the next token.
    pub(super) fn span(&self) -> Span {
        self.tokens.peek_token_ref().span
    }

    /// Parses something with a name, and keeps the span.
    pub(super) fn located<T>(
        &mut self,
        parse: impl FnOnce(&mut Self) -> Result<T, SqlError>,
    ) -> Result<Located<T>, SqlError> {
        let span = self.span();
        let value = parse(self)?;
        Ok(Located { value, span })
    }

    /// Reports whether the next words are these, separated by single spaces.
    pub(super) fn peek(&self, words: &str) -> bool {
        let mut words = words.split(' ').enumerate();
        words.all(|(index, word)| self.is_nth_word(index, word))
    }

    pub(super) fn peek_token(&self) -> &Token {
        &self.tokens.peek_token_ref().token
    }

    /// Returns the token at a distance from the next one.
    pub(super) fn nth_token(&self, distance: usize) -> &Token {
        &self.tokens.peek_nth_token_ref(distance).token
    }

    pub(super) fn is_nth_word(&self, distance: usize, word: &str) -> bool {
        is_word(self.nth_token(distance), word)
    }

    /// Parses the name of a collation, which must exist.
    pub(super) fn collation(&mut self) -> Result<(), SqlError> {
        let name = self.object_name()?;
        crate::expression::check_collation(&name.name)
    }

    /// Takes words if they come next.
    pub(super) fn accept(&mut self, words: &str) -> bool {
        let is_next = self.peek(words);
        if is_next {
            for _ in words.split(' ') {
                self.tokens.next_token();
            }
        }
        is_next
    }

    /// Takes the first of several words that comes next.
    pub(super) fn accept_one<T: Copy>(&mut self, options: &[(&str, T)]) -> Option<T> {
        let found = options.iter().find(|(words, _)| self.peek(words))?;
        self.accept(found.0);
        Some(found.1)
    }

    pub(super) fn expect(&mut self, words: &str) -> Result<(), SqlError> {
        if self.accept(words) {
            Ok(())
        } else {
            Err(self.error())
        }
    }

    pub(super) fn accept_token(&mut self, token: &Token) -> bool {
        self.tokens.consume_token(token)
    }

    pub(super) fn expect_token(&mut self, token: &Token) -> Result<(), SqlError> {
        if self.accept_token(token) {
            Ok(())
        } else {
            Err(self.error())
        }
    }

    pub(super) fn next_token(&mut self) -> Token {
        self.tokens.next_token().token
    }

    /// Reports whether the statement is complete.
    pub(super) fn is_at_end(&self) -> bool {
        matches!(self.peek_token(), Token::EOF | Token::SemiColon)
    }

    /// Checks that nothing follows.
    pub(super) fn expect_end(&self) -> Result<(), SqlError> {
        if self.is_at_end() {
            Ok(())
        } else {
            Err(self.error())
        }
    }

    /// Takes the rest of the statement.
    pub(super) fn skip_rest(&mut self) {
        while !self.is_at_end() {
            self.next_token();
        }
    }

    /// Parses items that commas separate.
    pub(super) fn list<T>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Result<T, SqlError>,
    ) -> Result<Vec<T>, SqlError> {
        let mut items = vec![item(self)?];
        while self.accept_token(&Token::Comma) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// Parses something in parentheses.
    pub(super) fn parenthesized<T>(
        &mut self,
        content: impl FnOnce(&mut Self) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        self.expect_token(&Token::LParen)?;
        let content = content(self)?;
        self.expect_token(&Token::RParen)?;
        Ok(content)
    }

    pub(super) fn name(&mut self) -> Result<Name, SqlError> {
        match self.peek_token() {
            Token::Word(word) => {
                let ident = word.clone().into_ident(self.span());
                let is_reserved = ident.quote_style.is_none()
                    && crate::expression::is_reserved(&ident.value.to_lowercase());
                if is_reserved {
                    return Err(self.error());
                }
                self.next_token();
                to_name(&ident)
            }
            _ => Err(self.error()),
        }
    }

    /// Parses `(name, …)`.
    pub(super) fn names(&mut self) -> Result<Vec<Name>, SqlError> {
        self.parenthesized(|parser| parser.list(Self::name))
    }

    /// Parses `(name, …)` if there is one.
    pub(super) fn optional_names(&mut self) -> Result<Vec<Name>, SqlError> {
        match self.peek_token() {
            Token::LParen => self.names(),
            _ => Ok(Vec::new()),
        }
    }

    /// Parses the name of an object, perhaps with its schema and database.
    pub(super) fn object_name(&mut self) -> Result<ObjectName, SqlError> {
        let mut parts = vec![self.name()?];
        while self.accept_token(&Token::Period) {
            parts.push(self.name()?);
        }
        let name = parts.pop().expect("the list begins with a name");
        let schema = parts.pop();
        if parts.len() > 1 {
            let message = "improper qualified name (too many dotted names)";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        Ok(ObjectName { schema, name })
    }

    /// Parses `table.column`, perhaps with the schema of the table.
    pub(super) fn column_name(&mut self) -> Result<(ObjectName, Name), SqlError> {
        let mut parts = vec![self.name()?];
        while self.accept_token(&Token::Period) {
            parts.push(self.name()?);
        }
        let column = parts.pop().expect("the list begins with a name");
        let (name, schema) = (parts.pop(), parts.pop());
        match name {
            Some(name) if parts.is_empty() => Ok((ObjectName { schema, name }, column)),
            _ => {
                let message = "column name must be qualified";
                Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
            }
        }
    }

    pub(super) fn string(&mut self) -> Result<String, SqlError> {
        match self.peek_token() {
            Token::SingleQuotedString(_)
            | Token::EscapedStringLiteral(_)
            | Token::UnicodeStringLiteral(_)
            | Token::DollarQuotedString(_) => {}
            _ => return Err(self.error()),
        }
        match self.next_token() {
            Token::SingleQuotedString(text)
            | Token::EscapedStringLiteral(text)
            | Token::UnicodeStringLiteral(text) => Ok(text),
            Token::DollarQuotedString(text) => Ok(text.value),
            _ => Err(self.error()),
        }
    }

    pub(super) fn integer(&mut self) -> Result<i64, SqlError> {
        let is_negative = self.accept_token(&Token::Minus);
        if !is_negative {
            self.accept_token(&Token::Plus);
        }
        let sign = if is_negative { "-" } else { "" };
        let Token::Number(digits, _) = self.peek_token() else {
            return Err(self.error());
        };
        let Ok(number) = format!("{sign}{digits}").parse() else {
            return Err(self.error());
        };
        self.next_token();
        Ok(number)
    }

    fn parse<T: VisitMut>(
        &mut self,
        parse: impl FnOnce(&mut SqlParser<'d>) -> Result<T, ParserError>,
    ) -> Result<T, SqlError> {
        let mut node = parse(&mut self.tokens).map_err(|error| to_postgresql(&error))?;
        restore_operators(&mut node, self.is_marked);
        Ok(node)
    }

    pub(super) fn expr(&mut self) -> Result<Expr, SqlError> {
        self.parse(SqlParser::parse_expr)
    }

    /// Parses an expression that ends before `NOT NULL` and similar words, as after `DEFAULT`.
    pub(super) fn operand(&mut self) -> Result<Expr, SqlError> {
        let precedence = PostgreSqlDialect {}.prec_value(Precedence::Is);
        self.parse(|parser| parser.parse_subexpr(precedence))
    }

    pub(super) fn query(&mut self) -> Result<Box<Query>, SqlError> {
        self.parse(SqlParser::parse_query)
    }

    pub(super) fn data_type(&mut self) -> Result<DataType, SqlError> {
        let found = self.parse(SqlParser::parse_data_type)?;
        if !self.accept("array") {
            return Ok(found);
        }
        // The length has no meaning.
        if self.accept_token(&Token::LBracket) {
            self.integer()?;
            self.expect_token(&Token::RBracket)?;
        }
        let element = ArrayElemTypeDef::SquareBracket(Box::new(found), None);
        Ok(DataType::Array(element))
    }

    pub(super) fn select_items(&mut self) -> Result<Vec<SelectItem>, SqlError> {
        self.list(|parser| parser.parse(SqlParser::parse_select_item))
    }

    pub(super) fn relations(&mut self) -> Result<Vec<TableWithJoins>, SqlError> {
        self.list(|parser| parser.parse(SqlParser::parse_table_and_joins))
    }
}

/// Converts an error of the parser into the words of PostgreSQL.
fn to_postgresql(error: &ParserError) -> SqlError {
    let ParserError::ParserError(message) = error else {
        return parser_error(error.clone());
    };
    // The column is a position; see `number_tokens`.
    let (message, column) = message
        .rsplit_once(" at Line: ")
        .unwrap_or((message.as_str(), ""));
    let column = column.rsplit_once(' ').map(|(_, column)| column.parse());
    let message = match message.split_once(", found: ") {
        Some((_, "EOF")) => "syntax error at end of input".to_owned(),
        Some((_, found)) => format!("syntax error at or near \"{found}\""),
        None => format!("syntax error: {message}"),
    };
    let position = column.and_then(Result::ok).unwrap_or_default();
    SqlError::new(SqlState::SYNTAX_ERROR, message).at_position(position)
}
