//! Client puzzles: the challenge of an overloaded node, and a client that solves it.
//!
//! Failure model: the node chooses the challenge, so the client limits its difficulty and the number of
//! challenges for each request.

use std::fmt;

use jsonrpsee::core::ClientError;
use jsonrpsee::core::client::{BatchResponse, ClientT, Subscription, SubscriptionClientT};
use jsonrpsee::core::params::BatchRequestBuilder;
use jsonrpsee::core::traits::ToRpcParams;
use pyralog_primitives::{GenesisHash, Hash, TimestampMs, WorkNonce};
use pyralog_work::{
    Challenge, ClientId, Progress, Search, ServerNonce, StepCount, Subject, Target,
};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::{PyralogClient, RpcError};

/// Number of request bytes that cost one unit. Too high: malformed input costs the client less than the
/// server.
pub const READ_BYTES_PER_UNIT: usize = 64;

/// Maximum difficulty that the client accepts. Too high: a node keeps its clients busy for minutes.
const PUZZLE_BITS_MAX: u32 = 26;

/// Maximum number of retries of a request. Too low: it fails if an HTTP client changes its connection
/// between solution and retry.
const RETRY_COUNT_MAX: usize = 3;

/// Size of the parameters above which the client buys credit before it sends them. Too high: the node
/// times out reading the request before it can respond with a challenge.
const PREPAY_BYTES_MIN: usize = 4_096;

/// Credit that the client buys in addition to the cost of those bytes.
const PREPAY_MARGIN: usize = 2_048;

/// Maximum number of solutions before one request.
const PREPAY_COUNT_MAX: usize = 8;

/// Search steps between yields. Too high: the search blocks the executor.
const STEPS_PER_POLL: StepCount = StepCount::new(64);

/// Challenge of a node. The client returns it unchanged with its solution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WorkChallenge {
    /// Genesis hash.
    pub network: GenesisHash,
    /// Id of the challenge.
    pub id: Hash,
    /// Required number of leading zero bits.
    pub bits: u32,
    /// Expiry, in milliseconds since the node started.
    pub expires_at: TimestampMs,
    /// MAC of the node over the other fields.
    pub mac: Hash,
}

impl WorkChallenge {
    /// Subject of all puzzles: a solution buys credit for any requests.
    pub const SUBJECT: Subject = Subject::new(Hash::ZERO);

    /// Returns the challenge in a `work_required` error.
    pub fn from_error(error: &RpcError) -> Option<Self> {
        Self::deserialize(error.details.get("challenge")?).ok()
    }

    /// Converts to the type of the puzzle library. Returns `None` if the challenge is too difficult.
    pub fn decode(&self) -> Option<Challenge> {
        let target = Target::from_zero_bits(self.bits).ok();
        Some(Challenge {
            network: self.network,
            server_nonce: ServerNonce::new(self.mac),
            expires: self.expires_at,
            target: target.filter(|_| self.bits <= PUZZLE_BITS_MAX)?,
        })
    }

    /// Searches for a solution. Returns `None` if the challenge is too difficult.
    pub async fn solve(&self) -> Option<WorkNonce> {
        // The client derives the seed, so that a node cannot make it work for a transaction.
        let puzzle = self.decode()?.puzzle(ClientId::new(self.id), Self::SUBJECT);
        let mut search = Search::new(puzzle, WorkNonce::new(0));
        loop {
            match search.run(STEPS_PER_POLL) {
                Progress::Found(nonce) => return Some(nonce),
                Progress::Exhausted => return None,
                Progress::Running => tokio::task::yield_now().await,
            }
        }
    }
}

/// RPC client that solves puzzles and retries. It does not retry batches.
#[derive(Debug)]
pub struct PuzzleSolvingClient<C>(pub C);

impl<C: SubscriptionClientT + Sync> PuzzleSolvingClient<C> {
    async fn send<T, F>(
        &self,
        params: impl ToRpcParams,
        call: impl Fn(EncodedParams) -> F,
    ) -> Result<T, ClientError>
    where
        F: Future<Output = Result<T, ClientError>>,
    {
        let params = EncodedParams(params.to_rpc_params()?);
        let byte_count = params.0.as_ref().map_or(0, |params| params.get().len());
        let mut retries = 0..RETRY_COUNT_MAX;
        loop {
            if byte_count > PREPAY_BYTES_MIN {
                self.prepay(byte_count / READ_BYTES_PER_UNIT + PREPAY_MARGIN)
                    .await;
            }
            let error = match call(params.clone()).await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            let rpc_error = RpcError::from_client_error(&error);
            let challenge = rpc_error.as_ref().and_then(WorkChallenge::from_error);
            let challenge = retries.next().and(challenge).ok_or(error)?;
            // Retry even if this fails: a concurrent request may have solved the same challenge.
            self.pay(challenge).await;
        }
    }

    /// Buys credit if the node uses puzzles. The request that follows reports any error.
    async fn prepay(&self, credit_min: usize) {
        for _ in 0..PREPAY_COUNT_MAX {
            let Ok(Some(challenge)) = self.0.work_challenge().await else {
                return;
            };
            if self
                .pay(challenge)
                .await
                .is_none_or(|credit| credit as usize >= credit_min)
            {
                return;
            }
        }
    }

    /// Solves a challenge, and returns the credit of the connection.
    async fn pay(&self, challenge: WorkChallenge) -> Option<u32> {
        let nonce = challenge.solve().await?;
        self.0.submit_work(challenge, nonce).await.ok()
    }
}

#[derive(Clone)]
struct EncodedParams(Option<Box<RawValue>>);

impl ToRpcParams for EncodedParams {
    fn to_rpc_params(self) -> Result<Option<Box<RawValue>>, serde_json::Error> {
        Ok(self.0)
    }
}

impl<C: SubscriptionClientT + Sync> ClientT for PuzzleSolvingClient<C> {
    async fn notification<P>(&self, method: &str, params: P) -> Result<(), ClientError>
    where
        P: ToRpcParams + Send,
    {
        self.0.notification(method, params).await
    }

    async fn request<R, P>(&self, method: &str, params: P) -> Result<R, ClientError>
    where
        R: DeserializeOwned,
        P: ToRpcParams + Send,
    {
        self.send(params, |params| self.0.request(method, params))
            .await
    }

    async fn batch_request<'a, R>(
        &self,
        batch: BatchRequestBuilder<'a>,
    ) -> Result<BatchResponse<'a, R>, ClientError>
    where
        R: DeserializeOwned + fmt::Debug + 'a,
    {
        self.0.batch_request(batch).await
    }
}

impl<C: SubscriptionClientT + Sync> SubscriptionClientT for PuzzleSolvingClient<C> {
    async fn subscribe<'a, N, P>(
        &self,
        method: &'a str,
        params: P,
        unsubscribe_method: &'a str,
    ) -> Result<Subscription<N>, ClientError>
    where
        P: ToRpcParams + Send,
        N: DeserializeOwned,
    {
        let subscribe = |params| self.0.subscribe(method, params, unsubscribe_method);
        self.send(params, subscribe).await
    }

    async fn subscribe_to_method<N>(&self, method: &str) -> Result<Subscription<N>, ClientError>
    where
        N: DeserializeOwned,
    {
        self.0.subscribe_to_method(method).await
    }
}
