use std::net::Ipv4Addr;
use std::ops::Deref;
use std::sync::Arc;

use jsonrpsee::Extensions;
use pyralog_api::{QueryFormat, openrpc_document};
use pyralog_chain::abci::ExternalDraft;
use pyralog_chain::mempool::{Limits, Source};
use pyralog_chain::transaction_compute;
use pyralog_config::Layers;
use pyralog_core::chain::ChainHead;
use pyralog_core::chain::Feed;
use pyralog_core::development;
use pyralog_core::pool::{self, MempoolUpdate};
use pyralog_core::threads::JoinOnDrop;
use pyralog_genesis::Genesis;
use pyralog_keys::{AccountIndex, development_key};
use pyralog_kv::Options;
use pyralog_primitives::action::Action;
use pyralog_primitives::certificate::Signers;
use pyralog_primitives::codec::{List, Version};
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::{Amount, ByteCount, DurationMs, Hash, Height, Nonce, PublicKey, Round};
use pyralog_store::replica::ChainReplica;
use pyralog_telemetry::metrics::Metrics;
use tempfile::TempDir;
use tokio::sync::watch;

use crate::admin::AdminToken;
use crate::context::RpcContext;
use crate::health::Health;
use crate::middleware::Caller;
use crate::peers;
use crate::query::{self, Query};
use crate::rate_limit::PRICES;
use crate::reads;
use crate::server::rpc_module;
use crate::subscriptions::SubscriptionBudget;

/// RPC context over a chain without blocks. Drop all clones of the context before this.
struct TestContext {
    context: Arc<RpcContext>,
    _pool: JoinOnDrop,
    _directory: TempDir,
}

impl Deref for TestContext {
    type Target = Arc<RpcContext>;

    fn deref(&self) -> &Arc<RpcContext> {
        &self.context
    }
}

fn test_context() -> TestContext {
    let directory = tempfile::tempdir().unwrap();
    let document = development::genesis_document();
    let genesis = Genesis::parse(&document).unwrap();
    let memory_max = ByteCount::new(1 << 29);
    let replica =
        ChainReplica::open(directory.path(), &genesis, Options::default(), memory_max).unwrap();
    let head = ChainHead::load(&replica).unwrap();
    let metrics = Arc::new(Metrics::new("0"));
    let store = Arc::clone(replica.store());
    let pool = pool::start(Limits::default(), &head, &store, &metrics).unwrap();
    let (_, stop) = watch::channel(false);
    let settings = Layers::new().load().unwrap().into_settings().rpc;
    let feed = Arc::new(Feed::new(head));
    let health = Health {
        genesis: genesis.clone(),
        validator: None,
        store: Arc::clone(&store),
        feed: Arc::clone(&feed),
        metrics: Arc::clone(&metrics),
        syncing: Arc::default(),
        started: genesis.time(),
        is_disk_low: Arc::default(),
        has_remote_signer: false,
        other_checks: Arc::new(Vec::new),
    };
    let context = RpcContext {
        health: Arc::new(health),
        miner: None,
        genesis,
        genesis_document: document,
        validator: None,
        is_standby: Arc::default(),
        store,
        feed,
        pool: pool.handle,
        metrics,
        is_disk_low: Arc::default(),
        syncing: Arc::default(),
        peers: None,
        traces: None,
        snapshots: None,
        queries: None,
        app: None,
        is_under_cometbft: false,
        admin_token: AdminToken::create(directory.path().join("admin-token")).unwrap(),
        index_events: true,
        subscriptions: SubscriptionBudget::new(&settings),
        settings,
        stop,
    };
    TestContext {
        context: Arc::new(context),
        _pool: JoinOnDrop(pool.threads.into()),
        _directory: directory,
    }
}

#[test]
fn openrpc_document_lists_exactly_the_registered_methods() {
    let context = test_context();
    let module = rpc_module(&context);
    let mut served: Vec<&str> = module.method_names().collect();
    served.sort_unstable();
    let document = openrpc_document("0");
    let described = document["methods"].as_array().unwrap().iter();
    let mut described: Vec<&str> = described
        .map(|method| method["name"].as_str().unwrap())
        .collect();
    described.sort_unstable();
    assert_eq!(served, described);
    for (name, price) in PRICES {
        assert!(served.contains(&name) && price > 1, "{name}");
    }
}

#[test]
fn peer_administration_requires_the_admin_token() {
    let context = test_context();
    let reasons_for = |caller: &Extensions| {
        let peer = PublicKey::new([7; 32]);
        let day = DurationMs::new(86_400_000);
        let failures = [
            peers::ban(&context, caller, peer, day, "noise").unwrap_err(),
            peers::unban(&context, caller, peer).unwrap_err(),
            peers::add(&context, caller, "somewhere").unwrap_err(),
        ];
        failures.map(|failure| failure.reason.into_owned())
    };
    let required = ["admin_token_required"; 3];
    assert_eq!(reasons_for(&Extensions::new()), required);
    for (is_admin, expected) in [(false, required), (true, ["no_peers"; 3])] {
        let mut caller = Extensions::new();
        caller.insert(Caller {
            address: Ipv4Addr::LOCALHOST.into(),
            source: Source::new(0),
            is_admin,
        });
        assert_eq!(reasons_for(&caller), expected);
    }
}

#[tokio::test]
async fn query_requires_the_admin_token_and_a_database() {
    let context = test_context();
    let reason = async |is_admin| {
        let query = Query {
            database: None,
            sql: "SELECT 1".to_owned(),
            parameters: Vec::new(),
            format: QueryFormat::Json,
        };
        let mut caller = Extensions::new();
        caller.insert(Caller {
            address: Ipv4Addr::LOCALHOST.into(),
            source: Source::new(0),
            is_admin,
        });
        let failure = query::run(&context, &caller, query).await.unwrap_err();
        failure.reason.into_owned()
    };
    assert_eq!(reason(false).await, "admin_token_required");
    assert_eq!(reason(true).await, "no_database");
}

#[tokio::test]
async fn transaction_of_an_uncommitted_block_is_pending() {
    let context = test_context();
    let pending = async || reads::node_status(&context).await.pending;
    assert_eq!(pending().await, 0);
    let (genesis, directory) = (
        Genesis::parse(&development::genesis_document()).unwrap(),
        tempfile::tempdir().unwrap(),
    );
    let mut ledger = ChainReplica::open(
        directory.path(),
        &genesis,
        Options::default(),
        ByteCount::new(0),
    )
    .unwrap()
    .ledger;
    let key = development_key(AccountIndex::new(0).unwrap());
    let actions = List::new(vec![Action::Notarize { digest: Hash::ZERO }]).unwrap();
    let body = TransactionBody {
        version: Version::V1,
        genesis: genesis.hash(),
        sender: key.public_key(),
        nonce: Nonce::new(0),
        valid_until: Height::FIRST,
        fee_max: Amount::from_tokens(1),
        tip: Amount::ZERO,
        compute_max: transaction_compute(actions.iter()),
        actions,
        work: None,
    };
    let draft = ExternalDraft {
        time: genesis.time(),
        proposer: genesis.validators()[0].address(),
        parent_round: Round::FIRST,
        parent_signers: Signers::default(),
        offences: Vec::new(),
    };
    let executed = ledger
        .execute_external(
            &draft,
            List::new(vec![body.sign(&key).unwrap()]).unwrap(),
            &|_| true,
        )
        .unwrap();
    let batch = ledger.finalize_external(executed).unwrap();
    context
        .pool
        .update(MempoolUpdate::of_final(&batch, ledger.rules()))
        .await;
    assert_eq!(pending().await, 1);
}
