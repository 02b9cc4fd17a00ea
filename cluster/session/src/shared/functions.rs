//! The SQL functions `prove_row` and `publish_key`, and the relation `pyralog_members`.

use std::sync::Arc;

use pyralog_primitives::codec::{Canonical as _, List};
use pyralog_sql::catalog::{Name, ObjectId, Privileges, SystemRows};
use pyralog_sql::shared::{
    DatabaseReader as _, MemberInfo, RowState, SharedCommand, SharedRowProof, Step, list_members,
    read_schema, table_of,
};
use pyralog_sql::{
    Environment, Required, Route, Session as _, SqlType, SystemRelation, VirtualRelation,
};
use pyralog_types::{Datum, SqlError, SqlState, Text};

use super::Shared;
use super::commit::no_key;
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
    ];
    let rows = move |_: &Environment<'_>| {
        let database = database
            .upgrade()
            .ok_or_else(|| read_error("the database is closed"))?;
        let snapshot = database.snapshot()?;
        let members = match snapshot.rows.shared() {
            Some(rows) => list_members(&rows.state, &rows.catalog)?,
            None => Vec::new(),
        };
        Ok(vec![Arc::new(SystemRows::new(
            ID,
            members.iter().map(member_row).collect(),
        ))])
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

fn member_row(member: &MemberInfo) -> Vec<Datum> {
    let text = |text: String| Text::new(text).map_or(Datum::Null, Datum::Text);
    let vote = member.vote.as_ref().map(|steps| {
        let statements = steps.iter().map(|step| match step {
            Step::Definition(definition) => format!("{};", definition.text),
            Step::Rows(rows) => format!("-- changes of {} rows", rows.len()),
        });
        statements.collect::<Vec<_>>().join("\n")
    });
    vec![
        text(member.account.to_string()),
        Datum::Bool(member.is_owner),
        Datum::Bool(member.has_key),
        vote.map_or(Datum::Null, text),
    ]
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

    /// Creates a proof file that discloses the named private columns: `prove_row(_key, columns)`.
    pub(crate) fn prove_row(&self, arguments: &[Datum]) -> Result<Datum, SqlError> {
        let shared = self.shared("prove_row")?;
        let snapshot = self.client.database.snapshot()?;
        let rows = snapshot.rows.shared().expect("the database is shared");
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
        let proof = SharedRowProof::new(chain, read_schema(&rows.state, &stored)?, disclosures);
        Ok(Datum::Bytea(proof.encode().into()))
    }
}
