//! Settings, inputs and effects of the engine. `P` identifies a peer.

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_genesis::Consensus;
use pyralog_primitives::attestation::{Attestation, Link, QuorumLink};
use pyralog_primitives::block::{BLOCK_BYTES_MAX, Block, Header, Seal};
use pyralog_primitives::certificate::{Certificate, CertificateError};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::{Address, BlockId, DurationMs, Era, GenesisHash, Height, TimestampMs};

use crate::header::HeaderError;
use crate::message::Message;

/// Settings for one era.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Genesis hash of the network.
    pub genesis: GenesisHash,
    /// The consensus; a kind that has forks.
    pub consensus: Consensus,
    /// The era.
    pub era: Era,
    /// Validators of the era.
    pub validators: Arc<ValidatorSet>,
    /// Last height before a scheduled upgrade or change of the consensus.
    pub last_height: Option<Height>,
    /// Maximum time by which a block may be ahead of the local clock.
    pub drift_max: DurationMs,
    /// Address of the local validator key.
    pub validator: Option<Address>,
    /// Set if the node builds blocks for miners.
    pub is_miner: bool,
    /// Block whose ancestors work may finalize although the node has not witnessed their fallback.
    pub fallback_checkpoint: Option<BlockId>,
}

/// The block on which an engine starts.
#[derive(Clone, Debug)]
pub enum LastFinal {
    /// There is no block yet.
    Genesis {
        /// Genesis time.
        time: TimestampMs,
    },
    /// The last final block.
    Block {
        /// Its header.
        header: Box<Header>,
        /// Its certificate.
        certificate: Certificate,
    },
}

/// An event for the engine.
#[derive(Clone, Debug)]
pub enum Input<P> {
    /// The node has caught up with its peers, and may sign and mine.
    Synced,
    /// The time of [`crate::ForkEngine::next_wake`] has come.
    Timer,
    /// A peer connected.
    Connected(P),
    /// A peer disconnected.
    Disconnected(P),
    /// A peer sent a message.
    Message(P, Message),
    /// A peer sent a block.
    Block(P, Arc<Block>),
    /// A record from before a restart. Blocks come after their parents.
    Restored(Record),
    /// A block that the engine did not request: one of this node, or one from block sync.
    Sealed(Arc<Block>),
    /// Response to [`Effect::Check`].
    Checked {
        /// The block.
        block: BlockId,
        /// Result of the execution; `None` if the block was not executed, through no fault of its own.
        is_valid: Option<bool>,
    },
    /// The local validator has signed an attestation.
    Attested(Attestation),
}

/// An action for the driver, which executes them in order.
#[derive(Clone, Debug)]
pub enum Effect<P> {
    /// Send a message to a peer.
    Send(P, Message),
    /// Send a message to all peers.
    Broadcast(Message),
    /// Send a block to a peer.
    SendBlock(P, Arc<Block>),
    /// Send the headers of final blocks to a peer, from this height on, as a [`Message::Headers`].
    ServeHeaders(P, Height),
    /// Execute a block, and return [`Input::Checked`].
    Check {
        /// Its ancestors that are not final, lowest first.
        ancestors: Vec<Arc<Block>>,
        /// The block.
        block: Arc<Block>,
    },
    /// Build a block, sign or mine it, and return [`Input::Sealed`].
    Build(Draft),
    /// Abandon the blocks that are being mined.
    StopMining,
    /// Append a record to the log.
    Persist(Record),
    /// Sync the log, sign this link unless the slashing protection refuses, and return [`Input::Attested`].
    Attest(Link),
    /// Report evidence that a validator broke the rules.
    Report(Box<Evidence>),
    /// Lower the reputation of a peer.
    Penalize(P, Violation),
}

/// Block to build.
#[derive(Clone, Debug)]
pub struct Draft {
    /// Id of the parent.
    pub parent: BlockId,
    /// The parent and its ancestors that are not final, lowest first.
    pub branch: Vec<Arc<Block>>,
    /// Timestamp of the block.
    pub time: TimestampMs,
    /// Seal of the block, with a zero nonce or signature.
    pub seal: Seal,
    /// Attestations of the previous epoch.
    pub attestations: Option<Box<QuorumLink>>,
}

/// Data that the engine needs after a restart.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Record {
    /// A valid block.
    Block(Box<Block>),
    /// A link that has justified its target.
    Link(QuorumLink),
}

impl Canonical for Record {
    const ENCODED_BYTES_MAX: usize = 1 + BLOCK_BYTES_MAX;
}

/// Protocol violation of a peer. It does not depend on the state of this node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// The peer sent an invalid header.
    #[error("invalid header at height {0}: {1}")]
    Header(Height, HeaderError),
    /// The peer sent a body that does not match its header.
    #[error("the body of block {0} does not match its header")]
    BodyMismatch(BlockId),
    /// The peer announced a block that breaks the rules of the chain.
    #[error("block {0} is invalid")]
    InvalidBlock(BlockId),
    /// The peer sent an attestation that no validator has signed, or whose target is not after its source.
    #[error("invalid attestation of {0}")]
    Attestation(Address),
    /// The peer sent a link without a majority of valid signatures.
    #[error("invalid link: {0}")]
    Link(CertificateError),
}
