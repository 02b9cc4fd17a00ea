//! Block commits: one write batch, one sync.
//!
//! The batch is ordered by family, in the order of their declaration, and by key within a
//! family, so that adjacent rows are inserted into the memtables together.

use pyralog_kv::{Batch, Durability, Family, ReadError};
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::write_set::{CommitBatch, StateValue, WriteSet};
use pyralog_primitives::{BlockId, Height, StateRoot};

use crate::Store;
use crate::error::CommitError;
use crate::families;
use crate::metadata::{Head, Metadata};
use crate::postings::Postings;
use crate::receipt_row::ReceiptRow;
use crate::rows::{
    BlockIds, Blocks, Certificates, ChangedRows, Changes, EventKey, Events, PreviousValue,
    Receipts, RootRow, Roots, State, TransactionLocation, Transactions, ValueBytes, VersionKey,
    Versions,
};
use crate::state_cache::Lookup;
use crate::state_row::{StateRow, write_state_row};
use crate::term::terms_of;

/// Approximate size of all rows of a transfer. Too low: the write batch is copied while it grows.
/// Too high: unused memory.
const BATCH_BYTES_PER_TRANSFER: usize = 1_024;

impl Store {
    /// Commits a block with all its changes durably and atomically.
    ///
    /// The block must be the next one. The caller must have verified that the block is
    /// valid and that the state root is correct.
    pub fn commit(&self, commit: &CommitBatch) -> Result<(), CommitError> {
        let mut writer = self.database.writer()?;
        let metadata = self.database.metadata();
        let head = next_head(&metadata, commit)?;
        let rows = StateRows::of(&commit.write_set);
        let batch = self.commit_batch(commit, &rows, head)?;
        let next = Metadata {
            head: Some(head),
            has_events: metadata.has_events || self.database.options().index_events,
            ..metadata
        };
        self.database
            .write(&mut writer, batch, next, Durability::Synced, || {
                format!("committing height {}", head.height)
            })?;
        for (row, value) in rows.iter() {
            self.state_cache.insert_written(row.0, value);
        }
        Ok(())
    }

    fn commit_batch(
        &self,
        commit: &CommitBatch,
        rows: &StateRows<'_>,
        head: Head,
    ) -> Result<Batch<'_>, CommitError> {
        let height = head.height;
        let bytes = commit.block.transactions.len() * BATCH_BYTES_PER_TRANSFER;
        let mut batch = self.database.batch_with_capacity(bytes);
        batch
            .put_canonical::<Blocks, _>(&height, &commit.block)
            .map_err(too_long::<Block>(families::BLOCKS))?;
        batch
            .put_canonical::<Certificates, _>(&height, &commit.certificate)
            .map_err(too_long::<Certificate>(families::CERTIFICATES))?;
        let receipts = ReceiptRow::encode(&commit.receipts);
        let receipts = receipts.map_err(too_long::<Receipt>(families::RECEIPTS))?;
        let receipts = ReceiptRow::parse(&receipts).expect("it was encoded a line ago");
        batch.put::<Receipts>(&height, &receipts);
        batch.put::<BlockIds>(&head.block, &height);
        put_transactions(&mut batch, commit, height);
        if self.database.options().index_events {
            put_events(&mut batch, commit, height);
        }
        self.put_state(&mut batch, rows, height)?;
        put_root(&mut batch, head);
        Ok(batch)
    }

    /// Returns the batch that writes the genesis state.
    pub(crate) fn genesis_batch(&self, write_set: &WriteSet, root: StateRoot) -> (Batch<'_>, Head) {
        let head = Head {
            height: Height::new(0),
            block: BlockId::ZERO,
            root,
        };
        let mut batch = self.database.batch();
        let rows = StateRows::of(write_set);
        for (row, value) in rows.iter() {
            if let Some(value) = value {
                batch.put::<State>(&row, &ValueBytes(value));
            }
        }
        put_root(&mut batch, head);
        (batch, head)
    }

    /// Adds the new values to the batch, and the values that they replace to the history.
    fn put_state(
        &self,
        batch: &mut Batch<'_>,
        rows: &StateRows<'_>,
        height: Height,
    ) -> Result<(), ReadError> {
        let known: Vec<Lookup> = rows
            .iter()
            .map(|(row, _)| self.state_cache.get(row.0))
            .collect();
        let unknown = rows.iter().zip(&known);
        let unknown = unknown.filter(|(_, known)| matches!(known, Lookup::Miss(_)));
        let unknown = unknown.map(|((row, _), _)| row.0);
        let reader = self.database.reader();
        let mut read = reader.get_sorted::<State>(unknown)?.into_iter();
        for (row, value) in rows.iter() {
            match value {
                Some(value) => batch.put::<State>(&row, &ValueBytes(value)),
                None => batch.delete::<State>(&row),
            }
        }
        for ((row, _), known) in rows.iter().zip(&known) {
            let key = VersionKey { row, height };
            let read = match known {
                Lookup::Hit(_) => None,
                Lookup::Miss(_) => read.next().flatten(),
            };
            let before = match known {
                Lookup::Hit(value) => value.as_deref(),
                Lookup::Miss(_) => read.as_deref(),
            };
            batch.put::<Versions>(&key, &PreviousValue(before));
        }
        let changed = ChangedRows::concat(rows.iter().map(|(row, _)| row));
        batch.put::<Changes>(&height, &ChangedRows::from_bytes(&changed));
        Ok(())
    }
}

/// Rows of a write set in ascending order, in one allocation.
struct StateRows<'set> {
    bytes: Vec<u8>,
    rows: Vec<(usize, usize, Option<&'set StateValue>)>,
}

impl<'set> StateRows<'set> {
    fn of(write_set: &'set WriteSet) -> Self {
        let count = write_set.count();
        let mut bytes = Vec::with_capacity(count * 32);
        let mut rows = Vec::with_capacity(count);
        for (key, value) in write_set.iter() {
            let start = bytes.len();
            write_state_row(key, &mut bytes);
            rows.push((start, bytes.len(), value));
        }
        // The rows are already sorted, except for kinds of keys whose rows sort
        // differently.
        rows.sort_by(|one, next| bytes[one.0..one.1].cmp(&bytes[next.0..next.1]));
        Self { bytes, rows }
    }

    fn iter(&self) -> impl Iterator<Item = (StateRow<'_>, Option<&'set StateValue>)> {
        self.rows
            .iter()
            .map(|(start, end, value)| (StateRow(&self.bytes[*start..*end]), *value))
    }
}

/// Checks that the block extends the current head, and returns the new head.
fn next_head(metadata: &Metadata, commit: &CommitBatch) -> Result<Head, CommitError> {
    let head = metadata.head.ok_or(CommitError::NotInitialized)?;
    let header = &commit.block.header;
    let (expected, found) = (metadata.genesis, header.genesis);
    if found != expected {
        return Err(CommitError::WrongNetwork { expected, found });
    }
    let expected = head.height.next();
    let expected = expected.expect("heights are counted from 0 by ones");
    let found = header.height;
    if found != expected {
        return Err(CommitError::WrongHeight { expected, found });
    }
    let (expected, found) = (head.block, header.parent);
    if found != expected {
        return Err(CommitError::WrongParent { expected, found });
    }
    let (block, certified) = (header.id(), commit.certificate.block_id());
    if certified != block || commit.certificate.height() != header.height {
        return Err(CommitError::WrongCertificate { block, certified });
    }
    let (transactions, receipts) = (commit.block.transactions.len(), commit.receipts.len());
    if transactions != receipts {
        return Err(CommitError::ReceiptCount {
            transactions,
            receipts,
        });
    }
    Ok(Head {
        height: header.height,
        block,
        root: commit.state_root,
    })
}

fn too_long<T: Canonical>(family: Family) -> impl FnOnce(usize) -> CommitError {
    move |bytes| CommitError::TooLong {
        family,
        bytes,
        bytes_max: T::ENCODED_BYTES_MAX,
    }
}

fn put_transactions(batch: &mut Batch<'_>, commit: &CommitBatch, height: Height) {
    // Take the transaction ids from the receipts, so that no transaction is hashed again.
    let ids = commit.receipts.iter().map(|receipt| receipt.transaction);
    let mut places: Vec<_> = ids.zip(0..).collect();
    places.sort_unstable();
    for (id, position) in places {
        let place = TransactionLocation { height, position };
        batch.put::<Transactions>(&id, &place);
    }
}

fn put_events(batch: &mut Batch<'_>, commit: &CommitBatch, height: Height) {
    let terms = terms_of(&commit.receipts);
    let mut postings = Vec::new();
    for same in terms.chunk_by(|(one, _), (next, _)| one == next) {
        postings.clear();
        let positions = same.iter().map(|(_, position)| *position);
        Postings::write_positions(positions, &mut postings);
        let key = EventKey {
            term: same[0].0,
            height,
        };
        batch.put::<Events>(&key, &Postings::from_bytes(&postings));
    }
}

/// Adds the block id and state root of the head to the batch.
pub(crate) fn put_root(batch: &mut Batch<'_>, head: Head) {
    let Head {
        height,
        block,
        root,
    } = head;
    batch.put::<Roots>(&height, &RootRow { block, root });
}
