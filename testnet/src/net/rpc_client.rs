//! RPC clients for the nodes of a network.

use std::time::Duration;

use jsonrpsee::http_client::{HttpClient, HttpClientBuilder};

use super::error::NetError;
use super::record::Node;

/// Timeout of a request; a healthy node responds at once. Too low: a busy node looks
/// silent. Too high: a status table with many silent nodes takes long.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum response size. Too low: a full block does not fit as JSON. Too high: a
/// malicious node fills the memory.
const RESPONSE_BYTES_MAX: u32 = 64 * 1024 * 1024;

/// Returns an RPC client for a node.
pub(crate) fn client(node: &Node) -> Result<HttpClient, NetError> {
    client_with_timeout(node, REQUEST_TIMEOUT)
}

/// Returns an RPC client for requests that take long.
pub(crate) fn client_with_timeout(node: &Node, timeout: Duration) -> Result<HttpClient, NetError> {
    let url = node.url();
    let builder = HttpClientBuilder::default()
        .request_timeout(timeout)
        .max_response_size(RESPONSE_BYTES_MAX);
    builder.build(&url).map_err(|source| NetError::Client {
        url,
        source: Box::new(source),
    })
}
