//! List of unsafe keys, for which anybody can forge proofs.
//!
//! They are derived from a seed in the source code, so that developers have keys without
//! a trusted setup. The verifier rejects them on every network except development
//! networks, and no setting disables this check.

use pyralog_primitives::Hash;
use pyralog_primitives::text::decode_hex;

use super::key::{KeyError, KeyHash};

/// Prefix of the chain id of development networks.
pub const UNSAFE_CHAIN_PREFIX: &str = "dev-";

/// Keys derived from the public seed: of the shielded transfer, the sealed bid, and the
/// quorums of four and of a hundred.
pub const UNSAFE_KEYS: [KeyHash; 4] = [
    KeyHash::new(Hash::new([
        0x26, 0xaf, 0xee, 0x77, 0x16, 0x11, 0x4e, 0x0a, 0x70, 0x90, 0x40, 0x11, 0x34, 0x8c, 0x33,
        0x0f, 0xa9, 0x82, 0x0d, 0xb3, 0x2f, 0x7f, 0xef, 0x0c, 0x64, 0x13, 0x91, 0x91, 0x3c, 0xbb,
        0x1c, 0xbd,
    ])),
    KeyHash::new(Hash::new([
        0x5d, 0x91, 0xa6, 0x13, 0x07, 0x23, 0x26, 0xc4, 0x94, 0x6f, 0x06, 0xa9, 0x4d, 0x53, 0x11,
        0x8b, 0xb2, 0xe9, 0x61, 0xda, 0x5a, 0x97, 0xf2, 0xcd, 0x22, 0xde, 0x17, 0x11, 0x6e, 0x60,
        0x85, 0x31,
    ])),
    KeyHash::new(Hash::new([
        0x68, 0xb3, 0xa2, 0xef, 0x61, 0x1f, 0x4a, 0xa3, 0xa9, 0xf8, 0x4f, 0x59, 0x6c, 0x68, 0x37,
        0xe7, 0x91, 0xd7, 0x8b, 0x7b, 0x22, 0x19, 0xfd, 0xd0, 0x3d, 0x5d, 0xa6, 0x92, 0x76, 0xa1,
        0xf9, 0x71,
    ])),
    KeyHash::new(Hash::new([
        0xea, 0xca, 0xa1, 0xf6, 0x60, 0xa0, 0x21, 0xa3, 0x1a, 0x81, 0x46, 0xdf, 0x98, 0x58, 0xa1,
        0xe1, 0x9b, 0x35, 0xd1, 0x30, 0xe4, 0xe9, 0x9f, 0x4c, 0x15, 0xf7, 0x59, 0x1b, 0xd4, 0xc8,
        0x00, 0x83,
    ])),
];

/// Returns the encodings of the first three [`UNSAFE_KEYS`], which development networks register.
pub fn development_keys() -> [Vec<u8>; 3] {
    let texts = [
        include_str!("development_keys/shielded-transfer.hex"),
        include_str!("development_keys/sealed-bid.hex"),
        include_str!("development_keys/quorum-of-four.hex"),
    ];
    texts.map(|text| decode_hex(text.trim_end()).expect("the embedded keys are valid hex"))
}

pub(super) fn check(key: KeyHash, chain_id: &str) -> Result<(), KeyError> {
    if UNSAFE_KEYS.contains(&key) && !chain_id.starts_with(UNSAFE_CHAIN_PREFIX) {
        Err(KeyError::Unsafe { key })
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn development_keys_are_listed_as_unsafe() {
        let hashes = development_keys().map(|key| KeyHash::of(&key));
        assert_eq!(hashes, UNSAFE_KEYS[..3]);
    }
}
