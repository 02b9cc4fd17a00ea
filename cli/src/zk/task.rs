//! Proving tasks with all their inputs, and their progress.

use std::fmt;

use pyralog_prover::{CircuitKey, ImportError, ProveError, import_zkey};
use pyralog_zk::column_range::ColumnRangeCircuit;
use pyralog_zk::groth16::PROOF_BYTES;
use pyralog_zk::progress::{ProgressCallback, Step};
use pyralog_zk::quorum::QuorumCircuit;
use pyralog_zk::rollup::RollupCircuit;
use pyralog_zk::sealed_bid::SealedBidCircuit;
use pyralog_zk::stark::append::{self, LogHead, Record};
use pyralog_zk::stark::linkage::{self, ChainPoint, Header};
use pyralog_zk::stark::{self, Inclusion, StarkError, TreeDigest};
use pyralog_zk::transfer::TransferCircuit;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;

/// Bytes of randomness for a Groth16 proof.
const SEED_BYTES: usize = 32;

/// True claim with its witness, ready to prove.
pub(crate) enum Task {
    Snark(SnarkTask),
    Stark(StarkTask),
}

/// Circuit with its assigned inputs.
pub(crate) enum SnarkTask {
    Transfer(Box<TransferCircuit>),
    SealedBid(Box<SealedBidCircuit>),
    Quorum(QuorumCircuit),
    Rollup(RollupCircuit),
    ColumnRange(ColumnRangeCircuit),
}

/// Inputs of an execution trace.
pub(crate) enum StarkTask {
    Inclusion(Inclusion, Vec<TreeDigest>),
    Append(LogHead, Vec<Record>),
    Linkage(ChainPoint, Vec<Header>),
}

/// Error of proving a true claim.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProvingError {
    #[error(transparent)]
    Snark(ProveError),
    #[error(transparent)]
    Inclusion(stark::ProveError),
    #[error(transparent)]
    Append(append::ProveError),
    #[error(transparent)]
    Linkage(linkage::ProveError),
    #[error("the created proof is invalid, so it was not written: {0}; please report this bug")]
    InvalidProof(StarkError),
}

/// Randomness that blinds a Groth16 proof, so that it reveals nothing about the witness.
pub(crate) struct Blinding(ChaCha20Rng);

impl Blinding {
    /// Reads a seed from the system.
    pub(crate) fn generate() -> Result<Self, getrandom::Error> {
        let mut seed = [0; SEED_BYTES];
        getrandom::fill(&mut seed)?;
        Ok(Self(ChaCha20Rng::from_seed(seed)))
    }
}

impl SnarkTask {
    /// Imports the key of a ceremony, and tests it with this task.
    pub(crate) fn import_zkey(
        &self,
        zkey: &[u8],
        blinding: &mut Blinding,
    ) -> Result<CircuitKey, ImportError> {
        let Blinding(rng) = blinding;
        match self {
            Self::Transfer(circuit) => import_zkey(zkey, *circuit.clone(), rng),
            Self::SealedBid(circuit) => import_zkey(zkey, *circuit.clone(), rng),
            Self::Quorum(circuit) => import_zkey(zkey, circuit.clone(), rng),
            Self::Rollup(circuit) => import_zkey(zkey, circuit.clone(), rng),
            Self::ColumnRange(circuit) => import_zkey(zkey, circuit.clone(), rng),
        }
    }

    /// Creates the proof, which may take minutes, and verifies it with the key.
    pub(crate) fn prove(
        self,
        key: &CircuitKey,
        blinding: Blinding,
        watch: &ProgressCallback<'_>,
    ) -> Result<[u8; PROOF_BYTES], ProvingError> {
        let Blinding(mut rng) = blinding;
        let proof = match self {
            Self::Transfer(circuit) => key.prove_with_progress(*circuit, &mut rng, watch),
            Self::SealedBid(circuit) => key.prove_with_progress(*circuit, &mut rng, watch),
            Self::Quorum(circuit) => key.prove_with_progress(circuit, &mut rng, watch),
            Self::Rollup(circuit) => key.prove_with_progress(circuit, &mut rng, watch),
            Self::ColumnRange(circuit) => key.prove_with_progress(circuit, &mut rng, watch),
        };
        proof.map_err(ProvingError::Snark)
    }
}

impl StarkTask {
    /// Creates the proof and verifies it.
    pub(crate) fn prove(self, watch: &ProgressCallback<'_>) -> Result<Vec<u8>, ProvingError> {
        let (proof, verdict) = match self {
            Self::Inclusion(claim, path) => {
                let proof = stark::prove_with_progress(&claim, &path, watch);
                let proof = proof.map_err(ProvingError::Inclusion)?;
                let verdict = stark::verify(&claim, &proof);
                (proof, verdict)
            }
            Self::Append(from, records) => {
                let proved = append::prove_with_progress(&from, &records, watch);
                let (claim, proof) = proved.map_err(ProvingError::Append)?;
                let verdict = append::verify(&claim, &proof);
                (proof, verdict)
            }
            Self::Linkage(from, headers) => {
                let proved = linkage::prove_with_progress(&from, &headers, watch);
                let (claim, proof) = proved.map_err(ProvingError::Linkage)?;
                let verdict = linkage::verify(&claim, &proof);
                (proof, verdict)
            }
        };
        verdict.map_err(ProvingError::InvalidProof)?;
        Ok(proof)
    }
}

/// Current stage of proving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    GeneratingKey,
    ReadingKey,
    /// Proving with a circuit, after this step.
    Snark(Option<Step>),
    /// Proving with a trace, after this step.
    Stark(Option<Step>),
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::GeneratingKey => "generating the key",
            Self::ReadingKey => "reading the key",
            Self::Snark(None) => "generating the witness, step 1 of 4",
            Self::Snark(Some(Step::WitnessGenerated)) => "checking the constraints, step 2 of 4",
            Self::Snark(Some(Step::Proved)) => "verifying the proof, step 4 of 4",
            Self::Snark(Some(_)) => "computing the proof, step 3 of 4",
            Self::Stark(None) => "checking the claim, step 1 of 7",
            Self::Stark(Some(Step::Checked)) => "generating the trace, step 2 of 7",
            Self::Stark(Some(Step::WitnessGenerated)) => "hashing the trace, step 3 of 7",
            Self::Stark(Some(Step::Committed)) => "evaluating constraints, step 4 of 7",
            Self::Stark(Some(Step::Evaluated)) => "hashing the values, step 5 of 7",
            Self::Stark(Some(Step::Composed)) => "folding to a proof, step 6 of 7",
            Self::Stark(Some(Step::Proved)) => "verifying the proof, step 7 of 7",
        })
    }
}
