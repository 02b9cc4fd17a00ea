//! Hashes a document locally.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use pyralog_primitives::Hash;

use crate::args::Document;
use crate::error::CliError;
use pyralog_terminal::ConsoleError;
use pyralog_terminal::input;

impl Document {
    /// Fails if both the document and a password come from standard input.
    pub(super) fn check_stdin(&self, password_file: Option<&PathBuf>) -> Result<(), CliError> {
        let is_stdin = |path: Option<&PathBuf>| path.is_some_and(|path| input::is_stdin(path));
        if is_stdin(self.file.as_ref()) && is_stdin(password_file) {
            return Err(ConsoleError::StdinTwice.into());
        }
        Ok(())
    }

    /// Returns the plain BLAKE3 hash, without a domain, so that anyone can check it with
    /// other programs.
    pub(super) fn digest(&self) -> Result<Hash, CliError> {
        match (self.digest, &self.file) {
            (Some(digest), _) => Ok(digest),
            (None, Some(file)) if input::is_stdin(file) => {
                Ok(hash(io::stdin().lock()).map_err(ConsoleError::Stdin)?)
            }
            (None, Some(path)) => hash_file(path),
            (None, None) => unreachable!("the parser requires a hash or a file"),
        }
    }
}

/// Returns the plain BLAKE3 hash of a file.
pub(super) fn hash_file(path: &Path) -> Result<Hash, CliError> {
    let hashed = File::open(path).and_then(hash);
    Ok(hashed.map_err(ConsoleError::io("read", path))?)
}

fn hash(document: impl Read) -> io::Result<Hash> {
    let mut hasher = blake3::Hasher::new();
    hasher.update_reader(document)?;
    Ok(Hash::new(*hasher.finalize().as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_equals_the_output_of_b3sum() {
        // First BLAKE3 test vector: the empty input.
        let expected = "af1349b9f5f9a1a6a0404dea36dcc9499bcb25c9adc112b7cc9a93cae41f3262";
        assert_eq!(hash(io::empty()).unwrap().to_string(), expected);
        let long = vec![7; 1_000_000];
        let whole = blake3::hash(&long);
        assert_eq!(hash(&*long).unwrap(), Hash::new(*whole.as_bytes()));
    }
}
