//! `CREATE TABLE` and `CREATE INDEX`: columns, constraints and indexes.

use pg_raw_parse::Node as Raw;
use pg_raw_parse::list::NodeList;
use pg_raw_parse::nodes::{
    self, ConstrType, OnCommitAction, SortByDir, SortByNulls, TableLikeOption,
};
use pyralog_types::{Name, ObjectName, SqlError, SqlState};

use super::ddl::is_unlogged;
use super::option::{letter, refuse};
use super::{Lowerer, cast, name, names, optional_name, unexpected};
use crate::ast::{
    ColumnSyntax, ColumnTuning, ConstraintRule, ConstraintSyntax, CreateIndex, CreateTable,
    CreateTableAs, Deferral, Definition, ExprKind, GenerationSyntax, IndexColumnSyntax, LikeClause,
    LikePart, Node, OnCommit, ReferenceSyntax, ReferentialAction, TableItem, Tuning,
};

const LIKE_PARTS: [(TableLikeOption::Type, LikePart); 6] = [
    (
        TableLikeOption::CREATE_TABLE_LIKE_COMMENTS,
        LikePart::Comments,
    ),
    (
        TableLikeOption::CREATE_TABLE_LIKE_CONSTRAINTS,
        LikePart::Constraints,
    ),
    (
        TableLikeOption::CREATE_TABLE_LIKE_DEFAULTS,
        LikePart::Defaults,
    ),
    (
        TableLikeOption::CREATE_TABLE_LIKE_GENERATED,
        LikePart::Generated,
    ),
    (
        TableLikeOption::CREATE_TABLE_LIKE_IDENTITY,
        LikePart::Identity,
    ),
    (
        TableLikeOption::CREATE_TABLE_LIKE_INDEXES,
        LikePart::Indexes,
    ),
];

fn on_commit(action: OnCommitAction::Type) -> Option<OnCommit> {
    match action {
        OnCommitAction::ONCOMMIT_PRESERVE_ROWS => Some(OnCommit::PreserveRows),
        OnCommitAction::ONCOMMIT_DELETE_ROWS => Some(OnCommit::DeleteRows),
        OnCommitAction::ONCOMMIT_DROP => Some(OnCommit::Drop),
        _ => None,
    }
}

pub(super) fn deferral(is_deferrable: bool, is_deferred: bool) -> Deferral {
    match (is_deferrable, is_deferred) {
        (_, true) => Deferral::InitiallyDeferred,
        (true, false) => Deferral::InitiallyImmediate,
        (false, false) => Deferral::NotDeferrable,
    }
}

fn referential_action(code: std::ffi::c_char) -> ReferentialAction {
    match letter(code) {
        'r' => ReferentialAction::Restrict,
        'c' => ReferentialAction::Cascade,
        'n' => ReferentialAction::SetNull,
        'd' => ReferentialAction::SetDefault,
        _ => ReferentialAction::NoAction,
    }
}

/// Returns the words of a clause of a column that belongs to the constraint before it.
fn attribute_words(clause: &nodes::Constraint) -> Option<&'static str> {
    match clause.contype {
        ConstrType::CONSTR_ATTR_DEFERRABLE => Some("DEFERRABLE"),
        ConstrType::CONSTR_ATTR_NOT_DEFERRABLE => Some("NOT DEFERRABLE"),
        ConstrType::CONSTR_ATTR_DEFERRED => Some("INITIALLY DEFERRED"),
        ConstrType::CONSTR_ATTR_IMMEDIATE => Some("INITIALLY IMMEDIATE"),
        _ => None,
    }
}

/// Describes how a clause contradicts the earlier ones of a column.
fn find_conflict(column: &ColumnSyntax, clause: ConstrType::Type) -> Option<&'static str> {
    use ConstrType::{CONSTR_DEFAULT, CONSTR_GENERATED, CONSTR_IDENTITY};
    match (clause, &column.generation) {
        (CONSTR_DEFAULT, _) if column.default.is_some() => {
            Some("multiple default values specified")
        }
        (CONSTR_IDENTITY, Some(GenerationSyntax::Identity { .. })) => {
            Some("multiple identity specifications")
        }
        (CONSTR_GENERATED, Some(GenerationSyntax::Stored(_))) => {
            Some("multiple generation clauses specified")
        }
        (CONSTR_IDENTITY | CONSTR_GENERATED, Some(_)) => {
            Some("both identity and generation expression specified")
        }
        _ => None,
    }
}

impl Lowerer<'_> {
    pub(super) fn create_table(&self, create: &nodes::CreateStmt) -> Result<CreateTable, SqlError> {
        refuse(&[
            (
                create.partspec().is_some() || create.partbound().is_some(),
                "table partitioning",
            ),
            (!create.inh_relations().is_empty(), "table inheritance"),
            (create.of_typename().is_some(), "CREATE TABLE OF"),
        ])?;
        let name = self.new_relation(create.relation())?;
        let items = create
            .table_elts()
            .iter()
            .map(|item| self.table_item(item, &name.name));
        let mut tuning = self.tuning(create.options(), create.tablespacename())?;
        tuning.extend(optional_name(create.access_method())?.map(Tuning::AccessMethod));
        tuning.extend(is_unlogged(create.relation()).then_some(Tuning::Unlogged));
        Ok(CreateTable {
            items: items.collect::<Result<_, _>>()?,
            name,
            is_optional: create.if_not_exists,
            on_commit: on_commit(create.oncommit),
            tuning,
        })
    }

    /// Lowers `CREATE TABLE AS` or `SELECT INTO`.
    pub(super) fn create_table_as(
        &self,
        into: &nodes::IntoClause,
        query: Node,
        is_optional: bool,
    ) -> Result<Definition, SqlError> {
        let Node::Query(query) = query else {
            return Err(SqlError::unsupported(
                "CREATE TABLE AS with a data-modifying statement",
            ));
        };
        let mut tuning = self.tuning(into.options(), into.table_space_name())?;
        tuning.extend(optional_name(into.access_method())?.map(Tuning::AccessMethod));
        tuning.extend(is_unlogged(into.rel()).then_some(Tuning::Unlogged));
        Ok(Definition::CreateTableAs(CreateTableAs {
            name: self.new_relation(into.rel())?,
            is_optional,
            columns: names(into.col_names())?,
            query,
            has_data: !into.skip_data,
            on_commit: on_commit(into.on_commit),
            tuning,
        }))
    }

    fn table_item(&self, item: Raw<'_>, table: &Name) -> Result<TableItem, SqlError> {
        Ok(match item {
            Raw::ColumnDef(column) => {
                TableItem::Column(Box::new(self.column_definition(column, table)?))
            }
            Raw::Constraint(raw) => TableItem::Constraint(Box::new(self.constraint(raw, None)?)),
            Raw::TableLikeClause(like) => {
                let parts = LIKE_PARTS.iter().filter(|(bit, _)| like.options & bit != 0);
                TableItem::Like(LikeClause {
                    table: self.relation(like.relation())?,
                    parts: parts.map(|(_, part)| *part).collect(),
                })
            }
            _ => return Err(unexpected()),
        })
    }

    pub(super) fn column_collation(
        &self,
        column: &nodes::ColumnDef,
    ) -> Result<Option<ObjectName>, SqlError> {
        column
            .coll_clause()
            .map(|clause| self.object_name(clause.collname()))
            .transpose()
    }

    pub(super) fn column_definition(
        &self,
        raw: &nodes::ColumnDef,
        table: &Name,
    ) -> Result<ColumnSyntax, SqlError> {
        refuse(&[
            (!raw.fdwoptions().is_empty(), "OPTIONS of a column"),
            (
                raw.storage_name().is_some(),
                "STORAGE in a column definition",
            ),
        ])?;
        let mut column = ColumnSyntax {
            name: name(raw.colname())?,
            data_type: self.type_name(raw.type_name())?,
            collation: self.column_collation(raw)?,
            tuning: optional_name(raw.compression())?.map(ColumnTuning::Compression),
            default: None,
            is_not_null: false,
            is_null: false,
            generation: None,
            readers: None,
            constraints: Vec::new(),
        };
        let clauses = raw.constraints().iter().map(cast::<nodes::Constraint>);
        let clauses = clauses.collect::<Result<Vec<_>, _>>()?;
        for group in clauses.chunk_by(|_, next| attribute_words(next).is_some()) {
            let (clause, deferral) = (group[0], self.column_deferral(group)?);
            if let Some(readers) = self.readers(clause)? {
                if column.readers.replace(readers).is_some() {
                    return Err(self.syntax_error_at(clause.location));
                }
                continue;
            }
            if let Some(conflict) = find_conflict(&column, clause.contype) {
                let message = format!(
                    "{conflict} for column \"{}\" of table \"{table}\"",
                    column.name
                );
                return Err(self.error(SqlState::SYNTAX_ERROR, message, clause.location));
            }
            match clause.contype {
                ConstrType::CONSTR_NULL => column.is_null = true,
                ConstrType::CONSTR_NOTNULL if !clause.is_no_inherit => column.is_not_null = true,
                ConstrType::CONSTR_DEFAULT => column.default = Some(self.expr(clause.raw_expr())?),
                ConstrType::CONSTR_IDENTITY => {
                    column.is_not_null = true;
                    column.generation = Some(GenerationSyntax::Identity {
                        is_always: letter(clause.generated_when) == 'a',
                        options: Box::new(self.sequence_options(clause.options(), true)?),
                    });
                }
                ConstrType::CONSTR_GENERATED => {
                    refuse(&[(
                        letter(clause.generated_kind) != 's',
                        "a generated column without STORED",
                    )])?;
                    column.generation =
                        Some(GenerationSyntax::Stored(self.expr(clause.raw_expr())?));
                }
                _ => column.constraints.push(ConstraintSyntax {
                    deferral,
                    ..self.constraint(clause, Some(&column.name))?
                }),
            }
        }
        Ok(column)
    }

    /// Returns the deferral of a clause of a column, which its attributes follow.
    fn column_deferral(&self, group: &[&nodes::Constraint]) -> Result<Deferral, SqlError> {
        let is_key = matches!(
            group[0].contype,
            ConstrType::CONSTR_PRIMARY | ConstrType::CONSTR_UNIQUE | ConstrType::CONSTR_FOREIGN
        );
        let (mut is_deferrable, mut is_deferred) = (None, None);
        for clause in group {
            let Some(words) = attribute_words(clause) else {
                continue;
            };
            let earlier = match clause.contype {
                ConstrType::CONSTR_ATTR_DEFERRABLE => is_deferrable.replace(true),
                ConstrType::CONSTR_ATTR_NOT_DEFERRABLE => is_deferrable.replace(false),
                other => is_deferred.replace(other == ConstrType::CONSTR_ATTR_DEFERRED),
            };
            let message = if !is_key {
                format!("misplaced {words} clause")
            } else if earlier.is_some() {
                format!("conflicting or redundant {words} clause")
            } else if is_deferrable == Some(false) && is_deferred == Some(true) {
                "constraint declared INITIALLY DEFERRED must be DEFERRABLE".to_owned()
            } else {
                continue;
            };
            return Err(self.error(SqlState::SYNTAX_ERROR, message, clause.location));
        }
        Ok(deferral(
            is_deferrable == Some(true),
            is_deferred == Some(true),
        ))
    }

    /// Lowers a constraint of a table or of a column.
    pub(super) fn constraint(
        &self,
        raw: &nodes::Constraint,
        column: Option<&Name>,
    ) -> Result<ConstraintSyntax, SqlError> {
        let can_be_unenforced = matches!(
            raw.contype,
            ConstrType::CONSTR_CHECK | ConstrType::CONSTR_FOREIGN
        );
        refuse(&[
            (
                raw.contype == ConstrType::CONSTR_EXCLUSION,
                "an exclusion constraint",
            ),
            (
                raw.without_overlaps || raw.fk_with_period || raw.pk_with_period,
                "a temporal key",
            ),
            (can_be_unenforced && !raw.is_enforced, "NOT ENFORCED"),
            (
                !raw.fk_del_set_cols().is_empty(),
                "a column list after ON DELETE",
            ),
        ])?;
        let columns = |list: &NodeList| match column {
            Some(column) => Ok(vec![column.clone()]),
            None => names(list),
        };
        let rule = match raw.contype {
            kind if raw.indexname().is_some() => ConstraintRule::UsingIndex {
                index: name(raw.indexname())?,
                is_primary: kind == ConstrType::CONSTR_PRIMARY,
            },
            ConstrType::CONSTR_PRIMARY => ConstraintRule::PrimaryKey(columns(raw.keys())?),
            ConstrType::CONSTR_UNIQUE => ConstraintRule::Unique {
                columns: columns(raw.keys())?,
                has_distinct_nulls: !raw.nulls_not_distinct,
            },
            // No table has children, so `NO INHERIT` always holds.
            ConstrType::CONSTR_CHECK => ConstraintRule::Check(Box::new(self.expr(raw.raw_expr())?)),
            ConstrType::CONSTR_FOREIGN => {
                let reference = ReferenceSyntax {
                    table: self.relation(raw.pktable())?,
                    columns: names(raw.pk_attrs())?,
                    on_delete: referential_action(raw.fk_del_action),
                    on_update: referential_action(raw.fk_upd_action),
                    is_full_match: letter(raw.fk_matchtype) == 'f',
                };
                ConstraintRule::ForeignKey(columns(raw.fk_attrs())?, reference)
            }
            // The others are newer than PostgreSQL 15.
            _ => return Err(self.syntax_error_at(raw.location)),
        };
        Ok(ConstraintSyntax {
            name: optional_name(raw.conname())?,
            rule,
            deferral: deferral(raw.deferrable, raw.initdeferred),
            included: names(raw.including())?,
            tuning: self.tuning(raw.options(), raw.indexspace())?,
            is_validated: !raw.skip_validation,
        })
    }

    pub(super) fn create_index(&self, create: &nodes::IndexStmt) -> Result<CreateIndex, SqlError> {
        let columns = create
            .index_params()
            .iter()
            .map(|column| self.index_column(column));
        let included = create.index_including_params().iter().map(|raw| {
            let raw = cast::<nodes::IndexElem>(raw)?;
            refuse(&[(raw.name().is_none(), "an expression in INCLUDE")])?;
            let IndexColumnSyntax {
                collation: None,
                operator_class: None,
                is_descending: None,
                has_nulls_first: None,
                ..
            } = self.index_column(raw)?
            else {
                let message = "an included column has no collation, operator class or order";
                return Err(SqlError::new(SqlState::OBJECT_DEFINITION, message));
            };
            name(raw.name())
        });
        Ok(CreateIndex {
            name: optional_name(create.idxname())?,
            is_optional: create.if_not_exists,
            table: self.relation(create.relation())?,
            is_unique: create.unique,
            has_distinct_nulls: !create.nulls_not_distinct,
            columns: columns.collect::<Result<_, _>>()?,
            included: included.collect::<Result<_, _>>()?,
            predicate: self.optional_expr(create.where_clause())?,
            is_concurrent: create.concurrent,
            method: name(create.access_method())?,
            tuning: self.tuning(create.options(), create.table_space())?,
        })
    }

    fn index_column(&self, raw: &nodes::IndexElem) -> Result<IndexColumnSyntax, SqlError> {
        refuse(&[(
            !raw.opclassopts().is_empty(),
            "an operator class with options",
        )])?;
        let optional = |parts: &NodeList| (!parts.is_empty()).then(|| self.object_name(parts));
        Ok(IndexColumnSyntax {
            value: match optional_name(raw.name())? {
                Some(column) => ExprKind::Column(vec![column]).into(),
                None => self.expr(raw.expr())?,
            },
            collation: optional(raw.collation()).transpose()?,
            operator_class: optional(raw.opclass()).transpose()?,
            is_descending: (raw.ordering != SortByDir::SORTBY_DEFAULT)
                .then_some(raw.ordering == SortByDir::SORTBY_DESC),
            has_nulls_first: (raw.nulls_ordering != SortByNulls::SORTBY_NULLS_DEFAULT)
                .then_some(raw.nulls_ordering == SortByNulls::SORTBY_NULLS_FIRST),
        })
    }
}
