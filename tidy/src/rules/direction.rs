//! Rule: crates depend on each other in one direction, and restricted external crates are
//! used only where they are allowed.
//!
//! Tests must keep the direction too, but may use any external crate.

use std::collections::BTreeSet;

use crate::policy::Policy;
use crate::shared_build::DEPS_PACKAGE;
use crate::workspace::{DependencyKind, Package, Workspace};
use crate::{Tree, Violation};

/// External crates that pure crates must not use: async runtimes, networking, databases and
/// system randomness. Each name includes its family, such as `tokio-util`.
const IMPURE_CRATES: &[&str] = &[
    "async-std",
    "datafusion",
    "getrandom",
    "libp2p",
    "rand",
    "rocksdb",
    "tokio",
];

/// Exceptions: seeded random number generators.
const PURE_EXCEPTIONS: &[&str] = &["rand-core", "rand-chacha"];

/// External crates that only one crate may use, with the folder of that crate.
const EXCLUSIVE_CRATES: &[(&str, &str)] = &[
    ("anyhow", "cli"),
    ("datafusion", "cluster/query"),
    ("rocksdb", "cluster/kv"),
];

/// Engines that only the server links.
const SERVER_ENGINES: &[&str] = &["datafusion", "openraft", "rocksdb"];

/// Folders of crates, and the crates that they must not reach through any chain of dependencies.
const UNREACHABLE_CRATES: &[(&str, &[&str])] = &[
    ("cli", SERVER_ENGINES),
    ("sdk/rust", SERVER_ENGINES),
    ("cluster/pgwire", &["pyralog-sql"]),
    ("cluster/pyramid", &["pyralog-sql"]),
];

/// Finds crates without a policy, and forbidden dependencies.
pub fn check(tree: &Tree) -> Vec<Violation> {
    let workspace = Workspace::of(tree);
    let mut found = workspace.unreadable.clone();
    for package in &workspace.packages {
        match Policy::of(package.folder()) {
            Some(policy) => found.extend(check_package(&workspace, package, &policy)),
            None => found.push(Violation::new(
                package.manifest.path,
                1,
                format!(
                    "`{}` has no dependency policy; add it to the table in tidy/src/policy.rs",
                    package.name()
                ),
            )),
        }
        found.extend(check_reach(&workspace, package));
    }
    found
}

fn check_package(
    workspace: &Workspace<'_>,
    package: &Package<'_>,
    policy: &Policy,
) -> Vec<Violation> {
    let mut found = Vec::new();
    for dependency in package.dependencies() {
        let name = workspace.package_name(&dependency);
        let wrong = if name == package.name() {
            None // A crate may depend on itself in tests, to enable other features.
        } else if is_workspace_crate(name) {
            check_internal(workspace, policy, name, dependency.kind)
        } else if package.name() == DEPS_PACKAGE {
            None // It lists all external crates, and uses none.
        } else {
            check_external(package.folder(), policy, name, dependency.kind)
        };
        found.extend(wrong.map(|wrong| {
            let message = format!("`{}` {wrong}", package.name());
            Violation::new(package.manifest.path, dependency.line, message)
        }));
    }
    found
}

fn check_reach(workspace: &Workspace<'_>, package: &Package<'_>) -> Option<Violation> {
    let (_, forbidden) = UNREACHABLE_CRATES
        .iter()
        .find(|(folder, _)| *folder == package.folder())?;
    let mut visited = BTreeSet::new();
    let mut open = vec![(package, package.name().to_owned())];
    while let Some((user, path)) = open.pop() {
        for dependency in user.dependencies() {
            let name = workspace.package_name(&dependency);
            if dependency.kind == DependencyKind::Development || !visited.insert(name.to_owned()) {
                continue;
            }
            let path = format!("{path} → {name}");
            if forbidden.iter().any(|family| is_in_family(name, family)) {
                let message = format!(
                    "`{}` may not link `{name}`: {path}; move the code that needs it to a crate of the server",
                    package.name()
                );
                return Some(Violation::new(user.manifest.path, dependency.line, message));
            }
            open.extend(workspace.find_package(name).map(|used| (used, path)));
        }
    }
    None
}

fn is_workspace_crate(name: &str) -> bool {
    name == "pyralog" || name.starts_with("pyralog-")
}

fn check_internal(
    workspace: &Workspace<'_>,
    policy: &Policy,
    name: &str,
    purpose: DependencyKind,
) -> Option<String> {
    let Some(used) = workspace.find_package(name) else {
        return Some(format!(
            "uses `{name}`, which no manifest in the repository defines; remove it"
        ));
    };
    // A dependency without a policy is reported as a violation itself.
    let part = Policy::of(used.folder())?.component;
    let may_use = match purpose {
        DependencyKind::Normal => policy.may_use(part),
        DependencyKind::Development => policy.tests_may_use(part),
    };
    (!may_use).then(|| {
        format!(
            "may not use `{name}`; move the shared code to a crate that both may use \
             (see the table in tidy/src/policy.rs)"
        )
    })
}

fn check_external(
    folder: &str,
    policy: &Policy,
    name: &str,
    purpose: DependencyKind,
) -> Option<String> {
    if purpose == DependencyKind::Development {
        return None;
    }
    if policy.is_pure()
        && IMPURE_CRATES
            .iter()
            .any(|family| is_in_family(name, family))
    {
        return Some(format!(
            "is pure and may not use `{name}`; take time, seeds and bytes as inputs"
        ));
    }
    let (_, home) = EXCLUSIVE_CRATES
        .iter()
        .find(|(family, home)| is_in_family(name, family) && folder != *home)?;
    Some(format!("may not use `{name}`; only {home} may"))
}

fn is_in_family(name: &str, family: &str) -> bool {
    // Cargo treats dashes and underscores as equal.
    let name = name.replace('_', "-");
    let member = name
        .strip_prefix(family)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('-'));
    member && !PURE_EXCEPTIONS.contains(&name.as_str())
}
