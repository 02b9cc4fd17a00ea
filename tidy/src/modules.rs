//! Files that the compiler reads: the crate roots of each package, and the files that their
//! `mod` declarations lead to.

use std::collections::BTreeMap;

use syn::visit::{self, Visit};
use syn::{File, ItemMod};
use toml::de::DeTable;

use crate::test_code::is_test_only;
use crate::workspace::{Package, Workspace};
use crate::{Tree, paths};

/// Folders with tests, benches and examples.
const TEST_FOLDERS: &[&str] = &["tests", "benches", "examples"];

/// Files that belong to a crate.
#[derive(Default)]
pub(crate) struct Modules {
    /// Compiled files by path.
    build_kinds: BTreeMap<String, BuildKind>,
}

/// Builds that compile a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BuildKind {
    Tests,
    Production,
}

/// File to visit.
struct ModuleFile {
    path: String,
    is_root: bool,
    build_kind: BuildKind,
}

impl Modules {
    /// Follows the `mod` declarations of all packages. `syntax` contains all files that could
    /// be parsed.
    pub(crate) fn of(
        tree: &Tree,
        workspace: &Workspace<'_>,
        syntax: &BTreeMap<&str, &File>,
    ) -> Self {
        let mut modules = Self::default();
        let mut steps: Vec<ModuleFile> = Vec::new();
        for package in &workspace.packages {
            steps.extend(crate_roots(package, tree));
        }
        while let Some(step) = steps.pop() {
            if modules.build_kind(&step.path) >= Some(step.build_kind) {
                continue;
            }
            modules
                .build_kinds
                .insert(step.path.clone(), step.build_kind);
            if let Some(file) = syntax.get(step.path.as_str()) {
                steps.extend(child_modules(&step, file, tree));
            }
        }
        modules
    }

    /// Returns the builds that compile the file at `path`; `None` if no build does.
    pub(crate) fn build_kind(&self, path: &str) -> Option<BuildKind> {
        self.build_kinds.get(path).copied()
    }
}

/// Returns the crate roots of a package: those that Cargo discovers, and those in the
/// manifest.
fn crate_roots(package: &Package<'_>, tree: &Tree) -> Vec<ModuleFile> {
    let named = manifest_roots(package);
    let folder = package.folder();
    tree.with_extension("rs")
        .filter_map(|(path, _)| {
            let inside = paths::relative_to(path, folder)?;
            let first = inside.split('/').next().unwrap_or(inside);
            let reach = if TEST_FOLDERS.contains(&first) {
                BuildKind::Tests
            } else if is_auto_discovered(inside) || named.iter().any(|root| root == path) {
                BuildKind::Production
            } else {
                return None;
            };
            Some(ModuleFile {
                path: path.to_owned(),
                is_root: true,
                build_kind: reach,
            })
        })
        .collect()
}

fn is_auto_discovered(inside: &str) -> bool {
    if matches!(inside, "build.rs" | "src/lib.rs" | "src/main.rs") {
        return true;
    }
    let Some(binary) = paths::relative_to(inside, "src/bin") else {
        return false;
    };
    match binary.split_once('/') {
        Some((_, rest)) => rest == "main.rs",
        None => true,
    }
}

fn manifest_roots(package: &Package<'_>) -> Vec<String> {
    let manifest = &package.manifest;
    let mut tables: Vec<&DeTable<'_>> = manifest.table(&["lib"]).into_iter().collect();
    for kind in ["bin", "test", "bench", "example"] {
        let targets = manifest
            .get(&[kind])
            .and_then(|list| list.get_ref().as_array());
        for target in targets.into_iter().flat_map(|list| list.iter()) {
            tables.extend(target.get_ref().as_table());
        }
    }
    tables
        .into_iter()
        .filter_map(|table| table.get("path")?.get_ref().as_str())
        .chain(manifest.string(&["package", "build"]))
        .filter_map(|path| paths::join(package.folder(), path))
        .collect()
}

/// Returns the files that the `mod` declarations of a file refer to.
fn child_modules(parent: &ModuleFile, file: &File, tree: &Tree) -> Vec<ModuleFile> {
    let mut declarations = Declarations::default();
    declarations.visit_file(file);
    let mut steps = Vec::new();
    for declared in declarations.found {
        let reach = if declared.is_test_only {
            BuildKind::Tests
        } else {
            parent.build_kind
        };
        let found = declared
            .candidate_paths(parent)
            .into_iter()
            .find(|path| tree.has_file(path));
        steps.extend(found.map(|path| ModuleFile {
            path,
            is_root: false,
            build_kind: reach,
        }));
    }
    steps
}

/// Collector of the `mod name;` declarations of a file.
#[derive(Default)]
struct Declarations {
    /// Names of the enclosing inline modules.
    inline_modules: Vec<String>,
    test_depth: usize,
    found: Vec<ModDeclaration>,
}

struct ModDeclaration {
    inline_modules: Vec<String>,
    name: String,
    is_test_only: bool,
}

impl<'file> Visit<'file> for Declarations {
    fn visit_item_mod(&mut self, module: &'file ItemMod) {
        let is_test_only = is_test_only(&module.attrs);
        if module.content.is_none() {
            self.found.push(ModDeclaration {
                inline_modules: self.inline_modules.clone(),
                name: module.ident.to_string(),
                is_test_only: is_test_only || self.test_depth > 0,
            });
            return;
        }
        self.inline_modules.push(module.ident.to_string());
        self.test_depth += usize::from(is_test_only);
        visit::visit_item_mod(self, module);
        self.test_depth -= usize::from(is_test_only);
        self.inline_modules.pop();
    }
}

impl ModDeclaration {
    /// Returns the possible paths of the module's file, as defined by the Rust reference.
    fn candidate_paths(&self, parent: &ModuleFile) -> Vec<String> {
        let folder = paths::folder(&parent.path);
        let is_folder_root = parent.is_root || paths::name(&parent.path) == "mod.rs";
        let own_folder = if is_folder_root {
            folder
        } else {
            paths::without_extension(&parent.path)
        };
        let inner = self.inline_modules.join("/");
        ["{}.rs", "{}/mod.rs"]
            .iter()
            .filter_map(|shape| {
                let file = shape.replace("{}", &self.name);
                paths::join(own_folder, &format!("{inner}/{file}"))
            })
            .collect()
    }
}
