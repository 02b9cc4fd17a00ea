//! Proving keys of Groth16 circuits: from a ceremony, or for development.

use std::path::{Path, PathBuf};

use pyralog_api::StatementView;
use pyralog_primitives::Hash;
use pyralog_primitives::zk::StatementId;
use pyralog_prover::{
    Circuit, CircuitKey, DevCircuit, ImportError, KEY_FILE_BYTES_MAX, ProveError, import_zkey,
    unsafe_setup,
};

use crate::error::{Error, read_file};
use crate::randomness::system_rng;

/// Error of creating a Groth16 proof.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ProvingError {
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
pub struct ProvingKey<'a> {
    circuit: DevCircuit,
    zkey: Option<&'a Path>,
    /// Hash of the registered verifying key.
    expected: Option<Hash>,
}

impl<'a> ProvingKey<'a> {
    /// Selects the key for a proof that is verified offline.
    pub fn new(circuit: DevCircuit, zkey: Option<&'a Path>) -> Self {
        Self {
            circuit,
            zkey,
            expected: None,
        }
    }

    /// Selects the key of a registered statement.
    pub fn for_statement(
        circuit: DevCircuit,
        zkey: Option<&'a Path>,
        statement: &StatementView,
    ) -> Result<Self, Error> {
        if zkey.is_none() && !has_development_key(statement, circuit) {
            return Err(ProvingError::NeedsKey(statement.id).into());
        }
        Ok(Self {
            expected: statement.key,
            ..Self::new(circuit, zkey)
        })
    }

    /// Loads the key. A key from a ceremony is tested with `sample`.
    pub fn read(&self, sample: impl Circuit) -> Result<CircuitKey, Error> {
        let key = if let Some(path) = self.zkey {
            let imported = import_zkey(
                &read_file(path, KEY_FILE_BYTES_MAX)?,
                sample,
                &mut system_rng()?,
            );
            imported.map_err(|problem| ProvingError::Import {
                path: path.to_owned(),
                problem,
            })?
        } else {
            unsafe_setup(self.circuit).expect("the circuit synthesizes")
        };
        match (self.expected, key.hash().get()) {
            (Some(expected), found) if found != expected => {
                Err(ProvingError::WrongKey { expected, found }.into())
            }
            _ => Ok(key),
        }
    }
}

/// Reports whether a statement has the development key of a circuit.
pub fn has_development_key(statement: &StatementView, circuit: DevCircuit) -> bool {
    statement.key == Some(circuit.expected_hashes().key.get())
}
