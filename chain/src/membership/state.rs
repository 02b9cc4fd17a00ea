//! Values of the state in a network with a membership.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_genesis::StakeParameters;
use pyralog_primitives::certificate::Signers;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::governance::{ProposalContent, Title, VoteOption};
use pyralog_primitives::staking::Moniker;
use pyralog_primitives::state_proof::STATE_VALUE_BYTES_MAX;
use pyralog_primitives::validators::VALIDATOR_COUNT_MAX;
use pyralog_primitives::zk::KEY_BYTES_MAX;
use pyralog_primitives::{
    Address, Amount, BasisPoints, BlockCount, FailureCode, Height, ProposalId, PublicKey,
    TimestampMs, VotingPower,
};
use serde::{Serialize, Serializer};

use super::slashing::remaining_after_slash;
use super::{mul_div, pro_rata};

/// Maximum number of candidates. Too low: few can join in an epoch. Too high: an election reads
/// many records.
pub(crate) const CANDIDATE_COUNT_MAX: usize = 1024;
/// Maximum number of delegations of an account, and of its pending unbondings. Too low: stake
/// cannot be spread. Too high: a vote changes many tallies.
const DELEGATION_COUNT_MAX: usize = 32;
/// Maximum number of open proposals: more than the members of the largest consortium may have.
const OPEN_COUNT_MAX: usize = 1024;
/// Denominator of reward indexes and of the inflation rate.
pub(super) const PRECISION: u128 = 1_000_000_000_000_000_000;

/// Serializes a number as a string, because many JSON parsers round large ones.
fn as_text<S: Serializer>(number: &u128, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(number)
}

/// Sets the maximum encoded lengths of state values. They are generous.
macro_rules! state_values {
    ($($type:ty: $bytes_max:expr,)*) => {$(
        impl Canonical for $type {
            const ENCODED_BYTES_MAX: usize = $bytes_max;
        }
        const _: () = assert!($bytes_max <= STATE_VALUE_BYTES_MAX);
    )*};
}

state_values! {
    ValidatorState: 256,
    Candidates: 4 + CANDIDATE_COUNT_MAX * 40,
    DelegatorState: 8 + DELEGATION_COUNT_MAX * (52 + 96),
    QueuePosition: 20,
    Economy: 256,
    Offenders: 4 + VALIDATOR_COUNT_MAX * 30,
    OpenProposals: 12 + OPEN_COUNT_MAX * 40,
    ProposalState: 1024 + KEY_BYTES_MAX,
    VoteState: 1,
    Tally: 64,
}

/// Registered validator. The record is never deleted, so a key registers only once.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct ValidatorState {
    /// Display name.
    pub name: Moniker,
    /// Consensus key.
    pub key: PublicKey,
    /// Account that manages the validator and receives its commission.
    pub operator: Address,
    /// Status.
    pub status: ValidatorStatus,
    /// Tokens of all delegators. In a consortium it is only the weight of the member.
    pub stake: Amount,
    /// Total of the delegators' shares in the stake. Slashing lowers the stake, not the shares.
    #[serde(serialize_with = "as_text")]
    pub shares: u128,
    /// Part of the rewards that the operator keeps; `commission_min` applies if it is higher.
    pub commission: BasisPoints,
    /// Time of the registration, or of the last increase of the commission.
    pub commission_raised_at: TimestampMs,
    /// Rewards of one share since the registration, times 10¹⁸.
    #[serde(serialize_with = "as_text")]
    pub reward_index: u128,
    /// Rewards that the delegators have not withdrawn.
    pub rewards: Amount,
    /// Number of the downtime window of `missed`.
    pub window: u64,
    /// Blocks that it missed in this window, since it last proposed one with its own vote.
    pub missed: BlockCount,
    /// Number of the epoch of `unattested`.
    pub epoch: u64,
    /// Blocks of this epoch whose attestations lack it.
    pub unattested: BlockCount,
    /// Punishment for double-signing.
    pub slash: Option<Slash>,
}

impl ValidatorState {
    pub(super) fn new(name: Moniker, key: PublicKey, operator: Address, time: TimestampMs) -> Self {
        Self {
            name,
            key,
            operator,
            status: ValidatorStatus::Candidate,
            stake: Amount::ZERO,
            shares: 0,
            commission: BasisPoints::ZERO,
            commission_raised_at: time,
            reward_index: 0,
            rewards: Amount::ZERO,
            window: 0,
            missed: BlockCount::new(0),
            epoch: 0,
            unattested: BlockCount::new(0),
            slash: None,
        }
    }

    /// Returns the address that identifies the validator.
    pub fn address(&self) -> Address {
        self.key.address()
    }

    /// Returns the voting power that an election would give it: one unit per whole token.
    pub fn power(&self) -> VotingPower {
        let tokens = self.stake.get() / Amount::UNITS_PER_TOKEN;
        VotingPower::new(tokens.try_into().unwrap_or(u64::MAX))
    }

    /// Returns the commission in force.
    pub fn effective_commission(&self, parameters: &StakeParameters) -> BasisPoints {
        self.commission.max(parameters.commission_min)
    }

    /// Returns its missed blocks in the downtime window of a height.
    pub fn missed_at(&self, height: Height, parameters: &StakeParameters) -> BlockCount {
        let window = height
            .get()
            .checked_div(parameters.downtime_window_blocks.get());
        if window == Some(self.window) {
            self.missed
        } else {
            BlockCount::new(0)
        }
    }

    /// Returns the blocks of an epoch whose attestations lack it.
    pub(super) fn unattested_in(&self, epoch: u64) -> u64 {
        if self.epoch == epoch {
            self.unattested.get()
        } else {
            0
        }
    }

    /// Returns the tokens that some of its shares are worth.
    ///
    /// Bare integer: shares have no unit; their value depends on the validator.
    pub fn tokens_from_shares(&self, shares: u128) -> Amount {
        Amount::new(pro_rata(
            self.stake.get(),
            shares.min(self.shares),
            self.shares,
        ))
    }

    /// Returns the rewards that a delegation to it can withdraw.
    pub fn rewards_of(&self, delegation: &Delegation) -> Amount {
        let growth = self.reward_index.saturating_sub(delegation.reward_index);
        Amount::new(mul_div(delegation.shares, growth, PRECISION).unwrap_or(0))
    }
}

/// Status of a validator. New variants are appended at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ValidatorStatus {
    /// It takes part in elections.
    Candidate,
    /// Its operator has too little stake in it, or too many candidates have more stake.
    Inactive,
    /// It missed too many blocks.
    Jailed {
        /// Earliest time of its return.
        until: TimestampMs,
    },
    /// It has double-signed, and never returns.
    Tombstoned,
    /// The consortium has removed or replaced it.
    Removed,
}

impl ValidatorStatus {
    pub(super) const fn is_punished(self) -> bool {
        matches!(self, Self::Jailed { .. } | Self::Tombstoned)
    }

    /// Returns the name, as in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Candidate => "candidate",
            Self::Inactive => "inactive",
            Self::Jailed { .. } => "jailed",
            Self::Tombstoned => "tombstoned",
            Self::Removed => "removed",
        }
    }
}

/// Punishment of a validator for double-signing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct Slash {
    /// Height of its earliest proven offence.
    pub offence_height: Height,
    /// Highest share of the voting power that it had at a proven offence.
    pub power_share: BasisPoints,
    /// Part of the stake that is slashed. It rises if others double-sign too.
    pub fraction: BasisPoints,
}

/// Validators that take part in the next election, in the order in which they became candidates.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct Candidates(pub List<Candidate, CANDIDATE_COUNT_MAX>);

/// Entry of [`Candidates`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct Candidate {
    /// The validator.
    pub validator: Address,
    /// Its operator.
    pub operator: Address,
}

/// Stake of an account. An account without any is not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct DelegatorState {
    /// Delegations, at most one for each validator, oldest first.
    pub delegations: List<Delegation, DELEGATION_COUNT_MAX>,
    /// Pending unbondings and redelegations, oldest first.
    pub unbondings: List<Unbonding, DELEGATION_COUNT_MAX>,
}

impl DelegatorState {
    /// Returns the shares of a validator that the account has.
    ///
    /// Bare integer: shares have no unit; their value depends on the validator.
    pub fn shares(&self, validator: Address) -> u128 {
        let mut all = self.delegations.iter();
        all.find(|one| one.validator == validator)
            .map_or(0, |one| one.shares)
    }

    /// Returns the shares of a validator that came by redelegations that are still pending.
    ///
    /// Bare integer: shares have no unit; their value depends on the validator.
    pub fn locked_shares(&self, validator: Address) -> u128 {
        let locked = self.unbondings.iter().map(|entry| match entry.target {
            UnbondingTarget::Validator {
                destination,
                shares,
            } if destination == validator => shares,
            _ => 0,
        });
        locked.sum()
    }
}

/// Shares of an account in the stake of a validator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct Delegation {
    /// The validator.
    pub validator: Address,
    /// Number of shares; above zero.
    #[serde(serialize_with = "as_text")]
    pub shares: u128,
    /// Reward index of the validator when the rewards were last paid.
    #[serde(serialize_with = "as_text")]
    pub reward_index: u128,
}

/// Stake that has left a validator and is still liable for its offences.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct Unbonding {
    /// Index of its position in the unbonding queue.
    pub position: u64,
    /// The validator that the stake has left.
    pub source: Address,
    /// Location of the stake.
    pub target: UnbondingTarget,
    /// Last height at which the stake may count toward the voting power of the source.
    pub bonded_until: Height,
    /// Slashed fraction of the source that `target` already reflects.
    pub slashed_before: BasisPoints,
    /// Earliest height of completion.
    pub completion_height: Height,
    /// Earliest time of completion.
    pub completion_time: TimestampMs,
}

impl Unbonding {
    /// Returns the part of its tokens or shares that remains after a slash of the source.
    ///
    /// Bare integer: it is a number of tokens or of shares.
    pub fn remaining(&self, number: u128, slash: Option<Slash>) -> u128 {
        let fraction = self.pending_fraction(slash);
        fraction.map_or(number, |fraction| {
            remaining_after_slash(number, self.slashed_before, fraction)
        })
    }

    /// Returns the slashed fraction of the source, if the stake is liable and does not reflect it yet.
    pub(super) fn pending_fraction(&self, slash: Option<Slash>) -> Option<BasisPoints> {
        let slash = slash.filter(|slash| slash.offence_height <= self.bonded_until)?;
        (slash.fraction > self.slashed_before).then_some(slash.fraction)
    }
}

/// Location of unbonding stake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum UnbondingTarget {
    /// The tokens are held until they return to the account.
    Account {
        /// The tokens.
        amount: Amount,
    },
    /// The tokens are redelegated, and their shares are locked.
    Validator {
        /// The validator that has received them.
        destination: Address,
        /// The locked shares.
        #[serde(serialize_with = "as_text")]
        shares: u128,
    },
}

/// Position in the unbonding queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct QueuePosition {
    /// The account.
    pub delegator: Address,
}

/// Totals of a network, and the ends of its unbonding queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct Economy {
    /// Tokens of genesis, and all that were minted since.
    pub issued: Amount,
    /// Slashed stake and forfeited deposits. Burned fees have a total of their own.
    pub burned: Amount,
    /// Tokens that governance can spend.
    pub treasury: Amount,
    /// Deposits for state and for proposals.
    pub deposits: Amount,
    /// Annual inflation rate, times 10¹⁸.
    #[serde(serialize_with = "as_text")]
    pub inflation: u128,
    /// Time at which the current epoch began.
    pub epoch_start: TimestampMs,
    /// Index of the first position in the unbonding queue.
    pub queue_head: u64,
    /// Index after the last position in the unbonding queue.
    pub queue_tail: u64,
    /// Progress of applying slashes to the queue.
    pub sweep: Sweep,
    /// First height at which punished validators may leave the set within an epoch again.
    pub next_removal: Height,
    /// During a fallback to mining, the validators that have proposed since the last mined block.
    pub resumed: Option<Signers>,
}

/// Pass over the unbonding queue that applies new slashes.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize,
)]
pub struct Sweep {
    /// Index of the next position.
    pub next: u64,
    /// Index after the last position of this pass.
    pub end: u64,
    /// Set if an offence was proven since this pass began.
    pub is_requested: bool,
}

impl Economy {
    /// Returns the number of existing tokens, given the total of burned fees.
    pub fn supply(&self, burned_fees: Amount) -> Amount {
        let burned = self.burned.get().saturating_add(burned_fees.get());
        Amount::new(self.issued.get().saturating_sub(burned))
    }
}

/// Validators that were recently slashed for double-signing, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct Offenders(pub List<Offender, VALIDATOR_COUNT_MAX>);

/// Entry of [`Offenders`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct Offender {
    /// The validator.
    pub validator: Address,
    /// Height of the block that slashed it.
    pub height: Height,
    /// Its share of the voting power at the offence.
    pub power_share: BasisPoints,
}

/// Proposals that wait for their tally or execution.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct OpenProposals {
    /// Number of all proposals so far.
    pub count: u64,
    /// Open proposals, oldest first.
    pub open: List<OpenProposal, OPEN_COUNT_MAX>,
}

/// Entry of [`OpenProposals`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct OpenProposal {
    /// The proposal.
    pub proposal: ProposalId,
    /// Account that submitted it.
    pub proposer: Address,
    /// Set until the vote is decided.
    pub is_voting: bool,
    /// Time of its next tally, or of its execution.
    pub due: TimestampMs,
}

/// Governance proposal.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct ProposalState {
    /// The title.
    pub title: Title,
    /// Change that it makes.
    pub content: ProposalContent,
    /// Account that submitted it.
    pub proposer: Address,
    /// Deposit that the proposer paid.
    pub deposit: Amount,
    /// End of the voting period.
    pub voting_end: TimestampMs,
    /// Status.
    pub status: ProposalStatus,
    /// Result of the last tally.
    pub totals: TallyResult,
}

/// Status of a proposal. New variants are appended at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ProposalStatus {
    /// The vote is not decided.
    Voting,
    /// It has passed, and waits for the end of the timelock.
    Queued {
        /// Earliest time of execution.
        until: TimestampMs,
    },
    /// It has taken effect.
    Executed {
        /// Height of the block that executed it.
        height: Height,
    },
    /// It has passed, but was no longer valid at the end of the timelock.
    Failed {
        /// Code of the [`crate::ActionError`].
        code: FailureCode,
    },
    /// Too few voted yes.
    Rejected,
    /// Too little stake voted; the deposit is burned.
    NoQuorum,
    /// Too many voted veto; the deposit is burned.
    Vetoed,
}

impl ProposalStatus {
    /// Returns the name, as in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Voting => "voting",
            Self::Queued { .. } => "queued",
            Self::Executed { .. } => "executed",
            Self::Failed { .. } => "failed",
            Self::Rejected => "rejected",
            Self::NoQuorum => "no_quorum",
            Self::Vetoed => "vetoed",
        }
    }
}

/// Stake by vote. In a consortium a token stands for one unit of voting power.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize,
)]
pub struct TallyResult {
    /// Stake that voted yes.
    pub yes: Amount,
    /// Stake that voted no.
    pub no: Amount,
    /// Stake that abstained.
    pub abstain: Amount,
    /// Stake that voted veto.
    pub veto: Amount,
    /// All stake that could vote.
    pub eligible: Amount,
}

/// Vote of an account on a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct VoteState {
    /// The vote.
    pub option: VoteOption,
}

/// Shares of one validator whose owners have voted, in the order of [`VoteOption::ALL`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Tally(pub [u128; 4]);

impl Serialize for Tally {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let options = VoteOption::ALL.into_iter().zip(self.0);
        serializer.collect_map(options.map(|(option, shares)| (option, shares.to_string())))
    }
}
