//! Only its sender or the operator can have a transaction with SQL simulated.

use jsonrpsee::http_client::HttpClient;
use pyralog_api::{Hex, PyralogClient, RpcError, simulation_consent};
use pyralog_keys::{AccountIndex, development_key};
use pyralog_primitives::Nonce;
use pyralog_primitives::action::{Action, SqlCommand};
use pyralog_testnet::{Account, NodeCommand, Sandbox};

#[tokio::test]
async fn simulating_sql_needs_the_consent_of_the_sender_or_the_admin_token() {
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let url = format!("http://{}", node.endpoint());
    let public = HttpClient::builder().build(&url).unwrap();
    let [key, stranger] = [0, 1].map(|index| development_key(AccountIndex::new(index).unwrap()));
    let (sender, status) = (Account::of(key.clone()), node.status().await);
    let [body, other] = ["one", "other"].map(|name| {
        let sql = Action::Sql {
            database: name.parse().unwrap(),
            command: SqlCommand::new(vec![0]).unwrap(),
        };
        sender.build_body(&status, Nonce::new(0), vec![sql])
    });
    let consent = simulation_consent(&body).unwrap();

    for signature in [
        None,
        Some(stranger.sign(&consent)),
        Some(key.sign(&simulation_consent(&other).unwrap())),
        Some(sender.sign(body.clone()).signature),
    ] {
        let error = public
            .simulate_transaction(Hex(body.clone()), signature)
            .await
            .unwrap_err();
        assert_eq!(
            RpcError::from_client_error(&error).unwrap().reason,
            "signature_required"
        );
    }
    public
        .simulate_transaction(Hex(body.clone()), Some(key.sign(&consent)))
        .await
        .unwrap();
    let admin = HttpClient::builder()
        .set_headers(node.admin_headers())
        .build(&url)
        .unwrap();
    admin.simulate_transaction(Hex(body), None).await.unwrap();
}
