//! Executes actions against the state.

use pyralog_primitives::action::{Action, Key, Name, Value, Writers};
use pyralog_primitives::merkle::{Extension, Peaks};
use pyralog_primitives::receipt::Event;
use pyralog_primitives::state::{
    AccountState, JournalState, NamespaceState, NotarizationState, StateKey,
};
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::zk::{ProofWithInputs, ShieldedAction, ShieldedKind, StatementId};
use pyralog_primitives::{Address, Amount, DurationMs, Hash, Height, LeafIndex, TimestampMs};
use pyralog_tables::CatalogCache;

use crate::action_error::{ActionError, ActionFailure};
use crate::events;
use crate::fees::expect_within_supply;
use crate::history::JAILINGS;
use crate::membership::MembershipExecutor;
use crate::overlay::{Overlay, StateError, StateReader};
use crate::rules::Rules;
use crate::shielded;
use crate::versions::REFUSE_ZERO_ADDRESS;

/// Executes the actions of one transaction. The sender's account is held outside the
/// state until the transaction ends.
pub(crate) struct ActionExecutor<'a, R> {
    pub(crate) state: &'a mut Overlay<R>,
    pub(crate) rules: &'a Rules,
    pub(crate) sender: Address,
    pub(crate) account: &'a mut AccountState,
    pub(crate) height: Height,
    pub(crate) time: TimestampMs,
    pub(crate) fee_max: Amount,
    /// Compute that the transaction has left. Actions whose cost depends on the state subtract from it.
    pub(crate) compute_left: u64,
    pub(crate) catalogs: &'a mut CatalogCache,
}

impl<R: StateReader> ActionExecutor<'_, R> {
    /// Applies an action, and settles the deposits for its writes.
    pub(crate) fn run(&mut self, action: &Action) -> Result<Event, ActionFailure<R::Error>> {
        let mark = self.state.mark();
        let event = self.apply(action)?;
        // A shielded action must not fail, so it has a fixed deposit.
        if !matches!(action, Action::Shielded(_)) {
            self.settle_deposits(mark)?;
        }
        Ok(event)
    }

    fn apply(&mut self, action: &Action) -> Result<Event, ActionFailure<R::Error>> {
        match action {
            Action::Transfer { to, amount } => self.transfer(*to, *amount),
            Action::Put {
                namespace,
                key,
                value,
            } => self.put(namespace, key, value),
            Action::Delete { namespace, key } => self.delete(namespace, key),
            Action::Append { journal, entry } => self.append(journal, entry),
            Action::Notarize { digest } => self.notarize(*digest),
            Action::OpenJournal { journal, writers } => self.open_journal(journal, *writers),
            Action::Extend { journal, entries } => self.extend(journal, entries),
            Action::SetKeeper { journal, keeper } => self.set_keeper(journal, *keeper),
            Action::Staking(action) => {
                self.with_membership(|executor, sender| executor.run_staking(sender, action))
            }
            Action::Governance(action) => {
                self.with_membership(|executor, sender| executor.run_governance(sender, action))
            }
            Action::ReportEvidence { evidence } => {
                self.with_membership(|executor, sender| executor.report_evidence(sender, evidence))
            }
            Action::Shielded(action) => self.run_shielded(action),
            Action::VerifyProof { statement, proof } => self.verify_proof(*statement, proof),
            Action::Rollup { rollup, action } => self.run_rollup(rollup, action),
            Action::Auction { auction, action } => self.run_auction(auction, action),
            Action::Storage { journal, action } => self.run_storage(journal, action),
            Action::AppendBatch {
                log,
                statement,
                proof,
            } => self.append_batch(log, *statement, proof),
            Action::ReportLightClientAttack { evidence } => {
                self.with_membership(|executor, sender| executor.report_attack(sender, evidence))
            }
            Action::Abci { .. } => self.accept_abci_transaction(),
            Action::Sql { database, command } => self.run_sql(database, command),
        }
    }

    /// Accepts a transaction for the ABCI application, which executes it once the block is final.
    fn accept_abci_transaction(&self) -> Result<Event, ActionFailure<R::Error>> {
        if !self.rules.config.has_application {
            return Err(ActionError::UnsupportedAction.into());
        }
        Ok(events::abci(self.sender))
    }

    /// Runs an action that has passed [`shielded::check`]. Only shielding can fail.
    fn run_shielded(&mut self, action: &ShieldedAction) -> Result<Event, ActionFailure<R::Error>> {
        match action.kind {
            ShieldedKind::Shield { amount } => self.debit(amount)?,
            ShieldedKind::Transfer => {}
            ShieldedKind::Unshield { to, amount } => self.credit(to, amount)?,
        }
        if action.deposit > Amount::ZERO {
            if !matches!(action.kind, ShieldedKind::Shield { .. }) {
                // The notes pay it, through the account of the sender.
                self.credit(self.sender, action.deposit)?;
            }
            self.move_deposit(action.deposit, Amount::ZERO)?;
        }
        let index = shielded::apply(self.state, self.height, action, self.fee_max)?;
        Ok(events::shielded(self.sender, action.kind, index))
    }

    fn verify_proof(
        &mut self,
        statement: StatementId,
        proof: &ProofWithInputs,
    ) -> Result<Event, ActionFailure<R::Error>> {
        let registered = self.rules.statements.require(statement)?;
        let digest = proof.claim_digest(statement);
        let key = StateKey::VerifiedClaim { digest };
        if self.state.get(&key)?.is_some() {
            return Err(ActionError::AlreadyVerified.into());
        }
        registered.verify(proof)?;
        self.state.put(key, &self.height);
        Ok(events::verify_proof(statement, digest))
    }

    /// Takes tokens from the sender.
    pub(crate) fn debit(&mut self, amount: Amount) -> Result<(), ActionError> {
        let left = self.account.balance.checked_sub(amount);
        self.account.balance = left.ok_or(ActionError::BalanceTooLow)?;
        Ok(())
    }

    /// Pays out tokens that the chain has held.
    pub(crate) fn credit(
        &mut self,
        to: Address,
        amount: Amount,
    ) -> Result<(), StateError<R::Error>> {
        if to == self.sender {
            self.account.balance = expect_within_supply(self.account.balance.checked_add(amount));
        } else if amount > Amount::ZERO {
            let mut receiver = self.state.account(to)?;
            receiver.balance = expect_within_supply(receiver.balance.checked_add(amount));
            self.state.put_account(to, &receiver);
        }
        Ok(())
    }

    /// Runs a function that may change any account, including that of the sender.
    pub(crate) fn with_membership<T>(
        &mut self,
        run: impl FnOnce(&mut MembershipExecutor<'_, R>, Address) -> Result<T, ActionFailure<R::Error>>,
    ) -> Result<T, ActionFailure<R::Error>> {
        let address = self.sender;
        self.state.put(StateKey::Account { address }, self.account);
        let executor = MembershipExecutor::new(self.state, self.rules, self.height, self.time);
        let result = run(
            &mut executor.ok_or(ActionError::UnsupportedAction)?,
            address,
        )?;
        *self.account = self.state.account(address)?;
        Ok(result)
    }

    fn transfer(&mut self, to: Address, amount: Amount) -> Result<Event, ActionFailure<R::Error>> {
        if to == Address::new([0; Address::BYTES]) && self.rules.is_active(REFUSE_ZERO_ADDRESS) {
            return Err(ActionError::ZeroAddress.into());
        }
        let left = self.account.balance.checked_sub(amount);
        let left = left.ok_or(ActionError::BalanceTooLow)?;
        // A transfer to oneself requires the balance but changes nothing.
        if to != self.sender {
            let mut receiver = self.state.account(to)?;
            receiver.balance = expect_within_supply(receiver.balance.checked_add(amount));
            self.account.balance = left;
            self.state.put_account(to, &receiver);
        }
        Ok(events::transfer(self.sender, to, amount))
    }

    fn put(
        &mut self,
        namespace: &Name,
        key: &Key,
        value: &Value,
    ) -> Result<Event, ActionFailure<R::Error>> {
        let namespace_key = StateKey::Namespace {
            namespace: namespace.clone(),
        };
        if self.check_namespace_owner(&namespace_key)?.is_none() {
            let owner = self.sender;
            self.state.put(namespace_key, &NamespaceState { owner });
        }
        let value = StateValue::new(value.to_vec()).expect("a value of an action fits the state");
        let entry = entry_key(namespace, key);
        self.state.set(entry, Some(value));
        Ok(events::put(namespace, key))
    }

    fn delete(&mut self, namespace: &Name, key: &Key) -> Result<Event, ActionFailure<R::Error>> {
        let namespace_key = StateKey::Namespace {
            namespace: namespace.clone(),
        };
        let entry = entry_key(namespace, key);
        if self.check_namespace_owner(&namespace_key)?.is_none()
            || self.state.get(&entry)?.is_none()
        {
            return Err(ActionError::UnknownKey.into());
        }
        self.state.set(entry, None);
        Ok(events::delete(namespace, key))
    }

    /// Returns the owner of the namespace if it has one and it is the sender.
    fn check_namespace_owner(
        &self,
        key: &StateKey,
    ) -> Result<Option<Address>, ActionFailure<R::Error>> {
        match self.state.read::<NamespaceState>(key)? {
            Some(state) if state.owner != self.sender => Err(ActionError::ForeignNamespace.into()),
            state => Ok(state.map(|state| state.owner)),
        }
    }

    fn open_journal(
        &mut self,
        journal: &Name,
        writers: Writers,
    ) -> Result<Event, ActionFailure<R::Error>> {
        let key = journal_key(journal);
        if *journal == JAILINGS || self.state.get(&key)?.is_some() {
            return Err(ActionError::JournalExists.into());
        }
        let state = JournalState {
            owner: self.sender,
            writers,
            entries: Peaks::default(),
        };
        self.state.put(key, &state);
        Ok(events::open_journal(journal, self.sender))
    }

    fn append(&mut self, journal: &Name, entry: &Value) -> Result<Event, ActionFailure<R::Error>> {
        let (_, state) = self.journal(journal)?;
        match state.writers {
            Writers::Owner if state.owner != self.sender => {
                return Err(ActionError::ForeignJournal.into());
            }
            Writers::Keeper(_) => return Err(ActionError::WrongJournalType.into()),
            Writers::Owner | Writers::Anyone => {}
        }
        let index =
            append_to_journal(self.state, journal, state, entry).ok_or(ActionError::JournalFull)?;
        Ok(events::append(journal, index))
    }

    fn extend(
        &mut self,
        journal: &Name,
        entries: &Extension,
    ) -> Result<Event, ActionFailure<R::Error>> {
        let (state_key, mut state) = self.journal(journal)?;
        match state.writers {
            Writers::Keeper(keeper) if keeper == self.sender => {}
            Writers::Keeper(_) => return Err(ActionError::ForeignJournal.into()),
            Writers::Owner | Writers::Anyone => return Err(ActionError::WrongJournalType.into()),
        }
        if !state.entries.extend(entries) {
            return Err(ActionError::EntryCountMismatch.into());
        }
        self.state.put(state_key, &state);
        Ok(events::extend(journal, &state))
    }

    fn set_keeper(
        &mut self,
        journal: &Name,
        keeper: Address,
    ) -> Result<Event, ActionFailure<R::Error>> {
        let (state_key, mut state) = self.journal(journal)?;
        if state.owner != self.sender {
            return Err(ActionError::ForeignJournal.into());
        }
        if !matches!(state.writers, Writers::Keeper(_)) {
            return Err(ActionError::WrongJournalType.into());
        }
        state.writers = Writers::Keeper(keeper);
        self.state.put(state_key, &state);
        Ok(events::set_keeper(journal, keeper))
    }

    pub(crate) fn journal(
        &self,
        journal: &Name,
    ) -> Result<(StateKey, JournalState), ActionFailure<R::Error>> {
        let key = journal_key(journal);
        let state = self.state.read::<JournalState>(&key)?;
        Ok((key, state.ok_or(ActionError::UnknownJournal)?))
    }

    fn notarize(&mut self, digest: Hash) -> Result<Event, ActionFailure<R::Error>> {
        let key = StateKey::Notarization { digest };
        if self.state.get(&key)?.is_some() {
            return Err(ActionError::AlreadyNotarized.into());
        }
        let state = NotarizationState {
            by: self.sender,
            height: self.height,
            time: self.time,
        };
        self.state.put(key, &state);
        Ok(events::notarize(digest))
    }
}

/// Appends an entry to a journal, and returns its index; `None` if the journal is full.
pub(crate) fn append_to_journal<R: StateReader>(
    state: &mut Overlay<R>,
    name: &Name,
    mut journal: JournalState,
    entry: &[u8],
) -> Option<LeafIndex> {
    let value =
        |bytes: &[u8]| StateValue::new(bytes.to_vec()).expect("entries and hashes fit the state");
    let index = LeafIndex::new(journal.entries.count().get());
    for (place, root) in journal.entries.append(entry)? {
        let key = StateKey::JournalNode {
            journal: name.clone(),
            place,
        };
        state.set(key, Some(value(root.as_bytes())));
    }
    let key = StateKey::JournalEntry {
        journal: name.clone(),
        index,
    };
    state.set(key, Some(value(entry)));
    state.put(journal_key(name), &journal);
    Some(index)
}

/// Checks a period that a sender chooses. Too short: nobody can act within it. Too long: tokens stay locked.
pub(crate) fn check_period(period: DurationMs) -> Result<(), ActionError> {
    let is_valid = (1_000..=30 * 24 * 3_600_000).contains(&period.get());
    is_valid.then_some(()).ok_or(ActionError::InvalidPeriod)
}

/// Returns the end of a period.
pub(crate) fn period_end(start: TimestampMs, period: DurationMs) -> TimestampMs {
    TimestampMs::new(start.get().saturating_add(period.get()))
}

fn entry_key(namespace: &Name, key: &Key) -> StateKey {
    StateKey::Entry {
        namespace: namespace.clone(),
        key: key.clone(),
    }
}

pub(crate) fn journal_key(journal: &Name) -> StateKey {
    StateKey::Journal {
        journal: journal.clone(),
    }
}

// The mempool counts twice this size for each action.
const _: () = assert!(size_of::<Action>() <= 96);
