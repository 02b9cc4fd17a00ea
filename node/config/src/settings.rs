//! Table of all settings: type, default, description and bounds, with the reason for each
//! bound.
//!
//! The doc comments below are also the comments of a new `config.toml`.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use pyralog_primitives::transaction::NONCE_GAP_MAX;
use pyralog_primitives::{BlockCount, ByteCount, DurationMs};

use crate::bounds::{ANY, at_least};
use crate::table::settings;

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
const TIB: u64 = 1 << 40;

/// Format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable, for terminals.
    Pretty,
    /// `key=value` pairs, for people and machines.
    Logfmt,
    /// A JSON object per line.
    Json,
}

impl LogFormat {
    /// All formats.
    pub const ALL: [Self; 3] = [Self::Pretty, Self::Logfmt, Self::Json];

    /// Returns the name used in the configuration file.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pretty => "pretty",
            Self::Logfmt => "logfmt",
            Self::Json => "json",
        }
    }
}

impl fmt::Display for LogFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Authentication of the clients of the SQL database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseAuth {
    /// Clients need no password.
    Trust,
    /// Clients need the password of their role.
    ScramSha256,
}

impl DatabaseAuth {
    /// All methods.
    pub const ALL: [Self; 2] = [Self::Trust, Self::ScramSha256];

    /// Returns the name used in the configuration file.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Trust => "trust",
            Self::ScramSha256 => "scram-sha-256",
        }
    }
}

/// Path of a file; `None` if there is none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FilePath(pub Option<PathBuf>);

/// List of names, keys or addresses. Its user parses them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names(pub Vec<String>);

/// Minimum duration of events that are logged; `None` if none are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogThreshold(pub Option<DurationMs>);

/// Parts that a node runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Roles {
    /// Takes part in a network: chain, peers and RPC.
    pub network: bool,
    /// Serves the SQL database.
    pub pyramid: bool,
    /// Issues the ids of the database, also to other members.
    pub obelisk: bool,
}

settings! {
    /// Parts of the node.
    node: NodeSettings {
        /// Roles: `network` for the chain, peers and RPC; `pyramid` for the SQL
        /// database; `obelisk` for the ID service of a cluster. `--role` sets them too.
        roles: Roles = "network,pyramid,obelisk", ANY;
    }
    /// JSON-RPC server, over HTTP and WebSocket.
    rpc: RpcSettings {
        /// Listen address. To accept connections from other machines, use a network
        /// address such as 0.0.0.0:26657.
        listen: SocketAddr = "127.0.0.1:26657", ANY;
        /// Maximum size of a request body.
        body_bytes_max: ByteCount = "1MiB",
            at_least(4 * KIB, "a request cannot contain a transfer")
                .at_most(64 * MIB, "a few requests exhaust the memory");
        /// Maximum size of a response.
        response_bytes_max: ByteCount = "16MiB",
            at_least(64 * KIB, "a response cannot contain a block with a few transfers")
                .at_most(256 * MIB, "a few responses exhaust the memory");
        /// Maximum number of requests in a batch.
        batch_count_max: usize = "25",
            at_least(1, "the node rejects every batch")
                .at_most(1_000, "one request keeps the node busy for seconds");
        /// Maximum number of concurrent connections.
        connection_count_max: usize = "900",
            at_least(1, "no client can connect")
                .at_most(60_000, "connections exhaust the system's ports and file descriptors");
        /// Maximum number of connections per client address (IPv6: per /64 subnet); 0
        /// means unlimited. Clients behind a reverse proxy share its address: set 0
        /// there, and limit connections in the proxy.
        connections_per_address_max: usize = "256",
            at_least(2, "a client with an event subscription cannot send other requests")
                .at_most(60_000, "the limit has no effect; use 0 for unlimited")
                .or_zero();
        /// Memory for responses that clients have not read yet, for all connections
        /// together.
        unsent_bytes_max: ByteCount = "256MiB",
            at_least(64 * KIB, "a response with a few transfers does not fit")
                .at_most(TIB, "no machine has the memory");
        /// Maximum number of subscriptions per connection.
        subscription_count_max: usize = "64",
            at_least(1, "clients cannot subscribe to blocks or events")
                .at_most(4_096, "one client can use the memory of all");
        /// Maximum number of subscriptions of all connections together.
        subscription_total_max: usize = "4096",
            at_least(1, "clients cannot subscribe to blocks or events")
                .at_most(65_536, "sending a block to all subscribers takes too long");
        /// Allowed CORS origins, such as `https://app.example.com`; `*` allows any.
        cors_origins: Vec<String> = "", ANY;
        /// Rate limit per client address, in cost units per second; a simple request
        /// costs 1 unit. 0 means unlimited. Clients behind a reverse proxy share one
        /// limit.
        rate_limit: u32 = "5000",
            at_least(100, "a single expensive request always exceeds the limit")
                .at_most(1_000_000_000, "the limit has no effect; use 0 for unlimited")
                .or_zero();
        /// Difficulty of client puzzles in leading zero bits, such as 22; 0 disables
        /// them. Above `free_rate`, clients must solve puzzles to be served.
        puzzle_bits: u32 = "0",
            at_least(8, "a solution costs less than the request that submits it")
                .at_most(26, "clients reject the puzzle")
                .or_zero();
        /// With puzzles: cost units per second that all clients together get without
        /// solving one.
        free_rate: u32 = "500",
            at_least(100, "clients wait too long for a puzzle")
                .at_most(1_000_000, "the node never requires a puzzle");
    }
    /// Peer-to-peer network.
    p2p: P2pSettings {
        /// Connect to other nodes.
        enabled: bool = "true", ANY;
        /// Listen address for peers. `[::]:PORT` accepts both IPv6 and IPv4.
        listen: SocketAddr = "0.0.0.0:26656", ANY;
        /// External address to advertise to peers if it differs from the listen address,
        /// for example behind a NAT router: HOST:PORT.
        external_address: Names = "", ANY;
        /// Bootstrap peers, in addition to those of the genesis document: KEY@HOST:PORT,
        /// as printed in the startup banner of a node, or a DNS seed: /dnsaddr/NAME.
        bootstrap_peers: Names = "", ANY;
        /// Peers to stay connected to: KEY@HOST:PORT. For a validator, others or its
        /// sentries.
        persistent_peers: Names = "", ANY;
        /// Public keys of peers whose addresses are not shared with other peers.
        private_peer_ids: Names = "", ANY;
        /// Public keys of peers that do not count towards the connection limits.
        /// `connections_per_address_max` still applies to them.
        unconditional_peer_ids: Names = "", ANY;
        /// Peer discovery: request the addresses of more peers from connected peers. If
        /// false, the node knows only the configured peers and those that connect to it.
        discovery: bool = "true", ANY;
        /// Accept peer addresses of private networks and of this machine, which other
        /// nodes may be unable to reach, and discover peers in the local network.
        allow_private_addresses: bool = "false", ANY;
        /// Behind NAT, find out the public address, and accept connections by hole
        /// punching. With a public address, help other nodes with that. Needs discovery,
        /// and is off with private addresses.
        nat_traversal: bool = "true", ANY;
        /// Bits of proof of work that the keys of peers must have; each doubles the cost
        /// of a key. Peers do the work by themselves, in some seconds at most.
        identity_work_bits: u32 = "0",
            at_least(8, "the work costs nothing; use 0")
                .at_most(26, "peers refuse to do the work")
                .or_zero();
        /// Admit only the nodes of current validators, and persistent and unconditional
        /// peers. Turns discovery off.
        members_only: bool = "false", ANY;
                /// For a validator behind sentries: connect only to persistent and
        /// unconditional peers. Turns discovery off.
        persistent_peers_only: bool = "false", ANY;
        /// Serve headers, proofs and snapshots to peers that are light clients or start
        /// from a checkpoint, with at most a quarter of one core. Writes a snapshot when
        /// one is needed.
        serve_light_clients: bool = "true", ANY;
        /// Number of outbound connections that the node tries to maintain.
        outbound_target: u32 = "16",
            at_least(1, "the node depends on inbound connections")
                .at_most(32, "the node never reaches the target and keeps dialing");
        /// Maximum number of inbound connections.
        inbound_max: u32 = "40",
            at_least(1, "new nodes cannot join through this node")
                .at_most(256, "the message queues of peers use too much memory");
        /// Maximum number of inbound connections per IP address.
        connections_per_address_max: u32 = "4",
            at_least(1, "no peer can connect to the node")
                .at_most(256, "one machine can occupy all connections");
        /// Maximum number of inbound connections per subnet.
        connections_per_subnet_max: u32 = "16",
            at_least(1, "no peer can connect to the node")
                .at_most(256, "one subnet can occupy all connections");
    }
    /// Prometheus metrics and health checks, over HTTP.
    metrics: MetricsSettings {
        /// Listen address.
        listen: SocketAddr = "127.0.0.1:26660", ANY;
    }
    /// OpenTelemetry traces of transactions and SQL statements.
    traces: TracesSettings {
        /// Export traces.
        enabled: bool = "false", ANY;
        /// URL of a collector that accepts OTLP over HTTP, without TLS.
        endpoint: String = "http://127.0.0.1:4318/v1/traces", ANY;
        /// Trace one in this many transactions and statements. Use the same value on
        /// all nodes, so that they trace the same transactions.
        sample_one_in: u32 = "100",
            at_least(1, "the number is no ratio; set enabled to false")
                .at_most(1_000_000_000, "the node traces nothing");
        /// Include the text of SQL statements. It may contain personal data.
        statement_text: bool = "false", ANY;
    }
    /// Web console: blocks, accounts, SQL and health in a browser.
    console: ConsoleSettings {
        /// Serve the console.
        enabled: bool = "false", ANY;
        /// Listen address. The port also serves the JSON-RPC API, with the limits
        /// of `rpc`.
        listen: SocketAddr = "127.0.0.1:1317", ANY;
    }
    /// Log output on standard error.
    log: LogSettings {
        /// Line format: pretty for people, logfmt or json for machines.
        format: LogFormat = "pretty", ANY;
        /// Log level: error, warn, info, debug or trace, optionally per module, as in
        /// `info,pyralog_core=debug`.
        filter: String = "info", ANY;
    }
    /// SQL database of the role `pyramid`, for `psql` and other clients.
    database: DatabaseSettings {
        /// Listen address; for a member of a cluster, its own by default. To accept
        /// connections from other machines, set one such as 0.0.0.0:25432, and also
        /// `auth`, `tls_cert` and `tls_key`.
        listen: SocketAddr = "127.0.0.1:25432", ANY;
        /// Authentication of clients: `trust` for none, or `scram-sha-256` for the
        /// password of their role.
        auth: DatabaseAuth = "trust", ANY;
        /// File whose first line becomes the password of the user `postgres` at each
        /// start. Paths in this file are relative to its directory.
        password_file: FilePath = "", ANY;
        /// Certificate chain for TLS, as a PEM file.
        tls_cert: FilePath = "", ANY;
        /// Key of the certificate, as a PEM file.
        tls_key: FilePath = "", ANY;
        /// Accept other machines without TLS, in a private network.
        allow_plaintext: bool = "false", ANY;
        /// Log statements that take at least this long, such as `500ms`. `0` logs all,
        /// `-1` none. Superusers can change it for a session or a role.
        log_min_duration_statement: LogThreshold = "-1", ANY;
        /// Time between two anchors of the database on the chain, which prove its rows.
        /// `0s` disables them. `SELECT anchor()` makes one at once.
        anchor_interval: DurationMs = "60s",
            at_least(1_000, "each block has a transaction for it")
                .at_most(86_400_000, "rows cannot be proved for more than a day")
                .or_zero();
        /// Without the role `network`: RPC URL of a node through which the database is
        /// anchored, on the network that `--genesis` or `--dev` selects.
        anchor_node: Option<String> = "", ANY;
        /// Owner of the journal with these anchors: `keeper` for the key `keeper.key`,
        /// or the address of another account, which can replace that key.
        journal_owner: String = "keeper", ANY;
        /// Block cache size of the database.
        cache: ByteCount = "256MiB",
            at_least(8 * MIB, "each query reads from disk")
                .at_most(TIB, "no machine has the memory");
    }
    /// Member of a cluster of databases.
    cluster: MemberSettings {
        /// Listen address for other members, if they connect to another one, as in a
        /// container: IP:PORT.
        listen: Option<SocketAddr> = "", ANY;
    }
    /// Copies of the tables of another database, which follow their source.
    mirror: MirrorSettings {
        /// URL of the source, such as `postgresql://USER@HOST/DATABASE`.
        source: Option<String> = "", ANY;
        /// Tables to copy, such as `orders` or `sales.orders`.
        tables: Names = "", ANY;
        /// File with the password for the source in its first line.
        password_file: FilePath = "", ANY;
        /// Name of the mirror. Each mirror of a source needs its own.
        name: String = "mirror", ANY;
        /// Role of this database that writes the copies.
        role: String = "postgres", ANY;
        /// Accept tables without a primary key, in which the source then allows only
        /// `INSERT`.
        allow_tables_without_key: bool = "false", ANY;
    }
    /// Replication between independent databases that all accept writes.
    multisite: MultisiteSettings {
        /// Replicate the tables that `pyralog db multisite init` has chosen.
        enabled: bool = "false", ANY;
        /// URLs of the databases of other sites, from which this one merges changes.
        peers: Names = "", ANY;
        /// File with the password for the peers in its first line.
        password_file: FilePath = "", ANY;
        /// Role of this database that captures and merges the changes.
        role: String = "postgres", ANY;
        /// Time between two requests for changes.
        interval: DurationMs = "500ms",
            at_least(10, "the requests keep the databases busy")
                .at_most(3_600_000, "sites differ for more than an hour");
        /// Time between two comparisons of all rows with a peer.
        repair_interval: DurationMs = "600s",
            at_least(100, "the comparisons keep the databases busy")
                .at_most(604_800_000, "a restored site lacks changes for more than a week");
    }
    /// Application that consensus drives, and checks before a validator signs.
    consensus: ConsensusSettings {
        /// `ledger`, or an ABCI application beside it: `abci:tcp://HOST:PORT` or
        /// `abci:unix://PATH`. The genesis document names the application.
        app: String = "ledger", ANY;
        /// File with the genesis state of the ABCI application, which `InitChain` passes
        /// to it: the `app_state` of a genesis file of `CometBFT`.
        app_state: FilePath = "", ANY;
        /// Number of recent blocks that a validator searches for votes of its key that
        /// its signing guard does not know. If it finds one, it exits instead of
        /// signing. 0 disables the search.
        double_sign_check_height: BlockCount = "32",
            at_least(2, "one certificate often lacks the vote; use 0 to disable the search")
                .at_most(1_000, "the search delays a vote by many seconds")
                .or_zero();
    }
    /// Storage of the chain.
    store: StoreSettings {
        /// Block cache size.
        cache: ByteCount = "256MiB",
            at_least(8 * MIB, "each account access of a block reads from disk")
                .at_most(TIB, "no machine has the memory");
        /// Minimum free disk space. The node rejects new transactions when less is
        /// available.
        free_bytes_min: ByteCount = "1GiB",
            at_least(64 * MIB, "blocks in flight may fill the disk, and the node stops")
                .at_most(16 * TIB, "every disk counts as nearly full");
        /// Index events, so that clients can find blocks by their events. The index costs
        /// about as much as everything else in a block of transfers.
        index_events: bool = "true", ANY;
        /// Number of recent blocks to retain, with the state after each; older ones are
        /// pruned. 0 retains the full history (archive node).
        keep_blocks: BlockCount = "0",
            at_least(16, "a client that was disconnected for some seconds cannot catch up")
                .at_most(1_000_000_000, "the node never prunes; use 0 to retain all blocks")
                .or_zero();
        /// Number of blocks between snapshots, from which other nodes can start with
        /// `pyralog-node data state-sync`. Two are retained, each as large as the state.
        /// With 0, only peers cause snapshots. `pyralog-node abci` has a flag instead.
        snapshot_interval: BlockCount = "0",
            at_least(4, "a snapshot is deleted before a node has downloaded it")
                .at_most(1_000_000_000, "the node never writes one; use 0")
                .or_zero();
    }
    /// Pending transactions.
    mempool: MempoolSettings {
        /// Memory for all pending transactions.
        bytes_max: ByteCount = "256MiB",
            at_least(MIB, "the largest transaction does not fit")
                .at_most(64 * GIB, "transactions expire before the chain can include them");
        /// Part of `bytes_max` for transactions with a nonce gap, which wait for an
        /// earlier transaction of their sender.
        gapped_bytes_max: ByteCount = "32MiB",
            at_least(MIB, "the largest transaction does not fit after a nonce gap")
                .at_most(64 * GIB, "transactions that cannot execute yet displace those that can");
        /// Maximum number of pending transactions per sender.
        sender_count_max: usize = "65",
            at_least(1, "the node rejects every transaction")
                .at_most(NONCE_GAP_MAX + 1, "nothing changes: nonces cannot be further ahead");
    }
    /// Blocks that are not final yet.
    ledger: LedgerSettings {
        /// Memory for these blocks and their state changes. The node needs at least
        /// 321MiB plus `block_bytes_max` of the genesis document, and about 5GiB
        /// where the chain forks; it does not start with less. 0B selects that.
        memory_max: ByteCount = "0B",
            at_least(321 * MIB, "the largest blocks of the network do not fit")
                .at_most(TIB, "no machine has the memory")
                .or_zero();
    }
}
