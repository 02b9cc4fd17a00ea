//! Verifying keys: validation and proof verification.
//!
//! The encoding is that of `ark-groth16`:
//!
//! ```text
//! α 32 │ β 64 │ γ 64 │ δ 64 │ count 8 │ one point of 32 for each, the first for 1
//! ```

use std::fmt;

use ark_bn254::{Bn254, Fr, G1Affine, G1Projective, G2Affine};
use ark_ec::{AffineRepr, CurveGroup};
use ark_ff::PrimeField;
use ark_groth16::{Groth16, PreparedVerifyingKey, prepare_verifying_key};
pub use pyralog_primitives::zk::{INPUT_COUNT_MAX, KEY_BYTES_MAX};
use pyralog_primitives::{Domain, Hash};

use super::point::{self, PointDecodeError};
use super::proof::{Proof, PublicInput};
use super::unsafe_keys;

const ALPHA_END: usize = 32;
const BETA_END: usize = ALPHA_END + 64;
const GAMMA_END: usize = BETA_END + 64;
const DELTA_END: usize = GAMMA_END + 64;
const HEADER_BYTES: usize = DELTA_END + 8;
const INPUT_POINT_BYTES: usize = 32;

const _: () = assert!(KEY_BYTES_MAX == HEADER_BYTES + INPUT_POINT_BYTES * (INPUT_COUNT_MAX + 1));

/// Hash of a key's bytes, which identifies the key in the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, borsh::BorshSerialize, borsh::BorshDeserialize)]
pub struct KeyHash(Hash);

impl KeyHash {
    /// Creates a key hash as stored in the registry.
    pub const fn new(hash: Hash) -> Self {
        Self(hash)
    }

    /// Returns the hash.
    pub const fn get(self) -> Hash {
        self.0
    }

    /// Hashes the bytes of a key, without validation.
    pub fn of(bytes: &[u8]) -> Self {
        Self(Domain::VerifyingKey.hash(bytes))
    }
}

impl fmt::Display for KeyHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Point of a verifying key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyPart {
    /// In G1.
    Alpha,
    /// In G2.
    Beta,
    /// In G2.
    Gamma,
    /// In G2.
    Delta,
    /// In G1: the constant point at 0, then one point for each input.
    Input(usize),
}

/// Reason why a key is rejected. The registry or its operator must act; if a peer sent
/// the bytes, that peer is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The length does not match the declared number of inputs.
    #[error("the key has {found} bytes, expected {expected}")]
    Length {
        /// Length for the declared number of inputs, or the minimum length.
        expected: usize,
        /// Actual length.
        found: usize,
    },
    /// The number of input points is zero or too high.
    #[error("the key has {points} points for inputs, 1 to {} are allowed", INPUT_COUNT_MAX + 1)]
    InputCount {
        /// Declared number of points.
        points: u64,
    },
    /// The hash of the key is not the one in the registry.
    #[error("the key has the hash {found}, expected {expected}")]
    HashMismatch {
        /// Hash in the registry.
        expected: KeyHash,
        /// Hash of these bytes.
        found: KeyHash,
    },
    /// The number of inputs differs from that of the statement, so verification would
    /// have another cost.
    #[error("the key has {found} public inputs, the statement requires {expected}")]
    InputCountMismatch {
        /// Number of inputs in the statement.
        expected: u16,
        /// Number of inputs of the key.
        found: usize,
    },
    /// The key is for development, and the network is not.
    #[error(
        "the key {key} is unsafe: it was made from a public seed, so anybody can forge proofs. Only networks whose chain id begins with dev- accept it"
    )]
    Unsafe {
        /// Hash of the key.
        key: KeyHash,
    },
    /// A point of the key is invalid.
    #[error("invalid point {part:?} of the key: {fault}")]
    Point {
        /// Position of the point.
        part: KeyPart,
        /// Error of the point.
        fault: PointDecodeError,
    },
    /// δ equals ±γ, so anybody can forge proofs for the key.
    #[error(
        "δ = γ or −γ in the key: anybody can forge proofs. The second phase of its setup had no contribution, or was undone"
    )]
    DeltaIsGamma,
    /// The second phase of the trusted setup had no contribution.
    #[error(
        "δ of the key is the generator or its negative: the second phase of its setup had no contribution"
    )]
    DeltaIsGenerator,
}

/// Reason why a well-formed proof is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Groth16Error {
    /// The caller passed a wrong number of public inputs.
    #[error("wrong number of public inputs: {found}, the key requires {expected}")]
    InputCount {
        /// Number of inputs of the key.
        expected: usize,
        /// Number of inputs passed.
        found: usize,
    },
    /// The pairing equation fails: the proof is forged, or belongs to other inputs or
    /// another key. Its sender is at fault.
    #[error("the proof does not hold for these public inputs and this key")]
    InvalidProof,
}

/// Validated verifying key with its precomputed pairings.
#[derive(Clone, Debug)]
pub struct VerifyingKey {
    hash: KeyHash,
    pub(super) prepared: PreparedVerifyingKey<Bn254>,
}

impl VerifyingKey {
    /// Decodes the key with hash `expected` and this number of public inputs, both from
    /// the registry, on the network with this chain id.
    pub fn decode(
        bytes: &[u8],
        expected: KeyHash,
        inputs: u16,
        chain_id: &str,
    ) -> Result<Self, KeyError> {
        let points = check_length(bytes)?;
        let found = KeyHash::of(bytes);
        if found != expected {
            return Err(KeyError::HashMismatch { expected, found });
        }
        unsafe_keys::check(found, chain_id)?;
        let (expected, inputs) = (inputs, points - 1);
        if inputs != usize::from(expected) {
            let found = inputs;
            return Err(KeyError::InputCountMismatch { expected, found });
        }
        let key = read_points(bytes)?;
        check_delta(&key)?;
        Ok(Self {
            hash: found,
            prepared: prepare_verifying_key(&key),
        })
    }

    /// Decodes a key that is not in a registry yet, on the network with this chain id.
    pub fn decode_unregistered(bytes: &[u8], chain_id: &str) -> Result<Self, KeyError> {
        let inputs = u16::try_from(check_length(bytes)? - 1).expect("there are at most 64");
        Self::decode(bytes, KeyHash::of(bytes), inputs, chain_id)
    }

    /// Decodes a key without the checks of δ, to show which forgeries a bad key accepts.
    #[cfg(test)]
    pub(super) fn decode_unchecked(bytes: &[u8]) -> Self {
        let key = read_points(bytes).unwrap();
        Self {
            hash: KeyHash::of(bytes),
            prepared: prepare_verifying_key(&key),
        }
    }

    /// Returns the hash that identifies the key.
    pub const fn hash(&self) -> KeyHash {
        self.hash
    }

    /// Returns the number of public inputs of each proof.
    pub fn input_count(&self) -> usize {
        self.points().len() - 1
    }

    /// Verifies one proof.
    pub fn verify(&self, proof: &Proof, inputs: &[PublicInput]) -> Result<(), Groth16Error> {
        self.check_input_count(inputs)?;
        let numbers = std::iter::once(Fr::from(1)).chain(inputs.iter().map(|input| input.0));
        let sum = self.combine(numbers).into_affine().into();
        let holds =
            Groth16::<Bn254>::verify_proof_with_prepared_inputs(&self.prepared, &proof.0, &sum);
        // The library declares an error type here but never returns an error.
        if holds == Ok(true) {
            Ok(())
        } else {
            Err(Groth16Error::InvalidProof)
        }
    }

    pub(super) fn check_input_count(&self, inputs: &[PublicInput]) -> Result<(), Groth16Error> {
        let (expected, found) = (self.input_count(), inputs.len());
        if found == expected {
            Ok(())
        } else {
            Err(Groth16Error::InputCount { expected, found })
        }
    }

    /// Returns the sum of the input points, each multiplied by its scalar. There are as
    /// many scalars as points.
    pub(super) fn combine(&self, numbers: impl Iterator<Item = Fr>) -> G1Projective {
        let terms = self.points().iter().zip(numbers);
        terms
            .map(|(point, number)| point.mul_bigint(number.into_bigint()))
            .sum()
    }

    fn points(&self) -> &[G1Affine] {
        &self.prepared.vk.gamma_abc_g1
    }
}

/// Checks that the length matches the declared number of input points, and returns that
/// number.
fn check_length(bytes: &[u8]) -> Result<usize, KeyError> {
    let found = bytes.len();
    let head = bytes.get(DELTA_END..HEADER_BYTES);
    let Some(Ok(count)) = head.map(<[u8; 8]>::try_from) else {
        let expected = HEADER_BYTES + INPUT_POINT_BYTES;
        return Err(KeyError::Length { expected, found });
    };
    let points = u64::from_le_bytes(count);
    let count = usize::try_from(points).unwrap_or(usize::MAX);
    if !(1..=INPUT_COUNT_MAX + 1).contains(&count) {
        return Err(KeyError::InputCount { points });
    }
    let expected = HEADER_BYTES + INPUT_POINT_BYTES * count;
    if found == expected {
        Ok(count)
    } else {
        Err(KeyError::Length { expected, found })
    }
}

/// Decodes the points. The bytes must have the right length.
fn read_points(bytes: &[u8]) -> Result<ark_groth16::VerifyingKey<Bn254>, KeyError> {
    let at = |part| move |fault| KeyError::Point { part, fault };
    let second = |range: std::ops::Range<usize>, part| {
        point::read::<G2Affine>(&bytes[range]).map_err(at(part))
    };
    let inputs = bytes[HEADER_BYTES..].chunks(INPUT_POINT_BYTES).enumerate();
    let inputs = inputs.map(|(index, bytes)| point::read(bytes).map_err(at(KeyPart::Input(index))));
    Ok(ark_groth16::VerifyingKey {
        alpha_g1: point::read(&bytes[..ALPHA_END]).map_err(at(KeyPart::Alpha))?,
        beta_g2: second(ALPHA_END..BETA_END, KeyPart::Beta)?,
        gamma_g2: second(BETA_END..GAMMA_END, KeyPart::Gamma)?,
        delta_g2: second(GAMMA_END..DELTA_END, KeyPart::Delta)?,
        gamma_abc_g1: inputs.collect::<Result<_, _>>()?,
    })
}

/// Rejects a degenerate δ of either sign: with δ = −γ a forger negates C.
fn check_delta(key: &ark_groth16::VerifyingKey<Bn254>) -> Result<(), KeyError> {
    let either = |point: G2Affine| key.delta_g2 == point || key.delta_g2 == -point;
    if either(key.gamma_g2) {
        return Err(KeyError::DeltaIsGamma);
    }
    // γ may be the generator: circom's tools choose it so.
    if either(G2Affine::generator()) {
        return Err(KeyError::DeltaIsGenerator);
    }
    Ok(())
}
