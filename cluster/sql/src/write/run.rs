//! Execution of `INSERT`, `UPDATE`, `DELETE` and `COPY … FROM`.

use std::sync::Arc;

use pyralog_parser::ast::LockStrength;
use pyralog_primitives::LeafIndex;
use pyralog_types::command::ErasedContent;
use pyralog_types::storage::Storage;
use pyralog_types::{Datum, SqlError, SqlState};

use super::bind::{
    Arbiter, BoundCommand, BoundConflict, BoundErasure, BoundInsert, BoundReturning, BoundUpdate,
    BoundWrite, find_target, has_subquery,
};
use super::merged::MergedStorage;
use super::rules::TableRules;
use super::write_set::{LockState, WriteSet, find_entry};
use super::writer::{FoundRow, Writer};
use crate::catalog::{
    ColumnPosition, Deferral, Generation, Name, ObjectId, ObjectName, Privileges, index_entry_key,
    row_key,
};
use crate::expression::Expression;
use crate::privilege::{RelationAccess, Route};
use crate::query::{Limits, Plan, ResultColumn, Run, SYSTEM_COLUMN_COUNT};
use crate::session::Environment;
use crate::sql_type::{SqlType, TypeModifier};
use crate::stack::with_reserved_depth;
use crate::statement::StatementResult;

/// `COPY … FROM` with resolved columns.
#[derive(Clone, Debug)]
pub(crate) struct BoundCopy {
    rules: Arc<TableRules>,
    /// Positions of the columns in the table.
    positions: Vec<usize>,
    pub(crate) columns: Vec<ResultColumn>,
    /// Privilege that `COPY … FROM` needs.
    pub(crate) access: RelationAccess,
}

/// Resolves the columns of `COPY`.
pub(crate) fn bind_copy(
    table: &ObjectName,
    names: &[Name],
    environment: &Environment<'_>,
) -> Result<BoundCopy, SqlError> {
    let table = find_target(table, environment)?;
    let role = environment.session.role();
    let mut positions = Vec::new();
    for name in names {
        let Some((position, column)) = table.find_column(name) else {
            let message = format!(
                "column \"{name}\" of relation \"{}\" does not exist",
                table.name
            );
            return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
        };
        if matches!(column.generation, Some(Generation::Stored(_))) {
            let message = format!("column \"{name}\" is a generated column");
            let detail = "Generated columns cannot be used in COPY.";
            return Err(
                SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message).with_detail(detail)
            );
        }
        if positions.contains(&position.to_index()) {
            let message = format!("column \"{name}\" specified more than once");
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
        positions.push(position.to_index());
    }
    if names.is_empty() {
        let columns = table.visible_columns();
        let columns =
            columns.filter(|(_, column)| !matches!(column.generation, Some(Generation::Stored(_))));
        positions = columns.map(|(position, _)| position.to_index()).collect();
    }
    let columns = positions.iter().map(|position| {
        let column = &table.columns[*position];
        let number = u16::try_from(*position).unwrap_or(u16::MAX);
        ResultColumn {
            name: (&*column.name).into(),
            sql_type: SqlType::from(&column.column_type),
            modifier: TypeModifier::of(&column.column_type),
            source: Some((table.id, ColumnPosition::new(number))),
        }
    });
    Ok(BoundCopy {
        access: RelationAccess {
            role,
            relation: table.id,
            privileges: Privileges::INSERT,
            route: Route::Direct,
        },
        columns: columns.collect(),
        positions,
        rules: Arc::new(TableRules::new(table, environment)?),
    })
}

impl BoundCopy {
    /// Inserts rows.
    pub(crate) fn insert(
        &self,
        rows: Vec<Vec<Datum>>,
        limits: Limits,
        environment: &Environment<'_>,
        writes: &mut WriteSet,
    ) -> Result<(), SqlError> {
        let run = Run::new(Vec::new(), limits);
        let mut state = Writer::new(environment, writes, &run);
        state.add_rules(&self.rules);
        for row in rows {
            let row = state.new_row(&self.rules, &self.positions, row)?;
            state.insert(&self.rules, &row)?;
        }
        state.run_checks()
    }
}

type Row = Vec<Datum>;

fn is_default_marker(datum: &Datum) -> bool {
    matches!(datum, Datum::Record(fields) if fields.is_empty())
}

impl BoundWrite {
    /// Returns the tables that the statement writes.
    pub(crate) fn targets(&self) -> Vec<ObjectId> {
        let rules = self.steps.iter().filter_map(|step| match &step.command {
            BoundCommand::Insert(insert) => Some(&insert.rules),
            BoundCommand::Update(change) | BoundCommand::Delete(change) => Some(&change.rules),
            BoundCommand::Erase(erasure) => Some(&erasure.change.rules),
            BoundCommand::Query(_) => None,
        });
        rules.map(|rules| rules.table.id).collect()
    }

    /// Reports whether later parts of the statement read rows as they were before it.
    fn needs_snapshot(&self) -> bool {
        self.steps.len() > 1
            || self.steps.iter().any(|step| match &step.command {
                BoundCommand::Insert(insert) => {
                    let conflict = insert.conflict.as_ref();
                    let update = conflict.and_then(|conflict| conflict.update.as_ref());
                    let has_update = update.is_some_and(|update| {
                        let condition = update.condition.iter();
                        update
                            .values
                            .iter()
                            .chain(&update.subqueries)
                            .chain(condition)
                            .any(has_subquery)
                    });
                    has_update || insert.returning.has_subquery()
                }
                BoundCommand::Update(update) | BoundCommand::Delete(update) => {
                    update.returning.has_subquery()
                }
                BoundCommand::Erase(_) | BoundCommand::Query(_) => false,
            })
    }

    /// Runs the statement.
    pub(crate) fn run(
        &self,
        parameters: Vec<Datum>,
        limits: Limits,
        environment: &Environment<'_>,
        writes: &mut WriteSet,
    ) -> Result<StatementResult, SqlError> {
        let run = Run::new(parameters, limits);
        with_reserved_depth(self.depth, environment.session, || {
            self.run_steps(&run, environment, writes)
        })
    }

    fn run_steps(
        &self,
        run: &Run,
        environment: &Environment<'_>,
        writes: &mut WriteSet,
    ) -> Result<StatementResult, SqlError> {
        let before = self.needs_snapshot().then(|| writes.clone());
        let mut execution = Execution {
            before: before.as_ref(),
            writer: Writer::new(environment, writes, run),
        };
        let mut result = StatementResult::new("SELECT", None);
        for step in self.steps.iter() {
            let (name, count, rows) = match &step.command {
                BoundCommand::Insert(insert) => execution.insert(insert)?,
                BoundCommand::Update(update) => execution.update(update)?,
                BoundCommand::Delete(delete) => execution.delete(delete)?,
                BoundCommand::Erase(erasure) => execution.erase(erasure)?,
                BoundCommand::Query(plan) => {
                    let rows = execution.rows(plan)?;
                    ("SELECT", rows.len(), rows)
                }
            };
            if let Some((number, _)) = &step.cte {
                run.provide_cte(*number, rows)?;
            } else {
                result = StatementResult::new(name, Some(count));
                result.rows = rows;
            }
        }
        execution.writer.run_checks()?;
        Ok(result)
    }
}

/// Execution of a statement.
struct Execution<'a> {
    /// Changes before the statement, if later parts read them.
    before: Option<&'a WriteSet>,
    writer: Writer<'a>,
}

/// Key of a row, and whether `ON CONFLICT` has updated it.
type Upserted = (Arc<[u8]>, bool);

type Outcome = Result<(&'static str, usize, Vec<Row>), SqlError>;

impl Writer<'_> {
    /// Creates a complete row from values for some of its columns.
    fn new_row(
        &self,
        rules: &TableRules,
        positions: &[usize],
        values: Row,
    ) -> Result<Row, SqlError> {
        let mut row: Vec<Option<Datum>> = vec![None; rules.table.columns.len()];
        for (position, value) in positions.iter().zip(values) {
            row[*position] = (!is_default_marker(&value)).then_some(value);
        }
        let row = row
            .into_iter()
            .enumerate()
            .map(|(column, value)| match value {
                Some(value) => Ok(value),
                None => self.default_value(rules, column),
            });
        let mut row = row.collect::<Result<Vec<_>, _>>()?;
        self.complete_row(rules, &mut row)?;
        Ok(row)
    }

    /// Finds the row with the same values in a unique key.
    fn find_conflict(
        &mut self,
        rules: &TableRules,
        row: &[Datum],
        arbiters: &[Arbiter],
    ) -> Result<Option<Arc<[u8]>>, SqlError> {
        let mut arbiters = arbiters.to_vec();
        arbiters.sort_by_key(|arbiter| match arbiter {
            Arbiter::RowKey => rules.row_key_id(),
            Arbiter::Index(slot) => Some(rules.indexes[*slot].index.id),
        });
        for arbiter in arbiters {
            let Arbiter::Index(slot) = arbiter else {
                let key = row_key(&rules.table, row, None);
                let mut exists = false;
                self.storage().get_row(&key, &mut |_| exists = true)?;
                if exists {
                    return Ok(Some(key.into()));
                }
                continue;
            };
            let index = &rules.indexes[slot].index;
            if rules.indexes[slot].deferral != Deferral::NotDeferrable {
                return Err(rules.arbiter_error(&index.name));
            }
            let Some(values) = self.index_values(rules, slot, row)? else {
                continue;
            };
            if index.has_distinct_nulls && values.iter().any(Datum::is_null) {
                continue;
            }
            let entry = index_entry_key(&rules.table, index, &values, &[]);
            if let Some(row) = find_entry(&entry, &self.storage())? {
                return Ok(Some(row.into()));
            }
        }
        Ok(None)
    }
}

impl Execution<'_> {
    /// Returns the rows as they were before the statement.
    fn storage(&self) -> MergedStorage<'_> {
        let writes = self.before.unwrap_or(self.writer.writes);
        writes.over(self.writer.environment.storage)
    }

    /// Runs a plan.
    fn rows(&self, plan: &Plan) -> Result<Vec<Row>, SqlError> {
        let storage = self.storage();
        let environment = Environment {
            storage: &storage,
            ..*self.writer.environment
        };
        let (rows, _memory) = self.writer.run.rows(plan, &environment)?;
        Ok(rows)
    }

    fn evaluate<'e>(
        &self,
        expressions: impl IntoIterator<Item = &'e Expression>,
        row: &[Datum],
    ) -> Result<Row, SqlError> {
        let storage = self.storage();
        let environment = Environment {
            storage: &storage,
            ..*self.writer.environment
        };
        let evaluator = self.writer.run.evaluator(&environment, &[]);
        let expressions = expressions.into_iter();
        expressions
            .map(|expression| evaluator.evaluate(expression, row))
            .collect()
    }

    /// Adds the values of `RETURNING` for a row.
    fn add_returned(
        &self,
        returning: &BoundReturning,
        row: &[Datum],
        rows: &mut Vec<Row>,
    ) -> Result<(), SqlError> {
        if let Some(expressions) = &returning.expressions {
            rows.push(self.evaluate(expressions, row)?);
        }
        Ok(())
    }

    fn insert(&mut self, insert: &BoundInsert) -> Outcome {
        let rules = &insert.rules;
        self.writer.add_rules(rules);
        let (mut count, mut returned) = (0, Vec::new());
        for source in self.rows(&insert.plan)? {
            let mut row = self.writer.new_row(rules, &insert.columns, source)?;
            let key = match &insert.conflict {
                None => Some((self.writer.insert(rules, &row)?, false)),
                Some(conflict) => self.insert_or_update(rules, conflict, &mut row)?,
            };
            if let Some((key, is_updated)) = key {
                count += 1;
                if insert.returning.expressions.is_some() {
                    row.extend(system_columns(rules, &key));
                    // `xmax`
                    row.push(Datum::Int8(is_updated.into()));
                    self.add_returned(&insert.returning, &row, &mut returned)?;
                }
            }
        }
        Ok(("INSERT", count, returned))
    }

    /// Inserts a row, or updates the one that exists. Returns the key of the row, and its values in
    /// `row`, unless there is nothing to do.
    fn insert_or_update(
        &mut self,
        rules: &Arc<TableRules>,
        conflict: &BoundConflict,
        row: &mut Row,
    ) -> Result<Option<Upserted>, SqlError> {
        let Some(key) = self.writer.find_conflict(rules, row, &conflict.arbiters)? else {
            let key = self.writer.insert(rules, row)?;
            if conflict.update.is_some() {
                self.writer.changed.insert(Arc::clone(&key));
            }
            return Ok(Some((key, false)));
        };
        let Some(update) = &conflict.update else {
            if let Some(found) = self.writer.find_row(rules, &key)? {
                let state = LockState::Row(found.version);
                self.writer.await_changes(&[key], &state);
            }
            return Ok(None);
        };
        if self.writer.changed.contains(&key) {
            let message = "ON CONFLICT DO UPDATE command cannot affect row a second time";
            let hint = "Ensure that no rows proposed for insertion within the same command have duplicate constrained values.";
            return Err(SqlError::new(SqlState::CARDINALITY_VIOLATION, message).with_hint(hint));
        }
        let missing = || SqlError::new(SqlState::DATA_CORRUPTED, "an index entry leads nowhere");
        let found = self.writer.find_row(rules, &key)?.ok_or_else(missing)?;
        let mut both = found.values.clone();
        both.extend(system_columns(rules, &key));
        both.append(row);
        if let Some(condition) = &update.condition
            && self.evaluate([condition], &both)?[0] != Datum::Bool(true)
        {
            let change = self.writer.writes.row_change(&key);
            let version = change.map_or(found.version, |change| change.expected);
            let state = LockState::Row(version);
            self.writer.lock(&key, LockStrength::Update, state);
            return Ok(None);
        }
        both.extend(self.evaluate(&update.subqueries, &both)?);
        let values = self.evaluate(&update.values, &both)?;
        let new = self.assign(rules, &found.values, &update.columns, values)?;
        let key = self.writer.update(rules, &found, &new)?;
        self.writer.changed.insert(Arc::clone(&key));
        *row = new;
        Ok(Some((key, true)))
    }

    /// Returns a complete row with new values in some columns.
    fn assign(
        &self,
        rules: &TableRules,
        old: &[Datum],
        columns: &[usize],
        values: Row,
    ) -> Result<Row, SqlError> {
        let mut new = old.to_vec();
        for (column, value) in columns.iter().zip(values) {
            new[*column] = if is_default_marker(&value) {
                self.writer.default_value(rules, *column)?
            } else {
                value
            };
        }
        self.writer.complete_row(rules, &mut new)?;
        Ok(new)
    }

    fn update(&mut self, update: &BoundUpdate) -> Outcome {
        let rules = &update.rules;
        self.writer.add_rules(rules);
        let (mut count, mut returned) = (0, Vec::new());
        for mut row in self.rows(&update.plan)? {
            let values = row.split_off(row.len() - update.columns.len());
            let found = found_row(rules, &row)?;
            if self.writer.changed.contains(&found.key) {
                continue;
            }
            let new = self.assign(rules, &found.values, &update.columns, values)?;
            let key = self.writer.update(rules, &found, &new)?;
            self.writer.changed.extend([found.key, Arc::clone(&key)]);
            count += 1;
            if update.returning.expressions.is_some() {
                let target = new.into_iter().chain(system_columns(rules, &key));
                row.splice(..rules.table.columns.len() + SYSTEM_COLUMN_COUNT, target);
                self.add_returned(&update.returning, &row, &mut returned)?;
            }
        }
        Ok(("UPDATE", count, returned))
    }

    fn delete(&mut self, delete: &BoundUpdate) -> Outcome {
        let rules = &delete.rules;
        self.writer.add_rules(rules);
        let (mut count, mut returned) = (0, Vec::new());
        for row in self.rows(&delete.plan)? {
            let found = found_row(rules, &row)?;
            if !self.writer.changed.insert(Arc::clone(&found.key)) {
                continue;
            }
            self.writer.delete(rules, &found)?;
            count += 1;
            self.add_returned(&delete.returning, &row, &mut returned)?;
        }
        Ok(("DELETE", count, returned))
    }

    /// Deletes rows or some of their columns, and erases them from all versions. Then does the same with
    /// the versions of rows that were deleted before.
    fn erase(&mut self, erasure: &BoundErasure) -> Outcome {
        let rules = &erasure.change.rules;
        // Before the rows are changed: the history has no changes of this transaction.
        let versions = self.rows(&erasure.versions)?;
        self.writer.erased = erasure.content.clone();
        let (_, mut count, _) = match erasure.content {
            ErasedContent::Columns(_) => self.update(&erasure.change)?,
            _ => self.delete(&erasure.change)?,
        };
        for mut version in versions {
            let Some(Datum::Bytea(key)) = version.pop() else {
                continue;
            };
            let exists = self.writer.find_row(rules, &key)?.is_some();
            if !exists && self.writer.changed.insert(Arc::clone(&key)) {
                self.writer.erase_deleted(rules, &key, &version)?;
                count += 1;
            }
        }
        Ok(("ERASE", count, Vec::new()))
    }
}

/// Returns the values of the system columns of a row that the transaction has written.
fn system_columns(rules: &TableRules, key: &[u8]) -> [Datum; SYSTEM_COLUMN_COUNT] {
    let table = Datum::Int8(rules.table.id.get().into());
    [Datum::Bytea(key.into()), Datum::Null, table, Datum::Null]
}

/// Reads the target of a plan from its first columns.
fn found_row(rules: &TableRules, row: &[Datum]) -> Result<FoundRow, SqlError> {
    let count = rules.table.columns.len();
    let version = match &row[count + 1] {
        Datum::Int8(version) => Some(LeafIndex::new(version.cast_unsigned())),
        _ => None,
    };
    let Datum::Bytea(key) = &row[count] else {
        let message = "a row has no key";
        return Err(SqlError::new(SqlState::INTERNAL, message));
    };
    Ok(FoundRow {
        key: Arc::clone(key),
        version,
        values: row[..count].to_vec(),
    })
}
