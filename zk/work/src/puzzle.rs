//! Proof-of-work puzzle: find a nonce whose hash, together with all bound data, meets the
//! target.
//!
//! An attempt is exactly one block of BLAKE3: the seed (32 bytes), the nonce (8 bytes,
//! little-endian), and zeros. So sixteen attempts fit the SIMD lanes of the kernel, and
//! verification is one compression.

use pyralog_primitives::kernel::{RawPair, hash_pairs};
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::{Domain, GenesisHash, Hash, WorkNonce};

use crate::search::high_u64;
use crate::target::Target;

/// Subject of the work: the hash of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subject(Hash);

impl Subject {
    /// Creates a subject from a hash. The hash must have its own domain, and cover all
    /// data that must not change after the work is done.
    pub const fn new(hash: Hash) -> Self {
        Self(hash)
    }

    /// Returns the hash.
    pub const fn get(self) -> Hash {
        self.0
    }
}

/// Hash over all data to which a puzzle is bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seed(Hash);

impl Seed {
    #[cfg(test)]
    pub(crate) const fn new(hash: Hash) -> Self {
        Self(hash)
    }

    /// Returns the seed of a transaction. The sender searches before signing, because the signature
    /// covers the solution (`TransactionBody::work`).
    pub fn of_transaction(body: &TransactionBody) -> Self {
        let unsolved = TransactionBody {
            work: None,
            ..body.clone()
        };
        let mut hasher = Domain::WorkSeed.hasher();
        hasher
            .update(b"transaction")
            .update(unsolved.id().get().as_bytes());
        Self(hasher.finish())
    }

    /// Returns the hash.
    pub const fn get(self) -> Hash {
        self.0
    }

    /// Returns the number of leading zero bits that a nonce achieves, up to 64.
    pub fn zero_bits(self, nonce: WorkNonce) -> u32 {
        high_u64(self.attempt(nonce).as_bytes()).leading_zeros()
    }

    fn attempt(self, nonce: WorkNonce) -> Hash {
        let mut hash = [[0; Hash::BYTES]];
        hash_pairs(Domain::WorkPuzzle, &[hash_input(self, nonce)], &mut hash);
        Hash::new(hash[0])
    }
}

/// The hash of the nonce is above the target. The sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "insufficient work: nonce {nonce} has the hash {found}, which is above the target {target}"
)]
pub struct NotEnoughWork {
    /// Submitted nonce.
    pub nonce: WorkNonce,
    /// Hash of the nonce.
    pub found: Hash,
    /// Maximum hash.
    pub target: Target,
}

/// Seed and difficulty target of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Puzzle {
    pub(crate) seed: Seed,
    pub(crate) target: Target,
}

impl Puzzle {
    /// Creates a puzzle.
    pub const fn new(seed: Seed, target: Target) -> Self {
        Self { seed, target }
    }

    pub(crate) fn of_request(parts: &RequestParts<'_>) -> Self {
        let mut hasher = Domain::WorkSeed.hasher();
        hasher
            .update(b"request....")
            .update(parts.network.get().as_bytes())
            .update(parts.server_nonce.as_bytes())
            .update(parts.client.as_bytes())
            .update(&parts.target.to_bytes())
            .update(parts.subject.0.as_bytes());
        Self::new(Seed(hasher.finish()), parts.target)
    }

    /// Returns the hash of all bound data.
    pub const fn seed(&self) -> Seed {
        self.seed
    }

    /// Returns the difficulty target.
    pub const fn target(&self) -> Target {
        self.target
    }

    /// Verifies a solution with one compression.
    pub fn check(&self, nonce: WorkNonce) -> Result<(), NotEnoughWork> {
        let (found, target) = (self.seed.attempt(nonce), self.target);
        if target.accepts(&found) {
            Ok(())
        } else {
            Err(NotEnoughWork {
                nonce,
                found,
                target,
            })
        }
    }
}

/// Data to which a server's puzzle is bound. The server nonce covers the expiry.
pub(crate) struct RequestParts<'a> {
    pub(crate) network: GenesisHash,
    pub(crate) server_nonce: &'a Hash,
    pub(crate) client: &'a Hash,
    pub(crate) target: Target,
    pub(crate) subject: Subject,
}

/// Returns the hash input for `nonce`: one block of BLAKE3.
pub(crate) fn hash_input(seed: Seed, nonce: WorkNonce) -> RawPair {
    let mut block = [0; 64];
    block[..Hash::BYTES].copy_from_slice(seed.0.as_bytes());
    put_nonce(&mut block, nonce);
    block
}

/// Replaces the nonce in a hash input.
pub(crate) fn put_nonce(block: &mut RawPair, nonce: WorkNonce) {
    block[Hash::BYTES..Hash::BYTES + 8].copy_from_slice(&nonce.get().to_le_bytes());
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::{Amount, Compute, Height, Nonce, SecretKey};

    use super::*;
    use crate::search::{Progress, Search, StepCount};

    fn body() -> TransactionBody {
        TransactionBody {
            version: pyralog_primitives::codec::Version::V1,
            genesis: GenesisHash::new(Hash::new([1; 32])),
            sender: SecretKey::from_seed(&[2; 32]).public_key(),
            nonce: Nonce::new(3),
            valid_until: Height::new(4),
            fee_max: Amount::ZERO,
            tip: Amount::ZERO,
            compute_max: Compute::new(5),
            actions: pyralog_primitives::codec::List::default(),
            work: None,
        }
    }

    fn puzzle(body: &TransactionBody) -> Puzzle {
        Puzzle::new(
            Seed::of_transaction(body),
            Target::from_zero_bits(8).unwrap(),
        )
    }

    #[test]
    fn attempt_is_one_blake3_block_of_seed_and_nonce() {
        let puzzle = puzzle(&body());
        let mut block = puzzle.seed().get().as_bytes().to_vec();
        block.extend_from_slice(&7u64.to_le_bytes());
        block.resize(64, 0);
        let expected = blake3::derive_key("pyralog 2026-11-30 work puzzle v1", &block);
        let never = Target::from_zero_bits(255).unwrap();
        let hard = Puzzle::new(puzzle.seed(), never);
        let refused = hard.check(WorkNonce::new(7)).unwrap_err();
        assert_eq!(refused.found, Hash::new(expected));
    }

    #[test]
    fn solution_stays_valid_in_the_transaction_body() {
        let mut body = body();
        let asked = puzzle(&body);
        let mut search = Search::new(asked, WorkNonce::new(0));
        let Progress::Found(nonce) = search.run(StepCount::new(1000)) else {
            panic!("1 in 256 attempts is a solution");
        };
        body.work = Some(nonce);
        assert_eq!(puzzle(&body), asked);
        assert_eq!(asked.check(nonce), Ok(()));
        assert!(asked.seed().zero_bits(nonce) >= 8);
    }

    #[test]
    fn puzzle_depends_on_the_transaction() {
        let (one, mut other) = (body(), body());
        other.nonce = Nonce::new(4);
        assert_ne!(puzzle(&one).seed(), puzzle(&other).seed());
    }
}
