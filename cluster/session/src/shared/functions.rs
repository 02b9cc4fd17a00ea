//! The SQL functions of shared databases, and the relation `pyralog_members`.

use std::sync::Arc;

use pyralog_primitives::Address;
use pyralog_primitives::codec::{Canonical as _, List};
use pyralog_sql::catalog::{Name, ObjectId, Privileges, SystemRows};
use pyralog_sql::shared::print_steps;
use pyralog_sql::{
    Environment, Required, Route, Session as _, SqlType, SystemRelation, VirtualRelation,
};
use pyralog_tables::{
    AbsenceProof, DatabaseReader as _, RowState, SharedCommand, SharedRowProof, TableState, Vote,
    read_reader_key, read_schema, table_of,
};
use pyralog_types::{Datum, SqlError, SqlState, Text, encode_cell};

use super::commit::no_key;
use super::{Shared, SharedRows};
use crate::commands::serialization_failure;
use crate::context::{Context, void};
use crate::database::{WeakDatabase, read_error};
use crate::leader::wait_blocking;

/// Name of the relation in `pg_catalog`.
pub(crate) const MEMBERS: &str = "pyralog_members";
/// Id of the relation. `PostgreSQL` 15 does not use it.
const ID: ObjectId = ObjectId::new(15_998);

/// Returns the relation with the members of a shared database.
pub(crate) fn members_relation(database: WeakDatabase) -> SystemRelation {
    let name = |name| Name::new(name).expect("the name is short");
    let columns = [
        ("account", SqlType::Text),
        ("is_owner", SqlType::Bool),
        ("has_key", SqlType::Bool),
        ("vote", SqlType::Text),
        ("vote_id", SqlType::Text),
    ];
    let rows = move |environment: &Environment<'_>| {
        let database = database
            .upgrade()
            .ok_or_else(|| read_error("the database is closed"))?;
        let snapshot = database.snapshot()?;
        let mut members = Vec::new();
        if let Some(rows) = snapshot.rows.shared() {
            for account in rows.compiled().members() {
                environment.session.check_canceled()?;
                members.push(member_row(account, rows)?);
            }
        }
        Ok(vec![Arc::new(SystemRows::new(ID, members))])
    };
    SystemRelation::Rows(Arc::new(VirtualRelation {
        id: ID,
        name: name(MEMBERS),
        columns: columns
            .map(|(column, sql_type)| (name(column), sql_type))
            .into(),
        rows: Box::new(rows),
    }))
}

/// Returns the vote of a member, unless it has expired.
fn open_vote(account: Address, rows: &SharedRows) -> Result<Option<Vote>, SqlError> {
    Ok(Vote::read(&rows.state, account)?
        .filter(|vote| vote.catalog_version == rows.catalog.version))
}

fn member_row(account: Address, rows: &SharedRows) -> Result<Vec<Datum>, SqlError> {
    let text = |text: String| Text::new(text).map_or(Datum::Null, Datum::Text);
    let vote = open_vote(account, rows)?;
    Ok(vec![
        text(account.to_string()),
        Datum::Bool(rows.compiled().is_owner(account)),
        Datum::Bool(read_reader_key(&rows.state, account)?.is_some()),
        vote.as_ref()
            .map(|vote| print_steps(&vote.steps, rows.compiled()))
            .transpose()?
            .map_or(Datum::Null, text),
        vote.map_or(Datum::Null, |vote| text(vote.id().to_string())),
    ])
}

impl Context<'_> {
    fn shared(&self, function: &str) -> Result<&Shared, SqlError> {
        let shared = self.client.database.kind().as_shared();
        shared.ok_or_else(|| {
            SqlError::unsupported(format!("{function} outside of a shared database"))
        })
    }

    /// Publishes the key to which others encrypt private columns for the node: `publish_key()`.
    pub(crate) fn publish_key(&self) -> Result<Datum, SqlError> {
        self.check_writable("publish_key()")?;
        let shared = self.shared("publish_key")?;
        let command =
            SharedCommand::PublishKey(shared.secret.as_ref().ok_or_else(no_key)?.public_key());
        wait_blocking(shared.send(&command, self.client.account, &self.client.interrupt))?;
        Ok(void())
    }

    /// Sends the steps of another owner's vote, outside of the transaction: `approve_vote(vote_id)`.
    pub(crate) fn approve_vote(&self, arguments: &[Datum]) -> Result<Datum, SqlError> {
        self.check_writable("approve_vote()")?;
        let (shared, snapshot) = (
            self.shared("approve_vote")?,
            self.client.database.snapshot()?,
        );
        if self.is_in_block {
            return Err(SqlError::new(
                SqlState::ACTIVE_TRANSACTION,
                "approve_vote() cannot run inside a transaction block",
            ));
        }
        if !self.catalog.is_superuser(self.role()) {
            return Err(SqlError::new(
                SqlState::INSUFFICIENT_PRIVILEGE,
                "only the owners can vote",
            ));
        }
        let (rows, id) = (snapshot.shared_rows(), arguments[0].to_string());
        for account in rows.compiled().members() {
            if let Some(vote) = open_vote(account, rows)?.filter(|vote| vote.id().to_string() == id)
            {
                wait_blocking(shared.send(
                    &rows.commit(vote.reads, vote.steps),
                    self.client.account,
                    &self.client.interrupt,
                ))?;
                return Ok(void());
            }
        }
        Err(SqlError::new(
            SqlState::UNDEFINED_OBJECT,
            format!("no open vote has the id {id}"),
        )
        .with_hint("pyralog_members shows the open votes. They expire when the schema changes."))
    }

    /// Creates a proof file that no row has a primary key: `prove_absent(table, values)`.
    pub(crate) fn prove_absent(&self, arguments: &[Datum]) -> Result<Datum, SqlError> {
        let (shared, snapshot) = (
            self.shared("prove_absent")?,
            self.client.database.snapshot()?,
        );
        let ([Datum::Int8(id), Datum::Array(values)], rows) = (arguments, snapshot.shared_rows())
        else {
            return Ok(Datum::Null);
        };
        let (id, compiled) = (
            ObjectId::new(u32::try_from(*id).unwrap_or(0)),
            rows.compiled(),
        );
        let table = TableState::read(&rows.state, id)?.ok_or_else(|| {
            SqlError::new(
                SqlState::WRONG_OBJECT_TYPE,
                "the relation is not a committed table of the shared database",
            )
        })?;
        rows.catalog.authorize(
            self.role(),
            id,
            Required::All(Privileges::SELECT),
            Route::Direct,
        )?;
        let (columns, values) = (compiled.key_columns(id), values.elements());
        if columns.is_empty() {
            return Err(SqlError::unsupported(
                "proving absence in a table whose rows are not stored by a primary key",
            )
            .with_hint("Copy the rows to a table whose CREATE TABLE has the primary key."));
        }
        if columns.len() != values.len() || values.iter().any(Datum::is_null) {
            return Err(SqlError::parameter(format!(
                "the primary key has {} columns; pass a value for each",
                columns.len()
            )));
        }
        let mut cells = vec![Vec::new(); columns.len()];
        for ((position, value), cell) in columns.iter().zip(values).zip(&mut cells) {
            let column_type = compiled.column_type(compiled.column(id, *position)?.value_type)?;
            encode_cell(
                &column_type.parse_in(&value.to_string(), &self.time_zone)?,
                cell,
            );
        }
        let schema = read_schema(&rows.state, table.schema)?;
        let key = AbsenceProof::row_key(&schema, &cells)?;
        if rows.state.get(&key)?.is_some() {
            return Err(SqlError::parameter("a row has this key"));
        }
        let prove = |key: &[u8]| {
            let key = rows
                .state
                .state_key(key)
                .ok_or_else(|| SqlError::parameter("the key is longer than that of any row"))?;
            wait_blocking(shared.chain.prove(key, rows.metadata.height))
        };
        let proof = AbsenceProof::new(prove(&key)?, prove(&TableState::key(id))?, schema, cells);
        proof
            .open(rows.metadata.height, rows.metadata.height)
            .map_err(|_| serialization_failure("concurrent update"))?;
        Ok(Datum::Bytea(proof.encode().into()))
    }

    /// Creates a proof file that discloses the named private columns: `prove_row(_key, columns)`.
    pub(crate) fn prove_row(&self, arguments: &[Datum]) -> Result<Datum, SqlError> {
        let shared = self.shared("prove_row")?;
        let snapshot = self.client.database.snapshot()?;
        let rows = snapshot.shared_rows();
        let no_row = || {
            SqlError::parameter("no committed row has this key")
                .with_hint("The column _key has the key of a row.")
        };
        let Some(Datum::Bytea(key)) = arguments.first() else {
            return Ok(Datum::Null);
        };
        let table = table_of(key)
            .and_then(|table| rows.catalog.table(table))
            .ok_or_else(no_row)?;
        rows.catalog.authorize(
            self.role(),
            table.id,
            Required::All(Privileges::SELECT),
            Route::Direct,
        )?;
        let stored = RowState::decode(&rows.state.get(key)?.ok_or_else(no_row)?)?;
        let state_key = rows.state.state_key(key).ok_or_else(no_row)?;
        let chain = wait_blocking(shared.chain.prove(state_key, stored.height))?;
        let proved = SharedRowProof::claimed_row(&chain).filter(|(.., proved)| *proved == stored);
        proved.ok_or_else(|| serialization_failure("concurrent update"))?;
        let names = match arguments.get(1) {
            Some(Datum::Array(names)) => names.elements(),
            _ => &[],
        };
        let mut disclosures = Vec::new();
        for name in names.iter().map(ToString::to_string) {
            let (position, _) = table.find_column(&name).ok_or_else(|| {
                let message = format!(
                    "column \"{name}\" of table \"{}\" does not exist",
                    table.name
                );
                SqlError::new(SqlState::UNDEFINED_COLUMN, message)
            })?;
            if let Some((column, value)) = stored
                .private
                .iter()
                .find(|(column, _)| *column == position.get())
            {
                let opened = rows
                    .secret
                    .as_ref()
                    .and_then(|secret| secret.open(key, *column, value));
                disclosures.push(opened.ok_or_else(|| {
                    let message = format!("this node cannot decrypt column \"{name}\" of the row");
                    SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
                })?);
            }
        }
        let disclosures =
            List::new(disclosures).map_err(|error| SqlError::parameter(error.to_string()))?;
        let proof =
            SharedRowProof::new(chain, read_schema(&rows.state, stored.schema)?, disclosures);
        Ok(Datum::Bytea(proof.encode().into()))
    }
}
