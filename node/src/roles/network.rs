//! Role `network`: the chain, its peers, and RPC.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use pyralog_abci::{ExternalApp, LedgerApp};
use pyralog_chain::mempool::Limits;
use pyralog_config::Settings;
use pyralog_core::chain::{
    AbciThread, ChainComponents, ChainHead, Channels, Clock, Committer, Duties, Feed, Miner,
    NodeSigner, SnapshotDemand, SnapshotWriter, ValidatorKey, proposal_delay, verifier_timeout,
};
use pyralog_core::pool::{self, Pool, PoolHandle};
use pyralog_core::sync_status::SyncStatus;
use pyralog_core::threads::{JoinOnDrop, NamedThread, spawn};
use pyralog_core::traces::TransactionTraces;
use pyralog_core::tx_gossip;
use pyralog_driver::AnyEngine;
use pyralog_kv::Options;
use pyralog_p2p::Channel;
use pyralog_primitives::{Round, VotingPower};
use pyralog_rpc::health::Health;
use pyralog_rpc::{AdminToken, AppQueries, RpcContext, Server, SubscriptionBudget, WebConsole};
use pyralog_rpc::{PuzzleGate, QueryService, light_peers};
use pyralog_server::ServerHandle;
use pyralog_session::Services;
use pyralog_store::Store;
use pyralog_store::replica::ChainReplica;
use pyralog_swarm::{PeerAddress, Swarm, SwarmChannel, SwarmHandle};
use pyralog_telemetry::health::Check;
use pyralog_telemetry::metrics::Metrics;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::watch;

use crate::abci::{self, CometBft};
use crate::chain_tables::{ChainTables, Sources};
use crate::checkpoint::{check_store, warn_if_expired};
use crate::cluster::Member;
use crate::error::NodeError;
use crate::file_limits::FileLimits;
use crate::home::Home;
use crate::inputs::{ChainSpec, check_schedule};
use crate::listener::{Purpose, bind};
use crate::node::{NodeSetup, Tasks, Telemetry};
use crate::peers;
use crate::shared_chain::NodeChain;
use crate::validator::{Validator, guard_home};

/// Inputs of the role.
pub(crate) struct NetworkSetup<'a> {
    pub(crate) spec: ChainSpec,
    pub(crate) consensus: ConsensusMode,
    /// Threads for peer connections.
    pub(crate) p2p_runtime: &'a Handle,
}

/// Engine that orders the blocks.
pub(crate) enum ConsensusMode {
    /// The engine of the genesis document.
    BuiltIn(Box<Signing>),
    CometBft(Box<CometBft>),
}

/// Means of a node to sign as a validator.
pub(crate) struct Signing {
    /// `None` for a full node.
    pub(crate) key: Option<ValidatorKey>,
    /// Set if the node takes turns with the other members of its cluster.
    pub(crate) member: Option<Member>,
}

/// Chain that is open and connected to its peers, but neither executes blocks nor serves clients yet.
pub(crate) struct OpenNetwork<'a> {
    setup: NetworkSetup<'a>,
    inputs: ChainInputs,
    shared: SharedHandles,
    pool_events: tokio::sync::mpsc::Receiver<pool::PoolEvent>,
    swarm: Option<Swarm>,
    rpc_listener: TcpListener,
    rpc: SocketAddr,
    console: Option<(WebConsole, SocketAddr)>,
}

/// Ledger, and the application beside it.
struct ChainInputs {
    replica: ChainReplica,
    app: Option<ExternalApp>,
}

/// The running role.
pub(crate) struct Network {
    pub(crate) server: Server,
    pub(crate) threads: Vec<NamedThread>,
    pub(crate) store: Arc<Store>,
    pub(crate) feed: Arc<Feed>,
    pub(crate) syncing: Arc<SyncStatus>,
    pub(crate) pool: PoolHandle,
    pub(crate) health: Arc<Health>,
    pub(crate) rpc: SocketAddr,
    /// Address of the web console; `None` if it is disabled.
    pub(crate) console: Option<SocketAddr>,
    /// Address for peers; `None` if peer-to-peer networking is disabled.
    pub(crate) p2p: Option<PeerAddress>,
    /// Connections to peers; dropping this closes them.
    pub(crate) swarm: Option<Swarm>,
    pub(crate) is_under_cometbft: bool,
}

impl<'a> OpenNetwork<'a> {
    /// Opens the chain, binds the listeners, starts the mempool, and connects to the peers.
    pub(crate) async fn open(
        node: &NodeSetup<'_>,
        setup: NetworkSetup<'a>,
        telemetry: &Telemetry,
        tasks: &Tasks,
        threads: &mut JoinOnDrop,
    ) -> Result<Self, NodeError> {
        let (spec, home, settings) = (&setup.spec, node.home, &node.settings);
        if let Some(groups) = node.member.and_then(|member| member.network.as_ref()) {
            groups
                .machine()
                .prepare_store()
                .map_err(NodeError::io("replace", &home.store()))?;
        }
        let replica = open(spec, home, settings, node.files)?;
        if let Some(checkpoint) = node.args.checkpoint {
            check_store(checkpoint, replica.store(), &home.store())?;
        }
        check_schedule(spec, &replica.ledger.rules().config.consensus)?;
        let app = abci::connect_app(&settings.consensus, &spec.genesis, &replica, home).await?;
        let (rpc_listener, rpc) = bind(settings.rpc.listen, Purpose::RPC, false)?;
        let console = settings
            .console
            .enabled
            .then(|| {
                bind(
                    settings.console.listen,
                    Purpose::CONSOLE,
                    node.may_move("console.listen"),
                )
            })
            .transpose()?
            .map(|(listener, address)| (WebConsole::new(listener, &spec.genesis), address));
        let head = ChainHead::load(&replica)?;
        if node.args.checkpoint.is_none() {
            warn_if_expired(&spec.genesis, head.time);
        }
        set_initial_metrics(&telemetry.metrics, &head, replica.store());
        let pool = start_pool(settings, &head, replica.store(), &telemetry.metrics)?;
        threads.0.extend(pool.threads);
        let shared = SharedHandles {
            store: Arc::clone(replica.store()),
            feed: Arc::new(Feed::new(head)),
            pool: pool.handle,
            miner: spec.mining.map(|settings| Arc::new(Miner::new(settings))),
            metrics: Arc::clone(&telemetry.metrics),
            traces: telemetry
                .tracer
                .clone()
                .map(|tracer| Arc::new(TransactionTraces::new(tracer))),
            is_disk_low: Arc::default(),
            is_standby: Arc::default(),
            syncing: Arc::default(),
            snapshot_demand: Arc::default(),
            clock: Clock::start(),
            stop: tasks.stop.subscribe(),
        };
        let swarm = match &setup.consensus {
            ConsensusMode::BuiltIn(signing) => {
                peers::join(
                    spec,
                    home,
                    &settings.p2p,
                    signing.key.as_ref(),
                    setup.p2p_runtime,
                )
                .await?
            }
            ConsensusMode::CometBft(_) => None,
        };
        Ok(Self {
            setup,
            inputs: ChainInputs { replica, app },
            shared,
            pool_events: pool.events,
            swarm,
            rpc_listener,
            rpc,
            console,
        })
    }

    /// Gives a database the data of the chain as tables, and the shared databases.
    pub(crate) fn add_services(&self, services: &mut Services) {
        let shared = &self.shared;
        services.chain = Some(Arc::new(NodeChain {
            store: Arc::clone(&shared.store),
            feed: Arc::clone(&shared.feed),
            pool: shared.pool.clone(),
            is_disk_low: Arc::clone(&shared.is_disk_low),
            key: self.setup.spec.account_key.clone(),
            nonces: tokio::sync::Mutex::default(),
        }));
        let (peers, feed) = (
            self.swarm.as_ref().map(Swarm::handle),
            Arc::clone(&shared.feed),
        );
        services.external_tables = Some(Arc::new(ChainTables::new(Sources {
            store: Arc::clone(&shared.store),
            genesis: self.setup.spec.genesis.clone(),
            branch: Box::new(move || {
                feed.branch()
                    .iter()
                    .map(|entry| Arc::clone(&entry.block))
                    .collect()
            }),
            peers: Box::new(move || {
                peers
                    .iter()
                    .flat_map(SwarmHandle::peers)
                    .map(pyralog_rpc::peer_view)
                    .collect()
            }),
        })));
    }

    /// Returns the RPC address through which a database can be anchored. An anchor needs the proof of its block,
    /// which `CometBFT` does not give.
    pub(crate) fn anchor_rpc(&self) -> Option<SocketAddr> {
        matches!(self.setup.consensus, ConsensusMode::BuiltIn(_)).then_some(self.rpc)
    }

    /// Starts the threads of the chain, and serves RPC.
    #[expect(
        clippy::too_many_lines,
        reason = "it wires the parts together, top-down"
    )]
    pub(crate) fn start(
        self,
        node: &NodeSetup<'_>,
        database: Option<ServerHandle>,
        other_checks: Arc<dyn Fn() -> Vec<Check> + Send + Sync>,
        tasks: &mut Tasks,
        threads: &mut JoinOnDrop,
    ) -> Result<Network, NodeError> {
        let Self {
            setup:
                NetworkSetup {
                    spec,
                    consensus,
                    p2p_runtime,
                },
            inputs,
            shared,
            swarm,
            ..
        } = self;
        let (home, settings) = (node.home, &node.settings);
        let admin_token = AdminToken::create(home.admin_token())
            .map_err(NodeError::io("write", &home.admin_token()))?;
        let puzzles = PuzzleGate::new(&settings.rpc, spec.genesis.hash(), shared.clock)
            .map_err(NodeError::Randomness)?;
        let app = abci::app_address(&settings.consensus)?.map(AppQueries::new);
        let is_under_cometbft = matches!(consensus, ConsensusMode::CometBft(_));
        let key = match consensus {
            ConsensusMode::BuiltIn(signing) => {
                let key = signing.key.clone();
                threads.0.extend(shared.start_chain(
                    node,
                    &spec,
                    *signing,
                    inputs,
                    swarm.as_ref().map(channels),
                )?);
                if let Some(swarm) = &swarm {
                    // A swarm that knows no validators admits only the configured peers.
                    if !settings.p2p.persistent_peers_only {
                        tasks.running.spawn(peers::follow_validators(
                            swarm.handle(),
                            shared.feed.subscribe(),
                            shared.stop.clone(),
                        ));
                    }
                    let gossip = tx_gossip::run(
                        swarm.channel(Channel::Transactions),
                        shared.pool.clone(),
                        self.pool_events,
                        shared.stop.clone(),
                    );
                    tasks.running.spawn_on(gossip, p2p_runtime);
                }
                key
            }
            ConsensusMode::CometBft(cometbft) => {
                tasks.running.spawn(abci::forward_transactions(
                    cometbft.rpc.clone(),
                    self.pool_events,
                    shared.stop.clone(),
                ));
                threads.0.push(shared.start_abci_thread(
                    &spec,
                    home,
                    settings,
                    inputs.replica,
                    *cometbft,
                ));
                None
            }
        };
        let health = Arc::new(Health {
            genesis: spec.genesis.clone(),
            validator: key.as_ref().map(|key| key.public_key().address()),
            has_remote_signer: matches!(key, Some(ValidatorKey::Remote(..))),
            store: Arc::clone(&shared.store),
            feed: Arc::clone(&shared.feed),
            metrics: Arc::clone(&shared.metrics),
            syncing: Arc::clone(&shared.syncing),
            started: Clock::now(),
            is_disk_low: Arc::clone(&shared.is_disk_low),
            other_checks,
        });
        health.check_disk_space();
        let peers = swarm.as_ref().map(Swarm::handle);
        tasks
            .running
            .spawn(Arc::clone(&health).run(peers.clone(), shared.stop.clone()));
        let context = RpcContext {
            genesis: spec.genesis,
            genesis_document: spec.genesis_document,
            validator: key.map(|key| key.public_key().address()),
            store: Arc::clone(&shared.store),
            feed: Arc::clone(&shared.feed),
            pool: shared.pool.clone(),
            metrics: shared.metrics,
            index_events: settings.store.index_events,
            subscriptions: SubscriptionBudget::new(&settings.rpc),
            is_disk_low: shared.is_disk_low,
            is_standby: shared.is_standby,
            syncing: Arc::clone(&shared.syncing),
            peers: peers.clone(),
            miner: shared.miner,
            traces: shared.traces,
            // Under `CometBFT`, snapshots are served through ABCI, not RPC.
            snapshots: (!is_under_cometbft).then(|| home.snapshots()),
            queries: database
                .zip(node.sql_runtime.clone())
                .map(|(server, runtime)| QueryService::new(server, runtime)),
            app,
            is_under_cometbft,
            admin_token,
            health: Arc::clone(&health),
            stop: shared.stop,
            settings: settings.rpc.clone(),
        };
        let context = Arc::new(context);
        if let Some(swarm) = &swarm {
            let demand = settings
                .p2p
                .serve_light_clients
                .then_some(shared.snapshot_demand);
            tasks.running.spawn(light_peers::serve(
                swarm.channel(Channel::Light),
                Arc::clone(&context),
                demand,
            ));
        }
        let (console, console_address) = self.console.unzip();
        Ok(Network {
            server: pyralog_rpc::serve(self.rpc_listener, console, context, puzzles, shared.clock),
            threads: std::mem::take(&mut threads.0),
            store: shared.store,
            feed: shared.feed,
            syncing: shared.syncing,
            pool: shared.pool,
            health,
            rpc: self.rpc,
            console: console_address,
            // As late as possible: the swarm reports the addresses of the interfaces one by one.
            p2p: peers.as_ref().and_then(SwarmHandle::advertised_address),
            swarm,
            is_under_cometbft,
        })
    }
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
    is_standby: Arc<AtomicBool>,
    syncing: Arc<SyncStatus>,
    snapshot_demand: Arc<SnapshotDemand>,
    clock: Clock,
    stop: watch::Receiver<bool>,
}

impl SharedHandles {
    /// Starts the chain, as a validator or as a full node.
    fn start_chain(
        &self,
        node: &NodeSetup<'_>,
        network: &ChainSpec,
        Signing { key, member }: Signing,
        ChainInputs { replica, app }: ChainInputs,
        channels: Option<Channels<SwarmChannel>>,
    ) -> Result<Vec<NamedThread>, NodeError> {
        let (home, settings, genesis) = (node.home, &node.settings, network.genesis.hash());
        let own = key.as_ref().map(|key| key.public_key().address());
        let (shared, check_height) = (self.clone(), settings.consensus.double_sign_check_height);
        let (store, feed, metrics, stop) = (shared.store, shared.feed, shared.metrics, shared.stop);
        let validator = Validator {
            key,
            genesis,
            is_development: network.genesis.is_development(),
            logs: home.consensus(),
            guards: guard_home(network, home).to_owned(),
            signer: Box::new(move |guarded, key| NodeSigner {
                key: guarded,
                public_key: key.public_key(),
                genesis,
                check_height,
                store: Arc::clone(&store),
                feed: Arc::clone(&feed),
                metrics: Arc::clone(&metrics),
                stop: stop.clone(),
            }),
        };
        let keep = settings.store.keep_blocks;
        let consensus = replica.ledger.rules().config.consensus.current;
        let duties = match member.and_then(|member| Some((member.network.clone()?, member))) {
            Some((groups, member)) => validator.in_turn(member, groups),
            None => Duties::Alone(validator.open_local(&consensus)?),
        };
        let parts = ChainComponents {
            settings: driver_settings(network, channels.is_some()),
            replica,
            app,
            duties,
            is_standby: Arc::clone(&self.is_standby),
            engine_switch: |engine, consensus, own| *engine = AnyEngine::of(consensus, own),
            miner: self.miner.clone(),
            network: channels,
            proposer: own,
            skipped_upgrade: network.skipped_upgrade,
            proposal_delay: proposal_delay(&consensus),
            verifier_timeout: verifier_timeout(&consensus),
            pool: self.pool.clone(),
            feed: Arc::clone(&self.feed),
            metrics: Arc::clone(&self.metrics),
            syncing: Arc::clone(&self.syncing),
            clock: self.clock,
            keep_blocks: (keep.get() > 0).then_some(keep),
            snapshots: Some(SnapshotWriter::new(
                home.snapshots(),
                settings.store.snapshot_interval,
                Arc::clone(&self.snapshot_demand),
            )),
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
        replica: ChainReplica,
        cometbft: CometBft,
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
                snapshots: Some(SnapshotWriter::new(
                    home.snapshots(),
                    cometbft.snapshot_interval,
                    Arc::default(),
                )),
                traces: self.traces.clone(),
            },
            snapshots: home.snapshots(),
        };
        let stop = self.stop.clone();
        spawn("abci", move |runtime| {
            thread.run(
                runtime.handle(),
                cometbft.first_request,
                cometbft.requests,
                stop,
            )
        })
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
