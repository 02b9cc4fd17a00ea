//! Files of circuit keys: the proving key and the verifying key.

use std::path::Path;

use pyralog_primitives::text::{decode_hex, encode_hex};
use pyralog_prover::{CircuitKey, DevCircuit, KEY_FILE_BYTES_MAX};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::zk::catalog::KnownStatement;
use crate::zk::document::{self, DocumentFile, DocumentKind};
use crate::zk::error::ZkError;
use crate::zk::task::{Blinding, SnarkTask};
use pyralog_terminal::Console;
use pyralog_terminal::files;

/// Warning in each development verifying key.
const UNSAFE_WARNING: &str = "UNSAFE: generated from a public seed, so anyone can forge proofs for it. \
                      Only networks whose chain id begins with dev- accept it";

/// Bytes of a proving key, not parsed yet.
pub(crate) struct ProvingKeyFile {
    bytes: Zeroizing<Vec<u8>>,
    statement: KnownStatement,
    circuit: DevCircuit,
    path: std::path::PathBuf,
}

impl ProvingKeyFile {
    pub(crate) fn read(
        path: &Path,
        statement: KnownStatement,
        circuit: DevCircuit,
    ) -> Result<Self, ZkError> {
        Ok(Self {
            bytes: files::read(path, KEY_FILE_BYTES_MAX)?,
            statement,
            circuit,
            path: path.to_owned(),
        })
    }

    /// Parses the key. Takes some seconds for the largest.
    pub(crate) fn parse(
        self,
        task: &SnarkTask,
        blinding: &mut Blinding,
    ) -> Result<CircuitKey, ZkError> {
        if self.bytes.starts_with(b"zkey") {
            return task
                .import_zkey(&self.bytes, blinding)
                .map_err(|problem| ZkError::Zkey {
                    path: self.path,
                    statement: self.statement.name(),
                    problem,
                });
        }
        let key = CircuitKey::from_unsafe_file(&self.bytes, self.circuit);
        key.map_err(|problem| ZkError::KeyFile {
            path: self.path,
            statement: self.statement,
            problem,
        })
    }
}

/// Content of a verifying key document.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct VerifyingKeyContent {
    /// For the reader of the file only. The verifier identifies the key by its hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
    /// Encoded verifying key.
    key: Hex,
}

/// Bytes as hex.
struct Hex(Vec<u8>);

impl Serialize for Hex {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&encode_hex(&self.0))
    }
}

impl<'de> Deserialize<'de> for Hex {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let bytes = decode_hex(&text).map_err(serde::de::Error::custom)?;
        Ok(Self(bytes))
    }
}

/// Returns the verifying key as a document.
pub(crate) fn verifying_key_document(statement: &str, key: &CircuitKey) -> String {
    let content = VerifyingKeyContent {
        warning: key.is_unsafe().then(|| UNSAFE_WARNING.to_owned()),
        key: Hex(key.verifying_bytes()),
    };
    document::to_json(DocumentKind::VerifyingKey, statement, &content)
}

/// Reads the bytes of a verifying key for the verifier.
pub(crate) fn read_verifying_key(
    console: &Console,
    path: &Path,
    statement: KnownStatement,
) -> Result<Vec<u8>, ZkError> {
    let opened =
        DocumentFile::read_for_statement(console, path, DocumentKind::VerifyingKey, statement)?;
    let content: VerifyingKeyContent = opened.content()?;
    Ok(content.key.0)
}
