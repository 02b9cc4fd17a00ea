//! Tests of the rule for one shared build.

use pyralog_tidy::shared_build::check;

use crate::clean::{assert_found, manifest, tree_with};

#[test]
fn dependency_with_varying_features_is_found() {
    for (dependency, remedy) in [
        ("hex.workspace = true", "testnet/deps"),
        (
            "blake3 = { workspace = true, features = [\"rayon\"] }",
            "move its features",
        ),
        (
            "blake3 = { workspace = true, default-features = true }",
            "move its features",
        ),
    ] {
        let text = manifest("pyralog", &format!("[dev-dependencies]\n{dependency}\n"));
        assert_found(
            check,
            &tree_with("cli/Cargo.toml", &text),
            "cli/Cargo.toml:7",
            remedy,
        );
    }
}

#[test]
fn path_of_the_sources_is_found() {
    for variable in ["MANIFEST_DIR", "MANIFEST_PATH"] {
        let text = format!("//! Keys.\nconst PATH: &str = env!(\"CARGO_{variable}\");\n");
        let tree = tree_with("cli/tests/keys.rs", &text);
        assert_found(check, &tree, "cli/tests/keys.rs:2", "relative path");
    }
}
