//! Shared database in memory, without a chain.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_primitives::action::Name as DatabaseName;
use pyralog_primitives::state::VisitRow;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{
    Address, Compute, Domain, GenesisHash, Hash, Height, TimestampMs, TransactionId,
};
use pyralog_types::storage::{Direction, KeyRange, StorageError};
use pyralog_types::{Datum, SqlError};

use super::build::build_commit;
use super::command::SharedCommand;
use super::execute::{BlockSession, CatalogCache, CommandContext, Effects, execute, new_writes};
use super::members::acting_role;
use super::state::{DatabaseReader, Metadata, SharedStorage, load_shared_catalog};
use crate::catalog::{Catalog, SearchPath};
use crate::query::Limits;
use crate::session::{Environment, NoSystemRelations};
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

    fn context<'a>(
        &self,
        database: &'a DatabaseName,
        sender: Address,
        input: &[u8],
    ) -> CommandContext<'a> {
        CommandContext {
            genesis: GenesisHash::new(Hash::ZERO),
            database,
            sender,
            transaction: TransactionId::new(Domain::DatabaseSecret.hash(input)),
            height: self.height.next().unwrap_or(self.height),
            time: TimestampMs::new(0),
            compute_max: Compute::new(u64::MAX),
        }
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
            ..self.context(&name, sender, command)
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
        let first = self
            .catalog
            .as_ref()
            .ok_or_else(|| super::execute::undefined(&self.name))?;
        let context = self.context(&self.name, sender, text.as_bytes());
        let random_count = Cell::new(0);
        let session = BlockSession::new(&context, acting_role(first, sender)?, &random_count);
        let (storage, search_path) = (SharedStorage::new(self), SearchPath::default());
        let (mut writes, mut rows) = (new_writes(&context)?, Vec::new());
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
            build_commit(&writes, first.version, Vec::new(), &environment, self)?,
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
