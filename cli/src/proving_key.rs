//! Loads proving keys and proves, with a timer on the terminal.

use pyralog_primitives::zk::Groth16Proof;
use pyralog_prover::{Circuit, CircuitKey};
use pyralog_sdk::proving_key::{ProvingError, ProvingKey};
use pyralog_sdk::system_rng;
use pyralog_terminal::Console;

use crate::error::CliError;

/// Loads a key. A key from a ceremony is tested with `sample`.
fn load(
    key: &ProvingKey<'_>,
    sample: impl Circuit,
    console: &Console,
) -> Result<CircuitKey, CliError> {
    Ok(console.with_timer("loading the proving key", || key.read(sample))?)
}

/// Loads a key, and creates a proof.
pub(crate) fn prove(
    key: &ProvingKey<'_>,
    circuit: impl Circuit,
    console: &Console,
) -> Result<Groth16Proof, CliError> {
    let (key, mut rng) = (load(key, circuit.clone(), console)?, system_rng()?);
    let proof = console.with_timer("proving", || key.prove(circuit, &mut rng));
    Ok(Groth16Proof::new(proof.map_err(ProvingError::from)?))
}
