//! Merkle anti-entropy: finds the rows in which a peer differs, whatever the version vectors say.
//!
//! Version vectors miss changes after a site was restored from a backup, or lost for good. The tree
//! has a node for each prefix of row ids. A node is the sum of its leaves, so a database computes it with
//! one aggregate query. Sums detect accidental divergence; they are not collision-resistant.

use super::pull::Delta;
use super::row::RowId;
use super::store::SiteReader;
use crate::MultisiteError;

/// Depth-first comparison with a peer. It has at most 256 nodes for each level.
#[derive(Debug)]
pub(crate) struct Repair {
    nodes: Vec<Node>,
    /// Rows that differ, and are not merged yet.
    ids: Vec<RowId>,
    /// Number of the first `ids`, which the last delta does not have.
    unfetched: usize,
}

/// Node that differs.
#[derive(Debug)]
struct Node {
    prefix: Vec<u8>,
    /// Rows of the peer under the node.
    rows: u64,
}

impl Repair {
    /// Begins at the root.
    pub(crate) fn new() -> Self {
        let root = Node {
            prefix: Vec::new(),
            rows: u64::MAX,
        };
        Self {
            nodes: vec![root],
            ids: Vec::new(),
            unfetched: 0,
        }
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.nodes.is_empty() && self.ids.is_empty()
    }

    /// Drops the rows of the delta that the last step has returned. Otherwise they are fetched again.
    pub(crate) fn on_merged(&mut self) {
        self.ids.truncate(self.unfetched);
    }

    /// Compares a node, or fetches at most `limit` rows that differ. A node with at most that many rows is
    /// compared row by row. A failed step may be repeated.
    pub(crate) async fn step(
        &mut self,
        local: &mut impl SiteReader,
        peer: &mut impl SiteReader,
        limit: usize,
    ) -> Result<Option<Delta>, MultisiteError> {
        if self.ids.len() >= limit || self.nodes.is_empty() {
            let rest = self.ids.len().saturating_sub(limit);
            let site = local.site().await?;
            site.check_peer(&peer.site().await?)?;
            let delta = Delta::fetch(&site, peer, &self.ids[rest..]).await?;
            self.unfetched = rest;
            return Ok(Some(delta));
        }
        let Node { prefix, rows } = self.nodes.last().expect("there are nodes");
        let mut children = Vec::new();
        if *rows <= limit as u64 || prefix.len() == size_of::<RowId>() {
            // The node may have grown since. The next repair finds the rest.
            let remote = peer.digests(prefix, 2 * limit).await?;
            let known = local.digests(prefix, 2 * limit).await?;
            let differing = remote.iter().filter(|(id, it)| known.get(id) != Some(it));
            self.ids.extend(differing.map(|(id, _)| *id));
        } else {
            let remote = peer.children(prefix).await?;
            let known = local.children(prefix).await?;
            for (byte, summary) in remote {
                if known.get(&byte) != Some(&summary) {
                    let prefix = [prefix.as_slice(), &[byte]].concat();
                    let rows = summary.rows;
                    children.push(Node { prefix, rows });
                }
            }
        }
        self.nodes.pop();
        self.nodes.extend(children);
        Ok(None)
    }
}
