//! HTTP requests to services that are no Pyralog nodes.

use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt as _, Full, Limited};
use hyper::Response;
use hyper::body::Bytes;
use hyper::header::CONTENT_TYPE;
use hyper::header::LOCATION;
use hyper::{Request, StatusCode, Uri};
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use rustls_platform_verifier::BuilderVerifierExt as _;
use tokio::runtime;
use tokio::time::timeout;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::crypto::ring;

use crate::{REQUEST_TIMEOUT, root_cause};

/// Maximum time of a download. Too low: it fails on slow links. Too high: the user waits for a server that has stopped.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_mins(5);

/// Maximum number of redirects. Too low: downloads from release pages fail. Too high: a loop takes longer to fail.
const REDIRECT_COUNT_MAX: usize = 5;

/// Sends a POST request, and returns the status and the body of the response.
pub fn post(
    url: &Uri,
    content_type: &str,
    body: Vec<u8>,
    response_bytes_max: usize,
) -> Result<(StatusCode, Vec<u8>), String> {
    let request = Request::post(url.clone())
        .header(CONTENT_TYPE, content_type)
        .body(Full::new(Bytes::from(body)))
        .map_err(|error| error.to_string())?;
    let response = request_blocking(request, response_bytes_max, REQUEST_TIMEOUT)?;
    Ok((response.status(), response.into_body()))
}

/// Downloads a document. Follows redirects to `https` URLs.
pub fn get(url: &str, bytes_max: usize) -> Result<Vec<u8>, String> {
    let mut url = url.to_owned();
    for _ in 0..=REDIRECT_COUNT_MAX {
        let request = Request::get(&url)
            .body(Full::default())
            .map_err(|error| error.to_string())?;
        let response = request_blocking(request, bytes_max, DOWNLOAD_TIMEOUT)?;
        let location = response
            .headers()
            .get(LOCATION)
            .and_then(|value| value.to_str().ok());
        match location
            .filter(|next| response.status().is_redirection() && next.starts_with("https://"))
        {
            Some(next) => next.clone_into(&mut url),
            None if response.status() == StatusCode::OK => return Ok(response.into_body()),
            None => return Err(format!("the server responds with {}", response.status())),
        }
    }
    Err("the server redirects too often".to_owned())
}

fn request_blocking(
    request: Request<Full<Bytes>>,
    response_bytes_max: usize,
    limit: Duration,
) -> Result<Response<Vec<u8>>, String> {
    let runtime = runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| error.to_string())?;
    let response =
        runtime.block_on(async { timeout(limit, send(request, response_bytes_max)).await });
    response.unwrap_or_else(|_| Err(format!("no response in {limit:?}")))
}

async fn send(
    request: Request<Full<Bytes>>,
    response_bytes_max: usize,
) -> Result<Response<Vec<u8>>, String> {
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
    let (head, body) = response.into_parts();
    let body = Limited::new(body, response_bytes_max)
        .collect()
        .await
        .map_err(|error| error.to_string())?;
    Ok(Response::from_parts(head, body.to_bytes().to_vec()))
}
