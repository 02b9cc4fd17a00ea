//! Faulty validator that replays and recombines valid messages.
//!
//! It runs an honest node, and tampers with what that node sends: it withholds and delays messages, repeats and forges those of
//! all nodes, and signs statements that mix the heights, rounds, kinds and blocks that it has seen. It knows no
//! particular attack. The seed chooses how often it does each of these.

use std::collections::VecDeque;

use pyralog_consensus::{Message, Proposal, ViewChange};
use pyralog_driver::RelayMessage;
use pyralog_driver::{BlockMessage, NetworkMessage};
use pyralog_forks::Message as ForkMessage;
use pyralog_genesis::{ConsensusKind, Genesis};
use pyralog_primitives::attestation::EpochCheckpoint;
use pyralog_primitives::block::Seal;
use pyralog_primitives::vote::{SignedProposal, Vote, VoteKind};
use pyralog_primitives::{BlockId, Epoch, Era, GenesisHash, Height, Round, SecretKey, Signature};
use pyralog_seeds::{Rng, Seed};

use crate::fault::Micros;
use crate::genesis::key;

/// Number of the faulty validator.
pub(crate) const ADVERSARY: u8 = 0;
/// Number of messages that it remembers: those of a few heights.
const MESSAGE_COUNT_MAX: usize = 64;
/// Maximum delay of a message: more than a round.
const DELAY_MAX: Micros = 1_000_000;

/// The faulty validator. See the [module](self).
#[derive(Debug)]
pub(crate) struct Adversary {
    key: SecretKey,
    genesis: GenesisHash,
    /// Set if the consensus has rounds, and tolerates false statements.
    can_forge: bool,
    rng: Rng,
    loss_percent: u64,
    delay_percent: u64,
    replace_percent: u64,
    messages: VecDeque<NetworkMessage>,
    /// Blocks of the other nodes and of its own, oldest first.
    blocks: [Vec<BlockId>; 2],
    /// Checkpoints of all attestations, oldest first.
    checkpoints: Vec<EpochCheckpoint>,
}

impl Adversary {
    pub(crate) fn new(genesis: &Genesis, seed: Seed) -> Self {
        let mut rng = Rng::new(Seed::new(!seed.get()));
        Self {
            key: key(ADVERSARY),
            genesis: genesis.hash(),
            can_forge: matches!(
                genesis.consensus().kind(),
                ConsensusKind::Tendermint | ConsensusKind::Pbft | ConsensusKind::Zoned
            ),
            loss_percent: rng.within(0..30),
            delay_percent: rng.within(0..50),
            replace_percent: rng.within(20..80),
            rng,
            messages: VecDeque::new(),
            blocks: Default::default(),
            checkpoints: Vec::new(),
        }
    }

    /// Remembers a message that any node has sent.
    pub(crate) fn observe(&mut self, message: &NetworkMessage, is_own: bool) {
        if let Some((_, block)) = subject_of(message)
            && !self.blocks.iter().any(|blocks| blocks.contains(&block))
        {
            self.blocks[usize::from(is_own)].push(block);
        }
        if let NetworkMessage::Block(BlockMessage::Forks(ForkMessage::Attestations(all))) = message
        {
            for one in all.iter() {
                if !self.checkpoints.contains(&one.link.target) {
                    self.checkpoints.push(one.link.target);
                }
            }
        }
        self.messages.truncate(MESSAGE_COUNT_MAX - 1);
        self.messages.push_front(message.clone());
    }

    /// Returns the messages that one peer gets instead of this one, each with its added delay.
    pub(crate) fn tamper(&mut self, message: &NetworkMessage) -> Vec<(Micros, NetworkMessage)> {
        let mut sent = Vec::new();
        if self.rng.chance(20) {
            sent.push(self.messages[self.rng.index(self.messages.len())].clone());
        }
        let mut message = message.clone();
        if let Some((height, block)) = subject_of(&message).filter(|_| self.can_forge) {
            sent.push(self.invent(height, block).into());
            if let NetworkMessage::Consensus(message) = &mut message
                && self.rng.chance(self.replace_percent)
            {
                self.replace_block(message);
            }
        }
        if let NetworkMessage::Relay(RelayMessage::Messages(relayed)) = &mut message
            && self.rng.chance(self.replace_percent / 4)
        {
            for one in relayed.as_mut_slice() {
                match one {
                    Message::Vote(vote) => vote.value = None,
                    Message::Proposal(proposal) => proposal.justification = None,
                    _ => {}
                }
            }
        }
        // Evidence soon removes the validator, so it lies less often here.
        if let NetworkMessage::Block(BlockMessage::Forks(message)) = &mut message
            && self.rng.chance(self.replace_percent / 4)
        {
            self.recombine(message);
        }
        if !self.rng.chance(self.loss_percent) {
            sent.push(message);
        }
        sent.into_iter()
            .map(|message| (self.draw_delay(), message))
            .collect()
    }

    fn draw_delay(&mut self) -> Micros {
        if self.rng.chance(self.delay_percent) {
            self.rng.within(0..DELAY_MAX)
        } else {
            0
        }
    }

    /// Signs a statement of any kind about a block, for an early round of this height or the next.
    fn invent(&mut self, height: Height, block: BlockId) -> Message {
        let height = Height::new(height.get() + self.rng.within(0..2));
        let round = Round::new([0, 0, 1, 2][self.rng.index(4)]);
        let (validator, signature) = (
            self.key.public_key().address(),
            Signature::new([0; Signature::BYTES]),
        );
        let vote = |kind| {
            Message::Vote(Vote {
                kind,
                height,
                round,
                value: Some(block),
                validator,
                signature,
            })
        };
        let mut message = match self.rng.index(4) {
            0 => vote(VoteKind::Prevote),
            1 => vote(VoteKind::Precommit),
            2 => Message::Proposal(Proposal {
                signed_proposal: SignedProposal {
                    height,
                    round,
                    value: block,
                    valid_round: None,
                    validator,
                    signature,
                },
                justification: None,
            }),
            _ => Message::ViewChange {
                view_change: ViewChange {
                    height,
                    round,
                    prepared: None,
                    validator,
                    signature,
                },
                quorum_certificate: None,
            },
        };
        self.sign(&mut message);
        message
    }

    /// Replaces the block of a proposal or a vote with one of the latest ones.
    fn replace_block(&mut self, message: &mut Message) {
        let blocks = &self.blocks[self.rng.index(2)];
        let Some(&block) = blocks.iter().nth_back(self.rng.index(2)) else {
            return;
        };
        match message {
            Message::Proposal(proposal) => proposal.signed_proposal.value = block,
            Message::Vote(vote) => vote.value = Some(block),
            _ => return,
        }
        self.sign(message);
    }

    /// Signs its attestations and headers again, with parts of recent checkpoints.
    fn recombine(&mut self, message: &mut ForkMessage) {
        let own = self.key.public_key().address();
        let Some(&other) = self.checkpoints.iter().nth_back(self.rng.index(4)) else {
            return;
        };
        match message {
            ForkMessage::Attestations(all) => {
                for one in all
                    .as_mut_slice()
                    .iter_mut()
                    .filter(|one| one.validator == own)
                {
                    let link = &mut one.link;
                    match self.rng.index(5) {
                        0 => link.source = other,
                        1 => {
                            link.target = EpochCheckpoint {
                                epoch: link.target.epoch,
                                ..other
                            }
                        }
                        2 => link.target.height = other.height,
                        3 => link.target.epoch = Epoch::new(link.target.epoch.get() + 1),
                        _ => link.era = Era::new(link.era.get() + 1),
                    }
                    one.signature = self.key.sign(&link.sign_bytes(self.genesis));
                }
            }
            ForkMessage::Status { head, .. } if head.proposer == own && !head.seal.is_work() => {
                (head.parent, head.height) = (other.block, Height::new(other.height.get() + 1));
                head.seal = Seal::Slot(self.key.sign(&head.slot_sign_bytes()));
            }
            _ => {}
        }
    }

    fn sign(&self, message: &mut Message) {
        let (_, statement) = message.statement().expect("it is no certificate");
        let signature = self.key.sign(&statement.sign_bytes(self.genesis));
        match message {
            Message::Proposal(proposal) => proposal.signed_proposal.signature = signature,
            Message::Vote(vote) => vote.signature = signature,
            Message::ViewChange { view_change, .. } => view_change.signature = signature,
            Message::LeaderVote(_) | Message::Polka(_) | Message::RoundCertificate(_) => {}
        }
    }
}

/// Returns the height and the block that a message is about.
fn subject_of(message: &NetworkMessage) -> Option<(Height, BlockId)> {
    let header = match message {
        NetworkMessage::Consensus(message) => {
            return Some((message.height(), message.statement()?.1.block()?));
        }
        NetworkMessage::Block(BlockMessage::Compact(compact)) => &compact.header,
        NetworkMessage::Block(BlockMessage::ShortCompact(compact)) => &compact.header,
        NetworkMessage::Relay(_) | NetworkMessage::Block(_) | NetworkMessage::Sync(_) => {
            return None;
        }
    };
    Some((header.height, header.id()))
}
