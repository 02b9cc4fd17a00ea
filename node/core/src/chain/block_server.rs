//! Serves final blocks to syncing peers. Other threads read them from the store.
//!
//! Invariants:
//! - the server reads one response per peer at a time, and serves requests in the order
//!   of arrival, so a peer with many requests does not block others;
//! - on machines with several cores, one core stays free;
//! - each peer has at most as many queued requests as an honest peer sends; the server
//!   drops others.

use std::collections::{BTreeSet, VecDeque};
use std::num::NonZeroUsize;
use std::sync::Arc;

use pyralog_driver::NetworkMessage;
use pyralog_driver::block_sync::{
    FinalBlock, FinalBlocks, PEER_REQUEST_COUNT_MAX, RESPONSE_BLOCK_COUNT_MAX, RESPONSE_BYTES_MAX,
    RequestId,
};
use pyralog_forks::HEADER_COUNT_MAX;
use pyralog_kv::ReadError;
use pyralog_p2p::PeerId;
use pyralog_primitives::codec::List;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{BlockCount, ByteCount, Height};
use pyralog_store::Store;
use tokio::sync::mpsc;

/// Maximum number of responses that are read concurrently, one per peer. Too high: each
/// uses memory.
const READING_COUNT_MAX: usize = 8;

/// A response to a peer.
pub(super) struct BlockResponse {
    pub(super) to: PeerId,
    pub(super) message: NetworkMessage,
    /// Amount of data that was read for it.
    pub(super) bytes: ByteCount,
}

/// A peer's request for final blocks.
#[derive(Clone, Copy, Debug)]
pub(super) struct BlockRequest {
    pub(super) peer: PeerId,
    pub(super) from: Height,
    pub(super) content: Content,
}

/// The requested parts of the blocks.
#[derive(Clone, Copy, Debug)]
pub(super) enum Content {
    Blocks {
        request: RequestId,
        count: BlockCount,
        bytes_max: ByteCount,
    },
    Headers,
}

/// Queued requests, and peers whose responses are being read.
pub(super) struct BlockServer {
    store: Arc<Store>,
    waiting: VecDeque<BlockRequest>,
    /// Peers whose responses are being read.
    reading: BTreeSet<PeerId>,
    responses: mpsc::Sender<BlockResponse>,
}

impl BlockServer {
    /// Creates a server, and the receiver of its responses.
    pub(super) fn new(store: Arc<Store>) -> (Self, mpsc::Receiver<BlockResponse>) {
        let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let reading_count_max = (cores - 1).clamp(1, READING_COUNT_MAX);
        let (sender, served) = mpsc::channel(reading_count_max);
        let new = Self {
            store,
            waiting: VecDeque::new(),
            reading: BTreeSet::new(),
            responses: sender,
        };
        (new, served)
    }

    pub(super) fn on_request(&mut self, request: BlockRequest) {
        let theirs = self.waiting.iter().filter(|one| one.peer == request.peer);
        if theirs.count() <= PEER_REQUEST_COUNT_MAX {
            self.waiting.push_back(request);
            self.start();
        }
    }

    /// Allows the next request of the peer once its response was read from the store.
    pub(super) fn on_response_read(&mut self, peer: PeerId) {
        self.reading.remove(&peer);
        self.start();
    }

    pub(super) fn on_disconnected(&mut self, peer: PeerId) {
        self.waiting.retain(|request| request.peer != peer);
    }

    /// Starts reading for queued requests of peers without a response in progress.
    fn start(&mut self) {
        let is_next = |server: &Self| {
            let mut waiting = server.waiting.iter();
            waiting.position(|request| !server.reading.contains(&request.peer))
        };
        while let Some(index) = is_next(self)
            && let Ok(permit) = self.responses.clone().try_reserve_owned()
            && let Some(request) = self.waiting.remove(index)
        {
            self.reading.insert(request.peer);
            let store = Arc::clone(&self.store);
            tokio::task::spawn_blocking(move || {
                permit.send(respond(&store, request));
            });
        }
    }
}

fn respond(store: &Store, request: BlockRequest) -> BlockResponse {
    let (count, bytes_max) = match request.content {
        Content::Blocks {
            count, bytes_max, ..
        } => (
            usize::try_from(count.get()).unwrap_or(usize::MAX),
            bytes_max,
        ),
        Content::Headers => (HEADER_COUNT_MAX, RESPONSE_BYTES_MAX),
    };
    let blocks = read_final(store, request.from, count, bytes_max).unwrap_or_else(|error| {
        tracing::error!(%error, "cannot read blocks for a peer");
        FinalBlocks::default()
    });
    let bytes = borsh::object_length(&blocks).unwrap_or_default();
    let message = match request.content {
        Content::Blocks { request, .. } => blocks.respond(request).into(),
        Content::Headers => {
            let headers = blocks
                .0
                .iter()
                .map(|one| one.block.header.clone())
                .collect();
            pyralog_forks::Message::Headers(List::new(headers).expect("no more were read")).into()
        }
    };
    BlockResponse {
        to: request.peer,
        message,
        bytes: ByteCount::new(bytes as u64),
    }
}

/// Reads as many of the requested blocks as fit into a response.
fn read_final(
    store: &Store,
    from: Height,
    count: usize,
    bytes_max: ByteCount,
) -> Result<FinalBlocks, ReadError> {
    let count = count.min(RESPONSE_BLOCK_COUNT_MAX);
    let (mut blocks, mut bytes) = (Vec::new(), 0);
    let mut next = Some(from);
    while let Some(height) = next.filter(|_| blocks.len() < count) {
        let Some(block) = store.block(height)? else {
            break;
        };
        let Some(certificate) = store.certificate(height)? else {
            break;
        };
        let sizes = block.transactions.iter().map(Transaction::encoded_bytes);
        bytes += sizes.map(ByteCount::get).sum::<u64>();
        if bytes > bytes_max.min(RESPONSE_BYTES_MAX).get() && !blocks.is_empty() {
            break;
        }
        let block = Box::new(block);
        blocks.push(FinalBlock { block, certificate });
        next = height.next();
    }
    Ok(FinalBlocks(List::new(blocks).expect("no more were read")))
}
