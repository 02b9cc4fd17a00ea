//! Shared database in memory, without a chain.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_primitives::action::Name as DatabaseName;
use pyralog_primitives::state::VisitRow;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Address, Compute, Domain, GenesisHash, Hash, Height, TimestampMs};
use pyralog_tables::{
    CatalogCache, CommandContext, DatabaseReader, Effects, Metadata, SchemaChanges, SharedCommand,
    execute,
};
use pyralog_types::storage::{Direction, KeyRange, StorageError};
use pyralog_types::{Datum, SqlError, SqlState, Timestamp};

use super::{SharedStorage, build_commit, build_create, load_shared_catalog};
use crate::catalog::{Catalog, Name, ObjectId, SearchPath};
use crate::query::Limits;
use crate::session::{Environment, NoSystemRelations, Session};
use crate::write::{Origin, WriteSet};
use crate::{parse_statements, prepare_statement};

/// Copy of a shared database in memory. Simulations and load tests build their commands with it.
///
/// Its random values are predictable, so the private columns in its commands are not secret.
#[derive(Clone, Debug)]
pub struct MemoryDatabase {
    name: DatabaseName,
    state: BTreeMap<Vec<u8>, StateValue>,
    /// `None` until the database is created.
    catalog: Option<Arc<Catalog>>,
    cache: CatalogCache,
    height: Height,
}

impl MemoryDatabase {
    /// Creates a copy from the keys and values of a database. Without any, the database does not exist yet.
    pub fn new(name: DatabaseName, state: BTreeMap<Vec<u8>, StateValue>) -> Result<Self, SqlError> {
        let mut database = Self {
            name,
            state,
            catalog: None,
            cache: CatalogCache::default(),
            height: Height::new(0),
        };
        database.reload()?;
        Ok(database)
    }

    /// Returns all keys and values.
    pub fn state(&self) -> &BTreeMap<Vec<u8>, StateValue> {
        &self.state
    }

    fn reload(&mut self) -> Result<(), SqlError> {
        let Some(metadata) = Metadata::read(self)? else {
            return Ok(());
        };
        self.height = metadata.height;
        if self.catalog.as_ref().map(|catalog| catalog.version) != Some(metadata.catalog_version) {
            self.catalog = Some(Arc::new(load_shared_catalog(self, &metadata)?));
        }
        Ok(())
    }

    /// Returns the catalogue.
    pub fn catalog(&self) -> Result<&Arc<Catalog>, SqlError> {
        self.catalog.as_ref().ok_or_else(|| {
            SqlError::new(
                SqlState::UNDEFINED_DATABASE,
                format!("database \"{}\" does not exist", self.name),
            )
        })
    }

    /// Returns the command that creates a database without votes, with these members and first statements.
    pub fn build_create(
        creator: Address,
        members: &[Address],
        text: &str,
    ) -> Result<SharedCommand, SqlError> {
        let members: Vec<_> = members
            .iter()
            .map(|member| (String::new(), *member))
            .collect();
        let mut create = build_create(SchemaChanges::ByOwner, creator, &members);
        let mut database = Self::new(DatabaseName::from_static("new"), BTreeMap::new())?;
        database
            .apply(
                creator,
                TimestampMs::new(0),
                &create.encode(),
                Compute::new(u64::MAX),
            )
            .1?;
        if let (SharedCommand::Create { steps, .. }, SharedCommand::Commit(first)) =
            (&mut create, database.run(creator, text)?.0)
        {
            steps.extend(first.steps);
        }
        Ok(create)
    }

    /// Executes an encoded command in a block of its own, like [`execute`], and keeps its changes.
    pub fn apply(
        &mut self,
        sender: Address,
        time: TimestampMs,
        command: &[u8],
        compute_max: Compute,
    ) -> (Compute, Result<Effects, SqlError>) {
        let (name, mut cache) = (self.name.clone(), std::mem::take(&mut self.cache));
        let context = CommandContext {
            time,
            compute_max,
            genesis: GenesisHash::new(Hash::ZERO),
            database: &name,
            sender,
            height: self.height.next().unwrap_or(self.height),
        };
        let (compute, effects) = execute(command, &context, self, &mut cache);
        self.cache = cache;
        let effects = effects.and_then(|effects| {
            for (key, value) in effects.changes.iter().cloned() {
                match value {
                    Some(value) => self.state.insert(key.into_vec(), value),
                    None => self.state.remove(&*key),
                };
            }
            self.reload().map(|()| effects)
        });
        (compute, effects)
    }

    /// Runs statements as a member, and changes nothing. Returns their command, and the rows of the last one.
    ///
    /// The command has no reads as conditions: only the rows that it changes must keep their versions.
    pub fn run(
        &self,
        sender: Address,
        text: &str,
    ) -> Result<(SharedCommand, Vec<Vec<Datum>>), SqlError> {
        let first = self.catalog()?;
        let role = first
            .compiled
            .as_ref()
            .expect("the database is shared")
            .acting_role(sender)?;
        let session = SeededSession {
            role,
            database: &self.name,
            seed: Cell::new(Domain::DatabaseSecret.hash(text.as_bytes())),
        };
        let origin = Origin {
            cluster: Hash::ZERO,
            database: Name::truncated(self.name.as_str()).expect("it is a name"),
        };
        let (storage, search_path) = (SharedStorage::new(self), SearchPath::default());
        let (mut writes, mut rows) = (WriteSet::new(origin, usize::MAX), Vec::new());
        let environment = Environment {
            catalog: first,
            search_path: &search_path,
            storage: &storage,
            session: &session,
            system: &NoSystemRelations,
        };
        let mut catalog = Arc::clone(first);
        for syntax in parse_statements(text)? {
            let environment = Environment {
                catalog: &catalog,
                ..environment
            };
            let statement = prepare_statement(&syntax, &[], &environment)?;
            rows = crate::execute(
                &statement,
                Vec::new(),
                Limits::default(),
                &environment,
                &mut writes,
            )?
            .rows;
            catalog = Arc::clone(writes.catalog().unwrap_or(first));
        }
        let environment = Environment {
            catalog: &catalog,
            ..environment
        };
        Ok((
            SharedCommand::Commit(build_commit(
                &writes,
                first,
                Vec::new(),
                &environment,
                self,
            )?),
            rows,
        ))
    }
}

impl DatabaseReader for MemoryDatabase {
    fn get(&self, key: &[u8]) -> Result<Option<StateValue>, StorageError> {
        Ok(self.state.get(key).cloned())
    }

    fn scan(&self, range: &KeyRange, visit: VisitRow<'_>) -> Result<(), StorageError> {
        let mut found = self
            .state
            .range(range.start.clone()..range.end.clone().max(range.start.clone()));
        let _ = match range.direction {
            Direction::Forward => found.try_for_each(|(key, value)| visit(key, value)),
            Direction::Backward => found.rev().try_for_each(|(key, value)| visit(key, value)),
        };
        Ok(())
    }
}

/// Session whose clock stands still, and whose random values follow from a seed.
struct SeededSession<'a> {
    role: ObjectId,
    database: &'a DatabaseName,
    seed: Cell<Hash>,
}

impl Session for SeededSession<'_> {
    fn transaction_time(&self) -> Timestamp {
        Timestamp::new(0).expect("it is in range")
    }

    fn random_bytes(&self) -> Result<[u8; 16], SqlError> {
        self.seed
            .update(|seed| Domain::DatabaseSecret.hash(seed.as_bytes()));
        Ok(*self
            .seed
            .get()
            .as_bytes()
            .first_chunk()
            .expect("it has 32 bytes"))
    }

    fn next_row_number(&self) -> Result<i64, SqlError> {
        let bytes = *self.random_bytes()?.first_chunk().expect("it has 16 bytes");
        Ok(i64::from_le_bytes(bytes) & i64::MAX)
    }

    fn role(&self) -> ObjectId {
        self.role
    }

    fn database_name(&self) -> &str {
        self.database.as_str()
    }
}
