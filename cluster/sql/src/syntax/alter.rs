//! `ALTER`: changes of tables, sequences, types and schemas.

use pyralog_types::SqlError;
use sqlparser::ast::{DataType, Expr};
use sqlparser::tokenizer::Token;

use super::Node;
use super::ddl::{Definition, ObjectKind, SequenceOptions};
use super::parser::Parser;
use super::role::{GrantTarget, RoleSpec, RoleStatement};
use super::table::{ColumnSyntax, ConstraintSyntax, GenerationSyntax};
use crate::catalog::{Name, ObjectName};

/// Changes of a table, view, index or sequence.
#[derive(Clone, Debug)]
pub(crate) struct AlterTable {
    pub(crate) kind: ObjectKind,
    pub(crate) name: ObjectName,
    /// `IF EXISTS`
    pub(crate) is_optional: bool,
    pub(crate) changes: Vec<TableChange>,
}

#[derive(Clone, Debug)]
pub(crate) enum TableChange {
    AddColumn {
        column: Box<ColumnSyntax>,
        is_optional: bool,
    },
    DropColumn {
        name: Name,
        is_optional: bool,
        is_cascade: bool,
    },
    AlterColumn(Name, Box<ColumnChange>),
    AddConstraint(Box<ConstraintSyntax>),
    DropConstraint {
        name: Name,
        is_optional: bool,
        is_cascade: bool,
    },
    ValidateConstraint(Name),
    /// `ALTER CONSTRAINT`: whether it is deferrable, and deferred at first.
    AlterConstraint(Name, Option<bool>, Option<bool>),
    RenameColumn(Name, Name),
    RenameConstraint(Name, Name),
    Rename(Name),
    SetSchema(Name),
    Owner(RoleSpec),
    /// Change that has no meaning here, such as `CLUSTER ON`.
    Ignored,
}

#[derive(Clone, Debug)]
pub(crate) enum ColumnChange {
    Type(DataType, Option<Expr>),
    Default(Option<Expr>),
    NotNull(bool),
    AddIdentity {
        is_always: bool,
        options: SequenceOptions,
    },
    SetIdentity {
        is_always: Option<bool>,
        options: SequenceOptions,
    },
    DropIdentity {
        is_optional: bool,
    },
    DropExpression {
        is_optional: bool,
    },
    Ignored,
}

#[derive(Clone, Debug)]
pub(crate) struct AlterSequence {
    pub(crate) name: ObjectName,
    pub(crate) is_optional: bool,
    pub(crate) options: SequenceOptions,
}

#[derive(Clone, Debug)]
pub(crate) enum AlterType {
    AddLabel {
        name: ObjectName,
        label: String,
        is_optional: bool,
        position: LabelPosition,
    },
    RenameLabel(ObjectName, String, String),
    Rename(ObjectName, Name),
    SetSchema(ObjectName, Name),
}

#[derive(Clone, Debug)]
pub(crate) enum LabelPosition {
    Last,
    Before(String),
    After(String),
}

impl Parser<'_> {
    /// Parses what follows `ALTER`.
    pub(super) fn alter(&mut self) -> Result<Node, SqlError> {
        if self.accept_role_word().is_some() {
            return Ok(Node::Definition(Box::new(self.alter_role()?)));
        }
        let is_owner = self.is_nth_word(2, "owner") && self.is_nth_word(3, "to");
        if is_owner && self.accept("database") {
            let database = GrantTarget::Database(vec![self.name()?]);
            return Ok(Node::Definition(Box::new(self.change_owner(database)?)));
        }
        let kind = self.object_kind();
        let kind = kind.ok_or_else(|| self.unsupported_object())?;
        let definition = match kind {
            ObjectKind::Type => Some(self.alter_type()?),
            ObjectKind::Schema => {
                let name = self.name()?;
                if self.accept("rename to") {
                    Some(Definition::RenameSchema(name, self.name()?))
                } else {
                    let name = ObjectName { schema: None, name };
                    let schema = GrantTarget::Objects(ObjectKind::Schema, vec![name]);
                    Some(self.change_owner(schema)?)
                }
            }
            ObjectKind::Extension => {
                self.skip_rest();
                None
            }
            _ => Some(self.alter_relation(kind)?),
        };
        Ok(match definition {
            Some(definition) => Node::Definition(Box::new(definition)),
            None => Node::Ignored("ALTER EXTENSION"),
        })
    }

    /// Parses `OWNER TO`.
    fn change_owner(&mut self, target: GrantTarget) -> Result<Definition, SqlError> {
        self.expect("owner to")?;
        let statement = RoleStatement::ChangeOwner(target, self.role_spec()?);
        Ok(Definition::Role(statement))
    }

    fn alter_relation(&mut self, kind: ObjectKind) -> Result<Definition, SqlError> {
        if self.peek("all in tablespace") {
            return Err(SqlError::unsupported("ALTER … ALL IN TABLESPACE"));
        }
        let is_optional = self.accept("if exists");
        self.accept("only");
        let name = self.object_name()?;
        self.accept_token(&Token::Mul);
        let is_common = ["rename", "owner", "set schema"]
            .iter()
            .any(|words| self.peek(words));
        if kind == ObjectKind::Sequence && !is_common {
            return Ok(Definition::AlterSequence(AlterSequence {
                name,
                is_optional,
                options: self.sequence_options()?,
            }));
        }
        let changes = self.list(Self::table_change)?;
        Ok(Definition::AlterTable(AlterTable {
            kind,
            name,
            is_optional,
            changes,
        }))
    }

    pub(super) fn cascade(&mut self) -> bool {
        let found = self.accept_one(&[("cascade", true), ("restrict", false)]);
        found.unwrap_or(false)
    }

    fn table_change(&mut self) -> Result<TableChange, SqlError> {
        if self.accept("rename constraint") {
            let name = self.name()?;
            self.expect("to")?;
            return Ok(TableChange::RenameConstraint(name, self.name()?));
        }
        if self.accept("rename to") {
            return self.name().map(TableChange::Rename);
        }
        if self.accept("rename") {
            self.accept("column");
            let name = self.name()?;
            self.expect("to")?;
            return Ok(TableChange::RenameColumn(name, self.name()?));
        }
        if self.accept("set schema") {
            return self.name().map(TableChange::SetSchema);
        }
        if self.accept("add") {
            let is_constraint = [
                "constraint",
                "primary key",
                "unique",
                "check",
                "foreign key",
            ]
            .iter()
            .any(|words| self.peek(words));
            if is_constraint || self.peek("exclude") {
                let constraint = Box::new(self.table_constraint()?);
                return Ok(TableChange::AddConstraint(constraint));
            }
            self.accept("column");
            let is_optional = self.accept("if not exists");
            let column = Box::new(self.column()?);
            return Ok(TableChange::AddColumn {
                column,
                is_optional,
            });
        }
        if self.accept("drop constraint") {
            return Ok(TableChange::DropConstraint {
                is_optional: self.accept("if exists"),
                name: self.name()?,
                is_cascade: self.cascade(),
            });
        }
        if self.accept("drop") {
            self.accept("column");
            return Ok(TableChange::DropColumn {
                is_optional: self.accept("if exists"),
                name: self.name()?,
                is_cascade: self.cascade(),
            });
        }
        if self.accept("validate constraint") {
            return self.name().map(TableChange::ValidateConstraint);
        }
        if self.accept("alter constraint") {
            let name = self.name()?;
            let is_deferrable = self.accept_one(&[("deferrable", true), ("not deferrable", false)]);
            let is_deferred =
                self.accept_one(&[("initially deferred", true), ("initially immediate", false)]);
            return Ok(TableChange::AlterConstraint(
                name,
                is_deferrable,
                is_deferred,
            ));
        }
        if self.accept("alter") {
            self.accept("column");
            let name = self.name()?;
            let change = Box::new(self.column_change()?);
            return Ok(TableChange::AlterColumn(name, change));
        }
        if self.accept("owner to") {
            return self.role_spec().map(TableChange::Owner);
        }
        self.ignored_change()
    }

    /// Skips changes of storage and similar things.
    fn ignored_change(&mut self) -> Result<TableChange, SqlError> {
        let ignored = [
            "cluster on",
            "set without cluster",
            "set without oids",
            "set tablespace",
            "set logged",
            "set unlogged",
            "set access method",
            "replica identity",
            "enable trigger",
            "disable trigger",
            "set",
            "reset",
        ];
        if !ignored.iter().any(|words| self.accept(words)) {
            return Err(self.unsupported_object());
        }
        while !self.is_at_end() && *self.peek_token() != Token::Comma {
            if *self.peek_token() == Token::LParen {
                self.skip_parentheses()?;
            } else {
                self.next_token();
            }
        }
        Ok(TableChange::Ignored)
    }

    fn column_change(&mut self) -> Result<ColumnChange, SqlError> {
        if self.accept("type") || self.accept("set data type") {
            let data_type = self.data_type()?;
            if self.accept("collate") {
                self.collation()?;
            }
            let using = if self.accept("using") {
                Some(self.expr()?)
            } else {
                None
            };
            return Ok(ColumnChange::Type(data_type, using));
        }
        if self.accept("set default") {
            return Ok(ColumnChange::Default(Some(self.expr()?)));
        }
        if self.accept("drop default") {
            return Ok(ColumnChange::Default(None));
        }
        if let Some(value) = self.accept_one(&[("set not null", true), ("drop not null", false)]) {
            return Ok(ColumnChange::NotNull(value));
        }
        if self.accept("add generated") {
            return match self.generation()? {
                GenerationSyntax::Identity { is_always, options } => {
                    Ok(ColumnChange::AddIdentity { is_always, options })
                }
                GenerationSyntax::Stored(_) => Err(self.error()),
            };
        }
        if self.accept("drop identity") {
            let is_optional = self.accept("if exists");
            return Ok(ColumnChange::DropIdentity { is_optional });
        }
        if self.accept("drop expression") {
            let is_optional = self.accept("if exists");
            return Ok(ColumnChange::DropExpression { is_optional });
        }
        let ignored = ["set statistics", "set storage", "set compression", "reset"];
        let has_options = self.peek("set") && *self.nth_token(1) == Token::LParen;
        if has_options || ignored.iter().any(|words| self.peek(words)) {
            while !self.is_at_end() && *self.peek_token() != Token::Comma {
                self.next_token();
            }
            return Ok(ColumnChange::Ignored);
        }
        self.set_identity()
    }

    /// Parses `SET GENERATED ALWAYS SET START WITH 2 RESTART`.
    fn set_identity(&mut self) -> Result<ColumnChange, SqlError> {
        let (mut is_always, mut options) = (None, SequenceOptions::default());
        let mut is_empty = true;
        loop {
            if let Some(value) = self.accept_one(&[
                ("set generated always", true),
                ("set generated by default", false),
            ]) {
                is_always = Some(value);
            } else if self.accept("set") || self.peek("restart") {
                let next = self.sequence_options()?;
                options = options.merge(next);
            } else if is_empty {
                return Err(self.error());
            } else {
                return Ok(ColumnChange::SetIdentity { is_always, options });
            }
            is_empty = false;
        }
    }

    fn alter_type(&mut self) -> Result<Definition, SqlError> {
        let name = self.object_name()?;
        let change = if self.accept("add value") {
            let is_optional = self.accept("if not exists");
            let label = self.string()?;
            let position = if self.accept("before") {
                LabelPosition::Before(self.string()?)
            } else if self.accept("after") {
                LabelPosition::After(self.string()?)
            } else {
                LabelPosition::Last
            };
            AlterType::AddLabel {
                name,
                label,
                is_optional,
                position,
            }
        } else if self.accept("rename value") {
            let from = self.string()?;
            self.expect("to")?;
            AlterType::RenameLabel(name, from, self.string()?)
        } else if self.accept("rename to") {
            AlterType::Rename(name, self.name()?)
        } else if self.accept("set schema") {
            AlterType::SetSchema(name, self.name()?)
        } else {
            let target = GrantTarget::Objects(ObjectKind::Type, vec![name]);
            return self.change_owner(target);
        };
        Ok(Definition::AlterType(change))
    }
}

impl SequenceOptions {
    /// Adds later options, which replace earlier ones.
    fn merge(self, later: Self) -> Self {
        Self {
            data_type: later.data_type.or(self.data_type),
            increment: later.increment.or(self.increment),
            min: later.min.or(self.min),
            max: later.max.or(self.max),
            start: later.start.or(self.start),
            restart: later.restart.or(self.restart),
            cache: later.cache.or(self.cache),
            is_cyclic: later.is_cyclic.or(self.is_cyclic),
            owner: later.owner.or(self.owner),
            name: later.name.or(self.name),
        }
    }
}
