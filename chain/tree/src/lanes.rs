//! Batch hashing of dirty nodes.
//!
//! A single page cannot fill the SIMD lanes of BLAKE3. So all dirty pages are collected by
//! layer, and hashed from the deepest layer up, one level at a time across all pages of the
//! layer.

use pyralog_primitives::Domain;
use pyralog_primitives::kernel::{RawHash, RawPair, concat_hashes, hash_pairs};

use crate::entry::EMPTY_HASH;
use crate::page::{DirtyParts, InnerPage, Link, Nodes, PositionSet, TOP, WIDTH, level, link_index};
use crate::page_pool::unshared_mut;
use crate::subtree_batch::{Subtree, subtree_roots};

/// Page to hash.
struct Job<'p> {
    /// Dirty forks.
    forks: PositionSet,
    nodes: Nodes<'p>,
    /// Index of the parent page in the layer above, and the position of this page in it.
    parent: usize,
    position: usize,
}

/// Destination of the root of a leaf page.
struct Target {
    layer: usize,
    job: usize,
    position: usize,
}

/// Dirty pages by layer.
#[derive(Default)]
struct Layers<'p> {
    jobs: Vec<Vec<Job<'p>>>,
    subtrees: Vec<Subtree<'p>>,
    targets: Vec<Target>,
}

/// Hashes all dirty nodes in and below a page at `depth`. Returns the root of the page.
pub(crate) fn hash_page(page: &mut InnerPage, depth: usize) -> RawHash {
    let mut layers = Layers::default();
    layers.collect(page, depth, (0, 0, TOP));
    layers.hash_leaf_pages();
    layers.hash_layers();
    *page.node(TOP)
}

impl<'p> Layers<'p> {
    /// Adds a page and the dirty pages below it. `at` is its layer, the index of its parent
    /// page, and its position there.
    fn collect(&mut self, page: &'p mut InnerPage, depth: usize, at: (usize, usize, usize)) {
        let (layer, parent, position) = at;
        if self.jobs.len() == layer {
            self.jobs.push(Vec::new());
        }
        let job = self.jobs[layer].len();
        let DirtyParts {
            ends,
            forks,
            nodes,
            links,
        } = page.take_dirty();
        self.jobs[layer].push(Job {
            forks,
            nodes,
            parent,
            position,
        });
        let mut links = links.each_mut().map(Some);
        for position in ends.iter() {
            let depth = depth + level(position);
            let link = links[link_index(position)].take();
            match link.expect("each link belongs to one position") {
                Link::Empty => self.jobs[layer][job].nodes.set(position, &EMPTY_HASH),
                Link::LeafPage(leaf) => {
                    self.targets.push(Target {
                        layer,
                        job,
                        position,
                    });
                    let entries = leaf.entries();
                    self.subtrees.push(Subtree { entries, depth });
                }
                Link::InnerPage(page) => {
                    self.collect(unshared_mut(page), depth, (layer + 1, job, position));
                }
            }
        }
    }

    fn hash_leaf_pages(&mut self) {
        let roots = subtree_roots(&self.subtrees);
        for (target, root) in self.targets.iter().zip(&roots) {
            let job = &mut self.jobs[target.layer][target.job];
            job.nodes.set(target.position, root);
        }
    }

    fn hash_layers(&mut self) {
        let mut row = LevelBuffers::default();
        while let Some(mut jobs) = self.jobs.pop() {
            for first in [WIDTH / 2, WIDTH / 4, TOP] {
                row.hash(&mut jobs, PositionSet::of_level(first));
            }
            if let Some(above) = self.jobs.last_mut() {
                for job in &jobs {
                    above[job.parent]
                        .nodes
                        .set(job.position, job.nodes.get(TOP));
                }
            }
        }
    }
}

/// Reused buffers for one level of forks across many pages.
#[derive(Default)]
struct LevelBuffers {
    pairs: Vec<RawPair>,
    hashes: Vec<RawHash>,
}

impl LevelBuffers {
    fn hash(&mut self, jobs: &mut [Job<'_>], row: PositionSet) {
        self.pairs.clear();
        for job in &*jobs {
            let pair = |position| {
                concat_hashes(job.nodes.get(2 * position), job.nodes.get(2 * position + 1))
            };
            self.pairs
                .extend(job.forks.intersection(row).iter().map(pair));
        }
        self.hashes.resize(self.pairs.len(), EMPTY_HASH);
        hash_pairs(Domain::StateNode, &self.pairs, &mut self.hashes);
        let mut hashes = self.hashes.iter();
        for job in jobs {
            for (position, hash) in job.forks.intersection(row).iter().zip(&mut hashes) {
                job.nodes.set(position, hash);
            }
        }
    }
}
