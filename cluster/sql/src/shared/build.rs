//! Commands from the changes of a session.

use pyralog_primitives::{Address, LeafCount};
use pyralog_records::{ColumnValues, push_value};
use pyralog_types::{SqlError, SqlState};

use super::command::{Commit, Definition, Read, RowWrite, SchemaChanges, SharedCommand, Step};
use super::members::{OWNERS, members, read_key};
use super::private::{EncryptedValue, ReaderKey};
use super::schema::unsupported;
use super::state::{DatabaseReader, table_of};
use crate::catalog::{Catalog, Name, ObjectId};
use crate::expression::quote_identifier;
use crate::session::Environment;
use crate::write::{ChangedRow, Segment, WriteSet};

impl Definition {
    /// Returns a statement of the superuser with default settings.
    pub fn new(text: String) -> Self {
        Self {
            text,
            role: ObjectId::SUPERUSER.get(),
            search_path: vec![Name::public().to_string()],
            time_zone: "UTC".to_owned(),
        }
    }
}

/// Returns the command that creates a database with these members. Each also gets a role with its name, unless
/// the name is taken.
pub fn build_create(
    schema_changes: SchemaChanges,
    creator: Address,
    members: &[(String, Address)],
) -> SharedCommand {
    let mut taken = vec![OWNERS, "public", "none", "postgres"];
    let mut statements = Vec::new();
    for (name, account) in members {
        if *account != creator {
            statements.push(format!("CREATE USER {account}"));
        }
        let is_reserved = name.starts_with("pg_") || name.parse::<Address>().is_ok();
        if !is_reserved && Name::new(name).is_ok() && !taken.contains(&name.as_str()) {
            taken.push(name);
            statements.push(format!(
                "CREATE ROLE {} ROLE {account}",
                quote_identifier(name)
            ));
        }
    }
    let definitions = statements.into_iter().map(Definition::new).collect();
    SharedCommand::Create {
        schema_changes,
        definitions,
    }
}

/// Returns the command with the changes of a transaction. The environment has the catalogue with these
/// changes, and the rows without them; `reader` has the same rows.
pub fn build_commit(
    writes: &WriteSet,
    catalog_version: LeafCount,
    reads: Vec<Read>,
    environment: &Environment<'_>,
    reader: &dyn DatabaseReader,
) -> Result<SharedCommand, SqlError> {
    let rows = writes.rows_since_definition();
    let last = Segment {
        rows: &rows,
        catalog: environment.catalog,
        definition: None,
    };
    let mut steps = Vec::new();
    for Segment {
        rows,
        catalog,
        definition,
    } in writes.segments().chain([last])
    {
        let builder = RowBuilder {
            catalog,
            environment,
            reader,
        };
        let rows = rows.iter().filter(|row| {
            row.expected.is_some() || row.before.is_some() || row.after.is_some() || row.has_erasure
        });
        let rows: Vec<_> = rows
            .map(|row| builder.build(row))
            .collect::<Result<_, _>>()?;
        steps.extend((!rows.is_empty()).then_some(Step::Rows(rows)));
        steps.extend(definition.cloned().map(Step::Definition));
    }
    // A write has its own condition.
    let is_implied = |read: &Read| {
        let Read::Row { key, version } = read else {
            return false;
        };
        let found = rows.binary_search_by(|row| (*row.key).cmp(key));
        found.is_ok_and(|index| rows[index].expected == *version && rows[index].after.is_some())
    };
    let reads = reads.into_iter().filter(|read| !is_implied(read)).collect();
    Ok(SharedCommand::Commit(Commit {
        catalog_version,
        reads,
        steps,
    }))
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
            values: row.after.as_deref().map(<[u8]>::to_vec),
            private: Vec::new(),
        };
        let table = table_of(&row.key).and_then(|table| self.catalog.table(table));
        let table =
            table.ok_or_else(|| SqlError::new(SqlState::INTERNAL, "a changed row has no table"))?;
        let private: Vec<_> = self.catalog.private_columns(table).collect();
        let Some(after) = row.after.as_ref().filter(|_| !private.is_empty()) else {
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
        for (account, _) in
            members(self.catalog).filter(|(_, member)| self.catalog.is_granted(*member, role))
        {
            let key = read_key(self.reader, account)?.ok_or_else(|| {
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
