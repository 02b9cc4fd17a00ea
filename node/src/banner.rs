//! Startup banner.

use std::fmt::Write;

use pyralog_core::development;
use pyralog_keys::DEVELOPMENT_MNEMONIC;
use pyralog_primitives::Address;

use crate::home::Home;
use crate::inputs::ChainSpec;
use crate::node::Node;
use crate::roles::network::Network;
use crate::roles::pyramid::psql;

/// Build profile, which explains the speed that the operator sees.
const PROFILE: &str = if cfg!(debug_assertions) {
    "dev profile (`make install` builds the faster release profile)"
} else {
    "release profile"
};

/// Information about a starting node for its operator.
pub(crate) struct Banner<'a> {
    pub(crate) node: &'a Node,
    pub(crate) home: &'a Home,
    pub(crate) spec: Option<&'a ChainSpec>,
    pub(crate) validator: Option<Address>,
    /// Whether the node has a validator key that may not sign yet.
    pub(crate) is_recovering: bool,
    /// Number of the node in its cluster.
    pub(crate) member: Option<u16>,
}

impl Banner<'_> {
    /// Formats the banner: a name and a value on each line.
    pub(crate) fn text(&self) -> String {
        let (node, home, metrics) = (self.node, self.home, self.node.metrics);
        let mut rows = Vec::new();
        if let (Some(network), Some(spec)) = (&node.network, self.spec) {
            let head = network.feed.head();
            let p2p = match network.p2p {
                Some(address) => address.to_string(),

                None if network.is_under_cometbft => {
                    "none (CometBFT connects the nodes)".to_owned()
                }
                None => "none (p2p.enabled is false)".to_owned(),
            };
            rows.extend([
                (
                    "chain",
                    format!(
                        "{} ({})",
                        spec.genesis.chain_id(),
                        head.rules.config.consensus.current.kind()
                    ),
                ),
                ("genesis", spec.genesis.hash().to_string()),
                ("", home.genesis().display().to_string()),
                ("role", self.role(network, spec)),
                ("height", head.height.to_string()),
                ("peer", p2p),
            ]);
        }
        let database = node.database.as_ref();
        rows.extend([
            ("data", home.data.display().to_string()),
            ("config", home.config().display().to_string()),
            (
                "database",
                database.map_or_else(
                    || "none (no role pyramid)".to_owned(),
                    |database| psql(database.address),
                ),
            ),
        ]);
        rows.extend(
            self.member
                .map(|number| ("cluster", format!("member {number}"))),
        );
        if let Some(Network { console, rpc, .. }) = &node.network {
            rows.extend([
                (
                    "console",
                    console.map_or_else(
                        || "none (console.enabled is false)".to_owned(),
                        |address| format!("http://{address}"),
                    ),
                ),
                ("RPC", format!("http://{rpc}  ws://{rpc}")),
            ]);
        }
        rows.extend([
            ("metrics", format!("http://{metrics}/metrics")),
            ("health", format!("http://{metrics}/healthz?verbose")),
        ]);
        let mut text = format!("Pyralog {}, {PROFILE}\n\n", env!("CARGO_PKG_VERSION"));
        for (name, value) in rows {
            writeln!(text, "  {name:8} {value}").expect("writing to a string cannot fail");
        }
        text
    }

    /// Describes the part of the node in consensus.
    fn role(&self, network: &Network, spec: &ChainSpec) -> String {
        let role = match self.validator {
            Some(address) if self.member.is_some() => {
                format!("validator {address}, in turn with the other members")
            }
            Some(address) => format!("validator {address}"),
            None if self.is_recovering => "full node until the recovery ends".to_owned(),
            None if network.is_under_cometbft => "ABCI application of CometBFT".to_owned(),
            None => "full node (no --validator-key)".to_owned(),
        };
        match (spec.mining.map(|mining| mining.recipient), self.validator) {
            (Some(recipient), None) => format!("miner for {recipient}"),
            (Some(_), Some(_)) => format!("{role}, and miner"),
            (None, _) => role,
        }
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
         pyralog node status\n  \
         pyralog sql -c \"SELECT version()\"\n  \
         pyralog tx transfer dev-1 5 --from dev-0 --wait\n"
    )
    .expect("writing to a string cannot fail");
    text
}
