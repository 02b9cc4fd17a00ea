//! Runs all rules on the repository, one test per rule.

use std::path::Path;
use std::sync::LazyLock;

use pyralog_tidy::{
    Tree, Violation, clippy_bans, direction, file_names, links, lints, machine_paths, module_docs,
    orphans, path_attributes, public_integers, shared_build, tuple_parameters, versions,
};

static REPOSITORY: LazyLock<Tree> = LazyLock::new(|| {
    Tree::read(Path::new("..")).expect("the repository around this crate is readable")
});

fn assert_kept(rule: fn(&Tree) -> Vec<Violation>) {
    let mut violations = rule(&REPOSITORY);
    violations.sort();
    let lines: Vec<String> = violations.iter().map(Violation::to_string).collect();
    assert!(lines.is_empty(), "\n{}\n", lines.join("\n"));
}

#[test]
fn dependencies_follow_the_policy() {
    assert_kept(direction::check);
}

#[test]
fn dependencies_have_one_version() {
    assert_kept(versions::check);
}

#[test]
fn all_selections_and_checkouts_share_one_build() {
    assert_kept(shared_build::check);
}

#[test]
fn links_are_valid() {
    assert_kept(links::check);
}

#[test]
fn files_have_module_docs() {
    assert_kept(module_docs::check);
}

#[test]
fn clippy_files_repeat_the_bans() {
    assert_kept(clippy_bans::check);
}

#[test]
fn public_functions_of_pure_crates_use_newtypes() {
    assert_kept(public_integers::check);
}

#[test]
fn files_have_no_machine_specific_paths() {
    assert_kept(machine_paths::check);
}

#[test]
fn manifests_inherit_lints_and_license() {
    assert_kept(lints::check);
}

#[test]
fn files_are_compiled() {
    assert_kept(orphans::check);
}

#[test]
fn modules_have_no_path_attribute() {
    assert_kept(path_attributes::check);
}

#[test]
fn files_are_named_after_their_modules() {
    assert_kept(file_names::check);
}

#[test]
fn functions_have_no_tuple_parameters() {
    assert_kept(tuple_parameters::check);
}

#[test]
fn rules_are_run_and_tested() {
    let rules = "tidy/src/rules/";
    for (path, _) in REPOSITORY.with_extension("rs") {
        let Some(rule) = path.strip_prefix(rules) else {
            continue;
        };
        let run = format!("assert_kept({}::check)", rule.trim_end_matches(".rs"));
        assert!(
            include_str!("repository.rs").contains(&run),
            "{run} is missing"
        );
        assert!(
            REPOSITORY.has_file(&format!("tidy/tests/planted/{rule}")),
            "{rule} has no tests"
        );
    }
}
