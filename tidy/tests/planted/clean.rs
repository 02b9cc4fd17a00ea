//! Small repository without violations, and assertions about rules.

use pyralog_tidy::{Tree, Violation};

pub(crate) type Rule = fn(&Tree) -> Vec<Violation>;

const MANIFEST_HEAD: &str = "\
[package]
name = \"NAME\"
license.workspace = true
[lints]
workspace = true
";

const PURE_CLIPPY: &str = "\
disallowed-methods = [
    \"std::sync::mpsc::channel\",
    { path = \"std::time::Instant::now\", reason = \"time is an input\" },
    \"std::time::SystemTime::now\",
    \"std::thread::spawn\",
]
disallowed-types = [\"std::collections::HashMap\", \"std::collections::HashSet\"]
";

const FILES: &[(&str, &str)] = &[
    (
        "Cargo.toml",
        "[workspace.dependencies]\nblake3 = \"1\"\npyralog-primitives = { path = \"primitives\" }\n",
    ),
    (
        "Cargo.lock",
        "[[package]]\nname = \"blake3\"\n\n[[package]]\nname = \"pyralog-primitives\"\n",
    ),
    (
        "clippy.toml",
        "disallowed-methods = [\"std::sync::mpsc::channel\"]\n",
    ),
    ("primitives/clippy.toml", PURE_CLIPPY),
    ("primitives/src/lib.rs", "//! Words.\n\nmod height;\n"),
    ("primitives/src/height.rs", "//! Heights.\n"),
    ("cli/src/main.rs", "//! The command line.\n\nfn main() {}\n"),
    ("cli/tests/keys.rs", "//! Keys are shown.\n"),
    ("README.md", "[start](docs/src/start.md#first-steps)\n"),
    ("docs/src/SUMMARY.md", "- [Start](start.md)\n"),
    ("docs/src/start.md", "# Start\n\n## First steps\n"),
];

/// Returns a tree without violations: one pure crate, one program, one page.
pub(crate) fn clean_tree() -> Tree {
    let mut tree = Tree::of(FILES);
    for (path, name, dependency) in [
        ("primitives/Cargo.toml", "pyralog-primitives", "blake3"),
        ("testnet/deps/Cargo.toml", "pyralog-deps", "blake3"),
        ("cli/Cargo.toml", "pyralog", "pyralog-primitives"),
    ] {
        let dependencies = format!("[dependencies]\n{dependency}.workspace = true\n");
        tree.insert(path, &manifest(name, &dependencies));
    }
    tree
}

/// Returns the clean tree with one file added or replaced.
pub(crate) fn tree_with(path: &str, text: &str) -> Tree {
    let mut tree = clean_tree();
    tree.insert(path, text);
    tree
}

/// Returns a manifest without violations. The lines of `dependencies` start at line 6.
pub(crate) fn manifest(name: &str, dependencies: &str) -> String {
    MANIFEST_HEAD.replace("NAME", name) + dependencies
}

/// Asserts that the rule finds one violation, at `location`, whose message contains `says`.
#[track_caller]
pub(crate) fn assert_found(rule: Rule, tree: &Tree, location: &str, says: &str) {
    let found: Vec<String> = rule(tree).iter().map(Violation::to_string).collect();
    let [only] = &found[..] else {
        panic!("one violation is planted at {location}, found: {found:#?}");
    };
    assert!(only.starts_with(&format!("{location}: ")), "{only}");
    assert!(only.contains(says), "{only} does not contain {says:?}");
    assert!(only.contains("; "), "{only} suggests no fix");
}

#[track_caller]
pub(crate) fn assert_clean(rule: Rule, tree: &Tree) {
    assert_eq!(rule(tree), []);
}
