//! Syntax trees of SQL statements, from PostgreSQL's own grammar.
//!
//! | step | file | does |
//! |---|---|---|
//! | `Source::new` | `source.rs` | checks the size, and applies the lexical rules of PostgreSQL 15 |
//! | `Extensions::extract` | `extension.rs` | takes our own syntax, such as `AS OF`, out of the text |
//! | `RawTree::parse` | `grammar.rs` | runs the parser of PostgreSQL 18, which is written in C |
//! | `Lowerer::syntax` | `lower.rs` | converts its tree into one of [`ast`] |
//!
//! Invariants:
//! - each clause of a statement is in its tree, or the statement is refused with `0A000`;
//! - no tree is deeper than [`DEPTH_MAX`];
//! - the text that `Display` writes for a parsed expression, query or type parses to an equal tree;
//! - the result depends on nothing but the text, and time and memory are linear in its length.
//!
//! Failure model: the crate does no IO. Texts are hostile, and each failure is an [`SqlError`].

pub mod ast;
mod extension;
mod grammar;
mod keywords;
mod lower;
mod print;
mod scan;
mod source;
#[cfg(test)]
mod tests;
pub mod visit;

use pyralog_types::{MemoryPool, SqlError, SqlState};

use self::ast::{Expr, Node, Query, QueryBody, Select, SelectItem, Syntax, TypeName};
pub use self::keywords::{keywords, quote_identifier};
use self::lower::Lowerer;
use self::scan::TokenKind;
use self::source::{Origin, Usage};

/// Maximum depth of a tree, in which a chain of set operations counts half. Too low: long chains of operators or
/// `UNION`s are refused. Too high: dropping or comparing a tree overflows the stack.
pub const DEPTH_MAX: usize = 1_000;
/// Stack that one level of a tree may take. Too low: deep trees overflow the stack. Too high: shallow ones
/// allocate a stack.
const STEP_BYTES: usize = 96 << 10;
/// Size of an additional stack. Only the used part takes memory.
const STACK_BYTES: usize = 4 << 20;

/// Parses a text of statements. An error anywhere fails the whole text; empty statements are left out.
pub fn parse_statements(text: &str) -> Result<Vec<Syntax>, SqlError> {
    Lowerer::new(text, Origin::Client, &Usage::default())?.parse_statements()
}

/// Like [`parse_statements`], and reserves the memory of the statements in a pool for as long as they exist.
pub fn parse_statements_in(text: &str, pool: &MemoryPool) -> Result<Vec<Syntax>, SqlError> {
    let usage = Usage::with_pool(pool);
    let statements = Lowerer::new(text, Origin::Client, &usage)?.parse_statements()?;
    if !statements.iter().all(Syntax::is_cleanup) {
        usage.reserve()?;
    }
    Ok(statements)
}

/// Parses a stored query, such as that of a view. The tree has no positions.
pub fn parse_query(text: &str) -> Result<Box<Query>, SqlError> {
    let mut statements =
        Lowerer::new(text, Origin::Stored, &Usage::default())?.parse_statements()?;
    match statements.pop().map(|syntax| syntax.node) {
        Some(Node::Query(query)) if statements.is_empty() => Ok(query),
        _ => Err(SqlError::new(
            SqlState::SYNTAX_ERROR,
            "the text is not one query",
        )),
    }
}

/// Parses a stored expression, such as a default. The tree has no positions.
pub fn parse_expression(text: &str) -> Result<Expr, SqlError> {
    let mut query = parse_query(&format!("SELECT ALL {text}"))?;
    if let QueryBody::Select(select) = &mut query.body
        && let Some(SelectItem { expr, alias: None }) = select.items.pop()
        && *query == QueryBody::Select(Box::<Select>::default()).into()
    {
        return Ok(expr);
    }
    Err(SqlError::new(
        SqlState::SYNTAX_ERROR,
        "the text is not one expression",
    ))
}

/// Parses the name of a type. It has no position.
pub fn parse_type_name(text: &str) -> Result<TypeName, SqlError> {
    Lowerer::new(text, Origin::Stored, &Usage::default())?.parse_type_name()
}

/// Returns the first parameter in a text of statements, such as `$1`, and its position.
pub fn find_parameter(text: &str) -> Option<(String, usize)> {
    let token = scan::tokens(text).find(|token| token.kind == TokenKind::Parameter)?;
    Some((
        token.text.to_owned(),
        text[..token.start].chars().count() + 1,
    ))
}

/// Runs one step of a recursion, on a new stack if this one is nearly full.
fn with_step<T>(step: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(STEP_BYTES, STACK_BYTES, step)
}

fn too_deep() -> SqlError {
    SqlError::new(SqlState::TOO_COMPLEX, "statement is nested too deeply")
}
