//! Cryptographic random generator for proofs, notes and time locks.

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;

use crate::error::Error;

/// Returns a generator with a seed from the system.
pub fn system_rng() -> Result<ChaCha20Rng, Error> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(Error::Randomness)?;
    Ok(ChaCha20Rng::from_seed(seed))
}
