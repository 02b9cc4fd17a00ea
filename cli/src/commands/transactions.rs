//! `pyralog tx …`: sends transactions and shows their status.

use std::cell::OnceCell;

use pyralog_api::{NodeStatus, PyralogClient, SubmitResponse, TransactionStatus};
use pyralog_primitives::action::{Action, Name, SqlCommand, VALUE_BYTES_MAX, Value, Writers};
use pyralog_primitives::codec::List;
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::zk::StatementId;
use pyralog_primitives::{
    Address, Amount, ByteCount, Compute, GenesisHash, Height, Nonce, PublicKey, SecretKey,
    TransactionId,
};
use pyralog_tables::{ReaderSecret, SharedCommand};
use serde::Serialize;

use super::json_file;
use crate::account_ref::AccountRef;
use crate::args::{SendOptions, SendSql, TxCommand, WaitTransaction};
use crate::context::Context;
use crate::describe::{receipt_rows, status_rows};
use crate::error::CliError;
use crate::payload::PayloadSource;
use crate::sending::{Network, Signer, wait};
use pyralog_sdk::NodeClient;
use pyralog_sdk::sending::{
    Draft, SendError, TransactionRequest, WaitOptions, check_outcome, submit,
};
use pyralog_terminal::ConsoleError;
use pyralog_terminal::{Row, format_rows};

/// Maximum number of times that a transaction is signed if other programs use its nonce.
/// Of the programs that race, one succeeds in each attempt; if more run at once, pass
/// --nonce to each.
const ATTEMPT_COUNT_MAX: u32 = 5;

pub(super) fn run(verb: &TxCommand, context: &Context<'_>) -> Result<(), CliError> {
    match verb {
        TxCommand::Transfer(args) => {
            let to = args.to.address(|| context.keyring())?;
            let amount = args.amount;
            let action = Action::Transfer { to, amount };
            send(action, Some(&args.to), &args.sending, context)
        }
        TxCommand::Put(args) => {
            let action = Action::Put {
                namespace: args.namespace.clone(),
                key: args.key.0.clone(),
                value: read_payload(args.source(), &args.sending, context)?,
            };
            send(action, None, &args.sending, context)
        }
        TxCommand::Delete(args) => {
            let action = Action::Delete {
                namespace: args.namespace.clone(),
                key: args.key.0.clone(),
            };
            send(action, None, &args.sending, context)
        }
        TxCommand::OpenJournal(args) => {
            let writers = match &args.keeper {
                Some(keeper) => Writers::Keeper(keeper.address(|| context.keyring())?),
                None => args.writers,
            };
            let action = Action::OpenJournal {
                journal: args.journal.clone(),
                writers,
            };
            send(action, args.keeper.as_ref(), &args.sending, context)
        }
        TxCommand::SetKeeper(args) => {
            let keeper = args.keeper.address(|| context.keyring())?;
            let action = Action::SetKeeper {
                journal: args.journal.clone(),
                keeper,
            };
            send(action, Some(&args.keeper), &args.sending, context)
        }
        TxCommand::Append(args) => {
            let action = Action::Append {
                journal: args.journal.clone(),
                entry: read_payload(args.source(), &args.sending, context)?,
            };
            send(action, None, &args.sending, context)
        }
        TxCommand::Abci {
            transaction,
            file,
            sending,
        } => {
            let source = PayloadSource::new(transaction.as_deref(), file.as_deref());
            let transaction = read_payload(source, sending, context)?;
            send(Action::Abci { transaction }, None, sending, context)
        }
        TxCommand::PublishKey { database, sending } => publish_key(database, sending, context),
        TxCommand::Sql(args) => send_sql(args, context),
        TxCommand::Notarize(args) => {
            args.document.check_stdin(args.sending.password_file())?;
            let digest = args.document.digest()?;
            let action = Action::Notarize { digest };
            send(action, None, &args.sending, context)
        }
        TxCommand::VerifyProof {
            statement,
            file,
            log,
            sending,
        } => {
            let statement = StatementId::new(*statement);
            let proof = json_file::read(
                file,
                "pyralog zk export` or `pyralog prove range --export",
                context.console,
            )?;
            let action = match log.clone() {
                Some(log) => Action::AppendBatch {
                    log,
                    statement,
                    proof,
                },
                None => Action::VerifyProof { statement, proof },
            };
            send(action, None, sending, context)
        }
        TxCommand::Status(args) => show_status(args.transaction, context),
        TxCommand::Wait(args) => wait_for(args, context),
    }
}

/// Reads the payload of a transaction.
fn read_payload(
    source: PayloadSource<'_>,
    sending: &SendOptions,
    context: &Context<'_>,
) -> Result<Value, CliError> {
    source.check_stdin(sending.password_file())?;
    let bytes = match source.read(context.console, VALUE_BYTES_MAX) {
        Err(ConsoleError::TooLarge { .. }) => return Err(SendError::ValueTooLong.into()),
        read => read?,
    };
    Value::new(bytes.to_vec()).map_err(|_| SendError::ValueTooLong.into())
}

/// Output of a transaction, before or after it is sent.
#[derive(Serialize)]
struct DraftView {
    chain_id: String,
    genesis: GenesisHash,
    sender: Address,
    nonce: Nonce,
    valid_until: Height,
    bytes: ByteCount,
    compute_max: Compute,
    base_fee: Amount,
    fee_now: Amount,
    fee_max: Amount,
    tip: Amount,
    deposit: Amount,
    refund: Amount,
}

impl DraftView {
    fn of(draft: &Draft, network: Network) -> Self {
        let body = &draft.body;
        Self {
            chain_id: network.chain_id,
            genesis: body.genesis,
            sender: body.sender.address(),
            nonce: body.nonce,
            valid_until: body.valid_until,
            bytes: draft.bytes,
            compute_max: body.compute_max,
            base_fee: draft.simulated.base_fee,
            fee_now: draft.simulated.receipt.fee_paid,
            fee_max: body.fee_max,
            tip: body.tip,
            deposit: draft.simulated.deposit,
            refund: draft.simulated.refund,
        }
    }

    fn rows(&self) -> Vec<Row> {
        let mut rows = vec![
            ("network", format!("{} ({})", self.chain_id, self.genesis)),
            ("sender", self.sender.to_string()),
            ("nonce", self.nonce.to_string()),
            ("valid until", format!("height {}", self.valid_until)),
            ("fee now", format!("{} tokens", self.fee_now)),
            ("fee limit", format!("{} tokens", self.fee_max)),
        ];
        for (name, amount) in [("deposit", self.deposit), ("refund", self.refund)] {
            rows.extend((amount > Amount::ZERO).then(|| (name, format!("{amount} tokens"))));
        }
        rows
    }
}

#[derive(Serialize)]
struct DryRunView<'a> {
    sent: bool,
    #[serde(flatten)]
    draft: &'a DraftView,
    outcome: &'a Outcome,
}

#[derive(Serialize)]
struct SentView<'a> {
    sent: bool,
    /// Set if the node already had the transaction.
    known: bool,
    transaction: TransactionId,
    #[serde(flatten)]
    draft: &'a DraftView,
    status: Option<&'a TransactionStatus>,
}

/// Simulates, signs and submits a transaction with one action. `to` receives tokens or rights.
pub(super) fn send(
    action: Action,
    to: Option<&AccountRef>,
    sending: &SendOptions,
    context: &Context<'_>,
) -> Result<(), CliError> {
    send_all(vec![action], to, None, sending, context)
}

/// Returns the reason why an action would fail in the next block, if it would.
pub(super) fn simulated_failure(
    action: &Action,
    status: &NodeStatus,
    sending: &SendOptions,
    context: &Context<'_>,
) -> Result<Option<String>, CliError> {
    let signer = Signer::find(&sending.from, || context.keyring())?;
    let sign = |consent: &_| {
        Ok(signer
            .unlock(sending.password_file(), context.console)?
            .sign(consent))
    };
    match request(signer.public_key(), vec![action.clone()], sending).prepare(
        &context.node()?,
        status,
        sign,
    ) {
        Ok(_) => Ok(None),
        Err(CliError::Sdk(pyralog_sdk::Error::Send(error))) => match *error {
            SendError::WouldFail { reason, .. } => Ok(Some(reason)),
            error => Err(error.into()),
        },
        Err(error) => Err(error),
    }
}

/// Sends each action in a transaction of its own, so that one failure does not undo the others.
pub(super) fn send_each(
    actions: Vec<Action>,
    sending: &SendOptions,
    context: &Context<'_>,
) -> Result<(), CliError> {
    let signer = Signer::find(&sending.from, || context.keyring())?;
    let key = signer.unlock(sending.password_file(), context.console)?;
    actions
        .into_iter()
        .try_for_each(|action| send_all(vec![action], None, Some(key.clone()), sending, context))
}

fn request(sender: PublicKey, actions: Vec<Action>, sending: &SendOptions) -> TransactionRequest {
    TransactionRequest {
        sender,
        variable_compute: Compute::new(0),
        actions: List::new(actions).expect("commands send few actions"),
        tip: sending.tip,
        effort: sending.work_effort,
        fee_max: sending.fee_max,
        nonce: sending.nonce,
        valid_for: sending.valid_for,
    }
}

/// Sends a transaction with a few actions. `unlocked` is the sender's key, if the user has already entered
/// its password.
pub(super) fn send_all(
    actions: Vec<Action>,
    to: Option<&AccountRef>,
    unlocked: Option<SecretKey>,
    sending: &SendOptions,
    context: &Context<'_>,
) -> Result<(), CliError> {
    send_with_compute(actions, Compute::new(0), to, unlocked, sending, context)
}

fn publish_key(
    database: &Name,
    sending: &SendOptions,
    context: &Context<'_>,
) -> Result<(), CliError> {
    /// Enough to load the largest catalogue.
    const COMPUTE: Compute = Compute::new(11_000_000);
    let genesis = context.node()?.request(PyralogClient::node_status)?.genesis;
    let key = Signer::find(&sending.from, || context.keyring())?
        .unlock(sending.password_file(), context.console)?;
    let command = SharedCommand::PublishKey(
        ReaderSecret::derive(&key, genesis, database.as_str()).public_key(),
    );
    let action = Action::Sql {
        database: database.clone(),
        command: SqlCommand::new(command.encode()).expect("it is short"),
    };
    send_with_compute(vec![action], COMPUTE, None, Some(key), sending, context)
}

fn send_sql(args: &SendSql, context: &Context<'_>) -> Result<(), CliError> {
    let sending = &args.sending;
    let account = Signer::find(&sending.from, || context.keyring())?
        .public_key()
        .address();
    let (action, compute) = super::shared::prepare_action(
        &args.database,
        &args.statements,
        args.expect.as_deref(),
        args.url.as_ref(),
        account,
        context,
    )?;
    send_with_compute(vec![action], compute, None, None, sending, context)
}

/// Like [`send_all`], with compute for costs that depend on the state.
fn send_with_compute(
    actions: Vec<Action>,
    variable_compute: Compute,
    to: Option<&AccountRef>,
    unlocked: Option<SecretKey>,
    sending: &SendOptions,
    context: &Context<'_>,
) -> Result<(), CliError> {
    let signer = Signer::find(&sending.from, || context.keyring())?;
    let sender = TransactionSender {
        node: &context.node()?,
        request: TransactionRequest {
            variable_compute,
            ..request(signer.public_key(), actions, sending)
        },
        accounts: [Some(&sending.from), to].into_iter().flatten().collect(),
        signer,
        secret_key: unlocked.map_or_else(OnceCell::new, OnceCell::from),
        sending,
        context,
    };
    if sending.dry_run {
        return sender.dry_run();
    }
    let mut left = ATTEMPT_COUNT_MAX;
    loop {
        left -= 1;
        match sender.sign_and_submit() {
            Err(error) if left > 0 && sending.nonce.is_none() && error.is_nonce_race() => {
                context
                    .console
                    .info("another transaction used the nonce; signing again with the next one");
            }
            Ok((draft, submitted)) => return sender.print_result(&draft, &submitted),
            Err(error) => return Err(error),
        }
    }
}

/// Sends one transaction.
struct TransactionSender<'a> {
    node: &'a NodeClient,
    request: TransactionRequest,
    /// Sender and recipient.
    accounts: Vec<&'a AccountRef>,
    signer: Signer,
    /// Decrypted key. The user is asked for the password once, and only before the first
    /// signature.
    secret_key: OnceCell<SecretKey>,
    sending: &'a SendOptions,
    context: &'a Context<'a>,
}

impl TransactionSender<'_> {
    fn prepare(&self) -> Result<(Draft, Network), CliError> {
        let status = self.node.request(PyralogClient::node_status)?;
        let network = Network::of(&status);
        network.check_development_keys(self.node, self.accounts.iter().copied())?;
        let sign = |consent: &_| Ok::<_, CliError>(self.unlock()?.sign(consent));
        Ok((self.request.prepare(self.node, &status, sign)?, network))
    }

    fn unlock(&self) -> Result<&SecretKey, CliError> {
        if let Some(key) = self.secret_key.get() {
            return Ok(key);
        }
        let key = self
            .signer
            .unlock(self.sending.password_file(), self.context.console)?;
        Ok(self.secret_key.get_or_init(|| key))
    }

    fn dry_run(&self) -> Result<(), CliError> {
        let (draft, network) = self.prepare()?;
        let view = DraftView::of(&draft, network);
        let mut rows = view.rows();
        let receipt = &draft.simulated.receipt;
        // Skips the fee, which is in the rows above.
        let does = receipt_rows(receipt, None).into_iter().skip(1);
        rows.extend(does);
        self.context
            .console
            .info("simulation only; nothing was sent");
        let view = DryRunView {
            sent: false,
            draft: &view,
            outcome: &receipt.outcome,
        };
        Ok(self.context.console.print(&format_rows(&rows), &view)?)
    }

    /// Signs and submits the transaction.
    fn sign_and_submit(&self) -> Result<(DraftView, SubmitResponse), CliError> {
        let (mut draft, network) = self.prepare()?;
        let console = self.context.console;
        let key = self.unlock()?;
        if let Some(effort) = self.request.effort {
            console.info(format_args!(
                "searching for a proof of work of effort {effort}"
            ));
            draft.add_work(effort);
        }
        let view = DraftView::of(&draft, network);
        let transaction = draft.body.sign(key).map_err(SendError::Sign)?;
        let id = transaction.id();
        console.info(format_args!("sending transaction {id}"));
        let submitted = submit(self.node, transaction)?;
        // The nonce was free before. So another program sent an identical transaction,
        // and this one would have no effect.
        if submitted.known && self.sending.nonce.is_none() {
            return Err(SendError::Duplicate { id }.into());
        }
        Ok((view, submitted))
    }

    /// Prints the submitted transaction, and its result if the user waits for it.
    fn print_result(&self, draft: &DraftView, submitted: &SubmitResponse) -> Result<(), CliError> {
        let console = self.context.console;
        let id = submitted.transaction;
        let give = |status: Option<&TransactionStatus>| {
            let mut rows = vec![("transaction", id.to_string())];
            rows.extend(draft.rows());
            rows.extend(status.map(status_rows).unwrap_or_default());
            let view = SentView {
                sent: true,
                known: submitted.known,
                transaction: id,
                draft,
                status,
            };
            console.print(&format_rows(&rows), &view)
        };
        if !self.sending.wait {
            give(None)?;
            console.info(format_args!("to wait for the result: pyralog tx wait {id}"));
            return Ok(());
        }
        let wanted = WaitOptions {
            provable: self.sending.provable,
            timeout: self.sending.timeout,
        };
        match wait(self.node, id, wanted, console) {
            Ok(status) => {
                give(Some(&status))?;
                Ok(check_outcome(id, &status, wanted)?)
            }
            Err(problem) => {
                give(None)?;
                let problem = Box::new(problem);
                Err(SendError::LostWhileWaiting { id, problem }.into())
            }
        }
    }
}

#[derive(Serialize)]
struct StatusView<'a> {
    transaction: TransactionId,
    #[serde(flatten)]
    status: &'a TransactionStatus,
}

fn print_status(
    id: TransactionId,
    status: &TransactionStatus,
    context: &Context<'_>,
) -> Result<(), CliError> {
    let mut rows: Vec<Row> = vec![("transaction", id.to_string())];
    rows.extend(status_rows(status));
    let view = StatusView {
        transaction: id,
        status,
    };
    Ok(context.console.print(&format_rows(&rows), &view)?)
}

fn show_status(id: TransactionId, context: &Context<'_>) -> Result<(), CliError> {
    let node = context.node()?;
    let status = node.request(|client| client.transaction_status(id))?;
    print_status(id, &status, context)
}

fn wait_for(args: &WaitTransaction, context: &Context<'_>) -> Result<(), CliError> {
    let (id, node) = (args.transaction, context.node()?);
    let wanted = WaitOptions {
        provable: args.provable,
        timeout: args.timeout,
    };
    let status = wait(&node, id, wanted, context.console)?;
    print_status(id, &status, context)?;
    Ok(check_outcome(id, &status, wanted)?)
}
