//! Method `pyralog_abciQuery`: queries to the ABCI application, over a connection of their own.

use std::time::Duration;

use pyralog_abci::{Client, proto};
use pyralog_api::{AbciQueryResult, RpcError, RpcErrorKind};
use pyralog_primitives::Height;
use pyralog_primitives::text::encode_hex;
use tokio::sync::Mutex;

use crate::context::RpcContext;
use crate::errors::internal_error;

/// Timeout of a query, with the wait for earlier ones. Too low: large queries fail. Too high: requests pile up.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Connection for queries, opened on demand.
pub struct AppQueries {
    address: String,
    client: Mutex<Option<Client>>,
}

impl AppQueries {
    /// Creates a client of the application at an address.
    pub fn new(address: &str) -> Self {
        Self {
            address: address.to_owned(),
            client: Mutex::default(),
        }
    }
}

pub(crate) async fn query(
    context: &RpcContext,
    path: String,
    data: Vec<u8>,
) -> Result<AbciQueryResult, RpcError> {
    let app = context.app.as_ref().ok_or_else(|| {
        RpcError::new(
            RpcErrorKind::NotFound,
            "no_application",
            "this network has no ABCI application; its nodes would need consensus.app from the first block on",
        )
    })?;
    let query = async {
        let mut idle = app.client.lock().await;
        // Taken out, so that a failed or canceled query drops the connection.
        let mut client = match idle.take() {
            Some(client) => client,
            None => Client::connect(&app.address, Duration::ZERO).await?,
        };
        let response = client
            .query(proto::RequestQuery {
                path,
                data: data.into(),
                ..Default::default()
            })
            .await?;
        *idle = Some(client);
        Ok::<_, pyralog_abci::ClientError>(response)
    };
    let response = tokio::time::timeout(QUERY_TIMEOUT, query)
        .await
        .map_err(|_| {
            RpcError::transient(
                RpcErrorKind::Busy,
                "busy",
                "the ABCI application has not responded in time; try again",
            )
        })?;
    let response =
        response.map_err(|error| internal_error("the query to the ABCI application", &error))?;
    Ok(AbciQueryResult {
        code: response.code,
        log: response.log,
        value: encode_hex(&response.value),
        height: Height::new(u64::try_from(response.height).unwrap_or(0)),
    })
}
