//! Rule: every selection of crates, in every checkout, can use the same build.
//!
//! Third-party packages have one set of features if only the workspace table names features, and `testnet/deps`
//! depends on all of it. A binary serves all checkouts if it does not contain the path of its sources.

use std::collections::BTreeSet;

use crate::source::rust_files;
use crate::workspace::{DependencyKind, Package, Workspace};
use crate::{Tree, Violation};

/// Package that every development build selects.
pub(crate) const DEPS_PACKAGE: &str = "pyralog-deps";
/// Prefix of cargo's variables with the path of a package. It is split, so that this file passes the rule.
const PATH_VARIABLE: &str = concat!("\"CARGO_", "MANIFEST_");

/// Finds features of single crates, dependencies that `testnet/deps` lacks, and paths of the sources.
pub fn check(tree: &Tree) -> Vec<Violation> {
    let workspace = Workspace::of(tree);
    let mut found = workspace.unreadable.clone();
    found.extend(varying_features(&workspace));
    for (path, text) in rust_files(tree) {
        for (number, _) in (1..)
            .zip(text.lines())
            .filter(|(_, line)| line.contains(PATH_VARIABLE))
        {
            let message = "the path of the sources is not that of the checkout; use a relative path, because tests run in the folder of their package";
            found.push(Violation::new(path, number, message));
        }
    }
    found
}

fn varying_features(workspace: &Workspace<'_>) -> Vec<Violation> {
    let listed: BTreeSet<&str> = workspace
        .find_package(DEPS_PACKAGE)
        .into_iter()
        .flat_map(Package::dependencies)
        .filter(|dependency| dependency.kind == DependencyKind::Normal)
        .map(|dependency| dependency.package)
        .collect();
    let mut found = Vec::new();
    for package in workspace.members() {
        for dependency in package.dependencies() {
            let name = dependency.package;
            let has_key = |key| dependency.value.get_ref().get(key).is_some();
            let remedy = if has_key("features") || has_key("default-features") {
                "move its features to [workspace.dependencies]"
            } else if workspace.find_package(name).is_none() && !listed.contains(name) {
                "add it to testnet/deps/Cargo.toml"
            } else {
                continue;
            };
            let message = format!("`{name}` would be compiled in several variants; {remedy}");
            found.push(Violation::new(
                package.manifest.path,
                dependency.line,
                message,
            ));
        }
    }
    found
}
