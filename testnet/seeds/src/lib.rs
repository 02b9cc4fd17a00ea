//! Seeded randomness of the simulators: a [`Seed`] determines all numbers of an [`Rng`], and so a whole run.
//!
//! A test runs many seeds with [`check_seeds`]. A failure names its seed, and `PYRALOG_SEED` runs that one again.
//!
//! Invariant: the numbers of a seed never change, because tests and bug reports name seeds.

mod replay;
mod rng;
mod seed;
mod sweep;

pub use replay::{check_seeds, replayed_seed};
pub use rng::Rng;
pub use seed::{Seed, SeedError};
pub use sweep::{each_seed, format_minutes};
