//! REST routes, and their `OpenAPI` document.
//!
//! Each route is a JSON-RPC method under another address. A GET route takes the parameters from its path and query; a
//! POST route takes them as the fields of its body.

use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

use crate::RpcErrorKind;
use crate::method_table::{METHODS, Method, schema_generator};

/// REST route.
#[derive(Clone, Copy, Debug)]
pub struct Route {
    /// Set for POST; otherwise the HTTP method is GET.
    pub is_post: bool,
    /// Path, with the names of parameters in braces.
    pub path: &'static str,
    /// Name of the JSON-RPC method.
    pub method: &'static str,
}

const fn get(path: &'static str, method: &'static str) -> Route {
    Route {
        is_post: false,
        path,
        method,
    }
}

const fn post(path: &'static str, method: &'static str) -> Route {
    Route {
        is_post: true,
        path,
        method,
    }
}

/// All routes. The first one that matches a path applies.
pub const ROUTES: &[Route] = &[
    get("/v1/status", "pyralog_status"),
    get("/v1/health", "pyralog_health"),
    get("/v1/genesis", "pyralog_genesis"),
    get("/v1/limits", "pyralog_limits"),
    get("/v1/validators", "pyralog_validators"),
    get("/v1/statements", "pyralog_statements"),
    get("/v1/block", "pyralog_block"),
    get("/v1/light-block", "pyralog_lightBlock"),
    get("/v1/blocks/{height}", "pyralog_block"),
    get("/v1/blocks/{height}/receipts", "pyralog_receipts"),
    get("/v1/accounts/{address}", "pyralog_account"),
    get("/v1/accounts/{address}/next-nonce", "pyralog_nextNonce"),
    get("/v1/namespaces/{namespace}/entries", "pyralog_entries"),
    get("/v1/shielded-actions", "pyralog_shieldedActions"),
    get(
        "/v1/transactions/{transaction}",
        "pyralog_transactionStatus",
    ),
    get("/v1/transactions/{transaction}/receipt", "pyralog_receipt"),
    post("/v1/transactions", "pyralog_submitTransaction"),
    post("/v1/simulations", "pyralog_simulateTransaction"),
    post("/v1/state", "pyralog_state"),
    post("/v1/proofs", "pyralog_prove"),
    get("/openapi.json", "rpc.openapi"),
    get("/openrpc.json", "rpc.discover"),
];

/// Returns the HTTP status for a JSON-RPC error.
pub fn http_status(code: i32, is_retryable: bool) -> u16 {
    match RpcErrorKind::from_code(code) {
        Some(RpcErrorKind::LimitExceeded) if is_retryable => 429,
        Some(RpcErrorKind::InvalidParams | RpcErrorKind::LimitExceeded) | None => 400,
        Some(RpcErrorKind::Unauthorized) => 401,
        Some(
            RpcErrorKind::MethodNotFound | RpcErrorKind::NotFound | RpcErrorKind::NotCommitted,
        ) => 404,
        Some(RpcErrorKind::Pruned) => 410,
        Some(RpcErrorKind::Rejected | RpcErrorKind::Sql) => 422,
        Some(RpcErrorKind::Internal) => 500,
        Some(RpcErrorKind::Busy | RpcErrorKind::DiskLow) => 503,
    }
}

/// Returns the document for a node of this version.
pub fn openapi_document(version: &str) -> Value {
    let mut generator = schema_generator(SchemaSettings::draft2020_12());
    let mut paths = Map::new();
    for route in ROUTES {
        let verb = if route.is_post { "post" } else { "get" };
        paths.insert(
            route.path.to_owned(),
            json!({ verb: route.describe(&mut generator) }),
        );
    }
    let mut schemas = generator.take_definitions(false);
    let error = json!({
        "description": "JSON-RPC error object.",
        "type": "object",
        "required": ["code", "message"],
        "properties": {
            "code": { "type": "integer" },
            "message": { "type": "string" },
            "data": { "description": "Object with `reason`, `retryable`, and fields that depend on the reason." },
        },
    });
    schemas.insert("Error".to_owned(), error);
    json!({
        "openapi": "3.1.0",
        "info": { "title": "Pyralog node", "version": version },
        "paths": paths,
        "components": { "schemas": schemas },
    })
}

impl Route {
    fn description(&self) -> &'static Method {
        let method = METHODS.iter().find(|method| method.name == self.method);
        method.expect("each route names a method of the table")
    }

    /// Returns the names of the parameters.
    pub fn parameter_names(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.description()
            .parameters
            .iter()
            .map(|parameter| parameter.name)
    }

    fn describe(&self, generator: &mut SchemaGenerator) -> Value {
        let method = self.description();
        let content = |schema: Value| json!({ "application/json": { "schema": schema } });
        let error = json!({ "$ref": "#/components/schemas/Error" });
        let mut operation = json!({
            "summary": method.summary,
            "responses": {
                "200": { "description": method.result_description, "content": content((method.result)(generator).into()) },
                "default": { "description": "Error.", "content": content(error) },
            },
        });
        let parameters = method.parameters.iter();
        if self.is_post {
            let required = parameters.clone().filter(|parameter| parameter.is_required);
            let required: Vec<&str> = required.map(|parameter| parameter.name).collect();
            let properties =
                parameters.map(|one| (one.name.to_owned(), (one.schema)(generator).into()));
            let properties: Map<String, Value> = properties.collect();
            let body = json!({ "type": "object", "properties": properties, "required": required, "additionalProperties": false });
            operation["requestBody"] = json!({ "required": true, "content": content(body) });
        } else {
            let parameters = parameters.map(|parameter| {
                let is_in_path = self.path.contains(&format!("{{{}}}", parameter.name));
                json!({
                    "name": parameter.name,
                    "in": if is_in_path { "path" } else { "query" },
                    "description": parameter.description,
                    "required": is_in_path || parameter.is_required,
                    "schema": (parameter.schema)(generator),
                })
            });
            operation["parameters"] = parameters.collect();
        }
        operation
    }
}
