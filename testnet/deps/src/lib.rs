//! Depends on every third-party dependency of the workspace, and has no code.
//!
//! Cargo compiles a package with the features that the *selected* crates need, so each selection of crates would
//! compile its own variant of many packages. Every development build selects this crate too, and so gets one variant.
//!
//! Invariants, which `tidy` checks: the list is complete, and no crate depends on this one.
