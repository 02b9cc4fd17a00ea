//! Shared database on a ledger, with a copy in memory from which commands are built.

use std::sync::{Arc, LazyLock};

use pyralog_chain::{ActionError, Ledger};
use pyralog_genesis::{Genesis, Parameters};
use pyralog_primitives::action::{Action, Name, SqlCommand};
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Address, Amount, ByteCount, Compute, GenesisHash, Height, TimestampMs};
use pyralog_records::push_value;
use pyralog_sql::shared::MemoryDatabase;
use pyralog_tables::form::{
    self, Change, Constraint, Deferral, Expression, Object, ObjectId, Part, Rule,
};
use pyralog_tables::{
    CatalogCache, CommandContext, Commit, CompiledCatalog, Definition, Effects, RowState, RowWrite,
    SharedCommand, Step, execute,
};
use pyralog_types::{ColumnOrder, Datum, IndexId, KeyBuilder, SqlError, encode_cell};

use crate::action_chain::BALANCE;
use crate::fixtures::{MemoryStore, address, body, commit_next_block, genesis, key, new_ledger};

/// Memory of a command, as the specification promises it.
const MEMORY_BYTES_MAX: u64 = 64 << 20;
pub(super) const COMPUTE_MAX: Compute = Compute::new(50_000_000);
pub(super) const LEDGER_BYTES_MAX: ByteCount = ByteCount::new(1 << 30);
const NAME: Name = Name::from_static("test");
const TIME: TimestampMs = TimestampMs::new(1_700_000_000_000);
pub(super) const OWNER: usize = 0;
/// The owner, and two other members.
static MEMBERS: LazyLock<[Address; 3]> = LazyLock::new(|| [1, 2, 3].map(address));

#[derive(Clone)]
pub(super) struct Database(pub(super) MemoryDatabase);

pub(super) fn create(schema: &str) -> Vec<u8> {
    MemoryDatabase::build_create(MEMBERS[OWNER], &*MEMBERS, schema)
        .unwrap()
        .encode()
}

pub(super) fn cell(value: &Datum) -> Option<Vec<u8>> {
    (!value.is_null()).then(|| {
        let mut cell = Vec::new();
        encode_cell(value, &mut cell);
        cell
    })
}

pub(super) fn encode_row(row: &[Datum]) -> Vec<u8> {
    let mut values = Vec::new();
    for value in row {
        push_value(cell(value).as_deref(), &mut values);
    }
    values
}

pub(super) fn define(mut changes: Vec<Change>) -> Step {
    changes.sort_by_key(|change| change.key);
    changes.dedup_by_key(|change| change.key);
    Step::Definition(Definition {
        changes,
        rows: Vec::new(),
    })
}

pub(super) fn name_of(id: ObjectId) -> form::Name {
    form::Name::new(&format!("o{id}")).unwrap()
}

pub(super) fn check(id: ObjectId, table: ObjectId, condition: Expression) -> Change {
    let constraint = Constraint {
        table,
        name: name_of(id),
        rule: Rule::Check(condition),
        deferral: Deferral::NotDeferrable,
        is_validated: true,
    };
    Change::put(id, Part::Whole, Object::Constraint(constraint))
}

impl Database {
    pub(super) fn absent() -> Self {
        Self(MemoryDatabase::new(NAME, [].into()).unwrap())
    }

    pub(super) fn new(schema: &str) -> Self {
        let mut database = Self::absent();
        database.apply(OWNER, &create(schema)).1.unwrap();
        database
    }

    pub(super) fn catalog(&self) -> &Arc<CompiledCatalog> {
        self.0.catalog().unwrap().compiled.as_ref().unwrap()
    }

    pub(super) fn id(&self, name: &str) -> ObjectId {
        let mut objects = self.catalog().objects().iter();
        objects
            .find(|(key, object)| {
                key.part == Part::Whole && object.name().is_some_and(|own| **own == *name)
            })
            .unwrap()
            .0
            .id
    }

    pub(super) fn commit(&self, steps: Vec<Step>) -> Vec<u8> {
        let (catalog_version, catalog_hash) =
            (self.0.catalog().unwrap().version, self.catalog().hash());
        SharedCommand::Commit(Commit {
            catalog_version,
            catalog_hash,
            reads: Vec::new(),
            steps,
        })
        .encode()
    }

    pub(super) fn compile(&self, text: &str) -> Result<Vec<Step>, SqlError> {
        let SharedCommand::Commit(commit) = self.0.run(MEMBERS[OWNER], text)?.0 else {
            unreachable!()
        };
        Ok(commit.steps)
    }

    pub(super) fn query(&self, text: &str) -> Result<Vec<Vec<Datum>>, SqlError> {
        let owner = self
            .catalog()
            .members()
            .find(|member| self.catalog().is_owner(*member));
        Ok(self.0.run(owner.unwrap(), text)?.1)
    }

    /// Returns the change that inserts or replaces a row. The number is its key in a table without one.
    pub(super) fn put(&self, table: ObjectId, row: &[Datum], number: i64) -> RowWrite {
        let mut key = KeyBuilder::new(IndexId {
            table: table.get(),
            index: 0,
        });
        let positions = self.catalog().key_columns(table);
        for position in positions {
            key.push(&row[usize::from(*position)], ColumnOrder::ASCENDING);
        }
        if positions.is_empty() {
            key.push(&Datum::Int8(number), ColumnOrder::ASCENDING);
        }
        let key = key.into_bytes();
        let expected_version = self
            .0
            .state()
            .get(&key)
            .map(|value| RowState::decode(value).unwrap().version);
        RowWrite {
            key,
            expected_version,
            values: Some(encode_row(row)),
            private: Vec::new(),
        }
    }

    /// Executes a command. Checks its memory, that the cache changes nothing, and that a reader can load the result.
    pub(super) fn apply(
        &mut self,
        sender: usize,
        command: &[u8],
    ) -> (Compute, Result<Effects, SqlError>) {
        let (sender, height) = (MEMBERS[sender], Height::new(u64::MAX));
        let context = CommandContext {
            genesis: GenesisHash::ZERO,
            database: &NAME,
            sender,
            height,
            time: TIME,
            compute_max: COMPUTE_MAX,
        };
        let mut cold = None;
        let memory = allocation_counter::measure(|| {
            cold = Some(execute(
                command,
                &context,
                &self.0,
                &mut CatalogCache::default(),
            ));
        });
        let (cold, bytes) = (cold.unwrap(), memory.bytes_max);
        assert!(
            bytes <= MEMORY_BYTES_MAX && cold.0 <= COMPUTE_MAX,
            "{bytes} bytes"
        );
        if cold.1.is_err() {
            return cold;
        }
        let (compute, effects) = self.0.apply(sender, TIME, command, COMPUTE_MAX);
        assert_eq!(compute, cold.0);
        (compute, Ok(effects.unwrap()))
    }
}

/// Ledger on which the owner sends commands.
pub(super) struct Network {
    pub(super) genesis: Genesis,
    pub(super) ledger: Ledger<MemoryStore>,
    pub(super) store: MemoryStore,
    pub(super) database: Database,
    nonce: u64,
}

pub(super) fn action(command: Vec<u8>) -> Action {
    Action::Sql {
        database: NAME,
        command: SqlCommand::new(command).unwrap(),
    }
}

impl Network {
    pub(super) fn new(schema: &str) -> Self {
        let genesis = genesis(
            4,
            BALANCE,
            Parameters {
                transaction_bytes_max: ByteCount::new(256 << 10),
                ..Parameters::default()
            },
        );
        let (ledger, store) = new_ledger(&genesis, LEDGER_BYTES_MAX);
        let mut network = Self {
            genesis,
            ledger,
            store,
            database: Database::absent(),
            nonce: 0,
        };
        network.send(create(schema)).unwrap();
        network
    }

    /// Signs a transaction that follows `offset` others in the next block.
    pub(super) fn sign(&self, action: Action, offset: u64, compute_max: Compute) -> Transaction {
        let mut body = body(&self.genesis, 1, self.nonce + offset, vec![action]);
        (body.compute_max, body.fee_max) = (compute_max, Amount::from_tokens(1_000_000));
        body.sign(&key(1)).unwrap()
    }

    pub(super) fn send(&mut self, command: Vec<u8>) -> Result<(), ActionError> {
        let is_applied = self.database.apply(OWNER, &command).1.is_ok();
        let transaction = self.sign(action(command), 0, COMPUTE_MAX);
        self.nonce += 1;
        let batch = commit_next_block(
            &self.genesis,
            &mut self.ledger,
            &self.store,
            vec![transaction],
        );
        let result = match batch.receipts[0].outcome {
            Outcome::Failed { code, .. } => Err(ActionError::from_code(code).unwrap()),
            Outcome::Applied { .. } => Ok(()),
        };
        assert_eq!(result.is_ok(), is_applied, "{result:?}");
        result
    }

    pub(super) fn commit(&mut self, steps: Vec<Step>) -> Result<(), ActionError> {
        self.send(self.database.commit(steps))
    }
}
