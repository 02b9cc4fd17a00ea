//! A node as a provider of light blocks.

use std::sync::Arc;
use std::time::Duration;

use pyralog_api::{PyralogClient, RpcErrorKind, Subject};
use pyralog_light::{Provider, ProviderError};
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::light_block::{BLOCK_HISTORY, CompactLightBlock};
use pyralog_primitives::{DurationMs, Height, LeafIndex, TimestampMs};

use super::now;
use crate::node::{NodeClient, RequestError};

/// Delays before a request is repeated to a node that is behind. Too short: a witness that is a block behind confirms
/// nothing. Too long: it delays each request.
const RETRY_DELAYS: [Duration; 4] = [
    Duration::from_millis(50),
    Duration::from_millis(200),
    Duration::from_millis(750),
    Duration::from_secs(2),
];

/// Maximum time to wait for the next block of a witness. Too short: it cannot refute a header with a recent time.
const WAIT_MAX: Duration = Duration::from_secs(30);

pub(super) struct NodeProvider {
    pub(super) node: Arc<NodeClient>,
    /// Longest regular time between two blocks.
    pub(super) block_interval: DurationMs,
}

/// Repeats a request for a short time while it fails for a reason that may pass.
fn with_retries<T>(request: impl Fn() -> Result<T, RequestError>) -> Result<T, ProviderError> {
    let mut delays = RETRY_DELAYS.into_iter();
    loop {
        match (request(), delays.next()) {
            (Ok(response), _) => return Ok(response),
            (Err(RequestError::Rpc(error)), Some(delay)) if error.retryable => {
                std::thread::sleep(delay);
            }
            (Err(RequestError::Rpc(error)), _) if error.kind == RpcErrorKind::NotCommitted => {
                return Err(ProviderError::Behind);
            }
            (
                Err(RequestError::Unreachable {
                    endpoint, problem, ..
                }),
                _,
            ) => {
                let message = format!("cannot reach a node at {} ({problem})", endpoint.url);
                return Err(ProviderError::Unreachable(message));
            }
            (Err(error), _) => return Err(ProviderError::Failed(error.to_string())),
        }
    }
}

impl Provider for NodeProvider {
    fn wait_for_block_after(&mut self, time: TimestampMs) {
        let due = time.get().saturating_add(self.block_interval.get());
        let remaining = Duration::from_millis(due.saturating_sub(now().get()));
        std::thread::sleep(remaining.min(WAIT_MAX));
    }

    fn light_block(
        &mut self,
        height: Option<Height>,
        base: Option<Height>,
    ) -> Result<CompactLightBlock, ProviderError> {
        with_retries(|| {
            Ok(self
                .node
                .request(|client| client.light_block(height, base))?
                .0)
        })
    }

    fn history_proof(&mut self, height: Height) -> Result<ChainProof, ProviderError> {
        let index = LeafIndex::new(height.get().saturating_sub(1));
        let subject = Subject::JournalEntry {
            journal: BLOCK_HISTORY,
            index,
        };
        with_retries(|| {
            Ok(self
                .node
                .request(|client| client.light_proof(subject.clone()))?
                .0)
        })
    }
}
