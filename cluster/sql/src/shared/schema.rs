//! Definitions in a shared database: restrictions on them, and their log for the command.

use std::sync::Arc;

use pyralog_types::{ColumnType, Datum, SqlError, SqlState, Timestamp};

use super::command::Definition;
use super::members::{OWNERS, is_owner, members};
use crate::SqlType;
use crate::catalog::{
    Catalog, ColumnPosition, ConstraintKind, Generation, IndexTerm, ObjectId, Relation,
    RoleAttribute, Table,
};
use crate::ddl::expression_columns;
use crate::expression::convert::{find_clock_word, parse_text};
use crate::expression::signature::{Function, Volatility};
use crate::session::{Environment, Session};
use crate::statement::StatementResult;
use crate::write::WriteSet;

/// Maximum number of roles. Too low: large consortia do not fit. Too high: each command takes longer to find
/// the privileges of its sender.
const ROLE_COUNT_MAX: usize = 256;
/// Maximum depth of the syntax tree of a definition. Too low: long conditions are refused. Too high: copying a
/// stored expression overflows the stack.
pub(super) const DEFINITION_DEPTH_MAX: usize = 200;
/// Maximum `n` of `char(n)`. Too high: a short array of empty texts takes much memory.
const PADDED_LENGTH_MAX: usize = 256;

/// Checks a function in a view, default or constraint. Other members call it with their own rights and keys.
pub(crate) fn check_stored_function(function: &Function) -> Result<(), SqlError> {
    let is_allowed = match function.name {
        // `check_catalog` has the better error for sequences.
        "random" | "gen_random_uuid" | "clock_timestamp" | "nextval" => true,
        "current_setting" => false,
        _ => function.volatility != Volatility::Volatile,
    };
    is_allowed
        .then_some(())
        .ok_or_else(|| unsupported(&format!("{}() as part of a definition", function.name)))
}

/// Session in UTC whose clock stands still.
struct FixedSession;

impl Session for FixedSession {
    fn transaction_time(&self) -> Timestamp {
        Timestamp::new(0).expect("it is in range")
    }
}

/// Parses a literal of a definition, so that it has the same value each time. Otherwise, an index could lose
/// its entries.
pub(crate) fn parse_stored_literal(
    text: &str,
    target: &SqlType,
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    if let Some(word) = find_clock_word(text, target) {
        return Err(unsupported(&format!("'{word}' as part of a definition"))
            .with_hint("Use now() or current_date."));
    }
    parse_text(
        text,
        target,
        &Environment {
            session: &FixedSession,
            ..*environment
        },
    )
}

/// Runs a definition, checks its result, and logs it unless it has changed only temporary objects.
pub(crate) fn define(
    text: Option<&Arc<str>>,
    environment: &Environment<'_>,
    writes: &mut WriteSet,
    run: impl FnOnce(&mut WriteSet) -> Result<StatementResult, SqlError>,
) -> Result<StatementResult, SqlError> {
    let (rows, start) = (writes.rows_since_definition(), writes.savepoint());
    writes.hidden_key_count = Some(0);
    let result = run(writes);
    writes.hidden_key_count = None;
    let result = result?;
    if !writes.has_changed_since(start) {
        return Ok(result);
    }
    let text = text.ok_or_else(|| unsupported("a definition inside of DO"))?;
    check_catalog(
        writes
            .catalog()
            .map_or(environment.catalog, |catalog| catalog),
    )?;
    let schemas = environment.search_path.schemas().iter();
    let definition = Definition {
        text: text.to_string(),
        role: environment.session.role().get(),
        search_path: schemas.map(ToString::to_string).collect(),
        time_zone: environment.session.time_zone().to_string(),
    };
    writes.log_definition(rows, environment.catalog.clone(), definition);
    Ok(result)
}

pub(super) fn unsupported(feature: &str) -> SqlError {
    SqlError::unsupported(format!("{feature} in a shared database"))
}

fn check_catalog(catalog: &Catalog) -> Result<(), SqlError> {
    if catalog.roles().count() > ROLE_COUNT_MAX {
        let message = format!("a shared database has at most {ROLE_COUNT_MAX} roles");
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
    }
    if catalog.roles().any(|role| role.password.is_some()) {
        return Err(
            unsupported("PASSWORD").with_hint("Members sign with the keys of their accounts.")
        );
    }
    // Such a role could add itself to the owners.
    if catalog
        .roles()
        .any(|role| role.has(RoleAttribute::CreateRole) && role.id != ObjectId::SUPERUSER)
    {
        return Err(unsupported("CREATEROLE"));
    }
    for relation in catalog
        .relations()
        .filter(|relation| !relation.id().is_temporary())
    {
        match relation {
            Relation::Sequence(_) => {
                let hint = "Use a natural key, or a uuid with DEFAULT gen_random_uuid().";
                return Err(unsupported("a sequence, serial or identity column").with_hint(hint));
            }
            Relation::Table(table) => {
                check_columns(table)?;
                check_private_columns(catalog, table)?;
            }
            Relation::View(_) => {}
        }
    }
    Ok(())
}

fn check_columns(table: &Table) -> Result<(), SqlError> {
    for column in &table.columns {
        if ["_signer", "_key"].contains(&&*column.name) {
            let message = format!(
                "column name \"{}\" conflicts with a system column name",
                column.name
            );
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
        let element = match &column.column_type {
            ColumnType::Array(element) => element,
            other => other,
        };
        if matches!(element, ColumnType::Char(limit) if limit.get() > PADDED_LENGTH_MAX) {
            return Err(unsupported(&format!("char(n) above {PADDED_LENGTH_MAX}"))
                .with_hint("Use varchar or text."));
        }
    }
    Ok(())
}

/// Checks that a transaction leaves an owner.
pub(super) fn check_owners(catalog: &Catalog) -> Result<(), SqlError> {
    if members(catalog).any(|(_, role)| is_owner(catalog, role)) {
        return Ok(());
    }
    let message = format!("a shared database needs at least one account in the role \"{OWNERS}\"");
    Err(SqlError::new(SqlState::DEPENDENT_OBJECTS, message))
}

/// Checks that nothing depends on the values of private columns, which the chain cannot read.
fn check_private_columns(catalog: &Catalog, table: &Table) -> Result<(), SqlError> {
    if catalog.private_columns(table).next().is_none() {
        return Ok(());
    }
    let mut used: Vec<ColumnPosition> = Vec::new();
    let mut expressions: Vec<&str> = Vec::new();
    for (position, column) in table.visible_columns() {
        if column.default.is_some() || column.generation.is_some() || !column.missing.is_null() {
            used.push(position);
        }
        if let Some(Generation::Stored(text)) = &column.generation {
            expressions.push(text);
        }
    }
    for constraint in &table.constraints {
        match &constraint.kind {
            ConstraintKind::PrimaryKey { columns, .. } | ConstraintKind::Unique { columns, .. } => {
                used.extend(columns);
            }
            ConstraintKind::ForeignKey(key) => used.extend(&key.columns),
            ConstraintKind::Check(text) => expressions.push(text),
        }
    }
    for index in &table.indexes {
        expressions.extend(index.predicate.as_deref());
        for column in &index.columns {
            match &column.term {
                IndexTerm::Column(position) => used.push(*position),
                IndexTerm::Expression(text, _) => expressions.push(text),
            }
        }
    }
    used.extend(
        expressions
            .into_iter()
            .flat_map(|text| expression_columns(table, text)),
    );
    let Some(position) = used
        .into_iter()
        .find(|position| catalog.is_private(table.id, *position))
    else {
        return Ok(());
    };
    let name = &table.columns[position.to_index()].name;
    let message = format!(
        "private column \"{name}\" cannot have a default, or be part of an index or constraint"
    );
    let detail = "Other members cannot read its values, so they cannot check them.";
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail))
}
