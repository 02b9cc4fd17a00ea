//! Rule: a named function does not take a tuple apart in its parameter list.
//!
//! The caller of such a function sees no names. Closures are exempt, because iterators yield tuples.

use syn::spanned::Spanned as _;
use syn::visit::{self, Visit};
use syn::{FnArg, Pat};

use crate::source::Sources;
use crate::{Tree, Violation};

const MESSAGE: &str = "a parameter is a tuple; use plain parameters, or a struct with named fields";

/// Finds parameters with a tuple pattern, also in tests.
pub fn check(tree: &Tree) -> Vec<Violation> {
    let sources = Sources::of(tree);
    let mut found = sources.unreadable.clone();
    for source in &sources.files {
        let mut parameters = TupleParameters::default();
        parameters.visit_file(&source.syntax);
        found.extend(
            parameters
                .lines
                .iter()
                .map(|line| source.violation(*line, MESSAGE)),
        );
    }
    found
}

/// Visitor that collects the lines of tuple parameters.
#[derive(Default)]
struct TupleParameters {
    lines: Vec<usize>,
}

impl Visit<'_> for TupleParameters {
    fn visit_fn_arg(&mut self, parameter: &FnArg) {
        if let FnArg::Typed(typed) = parameter
            && is_tuple(&typed.pat)
        {
            self.lines.push(typed.pat.span().start().line);
        }
        visit::visit_fn_arg(self, parameter);
    }
}

fn is_tuple(pattern: &Pat) -> bool {
    match pattern {
        // Trait methods take `()` where an associated type is empty.
        Pat::Tuple(tuple) => !tuple.elems.is_empty(),
        Pat::Reference(reference) => is_tuple(&reference.pat),
        _ => false,
    }
}
