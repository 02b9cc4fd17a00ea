//! Events that a driver handles, and commands that it returns.

use std::sync::Arc;

use crate::block_sync::{BlocksResponse, RequestId, VerifiedResponse};
use pyralog_chain::FullBlock;
use pyralog_forks::{Draft, LastFinal};
use pyralog_genesis::Consensus;
use pyralog_p2p::PeerId;
use pyralog_primitives::block::{Block, Header};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::{Evidence, Offence, Vote};
use pyralog_primitives::{
    Address, BlockCount, BlockId, ByteCount, DurationMs, Era, GenesisHash, Height, ShortId,
    SignedTransactionId,
};

use crate::discarded_rounds::DiscardedRounds;
use crate::error::{Violation, Warning};
use crate::message::NetworkMessage;

/// Settings of a driver.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Genesis hash of the network.
    pub genesis: GenesisHash,
    /// Maximum time by which a block may be ahead of the local clock.
    pub drift_max: DurationMs,
    /// Set if there may be other nodes. Without peers, the node does not wait for any.
    pub has_peers: bool,
    /// Set if the host mines blocks, where the consensus has mining.
    pub is_miner: bool,
    /// Rounds that the operators have agreed to discard.
    pub discarded_rounds: Option<DiscardedRounds>,
    /// Mined block that the operator vouches for, in a fallback that the node has not witnessed.
    pub fallback_checkpoint: Option<BlockId>,
}

/// Input of the next height.
#[derive(Clone, Debug)]
pub struct HeightContext {
    /// The height.
    pub height: Height,
    /// Set if the previous block contains transactions.
    pub parent_has_transactions: bool,
    /// Validators of this height.
    pub validators: Arc<ValidatorSet>,
    /// Validators of the height after it.
    pub next_validators: Arc<ValidatorSet>,
    /// Offences with evidence in the previous block.
    pub punished_offences: Vec<Offence>,
    /// The previous block.
    pub parent: LastFinal,
    /// Consensus of this height.
    pub consensus: Consensus,
    /// Era of this height.
    pub era: Era,
    /// Last height before a scheduled upgrade or change of the consensus.
    pub era_end: Option<Height>,
    /// Validators that the certificate of the previous block lacks.
    pub absent_voters: Vec<Address>,
    /// Set if validators are jailed for downtime.
    pub has_staking: bool,
}

impl HeightContext {
    /// Reports whether a header has this height, and names the last final block as its parent.
    pub(crate) fn is_parent_of(&self, child: &Header) -> bool {
        let parent = match &self.parent {
            LastFinal::Block { header, .. } => header.id(),
            LastFinal::Genesis { .. } => BlockId::ZERO,
        };
        (child.height, child.parent) == (self.height, parent)
    }
}

/// An event for the driver.
#[derive(Clone, Debug)]
pub enum Event {
    /// A peer connected.
    Connected(PeerId),
    /// A peer disconnected.
    Disconnected(PeerId),
    /// A peer sent a message.
    Received {
        /// The peer.
        from: PeerId,
        /// The message.
        message: Box<NetworkMessage>,
    },
    /// Bytes of a peer have arrived on the queries channel, perhaps only a part of a message. The host reports them several
    /// times a second.
    Receiving {
        /// The peer.
        from: PeerId,
        /// Number of bytes since the last such event.
        bytes: ByteCount,
    },
    /// Transactions are pending.
    TransactionPending,
    /// Response to [`DriverCommand::Build`]: the block was built and executed.
    Built(Arc<Block>),
    /// Response to [`DriverCommand::Check`]: the block was executed.
    Checked {
        /// The block.
        block: BlockId,
        /// Result of the execution.
        is_valid: bool,
    },
    /// Response to [`DriverCommand::BuildUnsealed`].
    ///
    /// `None` means that it is too early for a block.
    BuiltUnsealed(Option<Arc<Block>>),
    /// A miner has found the nonce of a block.
    Mined(Arc<Block>),
    /// Response to [`DriverCommand::CheckBranch`].
    BranchChecked {
        /// The last block of the branch.
        block: BlockId,
        /// Result of the execution; `None` if the ledger could not execute the block.
        is_valid: Option<bool>,
    },
    /// Response to [`DriverCommand::Finalize`]: the block is final.
    Finalized {
        /// Input of the next height.
        next: Box<HeightContext>,
        /// Set if transactions are pending that the block does not contain.
        has_pending: bool,
    },
    /// Blocks up to this height are durable.
    Durable(Height),
    /// Response to [`DriverCommand::Verify`].
    Verified(VerifiedResponse),
    /// Response to [`DriverCommand::Serve`]: final blocks were sent to a peer.
    Served {
        /// The peer.
        to: PeerId,
        /// Length of the response.
        bytes: ByteCount,
    },
    /// Response to [`DriverCommand::ResolveShortIds`].
    ShortIdsResolved {
        /// Peer that sent the block.
        from: PeerId,
        /// The block.
        block: BlockId,
        /// The full ids, in order; `None` if the mempool lacks the transaction.
        ids: Vec<Option<SignedTransactionId>>,
    },
    /// Response to [`DriverCommand::SearchMempool`].
    MempoolSearched {
        /// The block.
        block: BlockId,
        /// The requested transactions, in order; `None` if the mempool lacks one.
        transactions: Vec<Option<FoundTransaction>>,
    },
}

/// A transaction of a block that was found in the mempool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundTransaction {
    /// The transaction.
    pub transaction: Transaction,
    /// Set if its signature was verified.
    pub is_verified: bool,
}

/// A command for the host. The host may carry it out asynchronously, but must keep the
/// order of commands of the same kind.
#[derive(Clone, Debug)]
pub enum DriverCommand {
    /// Sends a message on its channel.
    Send {
        /// The receivers.
        to: Recipients,
        /// The message.
        message: NetworkMessage,
    },
    /// Builds a block on the last final one. The host responds with [`Event::Built`].
    Build {
        /// Evidence to include.
        evidence: Vec<Evidence>,
        /// Set to build a block without transactions.
        is_empty: bool,
    },
    /// Adds precommits to the certificate that the next block includes. It must keep its order with [`DriverCommand::Build`].
    AddLateVotes(Vec<Vote>),
    /// Executes a block. The host responds with [`Event::Checked`].
    Check(FullBlock),
    /// Builds a block that needs a seal. The host responds with [`Event::BuiltUnsealed`]. This command and the
    /// next must keep their order with [`DriverCommand::Finalize`].
    BuildUnsealed {
        /// Parent, timestamp and seal.
        draft: Draft,
        /// Evidence to include.
        evidence: Vec<Evidence>,
    },
    /// Executes a block whose parent need not be final. The host responds with [`Event::BranchChecked`].
    CheckBranch {
        /// Its ancestors that are not final, lowest first. They are valid.
        ancestors: Vec<Arc<Block>>,
        /// The block.
        body: FullBlock,
    },
    /// Replaces the block that miners work on; `None` stops them.
    Mine(Option<Arc<Block>>),
    /// Publishes the blocks up to the head that may not be durable, lowest first.
    PublishBranch(Vec<Arc<Block>>),
    /// Sends the headers of durable blocks to a peer, as many as fit into one response. The host responds
    /// with [`Event::Served`].
    ServeHeaders {
        /// The peer.
        to: PeerId,
        /// First requested height.
        from: Height,
    },
    /// Finalizes a block. The host responds with [`Event::Finalized`], and with
    /// [`Event::Durable`] once the block is on disk.
    Finalize {
        /// The block.
        body: FullBlock,
        /// Certificate of the block.
        certificate: Certificate,
    },
    /// Looks up short ids in the mempool. The host responds with [`Event::ShortIdsResolved`].
    ResolveShortIds {
        /// Peer that sent the block.
        from: PeerId,
        /// The block.
        block: BlockId,
        /// Short ids of its transactions.
        ids: Vec<ShortId>,
    },
    /// Searches the mempool for transactions. The host responds with [`Event::MempoolSearched`].
    SearchMempool {
        /// Block that contains them.
        block: BlockId,
        /// Ids of the transactions.
        transactions: Vec<SignedTransactionId>,
    },
    /// Sends durable blocks to a peer, as many as fit into one response. The host responds
    /// with [`Event::Served`].
    Serve {
        /// The peer.
        to: PeerId,
        /// Id of the peer's request.
        request: RequestId,
        /// First requested height.
        from: Height,
        /// Maximum number of blocks.
        count: BlockCount,
        /// Maximum length of the response, unless it has only one block.
        bytes_max: ByteCount,
    },
    /// Verifies a response with final blocks. The host responds with [`Event::Verified`].
    Verify(BlocksResponse),
    /// Lowers the reputation of a peer.
    Report {
        /// The peer.
        peer: PeerId,
        /// Its protocol violation.
        violation: Violation,
    },
    /// Logs a warning for the operator.
    Warn(Warning),
}

/// Receivers of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recipients {
    /// All connected peers.
    All,
    /// A single peer.
    Peer(PeerId),
}
