//! Tests of the rules: each test adds a violation to a clean tree, and checks that the rule
//! finds it and nothing else.

mod clean;

mod clippy_bans;
mod direction;
mod file_names;
mod links;
mod lints;
mod machine_paths;
mod module_docs;
mod orphans;
mod path_attributes;
mod public_integers;
mod shared_build;
mod tuple_parameters;
mod versions;

use clean::{Rule, assert_clean, assert_found, clean_tree, tree_with};

const RULES: &[Rule] = &[
    pyralog_tidy::clippy_bans::check,
    pyralog_tidy::direction::check,
    pyralog_tidy::file_names::check,
    pyralog_tidy::links::check,
    pyralog_tidy::lints::check,
    pyralog_tidy::machine_paths::check,
    pyralog_tidy::module_docs::check,
    pyralog_tidy::orphans::check,
    pyralog_tidy::path_attributes::check,
    pyralog_tidy::public_integers::check,
    pyralog_tidy::shared_build::check,
    pyralog_tidy::tuple_parameters::check,
    versions::check,
];

#[test]
fn clean_tree_has_no_violations() {
    for rule in RULES {
        assert_clean(*rule, &clean_tree());
    }
}

#[test]
fn invalid_rust_file_is_reported() {
    let tree = tree_with("primitives/src/height.rs", "//! Heights.\nfn {");
    for rule in [
        pyralog_tidy::orphans::check,
        pyralog_tidy::path_attributes::check,
        pyralog_tidy::public_integers::check,
    ] {
        assert_found(rule, &tree, "primitives/src/height.rs:2", "not Rust");
    }
}

#[test]
fn invalid_manifest_is_reported() {
    let tree = tree_with("genesis/Cargo.toml", "[package]\nname =\n");
    for rule in [
        pyralog_tidy::direction::check,
        pyralog_tidy::lints::check,
        versions::check,
    ] {
        assert_found(rule, &tree, "genesis/Cargo.toml:2", "not TOML");
    }
}
