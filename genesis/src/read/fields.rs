//! Reads the fields of a document.

use pyralog_primitives::action::Name;
use pyralog_primitives::text::HexError;
use pyralog_primitives::{Address, AddressError, BasisPoints, ParameterValue, TimestampMs};
use toml::de::DeValue;

use super::section::{Key, Section, as_text, read_number, wrong_type};
use super::source::Document;
use crate::application::{AbciApplication, BLOCK_GAS_MAX};
use crate::collector::ErrorCollector;
use crate::consensus::ConsensusKind;
use crate::draft::{AccountDraft, ConsensusDraft, GenesisDraft, MembershipDraft, ValidatorDraft};
use crate::encoding::FORMAT;
use crate::limits::{Limit, PARAMETER_LIMITS, TRUSTING_PERIOD};
use crate::membership::{MembershipKind, ParameterRange};
use crate::names::{ChainId, ValidatorName};
use crate::peer::PeerAddress;
use crate::problem::Problem;
use crate::quantity::{parse_amount, parse_percentage};
use crate::rules::trusting_period_max;
use crate::time::parse_time;

macro_rules! keys {
    ($($constant:ident: $name:literal = $example:literal;)*) => {
        $(const $constant: Key = Key { name: $name, example: $example };)*
    };
}

keys! {
    FORMAT_KEY: "format" = "format = 1";
    CHAIN_ID: "chain_id" = "chain_id = \"my-network\"";
    TIME: "time" = "time = \"2026-11-21T00:00:00Z\"";
    CONSENSUS: "consensus" = "[consensus] and below it kind = \"tendermint\"";
    KIND: "kind" = "kind = \"tendermint\"";
    PARAMETERS_KEY: "parameters" = "[parameters]";
    ACCOUNTS: "accounts" = "[[accounts]]";
    ADDRESS: "address" = "address = \"pyr1…\"";
    BALANCE: "balance" = "balance = \"1000.5\"";
    VALIDATORS: "validators" = "[[validators]]";
    NAME: "name" = "name = \"alice\"";
    PUBLIC_KEY: "public_key" = "public_key = \"64 hex digits\"";
    STAKE: "stake" = "stake = \"100\"";
    POSSESSION: "possession" = "possession = \"128 hex digits\"";
    OPERATOR: "operator" = "operator = \"pyr1…\"";
    COMMISSION: "commission" = "commission = \"5%\"";
    MEMBERSHIP: "membership" = "[membership] and below it kind = \"stake\"";
    MEMBERSHIP_KIND: "kind" = "kind = \"stake\"";
    APPLICATION: "application" = "[application]";
    STATE_SHA256: "state_sha256" = "state_sha256 = \"64 hex digits\"";
    BOUNDS: "bounds" = "[bounds]";
    NETWORK: "network" = "[network]";
    BOOTSTRAP: "bootstrap" = "bootstrap = [\"KEY@203.0.113.7:26656\"]";
}

/// Reads all readable fields. Returns `None` if the document has another format version,
/// because its keys may have another meaning.
pub(crate) fn read_draft(
    document: &Document<'_>,
    report: &mut ErrorCollector<'_>,
) -> Option<GenesisDraft> {
    let root = Section::root(document.root());
    let format = root.required(FORMAT_KEY, report);
    if let Some(value) = format {
        let problem = check_format(value.get_ref()).err();
        if let Some(problem) = problem {
            report.report(&root.field_path(FORMAT_KEY.name), problem);
            return None;
        }
    }
    let known = [
        FORMAT_KEY,
        CHAIN_ID,
        TIME,
        CONSENSUS,
        PARAMETERS_KEY,
        ACCOUNTS,
        VALIDATORS,
        NETWORK,
        MEMBERSHIP,
        BOUNDS,
        APPLICATION,
    ];
    root.check_keys(&known.map(|key| key.name), report);
    let accounts = root.items(ACCOUNTS, report);
    let validators = root.items(VALIDATORS, report);
    let membership = read_membership(&root, report);
    Some(GenesisDraft {
        chain_id: root.parsed(CHAIN_ID, str::parse::<ChainId>, report),
        time: read_time(document, &root, report),
        consensus: read_consensus(&root, report),
        parameters: read_parameters(&root, membership.as_ref(), report),
        membership,
        application: read_application(&root, report),
        accounts: accounts
            .into_iter()
            .map(|item| read_account(item, report))
            .collect(),
        validators: validators
            .into_iter()
            .map(|item| read_validator(item, report))
            .collect(),
        bootstrap: read_bootstrap(&root, report),
    })
}

fn check_format(value: &DeValue<'_>) -> Result<(), Problem> {
    let integer = value
        .as_integer()
        .ok_or_else(|| wrong_type(FORMAT_KEY.example, value))?;
    let found = u8::from_str_radix(integer.as_str(), integer.radix());
    if found == Ok(FORMAT) {
        Ok(())
    } else {
        Err(Problem::UnknownFormat)
    }
}

/// Reads a date-time, quoted or unquoted.
fn read_time(
    document: &Document<'_>,
    root: &Section<'_>,
    report: &mut ErrorCollector<'_>,
) -> Option<TimestampMs> {
    let value = root.required(TIME, report)?;
    let time = match value.get_ref() {
        DeValue::Datetime(_) => parse_time(document.source_text(value.span())),
        other => as_text(other, TIME.example).and_then(parse_time),
    };
    report.check_result(&root.field_path(TIME.name), time)
}

fn read_consensus(root: &Section<'_>, report: &mut ErrorCollector<'_>) -> Option<ConsensusDraft> {
    root.required(CONSENSUS, report)?;
    let section = root.table(CONSENSUS, report)?;
    let kind = section.parsed(KIND, parse_kind, report)?;
    let keys_of = |kind: ConsensusKind| kind.limits().iter().map(|limit| limit.key);
    let mut known: Vec<&str> = keys_of(kind).collect();
    known.push(KIND.name);
    // Keys of other consensus kinds have a separate error.
    let others = ConsensusKind::ALL.into_iter().flat_map(keys_of);
    let foreign: Vec<&str> = others.filter(|key| !known.contains(key)).collect();
    for key in section.keys().filter(|key| foreign.contains(key)) {
        let problem = Problem::KeyOfOtherKind { kind };
        report.report(&section.field_path(key.to_owned()), problem);
    }
    section.check_keys_except(&foreign, &known, report);
    let limits = kind.limits().iter();
    let numbers = limits.map(|limit| section.number(limit, report)).collect();
    Some(ConsensusDraft { kind, numbers })
}

fn parse_kind(text: &str) -> Result<ConsensusKind, Problem> {
    if text == "gossip" {
        return Err(Problem::GossipKind);
    }
    if ["snark-rollup", "stark-rollup"].contains(&text) {
        return Err(Problem::RollupKind);
    }
    ConsensusKind::from_name(text).ok_or(Problem::UnknownKind)
}

fn read_parameters(
    root: &Section<'_>,
    membership: Option<&MembershipDraft>,
    report: &mut ErrorCollector<'_>,
) -> [Option<u128>; PARAMETER_LIMITS.len()] {
    let section = root.table(PARAMETERS_KEY, report);
    if let Some(section) = &section {
        section.check_keys(
            &PARAMETER_LIMITS.each_ref().map(|limit: &Limit| limit.key),
            report,
        );
    }
    let trust_max = membership.and_then(|draft| trusting_period_max(draft.kind, &draft.numbers));
    PARAMETER_LIMITS
        .each_ref()
        .map(|limit| match (&section, trust_max) {
            (Some(section), _) if section.get(limit.key).is_some() => section.number(limit, report),
            (_, Some(max)) if limit.key == TRUSTING_PERIOD.key => {
                Some(max.min(limit.default_number()))
            }
            _ => Some(limit.default_number()),
        })
}

fn read_application(
    root: &Section<'_>,
    report: &mut ErrorCollector<'_>,
) -> Option<AbciApplication> {
    let section = root.table(APPLICATION, report)?;
    section.check_keys(&[NAME.name, STATE_SHA256.name, BLOCK_GAS_MAX.key], report);
    let name = section.parsed(
        NAME,
        |text| text.parse().map_err(|_| Problem::ApplicationName),
        report,
    );
    let state_sha256 = section
        .get(STATE_SHA256.name)
        .and_then(|_| section.parsed(STATE_SHA256, parse_hex, report));
    let block_gas_max = section
        .number(&BLOCK_GAS_MAX, report)?
        .try_into()
        .unwrap_or(u64::MAX);
    Some(AbciApplication {
        name: name?,
        state_sha256,
        block_gas_max,
    })
}

/// Reads the sections `[membership]` and `[bounds]`. Returns `None` if there are none.
fn read_membership(root: &Section<'_>, report: &mut ErrorCollector<'_>) -> Option<MembershipDraft> {
    if root.get(BOUNDS.name).is_some() {
        root.required(MEMBERSHIP, report)?;
    }
    let section = root.table(MEMBERSHIP, report)?;
    let parse_kind = |text: &str| {
        let mut kinds = MembershipKind::ALL.into_iter();
        let kind = kinds.find(|kind| kind.as_str() == text);
        kind.ok_or(Problem::UnknownMembership)
    };
    let kind = section.parsed(MEMBERSHIP_KIND, parse_kind, report)?;
    let keys = kind.limits().iter().map(|limit| limit.key);
    let known: Vec<&str> = keys.chain([MEMBERSHIP_KIND.name]).collect();
    section.check_keys(&known, report);
    let limits = kind.limits().iter();
    let numbers = limits.map(|limit| section.number(limit, report)).collect();
    let bounds = root.table(BOUNDS, report);
    let bounds = bounds.map(|section| read_bounds(&section, kind, report));
    Some(MembershipDraft {
        kind,
        numbers,
        bounds: bounds.unwrap_or_default(),
    })
}

fn read_bounds(
    section: &Section<'_>,
    kind: MembershipKind,
    report: &mut ErrorCollector<'_>,
) -> Vec<ParameterRange> {
    let known: Vec<&str> = kind.all_limits().map(|limit| limit.key).collect();
    section.check_keys(&known, report);
    let mut bounds = Vec::new();
    for limit in kind.all_limits() {
        let Some(value) = section.get(limit.key) else {
            continue;
        };
        let read = || {
            let ends = value.get_ref().as_array().map(AsRef::as_ref);
            let Some([min, max]): Option<&[toml::Spanned<DeValue<'_>>]> = ends else {
                return Err(Problem::BoundForm);
            };
            Ok(ParameterRange {
                name: Name::from_static(limit.key),
                min: ParameterValue::new(read_number(limit.unit, min.get_ref())?),
                max: ParameterValue::new(read_number(limit.unit, max.get_ref())?),
            })
        };
        bounds.extend(report.check_result(&section.field_path(limit.key), read()));
    }
    bounds.sort_by(|one, other| one.name.cmp(&other.name));
    bounds
}

fn read_account(section: Option<Section<'_>>, report: &mut ErrorCollector<'_>) -> AccountDraft {
    let Some(section) = section else {
        return AccountDraft::default();
    };
    section.check_keys(&[ADDRESS.name, BALANCE.name], report);
    AccountDraft {
        address: section.parsed(ADDRESS, parse_address, report),
        balance: section.parsed(BALANCE, parse_amount, report),
    }
}

fn read_validator(section: Option<Section<'_>>, report: &mut ErrorCollector<'_>) -> ValidatorDraft {
    let Some(section) = section else {
        return ValidatorDraft::default();
    };
    let known = [NAME, PUBLIC_KEY, STAKE, POSSESSION, OPERATOR, COMMISSION].map(|key| key.name);
    section.check_keys(&known, report);
    ValidatorDraft {
        name: section.parsed(NAME, str::parse::<ValidatorName>, report),
        public_key: section.parsed(PUBLIC_KEY, parse_hex, report),
        stake: section.parsed(STAKE, parse_amount, report),
        possession: section.parsed(POSSESSION, parse_hex, report),
        operator: section
            .get(OPERATOR.name)
            .and_then(|_| section.parsed(OPERATOR, parse_address, report)),
        commission: section
            .get(COMMISSION.name)
            .and_then(|_| section.parsed(COMMISSION, parse_percentage, report))
            .unwrap_or(BasisPoints::ZERO),
    }
}

fn read_bootstrap(root: &Section<'_>, report: &mut ErrorCollector<'_>) -> Vec<Option<PeerAddress>> {
    let Some(section) = root.table(NETWORK, report) else {
        return Vec::new();
    };
    section.check_keys(&[BOOTSTRAP.name], report);
    let peers = section.list(BOOTSTRAP, report).iter().enumerate();
    let peer = |(index, value): (usize, &toml::Spanned<DeValue<'_>>)| {
        let address =
            as_text(value.get_ref(), BOOTSTRAP.example).and_then(str::parse::<PeerAddress>);
        report.check_result(&section.field_path(BOOTSTRAP.name).index(index), address)
    };
    peers.map(peer).collect()
}

fn parse_address(text: &str) -> Result<Address, Problem> {
    text.parse().map_err(|error| match error {
        AddressError::Mistyped { .. } => Problem::AddressMistyped,
        AddressError::WrongPrefix { .. } => Problem::AddressForeign,
        AddressError::UpperCase { .. } => Problem::AddressUpperCase,
        AddressError::Length { bytes, .. } => Problem::AddressLength { bytes },
    })
}

fn parse_hex<T: std::str::FromStr<Err = HexError>>(text: &str) -> Result<T, Problem> {
    text.parse().map_err(Problem::Hex)
}
