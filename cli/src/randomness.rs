//! Cryptographic random generator for proofs, notes and time locks.

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;

use crate::error::CliError;

/// Returns a generator with a seed from the system.
pub(crate) fn system_rng() -> Result<ChaCha20Rng, CliError> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(CliError::Randomness)?;
    Ok(ChaCha20Rng::from_seed(seed))
}
