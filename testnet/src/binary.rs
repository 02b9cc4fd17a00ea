//! Locates the programs under test.

use std::path::PathBuf;

/// Programs, and the packages that build them.
const PACKAGES: [(&str, &str); 5] = [
    ("pyralog-signer", "pyralog-signer"),
    ("pyralog-node", "pyralog-node"),
    ("pyralog", "pyralog"),
    ("pyralog-zk", "pyralog-zk-cli"),
    ("pyralog-testnet", "pyralog-testnet"),
];

/// Returns the path of a program of this workspace: beside the running test, where cargo
/// puts the programs of the same build.
///
/// # Panics
///
/// Panics if the program does not exist; the message shows how to build it.
pub fn program_path(name: &str) -> PathBuf {
    let test = std::env::current_exe().expect("the system knows which program runs");
    let directory = test.parent().and_then(|deps| deps.parent());
    let directory = directory.expect("cargo runs tests from DIR/PROFILE/deps");
    let path = directory.join(name);
    let package = PACKAGES.iter().find(|(program, _)| *program == name);
    let (_, package) = package.unwrap_or_else(|| panic!("{name} is none of our programs"));
    assert!(
        path.is_file(),
        "{} does not exist; build it with `cargo build -p {package}`",
        path.display()
    );
    path
}
