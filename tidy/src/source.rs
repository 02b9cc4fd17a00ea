//! Parsed Rust files of the tree.

use std::collections::BTreeMap;

use syn::File;

use crate::modules::{BuildKind, Modules};
use crate::test_code::TestLines;
use crate::workspace::Workspace;
use crate::{Tree, Violation, paths};

/// All Rust files except test data.
pub(crate) struct Sources<'tree> {
    pub(crate) files: Vec<Source<'tree>>,
    /// Files that cannot be parsed.
    pub(crate) unreadable: Vec<Violation>,
}

/// Parsed Rust file.
pub(crate) struct Source<'tree> {
    pub(crate) path: &'tree str,
    pub(crate) syntax: File,
    /// Builds that compile the file; `None` if no build does.
    pub(crate) build_kind: Option<BuildKind>,
}

impl<'tree> Sources<'tree> {
    pub(crate) fn of(tree: &'tree Tree) -> Self {
        let mut files = Vec::new();
        let mut unreadable = Vec::new();
        for (path, text) in rust_files(tree) {
            match Source::parse(path, text) {
                Ok(source) => files.push(source),
                Err(violation) => unreadable.push(violation),
            }
        }
        let syntax: BTreeMap<&str, &File> = files
            .iter()
            .map(|source| (source.path, &source.syntax))
            .collect();
        let modules = Modules::of(tree, &Workspace::of(tree), &syntax);
        for source in &mut files {
            source.build_kind = modules.build_kind(source.path);
        }
        Self { files, unreadable }
    }

    /// Returns the files that are compiled into products.
    pub(crate) fn production_files(&self) -> impl Iterator<Item = &Source<'tree>> {
        self.files.iter().filter(|source| !source.is_test())
    }
}

impl<'tree> Source<'tree> {
    fn parse(path: &'tree str, text: &'tree str) -> Result<Self, Violation> {
        let syntax = syn::parse_file(text).map_err(|error| {
            let message = format!("not Rust: {error}; fix the file");
            Violation::new(path, error.span().start().line, message)
        })?;
        Ok(Self {
            path,
            syntax,
            build_kind: None,
        })
    }

    /// Reports whether the file is test code, by its name or because only test code declares
    /// it.
    pub(crate) fn is_test(&self) -> bool {
        is_named_as_test(self.path) || self.build_kind == Some(BuildKind::Tests)
    }

    /// Returns the lines of this file that are compiled only for tests.
    pub(crate) fn test_lines(&self) -> TestLines {
        TestLines::of(&self.syntax)
    }

    /// Creates a violation in this file.
    pub(crate) fn violation(&self, line: usize, message: impl Into<String>) -> Violation {
        Violation::new(self.path, line, message)
    }
}

/// Returns all Rust files except test data.
pub(crate) fn rust_files(tree: &Tree) -> impl Iterator<Item = (&str, &str)> {
    tree.with_extension("rs")
        .filter(|(path, _)| !paths::has_parent_named(path, "testdata"))
}

/// Reports whether the path marks a file as test code. Files in `tests/`, `benches/` and
/// `examples/` are recognized by [`BuildKind`] instead.
fn is_named_as_test(path: &str) -> bool {
    let name = paths::without_extension(paths::name(path));
    name == "tests" || paths::has_parent_named(path, "fuzz")
}
