//! Verified logs: the chain stores the head of a log, and advances it only by the STARK of an append batch.
//!
//! Invariant: the head is that of one sequence of records from the empty log, with rising sequence numbers
//! and correct totals. The chain never sees the records.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::action::Name;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::Event;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::zk::{ProofWithInputs, Relation, StatementId};
use pyralog_primitives::{Address, Amount, Hash, LeafCount, LeafIndex};
use pyralog_zk::stark::append::LogHead;
use pyralog_zk::stark::{AirId, StarkClaim};
use serde::Serialize;

use crate::action::ActionExecutor;
use crate::action_error::{ActionError, ActionFailure};
use crate::events;
use crate::overlay::StateReader;

/// Owner and head of a verified log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct VerifiedLog {
    /// Account that may append.
    pub owner: Address,
    /// Digest over all records.
    pub digest: Hash,
    /// Number of records.
    pub count: LeafCount,
    /// Sequence number of the last record.
    pub last_sequence: LeafIndex,
    /// Sums of both amounts of the records.
    pub totals: [Amount; 2],
}

impl Canonical for VerifiedLog {
    const ENCODED_BYTES_MAX: usize = Address::BYTES + Hash::BYTES + 2 * 8 + 2 * 16;
}

impl VerifiedLog {
    fn new(owner: Address, head: &LogHead) -> Self {
        Self {
            owner,
            digest: Hash::new(head.digest().to_bytes()),
            count: LeafCount::new(head.count().get()),
            last_sequence: LeafIndex::new(head.last_sequence().get()),
            totals: head.totals().get().map(|total| Amount::new(total.into())),
        }
    }
}

impl<R: StateReader> ActionExecutor<'_, R> {
    pub(crate) fn append_batch(
        &mut self,
        log: &Name,
        statement: StatementId,
        proof: &ProofWithInputs,
    ) -> Result<Event, ActionFailure<R::Error>> {
        let statement = self.rules.statements.require(statement)?;
        if statement.relation != Relation::AppendBatch {
            return Err(ActionError::WrongStatementKind.into());
        }
        let claim = match proof {
            ProofWithInputs::Stark { inputs, .. } => StarkClaim::decode(AirId::AppendBatch, inputs),
            ProofWithInputs::Groth16 { .. } => None,
        };
        let Some(StarkClaim::Append(claim)) = claim else {
            return Err(ActionError::InvalidPublicInputs.into());
        };
        let (key, owner) = (StateKey::VerifiedLog { log: log.clone() }, self.sender);
        let before = self
            .state
            .read(&key)?
            .unwrap_or_else(|| VerifiedLog::new(owner, &LogHead::EMPTY));
        if before.owner != owner {
            return Err(ActionError::ForeignLog.into());
        }
        if before != VerifiedLog::new(owner, claim.from()) {
            return Err(ActionError::LogHeadMismatch.into());
        }
        statement.verify(proof)?;
        let after = VerifiedLog::new(owner, claim.to());
        self.state.put(key, &after);
        Ok(events::append_batch(log, after.count, after.digest))
    }
}
