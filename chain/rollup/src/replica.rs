//! Accounts and pending requests of a rollup, rebuilt from the state of the chain.

use std::collections::VecDeque;

use pyralog_chain::rollup::{PriorityRequest, RegisteredAccount, RollupState};
use pyralog_primitives::action::Name;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::rollup::{
    RollupOperation, RollupOperations, RollupTransaction, signing_context,
};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Address, GenesisHash, LeafCount, LeafIndex, RollupAccountId};
use pyralog_zk::rollup::{Account, AccountTree, RollupSystem, SignerData, Transition};

/// Inconsistent rollup state. A replica that returns this error is unusable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "replaying the batches does not reproduce the rollup's state: the node returned invalid data, or a proof was forged"
)]
pub struct InvalidState;

/// Copy of a rollup after its last settled batch.
#[derive(Clone, Debug)]
pub struct RollupReplica {
    genesis: GenesisHash,
    name: Name,
    system: RollupSystem,
    state: RollupState,
    accounts: Vec<RegisteredAccount>,
    pending: VecDeque<PriorityRequest>,
    pub(crate) tree: AccountTree,
}

/// Changes of a rollup since the state of a replica.
#[derive(Clone, Debug)]
pub struct RollupReplicaUpdate {
    state: RollupState,
    accounts: Vec<RegisteredAccount>,
    /// New requests that are pending.
    requests: Vec<PriorityRequest>,
    /// Operations of the new batches, in order.
    pub operations: Vec<RollupOperation>,
}

impl RollupReplicaUpdate {
    /// Reads the changes of a rollup after the state `known`. `read` must return the latest state of the
    /// chain; it may advance between calls, because accounts, requests and batches are immutable.
    pub fn fetch<E: From<InvalidState>>(
        rollup: &Name,
        known: &RollupState,
        mut read: impl FnMut(StateKey) -> Result<Option<StateValue>, E>,
    ) -> Result<Self, E> {
        fn decode<T: Canonical>(value: Option<StateValue>) -> Result<T, InvalidState> {
            value
                .and_then(|value| T::decode(&value).ok())
                .ok_or(InvalidState)
        }
        let name = || rollup.clone();
        let mut state: RollupState = decode(read(StateKey::Rollup { rollup: name() })?)?;
        let counts = |state: &RollupState| {
            [
                state.account_count,
                state.batch_count,
                state.request_count,
                state.processed_count,
            ]
        };
        // A node that restarts, or one of several behind a proxy, may lag.
        if counts(&state)
            .iter()
            .zip(counts(known))
            .any(|(new, old)| *new < old)
        {
            state = *known;
        }
        let mut update = Self {
            state,
            accounts: Vec::new(),
            requests: Vec::new(),
            operations: Vec::new(),
        };
        for index in known.account_count.get()..state.account_count.get() {
            let account = RollupAccountId::new(index.try_into().map_err(|_| InvalidState)?);
            update.accounts.push(decode(read(StateKey::RollupAccount {
                rollup: name(),
                account,
            })?)?);
        }
        for index in (known.batch_count.get()..state.batch_count.get()).map(LeafIndex::new) {
            let batch: RollupOperations = decode(read(StateKey::RollupBatch {
                rollup: name(),
                index,
            })?)?;
            update.operations.extend(batch.into_vec());
        }
        let first = known.request_count.max(state.processed_count);
        for index in (first.get()..state.request_count.get()).map(LeafIndex::new) {
            update.requests.push(decode(read(StateKey::RollupRequest {
                rollup: name(),
                index,
            })?)?);
        }
        Ok(update)
    }
}

impl RollupReplica {
    /// Creates the replica of a rollup at its creation, from any of its states.
    pub fn new(genesis: GenesisHash, name: Name, system: RollupSystem, state: RollupState) -> Self {
        let (mut tree, none) = (AccountTree::new(system), LeafCount::new(0));
        Self {
            genesis,
            name,
            system,
            state: RollupState {
                root: tree.root(),
                account_count: none,
                batch_count: none,
                request_count: none,
                processed_count: none,
                ..state
            },
            accounts: Vec::new(),
            pending: VecDeque::new(),
            tree,
        }
    }

    /// Applies the update that was fetched for the current state.
    pub fn apply(&mut self, update: &RollupReplicaUpdate) -> Result<(), InvalidState> {
        for operation in &update.operations {
            let transition = Transition::new(self.system, operation).ok_or(InvalidState)?;
            self.tree.apply(&transition).map_err(|_| InvalidState)?;
        }
        let processed = update.state.processed_count.get() - self.state.processed_count.get();
        self.pending.drain(
            ..self
                .pending
                .len()
                .min(processed.try_into().unwrap_or(usize::MAX)),
        );
        self.pending.extend(&update.requests);
        self.accounts.extend(&update.accounts);
        self.state = update.state;
        Ok(())
    }

    /// Returns the proof system.
    pub const fn system(&self) -> RollupSystem {
        self.system
    }

    /// Returns the state on the chain.
    pub const fn state(&self) -> &RollupState {
        &self.state
    }

    /// Returns the pending requests, the oldest first.
    pub const fn pending(&self) -> &VecDeque<PriorityRequest> {
        &self.pending
    }

    /// Returns the id of an owner's account.
    pub fn find(&self, owner: Address) -> Option<RollupAccountId> {
        let mut accounts = self.accounts.iter().zip(0..=u32::MAX);
        accounts
            .find(|(account, _)| account.owner == owner)
            .map(|(_, id)| RollupAccountId::new(id))
    }

    /// Returns the balance and the nonce of an account.
    pub fn account(&self, id: RollupAccountId) -> Account {
        self.tree.get(id)
    }

    /// Returns the key and the context of a transaction's signature; `None` if an account is not registered.
    pub fn signer_data(&self, transaction: &RollupTransaction) -> Option<SignerData> {
        let registered = |id: RollupAccountId| self.accounts.get(usize::try_from(id.get()).ok()?);
        Some(SignerData {
            key: registered(transaction.from)?.key,
            context: signing_context(
                self.genesis,
                &self.name,
                registered(transaction.recipient())?.owner,
            ),
        })
    }
}
