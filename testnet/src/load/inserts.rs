//! Single-row inserts into a shared database, as the load of a phase.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use jsonrpsee::http_client::HttpClient;
use pyralog_api::{Hex, PyralogClient};
use pyralog_keys::{AccountIndex, development_key};
use pyralog_primitives::action::{Action, Key, Name, SqlCommand};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{Address, Compute, TimestampMs};
use pyralog_sql::shared::MemoryDatabase;
use pyralog_tables::{Metadata, SharedCommand};
use pyralog_types::SqlError;

use super::accounts::{Accounts, sign_with_compute};
use super::targets::Target;
use super::{LoadError, funding};

/// Number of members that insert. Too low: their pending transactions do not fill the blocks. Too high: the
/// command that creates them does not fit a block.
pub(super) const MEMBER_COUNT: u32 = 200;
/// Compute limit of the command that creates the database: that of a block by default.
const CREATE_COMPUTE: Compute = Compute::new(50_000_000);
/// Compute limit of an insert. It pays for loading the catalogue, as the first one of a block does.
const INSERT_COMPUTE: Compute = Compute::new(500_000);

const TABLE: [&str; 2] = [
    "CREATE TABLE events (id bigint PRIMARY KEY, amount int NOT NULL CHECK (amount > 0), note text)",
    "GRANT INSERT ON events TO PUBLIC",
];

/// New shared database with one table.
pub(super) struct InsertTable {
    name: Name,
    /// The database without rows.
    empty: MemoryDatabase,
    next_id: AtomicU64,
}

fn action(database: &Name, command: &SharedCommand) -> Action {
    Action::Sql {
        database: database.clone(),
        command: SqlCommand::new(command.encode()).expect("it is short"),
    }
}

impl InsertTable {
    /// Creates a database with these members.
    pub(super) async fn create(targets: &[Target], members: &Accounts) -> Result<Self, LoadError> {
        let (client, context) = (&targets[0].client, funding::signing_context(targets).await?);
        let name =
            Name::new(format!("load-{}", context.valid_until)).expect("it has the form of a name");
        let owner = development_key(AccountIndex::new(0).expect("it is the first"));
        let sender = owner.public_key().address();
        let command = MemoryDatabase::build_create(sender, &members.addresses(), &TABLE.join(";"))?;
        let mut empty = MemoryDatabase::new(name.clone(), BTreeMap::new())?;
        empty
            .apply(
                sender,
                TimestampMs::new(0),
                &command.encode(),
                CREATE_COMPUTE,
            )
            .1?;
        let nonce = client.next_nonce(sender).await?;
        let transaction = sign_with_compute(
            &owner,
            nonce,
            vec![action(&name, &command)],
            CREATE_COMPUTE,
            context,
        );
        client.submit_transaction(Hex(transaction)).await?;
        funding::wait_until_none_pending(targets).await?;
        Ok(Self {
            name,
            empty,
            next_id: AtomicU64::new(0),
        })
    }

    /// Returns the action that inserts a new row, and its compute limit.
    pub(super) fn insert(&self, sender: Address) -> (Action, Compute) {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let statement = format!("INSERT INTO events VALUES ({id}, 1, 'received')");
        let (command, _) = self
            .empty
            .run(sender, &statement)
            .expect("the row is valid");
        (action(&self.name, &command), INSERT_COMPUTE)
    }

    /// Returns the number of inserts that have succeeded.
    pub(super) async fn row_count(&self, client: &HttpClient) -> Result<u64, LoadError> {
        let key = StateKey::Row {
            database: self.name.clone(),
            key: Key::default(),
        };
        let value = client.state(key, None).await?.value;
        let metadata = value
            .map(|value| Metadata::decode(&value))
            .transpose()
            .map_err(SqlError::from)?;
        // The first command has created the database.
        Ok(metadata.map_or(0, |metadata| metadata.version.get() - 1))
    }
}
