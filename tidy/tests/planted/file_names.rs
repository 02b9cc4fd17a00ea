//! Tests of the rule for file names.

use pyralog_tidy::file_names;

use crate::clean::{assert_clean, assert_found, tree_with};

#[test]
fn forbidden_names_are_found() {
    for (path, message) in [
        ("primitives/src/round/mod.rs", "not named after its module"),
        (
            "primitives/tests/support/mod.rs",
            "not named after its module",
        ),
        ("primitives/src/height_tests.rs", "outside `tests`"),
    ] {
        let tree = tree_with(path, "");
        assert_found(file_names::check, &tree, &format!("{path}:1"), message);
    }
}

#[test]
fn test_modules_and_similar_names_are_allowed() {
    for path in [
        "primitives/src/height/tests.rs",
        "primitives/src/height/tests/golden.rs",
        "primitives/src/chmod.rs",
        "primitives/src/contests.rs",
    ] {
        assert_clean(file_names::check, &tree_with(path, ""));
    }
}
