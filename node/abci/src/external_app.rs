//! An external ABCI application under our consensus engines.
//!
//! The application sees only its own transactions: the contents of the actions `Abci`. It cannot add transactions to
//! a proposal, because each needs a signed envelope. There are no vote extensions, no snapshots, and no changes of the
//! consensus parameters.
//!
//! Failure model: node and application may crash at any time, together or alone. An application that cannot execute
//! a block twice may have to restart after the node: see `uncommitted.rs`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use prost::Message;
use prost::bytes::Bytes;
use pyralog_chain::abci::{AppResults, app_transaction};
use pyralog_chain::mempool::EvictionReason;
use pyralog_chain::{Application, Ledger, StateError};
use pyralog_genesis::{AbciApplication, Genesis};
use pyralog_kv::ReadError;
use pyralog_primitives::block::Block;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::validators::{VALIDATOR_COUNT_MAX, Validator, ValidatorSet};
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{
    Address, FailureCode, Hash, Height, TimestampMs, TransactionId, VotingPower,
};
use pyralog_store::replica::DurableState;
use pyralog_store::{HistoryError, Store};
use sha2::{Digest, Sha256};
use tendermint_proto::google::protobuf::Duration;
use tendermint_proto::v0_38::types::{
    BlockIdFlag, BlockParams, ConsensusParams, EvidenceParams, ValidatorParams,
};

use crate::client::{Client, ClientError};
use crate::convert::{
    EVIDENCE_BYTES_MAX, block_bytes_max, consensus_address, ed25519_key, to_height, to_i64,
    to_timestamp, validator_updates,
};
use crate::proto::response_process_proposal::ProposalStatus;
use crate::proto::{self, CommitInfo, Misbehavior, MisbehaviorType, VoteInfo};
use crate::uncommitted::UncommittedBlock;

type NodeLedger = Ledger<DurableState>;

/// Connection to an application that is at the height of the ledger.
pub struct ExternalApp {
    client: Client,
    uncommitted: UncommittedBlock,
    block_gas_max: u64,
    /// Results that `CheckTx` has returned since the last commit. An application may reject a second check.
    checks: BTreeMap<TransactionId, Result<u64, EvictionReason>>,
}

/// Settings of an application.
pub struct AppSettings<'a> {
    /// Its address: `tcp://HOST:PORT` or `unix://PATH`.
    pub address: &'a str,
    /// Time for which the node waits until it accepts connections.
    pub connect_timeout: std::time::Duration,
    /// Its section of the genesis document.
    pub application: &'a AbciApplication,
    /// Its genesis state.
    pub state: Vec<u8>,
    /// File in which the node records the block that waits for `Commit`.
    pub record_file: &'a Path,
}

/// Error that stops the node. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum AppError {
    /// A request has failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The application has blocks that the node does not have.
    #[error(
        "the ABCI application is at height {app}, but this node only at {node}; restart the application; if that does not help, delete its data, and the node replays all blocks"
    )]
    Ahead {
        /// Height of the application.
        app: Height,
        /// Height of the node.
        node: Height,
    },
    /// The genesis document names another application.
    #[error(
        "the ABCI application calls itself {found:?}, but the genesis document names {expected:?}; check consensus.app"
    )]
    WrongName {
        /// Name in the genesis document.
        expected: String,
        /// Name from `Info`.
        found: String,
    },
    /// The application has executed a block on its own uncommitted results.
    #[error(
        "the ABCI application has other results for block {0} than before the node stopped; nothing is recorded, so restart the application, then the node"
    )]
    ExecutedTwice(Height),
    /// The record of the uncommitted block cannot be read or written.
    #[error("cannot use the record of the ABCI application's uncommitted block: {0}")]
    Record(#[from] io::Error),
    /// The node cannot replay a block.
    #[error(
        "the ABCI application needs block {0}, which this node has pruned; restore a newer copy of the application's data"
    )]
    Pruned(Height),
    /// The application has another state than the chain has recorded.
    #[error(
        "the app hash of the ABCI application after block {0} differs from that of the chain; restart the application; if that does not help, use the network's application and app state"
    )]
    WrongAppHash(Height),
    /// The application starts with other validators.
    #[error(
        "the ABCI application has returned other validators from InitChain than the genesis document has; make both equal"
    )]
    WrongValidators,
    /// The application breaks a rule of ABCI, or a limit of the chain.
    #[error("invalid response of the ABCI application to block {height}: {problem}")]
    InvalidResponse {
        /// Height of the block.
        height: Height,
        /// The broken rule.
        problem: String,
    },
    /// The state cannot be read.
    #[error(transparent)]
    State(#[from] StateError<ReadError>),
    /// A block cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// A past state cannot be read.
    #[error(transparent)]
    History(#[from] HistoryError),
}

impl ExternalApp {
    /// Brings an application to the height of the ledger: initializes it if it is new, and replays the blocks that it
    /// lacks.
    pub async fn handshake(
        settings: AppSettings<'_>,
        genesis: &Genesis,
        ledger: &NodeLedger,
        store: &Store,
    ) -> Result<Self, AppError> {
        let connect = || Client::connect(settings.address, settings.connect_timeout);
        let (mut client, mut uncommitted) = (
            connect().await?,
            UncommittedBlock::open(settings.record_file)?,
        );
        let height = Height::new(ledger.info().height.get() + 1);
        while uncommitted.is_in_doubt(height, client.instance.as_deref()) {
            tracing::error!(%height, record = %settings.record_file.display(), "the node has stopped while the ABCI application executed a block, which ABCI cannot undo; restart the application, and the node continues. If a proxy hides the restart, delete the record after it, and restart the node");
            client.closed().await;
            client = connect().await?;
            // On another machine, a closed connection is the only sign of a restart.
            if !uncommitted.can_tell_instances(client.instance.as_deref()) {
                uncommitted.clear()?;
            }
        }
        let mut app = Self {
            client,
            uncommitted,
            block_gas_max: settings.application.block_gas_max,
            checks: BTreeMap::new(),
        };
        let request = proto::RequestInfo {
            abci_version: "2.0.0".to_owned(),
            ..Default::default()
        };
        let info = app.client.info(request).await?;
        // Some applications return nothing, or statistics in JSON, instead of a name.
        let expected = settings.application.name.to_string();
        if !info.data.is_empty() && !info.data.starts_with('{') && info.data != expected {
            return Err(AppError::WrongName {
                expected,
                found: info.data,
            });
        }
        let (height, node) = (to_height(info.last_block_height), ledger.info().height);
        if height > node {
            return Err(AppError::Ahead { app: height, node });
        }
        let check_hash = |height, hash: &[u8]| match store.get_at(&StateKey::AppHash, height) {
            Ok(Some(recorded)) if *recorded == *hash => Ok(()),
            Ok(_) => Err(AppError::WrongAppHash(height)),
            Err(HistoryError::Pruned { .. }) => Err(AppError::Pruned(height)),
            Err(error) => Err(error.into()),
        };
        if height < Height::FIRST {
            app.init_chain(genesis, settings.state).await?;
        } else {
            check_hash(height, &info.last_block_app_hash)?;
        }
        if height < node {
            tracing::info!(from = %height, to = %node, "replaying blocks to the ABCI application");
        }
        for height in (height.get() + 1..=node.get()).map(Height::new) {
            let block = store.block(height)?.ok_or(AppError::Pruned(height))?;
            check_hash(height, &app.execute(ledger, &block).await?.app_hash)?;
            app.commit().await?;
        }
        Ok(app)
    }

    async fn init_chain(&mut self, genesis: &Genesis, app_state: Vec<u8>) -> Result<(), AppError> {
        let validators = genesis.validator_set();
        let consensus_params = ConsensusParams {
            block: Some(BlockParams {
                max_bytes: block_bytes_max(genesis),
                max_gas: to_i64(self.block_gas_max),
            }),
            evidence: Some(EvidenceParams {
                max_age_num_blocks: to_i64(genesis.parameters().evidence_age_blocks_max.get()),
                max_age_duration: Some(Duration {
                    seconds: to_i64(
                        genesis
                            .parameters()
                            .evidence_period(None)
                            .get()
                            .div_ceil(1_000),
                    ),
                    nanos: 0,
                }),
                max_bytes: EVIDENCE_BYTES_MAX,
            }),
            validator: Some(ValidatorParams {
                pub_key_types: vec!["ed25519".to_owned()],
            }),
            ..Default::default()
        };
        let request = proto::RequestInitChain {
            time: Some(to_timestamp(genesis.time())),
            chain_id: genesis.chain_id().to_string(),
            consensus_params: Some(consensus_params),
            validators: validator_updates(None, &validators),
            app_state_bytes: app_state.into(),
            initial_height: 1,
        };
        let returned = self.client.init_chain(request).await?.validators;
        let is_same = returned.is_empty() || apply_updates(Vec::new(), &returned) == Ok(validators);
        is_same.then_some(()).ok_or(AppError::WrongValidators)
    }

    /// Returns the maximum gas of a block.
    pub const fn block_gas_max(&self) -> u64 {
        self.block_gas_max
    }

    /// Runs `CheckTx` on a transaction for the application. Returns the gas that it wants, or why no block takes it.
    pub async fn check_transaction(
        &mut self,
        transaction: &Transaction,
    ) -> Result<Result<u64, EvictionReason>, AppError> {
        let id = transaction.id();
        if let Some(result) = self.checks.get(&id) {
            return Ok(*result);
        }
        let tx = Bytes::copy_from_slice(app_transaction(&transaction.body).unwrap_or_default());
        let response = self
            .client
            .check_tx(proto::RequestCheckTx {
                tx,
                ..Default::default()
            })
            .await?;
        let result = if response.code == 0 {
            u64::try_from(response.gas_wanted)
                .ok()
                .filter(|gas| *gas <= self.block_gas_max)
                .ok_or(EvictionReason::GasAboveBlock)
        } else {
            log_failure(id, response.code, &response.log);
            Err(EvictionReason::Application {
                code: FailureCode::new(response.code),
            })
        };
        self.checks.insert(id, result);
        Ok(result)
    }

    /// Runs `PrepareProposal`. Returns the candidates without those that the application drops, in its order, and
    /// the ids of the dropped ones.
    pub async fn prepare_proposal(
        &mut self,
        ledger: &NodeLedger,
        time: TimestampMs,
        proposer: Address,
        candidates: Vec<Transaction>,
    ) -> Result<(Vec<Transaction>, Vec<TransactionId>), AppError> {
        let txs: Vec<Bytes> = app_transactions(candidates.iter())
            .into_iter()
            .map(|(_, tx)| tx)
            .collect();
        let sets = &ledger.rules().validators;
        let request = proto::RequestPrepareProposal {
            max_tx_bytes: to_i64(ledger.parameters().block_bytes_max.get()),
            txs,
            local_last_commit: Some(proto::ExtendedCommitInfo::default()),
            height: to_i64(ledger.info().height.get() + 1),
            time: Some(to_timestamp(time)),
            proposer_address: proposer_address(&sets.current, proposer),
            ..Default::default()
        };
        let returned = self.client.prepare_proposal(request).await?.txs;
        let mut positions: BTreeMap<&[u8], Vec<usize>> = BTreeMap::new();
        for (position, tx) in returned.iter().enumerate().rev() {
            positions.entry(tx).or_default().push(position);
        }
        // Transactions of the ledger keep their positions, because they may share a sender with the others.
        let (mut slots, mut kept, mut dropped) = (Vec::new(), BTreeMap::new(), Vec::new());
        for candidate in candidates {
            match app_transaction(&candidate.body)
                .map(|tx| positions.get_mut(tx).and_then(Vec::pop))
            {
                None => slots.push(Some(candidate)),
                Some(None) => dropped.push(candidate.id()),
                Some(Some(position)) => {
                    kept.insert(position, candidate);
                    slots.push(None);
                }
            }
        }
        for transaction in &dropped {
            tracing::info!(%transaction, "the ABCI application has dropped or changed a transaction in PrepareProposal");
        }
        let mut kept = kept.into_values();
        let ordered = slots
            .into_iter()
            .filter_map(|slot| slot.or_else(|| kept.next()));
        Ok((ordered.collect(), dropped))
    }

    /// Runs `ProcessProposal`, and reports whether the application accepts the block.
    pub async fn process_proposal(
        &mut self,
        ledger: &NodeLedger,
        block: &Block,
    ) -> Result<bool, AppError> {
        let request = finalize_request(ledger, block)?;
        let request = proto::RequestProcessProposal {
            txs: request.txs,
            proposed_last_commit: request.decided_last_commit,
            misbehavior: request.misbehavior,
            hash: request.hash,
            height: request.height,
            time: request.time,
            next_validators_hash: request.next_validators_hash,
            proposer_address: request.proposer_address,
        };
        Ok(self.client.process_proposal(request).await?.status() == ProposalStatus::Accept)
    }

    /// Runs `FinalizeBlock` on the next block of the ledger.
    pub async fn finalize_block(
        &mut self,
        ledger: &NodeLedger,
        block: &Block,
    ) -> Result<AppResults, AppError> {
        let height = block.header.height;
        self.uncommitted
            .on_request(height, self.client.instance.as_deref())?;
        let response = self.execute(ledger, block).await?;
        if !self.uncommitted.on_response(results_hash(&response))? {
            return Err(AppError::ExecutedTwice(height));
        }
        let invalid = |problem: String| AppError::InvalidResponse { height, problem };
        let transactions = app_transactions(block.transactions.iter());
        if response.tx_results.len() != transactions.len() {
            let (results, count) = (response.tx_results.len(), transactions.len());
            return Err(invalid(format!(
                "{results} results for {count} transactions"
            )));
        }
        let results = transactions.iter().zip(&response.tx_results);
        let failed = results
            .filter(|(_, result)| result.code != 0)
            .map(|((id, _), result)| {
                log_failure(*id, result.code, &result.log);
                *id
            });
        let members = || ledger.rules().validators.next.iter().copied().collect();
        let updates = &response.validator_updates;
        let validators = (!updates.is_empty()).then(|| apply_updates(members(), updates));
        Ok(AppResults {
            failed: failed.collect(),
            validators: validators.transpose().map_err(invalid)?,
            app_hash: StateValue::new(response.app_hash.to_vec())
                .map_err(|error| invalid(format!("app hash: {error}")))?,
        })
    }

    /// Runs `Commit`. The block must be durable in the store.
    pub async fn commit(&mut self) -> Result<(), AppError> {
        self.checks.clear();
        self.client.commit(proto::RequestCommit {}).await?;
        Ok(())
    }

    async fn execute(
        &mut self,
        ledger: &NodeLedger,
        block: &Block,
    ) -> Result<proto::ResponseFinalizeBlock, AppError> {
        Ok(self
            .client
            .finalize_block(finalize_request(ledger, block)?)
            .await?)
    }
}

/// Hashes the parts of a response that the chain records.
fn results_hash(response: &proto::ResponseFinalizeBlock) -> [u8; blake3::OUT_LEN] {
    let codes = response
        .tx_results
        .iter()
        .map(|result| proto::ExecTxResult {
            code: result.code,
            ..Default::default()
        });
    let recorded = proto::ResponseFinalizeBlock {
        tx_results: codes.collect(),
        validator_updates: response.validator_updates.clone(),
        app_hash: response.app_hash.clone(),
        ..Default::default()
    };
    blake3::hash(&recorded.encode_to_vec()).into()
}

/// Returns the hash by which a genesis document names the state of an application.
pub fn app_state_hash(state: &[u8]) -> Hash {
    Hash::new(Sha256::digest(state).into())
}

fn log_failure(transaction: TransactionId, code: u32, message: &str) {
    tracing::info!(%transaction, code, reason = ?message, "the ABCI application has returned an error code");
}

fn app_transactions<'a>(
    transactions: impl Iterator<Item = &'a Transaction>,
) -> Vec<(TransactionId, Bytes)> {
    let unwrap = |transaction: &Transaction| {
        let bytes = Bytes::copy_from_slice(app_transaction(&transaction.body)?);
        Some((transaction.id(), bytes))
    };
    transactions.filter_map(unwrap).collect()
}

fn proposer_address(set: &ValidatorSet, proposer: Address) -> Bytes {
    set.member(&proposer)
        .map(|member| consensus_address(&member.key))
        .unwrap_or_default()
        .into()
}

fn abci_validator(member: &Validator) -> proto::Validator {
    proto::Validator {
        address: consensus_address(&member.key).into(),
        power: to_i64(member.power.get()),
    }
}

/// Describes a valid block. The request depends only on the chain, so it is the same in a replay.
fn finalize_request(
    ledger: &NodeLedger,
    block: &Block,
) -> Result<proto::RequestFinalizeBlock, AppError> {
    let header = &block.header;
    let mut last_commit = CommitInfo::default();
    if let Some(certificate) = &block.parent_certificate {
        let set = ledger.validators_at(certificate.height())?;
        let votes = certificate.votes(&set);
        last_commit.round = i32::try_from(certificate.round().get()).unwrap_or(i32::MAX);
        for member in set.iter() {
            let address = member.key.address();
            let has_signed = votes.iter().any(|vote| vote.validator == address);
            let flag = if has_signed {
                BlockIdFlag::Commit
            } else {
                BlockIdFlag::Absent
            };
            last_commit.votes.push(VoteInfo {
                validator: Some(abci_validator(member)),
                block_id_flag: flag.into(),
            });
        }
    }
    let mut misbehavior = Vec::new();
    for offence in block.evidence.iter().map(Evidence::offence) {
        let set = ledger.validators_at(offence.height)?;
        misbehavior.push(Misbehavior {
            r#type: MisbehaviorType::DuplicateVote.into(),
            validator: set.member(&offence.validator).map(abci_validator),
            height: to_i64(offence.height.get()),
            // A pruned node does not know the time of the offence.
            time: Some(to_timestamp(header.time)),
            total_voting_power: to_i64(set.total_power().get()),
        });
    }
    Ok(proto::RequestFinalizeBlock {
        txs: app_transactions(block.transactions.iter())
            .into_iter()
            .map(|(_, tx)| tx)
            .collect(),
        decided_last_commit: Some(last_commit),
        misbehavior,
        hash: Bytes::copy_from_slice(header.id().get().as_bytes()),
        height: to_i64(header.height.get()),
        time: Some(to_timestamp(header.time)),
        next_validators_hash: Bytes::copy_from_slice(header.next_validators_root.get().as_bytes()),
        proposer_address: proposer_address(&ledger.validators_at(header.height)?, header.proposer),
    })
}

/// Applies validator updates. Users of the application choose keys and create validators, so neither a weak key nor
/// too many validators may halt the chain: the first is ignored, and those with the least power are left out.
fn apply_updates(
    mut members: Vec<Validator>,
    updates: &[proto::ValidatorUpdate],
) -> Result<ValidatorSet, String> {
    for update in updates {
        let key = ed25519_key(update)
            .ok_or("a validator update has no Ed25519 key in the format of CometBFT 0.38")?;
        let power =
            u64::try_from(update.power).map_err(|_| "a validator update has negative power")?;
        members.retain(|member| member.key != key);
        let is_member = power > 0 && key.check_strength().is_ok();
        members.extend(is_member.then_some(Validator {
            key,
            power: VotingPower::new(power),
        }));
    }
    members.sort_by_cached_key(|member| (Reverse(member.power), member.key.address()));
    members.truncate(VALIDATOR_COUNT_MAX);
    ValidatorSet::new(members).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::{PublicKey, SecretKey};
    use tendermint_proto::v0_38::crypto::{self, public_key::Sum};

    use super::*;

    fn update(key: PublicKey, power: i64) -> proto::ValidatorUpdate {
        let sum = Some(Sum::Ed25519(key.as_bytes().to_vec()));
        proto::ValidatorUpdate {
            pub_key: Some(crypto::PublicKey { sum }),
            power,
        }
    }

    #[test]
    fn weak_keys_and_the_smallest_surplus_validators_are_left_out() {
        let key = |power: i64| {
            SecretKey::from_seed(blake3::hash(&power.to_be_bytes()).as_bytes()).public_key()
        };
        let mut updates: Vec<_> = (1..=300).map(|power| update(key(power), power)).collect();
        updates.push(update(PublicKey::new([0; 32]), 1_000));
        let set = apply_updates(Vec::new(), &updates).unwrap();
        let powers = || set.iter().map(|member| member.power.get());
        assert_eq!(
            (set.count(), powers().min(), powers().max()),
            (256, Some(45), Some(300))
        );
    }
}
