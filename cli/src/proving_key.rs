//! Proving keys of Groth16 circuits: from a ceremony, or for development.

use std::path::{Path, PathBuf};

use pyralog_api::StatementView;
use pyralog_primitives::Hash;
use pyralog_primitives::zk::{Groth16Proof, StatementId};
use pyralog_prover::{
    Circuit, CircuitKey, DevCircuit, ImportError, KEY_FILE_BYTES_MAX, ProveError, import_zkey,
    unsafe_setup,
};
use pyralog_terminal::{Console, files};

use crate::args::ProvingKeySource;
use crate::error::CliError;
use crate::randomness::system_rng;

/// Error of creating a Groth16 proof.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProvingError {
    #[error(
        "statement {0} does not use the development key; pass the .zkey file of its ceremony with --proving-key"
    )]
    NeedsKey(StatementId),
    #[error("the proving key has the hash {found}, but the statement has {expected}")]
    WrongKey { expected: Hash, found: Hash },
    #[error("cannot import the proving key {}: {problem}", path.display())]
    Import { path: PathBuf, problem: ImportError },
    #[error("proving failed: {0}")]
    Prove(#[from] ProveError),
}

/// Proving key that is not loaded yet, because loading takes seconds.
pub(crate) struct ProvingKey<'a> {
    circuit: DevCircuit,
    zkey: Option<&'a Path>,
    /// Hash of the registered verifying key.
    expected: Option<Hash>,
}

impl<'a> ProvingKey<'a> {
    /// Selects the key for a proof that is verified offline.
    pub(crate) fn new(circuit: DevCircuit, source: &'a ProvingKeySource) -> Self {
        Self {
            circuit,
            zkey: source.proving_key.as_deref(),
            expected: None,
        }
    }

    /// Selects the key of a registered statement.
    pub(crate) fn for_statement(
        circuit: DevCircuit,
        source: &'a ProvingKeySource,
        statement: &StatementView,
    ) -> Result<Self, CliError> {
        if source.proving_key.is_none() && !has_development_key(statement, circuit) {
            return Err(ProvingError::NeedsKey(statement.id).into());
        }
        Ok(Self {
            expected: statement.key,
            ..Self::new(circuit, source)
        })
    }

    /// Loads the key. A key from a ceremony is tested with `sample`.
    pub(crate) fn load(
        &self,
        sample: impl Circuit,
        console: &Console,
    ) -> Result<CircuitKey, CliError> {
        let key = if let Some(path) = self.zkey {
            let (bytes, mut rng) = (files::read(path, KEY_FILE_BYTES_MAX)?, system_rng()?);
            let imported = console.with_timer("importing the proving key", || {
                import_zkey(&bytes, sample, &mut rng)
            });
            imported.map_err(|problem| ProvingError::Import {
                path: path.to_owned(),
                problem,
            })?
        } else {
            let key = console.with_timer("generating the development key", || {
                unsafe_setup(self.circuit)
            });
            key.expect("the circuit synthesizes")
        };
        match (self.expected, key.hash().get()) {
            (Some(expected), found) if found != expected => {
                Err(ProvingError::WrongKey { expected, found }.into())
            }
            _ => Ok(key),
        }
    }

    /// Loads the key and creates a proof.
    pub(crate) fn prove(
        &self,
        circuit: impl Circuit,
        console: &Console,
    ) -> Result<Groth16Proof, CliError> {
        let (key, mut rng) = (self.load(circuit.clone(), console)?, system_rng()?);
        let proof = console.with_timer("proving", || key.prove(circuit, &mut rng));
        Ok(Groth16Proof::new(proof.map_err(ProvingError::from)?))
    }
}

/// Reports whether a statement has the development key of a circuit.
pub(crate) fn has_development_key(statement: &StatementView, circuit: DevCircuit) -> bool {
    statement.key == Some(circuit.expected_hashes().key.get())
}
