//! Dependency policy: the table of crates that each crate may depend on.
//!
//! A crate without an entry is a violation, so every new crate needs a decision about its
//! dependencies.

/// Part of the architecture. The table defines dependencies between parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Component {
    Primitives,
    Keys,
    /// Files and sockets; not pure.
    Io,
    Genesis,
    Zk,
    Consensus,
    /// Consensus engines.
    Engine,
    /// Simulator of engines; any crate may use it in tests.
    Sim,
    /// Signing guard and write-ahead log, which the command line uses too.
    Safety,
    /// Remote signer, and the files under the signing guard, which the command line uses too.
    Signer,
    /// Input and output of the programs.
    Terminal,
    P2p,
    Cluster,
    /// Column families on disk, which the chain and the cluster use.
    Kv,
    /// State tree of the chain.
    Tree,
    /// Record format, which the chain and the cluster use.
    Records,
    /// SQL values and commands.
    Types,
    /// Compiled form of shared databases, which the chain and the SQL engine use.
    Tables,
    /// SQL parser, engine and system catalogue. The chain must not use them.
    Sql,
    Chain,
    Api,
    /// Directories, keys and administration of the members of a cluster.
    Members,
    /// Library for Rust applications.
    Sdk,
    /// Store of the chain.
    Store,
    /// Entry point that starts a database; only the node may use it.
    Server,
    /// Configuration of the node, which the command line uses too.
    Config,
    Node,
    Cli,
    Testnet,
    /// Seeded randomness of the simulators; any crate may use it in tests.
    Seeds,
    /// Support for tests and benches; any crate may use it there.
    TestSupport,
    /// Tools of the repository itself; no crate may use them.
    Tidy,
    /// Fuzz targets for all decoders of a node.
    Fuzz,
}

use Component::{
    Api, Chain, Cli, Cluster, Config, Consensus, Engine, Fuzz, Genesis, Io, Keys, Kv, Members,
    Node, P2p, Primitives, Records, Safety, Sdk, Seeds, Server, Signer, Sim, Sql, Store, Tables,
    Terminal, TestSupport, Testnet, Tidy, Tree, Types, Zk,
};

const CLI_DEPENDENCIES: &[Component] = &[
    Primitives, Keys, Genesis, Chain, Safety, Io, Signer, Terminal, Cluster, Records, Types,
    Tables, Sql, Api, Sdk, Members, Config, Zk,
];
const NODE_DEPENDENCIES: &[Component] = &[
    Primitives, Keys, Genesis, Zk, Consensus, Engine, Safety, Io, Signer, Terminal, P2p, Cluster,
    Tree, Records, Types, Tables, Sql, Chain, Api, Sdk, Members, Config, Kv, Store, Server, Node,
];
const TESTNET_DEPENDENCIES: &[Component] = &[
    Primitives,
    Keys,
    Genesis,
    Zk,
    Consensus,
    Engine,
    Sim,
    Safety,
    Io,
    Signer,
    Terminal,
    P2p,
    Cluster,
    Tree,
    Records,
    Types,
    Tables,
    Sql,
    Chain,
    Api,
    Sdk,
    Members,
    Config,
    Kv,
    Store,
    Node,
    Cli,
    Testnet,
    Seeds,
    TestSupport,
];

/// Folder, part, and the parts that it may depend on. The first matching row applies; a star
/// matches any subfolder.
const POLICIES: &[(&str, Component, &[Component])] = &[
    ("primitives", Primitives, &[]),
    ("primitives/keys", Keys, &[Primitives]),
    ("primitives/io", Io, &[]),
    ("genesis", Genesis, &[Primitives]),
    ("zk", Zk, &[Primitives]),
    ("zk/*", Zk, &[Primitives, Zk]),
    ("consensus", Consensus, &[Primitives]),
    ("consensus/safety", Safety, &[Primitives, Consensus]),
    (
        "consensus/forks",
        Engine,
        &[Primitives, Genesis, Consensus, Safety],
    ),
    (
        "consensus/sim",
        Sim,
        &[Primitives, Consensus, Engine, Safety, Seeds],
    ),
    ("consensus/*", Engine, &[Primitives, Consensus]),
    ("p2p", P2p, &[Primitives]),
    ("p2p/swarm", P2p, &[Primitives, Io, P2p]),
    ("cluster/kv", Kv, &[Primitives, Io]),
    ("cluster/records", Records, &[Primitives]),
    ("cluster/types", Types, &[Primitives, Records]),
    ("cluster/parser", Sql, &[Types]),
    (
        "cluster/sql",
        Sql,
        &[Primitives, Records, Types, Tables, Sql],
    ),
    (
        "cluster/archive",
        Cluster,
        &[Primitives, Io, Records, Types],
    ),
    ("cluster/pgwire", Cluster, &[Io, Types]),
    (
        "cluster/pyramid",
        Cluster,
        &[Primitives, Io, Kv, Records, Types, Cluster],
    ),
    ("cluster/catalog", Sql, &[Types, Sql]),
    ("cluster/members", Members, &[Primitives, Io]),
    ("cluster/client", Cluster, &[Io, Records]),
    (
        "cluster/server",
        Server,
        &[Primitives, Io, Kv, Members, Cluster],
    ),
    ("cluster/raft", Cluster, &[Primitives, Io, Kv, Members]),
    (
        "cluster/*",
        Cluster,
        &[Primitives, Io, Kv, Records, Types, Tables, Sql, Cluster],
    ),
    (
        "chain",
        Chain,
        &[Primitives, Genesis, Zk, Tree, Types, Tables],
    ),
    ("chain/tables", Tables, &[Primitives, Records, Types]),
    ("chain/tree", Tree, &[Primitives]),
    (
        "chain/store",
        Store,
        &[Primitives, Io, Genesis, Kv, Tree, Chain],
    ),
    ("chain/light", Chain, &[Primitives, Genesis]),
    (
        "chain/rollup",
        Chain,
        &[Primitives, Genesis, Zk, Tree, Chain],
    ),
    ("node/api", Api, &[Primitives, Io, Genesis, Zk, Chain]),
    (
        "sdk/rust",
        Sdk,
        &[
            Primitives, Keys, Io, Genesis, Zk, Chain, Api, Records, Cluster,
        ],
    ),
    ("node/config", Config, &[Primitives, Genesis]),
    (
        "node/signer",
        Signer,
        &[Primitives, Keys, Io, Genesis, Consensus, Safety, Config],
    ),
    (
        "node/terminal",
        Terminal,
        &[Primitives, Io, Genesis, Chain, Sdk],
    ),
    ("node", Node, NODE_DEPENDENCIES),
    ("node/*", Node, NODE_DEPENDENCIES),
    ("cli", Cli, CLI_DEPENDENCIES),
    ("testnet", Testnet, TESTNET_DEPENDENCIES),
    ("testnet/crashes", TestSupport, &[Seeds]),
    ("testnet/deps", Tidy, &[]),
    ("testnet/e2e", Testnet, TESTNET_DEPENDENCIES),
    (
        "testnet/fixtures",
        TestSupport,
        &[Primitives, Records, Types, Tables, Sql],
    ),
    ("testnet/kit", TestSupport, &[]),
    ("testnet/limit", TestSupport, &[Primitives, Tree]),
    ("testnet/seeds", Seeds, &[]),
    ("testnet/world", Testnet, TESTNET_DEPENDENCIES),
    ("tidy", Tidy, &[]),
    ("fuzz", Fuzz, NODE_DEPENDENCIES),
];

/// Part of a crate, and the parts that it may depend on.
#[derive(Debug)]
pub(crate) struct Policy {
    pub(crate) component: Component,
    may_use: &'static [Component],
}

impl Policy {
    /// Returns the policy of the crate in `folder`; `None` if the table has no entry.
    pub(crate) fn of(folder: &str) -> Option<Self> {
        let (_, part, may_use) = POLICIES
            .iter()
            .find(|(row, _, _)| matches_folder(row, folder))?;
        Some(Self {
            component: *part,
            may_use,
        })
    }

    /// Reports whether the crate may depend on a crate of `other`.
    pub(crate) fn may_use(&self, other: Component) -> bool {
        self.may_use.contains(&other) || (self.component, other) == (Fuzz, TestSupport)
    }

    /// Reports whether its tests and benches may depend on a crate of `other`.
    pub(crate) fn tests_may_use(&self, other: Component) -> bool {
        // The tests of the ledger run the sequencer of rollups, which depends on the ledger, and build commands.
        let is_within_chain = matches!((self.component, other), (Chain, Chain | Sql | Records));
        matches!(other, Sim | Seeds | TestSupport) || is_within_chain || self.may_use(other)
    }

    /// Reports whether the crate is pure: no async, clock, randomness, hash maps or IO.
    pub(crate) fn is_pure(&self) -> bool {
        matches!(
            self.component,
            Primitives
                | Keys
                | Genesis
                | Zk
                | Consensus
                | Engine
                | Sim
                | Safety
                | Tree
                | Records
                | Types
                | Tables
                | Sql
                | Chain
                | Config
        )
    }
}

fn matches_folder(row: &str, folder: &str) -> bool {
    match row.strip_suffix('*') {
        Some(above) => folder.starts_with(above),
        None => folder == row,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(folder: &str) -> Policy {
        Policy::of(folder).expect("the folder is in the table")
    }

    #[test]
    fn star_matches_any_subfolder() {
        assert_eq!(policy("consensus/pbft").component, Engine);
        assert_eq!(policy("consensus/safety").component, Safety);
        assert_eq!(policy("cluster/pyramid").component, Cluster);
        assert_eq!(policy("chain/tree").component, Tree);
        assert!(Policy::of("cluster").is_none());
        assert!(Policy::of("util").is_none());
    }

    #[test]
    fn table_keeps_the_layers_separate() {
        for below in ["cluster/kv", "p2p", "consensus", "consensus/pbft"] {
            assert!(!policy(below).may_use(Chain), "{below}");
        }
        let pyramid = policy("cluster/pyramid");
        assert!(
            [Chain, Store, Tree]
                .into_iter()
                .all(|part| !pyramid.tests_may_use(part))
        );
        assert!(!pyramid.may_use(Sql) && !policy("cluster/pgwire").may_use(Sql));
        assert!(!policy("cli").may_use(Node) && policy("cli").may_use(Api));
        let safety = policy("consensus/safety");
        assert!(safety.is_pure() && !safety.may_use(Signer));
        assert!(!policy("node/signer").is_pure() && policy("cli").may_use(Signer));
        assert!(!policy("node/api").may_use(Node) && policy("node/engines").may_use(Api));
        assert!(policy("testnet").may_use(Cli) && !policy("tidy").may_use(Primitives));
    }

    #[test]
    fn only_testnet_crates_may_use_testnet() {
        for (folder, part, may_use) in POLICIES {
            assert_eq!(may_use.contains(&Testnet), *part == Testnet, "{folder}");
        }
    }

    #[test]
    fn only_the_node_may_start_a_database() {
        for (folder, part, may_use) in POLICIES {
            assert!(
                !may_use.contains(&Server) || matches!(part, Node | Fuzz),
                "{folder}"
            );
        }
    }

    #[test]
    fn no_crate_may_use_tidy_or_fuzz() {
        for (folder, _, may_use) in POLICIES {
            assert!(
                !may_use.contains(&Tidy) && !may_use.contains(&Fuzz),
                "{folder}"
            );
        }
    }
}
