//! Runs the ledger beside the model, and compares them after each block.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use pyralog_chain::ActionError;
use pyralog_chain::membership::{
    Candidates, DelegatorState, Economy, Offenders, OpenProposals, ProposalState, ProposalStatus,
    UnbondingTarget, ValidatorState,
};
use pyralog_genesis::GenesisParts;
use pyralog_primitives::action::Action;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::{Outcome, Receipt};
use pyralog_primitives::state::{AccountState, ChainState, StateKey};
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{Address, ProposalId};

use super::model::{BlockInput, Model, Powers};
use super::network::Network;
use crate::model::TransactionResult;

/// Ledger and model of the same network.
pub(super) struct Harness {
    pub(super) network: Network,
    pub(super) model: Model,
    /// Reasons for which the ledger has failed an action or skipped a transaction.
    pub(super) reasons: BTreeSet<&'static str>,
    /// Number of actions in blocks.
    pub(super) operation_count: usize,
}

impl Harness {
    pub(super) fn new(parts: GenesisParts) -> Self {
        let network = Network::new(parts);
        Self {
            model: Model::new(&network.genesis),
            network,
            reasons: BTreeSet::new(),
            operation_count: 0,
        }
    }

    /// Runs a block on both sides. Returns the errors of its failed actions.
    pub(super) fn run_block(&mut self) -> Vec<ActionError> {
        let draft = self.network.draft();
        let input = BlockInput {
            time: draft.time.get(),
            proposer: draft.proposer,
            missing: self.missing_signers(),
            evidence: draft.evidence,
            transactions: self.network.transactions.clone(),
        };
        let expected = self.model.execute_block(&input);
        let proposal = self.network.propose();
        let batch = self.network.commit(&proposal);

        let height = self.model.height;
        assert_eq!(*batch.block.evidence, expected.evidence, "height {height}");
        let mut included = batch
            .block
            .transactions
            .iter()
            .zip(&batch.receipts)
            .peekable();
        let mut errors = Vec::new();
        for (transaction, expected) in input.transactions.iter().zip(expected.results) {
            let found = included.next_if(|(one, _)| *one == transaction);
            let found = found.map(|(_, receipt)| result_of(receipt));
            assert_eq!(found, expected, "height {height}: {transaction:?}");
            if let Some((_, _, failure)) = found {
                errors.extend(failure.map(|(_, error)| error));
                let all = transaction.body.actions.len();
                self.operation_count += failure.map_or(all, |(index, _)| usize::from(index) + 1);
            }
        }
        let skipped = proposal.skipped.iter().map(|(_, reason)| reason.reason());
        self.reasons.extend(skipped);
        self.reasons.extend(errors.iter().map(|one| one.reason()));
        self.compare_state();
        self.compare_rules();
        self.check_supply();
        errors
    }

    /// Runs a block with one more action. Returns the errors of its failed actions.
    pub(super) fn run_action(&mut self, sender: usize, action: Action) -> Vec<ActionError> {
        self.network.submit(sender, action);
        self.run_block()
    }

    fn missing_signers(&self) -> BTreeSet<Address> {
        let Some(Certificate::Quorum { signers, .. }) = &self.network.certificate else {
            return BTreeSet::new();
        };
        let set = &self.network.ledger.rules().validators.last;
        let missing = set.indexes().filter(|index| !signers.contains(*index));
        missing.filter_map(|index| set.address(index)).collect()
    }

    fn compare_state(&self) {
        let mut expected = self.model.state();
        let height = self.model.height;
        let is_voting = |proposal: ProposalId| {
            let index = usize::try_from(proposal.get() - 1).unwrap();
            self.model.proposals[index].state.status == ProposalStatus::Voting
        };
        for (key, found) in without_journals(&self.network.store.0.borrow()) {
            match key {
                // Other tests cover missed blocks, transitions and the journal of block ids. The totals of proposals cover
                // the running tallies.
                StateKey::MissedBlocks { .. }
                | StateKey::ValidatorSetTransition { .. }
                | StateKey::Journal { .. }
                | StateKey::Tally { .. }
                | StateKey::Config
                | StateKey::ValidatorSets => continue,
                StateKey::Vote { proposal, .. } if !is_voting(*proposal) => continue,
                _ => {}
            }
            let expected = expected.remove(key);
            assert!(
                expected.as_deref() == Some(&found[..]),
                "height {height}, {key:?}\nledger: {}\nmodel:  {}",
                describe(key, found),
                expected.map_or("none".to_owned(), |value| describe(key, &value)),
            );
        }
        assert!(
            expected.is_empty(),
            "height {height}: only the model has {expected:?}"
        );
    }

    fn compare_rules(&self) {
        let (rules, model) = (self.network.ledger.rules(), &self.model);
        let (config, sets, height) = (&rules.config, &rules.validators, model.height);
        let state = self.network.store.0.borrow();
        assert_eq!(*state[&StateKey::Config], config.encode());
        assert_eq!(*state[&StateKey::ValidatorSets], sets.encode());
        let found = [&sets.last, &sets.current, &sets.next].map(powers_of);
        assert_eq!(found, model.sets, "height {height}");
        assert_eq!(sets.transition_count, model.transition_count);
        let entries = config
            .membership
            .as_ref()
            .unwrap()
            .entries(&config.parameters);
        let values = entries.iter().map(|one| (one.name, one.value.number()));
        assert_eq!(values.collect::<BTreeMap<_, _>>(), model.next_parameters);
        assert_eq!(config.scheduled_upgrade, model.scheduled_upgrade);
        assert_eq!(config.active_upgrade, model.active_upgrade);
    }

    /// Checks the supply invariant on the state of the ledger alone.
    fn check_supply(&self) {
        let economy = self.network.economy();
        let mut sum = economy.treasury.get() + economy.deposits.get() + economy.burned.get();
        for (key, value) in without_journals(&self.network.store.0.borrow()) {
            match key {
                StateKey::Chain => sum += ChainState::decode(value).unwrap().burned.get(),
                StateKey::Account { .. } => {
                    sum += AccountState::decode(value).unwrap().balance.get();
                }
                StateKey::Validator { .. } if self.model.has_staking => {
                    let validator = ValidatorState::decode(value).unwrap();
                    sum += validator.stake.get() + validator.rewards.get();
                }
                StateKey::Delegator { .. } => {
                    for unbonding in DelegatorState::decode(value).unwrap().unbondings.iter() {
                        if let UnbondingTarget::Account { amount } = unbonding.target {
                            sum += amount.get();
                        }
                    }
                }
                _ => {}
            }
        }
        assert_eq!(sum, economy.issued.get(), "height {}", self.model.height);
    }
}

/// Returns the state without the entries and nodes of journals, which grow with each block.
fn without_journals<V>(state: &BTreeMap<StateKey, V>) -> impl Iterator<Item = (&StateKey, &V)> {
    let is_other = |(key, _): &(&StateKey, &V)| {
        !matches!(
            key,
            StateKey::JournalEntry { .. } | StateKey::JournalNode { .. }
        )
    };
    // They are adjacent in the order of keys.
    let before: Vec<_> = state.iter().take_while(is_other).collect();
    let after = state.iter().rev().take(state.len() - before.len());
    before.into_iter().chain(after.take_while(is_other))
}

fn result_of(receipt: &Receipt) -> TransactionResult {
    let failure = match receipt.outcome {
        Outcome::Applied { .. } => None,
        Outcome::Failed { action, code } => Some((action, ActionError::from_code(code).unwrap())),
    };
    (receipt.fee_paid.get(), receipt.compute_used.get(), failure)
}

fn powers_of(set: &ValidatorSet) -> Powers {
    let powers = set.iter();
    powers
        .map(|one| (one.key.address(), one.power.get().into()))
        .collect()
}

fn describe(key: &StateKey, value: &[u8]) -> String {
    fn decoded<T: Canonical + Debug>(value: &[u8]) -> String {
        format!("{:?}", T::decode(value).unwrap())
    }
    match key {
        StateKey::Chain => decoded::<ChainState>(value),
        StateKey::Account { .. } => decoded::<AccountState>(value),
        StateKey::Validator { .. } => decoded::<ValidatorState>(value),
        StateKey::Candidates => decoded::<Candidates>(value),
        StateKey::Delegator { .. } => decoded::<DelegatorState>(value),
        StateKey::Economy => decoded::<Economy>(value),
        StateKey::Offenders => decoded::<Offenders>(value),
        StateKey::OpenProposals => decoded::<OpenProposals>(value),
        StateKey::Proposal { .. } => decoded::<ProposalState>(value),
        _ => format!("{value:?}"),
    }
}
