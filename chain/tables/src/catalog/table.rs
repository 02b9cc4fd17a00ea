//! Checks of tables, which yield their rules in executable form.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pyralog_types::{ColumnOrder, ColumnType, Datum, IndexId, Name, ObjectId, SqlError};

use super::CompiledCatalog;
use super::check::COLUMN_COUNT_MAX;
use crate::error::{check_limit, ensure, invalid, unsupported};
use crate::expression::{Program, Scope, Usage};
use crate::form::{
    Column, Constraint, Deferral, Expression, ForeignKey, Index, Node, Object, Part, Rule, Scalar,
    Source, Type,
};
use crate::meter::{Meter, STEP_COST};
use crate::value;

/// Maximum number of columns of an index or key, as in PostgreSQL.
const KEY_COLUMN_COUNT_MAX: usize = 32;

#[derive(Debug)]
pub(crate) struct TableRules {
    pub(crate) id: ObjectId,
    pub(crate) name: Name,
    /// Columns; `None` for dropped ones.
    pub(crate) columns: Vec<Option<ColumnRule>>,
    /// Columns of the keys of the rows; none if the keys are hidden.
    pub(crate) key: Vec<u16>,
    pub(crate) checks: Vec<CheckRule>,
    pub(crate) indexes: Vec<IndexRule>,
    pub(crate) references: Vec<Arc<Reference>>,
    /// Foreign keys that refer to the table.
    pub(crate) referrers: Vec<Arc<Reference>>,
    /// Enum types in its columns and in the expressions that validators evaluate.
    pub(crate) enums: BTreeSet<ObjectId>,
    has_primary_key: bool,
    /// Indexes that belong to constraints.
    constrained: BTreeMap<ObjectId, Deferral>,
}

#[derive(Debug)]
pub(crate) struct ColumnRule {
    pub(crate) name: Name,
    pub(crate) column_type: ColumnType,
    pub(crate) is_nullable: bool,
    pub(crate) is_private: bool,
    pub(crate) missing: Datum,
    pub(crate) generated: Option<Program>,
}

#[derive(Debug)]
pub(crate) struct CheckRule {
    pub(crate) id: ObjectId,
    pub(crate) name: Name,
    pub(crate) condition: Program,
    pub(crate) is_validated: bool,
}

#[derive(Debug)]
pub(crate) struct IndexRule {
    pub(crate) id: IndexId,
    pub(crate) name: Name,
    pub(crate) terms: Vec<(Program, ColumnOrder)>,
    pub(crate) predicate: Option<Program>,
    pub(crate) is_unique: bool,
    pub(crate) has_distinct_nulls: bool,
    key_columns: Option<Vec<u16>>,
}

/// Foreign key. Each row that refers to a parent has an entry in an index with the id of the constraint.
#[derive(Debug)]
pub(crate) struct Reference {
    pub(crate) id: IndexId,
    pub(crate) name: Name,
    pub(crate) key: ForeignKey,
    /// Base type of each column of the parent, if it differs.
    pub(crate) casts: Vec<Option<Scalar>>,
    /// Rows or unique index of the parent.
    pub(crate) parent_index: IndexId,
    /// Position in the foreign key of each column of that index.
    pub(crate) parent_order: Vec<(usize, ColumnOrder)>,
    pub(crate) is_validated: bool,
}

impl CompiledCatalog {
    pub(super) fn check_tables(
        &self,
        meter: &Meter,
    ) -> Result<BTreeMap<ObjectId, TableRules>, SqlError> {
        const EXISTS: &str = "the table was found";
        let scope = |table| Scope {
            catalog: self,
            table,
            meter,
        };
        let mut tables = BTreeMap::new();
        for (key, object) in &self.objects {
            if let Object::Table(header) = object {
                tables.insert(key.id, TableRules::new(header.name.clone(), scope(key.id))?);
            }
        }
        for (key, object) in &self.objects {
            match object {
                Object::Index(index) => tables.get_mut(&index.table).expect(EXISTS).add_index(
                    key.id,
                    index,
                    scope(index.table),
                )?,
                Object::Constraint(constraint) => tables
                    .get_mut(&constraint.table)
                    .expect(EXISTS)
                    .add_constraint(key.id, constraint, scope(constraint.table))?,
                _ => {}
            }
        }
        // Foreign keys need the keys of all tables.
        for (key, object) in &self.objects {
            if let Object::Constraint(
                constraint @ Constraint {
                    rule: Rule::ForeignKey(foreign),
                    table,
                    ..
                },
            ) = object
            {
                let parent = tables
                    .get_mut(&foreign.parent)
                    .ok_or_else(|| invalid("a foreign key must refer to a table"))?;
                let reference = Arc::new(Reference::new(
                    key.id,
                    constraint,
                    foreign,
                    parent,
                    scope(*table),
                )?);
                parent.referrers.push(Arc::clone(&reference));
                tables
                    .get_mut(table)
                    .expect(EXISTS)
                    .references
                    .push(reference);
            }
        }
        Ok(tables)
    }
}

impl TableRules {
    fn new(name: Name, scope: Scope<'_>) -> Result<Self, SqlError> {
        let mut rules = Self {
            id: scope.table,
            name,
            columns: Vec::new(),
            key: Vec::new(),
            checks: Vec::new(),
            indexes: Vec::new(),
            references: Vec::new(),
            referrers: Vec::new(),
            enums: BTreeSet::new(),
            has_primary_key: false,
            constrained: BTreeMap::new(),
        };
        for ((key, object), position) in scope.catalog.columns(scope.table).zip(0..) {
            ensure(
                key.part == Part::Column(position),
                "the positions of columns must have no gap",
            )?;
            let rule = match object {
                Object::Column(column) => Some(rules.check_column(position, column, scope)?),
                _ => None,
            };
            rules.columns.push(rule);
            check_limit(
                "the number of columns",
                rules.columns.len(),
                COLUMN_COUNT_MAX,
            )?;
        }
        Ok(rules)
    }

    /// Returns the prefix of the rows for 0, and otherwise of the entries of an index or foreign key.
    pub(crate) const fn index_id(&self, index: u32) -> IndexId {
        IndexId {
            table: self.id.get(),
            index,
        }
    }

    fn add_enums(&mut self, expression: &Expression) {
        self.enums
            .extend(expression.0.iter().filter_map(|node| match node {
                Node::Constant(
                    Type {
                        scalar: Scalar::Enum(id),
                        ..
                    },
                    _,
                ) => Some(*id),
                _ => None,
            }));
    }

    fn check_column(
        &mut self,
        position: u16,
        column: &Column,
        scope: Scope<'_>,
    ) -> Result<ColumnRule, SqlError> {
        let (catalog, value_type) = (scope.catalog, column.value_type);
        let column_type = catalog.column_type(value_type)?;
        ensure(
            value_type.scalar != Scalar::Char(None),
            "a column of type char must have a length",
        )?;
        if let Scalar::Enum(id) = value_type.scalar {
            self.enums.insert(id);
        }
        if let Some(readers) = column.readers {
            catalog.check_role(readers)?;
        }
        if column.source.is_some() || column.missing.is_some() {
            catalog.public_column(self.id, position)?;
        }
        let mut generated = None;
        match &column.source {
            None => {}
            Some(Source::Default(default)) => {
                drop(scope.check_as(default, Usage::Default, value_type)?);
            }
            Some(Source::Generated(value)) => {
                self.add_enums(value);
                generated = Some(scope.check_as(value, Usage::Generated, value_type)?);
            }
            Some(Source::Identity { sequence, .. }) => {
                let is_own = matches!(catalog.object(*sequence), Some(Object::Sequence(_, sequence)) if sequence.column == Some((self.id, position)));
                let is_integer = !value_type.is_array
                    && matches!(
                        value_type.scalar,
                        Scalar::Int2 | Scalar::Int4 | Scalar::Int8
                    );
                ensure(
                    is_own && is_integer && !column.is_nullable,
                    "an identity column must be an integer with its own sequence",
                )?;
            }
        }
        let missing = column.missing.as_ref().map_or(Ok(Datum::Null), |cell| {
            value::decode(&column_type, cell, scope.meter)
        })?;
        let fitted = value::fit(&column_type, missing.clone(), scope.meter)?;
        ensure(
            fitted.is_identical(&missing),
            "the value of older rows must fit its column",
        )?;
        Ok(ColumnRule {
            name: column.name.clone(),
            column_type,
            is_nullable: column.is_nullable,
            is_private: column.readers.is_some(),
            missing,
            generated,
        })
    }

    fn add_index(&mut self, id: ObjectId, index: &Index, scope: Scope<'_>) -> Result<(), SqlError> {
        ensure(
            !index.terms.is_empty()
                && index.terms.len() + index.included.len() <= KEY_COLUMN_COUNT_MAX,
            "an index must have 1 to 32 columns",
        )?;
        for position in &index.included {
            scope.catalog.public_column(self.id, *position)?;
        }
        for expression in index
            .terms
            .iter()
            .map(|term| &term.value)
            .chain(&index.predicate)
        {
            self.add_enums(expression);
        }
        let terms = index.terms.iter().map(|term| {
            let order = ColumnOrder {
                is_descending: term.is_descending,
                has_nulls_first: term.has_nulls_first,
            };
            Ok((scope.check(&term.value, Usage::Index)?, order))
        });
        self.indexes.push(IndexRule {
            id: self.index_id(id.get()),
            name: index.name.clone(),
            terms: terms.collect::<Result<_, SqlError>>()?,
            predicate: index
                .predicate
                .as_ref()
                .map(|condition| scope.check_as(condition, Usage::Index, Type::BOOL))
                .transpose()?,
            is_unique: index.is_unique,
            has_distinct_nulls: index.has_distinct_nulls,
            key_columns: index.key_columns(),
        });
        Ok(())
    }

    fn add_constraint(
        &mut self,
        id: ObjectId,
        constraint: &Constraint,
        scope: Scope<'_>,
    ) -> Result<(), SqlError> {
        let Constraint {
            name,
            rule,
            deferral,
            is_validated,
            ..
        } = constraint;
        let can_defer = !matches!(rule, Rule::RowKey(_) | Rule::Check(_));
        ensure(
            can_defer || *deferral == Deferral::NotDeferrable,
            "the constraint must not be deferrable",
        )?;
        let columns = match rule {
            Rule::ForeignKey(_) => return Ok(()),
            Rule::Check(condition) => {
                self.add_enums(condition);
                let condition = scope.check_as(condition, Usage::Check, Type::BOOL)?;
                self.checks.push(CheckRule {
                    id,
                    name: name.clone(),
                    condition,
                    is_validated: *is_validated,
                });
                return Ok(());
            }
            Rule::RowKey(columns) => {
                self.key.clone_from(columns);
                columns.clone()
            }
            Rule::PrimaryKey(index) | Rule::Unique(index) => {
                let is_free = self.constrained.insert(*index, *deferral).is_none();
                let columns = match scope.catalog.object(*index) {
                    Some(Object::Index(index)) if is_free && index.table == self.id => {
                        index.key_columns()
                    }
                    _ => None,
                };
                columns.ok_or_else(|| invalid("a key must have a unique index of its own"))?
            }
        };
        ensure(*is_validated, "a key must be validated")?;
        check_key_columns(&columns)?;
        if !matches!(rule, Rule::Unique(_)) {
            ensure(
                !std::mem::replace(&mut self.has_primary_key, true),
                "a table must not have two primary keys",
            )?;
            for position in columns {
                ensure(
                    !scope.catalog.public_column(self.id, position)?.is_nullable,
                    "a primary key must be NOT NULL",
                )?;
            }
        }
        Ok(())
    }

    /// Finds the rows or the first index whose key has these distinct columns, and is not deferrable.
    fn find_key(
        &self,
        columns: &[u16],
        meter: &Meter,
    ) -> Result<(IndexId, Vec<(usize, ColumnOrder)>), SqlError> {
        meter.charge(STEP_COST * columns.len() * (1 + self.indexes.len()))?;
        let positions = |key: &[u16]| -> Option<Vec<usize>> {
            let is_same =
                key.len() == columns.len() && columns.iter().all(|column| key.contains(column));
            is_same.then(|| {
                key.iter()
                    .filter_map(|column| columns.iter().position(|other| other == column))
                    .collect()
            })
        };
        if let Some(positions) = positions(&self.key) {
            return Ok((
                self.index_id(0),
                positions
                    .into_iter()
                    .map(|position| (position, ColumnOrder::ASCENDING))
                    .collect(),
            ));
        }
        let is_immediate = |index: &&IndexRule| {
            self.constrained
                .get(&ObjectId::new(index.id.index))
                .is_none_or(|deferral| *deferral == Deferral::NotDeferrable)
        };
        let found = self.indexes.iter().filter(is_immediate).find_map(|index| {
            let orders = index.terms.iter().map(|(_, order)| *order);
            Some((
                index.id,
                positions(index.key_columns.as_ref()?)?
                    .into_iter()
                    .zip(orders)
                    .collect(),
            ))
        });
        found.ok_or_else(|| invalid("a foreign key must refer to a key"))
    }
}

fn check_key_columns(columns: &[u16]) -> Result<(), SqlError> {
    let is_valid = (1..=KEY_COLUMN_COUNT_MAX).contains(&columns.len())
        && BTreeSet::from_iter(columns).len() == columns.len();
    ensure(is_valid, "a key must have 1 to 32 distinct columns")
}

impl Reference {
    fn new(
        id: ObjectId,
        constraint: &Constraint,
        key: &ForeignKey,
        parent: &TableRules,
        scope: Scope<'_>,
    ) -> Result<Self, SqlError> {
        use Scalar::{Char, Int2, Int4, Int8, Numeric, Text};
        check_key_columns(&key.parent_columns)?;
        ensure(
            key.columns.len() == key.parent_columns.len(),
            "a foreign key must have as many columns as its parent",
        )?;
        let (catalog, mut casts) = (scope.catalog, Vec::new());
        for (own, other) in key.columns.iter().zip(&key.parent_columns) {
            let from = catalog.public_column(scope.table, *own)?.value_type.base();
            let to = catalog.public_column(parent.id, *other)?.value_type.base();
            let is_convertible = matches!(
                (from.scalar, to.scalar),
                (Int2 | Int4 | Int8, Int2 | Int4 | Int8 | Numeric(_))
                    | (Text | Char(_), Text | Char(_))
            );
            if from != to && (from.is_array || to.is_array || !is_convertible) {
                return Err(unsupported(format!(
                    "a foreign key from {} to {}",
                    catalog.column_type(from)?,
                    catalog.column_type(to)?
                )));
            }
            casts.push((from != to).then_some(to.scalar));
        }
        let (parent_index, parent_order) = parent.find_key(&key.parent_columns, scope.meter)?;
        Ok(Self {
            id: IndexId {
                table: scope.table.get(),
                index: id.get(),
            },
            name: constraint.name.clone(),
            key: key.clone(),
            casts,
            parent_index,
            parent_order,
            is_validated: constraint.is_validated,
        })
    }
}
