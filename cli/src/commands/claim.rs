//! Describes the claim of a proof.

use pyralog_api::state_json;
use pyralog_genesis::format_time;
use pyralog_primitives::Hash;
use pyralog_primitives::chain_proof::Claim;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::{Event, Outcome, OutcomeSummary};
use pyralog_primitives::state::{
    AccountState, ChainState, JournalState, MissedBlocksState, NamespaceState, NotarizationState,
    OffenceState, StateKey,
};
use pyralog_primitives::state_proof::StateProof;

use serde_json::{Value, json};

use crate::describe::{EventText, attributes_json, key_text, receipt_rows, value_text};
use pyralog_terminal::Row;

/// Returns the kind of a claim, for JSON output.
pub(super) const fn kind(claim: &Claim) -> &'static str {
    match claim {
        Claim::State { .. } => "state",
        Claim::Receipt { .. } => "receipt",
        Claim::Transaction { .. } => "transaction",
        Claim::Event { .. } => "event",
        Claim::JournalEntry { .. } => "journal_entry",
    }
}

/// Returns the content of a claim, for JSON output. The Merkle path is omitted: it is
/// already verified.
pub(super) fn to_json(claim: &Claim) -> Value {
    match claim {
        Claim::State { proof } => {
            let key = StateKey::decode(&proof.key).ok();
            let value = proof.value().map(|value| {
                let known = key.as_ref().and_then(|key| state_json(key, value));
                known.unwrap_or_else(|| json!(value_text(value)))
            });
            json!({ "key": key, "value": value })
        }
        Claim::Receipt { receipt, .. } => {
            let events = match &receipt.outcome {
                Outcome::Applied { events } => events.iter().map(event_json).collect(),
                Outcome::Failed { .. } => Vec::new(),
            };
            let outcome = receipt.summary().outcome;
            json!({
                "transaction": receipt.transaction,
                "fee_paid": receipt.fee_paid,
                "compute_used": receipt.compute_used,
                "outcome": outcome,
                "events": events,
            })
        }
        Claim::Transaction { transaction, place } => json!({
            "signed_transaction": transaction,
            "position": place.index,
        }),
        Claim::Event {
            event,
            event_place,
            receipt,
            ..
        } => json!({
            "transaction": receipt.transaction,
            "index": event_place.index,
            "event": event_json(event),
        }),
        Claim::JournalEntry { entry, place, .. } => json!({
            "journal": journal_name(claim),
            "index": place.index,
            "count": place.count,
            "entry": entry,
            "text": std::str::from_utf8(entry).ok(),
        }),
    }
}

fn event_json(event: &Event) -> Value {
    json!({ "name": event.name, "attributes": attributes_json(event) })
}

/// Returns the journal of an entry, or `None` for another claim or an invalid key, with
/// which the claim does not verify.
fn journal_name(claim: &Claim) -> Option<String> {
    let Claim::JournalEntry { journal, .. } = claim else {
        return None;
    };
    match StateKey::decode(&journal.key) {
        Ok(StateKey::Journal { journal }) => Some(journal.to_string()),
        _ => None,
    }
}

/// Returns the claim as rows of a table.
pub(super) fn rows(claim: &Claim) -> Vec<Row> {
    match claim {
        Claim::State { proof } => state_rows(proof),
        Claim::Receipt { receipt, .. } => {
            let id = receipt.transaction;
            let mut rows = vec![("proved", format!("result of transaction {id}"))];
            rows.extend(receipt_rows(receipt, None));
            rows
        }
        Claim::Transaction { transaction, place } => vec![
            ("proved", "a signed transaction is in the block".to_owned()),
            ("signed id", transaction.to_string()),
            ("position", place.index.to_string()),
        ],
        Claim::Event {
            event,
            event_place,
            receipt,
            ..
        } => vec![
            (
                "proved",
                format!(
                    "event {} of transaction {}",
                    event_place.index, receipt.transaction
                ),
            ),
            ("event", EventText(event).to_string()),
            ("outcome", outcome_text(&receipt.outcome)),
        ],
        Claim::JournalEntry { entry, place, .. } => {
            let name = journal_name(claim).unwrap_or_default();
            let (index, count) = (place.index, place.count);
            vec![
                (
                    "proved",
                    format!("entry {index} of {count} in the journal '{name}'"),
                ),
                ("entry", value_text(entry)),
            ]
        }
    }
}

fn outcome_text(outcome: &OutcomeSummary) -> String {
    match outcome {
        OutcomeSummary::Applied { .. } => "applied".to_owned(),
        OutcomeSummary::Failed { action, code } => {
            format!("failed at action {action} with code {code}")
        }
    }
}

/// Returns the hash of the document that the claim shows to be notarized.
pub(super) fn notarized(claim: &Claim) -> Option<Hash> {
    let Claim::State { proof } = claim else {
        return None;
    };
    match StateKey::decode(&proof.key) {
        Ok(StateKey::Notarization { digest }) if proof.value().is_some() => Some(digest),
        _ => None,
    }
}

/// Returns the value of a state key as rows, or that it does not exist.
fn state_rows(proof: &StateProof) -> Vec<Row> {
    let key = StateKey::decode(&proof.key);
    let subject = match &key {
        Ok(key) => subject_text(key),
        // A proof with an invalid key does not verify.
        Err(_) => format!("key {}", value_text(&proof.key)),
    };
    let mut rows = vec![("proved", format!("state of {subject}"))];
    let Some(value) = proof.value() else {
        rows.push(("value", "none".to_owned()));
        return rows;
    };
    let known = key.ok().and_then(|key| value_rows(&key, value));
    rows.extend(known.unwrap_or_else(|| vec![("value", value_text(value))]));
    rows
}

fn subject_text(key: &StateKey) -> String {
    match key {
        StateKey::Chain => "the chain".to_owned(),
        StateKey::Account { address } => format!("account {address}"),
        StateKey::Namespace { namespace } => format!("namespace '{namespace}'"),
        StateKey::Entry { namespace, key } => {
            format!("entry '{}' in the namespace '{namespace}'", key_text(key))
        }
        StateKey::Journal { journal } => format!("journal '{journal}'"),
        StateKey::JournalEntry { journal, index } => {
            format!("entry {index} of journal '{journal}'")
        }
        StateKey::JournalNode { journal, .. } => format!("tree node of journal '{journal}'"),
        StateKey::Notarization { digest } => format!("document with the hash {digest}"),
        StateKey::Offence { offence } => format!("offence of {}", offence.validator),
        StateKey::OffenceCount { validator } => format!("number of offences of {validator}"),
        StateKey::MissedBlocks { validator } => format!("missed blocks of {validator}"),
        StateKey::Config => "the parameters".to_owned(),
        StateKey::ValidatorSets => "the validator sets".to_owned(),
        StateKey::ValidatorSetTransition { index } => {
            format!("change {index} of the validator set")
        }
        StateKey::Candidates => "the candidates".to_owned(),
        StateKey::Validator { validator } => format!("validator {validator}"),
        StateKey::Delegator { delegator } => format!("delegations of {delegator}"),
        StateKey::UnbondingQueue { index } => format!("position {index} of the unbonding queue"),
        StateKey::Economy => "the supply".to_owned(),
        StateKey::OpenProposals => "the open proposals".to_owned(),
        StateKey::Proposal { proposal } => format!("proposal {proposal}"),
        StateKey::Vote { proposal, voter } => format!("vote of {voter} on proposal {proposal}"),
        StateKey::Tally {
            proposal,
            validator,
        } => format!("tally of {validator} on proposal {proposal}"),
        StateKey::Offenders => "the recent offenders".to_owned(),
        StateKey::StatementIds => "the statement registry".to_owned(),
        StateKey::Statement { statement } => format!("statement {statement}"),
        StateKey::VerifiedClaim { digest } => format!("claim {digest}"),
        StateKey::ShieldedPool => "the shielded pool".to_owned(),
        StateKey::ShieldedAction { index } => format!("shielded action {index}"),
        StateKey::NoteRoot { root } => format!("root {root} of the note tree"),
        StateKey::Nullifier { nullifier } => format!("nullifier {nullifier}"),
        StateKey::Rollup { rollup } => format!("rollup '{rollup}'"),
        StateKey::RollupAccount { rollup, account } => {
            format!("account {account} of rollup '{rollup}'")
        }
        StateKey::RollupAccountId { rollup, owner } => {
            format!("account id of {owner} in rollup '{rollup}'")
        }
        StateKey::RollupRequest { rollup, index } => {
            format!("request {index} of rollup '{rollup}'")
        }
        StateKey::RollupBatch { rollup, index } => format!("batch {index} of rollup '{rollup}'"),
        StateKey::Auction { auction } => format!("auction '{auction}'"),
        StateKey::Bid { auction, bidder } => format!("bid of {bidder} in auction '{auction}'"),
        StateKey::StorageChallenge { journal, auditor } => {
            format!("challenge of {auditor} for journal '{journal}'")
        }
        StateKey::VerifiedLog { log } => format!("verified log '{log}'"),
        StateKey::Row { database, key } => format!(
            "key {} of the shared database '{database}'",
            pyralog_primitives::text::encode_hex(key)
        ),
        StateKey::EvidenceWindow => "times of past blocks, by which evidence expires".to_owned(),
        StateKey::AppHash => "app hash of the ABCI application".to_owned(),
    }
}

/// Decodes a value by the type of its key, as rows; returns `None` if the bytes are
/// invalid.
fn value_rows(key: &StateKey, value: &[u8]) -> Option<Vec<Row>> {
    Some(match key {
        StateKey::Chain => {
            let state = ChainState::decode(value).ok()?;
            vec![
                ("base fee", format!("{} tokens", state.base_fee)),
                ("burned", format!("{} tokens", state.burned)),
            ]
        }
        StateKey::Account { .. } => {
            let state = AccountState::decode(value).ok()?;
            vec![
                ("balance", format!("{} tokens", state.balance)),
                ("nonce", state.nonce.to_string()),
            ]
        }
        StateKey::Namespace { .. } => {
            let state = NamespaceState::decode(value).ok()?;
            vec![("owner", state.owner.to_string())]
        }
        StateKey::Journal { .. } => {
            let state = JournalState::decode(value).ok()?;
            vec![
                ("owner", state.owner.to_string()),
                ("entries", state.entries.count().to_string()),
            ]
        }
        StateKey::Notarization { .. } => {
            let state = NotarizationState::decode(value).ok()?;
            vec![
                ("notarized by", state.by.to_string()),
                ("in block", state.height.to_string()),
                ("time", format_time(state.time)),
            ]
        }
        StateKey::Offence { .. } => {
            let state = OffenceState::decode(value).ok()?;
            vec![("in block", state.height.to_string())]
        }
        StateKey::VerifiedClaim { .. } => {
            vec![(
                "verified in",
                format!("block {}", pyralog_primitives::Height::decode(value).ok()?),
            )]
        }
        StateKey::MissedBlocks { .. } => {
            let state = MissedBlocksState::decode(value).ok()?;
            vec![
                ("missed", state.missed.to_string()),
                ("in a row", state.missed_in_row.to_string()),
            ]
        }
        StateKey::Entry { .. } | StateKey::JournalEntry { .. } | StateKey::JournalNode { .. } => {
            vec![("value", value_text(value))]
        }
        _ => vec![("value", state_json(key, value)?.to_string())],
    })
}
