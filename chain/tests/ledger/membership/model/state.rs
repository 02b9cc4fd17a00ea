//! Encodes the model as the state of a ledger.

use std::collections::BTreeMap;

use pyralog_chain::membership::{
    Candidate, Candidates, Delegation, DelegatorState, Economy, Offenders, OpenProposal,
    OpenProposals, ProposalStatus, QueuePosition, Slash, ValidatorState, VoteState,
};
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::state::{AccountState, ChainState, NamespaceState, OffenceState, StateKey};
use pyralog_primitives::{
    Address, Amount, BasisPoints, BlockCount, Height, Nonce, ProposalId, TimestampMs,
};

use super::{Model, Validator};

type State = BTreeMap<StateKey, Vec<u8>>;

impl Model {
    /// Returns the state, without the configuration and the validator sets.
    pub(crate) fn state(&self) -> State {
        let mut state = State::new();
        self.encode_accounts(&mut state);
        self.encode_validators(&mut state);
        self.encode_stake(&mut state);
        if !self.evidence_window.samples.is_empty() {
            state.insert(StateKey::EvidenceWindow, self.evidence_window.encode());
        }
        for (&validator, &count) in &self.free_offences {
            state.insert(StateKey::OffenceCount { validator }, vec![count]);
        }
        self.encode_proposals(&mut state);
        state
    }

    fn encode_accounts(&self, state: &mut State) {
        let chain = ChainState {
            base_fee: Amount::new(self.base_fee),
            burned: Amount::new(self.burned_fees),
        };
        state.insert(StateKey::Chain, chain.encode());
        for (&address, &balance) in &self.balances {
            let account = AccountState {
                balance: Amount::new(balance),
                nonce: Nonce::new(self.nonces.get(&address).copied().unwrap_or(0)),
            };
            if account != AccountState::default() {
                state.insert(StateKey::Account { address }, account.encode());
            }
        }
        for (namespace, owner) in self.owners.clone() {
            let value = NamespaceState { owner }.encode();
            state.insert(StateKey::Namespace { namespace }, value);
        }
        for ((namespace, key), value) in self.entries.clone() {
            state.insert(StateKey::Entry { namespace, key }, value.into_vec());
        }
    }

    fn encode_validators(&self, state: &mut State) {
        for (&validator, record) in &self.validators {
            state.insert(StateKey::Validator { validator }, record.state().encode());
        }
        let candidates = self.candidates.iter().map(|&validator| Candidate {
            validator,
            operator: self.validators[&validator].operator,
        });
        let candidates = Candidates(List::new(candidates.collect()).unwrap());
        state.insert(StateKey::Candidates, candidates.encode());
        for (&offence, &height) in &self.offences {
            let height = Height::new(height);
            let value = OffenceState { height }.encode();
            state.insert(StateKey::Offence { offence }, value);
        }
        if !self.offenders.is_empty() {
            let offenders = Offenders(List::new(self.offenders.clone()).unwrap());
            state.insert(StateKey::Offenders, offenders.encode());
        }
    }

    fn encode_stake(&self, state: &mut State) {
        let mut delegators = BTreeMap::<Address, DelegatorState>::new();
        for one in &self.delegations {
            let delegation = Delegation {
                validator: one.validator,
                shares: one.shares,
                reward_index: one.reward_index,
            };
            let record = delegators.entry(one.delegator).or_default();
            record.delegations.push(delegation).unwrap();
        }
        for (index, &(delegator, unbonding)) in (self.completed_count..).zip(&self.unbondings) {
            let record = delegators.entry(delegator).or_default();
            record.unbondings.push(unbonding).unwrap();
            let position = QueuePosition { delegator }.encode();
            state.insert(StateKey::UnbondingQueue { index }, position);
        }
        for (delegator, record) in delegators {
            state.insert(StateKey::Delegator { delegator }, record.encode());
        }
        let economy = Economy {
            issued: Amount::new(self.issued),
            burned: Amount::new(self.burned),
            treasury: Amount::new(self.treasury),
            deposits: Amount::new(self.deposits),
            inflation: self.inflation,
            epoch_start: TimestampMs::new(self.epoch_start),
            sweep: self.sweep,
            next_removal: Height::new(self.next_removal),
            resumed: None,
            queue_head: self.completed_count,
            queue_tail: self.completed_count + self.unbondings.len() as u64,
        };
        state.insert(StateKey::Economy, economy.encode());
    }

    fn encode_proposals(&self, state: &mut State) {
        let mut open = OpenProposals::default();
        for one in &self.proposals {
            open.count += 1;
            let proposal = ProposalId::new(open.count);
            state.insert(StateKey::Proposal { proposal }, one.state.encode());
            for (&voter, &option) in &one.votes {
                let vote = VoteState { option }.encode();
                state.insert(StateKey::Vote { proposal, voter }, vote);
            }
            if let Some(due) = one.due {
                let entry = OpenProposal {
                    proposal,
                    proposer: one.state.proposer,
                    is_voting: one.state.status == ProposalStatus::Voting,
                    due: TimestampMs::new(due),
                };
                open.open.push(entry).unwrap();
            }
        }
        state.insert(StateKey::OpenProposals, open.encode());
    }
}

impl Validator {
    pub(super) fn state(&self) -> ValidatorState {
        ValidatorState {
            name: self.name.clone(),
            key: self.key,
            operator: self.operator,
            status: self.status,
            stake: Amount::new(self.stake),
            shares: self.shares,
            commission: BasisPoints::saturating(self.commission),
            commission_raised_at: TimestampMs::new(self.commission_raised_at),
            reward_index: self.reward_index,
            rewards: Amount::new(self.rewards),
            window: self.window,
            missed: BlockCount::new(self.missed),
            epoch: 0,
            unattested: BlockCount::new(0),
            slash: self.offence_height.map(|height| Slash {
                power_share: BasisPoints::saturating(self.power_share),
                offence_height: Height::new(height),
                fraction: BasisPoints::saturating(self.slashed_fraction),
            }),
        }
    }
}
