//! Shielded notes: encryption, wallet scanning and spending.
//!
//! This module builds the transfers whose relation [`transfer`](pyralog_zk::transfer)
//! proves, and finds the notes that a wallet receives.
//!
//! ```text
//! Keys ─▶ ShieldedAddress, given to payers
//! CompactAction from the chain ─▶ Wallet::scan
//! Wallet::build_transfer ─▶ UnprovedTransfer ─ circuit, prover, to_action ─▶ ShieldedAction
//! ```
//!
//! Invariants:
//! - all actions of one kind have the same length, the same fields, two nullifiers and two
//!   commitments, whatever they move. A wallet pads with zero-value notes and puts the
//!   change at a random position;
//! - an encrypted note decrypts only with its own viewing key, and only to a note with
//!   the commitment next to it;
//! - a wallet spends only notes that it found in the pool, and never more than their sum.
//!   A duplicated note counts once, because it can be spent once.
//!
//! Failure model: senders are hostile. They may encrypt garbage, or a note that does not
//! exist; the wallet then ignores it. They cannot make a receiver accept an amount that
//! is not in the tree.
//!
//! Privacy:
//! - hidden from everybody: which notes are spent, their owners, the receivers and the
//!   amounts;
//! - public: the fee, the root, the expiry height, the existence and time of the transfer, the
//!   node that received it, and the amount and account of each shielding and unshielding. A root that few other
//!   transfers use leaks information, so a wallet uses the latest one;
//! - hidden from a holder of a viewing key ([`IncomingViewingKey`]): which notes are spent. The
//!   holder sees all incoming notes, forever, and cannot spend them (selective
//!   disclosure). Nothing proves to the holder that they received all viewing keys;
//! - hidden from the receiver: the sender. The sender knows the received amount, but does
//!   not learn when it is spent.
//!
//! Encryption is X25519 and ChaCha20-Poly1305. It has no forward secrecy with respect to
//! the viewing key, and a quantum computer decrypts all notes ever published.
//!
//! Out of scope: the keys of the proof system, and storage. A [`Wallet`] keeps its notes and their
//! Merkle paths in memory. Keys wipe their secrets on drop, but not the copies that the compiler
//! leaves or those in a [`TransferSecret`](pyralog_zk::transfer::TransferSecret).
//!
//! This module has no IO and no clock: randomness is an input.

mod encrypted;
mod field;
mod keys;
mod tree;
mod wallet;

pub use encrypted::{EncryptError, decrypt_note, encrypt_note};
pub use keys::{
    ADDRESS_BYTES, AddressError, IncomingViewingKey, Keys, ShieldedAddress, ViewingKeyError,
    WalletSeed,
};
pub use wallet::{Payment, ScanError, SpendError, UnprovedTransfer, Wallet};

#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;
