//! Deletion of the rows of one height in all families.

use pyralog_kv::{Batch, ReadError, Reader, RowError, RowKey, RowValue, corrupt_row};
use pyralog_primitives::Height;

use crate::metadata::Metadata;
use crate::receipt_row::decode_receipts;
use crate::rows::{
    BlockIds, Blocks, Certificates, Changes, EventKey, Events, PreviousValue, Receipts, Roots,
    Transactions, VersionKey, Versions,
};
use crate::state_row::StateRow;
use crate::term::terms_of;

/// Deletes the block of a height and its index entries. Returns the number of rows.
pub(crate) fn delete_block(
    reader: &Reader<'_>,
    batch: &mut Batch<'_>,
    metadata: &Metadata,
    height: Height,
) -> Result<usize, ReadError> {
    let receipts = reader.get_required::<Receipts, _>(&height, decode_receipts)?;
    let mut ids: Vec<_> = receipts.iter().map(|receipt| receipt.transaction).collect();
    ids.sort_unstable();
    for id in &ids {
        batch.delete::<Transactions>(id);
    }
    let mut terms: Vec<_> = Vec::new();
    if metadata.has_events {
        terms.extend(terms_of(&receipts).into_iter().map(|(term, _)| term));
        terms.dedup();
    }
    for term in terms.iter().copied() {
        batch.delete::<Events>(&EventKey { term, height });
    }
    let block = reader.get_required::<Roots, _>(&height, |row| Ok(row.block))?;
    batch.delete::<BlockIds>(&block);
    batch.delete::<Blocks>(&height);
    batch.delete::<Certificates>(&height);
    batch.delete::<Receipts>(&height);
    Ok(ids.len() + terms.len() + 4)
}

/// Deletes the state history of a height, and passes each row with its previous value to
/// `each`. Returns the number of rows.
pub(crate) fn delete_versions(
    reader: &Reader<'_>,
    batch: &mut Batch<'_>,
    height: Height,
    mut each: impl FnMut(&mut Batch<'_>, StateRow<'_>, PreviousValue<'_>),
) -> Result<usize, ReadError> {
    let count = for_each_version(reader, height, |row, before| {
        each(batch, row, before);
        batch.delete::<Versions>(&version_key(row.0, height));
        Ok(())
    })?;
    batch.delete::<Changes>(&height);
    Ok(count + 1)
}

/// Passes each state row that a height changed, with its previous value, to `each`.
/// Returns the number of rows.
pub(crate) fn for_each_version(
    reader: &Reader<'_>,
    height: Height,
    mut each: impl FnMut(StateRow<'_>, PreviousValue<'_>) -> Result<(), RowError>,
) -> Result<usize, ReadError> {
    let changed = reader.get_required::<Changes, _>(&height, |rows| {
        rows.iter()
            .map(|row| row.map(|row| row.0.to_vec()))
            .collect::<Result<Vec<_>, RowError>>()
    })?;
    let mut keys: Vec<(Vec<u8>, &[u8])> = Vec::with_capacity(changed.len());
    for row in &changed {
        let mut bytes = Vec::with_capacity(64);
        version_key(row, height).write(&mut bytes);
        keys.push((bytes, row));
    }
    keys.sort_unstable();
    let found = reader.get_sorted::<Versions>(keys.iter().map(|(key, _)| key.as_slice()))?;
    for ((_, row), value) in keys.iter().zip(found) {
        let damaged = |damage| corrupt_row::<Versions>(&version_key(row, height), damage);
        let value = value.ok_or_else(|| damaged(RowError::Missing))?;
        let before = PreviousValue::read(&value).map_err(damaged)?;
        each(StateRow(row), before).map_err(damaged)?;
    }
    Ok(changed.len())
}

fn version_key(row: &[u8], height: Height) -> VersionKey<'_> {
    VersionKey {
        row: StateRow(row),
        height,
    }
}
