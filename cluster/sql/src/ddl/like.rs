//! `LIKE` in `CREATE TABLE`.

use pyralog_parser::ast::{Choice, LikeClause, LikePart, SequenceOptions};
use pyralog_types::{SqlError, SqlState};

use super::change::Change;
use super::column::next_position;
use super::constraint::check_no_primary_key;
use super::describe::index_column_names;
use super::name::relation_name;
use super::reference::expressions_mut;
use crate::catalog::{
    Column, ColumnPosition, Constraint, ConstraintKind, Generation, Index, IndexTerm, Name,
    ObjectId, Privileges, Relation, RowKey, Table,
};
use crate::privilege::{Required, Route};

/// Replaces a position in the source by that of its copy.
fn map_position(position: &mut ColumnPosition, source: &Table, table: &Table) {
    let copy = table.find_column(&source.columns[position.to_index()].name);
    *position = copy.expect("LIKE copied all columns").0;
}

impl Change<'_> {
    /// Returns the source with only the parts to copy, and with expressions that hold in the new table.
    pub(super) fn like_source(&self, table: &Table, like: &LikeClause) -> Result<Table, SqlError> {
        let original = match self.require(&like.table)? {
            (id, Relation::Table(source)) if id == source.id => source,
            (_, Relation::View(_)) => return Err(SqlError::unsupported("LIKE with a view")),
            _ => {
                let message = format!("relation \"{}\" is invalid in LIKE clause", like.table.name);
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
            }
        };
        let mut source = (*original).clone();
        self.catalog.authorize(
            self.role(),
            source.id,
            Required::All(Privileges::SELECT),
            Route::Direct,
        )?;
        let has = |part| like.parts.contains(&part);
        for column in &mut source.columns {
            column.default.take_if(|_| !has(LikePart::Defaults));
            column.generation.take_if(|generation| match generation {
                Generation::Stored(_) => !has(LikePart::Generated),
                Generation::Identity { .. } => !has(LikePart::Identity),
            });
        }
        source.indexes.retain(|_| has(LikePart::Indexes));
        source
            .constraints
            .retain(|constraint| match constraint.kind {
                ConstraintKind::Check(_) => has(LikePart::Constraints),
                ConstraintKind::PrimaryKey { .. } | ConstraintKind::Unique { .. } => {
                    has(LikePart::Indexes)
                }
                ConstraintKind::ForeignKey(_) => false,
            });
        for text in expressions_mut(&mut source) {
            *text = self.to_stored(&self.to_statement(text, &original)?, table)?;
        }
        Ok(source)
    }

    pub(super) fn copy_columns(
        &mut self,
        table: &mut Table,
        like: &LikeClause,
        source: &Table,
    ) -> Result<(), SqlError> {
        let private: Vec<_> = self.catalog.private_columns(source).collect();
        for (original, column) in source.visible_columns() {
            let position = next_position(table, &column.name)?;
            if let Some((_, readers)) = private.iter().find(|(private, _)| *private == original) {
                self.set_readers(table.id, position, *readers)?;
            }
            let mut copy = Column {
                missing: pyralog_types::Datum::Null,
                ..column.clone()
            };
            if let Some(Generation::Identity {
                sequence,
                is_always,
            }) = column.generation
                && let Some(Relation::Sequence(sequence)) = self.catalog.relation(sequence)
            {
                let options = SequenceOptions {
                    increment: Some(sequence.increment),
                    min: Some(Choice::Value(sequence.min)),
                    max: Some(Choice::Value(sequence.max)),
                    start: Some(sequence.start),
                    cache: Some(sequence.cache),
                    is_cyclic: Some(sequence.is_cyclic),
                    ..SequenceOptions::default()
                };
                copy.generation = Some(self.identity(table, &copy, position, is_always, &options)?);
            }
            table.columns.push(copy);
            let comment = self.copied_comment(like, source.id, Some(original));
            self.set_comment(table.id, Some(position), comment.as_deref())?;
        }
        Ok(())
    }

    fn copied_comment(
        &self,
        like: &LikeClause,
        id: ObjectId,
        part: Option<ColumnPosition>,
    ) -> Option<String> {
        let comment = self.catalog.comment(id, part);
        comment
            .filter(|_| like.parts.contains(&LikePart::Comments))
            .map(str::to_owned)
    }

    /// Copies the constraints and indexes.
    pub(super) fn copy_rules(
        &mut self,
        table: &mut Table,
        like: &LikeClause,
        source: &Table,
    ) -> Result<(), SqlError> {
        for constraint in &source.constraints {
            let mut copy = Constraint {
                id: self.allocate_id()?,
                is_validated: true,
                ..constraint.clone()
            };
            if let ConstraintKind::PrimaryKey { columns, .. }
            | ConstraintKind::Unique { columns, .. } = &mut copy.kind
            {
                for position in columns {
                    map_position(position, source, table);
                }
            }
            if let ConstraintKind::PrimaryKey { .. } = copy.kind {
                check_no_primary_key(table)?;
            }
            let comment_part = match &mut copy.kind {
                ConstraintKind::PrimaryKey {
                    columns,
                    index: None,
                } => {
                    table.key = RowKey::Columns(columns.clone());
                    copy.name = self.free_index_name(table, &[], "pkey");
                    Some(ColumnPosition::KEY_INDEX_COMMENT)
                }
                ConstraintKind::PrimaryKey {
                    index: Some(id), ..
                }
                | ConstraintKind::Unique { index: id, .. } => {
                    let index = self.copy_index(
                        table,
                        like,
                        source,
                        source.index(*id).expect("a key has its index"),
                    )?;
                    (*id, copy.name) = (index.id, index.name);
                    table.constraints.push(copy);
                    continue;
                }
                _ if table
                    .constraints
                    .iter()
                    .any(|other| other.name == constraint.name) =>
                {
                    let message = format!(
                        "constraint \"{}\" for relation \"{}\" already exists",
                        copy.name, table.name
                    );
                    return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
                }
                _ => None,
            };
            let comment = self.copied_comment(like, constraint.id, comment_part);
            self.set_comment(copy.id, comment_part, comment.as_deref())?;
            table.constraints.push(copy);
        }
        for index in &source.indexes {
            if source.constraint_of_index(index.id).is_none() {
                self.copy_index(table, like, source, index)?;
            }
        }
        Ok(())
    }

    fn free_index_name(&self, table: &Table, columns: &[String], label: &str) -> Name {
        let columns: Vec<_> = columns.iter().map(String::as_str).collect();
        relation_name(
            &self.catalog_with(table),
            table.schema,
            &table.name,
            &columns,
            label,
        )
    }

    fn copy_index(
        &mut self,
        table: &mut Table,
        like: &LikeClause,
        source: &Table,
        index: &Index,
    ) -> Result<Index, SqlError> {
        let names = index_column_names(source, &index.all_columns());
        let name = match source
            .constraint_of_index(index.id)
            .map(|constraint| &constraint.kind)
        {
            Some(ConstraintKind::PrimaryKey { .. }) => self.free_index_name(table, &[], "pkey"),
            Some(_) => self.free_index_name(table, &names, "key"),
            None => self.free_index_name(table, &names, "idx"),
        };
        let id = self.allocate_id()?;
        let mut copy = Index {
            id,
            name,
            number: id.get(),
            ..index.clone()
        };
        for column in &mut copy.columns {
            if let IndexTerm::Column(position) = &mut column.term {
                map_position(position, source, table);
            }
        }
        for position in &mut copy.included {
            map_position(position, source, table);
        }
        let comment = self.copied_comment(like, index.id, None);
        self.set_comment(id, None, comment.as_deref())?;
        table.indexes.push(copy.clone());
        Ok(copy)
    }
}
