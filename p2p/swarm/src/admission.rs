//! Conditions that a node sets for its peers: proof of work for their keys, or membership.
//!
//! A node announces its conditions in the handshake. So a peer needs no setting: it starts the work when it meets the
//! first node that demands it, and is admitted at a later attempt. The work is bound to the key and the network.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_p2p::PeerId;
use pyralog_primitives::GenesisHash;

/// Most work that a node does for its key, in bits. Too low: keys stay cheap. Too high: a peer keeps a core busy for minutes.
pub const WORK_BITS_MAX: u8 = 26;

const WORK_CONTEXT: &str = "pyralog 2026-12-31 peer identity work v1";

/// Conditions for peers. Nodes of current validators, persistent peers and unconditional peers are always admitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Admission {
    /// Number of leading zero bits of the proof of work.
    pub work_bits: u8,
    /// Set to admit no other peers.
    pub is_members_only: bool,
}

/// Reason why a peer is not admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NotAdmitted {
    #[error("the peer is no member")]
    NoMember,
    #[error("the key of the peer has too little proof of work")]
    TooLittleWork,
    #[error("all inbound slots are taken")]
    NoSlot,
}

impl Admission {
    /// Checks a peer that is not exempt.
    pub(crate) fn check(
        self,
        genesis: GenesisHash,
        peer: PeerId,
        nonce: u64,
    ) -> Result<(), NotAdmitted> {
        if self.is_members_only {
            return Err(NotAdmitted::NoMember);
        }
        let has_work = Puzzle::new(genesis, peer).bits(nonce) >= self.work_bits.into();
        has_work.then_some(()).ok_or(NotAdmitted::TooLittleWork)
    }
}

/// Hash function of one key in one network.
#[derive(Clone, Copy, Debug)]
struct Puzzle([u8; blake3::KEY_LEN]);

impl Puzzle {
    fn new(genesis: GenesisHash, peer: PeerId) -> Self {
        Self(blake3::derive_key(
            WORK_CONTEXT,
            &[*genesis.get().as_bytes(), *peer.get().as_bytes()].concat(),
        ))
    }

    fn bits(&self, nonce: u64) -> u32 {
        let [a, b, c, d, ..] = *blake3::keyed_hash(&self.0, &nonce.to_le_bytes()).as_bytes();
        u32::from_be_bytes([a, b, c, d]).leading_zeros()
    }
}

/// Proof of work for the key of this node. Dropping it ends the search.
#[derive(Debug)]
pub(crate) struct IdentityWork {
    puzzle: Puzzle,
    search: Arc<Search>,
}

#[derive(Debug, Default)]
struct Search {
    /// Bits that the thread searches for; 0 if there is no thread.
    wanted_bits: AtomicU8,
    /// First nonce with the most bits so far.
    nonce: AtomicU64,
}

impl IdentityWork {
    pub(crate) fn new(genesis: GenesisHash, own: PeerId) -> Self {
        Self {
            puzzle: Puzzle::new(genesis, own),
            search: Arc::default(),
        }
    }

    /// Returns the best nonce so far.
    pub(crate) fn nonce(&self) -> u64 {
        self.search.nonce.load(Ordering::Relaxed)
    }

    /// Starts a search on a thread, unless the nonce is good enough or one is running.
    pub(crate) fn require(&self, bits: u8) {
        let (puzzle, search) = (self.puzzle, Arc::clone(&self.search));
        let is_needed = bits <= WORK_BITS_MAX && puzzle.bits(self.nonce()) < bits.into();
        if !is_needed
            || search
                .wanted_bits
                .compare_exchange(0, bits, Ordering::SeqCst, Ordering::SeqCst)
                .is_err()
        {
            return;
        }
        tracing::info!(
            bits,
            "computing the proof of work that peers demand for the key of this node"
        );
        let first = self.nonce();
        std::thread::spawn(move || {
            // Ends at once if the bits are set to 0.
            let found = (first..u64::MAX).find(|nonce| {
                puzzle.bits(*nonce) >= search.wanted_bits.load(Ordering::Relaxed).into()
            });
            search
                .nonce
                .store(found.unwrap_or(first), Ordering::Relaxed);
            search.wanted_bits.store(0, Ordering::SeqCst);
        });
    }
}

impl Drop for IdentityWork {
    fn drop(&mut self) {
        self.search.wanted_bits.store(0, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::{Hash, PublicKey};

    use super::*;

    #[test]
    fn work_is_valid_for_one_key_in_one_network() {
        let peer = |number| PeerId::new(PublicKey::new([number; 32]));
        let (genesis, admission) = (
            GenesisHash::new(Hash::new([1; 32])),
            Admission {
                work_bits: 14,
                is_members_only: false,
            },
        );
        let puzzle = Puzzle::new(genesis, peer(1));
        let nonce = (0..u64::MAX)
            .find(|nonce| puzzle.bits(*nonce) >= 14)
            .unwrap();
        assert_eq!(admission.check(genesis, peer(1), nonce), Ok(()));
        assert_eq!(
            admission.check(genesis, peer(2), nonce),
            Err(NotAdmitted::TooLittleWork)
        );
        assert_eq!(
            admission.check(GenesisHash::ZERO, peer(1), nonce),
            Err(NotAdmitted::TooLittleWork)
        );
    }
}
