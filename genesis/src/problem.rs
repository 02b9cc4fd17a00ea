//! Error kinds of a genesis document.
//!
//! The author of the document must correct it, so each message names the cause and the
//! remedy. Messages quote at most a few characters of the document: line and field
//! identify the value.

use pyralog_primitives::WeakKey;
use pyralog_primitives::text::HexError;

use crate::consensus::ConsensusKind;
use crate::genesis::ACCOUNT_COUNT_MAX;
use crate::names::{CHAIN_ID_BYTES_MAX, CHAIN_ID_BYTES_MIN, ChainId, NAME_BYTES_MAX};
use crate::peer::PEER_BYTES_MAX;
use crate::quantity::Quantity;
use crate::read::{GENESIS_BYTES_MAX, TEXT_BYTES_MAX};

/// Kind of an error in a genesis document. New kinds are added to their group.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Problem {
    // Document text.
    /// The document exceeds the maximum length.
    #[error(
        "the document has {found} bytes, at most {GENESIS_BYTES_MAX} are read; \
         remove comments, or accounts beyond {ACCOUNT_COUNT_MAX}"
    )]
    DocumentTooLong {
        /// Length of the document.
        found: usize,
    },
    /// The text is not valid TOML.
    #[error("invalid TOML: {message}; correct this line or the one above")]
    Syntax {
        /// Message of the parser.
        message: String,
    },
    /// A dotted key creates too many nested tables.
    #[error("the key has too many dots: no genesis field is nested this deeply; remove it")]
    DeepKey,
    /// The document has an unsupported format version.
    #[error("unsupported format: this version reads format 1; use the matching Pyralog release")]
    UnknownFormat,

    // Keys and types.
    /// The key does not exist.
    #[error("unknown key; {}", remedy(*.suggestion))]
    UnknownKey {
        /// Most similar known key.
        suggestion: Option<&'static str>,
    },
    /// The key belongs to another kind of consensus.
    #[error("the consensus '{kind}' does not have this key; remove it or change the kind")]
    KeyOfOtherKind {
        /// The configured kind.
        kind: ConsensusKind,
    },
    /// A required key is missing.
    #[error("missing; write it like this: {example}")]
    MissingKey {
        /// Example value.
        example: &'static str,
    },
    /// The value has the wrong type.
    #[error("wrong type: this is {found}; write it like this: {example}")]
    WrongType {
        /// Example value of the right type.
        example: &'static str,
        /// Type of the value.
        found: &'static str,
    },
    /// The text is longer than any valid value.
    #[error("the text is too long: {found} bytes, the maximum is {TEXT_BYTES_MAX}; shorten it")]
    TextTooLong {
        /// Length of the text.
        found: usize,
    },
    /// The list is too long; reported for the first excess entry.
    #[error("too many entries: the maximum is {max}; remove the rest")]
    TooMany {
        /// Maximum number of entries.
        max: usize,
    },

    // Numbers.
    /// The number is negative.
    #[error("a negative number is not allowed here; remove the sign")]
    Negative,
    /// The duration cannot be parsed.
    #[error("invalid duration; write whole seconds or milliseconds, such as \"3s\" or \"500ms\"")]
    DurationForm,
    /// The size cannot be parsed.
    #[error("invalid size; write \"2MiB\", \"64KiB\" or the number of bytes")]
    SizeForm,
    /// The number cannot be parsed.
    #[error("invalid number; write digits, such as 1000")]
    NumberForm,
    /// The period cannot be parsed.
    #[error(
        "invalid period; write whole days, hours, minutes or seconds, such as \"2d\" or \"90m\""
    )]
    PeriodForm,
    /// The percentage cannot be parsed.
    #[error("invalid percentage; write \"0%\" to \"100%\" with at most two decimals")]
    PercentageForm,
    /// The number is below its minimum.
    #[error("too small; write {min} or more")]
    BelowMin {
        /// The minimum.
        min: Quantity,
    },
    /// The number is above its maximum.
    #[error("too large; write {max} or less")]
    AboveMax {
        /// The maximum.
        max: Quantity,
    },

    // Chain id.
    /// The chain id is too short or too long.
    #[error(
        "the chain id has {found} characters; choose one with \
         {CHAIN_ID_BYTES_MIN} to {CHAIN_ID_BYTES_MAX}"
    )]
    ChainIdLength {
        /// Length of the chain id.
        found: usize,
    },
    /// The chain id has an invalid character.
    #[error("invalid character {found:?} in the chain id; use a-z, 0-9 and '-'")]
    ChainIdCharacter {
        /// First invalid character.
        found: char,
    },
    /// The chain id does not begin with a letter.
    #[error("a chain id must begin with a letter; add one in front")]
    ChainIdStart,
    /// The chain id ends with a hyphen.
    #[error("a chain id must not end with '-'; remove it")]
    ChainIdEnd,

    // Genesis time.
    /// The value is not a date and time.
    #[error("invalid date and time; write it like \"2026-11-21T00:00:00Z\"")]
    TimeForm,
    /// The date, time of day or time zone is missing.
    #[error("date, time of day and time zone are required; write it like 2026-11-21T00:00:00Z")]
    TimeIncomplete,
    /// The time zone is not UTC.
    #[error("the time is not in UTC; convert it and end it with Z")]
    TimeNotUtc,
    /// The time is more precise than a millisecond.
    #[error("the time is too precise; write at most three decimals of a second")]
    TimeTooFine,
    /// The time is a leap second.
    #[error("leap seconds are not supported; write second 59")]
    TimeLeapSecond,
    /// The year is implausible.
    #[error("the year is out of range; it must be from 2020 to 2099")]
    TimeOutOfRange,

    // Consensus.
    /// The consensus kind is `gossip`.
    #[error(
        "gossip has no chain and no genesis document; connect the databases with `pyralog db multisite`"
    )]
    GossipKind,
    /// A name is not among the choices.
    #[error("unknown value; use {}", names.join(" or "))]
    UnknownChoice {
        /// The choices.
        names: &'static [&'static str],
    },
    /// Proof of work has validators or a membership.
    #[error("the consensus 'pow' has no validators; remove this, or use 'pow-pos'")]
    WorkWithValidators,
    /// Proof of stake has no membership.
    #[error("the consensus '{kind}' needs a [membership] section; add one with kind = \"stake\"")]
    StakeWithoutMembership {
        /// The consensus kind.
        kind: ConsensusKind,
    },
    /// A delay is too short for the epochs.
    #[error(
        "shorter than eight epochs, so it could expire during normal operation; write {min} or more"
    )]
    DelayWithinEpochs {
        /// Length of eight epochs.
        min: Quantity,
    },
    /// The consensus kind is that of a rollup.
    #[error(
        "a rollup has no genesis document; create it on a running chain with `pyralog zk rollup create`"
    )]
    RollupKind,
    /// The consensus kind does not exist.
    #[error("unknown consensus; use {}", known_kinds())]
    UnknownKind,
    /// The consensus `solo` has more than one validator.
    #[error("the consensus 'solo' allows one validator only; remove this one or change the kind")]
    SoloWithMany,

    // Parameters that depend on each other.
    /// A transaction of maximum size does not fit a block.
    #[error("larger than a block can hold; lower it to {max} or less, or raise block_bytes_max")]
    TransactionAboveBlock {
        /// Maximum transaction size that fits.
        max: Quantity,
    },
    /// The initial base fee is below the minimum base fee.
    #[error(
        "the initial base fee is below the minimum; write {min} or more, or lower base_fee_min"
    )]
    BaseFeeBelowMin {
        /// The minimum base fee.
        min: Quantity,
    },
    /// Stake could be withdrawn before it can be slashed.
    #[error("the unbonding period is shorter than evidence_age_blocks_max; write {min} or more")]
    UnbondingTooShort {
        /// Maximum age of evidence.
        min: Quantity,
    },

    // Membership.
    /// The kind of membership does not exist.
    #[error("unknown membership; use members or stake, or remove the section for fixed validators")]
    UnknownMembership,
    /// The consensus `solo` has a membership.
    #[error(
        "the validator of the consensus 'solo' cannot change; remove this section or change the consensus"
    )]
    SoloWithMembership,
    /// Anyone could buy a seat in a consensus that one validator can fork.
    #[error(
        "under raft one validator can fork the chain, so seats must not be for sale; write kind = \"members\", or choose another consensus"
    )]
    RaftWithStake,
    /// Light clients would trust validators that can no longer be slashed.
    #[error(
        "the trusting period exceeds two thirds of unbonding_time; write {max} or less, or raise unbonding_time"
    )]
    TrustBeyondUnbonding {
        /// Two thirds of the unbonding time.
        max: Quantity,
    },
    /// Neither fees nor deposits would limit the state.
    #[error(
        "without fees, only deposits limit the state; write more than 0, so that the balance of an account is its quota"
    )]
    StateWithoutQuota,
    /// A block cannot hold the largest report of a forged header.
    #[error("with staking, the largest evidence must fit a transaction; write {min} or more")]
    EvidenceAboveLimit {
        /// Minimum of the limit.
        min: Quantity,
    },
    /// The network cannot have an ABCI application.
    #[error(
        "an ABCI application chooses the validators, and cannot undo blocks; remove [membership], and choose a consensus without forks"
    )]
    UnsupportedApplication,
    /// The name of an application is malformed.
    #[error("invalid name of an application; write 1 to 64 printable ASCII characters")]
    ApplicationName,
    /// The signature of a validator covers only its key.
    #[error(
        "this signature does not cover operator and commission; have the validator run `pyralog network genesis gentx`"
    )]
    UnsignedOperator,
    /// A field needs another kind of membership.
    #[error("this key needs a [membership] section{}; add one, or remove the key", if *.needs_stake { " of kind 'stake'" } else { "" })]
    NeedsMembership {
        /// Set if only the kind `stake` has the field.
        needs_stake: bool,
    },
    /// Voters could withdraw their stake before their decision takes effect.
    #[error("unbonding must last longer than voting_period plus timelock; write more than {min}")]
    UnbondingWithinVote {
        /// Voting period plus timelock.
        min: Quantity,
    },
    /// The minimum inflation exceeds the maximum.
    #[error("the minimum inflation exceeds inflation_max; write {max} or less")]
    InflationAboveMax {
        /// Maximum inflation.
        max: Quantity,
    },
    /// The stake of a validator is below the minimum for operators.
    #[error("the stake is below self_stake_min; write \"{min}\" or more, or lower that parameter")]
    StakeBelowMin {
        /// Minimum stake.
        min: Quantity,
    },
    /// Two validators have the same operator.
    #[error("duplicate operator: validators[{first}] has it too; give each validator its own")]
    DuplicateOperator {
        /// Index of the first entry.
        first: usize,
    },
    /// The supply is too large for a network whose validators change.
    #[error(
        "in a network that mints tokens, balances and stakes may total at most {} tokens; lower them",
        crate::membership::GENESIS_SUPPLY_MAX
    )]
    SupplyAboveMax,
    /// A bound is not a pair.
    #[error("invalid bound; write the minimum and the maximum, like [\"1d\", \"14d\"]")]
    BoundForm,
    /// A bound is for a parameter that governance cannot change, repeated or out of order.
    #[error(
        "governance cannot change this parameter, or its bound is repeated or out of order; remove it"
    )]
    InvalidBound,
    /// A bound excludes the initial value.
    #[error("the bound must include the initial value, {value}; widen it")]
    BoundExcludesValue {
        /// The initial value.
        value: Quantity,
    },

    // Accounts and amounts.
    /// The address is mistyped.
    #[error("invalid address, probably mistyped; copy it again, it begins with 'pyr1'")]
    AddressMistyped,
    /// The address belongs to another blockchain.
    #[error("not a Pyralog address; use one that begins with 'pyr1'")]
    AddressForeign,
    /// The address is in upper case.
    #[error("the address is in upper case; write it in lower case")]
    AddressUpperCase,
    /// The address has the wrong length.
    #[error("the address has {bytes} bytes instead of 20; check that it is an account address")]
    AddressLength {
        /// Length of the address.
        bytes: usize,
    },
    /// The amount cannot be parsed.
    #[error("invalid amount; write tokens in digits, such as \"12\" or \"0.5\"")]
    AmountForm,
    /// The amount is more precise than the smallest unit.
    #[error("the amount has more than nine decimals; round it")]
    AmountTooFine,
    /// The amount exceeds the maximum.
    #[error("the amount is too large; write fewer digits")]
    AmountTooLarge,
    /// The account has a zero balance.
    #[error("an account with a zero balance needs no entry; remove it or give it a balance")]
    ZeroBalance,
    /// Two accounts have the same address.
    #[error("duplicate address: accounts[{first}] has it too; merge the two")]
    DuplicateAccount {
        /// Index of the first entry.
        first: usize,
    },
    /// The total supply exceeds the maximum amount.
    #[error("with this entry the total of balances and stakes is too large; lower the amounts")]
    SupplyTooLarge,

    // Validators.
    /// The document has no validators.
    #[error("no validators; add a [[validators]] entry")]
    NoValidator,
    /// The name is too short or too long.
    #[error("the name has {found} characters; choose one with 1 to {NAME_BYTES_MAX}")]
    NameLength {
        /// Length of the name.
        found: usize,
    },
    /// The name has an invalid character.
    #[error("invalid character {found:?} in the name; use printable ASCII characters")]
    NameCharacter {
        /// First invalid character.
        found: char,
    },
    /// The name begins or ends with a space.
    #[error("the name begins or ends with a space; remove it")]
    NameEdge,
    /// Two validators have the same name.
    #[error("duplicate name: validators[{first}] has it too; choose another")]
    DuplicateName {
        /// Index of the first entry.
        first: usize,
    },
    /// The value is not hex of the right length.
    #[error("{0}; copy it again")]
    Hex(HexError),
    /// The public key is weak.
    #[error("{0}; have the validator create a new key")]
    WeakKey(WeakKey),
    /// Two validators have the same public key.
    #[error("duplicate key: validators[{first}] has it too; remove one of the entries")]
    DuplicateKey {
        /// Index of the first entry.
        first: usize,
    },
    /// The stake is below the minimum voting power.
    #[error("a stake below one token gives no voting power; raise it to \"1\" or more")]
    StakeTooSmall,
    /// The total voting power exceeds the maximum.
    #[error("with this entry the total stake exceeds {max} tokens; lower the stakes")]
    PowerTooLarge {
        /// Maximum total stake.
        max: Quantity,
    },
    /// The proof of possession is invalid.
    #[error(
        "invalid proof of possession for chain '{chain_id}'; \
         it was made for another chain id, or a field has changed since; have the validator sign again"
    )]
    PossessionRefused {
        /// Chain id that the validator must sign.
        chain_id: ChainId,
    },

    // Peers.
    /// The peer address exceeds the maximum length.
    #[error(
        "the peer address is too long: {found} bytes, the maximum is {PEER_BYTES_MAX}; check it"
    )]
    PeerLength {
        /// Length of the address.
        found: usize,
    },
    /// The part before `@` is no public key.
    #[error("invalid key before '@'; write KEY@HOST:PORT, as the peer prints it")]
    PeerKey,
    /// The part after `@` is no host with a port.
    #[error("invalid address after '@'; write a host and a port, like 203.0.113.7:26656")]
    PeerSocket,
    /// The address has no `@` and does not begin with a host.
    #[error("invalid peer address; write KEY@HOST:PORT, as the peer prints it")]
    PeerHost,
    /// The host is not followed by a port.
    #[error("invalid port after the host; write it like /tcp/26656 or /udp/26656, from 1 to 65535")]
    PeerPort,
    /// The transport between port and peer id is unknown.
    #[error("unknown transport between port and peer id; use quic-v1, ws, wss, tls, noise or none")]
    PeerTransport,
    /// The address does not end with a peer id.
    #[error("invalid peer id; end the address with /p2p/12D3KooW…, or write KEY@HOST:PORT")]
    PeerId,
    /// Two bootstrap peers have the same address.
    #[error("duplicate address: bootstrap[{first}] has it too; remove one")]
    DuplicatePeer {
        /// Index of the first entry.
        first: usize,
    },
}

fn remedy(suggestion: Option<&'static str>) -> String {
    match suggestion {
        Some(key) => format!("did you mean '{key}'?"),
        None => "remove it".to_owned(),
    }
}

fn known_kinds() -> String {
    let [others @ .., last] = ConsensusKind::ALL.map(ConsensusKind::as_str);
    format!("{} or {last}", others.join(", "))
}
