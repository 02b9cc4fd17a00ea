//! Middleware around every RPC request: unknown methods, rate limits, the memory budget
//! of responses, typed errors and metrics.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Instant;

use jsonrpsee::core::middleware::{Batch, BatchEntry, Notification, RpcServiceT};
use jsonrpsee::server::StopHandle;
use jsonrpsee::types::error::{
    INVALID_PARAMS_CODE, OVERSIZED_RESPONSE_CODE, TOO_MANY_SUBSCRIPTIONS_CODE,
};
use jsonrpsee::types::{ErrorObjectOwned, Id, Request};
use jsonrpsee::{BatchResponseBuilder, Extensions, MethodResponse};
use pyralog_api::{RpcError, RpcErrorKind};
use pyralog_chain::mempool::Source;
use pyralog_core::chain::Clock;
use pyralog_core::pool::PoolHandle;
use pyralog_primitives::text::{excerpt, nearest_word};
use pyralog_telemetry::metrics::Metrics;
use serde_json::{Value, json};

use crate::errors::stopping_error;
use crate::puzzles::Meter;
use crate::rate_limit::{RateLimiter, price_of};
use crate::server::{FlowControl, InFlight};
use crate::submit::reject_if_busy;
use crate::unsent::{MemoryShare, UnsentBudget};

/// Method name that stands for a batch, whose response may be long.
const BATCH: &str = "";

/// Identity of a client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller {
    /// Rate limits and budgets apply per address.
    pub(crate) address: IpAddr,
    /// Forged transactions are attributed to the connection.
    pub(crate) source: Source,
    /// Set if the request carried the admin token.
    pub(crate) is_admin: bool,
}

/// Extension with the memory share of an HTTP response, until the body takes it.
#[derive(Clone)]
pub(crate) struct HttpShare(pub(crate) Arc<MemoryShare>);

/// State of the middleware, shared by all connections.
pub(crate) struct MiddlewareState {
    pub(crate) methods: Vec<&'static str>,
    pub(crate) rate_limiter: RateLimiter,
    pub(crate) response_bytes_max: usize,
    pub(crate) unsent: UnsentBudget,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) pool: PoolHandle,
    pub(crate) clock: Clock,
    pub(crate) stop: StopHandle,
}

impl MiddlewareState {
    /// Returns the static name of a method, so that the number of metric labels is
    /// bounded.
    fn find_method(&self, method: &str) -> Result<&'static str, RpcError> {
        let found = self.methods.iter().find(|name| **name == method);
        found
            .copied()
            .ok_or_else(|| self.unknown_method_error(method))
    }

    fn unknown_method_error(&self, method: &str) -> RpcError {
        let shown = excerpt(method);
        let nearest = nearest_word(method, self.methods.iter().copied());
        let hint = match nearest {
            Some(name) => format!("did you mean {name}?"),
            None => "rpc.discover lists all methods".to_owned(),
        };
        let message = format!("unknown method {shown}; {hint}");
        let failure = RpcError::new(RpcErrorKind::MethodNotFound, "unknown_method", message);
        match nearest {
            Some(name) => failure.with_detail("suggestion", name),
            None => failure,
        }
    }

    fn admit(&self, method: &str, caller: Option<&Caller>) -> Result<&'static str, RpcError> {
        let method = self.find_method(method)?;
        self.spend(caller, price_of(method))?;
        Ok(method)
    }

    /// Charges a client for a part of a request, as if it had called the method.
    pub(crate) fn charge(&self, extensions: &Extensions, method: &str) -> Result<(), RpcError> {
        if let Some(meter) = extensions.get::<Arc<Meter>>() {
            meter.charge_request(method)?;
        }
        self.spend(extensions.get(), price_of(method))
    }

    fn spend(&self, caller: Option<&Caller>, price: u32) -> Result<(), RpcError> {
        let Some(caller) = caller else {
            return Ok(());
        };
        let spent = self
            .rate_limiter
            .spend(caller.address, price, self.clock.tick());
        spent.map_err(|wait| {
            self.metrics.rpc.count_shed("rate");
            let message = format!(
                "rate limit of your address exceeded; try again in {wait} ms. pyralog_limits lists \
                 the cost of each method"
            );
            RpcError::transient(RpcErrorKind::LimitExceeded, "rate_limited", message)
                .with_detail("retry_after_ms", json!(wait))
        })
    }

    /// Admits a request and reserves memory for its response.
    async fn reserve(
        &self,
        request: &Request<'_>,
    ) -> Result<(&'static str, MemoryShare), RpcError> {
        let caller = request.extensions().get::<Caller>();
        if let Some(meter) = request.extensions().get::<Arc<Meter>>() {
            if caller.is_some_and(|caller| caller.is_admin) {
                meter.add_credit();
            }
            let charged = meter.charge_request(request.method_name());
            charged.inspect_err(|_| self.metrics.rpc.count_shed("work_required"))?;
        }
        let method = self.admit(request.method_name(), caller)?;
        let params = request.params.as_ref().map_or("", |text| text.get());
        reject_if_busy(&self.pool, &self.metrics, method, params)?;
        let address = client_address(caller);
        let share = tokio::select! {
            biased;
            share = self.unsent.reserve(method, address) => share,
            () = self.stop.clone().shutdown() => return Err(stopping_error()),
        };
        let share = share.inspect_err(|_| self.metrics.rpc.count_shed("unsent_responses"))?;
        Ok((method, share))
    }
}

/// RPC middleware of one service.
#[derive(Clone)]
pub(crate) struct RpcMiddleware<S> {
    pub(crate) service: S,
    pub(crate) state: Arc<MiddlewareState>,
    /// Flow control, if the service belongs to a WebSocket.
    pub(crate) flow: Option<Arc<FlowControl>>,
}

impl<S> RpcMiddleware<S>
where
    S: RpcServiceT<MethodResponse = MethodResponse> + Send + Sync,
{
    /// Processes one request. The response keeps its share of the memory budget until it
    /// is sent.
    async fn process_request(&self, mut request: Request<'_>) -> (MethodResponse, MemoryShare) {
        let address = client_address(request.extensions().get());
        // Subscriptions keep the extensions of their request, but must not count as in
        // flight.
        request.extensions_mut().remove::<InFlight>();
        let rules = &self.state;
        let start = Instant::now();
        let (method, share) = match rules.reserve(&request).await {
            Ok(reserved) => reserved,
            Err(failure) => {
                rules
                    .metrics
                    .rpc
                    .observe_request("other", "refused", start.elapsed());
                let error = ErrorObjectOwned::from(failure);
                let response = MethodResponse::error(request.id, error);
                return (response, rules.unsent.empty_share(address));
            }
        };
        let id = request.id.clone().into_owned();
        let response = with_typed_error(id.clone(), self.service.call(request).await);
        let (response, share) = self.resize_share(id, response, share, address);
        let outcome = if response.is_error() { "error" } else { "ok" };
        rules
            .metrics
            .rpc
            .observe_request(method, outcome, start.elapsed());
        (response, share)
    }

    /// Resizes a share to the length of a response. A response that exceeds the budget
    /// becomes an error.
    fn resize_share(
        &self,
        id: Id<'_>,
        response: MethodResponse,
        share: MemoryShare,
        address: IpAddr,
    ) -> (MethodResponse, MemoryShare) {
        match UnsentBudget::resize_share(share, response.as_ref().len()) {
            Ok(share) => (response, share),
            Err(failure) => {
                let error = ErrorObjectOwned::from(failure);
                let share = self.state.unsent.empty_share(address);
                (MethodResponse::error(id, error), share)
            }
        }
    }

    /// Queues a response on a `WebSocket`, or returns it for HTTP.
    async fn send(&self, mut response: MethodResponse, share: MemoryShare) -> MethodResponse {
        if let Some(flow) = &self.flow {
            return flow.send(response, share).await;
        }
        if share.bytes() > 0 {
            let share = HttpShare(Arc::new(share));
            response.extensions_mut().insert(share);
        }
        response
    }

    /// Processes each request of a batch and returns a combined response.
    async fn process_batch(&self, mut batch: Batch<'_>) -> (MethodResponse, MemoryShare)
    where
        S: RpcServiceT<NotificationResponse = MethodResponse>,
    {
        let mut answers = BatchResponseBuilder::new_with_limit(self.state.response_bytes_max);
        let mut has_notification = false;
        let address = client_address(batch.extensions().get());
        let unsent = &self.state.unsent;
        let mut shares = unsent.empty_share(address);
        for entry in batch {
            let answer = match entry {
                Ok(BatchEntry::Call(request)) => {
                    let (answer, share) = self.process_request(request).await;
                    shares.merge(share);
                    answer
                }
                Ok(BatchEntry::Notification(notification)) => {
                    has_notification = true;
                    self.service.notification(notification).await;
                    continue;
                }
                Err(refused) => {
                    let (error, id) = refused.into_parts();
                    MethodResponse::error(id, error)
                }
            };
            if let Err(too_long) = answers.append(answer) {
                return (too_long, unsent.empty_share(address));
            }
        }
        // A batch of notifications has no response.
        if answers.is_empty() && has_notification {
            return (MethodResponse::notification(), shares);
        }
        let response = MethodResponse::from_batch(answers.finish());
        self.resize_share(Id::Null, response, shares, address)
    }
}

impl<S> RpcServiceT for RpcMiddleware<S>
where
    S: RpcServiceT<
            MethodResponse = MethodResponse,
            BatchResponse = MethodResponse,
            NotificationResponse = MethodResponse,
        > + Clone
        + Send
        + Sync
        + 'static,
{
    type MethodResponse = MethodResponse;
    type NotificationResponse = MethodResponse;
    type BatchResponse = MethodResponse;

    fn call<'a>(
        &self,
        request: Request<'a>,
    ) -> impl Future<Output = Self::MethodResponse> + Send + 'a {
        let gate = self.clone();
        async move {
            let _permit = match &gate.flow {
                Some(flow) => flow.serial_permit(request.method_name()).await,
                None => None,
            };
            let (response, share) = gate.process_request(request).await;
            gate.send(response, share).await
        }
    }

    fn batch<'a>(
        &self,
        requests: Batch<'a>,
    ) -> impl Future<Output = Self::BatchResponse> + Send + 'a {
        let gate = self.clone();
        async move {
            let _permit = match &gate.flow {
                Some(flow) => flow.serial_permit(BATCH).await,
                None => None,
            };
            let (response, share) = gate.process_batch(requests).await;
            gate.send(response, share).await
        }
    }

    fn notification<'a>(
        &self,
        notification: Notification<'a>,
    ) -> impl Future<Output = Self::NotificationResponse> + Send + 'a {
        let service = self.service.clone();
        async move { service.notification(notification).await }
    }
}

/// Returns the address whose budgets a client uses. Only tests make requests without one.
pub(crate) fn client_address(caller: Option<&Caller>) -> IpAddr {
    caller.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |caller| caller.address)
}

/// Converts errors of jsonrpsee to typed RPC errors.
fn with_typed_error(id: Id<'static>, response: MethodResponse) -> MethodResponse {
    // A subscription has sent its response already; a second one would be sent too.
    if response.is_subscription() {
        return response;
    }
    let Some(code) = response.as_error_code() else {
        return response;
    };
    let answer: Value = serde_json::from_str(response.as_json().get()).unwrap_or_default();
    let error = &answer["error"];
    if error["data"]["reason"].is_string() {
        return response;
    }
    let failure = match code {
        INVALID_PARAMS_CODE => {
            let cause = error["data"].as_str().or_else(|| error["message"].as_str());
            let cause = cause.unwrap_or("they do not match the method");
            let message =
                format!("invalid parameters: {cause}; rpc.discover describes each method");
            RpcError::new(RpcErrorKind::InvalidParams, "wrong_parameters", message)
        }
        TOO_MANY_SUBSCRIPTIONS_CODE => {
            let message = "subscription limit of this connection reached; end one, or open \
                           another connection. pyralog_limits lists the limits";
            RpcError::transient(
                RpcErrorKind::LimitExceeded,
                "too_many_subscriptions",
                message,
            )
        }
        OVERSIZED_RESPONSE_CODE => {
            let message =
                "the response exceeds the size limit of this node; request less data at once";
            RpcError::new(RpcErrorKind::LimitExceeded, "response_too_large", message)
        }
        _ => return response,
    };
    MethodResponse::error(id, ErrorObjectOwned::from(failure))
}
