//! GraphQL over the chain ([`chain`]) and the SQL database ([`database`]).
//!
//! Resolvers call the same functions as the JSON-RPC methods, and the client pays the same price for each. On top of
//! that, [`cost`] bounds a single request.
//!
//! Subscriptions use server-sent events, in the "distinct connections mode" of the protocol `graphql-sse`.

mod chain;
mod cost;
mod database;
mod scalars;

use std::convert::Infallible;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use async_graphql::{
    Context, EmptyMutation, ErrorExtensions, MergedObject, Response, Schema, ServerError, Variables,
};
use futures::{StreamExt, stream};
use http_body_util::StreamBody;
use hyper::body::{Bytes, Frame};
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use jsonrpsee::Extensions;
use jsonrpsee::server::{HttpBody, HttpResponse};
use pyralog_api::RpcError;
use serde::Deserialize;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Value};

use self::cost::{Budget, CountFields};
use crate::context::RpcContext;
use crate::errors::stopping_error;
use crate::gateway::error_response;
use crate::middleware::MiddlewareState;

/// Interval of comments in an idle event stream. They keep proxies from closing it, and reveal dead clients.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// Data of the chain and of the SQL database.
#[derive(MergedObject, Default)]
struct Query(chain::ChainQuery, database::DatabaseQuery);

static SCHEMA: LazyLock<Schema<Query, EmptyMutation, chain::Subscription>> = LazyLock::new(|| {
    let builder = Schema::build(Query::default(), EmptyMutation, chain::Subscription);
    builder
        .limit_depth(cost::DEPTH_MAX)
        .limit_directives(cost::DIRECTIVE_COUNT_MAX)
        .extension(CountFields)
        .finish()
});

/// Body of a GraphQL request.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Request {
    pub(crate) query: String,
    pub(crate) variables: Option<Map<String, Value>>,
    pub(crate) operation_name: Option<String>,
}

/// State of one request, for its resolvers.
struct Scope {
    context: Arc<RpcContext>,
    caller: Extensions,
    budget: Budget,
}

impl Scope {
    fn of<'a>(context: &Context<'a>) -> &'a Arc<Self> {
        context.data_unchecked()
    }

    /// Charges the price of a JSON-RPC method to the request and to the client.
    fn charge(&self, method: &str) -> async_graphql::Result<()> {
        self.budget.spend_price(method)?;
        charge_client(&self.caller, method).map_err(to_graphql_error)
    }

    /// Charges for a method, and runs its read on a thread that may block.
    async fn read<T: Send + 'static>(
        &self,
        method: &str,
        read: impl FnOnce(&RpcContext) -> Result<T, RpcError> + Send + 'static,
    ) -> async_graphql::Result<T> {
        self.charge(method)?;
        let _guard = self.budget.lock_reads().await;
        let context = Arc::clone(&self.context);
        let result = tokio::task::spawn_blocking(move || read(&context)).await;
        result
            .unwrap_or_else(|_| Err(stopping_error()))
            .map_err(to_graphql_error)
    }
}

fn charge_client(caller: &Extensions, method: &str) -> Result<(), RpcError> {
    caller
        .get::<Arc<MiddlewareState>>()
        .map_or(Ok(()), |limits| limits.charge(caller, method))
}

/// Returns an error whose extensions are the `data` of the JSON-RPC error.
fn to_graphql_error(error: RpcError) -> async_graphql::Error {
    async_graphql::Error::new(error.message).extend_with(|_, extensions| {
        extensions.set("reason", &*error.reason);
        extensions.set("retryable", error.retryable);
        for (name, value) in error.details {
            extensions.set(
                name,
                async_graphql::Value::from_json(value).unwrap_or_default(),
            );
        }
    })
}

/// Checks the size of a request, and gives it a scope.
fn prepare(
    context: &Arc<RpcContext>,
    caller: &Extensions,
    request: Request,
) -> Result<(async_graphql::Request, Arc<Scope>), ServerError> {
    let variables = Value::Object(request.variables.unwrap_or_default());
    let mut prepared = async_graphql::Request::new(request.query);
    cost::check_request(&mut prepared, &variables)?;
    prepared.operation_name = request.operation_name;
    let scope = Arc::new(Scope {
        context: Arc::clone(context),
        caller: caller.clone(),
        budget: Budget::new(context.settings.response_bytes_max),
    });
    Ok((
        prepared
            .variables(Variables::from_json(variables))
            .data(Arc::clone(&scope)),
        scope,
    ))
}

/// Executes a query.
pub(crate) async fn execute(
    context: &Arc<RpcContext>,
    caller: &Extensions,
    request: Request,
) -> Box<RawValue> {
    let response = match prepare(context, caller, request) {
        Ok((request, scope)) => scope.budget.check_response(SCHEMA.execute(request).await),
        Err(error) => Response::from_errors(vec![error]),
    };
    to_json(&response)
}

/// Serializes a response. Its fields are in the order in which the library has resolved them.
fn to_json(response: &Response) -> Box<RawValue> {
    to_raw_value(response).expect("all keys are strings")
}

/// Executes a subscription, and returns its results as server-sent events.
pub(crate) fn event_stream(
    context: &Arc<RpcContext>,
    caller: &Extensions,
    request: Request,
) -> HttpResponse {
    if let Err(error) = charge_client(caller, "pyralog_subscribeEvents") {
        return error_response(error);
    }
    let prepared = prepare(context, caller, request).and_then(|(mut request, scope)| {
        cost::check_subscription(&mut request)?;
        Ok((request, scope))
    });
    let responses = match prepared {
        Ok((request, scope)) => {
            scope.budget.reset_for_notification();
            let next = move |response| {
                let response = scope.budget.check_response(response);
                scope.budget.reset_for_notification();
                response
            };
            SCHEMA.execute_stream(request).map(next).boxed()
        }
        Err(error) => stream::iter([Response::from_errors(vec![error])]).boxed(),
    };
    let events = stream::unfold(Some(responses), async |responses| {
        let mut responses = responses?;
        Some(
            match tokio::time::timeout(KEEPALIVE_INTERVAL, responses.next()).await {
                Ok(Some(response)) => (
                    format!("event: next\ndata: {}\n\n", to_json(&response)),
                    Some(responses),
                ),
                Ok(None) => ("event: complete\ndata:\n\n".to_owned(), None),
                Err(_) => (":\n\n".to_owned(), Some(responses)),
            },
        )
    });
    let frames = events.map(|event| Ok::<_, Infallible>(Frame::data(Bytes::from(event))));
    let mut response = HttpResponse::new(HttpBody::new(StreamBody::new(frames)));
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    response
        .headers_mut()
        .insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    response
}

#[cfg(test)]
mod tests {
    use std::fs;

    #[test]
    fn committed_schema_matches_the_code() {
        let path = "../api/schemas/schema.graphql";
        if std::env::var_os("UPDATE_REFERENCE").is_some() {
            fs::write(path, super::SCHEMA.sdl()).unwrap();
        }
        assert!(
            fs::read_to_string(path).unwrap() == super::SCHEMA.sdl(),
            "update it with UPDATE_REFERENCE=1"
        );
    }
}
