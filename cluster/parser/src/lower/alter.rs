//! `ALTER`: changes of relations, types and schemas.

use pg_raw_parse::Node as Raw;
use pg_raw_parse::nodes::{self, AlterTableType as Action, ObjectType};
use pyralog_types::{Name, SqlError};

use super::ddl::object_kind;
use super::option::{is_cascade, letter, option_name, refuse};
use super::role::role;
use super::statement::unsupported_object;
use super::table::deferral;
use super::{Lowerer, cast, name, optional_name, unexpected};
use crate::ast::{
    AlterSequence, AlterTable, AlterType, ColumnChange, ColumnTuning, Definition, GrantTarget,
    LabelPosition, ObjectKind, RoleChange, RoleSpec, RoleStatement, TableChange, Tuning,
};

fn relation_kind(kind: ObjectType::Type) -> Result<ObjectKind, SqlError> {
    match object_kind("ALTER", kind)? {
        ObjectKind::Type | ObjectKind::Schema | ObjectKind::Extension => {
            Err(unsupported_object("ALTER", kind))
        }
        relation => Ok(relation),
    }
}

fn unsupported_action(action: Action::Type) -> SqlError {
    SqlError::unsupported(match action {
        Action::AT_AddInherit | Action::AT_DropInherit => "table inheritance",
        Action::AT_AttachPartition
        | Action::AT_DetachPartition
        | Action::AT_DetachPartitionFinalize => "table partitioning",
        Action::AT_AddOf | Action::AT_DropOf => "a typed table",
        Action::AT_EnableTrig | Action::AT_EnableAlwaysTrig | Action::AT_EnableReplicaTrig => {
            "ENABLE TRIGGER"
        }
        Action::AT_DisableTrig | Action::AT_DisableTrigAll => "DISABLE TRIGGER",
        Action::AT_EnableRule
        | Action::AT_EnableAlwaysRule
        | Action::AT_EnableReplicaRule
        | Action::AT_DisableRule => "a rule",
        Action::AT_EnableRowSecurity | Action::AT_ForceRowSecurity => "row-level security",
        Action::AT_GenericOptions | Action::AT_AlterColumnGenericOptions => "OPTIONS",
        Action::AT_SetExpression => "SET EXPRESSION",
        Action::AT_SetLogged => "SET LOGGED",
        Action::AT_SetUnLogged => "SET UNLOGGED",
        _ => "this form of ALTER TABLE",
    })
}

impl Lowerer<'_> {
    /// Lowers `ALTER`; `None` for other statements.
    pub(super) fn alter(&self, raw: Raw<'_>) -> Result<Option<Definition>, SqlError> {
        Ok(Some(match raw {
            Raw::AlterTableStmt(alter) => {
                let (kind, name) = (
                    relation_kind(alter.objtype)?,
                    self.relation(alter.relation())?,
                );
                let changes = alter.cmds().iter().map(|command| {
                    self.table_change(cast::<nodes::AlterTableCmd>(command)?, &name.name)
                });
                Definition::AlterTable(AlterTable {
                    changes: changes.collect::<Result<_, _>>()?,
                    kind,
                    name,
                    is_optional: alter.missing_ok,
                })
            }
            Raw::AlterSeqStmt(alter) => Definition::AlterSequence(AlterSequence {
                name: self.relation(alter.sequence())?,
                is_optional: alter.missing_ok,
                options: self.sequence_options(alter.options(), false)?,
            }),
            Raw::AlterEnumStmt(alter) => Definition::AlterType(self.alter_enum(alter)?),
            Raw::AlterExtensionStmt(alter) => {
                refuse(&[(!alter.options().is_empty(), "ALTER EXTENSION … UPDATE TO")])?;
                Definition::UpdateExtension(name(alter.extname())?)
            }
            Raw::RenameStmt(rename) => self.rename(rename)?,
            Raw::AlterObjectSchemaStmt(alter) if alter.object_type == ObjectType::OBJECT_TYPE => {
                let change = AlterType::SetSchema(
                    self.any_object(alter.object())?,
                    name(alter.newschema())?,
                );
                Definition::AlterType(change)
            }
            Raw::AlterObjectSchemaStmt(alter) => Definition::AlterTable(AlterTable {
                kind: relation_kind(alter.object_type)?,
                name: self.relation(alter.relation())?,
                is_optional: alter.missing_ok,
                changes: vec![TableChange::SetSchema(name(alter.newschema())?)],
            }),
            Raw::AlterOwnerStmt(alter) => {
                let target = match alter.object_type {
                    ObjectType::OBJECT_DATABASE => {
                        GrantTarget::Database(vec![name(alter.object().as_str())?])
                    }
                    kind => GrantTarget::Objects(
                        object_kind("ALTER", kind)?,
                        vec![self.any_object(alter.object())?],
                    ),
                };
                Definition::Role(RoleStatement::ChangeOwner(target, role(alter.newowner())?))
            }
            _ => return Ok(None),
        }))
    }

    fn alter_enum(&self, alter: &nodes::AlterEnumStmt) -> Result<AlterType, SqlError> {
        let name = self.object_name(alter.type_name())?;
        let label = alter.new_val().ok_or_else(unexpected)?.to_owned();
        if let Some(old) = alter.old_val() {
            return Ok(AlterType::RenameLabel(name, old.to_owned(), label));
        }
        let position = match alter.new_val_neighbor() {
            None => LabelPosition::Last,
            Some(other) if alter.new_val_is_after => LabelPosition::After(other.to_owned()),
            Some(other) => LabelPosition::Before(other.to_owned()),
        };
        Ok(AlterType::AddLabel {
            name,
            label,
            is_optional: alter.skip_if_new_val_exists,
            position,
        })
    }

    fn rename(&self, rename: &nodes::RenameStmt) -> Result<Definition, SqlError> {
        let (old, new) = (|| name(rename.subname()), name(rename.newname())?);
        let (kind, change) = match rename.rename_type {
            ObjectType::OBJECT_SCHEMA => return Ok(Definition::RenameSchema(old()?, new)),
            ObjectType::OBJECT_TYPE => {
                let name = self.any_object(rename.object())?;
                return Ok(Definition::AlterType(AlterType::Rename(name, new)));
            }
            ObjectType::OBJECT_ROLE => {
                let statement =
                    RoleStatement::Alter(RoleSpec::Name(old()?), RoleChange::Rename(new));
                return Ok(Definition::Role(statement));
            }
            ObjectType::OBJECT_COLUMN => {
                (rename.relation_type, TableChange::RenameColumn(old()?, new))
            }
            ObjectType::OBJECT_TABCONSTRAINT => (
                ObjectType::OBJECT_TABLE,
                TableChange::RenameConstraint(old()?, new),
            ),
            kind => (kind, TableChange::Rename(new)),
        };
        Ok(Definition::AlterTable(AlterTable {
            kind: relation_kind(kind)?,
            name: self.relation(rename.relation())?,
            is_optional: rename.missing_ok,
            changes: vec![change],
        }))
    }

    fn table_change(
        &self,
        command: &nodes::AlterTableCmd,
        table: &Name,
    ) -> Result<TableChange, SqlError> {
        let (is_optional, is_cascade) = (command.missing_ok, is_cascade(command.behavior));
        let named = || name(command.name());
        Ok(match (command.subtype, command.def()) {
            (Action::AT_AddColumn, Raw::ColumnDef(column)) => TableChange::AddColumn {
                column: Box::new(self.column_definition(column, table)?),
                is_optional,
            },
            (Action::AT_DropColumn, _) => TableChange::DropColumn {
                name: named()?,
                is_optional,
                is_cascade,
            },
            (Action::AT_AddConstraint, Raw::Constraint(raw)) => {
                TableChange::AddConstraint(Box::new(self.constraint(raw, None)?))
            }
            (Action::AT_DropConstraint, _) => TableChange::DropConstraint {
                name: named()?,
                is_optional,
                is_cascade,
            },
            (Action::AT_ValidateConstraint, _) => TableChange::ValidateConstraint(named()?),
            (Action::AT_AlterConstraint, Raw::ATAlterConstraint(alter))
                if !alter.alter_enforceability && !alter.alter_inheritability =>
            {
                TableChange::AlterConstraint(
                    name(alter.conname())?,
                    deferral(alter.deferrable, alter.initdeferred),
                )
            }
            (Action::AT_ChangeOwner, _) => TableChange::Owner(role(command.newowner())?),
            (Action::AT_SetRelOptions, Raw::NodeList(list)) => {
                TableChange::Tuning(Tuning::Parameters(self.storage_parameters(list)?))
            }
            (Action::AT_ResetRelOptions, Raw::NodeList(list)) => {
                TableChange::Tuning(Tuning::ResetParameters(self.storage_parameters(list)?))
            }
            (Action::AT_SetTableSpace, _) => TableChange::Tuning(Tuning::Tablespace(named()?)),
            (Action::AT_SetAccessMethod, _) if command.name().is_some() => {
                TableChange::Tuning(Tuning::AccessMethod(named()?))
            }
            (Action::AT_ClusterOn | Action::AT_DropCluster, _) => {
                TableChange::Tuning(Tuning::ClusterOn(optional_name(command.name())?))
            }
            (Action::AT_ReplicaIdentity, Raw::ReplicaIdentityStmt(identity)) => {
                match letter(identity.identity_type) {
                    'd' => TableChange::Redundant,
                    'f' => TableChange::Tuning(Tuning::FullReplicaIdentity),
                    _ => {
                        return Err(SqlError::unsupported(
                            "REPLICA IDENTITY other than DEFAULT or FULL",
                        ));
                    }
                }
            }
            (
                Action::AT_DropOids
                | Action::AT_EnableTrigAll
                | Action::AT_EnableTrigUser
                | Action::AT_DisableTrigUser
                | Action::AT_DisableRowSecurity
                | Action::AT_NoForceRowSecurity,
                _,
            ) => TableChange::Redundant,
            _ => {
                let change = Box::new(self.column_change(command)?);
                refuse(&[(
                    command.name().is_none(),
                    "ALTER COLUMN with a column number",
                )])?;
                TableChange::AlterColumn(named()?, change)
            }
        })
    }

    fn column_change(&self, command: &nodes::AlterTableCmd) -> Result<ColumnChange, SqlError> {
        let is_optional = command.missing_ok;
        Ok(match (command.subtype, command.def()) {
            (Action::AT_AlterColumnType, Raw::ColumnDef(column)) => ColumnChange::Type {
                data_type: self.type_name(column.type_name())?,
                collation: self.column_collation(column)?,
                using: self.optional_expr(column.raw_default())?,
            },
            (Action::AT_ColumnDefault, value) => ColumnChange::Default(self.optional_expr(value)?),
            (Action::AT_SetNotNull, _) => ColumnChange::NotNull(true),
            (Action::AT_DropNotNull, _) => ColumnChange::NotNull(false),
            (Action::AT_AddIdentity, Raw::Constraint(identity)) => ColumnChange::AddIdentity {
                is_always: letter(identity.generated_when) == 'a',
                options: self.sequence_options(identity.options(), true)?,
            },
            (Action::AT_SetIdentity, Raw::NodeList(list)) => {
                let (generated, others): (Vec<_>, Vec<_>) = self
                    .distinct_options(list)?
                    .into_iter()
                    .partition(|option| option_name(option) == "generated");
                let when = generated
                    .first()
                    .map(|option| self.option_integer(option.arg()));
                ColumnChange::SetIdentity {
                    is_always: when.transpose()?.map(|when| when == i64::from(b'a')),
                    options: self.sequence_options(others, false)?,
                }
            }
            (Action::AT_DropIdentity, _) => ColumnChange::DropIdentity { is_optional },
            (Action::AT_DropExpression, _) => ColumnChange::DropExpression { is_optional },
            (Action::AT_SetStatistics, Raw::Integer(target)) => {
                ColumnChange::Tuning(ColumnTuning::Statistics(target.ival.into()))
            }
            (Action::AT_SetStorage, value) => {
                ColumnChange::Tuning(ColumnTuning::Storage(name(value.as_str())?))
            }
            (Action::AT_SetCompression, value) => {
                ColumnChange::Tuning(ColumnTuning::Compression(name(value.as_str())?))
            }
            (Action::AT_SetOptions, Raw::NodeList(list)) => {
                ColumnChange::Tuning(ColumnTuning::Parameters(self.storage_parameters(list)?))
            }
            (Action::AT_ResetOptions, Raw::NodeList(list)) => ColumnChange::Tuning(
                ColumnTuning::ResetParameters(self.storage_parameters(list)?),
            ),
            (other, _) => return Err(unsupported_action(other)),
        })
    }
}
