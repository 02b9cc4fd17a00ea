//! Chain that makes a block of each command at once, and the nodes of its members.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};

use futures::future::BoxFuture;
use pyralog_pgwire::Interrupt;
use pyralog_primitives::action::Name;
use pyralog_primitives::block::{Block, Header, Seal};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::codec::{List, Version};
use pyralog_primitives::merkle::merkle_root;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::write_set::{CommitBatch, WriteSet};
use pyralog_primitives::{
    Address, CertificateHash, Compute, GenesisHash, Hash, Height, ParametersHash, SecretKey,
    Signature, StateRoot, TimestampMs,
};
use pyralog_session::{SharedChain, Submitted};
use pyralog_sql::SqlError;
use pyralog_sql::query::StorageError;
use pyralog_sql::shared::MemoryDatabase;
use pyralog_store::{Options, Store};

use crate::{Server, rows};

/// Name of the only shared database.
pub(crate) const SHARED: &str = "freight";
const GENESIS: GenesisHash = GenesisHash::new(Hash::ZERO);

struct TestChain {
    store: Store,
    database: Mutex<MemoryDatabase>,
    keys: Vec<SecretKey>,
}

struct Member {
    chain: Arc<TestChain>,
    number: usize,
}

/// Starts the nodes of the members `m0`, `m1` and so on. Their clients connect to a shared database that `m0` owns.
pub(crate) async fn start_members(dir: &Path, count: u8) -> Vec<Server> {
    let store = Store::open(&dir.join("chain"), GENESIS, Options::default()).unwrap();
    store.initialize(&WriteSet::new(), StateRoot::ZERO).unwrap();
    let chain = Arc::new(TestChain {
        store,
        database: Mutex::new(
            MemoryDatabase::new(Name::from_static(SHARED), BTreeMap::new()).unwrap(),
        ),
        keys: (0..count)
            .map(|number| SecretKey::from_seed(&[number; 32]))
            .collect(),
    });
    let mut servers = Vec::new();
    for number in 0..usize::from(count) {
        let mut server = Server::start(&dir.join(format!("m{number}"))).await;
        server.database.set_chain(Arc::new(Member {
            chain: Arc::clone(&chain),
            number,
        }));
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

impl TestChain {
    fn commit(&self, write_set: WriteSet) {
        let (head, empty) = (self.store.head().unwrap(), merkle_root(std::iter::empty()));
        let height = head.height.next().unwrap();
        let block = Block {
            header: Header {
                version: Version::V1,
                genesis: GENESIS,
                height,
                time: TimestampMs::new(height.get()),
                parent: head.block,
                proposer: Address::new([0; 20]),
                tx_root: empty,
                evidence_root: empty,
                parent_certificate: CertificateHash::ZERO,
                state_root: StateRoot::ZERO,
                receipts_root: empty,
                validators_root: empty,
                next_validators_root: empty,
                parameters: ParametersHash::ZERO,
                seal: Seal::Empty,
                era: pyralog_primitives::Era::new(0),
                first_round: pyralog_primitives::Round::FIRST,
                attestations: Hash::ZERO,
            },
            transactions: List::default(),
            evidence: List::default(),
            parent_certificate: None,
            attestations: None,
        };
        let batch = CommitBatch {
            certificate: Certificate::Solo {
                height,
                value: block.id(),
                signature: Signature::new([0; 64]),
            },
            block: Arc::new(block),
            receipts: Vec::new(),
            write_set: Arc::new(write_set),
            state_root: StateRoot::ZERO,
        };
        self.store.commit(&batch).unwrap();
    }
}

impl SharedChain for Member {
    fn genesis(&self) -> GenesisHash {
        GENESIS
    }

    fn store(&self) -> &Store {
        &self.chain.store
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
                .apply((sender, TimestampMs::new(0)), &command, compute)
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
            self.chain.commit(writes);
            Ok(Submitted::Applied(effects.outcome))
        })
    }

    fn prove(&self, _: StateKey, _: Height) -> BoxFuture<'_, Result<ChainProof, SqlError>> {
        panic!("the blocks have no state roots")
    }
}
