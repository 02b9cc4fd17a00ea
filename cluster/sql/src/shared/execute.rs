//! Execution of a command, as each node runs it.
//!
//! ```text
//! authorize ─▶ check the reads ─▶ run the steps on a WriteSet ─▶ changes ─▶ count the votes
//! ```
//!
//! A vote runs its steps too, so only a valid change gets votes, and the deciding vote costs no more than the
//! others.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use pyralog_primitives::action::{KEY_BYTES_MAX, Key, Name as DatabaseName};
use pyralog_primitives::state_proof::STATE_VALUE_BYTES_MAX;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{
    Address, Compute, GenesisHash, Height, LeafCount, LeafIndex, TimestampMs, TransactionId,
};
use pyralog_records::ColumnValues;
use pyralog_types::command::TableId;
use pyralog_types::{SqlError, SqlState, TimeZone, Timestamp};

use super::command::{Commit, Definition, Read, RowWrite, SchemaChanges, SharedCommand, Step};
use super::members::{OWNERS, Vote, acting_role, is_owner, member_role, owners, read_vote};
use super::meter::{CATALOG_BYTE_COST, DEFINITION_COST, Meter, READ_COST, TEXT_BYTE_COST};
use super::private::{EncryptedValue, Purpose, derive};
use super::schema::{DEFINITION_DEPTH_MAX, check_owners};
use super::state::{
    DatabaseReader, Metadata, READER_KEYS, RowState, SharedStorage, TABLE_VERSIONS, VOTES, encode,
    load_shared_catalog, read, system_key, table_of,
};
use crate::catalog::{Catalog, ColumnPosition, Name, ObjectId, SearchPath, Table};
use crate::ddl::{load_catalog, schema_key};
use crate::privilege::{Required, Route};
use crate::query::Run;
use crate::session::{Environment, NoSystemRelations, Session};
use crate::stack::with_depth;
use crate::write::{Origin, TableRules, WriteSet, Writer, check_deferred};
use crate::{StatementKind, parse_statements, prepare_statement};

/// Maximum number of keys that a command changes. Too low: large tables get no new index. Too high: a command
/// does not fit a block.
pub const CHANGE_COUNT_MAX: usize = 8_192;
/// Maximum length of all values that a command writes. Too low and too high: as above.
pub const CHANGE_BYTES_MAX: usize = 8 << 20;
/// Maximum length of all definitions. Too low: large schemas do not fit. Too high: loading them takes the
/// compute of a block.
const CATALOG_BYTES_MAX: u32 = 512 << 10;
/// Maximum memory of the write set, with its undo log.
const WRITE_SET_BYTES_MAX: usize = 4 * CHANGE_BYTES_MAX;

/// Transaction and block of a command.
#[derive(Clone, Copy, Debug)]
pub struct CommandContext<'a> {
    /// Genesis hash of the network.
    pub genesis: GenesisHash,
    /// The database.
    pub database: &'a DatabaseName,
    /// Account that has signed the command.
    pub sender: Address,
    /// Id of the transaction; the seed of random values in definitions.
    pub transaction: TransactionId,
    /// Height of the block.
    pub height: Height,
    /// Time of the block: `now()` in constraints and definitions.
    pub time: TimestampMs,
    /// Compute that the command may use.
    pub compute_max: Compute,
}

/// Result of a successful command.
#[derive(Clone, Debug)]
pub struct Effects {
    /// New values by key; `None` removes the key.
    pub changes: Vec<(Key, Option<StateValue>)>,
    /// Meaning of the changes.
    pub outcome: Outcome,
}

/// Outcome of a successful command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The changes took effect.
    Committed,
    /// The vote of the sender was recorded, and nothing else has changed.
    Voted {
        /// Number of owners that have voted for the change.
        count: u64,
        /// Number of votes that it needs.
        needed: u64,
    },
}

/// Catalogues that earlier commands have loaded. It must serve only one branch of a chain.
#[derive(Clone, Debug, Default)]
pub struct CatalogCache(BTreeMap<DatabaseName, CachedCatalog>);

#[derive(Clone, Debug)]
struct CachedCatalog {
    catalog: Arc<Catalog>,
    owners: Arc<[Address]>,
    /// Rules by their tables.
    rules: BTreeMap<ObjectId, Arc<TableRules>>,
}

impl CachedCatalog {
    fn new(catalog: Catalog) -> Self {
        Self {
            owners: owners(&catalog).into(),
            catalog: Arc::new(catalog),
            rules: BTreeMap::new(),
        }
    }
}

type Changes = Vec<(Vec<u8>, Option<Vec<u8>>)>;

/// Executes an encoded command. Returns its compute, which is at most the limit, and its effects.
pub fn execute(
    command: &[u8],
    context: &CommandContext<'_>,
    reader: &dyn DatabaseReader,
    cache: &mut CatalogCache,
) -> (Compute, Result<Effects, SqlError>) {
    let meter = Meter::new(reader, context.compute_max);
    let run = AssertUnwindSafe(|| execute_metered(command, context, &meter, cache));
    // A defect of the engine must not let one transaction stop all nodes.
    let Ok(result) = catch_unwind(run) else {
        cache.0.remove(context.database);
        let error = SqlError::new(SqlState::INTERNAL, "the SQL engine has panicked");
        return (context.compute_max, Err(error));
    };
    // A read that exceeds the limit fails with another error.
    (meter.compute(), meter.charge(0).and(result))
}

fn execute_metered(
    command: &[u8],
    context: &CommandContext<'_>,
    meter: &Meter<'_>,
    cache: &mut CatalogCache,
) -> Result<Effects, SqlError> {
    let command = borsh::from_slice(command).map_err(|error| invalid(&error.to_string()))?;
    let database = context.database;
    let (changes, outcome) = match (command, Metadata::read(meter)?) {
        (
            SharedCommand::Create {
                schema_changes,
                definitions,
            },
            None,
        ) => (
            create(schema_changes, definitions, context, meter)?,
            Outcome::Committed,
        ),
        (SharedCommand::Create { .. }, Some(_)) => {
            let message = format!("database \"{database}\" already exists");
            return Err(SqlError::new(SqlState::DUPLICATE_DATABASE, message));
        }
        (_, None) => return Err(undefined(database)),
        (SharedCommand::Commit(commit), Some(metadata)) => {
            let cached = cache.load(context, &metadata, meter)?;
            run_commit(commit, metadata, context, meter, cached)?
        }
        (SharedCommand::PublishKey(key), Some(metadata)) => {
            member_role(
                &cache.load(context, &metadata, meter)?.catalog,
                context.sender,
            )?;
            meter.charge(DEFINITION_COST)?;
            if key.has_small_order() {
                return Err(invalid("the key has small order"));
            }
            let change = (
                system_key(READER_KEYS, context.sender.as_bytes()),
                Some(encode(&key)),
            );
            let changes = vec![change, next_metadata(metadata, context)];
            charge_changes(&changes, meter)?;
            (changes, Outcome::Committed)
        }
    };
    let changes = changes.into_iter().map(|(key, value)| {
        let value = value.map(|value| StateValue::new(value).expect("its length was checked"));
        (Key::new(key).expect("its length was checked"), value)
    });
    Ok(Effects {
        changes: changes.collect(),
        outcome,
    })
}

impl CatalogCache {
    /// Returns the catalogue of a database. The first successful command in a block pays for loading it.
    fn load(
        &mut self,
        context: &CommandContext<'_>,
        metadata: &Metadata,
        meter: &Meter<'_>,
    ) -> Result<&mut CachedCatalog, SqlError> {
        if metadata.height != context.height {
            meter.charge(CATALOG_BYTE_COST * metadata.catalog_bytes as usize)?;
        }
        let cached = self.0.get(context.database);
        if cached.is_none_or(|cached| cached.catalog.version != metadata.catalog_version) {
            let catalog = load_shared_catalog(meter.unmetered, metadata)?;
            self.0
                .insert(context.database.clone(), CachedCatalog::new(catalog));
        }
        Ok(self.0.get_mut(context.database).expect("it was inserted"))
    }
}

fn create(
    schema_changes: SchemaChanges,
    definitions: Vec<Definition>,
    context: &CommandContext<'_>,
    meter: &Meter<'_>,
) -> Result<Changes, SqlError> {
    let metadata = Metadata {
        schema_changes,
        version: LeafCount::new(0),
        catalog_version: LeafCount::new(0),
        catalog_bytes: 0,
        height: context.height,
    };
    let mut empty = CachedCatalog::new(load_shared_catalog(meter, &metadata)?);
    let mut transaction =
        Transaction::new(metadata, context, meter, &mut empty, ObjectId::SUPERUSER)?;
    let first = [
        format!("CREATE ROLE {OWNERS}"),
        format!("CREATE USER {} IN ROLE {OWNERS}", context.sender),
    ];
    for definition in first.map(Definition::new).into_iter().chain(definitions) {
        with_depth(DEFINITION_DEPTH_MAX, || transaction.define(&definition))?;
    }
    transaction.finish()
}

fn run_commit(
    commit: Commit,
    metadata: Metadata,
    context: &CommandContext<'_>,
    meter: &Meter<'_>,
    cached: &mut CachedCatalog,
) -> Result<(Changes, Outcome), SqlError> {
    let (catalog, owners) = (Arc::clone(&cached.catalog), Arc::clone(&cached.owners));
    let member = member_role(&catalog, context.sender)?;
    if commit.catalog_version != metadata.catalog_version {
        return Err(conflict("concurrent DDL"));
    }
    let has_definition = commit
        .steps
        .iter()
        .any(|step| matches!(step, Step::Definition(_)));
    let is_voted = metadata.schema_changes == SchemaChanges::ByVote;
    if is_voted && has_definition && !is_owner(&catalog, member) {
        return Err(denied(
            "only the owners can change the schema of this database".to_owned(),
        ));
    }
    let needed = if is_voted { owners.len() / 2 + 1 } else { 1 };
    for read in &commit.reads {
        check_read(read, meter)?;
    }
    let role = acting_role(&catalog, context.sender)?;
    let mut transaction = Transaction::new(metadata, context, meter, cached, role)?;
    if needed > 1 && !has_definition {
        // With several owners, each has only the privileges of its account.
        transaction.grantee = member;
    }
    for step in &commit.steps {
        match step {
            Step::Rows(rows) => transaction.write_rows(rows)?,
            Step::Definition(definition) => {
                with_depth(DEFINITION_DEPTH_MAX, || transaction.define(definition))?;
            }
        }
    }
    let changes = transaction.finish()?;
    if needed == 1 || !has_definition {
        return Ok((changes, Outcome::Committed));
    }
    let vote = Vote {
        catalog_version: commit.catalog_version,
        steps: commit.steps,
    };
    let ballot = vec![
        (
            system_key(VOTES, context.sender.as_bytes()),
            Some(encode(&vote)),
        ),
        next_metadata(metadata, context),
    ];
    charge_changes(&ballot, meter)?;
    let mut count = 1;
    for owner in owners.iter().filter(|owner| **owner != context.sender) {
        // The cost must not grow with votes that arrive after the sender has estimated it.
        meter.charge(DEFINITION_COST)?;
        count += usize::from(read_vote(meter.unmetered, *owner)?.as_ref() == Some(&vote));
    }
    Ok(if count >= needed {
        (changes, Outcome::Committed)
    } else {
        (
            ballot,
            Outcome::Voted {
                count: count as u64,
                needed: needed as u64,
            },
        )
    })
}

fn check_read(condition: &Read, meter: &Meter<'_>) -> Result<(), SqlError> {
    let holds = match condition {
        Read::Row { key, version } => {
            table_of(key).ok_or_else(|| invalid("a read is not of a row"))?;
            read::<RowState>(meter, key)?.map(|row| row.version) == *version
        }
        Read::Table { table, version } => {
            read::<LeafCount>(meter, &system_key(TABLE_VERSIONS, &table.to_be_bytes()))?
                <= Some(*version)
        }
    };
    holds
        .then_some(())
        .ok_or_else(|| conflict("read/write dependencies among transactions"))
}

/// Returns the change of the metadata after a successful command.
fn next_metadata(metadata: Metadata, context: &CommandContext<'_>) -> (Vec<u8>, Option<Vec<u8>>) {
    let version = LeafCount::new(metadata.version.get() + 1);
    (
        Vec::new(),
        Some(encode(&Metadata {
            version,
            height: context.height,
            ..metadata
        })),
    )
}

/// Checks the limits of changes, and charges for them.
fn charge_changes(changes: &Changes, meter: &Meter<'_>) -> Result<(), SqlError> {
    let exceeds = |what: &str, max: usize| {
        let message = format!("{what} exceeds the limit of {max} in a shared database");
        Err(SqlError::new(SqlState::PROGRAM_LIMIT, message))
    };
    if changes.len() > CHANGE_COUNT_MAX {
        return exceeds(
            "the number of changed rows and index entries",
            CHANGE_COUNT_MAX,
        );
    }
    let mut total = 0;
    for (key, value) in changes {
        let length = value.as_ref().map_or(0, Vec::len);
        total += length;
        if key.len() > KEY_BYTES_MAX {
            return exceeds("the length of a key or index entry", KEY_BYTES_MAX);
        }
        if length > STATE_VALUE_BYTES_MAX {
            return exceeds("the length of a row", STATE_VALUE_BYTES_MAX);
        }
        if total > CHANGE_BYTES_MAX {
            return exceeds("the length of the changed rows", CHANGE_BYTES_MAX);
        }
        meter.charge_write(key.len() + length)?;
    }
    Ok(())
}

pub(super) fn undefined(database: &DatabaseName) -> SqlError {
    let message = format!("database \"{database}\" does not exist");
    SqlError::new(SqlState::UNDEFINED_DATABASE, message)
}

pub(super) fn new_writes(context: &CommandContext<'_>) -> Result<WriteSet, SqlError> {
    let origin = Origin {
        cluster: context.genesis.get(),
        database: Name::new(context.database.as_str())
            .map_err(|error| invalid(&error.to_string()))?,
    };
    Ok(WriteSet::new(origin, WRITE_SET_BYTES_MAX))
}

fn invalid(reason: &str) -> SqlError {
    SqlError::parameter(format!("invalid command: {reason}"))
}

fn conflict(reason: &str) -> SqlError {
    let message = format!("could not serialize access due to {reason}");
    SqlError::new(SqlState::SERIALIZATION_FAILURE, message)
        .with_hint("The transaction might succeed if retried.")
}

fn denied(message: String) -> SqlError {
    SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
}

/// Steps of a command, on top of the state.
struct Transaction<'a> {
    metadata: Metadata,
    context: &'a CommandContext<'a>,
    meter: &'a Meter<'a>,
    cached: &'a mut CachedCatalog,
    /// Role as which the sender acts.
    role: ObjectId,
    /// Role whose privileges permit changes of rows.
    grantee: ObjectId,
    writes: WriteSet,
    /// Private values of the rows that the steps have written.
    private: BTreeMap<Vec<u8>, Vec<(u16, EncryptedValue)>>,
    /// Length of the definitions so far, which a later one copies with the catalogue.
    text_bytes: usize,
    random_count: Cell<u64>,
}

impl<'a> Transaction<'a> {
    fn new(
        metadata: Metadata,
        context: &'a CommandContext<'a>,
        meter: &'a Meter<'a>,
        cached: &'a mut CachedCatalog,
        role: ObjectId,
    ) -> Result<Self, SqlError> {
        Ok(Self {
            metadata,
            context,
            meter,
            cached,
            role,
            grantee: role,
            writes: new_writes(context)?,
            private: BTreeMap::new(),
            text_bytes: 0,
            random_count: Cell::new(0),
        })
    }

    fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(self.writes.catalog().unwrap_or(&self.cached.catalog))
    }

    fn define(&mut self, definition: &Definition) -> Result<(), SqlError> {
        self.text_bytes += definition.text.len();
        let catalog_bytes = self.metadata.catalog_bytes as usize + self.text_bytes;
        self.meter.charge(
            DEFINITION_COST
                + TEXT_BYTE_COST * definition.text.len()
                + CATALOG_BYTE_COST * catalog_bytes,
        )?;
        let (catalog, role) = (self.catalog(), ObjectId::new(definition.role));
        if catalog.role(role).is_none() || !catalog.is_member(self.role, role) {
            return Err(denied(format!("permission denied to set role {role}")));
        }
        let schemas = definition.search_path.iter().map(|name| Name::new(name));
        let schemas = schemas
            .collect::<Result<_, _>>()
            .map_err(|error| invalid(&error.to_string()))?;
        let mut search_path = SearchPath::new(schemas);
        if let Some(usable) = catalog.usable_path(&search_path, role) {
            search_path = usable;
        }
        let session = BlockSession {
            context: self.context,
            role,
            time_zone: TimeZone::from_setting(&definition.time_zone)
                .ok_or_else(|| invalid("unknown time zone"))?,
            random_count: &self.random_count,
            meter: Some(self.meter),
        };
        let environment = Environment {
            catalog: &catalog,
            search_path: &search_path,
            storage: &SharedStorage::new(self.meter),
            session: &session,
            system: &NoSystemRelations,
        };
        let not_one = || invalid("a definition must be exactly one DDL statement");
        let [syntax] =
            <[_; 1]>::try_from(parse_statements(&definition.text)?).map_err(|_| not_one())?;
        syntax.text.as_ref().ok_or_else(not_one)?;
        if syntax.depth > DEFINITION_DEPTH_MAX {
            let message = format!(
                "a definition in a shared database has at most {DEFINITION_DEPTH_MAX} levels"
            );
            return Err(SqlError::new(SqlState::TOO_COMPLEX, message));
        }
        let statement = prepare_statement(&syntax, &[], &environment)?;
        debug_assert!(matches!(statement.kind(), StatementKind::Definition));
        crate::execute(
            &statement,
            Vec::new(),
            self.meter.limits(),
            &environment,
            &mut self.writes,
        )?;
        if self.writes.has_temporary() {
            return Err(invalid("a definition creates a temporary object"));
        }
        check_deferred(self.meter.limits(), &environment, &mut self.writes)
    }

    fn write_rows(&mut self, rows: &[RowWrite]) -> Result<(), SqlError> {
        if !rows.is_sorted_by(|one, next| one.key < next.key) {
            return Err(invalid("the keys of the rows do not ascend"));
        }
        let catalog = self.catalog();
        for row in rows {
            let table = table_of(&row.key).and_then(|table| catalog.table(table));
            let table = table.ok_or_else(|| invalid("a key is not of a row in a table"))?;
            let current = read::<RowState>(self.meter, &row.key)?;
            if current.as_ref().map(|current| current.version) != row.expected_version {
                return Err(conflict("concurrent update"));
            }
            let before = self
                .private
                .remove(&row.key)
                .or(current.map(|current| current.private));
            let after = private_values(row, before.unwrap_or_default(), table, &catalog)?;
            self.private.insert(row.key.clone(), after);
        }
        let session = BlockSession::new(self.context, self.role, &self.random_count);
        let environment = Environment {
            catalog: &catalog,
            search_path: &SearchPath::new(Vec::new()),
            storage: &SharedStorage::new(self.meter),
            session: &session,
            system: &NoSystemRelations,
        };
        // From now on, no constraint is deferred.
        check_deferred(self.meter.limits(), &environment, &mut self.writes)?;
        let mut changed_rules = BTreeMap::new();
        let known = if self.writes.catalog().is_some() {
            self.meter.charge(
                CATALOG_BYTE_COST * (self.metadata.catalog_bytes as usize + self.text_bytes),
            )?;
            &mut changed_rules
        } else {
            &mut self.cached.rules
        };
        let run = Run::new(Vec::new(), self.meter.limits());
        let mut writer = Writer::new(&environment, &mut self.writes, &run);
        for rules in known.values() {
            writer.add_rules(rules);
        }
        let mut changes = Vec::with_capacity(rows.len());
        for row in rows {
            let rules = writer.rules(table_of(&row.key).expect("it was checked"))?;
            changes.push((rules, row));
        }
        let grantee = self.grantee;
        let result = writer.apply_rows(&changes, &|table, needed| {
            let checked = catalog.authorize(grantee, table.id, Required::All(needed), Route::Direct);
checked.map_err(|error| {
                error
                    .with_hint("If there are several owners, they need a GRANT too. Referential actions need privileges on the referencing table.")
            })
        });
        known.extend(
            writer
                .bound_rules()
                .map(|rules| (rules.table.id, Arc::clone(rules))),
        );
        result
    }

    /// Returns the changes of the state.
    fn finish(mut self) -> Result<Changes, SqlError> {
        let parts = self.writes.to_parts()?;
        let version = self.metadata.version;
        let next_version = LeafCount::new(version.get() + 1);
        let (mut changes, mut tables) = (Changes::new(), BTreeSet::new());
        for schema in &parts.schemas {
            changes.push((schema_key(schema.hash().get()), Some(encode(schema))));
        }
        for write in parts.writes {
            let (key, table) = (write.key.as_bytes(), write.key.table());
            let values = (!write.is_deletion).then(|| write.row.values.into_vec());
            let private = if let Some(private) = self.private.remove(key) {
                private
            } else {
                // A definition has written the row.
                let before = read::<RowState>(self.meter, key)?;
                if table == TableId::DEFINITIONS {
                    self.resize_catalog(before.as_ref().map(|row| &row.values), values.as_ref())?;
                    self.metadata.catalog_version = next_version;
                }
                before.map(|row| row.private).unwrap_or_default()
            };
            let row = values.map(|values| RowState {
                version: LeafIndex::new(version.get()),
                signer: self.context.sender,
                height: self.context.height,
                time: self.context.time,
                schema: write.row.schema,
                values,
                private,
            });
            tables.insert(table);
            changes.push((key.to_vec(), row.as_ref().map(encode)));
        }
        for write in parts.index_writes {
            changes.push((
                write.key.as_bytes().to_vec(),
                write.row.map(|row| row.as_bytes().to_vec()),
            ));
        }
        for table in tables {
            changes.push((
                system_key(TABLE_VERSIONS, &table.get().to_be_bytes()),
                Some(encode(&next_version)),
            ));
        }
        if let Some(catalog) = self.writes.catalog() {
            check_owners(catalog)?;
            // A catalogue that does not load would make the database unusable for good.
            self.meter
                .charge(CATALOG_BYTE_COST * self.metadata.catalog_bytes as usize)?;
            let storage = SharedStorage::new(self.meter.unmetered);
            load_catalog(&self.writes.over(&storage), next_version)?;
        }
        if self.metadata.catalog_bytes > CATALOG_BYTES_MAX {
            let message = format!(
                "the definitions of a shared database have at most {CATALOG_BYTES_MAX} bytes"
            );
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
        }
        changes.push(next_metadata(self.metadata, self.context));
        charge_changes(&changes, self.meter)?;
        Ok(changes)
    }

    fn resize_catalog(
        &mut self,
        old: Option<&Vec<u8>>,
        new: Option<&Vec<u8>>,
    ) -> Result<(), SqlError> {
        let bytes = self.metadata.catalog_bytes as usize + new.map_or(0, Vec::len)
            - old.map_or(0, Vec::len);
        self.metadata.catalog_bytes =
            u32::try_from(bytes).map_err(|error| invalid(&error.to_string()))?;
        Ok(())
    }
}

/// Returns the private values of a row after a write, and checks them as far as their ciphertext permits.
fn private_values(
    write: &RowWrite,
    before: Vec<(u16, EncryptedValue)>,
    table: &Table,
    catalog: &Catalog,
) -> Result<Vec<(u16, EncryptedValue)>, SqlError> {
    let is_private = |column: u16| catalog.is_private(table.id, ColumnPosition::new(column));
    if write.private.iter().any(|(column, _)| !is_private(*column)) {
        return Err(invalid("a public column has an encrypted value"));
    }
    let Some(public) = &write.values else {
        return Ok(Vec::new());
    };
    let mut cells = ColumnValues::new(public).zip(0..=u16::MAX);
    if cells.any(|(cell, column)| is_private(column) && !matches!(cell, Ok(None))) {
        return Err(invalid("a private column has a public value"));
    }
    let before = before
        .into_iter()
        .map(|(column, value)| (column, Some(value)));
    let mut values: BTreeMap<_, _> = before.chain(write.private.iter().cloned()).collect();
    let mut after = Vec::new();
    for (position, _) in catalog.private_columns(table) {
        let column = &table.columns[position.to_index()];
        match values.remove(&position.get()).flatten() {
            Some(value) => after.push((position.get(), value)),
            None if column.is_nullable => {}
            None => {
                let (column, table) = (&column.name, &table.name);
                let message = format!(
                    "null value in column \"{column}\" of relation \"{table}\" violates not-null constraint"
                );
                return Err(SqlError::new(SqlState::NOT_NULL_VIOLATION, message));
            }
        }
    }
    Ok(after)
}

/// Session whose clock and randomness come from the block and the transaction.
pub(super) struct BlockSession<'a> {
    context: &'a CommandContext<'a>,
    role: ObjectId,
    time_zone: TimeZone,
    random_count: &'a Cell<u64>,
    /// Meter for binding stored expressions; `None` if a cache decides whether they are bound.
    meter: Option<&'a Meter<'a>>,
}

impl<'a> BlockSession<'a> {
    pub(super) fn new(
        context: &'a CommandContext<'a>,
        role: ObjectId,
        random_count: &'a Cell<u64>,
    ) -> Self {
        Self {
            context,
            role,
            time_zone: TimeZone::UTC,
            random_count,
            meter: None,
        }
    }
}

impl Session for BlockSession<'_> {
    fn transaction_time(&self) -> Timestamp {
        let micros = i64::try_from(self.context.time.get().saturating_mul(1_000));
        micros
            .ok()
            .and_then(Timestamp::new)
            .unwrap_or(Timestamp::INFINITY)
    }

    fn random_bytes(&self) -> Result<[u8; 16], SqlError> {
        let number = self.random_count.replace(self.random_count.get() + 1);
        let bytes = derive(Purpose::Random, &(self.context.transaction, number));
        Ok(*bytes.first_chunk().expect("it has 32 bytes"))
    }

    fn charge_binding(&self, text: &str) -> Result<(), SqlError> {
        self.meter.map_or(Ok(()), |meter| {
            meter.charge(READ_COST + TEXT_BYTE_COST * text.len())
        })
    }

    fn time_zone(&self) -> &TimeZone {
        &self.time_zone
    }

    fn role(&self) -> ObjectId {
        self.role
    }

    fn database_name(&self) -> &str {
        self.context.database.as_str()
    }
}
