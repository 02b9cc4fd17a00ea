//! REST interface. `make fuzz-api` compares all responses with the `OpenAPI` document.

use pyralog_api::Hex;
use pyralog_primitives::{Amount, Nonce};
use pyralog_testnet::{Account, NodeCommand, Sandbox, eventually};
use serde_json::{Value, json};

use crate::wire::{HttpResponse, exchange, get, post_to};

fn parse(response: &HttpResponse) -> (u16, Value) {
    (
        response.status,
        serde_json::from_str(&response.body).unwrap(),
    )
}

#[tokio::test]
async fn routes_return_results_and_typed_errors() {
    let sandbox = Sandbox::new();
    let command = NodeCommand::development(&sandbox).set("node.roles=network");
    let node = command.start().await.unwrap();
    let get = async |path: &str| parse(&get(node.endpoint(), path).await);
    let post =
        async |path, body: &str| parse(&exchange(node.endpoint(), &post_to(path, "", body)).await);

    let (sender, to) = (Account::development(0), Account::development(1).address());
    let payment = sender.sign_payment(&node.status().await, Nonce::new(0), to, Amount::new(7));
    let (status, submitted) = post(
        "/v1/transactions",
        &json!({ "transaction": Hex(payment.clone()) }).to_string(),
    )
    .await;
    assert_eq!(
        (status, &submitted["transaction"]),
        (200, &json!(payment.id()))
    );
    let receipt = format!("/v1/transactions/{}/receipt", payment.id());
    eventually("the receipt", async || {
        (get(&receipt).await.0 == 200).then_some(())
    })
    .await;
    assert_eq!(
        get(&format!("/v1/accounts/{to}")).await.1["balance"],
        "1000000000000007"
    );
    assert_eq!(
        get("/v1/namespaces/a/entries?limit=5&start=00").await.1["entries"],
        json!([])
    );
    assert_eq!(get("/openapi.json").await.1["openapi"], "3.1.0");

    for (path, status, reason) in [
        ("/v1/blocks/999999", 404, "not_committed"),
        ("/v1/blocks/x", 400, "wrong_parameters"),
        ("/v1/blocks/1?height=2", 400, "wrong_parameters"),
        ("/v1/status?verbose=1", 400, "wrong_parameters"),
        (
            "/v1/namespaces/a/entries?limit=101",
            400,
            "too_many_entries",
        ),
        (
            "/v1/light-block?base=18446744073709551615",
            404,
            "not_committed",
        ),
        ("/v1/nothing", 404, "unknown_path"),
        ("/v1/proofs", 405, "wrong_http_method"),
    ] {
        let (found, error) = get(path).await;
        assert_eq!(
            (found, &error["data"]["reason"]),
            (status, &json!(reason)),
            "{path}"
        );
    }
    assert_eq!(post("/v1/state", "[").await.0, 400);
}
