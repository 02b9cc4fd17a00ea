//! Keys and progress for [the transactions](pyralog_sdk::sending) of commands.
//!
//! Invariants:
//! - a public development key neither signs nor receives tokens, unless the genesis
//!   document shows that the network is for development;
//! - the id of a transaction is printed before it is submitted. If no response arrives,
//!   the error says that the transaction may have been submitted, never that it failed;
//! - a transaction is signed again with another nonce only after the node rejected the
//!   first, or already had an identical one from another program.

mod network;
mod signer;

use pyralog_api::TransactionStatus;
use pyralog_primitives::TransactionId;
use pyralog_sdk::sending::WaitOptions;
use pyralog_sdk::{NodeClient, RequestError};
use pyralog_terminal::Console;

pub(crate) use network::Network;
pub(crate) use signer::Signer;

/// Waits until a transaction reaches the wanted state, and shows the progress.
pub(crate) fn wait(
    node: &NodeClient,
    id: TransactionId,
    wanted: WaitOptions,
    console: &Console,
) -> Result<TransactionStatus, RequestError> {
    let status = pyralog_sdk::sending::wait(node, id, wanted, |waited| {
        let (state, seconds, max) = (wanted.state_name(), waited.as_secs(), wanted.timeout);
        console.progress(format_args!(
            "waiting until the transaction is {state}: {seconds}s of {max}"
        ));
    });
    console.clear_progress();
    status
}
