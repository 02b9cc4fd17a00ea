//! Web console: the files of `node/console`, served beside the RPC API on a port of their own.
//!
//! Invariants:
//! - the console can do only what an RPC client can: SQL needs the admin token;
//! - its content security policy allows no request to another origin, no inline script, and no HTML from strings.

use http_body_util::Full;
use hyper::Method;
use hyper::body::Bytes;
use hyper::header::{self, HeaderValue};
use jsonrpsee::server::{HttpBody, HttpResponse};
use pyralog_genesis::Genesis;
use pyralog_light::{Options, TrustedState};
use serde_json::json;
use tokio::net::TcpListener;

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// Path, media type and content of each file.
const FILES: [(&str, &str, &str); 11] = [
    (
        "/",
        "text/html; charset=utf-8",
        include_str!("../../console/index.html"),
    ),
    (
        "/style.css",
        "text/css; charset=utf-8",
        include_str!("../../console/style.css"),
    ),
    (
        "/icon.svg",
        "image/svg+xml",
        include_str!("../../console/icon.svg"),
    ),
    ("/app.js", SCRIPT, include_str!("../../console/app.js")),
    ("/api.js", SCRIPT, include_str!("../../console/api.js")),
    ("/dom.js", SCRIPT, include_str!("../../console/dom.js")),
    ("/chain.js", SCRIPT, include_str!("../../console/chain.js")),
    (
        "/database.js",
        SCRIPT,
        include_str!("../../console/database.js"),
    ),
    (
        "/network.js",
        SCRIPT,
        include_str!("../../console/network.js"),
    ),
    (
        "/proofs.js",
        SCRIPT,
        include_str!("../../console/proofs.js"),
    ),
    (
        "/verifier.js",
        SCRIPT,
        include_str!(concat!(env!("OUT_DIR"), "/verifier.js")),
    ),
];

/// Listener of the console, with its files.
pub struct WebConsole {
    pub(crate) listener: TcpListener,
    pub(crate) files: WebAssets,
}

impl WebConsole {
    /// Creates the console of a network.
    pub fn new(listener: TcpListener, genesis: &Genesis) -> Self {
        let anchor = json!({ "trusted": TrustedState::from_genesis(genesis), "options": Options::for_network(genesis) });
        let files = WebAssets {
            trust_anchor: anchor.to_string().into(),
        };
        Self { listener, files }
    }
}

/// Files of the console of a network.
#[derive(Clone)]
pub(crate) struct WebAssets {
    /// Validators of the genesis document, for the verifier.
    trust_anchor: Bytes,
}

impl WebAssets {
    /// Returns the response to a request for a file; `None` for other requests.
    pub(crate) fn respond(&self, method: &Method, path: &str) -> Option<HttpResponse> {
        if method != Method::GET && method != Method::HEAD {
            return None;
        }
        let (media_type, content) = match FILES.iter().find(|(name, ..)| *name == path) {
            Some((_, media_type, content)) => (*media_type, Bytes::from_static(content.as_bytes())),
            None if path == "/trust-anchor.json" => ("application/json", self.trust_anchor.clone()),
            None => return None,
        };
        let mut response = HttpResponse::new(HttpBody::new(Full::new(content)));
        for (name, value) in [
            (header::CONTENT_TYPE, media_type),
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::REFERRER_POLICY, "no-referrer"),
            (header::CACHE_CONTROL, "no-cache"),
        ] {
            response
                .headers_mut()
                .insert(name, HeaderValue::from_static(value));
        }
        Some(response)
    }
}
