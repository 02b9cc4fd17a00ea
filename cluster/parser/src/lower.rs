//! Conversion of the trees of the grammar into those of [`ast`](crate::ast).
//!
//! Invariants:
//! - each field that the grammar can set is converted or refused;
//! - each recursion goes through [`Lowerer::nested`].

mod alter;
mod block;
mod call;
mod ddl;
mod expression;
mod from;
mod maintenance;
mod option;
mod query;
mod role;
mod session;
mod statement;
mod table;
mod write;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fmt::Display;

use pg_raw_parse::{Node as Raw, nodes};
use pyralog_types::{Excerpt, Name, ObjectName, SqlError, SqlState};

use crate::ast::{Located, Node, Position, RoleSpec, Syntax, TypeName};
use crate::extension::{Extensions, Fragment, Shift};
use crate::grammar::{Goal, RawTree};
use crate::source::{Origin, Source, Usage};
use crate::{DEPTH_MAX, too_deep, with_step};

/// Maximum number of statements in a text. Too low: scripts must be divided. Too high: their results take
/// much memory.
const STATEMENT_COUNT_MAX: usize = 10_000;

/// Converter for the trees of one text.
pub(crate) struct Lowerer<'t> {
    source: Source<'t>,
    usage: &'t Usage,
    extensions: RefCell<Extensions>,
    /// Shift of the fragment whose tree is being converted.
    shift: Cell<Shift>,
    /// Databases that the current statement names.
    databases: RefCell<BTreeSet<Name>>,
}

impl<'t> Lowerer<'t> {
    pub(crate) fn new(text: &'t str, origin: Origin, usage: &'t Usage) -> Result<Self, SqlError> {
        let mut source = Source::new(text, origin, usage)?;
        let extensions = RefCell::new(Extensions::extract(&mut source, usage)?);
        Ok(Self {
            source,
            usage,
            extensions,
            shift: Cell::default(),
            databases: RefCell::default(),
        })
    }

    pub(crate) fn parse_statements(&self) -> Result<Vec<Syntax>, SqlError> {
        self.parse(Goal::Statements, |tree| {
            if tree.roots().count() > STATEMENT_COUNT_MAX {
                let message = format!("a query has at most {STATEMENT_COUNT_MAX} statements");
                return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
            }
            map_list(tree.roots(), |root| {
                let statement = cast::<nodes::RawStmt>(root)?;
                let mut syntax = self.syntax(statement.stmt())?;
                if let Node::Definition(_) = syntax.node {
                    syntax.text = Some(self.statement_text(statement).into());
                }
                Ok(syntax)
            })
        })
    }

    pub(crate) fn parse_type_name(&self) -> Result<TypeName, SqlError> {
        self.parse(Goal::TypeName, |tree| {
            self.type_name(tree.roots().next().map(cast).transpose()?)
        })
    }

    /// Parses statements that stand in a string of this text. They have no positions.
    fn embedded_statements(&self, text: &str) -> Result<Vec<Syntax>, SqlError> {
        Lowerer::new(text, Origin::Stored, self.usage)?.parse_statements()
    }

    fn parse<T>(
        &self,
        goal: Goal,
        lower: impl FnOnce(&RawTree) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let tree = RawTree::parse(&self.source.prepared, goal, self.source.depth_max)
            .map_err(|failure| self.source.grammar_error(failure))?;
        let lowered = lower(&tree)?;
        match self.extensions.borrow().first_location() {
            Some(location) => Err(self.source.syntax_error(location)),
            None => Ok(lowered),
        }
    }

    fn parse_fragment<T>(
        &self,
        fragment: &Fragment,
        lower: impl FnOnce(Raw<'_>) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let tree = fragment
            .parse(&self.source)
            .map_err(|failure| match failure.location {
                Some(location) if failure.is_unexpected_token() => {
                    self.source.syntax_error(location)
                }
                _ => self.source.grammar_error(failure),
            })?;
        let statement = cast::<nodes::RawStmt>(tree.roots().next().ok_or_else(unexpected)?)?;
        let outer = self.shift.replace(fragment.shift);
        let lowered = lower(statement.stmt());
        self.shift.set(outer);
        lowered
    }

    /// Returns the role, if a constraint of a column stands for `PRIVATE TO`.
    fn readers(&self, constraint: &nodes::Constraint) -> Result<Option<RoleSpec>, SqlError> {
        let take = |location| self.extensions.borrow_mut().readers.remove(&location);
        let Some(fragment) = self.location(constraint.location).and_then(take) else {
            return Ok(None);
        };
        self.parse_fragment(&fragment, |statement| {
            let role = cast::<nodes::DropRoleStmt>(statement)?.roles().first();
            role::role(role.map(cast).transpose()?).map(Some)
        })
    }

    /// Reports whether an option of `CREATE DATABASE` stands for `WITH (shared`.
    fn is_shared_option(&self, option: &nodes::DefElem) -> bool {
        self.location(option.location).is_some_and(|location| {
            self.extensions
                .borrow_mut()
                .shared_options
                .remove(&location)
        })
    }

    fn statement_text(&self, statement: &nodes::RawStmt) -> &'t str {
        let start = self.location(statement.stmt_location).unwrap_or(0);
        let end = match usize::try_from(statement.stmt_len) {
            Ok(length @ 1..) => start + length,
            _ => self.source.prepared.len(),
        };
        self.source.original(start..end).trim_ascii()
    }

    /// Converts a statement, which can be a part of another one.
    fn syntax(&self, statement: Raw<'_>) -> Result<Syntax, SqlError> {
        self.syntax_with(|| self.statement(statement))
    }

    fn syntax_with(
        &self,
        lower: impl FnOnce() -> Result<Node, SqlError>,
    ) -> Result<Syntax, SqlError> {
        let outer_depth = self.usage.depth_reached.take();
        let outer_databases = self.databases.take();
        let node = self.nested(lower)?;
        let reached = self.usage.depth_reached.get();
        self.usage.depth_reached.set(reached.max(outer_depth));
        Ok(Syntax {
            node,
            depth: reached - self.usage.depth.get(),
            text: None,
            memory: self.usage.memory.clone(),
            databases: self
                .databases
                .replace(outer_databases)
                .into_iter()
                .collect(),
        })
    }

    /// Converts one level of a tree.
    fn nested<T>(&self, lower: impl FnOnce() -> Result<T, SqlError>) -> Result<T, SqlError> {
        self.nested_by(1, lower)
    }

    fn nested_by<T>(
        &self,
        levels: usize,
        lower: impl FnOnce() -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let depth = self.usage.depth.get();
        if depth + levels > DEPTH_MAX + self.usage.set_operation_count.get() / 2 {
            return Err(too_deep());
        }
        self.usage.depth.set(depth + levels);
        self.usage
            .depth_reached
            .update(|reached| reached.max(depth + levels));
        let lowered = with_step(lower);
        self.usage.depth.set(depth);
        lowered
    }

    /// Converts the name of a relation. The caller handles its alias and persistence.
    fn relation(&self, relation: Option<&nodes::RangeVar>) -> Result<ObjectName, SqlError> {
        let relation = relation.ok_or_else(unexpected)?;
        self.databases
            .borrow_mut()
            .extend(optional_name(relation.catalogname())?);
        Ok(ObjectName {
            schema: optional_name(relation.schemaname())?,
            name: name(relation.relname())?,
        })
    }

    fn object_name<'r>(
        &self,
        list: impl IntoIterator<Item = impl Into<Raw<'r>>>,
    ) -> Result<ObjectName, SqlError> {
        let mut parts = names(list)?;
        if parts.len() > 3 {
            return Err(too_many_names(&parts));
        }
        let name = parts.pop().ok_or_else(unexpected)?;
        let schema = parts.pop();
        self.databases.borrow_mut().extend(parts);
        Ok(ObjectName { schema, name })
    }

    /// Returns the location of a node in the source, if it has one.
    fn location(&self, location: i32) -> Option<usize> {
        Some(self.shift.get().apply(usize::try_from(location).ok()?))
    }

    fn position(&self, location: i32) -> Position {
        self.location(location)
            .map_or(Position::NONE, |location| self.source.position(location))
    }

    fn located<T>(&self, value: T, location: i32) -> Located<T> {
        Located {
            value,
            position: self.position(location),
        }
    }

    fn error(&self, state: SqlState, message: impl Into<String>, location: i32) -> SqlError {
        SqlError::new(state, message).at_position(self.position(location).get())
    }

    fn unsupported(&self, feature: impl Display, location: i32) -> SqlError {
        SqlError::unsupported(feature).at_position(self.position(location).get())
    }

    /// Returns the error for a token that the grammar accepts, but PostgreSQL 15 does not.
    fn syntax_error_at(&self, location: i32) -> SqlError {
        match self.location(location) {
            Some(location) => self.source.syntax_error(location),
            None => SqlError::new(SqlState::SYNTAX_ERROR, "syntax error"),
        }
    }
}

fn name(text: Option<&str>) -> Result<Name, SqlError> {
    Name::truncated(text.ok_or_else(unexpected)?)
        .map_err(|error| SqlError::new(SqlState::INVALID_NAME, error.to_string()))
}

fn optional_name(text: Option<&str>) -> Result<Option<Name>, SqlError> {
    text.is_some().then(|| name(text)).transpose()
}

fn names<'r>(list: impl IntoIterator<Item = impl Into<Raw<'r>>>) -> Result<Vec<Name>, SqlError> {
    map_list(list, |part| name(part.as_str()))
}

/// Converts the items of a list. Unlike `collect`, it allocates no spare capacity.
fn map_list<'r, T>(
    list: impl IntoIterator<Item = impl Into<Raw<'r>>>,
    mut lower: impl FnMut(Raw<'r>) -> Result<T, SqlError>,
) -> Result<Vec<T>, SqlError> {
    let list = list.into_iter();
    let mut items = Vec::with_capacity(list.size_hint().0);
    for item in list {
        items.push(lower(item.into())?);
    }
    Ok(items)
}

fn cast<'r, T>(node: Raw<'r>) -> Result<&'r T, SqlError>
where
    &'r T: TryFrom<Raw<'r>>,
{
    node.try_into().map_err(|_| unexpected())
}

/// Returns the error for a tree whose shape the conversion does not know.
fn unexpected() -> SqlError {
    SqlError::unsupported("this syntax")
}

fn too_many_names(parts: &[Name]) -> SqlError {
    let parts: Vec<&str> = parts.iter().map(|part| &**part).collect();
    let message = format!(
        "improper qualified name (too many dotted names): {}",
        Excerpt::new(&parts.join("."))
    );
    SqlError::new(SqlState::SYNTAX_ERROR, message)
}
