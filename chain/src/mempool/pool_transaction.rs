//! Pool transaction with its derived data, computed once.

use std::sync::{Arc, Weak};

use pyralog_primitives::action::Action;
use pyralog_primitives::batch::BatchItem;
use pyralog_primitives::governance::GovernanceAction;
use pyralog_primitives::rollup::RollupAction;
use pyralog_primitives::storage::StorageAction;
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::{
    Address, Amount, ByteCount, Domain, Nonce, SignBytes, Signature, SignedTransactionId,
    TransactionId,
};

use super::priority::{CostUnits, Priority};

/// Memory of a pool transaction besides its encoding: the decoded form, and its index
/// entries. Too low, below the real memory: the pool exceeds its limit. A test and a
/// benchmark compare the two.
pub const ENTRY_OVERHEAD_BYTES: ByteCount = ByteCount::new(2_100);

/// Memory of an action besides its encoding. Too low: transactions with many short
/// actions exceed the limit.
pub const ACTION_OVERHEAD_BYTES: ByteCount = ByteCount::new(192);

/// Size above which a transaction is copied to an allocation of exact size. Too low:
/// small transactions are copied without benefit. Too high: unused allocated memory
/// exceeds the counted overhead.
const SLACK_BYTES_MAX: usize = 256;

/// Transaction with valid form and signature. Clones share the data.
#[derive(Clone, Debug)]
pub struct PoolTransaction(Arc<TransactionData>);

/// Weak reference to a [`PoolTransaction`].
#[derive(Clone, Debug)]
pub struct WeakPoolTransaction(Weak<TransactionData>);

impl WeakPoolTransaction {
    /// Returns the transaction if it still exists.
    pub fn upgrade(&self) -> Option<PoolTransaction> {
        self.0.upgrade().map(PoolTransaction)
    }
}

#[derive(Debug)]
struct TransactionData {
    transaction: Transaction,
    id: TransactionId,
    signed_id: SignedTransactionId,
    sender: Address,
    bytes: ByteCount,
    units: CostUnits,
    priority: Priority,
    base_fee_limit: Amount,
    spends: Option<Amount>,
}

impl PoolTransaction {
    /// Wraps a transaction whose signature was verified as part of a block.
    pub fn from_block(transaction: Transaction) -> Self {
        Unverified::new(transaction).into_verified()
    }

    /// Returns a weak reference to the transaction.
    pub fn downgrade(&self) -> WeakPoolTransaction {
        WeakPoolTransaction(Arc::downgrade(&self.0))
    }

    /// Returns the signed transaction.
    pub fn transaction(&self) -> &Transaction {
        &self.0.transaction
    }

    /// Returns the signed body.
    pub fn body(&self) -> &TransactionBody {
        &self.0.transaction.body
    }

    /// Returns the id of the body.
    pub fn id(&self) -> TransactionId {
        self.0.id
    }

    /// Returns the id of body and signature.
    pub fn signed_id(&self) -> SignedTransactionId {
        self.0.signed_id
    }

    /// Returns the address of the sender.
    pub fn sender(&self) -> Address {
        self.0.sender
    }

    /// Returns the nonce.
    pub fn nonce(&self) -> Nonce {
        self.body().nonce
    }

    /// Returns the size of the encoding.
    pub fn bytes(&self) -> ByteCount {
        self.0.bytes
    }

    /// Returns the priority for proposers.
    pub fn priority(&self) -> Priority {
        self.0.priority
    }

    /// Returns the highest base fee at which `fee_max` covers the maximum fee.
    pub fn base_fee_limit(&self) -> Amount {
        self.0.base_fee_limit
    }

    /// Returns the maximum that the sender can spend: the fee and all transfers. Returns
    /// `None` on overflow.
    pub fn spends(&self) -> Option<Amount> {
        self.0.spends
    }

    /// Returns the memory counted against [`super::Limits::bytes_max`].
    pub fn weight(&self) -> ByteCount {
        // Parts that take more memory than their encoding count as further actions.
        let parts = |action: &Action| match action {
            Action::Governance(GovernanceAction::SubmitProposal { .. })
            | Action::ReportLightClientAttack { .. }
            | Action::Shielded(_)
            | Action::Auction { .. } => 3,
            Action::Rollup { action, .. } => match &**action {
                RollupAction::SubmitBatch(batch) => 3 + batch.operations.len() as u64,
                _ => 3,
            },
            Action::Storage { action, .. } => match &**action {
                StorageAction::Respond { openings, .. } => 2 + openings.len() as u64,
                StorageAction::Challenge { .. } => 2,
            },
            _ => 1,
        };
        let actions: u64 = self.body().actions.iter().map(parts).sum();
        let overhead = ENTRY_OVERHEAD_BYTES.get() + ACTION_OVERHEAD_BYTES.get() * actions;
        ByteCount::new(self.0.bytes.get() + overhead)
    }

    pub(super) fn units(&self) -> CostUnits {
        self.0.units
    }

    fn from_sign_bytes(transaction: Transaction, message: &SignBytes) -> Self {
        let body = &transaction.body;
        let encoded = encoded_body(message);
        let id = TransactionId::new(Domain::TransactionBody.hash(encoded));
        let bytes = ByteCount::new((encoded.len() + Signature::BYTES) as u64);
        let units = CostUnits::of(bytes, body.compute_max);
        Self(Arc::new(TransactionData {
            id,
            signed_id: id.with_signature(&transaction.signature),
            sender: body.sender.address(),
            bytes,
            units,
            priority: Priority::of(body.tip, units).with_work(body, units),
            base_fee_limit: units.base_fee_limit(body.fee_max, body.tip),
            spends: spends(body),
            // Decoding leaves spare capacity in long values; a copy has none.
            transaction: if encoded.len() > SLACK_BYTES_MAX {
                transaction.clone()
            } else {
                transaction
            },
        }))
    }
}

/// Transaction whose signature is not verified yet.
#[derive(Clone, Debug)]
pub(super) struct Unverified {
    transaction: PoolTransaction,
    /// Signed message, kept until the signature is verified.
    message: SignBytes,
}

impl Unverified {
    pub(super) fn new(transaction: Transaction) -> Self {
        // Encoded once for the signature, the id and the size.
        let message = transaction.body.sign_bytes();
        let checked = PoolTransaction::from_sign_bytes(transaction, &message);
        Self {
            transaction: checked,
            message,
        }
    }

    /// Returns the data that is known before the signature is verified.
    pub(super) fn pool_transaction(&self) -> &PoolTransaction {
        &self.transaction
    }

    /// Returns the signature to verify.
    pub(super) fn batch_item(&self) -> BatchItem {
        let transaction = self.transaction.transaction();
        BatchItem::new(
            transaction.body.sender,
            transaction.signature,
            &self.message,
        )
    }

    /// Converts to a verified transaction. Must be called only after the signature was
    /// found valid, here or in a block.
    pub(super) fn into_verified(self) -> PoolTransaction {
        self.transaction
    }
}

/// Returns the encoded body within the signed message: the part after the domain tag,
/// which ends with the first zero byte.
fn encoded_body(message: &SignBytes) -> &[u8] {
    let bytes = message.as_bytes();
    let tag = bytes.iter().position(|byte| *byte == 0);
    &bytes[tag.map_or(0, |end| end + 1)..]
}

fn spends(body: &TransactionBody) -> Option<Amount> {
    let transfers = body.actions.iter().map(Action::transferred_amount);
    Amount::checked_sum(std::iter::once(body.sender_fee_max()).chain(transfers))
}
