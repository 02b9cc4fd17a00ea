//! `pyralog zk shielded …`: the wallet of the shielded pool.
//!
//! Invariants:
//! - a scan downloads all actions, never a single note or nullifier; only `shield` reveals the
//!   sender's account;
//! - fee, expiry and root of a transfer follow from the chain, not from the wallet;
//! - the wallet stores nothing: every scan starts at the first action.
//!
//! Failure model: the node cannot spend or decrypt notes. With a genesis document, the wallet checks
//! the actions against a recent state proof. Without one, the node can invent payments, and can learn
//! which notes the wallet owns by showing it another history. It can always claim that a transaction
//! was rejected although it is final.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use pyralog_api::{PyralogClient, Subject};
use pyralog_chain::fees::{default_tip, fee_limit};
use pyralog_chain::shielded::ShieldedPool;
use pyralog_chain::transaction_compute;
use pyralog_primitives::action::Action;
use pyralog_primitives::chain_proof::Claim;
use pyralog_primitives::codec::{Canonical, List, Version};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::zk::{
    CompactAction, FieldElement, Groth16Proof, NoteCiphertext, ShieldedAction, ShieldedKind,
    ShieldedOutput, StatementId,
};
use pyralog_primitives::{Address, Amount, BlockCount, Hash, Height, LeafIndex, Nonce, SecretKey};
use pyralog_prover::DevCircuit;
use pyralog_prover::notes::{
    IncomingViewingKey, Keys, Payment, ScanError, ShieldedAddress, SpendError, UnprovedTransfer,
    ViewingKeyError, Wallet, WalletSeed, decrypt_note,
};
use pyralog_terminal::files::{Access, StagedFile};
use pyralog_terminal::{Row, format_rows, format_table};
use rand_chacha::rand_core::Rng;
use serde_json::json;
use zeroize::Zeroizing;

use super::proofs;
use super::transactions::send;
use crate::account_ref::AccountRef;
use crate::args::{
    ProvingKeySource, ScanTrust, SendOptions, ShieldedCommand, ShieldedRecipient, SpendOptions,
    WalletKey,
};
use crate::context::Context;
use crate::describe::status_rows;
use crate::error::CliError;
use crate::password;
use crate::proof_file_error::ProofFileError;
use crate::sending::{Network, Signer, wait};
use pyralog_sdk::NodeClient;
use pyralog_sdk::proving_key::ProvingKey;
use pyralog_sdk::queries::decode_value;
use pyralog_sdk::sending::{SendError, WaitOptions, check_outcome, submit};
use pyralog_sdk::system_rng;

/// Lifetime of a transfer. It is the same for all, so that it does not identify a wallet.
const VALID_FOR: BlockCount = BlockCount::new(100);
/// Maximum age of the proved state. Too low: clock skew or a slow chain stops the wallet. Too high: a
/// node can hide a spend, and recognize the nullifier when the wallet repeats it.
const PROOF_AGE_MAX: Duration = Duration::from_mins(1);

/// Error of the shielded wallet.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ShieldedError {
    #[error(
        "this network has no shielded pool; `pyralog gov propose statement` registers a key for it"
    )]
    NoPool,
    #[error(
        "fee and deposit would be {fee} tokens, above the limit of {max}; wait, or raise --fee-max"
    )]
    FeeTooHigh { fee: Amount, max: Amount },
    #[error(
        "insufficient balance: {account} has {balance} tokens, less than the {amount} to shield"
    )]
    BalanceTooLow {
        account: Address,
        balance: Amount,
        amount: Amount,
    },
    #[error(transparent)]
    Spend(#[from] SpendError),
    #[error(transparent)]
    ViewingKey(#[from] ViewingKeyError),
    #[error("the node returned an invalid shielded action: {0}; do not trust it")]
    Scan(#[from] ScanError),
    #[error("the shielded actions of the node do not match the state of the pool; do not trust it")]
    ActionsMismatch,
    #[error(
        "the node proves a state that is {seconds} s old; use a node that is in sync, and check your clock"
    )]
    StaleProof { seconds: u64 },
    #[error(
        "{0}
An untrusted node may have included it nevertheless: check your balance before you pay again"
    )]
    AfterSubmission(Box<CliError>),
}

pub(super) fn run(verb: &ShieldedCommand, context: &Context<'_>) -> Result<(), CliError> {
    match verb {
        ShieldedCommand::Address(wallet) => {
            let address = address_of(&unlock_wallet(wallet, context)?).to_string();
            Ok(context
                .console
                .print(&address, &json!({ "address": address }))?)
        }
        ShieldedCommand::Balance { wallet, trust } => {
            show_balance(&unlock_wallet(wallet, context)?, trust, context)
        }
        ShieldedCommand::Shield {
            to,
            amount,
            proving_key,
            sending,
        } => shield(to, *amount, proving_key, sending, context),
        ShieldedCommand::Transfer {
            to,
            amount,
            spending,
        } => spend(
            ShieldedKind::Transfer,
            Recipient::Note(to, *amount),
            spending,
            context,
        ),
        ShieldedCommand::Unshield {
            to,
            amount,
            spending,
        } => {
            let kind = ShieldedKind::Unshield {
                to: to.address(|| context.keyring())?,
                amount: *amount,
            };
            spend(kind, Recipient::Account(to), spending, context)
        }
        ShieldedCommand::ViewingKey { wallet, file } => {
            let mut text = Keys::new(&unlock_wallet(wallet, context)?)
                .viewing_key()
                .to_text();
            text.push('\n');
            StagedFile::new(file, text.as_bytes(), Access::Owner)?.publish_new()?;
            let file = file.display().to_string();
            context.console.info(format_args!("wrote {file}"));
            Ok(context.console.print("", &json!({ "file": file }))?)
        }
        ShieldedCommand::Notes { file, trust } => list_notes(file, trust, context),
    }
}

/// Recipient of spent tokens.
#[derive(Clone, Copy)]
enum Recipient<'a> {
    Note(&'a ShieldedRecipient, Amount),
    Account(&'a AccountRef),
}

impl ShieldedRecipient {
    const fn key(&self) -> Option<&AccountRef> {
        match self {
            Self::Address(_) => None,
            Self::Key(key) => Some(key),
        }
    }

    fn resolve(
        &self,
        password_file: Option<&PathBuf>,
        context: &Context<'_>,
    ) -> Result<ShieldedAddress, CliError> {
        match self {
            Self::Address(address) => Ok(*address),
            Self::Key(key) => Ok(address_of(&unlock(key, password_file, context)?)),
        }
    }
}

fn unlock(
    key: &AccountRef,
    password_file: Option<&PathBuf>,
    context: &Context<'_>,
) -> Result<WalletSeed, CliError> {
    let secret = Signer::find(key, || context.keyring())?.unlock(password_file, context.console)?;
    Ok(WalletSeed::from_account_key(&secret))
}

fn unlock_wallet(wallet: &WalletKey, context: &Context<'_>) -> Result<WalletSeed, CliError> {
    unlock(&wallet.key, wallet.password.password_file.as_ref(), context)
}

fn address_of(seed: &WalletSeed) -> ShieldedAddress {
    *Keys::new(seed).viewing_key().address()
}

/// Returns the latest state of the pool and its height; verified, if there is a genesis document.
fn fetch_pool(
    node: &NodeClient,
    trust: &ScanTrust,
    context: &Context<'_>,
) -> Result<(ShieldedPool, Height), CliError> {
    let decode = |value: Option<&[u8]>| {
        value
            .map(|value| decode_value(value, "the shielded pool"))
            .transpose()
            .map(Option::unwrap_or_default)
    };
    let key = StateKey::ShieldedPool;
    let Some(path) = &trust.genesis else {
        let view = node.request(|client| client.state(key, None))?;
        return Ok((decode(view.value.as_deref())?, view.height));
    };
    let genesis = pyralog_terminal::genesis::read(path, context.console)?;
    let (found, expected) = (
        node.request(PyralogClient::node_status)?.genesis,
        genesis.hash(),
    );
    if found != expected {
        let url = node.url().to_string();
        return Err(pyralog_sdk::Error::OtherNetwork {
            url,
            found,
            expected,
        }
        .into());
    }
    let timeout = "30s".parse().expect("it is a duration");
    let proof = proofs::fetch(node, &Subject::State { key: key.clone() }, timeout, context)?;
    let height = proof.verify(&genesis.trust_root()).map_err(|problem| {
        let source = "the response of the node".to_owned();
        CliError::Proof(ProofFileError::from_proof_error(source, problem))
    })?;
    let block_time = UNIX_EPOCH + Duration::from_millis(proof.header.time.get());
    let age = SystemTime::now()
        .duration_since(block_time)
        .unwrap_or_default();
    if age > PROOF_AGE_MAX {
        return Err(ShieldedError::StaleProof {
            seconds: age.as_secs(),
        }
        .into());
    }
    match &proof.claim {
        Claim::State { proof } if *proof.key == *key.encode() => {
            Ok((decode(proof.value())?, height))
        }
        _ => Err(pyralog_sdk::Error::ProofMismatch.into()),
    }
}

/// Passes all actions of the pool to `visit`, in order. Returns the height of the last block.
fn download_actions(
    node: &NodeClient,
    trust: &ScanTrust,
    context: &Context<'_>,
    mut visit: impl FnMut(&CompactAction) -> Result<(), ShieldedError>,
) -> Result<Height, CliError> {
    let (pool, height) = fetch_pool(node, trust, context)?;
    let (count, mut next, mut hash) = (pool.action_count.get(), 0, Hash::ZERO);
    let mut bar = context.console.progress_bar("scanning the pool", count);
    while next < count {
        bar.set(next);
        let page =
            node.request_with_backoff(|client| client.shielded_actions(LeafIndex::new(next)))?;
        if page.actions.is_empty() {
            break;
        }
        for (action, _) in page.actions.iter().zip(next..count) {
            visit(action)?;
            (next, hash) = (next + 1, action.chain_hash(hash));
        }
    }
    drop(bar);
    if hash != pool.actions_hash {
        return Err(ShieldedError::ActionsMismatch.into());
    }
    Ok(height)
}

/// Returns the wallet after the last block, and the height of that block.
fn scan(
    seed: &WalletSeed,
    node: &NodeClient,
    trust: &ScanTrust,
    context: &Context<'_>,
) -> Result<(Wallet, Height), CliError> {
    let mut wallet = Wallet::new(seed);
    let height = download_actions(node, trust, context, |action| Ok(wallet.scan(action)?))?;
    Ok((wallet, height))
}

fn show_balance(
    seed: &WalletSeed,
    trust: &ScanTrust,
    context: &Context<'_>,
) -> Result<(), CliError> {
    let (wallet, height) = scan(seed, &context.node()?, trust, context)?;
    let (balance, notes) = (wallet.balance(), wallet.note_count());
    let tokens = format!("{balance} tokens");
    let text = format_table(&[("balance", &tokens), ("notes", &notes), ("height", &height)]);
    let view = json!({ "balance": balance, "notes": notes, "height": height });
    Ok(context.console.print(&text, &view)?)
}

fn list_notes(file: &Path, trust: &ScanTrust, context: &Context<'_>) -> Result<(), CliError> {
    let key: Result<IncomingViewingKey, _> =
        password::read_first_line(context.console, file)?.parse();
    let key = key.map_err(ShieldedError::from)?;
    // A sender can repeat a note, but only one of the copies can be spent.
    let (mut notes, mut commitments) = (Vec::new(), std::collections::BTreeSet::new());
    let last = download_actions(&context.node()?, trust, context, |action| {
        for output in &action.outputs {
            let amount = decrypt_note(&key, output).map(|note| note.amount.to_amount());
            let amount = amount
                .filter(|amount| *amount > Amount::ZERO && commitments.insert(output.commitment));
            notes.extend(amount.map(|amount| (action.height, amount)));
        }
        Ok(())
    })?;
    let mut text = String::new();
    for (height, amount) in &notes {
        let _ = writeln!(text, "block {height}  {amount} tokens");
    }
    if notes.is_empty() {
        context.console.info("this key has received no notes");
    }
    let notes = notes
        .iter()
        .map(|(height, amount)| json!({ "height": height, "amount": amount }));
    let view = json!({ "address": key.address().to_string(), "notes": notes.collect::<Vec<_>>(), "height": last });
    Ok(context.console.print(&text, &view)?)
}

/// Parameters of the pool, and its proving key, not loaded yet.
struct Prover<'a> {
    statement: StatementId,
    deposit: Amount,
    key: ProvingKey<'a>,
}

impl<'a> Prover<'a> {
    fn new(node: &NodeClient, source: &'a ProvingKeySource) -> Result<Self, CliError> {
        let registry = node.request(PyralogClient::statements)?;
        let mut all = registry.statements.iter();
        let pool = all.find(|statement| Some(statement.id) == registry.shielded);
        let pool = pool.ok_or(ShieldedError::NoPool)?;
        Ok(Self {
            statement: pool.id,
            deposit: registry.shielded_deposit,
            key: ProvingKey::for_statement(
                DevCircuit::Transfer,
                source.proving_key.as_deref(),
                pool,
            )?,
        })
    }

    fn prove(
        &self,
        transfer: &UnprovedTransfer,
        context: &Context<'_>,
    ) -> Result<Action, CliError> {
        let proof = crate::proving_key::prove(&self.key, transfer.circuit(), context.console)?;
        Ok(Action::Shielded(Box::new(
            transfer.to_action(self.statement, proof),
        )))
    }
}

fn shield(
    to: &ShieldedRecipient,
    amount: Amount,
    proving_key: &ProvingKeySource,
    sending: &SendOptions,
    context: &Context<'_>,
) -> Result<(), CliError> {
    let node = context.node()?;
    let prover = Prover::new(&node, proving_key)?;
    let payment = Payment {
        network: node.request(PyralogClient::node_status)?.genesis,
        sender: Signer::find(&sending.from, || context.keyring())?.public_key(),
        kind: ShieldedKind::Shield { amount },
        fee: Amount::ZERO,
        deposit: prover.deposit,
        to: to.resolve(sending.password_file(), context)?,
        amount,
    };
    // Checked before the proof, which takes seconds.
    let account = payment.sender.address();
    let balance = node.request(|client| client.account(account))?.balance;
    if balance < amount {
        return Err(ShieldedError::BalanceTooLow {
            account,
            balance,
            amount,
        }
        .into());
    }
    // Shielding spends no notes, so any empty wallet can build it.
    let mut rng = system_rng()?;
    let mut wallet = Wallet::new(&WalletSeed::new(*random_seed(&mut rng)));
    let transfer = wallet.build_transfer(&payment, &mut rng);
    let action = prover.prove(&transfer.map_err(ShieldedError::from)?, context)?;
    send(action, to.key(), sending, context)
}

/// Sends a transaction that the notes of a wallet pay for.
fn spend(
    kind: ShieldedKind,
    recipient: Recipient<'_>,
    options: &SpendOptions,
    context: &Context<'_>,
) -> Result<(), CliError> {
    let node = context.node()?;
    let prover = Prover::new(&node, &options.proving_key)?;
    let password_file = options.password.password_file.as_ref();
    let seed = unlock(&options.from, password_file, context)?;
    let (to, amount, recipient_key) = match recipient {
        Recipient::Note(to, amount) => (to.resolve(password_file, context)?, amount, to.key()),
        Recipient::Account(to) => (address_of(&seed), Amount::ZERO, Some(to)),
    };
    let (mut wallet, _) = scan(&seed, &node, &options.trust, context)?;

    let mut rng = system_rng()?;
    let key = SecretKey::from_seed(&random_seed(&mut rng));
    let status = node.request(PyralogClient::node_status)?;
    let parties = recipient_key.into_iter().chain([&options.from]);
    Network::of(&status).check_development_keys(&node, parties)?;
    // The proof depends on the fee, and the fee on the size, which all actions of a kind share.
    let single = |action| List::new(vec![action]).expect("one action is not too many");
    let actions = single(placeholder(kind));
    let mut body = TransactionBody {
        version: Version::V1,
        genesis: status.genesis,
        sender: key.public_key(),
        nonce: Nonce::new(0),
        valid_until: status.height,
        fee_max: Amount::ZERO,
        tip: Amount::ZERO,
        compute_max: transaction_compute(actions.iter()),
        actions,
        work: None,
    };
    body.tip = default_tip(&body, status.suggested_tip);
    body.fee_max = fee_limit(&body, status.base_fee).unwrap_or(Amount::MAX);
    let (network, sender, fee) = (body.genesis, body.sender, body.fee_max);
    let deposit = prover.deposit;
    let total = fee.checked_add(deposit).unwrap_or(Amount::MAX);
    if total > options.fee_max {
        return Err(ShieldedError::FeeTooHigh {
            fee: total,
            max: options.fee_max,
        }
        .into());
    }
    let payment = Payment {
        network,
        sender,
        kind,
        fee,
        deposit,
        to,
        amount,
    };
    let transfer = wallet.build_transfer(&payment, &mut rng);
    body.actions = single(prover.prove(&transfer.map_err(ShieldedError::from)?, context)?);
    // A busy chain adds many blocks during the proof.
    let height = node.request(PyralogClient::node_status)?.height;
    body.valid_until = height.after(VALID_FOR).unwrap_or(height);

    let transaction = body.sign(&key).map_err(SendError::Sign)?;
    submit_and_print(&node, transaction, options, context).map_err(|error| match error {
        // These errors are unverified claims of the node: the transaction may be final anyway.
        CliError::Sdk(pyralog_sdk::Error::Send(ref cause))
            if matches!(**cause, SendError::Rejected(_) | SendError::NotIncluded(_)) =>
        {
            ShieldedError::AfterSubmission(Box::new(error)).into()
        }
        other => other,
    })
}

fn submit_and_print(
    node: &NodeClient,
    transaction: Transaction,
    options: &SpendOptions,
    context: &Context<'_>,
) -> Result<(), CliError> {
    let (id, body) = (transaction.id(), &transaction.body);
    let (valid_until, fee) = (body.valid_until, body.fee_max);
    context
        .console
        .info(format_args!("sending transaction {id}"));
    submit(node, transaction)?;
    let wanted = WaitOptions {
        provable: false,
        timeout: options.timeout,
    };
    let status = options
        .wait
        .then(|| wait(node, id, wanted, context.console))
        .transpose();
    let status = status.map_err(|problem| SendError::LostWhileWaiting {
        id,
        problem: Box::new(problem),
    })?;
    let mut rows: Vec<Row> = vec![
        ("transaction", id.to_string()),
        ("valid until", format!("height {valid_until}")),
    ];
    rows.extend(
        status
            .as_ref()
            .map_or_else(|| vec![("fee", format!("{fee} tokens"))], status_rows),
    );
    let view =
        json!({ "transaction": id, "valid_until": valid_until, "fee": fee, "status": status });
    context.console.print(&format_rows(&rows), &view)?;
    Ok(status.map_or(Ok(()), |status| check_outcome(id, &status, wanted))?)
}

fn random_seed(rng: &mut impl Rng) -> Zeroizing<[u8; 32]> {
    let mut seed = Zeroizing::new([0; 32]);
    rng.fill_bytes(&mut *seed);
    seed
}

/// Returns an action with the size and the cost of a real one.
fn placeholder(kind: ShieldedKind) -> Action {
    let zero = FieldElement::new([0; FieldElement::BYTES]);
    let output = ShieldedOutput {
        commitment: zero,
        ciphertext: NoteCiphertext::new([0; NoteCiphertext::BYTES]),
    };
    Action::Shielded(Box::new(ShieldedAction {
        statement: StatementId::new(0),
        kind,
        deposit: Amount::ZERO,
        root: zero,
        nullifiers: [zero; 2],
        outputs: [output; 2],
        proof: Groth16Proof::new([0; Groth16Proof::BYTES]),
    }))
}
