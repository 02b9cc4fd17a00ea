//! `CREATE`: schemas, tables, indexes, views and types.

use std::sync::Arc;

use pyralog_parser::ast::{
    ConstraintRule, ConstraintSyntax, CreateIndex, CreateTable, CreateTableAs, CreateView,
    GenerationSyntax, RoleSpec, TableItem,
};
use pyralog_types::{EnumError, EnumType, SqlError, SqlState, Text};

use super::change::Change;
use super::column::next_position;
use super::time_literal::fix_view_times;
use super::tuning::{check_index_method, check_index_tuning, check_table_tuning};
use super::view::stored_query;
use crate::catalog::{
    Column, Generation, Name, ObjectId, ObjectName, Privileges, Relation, SearchPath, SqlSchema,
    Table, UserType, View, ViewOptions,
};
use crate::privilege::forbidden;
use crate::query::{Run, prepare_new_view, prepare_query, prepare_view};
use crate::write::{OnCommit, TableRules, Writer};

impl Change<'_> {
    /// Reports whether a relation exists; an error unless the statement permits it.
    pub(super) fn relation_exists(
        &mut self,
        schema: ObjectId,
        name: &Name,
        is_optional: bool,
    ) -> Result<bool, SqlError> {
        if self.catalog.relation_id_in(schema, name).is_none() {
            return Ok(false);
        }
        if is_optional {
            self.notice(format!("relation \"{name}\" already exists, skipping"));
            return Ok(true);
        }
        let message = format!("relation \"{name}\" already exists");
        Err(SqlError::new(SqlState::DUPLICATE_TABLE, message))
    }

    pub(super) fn create_schema(
        &mut self,
        name: Option<&Name>,
        is_optional: bool,
        owner: Option<&RoleSpec>,
    ) -> Result<(), SqlError> {
        let owner = match owner {
            Some(owner) => self.find_role(owner)?,
            None => self.role(),
        };
        self.check_database(Privileges::CREATE)?;
        if !self.catalog.is_member(self.role(), owner) {
            let name = self.catalog.role_name(owner);
            return Err(forbidden(format!("must be member of role \"{name}\"")));
        }
        let name = name
            .or_else(|| self.catalog.role(owner).map(|role| &role.name))
            .cloned();
        let name = &name.ok_or_else(|| forbidden("the current role no longer exists"))?;
        check_schema_name(name)?;
        if is_optional && self.catalog.find_schema(name).is_some() {
            self.notice(format!("schema \"{name}\" already exists, skipping"));
            return Ok(());
        }
        let id = self.allocate_id()?;
        let name = name.clone();
        self.put_schema(SqlSchema { id, name })?;
        self.set_first_owner(id, owner)
    }

    pub(super) fn create_table(&mut self, syntax: &CreateTable) -> Result<(), SqlError> {
        let schema = self.target_schema(&syntax.name)?;
        if self.relation_exists(schema, &syntax.name.name, syntax.is_optional)? {
            return Ok(());
        }
        let id = self.allocate_id()?;
        let mut table = Table::new(id, schema, syntax.name.name.clone());
        let (mut generated, mut constraints, mut likes) = (Vec::new(), Vec::new(), Vec::new());
        for item in &syntax.items {
            match item {
                TableItem::Column(column) => {
                    let position = self.add_column(&mut table, column)?;
                    if let Some(GenerationSyntax::Stored(value)) = &column.generation {
                        // Others must not refer to it.
                        let placeholder = Generation::Stored(String::new());
                        table.columns[position.to_index()].generation = Some(placeholder);
                        generated.push((position, value));
                    }
                    constraints.extend(&column.constraints);
                }
                TableItem::Constraint(constraint) => constraints.push(&**constraint),
                TableItem::Like(like) => {
                    let source = self.like_source(&table, like)?;
                    self.copy_columns(&mut table, like, &source)?;
                    likes.push((like, source));
                }
            }
        }
        check_names(&table)?;
        check_table_tuning(&table, &syntax.tuning)?;
        for (position, value) in generated {
            self.set_generation(&mut table, position, value)?;
        }
        let (references, others): (Vec<_>, Vec<_>) = merge_constraints(constraints)?
            .into_iter()
            .partition(|constraint| matches!(constraint.rule, ConstraintRule::ForeignKey(..)));
        for constraint in &others {
            self.add_constraint(&mut table, constraint, false)?;
        }
        for (like, source) in likes {
            self.copy_rules(&mut table, like, &source)?;
        }
        // They may refer to any key of this table.
        for constraint in &references {
            self.add_constraint(&mut table, constraint, false)?;
        }
        self.put_relation(table.into())?;
        self.set_on_commit(id, syntax.on_commit)
    }

    /// Applies `ON COMMIT`.
    fn set_on_commit(&mut self, table: ObjectId, action: Option<OnCommit>) -> Result<(), SqlError> {
        let Some(action) = action else { return Ok(()) };
        if !table.is_temporary() {
            let message = "ON COMMIT can only be used on temporary tables";
            return Err(SqlError::new(SqlState::TABLE_DEFINITION, message));
        }
        if action != OnCommit::PreserveRows {
            self.writes.set_on_commit(table, action);
        }
        Ok(())
    }

    /// Creates a table with the rows of a query, and returns their number.
    pub(super) fn create_table_as(
        &mut self,
        syntax: &CreateTableAs,
    ) -> Result<Option<usize>, SqlError> {
        let schema = self.target_schema(&syntax.name)?;
        if self.relation_exists(schema, &syntax.name.name, syntax.is_optional)? {
            return Ok(None);
        }
        let id = self.allocate_id()?;
        let limits = self.limits.clone();
        let (environment, writes) = self.parts();
        let prepared = prepare_query(&syntax.query, &[], &environment)?;
        prepared.check_accesses(&environment)?;
        // This node would have the values in a public column, and all others NULL.
        if !id.is_temporary() && prepared.reads_private_tables(environment.catalog) {
            return Err(SqlError::unsupported(
                "CREATE TABLE AS from a table with private columns",
            ));
        }
        let mut table = Table::new(id, schema, syntax.name.name.clone());
        if syntax.columns.len() > prepared.columns().len() {
            let message = "too many column names were specified";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        for (index, column) in prepared.columns().iter().enumerate() {
            let column_type = column.modifier.to_column_type(&column.sql_type);
            let column_type = column_type.ok_or_else(|| {
                SqlError::unsupported(format!("a column of the type {}", column.sql_type))
            })?;
            let name = match syntax.columns.get(index) {
                Some(name) => name.clone(),
                None => Name::truncated(&column.name)
                    .map_err(|error| SqlError::new(SqlState::SYNTAX_ERROR, error.to_string()))?,
            };
            next_position(&table, &name)?;
            table.columns.push(Column::new(name, column_type));
        }
        check_names(&table)?;
        check_table_tuning(&table, &syntax.tuning)?;
        let rows = if syntax.has_data {
            let storage = writes.over(environment.storage);
            let environment = crate::Environment {
                storage: &storage,
                ..environment
            };
            prepared.run(Vec::new(), limits.clone(), &environment)?
        } else {
            Vec::new()
        };
        self.put_relation(table.into())?;
        let count = rows.len();
        let (environment, writes) = self.parts();
        let table = crate::write::find_table(id, &environment)?;
        let rules = Arc::new(TableRules::new(table, &environment)?);
        let run = Run::new(Vec::new(), limits);
        let mut target = Writer::new(&environment, writes, &run);
        target.add_rules(&rules);
        for row in rows {
            target.insert(&rules, &row)?;
        }
        self.set_on_commit(id, syntax.on_commit)?;
        Ok(syntax.has_data.then_some(count))
    }

    pub(super) fn create_index(&mut self, syntax: &CreateIndex) -> Result<(), SqlError> {
        let (id, _) = self.require(&syntax.table)?;
        let Some(table) = self
            .catalog
            .table(id)
            .filter(|table| table.id == id)
            .cloned()
        else {
            let message = format!("cannot create index on relation \"{}\"", syntax.table.name);
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        };
        self.check_owner(table.id)?;
        self.check_create(table.schema)?;
        self.is_temporary = table.id.is_temporary();
        check_index_method(syntax)?;
        check_index_tuning(&syntax.tuning)?;
        if let Some(name) = &syntax.name
            && self.relation_exists(table.schema, name, syntax.is_optional)?
        {
            return Ok(());
        }
        let mut changed = (*table).clone();
        self.add_index(&mut changed, syntax)?;
        self.writes.check_idle(&table, "CREATE INDEX")?;
        self.put_relation(changed.into())?;
        self.reindex(&table)
    }

    /// Adds the index entries of a changed table. `old` is the table before.
    pub(super) fn reindex(&mut self, old: &Arc<Table>) -> Result<(), SqlError> {
        let limits = self.limits.clone();
        let old = self.old_rules(old)?;
        let (environment, writes) = self.parts();
        let new = crate::write::find_table(old.table.id, &environment)?;
        let new = Arc::new(TableRules::new(new, &environment)?);
        let run = Run::new(Vec::new(), limits);
        Writer::new(&environment, writes, &run).reindex(&old, &new)
    }

    pub(super) fn create_view(&mut self, syntax: &CreateView) -> Result<(), SqlError> {
        let mut options = ViewOptions::default();
        options.set(&syntax.options)?;
        let mut schema = self.target_schema(&syntax.name)?;
        let mut prepared = prepare_new_view(&syntax.query, &self.parts().0)?;
        if !schema.is_temporary() && prepared.reads_temporary_relations() {
            if syntax.name.schema.is_some() {
                let message = "cannot create temporary relation in non-temporary schema";
                return Err(SqlError::new(SqlState::TABLE_DEFINITION, message));
            }
            schema = self.temporary_schema()?;
            let name = &syntax.name.name;
            self.notice(format!("view \"{name}\" will be a temporary view"));
        } else if !schema.is_temporary() {
            prepared = prepare_new_view(&syntax.query, &self.environment())?;
        }
        let existing = self.catalog.relation_in(schema, &syntax.name.name).cloned();
        let existing = match existing {
            Some(Relation::View(view)) if syntax.replaces => {
                self.check_owner(view.id)?;
                Some(view)
            }
            Some(_) if syntax.replaces => {
                let message = format!("\"{}\" is not a view", syntax.name.name);
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
            }
            Some(_) => {
                self.relation_exists(schema, &syntax.name.name, false)?;
                None
            }
            None => None,
        };
        let environment = self.environment();
        // Its own schema, too, if the view is temporary.
        let temporary = schema.is_temporary().then(Name::temporary);
        let path = environment.search_path.schemas().iter().cloned();
        let search_path = SearchPath::new(temporary.into_iter().chain(path).collect());
        let query = stored_query(&syntax.query, &environment)?;
        if syntax.columns.len() > prepared.columns().len() {
            let message = "CREATE VIEW specifies more column names than columns";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        let mut columns: Vec<Name> = Vec::new();
        for (index, column) in prepared.columns().iter().enumerate() {
            let name = match syntax.columns.get(index) {
                Some(name) => name.clone(),
                None => Name::truncated(&column.name)
                    .map_err(|error| SqlError::new(SqlState::SYNTAX_ERROR, error.to_string()))?,
            };
            if columns.contains(&name) {
                let message = format!("column \"{name}\" specified more than once");
                return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
            }
            columns.push(name);
        }
        if let Some(view) = &existing {
            check_replacement(view, &columns, &prepared, &environment)?;
        }
        let id = match &existing {
            Some(view) => view.id,
            None => self.allocate_id()?,
        };
        let view = View {
            id,
            schema,
            name: syntax.name.name.clone(),
            columns,
            query,
            search_path,
            options,
        };
        let view = fix_view_times(view, &self.environment())?;
        self.put_relation(view.into())
    }

    pub(super) fn create_enum(
        &mut self,
        name: &ObjectName,
        labels: &[String],
    ) -> Result<(), SqlError> {
        let schema = self.target_schema(name)?;
        if schema.is_temporary() {
            return Err(SqlError::unsupported("a temporary type"));
        }
        if self.catalog.type_in(schema, &name.name).is_some() {
            let message = format!("type \"{}\" already exists", name.name);
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        let labels = labels.iter().map(|label| {
            Text::new(label.as_str()).map_err(|_| SqlError::from(pyralog_types::InputError::Nul))
        });
        let labels = labels.collect::<Result<Vec<_>, _>>()?;
        let definition = EnumType::new(name.name.as_text().clone(), labels)
            .map_err(|error| label_error(&error))?;
        let id = self.allocate_id()?;
        let user_type = UserType {
            id,
            array_id: self.allocate_id()?,
            schema,
            name: name.name.clone(),
            definition: Arc::new(definition.with_id(id.get())),
        };
        self.put_type(user_type)
    }
}

/// Returns the constraints of a new table in the order in which PostgreSQL names them. Equal keys become one.
fn merge_constraints(
    mut constraints: Vec<&ConstraintSyntax>,
) -> Result<Vec<ConstraintSyntax>, SqlError> {
    constraints.sort_by_key(|constraint| match &constraint.rule {
        ConstraintRule::Check(_) => 0,
        ConstraintRule::PrimaryKey(_) => 1,
        _ => 2,
    });
    let mut merged: Vec<ConstraintSyntax> = Vec::new();
    for constraint in constraints {
        let equal = match &constraint.rule {
            ConstraintRule::UsingIndex { .. } => {
                let message = "cannot use an existing index in CREATE TABLE";
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            ConstraintRule::Unique {
                columns,
                has_distinct_nulls,
            } => merged.iter_mut().find(|other| {
                let is_same_key = match &other.rule {
                    ConstraintRule::PrimaryKey(key) => key == columns && *has_distinct_nulls,
                    ConstraintRule::Unique {
                        columns: key,
                        has_distinct_nulls: nulls,
                    } => key == columns && nulls == has_distinct_nulls,
                    _ => false,
                };
                is_same_key
                    && other.deferral == constraint.deferral
                    && other.included == constraint.included
            }),
            _ => None,
        };
        match equal {
            Some(equal) => equal.name = equal.name.take().or_else(|| constraint.name.clone()),
            // An empty table fulfils every constraint.
            None => merged.push(ConstraintSyntax {
                is_validated: true,
                ..constraint.clone()
            }),
        }
    }
    Ok(merged)
}

/// Returns an error for the names of schemas that only the system has.
pub(super) fn check_schema_name(name: &Name) -> Result<(), SqlError> {
    if **name == *"information_schema" {
        return Err(crate::catalog::CatalogError::DuplicateSchema(name.clone()).into());
    }
    if !name.starts_with("pg_") {
        return Ok(());
    }
    let message = format!("unacceptable schema name \"{name}\"");
    let detail = "The prefix \"pg_\" is reserved for system schemas.";
    Err(SqlError::new(SqlState::RESERVED_NAME, message).with_detail(detail))
}

/// Returns the error for invalid labels.
pub(super) fn label_error(error: &EnumError) -> SqlError {
    match error {
        EnumError::TooLong(label) => {
            let message = format!("invalid enum label \"{label}\"");
            let detail = "Labels must be 63 bytes or less.";
            SqlError::new(SqlState::INVALID_NAME, message).with_detail(detail)
        }
        EnumError::Duplicate(label) => {
            let message =
                "duplicate key value violates unique constraint \"pg_enum_typid_label_index\"";
            let detail = format!("Key (enumlabel)=({label}) already exists.");
            SqlError::new(SqlState::UNIQUE_VIOLATION, message).with_detail(detail)
        }
        EnumError::Order(_) => SqlError::new(SqlState::PROGRAM_LIMIT, error.to_string()),
    }
}

/// Checks that a table has columns, and that no two have the same name.
fn check_names(table: &Table) -> Result<(), SqlError> {
    if table.columns.is_empty() {
        return Err(SqlError::unsupported("a table without columns"));
    }
    for (index, column) in table.columns.iter().enumerate() {
        if table.columns[..index]
            .iter()
            .any(|other| other.name == column.name)
        {
            let message = format!("column \"{}\" specified more than once", column.name);
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
    }
    Ok(())
}

/// Checks that the new query of a view keeps the names and types of its columns.
fn check_replacement(
    view: &View,
    columns: &[Name],
    prepared: &crate::query::Prepared,
    environment: &crate::Environment<'_>,
) -> Result<(), SqlError> {
    let error = |message: String| SqlError::new(SqlState::TABLE_DEFINITION, message);
    if columns.len() < view.columns.len() {
        return Err(error("cannot drop columns from view".to_owned()));
    }
    let old = prepare_view(view, environment)?;
    for (index, (old_name, name)) in view.columns.iter().zip(columns).enumerate() {
        if old_name != name {
            let message = format!("cannot change name of view column \"{old_name}\" to \"{name}\"");
            return Err(error(message));
        }
        let (old, new) = (&old.columns()[index], &prepared.columns()[index]);
        if old.type_name() != new.type_name() {
            return Err(error(format!(
                "cannot change data type of view column \"{name}\" from {} to {}",
                old.type_name(),
                new.type_name()
            )));
        }
    }
    Ok(())
}
