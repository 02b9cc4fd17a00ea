//! Rules by which the validators of a network change.
//!
//! Governance can change most parameters, within the bounds that genesis sets. It cannot change
//! those on which slashing, deposits and light clients rely.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::action::Name;
use pyralog_primitives::codec::List;
use pyralog_primitives::{Amount, BasisPoints, BlockCount, DurationMs, ParameterValue};

use crate::collector::ErrorCollector;
use crate::errors::GenesisError;
use crate::limits::{Limit, PARAMETER_LIMITS};
use crate::parameters::{Parameters, within_u64};
use crate::problem::Problem;
use crate::quantity::{DAY, Quantity, SECOND, Unit};
use crate::rules;

/// Maximum number of bounds: more than there are parameters.
const BOUND_COUNT_MAX: usize = 64;
/// Maximum supply at genesis if the validators change. It leaves room for inflation below the
/// maximum voting power.
pub(crate) const GENESIS_SUPPLY_MAX: Amount = Amount::from_tokens(1_000_000_000_000_000);

const TOKEN: u128 = Amount::UNITS_PER_TOKEN;
const PERCENT: u128 = 100;

/// Parameters that governance cannot change.
const IMMUTABLE: [&str; 10] = [
    "base_fee_initial",
    "time_drift_max",
    "evidence_age_blocks_max",
    "unbonding_blocks",
    "unbonding_time",
    "epoch_blocks",
    "state_deposit",
    "state_byte_deposit",
    "trusting_period",
    "rules_version",
];

/// Type of a parameter.
trait Number {
    const UNIT: Unit;
    fn to_number(self) -> u128;
    /// Converts a number that passed its limit check.
    fn from_number(number: u128) -> Self;
}

macro_rules! numbers {
    ($($type:ty, $unit:ident, $get:expr, $new:expr;)*) => {$(
        impl Number for $type {
            const UNIT: Unit = Unit::$unit;
            fn to_number(self) -> u128 {
                $get(self)
            }
            fn from_number(number: u128) -> Self {
                $new(number)
            }
        }
    )*};
}

numbers! {
    u64, Plain, u128::from, within_u64;
    Amount, Tokens, Amount::get, Amount::new;
    BasisPoints, Percent, BasisPoints::get, BasisPoints::saturating;
    BlockCount, Plain, |n: Self| n.get().into(), |n| Self::new(within_u64(n));
    DurationMs, Period, |n: Self| n.get().into(), |n| Self::new(within_u64(n));
}

/// Declares a struct of parameters, each with its minimum, default and maximum.
macro_rules! parameters {
    ($(#[$doc:meta])* $name:ident { $($key:ident: $type:ty = $range:expr, $text:literal;)* }) => {
        $(#[$doc])*
        #[derive(
            Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, serde::Serialize,
        )]
        pub struct $name {
            $(#[doc = concat!($text, ".")] pub $key: $type,)*
        }

        impl $name {
            const LIMITS: &[Limit] =
                &[$(Limit::new(stringify!($key), <$type>::UNIT, $range, $text)),*];

            fn numbers(&self) -> Vec<u128> {
                vec![$(self.$key.to_number()),*]
            }

            fn from_numbers(numbers: &[u128]) -> Self {
                let [$($key),*] = *numbers else {
                    unreachable!("there is a number for each limit");
                };
                Self { $($key: Number::from_number($key)),* }
            }
        }

        impl Default for $name {
            fn default() -> Self {
                let defaults = Self::LIMITS.iter().map(Limit::default_number);
                Self::from_numbers(&defaults.collect::<Vec<_>>())
            }
        }
    };
}

parameters! {
    /// Parameters of a consortium.
    MembersParameters {
        voting_period: DurationMs = [SECOND, 7 * DAY, 90 * DAY],
            "Maximum voting period";
        timelock: DurationMs = [0, 0, 90 * DAY],
            "Delay between the passing of a proposal and its execution";
        free_transactions_per_block: u64 = [0, 0, 65_536],
            "If above 0, the base fee is waived, and an account may send this many transactions per block";
    }
}

parameters! {
    /// Parameters of a network with staking.
    StakeParameters {
        voting_period: DurationMs = [SECOND, 5 * DAY, 90 * DAY],
            "Voting period";
        timelock: DurationMs = [0, 2 * DAY, 90 * DAY],
            "Delay between the passing of a proposal and its execution";
        proposal_deposit: Amount = [1, 1_000 * TOKEN, 1_000_000_000_000 * TOKEN],
            "Deposit for a proposal, in tokens";
        quorum: BasisPoints = [PERCENT, 3_340, 90 * PERCENT],
            "Fraction of the bonded stake that must vote";
        pass_threshold: BasisPoints = [50 * PERCENT, 50 * PERCENT, 90 * PERCENT],
            "Fraction of the votes, without abstentions, that yes must exceed";
        veto_threshold: BasisPoints = [10 * PERCENT, 3_340, 100 * PERCENT],
            "Fraction of all votes above which veto rejects a proposal";
        epoch_blocks: BlockCount = [2, 1_000, 1_000_000],
            "Blocks between elections of the validator set, and between rewards";
        validator_count_max: u64 = [1, 100, 256],
            "Maximum size of the validator set";
        self_stake_min: Amount = [TOKEN, 1_000 * TOKEN, 1_000_000_000_000 * TOKEN],
            "Minimum stake of an operator in its own validator, in tokens";
        delegation_min: Amount = [TOKEN / 1_000, TOKEN, 1_000_000 * TOKEN],
            "Minimum delegation, in tokens";
        unbonding_time: DurationMs = [2 * SECOND, 21 * DAY, 365 * DAY],
            "Minimum duration of unbonding; `unbonding_blocks` must pass too";
        commission_min: BasisPoints = [0, 0, 50 * PERCENT],
            "Minimum commission";
        commission_daily_increase_max: BasisPoints = [1, PERCENT, 100 * PERCENT],
            "Maximum increase of a commission, once a day";
        double_sign_slash_min: BasisPoints = [1, 5 * PERCENT, 100 * PERCENT],
            "Minimum part of the stake that is slashed for double-signing";
        reporter_reward: BasisPoints = [0, 5 * PERCENT, 10 * PERCENT],
            "Part of the loss of the operator, up to self_stake_min, that the reporter of double-signing receives";
        downtime_window_blocks: BlockCount = [10, 10_000, 10_000_000],
            "Number of blocks in a downtime window";
        downtime_missed_max: BasisPoints = [10 * PERCENT, 50 * PERCENT, 100 * PERCENT],
            "Fraction of the window that a validator may miss";
        downtime_slash: BasisPoints = [0, 1, 5 * PERCENT],
            "Fraction of the stake that is slashed for downtime";
        jail_duration: DurationMs = [SECOND, 600 * SECOND, 30 * DAY],
            "Minimum time in jail after downtime";
        inflation_min: BasisPoints = [0, 0, 100 * PERCENT],
            "Minimum annual inflation";
        inflation_max: BasisPoints = [0, 8 * PERCENT, 100 * PERCENT],
            "Maximum annual inflation";
        bonded_target: BasisPoints = [PERCENT, 60 * PERCENT, 100 * PERCENT],
            "Bonded ratio below which inflation rises, and above which it falls";
        treasury_tax: BasisPoints = [0, 2 * PERCENT, 100 * PERCENT],
            "Fraction of new tokens that the treasury receives";
    }
}

/// Kind of membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipKind {
    /// See [`MembershipParameters::Members`].
    Members,
    /// See [`MembershipParameters::Stake`].
    Stake,
}

impl MembershipKind {
    /// All kinds.
    pub const ALL: [Self; 2] = [Self::Members, Self::Stake];

    /// Returns the name used in documents.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Members => "members",
            Self::Stake => "stake",
        }
    }

    pub(crate) const fn limits(self) -> &'static [Limit] {
        match self {
            Self::Members => MembersParameters::LIMITS,
            Self::Stake => StakeParameters::LIMITS,
        }
    }

    /// Returns the limits of the sections `[parameters]` and `[membership]`, in this order.
    pub(crate) fn all_limits(self) -> impl Iterator<Item = &'static Limit> {
        const SHARED: &[Limit] = &PARAMETER_LIMITS;
        SHARED.iter().chain(self.limits())
    }

    /// Returns the position of a parameter in [`Self::all_limits`], and its limit.
    pub(crate) fn find_mutable(
        self,
        name: &str,
    ) -> Result<(usize, &'static Limit), ParameterError> {
        let mut limits = self.all_limits().enumerate();
        let found = limits.find(|(_, limit)| limit.key == name);
        let found = found.ok_or(ParameterError::Unknown)?;
        if IMMUTABLE.contains(&name) {
            return Err(ParameterError::Immutable);
        }
        Ok(found)
    }

    /// Parses a value of a parameter as it is written in a document, without quotes.
    pub fn parse_value(self, name: &str, text: &str) -> Result<ParameterValue, ParameterError> {
        let (_, limit) = self.find_mutable(name)?;
        let number = limit.unit.parse(text).map_err(ParameterError::Malformed)?;
        Ok(ParameterValue::new(number))
    }

    /// Returns a value of a parameter with its unit; `None` if governance has no such parameter.
    pub fn quantity(self, name: &str, value: ParameterValue) -> Option<Quantity> {
        let (_, limit) = self.find_mutable(name).ok()?;
        Some(Quantity::new(value.get(), limit.unit))
    }
}

/// Kind of membership with its parameters. New variants are appended at the end.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, serde::Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum MembershipParameters {
    /// Consortium: the members vote on who joins and who leaves.
    Members(MembersParameters),
    /// Public network: the validators with the most stake form the set.
    Stake(Box<StakeParameters>),
}

impl MembershipParameters {
    pub(crate) fn numbers(&self) -> Vec<u128> {
        match self {
            Self::Members(parameters) => parameters.numbers(),
            Self::Stake(parameters) => parameters.numbers(),
        }
    }

    /// Inverse of [`Self::numbers`], for values within their limits.
    pub(crate) fn from_numbers(kind: MembershipKind, numbers: &[u128]) -> Self {
        match kind {
            MembershipKind::Members => Self::Members(MembersParameters::from_numbers(numbers)),
            MembershipKind::Stake => Self::Stake(Box::new(StakeParameters::from_numbers(numbers))),
        }
    }
}

/// Range within which governance may set a parameter.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, serde::Serialize)]
pub struct ParameterRange {
    /// Key of the parameter.
    pub name: Name,
    /// Minimum.
    pub min: ParameterValue,
    /// Maximum.
    pub max: ParameterValue,
}

/// Rules by which validators and parameters change.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, serde::Serialize)]
pub struct Membership {
    /// Kind and parameters.
    #[serde(flatten)]
    pub parameters: MembershipParameters,
    /// Bounds in order of name. A parameter without one has the limits of the genesis format.
    pub bounds: List<ParameterRange, BOUND_COUNT_MAX>,
}

/// Parameter with its value, for display.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ParameterEntry {
    /// Key of the parameter.
    pub name: &'static str,
    /// Value in force.
    pub value: Quantity,
    /// Minimum and maximum for governance; `None` if it cannot change the parameter.
    pub bounds: Option<[Quantity; 2]>,
}

/// Reason why a parameter cannot have a value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParameterError {
    /// The network has no parameter with this name.
    #[error("the network has no such parameter")]
    Unknown,
    /// Only genesis sets the parameter.
    #[error("governance cannot change this parameter")]
    Immutable,
    /// The text is not a value of the parameter.
    #[error(transparent)]
    Malformed(Problem),
    /// The value is outside the bounds of genesis.
    #[error("the value is out of bounds; choose one from {min} to {max}")]
    OutOfBounds {
        /// Minimum.
        min: Quantity,
        /// Maximum.
        max: Quantity,
    },
    /// The value contradicts another parameter.
    #[error("the value contradicts another parameter: {} would be invalid", .0.field)]
    Inconsistent(Box<GenesisError>),
}

impl Membership {
    /// Maximum length of the encoding.
    pub const ENCODED_BYTES_MAX: usize = 8 * 1024;

    /// Creates a membership whose bounds are the limits of the genesis format.
    pub fn new(parameters: MembershipParameters) -> Self {
        let bounds = List::default();
        Self { parameters, bounds }
    }

    /// Returns the kind.
    pub const fn kind(&self) -> MembershipKind {
        match self.parameters {
            MembershipParameters::Members(_) => MembershipKind::Members,
            MembershipParameters::Stake(_) => MembershipKind::Stake,
        }
    }

    /// Returns the voting period.
    pub fn voting_period(&self) -> DurationMs {
        match &self.parameters {
            MembershipParameters::Members(parameters) => parameters.voting_period,
            MembershipParameters::Stake(parameters) => parameters.voting_period,
        }
    }

    /// Returns the delay between the passing of a proposal and its execution.
    pub fn timelock(&self) -> DurationMs {
        match &self.parameters {
            MembershipParameters::Members(parameters) => parameters.timelock,
            MembershipParameters::Stake(parameters) => parameters.timelock,
        }
    }

    /// Returns all parameters, those of `shared` first.
    pub fn entries(&self, shared: &Parameters) -> Vec<ParameterEntry> {
        let entry = |(limit, number): (&'static Limit, u128)| ParameterEntry {
            name: limit.key,
            value: Quantity::new(number, limit.unit),
            bounds: (!IMMUTABLE.contains(&limit.key)).then(|| self.bounds_of(limit)),
        };
        let limits = self.kind().all_limits();
        limits.zip(self.all_numbers(shared)).map(entry).collect()
    }

    /// Returns the largest value that governance may give a parameter.
    pub fn upper_bound(&self, name: &str) -> Option<ParameterValue> {
        let (_, limit) = self.kind().find_mutable(name).ok()?;
        let [_, max] = self.bounds_of(limit);
        Some(ParameterValue::new(max.number()))
    }

    /// Returns `shared` and this membership with one parameter changed.
    pub fn with_parameter(
        &self,
        shared: &Parameters,
        name: &str,
        value: ParameterValue,
    ) -> Result<(Parameters, Self), ParameterError> {
        let kind = self.kind();
        let (position, limit) = kind.find_mutable(name)?;
        let [min, max] = self.bounds_of(limit);
        if !(min.number()..=max.number()).contains(&value.get()) {
            return Err(ParameterError::OutOfBounds { min, max });
        }
        let mut numbers = self.all_numbers(shared);
        numbers[position] = value.get();
        let (shared, membership_numbers) = numbers
            .split_first_chunk()
            .expect("all_numbers starts with the shared parameters");
        let mut report = ErrorCollector::without_lines();
        rules::check_changed_parameters(&shared.map(Some), &mut report);
        let drafted: Vec<_> = membership_numbers.iter().copied().map(Some).collect();
        rules::check_membership_parameters(kind, &shared.map(Some), &drafted, &mut report);
        if let Some(error) = report
            .finish()
            .err()
            .and_then(|errors| errors.iter().next().cloned())
        {
            return Err(ParameterError::Inconsistent(Box::new(error)));
        }
        let membership = Self {
            parameters: MembershipParameters::from_numbers(kind, membership_numbers),
            bounds: self.bounds.clone(),
        };
        Ok((Parameters::from_numbers(*shared), membership))
    }

    fn all_numbers(&self, shared: &Parameters) -> Vec<u128> {
        [shared.numbers().to_vec(), self.parameters.numbers()].concat()
    }

    fn bounds_of(&self, limit: &Limit) -> [Quantity; 2] {
        let mut bounds = self.bounds.iter();
        match bounds.find(|bound| bound.name.as_str() == limit.key) {
            Some(bound) => [bound.min, bound.max].map(|end| Quantity::new(end.get(), limit.unit)),
            None => [limit.min(), limit.max()],
        }
    }
}
