//! Tests of the rule for module documentation.

use pyralog_tidy::module_docs;

use crate::clean::{assert_clean, assert_found, tree_with};

#[test]
fn file_without_module_docs_is_found() {
    for text in ["fn a() {}\n", "// Heights.\n", "//!\n", "\n//! Late.\n", ""] {
        for path in [
            "primitives/src/height.rs",
            "primitives/src/bin/tool.rs",
            "primitives/tests/heights.rs",
            "primitives/benches/heights.rs",
            "primitives/build.rs",
        ] {
            let location = format!("{path}:1");
            assert_found(
                module_docs::check,
                &tree_with(path, text),
                &location,
                "no module docs",
            );
        }
    }
}

#[test]
fn sibling_tests_and_test_data_are_exempt() {
    for path in [
        "primitives/src/height/tests.rs",
        "primitives/tests/testdata/broken.rs",
    ] {
        assert_clean(module_docs::check, &tree_with(path, "fn a() {}\n"));
    }
}
