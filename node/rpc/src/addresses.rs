//! Per-address limits of connections, subscriptions and unsent responses.

use pyralog_config::RpcSettings;

/// Returns the limit of one client address. There is none if connections per address are
/// unlimited: then all clients come from the address of a proxy.
pub(crate) fn address_limit(settings: &RpcSettings, limit: usize) -> usize {
    if settings.connections_per_address_max > 0 {
        limit
    } else {
        usize::MAX
    }
}
