//! Rule: the file of a module has the name of the module, and the module of unit tests is `tests`.

use crate::source::rust_files;
use crate::{Tree, Violation, paths};

/// Finds files named `mod.rs` or `*_tests.rs`.
pub fn check(tree: &Tree) -> Vec<Violation> {
    rust_files(tree)
        .filter_map(|(path, _)| Some(Violation::new(path, 1, problem(paths::name(path))?)))
        .collect()
}

fn problem(name: &str) -> Option<&'static str> {
    if name == "mod.rs" {
        Some("the file is not named after its module; move `name/mod.rs` to `name.rs`")
    } else if name.ends_with("_tests.rs") {
        Some(
            "unit tests outside `tests`; move them to `tests.rs` of their module, or a submodule of it",
        )
    } else {
        None
    }
}
