//! Keys, actions and evidence. Accounts and validators are identified by number.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use pyralog_primitives::action::Action;
use pyralog_primitives::governance::{GovernanceAction, ProposalContent, VoteOption};
use pyralog_primitives::staking::{Registration, StakingAction};
use pyralog_primitives::vote::{Evidence, Vote, VoteKind};
use pyralog_primitives::{
    Address, Amount, BasisPoints, BlockId, GenesisHash, Hash, Height, ProposalId, PublicKey, Round,
    SecretKey, SignBytes,
};

pub(super) const TOKEN: u128 = Amount::UNITS_PER_TOKEN;
/// Number of consensus keys: more than there is room for candidates.
const KEY_COUNT: usize = 1030;

static KEYS: LazyLock<Vec<SecretKey>> = LazyLock::new(|| {
    let key = |number| SecretKey::from_seed(&numbered_bytes(number));
    (0..KEY_COUNT).map(key).collect()
});

static NUMBERS: LazyLock<BTreeMap<Address, usize>> =
    LazyLock::new(|| (0..KEY_COUNT).map(|n| (validator(n), n)).collect());

fn numbered_bytes(number: usize) -> [u8; 32] {
    let mut bytes = [7; 32];
    bytes[..8].copy_from_slice(&(number as u64).to_le_bytes());
    bytes
}

/// Returns the key of an account. It has no secret key, because transactions are unsigned.
pub(super) fn account_key(number: usize) -> PublicKey {
    PublicKey::new(numbered_bytes(number))
}

pub(super) fn account(number: usize) -> Address {
    account_key(number).address()
}

pub(super) fn consensus_key(number: usize) -> &'static SecretKey {
    &KEYS[number]
}

pub(super) fn validator(number: usize) -> Address {
    KEYS[number].public_key().address()
}

pub(super) fn validator_number(address: Address) -> usize {
    NUMBERS[&address]
}

pub(super) fn registration(genesis: GenesisHash, number: usize, operator: usize) -> Registration {
    let name = format!("v{number}").parse().unwrap();
    Registration::sign(genesis, name, consensus_key(number), account(operator))
}

/// Returns the creation of a validator by the account of the same number, without a commission.
pub(super) fn create(genesis: GenesisHash, number: usize, amount: u128) -> Action {
    Action::Staking(StakingAction::CreateValidator {
        registration: Box::new(registration(genesis, number, number)),
        commission: BasisPoints::ZERO,
        amount: Amount::new(amount),
    })
}

pub(super) fn unjail(number: usize) -> Action {
    let validator = validator(number);
    Action::Staking(StakingAction::Unjail { validator })
}

pub(super) fn delegate(number: usize, amount: u128) -> Action {
    Action::Staking(StakingAction::Delegate {
        validator: validator(number),
        amount: Amount::new(amount),
    })
}

pub(super) fn undelegate(number: usize, amount: Option<u128>) -> Action {
    Action::Staking(StakingAction::Undelegate {
        validator: validator(number),
        amount: amount.map(Amount::new),
    })
}

pub(super) fn redelegate(source: usize, destination: usize, amount: Option<u128>) -> Action {
    Action::Staking(StakingAction::Redelegate {
        source: validator(source),
        destination: validator(destination),
        amount: amount.map(Amount::new),
    })
}

pub(super) fn propose(content: ProposalContent) -> Action {
    Action::Governance(GovernanceAction::SubmitProposal {
        title: "title".parse().unwrap(),
        content: Box::new(content),
    })
}

pub(super) fn vote(proposal: u64, option: VoteOption) -> Action {
    let proposal = ProposalId::new(proposal);
    Action::Governance(GovernanceAction::Vote { proposal, option })
}

pub(super) fn report(evidence: &Evidence) -> Action {
    let evidence = Box::new(*evidence);
    Action::ReportEvidence { evidence }
}

pub(super) fn double_vote(genesis: GenesisHash, number: usize, height: u64) -> Evidence {
    let (kind, height, round) = (VoteKind::Precommit, Height::new(height), Round::FIRST);
    let vote = |value| Vote {
        kind,
        height,
        round,
        value,
        validator: validator(number),
        signature: consensus_key(number)
            .sign(&SignBytes::vote(genesis, kind, height, round, value)),
    };
    Evidence::double_vote(vote(None), vote(Some(BlockId::new(Hash::new([1; 32])))))
}
