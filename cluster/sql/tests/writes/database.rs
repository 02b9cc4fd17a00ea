//! Database in memory that executes statements like a session.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_primitives::{Address, Compute, Hash, TimestampMs};
use pyralog_sql::catalog::{Catalog, Name, ObjectId, Relation, SearchPath};
use pyralog_sql::definition::{add_temporary, drop_on_commit, load_catalog};
use pyralog_sql::query::Limits;
use pyralog_sql::shared::{
    MemoryDatabase, Metadata, SchemaChanges, SharedStorage, build_commit, build_create,
    load_shared_catalog,
};
use pyralog_sql::write::{Origin, Savepoint, WriteSet, check_deferred, set_constraints};
use pyralog_sql::{
    Environment, NoSystemRelations, Session, SessionCommand, StatementKind, Syntax, execute,
    parse_statements, prepare_statement,
};
use pyralog_types::storage::Storage;
use pyralog_types::{Datum, SqlError, SqlState, Timestamp};

use crate::partition::Partition;

/// Owner of the shared database, and the time of its blocks.
const SENDER: (Address, TimestampMs) = (Address::new([1; 20]), TimestampMs::new(1_715_941_230_123));
const UNLIMITED: Compute = Compute::new(u64::MAX);

/// Session with a fixed clock and sequences in memory.
#[derive(Clone)]
pub(crate) struct TestSession {
    catalog: RefCell<Arc<Catalog>>,
    /// Last numbers, and whether they were taken.
    sequences: RefCell<BTreeMap<ObjectId, (i64, bool)>>,
    last: Cell<Option<i64>>,
    next_row: Cell<i64>,
}

impl Session for TestSession {
    fn transaction_time(&self) -> Timestamp {
        Timestamp::new(1_715_941_230_123_456).unwrap()
    }

    fn random_bytes(&self) -> Result<[u8; 16], SqlError> {
        let next = self.next_row_number()?;
        let mut bytes = [7; 16];
        bytes[..8].copy_from_slice(&next.to_le_bytes());
        Ok(bytes)
    }

    fn next_row_number(&self) -> Result<i64, SqlError> {
        self.next_row.set(self.next_row.get() + 1);
        Ok(self.next_row.get())
    }

    fn next_sequence_value(&self, sequence: ObjectId) -> Result<i64, SqlError> {
        let catalog = self.catalog.borrow();
        let mut sequences = self.sequences.borrow_mut();
        let state = sequences.get(&sequence).copied();
        let next = match (catalog.relation(sequence), state) {
            (_, Some((next, false))) => next,
            (Some(Relation::Sequence(found)), state) => {
                found.next_value(state.map(|(last, _)| last))?
            }
            (_, state) => state.map_or(1, |(last, _)| last + 1),
        };
        sequences.insert(sequence, (next, true));
        self.last.set(Some(next));
        Ok(next)
    }

    fn last_sequence_value(&self, sequence: Option<ObjectId>) -> Result<i64, SqlError> {
        let last = match sequence {
            Some(sequence) => {
                let sequences = self.sequences.borrow();
                sequences.get(&sequence).map(|(last, _)| *last)
            }
            None => self.last.get(),
        };
        let message = "currval of sequence is not yet defined in this session";
        last.ok_or_else(|| SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message))
    }

    fn set_sequence_value(
        &self,
        sequence: ObjectId,
        value: i64,
        is_called: bool,
    ) -> Result<(), SqlError> {
        self.sequences
            .borrow_mut()
            .insert(sequence, (value, is_called));
        Ok(())
    }
}

/// Answer to a statement: the number of rows, and their values as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Answer {
    pub(crate) count: usize,
    pub(crate) rows: Vec<Vec<Option<String>>>,
}

/// Kind of a database.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Local,
    /// Each commit is a command that the rules of the chain execute.
    Shared,
}

#[derive(Clone)]
enum Rows {
    Local(Partition),
    Shared(MemoryDatabase),
}

#[derive(Clone)]
pub(crate) struct Database {
    /// Limits of each statement.
    pub(crate) limits: Limits,
    rows: Rows,
    catalog: Arc<Catalog>,
    writes: WriteSet,
    session: TestSession,
    search_path: SearchPath,
    is_in_block: bool,
    savepoints: Vec<(Name, Savepoint)>,
}

fn new_writes() -> WriteSet {
    let database = Name::new("test").unwrap();
    let cluster = Hash::ZERO;
    WriteSet::new(Origin { cluster, database }, 64 << 20)
}

impl Database {
    pub(crate) fn new() -> Self {
        Self::with_mode(Mode::Local)
    }

    pub(crate) fn with_mode(mode: Mode) -> Self {
        let rows = match mode {
            Mode::Local => Rows::Local(Partition::default()),
            Mode::Shared => {
                let mut database =
                    MemoryDatabase::new("test".parse().unwrap(), BTreeMap::new()).unwrap();
                let create = build_create(SchemaChanges::ByOwner, SENDER.0, &[]);
                database
                    .apply(SENDER, &create.encode(), UNLIMITED)
                    .1
                    .unwrap();
                Rows::Shared(database)
            }
        };
        let catalog = Arc::new(rows.load_catalog().unwrap());
        Self {
            limits: Limits {
                work_units: 20_000_000,
                ..Limits::default()
            },
            rows,
            session: TestSession {
                catalog: RefCell::new(Arc::clone(&catalog)),
                sequences: RefCell::default(),
                last: Cell::new(None),
                // Like ids, they are above the numbers that definitions give to rows.
                next_row: Cell::new(if mode == Mode::Shared { 1 << 40 } else { 0 }),
            },
            catalog,
            writes: new_writes(),
            search_path: SearchPath::default().with_temporary(),
            is_in_block: false,
            savepoints: Vec::new(),
        }
    }

    /// Executes the only statement of a text.
    pub(crate) fn execute(&mut self, text: &str) -> Result<Answer, SqlError> {
        let mut answer = Answer {
            count: 0,
            rows: Vec::new(),
        };
        for statement in parse_statements(text)? {
            answer = match statement.session_command() {
                Some(command) => self.execute_command(&command.clone())?,
                None => self.execute_statement(&statement)?,
            };
        }
        Ok(answer)
    }

    pub(crate) fn writes(&mut self) -> &mut WriteSet {
        &mut self.writes
    }

    /// Runs something with the snapshot and the changes of the transaction.
    pub(crate) fn with_environment<T>(
        &mut self,
        run: impl FnOnce(&Environment<'_>, &mut WriteSet) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let catalog = self.writes.catalog().unwrap_or(&self.catalog);
        let catalog = Arc::clone(catalog);
        *self.session.catalog.borrow_mut() = Arc::clone(&catalog);
        let storage: &dyn Storage = match &self.rows {
            Rows::Local(partition) => partition,
            Rows::Shared(database) => &SharedStorage::new(database),
        };
        let environment = Environment {
            catalog: &catalog,
            search_path: &self.search_path,
            storage,
            session: &self.session,
            system: &NoSystemRelations,
        };
        run(&environment, &mut self.writes)
    }

    /// Executes a statement. Its parameters are NULL.
    fn execute_statement(&mut self, syntax: &Syntax) -> Result<Answer, SqlError> {
        let limits = self.limits.clone();
        let answer = self.with_environment(|environment, writes| {
            let prepared = prepare_statement(syntax, &[], environment)?;
            if let StatementKind::Session(_) = prepared.kind() {
                return Err(SqlError::unsupported("this command in a test"));
            }
            let parameters = vec![Datum::Null; prepared.parameters().len()];
            let result = execute(&prepared, parameters, limits, environment, writes)?;
            for (key, lock) in writes.locks() {
                assert!(lock.state.holds(key, environment.storage).unwrap());
            }
            let columns = prepared.columns().unwrap_or_default();
            let rows = result.rows.iter().map(|row| {
                assert_eq!(row.len(), columns.len());
                let values = row.iter().zip(columns).map(|(datum, column)| {
                    let is_null = datum.is_null();
                    (!is_null)
                        .then(|| column.text(datum, environment))
                        .transpose()
                });
                values.collect::<Result<Vec<_>, _>>()
            });
            Ok(Answer {
                count: result.tag.row_count.unwrap_or(0),
                rows: rows.collect::<Result<_, _>>()?,
            })
        })?;
        if !self.is_in_block {
            self.commit()?;
        }
        Ok(answer)
    }

    fn execute_command(&mut self, command: &SessionCommand) -> Result<Answer, SqlError> {
        let unknown = |name: &Name| {
            let message = format!("savepoint \"{name}\" does not exist");
            SqlError::new(SqlState::INVALID_SAVEPOINT, message)
        };
        match command {
            SessionCommand::Begin(_) => self.is_in_block = true,
            SessionCommand::Commit(_) => {
                self.is_in_block = false;
                self.commit()?;
            }
            SessionCommand::Rollback(_) => {
                self.is_in_block = false;
                self.savepoints.clear();
                self.writes.end_transaction(false);
            }
            SessionCommand::Savepoint(name) => {
                let savepoint = self.writes.savepoint();
                self.savepoints.push((name.clone(), savepoint));
            }
            SessionCommand::Release(name) => {
                let found = self.savepoints.iter().rposition(|(other, _)| other == name);
                self.savepoints
                    .truncate(found.ok_or_else(|| unknown(name))?);
            }
            SessionCommand::RollbackTo(name) => {
                let found = self.savepoints.iter().rposition(|(other, _)| other == name);
                let found = found.ok_or_else(|| unknown(name))?;
                self.savepoints.truncate(found + 1);
                self.writes.rollback_to(self.savepoints[found].1);
            }
            SessionCommand::SetConstraints { names, is_deferred } => {
                let limits = self.limits.clone();
                self.with_environment(|environment, writes| {
                    set_constraints(names, *is_deferred, limits, environment, writes)
                })?;
            }
            _ => return Err(SqlError::unsupported("this command in a test")),
        }
        Ok(Answer {
            count: 0,
            rows: Vec::new(),
        })
    }

    fn commit(&mut self) -> Result<(), SqlError> {
        self.savepoints.clear();
        let limits = self.limits.clone();
        let checked = self.with_environment(|environment, writes| {
            check_deferred(limits.clone(), environment, writes)?;
            drop_on_commit(limits, environment, writes)
        });
        if let Err(error) = checked.and_then(|()| self.apply()) {
            self.writes.end_transaction(false);
            return Err(error);
        }
        let expected = self.writes.catalog().map(Arc::clone);
        if let Some(expected) = expected {
            let mut catalog = self.rows.load_catalog()?;
            add_temporary(&self.writes, &mut catalog);
            let relations =
                |catalog: &Catalog| format!("{:?}", catalog.relations().collect::<Vec<_>>());
            assert_eq!(
                relations(&catalog),
                relations(&expected),
                "the catalogue changed"
            );
            assert_eq!(catalog.next_id(), expected.next_id());
            self.catalog = Arc::new(catalog);
        }
        self.writes.end_transaction(true);
        Ok(())
    }

    fn apply(&mut self) -> Result<(), SqlError> {
        let parts = self.writes.to_parts()?;
        if self.writes.is_empty() {
            return Ok(());
        }
        let database = match &mut self.rows {
            Rows::Local(partition) => {
                partition.apply(parts);
                partition.check();
                return Ok(());
            }
            Rows::Shared(database) => database,
        };
        let environment = Environment {
            catalog: self.writes.catalog().unwrap_or(&self.catalog),
            search_path: &self.search_path,
            storage: &SharedStorage::new(database),
            session: &self.session,
            system: &NoSystemRelations,
        };
        let command = build_commit(
            &self.writes,
            (self.catalog.version, Vec::new()),
            &environment,
            database,
        )?;
        let (_, effects) = database.apply(SENDER, &command.encode(), UNLIMITED);
        effects.map(drop)
    }
}

impl Rows {
    fn load_catalog(&self) -> Result<Catalog, SqlError> {
        match self {
            Self::Local(partition) => load_catalog(partition, partition.version()),
            Self::Shared(database) => {
                load_shared_catalog(database, &Metadata::read(database)?.unwrap())
            }
        }
    }
}
