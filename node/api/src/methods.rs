//! Declaration of the API, from which the server trait and the client are generated.

use jsonrpsee::core::SubscriptionResult;
use jsonrpsee::proc_macros::rpc;
use jsonrpsee::types::ErrorObjectOwned;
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
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use crate::{
    AbciQueryResult, AccountView, BlockItem, BlockView, ConfirmationsView, Cursor, EntriesView,
    EventFilter, EventItem, GenesisView, HealthView, Hex, MiningJobView, NodeStatus, PeersView,
    QueryFormat, QueryResult, ReceiptView, ShieldedActionsView, SimulationResult, SnapshotChunk,
    SnapshotView, StateView, StatementsView, Subject, SubmitOutcome, SubmitResponse,
    TransactionStatus, ValidatorsView, WaitFor, WorkChallenge,
};

/// RPC methods of a node. [`crate::openrpc_document`] describes each.
#[rpc(server, client, namespace = "pyralog")]
pub trait Pyralog {
    /// Submits a signed transaction. Submitting it again is no error.
    #[method(name = "submitTransaction", with_extensions)]
    async fn submit_transaction(
        &self,
        transaction: Hex<Transaction>,
    ) -> Result<SubmitResponse, ErrorObjectOwned>;

    /// Submits several transactions and returns an outcome for each, in order.
    #[method(name = "submitTransactions", with_extensions)]
    async fn submit_transactions(
        &self,
        transactions: Vec<Hex<Transaction>>,
    ) -> Result<Vec<SubmitOutcome>, ErrorObjectOwned>;

    /// Simulates a transaction on the last block with the same code that executes blocks.
    /// Changes nothing. SQL needs the admin token, or a signature of [`crate::simulation_consent`].
    #[method(name = "simulateTransaction", with_extensions)]
    async fn simulate_transaction(
        &self,
        body: Hex<TransactionBody>,
        signature: Option<Signature>,
    ) -> Result<SimulationResult, ErrorObjectOwned>;

    /// Returns the status of a transaction.
    #[method(name = "transactionStatus")]
    async fn transaction_status(
        &self,
        transaction: TransactionId,
    ) -> Result<TransactionStatus, ErrorObjectOwned>;

    /// Returns the status of a transaction once it is resolved, or after `timeout`.
    #[method(name = "waitTransaction")]
    async fn wait_transaction(
        &self,
        transaction: TransactionId,
        timeout: DurationMs,
        wait_for: Option<WaitFor>,
    ) -> Result<TransactionStatus, ErrorObjectOwned>;

    /// Returns the confirmations of a transaction, if the best chain contains it.
    #[method(name = "confirmations")]
    async fn confirmations(
        &self,
        transaction: TransactionId,
    ) -> Result<Option<ConfirmationsView>, ErrorObjectOwned>;

    /// Returns the block that miners should work on, if there is one.
    #[method(name = "miningJob")]
    async fn mining_job(&self) -> Result<Option<MiningJobView>, ErrorObjectOwned>;

    /// Submits a nonce; returns whether it solves a recent job.
    #[method(name = "submitNonce")]
    async fn submit_nonce(
        &self,
        seal_hash: Hash,
        nonce: WorkNonce,
    ) -> Result<bool, ErrorObjectOwned>;

    /// Returns the status of the node.
    #[method(name = "status")]
    async fn node_status(&self) -> Result<NodeStatus, ErrorObjectOwned>;

    /// Returns the results of the health checks.
    #[method(name = "health")]
    async fn health(&self) -> Result<HealthView, ErrorObjectOwned>;

    /// Returns a block; the last one if no height is given.
    #[method(name = "block")]
    async fn block(&self, height: Option<Height>) -> Result<BlockView, ErrorObjectOwned>;

    /// Returns the receipts of a block in transaction order.
    #[method(name = "receipts")]
    async fn receipts(&self, height: Height) -> Result<Vec<Receipt>, ErrorObjectOwned>;

    /// Returns the receipt of a transaction.
    #[method(name = "receipt")]
    async fn receipt(&self, transaction: TransactionId) -> Result<ReceiptView, ErrorObjectOwned>;

    /// Returns an account as of the last block.
    #[method(name = "account")]
    async fn account(&self, address: Address) -> Result<AccountView, ErrorObjectOwned>;

    /// Returns the next nonce of an account, including its pending transactions.
    #[method(name = "nextNonce")]
    async fn next_nonce(&self, address: Address) -> Result<Nonce, ErrorObjectOwned>;

    /// Returns the value of a state key as of the last block, or as of a retained height.
    #[method(name = "state")]
    async fn state(
        &self,
        key: StateKey,
        height: Option<Height>,
    ) -> Result<StateView, ErrorObjectOwned>;

    /// Returns the entries of a namespace in key order, starting at a key.
    #[method(name = "entries")]
    async fn entries(
        &self,
        namespace: Name,
        start: Option<Key>,
        limit: Option<u32>,
    ) -> Result<EntriesView, ErrorObjectOwned>;

    /// Returns a proof file that can be verified with only the genesis document.
    #[method(name = "prove")]
    async fn prove(&self, subject: Subject) -> Result<Hex<ChainProof>, ErrorObjectOwned>;

    /// Returns a proof without the proof of its validators, for light clients.
    #[method(name = "lightProof")]
    async fn light_proof(&self, subject: Subject) -> Result<Hex<ChainProof>, ErrorObjectOwned>;

    /// Returns a header with its certificate and validators; the last one if no height is given. The validators are
    /// differences to those of the height after `base`.
    #[method(name = "lightBlock")]
    async fn light_block(
        &self,
        height: Option<Height>,
        base: Option<Height>,
    ) -> Result<Hex<CompactLightBlock>, ErrorObjectOwned>;

    /// Passes a query to the ABCI application.
    #[method(name = "abciQuery")]
    async fn abci_query(
        &self,
        path: String,
        data: Option<ActionValue>,
    ) -> Result<AbciQueryResult, ErrorObjectOwned>;

    /// Executes a GraphQL query.
    #[method(name = "graphql", with_extensions)]
    async fn graphql(
        &self,
        query: String,
        variables: Option<Map<String, Value>>,
        operation_name: Option<String>,
    ) -> Result<Box<RawValue>, ErrorObjectOwned>;

    /// Returns the validator set.
    #[method(name = "validators")]
    async fn validators(&self) -> Result<ValidatorsView, ErrorObjectOwned>;

    /// Returns the registered statements.
    #[method(name = "statements")]
    async fn statements(&self) -> Result<StatementsView, ErrorObjectOwned>;

    /// Returns up to 256 shielded actions from an index on, for wallets to scan.
    #[method(name = "shieldedActions")]
    async fn shielded_actions(
        &self,
        start: LeafIndex,
    ) -> Result<ShieldedActionsView, ErrorObjectOwned>;

    /// Returns the snapshots that the node serves, newest first.
    #[method(name = "snapshots")]
    async fn snapshots(&self) -> Result<Vec<SnapshotView>, ErrorObjectOwned>;

    /// Returns a chunk of a snapshot.
    #[method(name = "snapshotChunk")]
    async fn snapshot_chunk(
        &self,
        height: Height,
        index: u32,
    ) -> Result<SnapshotChunk, ErrorObjectOwned>;

    /// Returns the genesis document and its hash.
    #[method(name = "genesis")]
    async fn genesis(&self) -> Result<GenesisView, ErrorObjectOwned>;

    /// Returns the limits of this node: a [`crate::Limits`].
    #[method(name = "limits")]
    async fn limits(&self) -> Result<Value, ErrorObjectOwned>;

    /// Returns a challenge, unless the node uses no puzzles or the connection has the maximum credit.
    #[method(name = "workChallenge", with_extensions)]
    async fn work_challenge(&self) -> Result<Option<WorkChallenge>, ErrorObjectOwned>;

    /// Submits the solution of a challenge; returns the credit of this connection in cost units.
    #[method(name = "submitWork", with_extensions)]
    async fn submit_work(
        &self,
        challenge: WorkChallenge,
        nonce: WorkNonce,
    ) -> Result<u32, ErrorObjectOwned>;

    /// Returns the connected and the banned peers.
    #[method(name = "peers")]
    async fn peers(&self) -> Result<PeersView, ErrorObjectOwned>;

    /// Bans a peer for a given duration. Needs the admin token.
    #[method(name = "banPeer", with_extensions)]
    async fn ban_peer(
        &self,
        peer: PublicKey,
        duration: DurationMs,
        reason: String,
    ) -> Result<(), ErrorObjectOwned>;

    /// Lifts a ban; returns whether the peer was banned. Needs the admin token.
    #[method(name = "unbanPeer", with_extensions)]
    async fn unban_peer(&self, peer: PublicKey) -> Result<bool, ErrorObjectOwned>;

    /// Adds a peer to dial: `KEY@HOST:PORT`. Needs the admin token.
    #[method(name = "addPeer", with_extensions)]
    async fn add_peer(&self, address: String) -> Result<(), ErrorObjectOwned>;

    /// Runs one SQL statement in the database of the node and commits it. Needs the admin token.
    #[method(name = "executeSql", with_extensions)]
    async fn execute_sql(
        &self,
        sql: String,
        parameters: Option<Vec<Box<RawValue>>>,
        format: Option<QueryFormat>,
        database: Option<String>,
    ) -> Result<QueryResult, ErrorObjectOwned>;

    /// Subscribes to events, from the next block on or after a cursor.
    #[subscription(name = "subscribeEvents" => "events", unsubscribe = "unsubscribeEvents", item = EventItem, with_extensions)]
    async fn subscribe_events(
        &self,
        filter: Option<EventFilter>,
        after: Option<Cursor>,
    ) -> SubscriptionResult;

    /// Subscribes to blocks, from the next one on or after a height.
    #[subscription(name = "subscribeBlocks" => "blocks", unsubscribe = "unsubscribeBlocks", item = BlockItem, with_extensions)]
    async fn subscribe_blocks(&self, after: Option<Height>) -> SubscriptionResult;
}
