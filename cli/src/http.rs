//! HTTP requests to services that are no Pyralog nodes.

use std::sync::Arc;

use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Bytes;
use hyper::header::CONTENT_TYPE;
use hyper::{Request, StatusCode, Uri};
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use rustls_platform_verifier::BuilderVerifierExt as _;
use tokio::runtime;
use tokio::time::timeout;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::crypto::ring;

use pyralog_sdk::{REQUEST_TIMEOUT, root_cause};

/// Sends a POST request, and returns the status and the body of the response.
pub(crate) fn post(
    url: &Uri,
    content_type: &str,
    body: Vec<u8>,
    response_bytes_max: usize,
) -> Result<(StatusCode, Vec<u8>), String> {
    let request = Request::post(url.clone())
        .header(CONTENT_TYPE, content_type)
        .body(Full::new(Bytes::from(body)))
        .map_err(|error| error.to_string())?;
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let response = async { timeout(REQUEST_TIMEOUT, send(request, response_bytes_max)).await };
    let response = runtime.block_on(response);
    response.unwrap_or_else(|_| Err(format!("no response in {REQUEST_TIMEOUT:?}")))
}

async fn send(
    request: Request<Full<Bytes>>,
    response_bytes_max: usize,
) -> Result<(StatusCode, Vec<u8>), String> {
    let tls = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_platform_verifier()
        .with_no_client_auth();
    let connector = HttpsConnectorBuilder::new()
        .with_tls_config(tls)
        .https_or_http()
        .enable_http1()
        .build();
    let client = Client::builder(TokioExecutor::new()).build(connector);
    let response = client.request(request).await;
    let response = response.map_err(|error| root_cause(&error))?;
    let status = response.status();
    let body = Limited::new(response.into_body(), response_bytes_max);
    let body = body.collect().await.map_err(|error| error.to_string())?;
    Ok((status, body.to_bytes().to_vec()))
}
