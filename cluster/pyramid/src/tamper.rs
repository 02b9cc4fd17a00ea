//! Manipulation of stored rows, to show that an audit finds it.

use pyralog_kv::{Durability, RowValue as _, ScanKind};
use pyralog_records::Schema;

use crate::error::MaintenanceError;
use crate::header::PartitionId;
use crate::pyramid::Pyramid;
use crate::rows::{Current, PartitionKey, StoredRow, ValueBytes};

impl Pyramid {
    /// Changes the values of a row on the disk without a transaction, as someone with access to the
    /// machine could. For demonstrations of [`Self::audit`].
    ///
    /// `change` gets the schema, the readable primary key and the encoded values of each row, until it
    /// returns new values. Returns whether it did.
    pub fn tamper(
        &self,
        partition: PartitionId,
        mut change: impl FnMut(&Schema, &str, &[u8]) -> Option<Vec<u8>>,
    ) -> Result<bool, MaintenanceError> {
        let snapshot = self.snapshot(partition)?;
        let reader = snapshot.reader();
        let mut cursor = reader.scan::<Current>(partition.bounds(), ScanKind::Bulk);
        let mut changed = None;
        while changed.is_none() {
            let is_inside = cursor.row::<Current, _>(|found, value| {
                // Entries of other indexes are no rows.
                if found.key.get(4..8) == Some(&[0; 4]) {
                    let row = StoredRow::read(value.0)?;
                    let schema = snapshot.schemas().get(found.key, row.schema)?;
                    let key = schema.key.describe(found.key);
                    if let Some(values) = change(&schema.schema, &key, row.values) {
                        let values = values.as_slice();
                        let mut stored = Vec::new();
                        StoredRow { values, ..row }.write(&mut stored);
                        changed = Some((found.key.to_vec(), stored));
                    }
                }
                Ok(true)
            })?;
            if is_inside != Some(true) {
                break;
            }
            cursor.next();
        }
        let Some((key, stored)) = changed else {
            return Ok(false);
        };
        let mut batch = self.shared.database.batch();
        let key = PartitionKey {
            partition,
            key: &key,
        };
        batch.put::<Current>(&key, &ValueBytes(&stored));
        self.shared.write(batch, Durability::Synced, "tampering")?;
        Ok(true)
    }
}
