//! Table of all methods with their types, from which the `OpenRPC` and `OpenAPI` documents are generated.

use pyralog_primitives::action::{Key, Name, Value as ActionValue};
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::light_block::CompactLightBlock;
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::{
    Address, DurationMs, Hash, Height, LeafIndex, Nonce, PublicKey, Signature, TransactionId,
    WorkNonce,
};
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value};

use crate::{
    AbciQueryResult, AccountView, BlockItem, BlockView, ConfirmationsView, Cursor, EntriesView,
    EventFilter, EventItem, GenesisView, HealthView, Hex, Limits, MiningJobView, NodeStatus,
    PeersView, QueryFormat, QueryResult, ReceiptView, ShieldedActionsView, SimulationResult,
    SnapshotChunk, SnapshotView, StateView, StatementsView, Subject, SubmitOutcome, SubmitResponse,
    TransactionStatus, ValidatorsView, WaitFor, WorkChallenge,
};

type SchemaFn = fn(&mut SchemaGenerator) -> Schema;

/// Description of a method. The result of a subscription is the type of its notifications.
pub(crate) struct Method {
    pub(crate) name: &'static str,
    pub(crate) summary: &'static str,
    pub(crate) parameters: &'static [Parameter],
    pub(crate) result_description: &'static str,
    pub(crate) result: SchemaFn,
}

/// Description of a parameter.
pub(crate) struct Parameter {
    pub(crate) name: &'static str,
    pub(crate) description: &'static str,
    pub(crate) is_required: bool,
    pub(crate) schema: SchemaFn,
}

const fn method<R: JsonSchema>(
    name: &'static str,
    summary: &'static str,
    parameters: &'static [Parameter],
    result_description: &'static str,
) -> Method {
    Method {
        name,
        summary,
        parameters,
        result_description,
        result: SchemaGenerator::subschema_for::<R>,
    }
}

const fn required<T: JsonSchema>(name: &'static str, description: &'static str) -> Parameter {
    Parameter {
        name,
        description,
        is_required: true,
        schema: SchemaGenerator::subschema_for::<T>,
    }
}

const fn optional<T: JsonSchema>(name: &'static str, description: &'static str) -> Parameter {
    Parameter {
        is_required: false,
        ..required::<T>(name, description)
    }
}

/// Returns a generator whose definitions go to `components.schemas`. It describes values as the node writes them,
/// so `required` lists the fields of a struct in the order of its canonical encoding.
pub(crate) fn schema_generator(settings: SchemaSettings) -> SchemaGenerator {
    let settings = settings.for_serialize();
    settings
        .with(|settings| settings.definitions_path = "/components/schemas".into())
        .into_generator()
}

const HEIGHT: &str = "height: a decimal number as a string";
const TRANSACTION_ID: &str = "transaction id: 64 hex digits";
const PUBLIC_KEY: &str = "public key: 64 hex digits";

/// Table of all methods.
#[rustfmt::skip]
pub(crate) const METHODS: &[Method] = &[
    method::<SubmitResponse>("pyralog_submitTransaction",
        "Submits a signed transaction and returns once its signature is verified. Submitting it again is no error.",
        &[required::<Hex<Transaction>>("transaction", "transaction: canonical encoding in hex")],
        "{transaction, known}"),
    method::<Vec<SubmitOutcome>>("pyralog_submitTransactions", "Submits several transactions; each has its own outcome.",
        &[required::<Vec<Hex<Transaction>>>("transactions", "list of transactions: canonical encoding in hex")],
        "list of {accepted: {transaction, known}} or {rejected: {message, reason, retryable}}"),
    method::<SimulationResult>("pyralog_simulateTransaction",
        "Simulates a transaction on the last block, with the code that executes blocks.",
        &[required::<Hex<TransactionBody>>("body", "transaction body: canonical encoding in hex, not signed"),
          optional::<Signature>("signature", "signature by the sender of the text `simulate ID`; an sql action needs it, or the admin token")],
        "{height, base_fee, deposit, refund, receipt, failure}"),
    method::<TransactionStatus>("pyralog_transactionStatus", "Returns the status of a transaction.",
        &[required::<TransactionId>("transaction", TRANSACTION_ID)],
        "{status: pending | final | rejected | evicted | replaced | expired | unknown, …}"),
    method::<TransactionStatus>("pyralog_waitTransaction",
        "Returns the status of a transaction once it is resolved, or after the timeout.",
        &[required::<TransactionId>("transaction", TRANSACTION_ID), required::<DurationMs>("timeout", "milliseconds as a string"), optional::<WaitFor>("wait_for", "final (default) or provable")],
        "as pyralog_transactionStatus"),
    method::<Option<ConfirmationsView>>("pyralog_confirmations", "Returns the confirmations of a transaction, if the best chain contains it.",
        &[required::<TransactionId>("transaction", TRANSACTION_ID)], "{height, confirmations, is_final} or null"),
    method::<Option<MiningJobView>>("pyralog_miningJob", "Returns the block that miners should work on. Needs a node that runs with --mine.", &[],
        "{height, seal_hash, target, difficulty} or null"),
    method::<bool>("pyralog_submitNonce", "Submits the nonce of a mined block.",
        &[required::<Hash>("seal_hash", "seal hash of the job: 64 hex digits"), required::<WorkNonce>("nonce", "solution: a decimal number as a string")],
        "true if the nonce solves a recent job"),
    method::<NodeStatus>("pyralog_status", "Returns the status of the node.", &[],
        "{version, chain_id, genesis, consensus, finality, head_height, height, block, time, state_root, oldest, syncing, peers, pending, base_fee, suggested_tip, validator}"),
    method::<HealthView>("pyralog_health", "Returns the results of the health checks.", &[],
        "{checks: [{name, status, detail}], time}"),
    method::<BlockView>("pyralog_block", "Returns a block and its quorum certificate; the last block if no height is given.",
        &[optional::<Height>("height", HEIGHT)], "{id, block, certificate}"),
    method::<Vec<Receipt>>("pyralog_receipts", "Returns the receipts of a block in transaction order.",
        &[required::<Height>("height", HEIGHT)], "list of receipts"),
    method::<ReceiptView>("pyralog_receipt", "Returns the receipt of a transaction.",
        &[required::<TransactionId>("transaction", TRANSACTION_ID)],
        "{height, position, receipt, failure}"),
    method::<AccountView>("pyralog_account", "Returns an account as of the last block.",
        &[required::<Address>("address", "address: pyr1…")], "{address, balance, nonce, height}"),
    method::<Nonce>("pyralog_nextNonce",
        "Returns the next nonce of an account, including its pending transactions.",
        &[required::<Address>("address", "address: pyr1…")], "nonce: a decimal number as a string"),
    method::<StateView>("pyralog_state",
        "Returns the value of a state key as of the last block, or as of a retained height.",
        &[required::<StateKey>("key", "key of the state, such as {\"account\": {\"address\": \"pyr1…\"}}"), optional::<Height>("height", HEIGHT)],
        "{key, value, decoded, height}"),
    method::<EntriesView>("pyralog_entries", "Returns the entries of a namespace in key order, starting at a key.",
        &[required::<Name>("namespace", "name of the namespace"), optional::<Key>("start", "key in hex"), optional::<u32>("limit", "number")],
        "{entries: [{key, value}], next, height}"),
    method::<Hex<ChainProof>>("pyralog_prove", "Returns a proof file that can be verified with only the genesis document.",
        &[required::<Subject>("subject", "{state: {key}}, {transaction: {transaction}}, {receipt: {transaction}}, {event: {transaction, event}} or {journal_entry: {journal, index}}")],
        "proof file: canonical encoding in hex"),
    method::<Hex<ChainProof>>("pyralog_lightProof", "Returns a proof without the proof of its validators, for light clients.",
        &[required::<Subject>("subject", "as for pyralog_prove")], "proof: canonical encoding in hex"),
    method::<Hex<CompactLightBlock>>("pyralog_lightBlock",
        "Returns a header with its certificate and validators; the last one if no height is given.",
        &[optional::<Height>("height", HEIGHT), optional::<Height>("base", "height whose next validators the client has; the response has only the differences")],
        "compact light block: canonical encoding in hex"),
    method::<AbciQueryResult>("pyralog_abciQuery", "Passes a query to the ABCI application of the network, if it has one.",
        &[required::<String>("path", "path, as the application defines it"), optional::<ActionValue>("data", "bytes in hex")],
        "{code, log, value, height}"),
    method::<Value>("pyralog_graphql", "Executes a GraphQL query, as POST /graphql does.",
        &[required::<String>("query", "GraphQL document"), optional::<Map<String, Value>>("variables", "values of its variables"), optional::<String>("operation_name", "operation to execute, if the document has several")],
        "{data, errors}"),
    method::<ValidatorsView>("pyralog_validators", "Returns the validator set.", &[], "{height, validators}"),
    method::<StatementsView>("pyralog_statements", "Returns the registered statements.", &[],
        "{statements: [{id, kind, key, compute}], shielded, shielded_deposit}"),
    method::<ShieldedActionsView>("pyralog_shieldedActions", "Returns up to 256 shielded actions from an index on, for wallets to scan.",
        &[required::<LeafIndex>("start", "index of the first action, from 0: a decimal number as a string")],
        "{actions: [{height, nullifiers, outputs}], count, root, balance, height}"),
    method::<Vec<SnapshotView>>("pyralog_snapshots", "Returns the snapshots that the node serves for state sync, newest first.", &[],
        "list of {height, size}"),
    method::<SnapshotChunk>("pyralog_snapshotChunk", "Returns 1 MiB of a snapshot, or the rest of it.",
        &[required::<Height>("height", HEIGHT), required::<u32>("index", "number of the chunk, from 0")], "bytes in hex"),
    method::<PeersView>("pyralog_peers", "Returns the connected and the banned peers.", &[],
        "{address, connected, banned, foreign_peers}"),
    method::<()>("pyralog_banPeer", "Bans a peer for a given duration. Needs the admin token.",
        &[required::<PublicKey>("peer", PUBLIC_KEY), required::<DurationMs>("duration", "milliseconds as a string"), required::<String>("reason", "text")],
        "null"),
    method::<bool>("pyralog_unbanPeer", "Lifts a ban. Needs the admin token.",
        &[required::<PublicKey>("peer", PUBLIC_KEY)], "true if the peer was banned"),
    method::<()>("pyralog_addPeer", "Adds a peer to dial. Needs the admin token.",
        &[required::<String>("address", "KEY@HOST:PORT")], "null"),
    method::<QueryResult>("pyralog_executeSql",
        "Runs one SQL statement in the database of the node and commits it. Needs the admin token.",
        &[required::<String>("sql", "statement, with $1, $2, … for parameters"),
            optional::<Vec<Value>>("parameters", "list of values: null, numbers, booleans, JSON for jsonb, and strings with PostgreSQL's text"),
            optional::<QueryFormat>("format", "json (default) or arrow"),
            optional::<String>("database", "name of a shared database; without one, the local database")],
        "{columns: [{name, type}], rows, arrow, command, row_count}"),
    method::<GenesisView>("pyralog_genesis", "Returns the genesis document and its hash.", &[], "{hash, chain_id, document}"),
    method::<Limits>("pyralog_limits", "Returns the limits of this node.", &[], "limits by name"),
    method::<Option<WorkChallenge>>("pyralog_workChallenge", "Returns a client puzzle, unless the node uses none or the connection has the maximum credit.", &[],
        "{network, id, bits, expires_at, mac} or null"),
    method::<u32>("pyralog_submitWork", "Submits the solution of a client puzzle, which buys credit for this connection.",
        &[required::<WorkChallenge>("challenge", "challenge of the node, unchanged"), required::<WorkNonce>("nonce", "solution: a decimal number as a string")],
        "credit of the connection in cost units"),
    method::<EventItem>("pyralog_subscribeEvents",
        "Subscribes to events, from the next block on or after a cursor. WebSocket only.",
        &[optional::<EventFilter>("filter", "{name, address}, both optional"), optional::<Cursor>("after", "cursor, such as 7.0.2")],
        "notifications: {event: {cursor, transaction, event}}, {lagged: {from, to}} or {ended: {reason}}"),
    method::<bool>("pyralog_unsubscribeEvents", "Ends a subscription.", &[required::<Value>("subscription", "id that the subscribe method returned")], "true if the subscription existed"),
    method::<BlockItem>("pyralog_subscribeBlocks",
        "Subscribes to blocks, from the next one on or after a height. WebSocket only.",
        &[optional::<Height>("after", HEIGHT)],
        "notifications: {block: {id, header, transactions}}, {lagged: {from, to}} or {ended: {reason}}"),
    method::<bool>("pyralog_unsubscribeBlocks", "Ends a subscription.", &[required::<Value>("subscription", "id that the subscribe method returned")], "true if the subscription existed"),
    method::<Value>("rpc.openapi", "Returns the OpenAPI document of the REST interface.", &[], "OpenAPI document"),
    method::<Value>("rpc.discover", "Returns this document.", &[], "OpenRPC document"),
];
