//! Inputs: the events that a driver reports to an engine.

use std::sync::Arc;

use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{Address, BlockId, Height, Signature};

use crate::effect::Timer;
use crate::message::Message;
use crate::record::Record;
use crate::statement::Statement;
use crate::verify::Verified;

/// An event for the engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The previous block is final; consensus on this height starts.
    Start(Start),
    /// The first pending transaction has arrived: there was none before.
    TransactionPending,
    /// A validator's message has arrived, and its signatures are valid.
    Message(Verified<Message>),
    /// A timer has expired.
    Timer(Timer),
    /// The requested block is built, durable and executed.
    Built {
        /// Its height.
        height: Height,
        /// The block.
        block: BlockId,
    },
    /// A block was checked.
    Checked {
        /// Its height.
        height: Height,
        /// The block.
        block: BlockId,
        /// The result.
        verdict: Verdict,
    },
    /// The requested signature has been made.
    Signed {
        /// The signed statement.
        statement: Statement,
        /// The signature.
        signature: Signature,
    },
    /// The slashing protection refuses to sign this statement: the key has signed another
    /// one at the same position, or one at a later position.
    Refused(Statement),
    /// This certificate proves that a block is already final.
    Certified(Verified<Certificate>),
}

/// The result of a block check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The block is available, executed and valid.
    Valid,
    /// The block fails a condition on a [fresh](crate::FreshProposal) proposal: its
    /// header names another proposer than the signer, or its time is too far behind the
    /// local clock. The validator does not vote for it in this round. It accepts the same
    /// block once a quorum has prevoted for it.
    InvalidProposal,
    /// The block breaks a rule of the chain. This is final.
    InvalidBlock,
}

/// The initial state of a height.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Start {
    /// The height to decide.
    pub height: Height,
    /// The validators of the height.
    pub validators: Arc<ValidatorSet>,
    /// The proposer in the header of the previous block; `None` at the first height. All
    /// validators must get the same value: it selects the first leader of Raft.
    pub parent_proposer: Option<Address>,
    /// Set if the previous block contained transactions. Their results can be proved only
    /// once there is a block at this height.
    pub parent_has_transactions: bool,
    /// Set if there are pending transactions.
    pub has_pending_transactions: bool,
    /// The log records of this height from before a restart, in order.
    pub records: Vec<Record>,
}
