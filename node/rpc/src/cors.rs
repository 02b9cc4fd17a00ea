//! CORS: requests from web pages.
//!
//! A page may send requests only if its origin is in `rpc.cors_origins`. This also
//! applies to `WebSocket`s, for which browsers send no preflight request.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use hyper::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_MAX_AGE, CONTENT_TYPE, HOST, HeaderMap, HeaderValue, ORIGIN, UPGRADE, VARY,
};
use hyper::{Method, StatusCode};
use jsonrpsee::server::{HttpBody, HttpResponse};
use pyralog_primitives::text::excerpt;

/// Time that browsers cache a preflight response, in seconds.
const PREFLIGHT_CACHE_SECONDS: &str = "600";

/// Allowed web origins.
pub(crate) struct CorsPolicy {
    allowed: Vec<String>,
    /// Set for development networks: pages of this machine are allowed too.
    allows_local: bool,
    has_warned: AtomicBool,
}

/// CORS decision for a request.
pub(crate) enum CorsDecision {
    /// Return this response without processing the request.
    Respond(HttpResponse),
    /// Process the request; a page of this origin may read the response.
    Serve(Option<HeaderValue>),
}

impl CorsPolicy {
    pub(crate) fn new(allowed: Vec<String>, allows_local: bool) -> Self {
        Self {
            allowed,
            allows_local,
            has_warned: AtomicBool::new(false),
        }
    }

    /// Decides by method and headers.
    pub(crate) fn decide(&self, method: &Method, headers: &HeaderMap) -> CorsDecision {
        let Some(origin) = headers.get(ORIGIN) else {
            if let Some(host) = self.find_rebound_host(method, headers) {
                return CorsDecision::Respond(self.forbidden_response(&format!("http://{host}")));
            }
            return CorsDecision::Serve(None);
        };
        let text = origin.to_str().unwrap_or("?");
        if !self.allows(text) {
            return CorsDecision::Respond(self.forbidden_response(text));
        }
        if method != Method::OPTIONS {
            return CorsDecision::Serve(Some(origin.clone()));
        }
        let mut response = HttpResponse::new(HttpBody::empty());
        *response.status_mut() = StatusCode::NO_CONTENT;
        let headers = response.headers_mut();
        headers.insert(
            ACCESS_CONTROL_ALLOW_METHODS,
            HeaderValue::from_static("GET, POST"),
        );
        headers.insert(
            ACCESS_CONTROL_ALLOW_HEADERS,
            HeaderValue::from_static("content-type"),
        );
        headers.insert(
            ACCESS_CONTROL_MAX_AGE,
            HeaderValue::from_static(PREFLIGHT_CACHE_SECONDS),
        );
        add_cors_headers(origin.clone(), headers);
        CorsDecision::Respond(response)
    }

    /// Reports whether a request names a host under which the console may run.
    pub(crate) fn allows_host(&self, headers: &HeaderMap) -> bool {
        headers.get(HOST).is_none_or(|host| {
            let host = host.to_str().unwrap_or_default();
            let origins = [format!("http://{host}"), format!("https://{host}")];
            origins
                .iter()
                .any(|origin| cannot_be_rebound(origin) || self.allowed.contains(origin))
        })
    }

    /// Returns the host of a request without an origin, if a foreign page may have sent it. Browsers
    /// omit the origin only when a page reads from its own host, and no stranger owns a name without a dot.
    fn find_rebound_host<'h>(&self, method: &Method, headers: &'h HeaderMap) -> Option<&'h str> {
        let host = headers.get(HOST)?.to_str().ok()?;
        let is_read = method.is_safe() && !headers.contains_key(UPGRADE);
        let is_allowed = !host.contains('.') || self.allows("*") || self.allows_host(headers);
        (is_read && !is_allowed).then_some(host)
    }

    fn allows(&self, origin: &str) -> bool {
        let named = |allowed: &String| allowed == "*" || allowed == origin;
        self.allowed.iter().any(named) || (self.allows_local && is_local(origin))
    }

    pub(crate) fn forbidden_response(&self, origin: &str) -> HttpResponse {
        let origin = excerpt(origin);
        let hint = format!(
            "web origin {origin} is not allowed; the operator of this node can allow it with \
             --set rpc.cors_origins={}",
            origin.trim_matches('"')
        );
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!("request from a web page rejected: {hint}");
        }
        let mut response = HttpResponse::new(HttpBody::from(hint + "\n"));
        *response.status_mut() = StatusCode::FORBIDDEN;
        let text = HeaderValue::from_static("text/plain; charset=utf-8");
        response.headers_mut().insert(CONTENT_TYPE, text);
        response
    }
}

/// Adds the headers that allow a page of this origin to read the response.
pub(crate) fn add_cors_headers(origin: HeaderValue, headers: &mut HeaderMap) {
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(VARY, HeaderValue::from_static("origin"));
}

/// Reports whether a page of this server has sent a request.
pub(crate) fn is_same_origin(headers: &HeaderMap) -> bool {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let Some((origin, authority)) = text(ORIGIN).zip(text(HOST)) else {
        return false;
    };
    origin.strip_prefix("http://") == Some(authority) && cannot_be_rebound(origin)
}

/// Reports whether an origin has no DNS name. By DNS rebinding, any web site can make its name point to this server.
fn cannot_be_rebound(origin: &str) -> bool {
    host_of(origin).is_some_and(|host| host == "localhost" || host.parse::<IpAddr>().is_ok())
}

fn is_local(origin: &str) -> bool {
    matches!(host_of(origin), Some("localhost" | "127.0.0.1" | "::1"))
}

fn host_of(origin: &str) -> Option<&str> {
    let (_, rest) = origin.split_once("://")?;
    match rest.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => rest.split(':').next(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decide(origins: &CorsPolicy, method: &Method, origin: &'static str) -> (u16, bool) {
        let mut headers = HeaderMap::new();
        headers.insert(ORIGIN, HeaderValue::from_static(origin));
        match origins.decide(method, &headers) {
            CorsDecision::Serve(origin) => (200, origin.is_some()),
            CorsDecision::Respond(response) => {
                let allows = response.headers().contains_key(ACCESS_CONTROL_ALLOW_ORIGIN);
                (response.status().as_u16(), allows)
            }
        }
    }

    #[test]
    fn read_under_a_foreign_host_is_forbidden() {
        let policy = CorsPolicy::new(vec!["https://rpc.example".to_owned()], false);
        for (method, host, is_served) in [
            (Method::GET, "rebound.example:26657", false),
            (Method::HEAD, "rebound.example", false),
            (Method::POST, "rebound.example", true),
            (Method::GET, "rpc.example", true),
            (Method::GET, "10.0.0.1:26657", true),
            (Method::GET, "node:26657", true),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(HOST, HeaderValue::from_static(host));
            let decision = policy.decide(&method, &headers);
            assert_eq!(
                matches!(decision, CorsDecision::Serve(_)),
                is_served,
                "{method} {host}"
            );
        }
    }

    #[test]
    fn page_needs_an_allowed_origin() {
        let origins = CorsPolicy::new(vec!["https://app.example".to_owned()], false);
        for (origin, method, expected) in [
            ("https://app.example", Method::POST, (200, true)),
            ("https://app.example", Method::OPTIONS, (204, true)),
            ("https://app.example.evil", Method::POST, (403, false)),
            ("https://evil.example", Method::GET, (403, false)),
            ("https://evil.example", Method::OPTIONS, (403, false)),
            ("http://localhost:3000", Method::POST, (403, false)),
            ("null", Method::POST, (403, false)),
        ] {
            assert_eq!(decide(&origins, &method, origin), expected, "{origin}");
        }
    }

    #[test]
    fn preflight_does_not_allow_the_authorization_header() {
        let origins = CorsPolicy::new(vec!["*".to_owned()], true);
        let mut headers = HeaderMap::new();
        headers.insert(ORIGIN, HeaderValue::from_static("https://app.example"));
        let CorsDecision::Respond(response) = origins.decide(&Method::OPTIONS, &headers) else {
            panic!("a preflight is answered at once");
        };
        let allowed = response.headers().get(ACCESS_CONTROL_ALLOW_HEADERS);
        assert_eq!(allowed.unwrap(), "content-type");
    }

    #[test]
    fn development_network_allows_only_pages_of_this_machine() {
        let origins = CorsPolicy::new(Vec::new(), true);
        for (origin, expected) in [
            ("http://localhost:3000", 200),
            ("http://127.0.0.1:8080", 200),
            ("http://[::1]:8080", 200),
            ("http://localhost.evil.example", 403),
            ("http://127.0.0.1.evil.example", 403),
            ("localhost", 403),
        ] {
            assert_eq!(
                decide(&origins, &Method::POST, origin).0,
                expected,
                "{origin}"
            );
        }
    }

    #[test]
    fn same_origin_needs_an_ip_address_or_localhost() {
        for (origin, host, expected) in [
            ("http://127.0.0.1:1317", "127.0.0.1:1317", true),
            ("http://[::1]:1317", "[::1]:1317", true),
            ("http://localhost:8000", "localhost:8000", true),
            ("http://127.0.0.1:8000", "127.0.0.1:1317", false),
            ("http://rebound.example:1317", "rebound.example:1317", false),
            ("null", "127.0.0.1:1317", false),
        ] {
            let headers = [(ORIGIN, origin), (HOST, host)];
            let headers = headers.map(|(name, value)| (name, HeaderValue::from_static(value)));
            assert_eq!(
                is_same_origin(&HeaderMap::from_iter(headers)),
                expected,
                "{origin}"
            );
        }
    }

    #[test]
    fn client_without_origin_header_is_allowed() {
        let origins = CorsPolicy::new(Vec::new(), false);
        let decision = origins.decide(&Method::POST, &HeaderMap::new());
        assert!(matches!(decision, CorsDecision::Serve(None)));
    }
}
