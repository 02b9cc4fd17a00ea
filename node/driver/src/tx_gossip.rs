//! Transaction gossip: propagates pending transactions to the mempools of all nodes.
//!
//! [`TxGossip`] is a state machine without IO, clock or threads. All nodes run it,
//! validators and full nodes alike. The path of a transaction:
//!
//! 1. a client submits it. Once the mempool has admitted it and no earlier nonce is
//!    missing, the transaction is ready ([`TxGossip::on_ready`]);
//! 2. the node sends it to each peer in a batch ([`TxMessage::Transactions`]), in order of
//!    admission. The number of batches in flight is limited;
//! 3. the peer submits the batch to its own mempool ([`TxGossip::on_message`]). Then it
//!    acknowledges the batch ([`TxMessage::Ack`]), and lists the transactions that should
//!    be sent again later;
//! 4. the peer announces the ids of the admitted transactions ([`TxMessage::Announce`]) to
//!    peers that may lack them. These peers request missing transactions
//!    ([`TxMessage::Request`]), and the path continues with step 2.
//!
//! So if all validators are connected to each other, each receives a transaction once. Over
//! more than one hop, transactions propagate by announcements.
//!
//! Invariants:
//! - the node sends only transactions that it has verified and could include in a block.
//!   It forwards no messages of other nodes;
//! - a peer has at most [`IN_FLIGHT_COUNT_MAX`] unacknowledged batches, and gets no further
//!   one while they have [`IN_FLIGHT_BYTES_MAX`] (backpressure);
//! - the node retries a transaction until the peer accepts it, or has rejected it
//!   [`ATTEMPT_COUNT_MAX`] times. Transactions that have left the mempool are not sent;
//! - the stored data of each peer is bounded. Batches beyond the limit are dropped without
//!   an acknowledgement.
//!
//! Failure model: unacknowledged batches are sent again after a timeout. A false
//! announcement costs a timeout, after which the transaction is requested from another
//! peer. The mempool validates all received transactions; a peer is reported only for an
//! invalid signature or form, which no honest node sends.

mod gossip;
mod message;
mod outbox;
mod recent;

pub use gossip::{ATTEMPT_COUNT_MAX, IN_FLIGHT_BYTES_MAX, ReadyTransaction, TxGossip};
pub use message::{
    BATCH_TRANSACTION_COUNT_MAX, BatchAck, BatchId, BatchIndex, IN_FLIGHT_COUNT_MAX,
    OutgoingMessage, Submission, TxMessage,
};
