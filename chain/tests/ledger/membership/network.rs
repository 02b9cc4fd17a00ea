//! Ledger of a network with a membership, and the validators that certify its blocks.

use std::collections::{BTreeMap, BTreeSet};

use pyralog_chain::membership::{Economy, ValidatorState};
use pyralog_chain::{Application, BlockDraft, Ledger, Proposal};
use pyralog_genesis::{
    Account, Consensus, ConsensusKind, Genesis, GenesisParts, GenesisValidator, Membership,
    MembershipParameters, Parameters, StakeParameters,
};
use pyralog_primitives::action::Action;
use pyralog_primitives::attestation::QuorumLink;
use pyralog_primitives::block::Header;
use pyralog_primitives::block::Seal;
use pyralog_primitives::certificate::{Certificate, Signers};
use pyralog_primitives::codec::{Canonical, List, Version};
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::state::{AccountState, ChainState, StateKey};
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::validators::{Validator, ValidatorSet};
use pyralog_primitives::vote::{Evidence, VoteKind};
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::{
    Address, Amount, BasisPoints, BlockCount, ByteCount, Compute, DurationMs, GenesisHash, Height,
    Nonce, Round, SignBytes, Signature, TimestampMs, VotingPower,
};

use super::actions::{TOKEN, account, account_key, consensus_key, validator, validator_number};
use crate::fixtures::{CHAIN_ID, MemoryStore, new_ledger, record, unsigned};

pub(super) const SECOND: u64 = 1000;
pub(super) const DAY: u64 = 86_400 * SECOND;
pub(super) const MEMORY_MAX: ByteCount = ByteCount::new(1 << 30);

/// Returns the shortest periods for evidence and unbonding, and room for many transactions.
pub(super) fn short_parameters() -> Parameters {
    Parameters {
        block_compute_max: Compute::new(10_000_000_000),
        evidence_age_blocks_max: BlockCount::new(100),
        unbonding_blocks: BlockCount::new(100),
        trusting_period: DurationMs::new(SECOND),
        ..Parameters::default()
    }
}

/// Returns staking with epochs of 10 blocks, short periods, low minimums and no inflation.
pub(super) fn short_staking() -> StakeParameters {
    StakeParameters {
        voting_period: DurationMs::new(5 * SECOND),
        timelock: DurationMs::new(2 * SECOND),
        proposal_deposit: Amount::from_tokens(10),
        epoch_blocks: BlockCount::new(10),
        self_stake_min: Amount::from_tokens(1),
        unbonding_time: DurationMs::new(20 * SECOND),
        inflation_max: BasisPoints::ZERO,
        ..StakeParameters::default()
    }
}

/// Returns a genesis with these accounts and validators, in smallest units. Each validator is
/// operated by the account of the same number.
pub(super) fn genesis_parts(
    membership: MembershipParameters,
    balances: &[u128],
    stakes: &[u128],
) -> GenesisParts {
    let accounts = balances.iter().enumerate().map(|(number, units)| Account {
        address: account(number),
        balance: Amount::new(*units),
    });
    let validators = stakes.iter().enumerate().map(|(number, units)| {
        let key = consensus_key(number);
        GenesisValidator {
            name: format!("v{number}").parse().unwrap(),
            public_key: key.public_key(),
            stake: Amount::new(*units),
            possession: Signature::new([0; Signature::BYTES]),
            operator: Some(account(number)),
            commission: BasisPoints::ZERO,
        }
        .signed(CHAIN_ID, key)
    });
    GenesisParts {
        chain_id: CHAIN_ID.parse().unwrap(),
        time: TimestampMs::new(1_700_000_000_000),
        consensus: Consensus::with_defaults(ConsensusKind::Tendermint),
        parameters: short_parameters(),
        membership: Some(Membership::new(membership)),
        accounts: accounts.collect(),
        validators: validators.collect(),
        bootstrap: Vec::new(),
        application: None,
    }
}

/// Returns a genesis with staking, accounts of a million tokens, and these stakes in tokens.
pub(super) fn staking_genesis(
    parameters: &StakeParameters,
    account_count: usize,
    stakes: &[u128],
) -> GenesisParts {
    let stakes: Vec<u128> = stakes.iter().map(|tokens| tokens * TOKEN).collect();
    let membership = MembershipParameters::Stake(Box::new(*parameters));
    genesis_parts(membership, &vec![1_000_000 * TOKEN; account_count], &stakes)
}

/// Returns a set from pairs of validator number and power.
pub(super) fn set_of(powers: &[(usize, u64)]) -> ValidatorSet {
    let members = powers.iter().map(|(number, power)| Validator {
        key: consensus_key(*number).public_key(),
        power: VotingPower::new(*power),
    });
    ValidatorSet::new(members.collect()).unwrap()
}

/// Returns a certificate by a set. Offline validators sign only as far as the quorum needs them.
pub(super) fn certify(
    genesis: GenesisHash,
    header: &Header,
    set: &ValidatorSet,
    offline: &BTreeSet<Address>,
) -> Certificate {
    let mut power = set.total_power().get();
    let mut signatures = Vec::new();
    let (height, round, value) = (header.height, Round::FIRST, header.id());
    let message = SignBytes::vote(genesis, VoteKind::Precommit, height, round, Some(value));
    let signers = Signers::of(set, |member| {
        let (address, rest) = (member.key.address(), power - member.power.get());
        if offline.contains(&address) && set.is_quorum(VotingPower::new(rest)) {
            power = rest;
            return false;
        }
        signatures.push(consensus_key(validator_number(address)).sign(&message));
        true
    });
    Certificate::Quorum {
        height,
        round,
        value,
        signers,
        signatures: List::new(signatures).unwrap(),
    }
}

/// Ledger with the input of its next block.
pub(super) struct Network {
    pub(super) genesis: Genesis,
    pub(super) ledger: Ledger<MemoryStore>,
    pub(super) store: MemoryStore,
    /// Certificate of the last block.
    pub(super) certificate: Option<Certificate>,
    /// Milliseconds between blocks.
    pub(super) interval: u64,
    /// Proposer of the next block; by default the first validator that is online.
    pub(super) proposer: Option<Address>,
    pub(super) offline: BTreeSet<Address>,
    pub(super) evidence: Vec<Evidence>,
    pub(super) attestations: Option<Box<QuorumLink>>,
    pub(super) transactions: Vec<Transaction>,
    pending_counts: BTreeMap<usize, u64>,
}

impl Network {
    pub(super) fn new(parts: GenesisParts) -> Self {
        let genesis = Genesis::new(parts).unwrap();
        let (ledger, store) = new_ledger(&genesis, MEMORY_MAX);
        Self {
            genesis,
            ledger,
            store,
            certificate: None,
            interval: SECOND,
            proposer: None,
            offline: BTreeSet::new(),
            evidence: Vec::new(),
            attestations: None,
            transactions: Vec::new(),
            pending_counts: BTreeMap::new(),
        }
    }

    pub(super) fn hash(&self) -> GenesisHash {
        self.genesis.hash()
    }

    pub(super) fn height(&self) -> u64 {
        self.ledger.info().height.get()
    }

    /// Returns the validators of the next block.
    pub(super) fn current_set(&self) -> &ValidatorSet {
        &self.ledger.rules().validators.current
    }

    pub(super) fn read<T: Canonical>(&self, key: &StateKey) -> Option<T> {
        let state = self.store.0.borrow();
        state.get(key).map(|value| T::decode(value).unwrap())
    }

    pub(super) fn account_state(&self, number: usize) -> AccountState {
        let address = account(number);
        self.read(&StateKey::Account { address })
            .unwrap_or_default()
    }

    pub(super) fn balance(&self, number: usize) -> u128 {
        self.account_state(number).balance.get()
    }

    pub(super) fn validator_state(&self, number: usize) -> ValidatorState {
        let validator = validator(number);
        self.read(&StateKey::Validator { validator }).unwrap()
    }

    pub(super) fn stake(&self, number: usize) -> u128 {
        self.validator_state(number).stake.get()
    }

    pub(super) fn economy(&self) -> Economy {
        self.read(&StateKey::Economy).unwrap()
    }

    /// Adds a transaction without a tip to the next block.
    pub(super) fn submit(&mut self, sender: usize, action: Action) {
        self.submit_with_tip(sender, vec![action], 0);
    }

    pub(super) fn submit_with_tip(&mut self, sender: usize, actions: Vec<Action>, tip: u128) {
        let nonce = self.account_state(sender).nonce.get();
        let chain: ChainState = self.read(&StateKey::Chain).unwrap();
        let pending = self.pending_counts.entry(sender).or_default();
        let is_attack = matches!(actions[..], [Action::ReportLightClientAttack { .. }]);
        let compute = if is_attack {
            2_000_000
        } else {
            2000 + 400_000 * actions.len() as u64
        };
        let bytes = |action: &Action| match action {
            Action::ReportLightClientAttack { .. } => 4000,
            _ => 1000,
        };
        let units = u128::from(compute) + actions.iter().map(bytes).sum::<u128>();
        self.transactions.push(unsigned(TransactionBody {
            version: Version::V1,
            genesis: self.genesis.hash(),
            sender: account_key(sender),
            nonce: Nonce::new(nonce + *pending),
            valid_until: Height::new(self.ledger.info().height.get() + 1),
            fee_max: Amount::new(chain.base_fee.get() * units + tip),
            tip: Amount::new(tip),
            compute_max: Compute::new(compute),
            actions: List::new(actions).unwrap(),
            work: None,
        }));
        *pending += 1;
    }

    pub(super) fn draft(&self) -> BlockDraft {
        let members = self.current_set().iter().map(|member| member.key.address());
        let first = members.min_by_key(|address| self.offline.contains(address));
        BlockDraft {
            seal: Seal::Empty,
            time: TimestampMs::new(self.ledger.info().time.get() + self.interval),
            proposer: self.proposer.or(first).unwrap(),
            parent_certificate: self.certificate.clone(),
            evidence: self.evidence.clone(),
            attestations: self.attestations.clone(),
        }
    }

    /// Clears the input of the next block, and returns its transactions.
    pub(super) fn take_input(&mut self) -> Vec<Transaction> {
        self.evidence.clear();
        self.pending_counts.clear();
        std::mem::take(&mut self.transactions)
    }

    /// Builds the next block from the submitted transactions and evidence.
    pub(super) fn propose(&mut self) -> Proposal {
        let (parent, draft) = (self.ledger.info().block, self.draft());
        let mut transactions = self.take_input().into_iter();
        let proposal = self
            .ledger
            .prepare_proposal(&parent, draft, &mut transactions);
        proposal.unwrap()
    }

    /// Makes a block final and durable.
    pub(super) fn commit(&mut self, proposal: &Proposal) -> CommitBatch {
        let header = &proposal.block.header;
        let certificate = certify(self.hash(), header, self.current_set(), &self.offline);
        self.certificate = Some(certificate.clone());
        let batch = self.ledger.finalize_block(&proposal.id, certificate);
        let batch = batch.unwrap();
        record(&self.genesis, &batch);
        self.store.write(&batch.write_set);
        self.ledger.commit(header.height);
        batch
    }

    /// Commits a block that includes all input, and in which all actions succeed.
    pub(super) fn run_block(&mut self) -> CommitBatch {
        let counts = (self.transactions.len(), self.evidence.len());
        let proposal = self.propose();
        assert_eq!(proposal.skipped, []);
        let block = &proposal.block;
        assert_eq!((block.transactions.len(), block.evidence.len()), counts);
        let batch = self.commit(&proposal);
        for receipt in &batch.receipts {
            assert!(
                matches!(receipt.outcome, Outcome::Applied { .. }),
                "{receipt:?}"
            );
        }
        batch
    }

    pub(super) fn run_to(&mut self, height: u64) {
        assert!(self.height() < height);
        while self.height() < height {
            self.run_block();
        }
    }
}
