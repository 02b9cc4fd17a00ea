//! State of a running node at one moment, for `top` and `doctor`.

use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use jsonrpsee::core::ClientError;
use pyralog_api::{HealthView, NodeStatus, PeersView, PyralogClient, ValidatorView};
use pyralog_primitives::codec::Canonical as _;
use pyralog_primitives::state::{MissedBlocksState, StateKey};
use pyralog_primitives::{Address, Height, TimestampMs};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use pyralog_sdk::{NodeClient, RequestError};

use super::network::MISSED_COUNT_MAX;

/// Number of concurrent requests. Too low: many validators take long over a slow link. Too high: connections.
const REQUEST_COUNT_MAX: usize = 8;

/// Responses of a node. Their text is untrusted.
#[derive(Clone, Serialize)]
pub(super) struct NodeReport {
    pub(super) status: NodeStatus,
    pub(super) health: HealthView,
    /// In descending order of power.
    pub(super) validators: Vec<Validator>,
    pub(super) peers: PeersView,
}

#[derive(Clone, Serialize)]
pub(super) struct Validator {
    #[serde(flatten)]
    pub(super) view: ValidatorView,
    /// Set if it is the node itself, or one of its peers.
    pub(super) is_connected: bool,
    /// Set if it has signed a recent block, and no stall waits for it.
    pub(super) is_signing: bool,
    pub(super) missed_blocks: u64,
    pub(super) missed_in_row: u64,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct BlockSummary {
    pub(super) height: Height,
    pub(super) time: TimestampMs,
    pub(super) proposer: Address,
    pub(super) transactions: u32,
}

impl NodeReport {
    pub(super) fn fetch(node: &NodeClient) -> Result<Self, RequestError> {
        let status = node.request(PyralogClient::node_status)?;
        let peers = node.request(PyralogClient::peers)?;
        let views = node.request(PyralogClient::validators)?.validators;
        let missed: Vec<_> = node.request(|client| {
            let key = |view: &ValidatorView| StateKey::MissedBlocks {
                validator: view.address,
            };
            let requests = stream::iter(&views).map(move |view| client.state(key(view), None));
            requests.buffered(REQUEST_COUNT_MAX).try_collect()
        })?;
        let validators = views.into_iter().zip(missed).map(|(view, state)| {
            let missed = state
                .value
                .and_then(|value| MissedBlocksState::decode(&value).ok());
            let missed = missed.unwrap_or_default();
            let is_peer = peers
                .connected
                .iter()
                .any(|peer| peer.validator == Some(view.public_key));
            Validator {
                is_connected: is_peer || status.validator == Some(view.address),
                is_signing: missed.missed_in_row.get() < MISSED_COUNT_MAX
                    && !status
                        .stall
                        .as_ref()
                        .is_some_and(|stall| stall.is_missing(&view.address)),
                missed_blocks: missed.missed.get(),
                missed_in_row: missed.missed_in_row.get(),
                view,
            }
        });
        let mut validators: Vec<_> = validators.collect();
        validators.sort_by(|one, other| {
            (other.view.power, &one.view.name).cmp(&(one.view.power, &other.view.name))
        });
        Ok(Self {
            // Last, so that its time is recent.
            health: node.request(PyralogClient::health)?,
            status,
            validators,
            peers,
        })
    }
}

/// Returns up to `count` blocks below a height, the highest first.
pub(super) fn read_blocks(
    node: &NodeClient,
    before: u64,
    count: u64,
) -> Result<Vec<BlockSummary>, RequestError> {
    let query = format!(
        "{{ blocks(before: \"{before}\", limit: {count}) {{ height time proposer transactions: transactionCount }} }}"
    );
    node.request(async |client| {
        let response: Value = serde_json::from_str(client.graphql(query, None, None).await?.get())?;
        match response["errors"][0]["message"].as_str() {
            Some(message) => Err(ClientError::Custom(crate::describe::sanitize(message))),
            None => Ok(Vec::deserialize(&response["data"]["blocks"])?),
        }
    })
}
