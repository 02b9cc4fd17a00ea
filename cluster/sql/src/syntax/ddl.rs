//! `CREATE`, `DROP`, `COMMENT` and statements about storage.

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::{DataType, Query};
use sqlparser::tokenizer::Token;

use super::Node;
use super::alter::{AlterSequence, AlterTable, AlterType};
use super::parser::Parser;
use super::role::{RoleSpec, RoleStatement};
use super::table::{CreateIndex, CreateTable};
use crate::catalog::{Name, ObjectName};
use crate::write::OnCommit;

/// Statement that changes the catalogue.
#[derive(Clone, Debug)]
pub(crate) enum Definition {
    CreateSchema {
        name: Name,
        is_optional: bool,
        /// `AUTHORIZATION`
        owner: Option<RoleSpec>,
    },
    CreateTable(CreateTable),
    CreateTableAs(CreateTableAs),
    CreateIndex(CreateIndex),
    CreateView(CreateView),
    CreateSequence {
        name: ObjectName,
        is_optional: bool,
        options: SequenceOptions,
    },
    CreateEnum {
        name: ObjectName,
        labels: Vec<String>,
    },
    CreateExtension {
        name: Name,
        is_optional: bool,
    },
    AlterTable(AlterTable),
    AlterSequence(AlterSequence),
    AlterType(AlterType),
    RenameSchema(Name, Name),
    Drop(Drop),
    Comment(CommentTarget, Option<String>),
    Role(RoleStatement),
}

#[derive(Clone, Debug)]
pub(crate) struct CreateTableAs {
    pub(crate) name: ObjectName,
    pub(crate) is_optional: bool,
    pub(crate) columns: Vec<Name>,
    pub(crate) query: Box<Query>,
    pub(crate) has_data: bool,
    pub(crate) on_commit: Option<OnCommit>,
}

#[derive(Clone, Debug)]
pub(crate) struct CreateView {
    pub(crate) name: ObjectName,
    pub(crate) replaces: bool,
    pub(crate) columns: Vec<Name>,
    pub(crate) query: Box<Query>,
}

/// Value of an option that also has a form without value: `NO MINVALUE`, `RESTART`, `OWNED BY NONE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Choice<T> {
    Default,
    Value(T),
}

/// Options of a sequence; `None` for those that the statement does not mention.
#[derive(Clone, Debug, Default)]
pub(crate) struct SequenceOptions {
    pub(crate) data_type: Option<DataType>,
    pub(crate) increment: Option<i64>,
    pub(crate) min: Option<Choice<i64>>,
    pub(crate) max: Option<Choice<i64>>,
    pub(crate) start: Option<i64>,
    pub(crate) restart: Option<Choice<i64>>,
    pub(crate) cache: Option<i64>,
    pub(crate) is_cyclic: Option<bool>,
    pub(crate) owner: Option<Choice<(ObjectName, Name)>>,
    /// `SEQUENCE NAME`, which `pg_dump` writes for identity columns.
    pub(crate) name: Option<ObjectName>,
}

/// Kind of an object in `DROP`, `ALTER` and `COMMENT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ObjectKind {
    Table,
    Index,
    View,
    Sequence,
    Type,
    Schema,
    Extension,
}

#[derive(Clone, Debug)]
pub(crate) struct Drop {
    pub(crate) kind: ObjectKind,
    pub(crate) names: Vec<ObjectName>,
    /// `IF EXISTS`
    pub(crate) is_optional: bool,
    pub(crate) is_cascade: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum CommentTarget {
    Object(ObjectKind, ObjectName),
    Column(ObjectName, Name),
    Constraint(Name, ObjectName),
    /// Object that has no comments here, such as a database.
    Ignored,
}

const KINDS: &[(&str, ObjectKind)] = &[
    ("table", ObjectKind::Table),
    ("index", ObjectKind::Index),
    ("view", ObjectKind::View),
    ("sequence", ObjectKind::Sequence),
    ("type", ObjectKind::Type),
    ("schema", ObjectKind::Schema),
    ("extension", ObjectKind::Extension),
];

impl ObjectKind {
    /// Returns the word for the kind.
    pub(crate) fn name(self) -> &'static str {
        let found = KINDS.iter().find(|(_, kind)| *kind == self);
        found.expect("the list is complete").0
    }
}

/// Statements that do nothing here, with their tags.
const IGNORED: &[(&str, &str)] = &[
    ("vacuum", "VACUUM"),
    ("analyze", "ANALYZE"),
    ("analyse", "ANALYZE"),
    ("reindex", "REINDEX"),
    ("cluster", "CLUSTER"),
    ("checkpoint", "CHECKPOINT"),
];

/// Features of PostgreSQL that do not exist here.
const UNSUPPORTED: &[&str] = &[
    "lock table",
    "lock",
    "call",
    "import foreign schema",
    "refresh materialized view",
    "security label",
    "load",
];

/// Words after `CREATE`, `ALTER` and `DROP` for objects and properties of PostgreSQL that do not exist
/// here.
const UNSUPPORTED_OBJECTS: &[&str] = &[
    "access",
    "aggregate",
    "attach",
    "cast",
    "collation",
    "constraint",
    "conversion",
    "database",
    "default",
    "detach",
    "disable",
    "domain",
    "enable",
    "event",
    "force",
    "foreign",
    "function",
    "global",
    "inherit",
    "language",
    "materialized",
    "no",
    "of",
    "operator",
    "options",
    "owned",
    "partition",
    "policy",
    "procedural",
    "procedure",
    "publication",
    "recursive",
    "routine",
    "rule",
    "server",
    "statistics",
    "subscription",
    "tablespace",
    "text",
    "transform",
    "trigger",
    "trusted",
    "user",
];

impl Parser<'_> {
    /// Parses a statement that changes the catalogue; `None` if this is another one.
    pub(super) fn definition(&mut self) -> Result<Option<Node>, SqlError> {
        if let Some(tag) = self.accept_one(IGNORED) {
            self.skip_rest();
            return Ok(Some(Node::Ignored(tag)));
        }
        if let Some(words) = UNSUPPORTED.iter().find(|words| self.peek(words)) {
            return Err(SqlError::unsupported(words.to_uppercase()));
        }
        let definition = if let Some(statement) = self.privilege_statement()? {
            statement
        } else if self.accept("create") {
            self.create()?
        } else if self.accept("alter") {
            return self.alter().map(Some);
        } else if self.accept("drop") {
            self.drop_objects()?
        } else if self.accept("comment on") {
            self.comment()?
        } else {
            return Ok(None);
        };
        Ok(Some(Node::Definition(Box::new(definition))))
    }

    /// Returns the error for an object of PostgreSQL that does not exist here, or for a wrong word.
    pub(super) fn unsupported_object(&self) -> SqlError {
        let found = UNSUPPORTED_OBJECTS.iter().find(|word| self.peek(word));
        match found {
            Some(word) => SqlError::unsupported(word.to_uppercase()),
            None => self.error(),
        }
    }

    fn create(&mut self) -> Result<Definition, SqlError> {
        let replaces = self.accept("or replace");
        self.accept("unlogged");
        let is_temporary = ["temporary", "temp", "local temporary", "local temp"]
            .iter()
            .any(|words| self.accept(words));
        if self.accept("view") {
            let name = self.relation_name(is_temporary)?;
            let view = self.create_view(name, replaces)?;
            return Ok(Definition::CreateView(view));
        }
        if replaces {
            return Err(self.unsupported_object());
        }
        if self.accept("table") {
            return self.create_table_or_copy(is_temporary);
        }
        if self.accept("sequence") {
            return Ok(Definition::CreateSequence {
                is_optional: self.accept("if not exists"),
                name: self.relation_name(is_temporary)?,
                options: self.sequence_options()?,
            });
        }
        if is_temporary {
            return Err(self.error());
        }
        if let Some(is_user) = self.accept_role_word() {
            return self.create_role(is_user);
        }
        if let Some(is_unique) = self.accept_one(&[("index", false), ("unique index", true)]) {
            return self.create_index(is_unique).map(Definition::CreateIndex);
        }
        if self.accept("schema") {
            let is_optional = self.accept("if not exists");
            let name = if self.peek("authorization") {
                None
            } else {
                Some(self.name()?)
            };
            let owner = if self.accept("authorization") {
                Some(self.role_spec()?)
            } else {
                None
            };
            let name = match (name, &owner) {
                (Some(name), _) => name,
                (None, Some(RoleSpec::Name(name))) => name.clone(),
                _ => return Err(SqlError::unsupported("a schema named like the user")),
            };
            return Ok(Definition::CreateSchema {
                name,
                is_optional,
                owner,
            });
        }
        if self.accept("type") {
            let name = self.object_name()?;
            if !self.accept("as enum") {
                return Err(SqlError::unsupported("a type that is not an enum"));
            }
            let labels = self.parenthesized(|parser| {
                if *parser.peek_token() == Token::RParen {
                    return Ok(Vec::new());
                }
                parser.list(Self::string)
            })?;
            return Ok(Definition::CreateEnum { name, labels });
        }
        if self.accept("extension") {
            let is_optional = self.accept("if not exists");
            let name = self.name()?;
            self.skip_rest();
            return Ok(Definition::CreateExtension { name, is_optional });
        }
        Err(self.unsupported_object())
    }

    /// Parses the name of a new relation. A temporary one belongs to the schema `pg_temp`.
    fn relation_name(&mut self, is_temporary: bool) -> Result<ObjectName, SqlError> {
        let mut name = self.object_name()?;
        if is_temporary {
            let schema = name.schema.get_or_insert_with(Name::temporary);
            if *schema != Name::temporary() {
                let message = "cannot create temporary relation in non-temporary schema";
                return Err(SqlError::new(SqlState::TABLE_DEFINITION, message));
            }
        }
        Ok(name)
    }

    fn create_view(&mut self, name: ObjectName, replaces: bool) -> Result<CreateView, SqlError> {
        let columns = self.optional_names()?;
        self.storage_options()?;
        self.expect("as")?;
        let query = self.query()?;
        if self.peek("with") {
            return Err(SqlError::unsupported("WITH CHECK OPTION"));
        }
        Ok(CreateView {
            name,
            replaces,
            columns,
            query,
        })
    }

    fn create_table_or_copy(&mut self, is_temporary: bool) -> Result<Definition, SqlError> {
        let is_optional = self.accept("if not exists");
        let name = self.relation_name(is_temporary)?;
        if self.peek("of") || self.peek("partition of") {
            return Err(self.unsupported_object());
        }
        // Names without types are those of the columns of a query.
        let has_types = !matches!(self.nth_token(2), Token::Comma | Token::RParen)
            || *self.nth_token(1) == Token::RParen;
        if *self.peek_token() == Token::LParen && has_types {
            let table = self.create_table(name, is_optional)?;
            return Ok(Definition::CreateTable(table));
        }
        let columns = self.optional_names()?;
        self.storage_options()?;
        let on_commit = self.on_commit()?;
        self.expect("as")?;
        let query = self.query()?;
        let has_data = self.accept_one(&[("with data", true), ("with no data", false)]);
        Ok(Definition::CreateTableAs(CreateTableAs {
            name,
            is_optional,
            columns,
            query,
            has_data: has_data.unwrap_or(true),
            on_commit,
        }))
    }

    pub(super) fn sequence_options(&mut self) -> Result<SequenceOptions, SqlError> {
        let mut options = SequenceOptions::default();
        loop {
            if self.accept("as") {
                options.data_type = Some(self.data_type()?);
            } else if self.accept("increment") {
                self.accept("by");
                options.increment = Some(self.integer()?);
            } else if self.accept("no minvalue") {
                options.min = Some(Choice::Default);
            } else if self.accept("minvalue") {
                options.min = Some(Choice::Value(self.integer()?));
            } else if self.accept("no maxvalue") {
                options.max = Some(Choice::Default);
            } else if self.accept("maxvalue") {
                options.max = Some(Choice::Value(self.integer()?));
            } else if self.accept("start") {
                self.accept("with");
                options.start = Some(self.integer()?);
            } else if self.accept("restart") {
                let has_number = self.accept("with")
                    || matches!(self.peek_token(), Token::Number(..) | Token::Minus);
                options.restart = Some(if has_number {
                    Choice::Value(self.integer()?)
                } else {
                    Choice::Default
                });
            } else if self.accept("cache") {
                options.cache = Some(self.integer()?);
            } else if let Some(value) = self.accept_one(&[("cycle", true), ("no cycle", false)]) {
                options.is_cyclic = Some(value);
            } else if self.accept("owned by none") {
                options.owner = Some(Choice::Default);
            } else if self.accept("owned by") {
                options.owner = Some(Choice::Value(self.column_name()?));
            } else if self.accept("sequence name") {
                options.name = Some(self.object_name()?);
            } else if !self.accept("logged") && !self.accept("unlogged") {
                return Ok(options);
            }
        }
    }

    fn drop_objects(&mut self) -> Result<Definition, SqlError> {
        if self.accept_role_word().is_some() {
            return self.drop_roles();
        }
        let kind = self.accept_one(KINDS);
        let kind = kind.ok_or_else(|| self.unsupported_object())?;
        self.accept("concurrently");
        let is_optional = self.accept("if exists");
        let names = self.list(Self::object_name)?;
        let is_cascade = self.accept_one(&[("cascade", true), ("restrict", false)]);
        Ok(Definition::Drop(Drop {
            kind,
            names,
            is_optional,
            is_cascade: is_cascade.unwrap_or(false),
        }))
    }

    fn comment(&mut self) -> Result<Definition, SqlError> {
        let target = if self.accept("column") {
            let (table, column) = self.column_name()?;
            CommentTarget::Column(table, column)
        } else if self.accept("constraint") {
            let name = self.name()?;
            self.expect("on")?;
            CommentTarget::Constraint(name, self.object_name()?)
        } else if let Some(kind) = self.accept_one(KINDS) {
            CommentTarget::Object(kind, self.object_name()?)
        } else {
            while !self.peek("is") && !self.is_at_end() {
                self.next_token();
            }
            CommentTarget::Ignored
        };
        self.expect("is")?;
        let comment = if self.accept("null") {
            None
        } else {
            Some(self.string()?)
        };
        Ok(Definition::Comment(target, comment))
    }

    /// Takes the kind of an object that `ALTER` names.
    pub(super) fn object_kind(&mut self) -> Option<ObjectKind> {
        self.accept_one(KINDS)
    }
}
