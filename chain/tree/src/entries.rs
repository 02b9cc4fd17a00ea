//! Iterator over the entries of a version, sorted by key.

use crate::entry::Entry;
use crate::page::{InnerPage, Link};

/// Iterator over all pages. The links of a page are sorted by key.
pub(crate) struct Entries<'t> {
    leaf: std::slice::Iter<'t, Entry>,
    /// Remaining links of each page on the current path.
    links: Vec<std::slice::Iter<'t, Link>>,
}

impl<'t> Entries<'t> {
    pub(crate) fn of(top: &'t InnerPage) -> Self {
        Self {
            leaf: [].iter(),
            links: vec![top.links.iter()],
        }
    }
}

impl<'t> Iterator for Entries<'t> {
    type Item = &'t Entry;

    fn next(&mut self) -> Option<&'t Entry> {
        loop {
            if let Some(entry) = self.leaf.next() {
                return Some(entry);
            }
            match self.links.last_mut()?.next() {
                None => {
                    self.links.pop();
                }
                Some(Link::InnerPage(page)) => self.links.push(page.links.iter()),
                Some(link) => self.leaf = link.entries().iter(),
            }
        }
    }
}
