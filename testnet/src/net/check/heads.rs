//! Latest blocks that the nodes report.

use std::collections::BTreeMap;
use std::time::Duration;

use pyralog_api::{NodeStatus, PyralogClient};
use pyralog_primitives::{BlockId, Height, StateRoot};
use tokio::time::{Instant, sleep};

use super::running_nodes::{RunningNode, query_all};
use crate::net::names::NodeName;

/// Polling interval. Each response with a new block is stored, so this bounds the memory:
/// ten heads per node and second.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Block that was the latest of a node, and the state root after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) node: NodeName,
    pub(super) block: BlockId,
    pub(super) state_root: StateRoot,
}

/// Latest status of each node, and all heads that any node reported.
#[derive(Debug, Default)]
pub(super) struct Heads {
    last: BTreeMap<NodeName, NodeStatus>,
    seen: BTreeMap<Height, Head>,
    contradiction: Option<String>,
}

impl Heads {
    /// Queries the status of all nodes once. Fails if a node does not respond.
    pub(super) async fn query_all(&mut self, runners: &[RunningNode]) -> Result<(), String> {
        let ask = |runner: RunningNode, ()| async move { runner.client.node_status().await };
        let mut silent = Vec::new();
        for (node, answer) in query_all(runners, vec![()], ask).await.remove(0).1 {
            match answer {
                Ok(status) => self.record_status(node, status),
                Err(error) => silent.push(format!("{node} does not respond: {error}")),
            }
        }
        if silent.is_empty() {
            Ok(())
        } else {
            Err(silent.join("; "))
        }
    }

    /// Polls until all nodes have reached a height, or until `end`.
    pub(super) async fn wait_for_height(
        &mut self,
        height: Height,
        runners: &[RunningNode],
        end: Instant,
    ) -> Result<(), String> {
        loop {
            if self.behind(height).is_empty() {
                return Ok(());
            }
            let is_over = Instant::now() >= end;
            let asked = self.query_all(runners).await;
            let behind = self.behind(height);
            match asked {
                Err(silent) if is_over => return Err(silent),
                Ok(()) if is_over && !behind.is_empty() => return Err(behind.join("; ")),
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }

    fn behind(&self, height: Height) -> Vec<String> {
        let behind = self
            .last
            .iter()
            .filter(|(_, status)| status.height < height);
        let behind = behind.map(|(node, status)| format!("{node} is at height {}", status.height));
        behind.collect()
    }

    fn record_status(&mut self, node: NodeName, status: NodeStatus) {
        let head = Head {
            node,
            block: status.block,
            state_root: status.state_root,
        };
        let first = *self.seen.entry(status.height).or_insert(head);
        if (first.block, first.state_root) != (head.block, head.state_root) {
            let (height, first_node) = (status.height, first.node);
            self.contradiction.get_or_insert_with(|| {
                format!(
                    "different heads at height {height}: {first_node} has block {} and state {}, \
                     {node} has block {} and state {}",
                    first.block, first.state_root, head.block, head.state_root
                )
            });
        }
        self.last.insert(node, status);
    }

    /// Returns the highest height of all nodes.
    pub(super) fn highest(&self) -> Height {
        let heights = self.last.values().map(|status| status.height);
        heights.max().unwrap_or(Height::new(0))
    }

    /// Returns the range of heights that a node has: from its oldest retained block to
    /// its latest one.
    pub(super) fn range(&self, node: NodeName) -> Option<(Height, Height)> {
        let status = self.last.get(&node)?;
        Some((status.oldest, status.height))
    }

    /// Returns the head that a node reported at this height.
    pub(super) fn at(&self, height: Height) -> Option<&Head> {
        self.seen.get(&height)
    }

    /// Returns the first contradiction between two nodes, if any.
    pub(super) fn contradiction(&self) -> Option<&str> {
        self.contradiction.as_deref()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use pyralog_primitives::Hash;

    use super::*;
    use crate::net::names::Role;

    pub(crate) fn status(height: u64, block: u8, state: u8) -> NodeStatus {
        let hash = |byte| Hash::new([byte; 32]).to_string();
        let view = serde_json::json!({
            "version": "0.1.0",
            "chain_id": "dev-net",
            "genesis": hash(0),
            "consensus": "pbft",
            "height": height.to_string(),
            "block": hash(block),
            "time": "0",
            "state_root": hash(state),
            "oldest": "0",
            "syncing": false,
            "peers": 3,
            "pending": 0,
            "base_fee": "100",
            "suggested_tip": "0",
            "validator": null,
        });
        serde_json::from_value(view).unwrap()
    }

    impl Heads {
        /// Returns the heads after this response of a single node.
        pub(crate) fn with(node: NodeName, status: NodeStatus) -> Self {
            let mut heads = Self::default();
            heads.record_status(node, status);
            heads
        }
    }

    pub(crate) fn validator(number: u8) -> NodeName {
        NodeName::new(Role::Validator, number)
    }

    #[test]
    fn two_states_after_one_block_are_a_contradiction_of_heads() {
        for (block, state, is_wrong) in [(1, 1, false), (2, 1, true), (1, 2, true)] {
            let mut heads = Heads::default();
            heads.record_status(validator(0), status(5, 1, 1));
            heads.record_status(validator(1), status(6, 7, 7));
            heads.record_status(validator(1), status(5, block, state));
            let found = heads.contradiction().is_some_and(|text| {
                text.contains("at height 5: validator-0") && text.contains("validator-1 has")
            });
            assert_eq!(found, is_wrong);
        }
    }

    #[test]
    fn nodes_that_are_behind_are_named() {
        let mut heads = Heads::default();
        heads.record_status(validator(0), status(5, 1, 1));
        heads.record_status(validator(1), status(4, 2, 2));
        assert_eq!(heads.highest(), Height::new(5));
        assert_eq!(heads.behind(Height::new(5)), ["validator-1 is at height 4"]);
        assert!(heads.behind(Height::new(4)).is_empty());
        assert_eq!(heads.behind(Height::new(6)).len(), 2);
    }
}
