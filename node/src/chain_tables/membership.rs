//! Rows of the tables about staking and governance.

use pyralog_chain::ChainConfig;
use pyralog_chain::membership::{
    DelegatorState, Economy, ProposalState, UnbondingTarget, ValidatorState, ValidatorStatus,
    VoteState,
};
use pyralog_chain::shielded::ShieldedPool;
use pyralog_primitives::state::{ChainState, StateKey};
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Address, Amount};
use pyralog_store::StateKind;
use pyralog_types::Datum;
use pyralog_types::storage::StorageError;

use super::contents::{
    Row, StateAt, VisitRow, amount, decode, json, number, small_number, text, time,
};
use super::definitions::ChainTable;

type Rows = Result<Vec<Row>, StorageError>;

/// Passes all rows of one of these tables to `visit`, in any order.
pub(super) fn all_rows(
    table: ChainTable,
    state: StateAt<'_>,
    visit: VisitRow<'_>,
) -> Result<(), StorageError> {
    let kind = match table {
        ChainTable::Registrations => StateKind::Validator,
        ChainTable::Delegations | ChainTable::Unbondings => StateKind::Delegator,
        ChainTable::Proposals => StateKind::Proposal,
        ChainTable::Votes => StateKind::Vote,
        _ => {
            let rows = match table {
                ChainTable::Parameters => parameter_rows(state)?,
                _ => supply_rows(state)?,
            };
            let _ = rows.into_iter().try_for_each(visit);
            return Ok(());
        }
    };
    state.scan(kind, visit, |key, value| {
        state_rows(table, state, key, value)
    })
}

fn state_rows(table: ChainTable, state: StateAt<'_>, key: &StateKey, value: &StateValue) -> Rows {
    let row = match *key {
        StateKey::Delegator { delegator } if table == ChainTable::Delegations => {
            return delegation_rows(state, delegator, &decode(value)?);
        }
        StateKey::Delegator { delegator } => {
            return unbonding_rows(state, delegator, &decode(value)?);
        }
        StateKey::Validator { validator } => {
            let record: ValidatorState = decode(value)?;
            vec![
                text(validator),
                text(&record.name),
                text(record.operator),
                text(record.status.as_str()),
                amount(record.stake)?,
                small_number(record.commission.get()),
                amount(record.rewards)?,
                match record.status {
                    ValidatorStatus::Jailed { until } => time(until),
                    _ => Datum::Null,
                },
                small_number(record.slash.map_or(0, |slash| slash.fraction.get())),
            ]
        }
        StateKey::Proposal { proposal } => {
            let record: ProposalState = decode(value)?;
            let totals = record.totals;
            vec![
                number(proposal.get()),
                text(&record.title),
                text(record.proposer),
                json(&record.content)?,
                text(record.status.as_str()),
                time(record.voting_end),
                amount(record.deposit)?,
                amount(totals.yes)?,
                amount(totals.no)?,
                amount(totals.abstain)?,
                amount(totals.veto)?,
                amount(totals.eligible)?,
            ]
        }
        StateKey::Vote { proposal, voter } => {
            let VoteState { option } = decode(value)?;
            vec![number(proposal.get()), text(voter), text(option.as_str())]
        }
        _ => return Ok(Vec::new()),
    };
    Ok(vec![row])
}

fn read_validator(state: StateAt<'_>, validator: Address) -> Result<ValidatorState, StorageError> {
    let record = state.read(&StateKey::Validator { validator })?;
    record.ok_or_else(|| StorageError::new("a delegation refers to an unknown validator"))
}

fn delegation_rows(state: StateAt<'_>, delegator: Address, account: &DelegatorState) -> Rows {
    let rows = account.delegations.iter().map(|delegation| {
        let record = read_validator(state, delegation.validator)?;
        Ok(vec![
            text(delegator),
            text(delegation.validator),
            amount(record.tokens_from_shares(delegation.shares))?,
            amount(record.rewards_of(delegation))?,
        ])
    });
    rows.collect()
}

fn unbonding_rows(state: StateAt<'_>, delegator: Address, account: &DelegatorState) -> Rows {
    let rows = account
        .unbondings
        .iter()
        .enumerate()
        .map(|(position, entry)| {
            let (destination, tokens) = match entry.target {
                UnbondingTarget::Account { amount } => (Datum::Null, amount),
                UnbondingTarget::Validator {
                    destination,
                    shares,
                } => (
                    text(destination),
                    read_validator(state, destination)?.tokens_from_shares(shares),
                ),
            };
            let remaining =
                entry.remaining(tokens.get(), read_validator(state, entry.source)?.slash);
            Ok(vec![
                text(delegator),
                small_number(position),
                text(entry.source),
                destination,
                amount(Amount::new(remaining))?,
                number(entry.completion_height.get()),
                time(entry.completion_time),
            ])
        });
    rows.collect()
}

fn parameter_rows(state: StateAt<'_>) -> Rows {
    let config = state.read::<ChainConfig>(&StateKey::Config)?;
    let entries = config.and_then(|config| Some(config.membership?.entries(&config.parameters)));
    let rows = entries.into_iter().flatten().map(|entry| {
        let [min, max] = entry
            .bounds
            .map_or([Datum::Null, Datum::Null], |ends| ends.map(text));
        vec![text(entry.name), text(entry.value), min, max]
    });
    Ok(rows.collect())
}

fn supply_rows(state: StateAt<'_>) -> Rows {
    let economy = state.read::<Economy>(&StateKey::Economy)?;
    let Some((economy, chain)) = economy.zip(state.read::<ChainState>(&StateKey::Chain)?) else {
        return Ok(Vec::new());
    };
    let pool = state.read::<ShieldedPool>(&StateKey::ShieldedPool)?;
    let supply = economy.supply(chain.burned);
    let totals = [
        ("supply", supply),
        ("issued", economy.issued),
        (
            "burned",
            economy.issued.checked_sub(supply).unwrap_or_default(),
        ),
        ("treasury", economy.treasury),
        ("deposits", economy.deposits),
        ("shielded", pool.map_or(Amount::ZERO, |pool| pool.balance)),
    ];
    totals
        .into_iter()
        .map(|(name, total)| Ok(vec![text(name), amount(total)?]))
        .collect()
}
