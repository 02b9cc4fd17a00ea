//! Rule: each direct dependency has one version: members inherit it from the workspace, and
//! the lock file contains the crate once.
//!
//! Unavoidable exceptions are in a list with their reasons. An entry that is no longer needed
//! is a violation too.

use std::collections::{BTreeMap, BTreeSet};

use toml::Spanned;
use toml::de::DeString;

use crate::document::{Document, Value};
use crate::shared_build::DEPS_PACKAGE;
use crate::workspace::{Dependency, Package, Workspace, package_name};
use crate::{Tree, Violation};

const MANIFEST: &str = "Cargo.toml";
const LOCK: &str = "Cargo.lock";

/// Crates that are locked in several versions, with the reason. The list may only shrink.
pub const SEVERAL_VERSIONS: &[(&str, &str)] = &[
    ("base64", "0.22 is for the HTTP clients of jsonrpsee"),
    ("chacha20poly1305", "0.10 is for the Noise of libp2p"),
    ("curve25519-dalek", "4 is for the Noise of libp2p"),
    ("getrandom", "0.3 is for the rand of jsonrpsee"),
    ("hmac", "0.12 is for the peer ids of Malachite's core"),
    ("md-5", "0.10 is for the S3 client of object_store"),
    ("num-bigint", "0.5 is for the decimals of arrow"),
    ("rand_chacha", "0.9 is for the rand of jsonrpsee"),
    ("rand_core", "0.9 is for the rand of jsonrpsee"),
    ("sha2", "0.10 is for the peer ids of Malachite's core"),
    (
        "syn",
        "2 is for the derives of curve25519-dalek and zeroize",
    ),
    ("thiserror", "1 is for soketto, the WebSockets of jsonrpsee"),
];

/// Finds versions outside the workspace table, and crates that are locked twice.
pub fn check(tree: &Tree) -> Vec<Violation> {
    check_against(tree, SEVERAL_VERSIONS)
}

/// Same as [`check`], with another list of exceptions.
pub fn check_against(tree: &Tree, several_versions: &[(&str, &str)]) -> Vec<Violation> {
    let workspace = Workspace::of(tree);
    let mut found = workspace.unreadable.clone();
    found.extend(own_versions(&workspace));
    match (Document::find(tree, MANIFEST), Document::find(tree, LOCK)) {
        (Ok(manifest), Ok(lock)) => {
            let locked = locked_lines(&lock);
            found.extend(unused_dependencies(&manifest, &workspace));
            found.extend(duplicate_versions(&manifest, &locked, several_versions));
            found.extend(unneeded_exceptions(several_versions, &locked));
        }
        (manifest, lock) => found.extend(manifest.err().into_iter().chain(lock.err())),
    }
    found
}

fn own_versions(workspace: &Workspace<'_>) -> Vec<Violation> {
    let mut found = Vec::new();
    for package in workspace.members() {
        for dependency in package.dependencies() {
            if !is_inherited(&dependency) {
                let message = format!(
                    "`{}` specifies its own version; move it to [workspace.dependencies] \
                     and write `workspace = true`",
                    dependency.package
                );
                let path = package.manifest.path;
                found.push(Violation::new(path, dependency.line, message));
            }
        }
    }
    found
}

fn is_inherited(dependency: &Dependency<'_>) -> bool {
    let spec = dependency.value.get_ref();
    let from_workspace = spec
        .get("workspace")
        .is_some_and(|value| value.get_ref().as_bool() == Some(true));
    from_workspace || is_path_dependency(dependency.value)
}

fn is_path_dependency(value: &Value<'_>) -> bool {
    value.get_ref().get("path").is_some()
}

/// Finds external dependencies of the workspace that no member uses.
fn unused_dependencies(manifest: &Document<'_>, workspace: &Workspace<'_>) -> Vec<Violation> {
    let used: BTreeSet<&str> = workspace
        .members()
        .filter(|package| package.name() != DEPS_PACKAGE)
        .flat_map(Package::dependencies)
        .map(|dependency| dependency.package)
        .collect();
    workspace_dependencies(manifest)
        .filter(|(key, value)| !is_path_dependency(value) && !used.contains(key.get_ref().as_ref()))
        .map(|(key, _)| {
            let message = format!("no member uses `{}`; remove it", key.get_ref());
            Violation::new(MANIFEST, manifest.line_of(key), message)
        })
        .collect()
}

fn duplicate_versions(
    manifest: &Document<'_>,
    locked: &BTreeMap<&str, Vec<usize>>,
    several_versions: &[(&str, &str)],
) -> Vec<Violation> {
    workspace_dependencies(manifest)
        .map(|(key, value)| package_name(key.get_ref(), value))
        .filter(|name| !several_versions.iter().any(|(known, _)| known == name))
        .filter_map(|name| {
            let second = locked.get(name)?.get(1)?;
            let message = format!(
                "a second version of `{name}`; use the version that other dependencies use"
            );
            Some(Violation::new(LOCK, *second, message))
        })
        .collect()
}

/// Returns the entries of the dependency table of the workspace.
fn workspace_dependencies<'manifest>(
    manifest: &'manifest Document<'_>,
) -> impl Iterator<
    Item = (
        &'manifest Spanned<DeString<'manifest>>,
        &'manifest Value<'manifest>,
    ),
> {
    let table = manifest.table(&["workspace", "dependencies"]);
    table.into_iter().flat_map(|table| table.iter())
}

/// Returns the lines of each locked package by name.
fn locked_lines<'lock>(lock: &'lock Document<'_>) -> BTreeMap<&'lock str, Vec<usize>> {
    let mut lines: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    let packages = lock
        .get(&["package"])
        .and_then(|list| list.get_ref().as_array());
    for package in packages.into_iter().flat_map(|list| list.iter()) {
        let Some(value) = package.get_ref().get("name") else {
            continue;
        };
        let name = value.get_ref().as_str().unwrap_or("");
        lines.entry(name).or_default().push(lock.line_of(value));
    }
    lines
}

fn unneeded_exceptions(
    several_versions: &[(&str, &str)],
    locked: &BTreeMap<&str, Vec<usize>>,
) -> Vec<Violation> {
    several_versions
        .iter()
        .filter(|(name, _)| locked.get(name).is_none_or(|lines| lines.len() < 2))
        .map(|(name, _)| {
            let message = format!("`{name}` is locked once; remove it from SEVERAL_VERSIONS");
            Violation::new(LOCK, 1, message)
        })
        .collect()
}
