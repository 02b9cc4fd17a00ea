//! Building blocks of circuits: field variables, bits, hashes and curve points.
//!
//! Each constraint belongs to a rule of its statement, and [`ConstraintRecorder`] records
//! which. So a test can show that exactly one rule rejects a forgery.

pub(crate) mod blake3;
pub(crate) mod eddsa;
pub(crate) mod edwards;
pub(crate) mod poseidon;
#[cfg(test)]
pub(crate) mod test_circuit;
#[cfg(test)]
mod tests;

use std::ops::Range;

use ark_bn254::Fr;
use ark_ff::{AdditiveGroup, BigInteger, Field, PrimeField};
use ark_r1cs_std::alloc::AllocVar;
use ark_r1cs_std::fields::FieldVar;
use ark_r1cs_std::fields::fp::FpVar;
use ark_relations::gr1cs::{ConstraintSystemRef, SynthesisError};

pub(crate) type FrVar = FpVar<Fr>;
pub(crate) type System = ConstraintSystemRef<Fr>;

/// Ranges of constraints by rule, in the order of constraints.
pub(crate) type RuleRanges<R> = Vec<(R, Range<usize>)>;

/// Number of bits of a field element.
pub(crate) const FIELD_BITS: usize = Fr::MODULUS_BIT_SIZE as usize;

/// Constraint system that records the rule of each constraint.
pub(crate) struct ConstraintRecorder<R> {
    system: System,
    rules: RuleRanges<R>,
}

impl<R> ConstraintRecorder<R> {
    pub(crate) fn new(system: &System) -> Self {
        Self {
            system: system.clone(),
            rules: Vec::new(),
        }
    }

    pub(crate) const fn system(&self) -> &System {
        &self.system
    }

    /// Assigns all constraints since the previous rule to this one.
    pub(crate) fn end_rule(&mut self, rule: R) {
        let start = self.rules.last().map_or(0, |(_, range)| range.end);
        self.rules
            .push((rule, start..self.system.num_constraints()));
    }

    pub(crate) fn finish(self) -> RuleRanges<R> {
        self.rules
    }

    /// Allocates a public input.
    pub(crate) fn alloc_input(&self, value: Fr) -> Result<FrVar, SynthesisError> {
        FrVar::new_input(self.system.clone(), || Ok(value))
    }

    pub(crate) fn alloc_witness(&self, value: Fr) -> Result<FrVar, SynthesisError> {
        FrVar::new_witness(self.system.clone(), || Ok(value))
    }

    /// Allocates a witness bit, constrained to 0 or 1.
    pub(crate) fn alloc_bit(&self, value: Fr) -> Result<FrVar, SynthesisError> {
        let bit = self.alloc_witness(value)?;
        bit.square_equals(&bit)?;
        Ok(bit)
    }

    pub(crate) fn alloc_bits(&self, values: &[Fr]) -> Result<Vec<FrVar>, SynthesisError> {
        values.iter().map(|value| self.alloc_bit(*value)).collect()
    }
}

/// Returns the number with these bits, least significant first.
pub(crate) fn pack_bits(bits: &[FrVar]) -> FrVar {
    let mut power = Fr::ONE;
    let mut number = FrVar::constant(Fr::ZERO);
    for bit in bits {
        number += bit * power;
        power.double_in_place();
    }
    number
}

/// Enforces that little-endian bits represent a number below the field order. Without
/// this constraint, a number would have several bit decompositions.
pub(crate) fn enforce_below_order(bits: &[FrVar]) -> Result<(), SynthesisError> {
    assert_eq!(bits.len(), FIELD_BITS, "all bits of a number");
    let largest = to_bits(-Fr::ONE);
    // Equals 1 as long as all bits so far are those of the largest number.
    let mut equal = FrVar::constant(Fr::ONE);
    for (bit, largest) in bits.iter().zip(largest).rev() {
        if largest == Fr::ONE {
            equal *= bit;
        } else {
            equal.mul_equals(bit, &FrVar::constant(Fr::ZERO))?;
        }
    }
    Ok(())
}

/// Returns the bits of a number, least significant first.
pub(crate) fn to_bits(number: Fr) -> Vec<Fr> {
    low_bits(number, FIELD_BITS)
}

/// Returns the lowest `count` bits of a number, least significant first.
pub(crate) fn low_bits<F: PrimeField>(number: F, count: usize) -> Vec<Fr> {
    let number = number.into_bigint();
    let bit = |index| {
        if number.get_bit(index) {
            Fr::ONE
        } else {
            Fr::ZERO
        }
    };
    (0..count).map(bit).collect()
}
