//! `OpenRPC` document of the API, returned by `rpc.discover`.

use pyralog_primitives::receipt::ReceiptSummary;
use pyralog_primitives::state::{
    AccountState, ChainState, JournalState, NamespaceState, NotarizationState,
};
use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use crate::method_table::{METHODS, Method, schema_generator};

/// Returns the document for a node of this version.
pub fn openrpc_document(version: &str) -> Value {
    let mut generator = schema_generator(SchemaSettings::draft07());
    let methods: Vec<Value> = METHODS
        .iter()
        .map(|method| describe(method, &mut generator))
        .collect();
    // Clients decode these from proofs.
    generator.subschema_for::<(
        AccountState,
        ChainState,
        JournalState,
        NamespaceState,
        NotarizationState,
        ReceiptSummary,
    )>();
    json!({
        "openrpc": "1.3.2",
        "info": { "title": "Pyralog node", "version": version },
        "methods": methods,
        "components": { "schemas": generator.take_definitions(false) },
    })
}

fn describe(method: &Method, generator: &mut SchemaGenerator) -> Value {
    let parameters = method.parameters.iter().map(|parameter| {
        json!({
            "name": parameter.name,
            "description": parameter.description,
            "required": parameter.is_required,
            "schema": (parameter.schema)(generator),
        })
    });
    let parameters: Vec<Value> = parameters.collect();
    json!({
        "name": method.name,
        "summary": method.summary,
        "paramStructure": "either",
        "params": parameters,
        "result": { "name": "result", "description": method.result_description, "schema": (method.result)(generator) },
    })
}
