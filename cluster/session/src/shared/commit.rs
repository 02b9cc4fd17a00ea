//! Commit of a transaction in a shared database.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use pyralog_pgwire::Interrupt;
use pyralog_pgwire::session::Execution;
use pyralog_primitives::action::Name as DatabaseName;
use pyralog_primitives::text::encode_hex;
use pyralog_primitives::{Address, Compute, LeafCount, LeafIndex};
use pyralog_sql::TableLockMode;
use pyralog_sql::catalog::{Name, ObjectId, Relation};
use pyralog_sql::lock::TableLock;
use pyralog_sql::shared::{build_commit, build_create};
use pyralog_sql::write::{LockState, RowLock};
use pyralog_tables::{
    CatalogCache, CommandContext, Outcome, Read, SchemaChanges, SharedCommand, Step, execute,
    table_of,
};
use pyralog_types::command::Condition;
use pyralog_types::storage::Storage;
use pyralog_types::{Datum, SqlError, SqlState};
use tokio::task::block_in_place;

use super::{Shared, SharedChain, StateRows, Submitted, node_account};
use crate::commands::serialization_failure;
use crate::cursor::Cursor;
use crate::database::{Snapshot, now};
use crate::session::ClientSession;
use crate::statement::Statement;

/// Name for `SHOW` of the command of the transaction so far, for a client that signs it.
pub(crate) const COMMAND_SETTING: &str = "pyralog.command";

/// Attempts of a single statement that conflicts with other nodes. Too low: updates of a hot row fail. Too
/// high: a statement that always loses pays for many transactions.
pub(super) const ATTEMPT_COUNT_MAX: usize = 32;
/// Compute beyond that of the dry run, besides an eighth of it. Too low: a command fails if rows have grown.
/// Too high: blocks hold fewer commands.
const COMPUTE_MARGIN: u64 = 10_000;
/// Length up to which a dry run stays on its thread. Too low: more hand-overs. Too high: other sessions wait.
const SHORT_COMMAND_BYTES_MAX: usize = 4 << 10;

/// Rows and tables that a transaction has locked, each with the number of those before it.
#[derive(Default)]
pub(crate) struct LockedReads(BTreeMap<Read, usize>);

impl LockedReads {
    /// Adds the row locks of a statement that writes.
    pub(crate) fn add_rows(&mut self, locks: &[(Arc<[u8]>, RowLock)]) {
        for (key, lock) in locks {
            if let LockState::Row(version) = lock.state {
                self.add_row(key, version);
            }
        }
    }

    pub(crate) fn add_row(&mut self, key: &[u8], version: Option<LeafIndex>) {
        if table_of(key).is_some() {
            self.add(Read::Row {
                key: key.to_vec(),
                version,
            });
        }
    }

    /// Adds the tables whose locks keep writers out, from a version of the database on.
    pub(crate) fn add_tables(&mut self, locks: &[TableLock], version: LeafCount) {
        for lock in locks
            .iter()
            .filter(|lock| lock.mode >= TableLockMode::Share)
        {
            self.add(Read::Table {
                table: lock.relation.get(),
                version,
            });
        }
    }

    fn add(&mut self, read: Read) {
        let count = self.count();
        self.0.entry(read).or_insert(count);
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// Keeps only the first reads.
    pub(crate) fn truncate(&mut self, count: usize) {
        self.0.retain(|_, position| *position < count);
    }
}

/// Converts a read of a serializable transaction; `None` if it is not of a shared table.
fn to_read(condition: &Condition, snapshot: &Snapshot) -> Result<Option<Read>, SqlError> {
    let Condition::Unchanged { start, end } = condition else {
        return Ok(None);
    };
    let (key, table) = (start.as_bytes(), ObjectId::new(start.table().get()));
    if table < ObjectId::FIRST_USER || table.is_temporary() {
        return Ok(None);
    }
    if !start.is_row() || end.as_bytes().strip_prefix(key) != Some(&[0]) {
        return Ok(Some(Read::Table {
            table: table.get(),
            version: snapshot.rows.version(),
        }));
    }
    let mut version = None;
    snapshot
        .rows
        .get_row(key, &mut |row| version = row.version)?;
    Ok(Some(Read::Row {
        key: key.to_vec(),
        version,
    }))
}

pub(super) fn no_key() -> SqlError {
    SqlError::new(
        SqlState::READ_ONLY_TRANSACTION,
        "this node has no key to sign with",
    )
    .with_hint("Start the node with --account-key NAME.")
}

/// Executes a command on the latest state, as the first one of the next block. Returns the compute to pay for.
fn dry_run(
    chain: &dyn SharedChain,
    database: &DatabaseName,
    sender: Address,
    command: &[u8],
    cache: &Mutex<CatalogCache>,
) -> Result<Compute, SqlError> {
    let state = StateRows::new(chain, database.clone())?;
    let compute_max = chain.compute_max(command.len())?;
    let context = CommandContext {
        genesis: chain.genesis(),
        database,
        sender,
        height: state.head().next().unwrap_or(state.head()),
        time: now().1,
        compute_max,
    };
    let run = || {
        let mut cache = cache.lock().unwrap_or_else(PoisonError::into_inner);
        execute(command, &context, &state, &mut cache)
    };
    let (compute, result) = if command.len() > SHORT_COMMAND_BYTES_MAX {
        block_in_place(run)
    } else {
        run()
    };
    result?;
    Ok(compute_max.min(Compute::new(
        compute.get() + compute.get() / 8 + COMPUTE_MARGIN,
    )))
}

/// Sends a command with the key of the node, and waits for its block.
pub(super) async fn send(
    chain: &dyn SharedChain,
    database: &DatabaseName,
    command: &SharedCommand,
    cache: &Mutex<CatalogCache>,
    interrupt: &Interrupt,
) -> Result<(), SqlError> {
    let (command, sender) = (command.encode(), node_account(chain).ok_or_else(no_key)?);
    let compute = dry_run(chain, database, sender, &command, cache).map_err(|error| {
        match error.state() {
            // The statements have checked both against older rows.
            SqlState::UNIQUE_VIOLATION | SqlState::FOREIGN_KEY_VIOLATION => {
                serialization_failure("concurrent update").with_detail(error.message())
            }
            _ => error,
        }
    })?;
    match chain.submit(database, command, compute, interrupt).await? {
        Submitted::Applied(Outcome::Committed) => Ok(()),
        Submitted::Applied(Outcome::Voted { count, needed }) => {
            let message = format!("the change needs the votes of {needed} owners, and has {count}");
            Err(SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message)
                .with_detail("Your vote is recorded, and replaces any earlier one of yours. Nothing else has changed.")
                .with_hint(
                    "Other owners read it in pyralog_members, and vote with approve_vote(vote_id). Send a migration as one transaction.",
                ))
        }
        Submitted::Failed => Err(serialization_failure("concurrent update")),
    }
}

impl Shared {
    /// Like [`send`], for a session that acts as an account.
    pub(super) async fn send(
        &self,
        command: &SharedCommand,
        account: Option<Address>,
        interrupt: &Interrupt,
    ) -> Result<(), SqlError> {
        if let Some(account) = account.filter(|account| Some(*account) != self.account()) {
            let message = format!("this node cannot sign for account {account}");
            return Err(SqlError::new(SqlState::READ_ONLY_TRANSACTION, message)
                .with_hint("Use `pyralog tx sql`."));
        }
        send(&*self.chain, &self.name, command, &self.catalogs, interrupt).await
    }
}

impl ClientSession {
    /// Returns the command with the changes of the transaction.
    fn build_shared_command(
        &mut self,
        latest: &Snapshot,
    ) -> Result<SharedCommand, pyralog_pgwire::SqlError> {
        let catalog = self.catalog(latest);
        let transaction = self.begin();
        let writes = Arc::clone(&transaction.writes);
        let mut reads: BTreeSet<Read> = transaction.locked.reads.0.keys().cloned().collect();
        if let Some(snapshot) = transaction.fixed_snapshot() {
            for condition in transaction.reads.clone().into_conditions() {
                reads.extend(to_read(&condition, snapshot)?);
            }
        }
        // Definitions of other tables do not concern the changes.
        let first = transaction
            .catalog
            .clone()
            .filter(|first| first.version != latest.catalog.version);
        if let Some(first) = first
            && (writes.definition_count() > 0
                || !first.has_same_rules(&latest.catalog, &writes.to_parts()?.tables()))
        {
            return Err(serialization_failure("concurrent DDL").into());
        }
        let (state, reads) = (&latest.shared_rows().state, reads.into_iter().collect());
        let mut commit = self.with_environment(&catalog, &latest.rows, |environment, _| {
            build_commit(&writes, &latest.catalog, reads, environment, state)
        })?;
        for (id, drawn) in &self.numbers.drawn {
            if let Some(Relation::Sequence(sequence)) = catalog.relation(*id) {
                commit.steps.push(drawn.to_step(sequence)?);
            }
        }
        for (sequence, state) in self.numbers.uncommitted() {
            if catalog.relation(sequence).is_some() {
                commit.steps.push(Step::SetValue {
                    sequence,
                    value: state.last_value,
                    is_called: state.is_called,
                });
            }
        }
        Ok(SharedCommand::Commit(commit))
    }

    /// Commits the changes of the transaction.
    pub(crate) async fn commit_shared(&mut self) -> Result<(), pyralog_pgwire::SqlError> {
        let command = self.build_shared_command(&self.client.database.snapshot()?)?;
        let client = &self.client;
        let shared = client
            .database
            .kind()
            .as_shared()
            .expect("the database is shared");
        Ok(shared
            .send(&command, client.account, &client.interrupt)
            .await?)
    }

    /// Returns the compute of the transaction so far, and in hex its command and catalogue, separated by spaces.
    pub(crate) fn show_command(&mut self) -> Result<String, pyralog_pgwire::SqlError> {
        let latest = self.client.database.snapshot()?;
        let command = self.build_shared_command(&latest)?.encode();
        let shared = self
            .client
            .database
            .kind()
            .as_shared()
            .expect("the database is shared");
        let sender = self.client.account.ok_or_else(no_key)?;
        let compute = dry_run(
            &*shared.chain,
            &shared.name,
            sender,
            &command,
            &shared.catalogs,
        )?;
        Ok(format!(
            "{} {} {}",
            compute.get(),
            encode_hex(&command),
            encode_hex(&latest.shared_rows().compiled().encode())
        ))
    }

    /// Executes the only statement of a transaction, and commits it. Repeats both after a conflict.
    pub(crate) async fn execute_and_commit(
        &mut self,
        statement: &Statement,
        parameters: Vec<Datum>,
    ) -> Result<Execution<Cursor>, pyralog_pgwire::SqlError> {
        let event_count = self.events.len();
        let mut attempt_count = 1;
        loop {
            let execution = self.dispatch(statement, parameters.clone()).await?;
            match self.commit().await {
                Err(error)
                    if error.code() == SqlState::SERIALIZATION_FAILURE.code()
                        && attempt_count < ATTEMPT_COUNT_MAX => {}
                committed => return committed.map(|()| execution),
            }
            attempt_count += 1;
            self.client.interrupt.check()?;
            self.events.truncate(event_count);
        }
    }

    /// Executes `CREATE DATABASE … WITH (shared)`.
    pub(crate) async fn create_shared_database(
        &mut self,
        name: &Name,
        schema_changes: SchemaChanges,
    ) -> Result<(), pyralog_pgwire::SqlError> {
        if self.begin().is_block {
            return Err(pyralog_pgwire::SqlError::new(
                "25001",
                "CREATE DATABASE cannot run inside a transaction block",
            ));
        }
        let (database, catalog) = (&self.client.database, self.latest_catalog()?);
        let Some(shared) = database.shared_databases() else {
            let hint = "Connect to the database \"pyralog\" of a node; a server without a chain has no shared databases.";
            return Err(SqlError::unsupported("CREATE DATABASE here")
                .with_hint(hint)
                .into());
        };
        if !catalog.is_superuser(self.settings.current.current_role().id) {
            return Err(SqlError::new(
                SqlState::INSUFFICIENT_PRIVILEGE,
                "permission denied to create database",
            )
            .into());
        }
        if *name == database.origin().database {
            return Err(SqlError::new(
                SqlState::DUPLICATE_DATABASE,
                format!("database \"{name}\" already exists"),
            )
            .into());
        }
        let name = DatabaseName::new(&**name)
            .map_err(|error| SqlError::new(SqlState::INVALID_NAME, error.to_string()))?;
        let chain = &*shared.chain;
        let members = chain.consortium().map_err(SqlError::from)?;
        let command = build_create(
            schema_changes,
            node_account(chain).ok_or_else(no_key)?,
            &members,
        );
        Ok(send(
            chain,
            &name,
            &command,
            &Mutex::default(),
            &self.client.interrupt,
        )
        .await?)
    }
}
