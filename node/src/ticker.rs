//! Periodic log event with the height of the chain.

use std::sync::Arc;
use std::time::Duration;

use pyralog_core::chain::Feed;
use pyralog_core::pool::PoolHandle;
use pyralog_core::sync_status::SyncStatus;
use pyralog_rpc::health::{clock_lag, clock_warning};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};

/// Interval of the events. Too low: they hide important ones. Too high: operators doubt
/// that the node works.
const INTERVAL: Duration = Duration::from_secs(10);

/// Logs the height of the chain periodically until the node stops.
pub(crate) async fn log_chain_status(
    feed: Arc<Feed>,
    pool: PoolHandle,
    syncing: Arc<SyncStatus>,
    mut stop: watch::Receiver<bool>,
) {
    let mut heads = feed.subscribe();
    // The awaited value locks the head, and a publisher that waits for this lock blocks
    // all other readers: only the height may leave this block.
    let first = tokio::select! {
        // The node stopped before its first block.
        _ = stop.wait_for(|stop| *stop) => return,
        head = heads.wait_for(|head| head.height.get() > 0) => head.map(|head| head.height),
    };
    if let Ok(height) = first {
        tracing::info!(height = height.get(), "ready");
    }
    let mut ticks = tokio::time::interval_at(Instant::now() + INTERVAL, INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut has_warned = false;
    loop {
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return,
            _ = ticks.tick() => {}
        }
        let head = feed.head();
        if syncing.is_syncing() && syncing.target() > head.height {
            // The sync progress is logged elsewhere.
            continue;
        }
        let pending = pool.counts().await.unwrap_or_default();
        tracing::info!(
            height = head.height.get(),
            pending = pending.transactions,
            base_fee = %head.chain.base_fee,
            "chain"
        );
        match clock_lag(head.time) {
            Some(lag) if !has_warned => {
                has_warned = true;
                tracing::warn!("{}", clock_warning(lag));
            }
            Some(_) => {}
            None => has_warned = false,
        }
    }
}
