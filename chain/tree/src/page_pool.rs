//! Pool of unused pages.
//!
//! While an old version exists, an update copies about two pages for each change, and the
//! oldest version returns as many when it is dropped. A general allocator would take longer
//! than the rest of the update. The pool is only an optimization: if it is empty, pages are
//! allocated; if it is full, they are freed.

use std::sync::Arc;

use crate::entry::Entry;
use crate::page::{InnerPage, LeafPage, Link};

/// Maximum number of pooled pages of each kind, about 20 MiB in all. Lower than the number of
/// pages that a block changes: the allocator is used for the rest. Too high: unused memory is
/// retained.
const POOLED_PAGE_COUNT_MAX: usize = 1 << 14;

/// Unused pages for the versions of one tree. They are not shared, and the inner ones have no
/// links.
#[derive(Default)]
pub(crate) struct PagePool {
    leaves: Vec<Arc<LeafPage>>,
    inners: Vec<Arc<InnerPage>>,
}

impl PagePool {
    #[cfg(test)]
    pub(crate) fn count(&self) -> usize {
        self.leaves.len() + self.inners.len()
    }

    /// Adds the pages of another pool.
    pub(crate) fn merge(&mut self, other: Self) {
        let inners = other.inners.into_iter();
        inners.for_each(|page| recycle(&mut self.inners, page));
        let leaves = other.leaves.into_iter();
        leaves.for_each(|page| recycle(&mut self.leaves, page));
    }

    /// Returns an empty inner page.
    pub(crate) fn new_inner(&mut self) -> Arc<InnerPage> {
        let mut page = self.inners.pop().unwrap_or_default();
        unshared_mut(&mut page).clear();
        page
    }

    /// Returns a page for writing. If another version shares it, replaces it with a copy
    /// first.
    pub(crate) fn make_mut<'p>(&mut self, page: &'p mut Arc<InnerPage>) -> &'p mut InnerPage {
        if Arc::get_mut(page).is_none() {
            let mut copy = self.inners.pop().unwrap_or_default();
            unshared_mut(&mut copy).copy_from(page);
            *page = copy;
        }
        unshared_mut(page)
    }

    /// Writes the entries to the leaf page of a link. The page is reused if no other version
    /// shares it.
    pub(crate) fn write_leaf(&mut self, link: &mut Link, entries: &[Entry]) {
        if entries.is_empty() {
            *link = Link::Empty;
        } else if let Link::LeafPage(page) = link
            && let Some(page) = Arc::get_mut(page)
        {
            page.put(entries);
        } else {
            let mut page = self.leaves.pop().unwrap_or_default();
            unshared_mut(&mut page).put(entries);
            *link = Link::LeafPage(page);
        }
    }

    /// Reclaims all pages below a page that no other version shares.
    pub(crate) fn reclaim(&mut self, page: &mut Arc<InnerPage>) {
        let Some(page) = Arc::get_mut(page) else {
            return;
        };
        for link in &mut page.links {
            match std::mem::take(link) {
                Link::Empty => {}
                Link::LeafPage(mut leaf) => {
                    if Arc::get_mut(&mut leaf).is_some() {
                        recycle(&mut self.leaves, leaf);
                    }
                }
                Link::InnerPage(mut inner) => {
                    self.reclaim(&mut inner);
                    if Arc::get_mut(&mut inner).is_some() {
                        recycle(&mut self.inners, inner);
                    }
                }
            }
        }
    }
}

fn recycle<P>(pages: &mut Vec<Arc<P>>, page: Arc<P>) {
    if pages.len() < POOLED_PAGE_COUNT_MAX {
        pages.push(page);
    }
}

/// Returns a page for writing that an update has created or copied, and that is therefore not
/// shared.
pub(crate) fn unshared_mut<P>(page: &mut Arc<P>) -> &mut P {
    Arc::get_mut(page).expect("a page that an update changed is not shared")
}
