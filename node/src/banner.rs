//! Startup banner.

use std::fmt::Write;
use std::net::SocketAddr;
use std::path::Path;

use pyralog_core::development;
use pyralog_genesis::{ConsensusKind, Genesis};
use pyralog_keys::DEVELOPMENT_MNEMONIC;
use pyralog_primitives::{Address, Height};
use pyralog_swarm::PeerAddress;

use crate::database;

/// Build profile, which explains the speed that the operator sees.
const PROFILE: &str = if cfg!(debug_assertions) {
    "dev profile (`make install` builds the faster release profile)"
} else {
    "release profile"
};

/// Information about a starting node for its operator.
pub(crate) struct Banner<'a> {
    pub(crate) genesis: &'a Genesis,
    pub(crate) consensus: ConsensusKind,
    /// Account that receives the rewards of mining.
    pub(crate) miner: Option<Address>,
    pub(crate) genesis_file: &'a Path,
    pub(crate) store: &'a Path,
    pub(crate) config: &'a Path,
    pub(crate) rpc: SocketAddr,
    pub(crate) metrics: SocketAddr,
    /// Address of the web console; `None` if it is disabled.
    pub(crate) console: Option<SocketAddr>,
    /// Address of the SQL database; `None` if it is disabled.
    pub(crate) database: Option<SocketAddr>,
    /// Address for peers; `None` if peer-to-peer networking is disabled.
    pub(crate) p2p: Option<PeerAddress>,
    pub(crate) validator: Option<Address>,
    /// Whether another machine signs for the validator.
    pub(crate) is_standby: bool,
    /// Whether `CometBFT` drives the ledger.
    pub(crate) is_under_cometbft: bool,
    pub(crate) height: Height,
}

impl Banner<'_> {
    /// Formats the banner: a name and a value on each line.
    pub(crate) fn text(&self) -> String {
        let mut text = format!("Pyralog {}, {PROFILE}\n\n", env!("CARGO_PKG_VERSION"));
        let chain = format!("{} ({})", self.genesis.chain_id(), self.consensus);
        let role = match self.validator {
            Some(address) => format!("validator {address}"),
            None if self.is_under_cometbft => "ABCI application of CometBFT".to_owned(),
            None if self.is_standby => {
                "standby: another machine signs for the validator".to_owned()
            }
            None => "full node (no --validator-key)".to_owned(),
        };
        let role = match (self.miner, self.validator) {
            (Some(recipient), None) => format!("miner for {recipient}"),
            (Some(_), Some(_)) => format!("{role}, and miner"),
            (None, _) => role,
        };
        let (rpc, metrics) = (self.rpc, self.metrics);
        let p2p = match self.p2p {
            Some(address) => address.to_string(),
            None if self.is_under_cometbft => "none (CometBFT connects the nodes)".to_owned(),
            None => "none (p2p.enabled is false)".to_owned(),
        };
        let database = match self.database {
            Some(address) => database::psql(address),
            None => "none (database.enabled is false)".to_owned(),
        };
        let console = match self.console {
            Some(address) => format!("http://{address}"),
            None => "none (console.enabled is false)".to_owned(),
        };
        for (name, value) in [
            ("chain", chain),
            ("genesis", self.genesis.hash().to_string()),
            ("", self.genesis_file.display().to_string()),
            ("role", role),
            ("height", self.height.to_string()),
            ("store", self.store.display().to_string()),
            ("config", self.config.display().to_string()),
            ("peer", p2p),
            ("database", database),
            ("console", console),
            ("RPC", format!("http://{rpc}  ws://{rpc}")),
            ("metrics", format!("http://{metrics}/metrics")),
            ("health", format!("http://{metrics}/healthz?verbose")),
        ] {
            writeln!(text, "  {name:8} {value}").expect("writing to a string cannot fail");
        }
        text
    }
}

/// Returns the list of public development accounts.
pub(crate) fn development_text() -> String {
    let mut text = String::from("\nDevelopment accounts. Their keys are PUBLIC:\n");
    for (name, address, balance) in development::accounts() {
        writeln!(text, "  {name}  {address}  {balance} tokens")
            .expect("writing to a string cannot fail");
    }
    write!(
        text,
        "  mnemonic: {DEVELOPMENT_MNEMONIC}\n\n\
         Try, in another terminal:\n  \
         pyralog status\n  \
         pyralog sql -c \"SELECT version()\"\n  \
         pyralog tx transfer dev-1 5 --from dev-0 --wait\n"
    )
    .expect("writing to a string cannot fail");
    text
}
