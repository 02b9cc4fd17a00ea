//! Transfers whose finality a node has acknowledged.

use jsonrpsee::http_client::{HttpClient, HttpClientBuilder};
use pyralog_api::{Hex, PyralogClient};
use pyralog_primitives::{Amount, DurationMs};
use pyralog_testnet::Account;
use pyralog_testnet::net::{AcknowledgedTransaction, Net};

/// Timeout, longer than any block takes, also with a validator down.
const WAIT: DurationMs = DurationMs::new(50_000);

pub(crate) fn client(net: &Net, node: &str) -> HttpClient {
    let builder = HttpClientBuilder::default().request_timeout(std::time::Duration::from_mins(1));
    builder.build(net.url(node).unwrap()).unwrap()
}

/// Returns a client with the admin token of a node.
pub(crate) fn admin_client(net: &Net, node: &str) -> HttpClient {
    let headers = net.admin_headers(node).unwrap();
    let builder = HttpClientBuilder::default().set_headers(headers);
    builder.build(net.url(node).unwrap()).unwrap()
}

/// Submits this many transfers to a node, each after the previous one is final, and
/// records the acknowledgements.
pub(crate) async fn pay(net: &Net, node: &str, count: usize) {
    let client = client(net, node);
    let (from, to) = (Account::development(0), Account::development(1));
    for _ in 0..count {
        let status = client.node_status().await.unwrap();
        let nonce = client.next_nonce(from.address()).await.unwrap();
        let payment = from.sign_payment(&status, nonce, to.address(), Amount::new(7));
        let id = payment.id();
        client.submit_transaction(Hex(payment)).await.unwrap();
        let status = client.wait_transaction(id, WAIT, None).await.unwrap();
        let told = AcknowledgedTransaction::from_status(id, &status);
        let told = told.unwrap_or_else(|| panic!("{node} did not make it final: {status:?}"));
        net.record_acknowledged(&[told]).unwrap();
    }
}
