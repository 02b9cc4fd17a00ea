//! Rate limiting by the cost of requests.
//!
//! Each client address has a token bucket that refills at a constant rate, up to the
//! amount of two seconds. A request that costs more than the bucket contains is rejected,
//! with the time until a retry can succeed. All clients behind a reverse proxy share a
//! bucket.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

use pyralog_consensus::Tick;
use pyralog_io::listener::client_prefix;
use pyralog_primitives::DurationMs;

/// Cost of requests that are not in the table: a read of one row.
const DEFAULT_PRICE: u32 = 1;

/// Cost of other requests, relative to the cheapest read.
pub(crate) const PRICES: [(&str, u32); 21] = [
    ("pyralog_submitTransaction", 2),
    ("pyralog_submitTransactions", 64),
    ("pyralog_simulateTransaction", 5),
    ("pyralog_waitTransaction", 2),
    ("pyralog_block", 20),
    ("pyralog_receipts", 20),
    ("pyralog_entries", 20),
    ("pyralog_prove", 10),
    ("pyralog_lightProof", 10),
    ("pyralog_lightBlock", 40),
    ("pyralog_abciQuery", 50),
    ("pyralog_graphql", 20),
    ("pyralog_statements", 5),
    ("pyralog_shieldedActions", 20),
    ("pyralog_snapshots", 5),
    ("pyralog_snapshotChunk", 100),
    ("pyralog_executeSql", 50),
    ("pyralog_subscribeEvents", 20),
    ("pyralog_subscribeBlocks", 20),
    ("rpc.openapi", 50),
    ("rpc.discover", 50),
];

/// Maximum number of addresses with a bucket that is not full. Beyond it, the limiter
/// evicts those that have spent least; each uses some 100 bytes.
const BUCKET_COUNT_MAX: usize = 16_384;
/// Size of a full bucket, in seconds of the rate.
const BURST_SECONDS: u64 = 2;
const MICROS: u64 = 1_000_000;

/// Returns the cost of a request to this method.
pub(crate) fn price_of(method: &str) -> u32 {
    let row = PRICES.iter().find(|(name, _)| *name == method);
    row.map_or(DEFAULT_PRICE, |(_, price)| *price)
}

/// Token buckets by client address.
pub(crate) struct RateLimiter {
    /// Refill rate in cost units per second; 0 means unlimited.
    rate: u32,
    buckets: Mutex<BTreeMap<IpAddr, Bucket>>,
}

/// Amount spent in millionths of a cost unit, as of a given time.
#[derive(Clone, Copy)]
struct Bucket {
    spent: u64,
    last_update: Tick,
}

impl RateLimiter {
    pub(crate) fn new(rate: u32) -> Self {
        Self {
            rate,
            buckets: Mutex::default(),
        }
    }

    /// Spends the cost of a request, or returns the time until the bucket contains
    /// enough.
    pub(crate) fn spend(&self, who: IpAddr, price: u32, now: Tick) -> Result<(), DurationMs> {
        if self.rate == 0 {
            return Ok(());
        }
        let rate = u64::from(self.rate);
        let most = rate * BURST_SECONDS * MICROS;
        // A request that costs more than a full bucket empties it.
        let price = (u64::from(price) * MICROS).min(most);
        let mut buckets = self.buckets.lock().unwrap_or_else(PoisonError::into_inner);
        let who = client_prefix(who);
        let spent = buckets
            .get(&who)
            .map_or(0, |bucket| bucket.spent_at(rate, now));
        if spent + price > most {
            let missing = spent + price - most;
            return Err(DurationMs::new((missing / rate).div_ceil(1000)));
        }
        let spent = spent + price;
        buckets.insert(
            who,
            Bucket {
                spent,
                last_update: now,
            },
        );
        if buckets.len() > BUCKET_COUNT_MAX {
            evict(&mut buckets, rate, now);
        }
        Ok(())
    }
}

impl Bucket {
    /// Returns the spent amount after refilling up to now.
    fn spent_at(self, rate: u64, now: Tick) -> u64 {
        let micros = now.get().saturating_sub(self.last_update.get());
        self.spent.saturating_sub(micros.saturating_mul(rate))
    }
}

/// Evicts full buckets, or if there are none, the half that has spent least.
fn evict(buckets: &mut BTreeMap<IpAddr, Bucket>, rate: u64, now: Tick) {
    buckets.retain(|_, bucket| bucket.spent_at(rate, now) > 0);
    if buckets.len() <= BUCKET_COUNT_MAX / 2 {
        return;
    }
    let mut spent: Vec<u64> = buckets
        .values()
        .map(|bucket| bucket.spent_at(rate, now))
        .collect();
    let middle = spent.len() / 2;
    let (_, median, _) = spent.select_nth_unstable(middle);
    let median = *median;
    buckets.retain(|_, bucket| bucket.spent_at(rate, now) > median);
}

#[cfg(test)]
mod tests {
    use std::net::Ipv6Addr;

    use super::*;

    const WHO: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));

    fn second(number: u64) -> Tick {
        Tick::new(number * MICROS)
    }

    #[test]
    fn client_can_spend_a_burst_and_then_the_rate() {
        let buckets = RateLimiter::new(10);
        for _ in 0..20 {
            buckets.spend(WHO, 1, second(0)).unwrap();
        }
        assert_eq!(buckets.spend(WHO, 1, second(0)), Err(DurationMs::new(100)));
        for _ in 0..10 {
            buckets.spend(WHO, 1, second(1)).unwrap();
        }
        assert_eq!(buckets.spend(WHO, 1, second(1)), Err(DurationMs::new(100)));
    }

    #[test]
    fn each_client_has_a_separate_bucket() {
        let buckets = RateLimiter::new(1);
        let other = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 2));
        buckets.spend(WHO, 2, second(0)).unwrap();
        assert!(buckets.spend(WHO, 1, second(0)).is_err());
        buckets.spend(other, 2, second(0)).unwrap();
        // All addresses of an IPv6 /64 subnet count as one client.
        let six = |last| IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 1, 0, 0, 0, last));
        buckets.spend(six(1), 2, second(0)).unwrap();
        assert!(buckets.spend(six(2), 1, second(0)).is_err());
    }

    #[test]
    fn expensive_request_empties_a_full_bucket_and_zero_rate_is_unlimited() {
        let buckets = RateLimiter::new(1);
        buckets.spend(WHO, 64, second(0)).unwrap();
        assert!(buckets.spend(WHO, 1, second(0)).is_err());
        let free = RateLimiter::new(0);
        for _ in 0..1000 {
            free.spend(WHO, u32::MAX, second(0)).unwrap();
        }
    }

    #[test]
    fn number_of_buckets_is_bounded() {
        let buckets = RateLimiter::new(1);
        for number in 0..100_000u32 {
            let who = IpAddr::V4(number.into());
            buckets.spend(who, 1 + number % 2, second(0)).unwrap();
        }
        assert!(buckets.buckets.lock().unwrap().len() <= BUCKET_COUNT_MAX);
    }
}
