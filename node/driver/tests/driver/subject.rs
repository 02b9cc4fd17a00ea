//! The validator under test, one of four, with peers whose messages a test chooses.

use std::rc::Rc;

use pyralog_consensus::{Engine, Statement};
use pyralog_driver::block_sync::{RequestId, SyncMessage};
use pyralog_driver::{Event, NetworkMessage, Recipients};
use pyralog_genesis::{ConsensusKind, Genesis};
use pyralog_pbft::Pbft;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{Address, Height};

use crate::block_builder::{BlockBuilder, blocks_response};
use crate::node::{Node, SentMessage};
use crate::setup::{address, genesis, height, pbft, peer};

/// A request for final blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BlockRequest {
    pub(crate) peer: u8,
    pub(crate) id: RequestId,
    pub(crate) from: Height,
    pub(crate) count: usize,
}

pub(crate) struct Subject<E> {
    pub(crate) node: Node<E>,
    pub(crate) builder: BlockBuilder,
    /// Proposer of the first round in PBFT; it is not the subject.
    pub(crate) primary: u8,
    /// The other validators, the primary first.
    pub(crate) peers: Vec<u8>,
    pub(crate) now: u64,
    /// Messages that the subject has sent.
    pub(crate) sent: Vec<SentMessage>,
}

impl Subject<Pbft> {
    /// Creates a subject that has completed its startup sync and decides the first height.
    pub(crate) fn synced() -> Self {
        let mut subject = Self::new(pbft);
        subject.connect_peers();
        subject
    }
}

impl<E: Engine> Subject<E> {
    /// Creates a subject that has just started and has no peers.
    pub(crate) fn new(make: fn(Option<Address>) -> E) -> Self {
        Self::with_engine(|own| make(Some(own)))
    }

    pub(crate) fn with_engine(make: impl FnOnce(Address) -> E) -> Self {
        Self::with_genesis(&genesis(ConsensusKind::Pbft, 4), make)
    }

    /// Creates a subject in a network of four validators.
    pub(crate) fn with_genesis(genesis: &Rc<Genesis>, make: impl FnOnce(Address) -> E) -> Self {
        let builder = BlockBuilder::new(genesis);
        let primary = builder.proposer(height(1));
        let own = u8::from(primary == 0);
        let mut node = Node::new(own, genesis);
        let sent = node.start(make(address(own)), 0).unwrap();
        let others = (0..4).filter(|number| *number != own && *number != primary);
        Self {
            node,
            builder,
            primary,
            peers: std::iter::once(primary).chain(others).collect(),
            now: 0,
            sent,
        }
    }

    /// Connects all peers, none of which is ahead, so that the startup sync ends.
    pub(crate) fn connect_peers(&mut self) {
        self.connect_peers_at(0);
        assert!(!self.node.driver().is_in_startup_sync());
    }

    /// Connects all peers, which announce this height.
    pub(crate) fn connect_peers_at(&mut self, tip: u64) {
        for peer in self.peers.clone() {
            self.connect(peer);
            let height = height(tip);
            self.receive(peer, SyncMessage::Status { height });
        }
    }

    pub(crate) fn connect(&mut self, number: u8) {
        self.handle([Event::Connected(peer(number))]);
    }

    pub(crate) fn handle(&mut self, events: impl IntoIterator<Item = Event>) {
        let sent = self.node.handle(self.now, events).unwrap();
        self.record_sent(sent);
    }

    pub(crate) fn receive(&mut self, from: u8, message: impl Into<NetworkMessage>) {
        self.receive_all(from, [message]);
    }

    pub(crate) fn receive_all(
        &mut self,
        from: u8,
        messages: impl IntoIterator<Item = impl Into<NetworkMessage>>,
    ) {
        let sent = self.node.receive_all(self.now, from, messages);
        self.record_sent(sent);
    }

    /// Releases results that a test held back.
    pub(crate) fn release(&mut self) {
        let sent = self.node.release(self.now).unwrap();
        self.record_sent(sent);
    }

    fn record_sent(&mut self, sent: Vec<SentMessage>) {
        self.sent.extend(sent);
    }

    /// Lets this many milliseconds pass, and calls the driver whenever it is due.
    pub(crate) fn advance_time(&mut self, millis: u64) {
        let end = self.now + millis * 1_000;
        while let Some(wake) = self.node.next_wake().filter(|wake| *wake <= end) {
            self.now = wake.max(self.now);
            self.handle([]);
        }
        self.now = end;
        self.handle([]);
    }

    /// Returns the messages sent since the last call.
    pub(crate) fn take_sent(&mut self) -> Vec<SentMessage> {
        std::mem::take(&mut self.sent)
    }

    /// Returns the receivers of such requests since the last call, in order.
    pub(crate) fn requested_peers(
        &mut self,
        is_request: impl Fn(&NetworkMessage) -> bool,
    ) -> Vec<u8> {
        let sent = self.take_sent();
        let requests = sent.into_iter().filter(|sent| is_request(&sent.message));
        requests
            .map(|sent| match sent.to {
                Recipients::Peer(to) => (0..=u8::MAX).find(|number| peer(*number) == to).unwrap(),
                Recipients::All => panic!("a request was broadcast"),
            })
            .collect()
    }

    /// Returns the requests for final blocks since the last call.
    pub(crate) fn block_requests(&mut self) -> Vec<BlockRequest> {
        let sent = self.take_sent();
        let request = |sent: SentMessage| match (sent.to, sent.message) {
            (
                Recipients::Peer(to),
                NetworkMessage::Sync(SyncMessage::GetBlocks {
                    request,
                    from,
                    count,
                    ..
                }),
            ) => {
                let number = (0..=u8::MAX).find(|number| peer(*number) == to);
                Some(BlockRequest {
                    peer: number.unwrap(),
                    id: request,
                    from,
                    count: usize::try_from(count.get()).unwrap(),
                })
            }
            _ => None,
        };
        sent.into_iter().filter_map(request).collect()
    }

    /// Responds to a request with the blocks of the chain, at most `count_max`.
    pub(crate) fn respond(&mut self, request: BlockRequest, count_max: usize) {
        let blocks = self
            .builder
            .blocks_from(request.from, request.count.min(count_max));
        self.receive(request.peer, blocks_response(request.id, blocks));
    }

    /// Returns the signed statements among the sent messages.
    pub(crate) fn statements(&self) -> Vec<Statement> {
        let messages = self.sent.iter().filter_map(|sent| match &sent.message {
            NetworkMessage::Consensus(message) => message.statement(),
            _ => None,
        });
        messages.map(|(_, statement)| statement).collect()
    }

    /// Returns the blocks that the subject has voted for with this kind of vote.
    pub(crate) fn voted_blocks(&self, wanted: VoteKind) -> Vec<pyralog_primitives::BlockId> {
        let votes = self.statements().into_iter();
        votes
            .filter_map(|statement| match statement {
                Statement::Vote { kind, value, .. } if kind == wanted => value,
                _ => None,
            })
            .collect()
    }
}
