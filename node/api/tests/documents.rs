//! The committed `OpenRPC` and `OpenAPI` documents match the code. The client libraries are generated from the first.
//!
//! After a change to the API, run with `UPDATE_REFERENCE=1`.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::fs;
use std::path::Path;

use pyralog_api::{openapi_document, openrpc_document};

#[test]
fn committed_documents_match_the_code() {
    let version = env!("CARGO_PKG_VERSION");
    for (name, document) in [
        ("openrpc.json", openrpc_document(version)),
        ("openapi.json", openapi_document(version)),
    ] {
        let path = Path::new("schemas").join(name);
        let text = serde_json::to_string_pretty(&document).unwrap() + "\n";
        if std::env::var_os("UPDATE_REFERENCE").is_some() {
            fs::write(&path, &text).unwrap();
        }
        assert!(
            fs::read_to_string(&path).unwrap() == text,
            "{name} differs; update it with UPDATE_REFERENCE=1"
        );
    }
}
