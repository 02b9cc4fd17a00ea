//! Per-address budgets for connections, subscriptions and unsent responses.
//!
//! Clients are counted by IPv4 address or IPv6 /64 subnet, because a client with one
//! address of a /64 usually has all of them. All clients behind a reverse proxy count as
//! one.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, PoisonError};

use pyralog_config::RpcSettings;
use tokio::sync::Semaphore;

/// Budgets by client address.
pub(crate) struct AddressBudgets {
    permits_per_address: usize,
    /// Contains only addresses that use their budget, plus at most a new one.
    budgets: Mutex<BTreeMap<IpAddr, Arc<Semaphore>>>,
}

impl AddressBudgets {
    /// Creates budgets of this size for each address. They are unlimited if connections
    /// per address are: then all clients come from the address of a proxy.
    pub(crate) fn new(settings: &RpcSettings, each: usize) -> Self {
        let is_limited = settings.connections_per_address_max > 0;
        let each = if is_limited { each } else { usize::MAX };
        Self {
            permits_per_address: each.min(Semaphore::MAX_PERMITS),
            budgets: Mutex::default(),
        }
    }

    /// Returns the budget of an address.
    pub(crate) fn get(&self, address: IpAddr) -> Arc<Semaphore> {
        let network = client_prefix(address);
        let mut budgets = self.budgets.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(budget) = budgets.get(&network) {
            return Arc::clone(budget);
        }
        // Permits keep a reference to their budget.
        budgets.retain(|_, budget| Arc::strong_count(budget) > 1);
        let budget = Arc::new(Semaphore::new(self.permits_per_address));
        budgets.insert(network, Arc::clone(&budget));
        budget
    }
}

/// Returns the address that limits are counted by: the IPv4 address, or the /64 subnet of
/// an IPv6 address.
pub(crate) fn client_prefix(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let [a, b, c, d, ..] = address.segments();
            IpAddr::V6(Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0))
        }
        v4 @ IpAddr::V4(_) => v4,
    }
}

#[cfg(test)]
mod tests {
    use pyralog_config::Layers;

    use super::*;

    fn address(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn budgets(each: usize) -> AddressBudgets {
        let settings = Layers::new().load().unwrap().into_settings().rpc;
        AddressBudgets::new(&settings, each)
    }

    #[test]
    fn each_address_has_a_separate_budget() {
        let budgets = budgets(2);
        let take = |text| budgets.get(address(text)).try_acquire_owned().ok();
        let first = take("192.0.2.1").unwrap();
        let _second = take("::ffff:192.0.2.1").unwrap();
        assert!(take("192.0.2.1").is_none());
        assert!(take("192.0.2.2").is_some());
        drop(first);
        assert!(take("192.0.2.1").is_some());
    }

    #[test]
    fn ipv6_addresses_share_a_budget_per_64_bit_subnet() {
        let budgets = budgets(1);
        let take = |text| budgets.get(address(text)).try_acquire_owned().ok();
        let first = take("2001:db8:0:1::1").unwrap();
        assert!(take("2001:db8:0:1::2").is_none());
        assert!(take("2001:db8:0:2::1").is_some());
        drop(first);
        assert!(take("2001:db8:0:3::1").is_some());
        assert_eq!(budgets.budgets.lock().unwrap().len(), 1, "others are free");
    }
}
