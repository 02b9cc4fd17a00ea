//! Packets that the links deliver.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use borsh::BorshSerialize;
use pyralog_consensus::{Message, Verified};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::vote::{VoteKind, VotedValue};
use pyralog_primitives::{BlockId, Height};

use crate::block::Block;
use crate::network::{MessageInfo, MessageKind};

/// Packet, shared by all its receivers.
#[derive(Debug)]
pub(crate) struct Packet {
    pub(crate) payload: Payload,
    /// Digest of the payload, for the trace hash.
    pub(crate) digest: u64,
    /// Set once an honest validator has received the packet.
    is_witnessed: AtomicBool,
}

/// Contents of a packet.
#[derive(Debug)]
pub(crate) enum Payload {
    Message {
        heard: Box<CheckedMessage>,
        block: Option<Arc<Block>>,
    },
    /// Finalized block.
    FinalBlock {
        block: Arc<Block>,
        certificate: Box<Certificate>,
        verified: Option<Box<Verified<Certificate>>>,
    },
    /// Request for the finalized block of a height.
    RequestFinalBlock {
        height: Height,
    },
    /// Request for a block body.
    RequestBody {
        block: BlockId,
    },
    Body {
        block: Arc<Block>,
    },
}

/// Message with the result of its signature verification, which is shared by all receivers.
#[derive(Debug)]
pub(crate) enum CheckedMessage {
    Valid(Verified<Message>),
    Invalid(Message),
}

impl CheckedMessage {
    pub(crate) fn message(&self) -> &Message {
        match self {
            Self::Valid(verified) => verified,
            Self::Invalid(message) => message,
        }
    }
}

impl Packet {
    pub(crate) fn new(payload: Payload) -> Arc<Self> {
        let digest = match &payload {
            Payload::Message { heard, block } => {
                digest(1, &(heard.message(), block.as_ref().map(|block| block.id)))
            }
            Payload::FinalBlock {
                block, certificate, ..
            } => digest(2, &(block.id, certificate)),
            Payload::RequestFinalBlock { height } => digest(3, height),
            Payload::RequestBody { block } => digest(4, block),
            Payload::Body { block } => digest(5, &block.id),
        };
        Arc::new(Self {
            payload,
            digest,
            is_witnessed: AtomicBool::new(false),
        })
    }

    /// Records that an honest validator received the packet. Returns whether it is the first one.
    pub(crate) fn mark_witnessed(&self) -> bool {
        !self.is_witnessed.swap(true, Ordering::Relaxed)
    }

    /// Returns the properties that faults depend on.
    pub(crate) fn info(&self) -> MessageInfo {
        let (height, round, step) = match &self.payload {
            Payload::Message { heard, .. } => {
                let message = heard.message();
                let step = match message {
                    Message::ViewChange { .. } | Message::LeaderVote(_) => MessageKind::ViewChange,
                    Message::Proposal(_) => MessageKind::Proposal,
                    Message::Vote(vote) if vote.kind == VoteKind::Prevote => MessageKind::Prevote,
                    Message::Vote(_) => MessageKind::Precommit,
                    Message::Polka(_) | Message::RoundCertificate(_) => MessageKind::Other,
                };
                (message.height().get(), message.round().get().into(), step)
            }
            Payload::FinalBlock { certificate, .. } => {
                (certificate.height().get(), 0, MessageKind::FinalBlock)
            }
            Payload::RequestFinalBlock { height } => (height.get(), 0, MessageKind::Other),
            Payload::Body { block } => (block.content.height.get(), 0, MessageKind::Other),
            Payload::RequestBody { .. } => (u64::MAX, 0, MessageKind::Other),
        };
        MessageInfo {
            height,
            round,
            kind: step,
        }
    }
}

/// Returns the first 8 bytes of a hash.
pub(crate) fn digest(tag: u8, value: &impl BorshSerialize) -> u64 {
    let bytes = borsh::to_vec(&(tag, value)).expect("memory accepts every byte");
    let hash = blake3::hash(&bytes);
    let (first, _) = hash.as_bytes().split_at(8);
    u64::from_le_bytes(first.try_into().expect("eight bytes were split off"))
}

impl fmt::Display for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.payload {
            Payload::Message { heard, .. } => {
                write!(f, "{}", MessageText(heard.message()))?;
                match **heard {
                    CheckedMessage::Valid(_) => Ok(()),
                    CheckedMessage::Invalid(_) => f.write_str(" (invalid signature)"),
                }
            }
            Payload::FinalBlock {
                block, certificate, ..
            } => {
                let height = certificate.height();
                write!(f, "final h{height} {}", short_id(block.id))
            }
            Payload::RequestFinalBlock { height } => write!(f, "request final h{height}"),
            Payload::RequestBody { block } => write!(f, "request body {}", short_id(*block)),
            Payload::Body { block } => write!(f, "body {}", short_id(block.id)),
        }
    }
}

/// Formats a message for the trace.
pub(crate) struct MessageText<'a>(pub(crate) &'a Message);

impl fmt::Display for MessageText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (height, round) = (self.0.height(), self.0.round());
        match self.0 {
            Message::Proposal(proposal) => {
                let value = short_id(proposal.signed_proposal.value);
                write!(f, "proposal h{height} r{round} {value}")
            }
            Message::Vote(vote) => {
                let kind = match vote.kind {
                    VoteKind::Prevote => "prevote",
                    VoteKind::Precommit => "precommit",
                    VoteKind::Proposal | VoteKind::Solo | VoteKind::Attestation => "invalid vote",
                };
                write!(f, "{kind} h{height} r{round} {}", format_value(vote.value))
            }
            Message::ViewChange {
                view_change: wish, ..
            } => match wish.prepared {
                Some(prepared) => {
                    let value = short_id(prepared.value);
                    write!(
                        f,
                        "wish for h{height} r{round}, r{} {value} prepared",
                        prepared.round
                    )
                }
                None => write!(f, "wish for h{height} r{round}"),
            },
            Message::Polka(polka) => {
                write!(f, "polka h{height} r{round} {}", short_id(polka.value))
            }
            Message::RoundCertificate(over) => {
                write!(f, "h{height} r{round} {:?}", over.end)
            }
            Message::LeaderVote(vote) => {
                let kind = if vote.candidate == vote.validator {
                    "vote request"
                } else {
                    "leader vote"
                };
                write!(f, "{kind} h{height} r{round} for {}", vote.candidate)?;
                vote.entry_term
                    .map_or(Ok(()), |term| write!(f, ", entry of r{term}"))
            }
        }
    }
}

fn format_value(value: VotedValue) -> String {
    value.map_or_else(|| "nil".to_owned(), short_id)
}

/// Returns the abbreviated id of a block.
pub(crate) fn short_id(block: BlockId) -> String {
    let mut text = block.to_string();
    text.truncate(8);
    text.push('…');
    text
}
