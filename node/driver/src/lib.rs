//! Consensus driver: connects a consensus engine to disk, ledger, signing guard and
//! network. [`block_sync`] and [`tx_gossip`] are the other two protocols between peers, also without IO.
//!
//! The driver carries out the effects of the engine in order, and contains no rules of
//! the chain. It has no clock, threads or network access: the host passes it
//! [events](Event) and carries out the [commands](DriverCommand) that it returns. The driver
//! itself writes only the logs and the signing guard, each on a
//! [`Disk`](pyralog_safety::disk::Disk). So if a message requires a durable record, the record is
//! durable before the driver returns the command to send the message.
//!
//! ```text
//!              messages                    commands
//! network ◀────────────▶ ┌────────┐ ─────────────────────▶ ┌──────────┐
//!                        │ driver │                        │ executor │ (ledger)
//! mempool ◀─── find ───▶ │ engine │ ◀───────────────────── └──────────┘
//!                        └────────┘   built, checked,            │ final blocks
//!                         ▲      ▲    finalized, durable         ▼
//!                       logs   guard                           store
//! ```
//!
//! Each node relays the messages and blocks of the validators: see `relay.rs`.
//!
//! Where the chain has forks (proof of work and proof of stake), a [`pyralog_forks::ForkEngine`] takes the
//! place of the engine. Block sync and finalization stay the same: see `driver/forks.rs`.
//!
//! Invariants:
//! - a record of the engine is durable before the driver signs, sends or finalizes
//!   anything that the engine requested later. The intent to sign a statement is durable
//!   in the log before the signature is sent; the guard is synced right after;
//! - a block is executed only after a validator has proposed it. The validator votes for
//!   it only if it is complete and valid, and precommits it only once it is in the log;
//! - the validator votes only for a child of its last final block;
//! - the validator votes for a new block only if the block names its proposer and its
//!   time is close to the local clock. Neither is required once a quorum has prevoted for
//!   the block;
//! - a height starts only once the block two heights before is durable. The log keeps the
//!   records of a height until the height after the next one starts;
//! - after a start, a node signs nothing until it has synced with its peers or a timeout
//!   has passed;
//! - if the guard shows that the log of a height has lost signed statements, the
//!   validator signs nothing more at that height, even after further restarts;
//! - stored data and responses are bounded, for each peer and in total;
//! - no peer can stop a node permanently, whatever it sends or withholds.
//!
//! Failure model: peers are Byzantine. The host carries out commands in order. If a disk
//! fails, the driver returns an error and must not be called again.

mod any_engine;
pub mod block_sync;
mod candidates;
mod discarded_rounds;
mod driver;
mod error;
mod events;
mod executor;
mod logs;
mod message;
mod peers;
mod relay;
mod signer;
mod standby;
pub mod tx_gossip;
mod verifier;

pub use any_engine::AnyEngine;
pub use discarded_rounds::{DiscardedRounds, DiscardedRoundsError};
pub use driver::{Driver, EngineSwitch, NON_DURABLE_COUNT_MAX, STATUS_INTERVAL, STATUS_TIMEOUT};
pub use error::{Halt, Violation, Warning};
pub use events::{DriverCommand, Event, FoundTransaction, HeightContext, Recipients, Settings};
pub use executor::{
    BlockTemplate, BuildError, DurableTip, Executor, FinalizeError, FinalizedBlock,
    ValidationResult,
};
pub use logs::{ConsensusLogs, ConsensusLogsError};
pub use message::{BlockMessage, CompactBlock, NetworkMessage, TRANSACTIONS_RESPONSE_BYTES_MAX};
pub use pyralog_consensus::Now;
pub use pyralog_safety::wal::Salt;
pub use relay::{AwaitedStep, Inventory, RelayMessage, RoundState};
pub use signer::{LocalSigner, SignError, Signer};
pub use standby::Standby;
