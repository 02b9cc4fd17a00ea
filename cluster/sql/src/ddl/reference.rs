//! References of stored texts to types and relations: casts, and literals of the type `regclass`.
//!
//! Invariant: a reference keeps its object, also when that gets another name or schema. The expressions of a table
//! find names in the schema of the table, and a view in its own search path.

use std::sync::Arc;

use pyralog_parser::ast::{Expr, ExprKind, FromItem, FromSource, Literal, TypeName};
use pyralog_parser::visit::{VisitMut, walk_expr_mut, walk_from_item_mut};
use pyralog_parser::{parse_expression, parse_query, quote_identifier};
use pyralog_types::{SqlError, SqlState};

use super::change::Change;
use super::time_literal::fix_expression_times;
use super::view::set_name;
use crate::catalog::{
    Catalog, ConstraintKind, Generation, IndexTerm, Name, ObjectId, ObjectName, Relation,
    SearchPath, Table,
};
use crate::expression::parse_object_name;
use crate::query::history_table_mut;
use crate::session::Environment;
use crate::sql_type::{NamedType, resolve_type_name};

/// Catalogue and search path in which a text finds its objects.
struct Namespace<'a> {
    catalog: &'a Catalog,
    path: SearchPath,
}

impl<'a> Namespace<'a> {
    fn of_schema(catalog: &'a Catalog, schema: ObjectId) -> Self {
        let name = catalog.schema(schema).map(|schema| schema.name.clone());
        Self {
            catalog,
            path: SearchPath::new(name.into_iter().collect()),
        }
    }

    fn find_type(&self, name: &ObjectName) -> Option<ObjectId> {
        Some(self.catalog.find_type(name, &self.path)?.id)
    }

    fn find_relation(&self, name: &ObjectName) -> Option<ObjectId> {
        self.catalog.find_relation_id(name, &self.path)
    }

    fn qualified_name(&self, id: ObjectId) -> Option<ObjectName> {
        let (schema, name) = schema_and_name(self.catalog, id)?;
        Some(ObjectName {
            schema: Some(self.catalog.schema(schema)?.name.clone()),
            name: name.clone(),
        })
    }
}

fn schema_and_name(catalog: &Catalog, id: ObjectId) -> Option<(ObjectId, &Name)> {
    match catalog.relation(id) {
        Some(relation) if relation.id() == id => Some((relation.schema(), relation.name())),
        _ => catalog
            .user_type(id)
            .map(|found| (found.schema, &found.name)),
    }
}

/// Visitor that makes references mean in one namespace what they mean in another.
struct Translator<'a> {
    from: &'a Namespace<'a>,
    to: &'a Namespace<'a>,
    /// Objects of the visited references.
    objects: Vec<ObjectId>,
}

impl<'a> Translator<'a> {
    fn new(from: &'a Namespace<'a>, to: &'a Namespace<'a>) -> Self {
        Self {
            from,
            to,
            objects: Vec::new(),
        }
    }

    fn translate_expression(&mut self, text: &str) -> Result<String, SqlError> {
        let original = parse_expression(text)?;
        let mut expr = original.clone();
        self.visit_expr(&mut expr);
        Ok(if expr == original {
            text.to_owned()
        } else {
            expr.to_string()
        })
    }

    fn translate_relation(&mut self, name: &ObjectName) -> Option<ObjectName> {
        let id = self.from.find_relation(name)?;
        self.objects.push(id);
        self.to.qualified_name(id)
    }

    fn visit_relation_literal(&mut self, literal: &mut Expr) {
        if let ExprKind::Literal(Literal::String(text)) = &mut literal.kind
            && let Some(new) =
                parse_object_name(text).and_then(|name| self.translate_relation(&name))
        {
            let is_implied =
                !self.to.path.has_temporary() && self.to.path.schemas() == new.schema.as_slice();
            let parts = new.schema.iter().filter(|_| !is_implied).chain([&new.name]);
            *text = parts
                .map(|part| quote_identifier(part))
                .collect::<Vec<_>>()
                .join(".");
        }
    }
}

impl VisitMut for Translator<'_> {
    fn visit_expr(&mut self, expr: &mut Expr) {
        match &mut expr.kind {
            ExprKind::Cast(value, target) if *target.name.name == *"regclass" => {
                self.visit_relation_literal(value);
            }
            ExprKind::Function(call)
                if matches!(&*call.name.name, "nextval" | "currval" | "setval") =>
            {
                if let Some(sequence) = call.arguments.first_mut() {
                    self.visit_relation_literal(&mut sequence.value);
                }
            }
            _ => {}
        }
        walk_expr_mut(self, expr);
    }

    fn visit_type_name(&mut self, type_name: &mut TypeName) {
        if let Ok(NamedType::User(name, _)) = resolve_type_name(type_name)
            && let Some(id) = self.from.find_type(&name)
        {
            self.objects.push(id);
            if self.to.find_type(&name) != Some(id) {
                type_name.name = self.to.qualified_name(id).unwrap_or(name);
            }
        }
    }

    fn visit_from_item(&mut self, item: &mut FromItem) {
        // In a view, only `WITH` queries have no schema.
        if let FromSource::Relation { name, .. } = &mut item.source
            && name.schema.is_some()
            && let Some(new) = self.translate_relation(name)
        {
            *name = new;
        }
        if let Some(new) = history_table_mut(&mut item.source)
            .and_then(|text| self.translate_relation(&parse_object_name(text)?))
        {
            set_name(item, &new);
        }
        walk_from_item_mut(self, item);
    }
}

/// Returns all expressions of a table.
pub(super) fn expressions_mut(table: &mut Table) -> Vec<&mut String> {
    let mut texts = Vec::new();
    for column in &mut table.columns {
        texts.extend(&mut column.default);
        if let Some(Generation::Stored(text)) = &mut column.generation {
            texts.push(text);
        }
    }
    for index in &mut table.indexes {
        texts.extend(&mut index.predicate);
        for column in &mut index.columns {
            if let IndexTerm::Expression(text, _) = &mut column.term {
                texts.push(text);
            }
        }
    }
    for constraint in &mut table.constraints {
        if let ConstraintKind::Check(text) = &mut constraint.kind {
            texts.push(text);
        }
    }
    texts
}

impl Change<'_> {
    fn statement_namespace(&self) -> Namespace<'_> {
        Namespace {
            catalog: &self.catalog,
            path: self.environment().search_path.clone(),
        }
    }

    /// Returns an expression of the statement in the form in which a table stores it.
    pub(super) fn to_stored(&self, text: &str, table: &Table) -> Result<String, SqlError> {
        let (from, to) = (
            self.statement_namespace(),
            Namespace::of_schema(&self.catalog, table.schema),
        );
        let mut translator = Translator::new(&from, &to);
        let text = translator.translate_expression(text)?;
        if let Some(id) = translator.objects.iter().find(|id| id.is_temporary())
            && !table.id.is_temporary()
        {
            let message = format!(
                "cannot use the temporary {} in a permanent table",
                self.describe_object(*id)
            );
            return Err(SqlError::new(SqlState::TABLE_DEFINITION, message));
        }
        let environment = Environment {
            search_path: &to.path,
            ..self.environment()
        };
        fix_expression_times(text, table, &environment)
    }

    /// Returns an expression of a table in a form that holds in the statement.
    pub(super) fn to_statement(&self, text: &str, table: &Table) -> Result<String, SqlError> {
        self.environment().session.charge_binding(text)?;
        let from = Namespace::of_schema(&self.catalog, table.schema);
        Translator::new(&from, &self.statement_namespace()).translate_expression(text)
    }

    /// Returns the expressions of a table that refer to a type or relation.
    pub(super) fn referring_expressions(
        &self,
        table: &Table,
        object: ObjectId,
    ) -> Result<Vec<String>, SqlError> {
        let mut found = Vec::new();
        let Some((_, name)) = schema_and_name(&self.catalog, object) else {
            return Ok(found);
        };
        let namespace = Namespace::of_schema(&self.catalog, table.schema);
        for text in expressions_mut(&mut table.clone()) {
            // Quoting leaves these parts of a name as they are, so most texts need no parser.
            if name
                .split(|next: char| !next.is_alphanumeric())
                .all(|part| text.contains(part))
            {
                self.environment().session.charge_binding(text)?;
                let mut translator = Translator::new(&namespace, &namespace);
                translator.translate_expression(text)?;
                if translator.objects.contains(&object) {
                    found.push(text.clone());
                }
            }
        }
        Ok(found)
    }

    /// Updates all references after the statement has renamed or moved objects.
    pub(super) fn follow_renames(&mut self) -> Result<(), SqlError> {
        let (base, catalog) = (self.base_environment(), &self.catalog.clone());
        for old in base.catalog.relations() {
            match (old, catalog.relation(old.id())) {
                (_, Some(Relation::Table(table))) => {
                    let (from, to) = (
                        Namespace::of_schema(base.catalog, old.schema()),
                        Namespace::of_schema(catalog, table.schema),
                    );
                    let mut changed = (**table).clone();
                    for text in expressions_mut(&mut changed) {
                        base.session.charge_binding(text)?;
                        *text = Translator::new(&from, &to).translate_expression(text)?;
                    }
                    if changed != **table {
                        self.put_relation(changed.into())?;
                    }
                }
                (Relation::View(old), Some(Relation::View(view))) => {
                    base.session.charge_binding(&view.query)?;
                    let from = Namespace {
                        catalog: base.catalog,
                        path: old.search_path.clone(),
                    };
                    let to = Namespace {
                        catalog,
                        path: view.search_path.clone(),
                    };
                    let Ok(mut query) = parse_query(&view.query) else {
                        continue;
                    };
                    let mut translator = Translator::new(&from, &to);
                    translator.visit_query(&mut query);
                    if translator
                        .objects
                        .iter()
                        .any(|id| from.qualified_name(*id) != to.qualified_name(*id))
                    {
                        let mut view = Arc::clone(view);
                        Arc::make_mut(&mut view).query = query.to_string();
                        self.put_relation(Relation::View(view))?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
