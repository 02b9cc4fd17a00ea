//! `pyralog query …`: queries the chain.

use pyralog_api::{AccountView, BlockView, EntriesView, PyralogClient, StateView, ValidatorsView};
use pyralog_chain::verified_log::VerifiedLog;
use pyralog_genesis::format_time;
use pyralog_primitives::action::{Name, VALUE_BYTES_MAX, Writers};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::Bytes;
use pyralog_primitives::state::{
    AccountState, JournalState, MissedBlocksState, NotarizationState, StateKey,
};
use pyralog_primitives::text::decode_hex;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Address, Amount, Height};
use serde::Serialize;

use crate::args::{
    AtHeight, QueryAccount, QueryBlock, QueryCommand, QueryEntries, QueryEntry, QueryJournal,
    QueryJournalEntry, QueryMissedBlocks, QueryNotarization, QueryReceipt,
};
use crate::context::Context;
use crate::describe::{key_text, receipt_rows, sanitize, value_preview, value_text};
use crate::error::CliError;
use crate::payload::PayloadSource;
use pyralog_sdk::queries::{decode_value, fetch_value};
use pyralog_terminal::format_table;
use pyralog_terminal::{Row, format_rows};

pub(super) fn run(verb: &QueryCommand, context: &Context<'_>) -> Result<(), CliError> {
    match verb {
        QueryCommand::Account(args) => query_account(args, context),
        QueryCommand::Entry(args) => query_entry(args, context),
        QueryCommand::Entries(args) => query_entries(args, context),
        QueryCommand::Journal(args) => query_journal(args, context),
        QueryCommand::JournalEntry(args) => query_journal_entry(args, context),
        QueryCommand::Notarization(args) => query_notarization(args, context),
        QueryCommand::MissedBlocks(args) => query_missed_blocks(args, context),
        QueryCommand::Block(args) => query_block(args, context),
        QueryCommand::Receipt(args) => query_receipt(args, context),
        QueryCommand::Validators => query_validators(context),
        QueryCommand::VerifiedLog { log } => query_verified_log(log, context),
        QueryCommand::Events(args) => super::events::subscribe(args, context),
        QueryCommand::Statements => query_statements(context),
        QueryCommand::Abci {
            data,
            file,
            path,
            raw,
        } => {
            let source = PayloadSource::new(data.as_deref().or(Some("")), file.as_deref());
            query_abci(path, source, *raw, context)
        }
    }
}

fn query_abci(
    path: &str,
    data: PayloadSource<'_>,
    is_raw: bool,
    context: &Context<'_>,
) -> Result<(), CliError> {
    let data = Bytes::new(data.read(context.console, VALUE_BYTES_MAX)?.to_vec())
        .expect("the read is bounded");
    let result = context
        .node()?
        .request(|client| client.abci_query(path.to_owned(), Some(data)))?;
    if result.code != 0 {
        return Err(CliError::AbciQuery {
            code: result.code,
            message: sanitize(&result.log),
        });
    }
    let value = decode_hex(&result.value).unwrap_or_default();
    if is_raw {
        return Ok(context.console.print_raw(&value)?);
    }
    Ok(context
        .console
        .print(&format!("{}\n", value_text(&value)), &result)?)
}

fn query_statements(context: &Context<'_>) -> Result<(), CliError> {
    let view = context.node()?.request(PyralogClient::statements)?;
    let lines = view.statements.iter().map(|statement| {
        let is_pool = Some(statement.id) == view.shielded;
        let role = if is_pool {
            " (used by the shielded pool)"
        } else {
            ""
        };
        let key = statement.key.map(|key| format!("    key {key}\n"));
        format!(
            "{}  {}{role}\n{}",
            statement.id,
            sanitize(&statement.kind),
            key.unwrap_or_default()
        )
    });
    if view.statements.is_empty() {
        context.console.info("no statement is registered");
    }
    Ok(context
        .console
        .print(&lines.collect::<Vec<_>>().concat(), &view)?)
}

#[derive(Serialize)]
struct MissedBlocksView {
    validator: Address,
    #[serde(flatten)]
    missed_blocks: MissedBlocksState,
    height: Height,
}

/// Requests the value of a state key.
fn query_state(key: StateKey, at: AtHeight, context: &Context<'_>) -> Result<StateView, CliError> {
    let node = context.node()?;
    Ok(node.request(|client| client.state(key, at.height))?)
}

/// Returns the value; fails if the key does not exist.
fn require_value<'a>(view: &'a StateView, what: &str) -> Result<&'a [u8], CliError> {
    let value = view.value.as_deref();
    value.ok_or_else(|| {
        pyralog_sdk::Error::NotFound {
            what: what.to_owned(),
            height: view.height,
        }
        .into()
    })
}

fn query_verified_log(log: &Name, context: &Context<'_>) -> Result<(), CliError> {
    let key = StateKey::VerifiedLog { log: log.clone() };
    let head: VerifiedLog = fetch_value(&context.node()?, key, &format!("verified log '{log}'"))?;
    let [first, second] = head.totals.map(Amount::get);
    let text = format_table(&[
        ("owner", &head.owner),
        ("digest", &head.digest),
        ("count", &head.count),
        ("last", &head.last_sequence),
        ("totals", &format!("{first}, {second}")),
    ]);
    Ok(context.console.print(&text, &head)?)
}

fn query_account(args: &QueryAccount, context: &Context<'_>) -> Result<(), CliError> {
    let address = args.account.address(|| context.keyring())?;
    let key = StateKey::Account { address };
    let state = query_state(key, args.at, context)?;
    // An account that never received tokens is not stored.
    let account = match state.value.as_deref() {
        Some(bytes) => decode_value(bytes, "the account")?,
        None => AccountState::default(),
    };
    let view = AccountView {
        address,
        balance: account.balance,
        nonce: account.nonce,
        height: state.height,
    };
    let text = format_table(&[
        ("address", &view.address),
        ("balance", &format_args!("{} tokens", view.balance)),
        ("nonce", &view.nonce),
        ("height", &view.height),
    ]);
    Ok(context.console.print(&text, &view)?)
}

/// Prints a value, which may contain any bytes.
fn print_value(
    view: &StateView,
    what: &str,
    raw: bool,
    context: &Context<'_>,
) -> Result<(), CliError> {
    let value = require_value(view, what)?;
    if raw {
        return Ok(context.console.print_raw(value)?);
    }
    Ok(context.console.print(&value_text(value), view)?)
}

fn query_entry(args: &QueryEntry, context: &Context<'_>) -> Result<(), CliError> {
    let (namespace, key) = (&args.namespace, &args.key.0);
    let what = format!("entry '{}' in the namespace '{namespace}'", key_text(key));
    let key = StateKey::Entry {
        namespace: namespace.clone(),
        key: key.clone(),
    };
    let view = query_state(key, args.at, context)?;
    print_value(&view, &what, args.raw, context)
}

fn query_entries(args: &QueryEntries, context: &Context<'_>) -> Result<(), CliError> {
    let node = context.node()?;
    let start = args.start.as_ref().map(|key| key.0.clone());
    let namespace = args.namespace.clone();
    let view = node.request(|client| client.entries(namespace, start, args.limit))?;
    context.console.print(&entries_text(&view), &view)?;
    if view.entries.is_empty() {
        let (namespace, height) = (&args.namespace, view.height);
        context.console.info(format_args!(
            "no matching entries in the namespace '{namespace}' at height {height}"
        ));
    }
    if let Some(next) = &view.next {
        let next = key_text(next);
        context.console.info(format_args!(
            "more entries exist; continue with: --start '{next}'"
        ));
    }
    Ok(())
}

fn entries_text(view: &EntriesView) -> String {
    let keys: Vec<String> = view
        .entries
        .iter()
        .map(|entry| key_text(&entry.key))
        .collect();
    let width = keys
        .iter()
        .map(|key| key.chars().count())
        .max()
        .unwrap_or(0);
    let lines = view.entries.iter().zip(&keys).map(|(entry, key)| {
        let line = format!("{key:width$}  {}", value_preview(&entry.value));
        line.trim_end().to_owned() + "\n"
    });
    lines.collect()
}

fn query_journal(args: &QueryJournal, context: &Context<'_>) -> Result<(), CliError> {
    let journal = &args.journal;
    let key = StateKey::Journal {
        journal: journal.clone(),
    };
    let what = format!("journal '{journal}'");
    let view = query_state(key, args.at, context)?;
    let state: JournalState = decode_value(require_value(&view, &what)?, &what)?;
    let writers = match state.writers {
        Writers::Owner => "its owner".to_owned(),
        Writers::Anyone => "anyone".to_owned(),
        Writers::Keeper(keeper) => format!("its keeper, {keeper}"),
    };
    let text = format_table(&[
        ("journal", journal),
        ("owner", &state.owner),
        ("writers", &writers),
        ("entries", &state.entries.count()),
        ("height", &view.height),
    ]);
    Ok(context.console.print(&text, &view)?)
}

fn query_journal_entry(args: &QueryJournalEntry, context: &Context<'_>) -> Result<(), CliError> {
    let (journal, index) = (&args.journal, args.index);
    let key = StateKey::JournalEntry {
        journal: journal.clone(),
        index,
    };
    let what = format!("entry {index} of journal '{journal}'");
    let view = query_state(key, args.at, context)?;
    print_value(&view, &what, args.raw, context)
}

fn query_notarization(args: &QueryNotarization, context: &Context<'_>) -> Result<(), CliError> {
    let digest = args.document.digest()?;
    let what = format!("notarization of {digest}");
    let view = query_state(StateKey::Notarization { digest }, args.at, context)?;
    let state: NotarizationState = decode_value(require_value(&view, &what)?, &what)?;
    let text = format_table(&[
        ("digest", &digest),
        ("notarized by", &state.by),
        ("in block", &state.height),
        ("time", &format_time(state.time)),
    ]);
    Ok(context.console.print(&text, &view)?)
}

fn query_missed_blocks(args: &QueryMissedBlocks, context: &Context<'_>) -> Result<(), CliError> {
    let validator = args.validator.address(|| context.keyring())?;
    let state = query_state(StateKey::MissedBlocks { validator }, args.at, context)?;
    // A validator that never missed a block has no entry.
    let missed_blocks = match state.value.as_deref() {
        Some(bytes) => decode_value(bytes, "the missed blocks")?,
        None => MissedBlocksState::default(),
    };
    let view = MissedBlocksView {
        validator,
        missed_blocks,
        height: state.height,
    };
    let text = format_table(&[
        ("validator", &view.validator),
        ("missed", &view.missed_blocks.missed),
        ("in a row", &view.missed_blocks.missed_in_row),
        ("height", &view.height),
    ]);
    Ok(context.console.print(&text, &view)?)
}

fn query_block(args: &QueryBlock, context: &Context<'_>) -> Result<(), CliError> {
    let node = context.node()?;
    let view = node.request(|client| client.block(args.height))?;
    Ok(context.console.print(&block_text(&view), &view)?)
}

fn block_text(view: &BlockView) -> String {
    let (block, header) = (&view.block, &view.block.header);
    let finality = match &view.certificate {
        Certificate::Solo { .. } => "signed by the only validator".to_owned(),
        Certificate::Quorum {
            round, signatures, ..
        } => format!("signed by {} validators in round {round}", signatures.len()),
        Certificate::Attested { quorum, .. } => {
            format!(
                "attested by {} validators in epoch {}",
                quorum.signatures.len(),
                quorum.link.target.epoch
            )
        }
        Certificate::Work { descendants, .. } => {
            format!(
                "{} blocks on top, with work of about {} hashes",
                descendants.len(),
                view.certificate.work()
            )
        }
    };
    let mut rows: Vec<Row> = vec![
        ("block", view.id.to_string()),
        ("height", header.height.to_string()),
        ("time", format_time(header.time)),
        ("proposer", header.proposer.to_string()),
        ("finality", finality),
        ("parent", header.parent.to_string()),
        ("state before", header.state_root.to_string()),
        ("evidence", block.evidence.len().to_string()),
        ("transactions", block.transactions.len().to_string()),
    ];
    let ids = block.transactions.iter().map(Transaction::id);
    rows.extend(ids.map(|id| ("", id.to_string())));
    format_rows(&rows)
}

fn query_receipt(args: &QueryReceipt, context: &Context<'_>) -> Result<(), CliError> {
    let node = context.node()?;
    let view = node.request(|client| client.receipt(args.transaction))?;
    let mut rows: Vec<Row> = vec![
        ("transaction", view.receipt.transaction.to_string()),
        ("height", view.height.to_string()),
        ("position", view.position.to_string()),
    ];
    rows.extend(receipt_rows(&view.receipt, view.failure.as_deref()));
    Ok(context.console.print(&format_rows(&rows), &view)?)
}

fn query_validators(context: &Context<'_>) -> Result<(), CliError> {
    let node = context.node()?;
    let view = node.request(PyralogClient::validators)?;
    Ok(context.console.print(&validators_text(&view), &view)?)
}

fn validators_text(view: &ValidatorsView) -> String {
    let names: Vec<String> = view
        .validators
        .iter()
        .map(|validator| sanitize(&validator.name))
        .collect();
    let width = names
        .iter()
        .map(|name| name.chars().count())
        .max()
        .unwrap_or(0);
    let lines = view.validators.iter().zip(&names).map(|(validator, name)| {
        let (address, power) = (validator.address, validator.power);
        format!("{name:width$}  {address}  power {power}\n")
    });
    lines.collect()
}
