//! Rows of the tables, with the columns of their definitions.

use std::fmt;
use std::ops::ControlFlow;

use pyralog_api::failure_code;
use pyralog_api::{PeerView, ValidatorView, attributes_json};
use pyralog_chain::ValidatorSets;
use pyralog_primitives::block::Block;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::{Outcome, Receipt};
use pyralog_primitives::state::{AccountState, MissedBlocksState, NotarizationState, StateKey};
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Address, Height, LeafCount, TimestampMs};
use pyralog_pyramid::PartitionSnapshot;
use pyralog_records::Anchor;
use pyralog_rpc::validator_views;
use pyralog_store::{StateKind, View};
use pyralog_types::storage::StorageError;
use pyralog_types::{ColumnType, Datum, Text, Timestamp};
use serde::Serialize;
use serde_json::Value;

use super::definitions::ChainTable;
use super::{Sources, membership, to_bigint};

/// Number of anchors that are read at once.
const ANCHORS_PER_READ: usize = 1_000;

/// Row: a value for each column.
pub(super) type Row = Vec<Datum>;

/// Function that gets rows until it breaks.
pub(super) type VisitRow<'v> = &'v mut dyn FnMut(Row) -> ControlFlow<()>;

pub(super) fn text(value: impl fmt::Display) -> Datum {
    let text = value.to_string().replace('\0', "\u{fffd}");
    Datum::Text(Text::new(text).expect("it contains no NUL"))
}

pub(super) fn number(value: impl TryInto<i64>) -> Datum {
    Datum::Int8(value.try_into().unwrap_or(i64::MAX))
}

pub(super) fn small_number(value: impl TryInto<i32>) -> Datum {
    Datum::Int4(value.try_into().unwrap_or(i32::MAX))
}

pub(super) fn time(time: TimestampMs) -> Datum {
    let micros = i64::try_from(time.get()).ok();
    let micros = micros.and_then(|millis| millis.checked_mul(1_000));
    let time = micros.and_then(Timestamp::new);
    Datum::Timestamptz(time.unwrap_or(Timestamp::INFINITY))
}

/// Returns an amount in base units.
pub(super) fn amount(amount: pyralog_primitives::Amount) -> Result<Datum, StorageError> {
    let parsed = ColumnType::Numeric(None).parse(&amount.get().to_string());
    parsed.map_err(StorageError::new)
}

pub(super) fn json(value: &impl Serialize) -> Result<Datum, StorageError> {
    let mut value = serde_json::to_value(value).map_err(StorageError::new)?;
    replace_nul(&mut value);
    let parsed = ColumnType::Jsonb.parse(&value.to_string());
    parsed.map_err(StorageError::new)
}

/// Replaces the character NUL, which `jsonb` cannot contain.
fn replace_nul(value: &mut Value) {
    match value {
        Value::String(text) if text.contains('\0') => *text = text.replace('\0', "\u{fffd}"),
        Value::Array(items) => items.iter_mut().for_each(replace_nul),
        Value::Object(entries) => entries.values_mut().for_each(replace_nul),
        _ => {}
    }
}

pub(super) fn decode<T: Canonical>(value: &StateValue) -> Result<T, StorageError> {
    T::decode(value).map_err(StorageError::new)
}

/// Block with the receipts of its transactions.
pub(super) struct ExecutedBlock {
    pub(super) height: Height,
    block: Block,
    receipts: Vec<Receipt>,
}

impl ExecutedBlock {
    /// Reads a block; `None` if it is pruned.
    pub(super) fn read(height: Height, view: &View) -> Result<Option<Self>, StorageError> {
        let block = view.block(height).map_err(StorageError::new)?;
        let receipts = view.receipts(height).map_err(StorageError::new)?;
        Ok(block.zip(receipts).map(|(block, receipts)| Self {
            height,
            block,
            receipts,
        }))
    }

    /// Returns the rows that the block adds to a table, sorted by key: all, or those of one
    /// transaction.
    pub(super) fn rows(
        &self,
        table: ChainTable,
        only: Option<usize>,
    ) -> Result<Vec<Row>, StorageError> {
        if table == ChainTable::Blocks {
            return Ok(vec![block_row(&self.block)]);
        }
        let mut rows = Vec::new();
        for (position, receipt) in self.receipts.iter().enumerate() {
            if only.is_some_and(|only| only != position) {
                continue;
            }
            if table == ChainTable::Transactions {
                rows.push(transaction_row(&self.block, position, receipt)?);
                continue;
            }
            let Outcome::Applied { events } = &receipt.outcome else {
                continue;
            };
            for (index, event) in events.iter().enumerate() {
                rows.push(vec![
                    number(to_bigint(self.height)),
                    small_number(position),
                    small_number(index),
                    text(receipt.transaction),
                    text(&event.name),
                    json(&attributes_json(event))?,
                ]);
            }
        }
        Ok(rows)
    }
}

fn block_row(block: &Block) -> Row {
    let header = &block.header;
    let is_first = header.height == Height::new(1);
    vec![
        number(to_bigint(header.height)),
        text(header.id()),
        time(header.time),
        text(header.proposer),
        if is_first {
            Datum::Null
        } else {
            text(header.parent)
        },
        small_number(block.transactions.len()),
    ]
}

fn unfinalized_row(block: &Block, confirmations: usize) -> Result<Row, StorageError> {
    let ids: Vec<_> = block.transactions.iter().map(Transaction::id).collect();
    Ok(vec![
        number(to_bigint(block.header.height)),
        text(block.id()),
        time(block.header.time),
        text(block.header.proposer),
        number(confirmations),
        json(&ids)?,
    ])
}

fn transaction_row(block: &Block, position: usize, receipt: &Receipt) -> Result<Row, StorageError> {
    let missing = || StorageError::new("a block has fewer transactions than receipts");
    let transaction = block.transactions.get(position).ok_or_else(missing)?;
    let body = &transaction.body;
    Ok(vec![
        number(to_bigint(block.header.height)),
        small_number(position),
        text(receipt.transaction),
        text(body.sender.address()),
        number(body.nonce.get()),
        json(&body.actions)?,
        amount(receipt.fee_paid)?,
        number(receipt.compute_used.get()),
        failure_code(receipt).map_or(Datum::Null, text),
    ])
}

/// Passes all rows of a table without heights to `visit`, in any order. They are those after a block.
pub(super) fn all_rows(
    table: ChainTable,
    sources: &Sources,
    view: &View,
    log: &PartitionSnapshot,
    height: Height,
    visit: VisitRow<'_>,
) -> Result<(), StorageError> {
    let kind = match table {
        ChainTable::Accounts => StateKind::Account,
        ChainTable::Notarizations => StateKind::Notarization,
        ChainTable::Validators => {
            let validators = validators(sources, view, height)?;
            let mut rows = validators.iter().map(validator_row);
            let _ = rows.try_for_each(visit);
            return Ok(());
        }
        ChainTable::MissedBlocks => {
            for validator in validators(sources, view, height)? {
                let row = missed_blocks_row(validator.address, view, height)?;
                if visit(row).is_break() {
                    break;
                }
            }
            return Ok(());
        }
        ChainTable::UnfinalizedBlocks => {
            let branch = (sources.branch)();
            let above = branch
                .iter()
                .enumerate()
                .filter(|(_, block)| block.header.height > height);
            for (index, block) in above {
                if visit(unfinalized_row(block, branch.len() - 1 - index)?).is_break() {
                    break;
                }
            }
            return Ok(());
        }
        ChainTable::Anchors => return anchor_rows(log, height, visit),
        ChainTable::Registrations
        | ChainTable::Delegations
        | ChainTable::Unbondings
        | ChainTable::Proposals
        | ChainTable::Votes
        | ChainTable::Parameters
        | ChainTable::Supply => {
            return membership::all_rows(table, StateAt { view, height }, visit);
        }
        _ => {
            let peers = (sources.peers)();
            let mut rows = peers.iter().map(peer_row);
            let _ = rows.try_for_each(visit);
            return Ok(());
        }
    };
    StateAt { view, height }.scan(kind, visit, |key, value| {
        Ok(state_row(key, value)?.into_iter().collect())
    })
}

/// State after a block.
#[derive(Clone, Copy)]
pub(super) struct StateAt<'v> {
    view: &'v View,
    height: Height,
}

impl StateAt<'_> {
    pub(super) fn read<T: Canonical>(self, key: &StateKey) -> Result<Option<T>, StorageError> {
        let value = self
            .view
            .get_at(key, self.height)
            .map_err(StorageError::new)?;
        value.as_ref().map(decode).transpose()
    }

    /// Passes the rows of all keys of a kind to `visit`.
    pub(super) fn scan(
        self,
        kind: StateKind,
        visit: VisitRow<'_>,
        rows: impl Fn(&StateKey, &StateValue) -> Result<Vec<Row>, StorageError>,
    ) -> Result<(), StorageError> {
        let mut result = Ok(());
        let scanned =
            self.view
                .scan_state(kind, self.height, |key, value| match rows(&key, &value) {
                    Ok(rows) => rows.into_iter().try_for_each(&mut *visit),
                    Err(error) => {
                        result = Err(error);
                        ControlFlow::Break(())
                    }
                });
        scanned.map_err(StorageError::new)?;
        result
    }
}

/// Returns the validators of a block.
fn validators(
    sources: &Sources,
    view: &View,
    height: Height,
) -> Result<Vec<ValidatorView>, StorageError> {
    let sets = StateAt { view, height }.read::<ValidatorSets>(&StateKey::ValidatorSets)?;
    let set = sets.map_or_else(|| sources.genesis.validator_set(), |sets| sets.last);
    let views = validator_views(&sources.genesis, &set, |key| view.get_at(key, height));
    views.map_err(StorageError::new)
}

/// Returns the state key whose row has a text as its key; `None` if there is none.
pub(super) fn find_state_key(table: ChainTable, key: &str) -> Option<StateKey> {
    match table {
        ChainTable::Accounts => {
            let address = key.parse().ok()?;
            Some(StateKey::Account { address })
        }
        ChainTable::Notarizations => {
            let digest = key.parse().ok()?;
            Some(StateKey::Notarization { digest })
        }
        _ => None,
    }
}

/// Returns the row of an account or a notarization; `None` for other state.
pub(super) fn state_row(key: &StateKey, value: &StateValue) -> Result<Option<Row>, StorageError> {
    Ok(Some(match key {
        StateKey::Account { address } => {
            let account: AccountState = decode(value)?;
            vec![
                text(address),
                amount(account.balance)?,
                number(account.nonce.get()),
            ]
        }
        StateKey::Notarization { digest } => {
            let notarization: NotarizationState = decode(value)?;
            vec![
                text(digest),
                text(notarization.by),
                number(to_bigint(notarization.height)),
                time(notarization.time),
            ]
        }
        _ => return Ok(None),
    }))
}

fn validator_row(validator: &ValidatorView) -> Row {
    vec![
        text(validator.address),
        text(&validator.name),
        text(validator.public_key),
        number(validator.power.get()),
    ]
}

fn missed_blocks_row(validator: Address, view: &View, height: Height) -> Result<Row, StorageError> {
    let value = view.get_at(&StateKey::MissedBlocks { validator }, height);
    let value = value.map_err(StorageError::new)?;
    // A validator that never missed a block has no state.
    let missed: MissedBlocksState = value.as_ref().map(decode).transpose()?.unwrap_or_default();
    Ok(vec![
        text(validator),
        number(missed.missed.get()),
        number(missed.missed_in_row.get()),
    ])
}

/// Passes the anchors of the database up to a height to `visit`.
fn anchor_rows(
    log: &PartitionSnapshot,
    last: Height,
    visit: VisitRow<'_>,
) -> Result<(), StorageError> {
    let mut next = LeafCount::new(0);
    loop {
        let anchors = log.scan_anchors(next, ANCHORS_PER_READ);
        let anchors = anchors.map_err(StorageError::new)?;
        let Some((newest, _)) = anchors.last() else {
            return Ok(());
        };
        next = LeafCount::new(newest.count.get().saturating_add(1));
        for (anchor, _) in anchors {
            if anchor.height > last || visit(anchor_row(&anchor)).is_break() {
                return Ok(());
            }
        }
    }
}

fn anchor_row(anchor: &Anchor) -> Row {
    vec![
        number(anchor.count.get()),
        text(anchor.root),
        text(&anchor.journal),
        text(anchor.owner),
        text(anchor.keeper),
        number(to_bigint(anchor.height)),
        time(anchor.time),
    ]
}

fn peer_row(peer: &PeerView) -> Row {
    vec![
        text(peer.peer),
        text(&peer.address),
        Datum::Bool(peer.outbound),
        time(peer.connected_at),
        Datum::Int4(peer.reputation),
        peer.validator.map_or(Datum::Null, text),
        text(&peer.agent),
    ]
}
