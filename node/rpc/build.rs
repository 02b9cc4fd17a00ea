//! Copies the proof verifier of the console to where the node includes it from.
//!
//! `scripts/console-verifier.sh` bundles the verifier from the TypeScript library, and `make` names the result in
//! `PYRALOG_CONSOLE_VERIFIER`. Without it, the console has every other page.

use std::path::PathBuf;
use std::{env, fs, io};

const VARIABLE: &str = "PYRALOG_CONSOLE_VERIFIER";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    let mut bundle = Vec::new();
    if let Some(path) = env::var_os(VARIABLE).map(PathBuf::from) {
        println!("cargo::rerun-if-changed={}", path.display());
        if path.exists() {
            bundle = fs::read(path)?;
        }
    }
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it"));
    fs::write(out.join("verifier.js"), bundle)
}
