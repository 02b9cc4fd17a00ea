//! Statements.

use std::sync::{Arc, Mutex, PoisonError};

use pyralog_types::Name;

use super::{Definition, Maintenance, Query, ReindexTarget, SessionCommand, Truncate, Write};

/// Syntax tree of one statement.
#[derive(Clone, Debug)]
pub struct Syntax {
    pub node: Node,
    /// Bound for the depth of the tree.
    pub depth: usize,
    /// Text of a definition, unless it is a part of another statement.
    pub text: Option<Arc<str>>,
    /// Databases that qualify names. Each must be the current one.
    pub databases: Vec<Name>,
    /// Share of a memory pool, which lasts as long as any statement of the text.
    pub memory: Option<Arc<Mutex<pyralog_types::PoolShare>>>,
}

/// Kinds of statements.
#[derive(Clone, Debug)]
pub enum Node {
    Query(Box<Query>),
    Write(Box<Write>),
    Truncate(Truncate),
    Definition(Box<Definition>),
    Session(Box<SessionCommand>),
    Maintenance(Box<Maintenance>),
}

impl Syntax {
    /// Returns the command, if the session must execute the statement itself.
    pub fn session_command(&self) -> Option<&SessionCommand> {
        match &self.node {
            Node::Session(command) => Some(command),
            _ => None,
        }
    }

    /// Returns the bytes that the statements of its text have reserved.
    pub fn reserved_bytes(&self) -> usize {
        self.memory.as_ref().map_or(0, |memory| {
            memory
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .bytes()
        })
    }

    /// Reports whether the statement ends a transaction or closes objects of the session.
    pub(crate) fn is_cleanup(&self) -> bool {
        matches!(
            self.session_command(),
            Some(
                SessionCommand::Commit(_)
                    | SessionCommand::Rollback(_)
                    | SessionCommand::RollbackTo(_)
                    | SessionCommand::Close(_)
                    | SessionCommand::Deallocate(_)
                    | SessionCommand::Discard(_)
            )
        )
    }

    /// Returns the name of a definition or maintenance statement that cannot run in a transaction block.
    pub fn standalone_name(&self) -> Option<&'static str> {
        match &self.node {
            Node::Definition(definition) => match &**definition {
                Definition::CreateIndex(index) if index.is_concurrent => {
                    Some("CREATE INDEX CONCURRENTLY")
                }
                Definition::Drop(drop) if drop.is_concurrent => Some("DROP INDEX CONCURRENTLY"),
                _ => None,
            },
            Node::Maintenance(maintenance) => match &**maintenance {
                Maintenance::Vacuum(_) | Maintenance::ClusterAll => Some(maintenance.tag()),
                Maintenance::Reindex {
                    is_concurrent: true,
                    ..
                } => Some("REINDEX CONCURRENTLY"),
                Maintenance::Reindex { target, .. } => match target {
                    ReindexTarget::Schema(_) => Some("REINDEX SCHEMA"),
                    ReindexTarget::Database(_) => Some("REINDEX DATABASE"),
                    ReindexTarget::System(_) => Some("REINDEX SYSTEM"),
                    ReindexTarget::Index(_) | ReindexTarget::Table(_) => None,
                },
                _ => None,
            },
            _ => None,
        }
    }
}
