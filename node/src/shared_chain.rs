//! The chain as shared databases use it: signs and submits their commands, and proves their rows.
//!
//! Invariant: a command is reported as failed only if no block can include it any more. If the node cannot know
//! that, the client learns that the result is unknown, with the id of the transaction.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use pyralog_chain::fees::{default_tip, fee_limit, signed_size};
use pyralog_chain::membership::ValidatorState;
use pyralog_chain::mempool::{Rejection, Source};
use pyralog_chain::{ActionError, transaction_compute};
use pyralog_core::chain::Feed;
use pyralog_core::pool::{PoolHandle, QueueFull, SubmitError, SubmitResult};
use pyralog_genesis::MembershipKind;
use pyralog_pgwire::Interrupt;
use pyralog_primitives::action::{Action, Name, SqlCommand};
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::codec::{Canonical, List, Version};
use pyralog_primitives::receipt::{Outcome, Receipt};
use pyralog_primitives::state::{AccountState, RowRange, StateKey, VisitRow};
use pyralog_primitives::transaction::{NONCE_GAP_MAX, TransactionBody};
use pyralog_primitives::write_set::{StateValue, WriteSet};
use pyralog_primitives::{
    Address, Amount, BlockCount, Compute, GenesisHash, Height, Nonce, SecretKey, TransactionId,
};
use pyralog_session::{ChainView, SharedChain, Submitted};
use pyralog_store::replica::Prover;
use pyralog_store::{Store, View};
use pyralog_types::storage::StorageError;
use pyralog_types::{SqlError, SqlState};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

/// Time for which a commit or a proof waits for a block. Too low: slow networks report unknown results. Too
/// high: clients of a network that has stopped wait long for an error.
const WAIT_MAX: Duration = Duration::from_mins(1);
/// Number of blocks in which a transaction is valid. Too low: it expires while blocks are full. Too high: a lost
/// one blocks the later nonces for long.
const VALID_BLOCKS: BlockCount = BlockCount::new(200);
/// Bytes of a transaction besides its command. Too low: a long command is rejected with a less clear error.
const ENVELOPE_BYTES: usize = 320;

/// Parts of the node that shared databases use.
pub(crate) struct NodeChain {
    pub(crate) store: Arc<Store>,
    pub(crate) feed: Arc<Feed>,
    pub(crate) pool: PoolHandle,
    pub(crate) is_disk_low: Arc<AtomicBool>,
    pub(crate) key: Option<SecretKey>,
    /// Held from the choice of a nonce until the mempool has the transaction.
    pub(crate) nonces: Mutex<()>,
}

/// Transaction in the mempool.
#[derive(Clone, Copy)]
struct Pending {
    id: TransactionId,
    sender: Address,
    nonce: Nonce,
    valid_until: Height,
}

fn io_error(error: impl std::fmt::Display) -> SqlError {
    SqlError::new(SqlState::IO_ERROR, error.to_string())
}

fn not_sent(reason: impl std::fmt::Display) -> SqlError {
    SqlError::new(
        SqlState::CANNOT_CONNECT_NOW,
        format!("cannot submit the transaction: {reason}"),
    )
}

/// Hint for a network that makes no blocks.
const DOCTOR: &str = "`pyralog network doctor` shows whether the network has a quorum.";

fn sql_action(database: Name, command: Vec<u8>) -> Result<Action, SqlError> {
    let command = SqlCommand::new(command)
        .map_err(|error| SqlError::new(SqlState::PROGRAM_LIMIT, error.to_string()))?;
    Ok(Action::Sql { database, command })
}

impl NodeChain {
    fn read<T: Canonical>(&self, key: &StateKey) -> Result<Option<T>, StorageError> {
        let value = self.store.get(key).map_err(StorageError::new)?;
        value
            .map(|value| T::decode(&value))
            .transpose()
            .map_err(StorageError::new)
    }

    fn final_nonce(&self, address: Address) -> Result<Nonce, SqlError> {
        Ok(self
            .read::<AccountState>(&StateKey::Account { address })?
            .unwrap_or_default()
            .nonce)
    }

    /// Waits until the account has a free nonce, and returns it.
    async fn next_nonce(&self, address: Address) -> Result<Nonce, SqlError> {
        let mut heads = self.feed.subscribe();
        loop {
            let nonce = self
                .pool
                .next_nonce(address)
                .await
                .ok_or_else(|| not_sent("the node is stopping"))?;
            if nonce.get()
                < self
                    .final_nonce(address)?
                    .get()
                    .saturating_add(NONCE_GAP_MAX)
            {
                return Ok(nonce);
            }
            heads.changed().await.map_err(not_sent)?;
        }
    }

    /// Signs an action, and passes it to the mempool. `None` means that another transaction has the nonce.
    async fn send(
        &self,
        action: Action,
        compute: Compute,
        interrupt: &Interrupt,
    ) -> Result<Option<Pending>, SqlError> {
        let key = self
            .key
            .as_ref()
            .ok_or_else(|| not_sent("the node has no account key"))?;
        if self.is_disk_low.load(Ordering::Relaxed) {
            return Err(not_sent("the disk of this node is nearly full"));
        }
        let sender = key.public_key().address();
        let turn = async {
            let guard = self.nonces.lock().await;
            self.next_nonce(sender).await.map(|nonce| (guard, nonce))
        };
        let (_guard, nonce) = tokio::select! {
            turn = turn => turn?,
            _ = interrupt.requested() => return Err(SqlError::new(SqlState::QUERY_CANCELED, "canceling statement")),
            () = sleep(WAIT_MAX) => return Err(not_sent("earlier ones are still pending").with_hint(DOCTOR)),
        };
        let head = self.feed.head();
        let lifetime =
            VALID_BLOCKS.min(head.rules.config.parameters.transaction_lifetime_blocks_max);
        let mut body = TransactionBody {
            version: Version::V1,
            genesis: head.rules.genesis,
            sender: key.public_key(),
            nonce,
            valid_until: head.height.after(lifetime).unwrap_or(head.height),
            fee_max: Amount::ZERO,
            tip: Amount::ZERO,
            compute_max: Compute::new(transaction_compute([&action]).get() + compute.get()),
            actions: List::new(vec![action]).expect("one action is few"),
            work: None,
        };
        let prices = self.pool.counts().await.unwrap_or_default();
        body.tip = default_tip(&body, prices.suggested_tip);
        body.fee_max =
            fee_limit(&body, head.chain.base_fee.max(prices.base_fee)).unwrap_or(Amount::MAX);
        let (valid_until, bytes) = (body.valid_until, signed_size(&body));
        let signed = body.sign(key).map_err(not_sent)?;
        let results = self.pool.submit(Source::new(0), vec![signed], bytes).await;
        match results
            .map_err(|QueueFull| not_sent("the mempool is busy"))?
            .pop()
        {
            Some(SubmitResult::Accepted { id, .. }) => Ok(Some(Pending {
                id,
                sender,
                nonce,
                valid_until,
            })),
            Some(SubmitResult::Failed(SubmitError::Rejected(rejection)))
                if is_nonce_race(&rejection) =>
            {
                Ok(None)
            }
            Some(SubmitResult::Failed(SubmitError::Rejected(rejection))) => {
                Err(not_sent(rejection))
            }
            _ => Err(not_sent("the mempool is busy, or the node is stopping")),
        }
    }

    /// Waits for the receipt of a transaction; `None` if it can no longer be included.
    async fn wait_for_receipt(&self, pending: Pending) -> Result<Option<Receipt>, SqlError> {
        let mut heads = self.feed.subscribe();
        loop {
            // Read before the receipt, so that a block in between is not taken for another transaction.
            let is_closed = heads.borrow_and_update().height >= pending.valid_until
                || self.final_nonce(pending.sender)? > pending.nonce;
            match self
                .store
                .transaction_location(pending.id)
                .map_err(io_error)?
            {
                Some(location) => {
                    let receipt = self.store.receipt(location).map_err(io_error)?;
                    return receipt
                        .map(Some)
                        .ok_or_else(|| io_error("its block is pruned"));
                }
                None if is_closed => return Ok(None),
                None => heads.changed().await.map_err(io_error)?,
            }
        }
    }
}

fn is_nonce_race(rejection: &Rejection) -> bool {
    matches!(
        rejection.reason(),
        "nonce_too_low" | "replacement_underpriced"
    )
}

fn to_submitted(receipt: &Receipt) -> Result<Submitted, SqlError> {
    match &receipt.outcome {
        Outcome::Applied { events } => {
            let number = |name: &str| {
                let mut attributes = events.iter().flat_map(|event| event.attributes.iter());
                borsh::from_slice(
                    &attributes
                        .find(|attribute| attribute.name.as_str() == name)?
                        .value,
                )
                .ok()
            };
            Ok(Submitted::Applied(
                match number("count").zip(number("needed")) {
                    Some((count, needed)) => pyralog_tables::Outcome::Voted { count, needed },
                    None => pyralog_tables::Outcome::Committed,
                },
            ))
        }
        // The dry run knows neither deposits nor the consortium, and a retry would fail again.
        Outcome::Failed { code, .. } if *code == ActionError::BalanceBelowDeposit.code() => {
            Err(SqlError::new(
                SqlState::LIMIT_EXCEEDED,
                ActionError::BalanceBelowDeposit.to_string(),
            ))
        }
        Outcome::Failed { code, .. } if *code == ActionError::NotMember.code() => {
            let message = "only the members of a consortium can create a shared database";
            Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
                .with_hint("`pyralog network members` lists their accounts."))
        }
        Outcome::Failed { .. } => Ok(Submitted::Failed),
    }
}

/// View of the store, as sessions read it.
struct StoreView(View);

impl ChainView for StoreView {
    fn database_names(&self, count_max: usize) -> Result<Vec<Name>, StorageError> {
        self.0.database_names(count_max).map_err(StorageError::new)
    }

    fn head(&self) -> Height {
        self.0.head().height
    }

    fn oldest(&self) -> Height {
        self.0.oldest()
    }

    fn get(
        &self,
        key: &StateKey,
        height: Option<Height>,
    ) -> Result<Option<StateValue>, StorageError> {
        match height {
            None => self.0.get(key).map_err(StorageError::new),
            Some(height) => self.0.get_at(key, height).map_err(StorageError::new),
        }
    }

    fn scan_rows(
        &self,
        range: RowRange<'_>,
        height: Option<Height>,
        visit: VisitRow<'_>,
    ) -> Result<(), StorageError> {
        match height {
            None => self.0.scan_rows(range, visit).map_err(StorageError::new),
            Some(height) => self
                .0
                .scan_rows_at(range, height, visit)
                .map_err(StorageError::new),
        }
    }
}

impl SharedChain for NodeChain {
    fn genesis(&self) -> GenesisHash {
        self.store.genesis()
    }

    fn view(&self) -> Result<Arc<dyn ChainView>, StorageError> {
        let view = self.store.view().map_err(StorageError::new)?;
        Ok(Arc::new(StoreView(view)))
    }

    fn replaced_values(&self, height: Height) -> Result<Option<WriteSet>, StorageError> {
        let values = self
            .store
            .revert_write_set(height)
            .map_err(StorageError::new)?;
        // Checked after the read, because pruning runs meanwhile.
        Ok((self.store.oldest() < height).then_some(values))
    }

    fn account_key(&self) -> Option<&SecretKey> {
        self.key.as_ref()
    }

    fn consortium(&self) -> Result<Vec<(String, Address)>, StorageError> {
        let rules = &self.feed.head().rules;
        let mut members = Vec::new();
        if rules
            .config
            .membership
            .as_ref()
            .is_some_and(|membership| membership.kind() == MembershipKind::Members)
        {
            for validator in rules
                .validators
                .current
                .iter()
                .map(|validator| validator.key.address())
            {
                let state = self.read::<ValidatorState>(&StateKey::Validator { validator })?;
                members.extend(state.map(|state| (state.name.to_string(), state.operator)));
            }
        }
        Ok(members)
    }

    fn compute_max(&self, command_bytes: usize) -> Result<Compute, SqlError> {
        let parameters = self.feed.head().rules.config.parameters;
        let bytes_max = parameters.transaction_bytes_max.get();
        if (command_bytes + ENVELOPE_BYTES) as u64 > bytes_max {
            let message = format!(
                "transaction is too large: {command_bytes} bytes of changes plus the envelope exceed the limit of {bytes_max} bytes"
            );
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message)
                .with_hint("Use several transactions."));
        }
        let action = sql_action(Name::from_static("any"), vec![0; command_bytes])?;
        Ok(Compute::new(
            parameters
                .block_compute_max
                .get()
                .saturating_sub(transaction_compute([&action]).get()),
        ))
    }

    fn submit<'a>(
        &'a self,
        database: &'a Name,
        command: Vec<u8>,
        compute: Compute,
        interrupt: &'a Interrupt,
    ) -> BoxFuture<'a, Result<Submitted, SqlError>> {
        Box::pin(async move {
            let Some(pending) = self
                .send(sql_action(database.clone(), command)?, compute, interrupt)
                .await?
            else {
                return Ok(Submitted::Failed);
            };
            let cause = tokio::select! {
                biased;
                receipt = self.wait_for_receipt(pending) => match receipt {
                    Ok(receipt) => return receipt.as_ref().map_or(Ok(Submitted::Failed), to_submitted),
                    Err(error) => error.message().to_owned(),
                },
                _ = interrupt.requested() => "the statement was canceled".to_owned(),
                () = sleep(WAIT_MAX) => format!("no block has included it in {} s", WAIT_MAX.as_secs()),
            };
            let message = format!("the result of the commit is unknown: {cause}");
            let hint = format!(
                "Check `pyralog tx status {}` before you retry. {DOCTOR}",
                pending.id
            );
            Err(SqlError::new(SqlState::TRANSACTION_RESOLUTION_UNKNOWN, message).with_hint(hint))
        })
    }

    fn prove(&self, key: StateKey, height: Height) -> BoxFuture<'_, Result<ChainProof, SqlError>> {
        Box::pin(async move {
            let mut heads = self.feed.subscribe();
            let head = timeout(WAIT_MAX, heads.wait_for(|head| head.height > height)).await;
            let head = head.map_err(|_| {
                let message = format!("no header commits to the block of height {height} yet");
                SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message).with_hint(DOCTOR)
            })?;
            let provable = head.map_err(io_error)?.provable.clone();
            Prover::new(Arc::clone(&self.store), provable)
                .prove_state(&key)
                .map_err(io_error)
        })
    }
}
