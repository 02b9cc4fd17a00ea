//! Tests of the rule for dependency versions.

use pyralog_tidy::{Tree, Violation, versions};

use crate::clean::{assert_clean, assert_found, clean_tree, manifest, tree_with};

const LOCKED_TWICE: &str = "\
[[package]]
name = \"blake3\"
[[package]]
name = \"blake3\"
";

/// Runs the rule without exceptions.
pub(crate) fn check(tree: &Tree) -> Vec<Violation> {
    versions::check_against(tree, &[])
}

fn check_with_exception(tree: &Tree) -> Vec<Violation> {
    versions::check_against(tree, &[("blake3", "the reason")])
}

#[test]
fn version_in_a_member_is_found() {
    for (section, spec) in [
        ("dependencies", "\"1\""),
        ("build-dependencies", "{ version = \"1\" }"),
        ("dev-dependencies", "{ git = \"somewhere\" }"),
    ] {
        let text = manifest("pyralog", &format!("[{section}]\nhex = {spec}\n"));
        let mut tree = tree_with("cli/Cargo.toml", &text);
        tree.insert("Cargo.toml", "[workspace.dependencies]\nblake3 = \"1\"\n");
        assert_found(
            check,
            &tree,
            "cli/Cargo.toml:7",
            "`hex` specifies its own version",
        );
    }
}

#[test]
fn workspace_and_path_dependencies_are_accepted() {
    let ours = "pyralog-primitives = { workspace = true, features = [] }";
    let measure = "pyralog-kit = { path = \"../testnet/kit\" }";
    let text = manifest("pyralog", &format!("[dependencies]\n{ours}\n{measure}\n"));
    assert_clean(check, &tree_with("cli/Cargo.toml", &text));
}

#[test]
fn separate_workspace_is_ignored() {
    let text = manifest("pyralog-fuzz", "[dependencies]\nhex = \"1\"\n[workspace]\n");
    assert_clean(check, &tree_with("primitives/fuzz/Cargo.toml", &text));
}

#[test]
fn missing_lock_file_is_found() {
    let tree = Tree::of(&[("Cargo.toml", "")]);
    assert_found(check, &tree, "Cargo.lock:1", "does not exist");
}

#[test]
fn crate_that_is_locked_twice_is_found() {
    assert_found(
        check,
        &tree_with("Cargo.lock", LOCKED_TWICE),
        "Cargo.lock:4",
        "second version",
    );
}

#[test]
fn unnecessary_exception_is_found() {
    assert_clean(check_with_exception, &tree_with("Cargo.lock", LOCKED_TWICE));
    assert_found(
        check_with_exception,
        &clean_tree(),
        "Cargo.lock:1",
        "locked once",
    );
}

#[test]
fn unused_workspace_dependency_is_found() {
    let text = manifest("pyralog-primitives", "");
    let tree = tree_with("primitives/Cargo.toml", &text);
    assert_found(check, &tree, "Cargo.toml:2", "no member uses `blake3`");
}
