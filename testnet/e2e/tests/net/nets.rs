//! Test networks that are stopped at the end of a test.

use std::path::PathBuf;

use pyralog_genesis::ConsensusKind;
use pyralog_testnet::net::{CheckReport, Net, NetError, NetName, Options};
use pyralog_testnet::{WAIT_TIMEOUT, program_path};
use tempfile::TempDir;

/// Consensus engines that support several validators.
pub(crate) const ENGINES: [ConsensusKind; 2] = [ConsensusKind::Tendermint, ConsensusKind::Pbft];

/// Network in a temporary directory. Its nodes are killed when it is dropped, also if
/// the test fails.
pub(crate) struct TestNet {
    pub(crate) net: Net,
    /// Declared before `base`, so that the nodes are killed before their files are
    /// deleted.
    _kill_on_drop: KillOnDrop,
    base: TempDir,
}

/// Kills the nodes of a network when it is dropped, if the network still exists.
pub(crate) struct KillOnDrop {
    base: PathBuf,
    name: NetName,
}

impl KillOnDrop {
    pub(crate) fn of(base: &TempDir, name: &str) -> Self {
        Self {
            base: base.path().to_owned(),
            name: name.parse().unwrap(),
        }
    }
}

/// Returns options for a network in this directory.
pub(crate) fn options(base: &TempDir, name: &str, consensus: ConsensusKind) -> Options {
    Options {
        base: Some(base.path().to_owned()),
        consensus,
        program: Some(program_path("pyralog-node")),
        ..Options::new(name.parse().unwrap())
    }
}

pub(crate) fn base() -> TempDir {
    tempfile::tempdir().unwrap()
}

impl TestNet {
    /// Starts four validators and this many full nodes.
    pub(crate) async fn up(name: &str, consensus: ConsensusKind, full_nodes: u8) -> Self {
        Self::up_with(name, consensus, full_nodes, &[]).await
    }

    /// Like [`Self::up`], with settings for all nodes.
    pub(crate) async fn up_with(
        name: &str,
        consensus: ConsensusKind,
        full_nodes: u8,
        settings: &[&str],
    ) -> Self {
        let base = base();
        let options = Options {
            full_nodes,
            settings: settings.iter().map(ToString::to_string).collect(),
            ..options(&base, name, consensus)
        };
        Self::start(base, &options).await
    }

    /// Starts a network whose options name this directory.
    pub(crate) async fn start(base: TempDir, options: &Options) -> Self {
        let net = Net::up(options).await;
        Self {
            net: net.unwrap_or_else(|error| panic!("{error}")),
            _kill_on_drop: KillOnDrop::of(&base, options.name.as_str()),
            base,
        }
    }

    pub(crate) fn base(&self) -> &TempDir {
        &self.base
    }

    /// Checks the network and asserts that all checks pass.
    pub(crate) async fn assert_healthy(&self) -> CheckReport {
        let report = self.net.check(WAIT_TIMEOUT).await.unwrap();
        assert!(report.has_passed(), "{report}");
        report
    }

    /// Stops the network and deletes its files.
    pub(crate) async fn down(self) {
        let directory = self.net.directory().to_owned();
        let net = self.net.clone();
        net.down(false).await.unwrap();
        assert!(!directory.exists());
    }
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // The test may have removed the network already.
        let Ok(net) = Net::open(Some(&self.base), &self.name) else {
            return;
        };
        if std::thread::panicking() {
            for node in net.nodes() {
                eprintln!("log of {node}:\n{}", net.tail(node));
            }
        }
        let killing = std::thread::spawn(move || kill_all(net));
        let _ = killing.join();
    }
}

/// Kills all nodes, and removes their namespaces. Needs its own thread, because runtimes cannot be nested.
fn kill_all(mut net: Net) {
    let runtime = tokio::runtime::Builder::new_current_thread();
    let Ok(runtime) = { runtime }.enable_all().build() else {
        return;
    };
    let nodes: Vec<String> = net.nodes().map(|node| node.to_string()).collect();
    runtime.block_on(async {
        for node in nodes {
            match tokio::time::timeout(WAIT_TIMEOUT, net.kill(&node)).await {
                Ok(Ok(()) | Err(NetError::NotRunning { .. })) => {}
                failed => eprintln!("{node} may still run: {failed:?}"),
            }
        }
        if let Err(error) = net.down(true).await {
            eprintln!("namespaces may remain: {error}");
        }
    });
}
