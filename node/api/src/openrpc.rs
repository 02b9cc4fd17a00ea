//! `OpenRPC` document of the API, returned by `rpc.discover`.

use serde_json::{Value, json};

/// A method: name, summary, parameters, result.
struct Method(
    &'static str,
    &'static str,
    &'static [Parameter],
    &'static str,
);

/// A parameter: name, type, and whether it is required.
struct Parameter(&'static str, &'static str, bool);

const HEIGHT: &str = "height: a decimal number as a string";
const TRANSACTION_ID: &str = "transaction id: 64 hex digits";
const PUBLIC_KEY: &str = "public key: 64 hex digits";

/// Table of all methods.
#[rustfmt::skip]
const METHODS: &[Method] = &[
    Method("pyralog_submitTransaction",
        "Submits a signed transaction and returns once its signature is verified. Submitting it again is no error.",
        &[Parameter("transaction", "transaction: canonical encoding in hex", true)],
        "{transaction, known}"),
    Method("pyralog_submitTransactions", "Submits several transactions; each has its own outcome.",
        &[Parameter("transactions", "list of transactions: canonical encoding in hex", true)],
        "list of {accepted: {transaction, known}} or {rejected: {message, reason, retryable}}"),
    Method("pyralog_simulateTransaction",
        "Simulates a transaction on the last block, with the code that executes blocks.",
        &[Parameter("body", "transaction body: canonical encoding in hex, not signed", true)],
        "{height, base_fee, receipt, failure}"),
    Method("pyralog_transactionStatus", "Returns the status of a transaction.",
        &[Parameter("transaction", TRANSACTION_ID, true)],
        "{status: pending | final | rejected | evicted | replaced | expired | unknown, …}"),
    Method("pyralog_waitTransaction",
        "Returns the status of a transaction once it is resolved, or after the timeout.",
        &[Parameter("transaction", TRANSACTION_ID, true), Parameter("timeout", "milliseconds as a string", true), Parameter("wait_for", "final (default) or provable", false)],
        "as pyralog_transactionStatus"),
    Method("pyralog_status", "Returns the status of the node.", &[],
        "{version, chain_id, genesis, consensus, height, block, time, state_root, oldest, syncing, peers, pending, base_fee, validator}"),
    Method("pyralog_block", "Returns a block and its quorum certificate; the last block if no height is given.",
        &[Parameter("height", HEIGHT, false)], "{id, block, certificate}"),
    Method("pyralog_receipts", "Returns the receipts of a block in transaction order.",
        &[Parameter("height", HEIGHT, true)], "list of receipts"),
    Method("pyralog_receipt", "Returns the receipt of a transaction.",
        &[Parameter("transaction", TRANSACTION_ID, true)],
        "{height, position, receipt, failure}"),
    Method("pyralog_account", "Returns an account as of the last block.",
        &[Parameter("address", "address: pyr1…", true)], "{address, balance, nonce, height}"),
    Method("pyralog_nextNonce",
        "Returns the next nonce of an account, including its pending transactions.",
        &[Parameter("address", "address: pyr1…", true)], "nonce: a decimal number as a string"),
    Method("pyralog_state",
        "Returns the value of a state key as of the last block, or as of a retained height.",
        &[Parameter("key", "key of the state, such as {\"account\": {\"address\": \"pyr1…\"}}", true), Parameter("height", HEIGHT, false)],
        "{key, value, decoded, height}"),
    Method("pyralog_entries", "Returns the entries of a namespace in key order, starting at a key.",
        &[Parameter("namespace", "name of the namespace", true), Parameter("start", "key in hex", false), Parameter("limit", "number", false)],
        "{entries: [{key, value}], next, height}"),
    Method("pyralog_prove", "Returns a proof file that can be verified with only the genesis document.",
        &[Parameter("subject", "{state: {key}}, {transaction: {transaction}}, {receipt: {transaction}}, {event: {transaction, event}} or {journal_entry: {journal, index}}", true)],
        "proof file: canonical encoding in hex"),
    Method("pyralog_validators", "Returns the validator set.", &[], "{height, validators}"),
    Method("pyralog_statements", "Returns the registered statements.", &[],
        "{statements: [{id, kind, key, compute}], shielded, shielded_deposit}"),
    Method("pyralog_shieldedActions", "Returns up to 256 shielded actions from an index on, for wallets to scan.",
        &[Parameter("start", "index of the first action, from 0: a decimal number as a string", true)],
        "{actions: [{height, nullifiers, outputs}], count, root, balance, height}"),
    Method("pyralog_peers", "Returns the connected and the banned peers.", &[],
        "{address, connected, banned, foreign_peers}"),
    Method("pyralog_banPeer", "Bans a peer for a given duration. Needs the admin token.",
        &[Parameter("peer", PUBLIC_KEY, true), Parameter("duration", "milliseconds as a string", true), Parameter("reason", "text", true)],
        "null"),
    Method("pyralog_unbanPeer", "Lifts a ban. Needs the admin token.",
        &[Parameter("peer", PUBLIC_KEY, true)], "true if the peer was banned"),
    Method("pyralog_addPeer", "Adds a peer to dial. Needs the admin token.",
        &[Parameter("address", "KEY@IP:PORT", true)], "null"),
    Method("pyralog_executeSql",
        "Runs one SQL statement in the database of the node and commits it. Needs the admin token.",
        &[Parameter("sql", "statement, with $1, $2, … for parameters", true),
            Parameter("parameters", "list of values: null, numbers, booleans, JSON for jsonb, and strings with PostgreSQL's text", false),
            Parameter("format", "json (default) or arrow", false)],
        "{columns: [{name, type}], rows, arrow, command, row_count}"),
    Method("pyralog_genesis", "Returns the genesis document and its hash.", &[], "{hash, chain_id, document}"),
    Method("pyralog_limits", "Returns the limits of this node.", &[], "limits by name"),
    Method("pyralog_workChallenge", "Returns a client puzzle, unless the node uses none or the connection has the maximum credit.", &[],
        "{network, id, bits, expires_at, mac} or null"),
    Method("pyralog_submitWork", "Submits the solution of a client puzzle, which buys credit for this connection.",
        &[Parameter("challenge", "challenge of the node, unchanged", true), Parameter("nonce", "solution: a decimal number as a string", true)],
        "credit of the connection in cost units"),
    Method("pyralog_subscribeEvents",
        "Subscribes to events, from the next block on or after a cursor. WebSocket only.",
        &[Parameter("filter", "{name, address}, both optional", false), Parameter("after", "cursor, such as 7.0.2", false)],
        "notifications: {event: {cursor, transaction, event}}, {lagged: {from, to}} or {ended: {reason}}"),
    Method("pyralog_unsubscribeEvents", "Ends a subscription.", &[Parameter("subscription", "id that the subscribe method returned", true)], "true if the subscription existed"),
    Method("pyralog_subscribeBlocks",
        "Subscribes to blocks, from the next one on or after a height. WebSocket only.",
        &[Parameter("after", HEIGHT, false)],
        "notifications: {block: {id, header, transactions}}, {lagged: {from, to}} or {ended: {reason}}"),
    Method("pyralog_unsubscribeBlocks", "Ends a subscription.", &[Parameter("subscription", "id that the subscribe method returned", true)], "true if the subscription existed"),
    Method("rpc.discover", "Returns this document.", &[], "OpenRPC document"),
];

/// Returns the document for a node of this version.
pub fn openrpc_document(version: &str) -> Value {
    json!({
        "openrpc": "1.3.2",
        "info": { "title": "Pyralog node", "version": version },
        "methods": METHODS.iter().map(Method::describe).collect::<Vec<_>>(),
    })
}

impl Method {
    fn describe(&self) -> Value {
        let Self(name, summary, parameters, result) = self;
        json!({
            "name": name,
            "summary": summary,
            "paramStructure": "either",
            "params": parameters.iter().map(Parameter::describe).collect::<Vec<_>>(),
            "result": { "name": "result", "schema": { "description": result } },
        })
    }
}

impl Parameter {
    fn describe(&self) -> Value {
        let Self(name, kind, is_required) = self;
        json!({
            "name": name,
            "required": is_required,
            "schema": { "description": kind },
        })
    }
}
