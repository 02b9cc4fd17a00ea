//! Subscriptions to events and blocks, from now on or from a past position.
//!
//! Each subscription reads the chain from its own position. Nothing is queued for it; the
//! node reads the next items when the subscriber can receive them. So a slow subscriber
//! costs nothing, and one that reconnects with its cursor misses nothing.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use jsonrpsee::core::SubscriptionResult;
use jsonrpsee::{Extensions, PendingSubscriptionSink, SubscriptionSink};
use pyralog_api::{BlockItem, Cursor, EventFilter, EventItem, EventRecord, RpcError, RpcErrorKind};
use pyralog_config::RpcSettings;
use pyralog_core::chain::{ChainHead, Clock};
use pyralog_io::listener::AddressBudgets;
use pyralog_kv::ReadError;
use pyralog_primitives::receipt::{Event, Outcome, Receipt};
use pyralog_primitives::{BlockCount, Height};
use pyralog_store::{SearchTerm, TransactionLocation};
use pyralog_telemetry::metrics::GaugeGuard;
use serde::Serialize;
use serde_json::value::RawValue;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};

use crate::addresses::address_limit;
use crate::context::RpcContext;
use crate::errors::read_error;
use crate::middleware::client_address;
use crate::puzzles::Meter;
use crate::rate_limit::RateLimiter;

/// Timeout for sending to a subscriber that does not read. Too low: a busy subscriber is
/// disconnected. Too high: dead subscribers occupy their connection.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum number of index entries per lookup.
const INDEX_PAGE: usize = 256;
/// Maximum number of heights per turn. Unlimited, a reader from genesis would load the
/// index of the whole chain into memory. Too low: each index lookup returns little.
const HEIGHTS_PER_TURN_MAX: BlockCount = BlockCount::new(64);

/// Cost of reading a height from the disk, in the units of the
/// [rate limit](super::rate_limit). Too low: subscribers that read the whole chain again and
/// again keep the node busy. Too high: they catch up slowly.
const STORED_HEIGHT_PRICE: u32 = 5;
/// Minimum pause of a subscriber that has spent its budget. Too low: many subscribers wake up
/// for little.
const BUDGET_PAUSE: Duration = Duration::from_millis(100);

/// Divisor of the total number of subscriptions that limits one address.
const ADDRESS_SHARES: usize = 4;

/// Limit on the subscriptions of all connections.
pub struct SubscriptionBudget {
    free: Arc<Semaphore>,
    addresses: AddressBudgets,
    /// Limits the heights that the subscriptions of an address read from the disk. Separate
    /// from the limit of requests, so that a subscriber that catches up can still send them.
    stored_heights: RateLimiter,
    clock: Clock,
}

impl SubscriptionBudget {
    /// Creates a budget without subscriptions.
    pub fn new(settings: &RpcSettings) -> Self {
        let total = settings.subscription_total_max;
        Self {
            free: Arc::new(Semaphore::new(total)),
            addresses: AddressBudgets::new(address_limit(settings, total.div_ceil(ADDRESS_SHARES))),
            stored_heights: RateLimiter::new(settings.rate_limit),
            clock: Clock::start(),
        }
    }
}

/// Permit for one subscription.
struct SubscriptionPermit {
    _of_total: OwnedSemaphorePermit,
    _of_address: OwnedSemaphorePermit,
    _open: GaugeGuard,
}

impl SubscriptionPermit {
    fn try_acquire(context: &RpcContext, address: IpAddr) -> Option<Self> {
        let SubscriptionBudget {
            free, addresses, ..
        } = &context.subscriptions;
        Some(Self {
            _of_total: Arc::clone(free).try_acquire_owned().ok()?,
            _of_address: addresses.get(address).try_acquire_owned().ok()?,
            _open: context.metrics.rpc.track_subscription(),
        })
    }
}

/// Reason for the end of a subscription.
enum SubscriptionEnd {
    /// The subscriber has disconnected or does not read.
    Disconnected,
    /// The subscriber receives this reason code.
    Closed(&'static str),
}

/// An accepted subscription.
struct Subscriber {
    context: Arc<RpcContext>,
    sink: Sink,
    heads: watch::Receiver<Arc<ChainHead>>,
    address: IpAddr,
    meter: Option<Arc<Meter>>,
    _permit: SubscriptionPermit,
}

/// Receiver of the items of a subscription.
enum Sink {
    Rpc(SubscriptionSink),
    /// Queue of a GraphQL subscription.
    Queue(mpsc::Sender<Box<RawValue>>),
}

impl Sink {
    async fn closed(&self) {
        match self {
            Self::Rpc(sink) => sink.closed().await,
            Self::Queue(queue) => queue.closed().await,
        }
    }
}

/// Subject of a subscription, with the position after which it starts; without one, at the next block.
pub(crate) enum Topic {
    Events(EventFilter, Option<Cursor>),
    Blocks(Option<Height>),
}

fn admit(context: &RpcContext, caller: &Extensions) -> Result<SubscriptionPermit, RpcError> {
    SubscriptionPermit::try_acquire(context, client_address(caller.get())).ok_or_else(|| {
        let max = context.settings.subscription_total_max;
        context.metrics.rpc.count_shed("subscriptions");
        let message = format!(
            "subscription limit reached: this node allows {max} (rpc.subscription_total_max), a \
             quarter of them per address; end some, or try again later"
        );
        RpcError::transient(
            RpcErrorKind::LimitExceeded,
            "too_many_subscriptions",
            message,
        )
    })
}

/// Serves a JSON-RPC subscription until the subscriber disconnects or the node stops.
pub(crate) async fn serve(
    context: &Arc<RpcContext>,
    caller: &Extensions,
    pending: PendingSubscriptionSink,
    topic: Topic,
) -> SubscriptionResult {
    // Before the client learns that it has subscribed, so that it misses no later block.
    let head = context.head().height;
    match admit(context, caller) {
        Ok(permit) => {
            if let Ok(sink) = pending.accept().await {
                Subscriber::new(context, caller, Sink::Rpc(sink), permit)
                    .run(topic, head)
                    .await;
            }
        }
        Err(failure) => pending.reject(failure).await,
    }
    Ok(())
}

/// Starts a subscription whose items go to a queue, as JSON. It ends when the receiver is dropped.
pub(crate) fn subscribe(
    context: &Arc<RpcContext>,
    caller: &Extensions,
    topic: Topic,
) -> Result<mpsc::Receiver<Box<RawValue>>, RpcError> {
    let (queue, items) = mpsc::channel(1);
    let subscriber = Subscriber::new(context, caller, Sink::Queue(queue), admit(context, caller)?);
    tokio::spawn(subscriber.run(topic, context.head().height));
    Ok(items)
}

impl Subscriber {
    fn new(
        context: &Arc<RpcContext>,
        caller: &Extensions,
        sink: Sink,
        permit: SubscriptionPermit,
    ) -> Self {
        Self {
            context: Arc::clone(context),
            sink,
            heads: context.feed.subscribe(),
            address: client_address(caller.get()),
            meter: caller.get().cloned(),
            _permit: permit,
        }
    }

    async fn run(mut self, topic: Topic, head: Height) {
        let Err(end) = match &topic {
            Topic::Events(filter, after) => {
                self.read_events(filter, after.unwrap_or(Cursor::end_of(head)))
                    .await
            }
            Topic::Blocks(after) => self.read_blocks(after.unwrap_or(head)).await,
        };
        if let SubscriptionEnd::Closed(reason) = end {
            let reason = reason.to_owned();
            // Fails only if the subscriber has disconnected meanwhile.
            let _ = match topic {
                Topic::Events(..) => self.send(&EventItem::Ended { reason }).await,
                Topic::Blocks(_) => self.send(&BlockItem::Ended { reason }).await,
            };
        }
    }

    async fn send(&self, item: &impl Serialize) -> Result<(), SubscriptionEnd> {
        let message = serde_json::value::to_raw_value(item);
        let message = message.expect("items have text keys only");
        let is_sent = match &self.sink {
            Sink::Rpc(sink) => sink.send_timeout(message, SEND_TIMEOUT).await.is_ok(),
            Sink::Queue(queue) => queue.send_timeout(message, SEND_TIMEOUT).await.is_ok(),
        };
        is_sent.then_some(()).ok_or(SubscriptionEnd::Disconnected)
    }

    /// Waits for a head above `read`.
    async fn wait_for_head_above(&mut self, read: Height) -> Result<Height, SubscriptionEnd> {
        let mut stop = self.context.stop.clone();
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => Err(SubscriptionEnd::Closed("stopping")),
            () = self.sink.closed() => Err(SubscriptionEnd::Disconnected),
            head = self.heads.wait_for(|head| head.height > read) => match head {
                Ok(head) => Ok(head.height),
                Err(_) => Err(SubscriptionEnd::Closed("stopping")),
            },
        }
    }

    /// Waits until the client may read a height, unless the height is cached.
    async fn wait_for_budget(&self, height: Height) {
        if self.context.feed.recent_block(height).is_some() {
            return;
        }
        if let Some(meter) = &self.meter {
            meter.charge(STORED_HEIGHT_PRICE);
            Arc::clone(meter).wait().await;
        }
        let budget = &self.context.subscriptions;
        let spend = || {
            let now = budget.clock.tick();
            let heights = &budget.stored_heights;
            heights.spend(self.address, STORED_HEIGHT_PRICE, now)
        };
        while let Err(pause) = spend() {
            tokio::time::sleep(Duration::from_millis(pause.get()).max(BUDGET_PAUSE)).await;
        }
    }

    /// Returns the first retained height if it is above `next`.
    fn oldest_if_pruned(&self, next: Height) -> Option<Height> {
        let oldest = self.context.store.oldest().max(Height::FIRST);
        (next < oldest).then_some(oldest)
    }

    async fn read_events(
        &mut self,
        filter: &EventFilter,
        mut after: Cursor,
    ) -> Result<std::convert::Infallible, SubscriptionEnd> {
        loop {
            let read = last_completed_height(after);
            let head = self.wait_for_head_above(read).await?;
            let Some(mut next) = read.next() else {
                return Err(SubscriptionEnd::Closed("no_more_heights"));
            };
            if let Some(oldest) = self.oldest_if_pruned(next) {
                let to = oldest.previous().unwrap_or(next);
                self.send(&EventItem::Lagged { from: next, to }).await?;
                after = Cursor::end_of(to);
                next = oldest;
            }
            let head = next
                .after(HEIGHTS_PER_TURN_MAX)
                .map_or(head, |last| head.min(last));
            let mut done = head;
            let heights = self.matching_heights(filter, next, head)?;
            if self.oldest_if_pruned(next).is_some() {
                // The index was pruned meanwhile, and its result may be incomplete.
                continue;
            }
            for height in heights {
                self.wait_for_budget(height).await;
                // Reading never waits, so yield to other tasks.
                tokio::task::yield_now().await;
                let Some(happened) = self.matching_events(height, filter, after)? else {
                    // The height was pruned meanwhile: the next turn reports the lag.
                    done = Height::new(height.get().saturating_sub(1));
                    break;
                };
                for item in happened {
                    after = item.cursor;
                    self.send(&EventItem::Event(item)).await?;
                }
            }
            after = after.max(Cursor::end_of(done));
        }
    }

    /// Returns the heights to read: those from the index, or all.
    fn matching_heights(
        &self,
        filter: &EventFilter,
        from: Height,
        to: Height,
    ) -> Result<Vec<Height>, SubscriptionEnd> {
        let all = || (from.get()..=to.get()).map(Height::new);
        let Some(name) = filter.name.as_ref().filter(|_| from < to) else {
            return Ok(all().collect());
        };
        if !self.context.index_events {
            return Ok(all().collect());
        }
        let mut heights = Vec::new();
        let mut next = Some(TransactionLocation {
            height: from,
            position: 0,
        });
        while let Some(location) = next.filter(|location| location.height <= to) {
            let found = self.context.store.transactions_by_event(
                SearchTerm::from_event_name(name),
                location,
                INDEX_PAGE,
            );
            let found = found.map_err(read_error_end)?;
            heights.extend(found.locations.iter().map(|location| location.height));
            next = found.next;
        }
        heights.dedup();
        heights.retain(|height| *height <= to);
        Ok(heights)
    }

    /// Returns the matching events of a height after a cursor, or `None` if the height is
    /// pruned.
    fn matching_events(
        &self,
        height: Height,
        filter: &EventFilter,
        after: Cursor,
    ) -> Result<Option<Vec<EventRecord>>, SubscriptionEnd> {
        let recent = self.context.feed.recent_block(height);
        let stored = if recent.is_some() {
            Vec::new()
        } else {
            let read = self.context.store.receipts(height);
            match read.map_err(read_error_end)? {
                Some(receipts) => receipts,
                None => return Ok(None),
            }
        };
        let receipts = recent.as_ref().map_or(&stored, |block| &block.receipts);
        let mut happened = Vec::new();
        for (receipt, position) in receipts.iter().zip(0..) {
            collect_events(receipt, height, position, filter, &mut happened);
        }
        happened.retain(|item| item.cursor > after);
        Ok(Some(happened))
    }

    async fn read_blocks(
        &mut self,
        mut read: Height,
    ) -> Result<std::convert::Infallible, SubscriptionEnd> {
        loop {
            let head = self.wait_for_head_above(read).await?;
            let Some(next) = read.next() else {
                return Err(SubscriptionEnd::Closed("no_more_heights"));
            };
            if let Some(oldest) = self.oldest_if_pruned(next) {
                let to = oldest.previous().unwrap_or(next);
                self.send(&BlockItem::Lagged { from: next, to }).await?;
                read = to;
            }
            while read < head {
                let Some(height) = read.next() else { break };
                self.wait_for_budget(height).await;
                tokio::task::yield_now().await;
                let (header, count) = if let Some(recent) = self.context.feed.recent_block(height) {
                    (recent.header.clone(), recent.receipts.len())
                } else {
                    let block = self.context.store.block(height).map_err(read_error_end)?;
                    // The block was just pruned: the next turn reports the lag.
                    let Some(block) = block else { break };
                    (block.header, block.transactions.len())
                };
                self.send(&BlockItem::Block {
                    id: header.id(),
                    header: Box::new(header),
                    transactions: u32::try_from(count).unwrap_or(u32::MAX),
                })
                .await?;
                read = height;
            }
        }
    }
}

/// Logs a failed read from the store, and returns the end of the subscription.
fn read_error_end(error: ReadError) -> SubscriptionEnd {
    read_error(error);
    SubscriptionEnd::Closed("internal")
}

/// Returns the last height that the cursor has completed.
fn last_completed_height(cursor: Cursor) -> Height {
    if cursor == Cursor::end_of(cursor.height) {
        cursor.height
    } else {
        // The rest of that height is still unread.
        Height::new(cursor.height.get().saturating_sub(1))
    }
}

/// Collects the matching events of a receipt.
fn collect_events(
    receipt: &Receipt,
    height: Height,
    position: u32,
    filter: &EventFilter,
    happened: &mut Vec<EventRecord>,
) {
    let Outcome::Applied { events } = &receipt.outcome else {
        return;
    };
    for (event, number) in events.iter().zip(0..) {
        if matches_filter(event, filter) {
            happened.push(EventRecord {
                cursor: Cursor {
                    height,
                    position,
                    event: number,
                },
                transaction: receipt.transaction,
                event: event.clone(),
            });
        }
    }
}

fn matches_filter(event: &Event, filter: &EventFilter) -> bool {
    let has_name = filter.name.as_ref().is_none_or(|name| event.name == *name);
    has_name
        && filter.address.is_none_or(|address| {
            // The encoding of an address is its bytes.
            let encoded = address.as_bytes();
            let mut attributes = event.attributes.iter();
            attributes.any(|attribute| *attribute.value == *encoded)
        })
}
