//! `pyralog zk`: proofs of statements over files.

mod interrupted;
mod shell;
mod snarks;
mod starks;
