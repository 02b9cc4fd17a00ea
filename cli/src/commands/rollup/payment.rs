//! `pyralog zk rollup transfer` and `withdraw`: sends a transaction to the sequencer until the chain has settled it.

use std::time::{Duration, Instant};

use jsonrpsee::core::ClientError;
use jsonrpsee::core::client::ClientT;
use pyralog_api::PyralogClient;
use pyralog_primitives::action::Name;
use pyralog_primitives::rollup::{RollupOperation, RollupTransaction};
use pyralog_rollup::SignedTransaction;
use pyralog_terminal::format_table;
use pyralog_zk::rollup::{RollupSigner, Transition};
use serde_json::json;

use super::{RollupError, account_id};
use crate::account_ref::AccountRef;
use crate::args::RollupPayment;
use crate::context::Context;
use crate::describe::sanitize;
use crate::error::CliError;
use crate::sending::{Network, Signer};
use pyralog_sdk::rollup::Rollup;
use pyralog_sdk::rollup::{CODE_INVALID, SUBMIT_METHOD};
use pyralog_sdk::{NodeClient, root_cause};
use pyralog_sdk::{NodeEndpoint, UrlSource};

/// Interval at which the command resends the transaction and reads the chain. A restarted sequencer has lost
/// its mempool.
const RESEND_INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn pay(
    name: &Name,
    to: Option<&AccountRef>,
    args: &RollupPayment,
    context: &Context<'_>,
) -> Result<(), CliError> {
    let (rollup, console) = (Rollup::open(context.node()?, name)?, context.console);
    let network = Network::of(&rollup.node.request(PyralogClient::node_status)?);
    network.check_development_keys(&rollup.node, to.into_iter().chain([&args.from]))?;
    let key = Signer::find(&args.from, || context.keyring())?
        .unlock(args.password.password_file.as_ref(), console)?;
    let (owner, mut replica) = (key.public_key().address(), rollup.replicate()?);
    let from = account_id(&replica, owner)?;
    let to = to.map(|to| to.address(|| context.keyring())).transpose()?;
    let transaction = RollupTransaction {
        from,
        to: to.map(|to| account_id(&replica, to)).transpose()?,
        amount: args.amount,
        fee: args.fee,
        nonce: replica.account(from).nonce(),
    };
    let operation = RollupOperation::Transaction(transaction);
    let transition = Transition::new(rollup.system, &operation).ok_or(RollupError::OutOfRange)?;
    replica
        .account(from)
        .after_debit(&transition)
        .map_err(RollupError::from)?;
    let secret = RollupSigner::new(rollup.system, &key);
    let sender = replica
        .signer_data(&transaction)
        .filter(|sender| sender.key == secret.key());
    let signature = secret.sign(
        &transaction,
        sender.ok_or(RollupError::KeyMismatch(owner))?.context,
    );
    let signed = SignedTransaction {
        transaction,
        signature: signature.ok_or(RollupError::OutOfRange)?,
    };

    let sequencer = NodeClient::new(
        NodeEndpoint {
            url: args.sequencer.clone(),
            origin: UrlSource::Flag,
        },
        None,
    )?;
    let start = Instant::now();
    loop {
        let status = send(&sequencer, signed)?;
        console.progress(format_args!(
            "waiting for a batch: {}s of {}",
            start.elapsed().as_secs(),
            args.timeout
        ));
        std::thread::sleep(RESEND_INTERVAL);
        let update = rollup.fetch_update(replica.state());
        console.clear_progress();
        let status = match update {
            Ok(update) => {
                replica.apply(&update)?;
                if update.operations.contains(&operation) {
                    break;
                }
                if replica.account(from).nonce() > transaction.nonce {
                    return Err(RollupError::Replaced.into());
                }
                status
            }
            Err(error) => error.to_string(),
        };
        if start.elapsed() >= args.timeout.get() {
            return Err(RollupError::Timeout {
                waited: args.timeout,
                status,
            }
            .into());
        }
    }
    let balance = replica.account(from).balance();
    let text = format_table(&[
        ("status", &"settled"),
        ("balance", &format!("{balance} tokens")),
    ]);
    Ok(console.print(
        &text,
        &json!({ "transaction": transaction, "balance": balance }),
    )?)
}

/// Sends a transaction, and describes the response. Fails only if the sequencer rejects it for good.
fn send(sequencer: &NodeClient, signed: SignedTransaction) -> Result<String, RollupError> {
    let response = sequencer
        .request(|client| async { Ok(client.0.request::<(), _>(SUBMIT_METHOD, [signed]).await) });
    let url = sequencer.url();
    Ok(match response {
        Ok(Ok(())) => "the sequencer has accepted it".to_owned(),
        Ok(Err(ClientError::Call(error))) if error.code() == CODE_INVALID => {
            return Err(RollupError::Rejected(sanitize(error.message())));
        }
        Ok(Err(ClientError::Call(error))) => {
            format!("the sequencer responds: {}", sanitize(error.message()))
        }
        Ok(Err(error)) => format!(
            "cannot reach the sequencer at {url} ({})",
            sanitize(&root_cause(&error))
        ),
        Err(_) => format!("the sequencer at {url} does not respond"),
    })
}
