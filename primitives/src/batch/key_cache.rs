//! Cache of decompressed public keys.
//!
//! Decompression computes a field square root: about a quarter of the cost of a signature in a batch.
//!
//! Invariant: the cache never changes a result. An attacker who fills it, or who submits a key with
//! the prefix of another one, causes only cache misses.

use std::collections::BTreeMap;

use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};

use crate::keys::PublicKey;

/// Maximum number of cached keys. An entry takes about 220 bytes. Too low: a key is evicted before
/// its next signature arrives. Too high: more memory.
const KEY_COUNT_MAX: usize = 65_536;

/// Cache of decompressed public keys, with FIFO eviction.
///
/// See [`verify_sources_cached`](super::verify_sources_cached).
#[derive(Debug, Default)]
pub struct KeyCache {
    entries: Vec<(PublicKey, EdwardsPoint)>,
    /// Index into `entries`, by the first 8 bytes of the public key. Prefixes keep the tree small.
    positions: BTreeMap<u64, usize>,
    /// Position of the oldest entry.
    oldest: usize,
}

impl KeyCache {
    /// Decompresses a key and caches it. Returns `None` if the bytes encode no curve point.
    pub(super) fn decompress(&mut self, key: PublicKey) -> Option<EdwardsPoint> {
        let position = self.positions.get(&prefix(key)).copied();
        if let Some(position) = position
            && self.entries[position].0 == key
        {
            return Some(self.entries[position].1);
        }
        let point = CompressedEdwardsY(*key.as_bytes()).decompress()?;
        match position {
            Some(position) => self.entries[position] = (key, point),
            None => self.insert(key, point),
        }
        Some(point)
    }

    fn insert(&mut self, key: PublicKey, point: EdwardsPoint) {
        if self.entries.len() < KEY_COUNT_MAX {
            self.positions.insert(prefix(key), self.entries.len());
            self.entries.push((key, point));
            return;
        }
        let (evicted, _) = std::mem::replace(&mut self.entries[self.oldest], (key, point));
        self.positions.remove(&prefix(evicted));
        self.positions.insert(prefix(key), self.oldest);
        self.oldest = (self.oldest + 1) % KEY_COUNT_MAX;
    }
}

fn prefix(key: PublicKey) -> u64 {
    u64::from_le_bytes(*key.as_bytes().first_chunk().expect("a key has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a key with this prefix and suffix. About half of such keys are on the curve.
    fn key(prefix: u64, suffix: u8) -> PublicKey {
        let mut bytes = [suffix; 32];
        bytes[..8].copy_from_slice(&prefix.to_le_bytes());
        PublicKey::new(bytes)
    }

    #[test]
    fn prefix_collision_returns_the_correct_point() {
        let mut cache = KeyCache::default();
        for key in (0..=u8::MAX).flat_map(|suffix| [key(7, suffix); 2]) {
            let expected = CompressedEdwardsY(*key.as_bytes()).decompress();
            assert_eq!(cache.decompress(key), expected, "{key}");
        }
        assert_eq!((cache.entries.len(), cache.positions.len()), (1, 1));
    }

    #[test]
    fn full_cache_evicts_the_oldest_keys() {
        let mut cache = KeyCache::default();
        let count = KEY_COUNT_MAX as u64;
        let inserted_count = 2 * count + 3;
        for number in 0..inserted_count {
            cache.insert(key(number, 0), EdwardsPoint::default());
        }
        assert_eq!(cache.entries.len(), KEY_COUNT_MAX);
        let cached = cache.positions.values().map(|at| cache.entries[*at].0);
        let newest = (inserted_count - count..inserted_count).map(|number| key(number, 0));
        assert!(cached.eq(newest));
    }
}
