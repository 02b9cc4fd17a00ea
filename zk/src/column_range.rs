//! Column range: a proof that a hidden column of a database record lies between two bounds.
//!
//! A record commits to each field with a salted BLAKE3 hash, and a row proof shows this hash for a hidden
//! field. The circuit recomputes the hash, for a field with one signed integer of four or eight bytes:
//!
//! ```text
//! hash = H(record field, salt 16 ‖ 1 ‖ length u32 ‖ value 4 or 8 ‖ 0x80 ‖ zeros, to 64 bytes)
//! ```
//!
//! Public: the hash in two halves, the width, and both bounds. Hidden: the value and the salt.
//!
//! The circuit compares the eight bytes after the length as an unsigned number, with the sign bit
//! inverted. For a value of four bytes, they end with the padding. [`ColumnRange::inputs`] encodes the
//! bounds in the same way, so the comparison also checks that padding.
//!
//! The acceptor must check that the hash is that of the field, and build the inputs with
//! [`ColumnRange::inputs`]: the circuit does not limit the bounds.

use ark_bn254::Fr;
use ark_r1cs_std::alloc::AllocVar;
use ark_r1cs_std::boolean::Boolean;
use ark_r1cs_std::convert::ToBitsGadget;
use ark_r1cs_std::eq::EqGadget;
use ark_relations::gr1cs::{ConstraintSynthesizer, SynthesisError};
use pyralog_primitives::{Domain, Hash};

use crate::gadget::blake3::{Word, hash_block};
use crate::gadget::{FrVar, System};
use crate::groth16::PublicInput;

/// Length of the salt of a field.
pub const SALT_BYTES: usize = 16;
/// Number of public inputs.
pub const INPUT_COUNT: usize = 5;

/// Tag of a value that is not NULL.
const VALUE_TAG: u8 = 1;
/// First byte of the padding.
const PADDING: u8 = 0x80;

/// Inclusive bounds of a value, in its width.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bounds {
    /// Bounds of a value of four bytes.
    I32([i32; 2]),
    /// Bounds of a value of eight bytes.
    I64([i64; 2]),
}

/// Public inputs of a range proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ColumnRange {
    /// Hash of the field.
    pub hash: Hash,
    /// Bounds of its value.
    pub bounds: Bounds,
}

impl ColumnRange {
    /// Returns the public inputs in the order of the statement.
    pub fn inputs(&self) -> [PublicInput; INPUT_COUNT] {
        let halves = self.hash.as_bytes().as_chunks().0;
        let [low, high] = [0, 1].map(|index| Fr::from(u128::from_le_bytes(halves[index])));
        let [min, max] = match self.bounds {
            Bounds::I32(bounds) => {
                bounds.map(|bound| u64::from(PADDING) << 32 | u64::from(bound.abs_diff(i32::MIN)))
            }
            Bounds::I64(bounds) => bounds.map(|bound| bound.abs_diff(i64::MIN)),
        };
        let is_wide = matches!(self.bounds, Bounds::I64(_));
        [low, high, is_wide.into(), min.into(), max.into()].map(PublicInput::new)
    }
}

/// Circuit of a range proof with its witness. It contains secrets, so there is no `Debug` output.
#[derive(Clone)]
pub struct ColumnRangeCircuit {
    range: ColumnRange,
    salt: [u8; SALT_BYTES],
    /// The eight bytes after the length.
    value: [u8; 8],
}

impl ColumnRangeCircuit {
    /// Creates the circuit for a field; `None` if its value has another width or is out of bounds.
    pub fn new(bounds: Bounds, salt: [u8; SALT_BYTES], value: &[u8]) -> Option<Self> {
        let is_within = match bounds {
            Bounds::I32([min, max]) => {
                (min..=max).contains(&i32::from_le_bytes(value.try_into().ok()?))
            }
            Bounds::I64([min, max]) => {
                (min..=max).contains(&i64::from_le_bytes(value.try_into().ok()?))
            }
        };
        let length = u32::try_from(value.len()).ok()?.to_le_bytes();
        let mut block = [&salt[..], &[VALUE_TAG], &length, value, &[PADDING]].concat();
        block.resize(64, 0);
        let hash = Domain::RecordField.hash(&block);
        let value = *block[SALT_BYTES + 5..].first_chunk()?;
        is_within.then_some(Self {
            range: ColumnRange { hash, bounds },
            salt,
            value,
        })
    }

    /// Creates a satisfied circuit, to generate or test a key.
    pub fn sample() -> Self {
        let circuit = Self::new(Bounds::I64([-1, 2]), [3; SALT_BYTES], &1i64.to_le_bytes());
        circuit.expect("the value is within the bounds")
    }

    /// Returns the public inputs.
    pub const fn range(&self) -> ColumnRange {
        self.range
    }
}

impl ConstraintSynthesizer<Fr> for ColumnRangeCircuit {
    fn generate_constraints(self, system: System) -> Result<(), SynthesisError> {
        let inputs = self.range.inputs();
        let input = |index: usize| FrVar::new_input(system.clone(), || Ok(inputs[index].get()));
        let halves = [input(0)?, input(1)?];
        let is_wide = matches!(self.range.bounds, Bounds::I64(_));
        let is_wide = Boolean::new_input(system.clone(), || Ok(is_wide))?;
        let (min, max) = (input(3)?, input(4)?);
        let witness = |bytes: &[u8]| -> Result<Vec<_>, _> {
            bits_of(bytes)
                .map(|bit| Boolean::new_witness(system.clone(), || Ok(bit)))
                .collect()
        };
        let (salt, mut value) = (witness(&self.salt)?, witness(&self.value)?);

        let mut block = salt;
        block.extend(bits_of(&[VALUE_TAG]).map(Boolean::constant));
        // The length, 4 or 8.
        block.extend([Boolean::FALSE, Boolean::FALSE, !&is_wide, is_wide.clone()]);
        block.resize(8 * (SALT_BYTES + 5), Boolean::FALSE);
        block.extend_from_slice(&value);
        // The padding of a value of eight bytes.
        block.resize(block.len() + 7, Boolean::FALSE);
        block.push(is_wide.clone());
        block.resize(8 * 64, Boolean::FALSE);
        let words = std::array::from_fn(|index| Word::from_bits_le(&block[32 * index..][..32]));
        let hash = hash_block(Domain::RecordField, words)?;
        for (words, half) in hash.chunks(4).zip(halves) {
            let bits: Result<Vec<_>, _> = words.iter().map(Word::to_bits_le).collect();
            Boolean::le_bits_to_fp(&bits?.concat())?.enforce_equal(&half)?;
        }

        value[31] ^= &!&is_wide;
        value[63] ^= &is_wide;
        let value = Boolean::le_bits_to_fp(&value)?;
        for distance in [&value - min, max - &value] {
            let _ = distance.to_bits_le_with_top_bits_zero(64)?;
        }
        Ok(())
    }
}

/// Iterates over the bits of bytes, least significant first.
fn bits_of(bytes: &[u8]) -> impl Iterator<Item = bool> {
    bytes
        .iter()
        .flat_map(|byte| (0..8).map(move |index| byte >> index & 1 == 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gadget::ConstraintRecorder;
    use crate::gadget::test_circuit::TestCircuit;

    fn synthesize(circuit: ColumnRangeCircuit) -> TestCircuit<()> {
        TestCircuit::of(|system| {
            let mut recorder = ConstraintRecorder::new(system);
            circuit.generate_constraints(system.clone())?;
            recorder.end_rule(());
            Ok(recorder.finish())
        })
    }

    /// Reports whether the constraints accept a true field hash with these bounds.
    fn is_accepted(value: &[u8], bounds: Bounds) -> bool {
        let widest = match value.len() {
            4 => Bounds::I32([i32::MIN, i32::MAX]),
            _ => Bounds::I64([i64::MIN, i64::MAX]),
        };
        let mut circuit = ColumnRangeCircuit::new(widest, [7; SALT_BYTES], value).unwrap();
        circuit.range.bounds = bounds;
        let is_accepted = synthesize(circuit).violations().is_empty();
        let native = ColumnRangeCircuit::new(bounds, [7; SALT_BYTES], value);
        assert_eq!(is_accepted, native.is_some(), "{value:?} in {bounds:?}");
        is_accepted
    }

    #[test]
    fn bounds_are_inclusive_and_signed_in_both_widths() {
        for (value, [min, max], expected) in [
            (5, [5, 5], true),
            (-1, [-2, 3], true),
            (4, [5, 9], false),
            (10, [5, 9], false),
            (-1, [0, i32::MAX], false),
            (0, [i32::MIN, -1], false),
        ] {
            assert_eq!(
                is_accepted(&i32::to_le_bytes(value), Bounds::I32([min, max])),
                expected
            );
            let bounds = Bounds::I64([min.into(), max.into()]);
            assert_eq!(
                is_accepted(&i64::from(value).to_le_bytes(), bounds),
                expected
            );
        }
        assert!(is_accepted(
            &i64::MIN.to_le_bytes(),
            Bounds::I64([i64::MIN, i64::MAX])
        ));
    }

    #[test]
    fn value_of_another_width_is_rejected() {
        assert!(!is_accepted(&[1; 4], Bounds::I64([i64::MIN, i64::MAX])));
        assert!(!is_accepted(
            &[1, 0, 0, 0, PADDING, 0, 0, 0],
            Bounds::I32([i32::MIN, i32::MAX])
        ));
    }

    #[test]
    fn witness_must_open_the_hash() {
        let forgeries: [fn(&mut ColumnRangeCircuit); 4] = [
            |circuit| circuit.salt[15] ^= 0x80,
            |circuit| circuit.value[0] ^= 1,
            |circuit| flip_hash_byte(circuit, 0),
            |circuit| flip_hash_byte(circuit, 31),
        ];
        for forge in forgeries {
            let mut circuit = ColumnRangeCircuit::sample();
            forge(&mut circuit);
            assert_ne!(synthesize(circuit).violations(), []);
        }
        assert_eq!(
            synthesize(ColumnRangeCircuit::sample()).free_wires(),
            [0usize; 0]
        );
    }

    fn flip_hash_byte(circuit: &mut ColumnRangeCircuit, index: usize) {
        let mut bytes = *circuit.range.hash.as_bytes();
        bytes[index] ^= 1;
        circuit.range.hash = Hash::new(bytes);
    }
}
