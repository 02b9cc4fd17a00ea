//! Tests of the rule for tuple parameters.

use pyralog_tidy::tuple_parameters;

use crate::clean::{assert_clean, assert_found, tree_with};

const PATH: &str = "primitives/src/height.rs";

#[test]
fn tuple_pattern_is_found_in_any_named_function() {
    for code in [
        "fn add((a, b): (u8, u8)) {}",
        "fn add(&(a, b): &Pair) {}",
        "impl Height { fn add(&self, c: u8, (a, b): Pair) {} }",
        "trait Add { fn add((a, b): Pair) {} }",
        "#[cfg(test)] mod tests { fn outer() { fn add((a, b): Pair) {} } }",
    ] {
        let tree = tree_with(PATH, &format!("//! Heights.\n{code}\n"));
        assert_found(
            tuple_parameters::check,
            &tree,
            &format!("{PATH}:2"),
            "is a tuple",
        );
    }
}

#[test]
fn closures_and_other_patterns_are_allowed() {
    for code in [
        "fn sum() { let add = |(a, b): (u8, u8)| a + b; }",
        "fn add(Pair { a, b }: Pair, Height(c): Height, (): ()) {}",
    ] {
        assert_clean(tuple_parameters::check, &tree_with(PATH, code));
    }
}
