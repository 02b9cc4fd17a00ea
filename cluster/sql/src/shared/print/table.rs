//! SQL of columns, indexes and constraints. Patterns name all fields, so a new field cannot go unprinted.

use pyralog_parser::quote_identifier;
use pyralog_tables::form::{
    Column, Constraint, Deferral, ForeignKey, Index, IndexTerm, Node, ObjectId, ReferentialAction,
    Rule, Source,
};
use pyralog_types::SqlError;

use super::{Names, clause, list, literal, print_expression};

impl Names<'_> {
    fn source(self, source: &Source, table: ObjectId) -> Result<String, SqlError> {
        Ok(match source {
            Source::Default(value) if value.0.len() == 1 => {
                format!("DEFAULT {}", print_expression(value, table, self.0)?)
            }
            Source::Default(value) => {
                format!("DEFAULT ({})", print_expression(value, table, self.0)?)
            }
            Source::Generated(value) => format!(
                "GENERATED ALWAYS AS ({}) STORED",
                print_expression(value, table, self.0)?
            ),
            Source::Identity {
                sequence,
                is_always,
            } => {
                let kind = if *is_always { "ALWAYS" } else { "BY DEFAULT" };
                format!(
                    "GENERATED {kind} AS IDENTITY (SEQUENCE NAME {})",
                    self.object(*sequence)
                )
            }
        })
    }

    pub(super) fn column(self, column: &Column, table: ObjectId) -> Result<String, SqlError> {
        // `add_column` prints the value of older rows. In a new table, there are none.
        let Column {
            name,
            value_type,
            is_nullable,
            source,
            missing: _,
            readers,
        } = column;
        let mut parts = vec![quote_identifier(name), self.type_name(*value_type)?];
        parts.extend((!is_nullable).then(|| "NOT NULL".to_owned()));
        parts.extend(
            source
                .as_ref()
                .map(|source| self.source(source, table))
                .transpose()?,
        );
        parts.extend(readers.map(|role| format!("PRIVATE TO {}", self.object(role))));
        Ok(parts.join(" "))
    }

    /// Returns the statements that add a column, and give older rows its value.
    pub(super) fn add_column(self, column: &Column, id: ObjectId) -> Result<Vec<String>, SqlError> {
        let table = self.object(id);
        let mut lines = vec![format!(
            "ALTER TABLE {table} ADD {}",
            self.column(column, id)?
        )];
        let is_implied = match &column.source {
            Some(Source::Default(value)) => {
                matches!(&value.0[..], [Node::Constant(_, cell)] if *cell == column.missing)
            }
            _ => column.missing.is_none(),
        };
        if !is_implied {
            let value = self
                .0
                .decode_cell(column.value_type, column.missing.as_deref())?;
            lines.push(format!(
                "UPDATE {table} SET {} = {}",
                quote_identifier(&column.name),
                literal(&value)
            ));
        }
        Ok(lines)
    }

    /// Returns the actions of `ALTER TABLE` that change a column.
    pub(super) fn alter_column(
        self,
        old: &Column,
        new: &Column,
        table: ObjectId,
    ) -> Result<Vec<String>, SqlError> {
        // The readers cannot change, and the value of older rows only with a rewrite.
        let Column {
            name,
            value_type,
            is_nullable,
            source,
            missing,
            readers: _,
        } = new;
        let (column, mut actions) = (quote_identifier(name), Vec::new());
        if old.name != *name {
            actions.push(format!(
                "RENAME {} TO {column}",
                quote_identifier(&old.name)
            ));
        }
        if old.value_type != *value_type || old.missing != *missing {
            actions.push(format!(
                "ALTER {column} TYPE {}",
                self.type_name(*value_type)?
            ));
        }
        if old.is_nullable != *is_nullable {
            actions.push(format!(
                "ALTER {column} {} NOT NULL",
                if *is_nullable { "DROP" } else { "SET" }
            ));
        }
        if old.source != *source {
            let is_default = matches!(source, Some(Source::Default(_)));
            let dropped = match old.source {
                Some(Source::Default(_)) if !is_default => Some("DEFAULT"),
                Some(Source::Generated(_)) => Some("EXPRESSION"),
                Some(Source::Identity { .. }) => Some("IDENTITY"),
                _ => None,
            };
            actions.extend(dropped.map(|dropped| format!("ALTER {column} DROP {dropped}")));
            if let Some(source) = source {
                actions.push(format!(
                    "ALTER {column} {} {}",
                    if is_default { "SET" } else { "ADD" },
                    self.source(source, table)?
                ));
            }
        }
        Ok(actions)
    }

    pub(super) fn create_index(self, index: &Index) -> Result<String, SqlError> {
        let Index {
            table,
            name,
            terms,
            included,
            is_unique,
            has_distinct_nulls,
            predicate,
        } = index;
        let terms = terms.iter().map(
            |IndexTerm {
                 value,
                 is_descending,
                 has_nulls_first,
             }| {
                let value = match value.as_column() {
                    Some(position) => self.columns(*table, &[position])?,
                    None => format!("({})", print_expression(value, *table, self.0)?),
                };
                let nulls = if *has_nulls_first {
                    " NULLS FIRST"
                } else {
                    " NULLS LAST"
                };
                Ok(value
                    + clause(*is_descending, " DESC")
                    + clause(is_descending != has_nulls_first, nulls))
            },
        );
        let terms = list(terms.collect::<Result<Vec<_>, SqlError>>()?);
        let predicate = predicate
            .as_ref()
            .map(|condition| print_expression(condition, *table, self.0))
            .transpose()?;
        Ok(format!(
            "CREATE {}INDEX {} ON {} ({terms}){}{}{}",
            clause(*is_unique, "UNIQUE "),
            quote_identifier(name),
            self.object(*table),
            clause(
                !included.is_empty(),
                &format!(" INCLUDE ({})", self.columns(*table, included)?)
            ),
            clause(!has_distinct_nulls, " NULLS NOT DISTINCT"),
            predicate
                .map(|condition| format!(" WHERE {condition}"))
                .unwrap_or_default(),
        ))
    }

    pub(super) fn constraint(self, constraint: &Constraint) -> Result<String, SqlError> {
        let Constraint {
            table,
            name,
            rule,
            deferral,
            is_validated,
        } = constraint;
        let rule = match rule {
            Rule::RowKey(columns) => format!("PRIMARY KEY ({})", self.columns(*table, columns)?),
            Rule::PrimaryKey(index) => {
                format!("PRIMARY KEY USING INDEX {}", self.unqualified(*index))
            }
            Rule::Unique(index) => format!("UNIQUE USING INDEX {}", self.unqualified(*index)),
            Rule::Check(condition) => {
                format!("CHECK ({})", print_expression(condition, *table, self.0)?)
            }
            Rule::ForeignKey(ForeignKey {
                columns,
                parent,
                parent_columns,
                on_delete,
                on_update,
                is_full_match,
            }) => format!(
                "FOREIGN KEY ({}) REFERENCES {} ({}){}{}{}",
                self.columns(*table, columns)?,
                self.object(*parent),
                self.columns(*parent, parent_columns)?,
                clause(*is_full_match, " MATCH FULL"),
                action("DELETE", *on_delete),
                action("UPDATE", *on_update),
            ),
        };
        let deferral = match deferral {
            Deferral::NotDeferrable => "",
            Deferral::InitiallyImmediate => " DEFERRABLE",
            Deferral::InitiallyDeferred => " DEFERRABLE INITIALLY DEFERRED",
        };
        Ok(format!(
            "CONSTRAINT {} {rule}{deferral}{}",
            quote_identifier(name),
            clause(!is_validated, " NOT VALID")
        ))
    }
}

fn action(event: &str, action: ReferentialAction) -> String {
    let words = match action {
        ReferentialAction::NoAction => return String::new(),
        ReferentialAction::Restrict => "RESTRICT",
        ReferentialAction::Cascade => "CASCADE",
        ReferentialAction::SetNull => "SET NULL",
        ReferentialAction::SetDefault => "SET DEFAULT",
    };
    format!(" ON {event} {words}")
}
