//! Response types about the node and its chain.

use std::fmt;

use pyralog_genesis::Parameters;
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::Bytes;
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::{
    Address, Amount, BlockCount, BlockId, ByteCount, DurationMs, GenesisHash, Hash, HashCount,
    Height, PublicKey, StateRoot, TimestampMs, VotingPower,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Status of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeStatus {
    /// Version of the node software.
    pub version: String,
    /// Chain id.
    pub chain_id: String,
    /// Genesis hash, which identifies the network.
    pub genesis: GenesisHash,
    /// Consensus engine.
    pub consensus: String,
    /// Meaning of "final" under this consensus.
    #[serde(default)]
    pub finality: String,
    /// Height of the best block. Where the chain has forks, it is above `height` and may be replaced.
    #[serde(default)]
    pub head_height: Height,
    /// Height of the last block that is final and durable on this node.
    pub height: Height,
    /// Id of that block; zero before the first block.
    pub block: BlockId,
    /// Timestamp of that block.
    pub time: TimestampMs,
    /// State root after that block.
    pub state_root: StateRoot,
    /// Lowest height whose state is retained.
    pub oldest: Height,
    /// Set if the node is behind the network and syncing.
    pub syncing: bool,
    /// Set while no block has become final for too long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall: Option<StallView>,
    /// Number of connected peers.
    pub peers: u32,
    /// Number of transactions in the mempool and in final blocks that are not durable on
    /// this node yet.
    pub pending: u32,
    /// Base fee per byte and per compute unit in the next block.
    pub base_fee: Amount,
    /// Tip per byte and per compute unit that a client should offer; 0 unless blocks are full.
    pub suggested_tip: Amount,
    /// Validator address of this node, if it is a validator.
    pub validator: Option<Address>,
}

/// Stall of a chain, as a node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StallView {
    /// Time without a final block.
    pub seconds: u64,
    /// The height that is not decided.
    pub height: Height,
    /// Votes that the height waits for; absent if the node does not see any, as under proof of work.
    pub waiting: Option<WaitingView>,
}

/// Step that a height waits in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WaitingView {
    /// Round in which most of the power is; for attestations, the epoch.
    pub round: u64,
    /// `view_change`, `proposal`, `prevote`, `precommit` or `attestation`.
    pub step: String,
    /// Validators from which the node has nothing for this step.
    pub missing: Vec<Address>,
    /// Their names, in the same order.
    pub missing_names: Vec<String>,
    /// Power of the other validators.
    pub present_power: VotingPower,
    /// Power of all validators.
    pub total_power: VotingPower,
}

impl StallView {
    /// Reports whether the stall lacks a vote of this validator.
    pub fn is_missing(&self, validator: &Address) -> bool {
        self.waiting
            .as_ref()
            .is_some_and(|waiting| waiting.missing.contains(validator))
    }
}

impl fmt::Display for StallView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        /// Number of validators that the text names.
        const NAMED_COUNT_MAX: usize = 8;
        write!(
            f,
            "no new block for {} s, at height {}",
            self.seconds, self.height
        )?;
        let Some(WaitingView {
            round,
            step,
            missing,
            missing_names,
            present_power,
            total_power,
        }) = &self.waiting
        else {
            return Ok(());
        };
        let unit = if step == "attestation" {
            "epoch"
        } else {
            "round"
        };
        write!(
            f,
            ", {unit} {round}, step {step}: {present_power} of {total_power} voting power is present"
        )?;
        for (index, (validator, name)) in missing
            .iter()
            .zip(missing_names)
            .take(NAMED_COUNT_MAX)
            .enumerate()
        {
            write!(
                f,
                "{} {name} ({validator})",
                if index == 0 { "; missing:" } else { "," }
            )?;
        }
        match missing.len().saturating_sub(NAMED_COUNT_MAX) {
            0 => Ok(()),
            count => write!(f, " and {count} more"),
        }
    }
}

/// Results of the health checks of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HealthView {
    /// The checks of `/healthz`.
    pub checks: Vec<CheckView>,
    /// Current time by the clock of the node.
    pub time: TimestampMs,
}

/// Result of a health check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CheckView {
    /// Name of the check.
    pub name: String,
    /// `ok`, `warning` or `failed`.
    pub status: CheckStatus,
    /// Cause of a warning or failure.
    pub detail: Option<String>,
}

/// Outcome of a health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CheckStatus {
    /// The check passed.
    Ok,
    /// The node works, but needs attention.
    Warning,
    /// The node does not work.
    Failed,
}

/// A block with its finality certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BlockView {
    /// Block id.
    pub id: BlockId,
    /// The block.
    pub block: Block,
    /// Quorum certificate of the block.
    pub certificate: Certificate,
}

/// Receipt of a transaction and its position in the chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReceiptView {
    /// Height of the block.
    pub height: Height,
    /// Index of the transaction in the block, counted from 0.
    pub position: u32,
    /// The receipt.
    pub receipt: Receipt,
    /// Failure code, if the transaction failed.
    pub failure: Option<String>,
}

/// The block of the best chain that contains a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConfirmationsView {
    /// Height of the block.
    pub height: Height,
    /// Number of blocks on top of it: 0 in the head block, where Bitcoin Core reports 1.
    pub confirmations: BlockCount,
    /// Set if the block is final. Otherwise a reorganization may remove it.
    pub is_final: bool,
}

/// A block that needs a nonce.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MiningJobView {
    /// Height of the block.
    pub height: Height,
    /// Hash of its header with a zero nonce.
    pub seal_hash: Hash,
    /// Highest valid work hash, as a big-endian number.
    pub target: Hash,
    /// Expected number of hashes.
    pub difficulty: HashCount,
}

/// A validator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ValidatorView {
    /// Display name.
    pub name: String,
    /// Address.
    pub address: Address,
    /// Public key that verifies its votes.
    pub public_key: PublicKey,
    /// Voting power.
    pub power: VotingPower,
}

/// The validator set at a height.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ValidatorsView {
    /// Height at which the validators vote.
    pub height: Height,
    /// Validators in the order of their addresses.
    pub validators: Vec<ValidatorView>,
}

/// The genesis of the network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GenesisView {
    /// Genesis hash. Compare it with one from a trusted source.
    pub hash: GenesisHash,
    /// Chain id.
    pub chain_id: String,
    /// The genesis document, as the node read it.
    pub document: String,
}

/// Snapshot that a node serves for state sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SnapshotView {
    /// Height of its block.
    pub height: Height,
    /// Size in bytes.
    pub size: ByteCount,
}

/// Size of each chunk of a snapshot but the last.
pub const SNAPSHOT_CHUNK_BYTES: usize = 1024 * 1024;

/// Part of a snapshot.
pub type SnapshotChunk = Bytes<SNAPSHOT_CHUNK_BYTES>;

/// Limits of this node. Error responses name the limit that a request exceeds.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Limits {
    /// Maximum size of a request body.
    pub body_bytes_max: ByteCount,
    /// Maximum size of a response.
    pub response_bytes_max: ByteCount,
    /// Maximum number of requests in a batch.
    pub batch_count_max: usize,
    /// Maximum number of connections.
    pub connection_count_max: usize,
    /// Maximum number of connections per client address; 0 means unlimited.
    pub connections_per_address_max: usize,
    /// Memory for unsent responses of all connections.
    pub unsent_bytes_max: ByteCount,
    /// Maximum number of subscriptions per connection.
    pub subscription_count_max: usize,
    /// Maximum number of subscriptions of all connections.
    pub subscription_total_max: usize,
    /// Rate limit per client address in cost units per second; 0 means unlimited.
    pub rate_limit: u32,
    /// Difficulty of client puzzles in bits; 0 means that the node uses none.
    pub puzzle_bits: u32,
    /// With client puzzles: cost units per second that all connections without credit share.
    pub free_rate: u32,
    /// Cost of requests by method; methods that are not listed cost 1.
    pub prices: Vec<(&'static str, u32)>,
    /// Maximum number of transactions in one `submitTransactions` request.
    pub submit_count_max: usize,
    /// Maximum number of entries in one `entries` response.
    pub entries_count_max: usize,
    /// Maximum timeout of `waitTransaction`.
    pub wait_max: DurationMs,
    /// Maximum duration of the statement of `executeSql`.
    pub query_timeout: DurationMs,
    /// Maximum number of concurrent `executeSql` requests.
    pub query_count_max: usize,
    /// Limits of transactions and blocks.
    pub parameters: Parameters,
}
