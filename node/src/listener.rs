//! Binds the TCP listeners of the node.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;

use tokio::net::TcpListener;

use crate::error::NodeError;

/// Number of ports that a development node tries. Too low: `make run` fails beside other servers.
/// Too high: the node binds far from the configured port.
const PORT_COUNT: u16 = 10;

/// Use of a listener and its setting, for error messages.
#[derive(Clone, Copy)]
pub(crate) struct Purpose(&'static str, &'static str);

impl Purpose {
    pub(crate) const RPC: Self = Self("RPC", "rpc.listen");
    pub(crate) const METRICS: Self = Self("metrics and health", "metrics.listen");
    pub(crate) const DATABASE: Self = Self("SQL", "database.listen");

    pub(crate) const MEMBERS: Self = Self("other members", "cluster.listen");
    pub(crate) const CONSOLE: Self = Self("the console", "console.listen");
}

/// Binds a listener of the current runtime, and returns it with its address.
pub(crate) fn bind(
    address: SocketAddr,
    Purpose(what, setting): Purpose,
    tries_next_ports: bool,
) -> Result<(TcpListener, SocketAddr), NodeError> {
    let port_count = if tries_next_ports { PORT_COUNT } else { 1 };
    let mut bound = bind_port(address);
    for offset in 1..port_count {
        if bound
            .as_ref()
            .is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
        {
            bound = bind_port(SocketAddr::new(
                address.ip(),
                address.port().saturating_add(offset),
            ));
        }
    }
    bound.map_err(|source| NodeError::Listen {
        address,
        what,
        setting,
        source,
    })
}

fn bind_port(address: SocketAddr) -> io::Result<(TcpListener, SocketAddr)> {
    let listener = std::net::TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    let address = listener.local_addr()?;
    Ok((TcpListener::from_std(listener)?, address))
}
