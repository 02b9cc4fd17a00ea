//! Data of the chain in the tables of the SQL database, compared with the RPC API.

use pyralog_api::PyralogClient as _;
use pyralog_primitives::Height;
use pyralog_testnet::{Account, NodeCommand, Sandbox, with_test_timeout};
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use crate::hostile::pay;

/// Connects to the database of a node.
pub(crate) async fn connect(sandbox: &Sandbox) -> Client {
    let url = std::fs::read_to_string(sandbox.home().join("sql-endpoint")).unwrap();
    let url = url
        .trim()
        .replace("postgresql://", "postgresql://postgres@");
    let (client, connection) = tokio_postgres::connect(&url, NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

/// Returns the rows of a query, with `|` between the values.
async fn rows(client: &Client, query: &str) -> Vec<String> {
    let messages = client.simple_query(query).await;
    let messages = messages.unwrap_or_else(|error| panic!("{query}: {error:?}"));
    let rows = messages.into_iter().filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => {
            let values: Vec<_> = (0..row.len())
                .map(|column| row.get(column).unwrap_or(""))
                .collect();
            Some(values.join("|"))
        }
        _ => None,
    });
    rows.collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tables_have_the_data_of_the_chain() {
    with_test_timeout(compare()).await;
}

async fn compare() {
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let client = connect(&sandbox).await;
    let sender = [Account::development(0)];
    let address = sender[0].address();
    let mut heights = Vec::new();
    for _ in 0..3 {
        let done = pay(&node, &sender, 1).await;
        heights.push(done[0].0.height);
    }
    let last = *heights.last().unwrap();
    let api = node.client();

    let found = rows(
        &client,
        "SELECT height, transaction_index, id, sender FROM chain.transactions",
    )
    .await;
    assert_eq!(found.len(), 3);
    for (row, height) in found.iter().zip(&heights) {
        let view = api.block(Some(*height)).await.unwrap();
        let transaction = &view.block.transactions[0].body;
        let id = transaction.id();
        assert_eq!(*row, format!("{height}|0|{id}|{address}"));
        let by_id = format!("SELECT height, nonce FROM chain.transactions WHERE id = '{id}'");
        let nonce = transaction.nonce;
        assert_eq!(rows(&client, &by_id).await, [format!("{height}|{nonce}")]);
        let block =
            format!("SELECT id, transaction_count FROM chain.blocks WHERE height = {height}");
        assert_eq!(rows(&client, &block).await, [format!("{}|1", view.id)]);
    }
    let ordered = "SELECT id FROM chain.transactions ORDER BY id";
    let mut ids = rows(&client, ordered).await;
    assert!(ids.is_sorted() && ids.len() == 3, "{ids:?}");
    ids.reverse();
    assert_eq!(rows(&client, &format!("{ordered} DESC")).await, ids);

    let events = "SELECT name, attributes->>'to' FROM chain.events ORDER BY height DESC LIMIT 1";
    assert_eq!(rows(&client, events).await, [format!("transfer|{address}")]);

    let account = api.account(address).await.unwrap();
    let balance = format!("SELECT balance FROM chain.accounts WHERE address = '{address}'");
    assert_eq!(
        rows(&client, &balance).await,
        [account.balance.get().to_string()]
    );
    let earlier = Height::new(heights[0].get() - 1);
    let before = balance.replace(" WHERE", &format!(" AS OF HEIGHT {earlier} WHERE"));
    let whole = format!("SELECT sum(balance) FROM chain.accounts AS OF HEIGHT {earlier}");
    let state = api
        .state(
            pyralog_primitives::state::StateKey::Account { address },
            Some(earlier),
        )
        .await
        .unwrap();
    let expected = state.decoded.unwrap()["balance"]
        .as_str()
        .unwrap()
        .to_owned();
    assert_eq!(rows(&client, &before).await, [expected]);
    assert_eq!(rows(&client, &whole).await.len(), 1);

    let validators = "SELECT address, total FROM chain.validators
        JOIN chain.missed_blocks ON validator = address";
    let validator = node.status().await.validator.unwrap();
    assert_eq!(rows(&client, validators).await, [format!("{validator}|0")]);
    assert!(rows(&client, "SELECT * FROM chain.peers").await.is_empty());
    let count = format!("SELECT count(*) FROM chain.blocks WHERE height <= {last}");
    assert_eq!(rows(&client, &count).await, [last.to_string()]);
    assert!(
        rows(&client, "SELECT * FROM chain.notarizations")
            .await
            .is_empty()
    );
}
