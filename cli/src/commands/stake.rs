//! `pyralog validator stake …`: delegates tokens.

use pyralog_chain::membership::{DelegatorState, UnbondingTarget, ValidatorStatus};
use pyralog_genesis::format_time;
use pyralog_primitives::action::Action;
use pyralog_primitives::staking::StakingAction;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{Address, Amount};
use pyralog_terminal::{Row, format_rows};
use serde_json::json;

use super::membership_state::MembershipState;
use super::transactions::send;
use crate::account_ref::AccountRef;
use crate::args::StakeCommand;
use crate::context::Context;
use crate::error::CliError;

pub(super) fn run(verb: &StakeCommand, context: &Context<'_>) -> Result<(), CliError> {
    let address = |account: &AccountRef| account.address(|| context.keyring());
    let (action, sending) = match verb {
        StakeCommand::Show { account } => return show(address(account)?, context),
        StakeCommand::Delegate {
            validator,
            amount,
            sending,
        } => {
            let (validator, amount) = (address(validator)?, *amount);
            let status = MembershipState::open(context)?.validator(validator)?.status;
            if status != ValidatorStatus::Candidate {
                let status = status.as_str();
                context.console.warn(format_args!(
                    "the validator is {status}, so its stake earns nothing"
                ));
            }
            (StakingAction::Delegate { validator, amount }, sending)
        }
        StakeCommand::Undelegate {
            validator,
            amount,
            sending,
        } => {
            let (validator, amount) = (address(validator)?, amount.amount);
            (StakingAction::Undelegate { validator, amount }, sending)
        }
        StakeCommand::Redelegate {
            source,
            destination,
            amount,
            sending,
        } => {
            let action = StakingAction::Redelegate {
                source: address(source)?,
                destination: address(destination)?,
                amount: amount.amount,
            };
            (action, sending)
        }
        StakeCommand::Withdraw(sending) => (StakingAction::WithdrawRewards, sending),
    };
    send(Action::Staking(action), None, sending, context)
}

fn show(delegator: Address, context: &Context<'_>) -> Result<(), CliError> {
    let state = MembershipState::open(context)?;
    let account = state.find(StateKey::Delegator { delegator }, "the delegations")?;
    let account: DelegatorState = account.unwrap_or_default();
    let mut rows: Vec<Row> = vec![("account", delegator.to_string())];
    let (mut delegations, mut unbondings) = (Vec::new(), Vec::new());
    for delegation in account.delegations.iter() {
        let (validator, record) = (delegation.validator, state.validator(delegation.validator)?);
        let (tokens, rewards) = (
            record.tokens_from_shares(delegation.shares),
            record.rewards_of(delegation),
        );
        let warning = match record.status {
            ValidatorStatus::Candidate => String::new(),
            status => format!(" ({})", status.as_str()),
        };
        rows.extend([
            (
                "delegation",
                format!("{tokens} tokens to {}{warning}", record.name),
            ),
            ("  validator", validator.to_string()),
            ("  rewards", format!("{rewards} tokens")),
        ]);
        delegations.push(json!({ "validator": validator, "stake": tokens, "rewards": rewards }));
    }
    for entry in account.unbondings.iter() {
        let (label, destination, tokens) = match entry.target {
            UnbondingTarget::Account { amount } => ("unbonding", None, amount),
            UnbondingTarget::Validator {
                destination,
                shares,
            } => (
                "redelegation",
                Some(destination),
                state.validator(destination)?.tokens_from_shares(shares),
            ),
        };
        let source = state.validator(entry.source)?;
        let amount = Amount::new(entry.remaining(tokens.get(), source.slash));
        let (height, time) = (entry.completion_height, entry.completion_time);
        rows.extend([
            (label, format!("{amount} tokens from {}", source.name)),
            (
                "  completes",
                format!("at height {height}, but not before {}", format_time(time)),
            ),
        ]);
        unbondings.push(json!({
            "validator": entry.source,
            "destination": destination,
            "amount": amount,
            "completion_height": height,
            "completion_time": time,
        }));
    }
    if rows.len() == 1 {
        rows.push(("delegation", "none".to_owned()));
    }
    rows.push(("height", state.height.to_string()));
    let view = json!({ "delegator": delegator, "delegations": delegations, "unbondings": unbondings, "height": state.height });
    Ok(context.console.print(&format_rows(&rows), &view)?)
}
