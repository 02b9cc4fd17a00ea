//! Commands from the changes of a session.

use pyralog_primitives::Address;
use pyralog_records::{ColumnValues, push_value};
use pyralog_tables::form::{Change, Object, Part, is_invisible};
use pyralog_tables::{
    Commit, CompiledCatalog, DatabaseReader, Definition, EncryptedValue, OWNERS, Read, ReaderKey,
    RowWrite, SchemaChanges, SharedCommand, Step, read_reader_key, table_of, unsupported,
};
use pyralog_types::{SqlError, SqlState};

use super::compile::to_cell;
use crate::catalog::{Catalog, Name, ObjectId, Table};
use crate::session::Environment;
use crate::write::{ChangedRow, WriteSet};

/// Returns the command that creates a database with these members. Each also gets a role with its name, unless
/// the name is taken or invalid.
pub fn build_create(
    schema_changes: SchemaChanges,
    creator: Address,
    members: &[(String, Address)],
) -> SharedCommand {
    let initial = CompiledCatalog::initial(creator);
    let (mut next_id, mut changes) = (initial.next_id(), Vec::new());
    let mut add_role = |name, can_login| {
        let id = next_id;
        next_id = id.next();
        changes.push(Change::put(
            id,
            Part::Whole,
            Object::Role { name, can_login },
        ));
        id
    };
    let (mut taken, mut memberships) = (vec![OWNERS, "public", "none", "postgres"], Vec::new());
    for (name, account) in members {
        let user = initial.member_role(*account).unwrap_or_else(|_| {
            add_role(
                Name::new(&account.to_string()).expect("an address is short"),
                true,
            )
        });
        let is_reserved = name.starts_with("pg_")
            || name.parse::<Address>().is_ok()
            || name.contains(is_invisible);
        if let Ok(role) = Name::new(name)
            && !is_reserved
            && !taken.contains(&name.as_str())
        {
            taken.push(name);
            memberships.push(Change::put(
                user,
                Part::MemberOf(add_role(role, false)),
                Object::Membership,
            ));
        }
    }
    changes.extend(memberships);
    changes.sort_by_key(|change| change.key);
    SharedCommand::Create {
        schema_changes,
        steps: vec![Step::Definition(Definition {
            changes,
            rows: Vec::new(),
        })],
    }
}

/// Returns the changes of a transaction to the committed catalogue and rows. The environment has the catalogue with
/// these changes, and the rows without them; `reader` has the same rows.
pub fn build_commit(
    writes: &WriteSet,
    committed: &Catalog,
    reads: Vec<Read>,
    environment: &Environment<'_>,
    reader: &dyn DatabaseReader,
) -> Result<Commit, SqlError> {
    let build = |rows: &[ChangedRow], catalog| {
        let builder = RowBuilder {
            catalog,
            environment,
            reader,
        };
        let rows = rows.iter().filter(|row| {
            row.expected.is_some() || row.before.is_some() || row.after.is_some() || row.has_erasure
        });
        rows.map(|row| builder.build(row))
            .collect::<Result<Vec<_>, _>>()
    };
    let (definitions, mut steps) = (writes.definitions(), Vec::new());
    for (index, logged) in definitions.iter().enumerate() {
        let after = definitions
            .get(index + 1)
            .map_or(environment.catalog, |next| &next.earlier_catalog);
        steps.push(Step::Rows(build(
            &logged.earlier_rows,
            &logged.earlier_catalog,
        )?));
        steps.push(Step::Definition(Definition {
            changes: logged.changes.clone(),
            rows: build(&logged.rows, after)?,
        }));
    }
    let rows = writes.rows_since_definition();
    steps.push(Step::Rows(build(&rows, environment.catalog)?));
    steps.retain(|step| !matches!(step, Step::Rows(rows) if rows.is_empty()));
    // A write has its own condition.
    let is_implied = |read: &Read| {
        let Read::Row { key, version } = read else {
            return false;
        };
        let found = rows.binary_search_by(|row| (*row.key).cmp(key));
        found.is_ok_and(|index| rows[index].expected == *version && rows[index].after.is_some())
    };
    let reads = reads.into_iter().filter(|read| !is_implied(read)).collect();
    let compiled = committed.compiled.as_ref().expect("the database is shared");
    Ok(Commit {
        catalog_version: committed.version,
        catalog_hash: compiled.hash(),
        reads,
        steps,
    })
}

/// Returns a cell for each column. A definition can add and drop columns after it has rewritten the rows.
fn complete_row(values: &[u8], table: &Table) -> Vec<u8> {
    let (mut cells, mut complete) = (ColumnValues::new(values), Vec::with_capacity(values.len()));
    for column in &table.columns {
        match cells.next() {
            _ if column.is_dropped => push_value(None, &mut complete),
            Some(cell) => push_value(cell.expect("the engine has encoded the row"), &mut complete),
            None => push_value(to_cell(&column.missing).as_deref(), &mut complete),
        }
    }
    complete
}

struct RowBuilder<'a> {
    catalog: &'a Catalog,
    environment: &'a Environment<'a>,
    reader: &'a dyn DatabaseReader,
}

impl RowBuilder<'_> {
    fn build(&self, row: &ChangedRow) -> Result<RowWrite, SqlError> {
        if row.has_erasure {
            return Err(unsupported("ERASE"));
        }
        let mut write = RowWrite {
            key: row.key.to_vec(),
            expected_version: row.expected,
            values: None,
            private: Vec::new(),
        };
        let table = table_of(&row.key).and_then(|table| self.catalog.table(table));
        let table =
            table.ok_or_else(|| SqlError::new(SqlState::INTERNAL, "a changed row has no table"))?;
        let private: Vec<_> = self.catalog.private_columns(table).collect();
        write.values = row
            .after
            .as_deref()
            .map(|values| complete_row(values, table));
        let Some(after) = write.values.as_ref().filter(|_| !private.is_empty()) else {
            return Ok(write);
        };
        let mut before = row.before.as_deref().unwrap_or_default().to_vec();
        if row.before.is_none() {
            self.environment
                .storage
                .get_row(&row.key, &mut |stored| before = stored.columns.to_vec())?;
        }
        let mut old_cells = ColumnValues::new(&before).map_while(Result::ok);
        let mut public = Vec::new();
        for (cell, column) in ColumnValues::new(after).map_while(Result::ok).zip(0..) {
            let old_cell = old_cells.next().flatten();
            let readers = private
                .iter()
                .find(|(position, _)| position.get() == column);
            push_value(cell.filter(|_| readers.is_none()), &mut public);
            if let Some((_, role)) = readers.filter(|_| row.was_deleted || cell != old_cell) {
                let value = cell.map(|cell| self.encrypt(&row.key, column, cell, *role));
                write.private.push((column, value.transpose()?));
            }
        }
        write.values = Some(public);
        Ok(write)
    }

    fn encrypt(
        &self,
        key: &[u8],
        column: u16,
        cell: &[u8],
        role: ObjectId,
    ) -> Result<EncryptedValue, SqlError> {
        let mut secret = zeroize::Zeroizing::new([0; 32]);
        for half in secret.chunks_mut(16) {
            half.copy_from_slice(&self.environment.session.random_bytes()?);
        }
        Ok(EncryptedValue::new(
            key,
            column,
            cell,
            &self.readers(role)?,
            &secret,
        ))
    }

    /// Returns the members of a role with their keys.
    fn readers(&self, role: ObjectId) -> Result<Vec<(Address, ReaderKey)>, SqlError> {
        let not_ready =
            |message: String| SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message);
        let mut readers = Vec::new();
        for account in self
            .catalog
            .compiled
            .iter()
            .flat_map(|compiled| compiled.accounts_in(role))
        {
            let key = read_reader_key(self.reader, account)?.ok_or_else(|| {
                not_ready(format!(
                    "account {account} may read a private column, but has not published its key"
                ))
                .with_hint("That member must run SELECT publish_key() on its node.")
            })?;
            readers.push((account, key));
        }
        if readers.is_empty() {
            let role = self.catalog.role_name(role);
            return Err(not_ready(format!(
                "nobody could read a private column: role \"{role}\" has no members"
            )));
        }
        Ok(readers)
    }
}
