//! Verification of the whole store by reading all rows.

use pyralog_kv::{Meta, ReadError, Reader, RowCounts, VerifyError, count};

use crate::Store;
use crate::error::TreeError;
use crate::metadata::Metadata;
use crate::receipt_row::decode_receipts;
use crate::rows::{
    BlockIds, Blocks, Certificates, Changes, Events, Receipts, Roots, State, Transactions, Versions,
};
use crate::view::decode_value;

/// Error of verifying a store. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum StoreVerifyError {
    /// A file or a row is corrupt.
    #[error(transparent)]
    Files(#[from] VerifyError),
    /// The state does not match the committed root.
    #[error(transparent)]
    Tree(#[from] TreeError),
}

impl Store {
    /// Verifies the checksums of all files, decodes all rows, and checks the state against
    /// the committed root. Commits are blocked only briefly at the start.
    pub fn verify(&self) -> Result<RowCounts, StoreVerifyError> {
        let counts = self.database.verify_files(count_rows)?;
        if self.head().is_some() {
            self.load_tree()?;
        }
        Ok(counts)
    }
}

fn count_rows(reader: &Reader<'_>) -> Result<RowCounts, ReadError> {
    Ok(vec![
        count::<Blocks>(reader, |_, _| Ok(()))?,
        count::<Certificates>(reader, |_, _| Ok(()))?,
        count::<Receipts>(reader, |_, row| decode_receipts(row).map(|_| ()))?,
        count::<BlockIds>(reader, |_, _| Ok(()))?,
        count::<Transactions>(reader, |_, _| Ok(()))?,
        count::<Events>(reader, |_, row| row.positions().map(|_| ()))?,
        count::<State>(reader, |row, value| {
            row.key()?;
            decode_value(value).map(|_| ())
        })?,
        count::<Versions>(reader, |version, _| version.row.key().map(|_| ()))?,
        count::<Changes>(reader, |_, rows| {
            rows.iter().try_for_each(|row| row?.key().map(|_| ()))
        })?,
        count::<Roots>(reader, |_, _| Ok(()))?,
        count::<Meta<Metadata>>(reader, |_, _| Ok(()))?,
    ])
}
