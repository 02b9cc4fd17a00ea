//! `CREATE`, `DROP` and `COMMENT`.

use pg_raw_parse::Node as Raw;
use pg_raw_parse::nodes::{self, ObjectType, ViewCheckOption};
use pyralog_types::{Name, ObjectName, SqlError, SqlState};

use super::option::{is_cascade, letter, option_name, refuse};
use super::role::optional_role;
use super::statement::unsupported_object;
use super::{Lowerer, name, names, optional_name, unexpected};
use crate::ast::{
    Choice, CommentTarget, CreateView, Definition, Drop, ObjectKind, SequenceOptions,
};

/// Returns the kind of the object of a command such as `DROP`.
pub(super) fn object_kind(command: &str, kind: ObjectType::Type) -> Result<ObjectKind, SqlError> {
    Ok(match kind {
        ObjectType::OBJECT_TABLE => ObjectKind::Table,
        ObjectType::OBJECT_INDEX => ObjectKind::Index,
        ObjectType::OBJECT_VIEW => ObjectKind::View,
        ObjectType::OBJECT_SEQUENCE => ObjectKind::Sequence,
        ObjectType::OBJECT_TYPE => ObjectKind::Type,
        ObjectType::OBJECT_SCHEMA => ObjectKind::Schema,
        ObjectType::OBJECT_EXTENSION => ObjectKind::Extension,
        other => return Err(unsupported_object(command, other)),
    })
}

pub(super) fn is_unlogged(relation: Option<&nodes::RangeVar>) -> bool {
    relation.is_some_and(|relation| letter(relation.relpersistence) == 'u')
}

impl Lowerer<'_> {
    /// Lowers a statement that changes the catalogue; `None` for others, and those about roles.
    pub(super) fn definition(&self, raw: Raw<'_>) -> Result<Option<Definition>, SqlError> {
        Ok(Some(match raw {
            Raw::CreateSchemaStmt(create) => {
                refuse(&[(
                    !create.schema_elts().is_empty(),
                    "CREATE SCHEMA with schema elements",
                )])?;
                Definition::CreateSchema {
                    name: optional_name(create.schemaname())?,
                    is_optional: create.if_not_exists,
                    owner: optional_role(create.authrole())?,
                }
            }
            Raw::CreateStmt(create) => Definition::CreateTable(self.create_table(create)?),
            Raw::CreateTableAsStmt(create) => {
                object_kind("CREATE", create.objtype)?;
                refuse(&[(
                    matches!(create.query(), Raw::ExecuteStmt(_)),
                    "CREATE TABLE AS EXECUTE",
                )])?;
                let into = nodes::CreateTableAsStmt::into(create).ok_or_else(unexpected)?;
                self.create_table_as(
                    into,
                    self.data_statement(create.query())?,
                    create.if_not_exists,
                )?
            }
            Raw::IndexStmt(create) => Definition::CreateIndex(self.create_index(create)?),
            Raw::ViewStmt(create) => Definition::CreateView(self.create_view(create)?),
            Raw::CreateSeqStmt(create) => Definition::CreateSequence {
                name: self.new_relation(create.sequence())?,
                is_optional: create.if_not_exists,
                options: self.sequence_options(create.options(), false)?,
            },
            Raw::CreateEnumStmt(create) => {
                let labels = create
                    .vals()
                    .iter()
                    .map(|label| self.option_text(label.into()));
                Definition::CreateEnum {
                    name: self.object_name(create.type_name())?,
                    labels: labels.collect::<Result<_, _>>()?,
                }
            }
            // No extension can be installed, so its options never apply.
            Raw::CreateExtensionStmt(create) => Definition::CreateExtension {
                name: name(create.extname())?,
                is_optional: create.if_not_exists,
            },
            Raw::DropStmt(drop) => Definition::Drop(self.drop_objects(drop)?),
            Raw::CommentStmt(comment) => Definition::Comment(
                self.comment_target(comment)?,
                comment.comment().map(str::to_owned),
            ),
            other => return self.alter(other),
        }))
    }

    /// Lowers the name of a new relation. A temporary one belongs to the schema `pg_temp`.
    pub(super) fn new_relation(
        &self,
        raw: Option<&nodes::RangeVar>,
    ) -> Result<ObjectName, SqlError> {
        let mut name = self.relation(raw)?;
        let raw = raw.ok_or_else(unexpected)?;
        let message = match letter(raw.relpersistence) {
            't' if *name.schema.get_or_insert_with(Name::temporary) != Name::temporary() => {
                "cannot create temporary relation in non-temporary schema"
            }
            'u' if name.schema == Some(Name::temporary()) => {
                "only temporary relations may be created in temporary schemas"
            }
            _ => return Ok(name),
        };
        Err(self.error(SqlState::TABLE_DEFINITION, message, raw.location))
    }

    /// Lowers the name of an object, whose node depends on its kind.
    pub(super) fn any_object(&self, raw: Raw<'_>) -> Result<ObjectName, SqlError> {
        match raw {
            Raw::RangeVar(relation) => self.relation(Some(relation)),
            Raw::NodeList(parts) => self.object_name(parts),
            Raw::TypeName(raw) => {
                let found = self.type_name(Some(raw))?;
                refuse(&[(
                    found.is_array || !found.modifiers.is_empty(),
                    "an array type or type modifier in this statement",
                )])?;
                Ok(found.name)
            }
            other => Ok(ObjectName {
                schema: None,
                name: name(other.as_str())?,
            }),
        }
    }

    /// Lowers the name of a table followed by that of a column or constraint.
    fn table_part(&self, raw: Raw<'_>) -> Result<(ObjectName, Name), SqlError> {
        let mut parts = raw.as_node_list().ok_or_else(unexpected)?.iter();
        let part = name(parts.next_back().and_then(Raw::as_str))?;
        if parts.len() == 0 {
            return Err(SqlError::new(
                SqlState::SYNTAX_ERROR,
                "column name must be qualified",
            ));
        }
        Ok((self.object_name(parts)?, part))
    }

    fn create_view(&self, create: &nodes::ViewStmt) -> Result<CreateView, SqlError> {
        refuse(&[(
            create.with_check_option != ViewCheckOption::NO_CHECK_OPTION,
            "WITH CHECK OPTION",
        )])?;
        if is_unlogged(create.view()) {
            let message = "views cannot be unlogged because they do not have storage";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        Ok(CreateView {
            name: self.new_relation(create.view())?,
            replaces: create.replace,
            options: self.storage_parameters(create.options())?,
            columns: names(create.aliases())?,
            query: self.query(create.query())?,
        })
    }

    /// Lowers the options of a sequence, or those of a new identity column.
    pub(super) fn sequence_options<'a>(
        &self,
        list: impl IntoIterator<Item: Into<Raw<'a>>>,
        is_identity: bool,
    ) -> Result<SequenceOptions, SqlError> {
        let mut options = SequenceOptions::default();
        for option in self.distinct_options(list)? {
            let value = option.arg();
            let choice = || match value {
                Raw::None => Ok(Choice::Default),
                value => self.option_integer(value).map(Choice::Value),
            };
            match (option_name(option), value) {
                ("as", Raw::TypeName(raw)) if !is_identity => {
                    options.data_type = Some(self.type_name(Some(raw))?);
                }
                ("increment", _) => options.increment = Some(self.option_integer(value)?),
                ("minvalue", _) => options.min = Some(choice()?),
                ("maxvalue", _) => options.max = Some(choice()?),
                ("start", _) => options.start = Some(self.option_integer(value)?),
                ("restart", _) => options.restart = Some(choice()?),
                ("cache", _) => options.cache = Some(self.option_integer(value)?),
                ("cycle", _) => options.is_cyclic = Some(self.is_on(option)?),
                ("owned_by", Raw::NodeList(parts)) if !is_identity => {
                    let is_none = parts.iter().map(Raw::as_str).eq([Some("none")]);
                    options.owner = Some(if is_none {
                        Choice::Default
                    } else {
                        Choice::Value(self.table_part(value)?)
                    });
                }
                ("sequence_name", _) if is_identity => options.name = Some(self.any_object(value)?),
                ("logged" | "unlogged", _) if is_identity => {}
                (other, _) => {
                    let message = format!(
                        "invalid sequence option {}",
                        other.replace('_', " ").to_uppercase()
                    );
                    return Err(self.error(SqlState::SYNTAX_ERROR, message, option.location));
                }
            }
        }
        Ok(options)
    }

    fn drop_objects(&self, drop: &nodes::DropStmt) -> Result<Drop, SqlError> {
        let (kind, is_cascade) = (
            object_kind("DROP", drop.remove_type)?,
            is_cascade(drop.behavior),
        );
        refuse(&[
            (
                drop.concurrent && drop.objects().len() > 1,
                "DROP INDEX CONCURRENTLY with several indexes",
            ),
            (
                drop.concurrent && is_cascade,
                "DROP INDEX CONCURRENTLY with CASCADE",
            ),
        ])?;
        let names = drop.objects().iter().map(|object| self.any_object(object));
        Ok(Drop {
            kind,
            names: names.collect::<Result<_, _>>()?,
            is_optional: drop.missing_ok,
            is_cascade,
            is_concurrent: drop.concurrent,
        })
    }

    fn comment_target(&self, comment: &nodes::CommentStmt) -> Result<CommentTarget, SqlError> {
        Ok(match comment.objtype {
            ObjectType::OBJECT_COLUMN => {
                let (table, column) = self.table_part(comment.object())?;
                CommentTarget::Column(table, column)
            }
            ObjectType::OBJECT_TABCONSTRAINT => {
                let (table, constraint) = self.table_part(comment.object())?;
                CommentTarget::Constraint(constraint, table)
            }
            kind => CommentTarget::Object(
                object_kind("COMMENT ON", kind)?,
                self.any_object(comment.object())?,
            ),
        })
    }
}
