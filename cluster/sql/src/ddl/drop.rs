//! `DROP`, and what depends on the dropped objects.
//!
//! Objects are removed from the changed catalogue first, with all that depends on them. Without
//! `CASCADE`, an error discards the change if there was any such object.

use std::sync::Arc;

use pyralog_parser::ast::{Drop, ObjectKind};
use pyralog_parser::parse_expression;
use pyralog_types::{ColumnType, Datum, SqlError, SqlState};

use super::change::Change;
use super::text::column_names;
use crate::catalog::{
    Column, ColumnPosition, Constraint, ConstraintKind, Generation, IndexTerm, Name, ObjectId,
    ObjectName, Relation, RowKey, Sequence, Table, View,
};
use crate::sql_type::SqlType;
use crate::write::find_parent_key;

/// Objects that were removed because they depend on others.
#[derive(Default)]
pub(super) struct Dependents {
    /// Descriptions of each object and of the one that it depends on.
    list: Vec<(String, String)>,
    /// Objects that the statement names, which do not count.
    named: Vec<ObjectId>,
}

impl Dependents {
    /// Creates an empty list for a statement that drops these objects.
    pub(super) fn of_named(named: Vec<ObjectId>) -> Self {
        let list = Vec::new();
        Self { list, named }
    }

    fn add(&mut self, dependent: String, owner: &str) {
        self.list.push((dependent, owner.to_owned()));
    }

    /// Reports an error or notices for the objects.
    pub(super) fn finish(
        self,
        dropped: &str,
        is_cascade: bool,
        change: &mut Change<'_>,
    ) -> Result<(), SqlError> {
        let Some((first, _)) = self.list.first() else {
            return Ok(());
        };
        if !is_cascade {
            let message = if self.named.len() > 1 {
                "cannot drop desired object(s) because other objects depend on them".to_owned()
            } else {
                format!("cannot drop {dropped} because other objects depend on it")
            };
            let lines = self.list.iter();
            let lines = lines.map(|(dependent, owner)| format!("{dependent} depends on {owner}"));
            let hint = "Use DROP ... CASCADE to drop the dependent objects too.";
            return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS, message)
                .with_detail(lines.collect::<Vec<_>>().join("\n"))
                .with_hint(hint));
        }
        if self.list.len() == 1 {
            change.notice(format!("drop cascades to {first}"));
            return Ok(());
        }
        let lines = self.list.iter();
        let lines = lines.map(|(dependent, _)| format!("drop cascades to {dependent}"));
        let message = format!("drop cascades to {} other objects", self.list.len());
        let notice = SqlError::new(SqlState::SUCCESS, message);
        let detail = lines.collect::<Vec<_>>().join("\n");
        change.notices.push(notice.with_detail(detail));
        Ok(())
    }
}

fn is_undefined(error: &SqlError) -> bool {
    matches!(
        error.state(),
        SqlState::UNDEFINED_OBJECT | SqlState::UNDEFINED_TABLE | SqlState::UNDEFINED_SCHEMA
    )
}

fn uses_column(text: &str, column: &Name) -> bool {
    let names = parse_expression(text).map(|expr| column_names(&expr));
    names.is_ok_and(|names| names.iter().any(|name| **name == **column))
}

/// Returns the generated columns whose expressions use a column.
pub(super) fn generated_from<'t>(
    table: &'t Table,
    name: &Name,
) -> impl Iterator<Item = (ColumnPosition, &'t Column)> {
    table.visible_columns().filter(move |(_, column)| matches!(&column.generation, Some(Generation::Stored(text)) if uses_column(text, name)))
}

/// Returns the foreign key of a constraint.
fn foreign_key(constraint: &Constraint) -> Option<&crate::catalog::ForeignKey> {
    match &constraint.kind {
        ConstraintKind::ForeignKey(key) => Some(key),
        _ => None,
    }
}

impl Change<'_> {
    /// Returns the name of an object, with its schema unless that is visible.
    fn visible_name(&self, schema: ObjectId, name: &Name) -> String {
        let environment = self.environment();
        let schema = self.catalog.schema(schema);
        match schema {
            Some(schema) if !environment.search_path.schemas().contains(&schema.name) => {
                format!("{}.{name}", schema.name)
            }
            _ => name.to_string(),
        }
    }

    fn describe(&self, relation: &Relation) -> String {
        let kind = match relation {
            Relation::Table(_) => "table",
            Relation::View(_) => "view",
            Relation::Sequence(_) => "sequence",
        };
        format!(
            "{kind} {}",
            self.visible_name(relation.schema(), relation.name())
        )
    }

    /// Describes an object for a list of what depends on something.
    pub(super) fn describe_object(&self, id: ObjectId) -> String {
        if id == ObjectId::DATABASE {
            let name = self.base_environment().session.database_name();
            return format!("database {name}");
        }
        if let Some(relation) = self.catalog.relation(id) {
            return self.describe(relation);
        }
        match self.catalog.user_type(id) {
            Some(found) => format!("type {}", self.visible_name(found.schema, &found.name)),
            None => self.catalog.object_text(id),
        }
    }

    /// Checks that the current role owns an object or its schema.
    fn check_droppable(&self, id: ObjectId) -> Result<(), SqlError> {
        let schema = self.catalog.relation(id).map(Relation::schema);
        match schema {
            Some(schema) if self.catalog.is_owner(self.role(), schema) => Ok(()),
            _ => self.check_owner(id),
        }
    }

    /// Returns all tables.
    pub(super) fn tables(&self) -> Vec<Arc<Table>> {
        let relations = self.catalog.relations();
        let tables = relations.filter_map(|relation| match relation {
            Relation::Table(table) => Some(Arc::clone(table)),
            _ => None,
        });
        tables.collect()
    }

    pub(super) fn drop_objects(&mut self, drop: &Drop) -> Result<(), SqlError> {
        let mut targets = Vec::new();
        for name in &drop.names {
            match self.resolve(drop.kind, name) {
                Ok(target) => {
                    self.check_droppable(target.0)?;
                    targets.push(target);
                }
                Err(error) if drop.is_optional && is_undefined(&error) => {
                    self.notice(format!("{}, skipping", error.message()));
                }
                Err(error) => return Err(error),
            }
        }
        let mut dependents = Dependents::of_named(targets.iter().map(|(id, _)| *id).collect());
        let mut dropped = String::new();
        for (id, description) in targets {
            dropped.clone_from(&description);
            match drop.kind {
                ObjectKind::Schema => self.drop_schema(id, &description, &mut dependents)?,
                ObjectKind::Type => self.drop_type(id, &description, &mut dependents)?,
                ObjectKind::Index => self.drop_index(id, &description, &mut dependents)?,
                _ => self.drop_relation(id, &mut dependents)?,
            }
        }
        dependents.finish(&dropped, drop.is_cascade, self)
    }

    /// Drops relations without a check of their owners, and everything that depends on them.
    pub(super) fn drop_with_dependents(
        &mut self,
        relations: Vec<ObjectId>,
    ) -> Result<(), SqlError> {
        let mut dependents = Dependents::of_named(relations.clone());
        for relation in relations {
            self.drop_relation(relation, &mut dependents)?;
        }
        dependents.finish("", true, self)
    }

    /// Finds an object of a kind, with its description.
    pub(super) fn resolve(
        &self,
        kind: ObjectKind,
        name: &ObjectName,
    ) -> Result<(ObjectId, String), SqlError> {
        let unknown = |state| {
            let message = format!("{} \"{name}\" does not exist", kind.name());
            SqlError::new(state, message)
        };
        if let Some(schema) = &name.schema
            && kind != ObjectKind::Schema
        {
            self.find_schema(schema)?;
        }
        let environment = self.environment();
        match kind {
            ObjectKind::Schema => {
                let schema = self.find_schema(&name.name)?;
                Ok((schema.id, format!("schema {}", schema.name)))
            }
            ObjectKind::Extension if *name.name == *"plpgsql" => Err(SqlError::unsupported(
                "a change of the extension \"plpgsql\"",
            )),
            ObjectKind::Extension => Err(unknown(SqlState::UNDEFINED_OBJECT)),
            ObjectKind::Type => {
                let found = self.catalog.find_type(name, environment.search_path);
                let is_row_type = self.find(name).is_some_and(|(id, relation)| {
                    id == relation.id() && !matches!(relation, Relation::Sequence(_))
                });
                if found.is_none()
                    && (is_row_type
                        || name.schema.is_none() && crate::builtin::has_type(&name.name))
                {
                    return Err(SqlError::unsupported(
                        "a change of a type that is not an enum",
                    ));
                }
                let found = found.ok_or_else(|| unknown(SqlState::UNDEFINED_OBJECT))?;
                let name = self.visible_name(found.schema, &found.name);
                Ok((found.id, format!("type {name}")))
            }
            _ => {
                let state = match kind {
                    ObjectKind::Index => SqlState::UNDEFINED_OBJECT,
                    _ => SqlState::UNDEFINED_TABLE,
                };
                if self.is_system_relation(name) {
                    self.require(name)?;
                }
                let (id, relation) = self.find(name).ok_or_else(|| unknown(state))?;
                let (found, description) = if id == relation.id() {
                    let found = match &relation {
                        Relation::Table(_) => ObjectKind::Table,
                        Relation::View(_) => ObjectKind::View,
                        Relation::Sequence(_) => ObjectKind::Sequence,
                    };
                    (found, self.describe(&relation))
                } else {
                    let name = self.visible_name(relation.schema(), &name.name);
                    (ObjectKind::Index, format!("index {name}"))
                };
                if found == kind {
                    return Ok((id, description));
                }
                let article = if kind == ObjectKind::Index { "an" } else { "a" };
                let message = format!("\"{}\" is not {article} {}", name.name, kind.name());
                let article = if found == ObjectKind::Index {
                    "an"
                } else {
                    "a"
                };
                let hint = format!(
                    "Use DROP {} to remove {article} {}.",
                    found.name().to_uppercase(),
                    found.name()
                );
                Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_hint(hint))
            }
        }
    }

    pub(super) fn drop_relation(
        &mut self,
        id: ObjectId,
        dependents: &mut Dependents,
    ) -> Result<(), SqlError> {
        let Some(relation) = self.catalog.relation(id).cloned() else {
            return Ok(());
        };
        let description = self.describe(&relation);
        match &relation {
            Relation::Table(table) => {
                self.writes.check_idle(table, "DROP TABLE")?;
                for other in self.tables() {
                    let is_named = dependents.named.contains(&other.id) || other.id == id;
                    if !is_named {
                        let refers = |constraint: &Constraint| {
                            let key = foreign_key(constraint);
                            key.is_some_and(|key| key.referenced_table == id)
                        };
                        self.drop_constraints(&other, &refers, &description, dependents)?;
                    }
                }
                self.drop_owned_sequences(id, None, dependents)?;
            }
            Relation::Sequence(sequence) => self.check_no_identity(sequence, &description)?,
            Relation::View(_) => {}
        }
        self.drop_referrers(id, Some(id), dependents)?;
        self.remove_relation(id)?;
        self.drop_broken_views(&description, dependents)
    }

    /// Removes the constraints of a table that fulfil a condition, as dependents of another object.
    fn drop_constraints(
        &mut self,
        table: &Arc<Table>,
        is_dropped: &dyn Fn(&Constraint) -> bool,
        owner: &str,
        dependents: &mut Dependents,
    ) -> Result<(), SqlError> {
        let mut changed = (**table).clone();
        changed
            .constraints
            .retain(|constraint| !is_dropped(constraint));
        if changed.constraints.len() == table.constraints.len() {
            return Ok(());
        }
        let name = self.visible_name(table.schema, &table.name);
        for constraint in table.constraints.iter().filter(|found| is_dropped(found)) {
            dependents.add(
                format!("constraint {} on table {name}", constraint.name),
                owner,
            );
        }
        self.replace_table(table, changed)
    }

    /// Removes the references of a table to itself whose unique key it has lost.
    pub(super) fn drop_own_references(
        &self,
        table: &mut Table,
        owner: &str,
        dependents: &mut Dependents,
    ) {
        let name = self.visible_name(table.schema, &table.name);
        let parent = table.clone();
        table.constraints.retain(|constraint| {
            let key = foreign_key(constraint).filter(|key| key.referenced_table == parent.id);
            let is_supported =
                key.is_none_or(|key| find_parent_key(&parent, &key.referenced_columns).is_some());
            if !is_supported {
                let text = format!("constraint {} on table {name}", constraint.name);
                dependents.add(text, owner);
            }
            is_supported
        });
    }

    /// Removes the sequences of a table, or of one of its columns.
    pub(super) fn drop_owned_sequences(
        &mut self,
        table: ObjectId,
        column: Option<ColumnPosition>,
        dependents: &mut Dependents,
    ) -> Result<(), SqlError> {
        for sequence in self.owned_sequences(table, column) {
            self.drop_referrers(sequence.id, column.is_none().then_some(table), dependents)?;
            self.remove_relation(sequence.id)?;
        }
        Ok(())
    }

    fn check_no_identity(&self, sequence: &Sequence, description: &str) -> Result<(), SqlError> {
        let Some((table, column)) = sequence.owner else {
            return Ok(());
        };
        let column = &self.table(table)?.columns[column.to_index()];
        if !matches!(column.generation, Some(Generation::Identity { sequence: id, .. }) if id == sequence.id)
        {
            return Ok(());
        }
        let column = format!("column {} of {}", column.name, self.describe_object(table));
        let message = format!("cannot drop {description} because {column} requires it");
        let hint = format!("You can drop {column} instead.");
        Err(SqlError::new(SqlState::DEPENDENT_OBJECTS, message).with_hint(hint))
    }

    /// Removes the defaults, checks, indexes and generated columns whose expressions refer to an object.
    fn drop_referrers(
        &mut self,
        object: ObjectId,
        dropped_table: Option<ObjectId>,
        dependents: &mut Dependents,
    ) -> Result<(), SqlError> {
        let owner = self.describe_object(object);
        for id in self.tables().iter().map(|table| table.id) {
            if Some(id) == dropped_table || dependents.named.contains(&id) {
                continue;
            }
            let mut table = self.table(id)?;
            let texts = self.referring_expressions(&table, object)?;
            if texts.is_empty() {
                continue;
            }
            let (old, name) = (Arc::new(table.clone()), self.describe_object(id));
            for column in &mut table.columns {
                if column
                    .default
                    .take_if(|text| texts.contains(text))
                    .is_some()
                {
                    dependents.add(
                        format!("default value for column {} of {name}", column.name),
                        &owner,
                    );
                }
            }
            let is_referring = |constraint: &mut Constraint| matches!(&constraint.kind, ConstraintKind::Check(text) if texts.contains(text));
            for constraint in table.constraints.extract_if(.., is_referring) {
                dependents.add(format!("constraint {} on {name}", constraint.name), &owner);
            }
            let indexes = table.indexes.extract_if(.., |index| {
index.predicate.iter().any(|text| texts.contains(text)) || index.columns.iter().any(|column| matches!(&column.term, IndexTerm::Expression(text, _) if texts.contains(text)))
});
            for index in indexes {
                dependents.add(
                    format!("index {}", self.visible_name(old.schema, &index.name)),
                    &owner,
                );
            }
            self.replace_table(&old, table)?;
            for (position, column) in old.visible_columns() {
                if matches!(&column.generation, Some(Generation::Stored(text)) if texts.contains(text))
                {
                    dependents.add(format!("column {} of {name}", column.name), &owner);
                    self.drop_column(id, position, dependents)?;
                }
            }
        }
        Ok(())
    }

    /// Removes the views that need a removed object, and those that need them.
    pub(super) fn drop_broken_views(
        &mut self,
        owner: &str,
        dependents: &mut Dependents,
    ) -> Result<(), SqlError> {
        // Owners must be able to drop the views of a hostile member without binding them.
        let broken = self.broken_views(if self.catalog.is_shared() {
            &dependents.named
        } else {
            &[]
        });
        let describe = |view: &Arc<View>| self.describe(&Relation::View(Arc::clone(view)));
        let owners = broken.iter().map(|view| {
            let mut others = broken.iter().filter(|other| other.id != view.id);
            let other = others.find(|other| self.uses_relation(view, other.id));
            (view, other.map(describe))
        });
        let mut owners: Vec<_> = owners.collect();
        owners.sort_by_key(|(_, other)| other.is_some());
        for (view, other) in &owners {
            if !dependents.named.contains(&view.id) {
                dependents.add(describe(view), other.as_deref().unwrap_or(owner));
            }
        }
        broken
            .iter()
            .try_for_each(|view| self.remove_relation(view.id))
    }

    pub(super) fn drop_schema(
        &mut self,
        id: ObjectId,
        description: &str,
        dependents: &mut Dependents,
    ) -> Result<(), SqlError> {
        let relations = self.catalog.relations();
        let relations = relations.filter(|relation| relation.schema() == id);
        let mut relations: Vec<_> = relations.cloned().collect();
        relations.sort_by_key(Relation::id);
        relations.dedup_by_key(|relation| relation.id());
        for relation in relations {
            if self.catalog.relation(relation.id()).is_none() {
                continue;
            }
            let is_owned =
                matches!(&relation, Relation::Sequence(sequence) if sequence.owner.is_some());
            if !is_owned {
                dependents.add(self.describe(&relation), description);
                self.drop_relation(relation.id(), dependents)?;
            }
        }
        let types = self.catalog.types();
        let types = types.filter(|user_type| user_type.schema == id);
        let types: Vec<_> = types.cloned().collect();
        for user_type in types {
            let name = format!("type {}", self.visible_name(id, &user_type.name));
            dependents.add(name.clone(), description);
            self.drop_type(user_type.id, &name, dependents)?;
        }
        self.remove_schema(id)
    }

    pub(super) fn drop_type(
        &mut self,
        id: ObjectId,
        description: &str,
        dependents: &mut Dependents,
    ) -> Result<(), SqlError> {
        for table in self.tables() {
            let columns = table.visible_columns().filter(|(_, column)| {
                let element = match &column.column_type {
                    ColumnType::Array(element) => &**element,
                    other => other,
                };
                let is_enum = matches!(element, ColumnType::Enum(_));
                is_enum && self.catalog.type_id(&SqlType::from(element)) == Some(id)
            });
            let columns = columns.map(|(position, column)| {
                let is_array = matches!(column.column_type, ColumnType::Array(_));
                (!is_array, position, column.name.clone())
            });
            let mut columns: Vec<_> = columns.collect();
            columns.sort();
            let name = self.visible_name(table.schema, &table.name);
            for (is_scalar, position, column) in columns {
                let owner = format!("{description}{}", if is_scalar { "" } else { "[]" });
                dependents.add(format!("column {column} of table {name}"), &owner);
                self.drop_column(table.id, position, dependents)?;
            }
        }
        self.drop_referrers(id, None, dependents)?;
        self.remove_type(id)?;
        self.drop_broken_views(description, dependents)
    }

    fn drop_index(
        &mut self,
        id: ObjectId,
        description: &str,
        dependents: &mut Dependents,
    ) -> Result<(), SqlError> {
        let Some(Relation::Table(table)) = self.catalog.relation(id).cloned() else {
            return Ok(());
        };
        if let Some(owner) = table.constraint_of_index(id) {
            let name = self.visible_name(table.schema, &table.name);
            let owner = format!("constraint {} on table {name}", owner.name);
            let message = format!("cannot drop {description} because {owner} requires it");
            let hint = format!("You can drop {owner} instead.");
            return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS, message).with_hint(hint));
        }
        let mut changed = (*table).clone();
        changed.indexes.retain(|index| index.id != id);
        self.remove_comments(id)?;
        self.drop_own_references(&mut changed, description, dependents);
        self.replace_table(&table, changed)?;
        self.drop_unsupported_references(table.id, description, dependents)
    }

    /// Removes the foreign keys whose referenced columns have lost their unique key.
    pub(super) fn drop_unsupported_references(
        &mut self,
        parent: ObjectId,
        owner: &str,
        dependents: &mut Dependents,
    ) -> Result<(), SqlError> {
        let referenced = self.table(parent)?;
        for table in self.tables() {
            let is_unsupported = |constraint: &Constraint| {
                let key = foreign_key(constraint);
                let key = key.filter(|key| key.referenced_table == parent);
                key.is_some_and(|key| {
                    find_parent_key(&referenced, &key.referenced_columns).is_none()
                })
            };
            self.drop_constraints(&table, &is_unsupported, owner, dependents)?;
        }
        Ok(())
    }

    /// Marks a column as dropped, with its constraints and indexes.
    pub(super) fn drop_column(
        &mut self,
        id: ObjectId,
        position: ColumnPosition,
        dependents: &mut Dependents,
    ) -> Result<(), SqlError> {
        let old = self.table(id)?;
        let name = old.columns[position.to_index()].name.clone();
        let table_name = self.visible_name(old.schema, &old.name);
        let description = format!("column {name} of table {table_name}");
        for (generated, column) in generated_from(&old, &name) {
            dependents.add(
                format!("column {} of table {table_name}", column.name),
                &description,
            );
            self.drop_column(id, generated, dependents)?;
        }
        let old = self.table(id)?;
        let mut table = old.clone();
        table.indexes.retain(|index| {
            let predicate = index.predicate.as_ref();
            let uses = index.all_columns().iter().any(|column| match &column.term {
                IndexTerm::Column(column) => *column == position,
                IndexTerm::Expression(text, _) => uses_column(text, &name),
            });
            !uses && !predicate.is_some_and(|text| uses_column(text, &name))
        });
        table
            .constraints
            .retain(|constraint| match &constraint.kind {
                ConstraintKind::PrimaryKey {
                    index: Some(id), ..
                }
                | ConstraintKind::Unique { index: id, .. } => {
                    table.indexes.iter().any(|index| index.id == *id)
                }
                ConstraintKind::PrimaryKey { columns, .. } => !columns.contains(&position),
                ConstraintKind::Check(text) => !uses_column(text, &name),
                ConstraintKind::ForeignKey(key) => !key.columns.contains(&position),
            });
        if matches!(&table.key, RowKey::Columns(key) if key.contains(&position)) {
            table.key = RowKey::Hidden;
        }
        let column = &mut table.columns[position.to_index()];
        let number = position.get() + 1;
        let dropped_name = format!("........pg.dropped.{number}........");
        *column = Column {
            name: Name::new(&dropped_name).expect("it is short"),
            is_nullable: true,
            default: None,
            generation: None,
            missing: Datum::Null,
            is_dropped: true,
            // The old one may be dropped too.
            column_type: ColumnType::Text,
        };
        self.remove_column_comment(id, position)?;

        self.drop_own_references(&mut table, &description, dependents);
        self.replace_table(&Arc::new(old), table)?;
        self.drop_owned_sequences(id, Some(position), dependents)?;
        self.drop_unsupported_references(id, &description, dependents)?;
        self.drop_broken_views(&description, dependents)
    }

    fn remove_column_comment(
        &mut self,
        id: ObjectId,
        position: ColumnPosition,
    ) -> Result<(), SqlError> {
        self.set_comment(id, Some(position), None)
    }
}
