//! Rules, one per file: each has a function `check` from a tree to its violations.

pub mod clippy_bans;
pub mod direction;
pub mod file_names;
pub mod links;
pub mod lints;
pub mod machine_paths;
pub mod module_docs;
pub mod orphans;
pub mod path_attributes;
pub mod public_integers;
pub mod shared_build;
pub mod tuple_parameters;
pub mod versions;
