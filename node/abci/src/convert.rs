//! Conversions between the values of ABCI and those of Pyralog.

use pyralog_genesis::Genesis;
use pyralog_primitives::validators::{Validator, ValidatorSet};
use pyralog_primitives::{Height, PublicKey, TimestampMs};
use sha2::{Digest, Sha256};
use tendermint_proto::google::protobuf::Timestamp;
use tendermint_proto::v0_38::crypto::{self, public_key};

use crate::proto::ValidatorUpdate;

/// Returns the address of a validator in `CometBFT`: the first 20 bytes of the SHA-256 of its key.
pub fn consensus_address(key: &PublicKey) -> Vec<u8> {
    Sha256::digest(key.as_bytes())[..20].to_vec()
}

/// Returns the member of a set that has a `CometBFT` address.
pub(crate) fn find_validator<'a>(set: &'a ValidatorSet, address: &[u8]) -> Option<&'a Validator> {
    set.iter()
        .find(|member| consensus_address(&member.key) == address)
}

/// Converts a count that is far below 2⁶³: a height, a power or a size.
pub(crate) fn to_i64(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// Converts a height; a negative one becomes 0.
pub(crate) fn to_height(height: i64) -> Height {
    Height::new(u64::try_from(height).unwrap_or(0))
}

pub(crate) fn to_timestamp(time: TimestampMs) -> Timestamp {
    Timestamp {
        seconds: to_i64(time.get() / 1_000),
        nanos: i32::try_from(time.get() % 1_000 * 1_000_000).expect("it is below a second"),
    }
}

/// Converts a time, rounding down; one before 1970 becomes 0.
pub(crate) fn to_time(time: Option<Timestamp>) -> TimestampMs {
    let Timestamp { seconds, nanos } = time.unwrap_or_default();
    let milliseconds = seconds
        .saturating_mul(1_000)
        .saturating_add(i64::from(nanos) / 1_000_000);
    TimestampMs::new(u64::try_from(milliseconds).unwrap_or(0))
}

/// Returns the key of an update; `None` if it is not an Ed25519 key.
pub(crate) fn ed25519_key(update: &ValidatorUpdate) -> Option<PublicKey> {
    match update.pub_key.as_ref()?.sum.as_ref()? {
        public_key::Sum::Ed25519(bytes) => Some(PublicKey::new(bytes.as_slice().try_into().ok()?)),
        public_key::Sum::Secp256k1(_) => None,
    }
}

/// Returns the updates that turn one set into another. `None` is the empty set.
pub(crate) fn validator_updates(
    from: Option<&ValidatorSet>,
    to: &ValidatorSet,
) -> Vec<ValidatorUpdate> {
    let update = |key: &PublicKey, power| ValidatorUpdate {
        pub_key: Some(crypto::PublicKey {
            sum: Some(public_key::Sum::Ed25519(key.as_bytes().to_vec())),
        }),
        power: to_i64(power),
    };
    let before = from.into_iter().flat_map(ValidatorSet::iter);
    let removed = before.filter(|member| to.find(&member.key.address()).is_none());
    let changed = to
        .iter()
        .filter(|member| from.and_then(|from| from.member(&member.key.address())) != Some(member));
    let removed = removed.map(|member| update(&member.key, 0));
    removed
        .chain(changed.map(|member| update(&member.key, member.power.get())))
        .collect()
}

/// Maximum size of evidence in a `CometBFT` block: its default.
pub(crate) const EVIDENCE_BYTES_MAX: i64 = 1024 * 1024;

/// Returns the size of a `CometBFT` block that has room for one of ours, and for evidence.
pub(crate) fn block_bytes_max(genesis: &Genesis) -> i64 {
    let bound = genesis
        .membership()
        .and_then(|rules| rules.upper_bound("block_bytes_max"));
    let bound = bound.and_then(|bound| u64::try_from(bound.get()).ok());
    to_i64(bound.unwrap_or(genesis.parameters().block_bytes_max.get())) + EVIDENCE_BYTES_MAX
}
