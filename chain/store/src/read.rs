//! Queries for blocks, receipts and indexes.

use pyralog_kv::{
    CanonicalValue, KeyBounds, ReadError, RowError, RowKey, Rows, ScanKind, corrupt_row,
};
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::write_set::WriteSet;
use pyralog_primitives::{BlockId, Height, StateRoot, TransactionId};

use crate::Store;
use crate::height_rows::for_each_version;
use crate::receipt_row::decode_receipts;
use crate::rows::{
    BlockIds, Blocks, Certificates, EventKey, Events, Receipts, Roots, TransactionLocation,
    Transactions, ValueBytes,
};
use crate::term::SearchTerm;
use crate::view::decode_value;

/// Maximum number of results of an event query. Higher: one query uses too much memory.
pub const MATCH_COUNT_MAX: usize = 10_000;

/// Result page of an event query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventQueryPage {
    /// Locations of the matching transactions, ascending.
    pub locations: Vec<TransactionLocation>,
    /// Start of the next page; `None` if there are no more results.
    pub next: Option<TransactionLocation>,
}

impl Store {
    /// Returns the block of a height, if retained.
    pub fn block(&self, height: Height) -> Result<Option<Block>, ReadError> {
        self.read_retained::<Blocks, _>(height, |CanonicalValue(block)| Ok(block))
    }

    /// Returns the certificate of a height, if retained.
    pub fn certificate(&self, height: Height) -> Result<Option<Certificate>, ReadError> {
        self.read_retained::<Certificates, _>(height, |CanonicalValue(certificate)| Ok(certificate))
    }

    /// Returns the receipts of a height, if retained.
    pub fn receipts(&self, height: Height) -> Result<Option<Vec<Receipt>>, ReadError> {
        self.read_retained::<Receipts, _>(height, decode_receipts)
    }

    /// Returns the receipt of the transaction at a location, if retained.
    pub fn receipt(&self, place: TransactionLocation) -> Result<Option<Receipt>, ReadError> {
        let position = usize::try_from(place.position).unwrap_or(usize::MAX);
        let found = self.read_retained::<Receipts, _>(place.height, |row| row.get(position))?;
        Ok(found.flatten())
    }

    /// Returns the height of a block, if retained.
    pub fn block_height(&self, block: BlockId) -> Result<Option<Height>, ReadError> {
        let height = self.database.reader().get::<BlockIds, _>(&block, Ok)?;
        Ok(height.filter(|height| self.database.metadata().has_block(*height)))
    }

    /// Returns the location of a transaction, if its block is retained.
    pub fn transaction_location(
        &self,
        transaction: TransactionId,
    ) -> Result<Option<TransactionLocation>, ReadError> {
        let place = self
            .database
            .reader()
            .get::<Transactions, _>(&transaction, Ok)?;
        Ok(place.filter(|place| self.database.metadata().has_block(place.height)))
    }

    /// Returns the receipt of a transaction with its location, if its block is retained.
    pub fn transaction_receipt(
        &self,
        transaction: TransactionId,
    ) -> Result<Option<Receipt>, ReadError> {
        let Some(place) = self.transaction_location(transaction)? else {
            return Ok(None);
        };
        let receipt = self.receipt(place)?;
        match receipt {
            Some(receipt) if receipt.transaction != transaction => {
                Err(corrupt_row::<Transactions>(&transaction, RowError::Invalid))
            }
            found => Ok(found),
        }
    }

    /// Returns the state root after a height, if retained.
    pub fn state_root(&self, height: Height) -> Result<Option<StateRoot>, ReadError> {
        let root = self
            .database
            .reader()
            .get::<Roots, _>(&height, |row| Ok(row.root))?;
        Ok(root.filter(|_| height >= self.database.metadata().oldest))
    }

    /// Returns the write set that reverts the state from a retained height to the one
    /// before it.
    pub fn revert_write_set(&self, height: Height) -> Result<WriteSet, ReadError> {
        let mut back = WriteSet::new();
        for_each_version(&self.database.reader(), height, |row, before| {
            let value = before.0.map(ValueBytes).map(decode_value).transpose()?;
            back.set(row.key()?, value);
            Ok(())
        })?;
        Ok(back)
    }

    /// Returns the transactions with an event that matches a term, starting at a
    /// location. Returns at most `limit` and [`MATCH_COUNT_MAX`] results.
    pub fn transactions_by_event(
        &self,
        term: SearchTerm,
        from: TransactionLocation,
        limit: usize,
    ) -> Result<EventQueryPage, ReadError> {
        let limit = limit.min(MATCH_COUNT_MAX);
        let metadata = self.database.metadata();
        let height = from.height.max(metadata.oldest);
        let mut start = Vec::new();
        EventKey { term, height }.write(&mut start);
        let reader = self.database.reader();
        let bounds = KeyBounds::prefix(term.as_bytes()).starting_at(start);
        let mut rows = reader.scan::<Events>(bounds, ScanKind::Cached);
        let mut places = Vec::new();
        loop {
            let row = rows.row::<Events, _>(|key, postings| {
                if key.term != term {
                    return Ok(None);
                }
                Ok(Some((key.height, postings.positions()?)))
            })?;
            let Some((height, positions)) = row.flatten() else {
                return Ok(EventQueryPage {
                    locations: places,
                    next: None,
                });
            };
            for position in positions {
                let place = TransactionLocation { height, position };
                if place < from || !metadata.has_block(height) {
                    continue;
                }
                if places.len() == limit {
                    let next = Some(place);
                    return Ok(EventQueryPage {
                        locations: places,
                        next,
                    });
                }
                places.push(place);
            }
            rows.next();
        }
    }

    /// Reads a row that must exist for each retained height.
    fn read_retained<R, T>(
        &self,
        height: Height,
        take: impl Fn(R::Value<'_>) -> Result<T, RowError>,
    ) -> Result<Option<T>, ReadError>
    where
        R: for<'a> Rows<Key<'a> = Height>,
    {
        if !self.database.metadata().has_block(height) {
            return Ok(None);
        }
        let reader = self.database.reader();
        match reader.get::<R, T>(&height, &take)? {
            Some(found) => Ok(Some(found)),
            // The height may have been pruned or rolled back since the check.
            None if !self.database.metadata().has_block(height) => Ok(None),
            None => reader.get_required::<R, T>(&height, take).map(Some),
        }
    }
}
