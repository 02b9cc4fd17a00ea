//! The ledger as an ABCI application.
//!
//! Invariant: `FinalizeBlock` changes nothing. The block becomes final in the ledger with `Commit`, so `CometBFT`
//! may crash in between and send it again.

use pyralog_chain::abci::{ExecutedBlock, ExternalDraft};
use pyralog_chain::{
    Application, CanInclude, CheckError, FinalizeError, IsChecked, Ledger, PendingTransactions,
    StateError, Tip, TransactionSource,
};
use pyralog_genesis::Genesis;
use pyralog_kv::ReadError;
use pyralog_primitives::certificate::Signers;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::receipt::{Outcome, Receipt};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::vote::{Offence, VoteKind};
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::{BlockId, ByteCount, Hash, Height, Round, StateRoot};
use pyralog_store::replica::DurableState;
use pyralog_store::replica::snapshot::TrustedBlock;
use tendermint_proto::google::protobuf::Timestamp;
use tendermint_proto::v0_38::types::BlockIdFlag;

use crate::convert::{
    consensus_address, find_validator, to_height, to_i64, to_time, validator_updates,
};
use crate::proto::response_process_proposal::ProposalStatus;
use crate::proto::{self, CommitInfo, Misbehavior, VoteInfo};

/// Code of rejected transactions and queries. The `info` of a `CheckTx` response has the reason.
const REJECTED_CODE: u32 = 1;
const CODESPACE: &str = "pyralog";
/// Bytes that `CometBFT` adds to each transaction of a block: a tag, and a length of up to 2²⁸.
const TRANSACTION_OVERHEAD_BYTES: u64 = 5;

/// Ledger that an external consensus engine drives.
pub struct LedgerApp {
    ledger: Ledger<DurableState>,
    /// Decided block that waits for `Commit`.
    decided: Option<ExecutedBlock>,
}

/// Error that stops the application. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum LedgerAppError {
    /// `CometBFT` has another genesis.
    #[error(
        "CometBFT has another genesis than this node; create its genesis.json with `pyralog-node abci init`"
    )]
    WrongGenesis,
    /// The request does not continue the chain.
    #[error(
        "CometBFT has sent block {found}, but the last block of the ledger is {last}; their data belong to different chains"
    )]
    WrongHeight {
        /// Height of the request.
        found: i64,
        /// Last final height.
        last: Height,
    },
    /// The proposer is not in the validator set.
    #[error(
        "the proposer of the block is not a validator of the ledger; their data belong to different chains"
    )]
    UnknownProposer,
    /// `Commit` has come without a block.
    #[error("CometBFT has sent Commit without FinalizeBlock")]
    NothingToCommit,
    /// A transaction cannot be decoded, or there are too many.
    #[error("the block has a malformed transaction, or too many")]
    Malformed,
    /// The block is invalid, or the state cannot be read.
    #[error(transparent)]
    Check(#[from] CheckError<ReadError>),
    /// The ledger has rejected its own block.
    #[error(transparent)]
    Finalize(#[from] FinalizeError<ReadError>),
}

impl From<StateError<ReadError>> for LedgerAppError {
    fn from(error: StateError<ReadError>) -> Self {
        Self::Check(error.into())
    }
}

/// Fields that `PrepareProposal`, `ProcessProposal` and `FinalizeBlock` share.
struct BlockInfo<'a> {
    height: i64,
    time: Option<Timestamp>,
    proposer: &'a [u8],
    last_commit: Option<&'a CommitInfo>,
    misbehavior: &'a [Misbehavior],
}

/// Returns the app hash after a block: state root, block id and receipts root. With the last two, it covers all that
/// a node needs to continue from a snapshot.
fn app_hash(tip: &Tip) -> Vec<u8> {
    let parts = [
        tip.tree.root().get(),
        tip.block.get(),
        tip.receipts_root.get(),
    ];
    parts.iter().flat_map(|hash| *hash.as_bytes()).collect()
}

/// Splits an app hash into its parts.
pub(crate) fn parse_app_hash(app_hash: &[u8]) -> Option<TrustedBlock> {
    let ([state_root, id, receipts_root], []) = app_hash.as_chunks() else {
        return None;
    };
    Some(TrustedBlock {
        id: BlockId::new(Hash::new(*id)),
        state_root: StateRoot::new(Hash::new(*state_root)),
        receipts_root: MerkleRoot::new(Hash::new(*receipts_root)),
        certificate: None,
    })
}

/// Checks that `CometBFT` starts the same chain.
pub fn check_init_chain(
    genesis: &Genesis,
    request: &proto::RequestInitChain,
) -> Result<(), LedgerAppError> {
    let state: serde_json::Value =
        serde_json::from_slice(&request.app_state_bytes).unwrap_or_default();
    let is_same = request.chain_id == genesis.chain_id().as_str()
        && request.initial_height <= 1
        && state["genesis"] == genesis.hash().to_string();
    is_same.then_some(()).ok_or(LedgerAppError::WrongGenesis)
}

/// Returns the response to `CheckTx` for a rejected transaction.
pub fn check_tx_error(reason: &str, message: String) -> proto::ResponseCheckTx {
    proto::ResponseCheckTx {
        code: REJECTED_CODE,
        codespace: CODESPACE.to_owned(),
        info: reason.to_owned(),
        log: message,
        ..Default::default()
    }
}

impl LedgerApp {
    /// Wraps a ledger whose blocks are all durable.
    pub fn new(ledger: Ledger<DurableState>) -> Self {
        Self {
            ledger,
            decided: None,
        }
    }

    /// Returns the ledger.
    pub fn ledger(&self) -> &Ledger<DurableState> {
        &self.ledger
    }

    /// Responds to `Info`.
    pub fn info(&self) -> proto::ResponseInfo {
        let tip = self.ledger.info();
        proto::ResponseInfo {
            data: "pyralog".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            app_version: 0,
            last_block_height: to_i64(tip.height.get()),
            // Before the first block, `InitChain` returns it.
            last_block_app_hash: tip
                .header
                .as_ref()
                .map(|_| app_hash(tip))
                .unwrap_or_default()
                .into(),
        }
    }

    /// Responds to `InitChain`.
    pub fn init_chain(&self) -> proto::ResponseInitChain {
        proto::ResponseInitChain {
            consensus_params: None,
            validators: validator_updates(None, &self.ledger.rules().validators.current),
            app_hash: app_hash(self.ledger.info()).into(),
        }
    }

    /// Responds to `Query`. The only path is `/state`, whose data is an encoded state key.
    pub fn query(
        &mut self,
        request: &proto::RequestQuery,
    ) -> Result<proto::ResponseQuery, LedgerAppError> {
        let (block, height) = (
            self.ledger.info().block,
            to_i64(self.ledger.info().height.get()),
        );
        let is_supported =
            request.path == "/state" && !request.prove && [0, height].contains(&request.height);
        let Some(key) = StateKey::decode(&request.data)
            .ok()
            .filter(|_| is_supported)
        else {
            return Ok(proto::ResponseQuery {
                code: REJECTED_CODE,
                log: "unsupported query; use the path /state with an encoded state key, for the last block and without a proof".to_owned(),
                ..Default::default()
            });
        };
        let value = self.ledger.query(&block, &key)?;
        Ok(proto::ResponseQuery {
            key: request.data.clone(),
            value: value.unwrap_or_default().into_vec().into(),
            height,
            ..Default::default()
        })
    }

    /// Responds to `PrepareProposal` with the best candidates of our own mempool, which orders them by nonce and fee.
    pub fn prepare_proposal(
        &self,
        request: &proto::RequestPrepareProposal,
        candidates: PendingTransactions,
    ) -> Result<proto::ResponsePrepareProposal, LedgerAppError> {
        let last_commit = request.local_last_commit.as_ref().map(|commit| CommitInfo {
            round: commit.round,
            votes: commit
                .votes
                .iter()
                .map(|vote| VoteInfo {
                    validator: vote.validator.clone(),
                    block_id_flag: vote.block_id_flag,
                })
                .collect(),
        });
        let draft = self.draft(&BlockInfo {
            height: request.height,
            time: request.time,
            proposer: &request.proposer_address,
            last_commit: last_commit.as_ref(),
            misbehavior: &request.misbehavior,
        })?;
        let mut candidates = BoundedCandidates {
            candidates,
            bytes_left: request.max_tx_bytes,
        };
        let selected = self.ledger.select_external(&draft, &mut candidates)?;
        let txs = selected
            .iter()
            .map(|transaction| transaction.encode().into())
            .collect();
        Ok(proto::ResponsePrepareProposal { txs })
    }

    /// Responds to `ProcessProposal`.
    pub fn process_proposal(
        &self,
        request: &proto::RequestProcessProposal,
        is_checked: IsChecked<'_>,
    ) -> Result<proto::ResponseProcessProposal, LedgerAppError> {
        let info = BlockInfo {
            height: request.height,
            time: request.time,
            proposer: &request.proposer_address,
            last_commit: request.proposed_last_commit.as_ref(),
            misbehavior: &request.misbehavior,
        };
        let status = match self.execute(&info, &request.txs, is_checked) {
            Ok(_) => ProposalStatus::Accept,
            Err(
                error @ (LedgerAppError::WrongHeight { .. }
                | LedgerAppError::Check(CheckError::State(_))),
            ) => return Err(error),
            Err(reason) => {
                tracing::warn!(height = request.height, %reason, "invalid block proposed");
                ProposalStatus::Reject
            }
        };
        Ok(proto::ResponseProcessProposal {
            status: status.into(),
        })
    }

    /// Responds to `FinalizeBlock`. A decided block that is invalid is an error, as under our own engines.
    pub fn finalize_block(
        &mut self,
        request: &proto::RequestFinalizeBlock,
        is_checked: IsChecked<'_>,
    ) -> Result<proto::ResponseFinalizeBlock, LedgerAppError> {
        let info = BlockInfo {
            height: request.height,
            time: request.time,
            proposer: &request.proposer_address,
            last_commit: request.decided_last_commit.as_ref(),
            misbehavior: &request.misbehavior,
        };
        let executed = self
            .decided
            .insert(self.execute(&info, &request.txs, is_checked)?);
        // In both protocols, the set that block h elects signs from h + 2 on.
        let sets = &executed.tip().rules.validators;
        Ok(proto::ResponseFinalizeBlock {
            tx_results: executed.receipts().iter().map(transaction_result).collect(),
            validator_updates: validator_updates(Some(&sets.current), &sets.next),
            app_hash: app_hash(executed.tip()).into(),
            ..Default::default()
        })
    }

    /// Finalizes the decided block. The caller must make the batch durable before it responds to `Commit`, and then
    /// call [`Self::on_durable`].
    pub fn commit(&mut self) -> Result<CommitBatch, LedgerAppError> {
        let decided = self.decided.take().ok_or(LedgerAppError::NothingToCommit)?;
        Ok(self.ledger.finalize_external(decided)?)
    }

    /// Releases the memory of the last block.
    pub fn on_durable(&mut self) {
        self.ledger.commit(self.ledger.info().height);
    }

    fn execute(
        &self,
        info: &BlockInfo<'_>,
        transactions: &[prost::bytes::Bytes],
        is_checked: IsChecked<'_>,
    ) -> Result<ExecutedBlock, LedgerAppError> {
        let draft = self.draft(info)?;
        let decoded: Option<Vec<_>> = transactions
            .iter()
            .map(|bytes| Transaction::decode(bytes).ok())
            .collect();
        let transactions = decoded
            .and_then(|all| List::new(all).ok())
            .ok_or(LedgerAppError::Malformed)?;
        Ok(self
            .ledger
            .execute_external(&draft, transactions, is_checked)?)
    }

    fn draft(&self, info: &BlockInfo<'_>) -> Result<ExternalDraft, LedgerAppError> {
        let (last, sets) = (self.ledger.info().height, &self.ledger.rules().validators);
        if last.next() != Some(to_height(info.height)) {
            return Err(LedgerAppError::WrongHeight {
                found: info.height,
                last,
            });
        }
        let proposer =
            find_validator(&sets.current, info.proposer).ok_or(LedgerAppError::UnknownProposer)?;
        let votes = info.last_commit.iter().flat_map(|commit| &commit.votes);
        let signers = votes.filter(|vote| vote.block_id_flag() == BlockIdFlag::Commit);
        let signers: Vec<&[u8]> = signers
            .filter_map(|vote| Some(&*vote.validator.as_ref()?.address))
            .collect();
        let round = info
            .last_commit
            .and_then(|commit| u32::try_from(commit.round).ok());
        let mut offences = Vec::new();
        for misbehavior in info.misbehavior {
            let height = to_height(misbehavior.height);
            let set = self.ledger.validators_at(height)?;
            let accused = misbehavior
                .validator
                .as_ref()
                .and_then(|accused| find_validator(&set, &accused.address));
            // ABCI names neither the round nor the kind of the votes.
            offences.extend(accused.map(|accused| Offence {
                validator: accused.key.address(),
                height,
                round: Round::FIRST,
                kind: VoteKind::Precommit,
            }));
        }
        Ok(ExternalDraft {
            time: to_time(info.time),
            proposer: proposer.key.address(),
            parent_round: Round::new(round.unwrap_or(0)),
            parent_signers: Signers::of(&sets.last, |member| {
                signers.contains(&&*consensus_address(&member.key))
            }),
            offences,
        })
    }
}

/// Returns the result of a transaction. Its data is the encoded receipt summary.
fn transaction_result(receipt: &Receipt) -> proto::ExecTxResult {
    proto::ExecTxResult {
        code: match receipt.outcome {
            Outcome::Applied { .. } => 0,
            Outcome::Failed { code, .. } => code.get(),
        },
        data: receipt.summary().encode().into(),
        gas_used: to_i64(receipt.compute_used.get()),
        ..Default::default()
    }
}

/// Candidates within the size limit of a block of `CometBFT`.
struct BoundedCandidates {
    candidates: PendingTransactions,
    bytes_left: i64,
}

impl TransactionSource for BoundedCandidates {
    fn next_candidate(&mut self, can_include: CanInclude<'_>) -> Option<Transaction> {
        let size = |bytes: ByteCount| to_i64(bytes.get() + TRANSACTION_OVERHEAD_BYTES);
        let next = self.candidates.next_candidate(&|body, bytes| {
            size(bytes) <= self.bytes_left && can_include(body, bytes)
        })?;
        self.bytes_left -= size(next.encoded_bytes());
        Some(next)
    }
}
