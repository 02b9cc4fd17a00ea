//! `INSERT`, `UPDATE`, `DELETE`, `ERASE` and `TRUNCATE`.

use pg_raw_parse::list::CastNodeList;
use pg_raw_parse::raw::{DropBehavior, OnConflictAction, OverridingKind, SortByDir, SortByNulls};
use pg_raw_parse::{Node as Raw, nodes};
use pyralog_types::{Name, ObjectName, SqlError, SqlState};

use super::{Lowerer, cast, map_list, name, optional_name, unexpected};
use crate::ast::{
    Assignment, ConflictTarget, Delete, Expr, ExprKind, Insert, InsertSource, Located, Node,
    OnConflict, Overriding, SelectItem, Truncate, Update, Write, WriteCommand,
};

impl Lowerer<'_> {
    /// Converts a statement that reads or changes rows.
    pub(super) fn data_statement(&self, node: Raw<'_>) -> Result<Node, SqlError> {
        match node {
            Raw::SelectStmt(node) => self.select_statement(node, false),
            Raw::TruncateStmt(node) => Ok(Node::Truncate(Truncate {
                tables: map_list(node.relations(), |table| {
                    Ok(self.target_table(Some(cast(table)?))?.value)
                })?,
                restarts_identity: node.restart_seqs,
                is_cascade: node.behavior == DropBehavior::DROP_CASCADE,
            })),
            node => {
                let (command, with) = self.write_command(node)?;
                let mut writes = Vec::new();
                let with = self.with_clause(with, Some(&mut writes))?;
                write_node(Write {
                    with,
                    writes,
                    command,
                })
            }
        }
    }

    /// Converts a statement that changes rows, and leaves its `WITH` to the caller.
    pub(super) fn write_command<'r>(
        &self,
        node: Raw<'r>,
    ) -> Result<(WriteCommand, Option<&'r nodes::WithClause>), SqlError> {
        Ok(match node {
            Raw::InsertStmt(node) => (WriteCommand::Insert(self.insert(node)?), node.with_clause()),
            Raw::UpdateStmt(node) => (WriteCommand::Update(self.update(node)?), node.with_clause()),
            Raw::DeleteStmt(node) => (WriteCommand::Delete(self.delete(node)?), node.with_clause()),
            Raw::MergeStmt(_) => return Err(SqlError::unsupported("MERGE")),
            _ => return Err(unexpected()),
        })
    }

    fn insert(&self, node: &nodes::InsertStmt) -> Result<Box<Insert>, SqlError> {
        Ok(Box::new(Insert {
            table: self.target_table(node.relation())?,
            alias: target_alias(node.relation())?,
            columns: self.insert_columns(node)?,
            overriding: match node.override_ {
                OverridingKind::OVERRIDING_SYSTEM_VALUE => Some(Overriding::System),
                OverridingKind::OVERRIDING_USER_VALUE => Some(Overriding::User),
                _ => None,
            },
            source: match node.select_stmt() {
                Raw::None => InsertSource::DefaultValues,
                query => InsertSource::Query(self.query(query)?),
            },
            conflict: node
                .on_conflict_clause()
                .map(|clause| self.conflict_clause(clause))
                .transpose()?,
            returning: self.returning(node.returning_clause())?,
        }))
    }

    fn insert_columns(&self, node: &nodes::InsertStmt) -> Result<Vec<Located<Name>>, SqlError> {
        map_list(node.cols(), |column| self.target_column(cast(column)?))
    }

    fn conflict_clause(&self, node: &nodes::OnConflictClause) -> Result<OnConflict, SqlError> {
        let target = node
            .infer()
            .map(|target| self.conflict_target(target))
            .transpose()?;
        if node.action != OnConflictAction::ONCONFLICT_UPDATE {
            return Ok(OnConflict {
                target,
                update: None,
            });
        }
        if target.is_none() {
            let message =
                "ON CONFLICT DO UPDATE requires inference specification or constraint name";
            return Err(self
                .error(SqlState::SYNTAX_ERROR, message, node.location)
                .with_hint("For example, ON CONFLICT (column_name)."));
        }
        let update = Some((
            self.assignments(node.target_list())?,
            self.optional_expr(node.where_clause())?,
        ));
        Ok(OnConflict { target, update })
    }

    fn conflict_target(&self, node: &nodes::InferClause) -> Result<ConflictTarget, SqlError> {
        if let Some(name) = optional_name(node.conname())? {
            return Ok(ConflictTarget::Constraint(name));
        }
        let forbid = |clause| {
            let message = format!("{clause} is not allowed in ON CONFLICT clause");
            Err(self.error(SqlState::INVALID_COLUMN_REFERENCE, message, node.location))
        };
        let keys = map_list(node.index_elems(), |key| {
            let key = cast::<nodes::IndexElem>(key)?;
            if key.ordering != SortByDir::SORTBY_DEFAULT {
                return forbid("ASC/DESC");
            }
            if key.nulls_ordering != SortByNulls::SORTBY_NULLS_DEFAULT {
                return forbid("NULLS FIRST/LAST");
            }
            if !key.collation().is_empty() || !key.opclass().is_empty() {
                return Err(self.unsupported(
                    "a collation or operator class in ON CONFLICT",
                    node.location,
                ));
            }
            match optional_name(key.name())? {
                Some(column) => Ok(Expr {
                    kind: ExprKind::Column(vec![column]),
                    position: self.position(node.location),
                }),
                None => self.expr(key.expr()),
            }
        })?;
        Ok(ConflictTarget::Columns(
            keys,
            self.optional_expr(node.where_clause())?.map(Box::new),
        ))
    }

    fn update(&self, node: &nodes::UpdateStmt) -> Result<Box<Update>, SqlError> {
        Ok(Box::new(Update {
            table: self.target_table(node.relation())?,
            alias: target_alias(node.relation())?,
            assignments: self.assignments(node.target_list())?,
            from: self.table_references(node.from_clause())?,
            condition: self.optional_expr(node.where_clause())?,
            returning: self.returning(node.returning_clause())?,
        }))
    }

    fn assignments(
        &self,
        targets: &CastNodeList<nodes::ResTarget>,
    ) -> Result<Vec<Assignment>, SqlError> {
        let mut assignments: Vec<Assignment> = Vec::new();
        for target in targets {
            let column = self.target_column(target)?;
            // The grammar repeats the value of `(a, b) = …` for each column.
            let (value, is_row) = match target.val() {
                Raw::MultiAssignRef(part) if part.colno > 1 => {
                    assignments
                        .last_mut()
                        .ok_or_else(unexpected)?
                        .columns
                        .push(column);
                    continue;
                }
                Raw::MultiAssignRef(part) => (part.source(), true),
                value => (value, false),
            };
            assignments.push(Assignment {
                columns: vec![column],
                is_row,
                value: self.expr(value)?,
            });
        }
        Ok(assignments)
    }

    fn delete(&self, node: &nodes::DeleteStmt) -> Result<Box<Delete>, SqlError> {
        let erasure = node
            .relation()
            .and_then(|table| self.location(table.location))
            .and_then(|location| self.extensions.borrow_mut().erasures.remove(&location));
        if erasure.is_some()
            && (!node.using_clause().is_empty() || node.returning_clause().is_some())
        {
            return Err(SqlError::unsupported("ERASE with USING or RETURNING"));
        }
        Ok(Box::new(Delete {
            table: self.target_table(node.relation())?,
            alias: target_alias(node.relation())?,
            using: self.table_references(node.using_clause())?,
            condition: self.optional_expr(node.where_clause())?,
            returning: self.returning(node.returning_clause())?,
            is_erasure: erasure.is_some(),
            erased_columns: match erasure.and_then(|erasure| erasure.columns) {
                Some(columns) => {
                    self.parse_fragment(&columns, |insert| self.insert_columns(cast(insert)?))?
                }
                None => Vec::new(),
            },
        }))
    }

    fn target_table(
        &self,
        node: Option<&nodes::RangeVar>,
    ) -> Result<Located<ObjectName>, SqlError> {
        let table = self.relation(node)?;
        let node = node.ok_or_else(unexpected)?;
        if self.take_as_of(node)?.is_some() {
            let message = format!(
                "cannot change an earlier version of table \"{}\"",
                table.name
            );
            let hint = "Leave AS OF out to change the current rows.";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint(hint));
        }
        Ok(self.located(table, node.location))
    }

    fn target_column(&self, node: &nodes::ResTarget) -> Result<Located<Name>, SqlError> {
        if !node.indirection().is_empty() {
            return Err(self.unsupported("assignment to a part of a column", node.location));
        }
        Ok(self.located(name(node.name())?, node.location))
    }

    fn returning(
        &self,
        node: Option<&nodes::ReturningClause>,
    ) -> Result<Vec<SelectItem>, SqlError> {
        match node {
            None => Ok(Vec::new()),
            Some(node) if node.options().is_empty() => {
                map_list(node.exprs(), |item| self.select_item(item))
            }
            Some(_) => Err(SqlError::unsupported("RETURNING WITH")),
        }
    }
}

fn target_alias(table: Option<&nodes::RangeVar>) -> Result<Option<Name>, SqlError> {
    optional_name(table.and_then(|table| table.alias()?.aliasname()))
}

/// Checks the commands of a statement together.
pub(super) fn write_node(write: Write) -> Result<Node, SqlError> {
    // The changes of one statement belong together, so others would be erased, too.
    if write
        .writes
        .iter()
        .any(|other| other.command.is_erasure() || write.command.is_erasure())
    {
        return Err(SqlError::unsupported("ERASE with other changes in WITH"));
    }
    Ok(Node::Write(Box::new(write)))
}
