//! Tests of the signing guard: disks that crash, fail and corrupt data, and external test
//! vectors.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod attestations;
mod damage;
mod eip3076;
mod faults;
mod format;
mod interchange;
mod random_operations;
mod signing;

use std::sync::LazyLock;

use pyralog_consensus::{Position, Step};
use pyralog_primitives::{
    Address, GenesisHash, Hash, Height, PublicKey, Round, SecretKey, SignBytes, Signature,
};
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::guard::{Guard, GuardError, OpenError, OpenReport};

/// The network of the tests.
fn genesis() -> GenesisHash {
    GenesisHash::new(Hash::new([7; 32]))
}

fn secret() -> &'static SecretKey {
    static SECRET: LazyLock<SecretKey> = LazyLock::new(|| SecretKey::from_seed(&[3; 32]));
    &SECRET
}

fn address() -> Address {
    secret().public_key().address()
}

fn other_address() -> Address {
    PublicKey::new([9; 32]).address()
}

fn position(height: u64, round: u32, step: Step) -> Position {
    Position {
        height: Height::new(height),
        round: Round::new(round),
        step,
    }
}

fn open(disk: &MemoryDisk) -> Result<(Guard<MemoryDisk>, OpenReport), OpenError> {
    Guard::open(disk.clone(), genesis(), address())
}

/// Opens a guard and enables signing.
fn open_enabled(disk: &MemoryDisk) -> Guard<MemoryDisk> {
    let (mut guard, _) = open(disk).unwrap();
    guard.enable_signing();
    guard
}

/// Signs a text with the real key.
fn sign(
    guard: &mut Guard<MemoryDisk>,
    position: Position,
    text: &str,
) -> Result<Signature, GuardError> {
    let bytes = SignBytes::text(text.as_bytes());
    guard.sign(position, &bytes, |bytes| secret().sign(bytes))
}

/// Returns the expected signature of a text.
fn signature(text: &str) -> Signature {
    secret().sign(&SignBytes::text(text.as_bytes()))
}
