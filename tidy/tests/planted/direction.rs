//! Tests of the rule for dependencies between crates.

use pyralog_tidy::{Tree, direction};

use crate::clean::{assert_clean, assert_found, manifest, tree_with};

fn primitives_with(dependencies: &str) -> Tree {
    tree_with(
        "primitives/Cargo.toml",
        &manifest("pyralog-primitives", dependencies),
    )
}

#[test]
fn crate_without_a_policy_is_found() {
    let tree = tree_with("util/Cargo.toml", &manifest("pyralog-util", ""));
    assert_found(
        direction::check,
        &tree,
        "util/Cargo.toml:1",
        "has no dependency policy",
    );
}

#[test]
fn forbidden_dependency_is_found_also_in_tests() {
    for section in [
        "dependencies",
        "dev-dependencies",
        "target.'cfg(unix)'.dependencies",
    ] {
        let tree = primitives_with(&format!("[{section}]\npyralog.workspace = true\n"));
        let says = "`pyralog-primitives` may not use `pyralog`";
        assert_found(direction::check, &tree, "primitives/Cargo.toml:7", says);
    }
}

#[test]
fn renamed_dependency_is_found() {
    let mut tree = primitives_with("[dependencies]\nshell.workspace = true\n");
    tree.insert(
        "Cargo.toml",
        "[workspace.dependencies]\nshell = { package = \"pyralog\", path = \"cli\" }\n",
    );
    assert_found(
        direction::check,
        &tree,
        "primitives/Cargo.toml:7",
        "`pyralog`",
    );
}

#[test]
fn missing_workspace_crate_is_found() {
    let tree = primitives_with("[dependencies]\npyralog-gone = \"1\"\n");
    assert_found(
        direction::check,
        &tree,
        "primitives/Cargo.toml:7",
        "no manifest",
    );
}

#[test]
fn only_tests_of_pure_crates_may_use_impure_crates() {
    for name in [
        "async-std",
        "datafusion",
        "getrandom",
        "libp2p",
        "rand",
        "rocksdb",
        "tokio",
        "tokio_util",
    ] {
        let mut product = primitives_with(&format!("[dependencies]\n{name} = \"1\"\n"));
        // Otherwise the command line would reach an engine too.
        product.insert("cli/Cargo.toml", &manifest("pyralog", ""));
        assert_found(
            direction::check,
            &product,
            "primitives/Cargo.toml:7",
            "is pure",
        );
        let tests = primitives_with(&format!("[dev-dependencies]\n{name} = \"1\"\n"));
        assert_clean(direction::check, &tests);
    }
    let seeded = primitives_with("[dependencies]\nrand_core = \"1\"\nrand_chacha = \"1\"\n");
    assert_clean(direction::check, &seeded);
}

#[test]
fn restricted_crate_is_allowed_in_one_crate() {
    for (name, home, other) in [
        ("rocksdb", "cluster/kv", "node"),
        ("datafusion", "cluster/query", "cluster/kv"),
        ("anyhow", "cli", "node"),
    ] {
        let text = manifest("pyralog-it", &format!("[dependencies]\n{name} = \"1\"\n"));
        let at_home = tree_with(&format!("{home}/Cargo.toml"), &text);
        assert_clean(direction::check, &at_home);
        let path = format!("{other}/Cargo.toml");
        let location = format!("{path}:7");
        assert_found(
            direction::check,
            &tree_with(&path, &text),
            &location,
            &format!("only {home} may"),
        );
    }
}

#[test]
fn only_tests_may_use_test_support() {
    let mut tree = primitives_with("[dev-dependencies]\npyralog-kit.workspace = true\n");
    let measure = manifest("pyralog-kit", "");
    tree.insert("testnet/kit/Cargo.toml", &measure);
    assert_clean(direction::check, &tree);
    let product = manifest(
        "pyralog-primitives",
        "[dependencies]\npyralog-kit.workspace = true\n",
    );
    tree.insert("primitives/Cargo.toml", &product);
    assert_found(
        direction::check,
        &tree,
        "primitives/Cargo.toml:7",
        "may not use",
    );
}

#[test]
fn engine_that_the_command_line_reaches_indirectly_is_found() {
    let mut tree = tree_with(
        "cluster/raft/Cargo.toml",
        &manifest("pyralog-raft", "[dependencies]\nopenraft = \"1\"\n"),
    );
    tree.insert(
        "cli/Cargo.toml",
        &manifest(
            "pyralog",
            "[dev-dependencies]\npyralog-raft.workspace = true\n",
        ),
    );
    assert_clean(direction::check, &tree);
    tree.insert(
        "cli/Cargo.toml",
        &manifest("pyralog", "[dependencies]\npyralog-raft.workspace = true\n"),
    );
    assert_found(
        direction::check,
        &tree,
        "cluster/raft/Cargo.toml:7",
        "pyralog → pyralog-raft → openraft",
    );
}
