//! Memory budget of unsent responses, shared by all connections.
//!
//! ```text
//! reserve(method) ─▶ build the response ─▶ fit(length) ─▶ queue ─▶ socket ─▶ drop the share
//! ```
//!
//! Invariants:
//! - a potentially long response has its share of the budget before any data is read for
//!   it, and keeps it until the socket has taken its last byte or the connection has
//!   ended;
//! - a request that gets no share within [`RESERVE_TIMEOUT`] fails as busy;
//! - each client address uses at most a quarter of the budget, or one response of the
//!   maximum length.
//!
//! Responses shorter than [`COUNTED_BYTES_MIN`] are not counted, so that slow readers of
//! long ones do not block them. A connection has few of them.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use pyralog_api::{RpcError, RpcErrorKind};
use pyralog_config::RpcSettings;
use pyralog_io::listener::AddressBudgets;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::addresses::address_limit;

/// Methods whose responses may be as long as `rpc.response_bytes_max`. Others may
/// exceed [`COUNTED_BYTES_MIN`] too, and are counted once they are built.
const LONG_RESPONSES: [&str; 11] = [
    "pyralog_block",
    "pyralog_receipts",
    "pyralog_entries",
    "pyralog_shieldedActions",
    "pyralog_snapshotChunk",
    "pyralog_prove",
    "pyralog_lightProof",
    "pyralog_abciQuery",
    "pyralog_graphql",
    "pyralog_genesis",
    "pyralog_executeSql",
];

/// Minimum length of counted responses. Too low: slow readers block status requests. Too
/// high: uncounted responses exhaust the memory. Subscription messages are shorter.
const COUNTED_BYTES_MIN: usize = 16 * 1024;

/// Timeout for reserving memory. Too low: requests fail although others are about to
/// finish. Too high: requests pile up.
const RESERVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Divisor of the budget that limits one address.
const ADDRESS_SHARES: u64 = 4;

/// Share of one response in the budget, in bytes. Dropping it releases the memory.
#[derive(Debug)]
pub(crate) struct MemoryShare {
    pub(crate) of_total: OwnedSemaphorePermit,
    pub(crate) of_address: OwnedSemaphorePermit,
}

/// Memory limit for all unsent responses.
pub(crate) struct UnsentBudget {
    free: Arc<Semaphore>,
    addresses: AddressBudgets,
    response_bytes_max: u32,
    reserve_timeout: Duration,
}

impl UnsentBudget {
    pub(crate) fn new(settings: &RpcSettings) -> Self {
        let (total, response_bytes_max) = (settings.unsent_bytes_max, settings.response_bytes_max);
        let count = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        let of_address = (total.get() / ADDRESS_SHARES).max(response_bytes_max.get());
        let total = count(total.get());
        Self {
            addresses: AddressBudgets::new(address_limit(settings, count(of_address))),
            free: Arc::new(Semaphore::new(total.min(Semaphore::MAX_PERMITS))),
            response_bytes_max: u32::try_from(response_bytes_max.get()).unwrap_or(u32::MAX),
            reserve_timeout: RESERVE_TIMEOUT,
        }
    }

    /// Returns the share of a response that is not counted.
    pub(crate) fn empty_share(&self, address: IpAddr) -> MemoryShare {
        let nothing = |budget: Arc<Semaphore>| {
            let nothing = budget.try_acquire_many_owned(0);
            nothing.expect("the semaphore is never closed")
        };
        MemoryShare {
            of_total: nothing(Arc::clone(&self.free)),
            of_address: nothing(self.addresses.get(address)),
        }
    }

    /// Reserves memory for the response to a method, before it is built.
    pub(crate) async fn reserve(
        &self,
        method: &str,
        address: IpAddr,
    ) -> Result<MemoryShare, RpcError> {
        if !LONG_RESPONSES.contains(&method) {
            return Ok(self.empty_share(address));
        }
        let length = self.response_bytes_max;
        let share = async {
            let of_address = self.addresses.get(address).acquire_many_owned(length).await;
            let of_total = Arc::clone(&self.free).acquire_many_owned(length).await;
            (of_total, of_address)
        };
        let Ok((of_total, of_address)) = timeout(self.reserve_timeout, share).await else {
            return Err(budget_exhausted_error());
        };
        Ok(MemoryShare {
            of_total: of_total.expect("the semaphore is never closed"),
            of_address: of_address.expect("the semaphore is never closed"),
        })
    }

    /// Resizes a share to the length of the response, once that is known.
    pub(crate) fn resize_share(
        mut share: MemoryShare,
        length: usize,
    ) -> Result<MemoryShare, RpcError> {
        let counted = if length < COUNTED_BYTES_MIN {
            0
        } else {
            length
        };
        for permit in [&mut share.of_total, &mut share.of_address] {
            let held = permit.num_permits();
            if let Some(missing) = counted.checked_sub(held) {
                let missing = u32::try_from(missing).unwrap_or(u32::MAX);
                let more = Arc::clone(permit.semaphore()).try_acquire_many_owned(missing);
                permit.merge(more.map_err(|_| budget_exhausted_error())?);
            } else {
                drop(permit.split(held - counted));
            }
        }
        Ok(share)
    }
}

impl MemoryShare {
    /// Returns its length in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.of_total.num_permits()
    }

    /// Adds the share of another response to the same client.
    pub(crate) fn merge(&mut self, other: Self) {
        self.of_total.merge(other.of_total);
        self.of_address.merge(other.of_address);
    }
}

fn budget_exhausted_error() -> RpcError {
    let message = "no memory for this response: unread responses use the whole budget of the node \
                   (rpc.unsent_bytes_max) or of your address; read pending responses, or try \
                   again later";
    RpcError::transient(RpcErrorKind::Busy, "unsent_responses", message)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use pyralog_config::Layers;
    use pyralog_primitives::ByteCount;

    use super::*;

    const LONG: &str = "pyralog_entries";
    const SHORT: &str = "pyralog_status";
    const RESPONSE_BYTES_MAX: usize = 64 * 1024;
    const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

    /// Returns a budget for this number of responses of the maximum length.
    fn budget_for(count: u64) -> UnsentBudget {
        let mut settings = Layers::new().load().unwrap().into_settings().rpc;
        settings.response_bytes_max = ByteCount::new(RESPONSE_BYTES_MAX as u64);
        settings.unsent_bytes_max = ByteCount::new(count * RESPONSE_BYTES_MAX as u64);
        UnsentBudget::new(&settings)
    }

    /// Returns a budget for two such responses, all of which one address may use.
    fn budget() -> UnsentBudget {
        let mut settings = Layers::new().load().unwrap().into_settings().rpc;
        settings.connections_per_address_max = 0;
        UnsentBudget {
            addresses: AddressBudgets::new(address_limit(&settings, 0)),
            ..budget_for(2)
        }
    }

    #[tokio::test]
    async fn one_address_cannot_use_the_whole_budget() {
        let mut budget = budget_for(8);
        budget.reserve_timeout = Duration::from_millis(1);
        let _first = budget.reserve(LONG, CLIENT).await.unwrap();
        let _second = budget.reserve(LONG, CLIENT).await.unwrap();
        assert!(budget.reserve(LONG, CLIENT).await.is_err());
        let other = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2));
        assert!(budget.reserve(LONG, other).await.is_ok());
    }

    #[tokio::test]
    async fn long_response_without_memory_fails_as_busy() {
        let mut budget = budget();
        budget.reserve_timeout = Duration::from_millis(1);
        let first = budget.reserve(LONG, CLIENT).await.unwrap();
        let second = budget.reserve(LONG, CLIENT).await.unwrap();
        let failure = budget.reserve(LONG, CLIENT).await.unwrap_err();
        assert_eq!(failure.kind, RpcErrorKind::Busy);
        assert!(failure.retryable);
        drop(first);
        let _third = budget.reserve(LONG, CLIENT).await.unwrap();
        drop(second);
    }

    #[tokio::test]
    async fn long_response_waits_until_another_one_is_sent() {
        let budget = budget();
        let first = budget.reserve(LONG, CLIENT).await.unwrap();
        let _second = budget.reserve(LONG, CLIENT).await.unwrap();
        let (third, ()) = tokio::join!(budget.reserve(LONG, CLIENT), async { drop(first) });
        assert!(third.is_ok());
    }

    #[tokio::test]
    async fn share_shrinks_to_the_length_of_the_response() {
        let budget = budget();
        let share = budget.reserve(LONG, CLIENT).await.unwrap();
        let share = UnsentBudget::resize_share(share, COUNTED_BYTES_MIN).unwrap();
        assert_eq!(share.bytes(), COUNTED_BYTES_MIN);
        let free = 2 * RESPONSE_BYTES_MAX - COUNTED_BYTES_MIN;
        assert_eq!(budget.free.available_permits(), free);
        let share = UnsentBudget::resize_share(share, COUNTED_BYTES_MIN - 1).unwrap();
        assert_eq!(share.bytes(), 0);
    }

    #[tokio::test]
    async fn short_responses_pass_while_the_budget_is_exhausted() {
        let budget = budget();
        let _first = budget.reserve(LONG, CLIENT).await.unwrap();
        let _second = budget.reserve(LONG, CLIENT).await.unwrap();
        let share = budget.reserve(SHORT, CLIENT).await.unwrap();
        let share = UnsentBudget::resize_share(share, COUNTED_BYTES_MIN - 1).unwrap();
        let failure = UnsentBudget::resize_share(share, COUNTED_BYTES_MIN).unwrap_err();
        assert_eq!(failure.reason, "unsent_responses");
    }
}
