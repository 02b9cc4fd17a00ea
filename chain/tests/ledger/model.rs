//! Simple reference model of the ledger, made of maps and sums.

use std::collections::BTreeMap;
use std::rc::Rc;

use pyralog_chain::membership::Economy;
use pyralog_chain::{ActionError, EvidenceWindow};
use pyralog_genesis::{Genesis, Parameters};
use pyralog_primitives::action::{Action, Writers};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::merkle::{MountainRange, Peaks};
use pyralog_primitives::state::{
    AccountState, ChainState, JournalState, NamespaceState, NotarizationState, StateKey,
};
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Address, Amount, Hash, Height, LeafIndex, Nonce, TimestampMs};

#[derive(Clone, Debug)]
pub(crate) struct Model {
    parameters: Parameters,
    pub(crate) height: u64,
    pub(crate) time: u64,
    /// Balance and nonce of each account.
    pub(crate) accounts: BTreeMap<Address, (u128, u64)>,
    owners: BTreeMap<String, Address>,
    entries: BTreeMap<(String, Vec<u8>), Vec<u8>>,
    journals: BTreeMap<String, Journal>,
    notarized: BTreeMap<Hash, (Address, u64, u64)>,
    base_fee: u128,
    window: EvidenceWindow,
    issued: u128,
    deposits: u128,
    burned: u128,
}

/// Journal model. Entries are shared, because models are cloned often.
#[derive(Clone, Debug)]
struct Journal {
    owner: Address,
    writers: Writers,
    entries: Vec<Rc<[u8]>>,
    node_count: usize,
    peaks: Peaks,
}

/// Result of a transaction: fee, compute, and the failed action with its error.
pub(crate) type TransactionResult = (u128, u64, Option<(u16, ActionError)>);

impl Model {
    pub(crate) fn new(genesis: &Genesis) -> Self {
        let accounts = genesis.accounts().iter();
        let parameters = *genesis.parameters();
        Self {
            parameters,
            height: 0,
            time: genesis.time().get(),
            accounts: accounts.map(|(a, b)| (*a, (b.get(), 0))).collect(),
            owners: BTreeMap::new(),
            entries: BTreeMap::new(),
            journals: BTreeMap::new(),
            notarized: BTreeMap::new(),
            base_fee: parameters.base_fee_initial.get(),
            burned: 0,
            issued: genesis
                .accounts()
                .values()
                .map(|balance| balance.get())
                .sum(),
            deposits: 0,
            window: EvidenceWindow::default(),
        }
    }

    /// Returns the sum of balances, deposits and burned fees.
    pub(crate) fn supply(&self) -> u128 {
        self.accounts
            .values()
            .map(|(balance, _)| balance)
            .sum::<u128>()
            + self.deposits
            + self.burned
    }

    /// Executes one block; the result is `None` for rejected transactions.
    pub(crate) fn execute_block(
        &mut self,
        proposer: Address,
        time: u64,
        transactions: &[Transaction],
    ) -> Vec<Option<TransactionResult>> {
        self.height += 1;
        self.time = time.max(self.time + 1);
        sample(
            &mut self.window,
            self.height,
            self.time,
            self.parameters.trusting_period.get() / 2 * 3,
        );
        let (mut bytes, mut compute, mut tips) = (0, 0, 0);
        let mut done = Vec::new();
        let bytes_max = self.parameters.block_bytes_max.get() - 40 * 1024;
        let compute_max = self.parameters.block_compute_max.get();
        for transaction in transactions {
            let length = transaction.encode().len() as u64;
            let body = &transaction.body;
            let fits = body.compute_max.get() <= compute_max - compute
                && length <= bytes_max - bytes
                && self.accepts(body, length);
            done.push(fits.then(|| {
                let did = self.execute_transaction(body, length);
                bytes += length;
                compute += did.1;
                tips += body.tip.get();
                did
            }));
        }
        if tips > 0 {
            self.accounts.entry(proposer).or_default().0 += tips;
        }
        let share = |used: u64, max: u64| u128::from(used * 1000 / max);
        let full = share(bytes, bytes_max).max(share(compute, compute_max));
        let before = self.base_fee;
        if full > 500 {
            self.base_fee += (before * (full - 500) / 500 / 8).max(1);
        } else if full < 500 {
            self.base_fee -= (before * (500 - full) / 500 / 8).max(1);
        }
        self.base_fee = self.base_fee.max(self.parameters.base_fee_min.get());
        done
    }

    fn accepts(&self, body: &TransactionBody, length: u64) -> bool {
        let (balance, nonce) = self.account(body.sender.address());
        let lifetime = self.parameters.transaction_lifetime_blocks_max.get();
        let units = u128::from(length) + u128::from(body.compute_max.get());
        length <= self.parameters.transaction_bytes_max.get()
            && body.compute_max.get() >= 2000
            && (self.height..=self.height + lifetime).contains(&body.valid_until.get())
            && body.nonce.get() == nonce
            && self.base_fee * units + body.tip.get() <= body.fee_max.get()
            && body.fee_max.get() <= balance
    }

    fn account(&self, address: Address) -> (u128, u64) {
        self.accounts.get(&address).copied().unwrap_or_default()
    }

    fn execute_transaction(&mut self, body: &TransactionBody, length: u64) -> TransactionResult {
        let sender = body.sender.address();
        // A single action changes nothing if it fails, unless for its deposit.
        let is_poor = self.account(sender).0 < body.fee_max.get() + 10 * Amount::UNITS_PER_TOKEN;
        let before = (body.actions.len() > 1 || is_poor).then(|| self.clone());
        // The reserved fee cannot be spent.
        self.accounts.get_mut(&sender).unwrap().0 -= body.fee_max.get();
        let mut compute = 2000;
        let mut failure = None;
        for (number, action) in body.actions.iter().enumerate() {
            let limit = body.compute_max.get();
            let needed = compute + cost(action);
            let result = if needed > limit {
                compute = limit;
                Err(ActionError::ComputeExceeded)
            } else {
                compute = needed;
                let price = self.price();
                self.execute_action(sender, action)
                    .and_then(|()| self.settle(sender, price))
            };
            if let Err(error) = result {
                failure = Some((u16::try_from(number).unwrap(), error));
                break;
            }
        }
        if let (Some(_), Some(before)) = (&failure, before) {
            *self = before;
            self.accounts.get_mut(&sender).unwrap().0 -= body.fee_max.get();
        }
        let burned = self.base_fee * (u128::from(length) + u128::from(compute));
        let fee = burned + body.tip.get();
        let account = self.accounts.get_mut(&sender).unwrap();
        account.0 += body.fee_max.get() - fee;
        account.1 += 1;
        self.burned += burned;
        (fee, compute, failure)
    }

    /// Returns the deposit for the whole state.
    fn price(&self) -> u128 {
        let mut sizes = vec![24; self.accounts.len()];
        sizes.extend(self.owners.keys().map(|name| name.len() + 20));
        sizes.extend(
            self.entries
                .iter()
                .map(|((name, key), value)| name.len() + key.len() + value.len()),
        );
        sizes.extend(vec![36; self.notarized.len()]);
        for (name, journal) in &self.journals {
            let writers = if matches!(journal.writers, Writers::Keeper(_)) {
                21
            } else {
                1
            };
            sizes.push(name.len() + 20 + writers + borsh::object_length(&journal.peaks).unwrap());
            sizes.extend(journal.entries.iter().map(|entry| name.len() + entry.len()));
            sizes.extend(vec![name.len() + 32; journal.node_count]);
        }
        sizes.len() as u128 * self.parameters.state_deposit.get()
            + sizes.iter().sum::<usize>() as u128 * self.parameters.state_byte_deposit.get()
    }

    fn settle(&mut self, sender: Address, before: u128) -> Result<(), ActionError> {
        let after = self.price();
        let balance = &mut self.accounts.get_mut(&sender).unwrap().0;
        *balance = (*balance + before)
            .checked_sub(after)
            .ok_or(ActionError::BalanceBelowDeposit)?;
        self.deposits = self.deposits + after - before;
        Ok(())
    }

    fn execute_action(&mut self, sender: Address, action: &Action) -> Result<(), ActionError> {
        match action {
            Action::Transfer { to, amount } => {
                if amount.get() > self.account(sender).0 {
                    return Err(ActionError::BalanceTooLow);
                }
                self.accounts.entry(sender).or_default().0 -= amount.get();
                if amount.get() > 0 {
                    self.accounts.entry(*to).or_default().0 += amount.get();
                }
            }
            Action::Put {
                namespace,
                key,
                value,
            } => {
                let name = namespace.to_string();
                if *self.owners.entry(name.clone()).or_insert(sender) != sender {
                    return Err(ActionError::ForeignNamespace);
                }
                self.entries.insert((name, key.to_vec()), value.to_vec());
            }
            Action::Delete { namespace, key } => {
                let name = namespace.to_string();
                if self.owners.get(&name).is_some_and(|owner| *owner != sender) {
                    return Err(ActionError::ForeignNamespace);
                }
                let removed = self.entries.remove(&(name, key.to_vec()));
                removed.ok_or(ActionError::UnknownKey)?;
            }
            Action::OpenJournal { journal, writers } => {
                let name = journal.to_string();
                if self.journals.contains_key(&name) {
                    return Err(ActionError::JournalExists);
                }
                let journal = Journal {
                    owner: sender,
                    writers: *writers,
                    entries: Vec::new(),
                    peaks: Peaks::default(),
                    node_count: 0,
                };
                self.journals.insert(name, journal);
            }
            Action::Append { journal, entry } => {
                let journal = self.journals.get_mut(journal.as_str());
                let journal = journal.ok_or(ActionError::UnknownJournal)?;
                match journal.writers {
                    Writers::Keeper(_) => return Err(ActionError::WrongJournalType),
                    Writers::Owner if journal.owner != sender => {
                        return Err(ActionError::ForeignJournal);
                    }
                    _ => {}
                }
                journal.entries.push(Rc::from(&entry[..]));
                journal.node_count += journal.peaks.append(entry).unwrap().len();
            }
            Action::Extend { journal, entries } => {
                let journal = self.journals.get_mut(journal.as_str());
                let journal = journal.ok_or(ActionError::UnknownJournal)?;
                match journal.writers {
                    Writers::Keeper(keeper) if keeper == sender => {}
                    Writers::Keeper(_) => return Err(ActionError::ForeignJournal),
                    _ => return Err(ActionError::WrongJournalType),
                }
                if !journal.peaks.extend(entries) {
                    return Err(ActionError::EntryCountMismatch);
                }
            }
            Action::SetKeeper { journal, keeper } => {
                let journal = self.journals.get_mut(journal.as_str());
                let journal = journal.ok_or(ActionError::UnknownJournal)?;
                match journal.writers {
                    _ if journal.owner != sender => return Err(ActionError::ForeignJournal),
                    Writers::Keeper(_) => journal.writers = Writers::Keeper(*keeper),
                    _ => return Err(ActionError::WrongJournalType),
                }
            }
            Action::Staking(_) | Action::Governance(_) | Action::ReportEvidence { .. } => {
                unreachable!("the tests of memberships have their own model")
            }
            Action::Shielded(_)
            | Action::VerifyProof { .. }
            | Action::Rollup { .. }
            | Action::Auction { .. }
            | Action::Storage { .. }
            | Action::AppendBatch { .. }
            | Action::ReportLightClientAttack { .. }
            | Action::Sql { .. }
            | Action::Abci { .. } => {
                unreachable!("the model has no proofs")
            }
            Action::Notarize { digest } => {
                if self.notarized.contains_key(digest) {
                    return Err(ActionError::AlreadyNotarized);
                }
                let known = (sender, self.height, self.time);
                self.notarized.insert(*digest, known);
            }
        }
        Ok(())
    }

    /// Returns the state of this model, without the journal data stored outside the state
    /// tree.
    pub(crate) fn state(&self) -> BTreeMap<StateKey, StateValue> {
        let mut state = BTreeMap::new();
        let mut put = |key: StateKey, bytes: Vec<u8>| {
            state.insert(key, StateValue::new(bytes).unwrap());
        };
        let chain = ChainState {
            base_fee: Amount::new(self.base_fee),
            burned: Amount::new(self.burned),
        };
        put(StateKey::Chain, chain.encode());
        let economy = Economy {
            issued: Amount::new(self.issued),
            deposits: Amount::new(self.deposits),
            ..Economy::default()
        };
        put(StateKey::Economy, economy.encode());
        if !self.window.samples.is_empty() {
            put(StateKey::EvidenceWindow, self.window.encode());
        }
        for (address, (balance, nonce)) in &self.accounts {
            let account = AccountState {
                balance: Amount::new(*balance),
                nonce: Nonce::new(*nonce),
            };
            if (*balance, *nonce) != (0, 0) {
                put(StateKey::Account { address: *address }, account.encode());
            }
        }
        for (name, owner) in &self.owners {
            let namespace = name.parse().unwrap();
            let owner = NamespaceState { owner: *owner };
            put(StateKey::Namespace { namespace }, owner.encode());
        }
        for ((name, key), value) in &self.entries {
            let entry = StateKey::Entry {
                namespace: name.parse().unwrap(),
                key: pyralog_primitives::codec::Bytes::new(key.clone()).unwrap(),
            };
            put(entry, value.clone());
        }
        for (name, journal) in &self.journals {
            let head = JournalState {
                owner: journal.owner,
                writers: journal.writers,
                entries: journal.peaks.clone(),
            };
            let journal = name.parse().unwrap();
            put(StateKey::Journal { journal }, head.encode());
        }
        for (digest, (by, height, time)) in &self.notarized {
            let known = NotarizationState {
                by: *by,
                height: Height::new(*height),
                time: TimestampMs::new(*time),
            };
            put(StateKey::Notarization { digest: *digest }, known.encode());
        }
        state
    }

    /// Returns the last entry of each journal.
    pub(crate) fn last_entries(&self) -> Vec<(StateKey, Rc<[u8]>)> {
        let last = |(name, journal): (&String, &Journal)| {
            let entry = journal.entries.last()?;
            let key = StateKey::JournalEntry {
                journal: name.parse().unwrap(),
                index: LeafIndex::new(journal.entries.len() as u64 - 1),
            };
            Some((key, Rc::clone(entry)))
        };
        self.journals.iter().filter_map(last).collect()
    }

    /// Checks that the incremental peaks equal those of a list hashed at once.
    pub(crate) fn check_peaks(&self) {
        let is_on_chain = |journal: &&Journal| !matches!(journal.writers, Writers::Keeper(_));
        for journal in self.journals.values().filter(is_on_chain) {
            let mut range = MountainRange::new();
            range.extend(journal.entries.iter().map(|entry| &entry[..]));
            assert_eq!(journal.peaks.root(), range.root());
        }
    }
}

/// Returns the cost of an action, from the table of the specification.
fn cost(action: &Action) -> u64 {
    match action {
        Action::Transfer { .. } => 4000,
        Action::Put { key, value, .. } => 6000 + 20 * (key.len() + value.len()) as u64,
        Action::Append { entry, .. } => 8000 + 20 * entry.len() as u64,
        Action::Extend { entries, .. } => 8000 + 640 * entries.root_count() as u64,
        Action::Delete { .. }
        | Action::Notarize { .. }
        | Action::OpenJournal { .. }
        | Action::SetKeeper { .. } => 6000,
        Action::Staking(_) | Action::Governance(_) | Action::ReportEvidence { .. } => 400_000,
        Action::Shielded(_)
        | Action::VerifyProof { .. }
        | Action::Rollup { .. }
        | Action::Auction { .. }
        | Action::Storage { .. }
        | Action::AppendBatch { .. }
        | Action::ReportLightClientAttack { .. }
        | Action::Sql { .. }
        | Action::Abci { .. } => unreachable!("the model has no proofs"),
    }
}

/// Moves the evidence window at the start of a block.
pub(crate) fn sample(window: &mut EvidenceWindow, height: u64, time: u64, period: u64) {
    if !height.is_multiple_of(16) {
        return;
    }
    let old = window
        .samples
        .iter()
        .rfind(|(_, then)| then.get() + period <= time);
    window.start = old.map_or(window.start, |(height, _)| *height);
    window.samples.retain(|(height, _)| *height > window.start);
    if window
        .samples
        .iter()
        .all(|(_, then)| then.get() + period / 256 < time)
    {
        window
            .samples
            .push((Height::new(height), TimestampMs::new(time)))
            .unwrap();
    }
}
