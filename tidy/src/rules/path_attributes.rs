//! Rule: no module has a `path` attribute, so the name of a module leads to its file, and each file
//! belongs to one crate.

use syn::ItemMod;
use syn::visit::{self, Visit};

use crate::source::{Source, Sources};
use crate::{Tree, Violation};

/// Finds modules with a `path` attribute.
pub fn check(tree: &Tree) -> Vec<Violation> {
    let sources = Sources::of(tree);
    let mut found = sources.unreadable.clone();
    for source in &sources.files {
        let found = &mut found;
        PathAttributes { source, found }.visit_file(&source.syntax);
    }
    found
}

/// Visitor of the modules of a file.
struct PathAttributes<'a> {
    source: &'a Source<'a>,
    found: &'a mut Vec<Violation>,
}

impl<'file> Visit<'file> for PathAttributes<'_> {
    fn visit_item_mod(&mut self, module: &'file ItemMod) {
        if module.attrs.iter().any(|own| own.path().is_ident("path")) {
            self.found.push(self.source.violation(
                module.ident.span().start().line,
                "module with a `path` attribute; name the file after the module, or move shared \
                 test code to testnet/fixtures",
            ));
        }
        visit::visit_item_mod(self, module);
    }
}
