//! Submits a signed transaction.

use pyralog_api::{Hex, PyralogClient, SubmitResponse};
use pyralog_primitives::transaction::Transaction;

use super::SendError;
use crate::error::Error;
use crate::node::NodeClient;

/// Submits a transaction. If no response arrives, the node may have received it.
pub fn submit(node: &NodeClient, transaction: Transaction) -> Result<SubmitResponse, Error> {
    let id = transaction.id();
    let submitted = node.request(|client| client.submit_transaction(Hex(transaction)));
    let submitted = submitted.map_err(|problem| {
        if problem.is_unsent() {
            SendError::from_submission(problem)
        } else {
            let problem = Box::new(problem);
            SendError::MaybeSubmitted { id, problem }.into()
        }
    })?;
    // The id is a hash that the client computed, so the one in the response is ignored.
    Ok(SubmitResponse {
        transaction: id,
        ..submitted
    })
}
