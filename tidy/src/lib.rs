//! Repository rules, checked by tests that read the sources.
//!
//! Each rule is a function from a [`Tree`], which contains the files of the repository, to
//! the [`Violation`]s in it. `tests/repository.rs` runs all rules on the repository;
//! `tests/planted` plants violations in a small tree and checks that each is found.
//!
//! Invariant: a rule reads only the tree, so it gives the same result for the same files on
//! every machine.
//!
//! Failure model: a file that cannot be parsed (invalid Rust or TOML) is a violation. No file
//! is skipped silently.
//!
//! Rules parse tokens and syntax where strings and comments would mislead a text search, and
//! search plain text otherwise. They do not expand macros.

mod document;
mod markdown;
mod modules;
mod paths;
mod policy;
mod rules;
mod source;
mod test_code;
mod tree;
mod violation;
mod workspace;

pub use rules::{
    clippy_bans, direction, file_names, links, lints, machine_paths, module_docs, orphans,
    path_attributes, public_integers, shared_build, tuple_parameters, versions,
};
pub use tree::Tree;
pub use violation::Violation;
