//! R1CS constraints of a circuit, without a witness.

use std::fmt;

use ark_bn254::Fr;
use ark_ff::Zero;
use ark_relations::gr1cs::{
    ConstraintSynthesizer, ConstraintSystem, ConstraintSystemRef, Matrix, OptimizationGoal,
    R1CS_PREDICATE_LABEL, SynthesisError, SynthesisMode,
};
use pyralog_primitives::{Domain, Hash};

/// Hash of a circuit over its constraints in iden3's format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CircuitHash(Hash);

impl CircuitHash {
    /// Creates a circuit hash from a hash.
    pub const fn new(hash: Hash) -> Self {
        Self(hash)
    }

    /// Returns the hash.
    pub const fn get(self) -> Hash {
        self.0
    }
}

impl fmt::Display for CircuitHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Linear combination of wires: index and non-zero coefficient, in the order of wires.
pub(crate) type LinearCombination = Vec<(usize, Fr)>;

/// All R1CS constraints of a circuit. Each has three linear combinations; the product of
/// the first two equals the third. Wire 0 is the constant 1; the public wires follow,
/// then the private ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Constraints {
    pub(crate) rows: Vec<[LinearCombination; 3]>,
    /// Number of public inputs.
    pub(crate) public_count: usize,
    /// Number of all wires.
    pub(crate) wire_count: usize,
}

impl Constraints {
    /// Synthesizes the constraints of a circuit; the assigned values do not matter.
    pub fn of(circuit: impl ConstraintSynthesizer<Fr>) -> Result<Self, SynthesisError> {
        let system = synthesize(circuit, SynthesisMode::Setup)?;
        Ok(Self::from_matrices(&system, &matrices(&system)?))
    }

    pub(crate) fn from_matrices(system: &ConstraintSystemRef<Fr>, matrices: &[Matrix<Fr>]) -> Self {
        let row = |row: usize| [0, 1, 2].map(|matrix: usize| merge_terms(&matrices[matrix][row]));
        Self {
            rows: (0..system.num_constraints()).map(row).collect(),
            public_count: system.num_instance_variables() - 1,
            wire_count: system.num_instance_variables() + system.num_witness_variables(),
        }
    }

    /// Returns the hash of the circuit.
    pub fn hash(&self) -> CircuitHash {
        CircuitHash(Domain::Circuit.hash(&self.to_r1cs()))
    }

    /// Returns the number of constraints.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Reports whether the circuit has no constraints.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the matrices in the form of `ark-relations`.
    pub(crate) fn matrices(&self) -> Vec<Matrix<Fr>> {
        let turned = |(wire, factor): &(usize, Fr)| (*factor, *wire);
        let row = |sum: &LinearCombination| sum.iter().map(turned).collect();
        let matrix = |matrix: usize| self.rows.iter().map(|sums| row(&sums[matrix])).collect();
        (0..3).map(matrix).collect()
    }

    /// Returns the number of public inputs.
    pub const fn public_count(&self) -> usize {
        self.public_count
    }
}

/// Synthesizes a circuit and inlines all its linear combinations.
pub(crate) fn synthesize(
    circuit: impl ConstraintSynthesizer<Fr>,
    mode: SynthesisMode,
) -> Result<ConstraintSystemRef<Fr>, SynthesisError> {
    let system = ConstraintSystem::new_ref();
    // The setup of the library uses the same goal, so both have the same wires.
    system.set_optimization_goal(OptimizationGoal::Constraints);
    system.set_mode(mode);
    circuit.generate_constraints(system.clone())?;
    system.finalize();
    Ok(system)
}

pub(crate) fn matrices(
    system: &ConstraintSystemRef<Fr>,
) -> Result<Vec<Matrix<Fr>>, SynthesisError> {
    let mut all = system.to_matrices()?;
    all.remove(R1CS_PREDICATE_LABEL)
        .ok_or(SynthesisError::PredicateNotFound)
}

/// Merges the terms so that each wire appears once, in order.
fn merge_terms(row: &[(Fr, usize)]) -> LinearCombination {
    let mut sorted: Vec<(Fr, usize)> = row.to_vec();
    sorted.sort_by_key(|(_, wire)| *wire);
    let mut sum = LinearCombination::new();
    for (factor, wire) in sorted {
        match sum.last_mut() {
            Some((last, sum)) if *last == wire => *sum += factor,
            _ => sum.push((wire, factor)),
        }
    }
    sum.retain(|(_, factor)| !factor.is_zero());
    sum
}
