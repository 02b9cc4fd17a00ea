//! `pyralog zk rollup …`
//!
//! Failure model: the sequencer is untrusted. A payment counts as settled only when the node shows it in a
//! batch on the chain. A node that lies can show wrong balances, but cannot redirect a payment.

mod batches;
mod payment;

use pyralog_api::PyralogClient;
use pyralog_chain::rollup::PriorityRequest;
use pyralog_genesis::{format_period, format_time};
use pyralog_primitives::action::Name;
use pyralog_primitives::rollup::RollupAction;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{Address, Amount, LeafIndex, RollupAccountId};
use pyralog_rollup::{BatchError, InvalidState, RollupReplica};
use pyralog_terminal::format_table;
use pyralog_zk::rollup::{RollupSigner, TransitionError};
use serde_json::json;

use super::transactions::{send, send_all};
use crate::args::{RequestOptions, RollupCommand};
use crate::context::Context;
use crate::error::CliError;
use crate::sending::Signer;
use pyralog_sdk::Timeout;
use pyralog_sdk::queries::{fetch_value, find_statement};
use pyralog_sdk::rollup::{Rollup, action};

/// Error of a rollup command.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RollupError {
    #[error("{0} has no account in this rollup; its owner must run `pyralog zk rollup register`")]
    NotRegistered(Address),
    #[error(
        "the rollup account of {0} is registered with a different key than the derived one; use `pyralog zk rollup force-withdraw`"
    )]
    KeyMismatch(Address),
    #[error("the sequencer has until {0} to process the oldest request; retry then")]
    NotOverdue(String),
    #[error(
        "each deposit and forced withdrawal in this rollup costs {fee} tokens, above the limit of {max}; to accept that, raise --request-fee-max"
    )]
    RequestFeeTooHigh { fee: Amount, max: Amount },
    #[error("amount and fee must be below 2^62 units")]
    OutOfRange,
    #[error(
        "the sequencer rejects the transaction: {0}
It can still include the signed transaction, so check `pyralog zk rollup balance` before you pay again"
    )]
    Rejected(String),
    #[error(
        "the chain has settled another transaction of the sender with the same nonce; this one can no longer settle"
    )]
    Replaced,
    #[error(
        "the transaction is not settled after {waited}: {status}
It may settle later, so check `pyralog zk rollup balance` before you pay again. To exit without the sequencer, \
         run `pyralog zk rollup force-withdraw`"
    )]
    Timeout { waited: Timeout, status: String },
    #[error(transparent)]
    Transition(#[from] TransitionError),
    #[error(transparent)]
    InvalidState(#[from] InvalidState),
    #[error(transparent)]
    Batch(#[from] BatchError),
}

impl From<InvalidState> for CliError {
    fn from(error: InvalidState) -> Self {
        RollupError::from(error).into()
    }
}

pub(super) fn run(verb: &RollupCommand, context: &Context<'_>) -> Result<(), CliError> {
    match verb {
        RollupCommand::Create {
            rollup,
            kind,
            inclusion_delay,
            request_fee,
            sending,
        } => {
            let kind = kind.relation_kind();
            let what = format!("statement of the kind {kind}");
            let create = RollupAction::Create {
                statement: find_statement(&context.node()?, &what, |statement| {
                    statement.kind == kind
                })?
                .id,
                inclusion_delay: *inclusion_delay,
                request_fee: *request_fee,
            };
            send(action(rollup, create), None, sending, context)
        }
        RollupCommand::Register { rollup, sending } => {
            register_and_deposit(rollup, None, sending, context)
        }
        RollupCommand::Deposit {
            rollup,
            amount,
            sending,
        } => register_and_deposit(rollup, Some(*amount), sending, context),
        RollupCommand::Transfer {
            rollup,
            to,
            payment,
        } => payment::pay(rollup, Some(to), payment, context),
        RollupCommand::Withdraw { rollup, payment } => payment::pay(rollup, None, payment, context),
        RollupCommand::ForceWithdraw { rollup, sending } => {
            check_request_fee(&Rollup::open(context.node()?, rollup)?, sending)?;
            send(
                action(rollup, RollupAction::ForceWithdrawal),
                None,
                &sending.transaction,
                context,
            )
        }
        RollupCommand::Settle(args) => batches::settle(args, context),
        RollupCommand::Balance { rollup, owner } => {
            let replica = Rollup::open(context.node()?, rollup)?.replicate()?;
            let id = account_id(&replica, owner.address(|| context.keyring())?)?;
            let (balance, nonce) = (replica.account(id).balance(), replica.account(id).nonce());
            let pending = replica
                .pending()
                .iter()
                .filter(|request| request.account == id)
                .count();
            let tokens = format!("{balance} tokens");
            let text = format_table(&[
                ("balance", &tokens),
                ("account", &id),
                ("nonce", &nonce),
                ("pending requests", &pending),
            ]);
            let view = json!({ "balance": balance, "account": id, "nonce": nonce, "pending_requests": pending });
            Ok(context.console.print(&text, &view)?)
        }
        RollupCommand::Show { rollup } => show(&Rollup::open(context.node()?, rollup)?, context),
    }
}

fn account_id(replica: &RollupReplica, owner: Address) -> Result<RollupAccountId, RollupError> {
    replica.find(owner).ok_or(RollupError::NotRegistered(owner))
}

fn register_and_deposit(
    name: &Name,
    deposit: Option<Amount>,
    options: &RequestOptions,
    context: &Context<'_>,
) -> Result<(), CliError> {
    let (rollup, sending) = (Rollup::open(context.node()?, name)?, &options.transaction);
    check_request_fee(&rollup, options)?;
    let key = Signer::find(&sending.from, || context.keyring())?
        .unlock(sending.password_file(), context.console)?;
    let id_key = StateKey::RollupAccountId {
        rollup: name.clone(),
        owner: key.public_key().address(),
    };
    let mut actions = Vec::new();
    if deposit.is_none()
        || rollup
            .node
            .request(|client| client.state(id_key, None))?
            .value
            .is_none()
    {
        let key = RollupSigner::new(rollup.system, &key).key();
        actions.push(action(name, RollupAction::Register { key }));
    }
    if let Some(amount) = deposit {
        actions.push(action(name, RollupAction::Deposit { amount }));
    }
    send_all(actions, None, Some(key), sending, context)
}

/// Checks the fee before the user signs. It cannot change afterwards.
fn check_request_fee(rollup: &Rollup, options: &RequestOptions) -> Result<(), RollupError> {
    let (fee, max) = (rollup.state.request_fee, options.request_fee_max);
    if fee > max {
        return Err(RollupError::RequestFeeTooHigh { fee, max });
    }
    Ok(())
}

fn show(rollup: &Rollup, context: &Context<'_>) -> Result<(), CliError> {
    let state = &rollup.state;
    let pending = match state
        .request_count
        .get()
        .saturating_sub(state.processed_count.get())
    {
        0 => "0".to_owned(),
        count => {
            let index = LeafIndex::new(state.processed_count.get());
            let key = StateKey::RollupRequest {
                rollup: rollup.name.clone(),
                index,
            };
            let oldest: PriorityRequest = fetch_value(&rollup.node, key, "request")?;
            format!(
                "{count}, the oldest due at {}",
                format_time(oldest.deadline)
            )
        }
    };
    let text = format_table(&[
        (
            "statement",
            &format!(
                "{} ({})",
                state.statement,
                crate::describe::sanitize(&rollup.statement.kind)
            ),
        ),
        ("sequencer", &state.sequencer),
        ("inclusion delay", &format_period(state.inclusion_delay)),
        ("request fee", &format!("{} tokens", state.request_fee)),
        ("locked", &format!("{} tokens", state.balance)),
        ("accounts", &state.account_count),
        ("batches", &state.batch_count),
        ("pending requests", &pending),
    ]);
    Ok(context.console.print(&text, state)?)
}
