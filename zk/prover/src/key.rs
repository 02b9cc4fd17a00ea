//! Proving keys of circuits.

use std::fmt;

use ark_bn254::{Bn254, Fr};
use ark_ff::PrimeField;
use ark_groth16::r1cs_to_qap::evaluate_constraint;
use ark_groth16::{Groth16, ProvingKey, prepare_verifying_key};
use ark_relations::gr1cs::{
    ConstraintSynthesizer, ConstraintSystemRef, Matrix, SynthesisError, SynthesisMode,
};
use ark_serialize::CanonicalSerialize;
use pyralog_zk::groth16::{KeyHash, PROOF_BYTES};
use pyralog_zk::progress::{Cancelled, ProgressCallback, Step, never_cancel, report_step};
use rand_core::CryptoRng;

use crate::circom::CircomReduction;
use crate::constraints::{CircuitHash, Constraints, synthesize};

/// Circuit with its witness. The trait lets callers name the bound without the proof libraries.
pub trait Circuit: ConstraintSynthesizer<Fr> + Clone {}

impl<C: ConstraintSynthesizer<Fr> + Clone> Circuit for C {}

/// Origin of a key. It decides which QAP reduction the prover uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// Derived from the public seed.
    Unsafe,
    /// Imported from a ceremony.
    Ceremony,
}

/// Proving and verifying key of a circuit. The registry of statements refers to the hash
/// of the verifying key.
#[derive(Clone)]
pub struct CircuitKey {
    pub(crate) circuit: CircuitHash,
    pub(crate) wire_count: usize,
    /// Constraint matrices. They are the same for every proof and take a fifth of the
    /// proving time to build, so the key caches them.
    pub(crate) matrices: Vec<Matrix<Fr>>,
    pub(crate) origin: Origin,
    pub(crate) key: ProvingKey<Bn254>,
}

/// Reason why proving failed.
#[derive(Debug, thiserror::Error)]
pub enum ProveError {
    /// The synthesis of the circuit failed. This is a bug.
    #[error("circuit synthesis failed")]
    Synthesis(#[source] SynthesisError),
    /// The caller passed the key of another circuit.
    #[error("the key belongs to another circuit")]
    WrongCircuit,
    /// The witness does not satisfy the constraints.
    #[error("unsatisfied constraints: the witness does not prove the statement")]
    Unsatisfied,
    /// The caller cancelled the proof.
    #[error(transparent)]
    Cancelled(#[from] Cancelled),
    /// The points of the key are not those of the circuit. Report this to the source of
    /// the key.
    #[error("the proving key does not match the circuit: a proof made with it does not verify")]
    KeyMismatch,
}

impl CircuitKey {
    /// Returns the hash of the circuit to which the key belongs.
    pub const fn circuit(&self) -> CircuitHash {
        self.circuit
    }

    /// Reports whether the key is derived from the public seed, so that anybody can forge
    /// proofs.
    pub fn is_unsafe(&self) -> bool {
        self.origin == Origin::Unsafe
    }

    /// Returns the bytes of the verifying key for
    /// [`VerifyingKey::decode`](pyralog_zk::groth16::VerifyingKey::decode).
    pub fn verifying_bytes(&self) -> Vec<u8> {
        serialize(&self.key.vk)
    }

    /// Returns the hash that identifies the verifying key in a registry.
    pub fn hash(&self) -> KeyHash {
        KeyHash::of(&self.verifying_bytes())
    }

    /// Returns the number of public inputs.
    pub const fn input_count(&self) -> usize {
        self.key.vk.gamma_abc_g1.len() - 1
    }

    /// Proves that the circuit is satisfied for its public inputs. The constraints come
    /// from the key; the circuit provides only the values of the wires. Anybody who knows
    /// the output of the random generator can recover the witness.
    pub fn prove(
        &self,
        circuit: impl ConstraintSynthesizer<Fr>,
        rng: &mut impl CryptoRng,
    ) -> Result<[u8; PROOF_BYTES], ProveError> {
        self.prove_with_progress(circuit, rng, &never_cancel)
    }

    /// Proves as [`Self::prove`] does, reports each step and can be cancelled.
    pub fn prove_with_progress(
        &self,
        circuit: impl ConstraintSynthesizer<Fr>,
        rng: &mut impl CryptoRng,
        watch: &ProgressCallback<'_>,
    ) -> Result<[u8; PROOF_BYTES], ProveError> {
        let mode = SynthesisMode::Prove {
            construct_matrices: false,
            generate_lc_assignments: false,
        };
        let system = synthesize(circuit, mode).map_err(ProveError::Synthesis)?;
        let blinding = [random_field_element(rng), random_field_element(rng)];
        self.prove_system(&system, blinding, watch)
    }

    /// Proves a synthesized circuit. Not generic, so that the arithmetic is compiled once, here.
    fn prove_system(
        &self,
        system: &ConstraintSystemRef<Fr>,
        blinding: [Fr; 2],
        watch: &ProgressCallback<'_>,
    ) -> Result<[u8; PROOF_BYTES], ProveError> {
        self.check_shape(system)?;
        report_step(watch, Step::WitnessGenerated)?;
        let (inputs, wires) = collect_assignment(system).map_err(ProveError::Synthesis)?;
        if !self.is_satisfied(&wires) {
            return Err(ProveError::Unsatisfied);
        }
        report_step(watch, Step::Checked)?;
        let proof = self.create_proof(inputs, &wires, blinding);
        let (proof, inputs) = (proof.map_err(ProveError::Synthesis)?, &wires[1..inputs]);
        report_step(watch, Step::Proved)?;
        let prepared = prepare_verifying_key(&self.key.vk);
        let check_relation = Groth16::<Bn254>::verify_proof(&prepared, &proof, inputs);
        if !matches!(check_relation, Ok(true)) {
            return Err(ProveError::KeyMismatch);
        }
        Ok(serialize(&proof)
            .try_into()
            .expect("a proof has one length"))
    }

    /// Returns the number of constraints.
    pub(crate) fn constraint_count(&self) -> usize {
        self.matrices[0].len()
    }

    fn check_shape(&self, system: &ConstraintSystemRef<Fr>) -> Result<(), ProveError> {
        let inputs = system.num_instance_variables();
        let wires = inputs + system.num_witness_variables();
        if (inputs - 1, wires) == (self.input_count(), self.wire_count) {
            Ok(())
        } else {
            Err(ProveError::WrongCircuit)
        }
    }

    /// Reports whether the values of the wires satisfy the constraints of this key.
    fn is_satisfied(&self, wires: &[Fr]) -> bool {
        let [a, b, c] = [0, 1, 2].map(|matrix: usize| self.matrices[matrix].iter());
        a.zip(b).zip(c).all(|((a, b), c)| {
            let [a, b, c] = [a, b, c].map(|sum| evaluate_constraint(sum, wires));
            a * b == c
        })
    }

    fn create_proof(
        &self,
        inputs: usize,
        wires: &[Fr],
        [r, s]: [Fr; 2],
    ) -> Result<ark_groth16::Proof<Bn254>, SynthesisError> {
        let create = match self.origin {
            Origin::Unsafe => Groth16::<Bn254>::create_proof_with_reduction_and_matrices,
            Origin::Ceremony => {
                Groth16::<Bn254, CircomReduction>::create_proof_with_reduction_and_matrices
            }
        };
        let constraints = self.constraint_count();
        create(&self.key, r, s, &self.matrices, inputs, constraints, wires)
    }

    pub(crate) fn of(constraints: &Constraints, origin: Origin, key: ProvingKey<Bn254>) -> Self {
        Self {
            circuit: constraints.hash(),
            wire_count: constraints.wire_count,
            matrices: constraints.matrices(),
            origin,
            key,
        }
    }
}

impl fmt::Debug for CircuitKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CircuitKey")
            .field("circuit", &self.circuit)
            .field("origin", &self.origin)
            .finish_non_exhaustive()
    }
}

/// Returns the number of public wires, including the constant 1, and the values of all
/// wires.
fn collect_assignment(
    system: &ConstraintSystemRef<Fr>,
) -> Result<(usize, Vec<Fr>), SynthesisError> {
    let mut wires = system.instance_assignment()?;
    let inputs = wires.len();
    wires.extend(system.witness_assignment()?);
    Ok((inputs, wires))
}

fn serialize(value: &impl CanonicalSerialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    let written = value.serialize_compressed(&mut bytes);
    written.expect("memory accepts every byte");
    bytes
}

/// Draws a field element. The distribution is uniform up to a bias of 2⁻²⁵⁶.
fn random_field_element(rng: &mut impl CryptoRng) -> Fr {
    let mut bytes = [0; 64];
    rng.fill_bytes(&mut bytes);
    Fr::from_le_bytes_mod_order(&bytes)
}
