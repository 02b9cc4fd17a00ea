//! Execution of a command, as each node runs it.
//!
//! ```text
//! authorize ─▶ check the reads ─▶ run the steps on an Overlay ─▶ changes ─▶ count the votes
//! ```
//!
//! A vote runs its steps too, so only a valid change gets votes, and the deciding vote costs no more than the
//! others.

mod define;
mod row;
mod rows;

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_primitives::action::{Key, Name as DatabaseName};
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Address, Compute, GenesisHash, Height, LeafCount, TimestampMs};
use pyralog_records::SchemaHash;
use pyralog_types::{Datum, ObjectId, SchemaChanges, SqlError, SqlState, Timestamp};

use crate::catalog::{Actor, CompiledCatalog, OWNERS};
use crate::command::{Commit, Read, SharedCommand, Step};
use crate::error::{conflict, denied, ensure, invalid};
use crate::expression::Input;
use crate::form::{Change, Object, Sequence, privilege};
use crate::meter::{BYTE_COST, Meter, READER_KEY_COST, SEEK_COST, STEP_COST};
use crate::overlay::Overlay;
use crate::private::ReaderKey;
use crate::sequence::Counter;
use crate::state::{
    DatabaseReader, Metadata, READER_KEYS, RowState, TableState, encode, system_key, table_of,
};
use crate::vote::Vote;

/// Transaction and block of a command.
#[derive(Clone, Copy, Debug)]
pub struct CommandContext<'a> {
    /// Genesis hash of the network.
    pub genesis: GenesisHash,
    /// The database.
    pub database: &'a DatabaseName,
    /// Account that has signed the command.
    pub sender: Address,
    /// Height of the block.
    pub height: Height,
    /// Time of the block: `now()` in checks.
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
pub struct CatalogCache(BTreeMap<DatabaseName, (LeafCount, Arc<CompiledCatalog>)>);

/// Executes an encoded command. Returns its compute, which is at most the limit, and its effects.
pub fn execute(
    command: &[u8],
    context: &CommandContext<'_>,
    reader: &dyn DatabaseReader,
    cache: &mut CatalogCache,
) -> (Compute, Result<Effects, SqlError>) {
    let meter = Meter::new(context.compute_max);
    let result = execute_metered(command, context, reader, &meter, cache);
    (meter.compute(), result)
}

fn execute_metered(
    command: &[u8],
    context: &CommandContext<'_>,
    reader: &dyn DatabaseReader,
    meter: &Meter,
    cache: &mut CatalogCache,
) -> Result<Effects, SqlError> {
    meter.charge(2 * BYTE_COST * command.len())?;
    let (command, database) = (SharedCommand::decode(command)?, context.database);
    let state = Overlay::new(reader, meter);
    match (command, state.read::<Metadata>(&[])?) {
        (
            SharedCommand::Create {
                schema_changes,
                steps,
            },
            None,
        ) => Transaction::create(schema_changes, state, context)?.run(&steps),
        (SharedCommand::Create { .. }, Some(_)) => Err(SqlError::new(
            SqlState::DUPLICATE_DATABASE,
            format!("database \"{database}\" already exists"),
        )),
        (_, None) => Err(SqlError::new(
            SqlState::UNDEFINED_DATABASE,
            format!("database \"{database}\" does not exist"),
        )),
        (SharedCommand::Commit(commit), Some(metadata)) => {
            let catalog = cache.load(context, &metadata, reader, meter)?;
            Transaction::new(metadata, catalog, state, context)?.commit(commit, reader)
        }
        (SharedCommand::PublishKey(key), Some(metadata)) => {
            let catalog = cache.load(context, &metadata, reader, meter)?;
            Transaction::new(metadata, catalog, state, context)?.publish_key(key)
        }
    }
}

impl CatalogCache {
    /// Returns the catalogue of a database. The first successful command in a block pays for loading it.
    fn load(
        &mut self,
        context: &CommandContext<'_>,
        metadata: &Metadata,
        reader: &dyn DatabaseReader,
        meter: &Meter,
    ) -> Result<Arc<CompiledCatalog>, SqlError> {
        if metadata.height != context.height {
            meter.charge(SEEK_COST + metadata.catalog_cost as usize)?;
        }
        if let Some((version, catalog)) = self.0.get(context.database)
            && *version == metadata.catalog_version
        {
            return Ok(Arc::clone(catalog));
        }
        let catalog = Arc::new(CompiledCatalog::load(reader, metadata)?);
        self.0.insert(
            context.database.clone(),
            (metadata.catalog_version, Arc::clone(&catalog)),
        );
        Ok(catalog)
    }
}

/// Steps of a command, on top of the state.
struct Transaction<'a> {
    /// Metadata before the command.
    metadata: Metadata,
    context: &'a CommandContext<'a>,
    catalog: Arc<CompiledCatalog>,
    actor: Actor,
    state: Overlay<'a>,
    /// Schemas of the tables whose state has the version of this command.
    touched: BTreeMap<ObjectId, SchemaHash>,
    has_definition: bool,
}

impl<'a> Transaction<'a> {
    fn new(
        metadata: Metadata,
        catalog: Arc<CompiledCatalog>,
        state: Overlay<'a>,
        context: &'a CommandContext<'a>,
    ) -> Result<Self, SqlError> {
        let actor = Actor::new(catalog.acting_role(context.sender)?, &catalog, state.meter)?;
        Ok(Self {
            metadata,
            context,
            catalog,
            actor,
            state,
            touched: BTreeMap::new(),
            has_definition: false,
        })
    }

    fn create(
        schema_changes: SchemaChanges,
        state: Overlay<'a>,
        context: &'a CommandContext<'a>,
    ) -> Result<Self, SqlError> {
        state.meter.charge(SEEK_COST)?;
        let (catalog, version) = (
            Arc::new(CompiledCatalog::initial(context.sender)),
            LeafCount::new(0),
        );
        let metadata = Metadata {
            schema_changes,
            version,
            catalog_version: version,
            catalog_cost: 0,
            next_id: catalog.next_id(),
            height: context.height,
        };
        let mut transaction = Self::new(metadata, Arc::clone(&catalog), state, context)?;
        for (key, object) in catalog.objects() {
            transaction.store_object(&Change::put(key.id, key.part, object.clone()))?;
        }
        Ok(transaction)
    }

    fn publish_key(mut self, key: ReaderKey) -> Result<Effects, SqlError> {
        self.state.meter.charge(READER_KEY_COST)?;
        ensure(!key.has_small_order(), "the key must not have small order")?;
        self.state.set(
            system_key(READER_KEYS, self.context.sender.as_bytes()),
            Some(encode(&key)),
        )?;
        self.finish()
    }

    fn commit(
        mut self,
        commit: Commit,
        reader: &'a dyn DatabaseReader,
    ) -> Result<Effects, SqlError> {
        let (catalog, sender, meter) = (
            Arc::clone(&self.catalog),
            self.context.sender,
            self.state.meter,
        );
        if commit.catalog_version != self.metadata.catalog_version
            || commit.catalog_hash != catalog.hash()
        {
            return Err(conflict("concurrent DDL"));
        }
        let has_definition = commit
            .steps
            .iter()
            .any(|step| matches!(step, Step::Definition(_)));
        let is_voted = self.metadata.schema_changes == SchemaChanges::ByVote;
        if is_voted && has_definition && !catalog.is_owner(sender) {
            return Err(denied(
                "only the owners can change the schema of this database",
            ));
        }
        commit
            .reads
            .iter()
            .try_for_each(|read| self.check_read(read))?;
        let needed = if is_voted {
            catalog.owners.len() / 2 + 1
        } else {
            1
        };
        if needed == 1 {
            return self.run(&commit.steps);
        }
        if !has_definition {
            // With several owners, each has only the privileges of its account.
            self.actor = Actor::new(catalog.member_role(sender)?, &catalog, meter)?;
            return self.run(&commit.steps);
        }
        let mut ballot = Self::new(
            self.metadata,
            Arc::clone(&catalog),
            Overlay::new(reader, meter),
            self.context,
        )?;
        // The votes must expire even if no object changes, or one owner could repeat the steps.
        self.has_definition = true;
        let effects = self.run(&commit.steps)?;
        let vote = Vote {
            catalog_version: commit.catalog_version,
            reads: commit.reads,
            steps: commit.steps,
        };
        let others = catalog
            .owners
            .iter()
            .copied()
            .filter(|owner| *owner != sender);
        let count = 1 + vote.cast(sender, others, reader, &mut ballot.state)?;
        let voted = Effects {
            outcome: Outcome::Voted {
                count: count as u64,
                needed: needed as u64,
            },
            ..ballot.finish()?
        };
        Ok(if count >= needed { effects } else { voted })
    }

    fn check_read(&self, read: &Read) -> Result<(), SqlError> {
        let holds = match read {
            Read::Row { key, version } => {
                ensure(table_of(key).is_some(), "a key must be that of a row")?;
                self.state.read::<RowState>(key)?.map(|row| row.version) == *version
            }
            Read::Table { table, version } => self
                .state
                .read::<TableState>(&TableState::key(ObjectId::new(*table)))?
                .is_none_or(|state| state.version <= *version),
        };
        holds
            .then_some(())
            .ok_or_else(|| conflict("read/write dependencies among transactions"))
    }

    fn run(mut self, steps: &[Step]) -> Result<Effects, SqlError> {
        for step in steps {
            self.state.meter.charge(STEP_COST)?;
            match *step {
                Step::Rows(ref rows) => self.write_rows(rows)?,
                Step::Definition(ref definition) => self.define(definition)?,
                Step::Advance {
                    sequence,
                    first,
                    count,
                } => self.advance(sequence, first, count)?,
                Step::SetValue {
                    sequence,
                    value,
                    is_called,
                } => self.set_value(sequence, value, is_called)?,
            }
        }
        self.finish()
    }

    fn finish(mut self) -> Result<Effects, SqlError> {
        let mut metadata = Metadata {
            version: self.next_version(),
            height: self.context.height,
            ..self.metadata
        };
        if self.has_definition {
            if self.catalog.owners.is_empty() {
                let message = format!(
                    "a shared database needs at least one account in the role \"{OWNERS}\""
                );
                return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS, message));
            }
            // The next command of the block loads it for free.
            self.state.meter.charge(SEEK_COST + self.catalog.cost)?;
            metadata.catalog_version = metadata.version;
            metadata.catalog_cost = self.catalog.cost.try_into().expect("the cost is limited");
            metadata.next_id = self.catalog.next_id();
        }
        self.state.set(Vec::new(), Some(encode(&metadata)))?;
        Ok(Effects {
            changes: self.state.into_changes()?,
            outcome: Outcome::Committed,
        })
    }

    fn next_version(&self) -> LeafCount {
        LeafCount::new(self.metadata.version.get() + 1)
    }

    fn input<'r>(&self, row: &'r [Datum]) -> Input<'r>
    where
        'a: 'r,
    {
        let micros = i64::try_from(self.context.time.get().saturating_mul(1_000));
        Input {
            row,
            now: micros
                .ok()
                .and_then(Timestamp::new)
                .unwrap_or(Timestamp::INFINITY),
            meter: self.state.meter,
        }
    }

    /// Records that the rows of a table change, and returns its schema.
    fn touch_table(&mut self, table: ObjectId) -> Result<SchemaHash, SqlError> {
        if let Some(schema) = self.touched.get(&table) {
            return Ok(*schema);
        }
        let key = TableState::key(table);
        let state: TableState = self
            .state
            .read(&key)?
            .ok_or_else(|| invalid("a table must exist"))?;
        self.state.set(
            key,
            Some(encode(&TableState {
                version: self.next_version(),
                ..state
            })),
        )?;
        self.touched.insert(table, state.schema);
        Ok(state.schema)
    }

    fn sequence(&self, id: ObjectId) -> Result<&Sequence, SqlError> {
        match self.catalog.object(id) {
            Some(Object::Sequence(_, sequence)) => Ok(sequence),
            _ => Err(invalid("a sequence must exist")),
        }
    }

    fn advance(&mut self, id: ObjectId, first: i64, count: u16) -> Result<(), SqlError> {
        let (sequence, meter) = (self.sequence(id)?, self.state.meter);
        let authorize = |id, privileges| self.actor.authorize(id, privileges, &self.catalog, meter);
        if sequence.column.is_none_or(|(table, _)| {
            authorize(table, privilege::INSERT | privilege::UPDATE).is_err()
        }) {
            authorize(id, privilege::USAGE | privilege::UPDATE)?;
        }
        ensure(count > 0, "a range of numbers must not be empty")?;
        meter.charge(STEP_COST * usize::from(count))?;
        let mut counter = self
            .state
            .read(&Counter::key(id))?
            .unwrap_or(Counter::new(sequence));
        if counter.advance(sequence) != Some(first) {
            return Err(conflict("concurrent use of a sequence"));
        }
        ensure(
            (1..count).all(|_| counter.advance(sequence).is_some()),
            "a range of numbers must be within its sequence",
        )?;
        self.state.set(Counter::key(id), Some(encode(&counter)))
    }

    fn set_value(&mut self, id: ObjectId, value: i64, is_called: bool) -> Result<(), SqlError> {
        let sequence = self.sequence(id)?;
        self.actor
            .authorize(id, privilege::UPDATE, &self.catalog, self.state.meter)?;
        ensure(
            (sequence.min..=sequence.max).contains(&value),
            "a number must be within its sequence",
        )?;
        let counter = Counter {
            last_value: value,
            is_called,
            reset_version: self.next_version(),
        };
        self.state.set(Counter::key(id), Some(encode(&counter)))
    }
}
