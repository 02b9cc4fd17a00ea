//! `CREATE TABLE` and `CREATE INDEX`: columns, constraints and indexes.

use pyralog_types::SqlError;
use sqlparser::ast::{DataType, Expr};
use sqlparser::tokenizer::Token;

use super::ddl::SequenceOptions;
use super::parser::Parser;
use crate::catalog::{Name, ObjectName, ReferentialAction};
use crate::write::OnCommit;

#[derive(Clone, Debug)]
pub(crate) struct CreateTable {
    pub(crate) name: ObjectName,
    /// `IF NOT EXISTS`
    pub(crate) is_optional: bool,
    pub(crate) items: Vec<TableItem>,
    pub(crate) on_commit: Option<OnCommit>,
}

#[derive(Clone, Debug)]
pub(crate) enum TableItem {
    Column(Box<ColumnSyntax>),
    Constraint(Box<ConstraintSyntax>),
    Like(LikeClause),
}

#[derive(Clone, Debug)]
pub(crate) struct ColumnSyntax {
    pub(crate) name: Name,
    pub(crate) data_type: DataType,
    pub(crate) default: Option<Expr>,
    pub(crate) is_not_null: bool,
    /// Set for `NULL`, which contradicts a primary key.
    pub(crate) is_null: bool,
    pub(crate) generation: Option<GenerationSyntax>,
    /// Role of `PRIVATE TO`.
    pub(crate) readers: Option<super::RoleSpec>,
    /// Constraints, which name the column.
    pub(crate) constraints: Vec<ConstraintSyntax>,
}

#[derive(Clone, Debug)]
pub(crate) enum GenerationSyntax {
    Stored(Expr),
    Identity {
        is_always: bool,
        options: SequenceOptions,
    },
}

#[derive(Clone, Debug)]
pub(crate) struct ConstraintSyntax {
    pub(crate) name: Option<Name>,
    pub(crate) rule: ConstraintRule,
    pub(crate) is_deferrable: Option<bool>,
    pub(crate) is_deferred: Option<bool>,
    /// Unset for `NOT VALID`.
    pub(crate) is_validated: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum ConstraintRule {
    PrimaryKey(Vec<Name>),
    Unique {
        columns: Vec<Name>,
        has_distinct_nulls: bool,
    },
    UsingIndex {
        index: Name,
        is_primary: bool,
    },
    Check(Box<Expr>),
    ForeignKey(Vec<Name>, ReferenceSyntax),
}

#[derive(Clone, Debug)]
pub(crate) struct ReferenceSyntax {
    pub(crate) table: ObjectName,
    /// Columns; those of the primary key if empty.
    pub(crate) columns: Vec<Name>,
    pub(crate) on_delete: ReferentialAction,
    pub(crate) on_update: ReferentialAction,
    pub(crate) is_full_match: bool,
}

/// `LIKE table`
#[derive(Clone, Debug)]
pub(crate) struct LikeClause {
    pub(crate) table: ObjectName,
    /// Properties to copy besides names, types and NOT NULL: some of [`LIKE_PARTS`].
    included: Vec<&'static str>,
}

const LIKE_PARTS: [&str; 6] = [
    "defaults",
    "generated",
    "identity",
    "constraints",
    "indexes",
    "comments",
];

impl LikeClause {
    /// Reports whether something is copied.
    pub(crate) fn includes(&self, part: &str) -> bool {
        self.included.contains(&part)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct CreateIndex {
    pub(crate) name: Option<Name>,
    pub(crate) is_optional: bool,
    pub(crate) table: ObjectName,
    pub(crate) is_unique: bool,
    pub(crate) has_distinct_nulls: bool,
    pub(crate) columns: Vec<IndexColumnSyntax>,
    pub(crate) predicate: Option<Expr>,
}

#[derive(Clone, Debug)]
pub(crate) struct IndexColumnSyntax {
    pub(crate) value: Expr,
    pub(crate) is_descending: bool,
    pub(crate) has_nulls_first: Option<bool>,
}

impl Parser<'_> {
    /// Parses what follows `CREATE TABLE name`.
    pub(super) fn create_table(
        &mut self,
        name: ObjectName,
        is_optional: bool,
    ) -> Result<CreateTable, SqlError> {
        let items = self.parenthesized(|parser| {
            if *parser.peek_token() == Token::RParen {
                return Ok(Vec::new());
            }
            parser.list(Self::table_item)
        })?;
        for (words, feature) in [
            ("inherits", "table inheritance"),
            ("partition by", "table partitioning"),
        ] {
            if self.peek(words) {
                return Err(SqlError::unsupported(feature));
            }
        }
        self.storage_options()?;
        Ok(CreateTable {
            name,
            is_optional,
            items,
            on_commit: self.on_commit()?,
        })
    }

    /// Parses `ON COMMIT` of a temporary table.
    pub(super) fn on_commit(&mut self) -> Result<Option<OnCommit>, SqlError> {
        let actions = [
            ("on commit preserve rows", None),
            ("on commit delete rows", Some(OnCommit::DeleteRows)),
            ("on commit drop", Some(OnCommit::Drop)),
        ];
        let action = self.accept_one(&actions).flatten();
        // PostgreSQL has the tablespace after it.
        self.storage_options()?;
        Ok(action)
    }

    /// Skips options that say how PostgreSQL stores a table or index.
    pub(super) fn storage_options(&mut self) -> Result<(), SqlError> {
        loop {
            if self.peek("with") && *self.nth_token(1) == Token::LParen {
                self.accept("with");
                self.skip_parentheses()?;
            } else if self.accept("using index tablespace") || self.accept("tablespace") {
                self.name()?;
            } else if self.accept("include") {
                self.names()?;
            } else if !self.accept("without oids") && !self.accept("using heap") {
                return Ok(());
            }
        }
    }

    pub(super) fn skip_parentheses(&mut self) -> Result<(), SqlError> {
        self.expect_token(&Token::LParen)?;
        let mut depth = 1;
        while depth > 0 {
            match self.next_token() {
                Token::LParen => depth += 1,
                Token::RParen => depth -= 1,
                Token::EOF => return Err(self.error()),
                _ => {}
            }
        }
        Ok(())
    }

    fn table_item(&mut self) -> Result<TableItem, SqlError> {
        if self.accept("like") {
            return self.like().map(TableItem::Like);
        }
        let is_constraint = [
            "constraint",
            "primary key",
            "unique",
            "check",
            "foreign key",
        ]
        .iter()
        .any(|words| self.peek(words));
        if is_constraint {
            let constraint = Box::new(self.table_constraint()?);
            return Ok(TableItem::Constraint(constraint));
        }
        if self.peek("exclude") {
            return Err(SqlError::unsupported("an exclusion constraint"));
        }
        self.column()
            .map(|column| TableItem::Column(Box::new(column)))
    }

    fn like(&mut self) -> Result<LikeClause, SqlError> {
        let (table, mut included) = (self.object_name()?, Vec::new());
        while let Some(is_included) = self.accept_one(&[("including", true), ("excluding", false)])
        {
            let mut parts = LIKE_PARTS.to_vec();
            if !self.accept("all") {
                parts.retain(|part| self.peek(part));
                let is_storage = ["storage", "statistics", "compression"]
                    .iter()
                    .any(|part| self.peek(part));
                if parts.is_empty() && !is_storage {
                    return Err(self.error());
                }
                self.next_token();
            }
            included.retain(|part| !parts.contains(part));
            if is_included {
                included.extend(parts);
            }
        }
        Ok(LikeClause { table, included })
    }

    pub(super) fn column(&mut self) -> Result<ColumnSyntax, SqlError> {
        let name = self.name()?;
        let mut column = ColumnSyntax {
            name,
            data_type: self.data_type()?,
            default: None,
            is_not_null: false,
            is_null: false,
            generation: None,
            readers: None,
            constraints: Vec::new(),
        };
        loop {
            let name = if self.accept("constraint") {
                Some(self.name()?)
            } else {
                None
            };
            if self.accept("not null") {
                column.is_not_null = true;
            } else if self.accept("null") {
                column.is_null = true;
            } else if self.accept("default") {
                column.default = Some(self.operand()?);
            } else if self.accept("generated") {
                column.generation = Some(self.generation()?);
            } else if self.accept("private to") {
                column.readers = Some(self.role_spec()?);
            } else if self.accept("collate") {
                self.collation()?;
            } else if let Some(rule) = self.column_rule(&column.name)? {
                let constraint = self.characteristics(name, rule)?;
                column.constraints.push(constraint);
            } else if name.is_some() {
                return Err(self.error());
            } else {
                break;
            }
        }
        Ok(column)
    }

    /// Parses `AS (expression) STORED` or `AS IDENTITY`, after `GENERATED`.
    pub(super) fn generation(&mut self) -> Result<GenerationSyntax, SqlError> {
        let is_always = self.accept_one(&[("always", true), ("by default", false)]);
        let is_always = is_always.ok_or_else(|| self.error())?;
        self.expect("as")?;
        if self.accept("identity") {
            let options = if *self.peek_token() == Token::LParen {
                self.parenthesized(Self::sequence_options)?
            } else {
                SequenceOptions::default()
            };
            return Ok(GenerationSyntax::Identity { is_always, options });
        }
        let value = self.parenthesized(Self::expr)?;
        self.expect("stored")?;
        Ok(GenerationSyntax::Stored(value))
    }

    fn column_rule(&mut self, column: &Name) -> Result<Option<ConstraintRule>, SqlError> {
        let columns = vec![column.clone()];
        Ok(Some(if self.accept("primary key") {
            ConstraintRule::PrimaryKey(columns)
        } else if self.accept("unique") {
            ConstraintRule::Unique {
                has_distinct_nulls: self.distinct_nulls(),
                columns,
            }
        } else if self.accept("check") {
            ConstraintRule::Check(self.check()?)
        } else if self.accept("references") {
            ConstraintRule::ForeignKey(columns, self.reference()?)
        } else {
            return Ok(None);
        }))
    }

    fn distinct_nulls(&mut self) -> bool {
        let found = self.accept_one(&[("nulls not distinct", false), ("nulls distinct", true)]);
        found.unwrap_or(true)
    }

    fn check(&mut self) -> Result<Box<Expr>, SqlError> {
        let condition = self.parenthesized(Self::expr)?;
        self.accept("no inherit");
        Ok(Box::new(condition))
    }

    pub(super) fn table_constraint(&mut self) -> Result<ConstraintSyntax, SqlError> {
        let name = if self.accept("constraint") {
            Some(self.name()?)
        } else {
            None
        };
        let rule = if self.accept("primary key using index") {
            let (index, is_primary) = (self.name()?, true);
            ConstraintRule::UsingIndex { index, is_primary }
        } else if self.accept("unique using index") {
            let (index, is_primary) = (self.name()?, false);
            ConstraintRule::UsingIndex { index, is_primary }
        } else if self.accept("primary key") {
            ConstraintRule::PrimaryKey(self.names()?)
        } else if self.accept("unique") {
            ConstraintRule::Unique {
                has_distinct_nulls: self.distinct_nulls(),
                columns: self.names()?,
            }
        } else if self.accept("check") {
            ConstraintRule::Check(self.check()?)
        } else if self.accept("foreign key") {
            let columns = self.names()?;
            self.expect("references")?;
            ConstraintRule::ForeignKey(columns, self.reference()?)
        } else if self.peek("exclude") {
            return Err(SqlError::unsupported("an exclusion constraint"));
        } else {
            return Err(self.error());
        };
        self.characteristics(name, rule)
    }

    fn characteristics(
        &mut self,
        name: Option<Name>,
        rule: ConstraintRule,
    ) -> Result<ConstraintSyntax, SqlError> {
        let mut constraint = ConstraintSyntax {
            name,
            rule,
            is_deferrable: None,
            is_deferred: None,
            is_validated: true,
        };
        self.storage_options()?;
        loop {
            if let Some(value) = self.accept_one(&[("deferrable", true), ("not deferrable", false)])
            {
                constraint.is_deferrable = Some(value);
            } else if let Some(value) =
                self.accept_one(&[("initially deferred", true), ("initially immediate", false)])
            {
                constraint.is_deferred = Some(value);
            } else if self.accept("not valid") {
                constraint.is_validated = false;
            } else {
                break;
            }
        }
        if constraint.is_deferred == Some(true) && constraint.is_deferrable == Some(false) {
            let message = "constraint declared INITIALLY DEFERRED must be DEFERRABLE";
            return Err(SqlError::new(
                pyralog_types::SqlState::SYNTAX_ERROR,
                message,
            ));
        }
        Ok(constraint)
    }

    fn reference(&mut self) -> Result<ReferenceSyntax, SqlError> {
        let mut reference = ReferenceSyntax {
            table: self.object_name()?,
            columns: self.optional_names()?,
            on_delete: ReferentialAction::NoAction,
            on_update: ReferentialAction::NoAction,
            is_full_match: false,
        };
        loop {
            if self.accept("on delete") {
                reference.on_delete = self.referential_action()?;
            } else if self.accept("on update") {
                reference.on_update = self.referential_action()?;
            } else if self.accept("match full") {
                reference.is_full_match = true;
            } else if self.accept("match partial") {
                return Err(SqlError::unsupported("MATCH PARTIAL"));
            } else if !self.accept("match simple") {
                return Ok(reference);
            }
        }
    }

    fn referential_action(&mut self) -> Result<ReferentialAction, SqlError> {
        let action = self.accept_one(&[
            ("no action", ReferentialAction::NoAction),
            ("restrict", ReferentialAction::Restrict),
            ("cascade", ReferentialAction::Cascade),
            ("set null", ReferentialAction::SetNull),
            ("set default", ReferentialAction::SetDefault),
        ]);
        if *self.peek_token() == Token::LParen {
            return Err(SqlError::unsupported("a column list after ON DELETE"));
        }
        action.ok_or_else(|| self.error())
    }

    /// Parses what follows `CREATE [UNIQUE] INDEX`.
    pub(super) fn create_index(&mut self, is_unique: bool) -> Result<CreateIndex, SqlError> {
        self.accept("concurrently");
        let is_optional = self.accept("if not exists");
        let name = if self.peek("on") {
            None
        } else {
            Some(self.name()?)
        };
        self.expect("on")?;
        self.accept("only");
        let table = self.object_name()?;
        if self.accept("using") {
            let method = self.name()?;
            if !matches!(&*method, "btree" | "hash") {
                let feature = format!("the access method \"{method}\"");
                return Err(SqlError::unsupported(feature));
            }
        }
        let columns = self.parenthesized(|parser| parser.list(Self::index_column))?;
        if self.accept("include") {
            self.names()?;
        }
        let has_distinct_nulls = self.distinct_nulls();
        self.storage_options()?;
        let predicate = if self.accept("where") {
            Some(self.expr()?)
        } else {
            None
        };
        Ok(CreateIndex {
            name,
            is_optional,
            table,
            is_unique,
            has_distinct_nulls,
            columns,
            predicate,
        })
    }

    fn index_column(&mut self) -> Result<IndexColumnSyntax, SqlError> {
        let value = self.expr()?;
        let is_end = ["asc", "desc", "nulls"].iter().any(|word| self.peek(word));
        if !is_end && matches!(self.peek_token(), Token::Word(_)) {
            self.object_name()?; // operator class
            if *self.peek_token() == Token::LParen {
                self.skip_parentheses()?;
            }
        }
        let is_descending = self.accept_one(&[("asc", false), ("desc", true)]);
        let has_nulls_first = self.accept_one(&[("nulls first", true), ("nulls last", false)]);
        Ok(IndexColumnSyntax {
            value,
            is_descending: is_descending.unwrap_or(false),
            has_nulls_first,
        })
    }
}
