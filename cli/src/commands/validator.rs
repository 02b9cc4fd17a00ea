//! `pyralog validator …`: registers and manages validators.

use pyralog_api::PyralogClient;
use pyralog_chain::ValidatorSets;
use pyralog_chain::membership::ValidatorStatus;
use pyralog_genesis::{MembershipParameters, format_time};
use pyralog_primitives::Amount;
use pyralog_primitives::action::Action;
use pyralog_primitives::staking::{Registration, StakingAction};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{Address, VotingPower};
use pyralog_terminal::{Row, format_rows, genesis};
use serde_json::json;

use super::membership_state::MembershipState;
use super::transactions::send;
use super::{guard, json_file};
use crate::account_ref::AccountRef;
use crate::args::ValidatorCommand;
use crate::context::Context;
use crate::error::CliError;
use crate::sending::Signer;

pub(super) fn run(verb: &ValidatorCommand, context: &Context<'_>) -> Result<(), CliError> {
    let console = context.console;
    let address = |account: &AccountRef| account.address(|| context.keyring());
    match verb {
        ValidatorCommand::Stake(verb) => super::stake::run(verb, context),
        ValidatorCommand::Evidence(verb) => super::evidence::run(verb, context),
        ValidatorCommand::Guard(verb) => guard::run(verb, context),
        ValidatorCommand::Status { validator } => show_status(address(validator)?, context),
        ValidatorCommand::Create(args) => {
            let operator = address(&args.sending.from)?;
            let signer = Signer::find(&args.key, || context.keyring())?;
            let genesis = context.node()?.request(PyralogClient::node_status)?.genesis;
            let password_file = args
                .key_password_file
                .as_ref()
                .or(args.sending.password_file());
            let key = signer.unlock(password_file, console)?;
            let action = StakingAction::CreateValidator {
                registration: Box::new(Registration::sign(
                    genesis,
                    args.name.clone(),
                    &key,
                    operator,
                )),
                commission: args.commission,
                amount: args.stake,
            };
            send(
                Action::Staking(action),
                Some(&args.key),
                &args.sending,
                context,
            )
        }
        ValidatorCommand::Edit(args) => {
            let action = StakingAction::EditValidator {
                validator: address(&args.validator)?,
                name: args.name.clone(),
                commission: args.commission,
            };
            send(Action::Staking(action), None, &args.sending, context)
        }
        ValidatorCommand::Unjail { validator, sending } => {
            let validator = address(validator)?;
            send(
                Action::Staking(StakingAction::Unjail { validator }),
                None,
                sending,
                context,
            )
        }
        ValidatorCommand::SignRegistration(args) => {
            let genesis = genesis::read(&args.genesis, console)?;
            args.key.check_chain(genesis.chain_id())?;
            args.operator.check_chain(genesis.chain_id())?;
            let operator = address(&args.operator)?;
            let signer = Signer::find(&args.key, || context.keyring())?;
            let key = signer.unlock(args.password.password_file.as_ref(), console)?;
            let registration =
                Registration::sign(genesis.hash(), args.name.clone(), &key, operator);
            json_file::write(&args.file, &registration, console)
        }
    }
}

fn show_status(validator: Address, context: &Context<'_>) -> Result<(), CliError> {
    let state = MembershipState::open(context)?;
    let record = state.validator(validator)?;
    let sets: ValidatorSets = state.require(StateKey::ValidatorSets, "the validator sets")?;
    let member = sets.current.member(&validator);
    let power = member.map_or(VotingPower::new(0), |member| member.power);
    let status = match record.status {
        ValidatorStatus::Candidate if member.is_some() => "active".to_owned(),
        ValidatorStatus::Candidate => match &state.membership.parameters {
            MembershipParameters::Stake(parameters) => format!(
                "candidate, not in the validator set; next election at height {}",
                (state.height.get() + 1).next_multiple_of(parameters.epoch_blocks.get())
            ),
            MembershipParameters::Members(_) => "candidate, not in the validator set".to_owned(),
        },
        ValidatorStatus::Jailed { until } => {
            format!("jailed; can unjail from {}", format_time(until))
        }
        ValidatorStatus::Inactive => "inactive; delegate more, then unjail it".to_owned(),
        other => other.as_str().to_owned(),
    };
    let mut rows: Vec<Row> = vec![
        ("validator", validator.to_string()),
        ("name", record.name.to_string()),
        ("operator", record.operator.to_string()),
        ("status", status),
        (
            "voting power",
            format!("{power} of {}", sets.current.total_power()),
        ),
    ];
    if let MembershipParameters::Stake(parameters) = &state.membership.parameters {
        let window = parameters.downtime_window_blocks;
        let missed = record.missed_at(state.height, parameters);
        rows.extend([
            ("stake", format!("{} tokens", record.stake)),
            (
                "commission",
                record.effective_commission(parameters).to_string(),
            ),
            (
                "missed",
                format!(
                    "{missed} blocks in this window of {window}; jail after {}",
                    parameters
                        .downtime_missed_max
                        .of(Amount::new(window.get().into()))
                        .get()
                ),
            ),
        ]);
    }
    if let Some(slash) = record.slash {
        let (fraction, height) = (slash.fraction, slash.offence_height);
        rows.push((
            "slashed",
            format!("{fraction} for double-signing at height {height}"),
        ));
    }
    rows.push(("height", state.height.to_string()));
    let view = json!({ "address": validator, "power": power, "validator": record, "height": state.height });
    Ok(context.console.print(&format_rows(&rows), &view)?)
}
