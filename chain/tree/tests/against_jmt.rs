//! Comparison with `jmt`, an independent implementation of a Jellyfish Merkle tree.
//!
//! Its roots and proofs have another format and cannot be compared with ours. The test
//! compares which keys are present, and their values.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::collections::BTreeMap;

use jmt::mock::MockTreeStore;
use jmt::{JellyfishMerkleTree, KeyHash, RootHash, SimpleHasher, Version};
use pyralog_primitives::codec::{Bytes, Canonical};
use pyralog_primitives::state_proof::StateProof;
use pyralog_primitives::{Domain, Hash, StateRoot};
use pyralog_tree::{Changes, StateTree};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

const STATE_COUNT: u64 = 10_000;
/// Number of updates before each state is checked.
const UPDATE_COUNT: u64 = 3;
/// Number of distinct keys; low, so that keys are often changed and removed again.
const KEY_COUNT: u32 = 40;

/// Hasher for `jmt`, which requires `digest` 0.10 or this trait.
struct Blake3(blake3::Hasher);

impl SimpleHasher for Blake3 {
    fn new() -> Self {
        Self(blake3::Hasher::new())
    }

    fn update(&mut self, data: &[u8]) {
        self.0.update(data);
    }

    fn finalize(self) -> [u8; 32] {
        *self.0.finalize().as_bytes()
    }
}

fn jmt_key(key: &[u8]) -> KeyHash {
    KeyHash(*Domain::StateKey.hash(key).as_bytes())
}

/// Key with its new value; `None` removes it.
type Change = (Vec<u8>, Option<Vec<u8>>);

/// Returns random changes of distinct keys.
fn random_changes(rng: &mut ChaCha8Rng) -> Vec<Change> {
    let count = 1 + rng.next_u32() % 12;
    let mut changes = BTreeMap::new();
    for _ in 0..count {
        let key = (rng.next_u32() % KEY_COUNT).to_le_bytes().to_vec();
        let is_removal = rng.next_u32().is_multiple_of(3);
        let value = (!is_removal).then(|| {
            let mut value = vec![0; 1 + rng.next_u32() as usize % 40];
            rng.fill_bytes(&mut value);
            value
        });
        changes.insert(key, value);
    }
    changes.into_iter().collect()
}

/// Same state in both trees.
struct TreePair {
    ours: StateTree,
    store: MockTreeStore,
    version: Version,
    root: RootHash,
}

impl TreePair {
    fn random(rng: &mut ChaCha8Rng) -> Self {
        let mut both = Self {
            ours: StateTree::default(),
            store: MockTreeStore::default(),
            version: 0,
            root: RootHash([0; 32]),
        };
        for version in 0..UPDATE_COUNT {
            let changes = random_changes(rng);
            let held = both.ours.clone();
            both.ours.update(&hash_changes(&changes));
            drop(held);
            let set = changes
                .iter()
                .map(|(key, value)| (jmt_key(key), value.clone()));
            let (root, batch) = both.jmt_tree().put_value_set(set, version).unwrap();
            both.store.write_tree_update_batch(batch).unwrap();
            (both.root, both.version) = (root, version);
        }
        both
    }

    fn jmt_tree(&self) -> JellyfishMerkleTree<'_, MockTreeStore, Blake3> {
        JellyfishMerkleTree::new(&self.store)
    }

    /// Checks that both trees agree about a key. Returns our proof.
    fn prove(&self, key: &[u8]) -> StateProof {
        let (value, proof) = self
            .jmt_tree()
            .get_with_proof(jmt_key(key), self.version)
            .unwrap();
        proof
            .verify(self.root, jmt_key(key), value.as_ref())
            .unwrap();
        let hash = Domain::StateKey.hash(key);
        let value_hash = value.as_ref().map(|value| Domain::StateValue.hash(value));
        assert_eq!(self.ours.get(&hash), value_hash);
        let value = value.map(|value| Bytes::new(value).unwrap());
        let path = self.ours.path(&hash);
        let proof = path.into_proof(Bytes::new(key.to_vec()).unwrap(), value);
        let proof = proof.expect("both trees agree about the key");
        assert_eq!(proof.verify(self.ours.root()), Ok(()));
        proof
    }
}

fn hash_changes(changes: &[Change]) -> Changes {
    let change = |(key, value): &Change| {
        let value = value.as_ref().map(|value| Domain::StateValue.hash(value));
        (Domain::StateKey.hash(key), value)
    };
    changes.iter().map(change).collect()
}

/// Flips random bits of a proof, one at a time, and checks that each result is rejected. A
/// proof for another absent key with the same path stays valid.
fn check_flips(proof: &StateProof, root: StateRoot, rng: &mut ChaCha8Rng) {
    let encoded = proof.encode();
    for _ in 0..16 {
        let bit = rng.next_u32() as usize % (encoded.len() * 8);
        let mut bytes = encoded.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        if let Ok(flipped) = StateProof::decode(&bytes) {
            let absent_too = flipped.value().is_none() && flipped.key != proof.key;
            let refused = flipped.verify(root).is_err();
            assert!(refused || absent_too, "bit {bit} of {proof:?}");
        }
    }
}

#[test]
fn both_trees_agree_and_corrupt_proofs_are_rejected() {
    let (mut present, mut absent) = (0, 0);
    for seed in 0..STATE_COUNT {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let both = TreePair::random(&mut rng);
        let mut count = 0;
        for number in 0..KEY_COUNT {
            let key = number.to_le_bytes();
            let ours = both.ours.get(&Domain::StateKey.hash(&key));
            count += usize::from(ours.is_some());
            // Prove all keys in some states, and a few keys in every state.
            if seed % 20 == 0 || number % 10 == u32::try_from(seed % 10).unwrap() {
                let proof = both.prove(&key);
                check_flips(&proof, both.ours.root(), &mut rng);
                *if proof.value().is_some() {
                    &mut present
                } else {
                    &mut absent
                } += 1;
            }
        }
        assert_eq!(both.ours.count(), count, "seed {seed}");
        let leaf_count = both.jmt_tree().get_leaf_count(both.version).unwrap();
        assert_eq!(leaf_count, count, "seed {seed}");
        let elsewhere = both.prove(b"a key that no change names");
        assert_eq!(elsewhere.value(), None);
        assert_eq!(both.ours.get(&Hash::ZERO), None);
    }
    // The test covers both inclusion and exclusion proofs.
    assert!(present > 10_000 && absent > 10_000, "{present}, {absent}");
}
