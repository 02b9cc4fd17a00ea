//! Implementation of the RPC methods.

use std::sync::Arc;

use async_trait::async_trait;
use jsonrpsee::core::SubscriptionResult;
use jsonrpsee::types::ErrorObjectOwned;
use jsonrpsee::{Extensions, PendingSubscriptionSink};
use pyralog_api::{
    AbciQueryResult, AccountView, BlockView, ConfirmationsView, Cursor, EntriesView, EventFilter,
    GenesisView, HealthView, Hex, MiningJobView, NodeStatus, PeersView, PyralogServer, QueryFormat,
    QueryResult, ReceiptView, RpcError, ShieldedActionsView, SimulationResult, SnapshotChunk,
    SnapshotView, StateView, StatementsView, Subject, SubmitOutcome, SubmitResponse,
    TransactionStatus, ValidatorsView, WaitFor, WorkChallenge,
};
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
use serde_json::{Map, Value, json};

use crate::admin::authorize_simulation;
use crate::context::RpcContext;
use crate::errors::stopping_error;
use crate::query::Query;
use crate::subscriptions::Topic;
use crate::{
    app_query, graphql, peers, puzzles, query, reads, snapshots, submit, subscriptions, wait,
};

type RpcResult<T> = Result<T, ErrorObjectOwned>;

/// Implements the RPC methods.
pub(crate) struct RpcHandler(pub(crate) Arc<RpcContext>);

impl RpcHandler {
    /// Runs slow reads on a separate thread, so that they do not delay others.
    async fn read_blocking<T: Send + 'static>(
        &self,
        read: impl FnOnce(&RpcContext) -> Result<T, RpcError> + Send + 'static,
    ) -> RpcResult<T> {
        let context = Arc::clone(&self.0);
        let read = tokio::task::spawn_blocking(move || read(&context)).await;
        Ok(read.map_err(|_| stopping_error())??)
    }
}

#[async_trait]
impl PyralogServer for RpcHandler {
    async fn submit_transaction(
        &self,
        caller: &Extensions,
        transaction: Hex<Transaction>,
    ) -> RpcResult<SubmitResponse> {
        Ok(submit::submit_transaction(&self.0, caller, transaction.0).await?)
    }

    async fn submit_transactions(
        &self,
        caller: &Extensions,
        transactions: Vec<Hex<Transaction>>,
    ) -> RpcResult<Vec<SubmitOutcome>> {
        Ok(submit::submit_transactions(&self.0, caller, transactions).await?)
    }

    async fn simulate_transaction(
        &self,
        caller: &Extensions,
        body: Hex<TransactionBody>,
        signature: Option<Signature>,
    ) -> RpcResult<SimulationResult> {
        authorize_simulation(caller, &body.0, signature)?;
        self.read_blocking(move |context| reads::simulate(context, &body.0))
            .await
    }

    async fn transaction_status(&self, transaction: TransactionId) -> RpcResult<TransactionStatus> {
        Ok(wait::status(&self.0, transaction).await?)
    }

    async fn wait_transaction(
        &self,
        transaction: TransactionId,
        timeout: DurationMs,
        wait_for: Option<WaitFor>,
    ) -> RpcResult<TransactionStatus> {
        let wait_for = wait_for.unwrap_or_default();
        Ok(wait::wait(&self.0, transaction, timeout, wait_for).await?)
    }

    async fn confirmations(
        &self,
        transaction: TransactionId,
    ) -> RpcResult<Option<ConfirmationsView>> {
        self.read_blocking(move |context| reads::confirmations(context, transaction))
            .await
    }

    async fn mining_job(&self) -> RpcResult<Option<MiningJobView>> {
        let job = self.0.miner.as_ref().and_then(|miner| miner.job());
        Ok(job.map(|(height, job)| MiningJobView {
            height,
            seal_hash: job.seed,
            target: Hash::new(job.target.to_bytes()),
            difficulty: job.target.difficulty(),
        }))
    }

    async fn submit_nonce(&self, seal_hash: Hash, nonce: WorkNonce) -> RpcResult<bool> {
        Ok(self
            .0
            .miner
            .as_ref()
            .is_some_and(|miner| miner.submit(seal_hash, nonce)))
    }

    async fn node_status(&self) -> RpcResult<NodeStatus> {
        Ok(reads::node_status(&self.0).await)
    }

    async fn health(&self) -> RpcResult<HealthView> {
        Ok(self.0.health.view())
    }

    async fn block(&self, height: Option<Height>) -> RpcResult<BlockView> {
        self.read_blocking(move |context| reads::block(context, height))
            .await
    }

    async fn receipts(&self, height: Height) -> RpcResult<Vec<Receipt>> {
        self.read_blocking(move |context| reads::receipts(context, height))
            .await
    }

    async fn receipt(&self, transaction: TransactionId) -> RpcResult<ReceiptView> {
        Ok(reads::receipt(&self.0, transaction)?)
    }

    async fn account(&self, address: Address) -> RpcResult<AccountView> {
        Ok(reads::account(&self.0, address)?)
    }

    async fn next_nonce(&self, address: Address) -> RpcResult<Nonce> {
        let nonce = self.0.pool.next_nonce(address).await;
        Ok(nonce.ok_or_else(stopping_error)?)
    }

    async fn state(&self, key: StateKey, height: Option<Height>) -> RpcResult<StateView> {
        Ok(reads::state(&self.0, key, height)?)
    }

    async fn entries(
        &self,
        namespace: Name,
        start: Option<Key>,
        limit: Option<u32>,
    ) -> RpcResult<EntriesView> {
        self.read_blocking(move |context| reads::entries(context, &namespace, start, limit))
            .await
    }

    async fn statements(&self) -> RpcResult<StatementsView> {
        self.read_blocking(|context| Ok(reads::statements(context)))
            .await
    }

    async fn shielded_actions(&self, start: LeafIndex) -> RpcResult<ShieldedActionsView> {
        self.read_blocking(move |context| reads::shielded_actions(context, start))
            .await
    }

    async fn snapshots(&self) -> RpcResult<Vec<SnapshotView>> {
        self.read_blocking(|context| Ok(snapshots::list(context)))
            .await
    }

    async fn snapshot_chunk(&self, height: Height, index: u32) -> RpcResult<SnapshotChunk> {
        self.read_blocking(move |context| snapshots::chunk(context, height, index))
            .await
    }

    async fn prove(&self, subject: Subject) -> RpcResult<Hex<ChainProof>> {
        self.read_blocking(move |context| reads::prove(context, &subject).map(Hex))
            .await
    }

    async fn light_proof(&self, subject: Subject) -> RpcResult<Hex<ChainProof>> {
        self.read_blocking(move |context| reads::light_proof(context, &subject).map(Hex))
            .await
    }

    async fn light_block(
        &self,
        height: Option<Height>,
        base: Option<Height>,
    ) -> RpcResult<Hex<CompactLightBlock>> {
        self.read_blocking(move |context| reads::light_block(context, height, base).map(Hex))
            .await
    }

    async fn abci_query(
        &self,
        path: String,
        data: Option<ActionValue>,
    ) -> RpcResult<AbciQueryResult> {
        Ok(app_query::query(&self.0, path, data.unwrap_or_default().into_vec()).await?)
    }

    async fn graphql(
        &self,
        caller: &Extensions,
        query: String,
        variables: Option<Map<String, Value>>,
        operation_name: Option<String>,
    ) -> RpcResult<Box<RawValue>> {
        let request = graphql::Request {
            query,
            variables,
            operation_name,
        };
        Ok(graphql::execute(&self.0, caller, request).await)
    }

    async fn validators(&self) -> RpcResult<ValidatorsView> {
        Ok(reads::validators(&self.0)?)
    }

    async fn peers(&self) -> RpcResult<PeersView> {
        Ok(peers::view(&self.0))
    }

    async fn ban_peer(
        &self,
        caller: &Extensions,
        peer: PublicKey,
        duration: DurationMs,
        reason: String,
    ) -> RpcResult<()> {
        Ok(peers::ban(&self.0, caller, peer, duration, &reason)?)
    }

    async fn unban_peer(&self, caller: &Extensions, peer: PublicKey) -> RpcResult<bool> {
        Ok(peers::unban(&self.0, caller, peer)?)
    }

    async fn add_peer(&self, caller: &Extensions, address: String) -> RpcResult<()> {
        Ok(peers::add(&self.0, caller, &address)?)
    }

    async fn execute_sql(
        &self,
        caller: &Extensions,
        sql: String,
        parameters: Option<Vec<Box<RawValue>>>,
        format: Option<QueryFormat>,
        database: Option<String>,
    ) -> RpcResult<QueryResult> {
        let query = Query {
            database,
            sql,
            parameters: parameters.unwrap_or_default(),
            format: format.unwrap_or_default(),
        };
        Ok(query::run(&self.0, caller, query).await?)
    }

    async fn genesis(&self) -> RpcResult<GenesisView> {
        Ok(GenesisView {
            hash: self.0.genesis.hash(),
            chain_id: self.0.genesis.chain_id().to_string(),
            document: self.0.genesis_document.clone(),
        })
    }

    async fn limits(&self) -> RpcResult<Value> {
        Ok(json!(reads::limits(&self.0)))
    }

    async fn work_challenge(&self, caller: &Extensions) -> RpcResult<Option<WorkChallenge>> {
        Ok(puzzles::work_challenge(caller))
    }

    async fn submit_work(
        &self,
        caller: &Extensions,
        challenge: WorkChallenge,
        nonce: WorkNonce,
    ) -> RpcResult<u32> {
        Ok(puzzles::submit_work(caller, &challenge, nonce)?)
    }

    async fn subscribe_events(
        &self,
        pending: PendingSubscriptionSink,
        caller: &Extensions,
        filter: Option<EventFilter>,
        after: Option<Cursor>,
    ) -> SubscriptionResult {
        let filter = filter.unwrap_or_default();
        subscriptions::serve(&self.0, caller, pending, Topic::Events(filter, after)).await
    }

    async fn subscribe_blocks(
        &self,
        pending: PendingSubscriptionSink,
        caller: &Extensions,
        after: Option<Height>,
    ) -> SubscriptionResult {
        subscriptions::serve(&self.0, caller, pending, Topic::Blocks(after)).await
    }
}
