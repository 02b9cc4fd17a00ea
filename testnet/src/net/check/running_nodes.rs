//! Concurrent queries to all running nodes.

use std::future::Future;
use std::sync::Arc;

use jsonrpsee::http_client::HttpClient;
use tokio::task::JoinSet;

use crate::net::error::NetError;
use crate::net::names::NodeName;
use crate::net::record::Node;
use crate::net::rpc_client::{client, client_with_timeout};

/// Maximum number of concurrent requests per node. Too low: a long chain takes long to
/// compare. Too high: the check puts load on the network.
const CONCURRENT_REQUESTS_MAX: usize = 8;

/// Running node, with an RPC client for it.
#[derive(Clone, Debug)]
pub(super) struct RunningNode {
    pub(super) name: NodeName,
    pub(super) client: HttpClient,
    /// Client with a longer timeout: all nodes encode a full block as JSON at once, on the same cores.
    pub(super) block_client: HttpClient,
}

impl RunningNode {
    pub(super) fn of(node: &Node) -> Result<Self, NetError> {
        let client = client(node)?;
        Ok(Self {
            name: node.name,
            client,
            block_client: client_with_timeout(node, crate::WAIT_TIMEOUT)?,
        })
    }
}

/// Queries every node about every item, several items at a time. The results are in the
/// order of items, and those of one item in the order of nodes.
pub(super) async fn query_all<I, T, F>(
    runners: &[RunningNode],
    things: Vec<I>,
    ask: impl Fn(RunningNode, I) -> F + Clone + Send + Sync + 'static,
) -> Vec<(I, Vec<(NodeName, T)>)>
where
    I: Copy + Send + Sync + 'static,
    T: Send + 'static,
    F: Future<Output = T> + Send,
{
    let things = Arc::new(things);
    let mut asking = JoinSet::new();
    for (number, runner) in runners.iter().enumerate() {
        for lane in 0..CONCURRENT_REQUESTS_MAX.min(things.len()) {
            let (things, runner, ask) = (Arc::clone(&things), runner.clone(), ask.clone());
            asking.spawn(async move {
                let mut answers = Vec::new();
                for index in (lane..things.len()).step_by(CONCURRENT_REQUESTS_MAX) {
                    let answer = ask(runner.clone(), things[index]).await;
                    answers.push((index, number, answer));
                }
                answers
            });
        }
    }
    let mut answers: Vec<_> = asking.join_all().await.into_iter().flatten().collect();
    answers.sort_by_key(|(index, number, _)| (*index, *number));
    let mut all: Vec<_> = things.iter().map(|thing| (*thing, Vec::new())).collect();
    for (index, number, answer) in answers {
        all[index].1.push((runners[number].name, answer));
    }
    all
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::net::names::Role;
    use crate::net::secrets::peer_key;

    /// Returns a node that does not exist and is never called.
    fn runner(number: u8) -> RunningNode {
        let name = NodeName::new(Role::Validator, number);
        let node = Node {
            name,
            cluster: None,
            ip: Ipv4Addr::LOCALHOST,
            key: peer_key(&"net".parse().unwrap(), name),
            args: Vec::new(),
            process: None,
        };
        RunningNode::of(&node).unwrap()
    }

    #[tokio::test]
    async fn every_node_is_queried_about_every_item() {
        let runners = [runner(0), runner(1)];
        let together = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&together);
        let ask = move |runner: RunningNode, thing: usize| {
            let together = Arc::clone(&counter);
            async move {
                let now = together.fetch_add(1, Ordering::SeqCst) + 1;
                tokio::task::yield_now().await;
                together.fetch_sub(1, Ordering::SeqCst);
                assert!(now <= 2 * CONCURRENT_REQUESTS_MAX);
                (runner.name.number(), thing)
            }
        };
        for count in [0, 1, 7, 100] {
            let all = query_all(&runners, (0..count).collect(), ask.clone()).await;
            assert_eq!(all.len(), count);
            for (index, (thing, answers)) in all.into_iter().enumerate() {
                assert_eq!(thing, index);
                let expected = [0, 1].map(|number| {
                    let name = NodeName::new(Role::Validator, number);
                    (name, (number, thing))
                });
                assert_eq!(answers, expected);
            }
        }
    }
}
