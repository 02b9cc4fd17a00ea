//! Sources of light blocks, and bisection over one of them.

use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::light_block::{CompactLightBlock, LightBlock};
use pyralog_primitives::{Height, TimestampMs};

use crate::client::LightError;
use crate::verifier::{Options, TrustedState, VerifyError, verify_step};

/// Maximum number of light blocks that one bisection requests. Too low: clients of a network whose
/// validators change quickly need a newer checkpoint. Too high: a provider keeps a client busy for long.
pub(crate) const REQUEST_COUNT_MAX: usize = 1_024;

/// Untrusted source of light blocks, usually a node.
pub trait Provider {
    /// Returns the light block of a height; without one, the latest. Its validator sets are differences to the
    /// next validators of height `base`; without one, they are complete.
    fn light_block(
        &mut self,
        height: Option<Height>,
        base: Option<Height>,
    ) -> Result<CompactLightBlock, ProviderError>;

    /// Returns the proof of a block's id in the [journal of block ids](pyralog_primitives::light_block::BLOCK_HISTORY).
    fn history_proof(&mut self, height: Height) -> Result<ChainProof, ProviderError>;

    /// Waits until a provider that follows the chain can be expected to have a block of a later time.
    fn wait_for_block_after(&mut self, _time: TimestampMs) {}
}

/// Error of a request to a provider.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProviderError {
    /// The provider does not have the height yet.
    #[error("the node has not reached the requested height")]
    Behind,
    /// The response is not the requested one.
    #[error(
        "the node has returned a height other than the requested one, or an invalid validator set"
    )]
    WrongResponse,
    /// There is no connection to the provider.
    #[error("{0}")]
    Unreachable(String),
    /// The request has failed.
    #[error("{0}")]
    Failed(String),
}

/// Requests a light block that is above the trusted state, or the latest one.
pub(crate) fn fetch(
    provider: &mut impl Provider,
    height: Option<Height>,
    trusted: &TrustedState,
) -> Result<LightBlock, ProviderError> {
    let block = provider.light_block(height, Some(trusted.height))?;
    if height.is_some_and(|height| height != block.header.height) {
        return Err(ProviderError::WrongResponse);
    }
    let block = block.expand(Some(&trusted.next_validators));
    block.ok_or(ProviderError::WrongResponse)
}

/// Verifies `target` from a trusted state. Returns the blocks that lead to it, in ascending order and with
/// `target` as the last.
pub(crate) fn bisect(
    provider: &mut impl Provider,
    trusted: &TrustedState,
    target: LightBlock,
    options: &Options,
    now: TimestampMs,
) -> Result<Vec<LightBlock>, LightError> {
    let (mut trusted, mut trace) = (trusted.clone(), Vec::new());
    // Each block is at half the distance of the one before it, so there are at most 64.
    let mut pending = vec![target];
    let mut request_count = 0;
    while let Some(block) = pending.pop() {
        match verify_step(&trusted, &block, options, now) {
            Ok(()) => {
                trusted = TrustedState::after(&block);
                trace.push(block);
            }
            Err(VerifyError::NotEnoughTrust { height }) => {
                request_count += 1;
                if request_count > REQUEST_COUNT_MAX {
                    return Err(LightError::TooManySteps);
                }
                // Strictly between the two: the next height needs no skipping.
                let pivot = Height::new(trusted.height.get().midpoint(height.get()));
                let pivot = fetch(provider, Some(pivot), &trusted)?;
                pending.extend([block, pivot]);
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(trace)
}
