//! Sessions on shared databases.
//!
//! ```text
//! statement ─▶ SharedRows, on a ChainView
//! COMMIT ─▶ build_commit ─▶ dry run ─▶ SharedChain::submit ─▶ final block
//! ```
//!
//! The dry run executes the command as the chain will. It finds the compute to pay for, and gives errors their
//! messages: a receipt has only a code. So a command that fails on the chain has lost a race.
//!
//! Locks order only the sessions of this node. Rows that a transaction has locked become conditions of its
//! command, so another node cannot change them unnoticed.

mod commit;
mod functions;
mod rows;
mod sequences;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use futures::future::BoxFuture;
use pyralog_pgwire::Interrupt;
use pyralog_pgwire::session::{Login, SessionEvent};
use pyralog_primitives::action::Name as DatabaseName;
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::state::{RowRange, StateKey, VisitRow};
use pyralog_primitives::write_set::{StateValue, WriteSet};
use pyralog_primitives::{Address, Compute, GenesisHash, Height, SecretKey};
use pyralog_sql::catalog::{Catalog, ObjectId, Role, RoleAttribute};
use pyralog_sql::shared::load_shared_catalog;
use pyralog_tables::{CatalogCache, Outcome, ReaderSecret};
use pyralog_types::SqlError;
use pyralog_types::storage::StorageError;

pub(crate) use self::commit::{COMMAND_SETTING, LockedReads};
pub(crate) use self::functions::{MEMBERS, members_relation};
pub(crate) use self::rows::{CURSOR_BITS, SharedRows, StateRows};
pub(crate) use self::sequences::DrawnNumbers;
use self::sequences::Ranges;
use crate::changes::{Page, read_blocks};
use crate::commit::Committed;
use crate::database::{Database, Snapshot, WeakDatabase, read_error};
use crate::kind::{CommitFuture, DatabaseKind, Topology};
use crate::leader::LeaderService;
use crate::session::ClientSession;

/// Setting with the account as which a session acts; empty if it has none. A client sets it when it connects,
/// to sign with a key that the node does not have.
const ACCOUNT_SETTING: &str = "pyralog.account";

/// Maximum number of shared databases in `pg_database`. Too low: some are missing. Too high: reading it takes long.
const LISTED_COUNT_MAX: usize = 10_000;

/// Bits of the worker id in an id.
const WORKER_ID_MASK: u64 = 0x3ff << 13;

/// Chain of a node, as shared databases use it.
pub trait SharedChain: Send + Sync {
    /// Returns the genesis hash.
    fn genesis(&self) -> GenesisHash;

    /// Returns the state after the last final block.
    fn view(&self) -> Result<Arc<dyn ChainView>, StorageError>;

    /// Returns the values that the block of a height has replaced; `None` if they are pruned.
    fn replaced_values(&self, height: Height) -> Result<Option<WriteSet>, StorageError>;

    /// Returns the key with which the node signs commands.
    fn account_key(&self) -> Option<&SecretKey>;

    /// Returns the names and operators of the validators, if they form a consortium.
    fn consortium(&self) -> Result<Vec<(String, Address)>, StorageError>;

    /// Returns the compute that a command of this length may use; an error if it does not fit a transaction.
    fn compute_max(&self, command_bytes: usize) -> Result<Compute, SqlError>;

    /// Signs and submits a command, and waits until its block is final and in the store. After an interrupt
    /// or a timeout, the error says that the result is unknown.
    fn submit<'a>(
        &'a self,
        database: &'a DatabaseName,
        command: Vec<u8>,
        compute: Compute,
        interrupt: &'a Interrupt,
    ) -> BoxFuture<'a, Result<Submitted, SqlError>>;

    /// Proves a key in a state that includes the block of a height. Waits for the header that commits to it.
    fn prove(&self, key: StateKey, height: Height) -> BoxFuture<'_, Result<ChainProof, SqlError>>;
}

/// Snapshot of the state of a chain, with its retained history. Later blocks do not change it.
pub trait ChainView: Send + Sync {
    /// Returns the height of the last block.
    fn head(&self) -> Height;

    /// Returns the names of the first databases.
    fn database_names(&self, count_max: usize) -> Result<Vec<DatabaseName>, StorageError>;

    /// Returns the lowest height whose state is retained.
    fn oldest(&self) -> Height;

    /// Returns the value of a key after the block of a height; after the last block for `None`.
    fn get(
        &self,
        key: &StateKey,
        height: Option<Height>,
    ) -> Result<Option<StateValue>, StorageError>;

    /// Visits a range of rows after the block of a height; after the last block for `None`.
    fn scan_rows(
        &self,
        range: RowRange<'_>,
        height: Option<Height>,
        visit: VisitRow<'_>,
    ) -> Result<(), StorageError>;
}

/// Result of a command on the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Submitted {
    /// The command has succeeded.
    Applied(Outcome),
    /// The command has changed nothing, and never will.
    Failed,
}

/// Shared databases of a node.
pub(crate) struct SharedDatabases {
    pub(crate) chain: Arc<dyn SharedChain>,
    /// Databases that have sessions.
    open: Mutex<BTreeMap<DatabaseName, WeakDatabase>>,
    ranges: Arc<Ranges>,
}

/// Database whose commits the chain orders.
pub(crate) struct Shared {
    /// Local database, which has the users, the memory and the ID service.
    pub(crate) local: Database,
    pub(crate) chain: Arc<dyn SharedChain>,
    pub(crate) name: DatabaseName,
    pub(crate) secret: Option<Arc<ReaderSecret>>,
    /// Cache of the dry runs.
    catalogs: Mutex<CatalogCache>,
    /// Locks of the sessions of this node.
    locks: LeaderService,
    ranges: Arc<Ranges>,
}

impl SharedDatabases {
    pub(crate) fn new(chain: Arc<dyn SharedChain>) -> Self {
        Self {
            chain,
            open: Mutex::default(),
            ranges: Arc::default(),
        }
    }

    pub(crate) fn waiting_session_count(&self) -> usize {
        let open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let databases = open.values().filter_map(WeakDatabase::upgrade);
        databases
            .map(|database| database.waiting_session_count())
            .sum()
    }

    /// Returns a database; `None` if the chain has none with the name.
    pub(crate) fn open(&self, local: &Database, name: &str) -> Result<Option<Database>, SqlError> {
        let Ok(name) = DatabaseName::new(name) else {
            return Ok(None);
        };
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(database) = open.get(&name).and_then(WeakDatabase::upgrade) {
            return Ok(Some(database));
        }
        if StateRows::new(&*self.chain, name.clone())?
            .metadata()?
            .is_none()
        {
            return Ok(None);
        }
        let key = self.chain.account_key();
        let database = Database::open_shared(Shared {
            local: local.clone(),
            chain: Arc::clone(&self.chain),
            secret: key.map(|key| {
                Arc::new(ReaderSecret::derive(
                    key,
                    self.chain.genesis(),
                    name.as_str(),
                ))
            }),
            name: name.clone(),
            catalogs: Mutex::default(),
            ranges: Arc::clone(&self.ranges),
            locks: LeaderService::new(&local.partition_snapshot().map_err(read_error)?)?,
        })?;
        open.retain(|_, database| database.is_open());
        open.insert(name, database.downgrade());
        Ok(Some(database))
    }
}

impl Database {
    /// Returns the names of the local database and of all shared ones.
    pub(crate) fn database_names(&self) -> Result<Vec<String>, SqlError> {
        let local = self.kind().as_shared().map_or(self, |shared| &shared.local);
        let mut names = vec![local.origin().database.to_string()];
        if let Some(shared) = local.shared_databases() {
            let shared = shared.chain.view()?.database_names(LISTED_COUNT_MAX)?;
            names.extend(
                shared
                    .iter()
                    .map(ToString::to_string)
                    .filter(|name| **name != *local.origin().database),
            );
        }
        Ok(names)
    }
}

impl Snapshot {
    pub(crate) fn shared_rows(&self) -> &SharedRows {
        self.rows.shared().expect("the database is shared")
    }
}

impl Shared {
    /// Returns the account of the node.
    fn account(&self) -> Option<Address> {
        node_account(&*self.chain)
    }
}

impl DatabaseKind for Shared {
    fn topology(&self) -> Topology<'_> {
        Topology::Single(&self.locks)
    }

    fn snapshot(&self, database: &Database) -> Result<Snapshot, SqlError> {
        let state = StateRows::new(&*self.chain, self.name.clone())?;
        let metadata = state
            .metadata()?
            .ok_or_else(|| read_error("the database is missing"))?;
        let catalog = database.catalog(metadata.catalog_version, || {
            load_shared_catalog(&state, &metadata)
        })?;
        let rows = database.rows(Some(SharedRows {
            state,
            metadata,
            catalog: Arc::clone(&catalog),
            secret: self.secret.clone(),
        }))?;
        Ok(Snapshot { rows, catalog })
    }

    fn commit<'a>(&self, session: &'a mut ClientSession) -> CommitFuture<'a> {
        Box::pin(async { session.commit_shared().await.map(|()| Committed::default()) })
    }

    fn read_changes(&self, first: u64, page: &mut Page<'_>) -> Result<u64, SqlError> {
        read_blocks(&*self.chain, first, page)
    }

    fn row_number(&self, id: u64) -> i64 {
        // The ID services of all nodes have the same worker ids, so the account tells them apart.
        let worker = self.account().map_or(0, |account| {
            let bytes = account.as_bytes().first_chunk().copied();
            u64::from_le_bytes(bytes.unwrap_or_default()) & WORKER_ID_MASK
        });
        (id ^ worker).cast_signed()
    }

    fn as_shared(&self) -> Option<&Self> {
        Some(self)
    }
}

fn node_account(chain: &dyn SharedChain) -> Option<Address> {
    chain.account_key().map(|key| key.public_key().address())
}

/// Opens a session on a shared database for a role of the local database.
pub(crate) fn connect(
    database: &Database,
    mut login: Login,
    local_role: &Role,
    local_catalog: &Catalog,
    interrupt: Interrupt,
) -> Result<ClientSession, pyralog_pgwire::SqlError> {
    let shared = database
        .kind()
        .as_shared()
        .expect("the caller has opened a shared database");
    let name = shared.name.as_str();
    // The session signs with the key of the node, and reads its private columns.
    let group = local_catalog
        .find_role(name)
        // Otherwise, a user could create a database with its own name.
        .filter(|group| !group.has(RoleAttribute::Login))
        .map_or(ObjectId::SUPERUSER, |group| group.id);
    if !local_catalog.is_member(local_role.id, group) {
        let error = pyralog_pgwire::SqlError::fatal(
            "42501",
            format!("permission denied for database \"{name}\""),
        );
        return Err(error.with_hint(format!(
            "The user must be a superuser of this node, or a member of the local NOLOGIN role \"{name}\"."
        )));
    }
    let account = match login
        .settings
        .iter()
        .find(|(setting, _)| *setting == ACCOUNT_SETTING)
    {
        Some((_, text)) => Some(text.parse().map_err(|error| {
            pyralog_pgwire::SqlError::fatal(
                "22023",
                format!("{ACCOUNT_SETTING} is not an address: {error}"),
            )
        })?),
        None => shared.account(),
    };
    let text = account.as_ref().map(Address::to_string).unwrap_or_default();
    login.settings.extend([(ACCOUNT_SETTING.to_owned(), text)]);
    let snapshot = database.snapshot()?;
    let catalog = &snapshot.catalog;
    let role = match account {
        Some(account) => snapshot.shared_rows().compiled().acting_role(account),
        None => Err(commit::no_key()),
    };
    let id = role.as_ref().map_or(ObjectId::READ_ALL_DATA, |role| *role);
    let found = catalog
        .role(id)
        .expect("the role is predefined, or was just found");
    let mut session = ClientSession::new(database.clone(), &login, found, catalog, interrupt)?;
    session.client.account = account;
    if let Err(error) = role {
        let message = format!("the session is read-only: {}", error.message());
        session
            .events
            .push(SessionEvent::Notice(pyralog_pgwire::SqlError::warning(
                "01000", message,
            )));
    }
    Ok(session)
}
