//! Chain that makes a block of each command at once, and the nodes of its members.

use pyralog_session::Services;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};

use futures::future::BoxFuture;
use pyralog_pgwire::Interrupt;
use pyralog_primitives::action::Name;
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::state::{RowRange, StateKey, VisitRow};
use pyralog_primitives::write_set::{StateValue, WriteSet};
use pyralog_primitives::{Address, Compute, GenesisHash, Hash, Height, SecretKey, TimestampMs};
use pyralog_session::{ChainView, SharedChain, Submitted};
use pyralog_sql::shared::MemoryDatabase;
use pyralog_types::SqlError;
use pyralog_types::storage::StorageError;

use crate::{Server, rows};

/// Name of the only shared database.
pub(crate) const SHARED: &str = "freight";
const GENESIS: GenesisHash = GenesisHash::new(Hash::ZERO);

struct TestChain {
    blocks: Mutex<Blocks>,
    database: Mutex<MemoryDatabase>,
    keys: Vec<SecretKey>,
}

/// Write sets of the blocks from height 1 on.
#[derive(Clone, Default)]
struct Blocks(Vec<Arc<WriteSet>>);

struct Member {
    chain: Arc<TestChain>,
    number: usize,
}

/// Starts the nodes of the members `m0`, `m1` and so on. Their clients connect to a shared database that `m0` owns.
pub(crate) async fn start_members(dir: &Path, count: u8) -> Vec<Server> {
    let chain = Arc::new(TestChain {
        blocks: Mutex::default(),
        database: Mutex::new(
            MemoryDatabase::new(Name::from_static(SHARED), BTreeMap::new()).unwrap(),
        ),
        keys: (0..count)
            .map(|number| SecretKey::from_seed(&[number; 32]))
            .collect(),
    });
    let mut servers = Vec::new();
    for number in 0..usize::from(count) {
        let chain = Arc::clone(&chain);
        let services = Services {
            chain: Some(Arc::new(Member { chain, number })),
            ..Services::default()
        };
        let mut server =
            Server::start_with_services(&dir.join(format!("m{number}")), services).await;
        if number == 0 {
            rows(
                &server.connect().await,
                &format!("create database {SHARED} with (shared)"),
            )
            .await
            .unwrap();
        }
        server.name = SHARED;
        servers.push(server);
    }
    servers
}

impl Blocks {
    /// Returns the write sets up to a height, or all.
    fn up_to(&self, height: Option<Height>) -> &[Arc<WriteSet>] {
        let height = height.unwrap_or_else(|| self.head());
        &self.0[..usize::try_from(height.get()).unwrap()]
    }
}

impl ChainView for Blocks {
    fn database_names(&self, _: usize) -> Result<Vec<Name>, StorageError> {
        Ok(self
            .0
            .first()
            .map(|_| Name::from_static(SHARED))
            .into_iter()
            .collect())
    }

    fn head(&self) -> Height {
        Height::new(self.0.len() as u64)
    }

    fn oldest(&self) -> Height {
        Height::new(0)
    }

    fn get(
        &self,
        key: &StateKey,
        height: Option<Height>,
    ) -> Result<Option<StateValue>, StorageError> {
        let mut latest_first = self.up_to(height).iter().rev();
        Ok(latest_first
            .find_map(|writes| writes.get(key))
            .flatten()
            .cloned())
    }

    fn scan_rows(
        &self,
        range: RowRange<'_>,
        height: Option<Height>,
        visit: VisitRow<'_>,
    ) -> Result<(), StorageError> {
        let mut state = WriteSet::new();
        for writes in self.up_to(height) {
            state.extend(WriteSet::clone(writes));
        }
        let _ = state
            .rows(&range)
            .filter_map(|(key, value)| Some((key, value?)))
            .try_for_each(|(key, value)| visit(key, value));
        Ok(())
    }
}

impl SharedChain for Member {
    fn genesis(&self) -> GenesisHash {
        GENESIS
    }

    fn view(&self) -> Result<Arc<dyn ChainView>, StorageError> {
        Ok(Arc::new(self.chain.blocks.lock().unwrap().clone()))
    }

    fn replaced_values(&self, height: Height) -> Result<Option<WriteSet>, StorageError> {
        let blocks = self.chain.blocks.lock().unwrap();
        let before = Some(Height::new(height.get() - 1));
        let mut replaced = WriteSet::new();
        for (key, _) in blocks.up_to(Some(height)).last().unwrap().iter() {
            replaced.set(key.clone(), blocks.get(key, before)?);
        }
        Ok(Some(replaced))
    }

    fn account_key(&self) -> Option<&SecretKey> {
        self.chain.keys.get(self.number)
    }

    fn consortium(&self) -> Result<Vec<(String, Address)>, StorageError> {
        let keys = self.chain.keys.iter().enumerate();
        Ok(keys
            .map(|(number, key)| (format!("m{number}"), key.public_key().address()))
            .collect())
    }

    fn compute_max(&self, _: usize) -> Result<Compute, SqlError> {
        Ok(Compute::new(50_000_000))
    }

    fn submit<'a>(
        &'a self,
        database: &'a Name,
        command: Vec<u8>,
        compute: Compute,
        _: &'a Interrupt,
    ) -> BoxFuture<'a, Result<Submitted, SqlError>> {
        Box::pin(async move {
            // Lets other sessions commit between the dry run and the block.
            tokio::task::yield_now().await;
            let sender = self.chain.keys[self.number].public_key().address();
            let mut state = self.chain.database.lock().unwrap();
            let Ok(effects) = state
                .apply(sender, TimestampMs::new(0), &command, compute)
                .1
            else {
                return Ok(Submitted::Failed);
            };
            let mut writes = WriteSet::new();
            for (key, value) in effects.changes {
                writes.set(
                    StateKey::Row {
                        database: database.clone(),
                        key,
                    },
                    value,
                );
            }
            self.chain.blocks.lock().unwrap().0.push(Arc::new(writes));
            Ok(Submitted::Applied(effects.outcome))
        })
    }

    fn prove(&self, _: StateKey, _: Height) -> BoxFuture<'_, Result<ChainProof, SqlError>> {
        panic!("the blocks have no state roots")
    }
}
