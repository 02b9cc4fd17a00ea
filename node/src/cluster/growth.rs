//! Growth of a single node into the first member of a cluster, at the request of `pyralog cluster token`.
//!
//! The node writes the files of a member, and starts its program again. Its rows become the base of the replicated
//! database, and its first takeover moves its signing history into the cluster.

use std::net::{SocketAddr, ToSocketAddrs as _};
use std::os::unix::process::CommandExt as _;
use std::time::Duration;

use pyralog_members::Recovery;
use pyralog_members::{
    MemberAddresses, MemberDir, check_address, refuse_growth, take_growth_request,
};
use pyralog_server::ServerHandle;
use tracing::{info, warn};

use super::default_peer_address;
use crate::abci::app_address;
use crate::args::Command;
use crate::error::NodeError;
use crate::listener::{Purpose, bind};
use crate::node::{Node, NodeSetup};
use crate::tasks::keeper_key;

/// Interval at which a single node looks for the request. Too low: CPU time. Too high: the operator waits.
const REQUEST_INTERVAL: Duration = Duration::from_millis(250);

/// Parts of a single node that its cluster takes over.
pub(crate) struct Founder {
    /// Address for clients.
    client: Option<SocketAddr>,
    database: Option<ServerHandle>,
    has_network: bool,
}

impl Founder {
    pub(crate) fn of(node: &Node) -> Self {
        let (database, network) = (node.database.as_ref(), node.network.as_ref());
        Self {
            client: database
                .map(|database| database.address)
                .or(network.map(|network| network.rpc)),
            database: database.map(|database| database.server.clone()),
            has_network: network.is_some(),
        }
    }

    /// Returns when the node has become a member, and must restart.
    pub(crate) async fn wait_until_founded(self, setup: &NodeSetup<'_>) {
        loop {
            tokio::time::sleep(REQUEST_INTERVAL).await;
            let Some(address) = take_growth_request(&setup.home.data) else {
                continue;
            };
            let Err(cause) = self.found(setup, &address) else {
                return info!("restarting as the first member of a cluster");
            };
            warn!("cannot become a cluster: {cause}");
            if let Err(error) = refuse_growth(&setup.home.data, &cause) {
                warn!(%error, "cannot answer the request");
            }
        }
    }

    fn found(&self, setup: &NodeSetup<'_>, address: &str) -> Result<(), String> {
        let (args, settings) = (setup.args, &setup.settings);
        let client = self
            .client
            .ok_or("it has neither the role network nor the role pyramid")?;
        if !matches!(Recovery::find(&setup.home.data), Ok(None)) {
            return Err(
                "its recovery has not ended; see its log, and start it with its validator key if it had one"
                    .to_owned(),
            );
        }
        if self.has_network {
            let has_app = !matches!(app_address(&settings.consensus), Ok(None));
            if matches!(args.command, Some(Command::Abci(_))) || has_app || args.signer.is_some() {
                return Err(
                    "the members of a cluster can use neither ABCI nor pyralog-signer".to_owned(),
                );
            }
            if !settings.p2p.enabled && setup.is_explicit("p2p.enabled") {
                return Err(
                    "members pass transactions to each other as peers; set p2p.enabled".to_owned(),
                );
            }
        }
        let id = self
            .database
            .as_ref()
            .map(|server| {
                server
                    .database()
                    .map(|database| database.id())
                    .ok_or("its database is closed")
            })
            .transpose()?;
        let listen = if address.is_empty() {
            default_peer_address(setup, None)
        } else {
            check_address(address)?;
            address
                .to_socket_addrs()
                .ok()
                .and_then(|mut all| all.next())
                .ok_or_else(|| format!("cannot find the address {address}"))?
        };
        if listen.ip().is_unspecified() {
            return Err(format!(
                "other members cannot connect to {listen}; name an address of this machine"
            ));
        }
        let (_, bound) = bind(listen, Purpose::MEMBERS, false).map_err(|_| {
            format!("cannot listen on {listen}; choose another address with --address")
        })?;
        let peer = if address.is_empty() {
            bound.to_string()
        } else {
            address.to_owned()
        };
        let keeper = setup
            .genesis
            .map(|genesis| keeper_key(setup, genesis))
            .transpose()
            .map_err(|error| error.to_string())?;
        MemberDir::found(
            &setup.home.data,
            MemberAddresses {
                client: client.to_string(),
                peer,
            },
            id,
            keeper.as_ref(),
        )
        .map_err(|error| error.to_string())
    }
}

/// Replaces this process by a new start of its command line. The process id stays, so a service manager notices nothing.
pub(crate) fn restart() -> NodeError {
    let mut args = std::env::args_os();
    let name = args.next().unwrap_or_default();
    let error = match std::env::current_exe() {
        Ok(program) => std::process::Command::new(program)
            .arg0(&name)
            .args(args)
            .exec(),
        Err(error) => error,
    };
    NodeError::io("restart", name.as_ref())(error)
}
