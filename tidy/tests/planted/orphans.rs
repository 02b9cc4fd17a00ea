//! Tests of the rule for files that are never compiled.

use pyralog_tidy::{Tree, orphans};

use crate::clean::{assert_clean, assert_found, manifest, tree_with};

/// Returns the clean tree with a file that declares a module, and the module's file.
fn with_module(from: (&str, &str), to: &str) -> Tree {
    let mut tree = tree_with(from.0, from.1);
    tree.insert(to, "//! Module.\n");
    tree
}

#[test]
fn undeclared_file_is_found() {
    for path in [
        "primitives/src/lost.rs",
        "primitives/src/height/deep.rs",
        "primitives/lost.rs",
    ] {
        let location = format!("{path}:1");
        assert_found(
            orphans::check,
            &tree_with(path, "//! L.\n"),
            &location,
            "no `mod`",
        );
    }
    let tree = tree_with("primitives/src/lib.rs", "//! Words.\n// mod height;\n");
    assert_found(
        orphans::check,
        &tree,
        "primitives/src/height.rs:1",
        "no `mod`",
    );
}

#[test]
fn file_outside_of_all_crates_is_found() {
    let tree = tree_with("scripts/lost.rs", "//! L.\n");
    assert_found(orphans::check, &tree, "scripts/lost.rs:1", "no crate");
}

#[test]
fn declarations_resolve_like_in_the_compiler() {
    let height = "primitives/src/height.rs";
    for (from, to) in [
        ((height, "mod deep;"), "primitives/src/height/deep.rs"),
        ((height, "mod deep;"), "primitives/src/height/deep/mod.rs"),
        (
            (height, "mod a { mod deep; }"),
            "primitives/src/height/a/deep.rs",
        ),
        (
            (height, "#[cfg(test)] mod tests;"),
            "primitives/src/height/tests.rs",
        ),
        (
            (height, "mod a { mod b { mod deep; } }"),
            "primitives/src/height/a/b/deep.rs",
        ),
        (("cli/src/main.rs", "mod keys;"), "cli/src/keys.rs"),
        (
            ("cli/src/bin/tool/main.rs", "mod part;"),
            "cli/src/bin/tool/part.rs",
        ),
        (("cli/build.rs", "mod shared;"), "cli/shared.rs"),
    ] {
        assert_clean(orphans::check, &with_module(from, to));
    }
}

#[test]
fn mod_rs_resolves_modules_in_its_folder() {
    let mut tree = with_module(("cli/src/keys/mod.rs", "mod deep;"), "cli/src/keys/deep.rs");
    tree.insert("cli/src/main.rs", "mod keys;");
    assert_clean(orphans::check, &tree);
}

#[test]
fn manifest_may_define_other_roots() {
    let mut tree = tree_with("cli/odd/root.rs", "//! Root.\n");
    assert_found(orphans::check, &tree, "cli/odd/root.rs:1", "no `mod`");
    for table in ["[lib]", "[[bin]]", "[[test]]", "[[bench]]", "[[example]]"] {
        let target = format!("{table}\npath = \"odd/root.rs\"\n");
        tree.insert("cli/Cargo.toml", &manifest("pyralog", &target));
        assert_clean(orphans::check, &tree);
    }
    tree.insert("cli/Cargo.toml", "[package]\nbuild = \"odd/root.rs\"\n");
    assert_clean(orphans::check, &tree);
}

#[test]
fn discovered_and_declared_targets_are_roots() {
    for path in [
        "cli/src/bin/tool.rs",
        "cli/tests/a/b.rs",
        "cli/benches/c.rs",
        "cli/examples/d.rs",
    ] {
        assert_clean(orphans::check, &tree_with(path, "//! Root.\n"));
    }
    let target = "[workspace]\n[[bin]]\nname = \"codec\"\npath = \"targets/codec.rs\"\n";
    let mut tree = tree_with(
        "primitives/fuzz/Cargo.toml",
        &manifest("pyralog-fuzz", target),
    );
    tree.insert("primitives/fuzz/targets/codec.rs", "//! Root.\n");
    assert_clean(orphans::check, &tree);
    tree.insert("primitives/fuzz/targets/lost.rs", "//! Lost.\n");
    assert_found(
        orphans::check,
        &tree,
        "primitives/fuzz/targets/lost.rs:1",
        "no `mod`",
    );
}
