//! Creates proof files from the data in the store.

use std::sync::Arc;

use crate::{HistoryError, Store};
use pyralog_chain::{
    ProvableState, ProveError, StateReader, prove_event, prove_receipt, prove_transaction,
    prove_validators,
};
use pyralog_kv::ReadError;
use pyralog_primitives::block::Header;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::chain_proof::{ChainProof, Claim};
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::state::{RowRange, StateKey, VisitRow};
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Height, LeafIndex, TransactionId};

/// Error: no proof was created.
#[derive(Debug, thiserror::Error)]
pub enum ProofError {
    /// No final header commits to the data yet. Retry after the next block.
    #[error("no final block commits to this data yet; retry after the next block")]
    NotYet,
    /// The chain does not contain the item, or this node has pruned it.
    #[error("{what} not found: it does not exist, or this node has pruned it")]
    NotFound {
        /// Kind of the requested item.
        what: &'static str,
    },
    /// The proof cannot be created from the state.
    #[error(transparent)]
    Prove(#[from] ProveError<HistoryError>),
    /// The store cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// The state as it was after a height.
struct HistoricalState<'a> {
    store: &'a Store,
    height: Height,
}

impl StateReader for HistoricalState<'_> {
    type Error = HistoryError;

    fn get(&self, key: &StateKey) -> Result<Option<StateValue>, HistoryError> {
        self.store.get_at(key, self.height)
    }

    fn scan_rows(&self, range: RowRange<'_>, visit: VisitRow<'_>) -> Result<(), HistoryError> {
        let view = self.store.view()?;
        view.scan_rows_at(range, self.height, visit)
    }
}

/// The state after the last durable block.
struct LatestState<'a>(&'a Store);

impl StateReader for LatestState<'_> {
    type Error = HistoryError;

    fn get(&self, key: &StateKey) -> Result<Option<StateValue>, HistoryError> {
        Ok(self.0.get(key)?)
    }

    fn scan_rows(&self, range: RowRange<'_>, visit: VisitRow<'_>) -> Result<(), HistoryError> {
        Ok(self.0.scan_rows(range, visit)?)
    }
}

/// Creates proof files for the latest state that a final header commits to, and for stored
/// blocks. Can be used on any thread while new blocks are applied.
#[derive(Clone)]
pub struct Prover {
    store: Arc<Store>,
    provable: Option<ProvableState>,
    proves_validator_sets: bool,
}

impl Prover {
    /// Creates a prover for a store. `provable` is the latest state that a final header
    /// commits to, if there is one.
    pub fn new(store: Arc<Store>, provable: Option<ProvableState>) -> Self {
        Self {
            store,
            provable,
            proves_validator_sets: true,
        }
    }

    /// Leaves out the proofs of the validators, which a light client does not need.
    #[must_use]
    pub fn without_validator_sets(self) -> Self {
        Self {
            proves_validator_sets: false,
            ..self
        }
    }

    /// Proves the value of a key in the state, or that the key does not exist.
    pub fn prove_state(&self, key: &StateKey) -> Result<ChainProof, ProofError> {
        self.prove_claim(|provable, state| {
            let proof = provable.prove_state(key, state)?;
            Ok(Claim::State { proof })
        })
    }

    /// Proves an entry of a journal.
    pub fn prove_journal_entry(
        &self,
        journal: &StateKey,
        index: LeafIndex,
    ) -> Result<ChainProof, ProofError> {
        self.prove_claim(|provable, state| Ok(provable.prove_journal_entry(journal, index, state)?))
    }

    fn prove_claim(
        &self,
        claim: impl FnOnce(&ProvableState, &HistoricalState<'_>) -> Result<Claim, ProofError>,
    ) -> Result<ChainProof, ProofError> {
        let provable = self.provable.as_ref().ok_or(ProofError::NotYet)?;
        let state = HistoricalState {
            store: &self.store,
            height: provable.height(),
        };
        let claim = claim(provable, &state).map_err(map_history_error)?;
        let (header, certificate) = (provable.header(), provable.certificate());
        self.assemble(claim, header.clone(), certificate.clone())
    }

    /// Proves that a block contains a transaction.
    pub fn prove_transaction(&self, id: TransactionId) -> Result<ChainProof, ProofError> {
        let location = self.store.transaction_location(id)?;
        let location = location.ok_or(ProofError::NotFound {
            what: "transaction",
        })?;
        let block = self.store.block(location.height)?;
        let block = block.ok_or(ProofError::NotFound { what: "block" })?;
        let claim = prove_transaction(&block, LeafIndex::new(location.position.into()));
        self.create_chain_proof(claim, "transaction", location.height)
    }

    /// Proves the receipt of a transaction.
    pub fn prove_receipt(&self, id: TransactionId) -> Result<ChainProof, ProofError> {
        self.prove_from_receipts(id, "transaction", prove_receipt)
    }

    /// Proves an event of a transaction.
    pub fn prove_event(
        &self,
        id: TransactionId,
        event: LeafIndex,
    ) -> Result<ChainProof, ProofError> {
        let claim = |receipts: &[Receipt], index| prove_event(receipts, index, event);
        self.prove_from_receipts(id, "event", claim)
    }

    fn prove_from_receipts(
        &self,
        id: TransactionId,
        what: &'static str,
        claim: impl FnOnce(&[Receipt], LeafIndex) -> Option<Claim>,
    ) -> Result<ChainProof, ProofError> {
        let unknown = ProofError::NotFound { what };
        let Some(location) = self.store.transaction_location(id)? else {
            return Err(unknown);
        };
        let receipts = self.store.receipts(location.height)?.unwrap_or_default();
        let claim = claim(&receipts, LeafIndex::new(location.position.into()));
        let next = location.height.next().ok_or(ProofError::NotYet)?;
        self.create_chain_proof(claim, what, next)
    }

    /// Adds the header and certificate of a height to a claim.
    fn create_chain_proof(
        &self,
        claim: Option<Claim>,
        what: &'static str,
        height: Height,
    ) -> Result<ChainProof, ProofError> {
        let claim = claim.ok_or(ProofError::NotFound { what })?;
        let block = self.store.block(height)?.ok_or(ProofError::NotYet)?;
        let certificate = self.store.certificate(height)?;
        let certificate = certificate.ok_or(ProofError::NotYet)?;
        self.assemble(claim, block.header, certificate)
    }

    /// Returns the proof file for a claim, with the proof of the header's validators if it needs one.
    fn assemble(
        &self,
        claim: Claim,
        header: Header,
        certificate: Certificate,
    ) -> Result<ChainProof, ProofError> {
        if !self.proves_validator_sets {
            return Ok(ChainProof::new(claim, header, certificate));
        }
        let state = LatestState(&self.store);
        let validator_set_proof = prove_validators(&header, &certificate, &state)?.map(Box::new);
        Ok(ChainProof {
            claim,
            header,
            certificate,
            validator_set_proof,
        })
    }
}

/// Maps the error for a height that is not durable yet: the store may be one block behind.
fn map_history_error(error: ProofError) -> ProofError {
    match error {
        ProofError::Prove(ProveError::Read(HistoryError::AboveHead { .. })) => ProofError::NotYet,
        other => other,
    }
}
