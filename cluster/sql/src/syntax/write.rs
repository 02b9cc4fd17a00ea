//! `INSERT`, `UPDATE`, `DELETE` and `TRUNCATE`.

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{
    Cte, CteAsMaterialized, Expr, Query, SelectItem, TableAlias, TableAliasColumnDef,
    TableWithJoins, With,
};
use sqlparser::tokenizer::Token;

use super::parser::Parser;
use crate::catalog::{Name, ObjectName};
use crate::position::Located;

/// Statement that changes rows, or a query whose `WITH` does.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    /// `WITH` queries that only read.
    pub(crate) with: Option<With>,
    /// `WITH` queries that change rows.
    pub(crate) writes: Vec<NamedWrite>,
    pub(crate) command: WriteCommand,
}

/// `WITH` query that changes rows.
#[derive(Clone, Debug)]
pub(crate) struct NamedWrite {
    pub(crate) name: Name,
    pub(crate) columns: Vec<Name>,
    pub(crate) command: WriteCommand,
    /// Number of the other queries before it.
    pub(crate) query_count: usize,
}

#[derive(Clone, Debug)]
pub(crate) enum WriteCommand {
    Insert(Box<Insert>),
    Update(Box<Update>),
    Delete(Box<Delete>),
    Query(Box<Query>),
}

#[derive(Clone, Debug)]
pub(crate) struct Insert {
    pub(crate) table: Located<ObjectName>,
    pub(crate) alias: Option<Name>,
    /// Target columns; all if empty.
    pub(crate) columns: Vec<Located<Name>>,
    pub(crate) overriding: Option<Overriding>,
    pub(crate) source: InsertSource,
    pub(crate) conflict: Option<OnConflict>,
    pub(crate) returning: Vec<SelectItem>,
}

#[derive(Clone, Debug)]
pub(crate) enum InsertSource {
    DefaultValues,
    Query(Box<Query>),
}

/// `OVERRIDING … VALUE`: treatment of values for identity columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Overriding {
    /// Use the given values.
    System,
    /// Ignore them.
    User,
}

#[derive(Clone, Debug)]
pub(crate) struct OnConflict {
    pub(crate) target: Option<ConflictTarget>,
    /// Assignments and condition of `DO UPDATE`; `None` for `DO NOTHING`.
    pub(crate) update: Option<(Vec<Assignment>, Option<Expr>)>,
}

#[derive(Clone, Debug)]
pub(crate) enum ConflictTarget {
    Constraint(Name),
    /// Columns or expressions, and the condition of a partial index.
    Columns(Vec<Expr>, Option<Box<Expr>>),
}

/// `columns = value`. The value is a row if there are several columns.
#[derive(Clone, Debug)]
pub(crate) struct Assignment {
    pub(crate) columns: Vec<Located<Name>>,
    pub(crate) is_row: bool,
    pub(crate) value: Expr,
}

#[derive(Clone, Debug)]
pub(crate) struct Update {
    pub(crate) table: Located<ObjectName>,
    pub(crate) alias: Option<Name>,
    pub(crate) assignments: Vec<Assignment>,
    pub(crate) from: Vec<TableWithJoins>,
    pub(crate) condition: Option<Expr>,
    pub(crate) returning: Vec<SelectItem>,
}

#[derive(Clone, Debug)]
pub(crate) struct Delete {
    pub(crate) table: Located<ObjectName>,
    pub(crate) alias: Option<Name>,
    pub(crate) using: Vec<TableWithJoins>,
    pub(crate) condition: Option<Expr>,
    pub(crate) returning: Vec<SelectItem>,
    /// `ERASE`: also deletes the content of all earlier versions.
    pub(crate) is_erasure: bool,
    /// Columns of `ERASE`; the whole rows if empty.
    pub(crate) erased_columns: Vec<Located<Name>>,
}

impl WriteCommand {
    fn is_erasure(&self) -> bool {
        matches!(self, Self::Delete(delete) if delete.is_erasure)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Truncate {
    pub(crate) tables: Vec<ObjectName>,
    pub(crate) restarts_identity: bool,
    pub(crate) is_cascade: bool,
}

impl Parser<'_> {
    /// Parses a statement that changes rows; `None` if this is another one.
    pub(super) fn write(&mut self) -> Result<Option<Write>, SqlError> {
        if self.peek("with") {
            return self.with_write();
        }
        let command = self.write_command()?;
        Ok(command.map(|command| Write {
            with: None,
            writes: Vec::new(),
            command,
        }))
    }

    fn write_command(&mut self) -> Result<Option<WriteCommand>, SqlError> {
        Ok(Some(if self.accept("insert") {
            self.expect("into")?;
            WriteCommand::Insert(Box::new(self.insert()?))
        } else if self.accept("update") {
            WriteCommand::Update(Box::new(self.update()?))
        } else if self.accept("delete") {
            self.expect("from")?;
            WriteCommand::Delete(Box::new(self.delete()?))
        } else if self.accept("erase") {
            let erased_columns = if self.peek("from") {
                Vec::new()
            } else {
                self.list(Self::target_column)?
            };
            self.expect("from")?;
            let delete = self.delete()?;
            if !delete.using.is_empty() || !delete.returning.is_empty() {
                return Err(SqlError::unsupported("ERASE with USING or RETURNING"));
            }
            WriteCommand::Delete(Box::new(Delete {
                is_erasure: true,
                erased_columns,
                ..delete
            }))
        } else if self.peek("merge") {
            return Err(SqlError::unsupported("MERGE"));
        } else {
            return Ok(None);
        }))
    }

    /// Parses a statement that begins with `WITH`. Plain queries are left to `sqlparser`.
    fn with_write(&mut self) -> Result<Option<Write>, SqlError> {
        if !self.has_write() {
            return Ok(None);
        }
        self.expect("with")?;
        let recursive = self.accept("recursive");
        let (mut cte_tables, mut writes) = (Vec::new(), Vec::new());
        let queries = self.list(|parser| {
            let name = parser.name()?;
            let columns = parser.optional_names()?;
            parser.expect("as")?;
            let materialized = parser.accept_one(&[
                ("materialized", CteAsMaterialized::Materialized),
                ("not materialized", CteAsMaterialized::NotMaterialized),
            ]);
            parser.parenthesized(|parser| {
                if let Some(command) = parser.write_command()? {
                    writes.push(NamedWrite {
                        name,
                        columns,
                        command,
                        query_count: cte_tables.len(),
                    });
                } else {
                    cte_tables.push(Cte {
                        alias: alias(&name, &columns),
                        query: parser.query()?,
                        from: None,
                        materialized,
                        closing_paren_token: AttachedToken::empty(),
                    });
                }
                Ok(())
            })
        });
        queries?;
        let command = match self.write_command()? {
            Some(command) => command,
            None => WriteCommand::Query(self.query()?),
        };
        // The changes of one statement belong together, so others would be erased, too.
        let is_erasure = |write: &NamedWrite| write.command.is_erasure();
        let has_erasure = command.is_erasure() || writes.iter().any(is_erasure);
        if !writes.is_empty() && has_erasure {
            return Err(SqlError::unsupported("ERASE with other changes in WITH"));
        }
        let with = With {
            with_token: AttachedToken::empty(),
            recursive,
            cte_tables,
        };
        Ok(Some(Write {
            with: (!with.cte_tables.is_empty()).then_some(with),
            writes,
            command,
        }))
    }

    /// Reports whether `INSERT`, `UPDATE`, `DELETE` or `ERASE` follows a parenthesis.
    fn has_write(&self) -> bool {
        let mut is_after_parenthesis = false;
        for index in 0.. {
            match self.nth_token(index) {
                Token::EOF => break,
                Token::Word(word) if is_after_parenthesis && word.quote_style.is_none() => {
                    let word = word.value.to_lowercase();
                    if matches!(word.as_str(), "insert" | "update" | "delete" | "erase") {
                        return true;
                    }
                    is_after_parenthesis = false;
                }
                token => is_after_parenthesis = matches!(token, Token::LParen | Token::RParen),
            }
        }
        false
    }

    /// Parses the alias of a table; `AS` may be missing unless one of these words follows.
    fn alias(&mut self, ends: &[&str]) -> Result<Option<Name>, SqlError> {
        let is_explicit = self.accept("as");
        let is_name = matches!(self.peek_token(), Token::Word(_));
        if is_explicit || is_name && !ends.iter().any(|end| self.peek(end)) {
            return self.name().map(Some);
        }
        Ok(None)
    }

    fn returning(&mut self) -> Result<Vec<SelectItem>, SqlError> {
        if self.accept("returning") {
            self.select_items()
        } else {
            Ok(Vec::new())
        }
    }

    /// Parses the name of the table that a statement changes.
    fn target(&mut self) -> Result<ObjectName, SqlError> {
        let table = self.object_name()?;
        if self.is_nth_word(0, "as of") || self.peek("for system_time") {
            let message = format!(
                "cannot change an earlier version of table \"{}\"",
                table.name
            );
            let hint = "Leave AS OF out to change the current rows.";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint(hint));
        }
        Ok(table)
    }

    fn insert(&mut self) -> Result<Insert, SqlError> {
        let table = self.located(Self::target)?;
        let ends = ["default", "values", "select", "with", "overriding", "table"];
        let alias = self.alias(&ends)?;
        // `(` begins the columns or a query.
        let is_query = ["select", "with", "values", "table"]
            .iter()
            .any(|word| self.is_nth_word(1, word))
            || *self.nth_token(1) == Token::LParen;
        let columns = if *self.peek_token() == Token::LParen && !is_query {
            self.parenthesized(|parser| parser.list(Self::target_column))?
        } else {
            Vec::new()
        };
        let overriding = self.accept_one(&[
            ("overriding system value", Overriding::System),
            ("overriding user value", Overriding::User),
        ]);
        let source = if self.accept("default values") {
            InsertSource::DefaultValues
        } else {
            InsertSource::Query(self.query()?)
        };
        let conflict = if self.accept("on conflict") {
            Some(self.on_conflict()?)
        } else {
            None
        };
        Ok(Insert {
            table,
            alias,
            columns,
            overriding,
            source,
            conflict,
            returning: self.returning()?,
        })
    }

    /// Parses a column that gets a value. Parts of columns are not supported.
    fn target_column(&mut self) -> Result<Located<Name>, SqlError> {
        let name = self.located(Self::name)?;
        if matches!(self.peek_token(), Token::Period | Token::LBracket) {
            return Err(SqlError::unsupported("assignment to a part of a column"));
        }
        Ok(name)
    }

    fn on_conflict(&mut self) -> Result<OnConflict, SqlError> {
        let target = if self.accept("on constraint") {
            Some(ConflictTarget::Constraint(self.name()?))
        } else if *self.peek_token() == Token::LParen {
            let columns = self.parenthesized(|parser| {
                parser.list(|parser| {
                    let column = parser.expr()?;
                    if matches!(parser.peek_token(), Token::Word(_)) {
                        parser.object_name()?; // operator class
                    }
                    Ok(column)
                })
            })?;
            let predicate = if self.accept("where") {
                Some(Box::new(self.expr()?))
            } else {
                None
            };
            Some(ConflictTarget::Columns(columns, predicate))
        } else {
            None
        };
        self.expect("do")?;
        if self.accept("nothing") {
            let update = None;
            return Ok(OnConflict { target, update });
        }
        self.expect("update set")?;
        if target.is_none() {
            let message =
                "ON CONFLICT DO UPDATE requires inference specification or constraint name";
            let hint = "For example, ON CONFLICT (column_name).";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message).with_hint(hint));
        }
        let assignments = self.list(Self::assignment)?;
        let condition = self.condition()?;
        let update = Some((assignments, condition));
        Ok(OnConflict { target, update })
    }

    fn condition(&mut self) -> Result<Option<Expr>, SqlError> {
        if !self.accept("where") {
            return Ok(None);
        }
        if self.peek("current of") {
            return Err(SqlError::unsupported("WHERE CURRENT OF"));
        }
        self.expr().map(Some)
    }

    fn assignment(&mut self) -> Result<Assignment, SqlError> {
        let is_row = *self.peek_token() == Token::LParen;
        let columns = if is_row {
            self.parenthesized(|parser| parser.list(Self::target_column))?
        } else {
            vec![self.target_column()?]
        };
        self.expect_token(&Token::Eq)?;
        Ok(Assignment {
            columns,
            is_row,
            value: self.expr()?,
        })
    }

    fn update(&mut self) -> Result<Update, SqlError> {
        self.accept("only");
        let table = self.located(Self::target)?;
        self.accept_token(&Token::Mul);
        let alias = self.alias(&["set"])?;
        self.expect("set")?;
        let assignments = self.list(Self::assignment)?;
        let from = if self.accept("from") {
            self.relations()?
        } else {
            Vec::new()
        };
        Ok(Update {
            table,
            alias,
            assignments,
            from,
            condition: self.condition()?,
            returning: self.returning()?,
        })
    }

    fn delete(&mut self) -> Result<Delete, SqlError> {
        self.accept("only");
        let table = self.located(Self::target)?;
        self.accept_token(&Token::Mul);
        let alias = self.alias(&["using", "where", "returning"])?;
        let using = if self.accept("using") {
            self.relations()?
        } else {
            Vec::new()
        };
        Ok(Delete {
            table,
            alias,
            using,
            condition: self.condition()?,
            returning: self.returning()?,
            is_erasure: false,
            erased_columns: Vec::new(),
        })
    }

    pub(super) fn truncate(&mut self) -> Result<Truncate, SqlError> {
        self.expect("truncate")?;
        self.accept("table");
        let tables = self.list(|parser| {
            parser.accept("only");
            let table = parser.target()?;
            parser.accept_token(&Token::Mul);
            Ok(table)
        })?;
        let restarts_identity =
            self.accept_one(&[("restart identity", true), ("continue identity", false)]);
        let is_cascade = self.accept_one(&[("cascade", true), ("restrict", false)]);
        Ok(Truncate {
            tables,
            restarts_identity: restarts_identity.unwrap_or(false),
            is_cascade: is_cascade.unwrap_or(false),
        })
    }
}

/// Returns the alias of a `WITH` query. The names are quoted, because they are final.
fn alias(name: &Name, columns: &[Name]) -> TableAlias {
    let ident = |name: &Name| sqlparser::ast::Ident::with_quote('"', &**name);
    let columns = columns.iter().map(|column| TableAliasColumnDef {
        name: ident(column),
        data_type: None,
    });
    TableAlias {
        explicit: true,
        name: ident(name),
        columns: columns.collect(),
        at: None,
    }
}
