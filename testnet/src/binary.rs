//! Locates the programs under test.

use std::path::PathBuf;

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
    assert!(
        path.is_file(),
        "{} does not exist; run the test with `make t`, which builds it",
        path.display()
    );
    path
}
