//! Translates REST and GraphQL requests to JSON-RPC requests, and the responses back.

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{ACCEPT, ALLOW, CONTENT_LENGTH, CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::http::response::Parts;
use hyper::{Method, Request, StatusCode};
use jsonrpsee::server::{HttpBody, HttpResponse};
use jsonrpsee::types::{ErrorObject, ErrorObjectOwned};
use pyralog_api::{ROUTES, Route, RpcError, RpcErrorKind, http_status};
use pyralog_primitives::text::excerpt;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use crate::graphql;

const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// Kind of an HTTP request.
pub(crate) enum Translation {
    /// The request is JSON-RPC already.
    JsonRpc,
    /// The request is JSON-RPC now; its response needs [`unwrap_response`].
    Translated,
    /// The client wants the results of a GraphQL operation as server-sent events.
    EventStream(graphql::Request),
    /// The request is invalid, and this is the response.
    Invalid(HttpResponse),
}

/// Replaces a REST or GraphQL request by the JSON-RPC request that it stands for.
pub(crate) fn translate(request: &mut Request<Bytes>) -> Translation {
    let path = request.uri().path();
    let route = ROUTES
        .iter()
        .find_map(|route| Some((route, match_path(route.path, path)?)));
    let call = if let Some((route, parameters)) = route {
        check_method(request, route.is_post)
            .and_then(|()| Ok((route.method, rest_parameters(route, parameters, request)?)))
    } else if path == "/graphql" {
        let parsed = check_method(request, true).and_then(|()| {
            serde_json::from_slice::<graphql::Request>(request.body()).map_err(invalid_body)
        });
        let accept = request
            .headers()
            .get(ACCEPT)
            .and_then(|accept| accept.to_str().ok());
        match parsed {
            Ok(parsed) if accept.is_some_and(|accept| accept.starts_with("text/event-stream")) => {
                return Translation::EventStream(parsed);
            }
            parsed => parsed.map(|parsed| {
                (
                    "pyralog_graphql",
                    json!([parsed.query, parsed.variables, parsed.operation_name]),
                )
            }),
        }
    } else if path == "/v1" || path.starts_with("/v1/") {
        let message = format!(
            "unknown path {}; /openapi.json lists all paths",
            excerpt(path)
        );
        Err(error_response(RpcError::new(
            RpcErrorKind::MethodNotFound,
            "unknown_path",
            message,
        ))
        .into())
    } else {
        return Translation::JsonRpc;
    };
    match call {
        Ok((method, parameters)) => {
            *request.body_mut() =
                json!({ "jsonrpc": "2.0", "id": 0, "method": method, "params": parameters })
                    .to_string()
                    .into();
            *request.method_mut() = Method::POST;
            request.headers_mut().insert(CONTENT_TYPE, JSON);
            request.headers_mut().remove(CONTENT_LENGTH);
            Translation::Translated
        }
        Err(response) => Translation::Invalid(*response),
    }
}

/// Returns the parameters in a path, if it matches a template.
fn match_path(template: &str, path: &str) -> Option<Map<String, Value>> {
    let (mut segments, mut parameters) = (path.split('/'), Map::new());
    for expected in template.split('/') {
        let segment = segments.next()?;
        match expected
            .strip_prefix('{')
            .and_then(|name| name.strip_suffix('}'))
        {
            Some(name) => drop(parameters.insert(name.to_owned(), segment.into())),
            None if segment == expected => {}
            None => return None,
        }
    }
    segments.next().is_none().then_some(parameters)
}

fn check_method(request: &Request<Bytes>, is_post: bool) -> Result<(), Box<HttpResponse>> {
    let allowed = if is_post { "POST" } else { "GET" };
    if request.method() == allowed {
        return Ok(());
    }
    let message = format!("wrong HTTP method; this path needs {allowed}");
    let mut response = error_response(RpcError::new(
        RpcErrorKind::MethodNotFound,
        "wrong_http_method",
        message,
    ));
    *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED;
    response
        .headers_mut()
        .insert(ALLOW, HeaderValue::from_static(allowed));
    Err(response.into())
}

fn rest_parameters(
    route: &Route,
    mut parameters: Map<String, Value>,
    request: &Request<Bytes>,
) -> Result<Value, Box<HttpResponse>> {
    if route.is_post {
        parameters = serde_json::from_slice(request.body()).map_err(invalid_body)?;
    } else {
        for (name, text) in
            form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes())
        {
            // The only parameter that is a JSON number.
            let number = text.parse::<u32>().ok().filter(|_| name == "limit");
            if parameters
                .insert(
                    name.to_string(),
                    number.map_or_else(|| text.into(), Value::from),
                )
                .is_some()
            {
                return Err(invalid_parameters(format!(
                    "parameter {} is given twice",
                    excerpt(&name)
                )));
            }
        }
    }
    match parameters
        .keys()
        .find(|given| route.parameter_names().all(|name| name != *given))
    {
        Some(unknown) => Err(invalid_parameters(format!(
            "unknown parameter {}; /openapi.json describes each path",
            excerpt(unknown)
        ))),
        None => Ok(parameters.into()),
    }
}

#[expect(clippy::unnecessary_box_returns, reason = "errors are boxed")]
#[expect(clippy::needless_pass_by_value, reason = "it is given to `map_err`")]
fn invalid_body(error: serde_json::Error) -> Box<HttpResponse> {
    invalid_parameters(format!("invalid JSON body: {error}"))
}

#[expect(clippy::unnecessary_box_returns, reason = "errors are boxed")]
fn invalid_parameters(message: String) -> Box<HttpResponse> {
    error_response(RpcError::new(
        RpcErrorKind::InvalidParams,
        "wrong_parameters",
        message,
    ))
    .into()
}

/// Returns an error as a REST response.
pub(crate) fn error_response(error: RpcError) -> HttpResponse {
    let error = ErrorObjectOwned::from(error);
    let (mut parts, ()) = hyper::Response::new(()).into_parts();
    set_error_status(&mut parts, &error);
    parts.headers.insert(CONTENT_TYPE, JSON);
    let body = Bytes::from(json!(error).to_string());
    HttpResponse::from_parts(parts, HttpBody::new(Full::new(body)))
}

fn set_error_status(parts: &mut Parts, error: &ErrorObject<'_>) {
    let data: Value = error
        .data()
        .and_then(|data| serde_json::from_str(data.get()).ok())
        .unwrap_or_default();
    let status = http_status(error.code(), data["retryable"] == true);
    parts.status = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_REQUEST);
    if let Some(milliseconds) = data["retry_after_ms"]
        .as_str()
        .and_then(|text| text.parse::<u64>().ok())
    {
        parts
            .headers
            .insert(RETRY_AFTER, milliseconds.div_ceil(1_000).into());
    }
}

/// Returns the result or the error of a JSON-RPC response, and sets the HTTP status.
pub(crate) fn unwrap_response(parts: &mut Parts, body: Bytes) -> Bytes {
    #[derive(Deserialize)]
    struct Envelope<'a> {
        #[serde(borrow)]
        result: Option<&'a RawValue>,
        #[serde(borrow)]
        error: Option<&'a RawValue>,
    }
    parts.headers.remove(CONTENT_LENGTH);
    let Ok(Envelope { result, error }) = serde_json::from_slice(&body) else {
        return body;
    };
    if let Some(error) = error.and_then(|error| serde_json::from_str(error.get()).ok()) {
        set_error_status(parts, &error);
    }
    match error.or(result) {
        Some(content) => body.slice_ref(content.get().as_bytes()),
        None => Bytes::from_static(b"null"),
    }
}
