//! Tests of the rule for the `path` attribute of modules.

use pyralog_tidy::path_attributes;

use crate::clean::{assert_clean, assert_found, tree_with};

#[test]
fn path_attribute_is_found() {
    for path in ["primitives/src/height.rs", "primitives/tests/heights.rs"] {
        for text in [
            "//! Heights.\n#[path = \"b.rs\"] mod a;",
            "//! Heights.\n#[cfg(test)] #[path = \"b\"] mod a { mod c; }",
            "mod outer {\n#[path = \"b.rs\"] mod a; }",
        ] {
            let (tree, location) = (tree_with(path, text), format!("{path}:2"));
            assert_found(path_attributes::check, &tree, &location, "`path` attribute");
        }
    }
}

#[test]
fn comments_and_other_attributes_are_allowed() {
    let text = "// #[path = \"b.rs\"]\n#[cfg(test)] mod a;";
    let tree = tree_with("primitives/src/height.rs", text);
    assert_clean(path_attributes::check, &tree);
}
