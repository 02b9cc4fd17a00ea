//! Rule: each Rust file starts with module documentation.
//!
//! Test modules next to product code are exempt, because their names refer to the tested
//! file. Files in `tests/` and `benches/` are not.

use crate::source::rust_files;
use crate::{Tree, Violation, paths};

/// Finds Rust files that do not start with `//!`.
pub fn check(tree: &Tree) -> Vec<Violation> {
    rust_files(tree)
        .filter(|(path, text)| !is_sibling_test(path) && !opens_with_docs(text))
        .map(|(path, _)| {
            Violation::new(
                path,
                1,
                "no module docs; start the file with `//!` and describe its purpose",
            )
        })
        .collect()
}

fn opens_with_docs(text: &str) -> bool {
    text.lines()
        .next()
        .and_then(|line| line.strip_prefix("//!"))
        .is_some_and(|doc| !doc.trim().is_empty())
}

fn is_sibling_test(path: &str) -> bool {
    let name = paths::without_extension(paths::name(path));
    paths::has_parent_named(path, "src") && name == "tests"
}
