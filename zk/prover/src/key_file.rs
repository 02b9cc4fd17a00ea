//! File format of development keys, so that they are not regenerated for each proof.
//!
//! ```text
//! "pyralog UNSAFE key of a circuit, version 1\n" │ circuit 32
//! │ constraints (u64) │ wires (u64) │ the key as ark-groth16 writes it, uncompressed
//! ```
//!
//! The first line is readable by humans. Keys from ceremonies stay in their zkey.
//!
//! Invariants:
//! - the file contains the key of the requested circuit: the hash of the circuit and that
//!   of the verifying key match the record, and each list of points has the length that
//!   follows from the circuit;
//! - every point is on its curve and in its subgroup;
//! - lengths are checked against the remaining bytes before any allocation.
//!
//! The remaining points are not compared with those derived from the seed. This is not
//! necessary: the prover verifies each proof with the verifying key before it returns the
//! proof, and a proof that verifies with an honest verifying key leaks nothing about the
//! witness, whatever else the file contained. Wrong points only make proving fail.

use ark_bn254::Bn254;
use ark_groth16::ProvingKey;
use ark_serialize::{CanonicalDeserialize, CanonicalSerialize};
use pyralog_primitives::Hash;
use pyralog_zk::groth16::KeyHash;

use crate::constraints::CircuitHash;
use crate::key::{CircuitKey, Origin};
use crate::unsafe_setup::DevCircuit;

/// Maximum length of a key file. Too low: the largest circuit has no file (the quorum of
/// a hundred takes about 200 MB). Too high: reading a wrong file takes long.
pub const KEY_FILE_BYTES_MAX: usize = 512 * 1024 * 1024;

const MAGIC: &[u8] = b"pyralog UNSAFE key of a circuit, version 1\n";
const G1_BYTES: usize = 64;
const G2_BYTES: usize = 128;

/// Error from reading a key file. Delete the file and generate the key again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyFileError {
    /// The file has another type or version.
    #[error("not a development key file of version 1")]
    NotAKeyFile,
    /// The key belongs to another circuit, or to an older version of this one.
    #[error("the key belongs to circuit {found}, expected {expected}")]
    WrongCircuit {
        /// Requested circuit.
        expected: CircuitHash,
        /// Circuit named in the file.
        found: CircuitHash,
    },
    /// The file is truncated or has trailing bytes.
    #[error("the file is truncated or has trailing bytes")]
    Length,
    /// A list of points does not have the length that follows from the circuit.
    #[error("the number of points does not match the circuit")]
    Count,
    /// A point is invalid.
    #[error("a point is not on its curve or not in its subgroup")]
    Point,
    /// The verifying key is not the recorded one.
    #[error("the verifying key is {found}, expected {expected} for this circuit")]
    WrongKey {
        /// Recorded key.
        expected: KeyHash,
        /// Key in the file.
        found: KeyHash,
    },
}

impl CircuitKey {
    /// Encodes a development key as a file. Returns `None` for a key from a ceremony.
    pub fn to_unsafe_file(&self) -> Option<Vec<u8>> {
        if !self.is_unsafe() {
            return None;
        }
        let mut bytes = MAGIC.to_vec();
        bytes.extend(self.circuit.get().as_bytes());
        for count in [self.constraint_count(), self.wire_count] {
            bytes.extend((count as u64).to_le_bytes());
        }
        let written = self.key.serialize_uncompressed(&mut bytes);
        written.expect("memory accepts every byte");
        Some(bytes)
    }

    /// Reads the development key of a circuit.
    pub fn from_unsafe_file(bytes: &[u8], of: DevCircuit) -> Result<Self, KeyFileError> {
        let rest = bytes.strip_prefix(MAGIC).ok_or(KeyFileError::NotAKeyFile)?;
        let mut rest = Reader(rest);
        let record = of.expected_hashes();
        let found = rest.read_array::<32>().ok_or(KeyFileError::Length)?;
        let (expected, found) = (record.circuit, CircuitHash::new(Hash::new(found)));
        if found != expected {
            return Err(KeyFileError::WrongCircuit { expected, found });
        }
        let counts = [rest.read_count(), rest.read_count()];
        let [Some(constraints), Some(wires)] = counts else {
            return Err(KeyFileError::Length);
        };
        check_lists(rest, constraints, wires)?;
        let key = ProvingKey::<Bn254>::deserialize_uncompressed(rest.0);
        let key = key.map_err(|_| KeyFileError::Point)?;
        let circuit = of.constraints();
        let circuit = circuit.expect("its record was made from these constraints");
        let key = Self::of(&circuit, Origin::Unsafe, key);
        let (expected, found) = (record.key, key.hash());
        if found == expected {
            Ok(key)
        } else {
            Err(KeyFileError::WrongKey { expected, found })
        }
    }
}

/// Remaining bytes of a file.
#[derive(Clone, Copy)]
struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn read_array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (taken, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*taken)
    }

    fn skip(&mut self, bytes: usize) -> Option<()> {
        self.0 = self.0.get(bytes..)?;
        Some(())
    }

    fn read_count(&mut self) -> Option<usize> {
        usize::try_from(u64::from_le_bytes(self.read_array()?)).ok()
    }

    /// Skips a list and returns its number of points.
    fn skip_list(&mut self, point: usize) -> Option<usize> {
        let count = self.read_count()?;
        self.skip(count.checked_mul(point)?)?;
        Some(count)
    }
}

/// Checks the structure of the key without decoding points: its lists have the lengths
/// that follow from the numbers of constraints and wires, and no bytes follow.
fn check_lists(mut rest: Reader<'_>, constraints: usize, wires: usize) -> Result<(), KeyFileError> {
    let mut lists = || {
        rest.skip(G1_BYTES + 3 * G2_BYTES)?;
        let public = rest.skip_list(G1_BYTES)?;
        rest.skip(2 * G1_BYTES)?;
        let wires = [
            rest.skip_list(G1_BYTES)?,
            rest.skip_list(G1_BYTES)?,
            rest.skip_list(G2_BYTES)?,
        ];
        let (powers, secret) = (rest.skip_list(G1_BYTES)?, rest.skip_list(G1_BYTES)?);
        rest.0.is_empty().then_some((public, wires, powers, secret))
    };
    let (public, found, powers, secret) = lists().ok_or(KeyFileError::Length)?;
    // The domain has one element for each constraint and each public wire.
    let domain = constraints.checked_add(public);
    let domain = domain.and_then(usize::checked_next_power_of_two);
    let fits = found == [wires; 3]
        && Some(secret) == wires.checked_sub(public)
        && domain.is_some_and(|domain| powers + 1 == domain);
    if fits {
        Ok(())
    } else {
        Err(KeyFileError::Count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::unsafe_setup;

    fn decode_error(bytes: &[u8]) -> KeyFileError {
        CircuitKey::from_unsafe_file(bytes, DevCircuit::SealedBid).unwrap_err()
    }

    #[test]
    fn key_file_round_trips_for_its_own_circuit_only() {
        let key = unsafe_setup(DevCircuit::SealedBid).unwrap();
        let file = key.to_unsafe_file().unwrap();
        let read = CircuitKey::from_unsafe_file(&file, DevCircuit::SealedBid).unwrap();
        assert_eq!(read.key, key.key);
        assert_eq!(read.circuit(), key.circuit());
        assert_eq!(read.wire_count, key.wire_count);
        assert_eq!(read.matrices, key.matrices);
        assert!(read.is_unsafe());
        let other = CircuitKey::from_unsafe_file(&file, DevCircuit::Transfer);
        let (expected, found) = (
            DevCircuit::Transfer.expected_hashes().circuit,
            key.circuit(),
        );
        let refused = KeyFileError::WrongCircuit { expected, found };
        assert_eq!(other.unwrap_err(), refused);
        let ceremony = CircuitKey {
            origin: Origin::Ceremony,
            ..key
        };
        assert_eq!(ceremony.to_unsafe_file(), None);
    }

    #[test]
    fn corrupt_key_file_is_rejected_with_the_specific_error() {
        let key = unsafe_setup(DevCircuit::SealedBid).unwrap();
        let file = key.to_unsafe_file().unwrap();
        assert_eq!(decode_error(b""), KeyFileError::NotAKeyFile);
        assert_eq!(decode_error(&file[1..]), KeyFileError::NotAKeyFile);
        for length in [
            MAGIC.len(),
            MAGIC.len() + 31,
            MAGIC.len() + 47,
            file.len() - 1,
        ] {
            assert_eq!(decode_error(&file[..length]), KeyFileError::Length);
        }
        let longer = [&file[..], &[0]].concat();
        assert_eq!(decode_error(&longer), KeyFileError::Length);
        let changed = |index: usize, byte: u8| {
            let mut changed = file.clone();
            changed[index] ^= byte;
            decode_error(&changed)
        };
        let (counts, key) = (MAGIC.len() + 32, MAGIC.len() + 48);
        // A thousand constraints more, then one wire less.
        assert_eq!(changed(counts + 1, 4), KeyFileError::Count);
        assert_eq!(changed(counts + 8, 1), KeyFileError::Count);
        // A number of points that exceeds any memory.
        let list = key + G1_BYTES + 3 * G2_BYTES;
        assert_eq!(changed(list + 7, 0x80), KeyFileError::Length);
        assert_eq!(changed(key, 1), KeyFileError::Point);
        assert_eq!(changed(file.len() - 40, 1), KeyFileError::Point);
        // Another point of the curve: alpha replaces the last point.
        let mut swapped = file.clone();
        swapped.copy_within(key + 448 + 8..key + 448 + 8 + 64, key);
        assert!(matches!(
            decode_error(&swapped),
            KeyFileError::WrongKey { .. }
        ));
    }
}
