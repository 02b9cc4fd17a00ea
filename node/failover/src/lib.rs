//! Participant on several machines: if one member fails, another one takes its place in the network.
//!
//! The *active* member leads the Raft groups `signing` and `chain`, runs the consensus, and executes the blocks.
//! The others *stand by*.
//!
//! ```text
//! driver ──── append, sync ─▶ ReplicatedDisk ─▶ group signing ─▶ write-ahead logs and guards on each member
//! execution ─ final block with its changes ───▶ group chain ───▶ ChainCopy of each member
//! ```
//!
//! A validator must never sign two different votes for the same height, round and step. Its write-ahead logs and its
//! signing guards prevent that, as long as only one process uses them.
//!
//! Invariants:
//! - a signature leaves the validator only after a majority of the members has the log with its intent on the
//!   disk;
//! - a process writes only until another one has opened the files (*fencing*). A leader that was paused or cut
//!   off may still send a signature whose intent is replicated, which the new leader knows, but no new one;
//! - a block is in the store of a member, and visible to its clients, only after a majority has it on the disk.
//!
//! Failure model: a minority of the members can crash, pause, or be cut off. Safety does
//! not depend on clocks. Members are not Byzantine.

mod chain;
mod disk;
mod files;
mod member;

pub use chain::{ChainCopy, ChainMachine};
pub use disk::ReplicatedDisk;
pub use files::{FileName, SigningFiles};
pub use member::{ConsensusDisks, NetworkGroups, Tenure};
