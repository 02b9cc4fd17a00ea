//! Composition of the node from its components.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use pyralog_abci::{ExternalApp, LedgerApp};
use pyralog_anchor::AnchorSettings;
use pyralog_chain::mempool::Limits;
use pyralog_config::{DatabaseSettings, Settings};
use pyralog_core::chain::{
    AbciThread, ChainComponents, ChainHead, Channels, Clock, Committer, ConsensusData, Feed,
    GuardedKey, Miner, NodeSigner, SnapshotWriter, ValidatorKey, open_consensus_data,
    proposal_delay, verifier_timeout,
};
use pyralog_core::development;
use pyralog_core::pool::{self, Pool, PoolHandle};
use pyralog_core::sync_status::SyncStatus;
use pyralog_core::threads::{JoinOnDrop, NamedThread, spawn};
use pyralog_core::traces::{self, TransactionTraces};
use pyralog_core::tx_gossip;
use pyralog_driver::AnyEngine;
use pyralog_failover::ConsensusDisks;
use pyralog_genesis::Genesis;
use pyralog_kv::Options;
use pyralog_p2p::Channel;
use pyralog_primitives::{DurationMs, Round, SecretKey, VotingPower};
use pyralog_rpc::health::Health;
use pyralog_rpc::sql_metrics::DatabaseObserver;
use pyralog_rpc::{AdminToken, AppQueries, RpcContext, Server, SubscriptionBudget, WebConsole};
use pyralog_session::WeakDatabase;
use pyralog_store::Store;
use pyralog_store::replica::ChainReplica;
use pyralog_swarm::{PeerAddress, Swarm, SwarmChannel, SwarmHandle};
use pyralog_telemetry::metrics::Metrics;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::abci::{self, CometBft};
use crate::chain_tables::{ChainTables, Sources};
use crate::database::{SqlServer, SqlThreads};
use crate::error::NodeError;
use crate::file_limits::FileLimits;
use crate::home::Home;
use crate::inputs::{ChainSpec, check_schedule};
use crate::listener::{Purpose, bind};
use crate::peers;
use crate::shared_chain::NodeChain;

/// A running node.
pub(crate) struct Node {
    pub(crate) stop: watch::Sender<bool>,
    pub(crate) server: Server,
    pub(crate) threads: Vec<NamedThread>,
    pub(crate) tasks: JoinSet<()>,
    pub(crate) store: Arc<Store>,
    pub(crate) feed: Arc<Feed>,
    pub(crate) syncing: Arc<SyncStatus>,
    pub(crate) pool: PoolHandle,
    pub(crate) rpc: SocketAddr,
    pub(crate) metrics: SocketAddr,
    /// Address of the web console; `None` if it is disabled.
    pub(crate) console: Option<SocketAddr>,
    /// Address of the SQL database; `None` if it is disabled.
    pub(crate) database: Option<SocketAddr>,
    /// Address for peers; `None` if peer-to-peer networking is disabled.
    pub(crate) p2p: Option<PeerAddress>,
    /// Connections to peers; dropping this closes them.
    pub(crate) swarm: Option<Swarm>,
    pub(crate) is_under_cometbft: bool,
}

/// Engine that orders the blocks.
pub(crate) enum ConsensusMode {
    /// The engine of the genesis document, with the validator key and its replicated files, if any.
    BuiltIn(Box<(Option<ValidatorKey>, Option<ConsensusDisks>)>),
    CometBft(Box<CometBft>),
}

impl Node {
    /// Opens the chain, binds the listeners and starts all threads. Peer connections run
    /// on a separate runtime.
    #[expect(
        clippy::too_many_lines,
        reason = "the order of the steps matters, and reads best in one place"
    )]
    pub(crate) async fn start(
        mut network: ChainSpec,
        consensus: ConsensusMode,
        home: &Home,
        (settings, files, may_move_console): (Settings, FileLimits, bool),
        (p2p_runtime, sql_threads): (&Handle, Option<SqlThreads>),
    ) -> Result<Self, NodeError> {
        let replica = open(&network, home, &settings, files)?;
        check_schedule(&network, &replica.ledger.rules().config.consensus)?;
        let app = abci::connect_app(&settings.consensus, &network.genesis, &replica, home).await?;
        let is_under_cometbft = matches!(consensus, ConsensusMode::CometBft(_));
        let metrics = Arc::new(Metrics::new(env!("CARGO_PKG_VERSION")));
        let (tracer, exporter) = traces::start(&settings.traces, &network.genesis)?.unzip();
        let sql_server = match sql_threads {
            Some(threads) => {
                let observer = DatabaseObserver {
                    metrics: Arc::clone(&metrics),
                    tracer: tracer.clone(),
                    is_text_exported: settings.traces.statement_text,
                };
                let threads = (threads, observer);
                Some(SqlServer::open(home, &settings.database, files, threads).await?)
            }
            None => None,
        };
        let database = sql_server.as_ref().map(|server| server.address);
        let admin_token = AdminToken::create(home.admin_token())
            .map_err(NodeError::io("write", &home.admin_token()))?;
        let (rpc_listener, rpc) = bind(settings.rpc.listen, Purpose::RPC, false)?;
        let (metrics_listener, metrics_address) =
            bind(settings.metrics.listen, Purpose::METRICS, false)?;
        let (console, console_address) = settings
            .console
            .enabled
            .then(|| bind(settings.console.listen, Purpose::CONSOLE, may_move_console))
            .transpose()?
            .map(|(listener, address)| (WebConsole::new(listener, &network.genesis), address))
            .unzip();
        let head = ChainHead::load(&replica)?;
        set_initial_metrics(&metrics, &head, replica.store());
        let pool = start_pool(&settings, &head, replica.store(), &metrics)?;
        // Declared before the handles of the pool: on an error, those are dropped first,
        // which ends the threads.
        let mut threads = JoinOnDrop(pool.threads.into());
        let pool_news = pool.events;
        let (stop, stopped) = watch::channel(false);
        let shared = SharedHandles {
            store: Arc::clone(replica.store()),
            feed: Arc::new(Feed::new(head)),
            pool: pool.handle,
            miner: network
                .mining
                .map(|settings| Arc::new(Miner::new(settings))),
            metrics,
            traces: tracer.map(|tracer| Arc::new(TransactionTraces::new(tracer))),
            is_disk_low: Arc::default(),
            syncing: Arc::default(),
            clock: Clock::start(),
            stop: stopped,
        };
        let has_remote_signer = matches!(&consensus, ConsensusMode::BuiltIn(signing) if matches!(signing.0, Some(ValidatorKey::Remote(..))));
        let health = Arc::new(shared.health(has_remote_signer));
        health.check_disk_space();
        let mut tasks = JoinSet::new();
        if let Some(exporter) = exporter {
            let mut stop = shared.stop.clone();
            // Also completes if the sender is dropped.
            tasks.spawn(exporter.run(async move { drop(stop.wait_for(|stop| *stop).await) }));
        }
        let (key, swarm) = match consensus {
            ConsensusMode::BuiltIn(signing) => {
                let (key, disks) = *signing;
                let swarm =
                    peers::join(&network, home, &settings.p2p, key.as_ref(), p2p_runtime).await?;
                let chain = (replica, app, swarm.as_ref().map(channels));
                threads.0.extend(shared.start_chain(
                    &network,
                    home,
                    &settings,
                    (key.as_ref(), disks),
                    chain,
                )?);
                if let Some(swarm) = &swarm {
                    tasks.spawn(shared.follow_validators(swarm));
                    let channel = swarm.channel(Channel::Transactions);
                    let (pool, stop) = (shared.pool.clone(), shared.stop.clone());
                    tasks.spawn_on(tx_gossip::run(channel, pool, pool_news, stop), p2p_runtime);
                }
                (key, swarm)
            }
            ConsensusMode::CometBft(cometbft) => {
                tasks.spawn(abci::forward_transactions(
                    cometbft.rpc.clone(),
                    pool_news,
                    shared.stop.clone(),
                ));
                threads.0.push(shared.start_abci_thread(
                    &network,
                    home,
                    &settings,
                    (replica, *cometbft),
                ));
                (None, None)
            }
        };
        if let Some(server) = &sql_server {
            server.database().set_chain(Arc::new(NodeChain {
                store: Arc::clone(&shared.store),
                feed: Arc::clone(&shared.feed),
                pool: shared.pool.clone(),
                is_disk_low: Arc::clone(&shared.is_disk_low),
                key: network.account_key.take(),
                nonces: tokio::sync::Mutex::default(),
            }));
        }
        let peers = swarm.as_ref().map(Swarm::handle);
        let context = RpcContext {
            queries: sql_server.as_ref().map(SqlServer::queries),
            app: abci::app_address(&settings.consensus)?.map(AppQueries::new),
            is_under_cometbft,
            // Under `CometBFT`, snapshots are served through ABCI, not RPC.
            snapshots: (!is_under_cometbft).then(|| home.snapshots()),
            ..shared.context(
                network,
                key.as_ref(),
                &settings,
                peers.clone(),
                (admin_token, Arc::clone(&health)),
            )
        };
        let puzzles =
            pyralog_rpc::PuzzleGate::new(&settings.rpc, context.genesis.hash(), shared.clock)
                .map_err(NodeError::Randomness)?;
        let sql_database = sql_server.as_ref().map(|server| server.database().clone());
        let anchors = anchor_settings(&context.genesis, home, &settings.database, rpc)?;
        let watched = (peers.clone(), sql_database);
        tasks.spawn(Arc::clone(&health).run(watched, shared.stop.clone()));
        tasks.spawn(shared.clone().serve_health(metrics_listener, health));
        if let Some(server) = sql_server {
            // An anchor is useful only with the proof of its block.
            if let Some(anchors) = anchors.filter(|_| !is_under_cometbft) {
                // Anchors name its public key.
                server.database().set_signing_key(anchors.keeper.clone());
                let service = server.database().start_anchoring();
                let mut stop = shared.stop.clone();
                let anchoring = async move {
                    tokio::select! {
                        () = pyralog_anchor::run(service, anchors) => {}
                        // Also completes if the sender is dropped.
                        _ = stop.wait_for(|stop| *stop) => {}
                    }
                };
                tasks.spawn_on(anchoring, server.runtime());
            }
            let tables = shared.tables(&context, server.database().downgrade());
            tasks.spawn(server.serve(tables, shared.stop.clone()));
        }
        let server = pyralog_rpc::serve(
            rpc_listener,
            console,
            Arc::new(context),
            puzzles,
            shared.clock,
        );
        // As late as possible: the swarm reports the addresses of the interfaces one by one.
        let p2p = peers.as_ref().and_then(SwarmHandle::advertised_address);
        let SharedHandles {
            store,
            feed,
            syncing,
            pool,
            ..
        } = shared;
        Ok(Self {
            stop,
            server,
            threads: std::mem::take(&mut threads.0),
            tasks,
            store,
            feed,
            syncing,
            pool,
            rpc,
            metrics: metrics_address,
            console: console_address,
            database,
            p2p,
            swarm,
            is_under_cometbft,
        })
    }
}

/// Returns the settings of the service that anchors the database; `None` if there is none.
fn anchor_settings(
    genesis: &Genesis,
    home: &Home,
    settings: &DatabaseSettings,
    rpc: SocketAddr,
) -> Result<Option<AnchorSettings>, NodeError> {
    if !settings.enabled || settings.anchor_interval == DurationMs::new(0) {
        return Ok(None);
    }
    let funded = development::keeper_key();
    let is_funded = genesis.is_development()
        && genesis
            .accounts()
            .contains_key(&funded.public_key().address());
    let keeper = if is_funded {
        funded
    } else {
        peers::load_key(home.keeper_key())?
    };
    let owner = match settings.journal_owner.as_str() {
        "keeper" => None,
        text => Some(text.parse().map_err(|_| NodeError::JournalOwner {
            text: text.to_owned(),
        })?),
    };
    let mut node = rpc;
    if node.ip().is_unspecified() {
        node.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    Ok(Some(AnchorSettings {
        interval: Duration::from_millis(settings.anchor_interval.get()),
        keeper,
        owner,
        genesis: genesis.clone(),
        node: format!("http://{node}"),
    }))
}

fn channels(swarm: &Swarm) -> Channels<SwarmChannel> {
    Channels::open(|channel| swarm.channel(channel))
}

/// Handles that several components share.
#[derive(Clone)]
struct SharedHandles {
    store: Arc<Store>,
    feed: Arc<Feed>,
    pool: PoolHandle,
    miner: Option<Arc<Miner>>,
    metrics: Arc<Metrics>,
    traces: Option<Arc<TransactionTraces>>,
    is_disk_low: Arc<AtomicBool>,
    syncing: Arc<SyncStatus>,
    clock: Clock,
    stop: watch::Receiver<bool>,
}

impl SharedHandles {
    /// Starts the chain, as a validator or as a full node.
    fn start_chain(
        &self,
        network: &ChainSpec,
        home: &Home,
        settings: &Settings,
        (key, disks): (Option<&ValidatorKey>, Option<ConsensusDisks>),
        (replica, app, channels): (
            ChainReplica,
            Option<ExternalApp>,
            Option<Channels<SwarmChannel>>,
        ),
    ) -> Result<Vec<NamedThread>, NodeError> {
        let is_takeover = disks.is_some();
        let memory = open_consensus(network, home, (key.and_then(ValidatorKey::local), disks))?;
        let remote = key.map(ValidatorKey::connect).transpose()?.flatten();
        let guarded = memory
            .signer
            .map(|signer| GuardedKey::Local(Box::new(signer)));
        let guarded = guarded.or(remote.map(|client| GuardedKey::Remote(Box::new(client))));
        let signer = guarded.zip(key).map(|(guarded, key)| NodeSigner {
            key: guarded,
            public_key: key.public_key(),
            genesis: network.genesis.hash(),
            check_height: settings.consensus.double_sign_check_height,
            store: Arc::clone(&self.store),
            feed: Arc::clone(&self.feed),
            metrics: Arc::clone(&self.metrics),
            stop: self.stop.clone(),
        });
        let own = key.map(|key| key.public_key().address());
        let keep = settings.store.keep_blocks;
        let consensus = replica.ledger.rules().config.consensus.current;
        let parts = ChainComponents {
            settings: driver_settings(network, channels.is_some()),
            replica,
            app,
            engine: AnyEngine::of(&consensus, own),
            engine_switch: |engine, consensus, own| *engine = AnyEngine::of(consensus, own),
            miner: self.miner.clone(),
            signer,
            logs: memory.logs,
            network: channels,
            proposer: own,
            is_takeover,
            skipped_upgrade: network.skipped_upgrade,
            proposal_delay: proposal_delay(&consensus),
            verifier_timeout: verifier_timeout(&consensus),
            pool: self.pool.clone(),
            feed: Arc::clone(&self.feed),
            metrics: Arc::clone(&self.metrics),
            syncing: Arc::clone(&self.syncing),
            clock: self.clock,
            keep_blocks: (keep.get() > 0).then_some(keep),
            snapshots: SnapshotWriter::new(home.snapshots(), settings.store.snapshot_interval),
            traces: self.traces.clone(),
            stop: self.stop.clone(),
        };
        Ok(parts.start_threads()?)
    }

    fn start_abci_thread(
        &self,
        network: &ChainSpec,
        home: &Home,
        settings: &Settings,
        (replica, cometbft): (ChainReplica, CometBft),
    ) -> NamedThread {
        let thread = AbciThread {
            app: LedgerApp::new(replica.ledger),
            genesis: network.genesis.clone(),
            skipped_upgrade: network.skipped_upgrade,
            pool: self.pool.clone(),
            committer: Committer {
                store: Arc::clone(&self.store),
                feed: Arc::clone(&self.feed),
                metrics: Arc::clone(&self.metrics),
                keep_blocks: Some(settings.store.keep_blocks).filter(|keep| keep.get() > 0),
                snapshots: SnapshotWriter::new(home.snapshots(), cometbft.snapshot_interval),
                traces: self.traces.clone(),
            },
            snapshots: home.snapshots(),
        };
        let stop = self.stop.clone();
        spawn("abci", move |runtime| {
            thread.run(runtime.handle(), cometbft.requests, stop)
        })
    }

    fn follow_validators(&self, swarm: &Swarm) -> impl Future<Output = ()> + use<> {
        peers::follow_validators(swarm.handle(), self.feed.subscribe(), self.stop.clone())
    }

    fn health(&self, has_remote_signer: bool) -> Health {
        Health {
            has_remote_signer,
            store: Arc::clone(&self.store),
            feed: Arc::clone(&self.feed),
            metrics: Arc::clone(&self.metrics),
            syncing: Arc::clone(&self.syncing),
            started: Clock::now(),
            is_disk_low: Arc::clone(&self.is_disk_low),
        }
    }

    fn context(
        &self,
        network: ChainSpec,
        key: Option<&ValidatorKey>,
        settings: &Settings,
        peers: Option<SwarmHandle>,
        (admin_token, health): (AdminToken, Arc<Health>),
    ) -> RpcContext {
        RpcContext {
            genesis: network.genesis,
            genesis_document: network.genesis_document,
            validator: key.map(|key| key.public_key().address()),
            store: Arc::clone(&self.store),
            feed: Arc::clone(&self.feed),
            pool: self.pool.clone(),
            metrics: Arc::clone(&self.metrics),
            index_events: settings.store.index_events,
            subscriptions: SubscriptionBudget::new(&settings.rpc),
            is_disk_low: Arc::clone(&self.is_disk_low),
            syncing: Arc::clone(&self.syncing),
            peers,
            miner: self.miner.clone(),
            traces: self.traces.clone(),
            snapshots: None,
            queries: None,
            app: None,
            is_under_cometbft: false,
            admin_token,
            health,
            stop: self.stop.clone(),
            settings: settings.rpc.clone(),
        }
    }

    /// Returns the data of the chain as tables of the SQL database.
    fn tables(&self, context: &RpcContext, database: WeakDatabase) -> ChainTables {
        let (peers, feed) = (context.peers.clone(), Arc::clone(&self.feed));
        ChainTables::new(Sources {
            store: Arc::clone(&self.store),
            genesis: context.genesis.clone(),
            branch: Box::new(move || {
                feed.branch()
                    .iter()
                    .map(|entry| Arc::clone(&entry.block))
                    .collect()
            }),
            peers: Box::new(move || {
                let peers = peers.as_ref().map(SwarmHandle::peers);
                let peers = peers.unwrap_or_default().into_iter();
                peers.map(pyralog_rpc::peer_view).collect()
            }),
            database,
        })
    }

    async fn serve_health(mut self, listener: TcpListener, health: Arc<Health>) {
        let report = move || health.report();
        let stopped = async move {
            // Also completes if the sender is dropped.
            let _ = self.stop.wait_for(|stop| *stop).await;
        };
        pyralog_telemetry::health::serve(listener, self.metrics, report, stopped).await;
    }
}

fn open(
    network: &ChainSpec,
    home: &Home,
    settings: &Settings,
    files: FileLimits,
) -> Result<ChainReplica, NodeError> {
    let options = Options {
        cache: settings.store.cache,
        reserve: settings.store.free_bytes_min,
        index_events: settings.store.index_events,
        open_file_count_max: Some(files.store),
    };
    let memory_max = settings.ledger.memory_max;
    let opened = ChainReplica::open(&home.store(), &network.genesis, options, memory_max);
    opened.map_err(NodeError::from)
}

/// Sets the initial values of the metrics.
fn set_initial_metrics(metrics: &Metrics, head: &ChainHead, store: &Store) {
    metrics
        .consensus
        .set_validators(head.rules.validators.current.count());
    metrics.consensus.set_height(head.height);
    metrics.consensus.set_round(Round::FIRST);
    metrics.consensus.set_missing_power(VotingPower::new(0));
    metrics.blocksync.set_syncing(false);
    metrics.chain.set_base_fee(head.chain.base_fee);
    metrics.chain.set_burned(head.chain.burned);
    metrics.store.set_durable_height(head.height);
    metrics.store.set_oldest_height(store.oldest());
}

fn start_pool(
    settings: &Settings,
    head: &ChainHead,
    store: &Arc<Store>,
    metrics: &Arc<Metrics>,
) -> Result<Pool, NodeError> {
    let limits = Limits {
        bytes_max: settings.mempool.bytes_max,
        gapped_bytes_max: settings.mempool.gapped_bytes_max,
        sender_count_max: settings.mempool.sender_count_max,
    };
    let pool = pool::start(limits, head, store, metrics)?;
    Ok(pool)
}

fn driver_settings(network: &ChainSpec, has_peers: bool) -> pyralog_driver::Settings {
    pyralog_driver::Settings {
        genesis: network.genesis.hash(),
        drift_max: network.genesis.parameters().time_drift_max,
        has_peers,
        is_miner: network.mining.is_some(),
        discarded_rounds: network.discarded_rounds,
        fallback_checkpoint: network.fallback_checkpoint,
    }
}

/// Opens the consensus data. In development the signing guard is in the chain's
/// directory: deleting that directory resets both, and the key is public anyway.
fn open_consensus(
    network: &ChainSpec,
    home: &Home,
    (key, disks): (Option<&SecretKey>, Option<ConsensusDisks>),
) -> Result<ConsensusData, NodeError> {
    let genesis = &network.genesis;
    let guards = guard_home(network, home);
    let is_replicated = disks.is_some();
    let key = key.map(|key| SecretKey::from_seed(&key.to_seed()));
    let memory = open_consensus_data(&home.consensus(), guards, genesis.hash(), (key, disks))?;
    if memory.has_new_guard && is_replicated {
        tracing::warn!(
            "new signing guard created for the cluster; if this key has validated before, stop all members at \
             once, import its signing history on each machine, and create a new cluster"
        );
    } else if memory.has_new_guard && !genesis.is_development() {
        tracing::warn!(
            "new signing guard created; if this key has validated before, on another machine or \
             with another home directory, stop the node at once and import its signing history"
        );
    }
    Ok(memory)
}

/// Returns the directory that contains the signing guards.
pub(crate) fn guard_home<'h>(network: &ChainSpec, home: &'h Home) -> &'h Path {
    if network.genesis.is_development() {
        &home.chain
    } else {
        &home.directory
    }
}
