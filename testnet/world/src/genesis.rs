//! Genesis of the simulated network, and the transactions of its clients.

use pyralog_genesis::{
    Account, Consensus, ConsensusKind, Genesis, GenesisParts, GenesisValidator, Membership,
    MembershipParameters, Parameters, StakeParameters,
};
use pyralog_primitives::action::Action;
use pyralog_primitives::codec::{List, Version};
use pyralog_primitives::governance::ConsensusParameter;
use pyralog_primitives::staking::StakingAction;
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::{
    Amount, BlockCount, Compute, Height, Nonce, ParameterValue, SecretKey, SignBytes, TimestampMs,
};

use crate::bank::CLIENTS;

/// Time between two attempts of a miner, in microseconds.
pub(crate) const MINING_SPAN: u64 = 50_000;
/// Number of hashes in an attempt.
pub(crate) const HASHES_PER_ATTEMPT: u64 = 4;

const CHAIN: &str = "dev-world";
/// Wall-clock time at the start of the simulation.
pub(crate) const START_TIME: TimestampMs = TimestampMs::new(1_700_000_000_000);
/// Number of accounts that send transactions.
pub(crate) const SENDER_COUNT: u8 = 8;
/// Number of the first sender key; lower numbers are keys of validators.
const SENDER_FIRST: u8 = 100;

pub(crate) fn key(number: u8) -> SecretKey {
    SecretKey::from_seed(&[number; 32])
}

/// Returns the genesis of a network whose validators have equal stakes.
pub(crate) fn genesis(kind: ConsensusKind, validators: u8, has_staking: bool) -> Genesis {
    let account = |number: u8| Account {
        address: key(number).public_key().address(),
        balance: Amount::from_tokens(1_000_000),
    };
    let validator = |number: u8| {
        let public_key = key(number).public_key();
        GenesisValidator {
            name: format!("v{number}").parse().expect("a short word"),
            operator: None,
            commission: pyralog_primitives::BasisPoints::ZERO,
            public_key,
            stake: Amount::from_tokens(1_000),
            possession: key(number).sign(&SignBytes::proof_of_possession(CHAIN, &public_key)),
        }
    };
    let parts = GenesisParts {
        chain_id: CHAIN.parse().expect("it has the form of one"),
        time: START_TIME,
        consensus: consensus(kind, validators),
        parameters: Parameters::default(),
        membership: (has_staking || kind.has_attestations() || kind == ConsensusKind::Zoned)
            .then(staking),
        accounts: (SENDER_FIRST..SENDER_FIRST + SENDER_COUNT)
            .chain(CLIENTS)
            .map(account)
            .collect(),
        validators: (0..validators)
            .filter(|_| kind != ConsensusKind::Pow)
            .map(validator)
            .collect(),
        bootstrap: Vec::new(),
        application: None,
    };
    Genesis::new(parts).expect("its parts keep the rules")
}

/// Returns a consensus whose chain forks often. No fault lasts for the confirmations or the recovery delay.
fn consensus(kind: ConsensusKind, miners: u8) -> Consensus {
    let difficulty = u64::from(miners) * HASHES_PER_ATTEMPT * 600_000 / MINING_SPAN;
    let values = [
        ("mining_interval", 600),
        ("retarget_blocks", 16),
        ("difficulty_min", difficulty),
        ("confirmations", 32),
        ("slot_duration", 300),
        ("epoch_slots", 2),
        ("fallback_delay", 5_000),
    ];
    let has_key = |name: &str| {
        Consensus::with_defaults(kind)
            .parameters()
            .any(|(key, _)| key == name)
    };
    let parameter = |(name, value): (&str, u64)| ConsensusParameter {
        name: name.parse().expect("it is a key of genesis"),
        value: ParameterValue::new(value.into()),
    };
    let parameters: Vec<_> = values
        .into_iter()
        .filter(|(name, _)| has_key(name))
        .map(parameter)
        .collect();
    Consensus::with_parameters(kind, &parameters).expect("the values are within their limits")
}

/// Returns a membership with frequent elections, so that delegations change the validator set under faults.
fn staking() -> Membership {
    let parameters = StakeParameters {
        epoch_blocks: BlockCount::new(10),
        ..StakeParameters::default()
    };
    Membership::new(MembershipParameters::Stake(Box::new(parameters)))
}

/// Returns transfer `number`: the senders take turns. With staking, every tenth one is a delegation.
pub(crate) fn transfer(genesis: &Genesis, number: u64) -> Transaction {
    let senders = u64::from(SENDER_COUNT);
    let turn = u8::try_from(number % senders).expect("a remainder is less");
    let sender = key(SENDER_FIRST + turn);
    let to = key(SENDER_FIRST + (turn + 1) % SENDER_COUNT);
    let action = if genesis.membership().is_some() && number.is_multiple_of(10) {
        Action::Staking(StakingAction::Delegate {
            validator: key(0).public_key().address(),
            amount: Amount::from_tokens(10),
        })
    } else {
        Action::Transfer {
            to: to.public_key().address(),
            amount: Amount::new(1),
        }
    };
    sign(genesis, &sender, number / senders, action)
}

pub(crate) fn sign(
    genesis: &Genesis,
    sender: &SecretKey,
    nonce: u64,
    action: Action,
) -> Transaction {
    let compute = if matches!(action, Action::Sql { .. }) {
        5_000_000
    } else {
        1_000_000
    };
    let body = TransactionBody {
        version: Version::V1,
        genesis: genesis.hash(),
        sender: sender.public_key(),
        nonce: Nonce::new(nonce),
        valid_until: Height::new(900),
        fee_max: Amount::from_tokens(100),
        tip: Amount::new(1),
        compute_max: Compute::new(compute),
        actions: List::new(vec![action]).expect("one action is allowed"),
        work: None,
    };
    body.sign(sender).expect("the key is the sender's")
}
