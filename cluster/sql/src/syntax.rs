//! Syntax of statements.
//!
//! ```text
//! text ─ tokenize ─▶ tokens of each statement ─ Parser ─▶ Syntax
//! ```
//!
//! `sqlparser` parses expressions and queries. It accepts the statements of many databases, but
//! not all of PostgreSQL's, so the words around them are parsed here. A [`Syntax`] has names in
//! their final form: in lower case unless they were quoted.

mod alter;
mod block;
mod ddl;
mod lock;
mod parser;
mod role;
mod session;
mod table;
mod write;

use std::sync::Arc;

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::{Expr, Query};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use self::parser::{Parser, parse_with};
pub(crate) use self::{
    alter::{AlterSequence, AlterTable, AlterType, ColumnChange, LabelPosition, TableChange},
    ddl::{
        Choice, CommentTarget, CreateTableAs, CreateView, Definition, Drop, ObjectKind,
        SequenceOptions,
    },
    lock::LockingClause,
    parser::to_name,
    role::{GrantTarget, PrivilegeList, RoleChange, RoleOption, RoleSpec, RoleStatement, reserved},
    table::{
        ColumnSyntax, ConstraintRule, ConstraintSyntax, CreateIndex, CreateTable, GenerationSyntax,
        LikeClause, ReferenceSyntax, TableItem,
    },
    write::{
        Assignment, ConflictTarget, Delete, Insert, InsertSource, NamedWrite, OnConflict,
        Overriding, Truncate, Update, Write, WriteCommand,
    },
};
pub use self::{
    block::{DoBlock, DoStatement, ExceptionHandler},
    lock::{LockStrength, LockWait},
    session::{
        CopyCommand, CopySource, CursorMove, DiscardTarget, IsolationLevel, SessionCommand,
        TransactionModes,
    },
};

/// Syntax tree of one statement.
#[derive(Clone, Debug)]
pub struct Syntax {
    pub(crate) node: Node,
    /// Bound for the depth of the tree.
    pub(crate) depth: usize,
    /// Text of a definition, unless it is a part of another statement. A shared database sends it to all nodes.
    pub(crate) text: Option<Arc<str>>,
}

/// Kinds of statements.
#[derive(Clone, Debug)]
pub(crate) enum Node {
    Query(Box<QuerySyntax>),
    Write(Box<Write>),
    Truncate(Truncate),
    Definition(Box<Definition>),
    Session(Box<SessionCommand>),
    /// Statement that does nothing here, such as `VACUUM`, with its tag.
    Ignored(&'static str),
}

impl Node {
    fn query(query: Box<Query>) -> Self {
        let locking = Vec::new();
        Self::Query(Box::new(QuerySyntax { query, locking }))
    }
}

/// Query with its locking clauses.
#[derive(Clone, Debug)]
pub(crate) struct QuerySyntax {
    pub(crate) query: Box<Query>,
    pub(crate) locking: Vec<LockingClause>,
}

/// Maximum number of statements in a text. Too low: scripts must be divided. Too high: their syntax
/// trees take much memory.
const STATEMENT_COUNT_MAX: usize = 10_000;

/// Parses a text of statements. A syntax error anywhere fails the whole text; empty statements are
/// left out.
pub fn parse_statements(text: &str) -> Result<Vec<Syntax>, SqlError> {
    let tokens = crate::query::tokenize(text)?;
    let ends = tokens
        .iter()
        .filter(|token| token.token == Token::SemiColon);
    if ends.count() > STATEMENT_COUNT_MAX {
        let message = format!("a query has at most {STATEMENT_COUNT_MAX} statements");
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
    }
    let is_empty = |tokens: &&[TokenWithSpan]| {
        let is_end = |token: &Token| matches!(token, Token::SemiColon | Token::EOF);
        let mut tokens = tokens.iter().map(|token| &token.token);
        tokens.all(|token| is_end(token) || matches!(token, Token::Whitespace(_)))
    };
    let statements = tokens.split_inclusive(|token| token.token == Token::SemiColon);
    let statements = statements.filter(|tokens| !is_empty(tokens));
    let mut rest = (text, 1);
    let parse = |tokens: &[TokenWithSpan]| {
        let mut syntax = Syntax::parse(tokens.to_vec())?;
        if let Node::Definition(_) = syntax.node {
            syntax.text = take_text(&mut rest, tokens).map(Arc::from);
        }
        Ok(syntax)
    };
    statements.map(parse).collect()
}

/// Takes the text of a statement from the rest of a text, which has its position in characters.
fn take_text<'t>(rest: &mut (&'t str, u64), tokens: &[TokenWithSpan]) -> Option<&'t str> {
    let mut take_until = |token: &TokenWithSpan| {
        let (text, position) = *rest;
        let count = usize::try_from(token.span.start.column.checked_sub(position)?).ok()?;
        let end = text
            .char_indices()
            .nth(count)
            .map_or(text.len(), |(end, _)| end);
        *rest = (&text[end..], token.span.start.column);
        Some(&text[..end])
    };
    take_until(
        tokens
            .iter()
            .find(|token| !matches!(token.token, Token::Whitespace(_)))?,
    )?;
    // The last token is a semicolon or the end of the text.
    take_until(tokens.last()?).map(str::trim_end)
}

/// Returns the first parameter in a text of statements, such as `$1`, and its position.
pub fn find_parameter(text: &str) -> Option<(String, usize)> {
    let tokens = crate::query::tokenize(text).ok()?;
    tokens.into_iter().find_map(|token| match token.token {
        Token::Placeholder(name) => Some((name, usize::try_from(token.span.start.column).ok()?)),
        _ => None,
    })
}

/// Parses an expression, such as a default of the catalogue.
pub(crate) fn parse_expression(text: &str) -> Result<Expr, SqlError> {
    parse_with(crate::query::tokenize_stored(text)?, |parser| {
        let expr = parser.expr()?;
        parser.expect_end()?;
        Ok(expr)
    })
}

/// Parses a query, such as that of a view.
pub(crate) fn parse_query(text: &str) -> Result<Box<Query>, SqlError> {
    parse_with(crate::query::tokenize_stored(text)?, |parser| {
        let query = parser.query()?;
        parser.expect_end()?;
        Ok(query)
    })
}

impl Syntax {
    fn parse(tokens: Vec<TokenWithSpan>) -> Result<Self, SqlError> {
        let (tokens, locking) = lock::split_locking(tokens)?;
        let mut syntax = parse_with(tokens, |parser| {
            let syntax = parser.nested_statement()?;
            parser.expect_end()?;
            Ok::<_, SqlError>(syntax)
        })?;
        if !locking.is_empty() {
            syntax.set_locking(locking)?;
        }
        Ok(syntax)
    }

    fn set_locking(&mut self, locking: Vec<LockingClause>) -> Result<(), SqlError> {
        match &mut self.node {
            Node::Query(query) => query.locking = locking,
            Node::Session(command) => match &mut **command {
                SessionCommand::Prepare { statement, .. }
                | SessionCommand::Explain { statement, .. }
                | SessionCommand::Declare {
                    query: statement, ..
                } => return statement.set_locking(locking),
                _ => return Err(SqlError::unsupported("a locking clause in this statement")),
            },
            _ => return Err(SqlError::unsupported("a locking clause in this statement")),
        }
        Ok(())
    }

    /// Returns the command, if the session must execute the statement itself.
    pub fn session_command(&self) -> Option<&SessionCommand> {
        match &self.node {
            Node::Session(command) => Some(command),
            _ => None,
        }
    }
}

impl Parser<'_> {
    fn statement(&mut self) -> Result<Node, SqlError> {
        if let Some(command) = self.session_command()? {
            return Ok(Node::Session(Box::new(command)));
        }
        if self.peek("truncate") {
            return self.truncate().map(Node::Truncate);
        }
        if let Some(write) = self.write()? {
            return Ok(Node::Write(Box::new(write)));
        }
        if let Some(node) = self.definition()? {
            return Ok(node);
        }
        let is_query = ["select", "with", "values", "table"]
            .iter()
            .any(|word| self.peek(word));
        if !is_query && *self.peek_token() != Token::LParen {
            return Err(self.error());
        }
        self.query().map(Node::query)
    }
}
